//! MySQL's operators on translated operands.

use super::collation::Collation;
use super::convert::{mismatch, unsigned};
use super::value::{Class, SCALE_MAX, Value};
use super::{Translator, refusal, refuse_if};
use orrery_base::Result;
use sqlparser::ast::{BinaryOperator as Operator, UnaryOperator};

/// MySQL computes with decimals in groups of so many digits.
const GROUP_DIGITS: u8 = 9;
/// `div_precision_increment`
const QUOTIENT_DIGITS: u8 = 4;

impl Translator<'_> {
    pub(super) fn unary(&self, operator: UnaryOperator, operand: &Value) -> Result<Value> {
        match operator {
            UnaryOperator::Plus => Ok(operand.clone()),
            UnaryOperator::Not => self.truth(operand)?.map("NOT #0", Class::Truth),
            UnaryOperator::BitwiseNot => self.bits(operand)?.map("~ #0", Class::Bits),
            UnaryOperator::Minus => {
                let number = self.number(operand)?;
                match number.constant() {
                    Some(digits) if !digits.starts_with('-') => Value::number(&format!("-{digits}")),
                    _ if number.class.is_integer() => number.map("- #0::bigint", Class::Integer),
                    _ => number.map("- #0", number.class),
                }
            }
            _ => Err(refusal(&operator)),
        }
    }

    pub(super) fn binary(&self, operator: &Operator, left: &Value, right: &Value) -> Result<Value> {
        let on_bits =
            |template: &str| Value::of(template, Class::Bits, &[&self.bits(left)?, &self.bits(right)?]);
        match operator {
            Operator::Plus | Operator::Minus | Operator::Multiply | Operator::Modulo => {
                self.arithmetic(operator, left, right)
            }
            Operator::Divide => self.quotient(left, right),
            Operator::MyIntegerDivide => {
                let operands = [&self.exact(left)?, &self.divisor(&self.exact(right)?)?];
                signed_like(&Value::of("div(#0, #1)::bigint", Class::Integer, &operands)?, &[left, right])
            }
            Operator::Xor => Value::of("#0 <> #1", Class::Truth, &[&self.truth(left)?, &self.truth(right)?]),
            Operator::BitwiseAnd => on_bits("#0 & #1"),
            Operator::BitwiseOr => on_bits("#0 | #1"),
            Operator::BitwiseXor => {
                Value::list(&[self.bits(left)?, self.bits(right)?], " # ").map("#0", Class::Bits)
            }
            // The engine takes the count modulo 64, and its shift to the right repeats the sign.
            Operator::PGBitwiseShiftLeft => {
                on_bits("CASE WHEN #1 BETWEEN 0 AND 63 THEN #0 << (#1 & 63)::int ELSE #0 & #1 & 0 END")
            }
            Operator::PGBitwiseShiftRight => on_bits(
                "CASE WHEN #1 BETWEEN 0 AND 63 THEN (#0::bit(64) >> (#1 & 63)::int)::bigint ELSE #0 & #1 & 0 END",
            ),
            Operator::Arrow => self.json_extract(left, right),
            Operator::LongArrow => self.json_unquote(&self.json_extract(left, right)?),
            _ => self.comparison(operator, left, right),
        }
    }

    pub(super) fn comparison(&self, operator: &Operator, left: &Value, right: &Value) -> Result<Value> {
        let operands = self.comparable(&[left.clone(), right.clone()])?;
        Value::of(&format!("#0 {} #1", comparator(operator)?), Class::Truth, &[&operands[0], &operands[1]])
    }

    fn bits(&self, value: &Value) -> Result<Value> {
        if value.class == Class::Bits { Ok(value.clone()) } else { self.integer(value) }
    }

    fn arithmetic(&self, operator: &Operator, left: &Value, right: &Value) -> Result<Value> {
        let (mut left, mut right) = (self.number(left)?, self.number(right)?);
        let is_remainder = *operator == Operator::Modulo;
        if is_remainder {
            (left, right) = (left.whole(), self.divisor(&right.whole())?);
        }
        let classes = [left.class, right.class];
        if classes.iter().all(|class| class.is_integer()) {
            let result = Value::of(&format!("#0::bigint {operator} #1"), Class::Integer, &[&left, &right])?;
            return signed_like(&result, &[&left, if is_remainder { &left } else { &right }]);
        }
        if !classes.iter().all(|class| class.is_exact()) {
            refuse_if(is_remainder, "the remainder of a double or a text")?;
            return self.of_doubles(&format!("#0 {operator} #1"), &left, &right);
        }
        let combined = |scale: fn(Class) -> u8| match operator {
            Operator::Multiply => scale(left.class) + scale(right.class),
            _ => scale(left.class).max(scale(right.class)),
        };
        let class = match classes.contains(&Class::Numeric) {
            true => Class::Numeric,
            false => decimal(combined(Class::shown_scale), combined(Class::held_scale))?,
        };
        Value::of(&format!("#0 {operator} #1"), class, &[&left, &right])
    }

    pub(super) fn quotient(&self, left: &Value, right: &Value) -> Result<Value> {
        let (left, right) = (self.number(left)?, self.divisor(&self.number(right)?)?);
        if !left.class.is_exact() || !right.class.is_exact() {
            // MariaDB would cut such a quotient to four more digits than the rounded dividend has.
            let quotient = self.of_doubles("#0 / #1", &left, &right)?;
            return refuse_if(quotient.class == Class::Rounded, "the quotient of a rounded DOUBLE")
                .map(|()| quotient);
        }
        if left.class == Class::Numeric || right.class == Class::Numeric {
            return Value::of("#0 / #1", Class::Numeric, &[&left, &right]);
        }
        // MySQL fills each operand's last group of digits, adds a group if that left no room for the extra digits, and cuts off the rest.
        let (dividend, divisor) = (left.class.held_scale(), right.class.held_scale());
        let filled = dividend.next_multiple_of(GROUP_DIGITS) + divisor.next_multiple_of(GROUP_DIGITS);
        let held = filled.max(dividend + divisor + QUOTIENT_DIGITS).next_multiple_of(GROUP_DIGITS);
        let class = decimal(left.class.shown_scale() + QUOTIENT_DIGITS, held)?;
        Value::of(&format!("div(#0::numeric * 1e{held}, #1::numeric) * 1e-{held}"), class, &[&left, &right])
    }

    fn of_doubles(&self, template: &str, left: &Value, right: &Value) -> Result<Value> {
        let is_fixed =
            [left, right].iter().all(|operand| operand.class.is_exact() || operand.class == Class::Rounded);
        Value::of(
            template,
            if is_fixed { Class::Rounded } else { Class::Double },
            &[&self.double(left)?, &self.double(right)?],
        )
    }

    /// A division by zero gives NULL in a query, and an error in a change.
    fn divisor(&self, number: &Value) -> Result<Value> {
        if self.is_strict { Ok(number.clone()) } else { number.map("nullif(#0, 0)", number.class) }
    }

    pub(super) fn like(&self, subject: &Value, pattern: &Value, escape: Option<&Value>) -> Result<Value> {
        if subject.class == Class::Bytes || pattern.class == Class::Bytes {
            refuse_if(escape.is_some(), "ESCAPE with a binary string")?;
            return Value::of("#0 LIKE #1", Class::Truth, &[&self.bytes(subject)?, &self.bytes(pattern)?]);
        }
        let as_text = |value: &Value| {
            if let Class::Text(_) = value.class { Ok(value.clone()) } else { self.text(value) }
        };
        let texts = self.comparable(&[as_text(subject)?, as_text(pattern)?])?;
        match escape {
            None => Value::of("#0 LIKE #1", Class::Truth, &[&texts[0], &texts[1]]),
            Some(escape) if escape.constant().is_some_and(|text| text.len() == 1) => {
                Value::of("#0 LIKE #1 ESCAPE #2", Class::Truth, &[&texts[0], &texts[1], escape])
            }
            Some(_) => Err(refusal("an ESCAPE that is not one character")),
        }
    }

    pub(super) fn regexp(&self, subject: &Value, pattern: &Value) -> Result<Value> {
        if subject.class == Class::Bytes {
            return Err(mismatch(subject.class, "the subject of REGEXP"));
        }
        let is_exact = Collation::of(&[subject.clone(), pattern.clone()]).rules.is_exact();
        let template = if is_exact { "#0 COLLATE pg_c_utf8 ~ #1" } else { "#0 COLLATE pg_c_utf8 ~* #1" };
        Value::of(template, Class::Truth, &[&self.text(subject)?, &portable_pattern(pattern)?])
    }
}

pub(super) fn comparator(operator: &Operator) -> Result<&'static str> {
    Ok(match operator {
        Operator::Eq => "=",
        Operator::NotEq => "<>",
        Operator::Lt => "<",
        Operator::LtEq => "<=",
        Operator::Gt => ">",
        Operator::GtEq => ">=",
        Operator::Spaceship => "IS NOT DISTINCT FROM",
        _ => return Err(refusal(&format!("the operator {operator}"))),
    })
}

/// An integer result is unsigned if an operand is.
fn signed_like(result: &Value, operands: &[&Value]) -> Result<Value> {
    let is_unsigned = operands.iter().any(|operand| matches!(operand.class, Class::Unsigned | Class::Bits));
    if is_unsigned { unsigned(result) } else { Ok(result.clone()) }
}

fn decimal(shown: u8, held: u8) -> Result<Class> {
    refuse_if(shown > SCALE_MAX || held > 5 * GROUP_DIGITS, "a result with so many digits after the point")?;
    Ok(Class::Decimal { shown, held })
}

/// A constant regular expression, if it has only what both syntaxes read alike.
fn portable_pattern(pattern: &Value) -> Result<Value> {
    if pattern.class == Class::Null {
        return Ok(Value::null());
    }
    let written = pattern.constant().ok_or_else(|| refusal("a regular expression that is not a constant"))?;
    refuse_if(
        written.starts_with("***") || written.replace("(?:", "").contains("(?"),
        "this regular expression",
    )?;
    let (mut portable, mut rest) = (String::new(), written);
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '\\' => 1 + rest[1..].chars().next().map_or(0, char::len_utf8),
            '[' => class_length(rest).ok_or_else(|| refusal("this class in a regular expression"))?,
            _ => first.len_utf8(),
        };
        let piece;
        (piece, rest) = rest.split_at(length);
        portable += match piece {
            // A point matches no line break, and the end may be before the last one.
            "." => "[^\\n]",
            "$" => "(?=\\n?$)",
            "\\b" => "\\y",
            _ if first == '\\'
                && piece.ends_with(|escaped: char| {
                    escaped.is_alphanumeric() && !"dDsSwWnrt".contains(escaped)
                }) =>
            {
                return Err(refusal(&format!("{piece} in a regular expression")));
            }
            _ => piece,
        };
    }
    Ok(Value::text(&portable))
}

/// The length of the class in brackets that a pattern begins with. `None` if it does not end.
fn class_length(pattern: &str) -> Option<usize> {
    // A closing bracket in the first place is a member.
    let mut length = ["[^]", "[]", "["].into_iter().find(|start| pattern.starts_with(start))?.len();
    loop {
        length += match pattern.as_bytes().get(length..)? {
            [b']', ..] => return Some(length + 1),
            [b'[', b':', ..] => pattern[length..].find(":]")? + 2,
            [b'\\', ..] => 2,
            _ => 1,
        };
    }
}
