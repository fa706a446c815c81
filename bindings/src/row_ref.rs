//! A row in place: no copy, no allocation.

use crate::rows::FromValue;
use crate::types::{self, Value};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::ResultRow;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::value_ref::ValueRef;
use orrery_types::vector::exposed;
use std::cell::{Cell, OnceCell};

/// A row, valid while the closure of [`Connection::query_row`](crate::Connection::query_row) runs.
///
/// The typed getters give plain values, so that reading a row needs no `?` a column: where a column is not there, is NULL or
/// has another type they give zero or nothing, and `query_row` answers the error (42703, 22004, 42804) instead of the
/// closure's result. Ask [`RowRef::is_null`] first where NULL is possible, or take [`RowRef::get`] as an `Option`.
pub struct RowRef<'a> {
    source: Source<'a>,
    mistake: Cell<Option<Error>>,
    /// The values, once a vector among them was asked for: it cannot be read in place.
    converted: OnceCell<Vec<Datum>>,
}

#[derive(Clone, Copy)]
enum Source<'a> {
    Result(&'a ResultRow<'a>),
    Values(&'a [Datum]),
}

impl<'a> RowRef<'a> {
    pub(crate) fn of_result(row: &'a ResultRow<'a>) -> Self {
        RowRef { source: Source::Result(row), converted: OnceCell::new(), mistake: Cell::new(None) }
    }

    pub(crate) fn of_values(values: &'a [Datum]) -> Self {
        RowRef { source: Source::Values(values), converted: OnceCell::new(), mistake: Cell::new(None) }
    }

    /// The first mistake of a getter.
    pub(crate) fn finish(self) -> Result<()> {
        self.mistake.into_inner().map_or(Ok(()), Err)
    }

    /// How many columns it has.
    pub fn len(&self) -> usize {
        match &self.source {
            Source::Result(row) => row.column_count(),
            Source::Values(values) => values.len(),
        }
    }

    /// Whether it has no column.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    fn at(&self, column: usize) -> Result<ValueRef<'_>> {
        if column >= self.len() {
            let message = format!("the row has {} columns; column {column} was asked for", self.len());
            return Err(Error::new(SqlState::UNDEFINED_COLUMN, message));
        }
        match &self.source {
            Source::Result(row) if matches!(row.ty(column), SqlType::Vector(..)) => {
                Ok(ValueRef::from(&self.converted(row)?[column]))
            }
            Source::Result(row) => row.value(column),
            Source::Values(values) => Ok(ValueRef::from(&values[column])),
        }
    }

    #[cold]
    fn converted(&self, row: &ResultRow<'_>) -> Result<&[Datum]> {
        if let Some(values) = self.converted.get() {
            return Ok(values);
        }
        let values = (0..self.len())
            .map(|it| Ok(exposed(row.value(it)?.into(), row.ty(it))))
            .collect::<Result<_>>()?;
        Ok(self.converted.get_or_init(|| values))
    }

    /// The value as `pick` sees it; a mistake is noted, and gives the default.
    #[inline]
    fn typed<'s, T: Default>(
        &'s self,
        column: usize,
        wanted: &str,
        pick: impl FnOnce(ValueRef<'s>) -> Option<T>,
    ) -> T {
        let error = match self.at(column) {
            Ok(ValueRef::Null) => {
                let message = format!("column {column} is NULL, and was read as {wanted}");
                Error::new(SqlState::NULL_VALUE_NOT_ALLOWED, message)
            }
            Ok(value) => match pick(value) {
                Some(value) => return value,
                None => {
                    Error::new(SqlState::DATATYPE_MISMATCH, format!("column {column} does not fit {wanted}"))
                }
            },
            Err(error) => error,
        };
        let first = self.mistake.take().unwrap_or(error);
        self.mistake.set(Some(first));
        T::default()
    }

    /// Whether a column is NULL.
    #[inline]
    pub fn is_null(&self, column: usize) -> bool {
        matches!(self.at(column), Ok(ValueRef::Null))
    }

    /// An integer column of any width.
    #[inline]
    pub fn i64(&self, column: usize) -> i64 {
        if let Source::Result(row) = self.source
            && let Some(value) = row.integer(column)
        {
            return value;
        }
        self.typed(column, "i64", |value| match value {
            ValueRef::Int2(value) => Some(value.into()),
            ValueRef::Int4(value) => Some(value.into()),
            ValueRef::Int8(value) => Some(value),
            _ => None,
        })
    }

    /// An integer column whose value fits.
    #[inline]
    pub fn i32(&self, column: usize) -> i32 {
        if let Source::Result(row) = self.source
            && let Some(Ok(value)) = row.integer(column).map(i32::try_from)
        {
            return value;
        }
        self.typed(column, "i32", |value| match value {
            ValueRef::Int2(value) => Some(value.into()),
            ValueRef::Int4(value) => Some(value),
            ValueRef::Int8(value) => value.try_into().ok(),
            _ => None,
        })
    }

    /// A `real` or `double precision` column.
    #[inline]
    pub fn f64(&self, column: usize) -> f64 {
        self.typed(column, "f64", |value| match value {
            ValueRef::Float4(value) => Some(value.into()),
            ValueRef::Float8(value) => Some(value),
            _ => None,
        })
    }

    /// A `boolean` column.
    #[inline]
    pub fn bool(&self, column: usize) -> bool {
        self.typed(column, "bool", |value| match value {
            ValueRef::Bool(value) => Some(value),
            _ => None,
        })
    }

    /// A `text` column.
    #[inline]
    pub fn text(&self, column: usize) -> &str {
        self.typed(column, "text", |value| match value {
            ValueRef::Text(value) => Some(value),
            _ => None,
        })
    }

    /// The bytes of a `text` or `bytea` column.
    #[inline]
    pub fn bytes(&self, column: usize) -> &[u8] {
        if let Source::Result(row) = self.source
            && let Some(bytes) = row.bytes(column)
        {
            return bytes;
        }
        self.typed(column, "bytes", |value| match value {
            ValueRef::Text(value) => Some(value.as_bytes()),
            ValueRef::Bytea(value) => Some(value),
            _ => None,
        })
    }

    /// A column's value, in place. Errors: 42703.
    #[inline]
    pub fn get_ref(&self, column: usize) -> Result<types::ValueRef<'_>> {
        self.at(column).map(types::ValueRef::from_engine)
    }

    /// A column's value, copied. Errors: 42703.
    pub fn value(&self, column: usize) -> Result<Value> {
        self.get_ref(column).map(Value::from)
    }

    /// All values, copied.
    pub fn values(&self) -> Result<Vec<Value>> {
        (0..self.len()).map(|column| self.value(column)).collect()
    }

    /// A column's value as a Rust type, copied; NULL only as an `Option`. Errors: 42703, 42804.
    pub fn get<T: FromValue>(&self, column: usize) -> Result<T> {
        T::from_value(&self.value(column)?).ok_or_else(|| {
            let message = format!("column {column} does not fit {}", std::any::type_name::<T>());
            Error::new(SqlState::DATATYPE_MISMATCH, message)
        })
    }
}
