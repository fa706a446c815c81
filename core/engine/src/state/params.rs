//! A statement's parameter values, and the types that a PostgreSQL client would declare for them.

use crate::state::described::Described;
use arrow_array::cast::AsArray;
use orrery_base::{Error, Result, SqlState};
use orrery_exec as exec;
use orrery_exec::{Batch, ExecContext};
use orrery_types::SqlType;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// The parameters of one execution.
pub(crate) enum Params {
    /// Values.
    One(Vec<Datum>),
    /// Rows of values in columns of these types: the statement runs once for each.
    Many(Vec<SqlType>, Batch),
    /// Values that were cast to the types that the statement asks for.
    Cast(Vec<Datum>),
    /// Cast values from a client that was told the result columns.
    Described(Vec<Datum>, Arc<Described>),
    /// No parameters; the client reads the output of COPY … TO STDOUT.
    TakesCopy,
}

impl Params {
    /// No parameters.
    pub(crate) const NONE: Params = Params::Cast(Vec::new());

    /// The values of one run.
    pub(crate) fn values(&self) -> &[Datum] {
        match self {
            Params::One(values) | Params::Cast(values) | Params::Described(values, _) => values,
            Params::Many(..) | Params::TakesCopy => &[],
        }
    }

    /// The number of parameters, if their own types influence binding.
    pub(crate) fn count(&self) -> Option<usize> {
        match self {
            Params::One(values) => Some(values.len()),
            Params::Many(types, _) => Some(types.len()),
            Params::Cast(_) | Params::Described(..) | Params::TakesCopy => None,
        }
    }

    /// Errors: 22021 for a string that contains NUL, which PostgreSQL forbids.
    pub(crate) fn check_texts(&self) -> Result<()> {
        match self {
            Params::One(values) => values.iter().try_for_each(check_text),
            Params::Many(types, batch) => {
                let texts = batch.columns.iter().zip(types).filter(|(_, ty)| ty.base() == SqlType::Text);
                let mut texts = texts.filter_map(|(column, _)| column.as_string_opt::<i32>());
                match texts.any(|column| column.value_data().contains(&0)) {
                    true => Err(nul()),
                    false => Ok(()),
                }
            }
            Params::Cast(_) | Params::Described(..) | Params::TakesCopy => Ok(()),
        }
    }

    /// Checks that casting the values to `types` loses nothing. Errors: 22P02.
    pub(crate) fn check_exact(&self, context: &ExecContext, types: &[SqlType]) -> Result<()> {
        match self {
            Params::One(values) => {
                values.iter().zip(types).try_for_each(|(value, &ty)| exec::check_exact(context, value, ty))
            }
            Params::Many(given, batch) => {
                let mut columns = batch.columns.iter().zip(given).zip(types);
                columns.try_for_each(|((column, &from), &ty)| {
                    (0..batch.row_count)
                        .try_for_each(|row| exec::check_exact(context, &datum_at(&**column, from, row)?, ty))
                })
            }
            Params::Cast(_) | Params::Described(..) | Params::TakesCopy => Ok(()),
        }
    }
}

/// The types that a PostgreSQL client would declare for some values.
pub(crate) trait ParamTypes {
    /// Strings and NULLs are `Unknown`, so the binder infers their type.
    fn type_of(&self, index: usize) -> SqlType;
    /// Whether the parameter is an integer and all its values fit in the integer type `ty`.
    fn holds_integers(&self, index: usize, ty: SqlType) -> bool;
}

impl ParamTypes for [Datum] {
    fn type_of(&self, index: usize) -> SqlType {
        declared(self.get(index).map(Datum::natural_type))
    }

    fn holds_integers(&self, index: usize, ty: SqlType) -> bool {
        self.get(index).is_some_and(|it| is_integer_of(it, ty))
    }
}

impl ParamTypes for Params {
    fn type_of(&self, index: usize) -> SqlType {
        match self {
            Params::One(values) => values.type_of(index),
            Params::Many(types, _) => declared(types.get(index).copied()),
            _ => SqlType::Unknown,
        }
    }

    fn holds_integers(&self, index: usize, ty: SqlType) -> bool {
        use SqlType::{Int2, Int4, Int8};
        match self {
            Params::One(values) => values.holds_integers(index, ty),
            Params::Many(types, batch) => match (types.get(index).copied(), ty) {
                (Some(Int2), Int2) | (Some(Int2 | Int4), Int4 | Int8) => true,
                (Some(from @ (Int4 | Int8)), Int2 | Int4 | Int8) => (0..batch.row_count).all(|row| {
                    datum_at(&*batch.columns[index], from, row).is_ok_and(|it| is_integer_of(&it, ty))
                }),
                _ => false,
            },
            _ => false,
        }
    }
}

fn declared(own: Option<SqlType>) -> SqlType {
    own.filter(|it| !matches!(it, SqlType::Text | SqlType::Record(_))).unwrap_or(SqlType::Unknown)
}

fn is_integer_of(value: &Datum, ty: SqlType) -> bool {
    let value = match *value {
        Datum::Null => 0,
        Datum::Int2(value) => value.into(),
        Datum::Int4(value) => value.into(),
        Datum::Int8(value) => value,
        _ => return false,
    };
    match ty {
        SqlType::Int2 => i16::try_from(value).is_ok(),
        SqlType::Int4 => i32::try_from(value).is_ok(),
        _ => ty == SqlType::Int8,
    }
}

fn check_text(value: &Datum) -> Result<()> {
    match value {
        Datum::Text(text) => refuse_nul(text),
        Datum::Array(array) if array.element == SqlType::Text => array.items.iter().try_for_each(check_text),
        _ => Ok(()),
    }
}

/// Errors: 22021 for a text with a NUL in it.
pub(crate) fn refuse_nul(text: &str) -> Result<()> {
    if text.as_bytes().contains(&0) { Err(nul()) } else { Ok(()) }
}

#[cold]
fn nul() -> Error {
    let message = "invalid byte sequence for encoding \"UTF8\": 0x00";
    Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message)
}
