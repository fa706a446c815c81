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

    /// The type of a parameter. Strings and NULLs are `Unknown`, so the binder infers their type.
    pub(crate) fn type_of(&self, index: usize) -> SqlType {
        let own = match self {
            Params::One(values) => values.get(index).map(Datum::natural_type),
            Params::Many(types, _) => types.get(index).copied(),
            Params::Cast(_) | Params::Described(..) | Params::TakesCopy => None,
        };
        match own {
            Some(SqlType::Text | SqlType::Record(_)) | None => SqlType::Unknown,
            Some(own) => own,
        }
    }

    /// Whether the parameter is an integer and all its values fit in the integer type `ty`.
    pub(crate) fn holds_integers(&self, index: usize, ty: SqlType) -> bool {
        let range = match ty {
            SqlType::Int2 => i64::from(i16::MIN)..=i64::from(i16::MAX),
            SqlType::Int4 => i64::from(i32::MIN)..=i64::from(i32::MAX),
            SqlType::Int8 => i64::MIN..=i64::MAX,
            _ => return false,
        };
        let fits = |value: &Datum| match value {
            Datum::Null => true,
            Datum::Int2(value) => range.contains(&(*value).into()),
            Datum::Int4(value) => range.contains(&(*value).into()),
            Datum::Int8(value) => range.contains(value),
            _ => false,
        };
        match self {
            Params::One(values) => values.get(index).is_some_and(fits),
            Params::Many(types, batch) => match (types.get(index).copied(), ty) {
                (Some(SqlType::Int2), _) | (Some(SqlType::Int4), SqlType::Int4 | SqlType::Int8) => true,
                (Some(from @ (SqlType::Int4 | SqlType::Int8)), _) => {
                    let column = &*batch.columns[index];
                    (0..batch.row_count).all(|row| datum_at(column, from, row).is_ok_and(|it| fits(&it)))
                }
                _ => false,
            },
            Params::Cast(_) | Params::Described(..) | Params::TakesCopy => false,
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
