//! Walks over the nodes of a plan.

use super::{Op, PlanNode};
use orrery_expr::Expr;
use orrery_types::SqlType;

/// Calls `f` with each expression of a tree of operators.
pub fn each_expr(node: &PlanNode, f: &mut dyn FnMut(&Expr)) {
    own_exprs(node, f);
    inputs(node).into_iter().for_each(|input| each_expr(input, f));
}

/// Whether some expression of a tree wants few rows at once.
pub fn splits_batches(node: &PlanNode) -> bool {
    let mut found = false;
    each_expr(node, &mut |expr| {
        let is_subquery = |input: &Expr| matches!(input, Expr::Subquery { .. });
        found = found || expr.rows_at_once().is_some() || expr.may_widen(&is_subquery);
    });
    found
}

/// Calls `f` with each expression of one operator.
pub fn own_exprs(node: &PlanNode, f: &mut dyn FnMut(&Expr)) {
    match &node.op {
        Op::Values { rows } => rows.iter().flatten().for_each(&mut *f),
        Op::TableScan { bounds, filter, .. } | Op::IndexScan { bounds, filter, .. } => {
            bounds.searches.iter().for_each(|search| search.condition.each_expr(f));
            bounds.nearest.iter().for_each(|it| f(&it.distance));
            bounds.each_expr(f);
            filter.iter().for_each(&mut *f);
        }
        Op::GenerateSeries { series } => series.args().for_each(&mut *f),
        Op::Filter { predicate, .. } => f(predicate),
        Op::Project { exprs, .. } => exprs.iter().for_each(&mut *f),
        Op::NestedLoopJoin { on, .. } => on.iter().for_each(&mut *f),
        Op::Apply { on, args, .. } => {
            on.iter().for_each(&mut *f);
            args.iter().for_each(|arg| f(&arg.1));
        }
        Op::EquiJoin { left_keys, right_keys, residual, .. } => {
            left_keys.iter().chain(right_keys).chain(residual).for_each(&mut *f);
        }
        Op::IndexJoin { keys, residual, .. } => keys.iter().chain(residual).for_each(&mut *f),
        Op::Aggregate { groups, aggregates, .. } => {
            groups.iter().for_each(&mut *f);
            for call in aggregates {
                call.args.iter().chain(&call.filter).for_each(&mut *f);
            }
        }
        Op::Sort { keys, .. } => keys.iter().for_each(|key| f(&key.expr)),
        Op::Window { partition, order, calls, .. } => {
            partition.iter().for_each(&mut *f);
            order.iter().for_each(|key| f(&key.expr));
            calls.iter().flat_map(|call| call.exprs()).for_each(&mut *f);
        }
        Op::Limit { limit, offset, .. } => limit.iter().chain(offset).for_each(&mut *f),
        Op::LockRows { recheck, .. } => recheck.iter().for_each(&mut *f),
        Op::Distinct { .. }
        | Op::Fetch { .. }
        | Op::Append { .. }
        | Op::Recursive { .. }
        | Op::With { .. }
        | Op::Working { .. }
        | Op::SystemViewScan { .. } => {}
    }
}

/// The inputs of a node, in the order of their numbers.
pub fn inputs(node: &PlanNode) -> Vec<&PlanNode> {
    match &node.op {
        Op::Values { .. }
        | Op::TableScan { .. }
        | Op::IndexScan { .. }
        | Op::GenerateSeries { .. }
        | Op::SystemViewScan { .. }
        | Op::Working { .. } => Vec::new(),
        Op::Recursive { anchor, step, .. } => vec![anchor, step],
        Op::With { shared, body, .. } => vec![shared, body],
        Op::Filter { input, .. }
        | Op::Project { input, .. }
        | Op::Aggregate { input, .. }
        | Op::Sort { input, .. }
        | Op::Window { input, .. }
        | Op::Limit { input, .. }
        | Op::Fetch { input, .. }
        | Op::LockRows { input, .. }
        | Op::Distinct { input }
        | Op::IndexJoin { outer: input, .. } => vec![input],
        Op::NestedLoopJoin { left, right, .. }
        | Op::EquiJoin { left, right, .. }
        | Op::Apply { left, right, .. } => vec![left, right],
        Op::Append { inputs, .. } => inputs.iter().collect(),
    }
}

/// The same, to change them.
pub(crate) fn inputs_mut(node: &mut PlanNode) -> Vec<&mut PlanNode> {
    match &mut node.op {
        Op::Values { .. }
        | Op::TableScan { .. }
        | Op::IndexScan { .. }
        | Op::GenerateSeries { .. }
        | Op::SystemViewScan { .. }
        | Op::Working { .. } => Vec::new(),
        Op::Recursive { anchor, step, .. } => vec![anchor, step],
        Op::With { shared, body, .. } => vec![shared, body],
        Op::Filter { input, .. }
        | Op::Project { input, .. }
        | Op::Aggregate { input, .. }
        | Op::Sort { input, .. }
        | Op::Window { input, .. }
        | Op::Limit { input, .. }
        | Op::Fetch { input, .. }
        | Op::LockRows { input, .. }
        | Op::Distinct { input }
        | Op::IndexJoin { outer: input, .. } => vec![input],
        Op::NestedLoopJoin { left, right, .. }
        | Op::EquiJoin { left, right, .. }
        | Op::Apply { left, right, .. } => vec![left, right],
        Op::Append { inputs, .. } => inputs.iter_mut().collect(),
    }
}

/// How many nodes a tree has.
pub fn node_count(node: &PlanNode) -> usize {
    1 + inputs(node).into_iter().map(node_count).sum::<usize>()
}

/// Whether a tree locks rows.
pub fn locks_rows(node: &PlanNode) -> bool {
    matches!(node.op, Op::LockRows { .. }) || inputs(node).into_iter().any(locks_rows)
}

impl PlanNode {
    /// If it aggregates a table in key order, and no group spans two values of the key's first column: the bytes of that column in a key.
    pub fn grouped_key_bytes(&self) -> Option<usize> {
        let Op::Aggregate { input, groups, sorted: true, .. } = &self.op else { return None };
        let Op::TableScan { table, columns, .. } = &input.op else { return None };
        let first = *table.primary_key.first()?;
        let value_bytes = match table.columns[first].ty {
            SqlType::Int4 | SqlType::Date => 4,
            SqlType::Int8 | SqlType::Timestamp | SqlType::Timestamptz => 8,
            _ => return None,
        };
        let is_first = |it: &Expr| matches!(it, Expr::Column { id, .. } if columns[*id] == first);
        // A tag comes before the value.
        groups.iter().any(is_first).then_some(1 + value_bytes)
    }
}
