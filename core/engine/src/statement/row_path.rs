//! The row executor on the general path, where it can wait for pages and row locks.

use crate::state::prepared::Ready;
use crate::state::sequences::Reserved;
use crate::statement::fast_path::fitting;
use crate::statement::result::{Execution, Rows, Tag};
use crate::statement::run::{LOAD_COUNT_MAX, Running};
use orrery_base::kv::Transaction;
use orrery_base::sharding::lock_at_once;
use orrery_base::{Result, probe};
use orrery_exec::Batch;
use orrery_exec::row::{RowContext, RowOutcome};
use orrery_plan::Statement;
use orrery_types::datum::Datum;

impl Running<'_> {
    /// Returns the row count and the rows, or `None` if the batch executor must run the statement.
    pub(super) async fn run_by_rows(
        &mut self,
        statement: &Statement,
        ready: &Ready,
        given: &[Datum],
    ) -> Result<Option<(u64, Option<Batch>)>> {
        let Some(plan) = ready.rows.as_ref().filter(|_| !self.scope.is_time_travel) else { return Ok(None) };
        self.cx.check_cancel()?;
        let mut resized = Vec::new();
        let cast;
        let params = match fitting(statement.param_types(), given, &mut resized) {
            Some(params) => params,
            None if self.scope.calls.frame.is_some() => given,
            None => {
                cast = self.context(&ready.catalog, statement.param_types(), given)?.params;
                &cast
            }
        };
        let statement_start = self.statement_start();
        let (db, state, txn) = (&self.session.db, &mut **self.state, &*self.scope.txn);
        let context = RowContext {
            hooks: &db.hooks,
            txn,
            params,
            transaction_start: self.scope.start,
            statement_start,
            format: &state.settings.format,
            random: &state.random,
            sequences: &Reserved { all: &db.sequences, catalog: &ready.catalog, held: &state.held_values },
            session_sequences: &state.sequences,
            deferred: state.explicit.as_ref().map(|it| &*it.deferred),
            is_replica: state.settings.is_replica,
            may_wait: true,
        };
        let (scratch, mut batch) = (&mut state.plans.scratch, None);
        // Where the transaction stood before it asked for a row's lock instead of the row.
        let mut before_early_lock = None;
        // A run takes locks in shards out of their order, so it gives them all back before anything waits.
        let start = db.store.has_sharded_trees().then(|| txn.savepoint());
        let mut has_assumed = false;
        for _ in 0..LOAD_COUNT_MAX {
            let outcome = plan.run(&context, scratch, &mut |rows| rows.batch(0).map(|it| batch = it).is_ok());
            if let (RowOutcome::Done(0) | RowOutcome::Fallback, Some(before)) = (outcome, before_early_lock) {
                // The row may not qualify, and then must not stay locked.
                txn.rollback_to(before);
            }
            has_assumed |= scratch.has_assumed_locks();
            match outcome {
                RowOutcome::Done(row_count) => {
                    if let Some(table) = statement.target() {
                        db.changed_rows.add(table.id, row_count);
                    }
                    if let Some(run) = &state.run {
                        run.scanned(scratch.scanned_rows());
                    }
                    self.cx.charge(256 * (1 + scratch.scanned_rows() as usize)).await?;
                    return Ok(Some((row_count, batch)));
                }
                RowOutcome::Missing(page) => {
                    let is_first = page.is_remote_read() && before_early_lock.is_none();
                    if let Some(wanted) = is_first.then(|| plan.lock_for_missing_row(scratch)).flatten() {
                        before_early_lock = Some(txn.savepoint());
                        if lock_at_once(self.cx, txn, vec![wanted]).await? {
                            continue;
                        }
                    }
                    txn.load(self.cx, page).await?
                }
                RowOutcome::Assumed => {
                    if !scratch.lock_assumed(self.cx, txn).await? {
                        break;
                    }
                }
                RowOutcome::Locked | RowOutcome::Fallback if has_assumed => break,
                RowOutcome::Locked => scratch.wait_for_row(self.cx, txn).await?,
                RowOutcome::Fallback => return Ok(None),
            }
        }
        match start.filter(|_| has_assumed) {
            // The batch executor waits for the locks one by one.
            Some(start) => txn.rollback_to(start),
            None => probe!(self.cx.hooks(), "row executor: too many waits"),
        }
        Ok(None)
    }

    pub(super) async fn finished_by_rows(
        &mut self,
        statement: &Statement,
        row_count: u64,
        rows: Option<Batch>,
    ) -> Result<Execution> {
        let batches = rows.into_iter().collect();
        let Statement::Query(plan) = statement else {
            return self.finished(statement, row_count, batches).await;
        };
        if self.is_implicit && plan.locks_rows() {
            self.state.last_snapshot = Some(self.scope.txn.snapshot_timestamp());
            self.scope.txn.finish()?;
        }
        Ok(Execution::Rows(Rows::of_batches(
            batches,
            plan.root.fields.clone(),
            Tag::rows("SELECT", 0),
            self.link(false),
        )))
    }
}
