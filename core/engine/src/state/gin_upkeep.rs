//! Merges the pending entries of GIN indexes: for VACUUM, and after checkpoints.

use super::catalog_cache::newest;
use super::database::DatabaseState;
use orrery_base::kv::{Isolation, TableLock, Transaction};
use orrery_base::{Cx, Result, buggify, probe};
use orrery_exec::methods::{IndexAccess, gin};
use orrery_store::{Durability, TxnOptions};
use orrery_types::catalog::{Index, Table};

/// Fewer slow no search down noticeably.
const PENDING_COUNT_MIN: usize = 1000;

/// What fails is tried again the next time.
pub(crate) async fn merge_all(db: &DatabaseState, cx: &Cx) {
    let Ok(catalog) = newest(db, cx).await else { return };
    for table in catalog.tables.values() {
        for place in table.searchable_indexes() {
            let count_min =
                if buggify!(db.hooks, "gin: few entries are merged") { 1 } else { PENDING_COUNT_MIN };
            drop(merge(db, cx, table, &table.indexes[place], count_min).await);
        }
    }
}

/// Merges if at least `count_min` entries are pending. It stops where it would have to wait for a lock.
pub(crate) async fn merge(
    db: &DatabaseState,
    cx: &Cx,
    table: &Table,
    index: &Index,
    count_min: usize,
) -> Result<()> {
    let mut position = None;
    loop {
        let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })?;
        txn.set_background();
        // A step that is lost changes no answer.
        txn.set_durability(Durability::None);
        let at = IndexAccess { cx, txn: &*txn, table, index };
        if position.is_none() && !gin::has_pending(at, count_min).await?
            || !txn.try_lock_table(table.id, TableLock::RowShare)?
        {
            return Ok(());
        }
        let catalog = newest(db, cx).await?;
        if !catalog
            .table_by_id(table.id.0)
            .is_some_and(|it| it.indexes.iter().any(|it| it.tree == index.tree))
        {
            return Ok(());
        }
        position = gin::merge_pending(at, position).await?;
        txn.commit(cx).await?;
        probe!(db.hooks, "gin: pending entries merged");
        if position.is_none() {
            return Ok(());
        }
    }
}
