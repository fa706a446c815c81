//! Which partial indexes a scan may read. A sparse one has entries only of the rows that pass its predicate, so the scan's own
//! predicates must imply that.
//!
//! Invariant PIX1: what is not sure to be implied is not. An index that is passed over is slow; one that lacks a row is wrong.

use super::Planner;
use super::conditions::compared;
use crate::logical::ColumnId;
use orrery_expr::Expr;
use orrery_expr::functions::compare::Comparison;
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use std::cmp::Ordering;

impl Planner {
    /// The places of the B-trees that have all rows for which the predicates hold.
    pub(super) fn usable_indexes(
        &self,
        table: &Table,
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
    ) -> Vec<usize> {
        self.implied_indexes(table, table.ordered_indexes(), columns, predicates)
    }

    /// Like [`Planner::usable_indexes`], for any method.
    pub(super) fn implied_indexes(
        &self,
        table: &Table,
        among: impl Iterator<Item = usize>,
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
    ) -> Vec<usize> {
        let is_implied = |condition: &Expr| {
            predicates.iter().any(|it| implies(it, condition))
                || predicates.iter().any(|it| self.parameters.implies(it, condition))
        };
        let is_usable = |index: &usize| match self.conditions_of(table, Some(*index), columns) {
            Some(conditions) => conditions.iter().all(is_implied),
            None => false,
        };
        among.filter(is_usable).collect()
    }

    /// What holds of all rows that a way into a table leads to; `None` where that is not known.
    pub(super) fn conditions_of(
        &self,
        table: &Table,
        index: Option<usize>,
        columns: &[(usize, ColumnId)],
    ) -> Option<Vec<Expr>> {
        let Some(index) = index.map(|it| &table.indexes[it]).filter(|it| it.is_sparse) else {
            return Some(Vec::new());
        };
        let ordinal = index.columns.last()?.ordinal;
        self.hidden.conditions(columns.iter().find(|it| it.0 == ordinal)?.1)
    }
}

/// Whether `wanted` is true of each row of which `given` is.
pub(super) fn implies(given: &Expr, wanted: &Expr) -> bool {
    match (given, wanted) {
        _ if given.same(wanted) => true,
        (Expr::Or(arms), _) => arms.iter().all(|arm| implies(arm, wanted)),
        (_, Expr::And(parts)) => parts.iter().all(|part| implies(given, part)),
        (_, Expr::Or(arms)) if arms.iter().any(|arm| implies(given, arm)) => true,
        (Expr::And(parts), _) => parts.iter().any(|part| implies(part, wanted)),
        (_, Expr::Not(inner)) if let Expr::IsNull(value) = &**inner => needs_value(given, value),
        // `flag`, `flag = true` and `flag IS TRUE` accept the same rows.
        _ if let Some((a, b)) = compared(given).zip(compared(wanted))
            && (a.column, a.comparison) == (b.column, b.comparison)
            && a.value.same(b.value) =>
        {
            true
        }
        _ => match (against_literals(given), against_literals(wanted)) {
            (Some(given), Some(wanted)) => given.0.same(wanted.0) && narrows(&given, &wanted),
            _ => false,
        },
    }
}

/// Whether the predicate is never true where `value` is NULL.
fn needs_value(predicate: &Expr, value: &Expr) -> bool {
    match predicate {
        _ if let Some((input, _)) = super::conditions::equals_any(predicate) => is_null_with(input, value),
        Expr::Call { function, args, .. } => {
            function.strict && args.iter().any(|arg| is_null_with(arg, value))
        }
        Expr::InList { input, .. } => is_null_with(input, value),
        other => other.same(value),
    }
}

fn is_null_with(expr: &Expr, value: &Expr) -> bool {
    expr.same(value) || matches!(expr, Expr::Cast { input, .. } if is_null_with(input, value))
}

/// Something, and literals of which one at least stands to it in this way.
type Compared<'a> = (&'a Expr, Comparison, &'a [Datum]);

pub(super) fn against_literals(predicate: &Expr) -> Option<Compared<'_>> {
    let one = std::slice::from_ref;
    match predicate {
        Expr::InList { input, list } => Some((input, Comparison::Equal, list)),
        Expr::Call { function, args, .. } => match args.as_slice() {
            [key, Expr::Literal { value, .. }] => Some((key, function.comparison()?, one(value))),
            [Expr::Literal { value, .. }, key] => Some((key, function.comparison()?.turned(), one(value))),
            _ => None,
        },
        _ => None,
    }
}

fn narrows(&(key, given, values): &Compared<'_>, &(_, wanted, bounds): &Compared<'_>) -> bool {
    use Comparison::{Equal, Greater, GreaterEqual, Less, LessEqual, NotEqual};
    let holds = |value: &Datum, bound: &Datum| match (given, wanted, order(key, value, bound)) {
        (_, _, None) => false,
        (Equal, Equal, Some(order)) | (NotEqual, NotEqual, Some(order)) => order.is_eq(),
        (Equal, NotEqual, Some(order)) => order.is_ne(),
        (Equal | GreaterEqual, Greater, Some(order)) => order.is_gt(),
        (Equal | GreaterEqual | Greater, Greater | GreaterEqual, Some(order)) => order.is_ge(),
        (Equal | LessEqual, Less, Some(order)) => order.is_lt(),
        (Equal | LessEqual | Less, Less | LessEqual, Some(order)) => order.is_le(),
        _ => false,
    };
    values.iter().all(|value| bounds.iter().any(|bound| holds(value, bound)))
}

/// Of values whose order is plain, and that of the comparisons of `key`.
fn order(key: &Expr, a: &Datum, b: &Datum) -> Option<Ordering> {
    use orrery_types::SqlType::{Date, Int2, Int4, Int8, Text, Timestamp, Timestamptz};
    match (key.ty().base(), a, b) {
        (Int2, Datum::Int2(a), Datum::Int2(b)) => Some(a.cmp(b)),
        (Int4, Datum::Int4(a), Datum::Int4(b)) | (Date, Datum::Date(a), Datum::Date(b)) => Some(a.cmp(b)),
        (Int8, Datum::Int8(a), Datum::Int8(b))
        | (Timestamp, Datum::Timestamp(a), Datum::Timestamp(b))
        | (Timestamptz, Datum::Timestamptz(a), Datum::Timestamptz(b)) => Some(a.cmp(b)),
        (Text, Datum::Text(a), Datum::Text(b)) => Some(a.cmp(b)),
        _ => None,
    }
}
