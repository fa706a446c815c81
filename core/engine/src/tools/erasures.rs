//! Applies erasures again to a database that was restored to a time before them.

use crate::session::database::Database;
use crate::state::session::{INTERNAL_SESSION_ID, SessionHandle};
use crate::statement::run::Running;
use crate::statement::{bind, erase};
use orrery_base::kv::{Flow, KeyRange, ReadMode, RowRef, RowSink, Transaction};
use orrery_base::long_values::RowWrite;
use orrery_base::task::Task;
use orrery_base::{Cx, Result, Timestamp, TreeId};
use orrery_plan::WriteEffects;
use orrery_store::ErasedRows;
use orrery_types::changes::{ChangeKind, Record};

/// Collects the keys of the erased rows in one tree.
struct Matches<'a> {
    erasures: &'a [ErasedRows],
    tree: TreeId,
    restored: Timestamp,
    keys: Vec<Vec<u8>>,
}

impl Database {
    /// Deletes what `erasures` erased of the state at `restored`, and scrubs the file. Returns the number of rows. No
    /// trigger fires, and no foreign key is checked.
    pub fn erase_again(&self, erasures: Vec<ErasedRows>, restored: Timestamp) -> Task<Result<u64>> {
        SessionHandle::new(self.0.clone(), INTERNAL_SESSION_ID).task(move |session, cx| async move {
            let row_count = delete_erased(&session, &cx, erasures, restored).await?;
            session.db.store.scrubber().scrub(&cx).await.map(|_| row_count)
        })
    }

    /// The same on a cluster's leader, whose background tasks scrub the files.
    pub fn erase_again_in_cluster(
        &self,
        erasures: Vec<ErasedRows>,
        restored: Timestamp,
    ) -> Task<Result<u64>> {
        SessionHandle::new(self.0.clone(), INTERNAL_SESSION_ID)
            .task(move |session, cx| async move { delete_erased(&session, &cx, erasures, restored).await })
    }
}

async fn delete_erased(
    session: &SessionHandle,
    cx: &Cx,
    mut erasures: Vec<ErasedRows>,
    restored: Timestamp,
) -> Result<u64> {
    let (mut state, mut scope, catalog) = bind::read_catalog(session, cx).await?;
    let (txn, mut row_count) = (scope.txn.clone(), 0);
    scope.ends_restore = true;
    let known = txn.erasures(cx, 0).await?;
    erasures.retain(|it| known.iter().all(|known| known.salt != it.erasure.salt));
    let mut running =
        Running { session, cx, state: &mut state, scope: &mut scope, deadline: None, is_implicit: true };
    let mut changed = Vec::new();
    for table in catalog
        .tables
        .values()
        .filter(|table| erasures.iter().any(|it| it.erasure.tables.contains(&table.tree.0)))
    {
        let mut matches = Matches { erasures: &erasures, tree: table.tree, restored, keys: Vec::new() };
        let mut scan = txn.scan(table.tree, KeyRange::all(), ReadMode::Snapshot, false)?;
        while scan.next_batch(cx, &mut matches).await? {}
        for key in &matches.keys {
            orrery_base::kv::write_row(cx, &*txn, table.tree, key, RowWrite::Delete).await?;
            txn.spill_writes(cx).await?;
        }
        row_count += matches.keys.len() as u64;
        changed.push(table.clone());
    }
    erase::renew_derived(&mut running, &changed, |_| true).await?;
    for table in &changed {
        // The indexes are built again above. Triggers and foreign keys had their turn when the rows were first erased.
        let WriteEffects {
            is_captured,
            indexes: _,
            has_row_rules: _,
            references: _,
            referrers: _,
            triggers: _,
        } = WriteEffects::of(table, None);
        if is_captured {
            Record::of_table(ChangeKind::Reset, table).log(&*txn)?;
        }
    }
    for mut rows in erasures {
        Box::pin(erase::change_log::remove(&mut running, &mut rows, Default::default())).await?;
        txn.record_erasure(cx, rows).await?;
    }
    running.autocommit().await.map(|()| row_count)
}

impl RowSink for Matches<'_> {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        let keys = rows.iter().map(|row| [row.key_prefix, row.key_suffix].concat());
        self.keys.extend(
            keys.filter(|key| self.erasures.iter().any(|it| it.until(self.tree, key) > Some(self.restored))),
        );
        Ok(Flow::More)
    }
}
