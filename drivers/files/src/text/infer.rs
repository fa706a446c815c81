//! Infers column types from text, for `import --create`: the narrowest type that every value of the column has, read
//! over the whole file, so that no later row can contradict it.
//!
//! It errs on the side of text: a value that would not come back as it was written (`007`, `+5`) keeps its column text.

use super::dates::{DateOrder, LocalDate};
use super::groups::NOTHING;
use super::looks::{Looks, Thousands};
use super::numbers::{Codes, from_decimal_comma, has_decimal_comma};

/// A type that import creates columns with, narrow to wide where one contains another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// `true`, `false`.
    Boolean,
    /// 32 bits.
    Integer,
    /// 64 bits.
    BigInt,
    /// A number with a fraction or an exponent that a double gives back as it was written.
    Double,
    /// Longer numbers.
    Numeric,
    /// `2013-01-31`, `2013/01/31`.
    Date,
    /// `09:15`, `09:15:30.5`.
    Time,
    /// A date and a time of day.
    Timestamp,
    /// A timestamp with a zone.
    TimestampTz,
    /// 8-4-4-4-12 hexadecimal digits.
    Uuid,
    /// Anything.
    Text,
}

impl ColumnType {
    /// Its name in SQL.
    pub fn sql_name(self) -> &'static str {
        match self {
            ColumnType::Boolean => "boolean",
            ColumnType::Integer => "integer",
            ColumnType::BigInt => "bigint",
            ColumnType::Double => "double precision",
            ColumnType::Numeric => "numeric",
            ColumnType::Date => "date",
            ColumnType::Time => "time",
            ColumnType::Timestamp => "timestamp",
            ColumnType::TimestampTz => "timestamptz",
            ColumnType::Uuid => "uuid",
            ColumnType::Text => "text",
        }
    }

    /// The narrowest type of one value.
    pub fn of(value: &str) -> Self {
        match value {
            _ if is_integer(value) => integer_type(value),
            _ if let Some(ty) = time_type(value) => ty,
            "true" | "false" | "TRUE" | "FALSE" | "True" | "False" => ColumnType::Boolean,
            _ if is_decimal(value) => decimal_type(value),
            // As programs of numbers write what is none.
            "NaN" => ColumnType::Double,
            _ if is_bare_fraction(value) => decimal_type(value),
            _ if is_uuid(value) => ColumnType::Uuid,
            _ if is_time(value) => ColumnType::Time,
            _ => ColumnType::Text,
        }
    }

    /// The narrowest type that holds values of both.
    pub fn join(self, other: Self) -> Self {
        use ColumnType::{BigInt, Date, Double, Integer, Numeric, Text, Timestamp};
        match (self, other) {
            (a, b) if a == b => a,
            (Integer, BigInt) | (BigInt, Integer) => BigInt,
            (Integer, Double) | (Double, Integer) => Double,
            // A double would round a long integer.
            (Integer | BigInt | Double | Numeric, Integer | BigInt | Double | Numeric) => Numeric,
            (Date, Timestamp) | (Timestamp, Date) => Timestamp,
            _ => Text,
        }
    }
}

/// The types of a table's columns as rows pass by.
#[derive(Clone, Debug)]
pub struct Inference {
    types: Vec<Option<ColumnType>>,
    looks: Vec<Looks>,
    thousands: Vec<Thousands>,
    outliers: Vec<Outliers>,
    codes: Vec<Codes>,
    date_order: Option<DateOrder>,
    /// The same columns, read with decimal commas.
    with_commas: Option<Box<Inference>>,
    /// Which have a comma that can only be decimal.
    sure_commas: Vec<bool>,
}

/// The few texts of a column that has another type otherwise.
#[derive(Clone, Debug, Default)]
struct Outliers {
    /// Of the values that are no texts.
    rest: Option<ColumnType>,
    rest_count: u64,
    count: u64,
    first: Option<(u64, String)>,
    /// The first word for a missing or infinite value, of which there may be any number.
    marker: Option<(u64, String)>,
}

/// Texts of a column from which on it is one of texts.
const OUTLIER_COUNT_MAX: u64 = 3;

impl Outliers {
    fn observe(&mut self, line: u64, value: &str, ty: ColumnType) {
        match ty {
            ColumnType::Text if is_marker(value) => {
                self.marker.get_or_insert_with(|| (line, value.to_string()));
            }
            ColumnType::Text => {
                self.count += 1;
                self.first.get_or_insert_with(|| (line, value.to_string()));
            }
            of => {
                self.rest_count += 1;
                self.rest = Some(self.rest.map_or(of, |rest| rest.join(of)));
            }
        }
    }

    /// The first of them, if they alone make the column one of texts.
    fn told(&self) -> Option<(u64, &str)> {
        let is_few = self.count <= OUTLIER_COUNT_MAX && self.rest_count >= 2 * self.count;
        let has_type = self.rest.is_some_and(|rest| rest != ColumnType::Text);
        self.first
            .as_ref()
            .or(self.marker.as_ref())
            .filter(|_| is_few && has_type)
            .map(|(line, value)| (*line, value.as_str()))
    }
}

fn is_marker(value: &str) -> bool {
    NOTHING
        .iter()
        .chain(&["inf", "-inf", "infinity", "-infinity"])
        .any(|marker| value.eq_ignore_ascii_case(marker))
}

/// `.95`, as Oracle writes it.
fn is_bare_fraction(value: &str) -> bool {
    value.strip_prefix('-').unwrap_or(value).strip_prefix('.').is_some_and(digits_only)
}

impl Inference {
    /// For so many columns. `may_have_commas`: the separator leaves commas free to be decimal.
    pub fn new(column_count: usize, date_order: Option<DateOrder>, may_have_commas: bool) -> Self {
        Inference {
            types: vec![None; column_count],
            looks: vec![Looks::default(); column_count],
            thousands: vec![Thousands::default(); column_count],
            outliers: vec![Outliers::default(); column_count],
            codes: vec![Codes::default(); column_count],
            date_order,
            with_commas: may_have_commas.then(|| Box::new(Inference::new(column_count, None, false))),
            sure_commas: vec![false; column_count],
        }
    }

    /// Takes the row on a line; NULL says nothing.
    pub fn observe<'v>(&mut self, line: u64, row: impl IntoIterator<Item = Option<&'v str>>) {
        for (column, value) in row.into_iter().enumerate().take(self.types.len()) {
            let Some(value) = value else { continue };
            let iso = self.date_order.and_then(|order| LocalDate::parse(value)?.to_iso(order));
            self.observe_value(line, column, iso.as_deref().unwrap_or(value));
            if let Some(other) =
                self.with_commas.as_mut().filter(|it| it.types[column] != Some(ColumnType::Text))
            {
                match from_decimal_comma(value) {
                    Some(number) => other.observe_value(line, column, &number),
                    None => other.types[column] = Some(ColumnType::Text),
                }
                self.sure_commas[column] |= has_decimal_comma(value);
            }
        }
    }

    fn observe_value(&mut self, line: u64, column: usize, value: &str) {
        self.thousands[column].observe(value);
        // Text stays text: most of a file's columns need no second look.
        if self.outliers[column].count > OUTLIER_COUNT_MAX {
            return self.looks[column].observe(value);
        }
        let seen = ColumnType::of(value);
        self.looks[column].observe_typed(value, seen);
        self.outliers[column].observe(line, value, seen);
        let known = &mut self.types[column];
        if *known == Some(ColumnType::Text) {
            return;
        }
        *known = Some(known.map_or(seen, |known| known.join(seen)));
        if matches!(seen, ColumnType::Double | ColumnType::Numeric) {
            self.codes[column].observe(value);
        }
    }

    /// Takes the types that decimal commas give, if the user says or a column shows that the file has them. Answers which columns
    /// are read so.
    pub fn settle_commas(&mut self, is_told: bool) -> Vec<bool> {
        let Some(other) = self.with_commas.take() else { return vec![false; self.types.len()] };
        let are_numbers: Vec<bool> =
            other.types.iter().map(|of| of.is_some_and(|of| of != ColumnType::Text)).collect();
        if !is_told
            && !are_numbers.iter().zip(&self.sure_commas).any(|(is_number, is_sure)| *is_number && *is_sure)
        {
            return vec![false; self.types.len()];
        }
        for column in (0..self.types.len()).filter(|&column| are_numbers[column]) {
            self.types[column] = other.types[column];
            self.codes[column] = other.codes[column].clone();
            (self.looks[column], self.thousands[column], self.outliers[column]) = Default::default();
        }
        are_numbers
    }

    /// What is to be said of codes and versions in a column that has nothing but numbers.
    pub fn code_note(&self, column: usize) -> Option<String> {
        let codes = (self.types[column] != Some(ColumnType::Text)).then_some(&self.codes[column])?;
        match codes.why_text() {
            Some(why) => Some(format!("is text because {why} (--type says another type)")),
            None => codes.doubtful().map(|value| {
                format!("has {value}, which was read as a number (--type says text for a code or a version)")
            }),
        }
    }

    /// What the texts of a column look like, with one of them.
    pub fn looks(&self) -> Vec<Option<(&'static str, &str)>> {
        let looks = |column: usize| match self.looks[column].told() {
            Some(told) if self.types[column] == Some(ColumnType::Text) => Some(told),
            _ if self.has_thousands(column) => {
                self.thousands[column].sample(false).map(|sample| ("amounts", sample))
            }
            _ => None,
        };
        (0..self.types.len()).map(looks).collect()
    }

    /// A value of a column of numbers whose point may stand before thousands.
    pub fn doubtful(&self) -> Vec<Option<&str>> {
        let doubtful = |column: usize| {
            let is_number = self.types[column] != Some(ColumnType::Text) && !self.has_thousands(column);
            self.thousands[column].sample(true).filter(|_| is_number)
        };
        (0..self.types.len()).map(doubtful).collect()
    }

    /// Whether a column's points stand before thousands: another one has decimal commas.
    fn has_thousands(&self, column: usize) -> bool {
        self.thousands[column].sample(false).is_some() && self.looks.iter().any(Looks::has_decimal_commas)
    }

    /// The value, with its line, that makes a text column of one that has another type otherwise.
    pub fn outliers(&self) -> Vec<Option<(u64, &str)>> {
        self.outliers.iter().map(Outliers::told).collect()
    }

    /// Whether a column has nothing but NULL.
    pub fn is_empty(&self, column: usize) -> bool {
        self.types[column].is_none()
    }

    /// The types; a column of nothing but NULL is text.
    pub fn types(&self) -> Vec<ColumnType> {
        let known = |(column, known): (usize, &Option<ColumnType>)| match known {
            Some(known) if !self.has_thousands(column) && self.codes[column].why_text().is_none() => *known,
            _ => ColumnType::Text,
        };
        self.types.iter().enumerate().map(known).collect()
    }
}

/// A name of columns as much as a number.
pub fn is_year(text: &str) -> bool {
    text.len() == 4 && text.parse::<u32>().is_ok_and(|year| (1000..3000).contains(&year))
}

pub(super) fn digits_only(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// An optional minus and digits without superfluous zeros.
fn is_integer(value: &str) -> bool {
    let digits = value.strip_prefix('-').unwrap_or(value);
    digits_only(digits) && (digits == "0" || !digits.starts_with('0')) && value != "-0"
}

fn integer_type(value: &str) -> ColumnType {
    if value.len() <= 9 || value.parse::<i32>().is_ok() {
        ColumnType::Integer
    } else if value.parse::<i64>().is_ok() {
        ColumnType::BigInt
    } else {
        ColumnType::Numeric
    }
}

/// An integer with a fraction, an exponent, or both.
fn is_decimal(value: &str) -> bool {
    let (mantissa, exponent) = match value.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent)),
        None => (value, None),
    };
    let (whole, fraction) = match mantissa.split_once('.') {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (mantissa, None),
    };
    let whole_is_fine = whole == "-0" || is_integer(whole);
    let exponent_digits = exponent.map(|exponent| exponent.strip_prefix(['+', '-']).unwrap_or(exponent));
    let is_more = fraction.is_some() || exponent.is_some();
    whole_is_fine && is_more && fraction.is_none_or(digits_only) && exponent_digits.is_none_or(digits_only)
}

fn decimal_type(value: &str) -> ColumnType {
    if value.len() <= 15 && !value.bytes().any(|it| matches!(it, b'e' | b'E')) {
        return ColumnType::Double;
    }
    let Ok(double) = value.parse::<f64>() else { return ColumnType::Numeric };
    // Up to 15 digits always come back; longer ones were written from a double if a double prints them: the shortest
    // text that reads back, or 17 digits.
    let digits = significant_digits(value);
    let comes_back = digits.len() <= 15
        || [format!("{double:e}"), format!("{double:.16e}")]
            .iter()
            .any(|text| significant_digits(text) == digits);
    if double.is_finite() && (double != 0.0 || digits.is_empty()) && comes_back {
        ColumnType::Double
    } else {
        ColumnType::Numeric
    }
}

/// The digits of the mantissa without leading and trailing zeros.
fn significant_digits(value: &str) -> String {
    let mantissa = value.split(['e', 'E']).next().unwrap_or(value);
    let digits: String = mantissa.chars().filter(char::is_ascii_digit).collect();
    digits.trim_matches('0').to_string()
}

fn is_uuid(value: &str) -> bool {
    let fits = |(at, byte): (usize, u8)| {
        if matches!(at, 8 | 13 | 18 | 23) { byte == b'-' } else { byte.is_ascii_hexdigit() }
    };
    value.len() == 36 && value.bytes().enumerate().all(fits)
}

/// `YYYY-MM-DD` or `YYYY/MM/DD`, then perhaps a blank or `T` and `HH:MM[:SS[.ffffff]]`, then perhaps `Z` or `±HH[[:]MM]`.
fn time_type(value: &str) -> Option<ColumnType> {
    if !is_date(value.get(..10)?) {
        return None;
    }
    let rest = &value[10..];
    if rest.is_empty() {
        return Some(ColumnType::Date);
    }
    let rest = rest.strip_prefix(['T', ' '])?;
    let time_length = rest.find(['Z', '+', '-']).unwrap_or(rest.len());
    let (time, zone) = rest.split_at(time_length);
    match (is_time(time), zone) {
        (true, "") => Some(ColumnType::Timestamp),
        (true, zone) if is_zone(zone) => Some(ColumnType::TimestampTz),
        _ => None,
    }
}

fn is_date(text: &str) -> bool {
    let [a, b, c, d, separator @ (b'-' | b'/'), rest @ ..] = text.as_bytes() else { return false };
    let Some(at) = rest.iter().position(|it| it == separator) else { return false };
    let [year, month, day] =
        [&[*a, *b, *c, *d], &rest[..at], &rest[at + 1..]].map(|it| small_number(it).unwrap_or(0));
    year > 0 && (1..=days_in_month(year, month)).contains(&day)
}

/// The number that a few digits spell.
fn small_number(digits: &[u8]) -> Option<u32> {
    digits.iter().try_fold(0, |number, it| it.is_ascii_digit().then(|| 10 * number + u32::from(it - b'0')))
}

fn days_in_month(year: u32, month: u32) -> u32 {
    let is_leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    match month {
        4 | 6 | 9 | 11 => 30,
        2 => 28 + u32::from(is_leap),
        1..=12 => 31,
        _ => 0,
    }
}

pub(super) fn is_time(text: &str) -> bool {
    let is_below = |digits: [u8; 2], limit| small_number(&digits).is_some_and(|it| it < limit);
    let [a, b, b':', c, d, ref rest @ ..] = *text.as_bytes() else { return false };
    let has_seconds = match *rest {
        [b':', e, f] => is_below([e, f], 60),
        [b':', e, f, b'.', ref fraction @ ..] => {
            is_below([e, f], 60) && (1..=6).contains(&fraction.len()) && small_number(fraction).is_some()
        }
        _ => false,
    };
    is_below([a, b], 24) && is_below([c, d], 60) && (rest.is_empty() || has_seconds)
}

fn is_zone(text: &str) -> bool {
    let Some(offset) = text.strip_prefix(['+', '-']) else { return text == "Z" };
    let without_colon = || offset.split_at_checked(2).filter(|_| offset.len() == 4);
    let (hours, minutes) = offset.split_once(':').or_else(without_colon).unwrap_or((offset, "00"));
    let is_below = |part: &str, limit: u32| {
        part.len() == 2 && digits_only(part) && part.parse().is_ok_and(|v: u32| v < limit)
    };
    is_below(hours, 16) && is_below(minutes, 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_value() {
        use ColumnType::{
            BigInt, Boolean, Date, Double, Integer, Numeric, Text, Time, Timestamp, TimestampTz, Uuid,
        };
        for (value, expected) in [
            ("true", Boolean),
            ("t", Text),
            ("0", Integer),
            ("-2147483648", Integer),
            ("2147483648", BigInt),
            ("9223372036854775808", Numeric),
            ("007", Text),
            ("+5", Text),
            ("-0", Text),
            ("-0.5", Double),
            ("41.1304722", Double),
            ("1e5", Double),
            ("1e999", Numeric),
            ("0.1234567890123456", Double),
            ("0.12345678901234567891", Numeric),
            ("48.053808600000004", Double),
            ("48.053808600000005", Numeric),
            (".5", Double),
            ("5.", Text),
            ("1.2.3", Text),
            ("NaN", Double),
            ("09:15", Time),
            ("25:00", Text),
            ("", Text),
            ("2013-01-31", Date),
            ("2013-02-29", Text),
            ("2013/01/31", Date),
            ("2013/01/31 10:00", Timestamp),
            ("2013/01-31", Text),
            ("2012-02-29", Date),
            ("2013-01-01T10:00:00Z", TimestampTz),
            ("2013-01-01 10:00:00.123456", Timestamp),
            ("2013-01-01 10:00", Timestamp),
            ("2013-01-01 24:00", Text),
            ("2013-01-01 10:00:00+05:30", TimestampTz),
            ("2013-01-01 10:00:00.1234567", Text),
            ("123e4567-e89b-12d3-a456-426614174000", Uuid),
            ("é123456789", Text),
            ("2013-01-é1", Text),
        ] {
            assert_eq!(ColumnType::of(value), expected, "{value}");
        }
    }

    #[test]
    fn whole_columns() {
        for (values, expected) in [
            (&[Some("1"), None, Some("3000000000")][..], ColumnType::BigInt),
            (&[Some("1"), Some("2.5")], ColumnType::Double),
            (&[Some("3000000000"), Some("2.5")], ColumnType::Numeric),
            (&[Some("2013-01-01"), Some("2013-01-01 10:00")], ColumnType::Timestamp),
            (&[Some("2013-01-01"), Some("1")], ColumnType::Text),
            (&[Some("x"), Some("1")], ColumnType::Text),
            (&[None, None], ColumnType::Text),
        ] {
            let mut inference = Inference::new(1, None, false);
            for value in values {
                inference.observe(1, [*value]);
            }
            assert_eq!(inference.types(), [expected], "{values:?}");
        }
    }

    #[test]
    fn points_before_thousands() {
        let of = |rows: &[[&str; 2]]| {
            let mut inference = Inference::new(2, None, false);
            rows.iter().for_each(|row| inference.observe(1, row.map(Some)));
            (inference.types()[0], inference.looks()[0].is_some(), inference.doubtful()[0].is_some())
        };
        // Beside decimal commas it is sure, beside whole numbers it may be.
        assert_eq!(of(&[["321", "19,90"], ["1.204", "7,5"]]), (ColumnType::Text, true, false));
        assert_eq!(of(&[["321", "a"], ["1.204", "b"]]), (ColumnType::Double, false, true));
        assert_eq!(of(&[["1.250", "a"], ["1.204", "b"]]), (ColumnType::Double, false, false));
        assert_eq!(of(&[["3", "a"], ["0.125", "b"]]), (ColumnType::Double, false, false));
    }

    #[test]
    fn joining_does_not_depend_on_the_order() {
        use ColumnType::*;
        let all = [Boolean, Integer, BigInt, Double, Numeric, Date, Time, Timestamp, TimestampTz, Uuid, Text];
        for a in all {
            for b in all {
                assert_eq!(a.join(b), b.join(a), "{a:?} {b:?}");
                for c in all {
                    let (left, right) = (a.join(b).join(c), a.join(b.join(c)));
                    assert_eq!(left, right, "{a:?} {b:?} {c:?}");
                }
            }
        }
    }
}
