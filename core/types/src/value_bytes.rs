//! A value as bytes, for what lives no longer than a statement or is inside a value of its own kind: a tag (0 = NULL), then the value.

use crate::SqlType;
use crate::columns;
use crate::datum::Datum;

/// Writes one value.
pub fn write_datum(into: &mut Vec<u8>, value: &Datum) {
    if value.is_null() {
        into.push(0);
        return;
    }
    into.push(1);
    match value {
        Datum::Null => {}
        Datum::Bool(value) => into.push(u8::from(*value)),
        Datum::Int2(value) => into.extend_from_slice(&value.to_le_bytes()),
        Datum::Int4(value) | Datum::Date(value) => into.extend_from_slice(&value.to_le_bytes()),
        Datum::Int8(value) | Datum::Timestamp(value) | Datum::Timestamptz(value) | Datum::Time(value) => {
            into.extend_from_slice(&value.to_le_bytes());
        }
        Datum::Float4(value) => into.extend_from_slice(&value.to_le_bytes()),
        Datum::Float8(value) => into.extend_from_slice(&value.to_le_bytes()),
        Datum::Numeric(value) => push_bytes(into, &value.to_wide()),
        Datum::Text(value) | Datum::Jsonb(value) => push_bytes(into, value.as_bytes()),
        Datum::Array(value) => push_bytes(into, &value.encode()),
        Datum::Record(value) => push_bytes(into, &value.encode()),
        Datum::Bytea(value) => push_bytes(into, value),
        Datum::Interval(value) => into.extend_from_slice(&columns::interval_bytes(*value)),
        Datum::Uuid(value) => into.extend_from_slice(value),
    }
}

/// The inverse of [`write_datum`]; `None` when the bytes are no such value.
pub fn read_datum(bytes: &mut &[u8], ty: SqlType) -> Option<Datum> {
    if fixed::<1>(bytes)?[0] == 0 {
        return Some(Datum::Null);
    }
    Some(match ty {
        SqlType::Unknown => Datum::Null,
        SqlType::Bool => Datum::Bool(fixed::<1>(bytes)?[0] != 0),
        SqlType::Int2 => Datum::Int2(i16::from_le_bytes(fixed(bytes)?)),
        SqlType::Int4 => Datum::Int4(i32::from_le_bytes(fixed(bytes)?)),
        SqlType::Date => Datum::Date(i32::from_le_bytes(fixed(bytes)?)),
        SqlType::Int8 | SqlType::Reg(_) => Datum::Int8(i64::from_le_bytes(fixed(bytes)?)),
        SqlType::Timestamp => Datum::Timestamp(i64::from_le_bytes(fixed(bytes)?)),
        SqlType::Timestamptz => Datum::Timestamptz(i64::from_le_bytes(fixed(bytes)?)),
        SqlType::Float4 => Datum::Float4(f32::from_le_bytes(fixed(bytes)?)),
        SqlType::Float8 => Datum::Float8(f64::from_le_bytes(fixed(bytes)?)),
        SqlType::Numeric | SqlType::Decimal { .. } => {
            Datum::Numeric(crate::numeric::Numeric::from_wide(take_bytes(bytes)?)?)
        }
        SqlType::Time => Datum::Time(i64::from_le_bytes(fixed(bytes)?)),
        SqlType::Jsonb => Datum::Jsonb(std::str::from_utf8(take_bytes(bytes)?).ok()?.into()),
        SqlType::Array(_) => {
            let array = crate::array::ArrayValue::decode(take_bytes(bytes)?).ok()?;
            Datum::Array(std::sync::Arc::new(array))
        }
        SqlType::Record(_) => {
            let record = crate::record::RecordValue::decode(take_bytes(bytes)?).ok()?;
            Datum::Record(std::sync::Arc::new(record))
        }
        SqlType::Text
        | SqlType::Varchar(_)
        | SqlType::Name
        | SqlType::QuotedChar
        | SqlType::Char(_)
        | SqlType::Enum(_)
        | SqlType::TextBacked(_)
        | SqlType::Json => Datum::Text(std::str::from_utf8(take_bytes(bytes)?).ok()?.into()),
        SqlType::Bytea | SqlType::Vector(..) => Datum::Bytea(take_bytes(bytes)?.into()),
        SqlType::Interval => Datum::Interval(columns::interval_from(take(bytes, 16)?)),
        SqlType::Uuid => Datum::Uuid(fixed(bytes)?),
        SqlType::Typmod(_) => return None,
    })
}

/// Bytes after their length.
pub fn push_bytes(into: &mut Vec<u8>, bytes: &[u8]) {
    into.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
    into.extend_from_slice(bytes);
}

/// The next `count` bytes.
pub fn take<'a>(bytes: &mut &'a [u8], count: usize) -> Option<&'a [u8]> {
    let (head, rest) = bytes.split_at_checked(count)?;
    *bytes = rest;
    Some(head)
}

/// The next `N` bytes.
pub fn fixed<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    take(bytes, N)?.try_into().ok()
}

/// Bytes after their length.
pub fn take_bytes<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u32::from_le_bytes(fixed(bytes)?);
    take(bytes, length as usize)
}
