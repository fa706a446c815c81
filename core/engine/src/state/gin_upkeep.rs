//! Merges the pending entries of GIN, GiST and BRIN indexes: for VACUUM, and after checkpoints.

use super::catalog_cache::newest;
use super::database::DatabaseState;
use orrery_base::kv::{Isolation, TableLock, Transaction};
use orrery_base::{Cx, Error, Result, SqlState, buggify, probe};
use orrery_exec::methods::{IndexAccess, brin, gin, pending};
use orrery_sql::system::oids;
use orrery_store::{Durability, TxnOptions};
use orrery_types::catalog::{Catalog, Index, IndexKind, PlaceholderIndex, Table};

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
    if !index.kind.has_pending_list() {
        return Ok(());
    }
    let mut position = None;
    loop {
        let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })?;
        txn.set_background();
        // A step that is lost changes no answer.
        txn.set_durability(Durability::None);
        let at = IndexAccess { cx, txn: &*txn, table, index };
        if position.is_none() && !is_due(at, count_min).await?
            || !txn.try_lock_table(table.id, TableLock::RowShare)?
        {
            return Ok(());
        }
        let catalog = newest(db, cx).await?;
        let Some(table) = catalog.table_by_id(table.id.0) else { return Ok(()) };
        let Some(index) = table.indexes.iter().find(|current| current.tree == index.tree) else {
            return Ok(());
        };
        let at = IndexAccess { cx, txn: &*txn, table, index };
        position = if index.kind == IndexKind::Brin {
            let computed = orrery_sql::ddl::virtual_columns(&catalog, table)?;
            Box::pin(brin::upkeep_step(at, &computed, position)).await?
        } else {
            gin::merge_pending(at, position).await?
        };

        async fn is_due(at: IndexAccess<'_>, count_min: usize) -> Result<bool> {
            Ok(pending::has_pending(at, count_min).await?
                || at.index.kind == IndexKind::Brin && brin::has_stale_zone(at).await?)
        }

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
    let (table, index) = owned_index(catalog, oid, &IndexKind::Gin)?;
    let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: true })?;
    let bytes = pending::pending_bytes(IndexAccess { cx, txn: &*txn, table, index }).await?;
    drop(txn);
    merge(db, cx, table, index, 1).await.map(|()| bytes.div_ceil(PAGE_BYTES) as i64)
}

/// `brin_summarize_new_values`. Returns how many zones the index has gained. Errors: 42809, 42501.
pub(crate) async fn summarize(db: &DatabaseState, cx: &Cx, catalog: &Catalog, oid: i64) -> Result<i64> {
    let is_named =
        |index: &PlaceholderIndex| oids::of(index.id) == oid && index.text.starts_with("USING brin ");
    if let Some(table) = catalog.tables.values().find(|table| table.placeholder_indexes.iter().any(is_named))
    {
        return catalog.require_owner(table.id.0).map(|()| 0);
    }
    let (table, index) = owned_index(catalog, oid, &IndexKind::Brin)?;
    let before = zone_count(db, cx, table, index).await?;
    merge(db, cx, table, index, 1).await?;
    Ok(zone_count(db, cx, table, index).await?.saturating_sub(before) as i64)
}

async fn zone_count(db: &DatabaseState, cx: &Cx, table: &Table, index: &Index) -> Result<usize> {
    let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: true })?;
    brin::zone_count(IndexAccess { cx, txn: &*txn, table, index }).await
}

/// Errors: 42809 for a relation of another kind; 42501.
fn owned_index<'a>(catalog: &'a Catalog, oid: i64, kind: &IndexKind) -> Result<(&'a Table, &'a Index)> {
    for table in catalog.tables.values() {
        if let Some(index) =
            table.indexes.iter().find(|index| index.kind == *kind && oids::of(index.id()) == oid)
        {
            return catalog.require_owner(table.id.0).map(|()| (&**table, index));
        }
    }
    let message = format!("relation {oid} is not a {} index", kind.name().to_ascii_uppercase());
    Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message))
}
