//! Automatic ANALYZE. Shortly after a checkpoint, and at the end of the CHECKPOINT statement, tables are
//! analysed again if a large share of their rows has changed.
//!
//! - ANALYZE1: it never blocks users for long: it gives up on a lock that is not free, and is the victim of
//!   every deadlock.
//! - ANALYZE2: a failure is retried the next time. Until then plans use the old statistics.

use crate::session::Session;
use crate::state::database::DatabaseState;
use crate::state::jobs::Job;
use crate::state::plan_cache::parse_one;
use crate::state::prepared::Prepared;
use crate::state::session::{INTERNAL_SESSION_ID, SessionHandle};
use crate::statement::bind;
use orrery_base::kv::Transaction;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, SqlState, TreeId};
use orrery_types::catalog::{Catalog, Table, is_temporary};
use orrery_types::names;
use std::sync::Arc;
use std::task::Poll;

/// Tables with fewer rows are planned for well enough by their size.
const ROW_COUNT_MIN: u64 = 1000;
/// At least one row in this many must have changed.
const CHANGED_SHARE: u64 = 5;
/// The delay after a checkpoint, so that a bulk load with several checkpoints is analysed once.
const DELAY_MICROS: Micros = 10_000_000;
/// Runs [`refresh`] after each checkpoint.
pub(super) struct AutoAnalyze {
    /// The counts of checkpoints and of sharded rows at the last run.
    seen: (u64, u64),
}

impl AutoAnalyze {
    pub(super) fn new(db: &DatabaseState) -> AutoAnalyze {
        AutoAnalyze { seen: (db.store.checkpoint_count(), 0) }
    }
}

impl Job for AutoAnalyze {
    const NAME: &'static str = "upkeep after checkpoints";

    async fn due(&mut self, db: &Arc<DatabaseState>, cx: &Cx) {
        let mut due = None;
        self.seen = std::future::poll_fn(|_| {
            // Writes to shards cause no checkpoint here. Their row count is rounded to two leading bits.
            let rows = if db.store.has_sharded_trees() { db.store.sharded_row_count() } else { 0 };
            let count =
                (db.store.checkpoint_count(), rows & u64::MAX << rows.max(2).ilog2().saturating_sub(1));
            if rows > 0 {
                cx.wake_no_later_than(cx.now().saturating_add(DELAY_MICROS));
            }
            if count == self.seen {
                return Poll::Pending;
            }
            let at = *due.get_or_insert(cx.now().saturating_add(DELAY_MICROS));
            if cx.now() >= at {
                return Poll::Ready(count);
            }
            cx.wake_no_later_than(at);
            Poll::Pending
        })
        .await;
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        refresh(db, cx).await;
        Ok(())
    }
}

/// Analyses the tables that have changed much.
pub(crate) async fn refresh(db: &Arc<DatabaseState>, cx: &Cx) {
    db.best_effort(
        cx,
        "abandoned index cleanup",
        crate::statement::online_index::drop_abandoned(db, cx).await,
    );
    db.best_effort(cx, "GIN merge", crate::state::gin_upkeep::merge_all(db, cx).await);
    db.best_effort(cx, "history expiry", crate::state::retention::expire(db, cx).await);
    crate::state::vector_upkeep::request_all(db, cx).await;
    db.best_effort(cx, "automatic ANALYZE", analyze_stale(db, cx).await);
}

/// A table that fails does not stop the others.
async fn analyze_stale(db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
    let session = Session::new(db.clone(), INTERNAL_SESSION_ID);
    let mut outcome = Ok(());
    for (table, text) in stale(&session.handle, cx).await? {
        let counted = db.changed_rows.get(table);
        let analyze = Arc::new(Prepared::new(Arc::new(parse_one(&text)?), Vec::new()));
        match cx.run(session.execute(&analyze, Vec::new())).await {
            Ok(_) => db.changed_rows.subtract(table, counted),
            // It is meant to give way to users (ANALYZE1).
            Err(error)
                if matches!(error.code(), SqlState::LOCK_NOT_AVAILABLE | SqlState::DEADLOCK_DETECTED) => {}
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

/// Returns the tables with stale statistics, each with its ANALYZE statement.
async fn stale(session: &SessionHandle, cx: &Cx) -> Result<Vec<(TreeId, String)>> {
    let (mut state, scope, catalog) = bind::read_catalog(session, cx).await?;
    let settings = Arc::make_mut(&mut state.settings);
    (settings.lock_timeout_ms, settings.deadlock_timeout_ms) = (1, 1);
    let is_stale = |table: &&Arc<Table>| {
        let now = scope.txn.estimated_row_count(table.tree);
        let then = table.statistics.as_ref().map_or(0, |statistics| statistics.row_count);
        let changed = now.abs_diff(then).max(session.db.changed_rows.get(table.id));
        now.max(then) >= ROW_COUNT_MIN && changed.saturating_mul(CHANGED_SHARE) >= now.max(then)
    };
    let lasting = catalog.tables.values().filter(|table| !is_temporary(&table.name));
    let stale = lasting.filter(is_stale).map(|table| (table.id, statement(&catalog, table))).collect();
    scope.txn.rollback();
    Ok(stale)
}

fn statement(catalog: &Catalog, table: &Table) -> String {
    let quoted = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
    format!("ANALYZE {}.{}", quoted(catalog.schema_name(&table.name)), quoted(names::last(&table.name)))
}
