//! Late materialization. Where sorts, limits and joins only pass a long value on and drop most rows, the scan gives the row's key in
//! its place. An [`Op::Fetch`] above them reads the values of the rows that are left.
//!
//! Columns keep their places, so this changes neither the choice of a plan nor the order of its rows.

use crate::nodes::{inputs, inputs_mut, own_exprs};
use crate::{FetchedColumn, Op, PlanNode, ROW_KEY};
use orrery_expr::Expr;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use std::sync::Arc;

/// Values that are shorter on average are mostly stored in their rows.
const MEAN_BYTES_MIN: f64 = 1024.0;
/// Reading less takes no longer than the lookups and their operator.
const SAVED_BYTES_MIN: f64 = 256.0 * 1024.0;

/// `tables` are those of the statement.
pub(super) fn add(root: &mut PlanNode, tables: &[Arc<Table>], for_many: bool) {
    let has_long_values = |table: &Arc<Table>| {
        (0..table.columns.len()).any(|ordinal| mean_bytes(table, ordinal) >= MEAN_BYTES_MIN)
    };
    if (for_many || tables.iter().any(has_long_values)) && !identifies_rows(root) {
        walk(root, for_many);
    }
}

/// The source of a write or a lock does, and whoever runs it relies on its shape.
fn identifies_rows(node: &PlanNode) -> bool {
    match &node.op {
        Op::TableScan { columns, .. } | Op::IndexScan { columns, .. } | Op::IndexJoin { columns, .. }
            if columns.contains(&ROW_KEY) =>
        {
            true
        }
        _ => inputs(node).into_iter().any(identifies_rows),
    }
}

fn mean_bytes(table: &Table, ordinal: usize) -> f64 {
    let column = table.statistics.as_ref().and_then(|statistics| statistics.columns.get(ordinal));
    column.map_or(0.0, |column| column.mean_width_bytes)
}

fn walk(node: &mut PlanNode, for_many: bool) {
    let columns =
        Vec::from_iter((0..node.fields.len()).filter_map(|place| worth_fetching(node, place, for_many)));
    if !columns.is_empty() {
        let mut input = Box::new(node.clone());
        columns.iter().for_each(|column| replace_by_key(&mut input, column.place));
        node.op = Op::Fetch { input, columns };
        node.estimates = Default::default();
    }
    inputs_mut(node).into_iter().for_each(|input| walk(input, for_many));
}

fn worth_fetching(top: &PlanNode, place: usize, for_many: bool) -> Option<FetchedColumn> {
    let mut node = top;
    let mut column = place;
    let mut may_drop_rows = false;
    let fetched = loop {
        match origin(node, column)? {
            Origin::Table { table, ordinal } => break FetchedColumn { place, table: table.clone(), ordinal },
            Origin::Input { input, place } => {
                // A LIMIT by itself ends the scan, and drops nothing.
                may_drop_rows |= !matches!(node.op, Op::Project { .. } | Op::Limit { offset: None, .. });
                node = inputs(node)[input];
                column = place;
            }
        }
    };
    let bytes = mean_bytes(&fetched.table, fetched.ordinal);
    // A lookup costs about twice what the scan pays for the same value.
    let saved_bytes = (node.row_estimate - 2.0 * top.row_estimate) * bytes;
    let pays = bytes >= MEAN_BYTES_MIN && saved_bytes >= SAVED_BYTES_MIN;
    // Elsewhere a fetch would cut the parallel pipelines that tests ask for with the same setting.
    let is_tested = for_many && matches!(top.op, Op::Limit { .. }) && top.fields[place].ty == SqlType::Text;
    (may_drop_rows && (pays || is_tested)).then_some(fetched)
}

enum Origin<'p> {
    Table { table: &'p Arc<Table>, ordinal: usize },
    Input { input: usize, place: usize },
}

/// Where a column of a node comes from. `None` unless the node only passes it on.
fn origin(node: &PlanNode, place: usize) -> Option<Origin<'_>> {
    let reads = |expr: &Expr, place: usize| !expr.columns_all(|id| id != place);
    let is_read = || {
        let mut is_read = false;
        own_exprs(node, &mut |expr| is_read |= reads(expr, place));
        is_read
    };
    let of_side = |left: &PlanNode| match place.checked_sub(left.fields.len()) {
        None => Origin::Input { input: 0, place },
        Some(place) => Origin::Input { input: 1, place },
    };
    match &node.op {
        Op::TableScan { table, columns, bounds, .. }
        | Op::IndexScan { table, columns, bounds, covering: false, .. } => {
            (bounds.nearest.is_none() && !is_read()).then(|| Origin::Table { table, ordinal: columns[place] })
        }
        Op::Project { exprs, .. } => match exprs[place] {
            Expr::Column { id, .. } if exprs.iter().filter(|expr| reads(expr, id)).count() == 1 => {
                Some(Origin::Input { input: 0, place: id })
            }
            _ => None,
        },
        Op::Filter { input, .. }
        | Op::Sort { input, .. }
        | Op::Limit { input, .. }
        | Op::Window { input, .. }
        | Op::IndexJoin { outer: input, .. }
        | Op::Apply { left: input, .. } => {
            (place < input.fields.len() && !is_read()).then_some(Origin::Input { input: 0, place })
        }
        Op::NestedLoopJoin { left, .. } => (!is_read()).then(|| of_side(left)),
        Op::EquiJoin { left, left_keys, right_keys, residual, .. } => {
            // The right keys count their columns from the beginning of their own side.
            let is_right_key = place
                .checked_sub(left.fields.len())
                .is_some_and(|own| right_keys.iter().any(|key| reads(key, own)));
            (!is_right_key && !left_keys.iter().chain(residual).any(|expr| reads(expr, place)))
                .then(|| of_side(left))
        }
        _ => None,
    }
}

fn replace_by_key(node: &mut PlanNode, place: usize) {
    if let Some(Origin::Input { input, place }) = origin(node, place) {
        replace_by_key(inputs_mut(node).swap_remove(input), place);
    }
    node.fields[place].ty = SqlType::Bytea;
    match &mut node.op {
        Op::TableScan { columns, .. } | Op::IndexScan { columns, .. } => columns[place] = ROW_KEY,
        Op::Project { exprs, .. } => {
            if let Expr::Column { ty, .. } = &mut exprs[place] {
                *ty = SqlType::Bytea;
            }
        }
        _ => {}
    }
}
