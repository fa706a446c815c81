//! Which nodes of a plan print as one.

use orrery_expr::Expr;
use orrery_plan::nodes::{inputs, node_count};
use orrery_plan::{Op, PlanNode};

/// A node as it prints: filters and projections above it taken in.
pub(super) struct Shown<'p> {
    pub(super) node: &'p PlanNode,
    pub(super) number: usize,
    /// The outermost of the nodes taken in: its estimates count.
    pub(super) outer: &'p PlanNode,
    pub(super) outer_number: usize,
    /// The number of `outer`, even if a filter below it counts the rows. Its time includes all that is taken in.
    pub(super) top_number: usize,
    /// A filter taken in.
    pub(super) filter: Option<&'p Expr>,
}

/// Goes down through projections and one filter to what prints.
pub(super) fn take_in(outer: &PlanNode, outer_number: usize) -> Shown<'_> {
    let mut shown = Shown {
        node: outer,
        number: outer_number,
        outer,
        outer_number,
        top_number: outer_number,
        filter: None,
    };
    loop {
        match &shown.node.op {
            Op::Project { input, .. } => {
                shown.node = input;
                shown.number += 1;
            }
            Op::Filter { input, predicate } if shown.filter.is_none() && holds_filter(input) => {
                // From here on the filter's estimates count, whatever projects its rows.
                shown.filter = Some(predicate);
                shown.outer_number = shown.number;
                shown.node = input;
                shown.number += 1;
                return shown;
            }
            _ => return shown,
        }
    }
}

/// Whether a filter above the node may print as a line of it.
fn holds_filter(node: &PlanNode) -> bool {
    matches!(
        node.op,
        Op::Aggregate { .. }
            | Op::EquiJoin { .. }
            | Op::NestedLoopJoin { .. }
            | Op::IndexJoin { .. }
            | Op::Apply { .. }
            | Op::GenerateSeries { .. }
            | Op::SystemViewScan { .. }
            | Op::Values { .. }
            | Op::Working { .. }
    )
}

/// A node's inputs with their numbers.
pub(super) fn numbered_inputs(node: &PlanNode, number: usize) -> Vec<(&PlanNode, usize)> {
    let mut next = number + 1;
    let number_of = |input: &PlanNode| {
        let number = next;
        next += node_count(input);
        number
    };
    let all = inputs(node);
    let numbers: Vec<usize> = all.iter().copied().map(number_of).collect();
    all.into_iter().zip(numbers).collect()
}
