//! `to_char`, `to_date` and `to_timestamp` by templates such as `YYYY-MM-DD HH24:MI:SS`, in PostgreSQL's locale C.
//!
//! Reading by a template is in [`super::datetime_reading`]. What it deliberately does not do: localized names (`TM`), spelled numbers
//! (`SP`).

use super::arrays::text_of;
use super::datetime_reading::read;
use super::number_pattern::{ordinal, quoted_text};
use super::{ResultType, Scalar, TypedCall, TypedEval, Value, Volatility};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::civil::{self, Civil, HOUR, MINUTE, SECOND, Zone};
use orrery_types::datum::{Datum, Interval};

pub(super) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
pub(super) const DAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
pub(super) const ROMAN: [&str; 12] =
    ["I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"];

/// All keys; of those with a common beginning the longest first. Their cases: as here, or small.
const KEYS: &[&str] = &[
    "A.D.", "A.M.", "AD", "AM", "B.C.", "BC", "CC", "DAY", "DDD", "DD", "DY", "Day", "Dy", "D", "FF1", "FF2",
    "FF3", "FF4", "FF5", "FF6", "FX", "HH24", "HH12", "HH", "IDDD", "ID", "IW", "IYYY", "IYY", "IY", "I",
    "J", "MI", "MM", "MONTH", "MON", "MS", "Month", "Mon", "OF", "P.M.", "PM", "Q", "RM", "SSSSS", "SSSS",
    "SS", "TZH", "TZM", "TZ", "US", "WW", "W", "Y,YYY", "YYYY", "YYY", "YY", "Y",
];

#[derive(Debug)]
pub(super) enum Node {
    Field(Field),
    /// A blank or a mark.
    Separator(char),
    Text(char),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Field {
    /// As in `KEYS`.
    pub(super) key: &'static str,
    /// As it was written: small letters throughout.
    pub(super) small: bool,
    /// FM
    pub(super) fill: bool,
    /// TH (true) or th
    pub(super) ordinal: Option<bool>,
}

/// Each character of a template becomes a node, in a list that doubles as it grows. Errors: 53200.
pub(super) fn check_template_size(template: &str, governor: &Governor) -> Result<()> {
    governor.check_growing(template.len().saturating_mul(2 * size_of::<Node>()))
}

/// The second argument of `to_char` or a relative. Errors: 53200.
pub(super) fn template_of<'a>(call: &TypedCall<'_>, values: &'a [Datum]) -> Result<&'a str> {
    let template = text_of(&values[1])?;
    check_template_size(template, call.context.governor).map(|()| template)
}

pub(super) fn parse(template: &str) -> Result<Vec<Node>> {
    let mut nodes = Vec::new();
    let mut rest = template;
    while let Some(c) = rest.chars().next() {
        let mut fill = false;
        let start = rest;
        for prefix in ["FM", "fm", "TM", "tm"] {
            if let Some(after) = rest.strip_prefix(prefix) {
                (fill, rest) = (true, after);
                break;
            }
        }
        if let Some((key, small)) = key_at(rest) {
            // In the C locale, TM only leaves out the padding of names.
            fill &= c.eq_ignore_ascii_case(&'f') || ["MONTH", "Month", "DAY", "Day"].contains(&key);
            rest = &rest[key.len()..];
            if key == "FX" {
                return Err(Error::unsupported("template pattern \"FX\""));
            }
            let ordinal =
                if rest.starts_with("TH") { Some(true) } else { rest.starts_with("th").then_some(false) };
            if ordinal.is_some() {
                rest = &rest[2..];
            }
            nodes.push(Node::Field(Field { key, small, fill, ordinal }));
            continue;
        }
        if fill {
            // A prefix of nothing is dropped.
            continue;
        }
        rest = start;
        if let Some(quoted) = rest.strip_prefix('"') {
            let (text, after) = quoted_text(quoted);
            nodes.extend(text.chars().map(Node::Text));
            rest = after;
            continue;
        }
        if c == '\\' && rest[1..].starts_with('"') {
            nodes.push(Node::Text('"'));
            rest = &rest[2..];
            continue;
        }
        let is_mark = c.is_ascii() && !c.is_ascii_alphanumeric() && c > ' ' && c < '\u{7f}';
        nodes.push(if is_mark || c.is_ascii_whitespace() { Node::Separator(c) } else { Node::Text(c) });
        rest = &rest[c.len_utf8()..];
    }
    Ok(nodes)
}

/// The key that a text begins with, and whether it is written in small letters.
fn key_at(text: &str) -> Option<(&'static str, bool)> {
    let first = text.bytes().next().filter(u8::is_ascii_alphabetic)?;
    let small = first.is_ascii_lowercase();
    let fits = |key: &&&str| {
        let written = key.bytes().map(|it| if small { it.to_ascii_lowercase() } else { it });
        written.eq(text.bytes().take(key.len()))
    };
    KEYS.iter().find(fits).map(|key| (*key, small))
}

// ---- Writing.

/// What a template writes of.
struct DateTimeFields {
    year: i64,
    month: i64,
    day: i64,
    hour: i64,
    minute: i64,
    second: i64,
    micros: i64,
    day_of_year: i64,
    /// Day number, of dates.
    days: i64,
    is_interval: bool,
    /// Seconds east of UTC and the abbreviation, of what has a zone.
    zone: Option<(i32, String)>,
}

fn timestamp_parts(micros: i64, zone: Option<(i32, String)>) -> DateTimeFields {
    let (days, time) = civil::split_timestamp(micros);
    let Civil { year, month, day } = civil::civil_from_days(days);
    let first = civil::days_from_civil(Civil { year, month: 1, day: 1 });
    DateTimeFields {
        year,
        month: month.into(),
        day: day.into(),
        hour: time / HOUR,
        minute: time / MINUTE % 60,
        second: time / SECOND % 60,
        micros: time % SECOND,
        day_of_year: days - first + 1,
        days,
        is_interval: false,
        zone,
    }
}

fn interval_parts(value: Interval) -> DateTimeFields {
    let (year, month, day) =
        (i64::from(value.months / 12), i64::from(value.months % 12), i64::from(value.days));
    DateTimeFields {
        year,
        month,
        day,
        hour: value.micros / HOUR,
        minute: value.micros / MINUTE % 60,
        second: value.micros / SECOND % 60,
        micros: value.micros % SECOND,
        day_of_year: (year * 12 + month) * 30 + day,
        days: 0,
        is_interval: true,
        zone: None,
    }
}

impl DateTimeFields {
    /// The day of the week, Sunday 0.
    fn weekday(&self) -> i64 {
        (self.days + 4).rem_euclid(7)
    }

    /// The ISO year and week.
    fn iso_week(&self) -> (i64, i64) {
        let thursday = self.days - (self.days + 3).rem_euclid(7) + 3;
        let year = civil::civil_from_days(thursday).year;
        let first = civil::days_from_civil(Civil { year, month: 1, day: 1 });
        (year, (thursday - first) / 7 + 1)
    }

    /// A year as it is shown: 1 BC is year 0 inside.
    fn shown_year(&self, year: i64) -> i64 {
        if self.is_interval || year > 0 { year } else { 1 - year }
    }

    fn half(&self, key: &str) -> &'static str {
        match (self.hour.rem_euclid(24) >= 12, key.contains('.')) {
            (true, true) => "P.M.",
            (true, false) => "PM",
            (false, true) => "A.M.",
            (false, false) => "AM",
        }
    }
}

/// With zeros up to a width, unless FM; the sign takes a place of its own.
fn padded(value: i64, width: usize, fill: bool) -> String {
    match (fill, value < 0) {
        (true, _) => value.to_string(),
        (false, true) => format!("-{:0width$}", -value),
        (false, false) => format!("{value:0width$}"),
    }
}

fn cased(text: &str, field: &Field) -> String {
    let upper = field.key.chars().all(|c| !c.is_ascii_lowercase());
    match (field.small, upper) {
        (true, _) => text.to_ascii_lowercase(),
        (false, true) => text.to_ascii_uppercase(),
        (false, false) => text.to_owned(),
    }
}

fn of_interval(field: &Field) -> Error {
    let _ = field;
    Error::new(SqlState::INVALID_DATETIME_FORMAT, "invalid format specification for an interval value")
        .with_hint("Intervals are not tied to specific calendar dates.")
}

fn write_name(parts: &DateTimeFields, field: &Field) -> Result<Option<String>> {
    let key = field.key.to_ascii_uppercase();
    let name = match key.as_str() {
        "MONTH" | "MON" => match usize::try_from(parts.month - 1).ok().and_then(|at| MONTHS.get(at)) {
            Some(name) => *name,
            None => return Ok(Some(String::new())),
        },
        "DAY" | "DY" if parts.is_interval => return Err(of_interval(field)),
        "DAY" | "DY" => DAYS[parts.weekday() as usize],
        _ => return Ok(None),
    };
    let full = matches!(key.as_str(), "MONTH" | "DAY");
    let name = cased(if full { name } else { &name[..3] }, field);
    Ok(Some(if full && !field.fill { format!("{name:<9}") } else { name }))
}

fn write_year(parts: &DateTimeFields, field: &Field) -> Option<String> {
    let iso = field.key.starts_with('I');
    let year = if iso && !parts.is_interval { parts.iso_week().0 } else { parts.year };
    let year = parts.shown_year(year);
    Some(match field.key {
        "Y,YYY" => format!("{},{:03}", year / 1000, year % 1000),
        "YYYY" | "IYYY" => padded(year, 4, field.fill),
        "YYY" | "IYY" => padded(year % 1000, 3, field.fill),
        "YY" | "IY" => padded(year % 100, 2, field.fill),
        "Y" | "I" => padded(year % 10, 1, field.fill),
        _ => return None,
    })
}

fn write_zone(parts: &DateTimeFields, field: &Field) -> Result<Option<String>> {
    if !matches!(field.key, "TZ" | "TZH" | "TZM" | "OF") {
        return Ok(None);
    }
    if parts.is_interval {
        return Err(of_interval(field));
    }
    let zone = parts.zone.as_ref().map_or(0, |zone| zone.0);
    let (sign, size) = if zone < 0 { ('-', -zone) } else { ('+', zone) };
    Ok(Some(match field.key {
        "TZ" => parts.zone.as_ref().map_or_else(String::new, |zone| cased(&zone.1, field)),
        "TZH" => format!("{sign}{:02}", size / 3600),
        "TZM" => format!("{:02}", size / 60 % 60),
        _ if size / 60 % 60 != 0 => format!("{sign}{:02}:{:02}", size / 3600, size / 60 % 60),
        _ => format!("{sign}{:02}", size / 3600),
    }))
}

fn write_field(parts: &DateTimeFields, field: &Field) -> Result<String> {
    if let Some(text) = write_name(parts, field)? {
        return Ok(text);
    }
    if let Some(text) = write_zone(parts, field)? {
        return Ok(text);
    }
    let calendar = matches!(
        field.key,
        "A.D." | "AD" | "B.C." | "BC" | "D" | "ID" | "IW" | "IDDD" | "J" | "IYYY" | "IYY" | "IY" | "I"
    );
    if parts.is_interval
        && calendar
        && !matches!(field.key, "IYYY" | "IYY" | "IY" | "I" | "IW" | "IDDD" | "J")
    {
        return Err(of_interval(field));
    }
    if let Some(text) = write_year(parts, field) {
        return Ok(text);
    }
    let number = |value: i64, width: usize| padded(value, width, field.fill);
    let hour12 = match parts.hour % 12 {
        0 => 12,
        hour => hour,
    };
    Ok(match field.key {
        "A.M." | "AM" | "P.M." | "PM" => cased(parts.half(field.key), field),
        "HH" | "HH12" => number(hour12, 2),
        "HH24" => number(parts.hour, 2),
        "MI" => number(parts.minute, 2),
        "SS" => number(parts.second, 2),
        "MS" | "FF3" => format!("{:03}", parts.micros / 1000),
        "US" | "FF6" => format!("{:06}", parts.micros),
        "FF1" => format!("{:01}", parts.micros / 100_000),
        "FF2" => format!("{:02}", parts.micros / 10_000),
        "FF4" => format!("{:04}", parts.micros / 100),
        "FF5" => format!("{:05}", parts.micros / 10),
        "SSSS" | "SSSSS" => (parts.hour * 3600 + parts.minute * 60 + parts.second).to_string(),
        "A.D." | "B.C." => cased(if parts.year <= 0 { "B.C." } else { "A.D." }, field),
        "AD" | "BC" => cased(if parts.year <= 0 { "BC" } else { "AD" }, field),
        "MM" => number(parts.month, 2),
        "DDD" => number(parts.day_of_year, 3),
        "IDDD" => number((parts.iso_week().1 - 1) * 7 + (parts.weekday() + 6) % 7 + 1, 3),
        "DD" => number(parts.day, 2),
        "D" => (parts.weekday() + 1).to_string(),
        "ID" => ((parts.weekday() + 6) % 7 + 1).to_string(),
        "WW" => number((parts.day_of_year - 1) / 7 + 1, 2),
        "IW" => number(parts.iso_week().1, 2),
        "Q" if parts.month == 0 => String::new(),
        "Q" => ((parts.month - 1) / 3 + 1).to_string(),
        "CC" => {
            let century = if parts.is_interval {
                parts.year / 100
            } else if parts.year > 0 {
                (parts.year - 1) / 100 + 1
            } else {
                -((-parts.year) / 100 + 1)
            };
            if century.abs() <= 99 { number(century, 2) } else { century.to_string() }
        }
        "RM" => match roman_place(parts).and_then(|at| ROMAN.get(at)) {
            None => String::new(),
            Some(roman) => {
                let roman = cased(roman, field);
                if field.fill { roman } else { format!("{roman:<4}") }
            }
        },
        "W" => ((parts.day - 1) / 7 + 1).to_string(),
        "J" => (parts.days + 2_440_588).to_string(),
        other => return Err(Error::unsupported(format!("template pattern \"{other}\""))),
    })
}

/// The month's place among the Roman numbers. An interval of whole years has no month, one before its start counts back.
fn roman_place(parts: &DateTimeFields) -> Option<usize> {
    let month = match parts.month {
        0 if parts.year == 0 => return None,
        0 if parts.year > 0 => 12,
        0 => 1,
        month if month < 0 => month + 13,
        month => month,
    };
    usize::try_from(month - 1).ok()
}

fn write(parts: &DateTimeFields, template: &[Node]) -> Result<String> {
    let mut out = String::new();
    for node in template {
        match node {
            Node::Text(c) | Node::Separator(c) => out.push(*c),
            Node::Field(field) => {
                let text = write_field(parts, field)?;
                out.push_str(&text);
                if let (Some(upper), true) = (field.ordinal, text.ends_with(|c: char| c.is_ascii_digit())) {
                    let ending = ordinal(&text);
                    out.push_str(&if upper { ending.to_ascii_uppercase() } else { ending.to_owned() });
                }
            }
        }
    }
    Ok(out)
}

fn zoned_parts(micros: i64, zone: Zone) -> Result<DateTimeFields> {
    let shown = (zone.offset_at(micros), zone.abbreviation_at(micros));
    Ok(timestamp_parts(zone.to_local(micros)?, Some(shown)))
}

/// `to_char` of a timestamp in a zone.
pub(super) fn timestamp_text(micros: i64, zone: Zone, template: &str) -> Result<String> {
    write(&zoned_parts(micros, zone)?, &parse(template)?)
}

fn to_char(call: &TypedCall<'_>) -> Result<Value> {
    let zone = call.context.zone();
    // Most batches have one template.
    let (mut parsed_template, mut nodes) = (String::new(), Vec::new());
    call.rows(true, |values| {
        let infinite = |micros: i64| micros == i64::MAX || micros == i64::MIN;
        let template = template_of(call, values)?;
        let parts = match &values[0] {
            Datum::Timestamp(micros) | Datum::Timestamptz(micros) if infinite(*micros) => {
                return Ok(Datum::Null);
            }
            Datum::Timestamp(micros) => timestamp_parts(*micros, None),
            Datum::Timestamptz(micros) => zoned_parts(*micros, zone)?,
            Datum::Interval(interval) if !interval.is_finite() => return Ok(Datum::Null),
            Datum::Interval(interval) => interval_parts(*interval),
            _ => return Err(Error::internal("to_char of a timestamp was planned for another type")),
        };
        if template.is_empty() {
            return Ok(Datum::Null);
        }
        if parsed_template != template {
            (nodes, parsed_template) = (parse(template)?, template.to_owned());
        }
        write(&parts, &nodes).map(|out| Datum::Text(out.into()))
    })
}

fn to_date(call: &TypedCall<'_>) -> Result<Value> {
    call.rows(true, |values| Ok(Datum::Date(read(text_of(&values[0])?, template_of(call, values)?)?.days)))
}

fn to_timestamp(call: &TypedCall<'_>) -> Result<Value> {
    let session = call.context.zone();
    call.rows(true, |values| {
        let read = read(text_of(&values[0])?, template_of(call, values)?)?;
        let local = civil::timestamp_from(read.days.into(), read.micros)?;
        let utc = read.offset.map_or(session, Zone::Fixed).to_utc(local)?;
        read.rounded(utc, SqlType::Timestamp).map(Datum::Timestamptz)
    })
}

const fn entry(name: &'static str, args: &'static [SqlType], result: SqlType, typed: TypedEval) -> Scalar {
    Scalar::of_types(name, args, ResultType::Fixed(result), typed).changing(Volatility::Stable)
}

pub(super) static ENTRIES: &[Scalar] = &[
    entry("to_char", &[SqlType::Timestamp, SqlType::Text], SqlType::Text, to_char),
    entry("to_char", &[SqlType::Timestamptz, SqlType::Text], SqlType::Text, to_char),
    entry("to_char", &[SqlType::Interval, SqlType::Text], SqlType::Text, to_char),
    entry("to_date", &[SqlType::Text, SqlType::Text], SqlType::Date, to_date),
    entry("to_timestamp", &[SqlType::Text, SqlType::Text], SqlType::Timestamptz, to_timestamp),
];
