//! Garbage collection in one shard: replaced versions, tombstones, decisions and dropped trees.

use super::Leader;
use super::rows::{self, DECISIONS, Descriptor, UNDO, Undo};
use crate::message::{Collect, Collected, Scrub, ShardResult, decoded};
use orrery_base::codec::Stored;
use orrery_base::kv::{KeyRange, Transaction};
use orrery_base::{Cx, Timestamp, TreeId, probe};
use orrery_store::{ErasedRows, Erasure};
use std::ops::Bound;

impl Leader {
    pub(super) async fn collect(
        &self,
        cx: &Cx,
        Collect { span, garbage }: Collect,
    ) -> ShardResult<Option<Collected>> {
        let _maintenance = self.maintenance.enter().await;
        let old = self.descriptor()?;
        if old.span != span || old.incoming.is_some() {
            return Ok(None);
        }
        // From here on, no transaction that began before the horizon can prepare.
        self.store_descriptor(cx, Descriptor { horizon: old.horizon.max(garbage.horizon), ..old }).await?;
        let oldest_start = self.state.with(|state| {
            let with_intents = state.locks.intents().next().map(|intent| intent.txn.start);
            with_intents
                .into_iter()
                .chain(state.staged.oldest_prepared())
                .fold(garbage.horizon, Timestamp::min)
        });
        // A tombstone keeps a repeated prepare from bringing its row back, so it stays as long as the intents.
        self.delete_before(cx, UNDO, oldest_start).await?;
        self.delete_before(cx, DECISIONS, garbage.decisions_before).await?;
        let mut permit = self.permit(None).await?;
        let batch = permit.batch()?;
        let is_dropped = |tree: &u32| *tree < garbage.trees_below && !garbage.live_trees.contains(tree);
        for tree in rows::user_trees(&batch.txn).filter(is_dropped) {
            probe!(cx.hooks(), "shards: a dropped tree is deleted");
            batch.txn.drop_tree(TreeId(tree))?;
        }
        permit.commit(cx, batch, |_| {}).await.map(|()| Some(Collected { oldest_start }))
    }

    /// An erasure in the shard's own store makes each replica wipe its log, its free space and its inner pages.
    pub(super) async fn scrub(&self, cx: &Cx, Scrub { span, erasure }: Scrub) -> ShardResult<bool> {
        let _maintenance = self.maintenance.enter().await;
        let descriptor = self.descriptor()?;
        if descriptor.span != span || descriptor.has_foreign_rows {
            return Ok(false);
        }
        let mut permit = self.permit(None).await?;
        let (_, done_everywhere) = self.store.scrubber().erased_through();
        let batch = permit.batch()?;
        let name = erasure.to_string();
        let recorded = batch.txn.erasures(cx, done_everywhere.saturating_sub(1)).await?;
        if let Some(known) = recorded.iter().find(|known| known.name == name) {
            return Ok(known.number <= done_everywhere);
        }
        let tables = rows::user_trees(&batch.txn).collect();
        let erasure = Erasure { name, tables, time: cx.now(), ..Erasure::default() };
        batch.txn.record_erasure(cx, ErasedRows::new(erasure)).await?;
        permit.commit(cx, batch, |_| {}).await.map(|()| false)
    }

    /// Deletes the rows of a tree whose keys begin with a time, and the tombstones that its undo records are for.
    async fn delete_before(&self, cx: &Cx, tree: TreeId, time: Timestamp) -> ShardResult<()> {
        let mut unread = KeyRange { start: Bound::Unbounded, end: Bound::Excluded(time.to_bytes()) };
        loop {
            let mut permit = self.permit(None).await?;
            let batch = permit.batch()?;
            let rows = orrery_store::read_rows(cx, &batch.txn, tree, &mut unread).await?;
            if rows.is_empty() {
                return Ok(());
            }
            let mut deletions = Vec::new();
            for (key, value) in rows {
                batch.txn.delete(tree, &key)?;
                if tree == UNDO
                    && let Undo { key: deleted, was_deleted: true, .. } = decoded(&value)?
                {
                    deletions.push((deleted, key));
                }
            }
            // Commits lock in this order too.
            deletions.sort();
            for (key, undo_key) in deletions {
                let newest = batch.lock_version(cx, &key).await?;
                if newest.and_then(|newest| newest.previous).is_some_and(|previous| *previous == *undo_key) {
                    probe!(cx.hooks(), "shards: a tombstone is deleted");
                    batch.txn.delete(TreeId(key.tree), &key.bytes)?;
                }
            }
            permit.commit(cx, batch, |_| {}).await?;
        }
    }
}
