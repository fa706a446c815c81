//! Merge joins: where both sides come in the order of their keys already, neither is sorted for it, and no hash table is made.

use super::Planner;
use super::cost::{Step, switched};
use super::join::{Sides, left_constant, output_width};
use super::paths::{EquiJoin, Path, PathOp};
use crate::JoinKind;
use crate::logical::{ColumnId, LogicalKey};
use orrery_expr::Expr;
use std::rc::Rc;

impl Planner {
    /// `None` when the sides do not come so, or when of one key several rows of the right side would have to be kept.
    pub(super) fn merge_path(
        &self,
        left: &Rc<Path>,
        right: &Rc<Path>,
        keys: &[(Expr, Expr)],
        residual: &[Expr],
        sides: &Sides<'_>,
    ) -> Option<Path> {
        let keys = in_order(left, right, keys)?;
        let only_exists = matches!(sides.kind, JoinKind::Semi | JoinKind::Anti) && residual.is_empty();
        if sides.kind == JoinKind::Full || !only_exists && !is_unique(&keys, sides) {
            return None;
        }
        let work = self.costs.of(Step::MergeJoin {
            compared: left.rows + right.rows,
            keys: keys.len(),
            residual: residual.len(),
            rows: sides.rows,
        });
        Some(Path {
            rows: sides.rows,
            width: output_width(left, right, sides.kind),
            startup: left.startup + right.startup,
            total: left.total + right.total + work.total + switched(self.methods.merge_join),
            // LEFT: what found nothing comes after the rest of its batch.
            order: if sides.kind == JoinKind::Left { Vec::new() } else { left.order.clone() },
            constant: left_constant(left, sides.kind),
            op: PathOp::Equi(EquiJoin {
                left: left.clone(),
                right: right.clone(),
                keys,
                kind: sides.kind,
                residual: residual.to_vec(),
                sorted: true,
                basis: sides.basis.clone(),
            }),
        })
    }
}

/// The keys in the order in which both sides come.
fn in_order(left: &Path, right: &Path, keys: &[(Expr, Expr)]) -> Option<Vec<(Expr, Expr)>> {
    if left.order.len() < keys.len() || right.order.len() < keys.len() {
        return None;
    }
    let is_it = |expr: &Expr, key: &LogicalKey| {
        matches!(expr, Expr::Column { id, .. } if *id == key.column) && !key.descending && !key.nulls_first
    };
    let pair = |(left, right): (&LogicalKey, &LogicalKey)| {
        keys.iter().find(|(a, b)| a.ty() == b.ty() && is_it(a, left) && is_it(b, right)).cloned()
    };
    left.order.iter().zip(&right.order).take(keys.len()).map(pair).collect()
}

/// Whether the right side has one row at most of each key.
fn is_unique(keys: &[(Expr, Expr)], sides: &Sides<'_>) -> bool {
    let Some((table, columns, _)) = sides.right_table else { return false };
    let id_of = |ordinal: usize| columns.iter().find(|it| it.0 == ordinal).map(|it| it.1);
    let is_key =
        |id: ColumnId| keys.iter().any(|it| matches!(it.1, Expr::Column { id: key, .. } if key == id));
    let is_in = |ordinal: usize| id_of(ordinal).is_some_and(is_key);
    // Rows with a NULL may repeat in a unique index, and match nothing.
    !table.primary_key.is_empty() && table.primary_key.iter().copied().all(is_in)
        || table.indexes.iter().any(|index| {
            index.is_always_unique()
                && index.predicate.is_none()
                && index.columns.iter().all(|it| is_in(it.ordinal))
        })
}
