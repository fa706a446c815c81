//! A value where it is in a row. What reads columns of rows reads them by this.

use crate::SqlType;
use crate::codec::RowView;
use crate::datum::{Datum, Interval};
use crate::encode;
use crate::numeric::Numeric;
use orrery_base::Result;
use std::sync::Arc;

/// A value in place.
#[derive(Clone, Debug, PartialEq)]
pub enum ValueRef<'a> {
    Null,
    Bool(bool),
    Int2(i16),
    Int4(i32),
    Int8(i64),
    Float4(f32),
    Float8(f64),
    Numeric(Numeric),
    Text(&'a str),
    Bytea(&'a [u8]),
    Date(i32),
    Timestamp(i64),
    Timestamptz(i64),
    Interval(Interval),
    Uuid([u8; 16]),
    Time(i64),
    Jsonb(&'a str),
    Array(Arc<crate::array::ArrayValue>),
    Record(Arc<crate::record::RecordValue>),
}

impl<'a> From<&'a Datum> for ValueRef<'a> {
    fn from(value: &'a Datum) -> Self {
        match value {
            Datum::Null => ValueRef::Null,
            Datum::Bool(value) => ValueRef::Bool(*value),
            Datum::Int2(value) => ValueRef::Int2(*value),
            Datum::Int4(value) => ValueRef::Int4(*value),
            Datum::Int8(value) => ValueRef::Int8(*value),
            Datum::Float4(value) => ValueRef::Float4(*value),
            Datum::Float8(value) => ValueRef::Float8(*value),
            Datum::Date(value) => ValueRef::Date(*value),
            Datum::Timestamp(value) => ValueRef::Timestamp(*value),
            Datum::Timestamptz(value) => ValueRef::Timestamptz(*value),
            Datum::Interval(value) => ValueRef::Interval(*value),
            Datum::Uuid(value) => ValueRef::Uuid(*value),
            Datum::Numeric(value) => ValueRef::Numeric(value.clone()),
            Datum::Text(value) => ValueRef::Text(value),
            Datum::Bytea(value) => ValueRef::Bytea(value),
            Datum::Time(value) => ValueRef::Time(*value),
            Datum::Jsonb(value) => ValueRef::Jsonb(value),
            Datum::Array(value) => ValueRef::Array(value.clone()),
            Datum::Record(value) => ValueRef::Record(value.clone()),
        }
    }
}

impl From<ValueRef<'_>> for Datum {
    fn from(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::Null => Datum::Null,
            ValueRef::Bool(value) => Datum::Bool(value),
            ValueRef::Int2(value) => Datum::Int2(value),
            ValueRef::Int4(value) => Datum::Int4(value),
            ValueRef::Int8(value) => Datum::Int8(value),
            ValueRef::Float4(value) => Datum::Float4(value),
            ValueRef::Float8(value) => Datum::Float8(value),
            ValueRef::Date(value) => Datum::Date(value),
            ValueRef::Timestamp(value) => Datum::Timestamp(value),
            ValueRef::Timestamptz(value) => Datum::Timestamptz(value),
            ValueRef::Interval(value) => Datum::Interval(value),
            ValueRef::Uuid(value) => Datum::Uuid(value),
            ValueRef::Numeric(value) => Datum::Numeric(value),
            ValueRef::Text(value) => Datum::Text(value.into()),
            ValueRef::Bytea(value) => Datum::Bytea(value.into()),
            ValueRef::Time(value) => Datum::Time(value),
            ValueRef::Jsonb(value) => Datum::Jsonb(value.into()),
            ValueRef::Array(value) => Datum::Array(value),
            ValueRef::Record(value) => Datum::Record(value),
        }
    }
}

impl<'a> ValueRef<'a> {
    /// A column of a row. Errors: XX001.
    #[inline]
    pub fn of(view: &RowView<'a>, column: usize, ty: SqlType) -> Result<ValueRef<'a>> {
        if view.is_null(column) { Ok(ValueRef::Null) } else { ValueRef::of_bytes(view.stored(column)?, ty) }
    }

    /// A value from the bytes that a row stores for it. Errors: XX001.
    #[inline]
    pub fn of_bytes(bytes: &'a [u8], ty: SqlType) -> Result<ValueRef<'a>> {
        Ok(match ty {
            SqlType::Bool => ValueRef::Bool(fixed::<1>(bytes)[0] != 0),
            SqlType::Int2 => ValueRef::Int2(i16::from_le_bytes(fixed(bytes))),
            SqlType::Int4 => ValueRef::Int4(i32::from_le_bytes(fixed(bytes))),
            SqlType::Date => ValueRef::Date(i32::from_le_bytes(fixed(bytes))),
            SqlType::Int8 | SqlType::Reg(_) => ValueRef::Int8(i64::from_le_bytes(fixed(bytes))),
            SqlType::Timestamp => ValueRef::Timestamp(i64::from_le_bytes(fixed(bytes))),
            SqlType::Timestamptz => ValueRef::Timestamptz(i64::from_le_bytes(fixed(bytes))),
            SqlType::Float4 => ValueRef::Float4(f32::from_le_bytes(fixed(bytes))),
            SqlType::Float8 => ValueRef::Float8(f64::from_le_bytes(fixed(bytes))),
            SqlType::Decimal { scale, .. } => {
                let coefficient = i128::from_le_bytes(fixed(bytes));
                ValueRef::Numeric(Numeric::from_decimal128(coefficient, scale.into()))
            }
            SqlType::Numeric => ValueRef::Numeric(crate::columns::numeric_from(bytes)?),
            SqlType::Time => ValueRef::Time(i64::from_le_bytes(fixed(bytes))),
            SqlType::Jsonb => ValueRef::Jsonb(encode::utf8(bytes)?),
            SqlType::Array(_) => ValueRef::Array(Arc::new(crate::array::ArrayValue::decode(bytes)?)),
            SqlType::Record(_) => ValueRef::Record(Arc::new(crate::record::RecordValue::decode(bytes)?)),
            SqlType::Text
            | SqlType::Varchar(_)
            | SqlType::Name
            | SqlType::QuotedChar
            | SqlType::Char(_)
            | SqlType::Enum(_)
            | SqlType::TextBacked(_)
            | SqlType::Json => ValueRef::Text(encode::utf8(bytes)?),
            SqlType::Bytea | SqlType::Vector(..) | SqlType::Unknown => ValueRef::Bytea(bytes),
            SqlType::Interval => ValueRef::Interval(crate::columns::interval_from(&fixed::<16>(bytes))),
            SqlType::Uuid => ValueRef::Uuid(fixed(bytes)),
            SqlType::Typmod(typmod) => ValueRef::of_bytes(bytes, typmod.layout())?,
        })
    }
}

#[inline]
fn fixed<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.try_into().expect("a column is read at its width")
}
