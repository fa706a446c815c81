//! Statistics are kept fresh by checkpoints: some time after one, and at the end of the statement CHECKPOINT, the tables of which a good
//! part has changed since they were analysed are analysed anew.
//!
//! - F1: nobody waits for it long: it gives up where a lock is not to be had at once, and is the victim of every deadlock.
//! - F2: what fails is left for the next time. Plans are then as good as before.

use crate::database::Inner;
use crate::session::Session;
use crate::statement::bind;
use crate::statement::plans::{Prepared, parse_one};
use orrery_base::kv::Transaction;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, TreeId};
use orrery_types::catalog::{Catalog, Table, is_temporary};
use orrery_types::names;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::task::Poll;

/// Tables with fewer rows are planned for well enough by their size.
const ROW_COUNT_MIN: u64 = 1000;
/// One row of so many must have changed.
const CHANGED_SHARE: u64 = 5;
/// How long after a checkpoint: a load that makes several is waited for.
const DELAY_MICROS: Micros = 10_000_000;
/// The number of the database's own sessions. Users' begin at 1.
pub(crate) const SESSION_ID: u64 = 0;

/// Rows that statements have changed, by table, since it was analysed. What changes its size is seen in its size.
#[derive(Default)]
pub(crate) struct ChangedRows(Mutex<BTreeMap<TreeId, u64>>);

impl ChangedRows {
    /// So many more were changed.
    pub(crate) fn add(&self, table: TreeId, row_count: u64) {
        if row_count > 0 {
            let mut counts = lock(&self.0);
            match counts.get_mut(&table) {
                Some(count) => *count += row_count,
                None => drop(counts.insert(table, row_count)),
            }
        }
    }

    pub(crate) fn get(&self, table: TreeId) -> u64 {
        lock(&self.0).get(&table).copied().unwrap_or(0)
    }
}

/// Waits for checkpoints, and refreshes after each. A part of housekeeping; never ends.
pub(crate) async fn keep(db: &Arc<Inner>, cx: &Cx) {
    let mut seen = db.store.checkpoint_count();
    loop {
        let mut due = None;
        seen = std::future::poll_fn(|_| {
            let count = db.store.checkpoint_count();
            if count == seen {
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
        refresh(db, cx).await;
    }
}

/// Analyses the tables that have changed much.
pub(crate) async fn refresh(db: &Arc<Inner>, cx: &Cx) {
    let session = Session::new(db.clone(), SESSION_ID);
    let Ok(stale) = stale(&session, cx).await else { return };
    for (table, text) in stale {
        let counted = db.changed_rows.get(table);
        let Ok(parsed) = parse_one(&text) else { continue };
        let analyze = Arc::new(Prepared::new(Arc::new(parsed), Vec::new()));
        if cx.run(session.execute(&analyze, Vec::new())).await.is_ok()
            && let Some(count) = lock(&db.changed_rows.0).get_mut(&table)
        {
            *count = count.saturating_sub(counted);
        }
    }
}

/// What has to be analysed, and the statements that do it.
async fn stale(session: &Session, cx: &Cx) -> Result<Vec<(TreeId, String)>> {
    let (mut state, scope, catalog) = bind::look(session, cx).await?;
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
