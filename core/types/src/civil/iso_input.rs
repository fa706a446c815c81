//! Reads dates and timestamps as programs write them (ISO 8601), without the allocations of the general parser.

use super::{ParsedDateTime, SECOND, Zone, checked_days};
use crate::column_input::digits;

/// `YYYY-MM-DD[( |T)HH:MM:SS[.ffffff][Z|±HH[:MM]]]`. `None` leaves the text to the general parser, which also raises all errors.
#[inline]
pub(super) fn parse(text: &[u8]) -> Option<ParsedDateTime> {
    let (date @ [_, _, _, _, b'-', _, _, b'-', _, _], rest) = text.split_first_chunk::<10>()? else {
        return None;
    };
    let year = digits(&date[..4]).filter(|it| *it > 0)?;
    let days = checked_days(year, digits(&date[5..7])? as u32, digits(&date[8..])? as u32)?;
    if rest.is_empty() {
        return Some(ParsedDateTime::At { days, micros: 0, zone: None });
    }
    let (time @ [b' ' | b'T', _, _, b':', _, _, b':', _, _], mut rest) = rest.split_first_chunk::<9>()?
    else {
        return None;
    };
    let mut micros =
        ((below(&time[1..3], 24)? * 60 + below(&time[4..6], 60)?) * 60 + below(&time[7..], 60)?) * SECOND;
    if let [b'.', fraction @ ..] = rest {
        let count = fraction.iter().take(6).take_while(|it| it.is_ascii_digit()).count();
        micros += digits(&fraction[..count])? * 10_i64.pow(6 - count as u32);
        rest = &fraction[count..];
    }
    let offset = match rest {
        [] => None,
        [b'Z'] => Some(0),
        [b'+', offset @ ..] => Some(offset_seconds(offset)?),
        [b'-', offset @ ..] => Some(-offset_seconds(offset)?),
        _ => return None,
    };
    Some(ParsedDateTime::At { days, micros, zone: offset.map(Zone::Fixed) })
}

#[inline]
fn below(text: &[u8], limit: i64) -> Option<i64> {
    digits(text).filter(|it| *it < limit)
}

fn offset_seconds(text: &[u8]) -> Option<i32> {
    let minutes = match text {
        [_, _] => 0,
        [_, _, b':', _, _] => below(&text[3..], 60)?,
        _ => return None,
    };
    Some((below(&text[..2], 15)? * 60 + minutes) as i32 * 60)
}

#[cfg(test)]
mod tests {
    use super::super::DateOrder;
    use super::super::datetime_input::parse_any_datetime;
    use super::*;

    #[test]
    fn it_agrees_with_the_general_parser() {
        for text in [
            "0001-01-10",
            "2024-02-29 23:59:59",
            "1999-12-31T00:00:00.5Z",
            "2013-06-01 10:20:30.123456-03:30",
            "2013-06-01T10:20:30+14",
        ] {
            assert!(parse(text.as_bytes()).is_some(), "{text}");
            for (at, other) in (0..text.len()).flat_map(|at| "012369-+:. TZ".chars().map(move |it| (at, it)))
            {
                let text = format!("{}{other}{}", &text[..at], &text[at + 1..]);
                let Some(found) = parse(text.as_bytes()) else { continue };
                for order in [DateOrder::Mdy, DateOrder::Dmy, DateOrder::Ymd] {
                    assert_eq!(Some(found), parse_any_datetime(&text, order).ok(), "{text}");
                }
            }
        }
    }
}
