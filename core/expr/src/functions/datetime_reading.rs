//! Timestamps read by a template (`to_date`, `to_timestamp`, jsonpath's `datetime`), as PostgreSQL reads them: blanks and marks are
//! passed over, numbers without a separator after them have a fixed width, and a date is either one of the calendar or one of ISO
//! weeks.

use super::datetime_pattern::{DAYS, Field, MONTHS, Node, ROMAN, parse};
use orrery_base::{Error, Result, SqlState};
use orrery_types::blanks::{TrimBlanks, is_blank};
use orrery_types::civil::{self, Civil, HOUR, MINUTE, SECOND};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, Typmod};

/// What was read. Zero stands for "not given", as PostgreSQL has it.
#[derive(Default)]
struct ParsedFields {
    year: i64,
    /// How many digits the template has for the year.
    year_width: usize,
    century: i64,
    bc: bool,
    month: i64,
    day: i64,
    day_of_year: i64,
    /// Of the year, or the ISO week.
    week: i64,
    week_of_month: i64,
    /// From Sunday, 1.
    weekday: i64,
    julian: i64,
    /// Whether the date is one of ISO weeks.
    is_iso: Option<bool>,
    hour: i64,
    minute: i64,
    second: i64,
    millis: i64,
    micros: i64,
    /// How many digits of a second `FF1` to `FF6` ask for.
    precision: Option<u8>,
    seconds_of_day: i64,
    afternoon: bool,
    twelve: bool,
    zone_sign: i64,
    zone_hours: i64,
    zone_minutes: i64,
}

struct Input<'a> {
    text: &'a str,
    rest: &'a str,
    /// Blanks and marks that were passed over beyond those of the template.
    extra: i64,
}

fn wrong(message: String, detail: &str) -> Error {
    Error::new(SqlState::INVALID_DATETIME_FORMAT, message).with_detail(detail.to_owned())
}

impl Field {
    fn shown(&self) -> String {
        if self.small { self.key.to_ascii_lowercase() } else { self.key.to_owned() }
    }
}

impl Input<'_> {
    fn skip_blanks(&mut self) -> usize {
        let trimmed = self.rest.trim_start_matches(is_blank);
        let count = self.rest.len() - trimmed.len();
        self.rest = trimmed;
        count
    }

    fn skip_char(&mut self) {
        let mut chars = self.rest.chars();
        chars.next();
        self.rest = chars.as_str();
    }

    fn skip_ordinal_suffix(&mut self, field: &Field) {
        if field.ordinal.is_some() {
            self.skip_char();
            self.skip_char();
        }
    }

    /// A whole number: as many digits as there are (`open`), or just `width` characters. Errors: 22007, 22008.
    fn number(&mut self, field: &Field, width: usize, open: bool) -> Result<i64> {
        const HINT: &str = "If your source string is not fixed-width, try using the \"FM\" modifier.";
        let shown = field.shown();
        let is_open = open || field.fill || field.ordinal.is_some();
        let bytes = self.rest.as_bytes();
        let sign = usize::from(matches!(bytes.first(), Some(b'-' | b'+')));
        let limit = if is_open { usize::MAX } else { width };
        let digits =
            bytes[sign..].iter().take(limit.saturating_sub(sign)).take_while(|byte| byte.is_ascii_digit());
        let end = sign + digits.count();
        let start: String = self.rest.chars().take(width).collect();
        if !is_open && bytes.len() < width {
            let detail = format!("Field requires {width} characters, but only {} remain.", bytes.len());
            let message = format!("source string too short for \"{shown}\" formatting field");
            return Err(wrong(message, &detail).with_hint(HINT));
        }
        if end == sign {
            let message = format!("invalid value \"{start}\" for \"{shown}\"");
            return Err(wrong(message, "Value must be an integer."));
        }
        if !is_open && end < width {
            let detail = format!("Field requires {width} characters, but only {end} could be parsed.");
            let message = format!("invalid value \"{start}\" for \"{shown}\"");
            return Err(wrong(message, &detail).with_hint(HINT));
        }
        let value = self.rest[..end].parse::<i64>().ok().filter(|value| i32::try_from(*value).is_ok());
        let value = value.ok_or_else(|| {
            let message = format!("value for \"{shown}\" in source string is out of range");
            Error::new(SqlState::DATETIME_FIELD_OVERFLOW, message)
                .with_detail("Value must be in the range -2147483648 to 2147483647.")
        })?;
        self.rest = &self.rest[end..];
        Ok(value)
    }

    /// Which of the names stands here.
    fn name(&mut self, names: &[&str], short: bool, field: &Field) -> Result<usize> {
        let lower = self.rest.to_ascii_lowercase();
        for (index, name) in names.iter().enumerate() {
            let name = if short { &name[..3] } else { name };
            if lower.starts_with(&name.to_ascii_lowercase()) {
                self.rest = &self.rest[name.len()..];
                return Ok(index);
            }
        }
        let word: String = self.rest.chars().take_while(|c| !is_blank(*c)).collect();
        let message = format!("invalid value \"{word}\" for \"{}\"", field.shown());
        Err(wrong(message, "The given value did not match any of the allowed values for this field."))
    }

    /// The sign of a zone, which may have been taken for a separator.
    fn zone_sign(&mut self) -> i64 {
        match self.rest.as_bytes().first() {
            Some(b'-') => {
                self.skip_char();
                -1
            }
            Some(b'+') => {
                self.skip_char();
                1
            }
            _ => {
                let before = self.text.as_bytes()[..self.text.len() - self.rest.len()].last();
                if self.extra > 0 && before == Some(&b'-') { -1 } else { 1 }
            }
        }
    }
}

/// Errors: 22007 for two values of one field.
fn set(slot: &mut i64, value: i64, field: &Field) -> Result<()> {
    if *slot != 0 && *slot != value {
        let message = format!("conflicting values for \"{}\" field in formatting string", field.shown());
        return Err(wrong(message, "This value contradicts a previous setting for the same field type."));
    }
    *slot = value;
    Ok(())
}

/// A year of less than four digits is the nearest to 2020.
fn near_2020(year: i64) -> i64 {
    match year {
        0..70 | 100..520 => year + 2000,
        70..100 => year + 1900,
        520..1000 => year + 1000,
        _ => year,
    }
}

fn read_year(input: &mut Input<'_>, field: &Field, open: bool, found: &mut ParsedFields) -> Result<()> {
    let key = field.key.trim_start_matches('I');
    if key.contains(',') {
        let (thousands, rest) = input.rest.split_once(',').unwrap_or(("", ""));
        let end = rest.bytes().take(3).take_while(u8::is_ascii_digit).count();
        let (Ok(thousands), Ok(year)) = (thousands.trim_blanks().parse::<i32>(), rest[..end].parse::<i64>())
        else {
            let message = format!("invalid input string for \"{}\"", field.key);
            return Err(Error::new(SqlState::INVALID_DATETIME_FORMAT, message));
        };
        input.rest = &rest[end..];
        found.year_width = 4;
        return set(&mut found.year, i64::from(thousands) * 1000 + year, field);
    }
    // `I` stands for the first `Y`.
    let width = field.key.len();
    let before = input.rest.len();
    let year = input.number(field, width, open)?;
    let is_whole = width == 4 || before - input.rest.len() >= 4;
    found.year_width = width;
    set(&mut found.year, if is_whole { year } else { near_2020(year) }, field)
}

fn read_field(input: &mut Input<'_>, field: &Field, open: bool, found: &mut ParsedFields) -> Result<()> {
    let upper = field.key.to_ascii_uppercase();
    let is_iso = upper.starts_with('I');
    let is_date = matches!(
        upper.as_str(),
        "CC" | "W" | "WW" | "D" | "DD" | "DDD" | "MM" | "MON" | "MONTH" | "RM" | "YYYY" | "YYY" | "YY" | "Y"
    ) || upper == "Y,YYY";
    if is_iso || is_date {
        if found.is_iso.is_some_and(|known| known != is_iso) {
            let message = "invalid combination of date conventions".to_owned();
            return Err(Error::new(SqlState::INVALID_DATETIME_FORMAT, message)
                .with_hint("Do not mix Gregorian and ISO week date conventions in a formatting template."));
        }
        found.is_iso = Some(is_iso);
    }
    match upper.as_str() {
        "Y,YYY" | "YYYY" | "YYY" | "YY" | "Y" | "IYYY" | "IYY" | "IY" | "I" => {
            return read_year(input, field, open, found);
        }
        "MONTH" | "MON" => {
            let month = input.name(&MONTHS, upper == "MON", field)?;
            return set(&mut found.month, month as i64 + 1, field);
        }
        "RM" => {
            // The longest first: `VIII` begins with `V`.
            let mut names = ROMAN;
            names.sort_by_key(|name| std::cmp::Reverse(name.len()));
            let name = names[input.name(&names, false, field)?];
            let month = ROMAN.iter().position(|it| *it == name).unwrap_or(0);
            return set(&mut found.month, month as i64 + 1, field);
        }
        "DAY" | "DY" => {
            let day = input.name(&DAYS, upper == "DY", field)?;
            return set(&mut found.weekday, day as i64 + 1, field);
        }
        "AM" | "PM" | "A.M." | "P.M." | "AD" | "BC" | "A.D." | "B.C." => {
            return read_half(input, field, &upper, found);
        }
        "TZH" => {
            found.zone_sign = input.zone_sign();
            found.zone_hours = input.number(field, 2, open)?;
            return Ok(());
        }
        "TZM" => {
            found.zone_sign = if found.zone_sign == 0 { 1 } else { found.zone_sign };
            found.zone_minutes = input.number(field, 2, open)?;
            return Ok(());
        }
        "TZ" | "OF" => {
            let message = format!("formatting field \"{}\" is only supported in to_char", field.shown());
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        _ => {}
    }
    let width = match upper.as_str() {
        "DDD" | "IDDD" | "MS" => 3,
        "D" | "ID" | "Q" | "W" => 1,
        "SSSS" | "SSSSS" => 5,
        "J" => 7,
        "US" => 6,
        key => key.strip_prefix("FF").and_then(|digits| digits.parse().ok()).unwrap_or(2),
    };
    let before = input.rest.len();
    let value = input.number(field, width, open)?;
    let read = (before - input.rest.len()) as u32;
    let slot = match upper.as_str() {
        "MM" => &mut found.month,
        "DD" => &mut found.day,
        "DDD" | "IDDD" => &mut found.day_of_year,
        "WW" | "IW" => &mut found.week,
        "W" => &mut found.week_of_month,
        "D" => &mut found.weekday,
        "ID" => return set(&mut found.weekday, value % 7 + 1, field),
        "J" => &mut found.julian,
        "CC" => &mut found.century,
        "HH24" => &mut found.hour,
        "HH" | "HH12" => {
            found.twelve = true;
            &mut found.hour
        }
        "MI" => &mut found.minute,
        "SS" => &mut found.second,
        "SSSS" | "SSSSS" => &mut found.seconds_of_day,
        // `25` and `250` are the same, but not `025`. What is longer counts as it stands, and is too much.
        "MS" => return set(&mut found.millis, value * 10i64.pow(3u32.saturating_sub(read)), field),
        "US" | "FF1" | "FF2" | "FF3" | "FF4" | "FF5" | "FF6" => {
            found.precision = upper.strip_prefix("FF").and_then(|digits| digits.parse().ok());
            return set(&mut found.micros, value * 10i64.pow(6u32.saturating_sub(read)), field);
        }
        // Which day of a quarter is meant nobody knows.
        "Q" => return Ok(()),
        other => return Err(Error::unsupported(format!("reading template pattern \"{other}\""))),
    };
    set(slot, value, field)
}

/// Before or after noon, before or after Christ.
fn read_half(input: &mut Input<'_>, field: &Field, key: &str, found: &mut ParsedFields) -> Result<()> {
    let is_year = matches!(key.as_bytes()[0], b'B') || matches!(key, "AD" | "A.D.");
    let names: [&str; 2] = match (is_year, key.contains('.')) {
        (false, true) => ["a.m.", "p.m."],
        (false, false) => ["am", "pm"],
        (true, true) => ["a.d.", "b.c."],
        (true, false) => ["ad", "bc"],
    };
    let is_second = input.name(&names, false, field)? == 1;
    if is_year {
        found.bc = is_second;
    } else {
        (found.afternoon, found.twelve) = (is_second, true);
    }
    Ok(())
}

/// Whether digits may run on: none follow in the template.
fn is_open(next: Option<&Node>) -> bool {
    match next {
        None | Some(Node::Separator(_)) => true,
        Some(Node::Text(c)) => !c.is_ascii_digit(),
        Some(Node::Field(next)) if next.key == "TZM" => false,
        Some(Node::Field(next)) => {
            let key = next.key.to_ascii_uppercase();
            !matches!(
                key.as_bytes()[0],
                b'Y' | b'D' | b'H' | b'M' | b'S' | b'U' | b'F' | b'J' | b'C' | b'Q' | b'W' | b'I'
            ) || matches!(key.as_str(), "MONTH" | "MON" | "DAY" | "DY")
        }
    }
}

/// A timestamp as it was read.
pub(crate) struct Reading {
    /// The day's number.
    pub days: i32,
    /// Microseconds of the day.
    pub micros: i64,
    /// Seconds east of Greenwich.
    pub offset: Option<i32>,
    /// To how many digits of a second what comes of it is rounded.
    pub precision: Option<u8>,
}

impl Reading {
    /// Microseconds of the day (`Time`) or since 1970, rounded. Errors: 22008.
    pub fn rounded(&self, micros: i64, ty: SqlType) -> Result<i64> {
        let Some(typmod) = self.precision.and_then(|digits| Typmod::seconds(ty, digits)) else {
            return Ok(micros);
        };
        let value = if ty == SqlType::Time { Datum::Time(micros) } else { Datum::Timestamp(micros) };
        match typmod.fit(&value)? {
            Datum::Time(micros) | Datum::Timestamp(micros) => Ok(micros),
            _ => Err(Error::internal("a timestamp was rounded to something else")),
        }
    }
}

/// Reads a text by a template. Errors: 22007, 22008, 0A000.
pub(crate) fn read(text: &str, template: &str) -> Result<Reading> {
    let nodes = parse(template)?;
    let mut input = Input { text, rest: text, extra: 0 };
    let mut found = ParsedFields::default();
    for (index, node) in nodes.iter().enumerate() {
        if input.rest.is_empty() {
            break;
        }
        if index == 0 || matches!(node, Node::Field(_)) {
            input.extra += input.skip_blanks() as i64;
        }
        if input.rest.is_empty() {
            break;
        }
        match node {
            Node::Separator(_) => {
                input.extra -= 1;
                let is_mark = input.rest.starts_with(|c: char| c.is_ascii() && !c.is_ascii_alphanumeric());
                if is_mark {
                    input.skip_char();
                    input.extra += 1;
                }
            }
            Node::Text(_) if input.extra > 0 => input.extra -= 1,
            Node::Text(_) => input.skip_char(),
            Node::Field(field) => {
                read_field(&mut input, field, is_open(nodes.get(index + 1)), &mut found)?;
                input.skip_ordinal_suffix(field);
                input.extra = input.skip_blanks() as i64;
            }
        }
    }
    reading_of(&found, text)
}

/// Reads as the SQL standard does, which jsonpath follows: the text must have all of the template, and nothing else.
/// Errors: 22007, 22008, 0A000.
pub(crate) fn read_exactly(text: &str, template: &str) -> Result<Reading> {
    let mismatch = |message: &str| Error::new(SqlState::INVALID_DATETIME_FORMAT, message.to_owned());
    let nodes = parse(template)?;
    let mut input = Input { text, rest: text, extra: 0 };
    let mut found = ParsedFields::default();
    for (index, node) in nodes.iter().enumerate() {
        if input.rest.is_empty() {
            return Err(mismatch("input string is too short for datetime format"));
        }
        match node {
            Node::Separator(c) | Node::Text(c) => {
                input.rest = input
                    .rest
                    .strip_prefix(*c)
                    .ok_or_else(|| mismatch(&format!("unmatched format character \"{c}\"")))?;
            }
            Node::Field(field) => {
                input.skip_blanks();
                read_field(&mut input, field, is_open(nodes.get(index + 1)), &mut found)?;
                input.skip_ordinal_suffix(field);
            }
        }
    }
    input.skip_blanks();
    if !input.rest.is_empty() {
        return Err(mismatch("trailing characters remain in input string after datetime format"));
    }
    reading_of(&found, text)
}

/// Errors: 22007, 22008.
fn reading_of(found: &ParsedFields, text: &str) -> Result<Reading> {
    let out_of_range = || {
        let message = format!("date/time field value out of range: \"{text}\"");
        Error::new(SqlState::DATETIME_FIELD_OVERFLOW, message)
    };
    let time = found.time()?.ok_or_else(out_of_range)?;
    let days = found.days()?.ok_or_else(out_of_range)?;
    if found.zone_hours > 15 || found.zone_minutes >= 60 {
        return Err(out_of_range());
    }
    let offset = found.zone_sign * (found.zone_hours * 3600 + found.zone_minutes * 60);
    let offset = (found.zone_sign != 0).then_some(offset as i32);
    Ok(Reading { days, micros: time, offset, precision: found.precision })
}

impl ParsedFields {
    /// Microseconds of the day; `None`: out of range.
    fn time(&self) -> Result<Option<i64>> {
        let (mut hour, mut minute, mut second) = (self.hour, self.minute, self.second);
        if self.twelve {
            if !(1..=12).contains(&hour) {
                let message = format!("hour \"{hour}\" is invalid for the 12-hour clock");
                return Err(Error::new(SqlState::INVALID_DATETIME_FORMAT, message)
                    .with_hint("Use the 24-hour clock, or give an hour between 1 and 12."));
            }
            hour = hour % 12 + if self.afternoon { 12 } else { 0 };
        }
        if self.seconds_of_day != 0 {
            let seconds = self.seconds_of_day;
            (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
        }
        let fraction = self.millis * 1000 + self.micros;
        let fits = (0..24).contains(&hour)
            && (0..60).contains(&minute)
            && (0..60).contains(&second)
            && (0..SECOND).contains(&fraction);
        Ok(fits.then_some(hour * HOUR + minute * MINUTE + second * SECOND + fraction))
    }

    fn year(&self) -> i64 {
        let century = if self.bc { -self.century } else { self.century };
        match (self.year, century) {
            (0, 0) => 0,
            (0, 1..) => (century - 1) * 100 + 1,
            (0, _) => century * 100 + 1,
            // The last digits of a year in that century.
            (year, 1..) if self.year_width <= 2 && year % 100 != 0 => (century - 1) * 100 + year % 100,
            (_, 1..) if self.year_width <= 2 => century * 100,
            (year, ..=-1) if self.year_width <= 2 && year % 100 != 0 => (century + 1) * 100 - year % 100 + 1,
            (_, ..=-1) if self.year_width <= 2 => century * 100 + 1,
            (year, _) => {
                let year = if self.bc { -year } else { year };
                // 1 BC is the year 0.
                if year < 0 { year + 1 } else { year }
            }
        }
    }

    /// The day's number; `None`: out of range.
    fn days(&self) -> Result<Option<i32>> {
        let year = self.year();
        let (mut month, mut day, mut day_of_year) = (self.month, self.day, self.day_of_year);
        if self.julian != 0 {
            return Ok(i32::try_from(self.julian - 2_440_588).ok());
        }
        if i32::try_from(year).is_err() {
            return Ok(None);
        }
        // The Monday of an ISO week.
        let monday = |week: i64| {
            let fourth = civil::days_from_civil(Civil { year, month: 1, day: 4 });
            fourth - (fourth + 3).rem_euclid(7) + (week - 1) * 7
        };
        if self.week != 0 {
            if self.is_iso == Some(true) {
                let days_since_monday = if self.weekday == 0 { 0 } else { (self.weekday + 5) % 7 };
                return Ok(i32::try_from(monday(self.week) + days_since_monday).ok());
            }
            day_of_year = (self.week - 1) * 7 + 1;
        }
        if self.week_of_month != 0 {
            day = (self.week_of_month - 1) * 7 + 1;
        }
        if day_of_year != 0 && (month <= 1 || day <= 1) {
            if year == 0 && !self.bc {
                let message = "cannot calculate day of year without year information";
                return Err(Error::new(SqlState::INVALID_DATETIME_FORMAT, message));
            }
            if self.is_iso == Some(true) {
                return Ok(i32::try_from(monday(1) + day_of_year - 1).ok());
            }
            if !(1..=if civil::is_leap(year) { 366 } else { 365 }).contains(&day_of_year) {
                return Ok(None);
            }
            let first = civil::days_from_civil(Civil { year, month: 1, day: 1 });
            let meant = civil::civil_from_days(first + day_of_year - 1);
            month = if month <= 1 { meant.month.into() } else { month };
            day = if day <= 1 { meant.day.into() } else { day };
        }
        let part = |value: i64| u32::try_from(if value == 0 { 1 } else { value }).ok();
        Ok(part(month).zip(part(day)).and_then(|(month, day)| civil::checked_days(year, month, day)))
    }
}
