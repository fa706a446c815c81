//! Where runtime filters pay: a hash join that finds a partner for a part of its left rows only tells the scans below that side the
//! keys it has. What is between (joins, groups) then has less to do, and a scan in the order of the key reads no more than
//! from the first key to the last.

use crate::is_runtime_filter_key;
use crate::nodes::{each_expr, inputs, locks_rows, node_count};
use crate::virtual_table::VirtualTable;
use crate::{JoinKind, Op, PlanNode, RuntimeFilter};
use orrery_expr::Expr;
use orrery_expr::functions::Operator;

/// Scans of no more rows are not worth it.
const ROW_COUNT_MIN: f64 = 1000.0;
/// If more than this share of the left rows finds a partner, little would be left out.
const SHARE_MAX: f64 = 0.75;

/// Those of a tree whose root has this number.
pub(super) fn find(node: &PlanNode, number: usize, for_many: bool, found: &mut Vec<RuntimeFilter>) {
    if let Op::EquiJoin { left, left_keys, right_keys, kind, sorted: false, .. } = &node.op
        && matches!(kind, JoinKind::Inner | JoinKind::Semi)
        && (for_many || node.row_estimate < SHARE_MAX * left.row_estimate)
    {
        for (key, (expr, other)) in left_keys.iter().zip(right_keys).enumerate() {
            if let Some(id) = column_of(expr)
                && is_runtime_filter_key(expr.ty())
                && other.ty() == expr.ty()
                && let Some((scan, column, rows)) = scan_of(left, number + 1, id)
                && (for_many || rows > ROW_COUNT_MIN)
            {
                found.push(RuntimeFilter { join: number, key, scan, column });
            }
        }
    }
    let mut next = number + 1;
    for input in inputs(node) {
        find(input, next, for_many, found);
        next += node_count(input);
    }
}

/// The column whose values these are.
fn column_of(expr: &Expr) -> Option<usize> {
    match expr {
        Expr::Column { id, .. } => Some(*id),
        Expr::Call { function, args, .. } if function.operator == Some(Operator::Retype) => {
            column_of(&args[0])
        }
        _ => None,
    }
}

/// The scan that a column comes from as it is, its place there, and how many rows the scan has; if a row that is left out there would
/// change no other row here.
fn scan_of(node: &PlanNode, number: usize, column: usize) -> Option<(usize, usize, f64)> {
    let below = number + 1;
    match &node.op {
        Op::TableScan { table, columns, .. } => {
            let is_plain = table.columns.get(*columns.get(column)?).is_some();
            is_plain.then_some((number, column, node.row_estimate))
        }
        Op::SystemViewScan { source: VirtualTable::Catalog(_), .. } => {
            Some((number, column, node.row_estimate))
        }
        Op::Filter { input, predicate } if !predicate.is_volatile() => scan_of(input, below, column),
        Op::Sort { input, limit: None, .. } | Op::Distinct { input } => scan_of(input, below, column),
        Op::Project { input, exprs } => through(input, below, exprs, column),
        // A group has all of its rows, or none.
        Op::Aggregate { input, groups, .. } => through(input, below, groups, column),
        Op::EquiJoin { left, right, kind, .. } | Op::NestedLoopJoin { left, right, kind, .. } => {
            let width = left.fields.len();
            match kind {
                JoinKind::Full => None,
                _ if column < width => scan_of(left, below, column),
                JoinKind::Inner => scan_of(right, below + node_count(left), column - width),
                _ => None,
            }
        }
        Op::Apply { left, right, .. } if column < left.fields.len() && !locks_rows(right) => {
            let mut is_volatile = false;
            each_expr(node, &mut |expr| is_volatile |= expr.is_volatile());
            if is_volatile { None } else { scan_of(left, below, column) }
        }
        Op::IndexJoin { outer, .. } if column < outer.fields.len() => scan_of(outer, below, column),
        _ => None,
    }
}

fn through(input: &PlanNode, number: usize, exprs: &[Expr], column: usize) -> Option<(usize, usize, f64)> {
    match exprs.get(column) {
        Some(Expr::Column { id, .. }) if !exprs.iter().any(Expr::is_volatile) => scan_of(input, number, *id),
        _ => None,
    }
}
