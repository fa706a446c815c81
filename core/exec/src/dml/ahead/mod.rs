//! Asks the shards at once for the locks that a statement is about to take one by one. A shard answers a lock with
//! the row, so the reads that follow need no round trip either. None of this changes a result, and a lock that
//! the statement does not come to need is given back (see [`orrery_base::sharding::Sharding::lock_ahead`]).

mod conflicts;
mod events;

pub(super) use conflicts::TakenKeys;
pub(super) use events::{EVENT_WINDOW, EventsAhead};

use super::target::{Newest, Target};
use crate::ExecContext;
use crate::scans_ahead::is_sharded;
use orrery_base::kv::{ReadMode, RowLock};
use orrery_base::sharding::WantedLock;
use orrery_base::{Cx, Result};
use orrery_types::datum::Datum;
use orrery_types::encode;
use std::collections::BTreeSet;

/// Fewer locks are not worth a request of their own.
const LOCK_COUNT_MIN: usize = 3;

/// Returns whether it has them all. The statement waits for the others in its own order.
async fn lock_all(cx: &Cx, context: &ExecContext, wanted: BTreeSet<WantedLock>) -> Result<bool> {
    match context.txn.sharding() {
        Some(sharding) if wanted.len() >= LOCK_COUNT_MIN => {
            sharding.lock_ahead(cx, Vec::from_iter(wanted)).await
        }
        _ => Ok(false),
    }
}

impl Target<'_> {
    pub(super) fn is_sharded(&self) -> bool {
        is_sharded(&*self.context.txn, self.table.tree)
    }

    /// Locks rows by their keys.
    pub(super) async fn lock_ahead(
        &self,
        cx: &Cx,
        row_count: usize,
        mode: RowLock,
        key_of: impl Fn(usize, &mut Vec<u8>) -> Result<()>,
    ) -> Result<()> {
        if row_count < LOCK_COUNT_MIN || !self.is_sharded() {
            return Ok(());
        }
        let mut wanted = BTreeSet::new();
        for row in 0..row_count {
            let mut key = Vec::new();
            key_of(row, &mut key)?;
            wanted.insert(WantedLock { tree: self.table.tree, key, mode });
        }
        Box::pin(lock_all(cx, self.context, wanted)).await.map(drop)
    }

    /// Whether [`Target::lock_entries_ahead`] may have work for rows that come or go.
    pub(super) fn has_sharded_unique_index(&self) -> bool {
        self.table.indexes.iter().any(|index| index.unique && is_sharded(&*self.context.txn, index.tree))
    }

    /// Locks the unique keys that rows lose or get. Each change is an old row and a new one.
    pub(super) async fn lock_entries_ahead(
        &self,
        cx: &Cx,
        changes: Vec<[Option<&[Datum]>; 2]>,
    ) -> Result<()> {
        let mut wanted = BTreeSet::new();
        for change in changes {
            // A row that gets another primary key goes and comes anew, with all its entries.
            if let [Some(old), Some(new)] = change
                && self.table.primary_key.iter().any(|ordinal| !old[*ordinal].identical(&new[*ordinal]))
            {
                wanted.extend(self.unique_keys(old).chain(self.unique_keys(new)));
                continue;
            }
            let [old, new] = change
                .map(|row| BTreeSet::from_iter(row.into_iter().flat_map(|row| self.unique_entries(row))));
            wanted.extend(&old ^ &new);
        }
        lock_all(cx, self.context, wanted).await.map(drop)
    }

    /// Locks rows that are there. [`RowLock::Update`] is for rows that may go, so their unique entries are locked too.
    pub(crate) async fn lock_rows_ahead(&self, cx: &Cx, keys: Vec<Vec<u8>>, mode: RowLock) -> Result<()> {
        let tree = self.table.tree;
        let wanted = keys.iter().map(|key| WantedLock { tree, key: key.clone(), mode }).collect();
        if !(lock_all(cx, self.context, wanted).await?
            && mode == RowLock::Update
            && self.has_sharded_unique_index())
        {
            return Ok(());
        }
        let mut entries = BTreeSet::new();
        for key in keys {
            cx.charge(256).await?;
            if let Newest::Row(bytes, _) = self.newest(cx, tree, &key, ReadMode::Current).await? {
                entries.extend(self.unique_entries(&self.decode(&bytes)?));
            }
        }
        lock_all(cx, self.context, entries).await.map(drop)
    }

    /// The locks for adding or removing a row: that of its primary key, if it has one, and those of its unique entries.
    fn unique_keys(&self, row: &[Datum]) -> impl Iterator<Item = WantedLock> + use<> {
        let mut key = Vec::new();
        // A row that has no valid key fails when its turn comes.
        let has_key =
            !self.table.primary_key.is_empty() && encode::primary_key(self.table, row, &mut key).is_ok();
        let primary = has_key.then_some(WantedLock { tree: self.table.tree, key, mode: RowLock::Update });
        primary.into_iter().chain(self.unique_entries(row))
    }

    fn unique_entries(&self, row: &[Datum]) -> Vec<WantedLock> {
        if !self.table.indexes.iter().any(|index| index.unique) {
            return Vec::new();
        }
        // A unique entry does not contain its row's key. A row that has no valid entries fails when its turn comes.
        let entries = self.stored_entries(row, &[]).into_iter().flatten().filter(|entry| entry.is_unique);
        entries.map(|entry| WantedLock { tree: entry.tree, key: entry.key, mode: RowLock::Update }).collect()
    }
}
