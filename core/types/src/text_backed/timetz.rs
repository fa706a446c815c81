//! `time with time zone`: the time of day there, and the zone: `04:05:06+02`.

use crate::civil::{self, DAY, SECOND, Zone};
use crate::text::FormatSettings;
use orrery_base::{Error, Result, SqlState};

/// Reads a text. Errors: 22007, 22008.
pub fn parse(text: &str, settings: FormatSettings) -> Result<String> {
    let invalid = || {
        let message = format!("invalid input syntax for type time with time zone: \"{text}\"");
        Error::new(SqlState::INVALID_DATETIME_FORMAT, message)
    };
    let out_of_range = || {
        let message = format!("date/time field value out of range: \"{text}\"");
        Error::new(SqlState::DATETIME_FIELD_OVERFLOW, message)
    };
    let read = civil::parse_zoned_time(text, settings.date_order);
    let (days, micros, zone) = read.map_err(|bad| match bad {
        civil::BadDateTime::Field => out_of_range(),
        _ => invalid(),
    })?;
    let today = settings.now.unwrap_or(0);
    let east = match (zone, days) {
        (Some(Zone::Fixed(east)), _) => east,
        // Without a date nobody knows a named zone's offset.
        (Some(_), None) => return Err(invalid()),
        (zone, Some(days)) => zone.unwrap_or(settings.zone).offset_of_local(i64::from(days) * DAY + micros),
        (None, None) => settings.zone.offset_at(today),
    };
    Ok(shown(micros, east))
}

/// A value of its parts: µs of the day there, and seconds east.
pub fn shown(micros: i64, east: i32) -> String {
    let mut out = String::new();
    civil::format_time(&mut out, micros);
    let size = east.abs();
    out.push(if east < 0 { '-' } else { '+' });
    out.push_str(&format!("{:02}", size / 3600));
    if size % 3600 != 0 {
        out.push_str(&format!(":{:02}", size / 60 % 60));
    }
    if size % 60 != 0 {
        out.push_str(&format!(":{:02}", size % 60));
    }
    out
}

/// The parts of a value.
pub fn parts(value: &str) -> Option<(i64, i32)> {
    let at = value.rfind(['+', '-'])?;
    let (clock, zone) = value.split_at(at);
    let mut clock = clock.split(':');
    let (hours, minutes) = (clock.next()?.parse::<i64>().ok()?, clock.next()?.parse::<i64>().ok()?);
    let seconds = clock.next()?;
    let (whole, fraction) = seconds.split_once('.').unwrap_or((seconds, ""));
    let fraction = format!("{fraction:0<6}").parse::<i64>().ok()?;
    let micros = ((hours * 60 + minutes) * 60 + whole.parse::<i64>().ok()?) * SECOND + fraction;
    let mut east = 0;
    for (part, unit) in zone[1..].split(':').zip([3600, 60, 1]) {
        east += part.parse::<i32>().ok()? * unit;
    }
    Some((micros, if zone.starts_with('-') { -east } else { east }))
}

/// A value with so many digits of seconds.
pub fn rounded(value: &str, digits: Option<u32>) -> String {
    match (parts(value), digits) {
        (Some((micros, east)), Some(digits @ 0..6)) => {
            let unit = 10i64.pow(6 - digits);
            shown((micros + unit / 2) / unit * unit, east)
        }
        _ => value.to_owned(),
    }
}

/// The time of day in Greenwich first, then the zone, from east to west.
pub fn key(value: &str) -> Option<Vec<u8>> {
    let (micros, east) = parts(value)?;
    let mut key = ((micros - i64::from(east) * SECOND) ^ i64::MIN).to_be_bytes().to_vec();
    key.extend_from_slice(&((-east) ^ i32::MIN).to_be_bytes());
    Some(key)
}
