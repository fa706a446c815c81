//! Materialized results: those of cursors, of queries with locks or side effects, and of suspended portals.

use crate::state::database::DatabaseState;
use crate::state::session::SessionState;
use crate::state::statement_log::StatementRun;
use crate::state::temp_files::TempFiles;
use crate::statement::run::{RESTART_COUNT_MAX, Running};
use orrery_base::gauge::Gauge;
use orrery_base::{Cx, Error, Result};
use orrery_exec::spool::{Spool, SpoolWriter};
use orrery_exec::{Batch, ExecContext, MemoryQuota, Query, WorkSpace};
use orrery_plan::Plan;
use std::sync::Arc;

/// Reads a range of a spool's rows.
#[derive(Clone)]
pub(crate) struct SpoolReader {
    pub(crate) spool: Arc<Spool>,
    /// The row that comes next, from 0.
    pub(crate) row: u64,
    /// How many are still to come.
    pub(crate) count: u64,
    pub(crate) backward: bool,
    /// Columns after this many are hidden.
    pub(crate) column_count: usize,
    /// The error that ended the query. It is raised after the last row.
    pub(crate) error: Option<Error>,
}

impl SpoolReader {
    /// All rows, in their order.
    pub(crate) fn whole(spool: Spool, error: Option<Error>) -> Self {
        let count = spool.row_count();
        SpoolReader {
            spool: Arc::new(spool),
            row: 0,
            count,
            backward: false,
            column_count: usize::MAX,
            error,
        }
    }

    pub(crate) async fn next(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if self.count == 0 {
            return self.error.take().map_or(Ok(None), Err);
        }
        let mut batch = self.spool.rows(cx, self.row, if self.backward { 1 } else { self.count }).await?;
        batch.columns.truncate(self.column_count);
        self.count -= batch.row_count as u64;
        self.row = if self.backward { self.row.saturating_sub(1) } else { self.row + batch.row_count as u64 };
        Ok(Some(batch))
    }
}

/// An empty spool within the session's budget.
pub(crate) fn writer(state: &SessionState, db: &Arc<DatabaseState>) -> SpoolWriter {
    let space = SessionSpace {
        db: db.clone(),
        quota: state.quota.clone(),
        temp_files: state.temp_files.clone(),
        temp_file_limit_bytes: state.settings.temp_file_limit_bytes,
        run: state.run.as_ref().map(Arc::downgrade),
    };
    SpoolWriter::new(Arc::new(space), state.work_memory_bytes())
}

impl Running<'_> {
    /// Runs a query to its end. Errors: its own, 53100.
    pub(crate) async fn spooled(&mut self, plan: &Arc<Plan>, context: &ExecContext) -> Result<Spool> {
        let start = (plan.locks_rows() || plan.has_effects).then(|| self.restart_point());
        for _ in 0..RESTART_COUNT_MAX {
            match self.spool_once(plan, context).await {
                // A concurrent change cannot be rechecked row by row: restart on a new snapshot and keep the
                // locks.
                Err(error)
                    if let Some(start) = &start
                        && self.should_restart(&error) =>
                {
                    self.restart(start)?;
                    self.check_chunks(true).await?
                }
                outcome => return outcome,
            };
        }
        self.spool_once(plan, context).await
    }

    pub(super) async fn spool_once(&mut self, plan: &Arc<Plan>, context: &ExecContext) -> Result<Spool> {
        let (mut query, mut spool) =
            (Query::open(plan.clone(), context.clone()).read_whole(), writer(self.state, &self.session.db));
        while let Some(batch) = self.serve_calls(context, query.next(self.cx)).await? {
            spool.push(self.cx, batch).await?;
        }
        spool.finish(self.cx).await
    }
}

/// The spool's access to memory and temporary files. The statement's environment would keep the transaction
/// alive as long as the spool.
struct SessionSpace {
    db: Arc<DatabaseState>,
    quota: Option<Arc<MemoryQuota>>,
    temp_files: Arc<TempFiles>,
    temp_file_limit_bytes: Option<u64>,
    run: Option<std::sync::Weak<StatementRun>>,
}

impl WorkSpace for SessionSpace {
    fn work_gauge(&self) -> Option<Arc<Gauge>> {
        Some(self.db.work.clone())
    }

    fn quota(&self) -> Option<Arc<MemoryQuota>> {
        self.quota.clone()
    }

    fn spilled(&self, bytes: u64) {
        if let Some(run) = self.run.as_ref().and_then(|run| run.upgrade()) {
            run.spilled(bytes);
        }
    }

    fn temp_sealer(&self) -> Option<orrery_cipher::Sealer> {
        self.db.store.temp_sealer()
    }

    fn temp_file(&self) -> u64 {
        self.db.next_temp_file()
    }

    fn grow_temp(&self, file: u64, bytes: u64) -> Result<()> {
        self.temp_files.grow(file, bytes, self.temp_file_limit_bytes)
    }

    fn discard_temp(&self, file: u64) {
        self.temp_files.discard(file);
        self.db.discard_temp(file);
    }
}
