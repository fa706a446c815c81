//! Garbage collection in one shard: replaced versions, tombstones, verdicts and dropped trees.

use super::Leader;
use super::rows::{Descriptor, UNDO, Undo, VERDICTS};
use crate::message::{Garbage, Reply, Served, decoded};
use orrery_base::codec::Stored;
use orrery_base::kv::{KeyRange, Transaction};
use orrery_base::sharding::Span;
use orrery_base::{Cx, Timestamp, TreeId, probe};
use orrery_store::{ErasedRows, Erasure};
use std::ops::Bound;

impl Leader {
    /// Answers with a time before which no transaction began that is prepared here, now or later.
    pub(super) async fn collect(&self, cx: &Cx, span: &Span, garbage: &Garbage) -> Served {
        let _maintenance = self.maintenance.enter().await;
        let old = self.descriptor()?;
        if old.span != *span || old.incoming.is_some() {
            return Ok(Reply::Refused {});
        }
        self.store_descriptor(cx, Descriptor { horizon: old.horizon.max(garbage.horizon), ..old }).await?;
        let is_prepared = |it: &(_, &super::locks::Participant)| !it.1.intents.is_empty();
        let oldest = self.state.with(|it| {
            it.locks.participants.iter().map(|it| (it.0.start, it.1)).find(is_prepared).map(|it| it.0)
        });
        let time = oldest.unwrap_or(Timestamp::MAX).min(garbage.horizon);
        // A tombstone keeps a repeated prepare from bringing its row back.
        self.delete_before(cx, UNDO, time).await?;
        self.delete_before(cx, VERDICTS, garbage.verdicts_before).await?;
        let mut permit = self.permit(None).await?;
        let batch = permit.batch()?;
        let is_dropped = |it: &TreeId| {
            (TreeId::FIRST_USER.0..garbage.trees_below).contains(&it.0) && !garbage.live_trees.contains(&it.0)
        };
        for tree in batch.txn.trees().into_iter().filter(is_dropped) {
            probe!(cx.hooks(), "shards: a dropped tree is deleted");
            batch.txn.drop_tree(tree)?;
        }
        permit.commit(cx, batch, |_| {}).await.map(|()| Reply::Time { time })
    }

    /// An erasure in the shard's own store makes each replica wipe its log, its free space and its inner pages.
    pub(super) async fn scrub(&self, cx: &Cx, span: &Span, erasure: u64) -> Served {
        let _maintenance = self.maintenance.enter().await;
        let (descriptor, name) = (self.descriptor()?, erasure.to_string());
        if descriptor.span != *span || descriptor.has_foreign_rows {
            return Ok(Reply::Refused {});
        }
        let (mut permit, everywhere) = (self.permit(None).await?, self.store.scrubber().erased_through().1);
        let batch = permit.batch()?;
        if let Some(known) =
            batch.txn.erasures(cx, everywhere.saturating_sub(1)).await?.iter().find(|it| it.name == name)
        {
            return Ok(if known.number <= everywhere { Reply::Done {} } else { Reply::Refused {} });
        }
        let tables =
            batch.txn.trees().into_iter().filter(|it| *it >= TreeId::FIRST_USER).map(|it| it.0).collect();
        batch
            .txn
            .record_erasure(
                cx,
                ErasedRows::new(Erasure { name, tables, time: cx.now(), ..Erasure::default() }),
            )
            .await?;
        permit.commit(cx, batch, |_| {}).await.map(|()| Reply::Refused {})
    }

    async fn delete_before(&self, cx: &Cx, tree: TreeId, time: Timestamp) -> Served<()> {
        let mut unread = KeyRange { start: Bound::Unbounded, end: Bound::Excluded(time.to_bytes()) };
        loop {
            let mut permit = self.permit(None).await?;
            let batch = permit.batch()?;
            let (rows, mut tombstones) =
                (orrery_store::read_rows(cx, &batch.txn, tree, &mut unread).await?, Vec::new());
            if rows.is_empty() {
                return Ok(());
            }
            for (key, value) in rows {
                batch.txn.delete(tree, &key)?;
                if tree == UNDO {
                    tombstones.extend(
                        Some(decoded::<Undo>(&value)?).filter(|it| it.was_deleted).map(|it| (it.key, key)),
                    );
                }
            }
            // Commits lock in this order too.
            tombstones.sort();
            for (key, undo_key) in tombstones {
                if batch
                    .lock_version(cx, &key)
                    .await?
                    .and_then(|it| it.previous)
                    .is_some_and(|it| *it.0 == *undo_key)
                {
                    probe!(cx.hooks(), "shards: a tombstone is deleted");
                    batch.txn.delete(TreeId(key.tree), &key.bytes.0)?;
                }
            }
            permit.commit(cx, batch, |_| {}).await?;
        }
    }
}
