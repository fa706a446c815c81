//! Recognises values of other types in texts. A column has a form only if its texts can be printed again from the converted values, so
//! `007`, `1e3` and a UUID in mixed case stay text.

use orrery_types::SqlType;
use orrery_types::text::{self, FormatSettings};

const LEN_MAX: usize = 40;
const BOOLEANS: [(&str, &str); 10] = [
    ("true", "false"),
    ("True", "False"),
    ("TRUE", "FALSE"),
    ("t", "f"),
    ("T", "F"),
    ("yes", "no"),
    ("Yes", "No"),
    ("YES", "NO"),
    ("y", "n"),
    ("Y", "N"),
];

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Form {
    Integer,
    /// With so many digits after the point, if all have the same.
    Decimal(Option<usize>),
    Date,
    /// With the character between date and time, and the digits of the second's fraction.
    Timestamp {
        separator: char,
        digits: usize,
        is_utc: bool,
    },
    Uuid {
        is_upper: bool,
    },
    Boolean(&'static (&'static str, &'static str)),
}

impl Form {
    pub(super) fn of(value: &str) -> Option<Form> {
        if value.len() > LEN_MAX || !value.is_ascii() {
            return None;
        }
        if let Some(pair) = BOOLEANS.iter().find(|it| value == it.0 || value == it.1) {
            return Some(Form::Boolean(pair));
        }
        if value.parse::<i64>().is_ok_and(|it| it.to_string() == value) {
            return Some(Form::Integer);
        }
        match (value.len(), value.find('-')) {
            (36, Some(8)) => {
                let is_upper = value.contains(|it: char| it.is_ascii_uppercase());
                let is_mixed = is_upper && value.contains(|it: char| it.is_ascii_lowercase());
                (!is_mixed && is_canonical(&value.to_ascii_lowercase(), SqlType::Uuid))
                    .then_some(Form::Uuid { is_upper })
            }
            (10, Some(4)) => is_canonical(value, SqlType::Date).then_some(Form::Date),
            (19.., Some(4)) => timestamp(value),
            _ => {
                let fraction = value.split_once('.').filter(|it| is_digits(it.1))?.1;
                is_canonical(value, SqlType::Numeric).then_some(Form::Decimal(Some(fraction.len())))
            }
        }
    }

    /// The form that has the values of both.
    pub(super) fn union(self, other: Form) -> Option<Form> {
        match (self, other) {
            _ if self == other => Some(self),
            _ => (self.is_number() && other.is_number()).then_some(Form::Decimal(None)),
        }
    }

    pub(super) fn is_number(self) -> bool {
        matches!(self, Form::Integer | Form::Decimal(_))
    }

    /// Its type, and what its values are called.
    pub(super) fn names(self) -> (&'static str, &'static str) {
        match self {
            Form::Integer => ("bigint", "integers"),
            Form::Decimal(_) => ("numeric", "numbers"),
            Form::Date => ("date", "dates"),
            Form::Timestamp { is_utc: false, .. } => ("timestamp", "timestamps"),
            Form::Timestamp { is_utc: true, .. } => ("timestamptz", "timestamps in UTC"),
            Form::Uuid { .. } => ("uuid", "UUIDs"),
            Form::Boolean(_) => ("boolean", "booleans"),
        }
    }

    /// The SQL condition that a column's text has this form, whatever the session's settings.
    pub(super) fn condition(self, column: &str) -> String {
        let value = format!("{column}::{}", self.names().0);
        match self {
            Form::Boolean((yes, no)) => format!("{column} IN ('{yes}', '{no}')"),
            Form::Date => format!("to_char({value}, 'YYYY-MM-DD') = {column}"),
            Form::Timestamp { separator, digits, is_utc } => {
                let fraction = if digits > 0 { format!(".FF{digits}") } else { String::new() };
                let zone = if is_utc { "\"Z\"" } else { "" };
                format!(
                    "to_char({column}::timestamp, 'YYYY-MM-DD\"{separator}\"HH24:MI:SS{fraction}{zone}') = {column}"
                )
            }
            Form::Uuid { is_upper: true } => format!("upper({value}::text) = {column}"),
            Form::Integer | Form::Decimal(_) | Form::Uuid { .. } => format!("{value}::text = {column}"),
        }
    }
}

/// `value` is ASCII, of 19 characters or more.
fn timestamp(value: &str) -> Option<Form> {
    let (separator, rest) = (char::from(value.as_bytes()[10]), &value[19..]);
    let digits = match rest.strip_suffix('Z').unwrap_or(rest) {
        "" => 0,
        fraction => fraction.strip_prefix('.').filter(|it| is_digits(it) && it.len() <= 6)?.len(),
    };
    let is_valid =
        matches!(separator, ' ' | 'T') && is_canonical(&value[..19].replace('T', " "), SqlType::Timestamp);
    is_valid.then_some(Form::Timestamp { separator, digits, is_utc: rest.ends_with('Z') })
}

fn is_digits(value: &str) -> bool {
    !value.is_empty() && value.bytes().all(|it| it.is_ascii_digit())
}

fn is_canonical(value: &str, ty: SqlType) -> bool {
    text::parse(value, ty).is_ok_and(|it| text::format(&it, ty, FormatSettings::default()) == value)
}
