//! What the planner and the evaluation know of operators: found once, from the name under which a function is listed.

use super::Scalar;
use super::compare::Comparison;

/// An operator that more is known of than what it gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    /// `=`, `<` and the like.
    Compare(Comparison),
    /// `+`
    Add,
    /// `-`
    Subtract,
    /// `*`
    Multiply,
    /// `/`
    Divide,
    /// `%`
    Remainder,
    /// `||`
    Concatenate,
    /// LIKE
    Like,
    /// NOT LIKE
    NotLike,
    /// ILIKE
    LikeFolded,
    /// NOT ILIKE
    NotLikeFolded,
    /// `~`
    Matches,
    /// `^@` and `starts_with`
    StartsWith,
    /// `= ANY (array)`
    EqualsAny,
    /// The same value as one of another type: an `oid` as a `bigint`.
    Retype,
}

impl Operator {
    /// The operator of this name.
    pub const fn named(name: &str) -> Option<Operator> {
        Some(match name.as_bytes() {
            b"=" => Operator::Compare(Comparison::Equal),
            b"<>" => Operator::Compare(Comparison::NotEqual),
            b"<" => Operator::Compare(Comparison::Less),
            b"<=" => Operator::Compare(Comparison::LessEqual),
            b">" => Operator::Compare(Comparison::Greater),
            b">=" => Operator::Compare(Comparison::GreaterEqual),
            b"+" => Operator::Add,
            b"-" => Operator::Subtract,
            b"*" => Operator::Multiply,
            b"/" => Operator::Divide,
            b"%" => Operator::Remainder,
            b"||" => Operator::Concatenate,
            b"~~" => Operator::Like,
            b"!~~" => Operator::NotLike,
            b"~~*" => Operator::LikeFolded,
            b"!~~*" => Operator::NotLikeFolded,
            b"~" => Operator::Matches,
            b"^@" | b"starts_with" => Operator::StartsWith,
            b"= any" => Operator::EqualsAny,
            b"retype" => Operator::Retype,
            _ => return None,
        })
    }
}

impl Scalar {
    /// Which comparison it is, if it is one.
    pub const fn comparison(&self) -> Option<Comparison> {
        match self.operator {
            Some(Operator::Compare(comparison)) => Some(comparison),
            _ => None,
        }
    }

    /// Whether it is `=`.
    pub const fn is_equality(&self) -> bool {
        matches!(self.operator, Some(Operator::Compare(Comparison::Equal)))
    }
}
