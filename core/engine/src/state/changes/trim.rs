//! Trims the change log: a commit goes once every reader has passed it and the longest retention is over, or when the log is over its limit.

use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, RowLock, Transaction, Wait};
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, SqlState};
use orrery_store::{Lsn, Txn, TxnOptions};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::options::Parameter;
use orrery_types::catalog::trees::{CHANGE_READERS, CHANGE_RELATIONS};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

/// Commits that one transaction removes; on a full disk, so few that it fits the WAL's reserve.
const COMMIT_COUNT_MAX: usize = 1 << 18;
const FULL_DISK_COMMIT_COUNT_MAX: usize = 256;
/// In the tree of relations: a position, and the keys of the definitions that no later change uses.
const RETIRED_KEY: &[u8] = &[0];

/// Returns whether commits are left.
pub(crate) async fn trim(db: &DatabaseState, cx: &Cx) -> Result<bool> {
    let mut count_max = COMMIT_COUNT_MAX;
    loop {
        match trim_once(db, cx, count_max).await {
            Err(error) if error.code() == SqlState::DISK_FULL && count_max == COMMIT_COUNT_MAX => {
                count_max = FULL_DISK_COMMIT_COUNT_MAX
            }
            Ok(None) => {}
            outcome => return outcome.map(|it| it == Some(true)),
        }
    }
}

/// Returns whether commits are left; `None` if more can go at once.
async fn trim_once(db: &DatabaseState, cx: &Cx, count_max: usize) -> Result<Option<bool>> {
    let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: false })?;
    txn.set_background();
    if !txn.lock_change_floor(cx, RowLock::Update, Wait::Skip).await? {
        return Ok(Some(true));
    }
    crate::state::replication::refresh(db, cx).await?;
    let (floor, end) = (txn.change_floor(cx).await?, txn.change_position(cx).await?);
    if floor == end {
        return Ok(Some(false));
    }
    let catalog = catalog_cache::newest(db, cx).await?;
    let mut needed = db.changes.oldest_hold().unwrap_or(end);
    for (_, value) in kv::rows_of(cx, &*txn, CHANGE_READERS, KeyRange::all(), ReadMode::Snapshot).await? {
        // A reader below the floor has lost its place, and holds nothing.
        needed = needed.min(Some(Lsn::from_key(&value)?).filter(|it| *it >= floor).unwrap_or(end));
    }
    let over_limit = Lsn(end.0.saturating_sub(db.changes.kept_bytes_max.load(Ordering::Relaxed)));
    let (now, retention) = (cx.now(), longest_retention(&catalog));
    let is_unneeded = |end, time| end <= over_limit || end <= needed && now.saturating_sub(time) >= retention;
    let count = txn.trim_changes(cx, count_max, is_unneeded).await?;
    if count > 0 && count_max == COMMIT_COUNT_MAX {
        retire_relations(db, cx, &txn, &catalog, floor).await?;
    }
    txn.commit(cx).await?;
    Ok((count < count_max).then_some(true))
}

fn longest_retention(catalog: &Catalog) -> Micros {
    catalog
        .tables
        .values()
        .filter_map(|table| table.declared.options.number(Parameter::Changes))
        .max()
        .unwrap_or(0)
}

/// Removes the definitions of dropped trees, once the floor has passed the position at which they were found. `catalog` is not older than `txn`.
async fn retire_relations(
    db: &DatabaseState,
    cx: &Cx,
    txn: &Txn,
    catalog: &Catalog,
    floor: Lsn,
) -> Result<()> {
    if let Some(retired) = kv::value_of(cx, txn, CHANGE_RELATIONS, RETIRED_KEY, ReadMode::Snapshot).await? {
        if Lsn::from_key(&retired)? <= floor {
            retired
                .chunks(8)
                .skip(1)
                .chain([RETIRED_KEY])
                .try_for_each(|key| txn.delete(CHANGE_RELATIONS, key))?;
        }
        return Ok(());
    }
    let trees = BTreeSet::from_iter(catalog.tables.values().map(|it| it.tree.0.to_be_bytes()));
    let relations = kv::rows_of(cx, txn, CHANGE_RELATIONS, KeyRange::all(), ReadMode::Snapshot).await?;
    let unused = Vec::from_iter(
        relations
            .into_iter()
            .map(|it| it.0)
            .filter(|key| key.first_chunk::<4>().is_some_and(|it| !trees.contains(it)))
            .flatten(),
    );
    if unused.is_empty() {
        return Ok(());
    }
    let end = db.snapshot()?.change_position(cx).await?;
    txn.put(CHANGE_RELATIONS, RETIRED_KEY, &[&end.to_key()[..], &unused].concat())
}
