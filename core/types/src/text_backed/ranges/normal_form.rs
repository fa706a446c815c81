//! Reads the normal form of a range. Its digits stand at fixed places, so the common bounds need no general parser.

use super::{Bound, Range, Span, parse};
use crate::SqlType;
use crate::civil::{Civil, days_from_civil};
use crate::datum::Datum;
use crate::text::FormatSettings;
use orrery_base::Result;

/// The range of a stored value. Errors: as [`parse`].
pub fn stored(text: &str, span: Span) -> Result<Range> {
    common(text, span.element())
        .map_or_else(|| parse(text, span, FormatSettings::default()), |bounds| Ok(Some(bounds)))
}

fn common(text: &str, element: SqlType) -> Option<(Bound, Bound)> {
    let (lower, upper) = text.get(1..text.len().checked_sub(1)?)?.split_once(',')?;
    let bound = |text: &str, inclusive| {
        Some(Bound { value: if text.is_empty() { None } else { Some(value(text, element)?) }, inclusive })
    };
    Some((bound(lower, text.starts_with('['))?, bound(upper, text.ends_with(']'))?))
}

fn value(text: &str, element: SqlType) -> Option<Datum> {
    match (element, text.as_bytes()) {
        (SqlType::Int4, _) => text.parse().ok().map(Datum::Int4),
        (SqlType::Int8, _) => text.parse().ok().map(Datum::Int8),
        (SqlType::Numeric, _) => text.parse().ok().map(Datum::Numeric),
        (SqlType::Date, date) => days(date).map(|days| Datum::Date(days as i32)),
        (SqlType::Timestamp, [b'"', time @ .., b'"']) => micros(time).map(Datum::Timestamp),
        (SqlType::Timestamptz, [b'"', time @ .., b'+', b'0', b'0', b'"']) => {
            micros(time).map(Datum::Timestamptz)
        }
        _ => None,
    }
}

/// Of `2026-01-31`.
fn days(text: &[u8]) -> Option<i64> {
    let [_, _, _, _, b'-', _, _, b'-', _, _] = text else { return None };
    let month = number(&text[5..7]).filter(|month| (1..=12).contains(month))?;
    let day = number(&text[8..]).filter(|day| *day > 0)?;
    Some(days_from_civil(Civil { year: number(&text[..4])?.into(), month, day }))
}

/// Of `2026-01-31 23:59:59.5`.
fn micros(text: &[u8]) -> Option<i64> {
    let (date, time) = text.split_at_checked(10)?;
    let [b' ', _, _, b':', _, _, b':', _, _, fraction @ ..] = time else { return None };
    let second = (number(&time[1..3])? * 60 + number(&time[4..6])?) * 60 + number(&time[7..9])?;
    let micros = match fraction {
        [] => 0,
        [b'.', digits @ ..] if digits.len() <= 6 => number(digits)? * 10_u32.pow(6 - digits.len() as u32),
        _ => return None,
    };
    Some((days(date)? * 86_400 + i64::from(second)) * 1_000_000 + i64::from(micros))
}

#[inline]
fn number(digits: &[u8]) -> Option<u32> {
    digits.iter().try_fold(0, |number, digit| Some(10 * number + char::from(*digit).to_digit(10)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_reads_what_the_general_parser_reads() {
        let times = [
            "empty",
            "(,)",
            "[0044-03-15 BC,1969-12-31 23:59:59.25]",
            "(1969-12-31 23:59:59.25,2024-02-29 00:00:00.000001]",
            "[2026-01-31,)",
            "[9999-12-31,10000-01-02)",
            "[2026-01-31,infinity)",
        ];
        let of_times = [Span::Date, Span::Timestamp, Span::Timestamptz]
            .into_iter()
            .flat_map(|span| times.map(|text| (span, text)));
        for (span, text) in of_times.chain([(Span::Int4, "(-5,7]"), (Span::Int8, "(,5000000000)")]) {
            let range = parse(text, span, FormatSettings::default()).unwrap();
            assert_eq!(stored(&super::super::text(&range, None), span).unwrap(), range, "{text}");
        }
    }
}
