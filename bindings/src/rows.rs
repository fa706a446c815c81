//! Rows as they come.

use crate::arrow::ArrowReader;
use crate::connection::Connection;
use crate::stream::RowStream;
use crate::types::{Field, SqlType, Value};
use arrow_array::ArrayRef;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Tag;
use orrery_types::columns::Batch;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use orrery_types::vector::exposed;
use std::marker::PhantomData;
use std::sync::Arc;

/// The rows of a query that borrow their connection: see [`RowStream`], which does not.
pub struct Rows<'c> {
    stream: RowStream,
    connection: PhantomData<&'c mut Connection>,
}

impl Rows<'_> {
    pub(crate) fn new(stream: RowStream) -> Self {
        Rows { stream, connection: PhantomData }
    }

    /// The columns.
    pub fn fields(&self) -> &[Field] {
        self.stream.fields()
    }

    /// The command tag (`SELECT 3`), right once all rows were taken.
    pub fn tag(&self) -> Tag {
        self.stream.tag()
    }

    /// The next batch of columns. Errors: what the query meets; nothing comes after one.
    pub fn next_batch(&mut self) -> Result<Option<Batch>> {
        self.stream.next_batch()
    }

    /// The rows as Arrow record batches.
    pub fn into_arrow(self) -> ArrowReader {
        self.stream.into_arrow()
    }
}

impl Iterator for Rows<'_> {
    type Item = Result<Row>;
    fn next(&mut self) -> Option<Result<Row>> {
        self.stream.next()
    }
}

/// One row. It stays valid as long as it is kept.
#[derive(Clone)]
pub struct Row {
    fields: Arc<[Field]>,
    batch: Arc<Batch>,
    index: usize,
    format: FormatSettings,
}

impl Row {
    pub(crate) fn new(fields: Arc<[Field]>, batch: Arc<Batch>, index: usize, format: FormatSettings) -> Row {
        Row { fields, batch, index, format }
    }

    /// Its columns.
    pub fn fields(&self) -> &Arc<[Field]> {
        &self.fields
    }

    /// How many columns it has.
    pub fn len(&self) -> usize {
        self.fields.len()
    }

    /// Whether it has no column.
    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// A column's value. Errors: 42703 when there is no such column.
    pub fn value(&self, column: usize) -> Result<Value> {
        self.exposed(column).map(Value::from_datum)
    }

    fn exposed(&self, column: usize) -> Result<Datum> {
        Ok(exposed(self.datum(column)?, self.fields[column].ty.to_engine()))
    }

    pub(crate) fn datums(&self) -> Result<Vec<Datum>> {
        (0..self.len()).map(|column| self.exposed(column)).collect()
    }

    fn datum(&self, column: usize) -> Result<Datum> {
        let Some(field) = self.fields.get(column) else {
            let message = format!("the row has {} columns; column {column} was asked for", self.fields.len());
            return Err(Error::new(SqlState::UNDEFINED_COLUMN, message));
        };
        datum_at(&*self.batch.columns[column], field.ty.to_engine(), self.index)
    }

    /// All values.
    pub fn values(&self) -> Result<Vec<Value>> {
        (0..self.len()).map(|column| self.value(column)).collect()
    }

    /// A column's value as a Rust type; NULL only as an `Option`. Errors: 42703, 42804 when the type does not fit.
    pub fn get<T: FromValue>(&self, column: usize) -> Result<T> {
        let value = self.value(column)?;
        T::from_value(&value).ok_or_else(|| {
            let ty = self.fields[column].ty;
            let message = format!("column {column} of type {ty} does not fit {}", std::any::type_name::<T>());
            Error::new(SqlState::DATATYPE_MISMATCH, message)
        })
    }

    /// A column's value as PostgreSQL would show it under the session's settings; `None` for NULL. Errors: 42703.
    pub fn text(&self, column: usize) -> Result<Option<String>> {
        let value = self.datum(column)?;
        let shown = || text::format(&value, self.fields[column].ty.to_engine(), self.format);
        Ok((!value.is_null()).then(shown))
    }
}

/// Rust types that a value can be read as.
pub trait FromValue: Sized {
    /// `None` when the value does not fit.
    fn from_value(value: &Value) -> Option<Self>;
}

impl<T: FromValue> FromValue for Option<T> {
    fn from_value(value: &Value) -> Option<Self> {
        if value.is_null() { Some(None) } else { T::from_value(value).map(Some) }
    }
}

macro_rules! from_integers {
    ($($ty:ty),*) => {$(
        impl FromValue for $ty {
            fn from_value(value: &Value) -> Option<Self> {
                match value {
                    Value::Int2(value) => (*value).try_into().ok(),
                    Value::Int4(value) => (*value).try_into().ok(),
                    Value::Int8(value) => (*value).try_into().ok(),
                    _ => None,
                }
            }
        }
    )*};
}

from_integers!(i8, i16, i32, i64, u8, u16, u32, u64, usize);

impl FromValue for f64 {
    fn from_value(value: &Value) -> Option<Self> {
        match value {
            Value::Float4(value) => Some(f64::from(*value)),
            Value::Float8(value) => Some(*value),
            Value::Numeric(value) => Some(value.to_f64()),
            _ => None,
        }
    }
}

impl FromValue for bool {
    fn from_value(value: &Value) -> Option<Self> {
        match value {
            Value::Bool(value) => Some(*value),
            _ => None,
        }
    }
}

impl FromValue for String {
    fn from_value(value: &Value) -> Option<Self> {
        match value {
            Value::Text(value) => Some(value.to_string()),
            _ => None,
        }
    }
}

impl FromValue for Vec<u8> {
    fn from_value(value: &Value) -> Option<Self> {
        match value {
            Value::Bytea(value) => Some(value.to_vec()),
            _ => None,
        }
    }
}

// Not `Vec<f32>`: released programs may leave the element type of `Vec<u8>` to inference.
impl FromValue for Box<[f32]> {
    fn from_value(value: &Value) -> Option<Self> {
        value.to_floats().map(Into::into)
    }
}

impl FromValue for Value {
    fn from_value(value: &Value) -> Option<Self> {
        Some(value.clone())
    }
}

/// One value of a batch's column. Errors: XX000 when the column is not of that type.
pub fn value_at(column: &ArrayRef, ty: SqlType, row: usize) -> Result<Value> {
    datum_at(&**column, ty.to_engine(), row).map(|it| Value::from_datum(exposed(it, ty.to_engine())))
}

/// A value as PostgreSQL would show it under its default settings; NULL as nothing.
pub fn format_value(value: &Value, ty: SqlType) -> String {
    text::format(&value.to_datum_of(ty.to_engine()), ty.to_engine(), FormatSettings::default())
}
