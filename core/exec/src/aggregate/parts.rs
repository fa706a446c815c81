//! Parallel aggregation. Each part of the input gets groups of its own, and a last step combines them in the order of the parts.

use super::HashAggregate;
use super::folds::{Folds, accumulated_types};
use crate::parallel::{InParts, OverPart, WAVE_COUNT_MAX};
use crate::query::{BoxOperator, Place};
use orrery_expr::{AggregateCall, Expr, Stage};
use orrery_plan::PlanNode;
use orrery_plan::nodes::inputs;
use orrery_types::SqlType;

/// A part should have so many rows for each group: the last step takes a state of each, on one thread.
const ROWS_PER_STATE: f64 = 256.0;
/// How many values the argument of a DISTINCT aggregate is taken to have in a group.
const DISTINCT_VALUE_COUNT: f64 = 1000.0;

/// The operator of a node that runs [`orrery_plan::Parallelism::InParts`].
pub fn in_parts(
    input: BoxOperator,
    node: &PlanNode,
    mut groups: Vec<Expr>,
    mut calls: Vec<AggregateCall>,
    place: Place,
) -> BoxOperator {
    let column = |id: usize, ty: SqlType| Expr::Column { id, ty };
    let last_groups = Vec::from_iter(groups.iter().enumerate().map(|(id, it)| column(id, it.ty())));
    let (mut last_calls, mut group_count) = (calls.clone(), node.row_estimate.max(1.0));
    let gives_states = calls.iter().any(|it| it.stage == Stage::Partial);
    if let Some(argument) = calls.first().filter(|it| it.distinct).map(|it| it.args[0].clone()) {
        // All have this argument, and the parts only leave out its repeated values.
        last_calls.iter_mut().for_each(|it| it.args = vec![column(groups.len(), argument.ty())]);
        groups.push(argument);
        calls.clear();
        group_count *= DISTINCT_VALUE_COUNT;
    } else {
        for (call, id) in last_calls.iter_mut().zip(groups.len()..) {
            call.stage = Stage::Final(accumulated_types(call));
            (call.args, call.filter) = (vec![column(id, SqlType::Bytea)], None);
        }
    }
    let fitting = (inputs(node)[0].row_estimate / group_count / ROWS_PER_STATE) as usize;
    let part_count = fitting.clamp(2, WAVE_COUNT_MAX).next_power_of_two();
    let states = InParts::boxed(input, part_count, &place, first_step(groups, calls, place.clone()));
    let mut folds = Folds::new(last_calls, &place);
    folds.gives_states = gives_states;
    Box::new(HashAggregate::new(states, last_groups, folds, place))
}

fn first_step(groups: Vec<Expr>, calls: Vec<AggregateCall>, place: Place) -> OverPart {
    Box::new(move |input, part_count| {
        let mut folds = Folds::new(calls.clone(), &place);
        folds.gives_states = true;
        let flush_bytes = Some(place.shared.memory.budget_bytes() / (2 * part_count));
        Box::new(HashAggregate {
            may_spill: false,
            flush_bytes,
            ..HashAggregate::new(input, groups.clone(), folds, place.clone())
        })
    })
}
