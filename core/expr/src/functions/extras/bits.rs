//! Bit strings.

use super::{plain, text};
use crate::functions::Scalar;
use crate::functions::arrays::{int4_of, text_of};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType::{self, Int4, Int8};
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;

const BIT: SqlType = SqlType::TextBacked(TextBacked::Bit(None));
const VARBIT: SqlType = SqlType::TextBacked(TextBacked::Varbit(None));

fn pairwise(values: &[Datum], op: &str, f: fn(bool, bool) -> bool) -> Result<Datum> {
    let (a, b) = (text_of(&values[0])?, text_of(&values[1])?);
    if a.len() != b.len() {
        let message = format!("cannot {op} bit strings of different sizes");
        return Err(Error::new(SqlState::STRING_DATA_LENGTH_MISMATCH, message));
    }
    let bit = |(a, b): (u8, u8)| if f(a == b'1', b == b'1') { '1' } else { '0' };
    Ok(text(a.bytes().zip(b.bytes()).map(bit).collect::<String>()))
}

/// Moved to the left by so many places, or to the right.
fn shifted(values: &[Datum], sign: i64) -> Result<Datum> {
    let (bits, by) = (text_of(&values[0])?, i64::from(int4_of(&values[1])?) * sign);
    let count = bits.len().min(by.unsigned_abs() as usize);
    let zeros = "0".repeat(count);
    Ok(text(if by >= 0 {
        format!("{}{zeros}", &bits[count..])
    } else {
        format!("{zeros}{}", &bits[..bits.len() - count])
    }))
}

/// From a place on, so many: both may be outside. Errors: 22011.
fn part(bits: &str, from: i32, count: Option<i32>) -> Result<String> {
    let end = match count {
        Some(count) if count < 0 => {
            return Err(Error::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed"));
        }
        Some(count) => i64::from(from) + i64::from(count),
        None => i64::MAX,
    };
    let length = bits.len() as i64;
    let (start, end) = (i64::from(from).clamp(1, length + 1), end.clamp(1, length + 1));
    Ok(bits[start as usize - 1..end.max(start) as usize - 1].to_owned())
}

fn overlaid(values: &[Datum]) -> Result<Datum> {
    let (bits, with, from) = (text_of(&values[0])?, text_of(&values[1])?, int4_of(&values[2])?);
    let count = match values.get(3) {
        Some(count) => int4_of(count)?,
        None => with.len() as i32,
    };
    if from <= 0 {
        return Err(Error::new(SqlState::SUBSTRING_ERROR, "negative substring length not allowed"));
    }
    Ok(text(format!(
        "{}{with}{}",
        part(bits, 1, Some(from - 1))?,
        part(bits, from.saturating_add(count), None)?
    )))
}

fn place_of(bits: &str, place: i32) -> Result<usize> {
    usize::try_from(place).ok().filter(|place| *place < bits.len()).ok_or_else(|| {
        let message = format!("bit index {place} out of valid range (0..{})", bits.len() as i64 - 1);
        Error::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message)
    })
}

pub(in crate::functions) static ENTRIES: &[Scalar] = &[
    plain!("&", [BIT, BIT] => BIT, |values| pairwise(values, "AND", |a, b| a & b)),
    plain!("|", [BIT, BIT] => BIT, |values| pairwise(values, "OR", |a, b| a | b)),
    plain!("#", [BIT, BIT] => BIT, |values| pairwise(values, "XOR", |a, b| a ^ b)),
    plain!("~", [BIT] => BIT, |values| {
        let turned = |c: char| if c == '1' { '0' } else { '1' };
        Ok(text(text_of(&values[0])?.chars().map(turned).collect::<String>()))
    }),
    plain!("<<", [BIT, Int4] => BIT, |values| shifted(values, 1)),
    plain!(">>", [BIT, Int4] => BIT, |values| shifted(values, -1)),
    plain!("||", [VARBIT, VARBIT] => VARBIT, |values| {
        Ok(text(format!("{}{}", text_of(&values[0])?, text_of(&values[1])?)))
    }),
    plain!("length", [BIT] => Int4, |values| Ok(Datum::Int4(text_of(&values[0])?.len() as i32))),
    plain!("bit_length", [BIT] => Int4, |values| Ok(Datum::Int4(text_of(&values[0])?.len() as i32))),
    plain!("octet_length", [BIT] => Int4, |values| {
        Ok(Datum::Int4(text_of(&values[0])?.len().div_ceil(8) as i32))
    }),
    plain!("bit_count", [BIT] => Int8, |values| {
        Ok(Datum::Int8(text_of(&values[0])?.bytes().filter(|it| *it == b'1').count() as i64))
    }),
    plain!("substring", [BIT, Int4] => BIT, |values| {
        part(text_of(&values[0])?, int4_of(&values[1])?, None).map(text)
    }),
    plain!("substring", [BIT, Int4, Int4] => BIT, |values| {
        part(text_of(&values[0])?, int4_of(&values[1])?, Some(int4_of(&values[2])?)).map(text)
    }),
    plain!("overlay", [BIT, BIT, Int4] => BIT, overlaid),
    plain!("overlay", [BIT, BIT, Int4, Int4] => BIT, overlaid),
    plain!("position", [BIT, BIT] => Int4, |values| {
        let (bits, wanted) = (text_of(&values[0])?, text_of(&values[1])?);
        let found = if wanted.is_empty() && bits.is_empty() { None } else { bits.find(wanted) };
        Ok(Datum::Int4(found.map_or(0, |at| at as i32 + 1)))
    }),
    plain!("get_bit", [BIT, Int4] => Int4, |values| {
        let bits = text_of(&values[0])?;
        Ok(Datum::Int4(i32::from(bits.as_bytes()[place_of(bits, int4_of(&values[1])?)?] == b'1')))
    }),
    plain!("set_bit", [BIT, Int4, Int4] => BIT, |values| {
        let (bits, new) = (text_of(&values[0])?, int4_of(&values[2])?);
        let place = place_of(bits, int4_of(&values[1])?)?;
        if !matches!(new, 0 | 1) {
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, "new bit must be 0 or 1"));
        }
        Ok(text(format!("{}{new}{}", &bits[..place], &bits[place + 1..])))
    }),
];
