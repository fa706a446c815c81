//! Continuous backup of shards. The archive gets their rows with commit times, beside the metadata group's log. A restore gathers each sharded tree
//! apart, because only the metadata group's last commit says whose rows those are, and then makes ordinary trees of them.

use super::{FORMER_LAYOUT, SHARD_TREES, SHARDED_TREES};
use crate::{Durability, Store, Txn, read_rows};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{self, KeyRange, ReadMode, Transaction};
use orrery_base::sharding::ShardedTree;
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Error, Result, Timestamp, TreeId, stored};
use std::ops::Range;
use std::sync::Arc;

/// Where a restore gathers the trees, by their numbers.
const STAGED: Range<u32> = 0xA000_0000..0xC000_0000;

/// A version of a row of a sharded tree.
#[derive(Clone, Debug)]
pub struct ShardRow {
    /// See [`ShardedTree::number`].
    pub tree: u32,
    pub key: Bytes,
    pub time: Timestamp,
    pub value: Option<Bytes>,
}

stored!(ShardRow { tree, key, time, value });

/// Which rows of shards a restore takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShardSample {
    All,
    /// Those whose keys hash to one of several equal parts.
    Part {
        number: u64,
        count: u64,
    },
    Nothing,
}

impl ShardSample {
    pub fn has(self, key: &[u8]) -> bool {
        match self {
            ShardSample::All => true,
            // The seed differs from that of shard keys, so that a part has rows of each shard.
            ShardSample::Part { number, count } => orrery_base::hash::hash64(1, key) % count == number,
            ShardSample::Nothing => false,
        }
    }
}

/// See [`super::Shards::export`].
pub trait ShardExport: Send {
    /// About a megabyte; `None` at the end. Errors: 57P03; 72000 if the shards no longer have the versions.
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Vec<ShardRow>>>>;
}

impl Store {
    /// The shards keep their changes after this time, within a limit, until the result is dropped.
    pub fn retain_shard_changes_after(&self, time: Timestamp) -> Arc<Timestamp> {
        let hold = Arc::new(time);
        *lock(&self.sharding.archived) = Arc::downgrade(&hold);
        hold
    }

    /// See [`Store::retain_shard_changes_after`].
    pub fn shards_archived_through(&self) -> Option<Timestamp> {
        lock(&self.sharding.archived).upgrade().map(|it| *it)
    }

    pub(crate) async fn stage(self: &Arc<Self>, cx: &Cx, rows: &[ShardRow]) -> Result<()> {
        let txn = self.begin(Default::default())?;
        for ShardRow { tree, key, value, .. } in rows {
            let tree = staged(*tree)?;
            value.as_ref().map_or_else(|| txn.delete(tree, &key.0), |it| txn.put(tree, &key.0, &it.0))?;
        }
        self.commit_restored(cx, txn).await
    }

    /// Moves the gathered rows into their trees, and keeps only the layout of all else that is about shards.
    pub(crate) async fn unstage(self: &Arc<Self>, cx: &Cx) -> Result<()> {
        let begin = || self.begin(Default::default());
        let listed = kv::rows_of(cx, &*begin()?, SHARDED_TREES, KeyRange::all(), ReadMode::Snapshot).await?;
        for (id, tree) in listed {
            let (id, tree) = decode_sharded_tree(id, &tree)?;
            let (from, mut unread, mut txn) = (staged(tree.number)?, KeyRange::all(), begin()?);
            while let rows = read_rows(cx, &txn, from, &mut unread).await?
                && !rows.is_empty()
            {
                rows.iter().try_for_each(|(key, value)| txn.put(id, key, value))?;
                self.commit_restored(cx, txn).await?;
                txn = begin()?;
            }
            txn.drop_tree(from)?;
            self.commit_restored(cx, txn).await?;
        }
        let txn = begin()?;
        let layout = txn.layout_rows(cx).await?;
        if !layout.is_empty() {
            // The database may have been restored before.
            txn.replace_former_layout(cx, &[]).await?;
        }
        for (key, value) in layout {
            txn.put(FORMER_LAYOUT, &key, &value)?;
        }
        txn.trees()
            .into_iter()
            .filter(|it| STAGED.contains(&it.0) || SHARD_TREES.contains(it))
            .try_for_each(|it| txn.drop_tree(it))?;
        self.commit_restored(cx, txn).await
    }

    async fn commit_restored(self: &Arc<Self>, cx: &Cx, txn: Arc<Txn>) -> Result<()> {
        txn.set_durability(Durability::None);
        txn.commit(cx).await?;
        if self.wants_checkpoint() { self.checkpoint(cx).await.map(drop) } else { Ok(()) }
    }
}

fn staged(number: u32) -> Result<TreeId> {
    STAGED.clone().nth(number as usize).map(TreeId).ok_or_else(damaged)
}

/// A row of [`SHARDED_TREES`].
pub(super) fn decode_sharded_tree(key: Vec<u8>, value: &[u8]) -> Result<(TreeId, ShardedTree)> {
    key.try_into()
        .ok()
        .map(|it| TreeId(u32::from_be_bytes(it)))
        .zip(ShardedTree::from_bytes(value))
        .ok_or_else(damaged)
}

fn damaged() -> Error {
    Error::corrupt("the list of sharded trees is damaged")
}
