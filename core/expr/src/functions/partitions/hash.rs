//! The hash that chooses a row's partition. Rows are stored by it, so no version may ever change.

use crate::functions::hashes;
use orrery_base::Result;
use orrery_types::catalog::HashVersion;
use orrery_types::civil::DAY;
use orrery_types::datum::Datum;
use orrery_types::json::{self, Node, Value};
use orrery_types::numeric::Numeric;
use orrery_types::text::{self, FormatSettings};
use orrery_types::text_backed::network::Address;
use orrery_types::text_backed::{TextBacked, lowercase, ranges, timetz};
use orrery_types::{SqlType, encode};

const SEED: u64 = 0x7A5B_2236_7996_DCFD;

/// PostgreSQL counts from the year 2000.
const EPOCH_DAYS: i32 = 10_957;
const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * DAY;

/// What the beginning of an array and of an object adds to the hash of a `jsonb`.
const JSON_ARRAY: u64 = 0x4000_0000_4000_0000;
const JSON_OBJECT: u64 = 0x2000_0000_2000_0000;

pub(super) fn of_key(key: &[Datum], types: &[SqlType], version: HashVersion) -> Result<u64> {
    let mut all = 0_u64;
    for (value, &ty) in key.iter().zip(types).filter(|(value, _)| !value.is_null()) {
        let own = match version {
            HashVersion::First => first_version(value, ty)?,
            HashVersion::Postgres | HashVersion::Presumed => postgres(value, ty)?,
        };
        all ^= own.wrapping_add(0x49a0_f4dd_15e5_a8e3).wrapping_add(all << 54).wrapping_add(all >> 7);
    }
    Ok(all)
}

fn first_version(value: &Datum, ty: SqlType) -> Result<u64> {
    Ok(match value {
        Datum::Bool(value) => of_integer(*value),
        Datum::Int2(value) => of_integer(*value),
        Datum::Int4(value) => of_integer(*value),
        Datum::Date(days) => of_integer(days.wrapping_sub(EPOCH_DAYS)),
        Datum::Int8(value) | Datum::Time(value) => of_integer(*value),
        Datum::Timestamp(micros) | Datum::Timestamptz(micros) => {
            of_integer(micros.wrapping_sub(EPOCH_MICROS))
        }
        Datum::Text(value) if ty.base() == SqlType::Text => of_bytes(value.as_bytes()),
        Datum::Bytea(value) if ty.vector().is_none() => of_bytes(value),
        Datum::Uuid(value) => of_bytes(value),
        other => {
            let mut bytes = Vec::new();
            encode::push_key(&mut bytes, other, ty, false)?;
            of_bytes(&bytes)
        }
    })
}

fn postgres(value: &Datum, ty: SqlType) -> Result<u64> {
    Ok(match (value, ty) {
        (Datum::Null, _) => 0,
        // The infinities are the same numbers from either epoch.
        (Datum::Date(days @ (i32::MIN | i32::MAX)), _) => of_integer(*days),
        (Datum::Timestamp(micros) | Datum::Timestamptz(micros), _)
            if matches!(*micros, i64::MIN | i64::MAX) =>
        {
            of_integer(*micros)
        }
        (Datum::Float4(value), _) => of_float(f64::from(*value)),
        (Datum::Float8(value), _) => of_float(*value),
        (Datum::Numeric(value), _) => of_numeric(value),
        (Datum::Interval(interval), _) => {
            let days = 30 * i64::from(interval.months) + i64::from(interval.days);
            of_integer(days.wrapping_mul(DAY).wrapping_add(interval.micros))
        }
        (Datum::Jsonb(text), _) => match json::parse(text)? {
            _ if matches!(&**text, "[]" | "{}") => SEED,
            node @ Node { value: Value::Array(_) | Value::Object(_), .. } => with_json(0, &node)?,
            // A scalar counts as an array of one element.
            scalar => with_json(JSON_ARRAY, &scalar)?,
        },
        (Datum::Array(array), _) => {
            of_list(array.items.iter().map(|item| postgres(item, ty.element().unwrap_or(array.element))))?
        }
        (Datum::Text(text), SqlType::Char(_)) => of_bytes(text.trim_end_matches(' ').as_bytes()),
        (Datum::Text(text), SqlType::QuotedChar) => of_integer(text.bytes().next().unwrap_or(0)),
        (Datum::Text(text), SqlType::TextBacked(kind)) if let Some(hash) = of_text_backed(text, kind)? => {
            hash
        }
        _ => first_version(value, ty)?,
    })
}

/// `None` for a type that PostgreSQL cannot hash, or hashes by its own layout in memory.
fn of_text_backed(text: &str, kind: TextBacked) -> Result<Option<u64>> {
    Ok(Some(match kind {
        TextBacked::Citext => of_bytes(lowercase(text).as_bytes()),
        TextBacked::Timetz(_) => {
            return Ok(timetz::parts(text).map(|(micros, east)| of_integer(micros) ^ of_integer(-east)));
        }
        TextBacked::Inet | TextBacked::Cidr => {
            let address = Address::parse(text, false)?;
            let (family, unused_bytes) = if address.is_six { (3, 0) } else { (2, 12) };
            of_bytes(&[&[family, address.prefix], &address.bits.to_be_bytes()[unused_bytes..]].concat())
        }
        TextBacked::Macaddr => {
            of_bytes(&Vec::from_iter(text.split(':').flat_map(|digits| u8::from_str_radix(digits, 16))))
        }
        TextBacked::PgLsn => of_integer(
            text.split('/')
                .flat_map(|half| i64::from_str_radix(half, 16))
                .fold(0, |high, low| high << 32 | low),
        ),
        TextBacked::Ltree if text.is_empty() => SEED + 1,
        TextBacked::Ltree => of_list(text.split('.').map(|label| Ok(of_bytes(label.as_bytes()))))?,
        TextBacked::Range(span) => of_range(&ranges::stored(text, span)?, span.element())?,
        TextBacked::Multirange(span) => of_list(
            ranges::parse_many(text, span, FormatSettings::default())?
                .iter()
                .map(|range| of_range(range, span.element())),
        )?,
        _ => return Ok(None),
    }))
}

fn of_integer(value: impl Into<i64>) -> u64 {
    hashes::of_i64(value.into(), SEED)
}

fn of_bytes(bytes: &[u8]) -> u64 {
    hashes::of_bytes(bytes, SEED)
}

fn of_float(value: f64) -> u64 {
    const NAN: u64 = 0x7ff8 << 48;
    if value == 0.0 {
        SEED
    } else {
        of_bytes(&if value.is_nan() { NAN } else { value.to_bits() }.to_le_bytes())
    }
}

/// The digits in base 10,000 and the weight of the first count, but not the sign.
fn of_numeric(value: &Numeric) -> u64 {
    let (digits, exponent) = value.key_digits();
    if digits.is_empty() {
        return if value.is_finite() { SEED - 1 } else { SEED };
    }
    let weight = (exponent - 1).div_euclid(4);
    let aligned = "0".repeat((4 * (weight + 1) - exponent) as usize) + &digits;
    let group = |digits: &[u8]| {
        digits.iter().zip([1000, 100, 10, 1]).map(|(digit, unit)| u16::from(digit - b'0') * unit).sum::<u16>()
    };
    of_bytes(&Vec::from_iter(aligned.as_bytes().chunks(4).map(group).flat_map(u16::to_le_bytes)))
        ^ i64::from(weight) as u64
}

fn of_list(mut items: impl Iterator<Item = Result<u64>>) -> Result<u64> {
    items.try_fold(1_u64, |all, item| Ok(all.wrapping_mul(31).wrapping_add(item?)))
}

fn of_range(range: &ranges::Range, element: SqlType) -> Result<u64> {
    const EMPTY: u8 = 1;
    let Some((lower, upper)) = range else { return Ok(rotate_halves(of_integer(EMPTY))) };
    let flags = u8::from(lower.inclusive) << 1
        | u8::from(upper.inclusive) << 2
        | u8::from(lower.value.is_none()) << 3
        | u8::from(upper.value.is_none()) << 4;
    let of_bound =
        |bound: &ranges::Bound| bound.value.as_ref().map_or(Ok(0), |value| postgres(value, element));
    Ok(rotate_halves(of_integer(flags) ^ of_bound(lower)?) ^ of_bound(upper)?)
}

/// Mixes a value into the hash of what comes before it in its document.
fn with_json(before: u64, node: &Node) -> Result<u64> {
    let scalar = match &node.value {
        Value::Array(items) => return items.iter().try_fold(before ^ JSON_ARRAY, with_json),
        Value::Object(members) => {
            return members.iter().try_fold(before ^ JSON_OBJECT, |hash, (name, value)| {
                with_json(rotate_halves(hash) ^ of_bytes(name.as_bytes()), value)
            });
        }
        Value::Null => SEED + 1,
        Value::Bool(value) => of_integer(*value),
        Value::Number(digits) => postgres(&text::parse(digits, SqlType::Numeric)?, SqlType::Numeric)?,
        Value::String(text) => of_bytes(text.as_bytes()),
    };
    Ok(rotate_halves(before) ^ scalar)
}

fn rotate_halves(hash: u64) -> u64 {
    u64::from(((hash >> 32) as u32).rotate_left(1)) << 32 | u64::from((hash as u32).rotate_left(1))
}
