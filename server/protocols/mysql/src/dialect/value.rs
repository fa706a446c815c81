//! A translated expression with its type in MySQL.

use super::collation::{Collation, Rules};
use super::refusal;
use crate::sql::{bytea_literal, literal};
use orrery_base::{Error, Result, SqlState};
pub(super) use orrery_gateway::served::quote_name as quoted;
use orrery_types::datum::Datum;
use orrery_types::text;

/// MySQL's limit for the digits after the point.
pub(super) const SCALE_MAX: u8 = 30;
/// Some translations repeat an operand, so nesting them multiplies the text.
const REPEATED_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Null,
    /// The engine's `boolean`, which MySQL takes for 0 or 1.
    Truth,
    Integer,
    /// A `bigint` that is not negative. Beyond 2^63 - 1 there is an error.
    Unsigned,
    /// The result of an operator on bits: a `bigint` whose sign is the 64th bit.
    Bits,
    /// MySQL computes a quotient to more digits than it shows.
    Decimal {
        shown: u8,
        held: u8,
    },
    /// A `numeric` whose values each have their own scale, which only PostgreSQL's SQL can declare.
    Numeric,
    Double,
    /// MySQL prints six digits of it.
    Float,
    /// A double that MySQL prints with a fixed count of digits after the point.
    Rounded,
    Text(Collation),
    /// With the id of its type.
    Enum {
        id: u32,
        rules: Rules,
    },
    Bytes,
    Date,
    /// A `timestamp` or a `timestamptz`.
    DateTime {
        precision: u8,
    },
    Time {
        precision: u8,
    },
    Json,
    /// A type that MySQL lacks. It can be selected, stored, and compared with its like or a constant.
    Other,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A number or a text, as it was written.
    Constant(String),
    /// The engine knows its collation.
    Column,
    Computed,
    /// Each evaluation gives another value.
    Volatile,
}

#[derive(Clone, Debug)]
pub(crate) struct Value {
    /// It needs no parentheses to be an operand.
    pub(super) sql: String,
    pub(super) class: Class,
    pub(super) origin: Origin,
}

impl Class {
    pub(super) const TEXT: Class = Class::Text(Collation::DEFAULT);

    pub(super) const fn decimal(scale: u8) -> Class {
        Class::Decimal { shown: scale, held: scale }
    }

    pub(super) fn is_integer(self) -> bool {
        matches!(self, Class::Truth | Class::Integer | Class::Unsigned | Class::Bits)
    }

    pub(super) fn is_exact(self) -> bool {
        self.is_integer() || matches!(self, Class::Decimal { .. } | Class::Numeric)
    }

    pub(super) fn is_number(self) -> bool {
        self.is_exact() || matches!(self, Class::Double | Class::Float | Class::Rounded)
    }

    pub(super) fn is_text(self) -> bool {
        matches!(self, Class::Text(_) | Class::Enum { .. })
    }

    pub(super) fn is_date(self) -> bool {
        matches!(self, Class::Date | Class::DateTime { .. })
    }

    pub(super) fn shown_scale(self) -> u8 {
        if let Class::Decimal { shown, .. } = self { shown } else { 0 }
    }

    pub(super) fn held_scale(self) -> u8 {
        if let Class::Decimal { held, .. } = self { held } else { 0 }
    }

    /// The digits of a fraction of a second.
    pub(super) fn precision(self) -> u8 {
        if let Class::DateTime { precision } | Class::Time { precision } = self { precision } else { 0 }
    }

    pub(super) fn collation(self) -> Collation {
        match self {
            Class::Text(collation) => collation,
            Class::Enum { rules, .. } => Collation::of_column(rules),
            Class::Json | Class::Bytes => Collation::EXACT,
            _ => Collation::DEFAULT,
        }
    }
}

impl Value {
    pub(super) fn new(sql: impl Into<String>, class: Class) -> Value {
        Value { sql: sql.into(), class, origin: Origin::Computed }
    }

    pub(super) fn null() -> Value {
        Value::new("NULL", Class::Null)
    }

    pub(super) fn text(text: &str) -> Value {
        Value { sql: literal(text), class: Class::TEXT, origin: Origin::Constant(text.to_owned()) }
    }

    pub(super) fn bytes(bytes: &[u8]) -> Value {
        Value::new(bytea_literal(bytes), Class::Bytes)
    }

    pub(super) fn integer(integer: i64) -> Value {
        let sql = if integer < 0 { format!("({integer})") } else { integer.to_string() };
        Value { sql, class: Class::Integer, origin: Origin::Constant(integer.to_string()) }
    }

    /// A number as MySQL reads it: with an exponent it is a double, and with a point a decimal.
    pub(super) fn number(digits: &str) -> Result<Value> {
        if let Ok(integer) = digits.parse() {
            return Ok(Value::integer(integer));
        }
        let scale = digits.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        let (class, ty) = match u8::try_from(scale) {
            _ if digits.contains(['e', 'E']) => (Class::Double, "float8"),
            Ok(scale @ ..=SCALE_MAX) if digits.len() <= 65 => (Class::decimal(scale), "numeric"),
            _ => return Err(refusal("a number with so many digits")),
        };
        Ok(Value {
            sql: format!("{}::{ty}", literal(digits)),
            class,
            origin: Origin::Constant(digits.to_owned()),
        })
    }

    /// The constant that a client could have written in the place of a parameter.
    pub(super) fn of_parameter(parameter: &Datum) -> Result<Value> {
        let written = || text::format(parameter, parameter.natural_type(), text::FormatSettings::default());
        match parameter {
            Datum::Null => Ok(Value::null()),
            Datum::Bytea(bytes) => {
                Ok(text::from_utf8(bytes).map_or_else(|_| Value::bytes(bytes), Value::text))
            }
            // JavaScript sends every number as a double. A whole one can still be a count, and use the index of an integer.
            Datum::Float8(double) if double.fract() == 0.0 && double.abs() < 1e15 => {
                let whole = Value::integer(*double as i64);
                Ok(Value { sql: format!("{}::float8", whole.sql), class: Class::Double, ..whole })
            }
            Datum::Float8(double) if double.is_finite() => Value::number(&format!("{double:e}")),
            Datum::Float4(float) if float.is_finite() => Value::number(&format!("{:e}", f64::from(*float))),
            Datum::Float8(_) | Datum::Float4(_) => Err(refusal("a parameter that is not a finite number")),
            Datum::Text(_) | Datum::Date(_) | Datum::Timestamp(_) => Ok(Value::text(&written())),
            _ => Value::number(&written()),
        }
    }

    pub(super) fn constant(&self) -> Option<&str> {
        if let Origin::Constant(text) = &self.origin { Some(text) } else { None }
    }

    pub(super) fn constant_integer(&self) -> Option<i64> {
        self.constant()?.parse().ok()
    }

    /// A double that is a whole constant as an integer, and any other value as it is.
    pub(super) fn whole(&self) -> Value {
        self.constant_integer()
            .filter(|_| self.class == Class::Double)
            .map_or_else(|| self.clone(), Value::integer)
    }

    pub(super) fn with_class(&self, class: Class) -> Value {
        Value { class, ..self.clone() }
    }

    /// [`Value::of`] with this as the one operand.
    pub(super) fn map(&self, template: &str, class: Class) -> Result<Value> {
        Value::of(template, class, &[self])
    }

    /// Puts the operands in the places of `#0` to `#9`. Errors: 54001; 0A000 if a volatile operand would be evaluated twice.
    pub(super) fn of(template: &str, class: Class, operands: &[&Value]) -> Result<Value> {
        let mut pieces = template.split('#');
        let mut sql = format!("({}", pieces.next().unwrap_or_default());
        let mut is_used = [false; 10];
        for piece in pieces {
            let index = usize::from(piece.as_bytes()[0] - b'0');
            let operand = operands[index];
            if std::mem::replace(&mut is_used[index], true) {
                operand.check_repeatable()?;
            }
            sql.extend([&operand.sql, &piece[1..]]);
        }
        sql.push(')');
        Ok(Value { sql, class, origin: Origin::of(operands.iter().copied()) })
    }

    pub(super) fn check_repeatable(&self) -> Result<()> {
        if self.origin == Origin::Volatile {
            return Err(refusal("RAND() or UUID() in this place"));
        }
        if self.sql.len() > REPEATED_BYTES_MAX && self.constant().is_none() {
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, "the expression is nested too deeply"));
        }
        Ok(())
    }

    /// A list, as one operand for [`Value::of`].
    pub(super) fn list(values: &[Value], separator: &str) -> Value {
        let sql = Vec::from_iter(values.iter().map(|value| value.sql.as_str())).join(separator);
        Value { sql, class: Class::Other, origin: Origin::of(values.iter()) }
    }
}

impl Origin {
    fn of<'a>(mut operands: impl Iterator<Item = &'a Value>) -> Origin {
        if operands.any(|operand| operand.origin == Origin::Volatile) {
            Origin::Volatile
        } else {
            Origin::Computed
        }
    }
}
