//! The values of a prepared statement's parameters.

use crate::errors::violation;
use crate::packet::Reader;
use crate::results::types;
use orrery_base::{Error, Result};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, text};

const UNSIGNED: u8 = 0x80;
/// Up to here a double holds every integer.
const EXACT_MAX: f64 = (1_u64 << 53) as f64;

/// Reads a value of a MySQL type, for a place where the statement takes `wanted`.
pub(crate) fn read(reader: &mut Reader<'_>, [ty, flags]: [u8; 2], wanted: SqlType) -> Result<Datum> {
    let mut whole = |width: usize| {
        let (bits, shift) = (reader.integer(width)?, 64 - 8 * width);
        match if flags & UNSIGNED == 0 { Ok((bits << shift) as i64 >> shift) } else { i64::try_from(bits) } {
            Ok(value) => Ok(integer(value, wanted)),
            Err(_) => text::parse(&bits.to_string(), SqlType::Numeric),
        }
    };
    match ty {
        types::NULL => Ok(Datum::Null),
        types::TINY => whole(1),
        types::SHORT | types::YEAR => whole(2),
        types::LONG | types::INT24 => whole(4),
        types::LONG_LONG => whole(8),
        types::FLOAT => Ok(Datum::Float4(f32::from_bits(reader.integer(4)? as u32))),
        types::DOUBLE => double(f64::from_bits(reader.integer(8)?), wanted),
        types::OLD_DECIMAL | types::DECIMAL => {
            text::parse(text::from_utf8(reader.string()?)?, SqlType::Numeric)
        }
        types::DATE | types::DATETIME | types::TIMESTAMP => {
            let [low, high, month, day, time @ ..] = padded::<11>(reader.string()?)?;
            let written =
                format!("{:04}-{month:02}-{day:02} {}", u16::from_le_bytes([low, high]), time_text(0, time));
            text::parse(&written, if ty == types::DATE { SqlType::Date } else { SqlType::Timestamp })
        }
        // As a text it fits both `time` and `interval`.
        types::TIME => {
            let [is_negative, a, b, c, d, time @ ..] = padded::<12>(reader.string()?)?;
            let sign = if is_negative == 0 { "" } else { "-" };
            Ok(Datum::Text(format!("{sign}{}", time_text(u32::from_le_bytes([a, b, c, d]), time)).into()))
        }
        types::VARCHAR | types::JSON..=types::STRING => string(reader.string()?, wanted),
        _ => Err(Error::unsupported(format!("a parameter of MySQL's type {ty}"))),
    }
}

/// Clients send texts as blobs and blobs as texts, so the statement decides. Errors: 22021.
pub(crate) fn string(bytes: &[u8], wanted: SqlType) -> Result<Datum> {
    Ok(if wanted == SqlType::Bytea {
        Datum::Bytea(bytes.into())
    } else {
        Datum::Text(text::from_utf8(bytes)?.into())
    })
}

fn integer(value: i64, wanted: SqlType) -> Datum {
    match wanted {
        SqlType::Bool => Datum::Bool(value != 0),
        SqlType::Int8 => Datum::Int8(value),
        _ => Datum::integer(value),
    }
}

/// JavaScript sends every number as a double. A comparison in that type could use no index of an exact one.
fn double(value: f64, wanted: SqlType) -> Result<Datum> {
    match wanted.base() {
        SqlType::Bool | SqlType::Int2 | SqlType::Int4 | SqlType::Int8
            if value.fract() == 0.0 && value.abs() <= EXACT_MAX =>
        {
            Ok(integer(value as i64, wanted))
        }
        SqlType::Numeric => text::parse(&value.to_string(), SqlType::Numeric),
        _ => Ok(Datum::Float8(value)),
    }
}

/// Fields at the end that are zero may be left out.
fn padded<const N: usize>(bytes: &[u8]) -> Result<[u8; N]> {
    let mut all = [0; N];
    all.get_mut(..bytes.len()).ok_or_else(|| violation("a date or time is too long"))?.copy_from_slice(bytes);
    Ok(all)
}

fn time_text(days: u32, [hour, minute, second, micros @ ..]: [u8; 7]) -> String {
    format!(
        "{:02}:{minute:02}:{second:02}.{:06}",
        u64::from(days) * 24 + u64::from(hour),
        u32::from_le_bytes(micros)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_sign_and_fields() {
        let check = |ty, bytes: &[u8], expected: &str| {
            let value = read(&mut Reader(bytes), ty, SqlType::Unknown).unwrap();
            assert_eq!(text::format(&value, value.natural_type(), Default::default()), expected);
        };
        check([types::TINY, 0], &[0xff], "-1");
        check([types::TINY, UNSIGNED], &[0xff], "255");
        check([types::LONG_LONG, UNSIGNED], &[0xff; 8], "18446744073709551615");
        check([types::DATETIME, 0], &[7, 0xe8, 7, 2, 29, 1, 2, 3], "2024-02-29 01:02:03");
        check([types::TIME, 0], &[8, 1, 2, 0, 0, 0, 1, 2, 3], "-49:02:03.000000");
    }
}
