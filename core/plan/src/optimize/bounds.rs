//! Matches predicates to the columns of a key.
//!
//! Invariant BND1: the bounds contain every row that the predicates accept. A predicate is dropped from the filter only if the bounds
//! contain no other row.

use orrery_expr::Expr;
use orrery_expr::functions::compare::Comparison;
use orrery_types::SqlType;
use orrery_types::datum::Datum;

use super::Planner;
use super::conditions::{self, Compared, compared, conjuncts_of, is_column};
use super::unnest::raises;
use crate::logical::ColumnId;
use crate::{KeyBounds, KeyMatch, RangeEnd};

/// Lists on several columns multiply. A second one is used up to this many combinations.
const COMBINATION_COUNT_MAX: usize = 1000;

/// A key column, and whether it descends.
pub(super) type KeyPart = (ColumnId, bool);

/// The bounds of one key, and the positions of the predicates that they come from.
#[derive(Default)]
pub(super) struct Matched {
    pub(super) bounds: KeyBounds,
    /// The predicates that the bounds replace.
    pub(super) exact: Vec<usize>,
    /// The predicates that must be checked again.
    pub(super) lossy: Vec<usize>,
    /// What the bounds check of lossy disjunctions, for the estimate.
    pub(super) implied: Vec<Expr>,
}

impl Planner {
    /// The longest run of key columns that predicates pin, and a range on the next.
    pub(super) fn match_bounds(&self, mut key: &[KeyPart], predicates: &[Expr]) -> Matched {
        let mut matched = Matched::default();
        while !key.is_empty() {
            let Some(part) = matched.value(key[0].0, predicates).or_else(|| matched.list(key, predicates))
            else {
                self.match_range(&mut matched, key, predicates);
                break;
            };
            key = &key[part.width()..];
            matched.bounds.equal.push(part);
        }
        matched
    }

    /// How many ranges the bounds give, about.
    pub(super) fn range_count(&self, bounds: &KeyBounds) -> f64 {
        let count = |part: &KeyMatch| match part {
            KeyMatch::Array(array) => self.array_length(array),
            part => value_count(part) as f64,
        };
        if bounds.is_unbounded() { 0.0 } else { bounds.equal.iter().map(count).product() }
    }

    fn match_range(&self, matched: &mut Matched, key: &[KeyPart], predicates: &[Expr]) {
        let id = key[0].0;
        // A keyset condition is tighter than a plain range beside it.
        for (position, predicate) in predicates.iter().enumerate() {
            if let Some((is_lower, mut values)) = row_comparison(predicate, key)
                && matched
                    .set_end(is_lower, RangeEnd { value: values.remove(0), inclusive: true, tail: values })
            {
                matched.lossy.push(position);
            }
        }
        for (position, predicate) in predicates.iter().enumerate() {
            let Some(Compared { comparison, value, is_exact, .. }) =
                compared(predicate).filter(|it| it.column == id)
            else {
                continue;
            };
            let end =
                RangeEnd::new(value.clone(), !matches!(comparison, Comparison::Less | Comparison::Greater));
            let is_used = match is_lower_end(comparison) {
                Some(is_lower) => matched.set_end(is_lower, end),
                None => matched.set_end(true, end.clone()) | matched.set_end(false, end),
            };
            if is_used {
                if is_exact { &mut matched.exact } else { &mut matched.lossy }.push(position);
            }
        }
        for (position, predicate) in predicates.iter().enumerate() {
            if !matched.bounds.has_range() && self.match_pattern(&mut matched.bounds, id, predicate) {
                matched.lossy.push(position);
            }
        }
        let is_not_null = |it: &Expr| matches!(it, Expr::Not(inner) if is_null_test(inner, id));
        if let Some(position) = predicates.iter().position(is_not_null) {
            matched.bounds.not_null = !matched.bounds.has_range();
            matched.exact.push(position);
        }
    }

    fn match_pattern(&self, bounds: &mut KeyBounds, id: ColumnId, predicate: &Expr) -> bool {
        let Some((_, kind, pattern)) = conditions::pattern(predicate).filter(|it| it.0 == id) else {
            return false;
        };
        let Some(Datum::Text(text)) = self.parameters.peek(pattern) else { return false };
        let (lower, upper) = kind.range(&text);
        if lower.is_empty() {
            return false;
        }
        let end = |text: String, inclusive| {
            RangeEnd::new(Expr::Literal { value: text.into(), ty: SqlType::Text }, inclusive)
        };
        match pattern {
            Expr::Literal { .. } => {
                (bounds.lower, bounds.upper) = (Some(end(lower, true)), upper.map(|it| end(it, false)))
            }
            _ => bounds.pattern = Some((kind, pattern.clone())),
        }
        true
    }
}

impl Matched {
    /// `column = value` or `column IS NULL`.
    fn value(&mut self, id: ColumnId, predicates: &[Expr]) -> Option<KeyMatch> {
        predicates.iter().enumerate().find_map(|(position, predicate)| {
            let part = match is_null_test(predicate, id) {
                true => KeyMatch::Null,
                false => KeyMatch::Value(conditions::equal_value(predicate, id)?.clone()),
            };
            self.exact.push(position);
            Some(part)
        })
    }

    /// IN, `= ANY`, or a disjunction whose arms all pin the next columns.
    fn list(&mut self, key: &[KeyPart], predicates: &[Expr]) -> Option<KeyMatch> {
        let before = self.bounds.equal.iter().map(value_count).fold(1, usize::saturating_mul);
        predicates.iter().enumerate().find_map(|(position, predicate)| {
            let (part, implied) = match predicate {
                Expr::Or(arms) => pinned_rows(arms, key)?,
                _ => (conditions::membership(predicate, key[0].0)?, None),
            };
            if before > 1 && before.saturating_mul(value_count(&part)) > COMBINATION_COUNT_MAX {
                return None;
            }
            match implied {
                None => self.exact.push(position),
                Some(implied) => self.implied.push(implied),
            }
            Some(part)
        })
    }

    /// Sets an end of the range unless it is set already.
    fn set_end(&mut self, is_lower: bool, end: RangeEnd) -> bool {
        let slot = if is_lower { &mut self.bounds.lower } else { &mut self.bounds.upper };
        let is_free = slot.is_none();
        slot.get_or_insert(end);
        is_free
    }
}

/// An upper limit.
fn value_count(part: &KeyMatch) -> usize {
    match part {
        KeyMatch::Value(_) | KeyMatch::Null => 1,
        KeyMatch::Constants(values) => values.len().max(1),
        KeyMatch::Rows(rows) => rows.len(),
        KeyMatch::Array(_) => usize::MAX,
    }
}

fn is_null_test(predicate: &Expr, id: ColumnId) -> bool {
    matches!(predicate, Expr::IsNull(input) if is_column(input, id))
}

pub(super) fn is_lower_end(comparison: Comparison) -> Option<bool> {
    match comparison {
        Comparison::Greater | Comparison::GreaterEqual => Some(true),
        Comparison::Less | Comparison::LessEqual => Some(false),
        Comparison::Equal | Comparison::NotEqual => None,
    }
}

/// The values that each arm gives the first key columns. If the arms say more, also the disjunction of just these equalities.
fn pinned_rows(arms: &[Expr], key: &[KeyPart]) -> Option<(KeyMatch, Option<Expr>)> {
    let (mut pinned, mut width) = (Vec::new(), key.len());
    for arm in arms {
        let of = |part: &KeyPart| {
            conjuncts_of(arm).iter().find_map(|it| Some((it, conditions::equal_value(it, part.0)?)))
        };
        let row: Vec<(&Expr, &Expr)> = key[..width].iter().map_while(of).collect();
        width = Some(row.len()).filter(|it| *it > 0)?;
        pinned.push(row);
    }
    let rows = pinned.iter().map(|row| row[..width].iter().map(|it| it.1.clone()).collect()).collect();
    // An index may name a column twice, so counting the conjuncts would not do.
    let is_covered = |(arm, row): (&Expr, &Vec<(&Expr, &Expr)>)| {
        conjuncts_of(arm).iter().all(|conjunct| row[..width].iter().any(|it| std::ptr::eq(it.0, conjunct)))
    };
    if arms.iter().zip(&pinned).all(is_covered) {
        return Some((KeyMatch::Rows(rows), None));
    }
    // The rest of an arm may protect its value from an error.
    if pinned.iter().flatten().any(|it| raises(it.1)) {
        return None;
    }
    let implied = pinned.iter().map(|row| Expr::And(row[..width].iter().map(|it| it.0.clone()).collect()));
    Some((KeyMatch::Rows(rows), Some(Expr::Or(implied.collect()))))
}

/// `a > x OR (a = x AND …)`, the form of `(a, b) > (x, y)`: whether it is a lower end, and inclusive bounds of the first key columns.
fn row_comparison(predicate: &Expr, key: &[KeyPart]) -> Option<(bool, Vec<Expr>)> {
    let (first, rest) = conditions::keyset(predicate).filter(|it| it.0.column == key[0].0)?;
    let is_lower = is_lower_end(first.comparison)?;
    let mut values = vec![first.value.clone()];
    if key.get(1).is_some_and(|next| next.1 == key[0].1) {
        let tail = rest.iter().find_map(|it| match compared(it) {
            Some(last) if last.column == key[1].0 => {
                Some((is_lower_end(last.comparison)?, vec![last.value.clone()]))
            }
            _ => row_comparison(it, &key[1..]),
        });
        values.extend(
            tail.into_iter().filter(|it| it.0 == is_lower).flat_map(|it| it.1).take_while(|it| !raises(it)),
        );
    }
    Some((is_lower, values))
}
