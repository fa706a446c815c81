//! Parses texts straight into a column, for loads. The usual spellings take no allocation. All others, and all errors, are left to
//! [`text::parse_with`].

use crate::SqlType;
use crate::columns::{ColumnBuilder, Values};
use crate::text::{self, FormatSettings};
use orrery_base::Result;

/// So many digits always fit an i64.
const DIGIT_COUNT_MAX: usize = 18;
/// A `char(n)` up to this long is padded on the stack.
const PADDED_BYTES_MAX: usize = 64;

impl ColumnBuilder {
    /// Appends the value of type `ty` that a text stands for. Errors: those of [`text::parse_with`] and [`ColumnBuilder::push`].
    pub fn push_parsed(&mut self, text: &str, ty: &SqlType, settings: &FormatSettings) -> Result<()> {
        let bytes = text.as_bytes();
        let pushed = match (*ty, &mut self.values) {
            (SqlType::Int2, Values::I16(values)) => integer(bytes).map(|it| values.push(it)),
            (SqlType::Int4, Values::I32(values)) => integer(bytes).map(|it| values.push(it)),
            (SqlType::Int8, Values::I64(values)) => integer(bytes).map(|it| values.push(it)),
            (SqlType::Decimal { precision, scale }, Values::I128(values)) => {
                coefficient(bytes, precision.into(), scale.into()).map(|it| values.push(it))
            }
            (SqlType::Text | SqlType::Varchar(None), _) => return self.push_bytes(bytes),
            (SqlType::Varchar(Some(limit)), _) if bytes.len() <= limit as usize => {
                return self.push_bytes(bytes);
            }
            (SqlType::Char(Some(limit)), _)
                if (bytes.len()..=PADDED_BYTES_MAX).contains(&(limit as usize)) && bytes.is_ascii() =>
            {
                let mut padded = [b' '; PADDED_BYTES_MAX];
                padded[..bytes.len()].copy_from_slice(bytes);
                return self.push_bytes(&padded[..limit as usize]);
            }
            _ => None,
        };
        if pushed.is_none() {
            return self.push(&text::parse_with(text, *ty, *settings)?);
        }
        self.valid.append(true);
        Ok(())
    }
}

/// The number that 1 to 18 digits spell.
#[inline]
pub(crate) fn digits(bytes: &[u8]) -> Option<i64> {
    if !(1..=DIGIT_COUNT_MAX).contains(&bytes.len()) {
        return None;
    }
    bytes.iter().try_fold(0, |number, it| it.is_ascii_digit().then(|| 10 * number + i64::from(it - b'0')))
}

#[inline]
fn split_sign(bytes: &[u8]) -> (i64, &[u8]) {
    let is_negative = bytes.first() == Some(&b'-');
    (1 - 2 * i64::from(is_negative), &bytes[usize::from(is_negative)..])
}

#[inline]
fn integer<T: TryFrom<i64>>(bytes: &[u8]) -> Option<T> {
    let (sign, bytes) = split_sign(bytes);
    T::try_from(sign * digits(bytes)?).ok()
}

/// Of a number that fits `numeric(precision, scale)` without rounding.
fn coefficient(bytes: &[u8], precision: u32, scale: u32) -> Option<i128> {
    let (sign, bytes) = split_sign(bytes);
    let (whole, fraction, fraction_len) = match bytes.iter().position(|it| *it == b'.') {
        Some(point) => (digits(&bytes[..point])?, digits(&bytes[point + 1..])?, bytes.len() - point - 1),
        None => (digits(bytes)?, 0, 0),
    };
    let power = |exponent: u32| 10_i64.checked_pow(exponent).map(i128::from);
    let whole_len = whole.checked_ilog10().map_or(0, |it| it + 1);
    let fraction = i128::from(sign * fraction) * power(scale.checked_sub(fraction_len as u32)?)?;
    (whole_len + scale <= precision).then_some(i128::from(sign * whole) * power(scale)? + fraction)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_and_errors_are_those_of_the_general_parser() {
        let decimal = |precision, scale| SqlType::Decimal { precision, scale };
        let integers = [SqlType::Int2, SqlType::Int4, SqlType::Int8];
        let decimals = [decimal(5, 2), decimal(2, 2), decimal(5, 0), decimal(38, 18), decimal(38, 30)];
        let strings = [SqlType::Varchar(Some(3)), SqlType::Char(Some(3)), SqlType::Char(Some(70))];
        let wholes = [
            "",
            "0",
            "007",
            "999",
            "1000",
            "32768",
            "2147483648",
            "999999999999999999",
            "9223372036854775808",
        ];
        for ty in [&integers[..], &decimals, &strings].concat() {
            for (sign, whole) in ["", "-", "+", "--"].into_iter().flat_map(|sign| wholes.map(|it| (sign, it)))
            {
                for rest in ["", ".", ".0", ".5", ".99", ".995", ".1.2", ".-1", "e1", " ", "é"] {
                    let (text, settings) = ([sign, whole, rest].concat(), FormatSettings::default());
                    let [mut found, mut expected] = [0; 2].map(|_| ColumnBuilder::new(ty, 1));
                    let general = text::parse_with(&text, ty, settings).and_then(|it| expected.push(&it));
                    let direct = found.push_parsed(&text, &ty, &settings);
                    assert_eq!(
                        direct.map_err(|it| it.code()),
                        general.map_err(|it| it.code()),
                        "{text} as {ty}"
                    );
                    assert!(*found.finish().unwrap() == *expected.finish().unwrap(), "{text} as {ty}");
                }
            }
        }
    }
}
