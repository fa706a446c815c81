//! Merges the pending entries of GIN indexes: for VACUUM, and after checkpoints.

use super::catalog_cache::newest;
use super::database::DatabaseState;
use orrery_base::kv::{Isolation, TableLock, Transaction};
use orrery_base::{Cx, Error, Result, SqlState, buggify, probe};
use orrery_exec::methods::{IndexAccess, gin};
use orrery_store::{Durability, TxnOptions};
use orrery_types::catalog::{Catalog, Index, Table};

/// Fewer slow no search down noticeably.
const PENDING_COUNT_MIN: usize = 1000;

/// What fails is tried again the next time.
pub(crate) async fn merge_all(db: &DatabaseState, cx: &Cx) -> Result<()> {
    let catalog = newest(db, cx).await?;
    let mut outcome = Ok(());
    for table in catalog.tables.values() {
        for place in table.searchable_indexes() {
            let count_min =
                if buggify!(db.hooks, "gin: few entries are merged") { 1 } else { PENDING_COUNT_MIN };
            outcome = outcome.and(merge(db, cx, table, &table.indexes[place], count_min).await);
        }
    }
    outcome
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

/// `gin_clean_pending_list`. Returns how many of PostgreSQL's pages the committed pending entries would fill. Errors: 42809, 42501.
pub(crate) async fn clean(db: &DatabaseState, cx: &Cx, catalog: &Catalog, oid: i64) -> Result<i64> {
    const PAGE_BYTES: usize = 8192;
    let found = catalog.tables.values().find_map(|table| {
        let place = table
            .searchable_indexes()
            .find(|place| orrery_sql::system::oids::of(table.indexes[*place].id()) == oid)?;
        Some((table, &table.indexes[place]))
    });
    let (table, index) = found.ok_or_else(|| {
        Error::new(SqlState::WRONG_OBJECT_TYPE, format!("relation {oid} is not a GIN index"))
    })?;
    catalog.require_owner(table.id.0)?;
    let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: true })?;
    let bytes = gin::pending_bytes(IndexAccess { cx, txn: &*txn, table, index }).await?;
    drop(txn);
    merge(db, cx, table, index, 1).await.map(|()| bytes.div_ceil(PAGE_BYTES) as i64)
}
