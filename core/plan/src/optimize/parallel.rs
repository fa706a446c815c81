//! Marks the operators of a finished plan that run on several threads ([`Parallelism`]). It changes neither the plan's shape nor its cost.

use crate::nodes::{inputs, inputs_mut, own_exprs};
use crate::{JoinKind, Op, Parallelism, PlanNode};
use orrery_expr::{AggregateCall, Expr};

/// From this cost on, an operator's input is worth several tasks.
const COST_MIN: f64 = 600.0;
/// Each part of an aggregate finds most groups anew, so a group must have this many rows.
const ROWS_PER_GROUP_MIN: f64 = 8.0;
/// From so many groups on, their table is worth dividing.
const DIVIDED_GROUP_COUNT_MIN: f64 = 50_000.0;
/// From so many rows on, dividing them among tasks pays.
const SORTED_ROW_COUNT_MIN: f64 = 32_000.0;
/// Gathered rows wait in memory. That pays if each has cost this much: a few times what scanning it does.
const GATHERED_ROW_COST_MIN: f64 = 0.03;

/// What an operator does with the rows of an input.
#[derive(Clone, Copy, PartialEq)]
enum Consumer {
    /// It takes the first few.
    Limits,
    Streams,
    /// It keeps all in memory.
    Holds,
    /// It takes the morsels themselves.
    Splits,
}

pub(super) fn mark(root: &mut PlanNode, for_many: bool) {
    Marker { for_many }.walk(root, Consumer::Streams);
}

struct Marker {
    for_many: bool,
}

impl Marker {
    fn walk(&self, node: &mut PlanNode, consumer: Consumer) {
        if !self.is_large(node) && consumer != Consumer::Splits {
            return;
        }
        let pays = match consumer {
            Consumer::Limits => false,
            Consumer::Streams => {
                self.for_many || node.cost_estimate >= GATHERED_ROW_COST_MIN * node.row_estimate
            }
            Consumer::Holds | Consumer::Splits => true,
        };
        if pays && is_pipeline(node) {
            self.pipe(node);
            node.parallelism = Parallelism::Gathered;
            return;
        }
        if self.runs_in_parts(node, consumer) {
            node.parallelism = Parallelism::InParts;
        } else if runs_by_hash(node) {
            node.parallelism = Parallelism::ByHash;
        }
        let passed_on = if consumer == Consumer::Limits { consumer } else { Consumer::Streams };
        let (first, others) = match &node.op {
            _ if node.parallelism != Parallelism::Serial => (Consumer::Splits, None),
            Op::Limit { .. } | Op::LockRows { .. } => (Consumer::Limits, None),
            Op::Aggregate { sorted: false, .. } | Op::Sort { presorted: 0, .. } => (Consumer::Streams, None),
            Op::EquiJoin { sorted: false, .. } | Op::NestedLoopJoin { .. } => {
                (passed_on, Some(Consumer::Holds))
            }
            // Their second input runs many times, and briefly.
            Op::Apply { .. } | Op::Recursive { .. } | Op::With { .. } => (passed_on, None),
            _ => (passed_on, Some(passed_on)),
        };
        let consumers = std::iter::successors(Some(first), |_| others);
        inputs_mut(node).into_iter().zip(consumers).for_each(|(input, consumer)| self.walk(input, consumer));
    }

    fn pipe(&self, node: &mut PlanNode) {
        node.parallelism = Parallelism::Piped;
        if let Op::EquiJoin { left, right, .. } = &mut node.op {
            if is_smaller(left, right) {
                self.walk(left, Consumer::Holds)
            } else {
                self.pipe(left)
            }
            return self.walk(right, Consumer::Holds);
        }
        inputs_mut(node).into_iter().for_each(|input| self.pipe(input));
    }

    fn is_large(&self, node: &PlanNode) -> bool {
        self.for_many || node.cost_estimate >= COST_MIN
    }

    fn runs_in_parts(&self, node: &PlanNode, consumer: Consumer) -> bool {
        let shrinks = |input: &PlanNode| {
            (self.for_many || node.row_estimate.max(1.0) * ROWS_PER_GROUP_MIN <= input.row_estimate)
                && is_pipeline(input)
        };
        is_thread_safe(node)
            && match &node.op {
                Op::Aggregate { input, aggregates, sorted: false, .. } => {
                    are_divisible(aggregates) && shrinks(input)
                }
                Op::Distinct { input } => {
                    consumer != Consumer::Limits && !input.fields.is_empty() && shrinks(input)
                }
                Op::Sort { input, limit, presorted: 0, .. } => {
                    (self.for_many || input.row_estimate >= SORTED_ROW_COUNT_MIN)
                        && (limit.is_none() || is_pipeline(input))
                }
                _ => false,
            }
    }
}

/// What tells the values of a DISTINCT aggregate apart spills by itself, which it must not do beside others.
fn runs_by_hash(node: &PlanNode) -> bool {
    let Op::Aggregate { input, groups, aggregates, sorted: false } = &node.op else { return false };
    !groups.is_empty()
        && node.row_estimate >= DIVIDED_GROUP_COUNT_MIN
        && aggregates.iter().all(|call| !call.distinct)
        && is_pipeline(input)
        && is_thread_safe(node)
}

/// Whether the states of parts can be combined, or else the parts can leave out repeated values of the one argument of all.
fn are_divisible(calls: &[AggregateCall]) -> bool {
    let has_states = |it: &AggregateCall| it.function.is_decomposable() && !it.distinct;
    let is_of_first = |it: &AggregateCall| {
        it.distinct && it.filter.is_none() && matches!(&it.args[..], [arg] if arg.same(&calls[0].args[0]))
    };
    calls.iter().all(|it| it.order_by.is_empty())
        && (calls.iter().all(has_states) || calls.iter().all(is_of_first))
}

fn is_pipeline(node: &PlanNode) -> bool {
    let streams = match &node.op {
        Op::SystemViewScan { source: crate::virtual_table::VirtualTable::File(scan), .. } => {
            !scan.table.parts().is_empty()
        }
        Op::TableScan { bounds, reverse, .. } => !reverse && bounds.nearest.is_none(),
        Op::Filter { input, .. } | Op::Project { input, .. } | Op::IndexJoin { outer: input, .. } => {
            is_pipeline(input)
        }
        Op::EquiJoin { left, right, kind, sorted: false, .. } => {
            *kind != JoinKind::Full && (is_smaller(left, right) || is_pipeline(left))
        }
        Op::Aggregate { .. } => node.grouped_key_bytes().is_some() && is_pipeline(inputs(node)[0]),
        Op::Append { inputs, .. } => inputs.iter().all(is_partition),
        _ => false,
    };
    streams && is_thread_safe(node)
}

/// A hash join reads such a left side first. If it then holds all of it, those rows are cut into morsels.
fn is_smaller(left: &PlanNode, right: &PlanNode) -> bool {
    left.row_estimate < right.row_estimate
}

/// Whether it only reads a table. Joins below an Append would all hold their hash tables at once.
fn is_partition(node: &PlanNode) -> bool {
    let reads = match &node.op {
        Op::TableScan { bounds, .. } | Op::IndexScan { bounds, .. } => bounds.nearest.is_none(),
        Op::Filter { .. } | Op::Project { .. } | Op::Append { .. } => {
            inputs(node).into_iter().all(is_partition)
        }
        _ => false,
    };
    reads && is_thread_safe(node)
}

/// Whether its expressions have no effects, and run no subquery. Those of conditions have run before the first row.
fn is_thread_safe(node: &PlanNode) -> bool {
    let runs_subqueries = matches!(node.op, Op::Project { .. } | Op::Aggregate { .. });
    let mut is_safe = true;
    own_exprs(node, &mut |expr| {
        is_safe &= !expr.is_volatile()
            && !expr.has_correlated()
            && expr.effect_count() == 0
            && !expr.any(&mut |it| it.has_effect() || runs_subqueries && matches!(it, Expr::Subquery { .. }));
    });
    is_safe
}
