//! Aggregates over a table in parts: each part of the key space is a sub-task with groups of its own, which the driver may run on
//! another thread, and the groups' states are put together in the order of the parts.
//!
//! The parts are cut by the data, never by the number of threads, so the answer and its order are the same everywhere (EXE1).

use super::aggregate;
use super::query::{BoxOperator, Operator, Place, Shared, build_for};
use super::small_batches::Pace;
use super::{Batch, ExecContext};
use orrery_base::kv::KeyRange;
use orrery_base::task::SubTaskBody;
use orrery_base::{BoxFuture, Cx, Error, Result};
use orrery_expr::{AggregateCall, Expr};
use orrery_plan::nodes::scan_below;
use orrery_plan::{Op, PlanNode};
use orrery_types::encode;
use std::sync::Arc;

/// Bytes of a table that make a part, and how many parts there are at most.
const PART_BYTES: u64 = 2 << 20;
const PART_COUNT_MAX: u64 = 32;

/// See the module.
pub struct Parallel {
    node: Arc<PlanNode>,
    input: Arc<PlanNode>,
    groups: Vec<Expr>,
    aggregates: Vec<AggregateCall>,
    place: Place,
    /// What puts the parts together, once they have run.
    whole: Option<BoxOperator>,
}

impl Parallel {
    /// Aggregates of [`orrery_expr::Stage::Whole`] that can be computed in two steps, over a node that [`runs_in_parts`].
    pub fn new(
        node: &PlanNode,
        input: &PlanNode,
        groups: Vec<Expr>,
        aggregates: Vec<AggregateCall>,
        place: Place,
    ) -> Self {
        Parallel {
            node: Arc::new(node.clone()),
            input: Arc::new(input.clone()),
            groups,
            aggregates,
            place,
            whole: None,
        }
    }

    /// The parts of the table, each with what its operators share.
    fn parts(&self) -> Result<Vec<Arc<Shared>>> {
        let shared = &self.place.shared;
        let (Some((node, number)), ExecContext { txn, .. }) =
            (scan_below(&self.input, self.place.number + 1), &shared.context)
        else {
            return Err(Error::internal("an aggregate in parts over more than a table"));
        };
        let Op::TableScan { table, bounds, filter, .. } = &node.op else {
            return Err(Error::internal("a scan of something else"));
        };
        let mut ranges = super::key_ranges::key_ranges_under(
            bounds,
            &encode::primary_key_columns(table),
            filter.as_ref(),
            &shared.eval(),
        )?;
        let count = (txn.estimated_byte_count(table.tree) / PART_BYTES).clamp(1, PART_COUNT_MAX);
        if let [range] = ranges.as_slice() {
            ranges = txn.split(table.tree, range, count as usize);
        }
        // Several ranges are a list of keys, which is one part.
        let is_split = ranges.len() as u64 <= count;
        let parts: Vec<Vec<KeyRange>> =
            if is_split { ranges.into_iter().map(|range| vec![range]).collect() } else { vec![ranges] };
        Ok(parts.into_iter().map(|ranges| shared.with_part(number, ranges)).collect())
    }

    /// The aggregates in two steps: in each part, and over what the parts give.
    fn steps(&self) -> (Vec<AggregateCall>, Vec<AggregateCall>) {
        let state = |at: usize| self.groups.len() + at;
        self.aggregates.iter().enumerate().map(|(at, call)| call.in_two(state(at))).unzip()
    }

    fn tasks(&self) -> Result<Vec<SubTaskBody<Vec<Batch>>>> {
        let task = |shared: Arc<Shared>| -> SubTaskBody<Vec<Batch>> {
            let (input, groups, calls) = (self.input.clone(), self.groups.clone(), self.steps().0);
            let node = self.node.clone();
            let place = Place { shared: shared.clone(), ..self.place.clone() };
            Box::new(move |cx: Cx| {
                Box::pin(async move {
                    let exprs = groups.iter().chain(calls.iter().flat_map(|call| call.exprs()));
                    let mut pace = Pace::default();
                    exprs.for_each(|expr| pace.add(expr, &shared));
                    let input =
                        pace.apply(build_for(&input, &shared, place.number + 1, Some(&node))?, &shared);
                    let mut part = aggregate::open(input, groups, calls, false, place);
                    let mut batches = Vec::new();
                    while let Some(batch) = part.next(&cx).await? {
                        batches.push(batch);
                    }
                    Ok(batches)
                })
            })
        };
        Ok(self.parts()?.into_iter().map(task).collect())
    }

    /// What puts the parts together.
    fn over(&self, parts: Vec<Vec<Batch>>) -> BoxOperator {
        let groups = self.groups.iter().enumerate().map(|(id, group)| Expr::Column { id, ty: group.ty() });
        let given = Given(parts.into_iter().flatten().collect::<Vec<_>>().into_iter());
        aggregate::open(Box::new(given), groups.collect(), self.steps().1, false, self.place.clone())
    }
}

impl Operator for Parallel {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            if self.whole.is_none() {
                let tasks = self.tasks()?;
                let parts = cx.join(tasks).await?;
                self.whole = Some(self.over(parts));
            }
            match &mut self.whole {
                Some(whole) => whole.next(cx).await,
                None => Ok(None),
            }
        })
    }
}

/// Batches that are there.
struct Given(std::vec::IntoIter<Batch>);

impl Operator for Given {
    fn next<'a>(&'a mut self, _: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(std::future::ready(Ok(self.0.next())))
    }
}
