//! The estimates that the guards of a custom plan compute again for the values of each execution ([`super::parameters`]).

use std::sync::Arc;

use orrery_expr::Expr;
use orrery_expr::functions::compare::Comparison;
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;

use super::bounds::is_lower_end;
use super::conditions::{self, compared, equals_any, is_column};
use super::parameters::{Clock, peek};
use super::statistics::{Known, table_rows};
use crate::PatternKind;
use crate::logical::ColumnId;

/// A guard looks at the statistics of at most so many partitions, which stand for all.
const SAMPLED_PARTITION_COUNT_MAX: usize = 16;

/// How many rows pass a condition on one column, in a table or in all partitions of one.
#[derive(Clone, Debug)]
pub(super) struct Estimate {
    /// There is at least one.
    parts: Vec<Part>,
    condition: Condition,
}

/// The column in one table.
#[derive(Clone, Debug)]
struct Part {
    table: Arc<Table>,
    ordinal: usize,
    /// How many rows it stands for: its own, or more in a sample.
    rows: f64,
}

#[derive(Clone, Debug)]
enum Condition {
    /// It equals one of these values, or an element of one of these arrays.
    OneOf(Vec<Expr>),
    Between(Option<End>, Option<End>),
    Matches(PatternKind, Expr),
}

/// One end of a range.
#[derive(Clone, Debug)]
struct End {
    value: Expr,
    /// The rows with that very value lie below the end.
    is_after_value: bool,
}

impl Estimate {
    /// One for each condition of these predicates whose selectivity depends on its values.
    pub(super) fn of_scan(
        table: &Arc<Table>,
        columns: &[(usize, ColumnId)],
        predicates: &[&Expr],
    ) -> Vec<Self> {
        let mut all = Vec::new();
        for &(ordinal, id) in columns {
            for condition in conditions_on(id, Known::of(table, ordinal), predicates) {
                let part = Part { table: table.clone(), ordinal, rows: table_rows(table) };
                all.push(Estimate { parts: vec![part], condition });
            }
        }
        all
    }

    /// Adds the rows of a sibling.
    pub(super) fn merge(&mut self, sibling: Estimate) {
        debug_assert!(self.is_sibling_of(&sibling));
        self.parts.extend(sibling.parts);
    }

    /// Whether both are of the same condition on columns of the same name, in partitions or children.
    pub(super) fn is_sibling_of(&self, other: &Estimate) -> bool {
        let name = self.parts[0].inherited_name();
        name.is_some() && name == other.parts[0].inherited_name() && self.condition.same(&other.condition)
    }

    /// The same estimate from few parts. They are picked at even steps through all rows, so a large one is never missed.
    pub(super) fn sampled(self) -> Self {
        if self.parts.len() <= SAMPLED_PARTITION_COUNT_MAX {
            return self;
        }
        let step = self.parts.iter().map(|part| part.rows).sum::<f64>() / SAMPLED_PARTITION_COUNT_MAX as f64;
        let (mut parts, mut rows_so_far, mut picks_so_far) = (Vec::new(), 0.0, 0.0);
        for part in self.parts {
            rows_so_far += part.rows;
            let picks = (rows_so_far / step).round();
            if picks > picks_so_far {
                parts.push(Part { rows: (picks - picks_so_far) * step, ..part });
                picks_so_far = picks;
            }
        }
        Self { parts, condition: self.condition }
    }

    pub(super) fn rows(&self, values: &[Datum], clock: Clock) -> Option<f64> {
        let (mut sum, mut most_in_one) = (0.0, 0.0_f64);
        let mut is_in_one = matches!(self.condition, Condition::OneOf(_));
        for part in &self.parts {
            let known = Known::of(&part.table, part.ordinal);
            let value_of = |expr: &Expr| Some(known.comparable(peek(expr, values, clock)?, clock.zone));
            let share = self.condition.share(known, &value_of)?;
            sum += share * part.rows;
            most_in_one = most_in_one.max(share * table_rows(&part.table));
            // A value of a unique column is in one partition only, though each partition's estimate counts it.
            is_in_one &= known.is_unique();
        }
        Some(if is_in_one { most_in_one } else { sum })
    }
}

impl Part {
    /// The name of the column, if its table has a parent.
    fn inherited_name(&self) -> Option<&str> {
        let column = self.table.columns.get(self.ordinal)?;
        (!self.table.inheritance.parents.is_empty()).then_some(&*column.name)
    }
}

impl Condition {
    fn same(&self, other: &Condition) -> bool {
        let same_end = |ours: &Option<End>, theirs: &Option<End>| match (ours, theirs) {
            (Some(ours), Some(theirs)) => {
                ours.is_after_value == theirs.is_after_value && ours.value.same(&theirs.value)
            }
            _ => ours.is_none() && theirs.is_none(),
        };
        match (self, other) {
            (Condition::OneOf(ours), Condition::OneOf(theirs)) => {
                ours.len() == theirs.len() && ours.iter().zip(theirs).all(|(our, their)| our.same(their))
            }
            (Condition::Between(lower, upper), Condition::Between(their_lower, their_upper)) => {
                same_end(lower, their_lower) && same_end(upper, their_upper)
            }
            (Condition::Matches(kind, pattern), Condition::Matches(their_kind, their_pattern)) => {
                kind == their_kind && pattern.same(their_pattern)
            }
            _ => false,
        }
    }

    fn share(&self, known: Known<'_>, peek: &dyn Fn(&Expr) -> Option<Datum>) -> Option<f64> {
        match self {
            Condition::OneOf(values) => values
                .iter()
                .map(|it| {
                    Some(match peek(it)? {
                        Datum::Array(array) => known.one_of(&array.items),
                        Datum::Null => 0.0,
                        value => known.equal(Some(&value)),
                    })
                })
                .sum(),
            Condition::Between(lower, upper) => {
                let mut below = [0.0, 1.0 - known.null_fraction()];
                for (share, end) in below.iter_mut().zip([lower, upper]) {
                    let Some(End { value, is_after_value }) = end else { continue };
                    match peek(value)? {
                        Datum::Null => return Some(0.0),
                        value => *share = known.below(Some(&value), *is_after_value),
                    }
                }
                let [below_lower, below_upper] = below;
                Some((below_upper - below_lower).max(0.0))
            }
            Condition::Matches(kind, pattern) => known.with_prefix(*kind, &peek(pattern)?),
        }
    }
}

fn conditions_on(id: ColumnId, known: Known<'_>, predicates: &[&Expr]) -> Vec<Condition> {
    let (mut all, mut lower, mut upper) = (Vec::new(), None, None);
    for &predicate in predicates {
        let arms = if let Expr::Or(arms) = predicate { arms } else { std::slice::from_ref(predicate) };
        let range = compared(predicate)
            .or_else(|| Some(conditions::keyset(predicate)?.0))
            .filter(|it| it.column == id);
        if let Some(values) = arms.iter().map(|it| conditions::equal_value(it, id).cloned()).collect() {
            all.extend(known.is_skewed().then_some(Condition::OneOf(values)));
        } else if let Some(range) = range {
            *if is_lower_end(range.comparison) == Some(true) { &mut lower } else { &mut upper } = Some(End {
                value: range.value.clone(),
                is_after_value: matches!(range.comparison, Comparison::LessEqual | Comparison::Greater),
            });
        } else if let Some((_, array)) = equals_any(predicate).filter(|it| is_column(it.0, id)) {
            all.push(Condition::OneOf(vec![array.clone()]));
        } else if let Some((_, kind, pattern)) = conditions::pattern(predicate).filter(|it| it.0 == id) {
            all.push(Condition::Matches(kind, pattern.clone()));
        } else if let Expr::Or(arms) = predicate {
            // Each arm may get an index scan of its own, so the values of each matter.
            for arm in arms {
                let parts = if let Expr::And(parts) = arm { parts } else { std::slice::from_ref(arm) };
                all.extend(conditions_on(id, known, &Vec::from_iter(parts)));
            }
        }
    }
    if lower.is_some() || upper.is_some() {
        all.push(Condition::Between(lower, upper));
    }
    all
}
