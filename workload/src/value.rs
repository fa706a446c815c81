//! The values of rows and parameters, and their texts.

use std::fmt;

use orrery_base::time::Micros;

use crate::calendar::write_timestamp;

/// One value. It is displayed as a database reads it from COPY or from a parameter in text form.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    /// NULL, displayed as `\N`.
    Null,
    /// A `bigint`.
    Integer(i64),
    /// A `text`. Those of a workload have no backslash and no control character, so COPY needs no escapes.
    Text(String),
    /// A `timestamp`, in microseconds since 1970.
    Timestamp(Micros),
}

/// A list of values from numbers, texts, options and values.
macro_rules! values {
    ($($value:expr),* $(,)?) => { vec![$($crate::value::Value::from($value)),*] };
}
pub(crate) use values;

impl Value {
    /// As it stands in a statement.
    pub fn literal(&self) -> String {
        match self {
            Value::Null => "NULL".to_string(),
            Value::Integer(_) => self.to_string(),
            Value::Text(text) => format!("'{}'", text.replace('\'', "''")),
            Value::Timestamp(_) => format!("'{self}'"),
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Null => f.write_str("\\N"),
            Value::Integer(number) => write!(f, "{number}"),
            Value::Text(text) => f.write_str(text),
            Value::Timestamp(instant) => write_timestamp(f, *instant),
        }
    }
}

impl From<i64> for Value {
    fn from(number: i64) -> Self {
        Value::Integer(number)
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Value::Integer(number.cast_signed())
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Value::Text(text.to_string())
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Value::Text(text)
    }
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Value::Null, Into::into)
    }
}
