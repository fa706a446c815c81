//! MySQL's implicit conversions: to the type that an operator takes, to the common type of several values, and to that of a column.

use super::collation::{Collation, Rules};
use super::marks::Mark;
use super::relation;
use super::value::{Class, Origin, Value};
use super::{Translator, refusal};
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::catalog::{Column, Table};

/// The number that a text begins with.
const NUMBER_PREFIX: &str = r"'^\s*([-+]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][-+]?[0-9]+)?)'";
const INTEGER_PREFIX: &str = r"'^\s*([-+]?[0-9]+)'";
/// The forms of a date that both systems read alike.
const ISO_DATE: &str =
    r"'^[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([ T]([01]?[0-9]|2[0-3]):[0-9]{1,2}(:[0-5]?[0-9](\.[0-9]{1,6})?)?)?$'";
const ISO_TIME: &str = r"'^([01]?[0-9]|2[0-3]):[0-9]{1,2}(:[0-5]?[0-9](\.[0-9]{1,6})?)?$'";

impl Translator<'_> {
    pub(super) fn truth(&self, value: &Value) -> Result<Value> {
        match value.class {
            Class::Truth => Ok(value.clone()),
            Class::Bits => value.map("#0 <> 0", Class::Truth),
            _ => self.number(value)?.map("#0 <> 0", Class::Truth),
        }
    }

    /// The value as an operand of arithmetic: an integer, a decimal or a double.
    pub(super) fn number(&self, value: &Value) -> Result<Value> {
        match value.class {
            Class::Null => Ok(Value::new("NULL::float8", Class::Double)),
            Class::Truth => value.map("#0::int", Class::Integer),
            Class::Bits => unsigned(value),
            Class::Float => value.map("#0::float8", Class::Float),
            Class::Text(_) => self.parsed(value, NUMBER_PREFIX, "float8", Class::Double),
            Class::Json => self.number(&value.map("#0->>0", Class::TEXT)?),
            class if class.is_number() => Ok(value.clone()),
            class => Err(mismatch(class, "a number")),
        }
    }

    /// A query takes the number that a text begins with, or 0. A change takes only a text that is a number.
    fn parsed(&self, text: &Value, prefix: &str, ty: &str, class: Class) -> Result<Value> {
        let template = match self.is_strict {
            // The engine would also read NaN, Infinity, 0x10 and 1_000.
            true => format!("translate(#0, 'nNxXoObB_', '?????????')::{ty}"),
            false => format!("coalesce(substring(#0 FROM {prefix})::{ty}, length(#0) * 0)"),
        };
        self.text(text)?.map(&template, class)
    }

    pub(super) fn double(&self, value: &Value) -> Result<Value> {
        let number = self.number(value)?;
        if number.class.is_exact() { number.map("#0::float8", Class::Double) } else { Ok(number) }
    }

    /// The value as a `numeric`.
    pub(super) fn exact(&self, value: &Value) -> Result<Value> {
        match value.class {
            Class::Text(_) => self.parsed(value, NUMBER_PREFIX, "numeric", Class::Numeric),
            _ => match self.number(value)? {
                // A cast to numeric would keep only 15 digits.
                number if !number.class.is_exact() => number.map("#0::text::numeric", Class::Numeric),
                number if number.class.is_integer() => number.map("#0::numeric", Class::decimal(0)),
                number => Ok(number),
            },
        }
    }

    /// The value as a `bigint`. A number is rounded, but a text ends at its point.
    pub(super) fn integer(&self, value: &Value) -> Result<Value> {
        match value.class {
            Class::Text(_) => self.parsed(value, INTEGER_PREFIX, "bigint", Class::Integer),
            _ => self.number(value)?.map("#0::bigint", Class::Integer),
        }
    }

    /// The value as a text that compares by its characters, which is what functions that search or join texts need.
    pub(super) fn text(&self, value: &Value) -> Result<Value> {
        let class = Class::Text(value.class.collation());
        let fraction = |precision: u8| if precision == 0 { String::new() } else { format!(".FF{precision}") };
        let template = match value.class {
            Class::Text(_) if value.constant().is_some() => return Ok(value.clone()),
            Class::Null => return Ok(Value::new("NULL::text", class)),
            Class::Truth | Class::Bits => return self.text(&self.number(value)?),
            Class::Decimal { shown, held } if shown != held => return self.text(&self.shown(value)?),
            Class::Float | Class::Rounded => return Err(mismatch(value.class, "a text")),
            // MySQL's choice of an exponent is not imitated: such a value fails the cast.
            Class::Double => {
                "CASE WHEN #0 = 0 OR abs(#0) >= 1e-14 AND abs(#0) < 1e15 THEN #0::text::numeric::text \
                ELSE ('a double with an exponent, as a text: ' || #0)::int::text END"
                    .to_owned()
            }
            Class::Bytes => "convert_from(#0, 'UTF8')".to_owned(),
            Class::Date => "to_char(#0::timestamp, 'YYYY-MM-DD')".to_owned(),
            Class::DateTime { precision } => {
                format!("to_char(#0, 'YYYY-MM-DD HH24:MI:SS{}')", fraction(precision))
            }
            Class::Time { precision } => {
                format!("to_char(DATE '2000-01-01' + #0, 'HH24:MI:SS{}')", fraction(precision))
            }
            _ => "#0::text".to_owned(),
        };
        value.map(&format!("{template} COLLATE \"C\""), class)
    }

    pub(super) fn bytes(&self, value: &Value) -> Result<Value> {
        match (value.class, value.constant()) {
            (Class::Bytes, _) => Ok(value.clone()),
            (Class::Text(_), Some(text)) => Ok(Value::bytes(text.as_bytes())),
            _ => self.text(value)?.map("convert_to(#0, 'UTF8')", Class::Bytes),
        }
    }

    /// The value as a date or a datetime.
    pub(super) fn moment(&self, value: &Value) -> Result<Value> {
        match (value.class, value.constant().and_then(iso_class)) {
            (Class::Date | Class::DateTime { .. }, _) => Ok(value.clone()),
            (Class::Null, _) => Ok(Value::new("NULL::timestamp", Class::DateTime { precision: 0 })),
            (Class::Text(_), Some(Class::Date)) => {
                Ok(Value::new(format!("{}::date", value.sql), Class::Date))
            }
            (Class::Text(_), Some(class)) => Ok(Value::new(format!("{}::timestamp", value.sql), class)),
            (Class::Text(_), None) => {
                self.guarded(value, ISO_DATE, "timestamp", Class::DateTime { precision: 6 })
            }
            (class, _) => Err(mismatch(class, "a date")),
        }
    }

    /// The value as a `timestamp` in the session's time zone.
    pub(super) fn timestamp(&self, value: &Value) -> Result<Value> {
        let moment = self.moment(value)?;
        moment.map("#0::timestamp", Class::DateTime { precision: moment.class.precision() })
    }

    pub(super) fn time(&self, value: &Value) -> Result<Value> {
        match value.class {
            Class::Time { .. } => Ok(value.clone()),
            Class::Text(_) if value.constant().and_then(iso_class).is_none() => {
                let precision = value.constant().map_or(6, fraction_length);
                self.guarded(value, ISO_TIME, "time", Class::Time { precision })
            }
            _ => {
                let timestamp = self.timestamp(value)?;
                timestamp.map("#0::time", Class::Time { precision: timestamp.class.precision() })
            }
        }
    }

    /// Casts a text that matches `pattern`. Any other is spoiled, so that the cast fails: the engine would read `01/02/03` and `today`.
    fn guarded(&self, text: &Value, pattern: &str, ty: &str, class: Class) -> Result<Value> {
        self.text(text)?
            .map(&format!("CASE WHEN #0 ~ {pattern} THEN #0 ELSE 'not ISO 8601: ' || #0 END::{ty}"), class)
    }

    /// The value as a client sees it.
    pub(super) fn shown(&self, value: &Value) -> Result<Value> {
        match value.class {
            Class::Decimal { shown, held } if shown != held => {
                value.map(&format!("round(#0, {shown})"), Class::decimal(shown))
            }
            Class::Bits => unsigned(value),
            _ => Ok(value.clone()),
        }
    }

    /// The value for a place that groups, sorts or finds duplicates.
    pub(super) fn key(&self, value: &Value) -> Result<Value> {
        match value.class {
            Class::Text(collation) if value.origin != Origin::Column => self.collated(value, collation),
            Class::Null => Ok(Value::new("NULL::text", Class::Null)),
            _ => self.shown(value),
        }
    }

    pub(super) fn collated(&self, text: &Value, collation: Collation) -> Result<Value> {
        let collation = self.settled(collation);
        let name = self.collation_sql(collation.rules);
        let collated = text.map(&format!("#0::text COLLATE {name}"), Class::Text(collation))?;
        Ok(if collated.origin == Origin::Volatile {
            collated
        } else {
            Value { origin: Origin::Column, ..collated }
        })
    }

    /// The values in the type in which MySQL compares them. Columns and constants stay bare where they can, so that indexes serve.
    pub(super) fn comparable(&self, values: &[Value]) -> Result<Vec<Value>> {
        let known = || values.iter().filter(|value| value.class != Class::Null);
        let any = |test: fn(Class) -> bool| known().any(|value| test(value.class));
        let all = |test: &dyn Fn(&Value) -> bool| known().all(test);
        let each = |convert: &dyn Fn(&Value) -> Result<Value>| -> Result<Vec<Value>> {
            values
                .iter()
                .map(|value| if value.class == Class::Null { Ok(Value::null()) } else { convert(value) })
                .collect()
        };
        if all(&|value| value.class.is_text()) {
            let collation = self.settled(Collation::of(values));
            let fits = |value: &Value| {
                value.origin == Origin::Column
                    && matches!(value.class, Class::Text(own) if own.rules == collation.rules)
            };
            // The first value is compared with each of the others, and every such pair needs a column.
            let has_columns = values.first().is_some_and(fits) || values.len() == 2 && fits(&values[1]);
            let is_bare = has_columns && all(&|value| fits(value) || value.constant().is_some());
            return each(&|value| if is_bare { Ok(value.clone()) } else { self.collated(value, collation) });
        }
        if any(|class| class == Class::Other) {
            return match all(&|value| {
                value.class == Class::Other || value.class.is_text() && value.constant().is_some()
            }) {
                true => Ok(values.to_vec()),
                false => Err(mismatch(Class::Other, "a type of MySQL's")),
            };
        }
        if any(|class| class == Class::Json) {
            return each(&|value| self.json(value));
        }
        if any(Class::is_date) {
            return each(&|value| self.moment(value));
        }
        if any(|class| matches!(class, Class::Time { .. })) {
            return each(&|value| self.time(value));
        }
        if all(&|value| value.class.is_text() || value.class == Class::Bytes) {
            return each(&|value| self.bytes(value));
        }
        // MySQL reads a quoted number beside an exact one without a loss of digits.
        let quoted_number = |value: &Value| {
            let digits = value
                .constant()
                .filter(|digits| digits.parse::<f64>().is_ok() && !digits.contains(char::is_alphabetic));
            digits
                .filter(|_| value.class.is_text() || value.whole().class == Class::Integer)
                .and_then(|digits| Value::number(digits).ok())
        };
        if all(&|value| value.class.is_exact() || quoted_number(value).is_some()) {
            return each(&|value| quoted_number(value).map_or_else(|| self.number(&self.shown(value)?), Ok));
        }
        each(&|value| self.double(value))
    }

    /// The value as a member of a JSON document.
    pub(super) fn json(&self, value: &Value) -> Result<Value> {
        match value.class {
            Class::Json => value.map("#0::jsonb", Class::Json),
            class if class.is_text() || matches!(class, Class::Date | Class::Null) => {
                self.text(value)?.map("to_jsonb(#0::text)", Class::Json)
            }
            class if class.is_exact() || class == Class::Double => {
                self.shown(value)?.map("to_jsonb(#0)", Class::Json)
            }
            class => Err(mismatch(class, "JSON")),
        }
    }

    /// The values in the type of a CASE or a UNION that has all of them.
    pub(super) fn unified(&self, values: &[Value]) -> Result<Vec<Value>> {
        let class = common_class(values.iter().map(|value| value.class))?;
        values.iter().map(|value| self.converted(value, class)).collect()
    }

    /// `class` is the [`common_class`] of the value and others.
    pub(super) fn converted(&self, value: &Value, class: Class) -> Result<Value> {
        let converted = match class {
            Class::Null => return Ok(Value::new("NULL::text", Class::Null)),
            Class::Text(_) => self.text(value)?.map("#0::text", class)?,
            Class::Bytes => self.bytes(value)?,
            Class::Double | Class::Float | Class::Rounded => self.double(value)?,
            Class::DateTime { .. } => self.timestamp(value)?,
            Class::Integer | Class::Unsigned => self.integer(value)?,
            Class::Decimal { held, .. } => self.exact(value)?.map(&format!("round(#0, {held})"), class)?,
            Class::Numeric => self.exact(value)?,
            _ if value.class == Class::Null => Value::null(),
            _ => value.clone(),
        };
        Ok(converted.with_class(class))
    }

    /// The value as a column holds it. What does not fit is an error, as in MySQL's strict mode.
    pub(super) fn stored(&self, value: &Value, table: &Table, column: &Column) -> Result<Value> {
        let class = relation::class_of(table, column);
        let converted = match class {
            _ if value.class == Class::Null => return Ok(Value::null()),
            Class::Integer | Class::Unsigned if value.class == Class::Integer => value.clone(),
            Class::Integer | Class::Unsigned if value.class.is_text() => {
                self.exact(value)?.map("#0::bigint", class)?
            }
            Class::Integer | Class::Unsigned => self.integer(value)?,
            Class::Decimal { shown, .. } => {
                let number = match Mark::of(table, column)
                    .find(|mark| matches!(mark, Mark::FixedFloat | Mark::FixedDouble))
                {
                    // MySQL rounds the fraction of the double, with ties to even.
                    Some(mark) => {
                        let ty = if mark == Mark::FixedFloat { "float4" } else { "float8" };
                        let template = format!(
                            "(floor(#0) + round((#0 - floor(#0)) * 1e{shown}::float8) / 1e{shown}::float8)::{ty}::float8"
                        );
                        self.double(value)?.map(&template, Class::Double)?
                    }
                    None => value.clone(),
                };
                self.exact(&number)?.map(&format!("round(#0, {shown})"), class)?
            }
            Class::Numeric => self.exact(value)?,
            Class::Float => self.double(value)?.map("#0::float4", class)?,
            Class::Double => self.double(value)?,
            Class::Truth => self.truth(value)?,
            Class::Text(_) if Mark::Char.is_on(table, column) => {
                self.text(value)?.map("rtrim(#0, ' ')", class)?
            }
            Class::Text(_) => self.text(value)?,
            Class::Enum { id, rules } => self.label(value, id, rules)?,
            Class::Bytes => match Mark::of(table, column).next() {
                Some(Mark::Binary(length)) => self
                    .bytes(value)?
                    .map(&format!("#0 || decode(repeat('00', {length} - length(#0)), 'hex')"), class)?,
                _ => self.bytes(value)?,
            },
            Class::Date => self.moment(value)?.map("#0::date", class)?,
            Class::DateTime { precision } => {
                let ty = if column.ty == SqlType::Timestamptz { "timestamptz" } else { "timestamp" };
                self.moment(value)?.map(&format!("#0::{ty}({precision})"), class)?
            }
            Class::Time { precision } => self.time(value)?.map(&format!("#0::time({precision})"), class)?,
            Class::Json if value.class == Class::Json || value.class.is_text() => {
                self.text(value)?.map("#0::jsonb", class)?
            }
            Class::Other if value.class == Class::Other || value.constant().is_some() => value.clone(),
            _ => return Err(mismatch(value.class, &format!("a value of the column {}", column.name))),
        };
        Ok(converted.with_class(class))
    }

    /// A text as a value of an enumerated type.
    fn label(&self, value: &Value, id: u32, rules: Rules) -> Result<Value> {
        let (ty, labels) = relation::enumeration(self.catalog, id)?;
        if !value.class.is_text() {
            return Err(mismatch(value.class, "a label of an ENUM"));
        }
        let is_meant = |label: &&String| {
            value
                .constant()
                .is_some_and(|text| !rules.is_exact() && text.to_lowercase() == label.to_lowercase())
        };
        let text =
            labels.iter().find(is_meant).map_or_else(|| self.text(value), |label| Ok(Value::text(label)))?;
        Value::of("#0::#1", Class::Enum { id, rules }, &[&text, &Value::new(ty, Class::Other)])
    }
}

/// The type of a result that may be any of several values.
pub(super) fn common_class(classes: impl Iterator<Item = Class>) -> Result<Class> {
    let mut known = classes.filter(|class| *class != Class::Null);
    let first = known.next().unwrap_or(Class::Null);
    known.try_fold(pair_class(first, first)?, pair_class)
}

fn pair_class(left: Class, right: Class) -> Result<Class> {
    let both = |test: fn(Class) -> bool| test(left) && test(right);
    let either = |class: Class| left == class || right == class;
    let precision = left.precision().max(right.precision());
    Ok(match (left, right) {
        (Class::Bits, _) => return pair_class(Class::Unsigned, right),
        (_, Class::Bits) => return pair_class(left, Class::Unsigned),
        _ if left == right && !matches!(left, Class::Enum { .. }) => left,
        _ if either(Class::Other) => return Err(mismatch(Class::Other, "a type of MySQL's")),
        _ if both(Class::is_integer) => Class::Integer,
        _ if both(Class::is_exact) && either(Class::Numeric) => Class::Numeric,
        _ if both(Class::is_exact) => Class::Decimal {
            shown: left.shown_scale().max(right.shown_scale()),
            held: left.held_scale().max(right.held_scale()),
        },
        _ if both(Class::is_number) => Class::Double,
        _ if both(Class::is_date) => Class::DateTime { precision },
        (Class::Time { .. }, Class::Time { .. }) => Class::Time { precision },
        (Class::Time { .. }, other) | (other, Class::Time { .. }) if other.is_date() => {
            return Err(mismatch(other, "a time"));
        }
        _ if either(Class::Bytes) => Class::Bytes,
        _ => Class::Text(left.collation().max(right.collation())),
    })
}

/// A `bigint` as an unsigned number. A negative one overflows on the way there and back, which is MySQL's error too.
pub(super) fn unsigned(value: &Value) -> Result<Value> {
    value.map("#0 - 9223372036854775807 - 1 + 9223372036854775807 + 1", Class::Unsigned)
}

/// The type of a text in the usual form of a date or a datetime.
pub(super) fn iso_class(text: &str) -> Option<Class> {
    let matches = |pattern: &str| {
        text.len() <= pattern.len()
            && text
                .bytes()
                .zip(pattern.bytes())
                .all(|(byte, wanted)| if wanted == b'9' { byte.is_ascii_digit() } else { byte == wanted })
    };
    match text.len() {
        10 if matches("9999-99-99") => Some(Class::Date),
        19 | 21..
            if matches("9999-99-99 99:99:99.999999") && &text[11..13] < "24" && &text[17..19] < "60" =>
        {
            Some(Class::DateTime { precision: fraction_length(text) })
        }
        _ => None,
    }
}

fn fraction_length(text: &str) -> u8 {
    text.split_once('.').map_or(0, |(_, fraction)| fraction.len().min(6) as u8)
}

pub(super) fn mismatch(class: Class, wanted: &str) -> Error {
    let given = match class {
        Class::Null => "NULL",
        Class::Float => "a FLOAT",
        Class::Rounded => "a rounded DOUBLE",
        Class::Text(_) => "a text",
        Class::Enum { .. } => "an ENUM",
        Class::Bytes => "a binary string",
        Class::Date | Class::DateTime { .. } => "a date",
        Class::Time { .. } => "a time",
        Class::Json => "JSON",
        Class::Other => "a type of PostgreSQL's",
        _ => "a number",
    };
    refusal(&format!("{given} as {wanted}"))
}

pub(super) fn invalid(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}
