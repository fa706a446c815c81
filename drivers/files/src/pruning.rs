//! Decides from statistics whether a file or a row group can have a wanted row. What is not known keeps it.

use orrery_plan::external::{Comparison, Condition};
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric;
use std::cmp::Ordering;
use std::mem::discriminant;

/// What is known of a column in a part of a file. The default knows nothing.
#[derive(Clone, Debug, Default)]
pub struct Bounds {
    /// No value is less.
    pub min: Option<Datum>,
    /// No value is greater, but for NaN, which the statistics of files leave out.
    pub max: Option<Datum>,
    pub has_no_nulls: bool,
    pub has_only_nulls: bool,
}

/// Says whether to read a part, given its bounds by the places of the wanted columns.
pub type Keep<'a> = &'a dyn Fn(&dyn Fn(usize) -> Bounds) -> bool;

impl Bounds {
    /// Of a column that has one value.
    pub(crate) fn of(value: &Datum) -> Bounds {
        let known = Some(value.clone()).filter(|it| !it.is_null());
        Bounds {
            has_no_nulls: known.is_some(),
            has_only_nulls: known.is_none(),
            min: known.clone(),
            max: known,
        }
    }

    fn may_compare(&self, comparison: Comparison, value: &Datum) -> bool {
        if self.has_only_nulls || value.is_null() {
            return false;
        }
        let may = |bound: &Option<Datum>, test: fn(Ordering) -> bool| {
            bound.as_ref().and_then(|it| order(it, value)).is_none_or(test)
        };
        // NaN is greater than all numbers.
        let is_float = matches!(value, Datum::Float4(_) | Datum::Float8(_));
        match comparison {
            Comparison::Equal => may(&self.min, Ordering::is_le) && may(&self.max, Ordering::is_ge),
            Comparison::Less => may(&self.min, Ordering::is_lt),
            Comparison::LessEqual => may(&self.min, Ordering::is_le),
            Comparison::Greater => is_float || may(&self.max, Ordering::is_gt),
            Comparison::GreaterEqual => is_float || may(&self.max, Ordering::is_ge),
            Comparison::NotEqual => true,
        }
    }
}

/// Whether a row within these bounds can satisfy the condition.
pub(crate) fn may_match(condition: &Condition, bounds: &dyn Fn(usize) -> Bounds) -> bool {
    match condition {
        Condition::Compare(place, comparison, value) => bounds(*place).may_compare(*comparison, value),
        Condition::IsNull(place) => !bounds(*place).has_no_nulls,
        Condition::IsNotNull(place) => !bounds(*place).has_only_nulls,
        Condition::All(parts) => parts.iter().all(|it| may_match(it, bounds)),
        Condition::Any(arms) => arms.iter().any(|it| may_match(it, bounds)),
    }
}

/// `None` where the bound says nothing about the value.
fn order(bound: &Datum, value: &Datum) -> Option<Ordering> {
    let number = |datum: &Datum| match datum {
        Datum::Int2(it) => Some(Numeric::from_i64((*it).into())),
        Datum::Int4(it) => Some(Numeric::from_i64((*it).into())),
        Datum::Int8(it) => Some(Numeric::from_i64(*it)),
        Datum::Numeric(it) => Some(it.clone()),
        _ => None,
    };
    match (bound, value) {
        (Datum::Float4(a), Datum::Float4(b)) => a.partial_cmp(b),
        (Datum::Float8(a), Datum::Float8(b)) => a.partial_cmp(b),
        (Datum::Date(days), Datum::Timestamp(micros)) => {
            i64::from(*days).checked_mul(orrery_types::civil::DAY).map(|it| it.cmp(micros))
        }
        _ if discriminant(bound) == discriminant(value) => Some(bound.order(value)),
        _ => Some(number(bound)?.cmp(&number(value)?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Comparison::{Equal, Greater, GreaterEqual, Less, LessEqual};

    fn between(min: Datum, max: Datum) -> Bounds {
        Bounds { min: Some(min), max: Some(max), ..Bounds::default() }
    }

    #[test]
    fn a_part_is_skipped_exactly_if_no_value_in_its_bounds_matches() {
        let bounds = between(Datum::Int4(2), Datum::Int4(4));
        for comparison in [Equal, Less, LessEqual, Greater, GreaterEqual] {
            for value in 0..7 {
                let holds = |it: i64| match comparison {
                    Equal => it == value,
                    Less => it < value,
                    LessEqual => it <= value,
                    Greater => it > value,
                    _ => it >= value,
                };
                let kept = bounds.may_compare(comparison, &Datum::Int8(value));
                assert_eq!(kept, (2..=4).any(holds), "{comparison:?} {value}");
                assert!(Bounds::default().may_compare(comparison, &Datum::Int8(value)));
            }
        }
    }

    #[test]
    fn floats_may_hide_nan() {
        let bounds = between(Datum::Float8(0.0), Datum::Float8(1.0));
        let kept = |comparison, value| bounds.may_compare(comparison, &Datum::Float8(value));
        assert!(kept(Greater, 5.0) && kept(Equal, f64::NAN) && kept(Less, f64::NAN) && kept(Equal, -0.0));
        assert!(!kept(Equal, 5.0) && !kept(Less, 0.0));
    }
}
