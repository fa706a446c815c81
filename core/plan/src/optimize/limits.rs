//! LIMIT goes down to where the rows that count can be told: through a LEFT JOIN to the side all rows of which stay, and into each
//! input of UNION ALL. There it may stop an index scan early, or spare a join most of its rows. The LIMIT above stays.
//!
//! Where several rows are equal in the order, SQL leaves open which of them are given.

use super::parameters::Parameters;
use crate::JoinKind;
use crate::logical::{ColumnId, Logical, LogicalKey};
use orrery_expr::{Expr, WindowFunction};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// More rows than this are not worth a sort of their own.
const ROW_COUNT_MAX: i64 = 10_000;

/// Takes all limits of a tree down.
pub(super) fn push_down(node: &mut Logical, parameters: &Parameters) {
    if let Logical::Limit { input, limit, offset } = node
        && let Some(row_count) = parameters.row_count(limit.as_ref(), offset.as_ref())
        && row_count <= ROW_COUNT_MAX
    {
        match &mut **input {
            Logical::Sort { input, keys } => {
                let keys = keys.clone();
                narrow(input, &keys, row_count);
            }
            other => narrow(other, &[], row_count),
        }
    }
    node.inputs_mut().into_iter().for_each(|input| push_down(input, parameters));
}

/// Moves the correlated subqueries of a select list above ORDER BY and LIMIT, so that they run only for the rows that are returned.
pub(super) fn postpone_subqueries(node: &mut Logical) {
    node.inputs_mut().into_iter().for_each(postpone_subqueries);
    let Logical::Limit { input, limit: Some(_), .. } = node else { return };
    let (below, keys) = match &mut **input {
        Logical::Sort { input, keys } => (&mut **input, &keys[..]),
        other => (other, &[][..]),
    };
    let Logical::Extend { exprs, .. } = below else { return };
    let can_wait = |(id, expr): &mut (ColumnId, Expr)| {
        expr.has_correlated() && !has_effect(expr) && keys.iter().all(|key| key.column != *id)
    };
    let exprs: Vec<_> = exprs.extract_if(.., can_wait).collect();
    if !exprs.is_empty() {
        let input = Box::new(std::mem::replace(node, Logical::one_row()));
        *node = Logical::Extend { input, exprs };
    }
}

/// Only the first rows of a node are wanted, in this order.
fn narrow(node: &mut Logical, keys: &[LogicalKey], row_count: i64) {
    match node {
        Logical::Extend { input, exprs } => {
            let is_order = |id: ColumnId| keys.iter().any(|key| key.column == id);
            if !exprs.iter().any(|(id, expr)| is_order(*id) || has_effect(expr)) {
                narrow(input, keys, row_count);
            }
        }
        Logical::Join { left, kind: JoinKind::Left, on, .. }
        | Logical::Apply { left, kind: JoinKind::Left, on, .. } => {
            let columns = left.columns();
            let is_told = keys.iter().all(|key| columns.contains(&key.column));
            if is_told && !on.iter().any(has_effect) && !locks_rows(left) {
                limit(left, keys.to_vec(), row_count);
            }
        }
        // A rank depends on earlier rows only.
        Logical::Window { input, partition, order, calls } if partition.is_empty() && order == keys => {
            let is_rank = |function| {
                matches!(
                    function,
                    WindowFunction::RowNumber | WindowFunction::Rank | WindowFunction::DenseRank
                )
            };
            if calls.iter().all(|it| is_rank(it.1.function))
                && !locks_rows(input)
                && !input.any_expr(&mut |it| has_effect(it))
            {
                limit(input, keys.to_vec(), row_count);
            }
        }
        // Without an order the inputs are asked one after the other, and no further than needed.
        Logical::Append { inputs, columns, .. } if !keys.is_empty() => {
            for (input, own) in inputs.iter_mut().filter(|it| !locks_rows(&it.0)) {
                let renamed = keys.iter().map(|key| {
                    let place = columns.iter().position(|id| *id == key.column)?;
                    Some(LogicalKey { column: own[place], ..*key })
                });
                if let Some(keys) = renamed.collect() {
                    limit(input, keys, row_count);
                }
            }
        }
        _ => {}
    }
}

/// Leaves of a node its first rows.
pub(super) fn limit(node: &mut Logical, keys: Vec<LogicalKey>, row_count: i64) {
    // What is one row, or has such a limit already, stays as it is.
    if matches!(node, Logical::Values { .. } | Logical::Limit { .. }) {
        return;
    }
    let mut inner = std::mem::replace(node, Logical::one_row());
    if !keys.is_empty() {
        inner = Logical::Sort { input: Box::new(inner), keys };
    }
    let limit = Some(Expr::Literal { value: Datum::Int8(row_count), ty: SqlType::Int8 });
    *node = Logical::Limit { input: Box::new(inner), limit, offset: None };
}

/// Whether it matters for how many rows it is computed.
fn has_effect(expr: &Expr) -> bool {
    expr.is_volatile() || expr.sequence_call_count() > 0
}

/// Whether rows are locked below: all that are asked for must be.
fn locks_rows(node: &Logical) -> bool {
    matches!(node, Logical::LockRows { .. }) || node.inputs().into_iter().any(locks_rows)
}
