//! Numbers with underscores or in another base: `1_000`, `0xFF`, `0o17`, `0b101`. SQL, paths and the input of values share them.

use super::INTEGER_DIGIT_COUNT_MAX;
use num_bigint::BigInt;
use orrery_base::{Error, Result, SqlState};
use std::borrow::Cow;

/// The end of the digits that begin at `start`. A single underscore may stand between two of them.
pub fn digits_end(bytes: &[u8], start: usize, radix: u32) -> usize {
    let is_digit = |at: usize| bytes.get(at).is_some_and(|&byte| char::from(byte).is_digit(radix));
    let mut end = start;
    while is_digit(end) || end > start && bytes.get(end) == Some(&b'_') && is_digit(end + 1) {
        end += 1;
    }
    end
}

/// The radix and the length of the `0x`, `0o` or `0b` integer that the bytes begin with.
pub fn prefixed_integer(bytes: &[u8]) -> Option<(u32, usize)> {
    let radix = match bytes {
        [b'0', b'x' | b'X', ..] => 16,
        [b'0', b'o' | b'O', ..] => 8,
        [b'0', b'b' | b'B', ..] => 2,
        _ => return None,
    };
    let start = 2 + usize::from(bytes.get(2) == Some(&b'_'));
    let end = digits_end(bytes, start, radix);
    (end > start).then_some((radix, end))
}

/// A number in decimal digits and without underscores. A malformed one stays as it is, for its reader to refuse. Errors: 22003.
pub fn plain_decimal(text: &str) -> Result<Cow<'_, str>> {
    let (sign, unsigned) = text.split_at(usize::from(text.starts_with(['+', '-'])));
    let bytes = unsigned.as_bytes();
    if let Some((radix, len)) = prefixed_integer(bytes)
        && len == bytes.len()
    {
        let digits = unsigned[2..].replace('_', "");
        // The conversion is quadratic, so the length is checked first. A decimal digit holds less than 10/3 bits.
        let bit_count = digits.trim_start_matches('0').len() as u64 * u64::from(radix.ilog2());
        if bit_count > INTEGER_DIGIT_COUNT_MAX * 10 / 3 {
            return Err(Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "value overflows numeric format"));
        }
        let value = BigInt::parse_bytes(digits.as_bytes(), radix).expect("the digits are of this radix");
        return Ok(format!("{sign}{value}").into());
    }
    let separates_digits = |at: usize| {
        at > 0 && bytes[at - 1].is_ascii_digit() && bytes.get(at + 1).is_some_and(u8::is_ascii_digit)
    };
    let is_grouped = bytes.contains(&b'_') && unsigned.match_indices('_').all(|(at, _)| separates_digits(at));
    Ok(if is_grouped { text.replace('_', "").into() } else { text.into() })
}
