//! A part of a plan that the batch executor runs again and again: the inner side of a dependent join, a correlated subquery, or the step of
//! a recursion. Building its operators for each run costs far more than reading a few rows, so the row executor tries it first.
//!
//! Such a run only reads. If it stops (ROW1), nothing has happened, and the caller builds the operators as it would have.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, OnceLock};

use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Result, probe};
use orrery_plan::PlanNode;
use orrery_types::datum::Datum;

use super::{
    RowContext, RowOutcome, RowPlan, RowScratch, RowSequences, SKIPPED_RUN_COUNT, UnreturnedValue, compile,
};
use crate::Batch;
use crate::query::{BoxOperator, Operator, Shared};

/// A round of a recursion over more rows is faster in batches.
const WORKING_ROW_COUNT_MAX: usize = 32;

/// What the runs of one node share.
#[derive(Default)]
pub(crate) struct Subplan {
    /// `None` within if the node is not for the row executor.
    compiled: OnceLock<Option<RowPlan>>,
    /// A run takes them out, since morsels on several threads may ask the same subquery.
    buffers: Mutex<Buffers>,
}

#[derive(Default)]
struct Buffers {
    scratch: RowScratch,
    params: Vec<Datum>,
}

/// The rows of a run that has ended, and the work that its task has not been charged yet.
struct Finished {
    rows: Option<Batch>,
    unpaid_bytes: usize,
}

/// A subplan is never compiled with a call of `nextval`.
struct NoSequences;

impl std::fmt::Debug for Subplan {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Subplan").finish_non_exhaustive()
    }
}

impl Subplan {
    /// Runs the node with these values of an outer row, by the numbers of their parameters. `None`: the caller must build its operators.
    pub(crate) fn run_with_params(
        &self,
        cx: &Cx,
        shared: &Shared,
        node: &PlanNode,
        values: &[(usize, Datum)],
    ) -> Option<BoxOperator> {
        self.run(cx, shared, self.compiled(shared, node, None)?, values, &[])
    }

    /// The same for the step of recursion number `working`, over the rows that came last.
    pub(crate) fn run_step(
        &self,
        cx: &Cx,
        shared: &Shared,
        node: &PlanNode,
        (working, rows): (usize, &[Batch]),
    ) -> Option<BoxOperator> {
        if rows.iter().map(|batch| batch.row_count).sum::<usize>() > WORKING_ROW_COUNT_MAX {
            return None;
        }
        self.run(cx, shared, self.compiled(shared, node, Some(working))?, &[], rows)
    }

    fn compiled(&self, shared: &Shared, node: &PlanNode, working: Option<usize>) -> Option<&RowPlan> {
        let compile = || {
            let context = &shared.context;
            // The row executor has no counters for its operators.
            if context.metrics.as_ref().is_some_and(|metrics| metrics.counts_subplans()) {
                return None;
            }
            compile::subplan(shared.correlated.as_ref()?.plan(), node, working, context.executor)
        };
        self.compiled.get_or_init(compile).as_ref()
    }

    fn run(
        &self,
        cx: &Cx,
        shared: &Shared,
        plan: &RowPlan,
        values: &[(usize, Datum)],
        working: &[Batch],
    ) -> Option<BoxOperator> {
        let (context, environment) = (&shared.context, &shared.context.environment);
        let mut buffers = std::mem::take(&mut *lock(&self.buffers));
        buffers.params.clear();
        buffers.params.extend_from_slice(&context.params);
        crate::correlated::set_params(&mut buffers.params, values);
        let row_context = RowContext {
            hooks: cx.hooks(),
            txn: &*context.txn,
            params: &buffers.params,
            transaction_start: context.transaction_start,
            statement_start: context.statement_start,
            format: &context.format,
            random: &context.random,
            sequences: &NoSequences,
            session_sequences: &environment.session_sequences(),
            deferred: None,
            is_replica: false,
            may_wait: false,
        };
        let mut rows = None;
        let outcome = plan.run_over(&row_context, working, &mut buffers.scratch, &mut |result| {
            result.batch(0).map(|batch| rows = batch).is_ok()
        });
        let scanned_rows = buffers.scratch.scanned_rows();
        *lock(&self.buffers) = buffers;
        match outcome {
            RowOutcome::Done(_) => {
                probe!(cx.hooks(), "row executor: ran a subplan");
                environment.scanned(scanned_rows);
                Some(Box::new(Finished { rows, unpaid_bytes: 256 * (1 + scanned_rows as usize) }))
            }
            // The batch executor loads a missing page for the next run too. A row of another node is missing again each time.
            RowOutcome::Missing(page) if page.is_remote_read() => {
                plan.skipped_runs.store(SKIPPED_RUN_COUNT, Relaxed);
                None
            }
            RowOutcome::Missing(_) | RowOutcome::Locked | RowOutcome::Assumed | RowOutcome::Fallback => None,
        }
    }
}

impl Operator for Finished {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            cx.charge(std::mem::take(&mut self.unpaid_bytes)).await?;
            Ok(self.rows.take())
        })
    }
}

impl RowSequences for NoSequences {
    fn take(&self, _: u32, _: Option<i64>) -> Option<i64> {
        None
    }

    fn give_back(&self, _: u32, _: i64, _: UnreturnedValue) {
        unreachable!("no value was taken")
    }
}
