//! Functions of numbers.

use super::Takes::Double;
use super::{Plain, plain};
use crate::dialect::value::{Class, SCALE_MAX, Value};
use crate::dialect::{Translator, refusal};
use orrery_base::Result;
use sqlparser::ast::BinaryOperator;

/// Outside of its domain a function gives NULL.
pub(super) const PLAIN: &[Plain] = &[
    plain("pow power", &[Double, Double], "power(#0, #1)", Class::Double),
    plain("sqrt", &[Double], "CASE WHEN #0 >= 0 THEN sqrt(abs(#0)) END", Class::Double),
    plain("exp", &[Double], "exp(#0)", Class::Double),
    plain("ln log", &[Double], "ln(CASE WHEN #0 > 0 THEN #0 END)", Class::Double),
    plain("log10", &[Double], "log10(CASE WHEN #0 > 0 THEN #0 END)", Class::Double),
    plain("log2", &[Double], "ln(CASE WHEN #0 > 0 THEN #0 END) / ln(2::float8)", Class::Double),
    plain("sin", &[Double], "sin(#0)", Class::Double),
    plain("cos", &[Double], "cos(#0)", Class::Double),
    plain("tan", &[Double], "tan(#0)", Class::Double),
    plain("asin", &[Double], "asin(CASE WHEN abs(#0) <= 1 THEN #0 END)", Class::Double),
    plain("acos", &[Double], "acos(CASE WHEN abs(#0) <= 1 THEN #0 END)", Class::Double),
    plain("atan", &[Double], "atan(#0)", Class::Double),
    plain("atan atan2", &[Double, Double], "atan2(#0, #1)", Class::Double),
    plain("degrees", &[Double], "degrees(#0)", Class::Double),
    plain("radians", &[Double], "radians(#0)", Class::Double),
    plain("pi", &[], "pi()", Class::Double),
    plain("sign", &[Double], "sign(#0)::int", Class::Integer),
];

impl Translator<'_> {
    pub(super) fn of_numbers(&self, name: &str, arguments: &[Value]) -> Result<Option<Value>> {
        Ok(Some(match (name, arguments) {
            ("mod", [left, right]) => self.binary(&BinaryOperator::Modulo, left, right)?,
            ("abs", [value]) => {
                let number = self.number(value)?;
                number.map(
                    if number.class.is_integer() { "abs(#0::bigint)" } else { "abs(#0)" },
                    number.class,
                )?
            }
            ("floor" | "ceiling", [value]) => match self.number(value)? {
                number if number.class.is_integer() => number,
                number if number.class.is_exact() => {
                    number.map(&format!("{name}(#0)::bigint"), Class::Integer)?
                }
                number => number.map(&format!("{name}(#0)"), Class::Rounded)?,
            },
            ("round", [value]) => self.rounded("round", value, &Value::integer(0))?,
            ("round", [value, digits]) => self.rounded("round", value, digits)?,
            ("truncate", [value, digits]) => self.rounded("trunc", value, digits)?,
            _ => return Ok(None),
        }))
    }

    /// `function` is the engine's `round` or `trunc`. Both systems round an exact half away from zero, and that of a double to even.
    fn rounded(&self, function: &str, value: &Value, digits: &Value) -> Result<Value> {
        let digits = digits.constant_integer().filter(|digits| digits.unsigned_abs() <= SCALE_MAX.into());
        let digits = digits.ok_or_else(|| refusal("rounding to digits that are not a small constant"))?;
        let number = self.number(value)?;
        match number.class {
            class if class.is_integer() => {
                number.map(&format!("{function}(#0::numeric, {digits})::bigint"), class)
            }
            class if class.is_exact() => {
                number.map(&format!("{function}(#0, {digits})"), Class::decimal(digits.max(0) as u8))
            }
            _ if digits == 0 => number.map(&format!("{function}(#0)"), Class::Rounded),
            _ if digits > 0 => number
                .map(&format!("{function}(#0 * 1e{digits}::float8) / 1e{digits}::float8"), Class::Rounded),
            _ => number
                .map(&format!("{function}(#0 / 1e{0}::float8) * 1e{0}::float8", -digits), Class::Rounded),
        }
    }
}
