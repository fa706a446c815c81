//! The row executor: runs a physical plan that touches few rows, a row at a time, on the caller's stack.
//!
//! A plan is compiled once ([`compile`]) into operators that push rows through registers. A run reuses the session's buffers, and builds an
//! Arrow array only to call a function or an aggregate, whose one implementation is that of the batch executor.
//!
//! Invariants:
//! - ROW1: a run is optimistic. At anything that would wait or raise, it undoes its writes, returns its sequence values and shows no row. The
//!   caller then waits and runs it again, or gives the statement to the batch executor, which raises all errors.
//! - ROW2: a run cannot be cancelled, so its work and memory have a budget. That also bounds what a fallback wastes.

mod aggregate;
mod cell;
mod compile;
mod expr;
mod foreign;
mod frame;
mod operator;
mod result;
mod scan;
mod subplan;
mod table;
mod triggers;
mod write;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use orrery_base::PagePtr;
use orrery_base::sharding::WantedLock;
use orrery_plan::{Field, Statement};

use crate::Batch;
use frame::{Budget, Frame, Slot, Step, Stop};
pub use frame::{RowContext, RowScratch, RowSequences, UnreturnedValue};
use operator::RowOp;
pub use result::{OwnedRows, ResultRow, RowSet};
pub(crate) use subplan::Subplan;

/// After a run has exceeded its budget, this many go straight to the batch executor.
const SKIPPED_RUN_COUNT: u32 = 64;

/// The setting `orrery.executor`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExecutorChoice {
    /// By the plan's estimates.
    #[default]
    Auto,
    /// The row executor whatever the estimates, with a larger budget.
    Row,
    Batch,
}

/// A compiled statement.
pub struct RowPlan {
    root: RowOp,
    output: Vec<Slot>,
    /// `None` for a change without RETURNING.
    fields: Option<Arc<[Field]>>,
    register_count: usize,
    budget: Budget,
    takes_locks: bool,
    calls_functions: bool,
    has_triggers: bool,
    is_point: bool,
    /// It applies to the values that are drawn before a row is written.
    unreturned: UnreturnedValue,
    skipped_runs: AtomicU32,
}

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RowOutcome {
    /// It returned or changed this many rows.
    Done(u64),
    /// A page is not in memory: load it and run again.
    Missing(PagePtr),
    /// Another transaction holds a row: [`RowScratch::wait_for_row`] and run again.
    Locked,
    /// It needs locks in shards: [`RowScratch::lock_assumed`] and run again.
    Assumed,
    /// The batch executor must run the statement.
    Fallback,
}

/// Takes the whole result of a run. If it returns `false`, the run is undone.
pub type TakeRows<'a> = &'a mut dyn FnMut(&RowSet<'_>) -> bool;

impl RowPlan {
    /// Returns `None` if the plan expects many rows, or has a part that only the batch executor has.
    pub fn new(statement: &Statement, choice: ExecutorChoice) -> Option<RowPlan> {
        compile::statement(statement, choice)
    }

    /// Whether it changes or locks rows.
    pub fn takes_locks(&self) -> bool {
        self.takes_locks
    }

    /// Whether it may read [`RowContext::transaction_start`].
    pub fn needs_time(&self) -> bool {
        self.calls_functions
    }

    /// Whether it may read [`RowContext::statement_start`].
    pub fn has_triggers(&self) -> bool {
        self.has_triggers
    }

    /// See [`Statement::is_point`].
    pub fn is_point(&self) -> bool {
        self.is_point
    }

    /// After [`RowOutcome::Missing`]: the lock that a point statement takes next if the missing row qualifies. A
    /// shard answers a lock with the row, so asking for it instead saves a round trip.
    pub fn lock_for_missing_row(&self, scratch: &RowScratch) -> Option<WantedLock> {
        let mut root = &self.root;
        while let RowOp::Project(input, _) = root {
            root = input;
        }
        let RowOp::Write(_, write) = root else { return None };
        let (tree, mode) = write.lock_of_each_row().filter(|_| self.is_point)?;
        Some(WantedLock { tree, key: scratch.missing_key(tree)?.to_vec(), mode })
    }

    /// Runs it once.
    pub fn run(&self, context: &RowContext<'_>, scratch: &mut RowScratch, take: TakeRows<'_>) -> RowOutcome {
        self.run_over(context, &[], scratch, take)
    }

    /// The same for a step of a recursion, whose last round gave the `working` rows.
    #[inline]
    fn run_over(
        &self,
        context: &RowContext<'_>,
        working: &[Batch],
        scratch: &mut RowScratch,
        take: TakeRows<'_>,
    ) -> RowOutcome {
        if let skipped @ 1.. = self.skipped_runs.load(Relaxed) {
            self.skipped_runs.store(skipped - 1, Relaxed);
            return RowOutcome::Fallback;
        }
        // Only the batch executor can wait for a write set to spill.
        if self.takes_locks && context.txn.needs_spill() {
            return RowOutcome::Fallback;
        }
        let start = self.takes_locks.then(|| context.txn.savepoint());
        let mut frame = Frame {
            working,
            unreturned: self.unreturned,
            ..Frame::new(context, scratch, self.register_count, self.budget)
        };
        match self.produce(&mut frame, take) {
            Ok(row_count) => {
                frame.finish();
                RowOutcome::Done(row_count)
            }
            Err(stop) => {
                if stop == Stop::OverBudget && !self.is_point {
                    self.skipped_runs.store(SKIPPED_RUN_COUNT, Relaxed);
                }
                frame.undo(stop, start)
            }
        }
    }

    fn produce(&self, frame: &mut Frame<'_>, take: TakeRows<'_>) -> Step<u64> {
        let mut row_count = 0;
        self.root.run(frame, &mut |frame| {
            row_count += 1;
            frame.push_result(&self.output).map(|()| true)
        })?;
        frame.require_no_assumption()?;
        let rows = RowSet {
            fields: self.fields.as_ref(),
            cells: &frame.scratch.result,
            arena: &frame.scratch.arena,
            row_count,
            is_point: self.is_point,
        };
        if take(&rows) { Ok(row_count as u64) } else { Err(Stop::Fallback) }
    }
}
