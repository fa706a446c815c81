//! Where runtime filters pay: a hash join that finds a partner for a part of its left rows only tells the scans below that side the
//! keys it has. What is between (joins, groups) then has less to do, and a scan in the order of the key reads no more than
//! from the first key to the last. An outer, semi or anti join with a small left side does the reverse, and so builds a small table.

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

/// A left side is read first if the right one has so many times its rows.
const REVERSED_FACTOR: f64 = 4.0;
/// Costs count on a filter only over so many rows.
const COSTED_ROW_COUNT_MIN: f64 = 50_000.0;
/// What a scan's test of a key costs, beside a join's work on a row.
const TEST_SHARE: f64 = 0.1;

/// The sides of an inner join can change places instead.
fn is_reversed(kind: JoinKind, left_rows: f64, right_rows: f64) -> bool {
    matches!(kind, JoinKind::Left | JoinKind::Semi | JoinKind::Anti)
        && left_rows * REVERSED_FACTOR <= right_rows
}

/// For costs: the rows of a hash join's sides that are left after its runtime filters, if `matches` pairs have equal keys.
pub(super) fn filtered_rows(
    kind: JoinKind,
    keys: &[(Expr, Expr)],
    [left, right]: [f64; 2],
    matches: f64,
) -> [f64; 2] {
    let is_key = |it: &Expr| column_of(it).is_some() && is_runtime_filter_key(it.ty());
    let filtered = |rows: f64| match rows >= COSTED_ROW_COUNT_MIN {
        // Each key has a filter of its own, so combinations pass that have no partner.
        true if keys.len() > 1 => rows.min((matches * rows).sqrt() + TEST_SHARE * rows),
        true => rows.min(matches + TEST_SHARE * rows),
        false => rows,
    };
    match kind {
        _ if !keys.iter().any(|it| is_key(&it.0) && is_key(&it.1)) => [left, right],
        _ if is_reversed(kind, left, right) => [left, filtered(right)],
        JoinKind::Inner | JoinKind::Semi => [filtered(left), right],
        _ => [left, right],
    }
}

/// Those of a tree whose root has this number.
pub(super) fn find(node: &PlanNode, number: usize, for_many: bool, found: &mut Vec<RuntimeFilter>) {
    if let Op::EquiJoin { left, right, left_keys, right_keys, kind, sorted: false, .. } = &node.op {
        let right_rows = right.row_estimate * if for_many { REVERSED_FACTOR } else { 1.0 };
        let is_reversed = is_reversed(*kind, left.row_estimate, right_rows) && is_free_of_effects(left);
        let thins = matches!(kind, JoinKind::Inner | JoinKind::Semi)
            && (for_many || node.row_estimate < SHARE_MAX * left.row_estimate);
        let (side, keys, first) = match is_reversed {
            true => (right, right_keys, number + 1 + node_count(left)),
            false => (left, left_keys, number + 1),
        };
        for (key, expr) in keys.iter().enumerate().filter(|_| is_reversed || thins) {
            if let Some(id) = column_of(expr)
                && is_runtime_filter_key(expr.ty())
                && left_keys[key].ty() == right_keys[key].ty()
            {
                let scans =
                    scans_of(side, first, id).into_iter().filter(|it| for_many || it.2 > ROW_COUNT_MIN);
                found.extend(scans.map(|(scan, column, _)| RuntimeFilter {
                    join: number,
                    is_reversed,
                    key,
                    scan,
                    column,
                }));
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

fn is_free_of_effects(node: &PlanNode) -> bool {
    let mut is_free = !locks_rows(node);
    each_expr(node, &mut |expr| is_free &= !expr.is_volatile() && expr.effect_count() == 0);
    is_free
}

/// The scans that a column comes from as it is, its place there, and how many rows each has; if a row that is left out there would
/// change no other row here.
fn scans_of(node: &PlanNode, number: usize, column: usize) -> Vec<(usize, usize, f64)> {
    let below = number + 1;
    match &node.op {
        Op::TableScan { table, columns, .. }
            if columns.get(column).is_some_and(|it| *it < table.columns.len()) =>
        {
            vec![(number, column, node.row_estimate)]
        }
        Op::SystemViewScan { source: VirtualTable::Catalog(_), .. } => {
            vec![(number, column, node.row_estimate)]
        }
        Op::Filter { input, predicate } if !predicate.is_volatile() => scans_of(input, below, column),
        Op::Sort { input, limit: None, .. } | Op::Distinct { input } | Op::Fetch { input, .. } => {
            scans_of(input, below, column)
        }
        // A group has all of its rows, or none.
        Op::Project { input, exprs } | Op::Aggregate { input, groups: exprs, .. } => {
            match exprs.get(column) {
                Some(Expr::Column { id, .. }) if !exprs.iter().any(Expr::is_volatile) => {
                    scans_of(input, below, *id)
                }
                _ => Vec::new(),
            }
        }
        Op::EquiJoin { left, right, kind, .. } | Op::NestedLoopJoin { left, right, kind, .. } => {
            let width = left.fields.len();
            match kind {
                JoinKind::Full => Vec::new(),
                _ if column < width => scans_of(left, below, column),
                JoinKind::Inner => scans_of(right, below + node_count(left), column - width),
                _ => Vec::new(),
            }
        }
        Op::Apply { left, .. } if column < left.fields.len() && is_free_of_effects(node) => {
            scans_of(left, below, column)
        }
        Op::IndexJoin { outer, .. } if column < outer.fields.len() => scans_of(outer, below, column),
        Op::Append { inputs, .. } => {
            let numbers =
                inputs.iter().scan(below, |next, it| Some(std::mem::replace(next, *next + node_count(it))));
            inputs.iter().zip(numbers).flat_map(|(input, number)| scans_of(input, number, column)).collect()
        }
        _ => Vec::new(),
    }
}
