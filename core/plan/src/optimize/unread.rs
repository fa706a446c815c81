//! Which outer columns of a dependent join nobody reads after it. They are the arguments of a function in FROM, mostly: a whole document,
//! of which the function gives a thousand members, would be there a thousand times.

use crate::{JoinKind, Op, PlanNode};
use orrery_expr::Expr;

/// Records them in all dependent joins of a tree whose columns are all read.
pub(super) fn mark(root: &mut PlanNode) {
    let all = vec![true; root.fields.len()];
    walk(root, all);
}

/// The columns that expressions read, beside those that are read anyway.
fn reading<'e>(mut read: Vec<bool>, exprs: impl IntoIterator<Item = &'e Expr>) -> Vec<bool> {
    for expr in exprs {
        expr.each_column(&mut |id| {
            if let Some(column) = read.get_mut(id) {
                *column = true;
            }
        });
    }
    read
}

fn walk(node: &mut PlanNode, read: Vec<bool>) {
    let none = |input: &PlanNode| vec![false; input.fields.len()];
    match &mut node.op {
        Op::Filter { input, predicate } => walk(input, reading(read, [&*predicate])),
        Op::Project { input, exprs } => {
            let read = reading(none(input), &*exprs);
            walk(input, read);
        }
        Op::Sort { input, keys, .. } => walk(input, reading(read, keys.iter().map(|key| &key.expr))),
        Op::Limit { input, .. } | Op::Fetch { input, .. } => walk(input, read),
        Op::Aggregate { input, groups, aggregates, .. } => {
            let calls = aggregates.iter().flat_map(|call| call.exprs());
            let read = reading(none(input), groups.iter().chain(calls));
            walk(input, read);
        }
        Op::Window { input, partition, order, calls, .. } => {
            let mut read = read;
            read.truncate(input.fields.len());
            let keys = partition.iter().chain(order.iter().map(|key| &key.expr));
            let read = reading(read, keys.chain(calls.iter().flat_map(|call| call.exprs())));
            walk(input, read);
        }
        Op::Apply { left, right, kind, on, args, unread } => {
            let mut read = reading(both(read, *kind, (left, right)), &*on);
            let right_read = read.split_off(left.fields.len());
            *unread = (0..read.len()).filter(|&column| !read[column]).collect();
            walk(left, reading(read, args.iter().map(|arg| &arg.1)));
            walk(right, right_read);
        }
        Op::NestedLoopJoin { left, right, kind, on } => {
            let read = both(read, *kind, (left, right));
            let mut read = reading(read, &*on);
            let right_read = read.split_off(left.fields.len());
            walk(left, read);
            walk(right, right_read);
        }
        Op::EquiJoin { left, right, left_keys, right_keys, kind, residual, .. } => {
            let read = both(read, *kind, (left, right));
            let mut read = reading(read, &*residual);
            let right_read = read.split_off(left.fields.len());
            walk(left, reading(read, &*left_keys));
            walk(right, reading(right_read, &*right_keys));
        }
        // What else there is reads all of its input.
        Op::With { shared, body, .. } => [shared, body].into_iter().for_each(|input| mark(input)),
        Op::Recursive { anchor, step, .. } => [anchor, step].into_iter().for_each(|input| mark(input)),
        Op::LockRows { input, .. } | Op::Distinct { input } | Op::IndexJoin { outer: input, .. } => {
            mark(input)
        }
        Op::Append { inputs, .. } => inputs.iter_mut().for_each(mark),
        Op::Values { .. }
        | Op::TableScan { .. }
        | Op::IndexScan { .. }
        | Op::GenerateSeries { .. }
        | Op::SystemViewScan { .. }
        | Op::Working { .. } => {}
    }
}

/// What is read of both sides of a join that may give the left one only.
fn both(mut read: Vec<bool>, kind: JoinKind, (left, right): (&PlanNode, &PlanNode)) -> Vec<bool> {
    debug_assert!(!kind.has_right() || read.len() == left.fields.len() + right.fields.len());
    read.resize(left.fields.len() + right.fields.len(), false);
    read
}
