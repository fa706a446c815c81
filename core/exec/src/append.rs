//! The rows of all inputs, one input after the other.

use super::Batch;
use super::query::Shared;
use super::query::{BoxOperator, Operator};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::eval;
use orrery_plan::{Op, PlanNode};
use std::collections::VecDeque;

/// See the module.
pub struct Append {
    inputs: VecDeque<BoxOperator>,
}

impl Append {
    /// Of these.
    pub fn new(inputs: Vec<BoxOperator>) -> Self {
        Append { inputs: inputs.into() }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        while let Some(input) = self.inputs.front_mut() {
            if let Some(batch) = input.next(cx).await? {
                return Ok(Some(batch));
            }
            // What an ended input holds is given back at once.
            self.inputs.pop_front();
        }
        Ok(None)
    }
}

impl Operator for Append {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}

/// Tells by its position whether an input of the node is a partition that cannot have rows in this run.
pub fn pruned_inputs<'a>(node: &'a PlanNode, shared: &Shared) -> impl Fn(usize) -> bool + use<'a> {
    let pruning = if let Op::Append { pruning, .. } = &node.op { pruning.as_ref() } else { None };
    // After an error nothing is pruned, and the inputs' own filters raise it.
    let chosen = pruning.and_then(|it| Some((eval::constant(&it.partition, &shared.eval()).ok()?, &it.ids)));
    move |place| chosen.as_ref().is_some_and(|(id, ids)| ids[place].as_ref().is_some_and(|own| own != id))
}
