//! Copies trees of this store to the shards: at once, or beside writers by catching up with the keys that they change.

use crate::{KeyWatch, Txn, read_rows};
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, TableLock, Transaction, Wait};
use orrery_base::sharding::{Scheme, ShardedTree};
use orrery_base::{Cx, Result, TreeId, probe};
use std::sync::Arc;

/// The table is locked when so few writes are left to copy,
const BACKLOG_MAX: usize = 1000;
/// or after so many rounds, if writers are faster than the copy.
const ROUND_COUNT_MAX: usize = 16;

struct Copy {
    from: TreeId,
    to: ShardedTree,
    watch: Arc<KeyWatch>,
}

impl Txn {
    /// Makes a sharded tree of the rows in the snapshot of `source`.
    pub(super) async fn copy_tree(
        &self,
        cx: &Cx,
        source: &Txn,
        tree: TreeId,
        scheme: Scheme,
    ) -> Result<ShardedTree> {
        let (part, mut unread) = (self.sharded_part()?, KeyRange::all());
        let copy = part.new_tree(cx, scheme).await?;
        while let rows = read_rows(cx, source, tree, &mut unread).await?
            && !rows.is_empty()
        {
            part.import(
                cx,
                &copy,
                rows.into_iter().map(|it| (it.0, Some(it.1))).collect(),
                source.snapshot_timestamp(),
            )
            .await?;
        }
        Ok(copy)
    }

    /// See [`orrery_base::sharding::Sharding::copy_and_lock`].
    pub(super) async fn copy_online(
        &self,
        cx: &Cx,
        table: TreeId,
        mut trees: Vec<(TreeId, Scheme)>,
    ) -> Result<Vec<(TreeId, ShardedTree)>> {
        // The copy reads what others have committed, and no watch sees commits in shards.
        trees.retain(|it| {
            self.isolation() == Isolation::ReadCommitted
                && !self.has_written()
                && self.store.sharded_tree(it.0).is_none()
        });
        let mut copies = Vec::new();
        for (from, scheme) in trees {
            let watch = self.store.watch_keys(from);
            copies.push(Copy {
                from,
                to: self.copy_tree(cx, &*self.store.begin_reading()?, from, scheme).await?,
                watch,
            });
        }
        for _ in 0..ROUND_COUNT_MAX {
            if copies.iter().any(|it| it.watch.backlog() > BACKLOG_MAX) {
                self.catch_up(cx, &mut copies).await?;
            }
        }
        self.lock_table(cx, table, TableLock::AccessExclusive, Wait::Block).await?;
        self.catch_up(cx, &mut copies).await?;
        self.begin_statement()?;
        Ok(copies.into_iter().map(|it| (it.from, it.to)).collect())
    }

    async fn catch_up(&self, cx: &Cx, copies: &mut [Copy]) -> Result<()> {
        for Copy { from, to, watch } in copies {
            let source = self.store.begin_reading()?;
            let Some(keys) = watch.take_until(source.snapshot_timestamp()) else {
                *to = self.copy_tree(cx, &source, *from, to.scheme.clone()).await?;
                continue;
            };
            for keys in keys.chunks(BACKLOG_MAX) {
                probe!(cx.hooks(), "shards: a table is written while it becomes sharded");
                let mut rows = Vec::new();
                for key in keys {
                    rows.push((
                        key.clone(),
                        kv::value_of(cx, &*source, *from, key, ReadMode::Snapshot).await?,
                    ));
                }
                self.sharded_part()?.import(cx, to, rows, source.snapshot_timestamp()).await?;
            }
        }
        Ok(())
    }
}
