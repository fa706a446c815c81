//! Dates and times in paths: `.datetime()`.

use crate::functions::datetime_reading;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::civil::{self, DAY, DateOrder, DateStyle, ParsedDateTime as Read, Zone};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrery_types::text_backed::{TextBacked, timetz};
use std::cmp::Ordering;

/// A timestamp that `.datetime()` made. Zones are in seconds east.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum DateTime {
    /// Days since 1970.
    Date(i32),
    /// µs of the day.
    Time(i64),
    /// µs of the day there, and the zone.
    Timetz(i64, i32),
    /// µs since 1970.
    Timestamp(i64),
    /// µs since 1970 UTC, and the zone it was written in.
    Timestamptz(i64, i32),
}

/// What dates and times without a zone get one from.
#[derive(Clone, Copy)]
pub struct SessionZone {
    pub(super) zone: Zone,
    /// The transaction's start, in µs since 1970 UTC.
    now: i64,
}

impl SessionZone {
    pub fn of(settings: FormatSettings) -> SessionZone {
        SessionZone { zone: settings.zone, now: settings.now.unwrap_or(0) }
    }

    /// The seconds east that hold today at this time of day.
    pub(super) fn offset_today(self, micros: i64) -> Result<i32> {
        let local = self.zone.to_local(self.now)?.div_euclid(DAY) * DAY + micros;
        Ok(((local - self.zone.to_utc(local)?) / civil::SECOND) as i32)
    }
}

fn invalid(message: String) -> Error {
    Error::new(SqlState::INVALID_ARGUMENT_FOR_SQL_JSON_DATETIME, message)
}

pub(super) fn needs_zone(from: &str, to: &str) -> Error {
    let message = format!("cannot convert value from {from} to {to} without time zone usage");
    Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        .with_hint("Use *_tz() function for time zone support.")
}

impl DateTime {
    /// Reads an ISO text. Errors: 22031.
    pub fn read(text: &str) -> Result<DateTime> {
        let unknown = || {
            invalid(format!("datetime format is not recognized: \"{text}\""))
                .with_hint("Use a datetime template argument to specify the input data format.")
        };
        let is_time = text.as_bytes().get(2) == Some(&b':');
        let is_date = text.as_bytes().get(4) == Some(&b'-') && text.as_bytes().get(7) == Some(&b'-');
        let (date, clock) = match (is_time, is_date) {
            (true, _) => ("1970-01-01", text),
            (_, true) if text.len() == 10 => (text, ""),
            (_, true) if matches!(text.as_bytes().get(10), Some(b' ' | b'T')) => (&text[..10], &text[11..]),
            _ => return Err(unknown()),
        };
        let zone_at = clock.find(|c: char| matches!(c, '+' | '-') || c.is_ascii_alphabetic());
        let (clock, zone) = clock.split_at(zone_at.unwrap_or(clock.len()));
        let clock = clock.trim_end();
        let plain = if clock.is_empty() { date.to_owned() } else { format!("{date} {clock}") };
        let Ok(Read::At { days, micros, .. }) = civil::parse_datetime(&plain, DateOrder::Ymd) else {
            return Err(unknown());
        };
        let zone = if zone.is_empty() { None } else { Some(offset(zone).ok_or_else(unknown)?) };
        Ok(DateTime::of(days, micros, zone, (!is_time, !clock.is_empty())))
    }

    /// Reads a text by a template. Errors: those of `to_timestamp`.
    pub fn read_by(text: &str, template: &str) -> Result<DateTime> {
        let read = datetime_reading::read_exactly(text, template)?;
        let upper = template.to_ascii_uppercase();
        let has = |keys: &[&str]| keys.iter().any(|key| upper.contains(key));
        let has_date = has(&["Y", "DD", "MM", "MON", "RM", "J", "CC", "WW"]);
        let has_time = has(&["HH", "MI", "SS", "MS", "US", "FF"]);
        let rounded = |micros: i64, ty: SqlType| read.rounded(micros, ty);
        Ok(match DateTime::of(read.days, read.micros, read.offset, (has_date, has_time)) {
            DateTime::Date(days) => DateTime::Date(days),
            DateTime::Time(micros) => DateTime::Time(rounded(micros, SqlType::Time)?),
            DateTime::Timetz(micros, zone) => DateTime::Timetz(rounded(micros, SqlType::Time)?, zone),
            DateTime::Timestamp(micros) => DateTime::Timestamp(rounded(micros, SqlType::Timestamp)?),
            DateTime::Timestamptz(micros, zone) => {
                DateTime::Timestamptz(rounded(micros, SqlType::Timestamp)?, zone)
            }
        })
    }

    fn of(days: i32, micros: i64, zone: Option<i32>, (has_date, has_time): (bool, bool)) -> DateTime {
        match (has_date, has_time, zone) {
            (true, false, _) => DateTime::Date(days),
            (false, _, None) => DateTime::Time(micros),
            (false, _, Some(zone)) => DateTime::Timetz(micros, zone),
            (true, true, None) => DateTime::Timestamp(i64::from(days) * DAY + micros),
            (true, true, Some(zone)) => {
                DateTime::Timestamptz(i64::from(days) * DAY + micros - i64::from(zone) * civil::SECOND, zone)
            }
        }
    }

    /// `None`: the value is no date or time.
    pub fn from_datum(value: &Datum, ty: SqlType) -> Option<DateTime> {
        match (value, ty) {
            (Datum::Date(days), _) => Some(DateTime::Date(*days)),
            (Datum::Time(micros), _) => Some(DateTime::Time(*micros)),
            (Datum::Timestamp(micros), _) => Some(DateTime::Timestamp(*micros)),
            (Datum::Timestamptz(micros), _) => Some(DateTime::Timestamptz(*micros, 0)),
            (Datum::Text(time), SqlType::TextBacked(TextBacked::Timetz(_))) => {
                timetz::parts(time).map(|(micros, east)| DateTime::Timetz(micros, east))
            }
            _ => None,
        }
    }

    pub fn to_datum(self) -> Datum {
        match self {
            DateTime::Date(days) => Datum::Date(days),
            DateTime::Time(micros) => Datum::Time(micros),
            DateTime::Timetz(micros, east) => timetz::shown(micros, east).into(),
            DateTime::Timestamp(micros) => Datum::Timestamp(micros),
            DateTime::Timestamptz(micros, _) => Datum::Timestamptz(micros),
        }
    }

    /// What `.type()` says.
    pub fn type_name(&self) -> &'static str {
        match self {
            DateTime::Date(_) => "date",
            DateTime::Time(_) => "time without time zone",
            DateTime::Timetz(..) => "time with time zone",
            DateTime::Timestamp(_) => "timestamp without time zone",
            DateTime::Timestamptz(..) => "timestamp with time zone",
        }
    }

    /// Its text in JSON.
    pub fn text(&self) -> String {
        let mut out = String::new();
        let stamp = |out: &mut String, micros: i64| {
            let mut text = String::new();
            civil::format_timestamp(&mut text, micros, None, DateStyle::Iso, DateOrder::Ymd);
            out.push_str(&text.replacen(' ', "T", 1));
        };
        let zone = |out: &mut String, zone: i32| {
            let minutes = zone.abs() / 60;
            let sign = if zone < 0 { '-' } else { '+' };
            out.push_str(&format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60));
        };
        match self {
            DateTime::Date(days) => civil::format_date(&mut out, *days, DateStyle::Iso, DateOrder::Ymd),
            DateTime::Time(micros) => civil::format_time(&mut out, *micros),
            DateTime::Timetz(micros, east) => {
                civil::format_time(&mut out, *micros);
                zone(&mut out, *east);
            }
            DateTime::Timestamp(micros) => stamp(&mut out, *micros),
            DateTime::Timestamptz(micros, east) => {
                stamp(&mut out, micros + i64::from(*east) * civil::SECOND);
                zone(&mut out, *east);
            }
        }
        out
    }

    /// The order of two timestamps. `None`: they do not compare. `session`: the zone of those without one; without it they do not
    /// become others. Errors: 0A000.
    pub fn order(&self, other: &DateTime, session: Option<SessionZone>) -> Result<Option<Ordering>> {
        let utc = |datetime: &DateTime| -> Result<i64> {
            let session = |from| session.ok_or_else(|| needs_zone(from, "timestamptz"));
            match datetime {
                DateTime::Date(days) => session("date")?.zone.to_utc(i64::from(*days).saturating_mul(DAY)),
                DateTime::Timestamp(micros) => session("timestamp")?.zone.to_utc(*micros),
                DateTime::Timestamptz(micros, _) => Ok(*micros),
                DateTime::Time(_) | DateTime::Timetz(..) => Err(Error::internal("a time is not a timestamp")),
            }
        };
        let of_day = |datetime: &DateTime| -> Result<(i64, i32)> {
            match datetime {
                DateTime::Timetz(micros, east) => Ok((micros - i64::from(*east) * civil::SECOND, *east)),
                DateTime::Time(micros) => {
                    let zone = session.ok_or_else(|| needs_zone("time", "timetz"))?;
                    let east = zone.offset_today(*micros)?;
                    Ok((micros - i64::from(east) * civil::SECOND, east))
                }
                _ => Err(Error::internal("a timestamp is no time")),
            }
        };
        use DateTime::{Date, Time, Timestamp, Timestamptz, Timetz};
        Ok(Some(match (self, other) {
            (Date(a), Date(b)) => a.cmp(b),
            (Time(a), Time(b)) => a.cmp(b),
            (Time(_) | Timetz(..), Time(_) | Timetz(..)) => {
                let ((a, west), (b, east)) = (of_day(self)?, of_day(other)?);
                a.cmp(&b).then(east.cmp(&west))
            }
            (Time(_) | Timetz(..), _) | (_, Time(_) | Timetz(..)) => return Ok(None),
            (Timestamptz(..), _) | (_, Timestamptz(..)) => utc(self)?.cmp(&utc(other)?),
            (Timestamp(a), Timestamp(b)) => a.cmp(b),
            (Date(a), Timestamp(b)) => i64::from(*a).saturating_mul(DAY).cmp(b),
            (Timestamp(a), Date(b)) => a.cmp(&i64::from(*b).saturating_mul(DAY)),
        }))
    }
}

/// `+3`, `+03:30` or `EST` in seconds.
fn offset(text: &str) -> Option<i32> {
    if !text.starts_with(['+', '-']) {
        return civil::zone_abbreviation(&text.to_ascii_lowercase());
    }
    let (sign, digits) = (if text.starts_with('-') { -1 } else { 1 }, text.get(1..)?);
    let (hours, minutes) = digits.split_once(':').unwrap_or((digits, "0"));
    let is_short = |it: &str| (1..=2).contains(&it.len()) && it.bytes().all(|byte| byte.is_ascii_digit());
    let (hours, minutes) = (
        is_short(hours).then(|| hours.parse::<i32>().ok())??,
        is_short(minutes).then(|| minutes.parse::<i32>().ok())??,
    );
    (hours < 16 && minutes < 60).then_some(sign * (hours * 3600 + minutes * 60))
}
