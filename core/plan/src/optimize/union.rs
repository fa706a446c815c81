//! A disjunction as several ways into one table: each arm by the index that serves it, the rows one after the other. No row comes twice,
//! because an arm leaves out what an earlier one gave (PostgreSQL merges bitmaps of rows instead).

use super::conditions::{compared, conjuncts_of, equals_any, pattern};
use super::paths::{Path, PathOp, cheapest};
use super::unnest::raises;
use super::{ColumnSet, Planner, Wanted};
use crate::logical::ColumnId;
use orrery_expr::Expr;
use orrery_types::catalog::Table;
use std::sync::Arc;

/// More arms than this are looked at row by row.
const ARM_COUNT_MAX: usize = 32;
/// Trying one plans the table again with all other predicates.
const DISJUNCTION_COUNT_MAX: usize = 16;

impl Planner {
    /// The cheapest such way, if it is cheaper than `best`.
    pub(super) fn union_path(
        &self,
        table: &Arc<Table>,
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
        used: &ColumnSet,
        best: &Path,
    ) -> Option<Path> {
        let mut found: Option<Path> = None;
        let disjunctions = predicates.iter().enumerate().filter(|it| matches!(it.1, Expr::Or(_)));
        for (position, predicate) in disjunctions.take(DISJUNCTION_COUNT_MAX) {
            let Expr::Or(arms) = predicate else { continue };
            let is_plain = |arm: &Expr| !arm.is_volatile() && !arm.has_correlated() && !raises_for_a_row(arm);
            if arms.len() > ARM_COUNT_MAX || !arms.iter().all(is_plain) {
                continue;
            }
            let beside = predicates.iter().enumerate().filter(|it| it.0 != position).map(|it| it.1.clone());
            let beside: Vec<Expr> = beside.collect();
            let limit = found.as_ref().map_or(best.total, |it| it.total);
            if let Some(path) = self.union_of(table, columns, arms, &beside, used, limit) {
                found = Some(path);
            }
        }
        Some(Path { rows: best.rows, ..found? })
    }

    /// The arms, if together they cost less than `limit`.
    fn union_of(
        &self,
        table: &Arc<Table>,
        columns: &[(usize, ColumnId)],
        arms: &[Expr],
        beside: &[Expr],
        used: &ColumnSet,
        limit: f64,
    ) -> Option<Path> {
        let ids: Vec<ColumnId> = columns.iter().map(|it| it.1).collect();
        let mut inputs = Vec::with_capacity(arms.len());
        let mut total = 0.0;
        for (number, arm) in arms.iter().enumerate() {
            let mut own = Vec::new();
            arm.clone().into_conjuncts(&mut own);
            own.extend(beside.iter().cloned());
            let is_true = |arm: &Expr| Expr::IsNotDistinct(Box::new(arm.clone()), Box::new(Expr::bool(true)));
            own.extend(arms[..number].iter().map(|earlier| Expr::Not(Box::new(is_true(earlier)))));
            let path = cheapest(&self.single_paths(table, columns, &own, &Wanted::default(), used), None);
            total += path.total;
            if total >= limit {
                return None;
            }
            inputs.push((path, ids.clone()));
        }
        Some(Path {
            rows: 0.0,
            width: inputs.first()?.0.width,
            startup: inputs.first()?.0.startup,
            total,
            order: Vec::new(),
            constant: Vec::new(),
            op: PathOp::Append { inputs, columns: ids },
        })
    }
}

/// The value that a column is compared with does not count: it would raise for all rows.
fn raises_for_a_row(arm: &Expr) -> bool {
    let is_sargable = |it: &Expr| {
        is_search(it)
            || compared(it).is_some()
            || pattern(it).is_some()
            || equals_any(it).is_some_and(|it| !raises(it.0))
    };
    raises(arm) && !conjuncts_of(arm).iter().all(is_sargable)
}

fn is_search(predicate: &Expr) -> bool {
    let is_plain = |it: &Expr| !it.has_columns() || !raises(it);
    matches!(predicate, Expr::Call { function, args, .. } if super::statistics::SEARCH_OPERATORS.contains(&function.name) && args.iter().all(is_plain))
}
