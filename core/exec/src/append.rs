//! The rows of all inputs, one input after the other.

use super::Batch;
use super::parallel::Split;
use super::query::Shared;
use super::query::{BoxOperator, Cutoff, Operator};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::eval;
use orrery_plan::{Op, PlanNode};
use std::collections::VecDeque;

/// See the module.
pub struct Append {
    inputs: VecDeque<BoxOperator>,
    cutoff: Option<Cutoff>,
}

impl Append {
    /// Of these.
    pub fn new(inputs: Vec<BoxOperator>) -> Self {
        Append { inputs: inputs.into(), cutoff: None }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        while let Some(input) = self.inputs.front_mut() {
            if let Some(batch) = input.next(cx).await? {
                return Ok(Some(batch));
            }
            // What an ended input holds is given back at once.
            self.inputs.pop_front();
            self.cutoff.take().inspect(|it| self.narrow(it));
        }
        Ok(None)
    }
}

impl Operator for Append {
    fn narrow(&mut self, cutoff: &Cutoff) {
        self.inputs.front_mut().into_iter().for_each(|it| it.narrow(cutoff));
        self.cutoff = Some(cutoff.clone());
    }

    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        Box::pin(async move {
            let mut all = Vec::new();
            // The inputs are scans, whose morsels share nothing with them.
            while let Some(mut input) = self.inputs.pop_front() {
                cx.charge(1024).await?;
                all.extend(input.split(cx).await?.unwrap_or_else(|| vec![input]));
            }
            Ok(Some(all))
        })
    }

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
