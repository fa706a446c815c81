//! The text of intervals read: PostgreSQL's own, the SQL standard's and ISO 8601's.

use super::datetime_input::{BadDateTime, number, seconds_micros};
use super::{DAY, HOUR, IntervalStyle, MINUTE, SECOND};
use crate::blanks::TrimBlanks;
use crate::datum::Interval;
use orrery_base::{Error, SqlState};

/// Units of intervals and of `date_trunc`, `extract`: as months, days or microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unit {
    Months(i64),
    Days(i64),
    Micros(i64),
}

/// What an interval's text is read as and cut to: the places of the first and the last field among year, month, day, hour, minute
/// and second.
#[derive(Clone, Copy, Debug)]
pub struct IntervalFields {
    /// The first.
    pub first: usize,
    /// The last.
    pub last: usize,
    /// Digits of the second's fraction.
    pub precision: Option<u32>,
}

/// `'1' YEAR`, `'1 2:03' DAY TO HOUR`: the interval's text, as ISO 8601 writes it. Errors: 22007, 22008.
pub fn within_fields(text: &str, fields: IntervalFields) -> Result<String, Error> {
    const UNITS: [Unit; 6] = [
        Unit::Months(12),
        Unit::Months(1),
        Unit::Days(1),
        Unit::Micros(HOUR),
        Unit::Micros(MINUTE),
        Unit::Micros(SECOND),
    ];
    let IntervalFields { first, last, precision } = fields;
    let mut read = text.to_owned();
    if (first, last) == (4, 5) && text.matches(':').count() == 1 && !text.contains('.') {
        read.push_str(".0");
    }
    let wrong = |bad| {
        let (state, message) = match bad {
            BadDateTime::Syntax => {
                (SqlState::INVALID_DATETIME_FORMAT, "invalid input syntax for type interval")
            }
            _ => (SqlState::DATETIME_FIELD_OVERFLOW, "interval field value out of range"),
        };
        Error::new(state, format!("{message}: \"{text}\""))
    };
    let mut interval = parse_with_unit(&read, IntervalStyle::Postgres, UNITS[last]).map_err(wrong)?;
    interval = cut_interval(interval, last);
    let cut = |value: i64, to: i64| value / to * to;
    if let Some(precision) = precision.filter(|&digits| digits < 6 && interval.is_finite()) {
        let step = 10_i64.pow(6 - precision);
        let half = if interval.micros < 0 { -step / 2 } else { step / 2 };
        let shifted = interval.micros.checked_add(half).ok_or_else(|| wrong(BadDateTime::Field))?;
        interval.micros = cut(shifted, step);
    }
    let mut shown = String::new();
    super::format_interval(&mut shown, interval, IntervalStyle::Iso8601);
    Ok(shown)
}

/// An interval without what is less than the last field, by its place: see [`IntervalFields`].
pub fn cut_interval(mut interval: Interval, last: usize) -> Interval {
    if !interval.is_finite() {
        return interval;
    }
    let cut = |value: i64, to: i64| value / to * to;
    match last {
        0 => interval.months = interval.months / 12 * 12,
        3 => interval.micros = cut(interval.micros, HOUR),
        4 => interval.micros = cut(interval.micros, MINUTE),
        _ => {}
    }
    if last < 3 {
        interval.micros = 0;
    }
    if last < 2 {
        interval.days = 0;
    }
    interval
}

fn interval_unit(word: &str) -> Option<Unit> {
    // As PostgreSQL, which looks at ten letters.
    Some(match word.get(..10).unwrap_or(word) {
        "microsecon" | "us" | "usec" | "usecs" | "usecond" | "useconds" => Unit::Micros(1),
        "millisecon" | "ms" | "msec" | "msecs" | "msecond" | "mseconds" => Unit::Micros(1000),
        "second" | "seconds" | "sec" | "secs" | "s" => Unit::Micros(SECOND),
        "minute" | "minutes" | "min" | "mins" | "m" => Unit::Micros(MINUTE),
        "hour" | "hours" | "hr" | "hrs" | "h" => Unit::Micros(HOUR),
        "day" | "days" | "d" => Unit::Days(1),
        "week" | "weeks" | "w" => Unit::Days(7),
        "month" | "months" | "mon" | "mons" => Unit::Months(1),
        "year" | "years" | "yr" | "yrs" | "y" => Unit::Months(12),
        "decade" | "decades" | "decs" | "dec" => Unit::Months(120),
        "century" | "centuries" | "cent" | "c" => Unit::Months(1200),
        "millennium" | "millennia" | "mil" | "mils" => Unit::Months(12_000),
        _ => return None,
    })
}

/// Sums up parts of an interval without overflow.
#[derive(Default)]
struct IntervalSum {
    months: i128,
    days: i128,
    micros: i128,
}

impl IntervalSum {
    /// Adds `whole.fraction` units; fractions of units above months count whole months, of months 30 days, of days 24 hours.
    fn add(&mut self, unit: Unit, negative: bool, whole: i128, fraction: f64) {
        let sign = if negative { -1 } else { 1 };
        let whole = whole * sign;
        let fraction = fraction * sign as f64;
        match unit {
            Unit::Micros(size) => {
                self.micros += whole * i128::from(size) + (fraction * size as f64).round_ties_even() as i128;
            }
            Unit::Days(size) => {
                self.days += whole * i128::from(size);
                self.add_days(fraction * size as f64);
            }
            Unit::Months(1) => {
                self.months += whole;
                self.add_days(fraction * 30.0);
            }
            Unit::Months(size) => {
                self.months += whole * i128::from(size) + (fraction * size as f64).round_ties_even() as i128;
            }
        }
    }

    fn add_days(&mut self, days: f64) {
        self.days += days.trunc() as i128;
        self.micros += ((days - days.trunc()) * DAY as f64).round_ties_even() as i128;
    }

    fn finish(self, negative: bool) -> Option<Interval> {
        let sign = if negative { -1 } else { 1 };
        Some(Interval {
            months: i32::try_from(self.months * sign).ok()?,
            days: i32::try_from(self.days * sign).ok()?,
            micros: i64::try_from(self.micros * sign).ok()?,
        })
    }
}

/// Reads an interval: `1 year 2 mons 3 days 04:05:06`, `P1Y2M3DT4H5M6S`, `1-2`, a trailing `ago`.
pub fn parse_interval(text: &str, style: IntervalStyle) -> Result<Interval, BadDateTime> {
    parse_with_unit(text, style, Unit::Micros(SECOND))
}

/// The same with a unit for a bare number at the end.
fn parse_with_unit(text: &str, style: IntervalStyle, bare: Unit) -> Result<Interval, BadDateTime> {
    let mut lower = text.trim_blanks().to_ascii_lowercase();
    // A sign may stand apart from its number.
    for sign in ["- ", "+ "] {
        while lower.contains(sign) {
            lower = lower.replace(sign, &sign[..1]);
        }
    }
    if let (negative, "infinity") = signed(&lower) {
        return Ok(super::infinite_interval(!negative));
    }
    if let Some(iso) = lower.strip_prefix('p') {
        return parse_iso_interval(iso);
    }
    let mut sum = IntervalSum::default();
    let mut words = split_interval(&lower);
    let ago = words.len() > 1 && words.last() == Some(&"ago");
    if ago {
        words.pop();
    }
    // In the standard's style a sign before the first part is that of all, if no other part has one.
    let mut signs = words.iter().map(|word| word.starts_with(['-', '+']));
    let is_standard = style == IntervalStyle::SqlStandard && lower.starts_with('-');
    let all_negative = is_standard && signs.next() == Some(true) && !signs.any(|is_signed| is_signed);
    // From the end on, because a number's unit is after it: its own, or days before hours. No unit comes twice.
    let (mut unit, mut is_named, mut seen) = (bare, false, 0_u32);
    for word in words.into_iter().rev().filter(|word| *word != "@") {
        if word.starts_with(|c: char| c.is_ascii_alphabetic()) {
            if std::mem::replace(&mut is_named, true) {
                return Err(BadDateTime::Syntax);
            }
            unit = interval_unit(word).ok_or(BadDateTime::Syntax)?;
            continue;
        }
        let (negative, digits) = signed(word);
        let negative = negative || all_negative;
        let fields;
        if digits.contains(':') {
            fields = CLOCK;
            sum.add(Unit::Micros(1), negative, interval_clock(digits)?.into(), 0.0);
            unit = Unit::Days(1);
        } else if let Some((years, months)) = digits.split_once('-') {
            unit = Unit::Months(1);
            fields = field(unit);
            sum.add(unit, negative, (number(years)? * 12 + number(months)?).into(), 0.0);
        } else {
            let (whole, fraction) = decimal(digits)?;
            fields = if unit == Unit::Micros(SECOND) && fraction != 0.0 { SECONDS } else { field(unit) };
            sum.add(unit, negative, whole.into(), fraction);
            if unit == Unit::Micros(HOUR) {
                unit = Unit::Days(1);
            }
        }
        if seen & fields != 0 {
            return Err(BadDateTime::Syntax);
        }
        (seen, is_named) = (seen | fields, false);
    }
    if seen == 0 || is_named {
        return Err(BadDateTime::Syntax);
    }
    sum.finish(ago).ok_or(BadDateTime::Field)
}

/// What a time of day says: the units up to hours.
const CLOCK: u32 = 0b11111;
/// What seconds with a fraction say.
const SECONDS: u32 = 0b111;

/// A bit for each unit.
fn field(unit: Unit) -> u32 {
    let (sizes, size): (&[i64], i64) = match unit {
        Unit::Micros(size) => (&[1, 1000, SECOND, MINUTE, HOUR], size),
        Unit::Days(size) => (&[0, 0, 0, 0, 0, 1, 7], size),
        Unit::Months(size) => (&[0, 0, 0, 0, 0, 0, 0, 1, 12, 120, 1200], size),
    };
    1 << sizes.iter().position(|it| *it == size).unwrap_or(sizes.len())
}

/// Splits at spaces and between a number and its unit.
fn split_interval(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for word in text.split_ascii_whitespace() {
        let cut = word.find(|c: char| c.is_ascii_alphabetic()).filter(|&at| at > 0);
        match cut {
            Some(at) => words.extend([&word[..at], &word[at..]]),
            None => words.push(word),
        }
    }
    words
}

fn signed(word: &str) -> (bool, &str) {
    match word.as_bytes().first() {
        Some(b'-') => (true, &word[1..]),
        Some(b'+') => (false, &word[1..]),
        _ => (false, word),
    }
}

/// Whole and fraction of a plain decimal number.
fn decimal(text: &str) -> Result<(u64, f64), BadDateTime> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit())
        || whole.len() + fraction.len() == 0
    {
        return Err(BadDateTime::Syntax);
    }
    let whole = if whole.is_empty() { 0 } else { whole.parse().map_err(|_| BadDateTime::Field)? };
    let fraction = if fraction.is_empty() {
        0.0
    } else {
        format!("0.{fraction}").parse().map_err(|_| BadDateTime::Syntax)?
    };
    Ok((whole, fraction))
}

fn interval_clock(text: &str) -> Result<i64, BadDateTime> {
    let parts: Vec<&str> = text.split(':').collect();
    let (hours, minutes, seconds) = match parts[..] {
        [minutes, seconds] if seconds.contains('.') => ("0", minutes, seconds),
        [hours, minutes] => (hours, minutes, "0"),
        [hours, minutes, seconds] => (hours, minutes, seconds),
        _ => return Err(BadDateTime::Syntax),
    };
    let (minutes, seconds) = (number(minutes)?, seconds_micros(seconds)?);
    if minutes > 59 || seconds >= 61 * SECOND {
        return Err(BadDateTime::Field);
    }
    // The hours of an interval may have more digits than any field of a date.
    let hours = number(hours).or_else(|bad| {
        hours.parse::<u32>().map(i64::from).ok().filter(|_| !hours.starts_with('+')).ok_or(bad)
    })?;
    hours
        .checked_mul(HOUR)
        .and_then(|micros| micros.checked_add(minutes * MINUTE + seconds))
        .ok_or(BadDateTime::Field)
}

/// Reads what follows the P of ISO 8601.
fn parse_iso_interval(text: &str) -> Result<Interval, BadDateTime> {
    let (date, time) = text.split_once('t').unwrap_or((text, ""));
    if date.is_empty() && time.is_empty() {
        return Err(BadDateTime::Syntax);
    }
    let mut sum = IntervalSum::default();
    for (part, in_time) in [(date, false), (time, true)] {
        if part.ends_with(|c: char| c.is_ascii_alphabetic()) {
            add_designated(&mut sum, part, in_time)?;
        } else if !part.is_empty() {
            add_plain(&mut sum, part, in_time)?;
        }
    }
    sum.finish(false).ok_or(BadDateTime::Field)
}

/// Takes the whole and the fraction of a number. PostgreSQL reads it as a float, so it may have an exponent.
fn take_iso_number(rest: &mut &str) -> Result<(i128, f64), BadDateTime> {
    /// A float holds every whole number up to this one.
    const EXACT_MAX: f64 = 1e15;

    let text = *rest;
    // A sign stands only at the start of the number or of its exponent. Another hyphen separates fields.
    let is_end = |&(place, c): &(usize, char)| match c {
        '+' | '-' => place > 0 && !text[..place].ends_with('e'),
        _ => !matches!(c, '0'..='9' | '.' | 'e'),
    };
    let end = text.char_indices().find(is_end).map_or(text.len(), |(place, _)| place);
    let value: f64 = text[..end].parse().map_err(|_| BadDateTime::Syntax)?;
    if value.abs() > EXACT_MAX {
        return Err(BadDateTime::Field);
    }
    *rest = &text[end..];
    Ok((value.trunc() as i128, value - value.trunc()))
}

/// Numbers with the letters of their units: `1y2m3d`, after the T `4h5m6s`.
fn add_designated(sum: &mut IntervalSum, mut rest: &str, in_time: bool) -> Result<(), BadDateTime> {
    while !rest.is_empty() {
        let (whole, fraction) = take_iso_number(&mut rest)?;
        let (letter, after) = rest.split_at_checked(1).ok_or(BadDateTime::Syntax)?;
        let unit = match (in_time, letter) {
            (false, "y") => Unit::Months(12),
            (false, "m") => Unit::Months(1),
            (false, "w") => Unit::Days(7),
            (false, "d") => Unit::Days(1),
            (true, "h") => Unit::Micros(HOUR),
            (true, "m") => Unit::Micros(MINUTE),
            (true, "s") => Unit::Micros(SECOND),
            _ => return Err(BadDateTime::Syntax),
        };
        sum.add(unit, false, whole, fraction);
        rest = after;
    }
    Ok(())
}

/// ISO 8601's other form, which looks like a timestamp: `0001-02-03` or `00010203`, after the T `04:05:06` or `040506`.
fn add_plain(sum: &mut IntervalSum, part: &str, in_time: bool) -> Result<(), BadDateTime> {
    let (separator, packed_width, [first, second, third]) = if in_time {
        (':', 6, [Unit::Micros(HOUR), Unit::Micros(MINUTE), Unit::Micros(SECOND)])
    } else {
        ('-', 8, [Unit::Months(12), Unit::Months(1), Unit::Days(1)])
    };
    let mut rest = part;
    let (whole, fraction) = take_iso_number(&mut rest)?;
    let (_, digits) = signed(part);
    if rest.is_empty() && digits.bytes().take_while(u8::is_ascii_digit).count() == packed_width {
        sum.add(first, false, whole / 10_000, 0.0);
        sum.add(second, false, whole / 100 % 100, 0.0);
        sum.add(third, false, whole % 100, fraction);
        return Ok(());
    }
    sum.add(first, false, whole, fraction);
    for unit in [second, third] {
        let Some(after) = rest.strip_prefix(separator) else { break };
        rest = after;
        let (whole, fraction) = take_iso_number(&mut rest)?;
        sum.add(unit, false, whole, fraction);
    }
    if rest.is_empty() { Ok(()) } else { Err(BadDateTime::Syntax) }
}
