//! A restore that leaves the rows of shards in the archive, until a cluster loads them into shards of its own.
//!
//! The restored file has all else, and in its [former layout](super::layout) where the rows are and how far the load has come. The
//! database refuses statements meanwhile. Each step of the load is one transaction, so any leader can go on with it.
//!
//! - RESTORE1: a step imports its rows at the snapshot in which it has read the progress. So what a former leader still sends is
//!   older than all later steps, and replaces nothing of them.

use super::archive::decode_sharded_tree;
use super::layout::{MAP, PROGRESS, SOURCE, TREE, damaged};
use super::{FORMER_LAYOUT, MapLayout, ShardRow};
use crate::{Store, Txn};
use orrery_base::codec::Stored;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, RowLock, Transaction, Wait};
use orrery_base::sharding::{ShardedTree, Sharding};
use orrery_base::{Cx, Error, Result, SqlState, TreeId, stored};
use std::collections::BTreeMap;

/// How far the load has come, in objects of the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingRestore {
    pub loaded_count: u64,
    pub object_count: u64,
}

stored!(PendingRestore { loaded_count, object_count });

impl PendingRestore {
    /// 57P03
    pub fn refusal(self) -> Error {
        let PendingRestore { loaded_count, object_count } = self;
        Error::new(SqlState::CANNOT_CONNECT_NOW, "the database is being restored")
            .with_detail(format!(
                "Its shards have the rows of {loaded_count} of the archive's {object_count} objects."
            ))
            .with_hint("The cluster's leader loads them once all nodes among its peers have joined.")
    }
}

impl Store {
    /// Errors: XX001, the disk's.
    pub async fn pending_restore(&self, cx: &Cx) -> Result<Option<PendingRestore>> {
        match self.may_have_former_layout() {
            true => self.begin_reading()?.pending_restore(cx).await,
            false => Ok(None),
        }
    }

    /// Errors: 57P03 while a restore is pending.
    pub async fn refuse_while_restoring(&self, cx: &Cx) -> Result<()> {
        self.pending_restore(cx).await?.map_or(Ok(()), |pending| Err(pending.refusal()))
    }
}

impl Txn {
    /// Records in a restored file where the rows of its shards are. Only the driver reads `source`.
    pub fn record_pending_restore(&self, source: &[u8], object_count: u64) -> Result<()> {
        self.put(FORMER_LAYOUT, &[SOURCE], source)?;
        self.put(FORMER_LAYOUT, &[PROGRESS], &PendingRestore { loaded_count: 0, object_count }.to_bytes())
    }

    pub async fn pending_restore(&self, cx: &Cx) -> Result<Option<PendingRestore>> {
        let row = kv::value_of(cx, self, FORMER_LAYOUT, &[PROGRESS], ReadMode::Snapshot).await?;
        row.map(|row| PendingRestore::from_bytes(&row).ok_or_else(damaged)).transpose()
    }

    pub async fn restore_source(&self, cx: &Cx) -> Result<Vec<u8>> {
        kv::value_of(cx, self, FORMER_LAYOUT, &[SOURCE], ReadMode::Snapshot).await?.ok_or_else(damaged)
    }

    /// The layout that the archived cluster had.
    pub async fn archived_map(&self, cx: &Cx) -> Result<MapLayout> {
        let map = kv::value_of(cx, self, FORMER_LAYOUT, &[MAP], ReadMode::Snapshot).await?;
        self.store.shards()?.decode_map(&map.ok_or_else(damaged)?)
    }

    /// Makes the trees that were sharded, and are empty now, sharded again. A second call does nothing.
    pub async fn shard_archived_trees(&self, cx: &Cx) -> Result<()> {
        let sharded = self.sharded_trees(cx, ReadMode::Snapshot).await?;
        for (id, archived) in self.archived_trees(cx).await? {
            if !sharded.contains_key(&id) {
                self.adopt_copy(id, self.sharded_part()?.new_tree(cx, archived.scheme).await?)?;
            }
        }
        Ok(())
    }

    /// Imports the rows of the object that [`Txn::pending_restore`] has named as the next, and counts it (RESTORE1).
    pub async fn load_archived_rows(
        &self,
        cx: &Cx,
        pending: PendingRestore,
        rows: Vec<ShardRow>,
    ) -> Result<()> {
        assert_eq!(self.isolation(), Isolation::RepeatableRead, "a step has one snapshot");
        self.lock(cx, FORMER_LAYOUT, &[PROGRESS], RowLock::Update, Wait::Block).await?;
        // Of the versions of a row, the last one counts.
        let mut by_tree = BTreeMap::<u32, BTreeMap<Vec<u8>, Option<Vec<u8>>>>::new();
        for ShardRow { tree, key, value, .. } in rows {
            by_tree.entry(tree).or_default().insert(key.to_vec(), value.map(|value| value.to_vec()));
        }
        let sharded = self.sharded_trees(cx, ReadMode::Snapshot).await?;
        // The rows of other trees were dropped before the time of the restore.
        for (id, archived) in self.archived_trees(cx).await? {
            let Some(rows) = by_tree.remove(&archived.number) else { continue };
            let tree = sharded.get(&id).ok_or_else(damaged)?;
            self.sharded_part()?
                .import(cx, tree, rows.into_iter().collect(), self.snapshot_timestamp())
                .await?;
        }
        let progress = PendingRestore { loaded_count: pending.loaded_count + 1, ..pending };
        self.put(FORMER_LAYOUT, &[PROGRESS], &progress.to_bytes())
    }

    /// Lets the database take statements.
    pub fn end_restore(&self) -> Result<()> {
        self.drop_tree(FORMER_LAYOUT)
    }

    async fn archived_trees(&self, cx: &Cx) -> Result<Vec<(TreeId, ShardedTree)>> {
        let rows =
            kv::rows_of(cx, self, FORMER_LAYOUT, KeyRange::prefix(&[TREE]), ReadMode::Snapshot).await?;
        rows.into_iter().map(|(key, tree)| decode_sharded_tree(key[1..].to_vec(), &tree)).collect()
    }
}
