//! The one way in which a leader writes to its store.

use super::rows::{
    self, DESCRIPTOR, DESCRIPTOR_KEY, Descriptor, PARKED_LOCKS, READ_LEASE_KEY, UNDO, Undo, Version,
};
use super::{Leader, State};
use crate::key::{Item, Key, TxnId};
use crate::message::{ShardResult, StoredRow};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{RowLock, Transaction, Wait};
use orrery_base::sharding::{Position, Span};
use orrery_base::{Cx, Result, Timestamp, TreeId, injected_bug};
use orrery_store::Txn;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The key of a row in the shard's store.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RowId {
    pub tree: TreeId,
    pub key: Bytes,
}

/// The rows of a span that were written since they were last copied.
pub(super) struct Changes {
    pub span: Span,
    pub rows: BTreeSet<RowId>,
}

/// The right to write. A leader is not frozen or replaced while one exists.
pub(super) struct Permit<'a> {
    leader: &'a Leader,
    txn: Option<TxnId>,
    /// Memory and the store may differ, so the leader ends with this permit.
    pub ends_leader: bool,
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let has_ended = self.leader.state.notify(|state| {
            state.writer_count -= 1;
            state.has_ended |= self.ends_leader;
            if let Some(txn) = &self.txn {
                state.busy.remove(txn);
                state.imports.remove(txn);
            }
            state.has_ended
        });
        if has_ended {
            self.leader.end();
        }
    }
}

/// One commit of the store.
pub(super) struct Batch {
    pub txn: Arc<Txn>,
    /// The least time of its undo records. An import has old rows, and the archive must still find them.
    pub logged_at: Timestamp,
    written: Vec<(Position, RowId)>,
}

impl Batch {
    pub fn put(&mut self, position: Position, tree: TreeId, key: Bytes, value: &impl Stored) -> Result<()> {
        self.txn.put(tree, &key, &value.to_bytes())?;
        self.written.push((position, RowId { tree, key }));
        Ok(())
    }

    pub fn delete(&mut self, position: Position, tree: TreeId, key: Bytes) -> Result<()> {
        self.txn.delete(tree, &key)?;
        self.written.push((position, RowId { tree, key }));
        Ok(())
    }

    /// Writes a row outside the span.
    pub fn copy(&self, StoredRow { tree, key, value }: &StoredRow) -> Result<()> {
        match value {
            Some(value) => self.txn.put(TreeId(*tree), key, value),
            None => self.txn.delete(TreeId(*tree), key),
        }
    }

    /// Reads the newest version. The store's own lock keeps garbage collection away from the row.
    pub async fn lock_version(&self, cx: &Cx, key: &Key) -> Result<Option<Version>> {
        self.txn.lock(cx, TreeId(key.tree), &key.bytes, RowLock::Update, Wait::Block).await?;
        rows::read_current(cx, &self.txn, TreeId(key.tree), &key.bytes).await
    }

    /// Makes an item's write the newest version, unless it has been applied before (SHARD6).
    pub async fn apply(&mut self, cx: &Cx, txn: TxnId, item: &Item, time: Timestamp) -> Result<()> {
        let Item { ordinal, key, write: Some(value), .. } = item else { return Ok(()) };
        let replaced = self.lock_version(cx, key).await?;
        if replaced.as_ref().is_some_and(|replaced| replaced.time >= time) {
            return Ok(());
        }
        let undo_key = Bytes::from((time.max(self.logged_at), (txn.owner, *ordinal)).to_bytes());
        // Garbage collection finds a tombstone by its undo record, so that is named even without a version.
        let previous = (replaced.is_some() || value.is_none()).then(|| undo_key.clone());
        let absent = Version { route: key.route, time: Timestamp::ZERO, previous: None, value: None };
        let undo =
            Undo { key: key.clone(), version: replaced.unwrap_or(absent), was_deleted: value.is_none() };
        self.put(key.position(), UNDO, undo_key, &undo)?;
        let version = Version { route: key.route, time, previous, value: value.clone() };
        self.put(key.position(), TreeId(key.tree), key.bytes.clone(), &version)
    }
}

impl Permit<'_> {
    pub fn batch(&self) -> ShardResult<Batch> {
        Ok(Batch { txn: self.leader.begin()?, logged_at: Timestamp::ZERO, written: Vec::new() })
    }

    /// `then` brings the leader's memory up to date.
    pub async fn commit(&mut self, cx: &Cx, batch: Batch, then: impl FnOnce(&mut State)) -> ShardResult<()> {
        let leader = self.leader;
        self.ends_leader = true;
        let has_writes = !batch.written.is_empty();
        let lease_end =
            has_writes.then(|| leader.state.with(|state| state.begin_logged_lease(&leader.router)));
        let lease_end = lease_end.flatten();
        if let Some(end) = lease_end {
            batch.txn.put(DESCRIPTOR, READ_LEASE_KEY, &end.to_bytes())?;
        }
        batch.txn.commit(cx).await?;
        self.ends_leader = false;
        leader.state.with(|state| {
            if let Some(end) = lease_end {
                state.read_lease.end = state.read_lease.end.max(end);
                state.read_lease.is_being_logged = false;
            }
            for (position, row) in batch.written {
                if rows::is_user_tree(row.tree) && !injected_bug!(cx.hooks(), ShardKeepsDeadRange) {
                    state.dead_ranges.record_write(&row);
                }
                if let Some(changes) =
                    state.changes.as_mut().filter(|changes| changes.span.contains(&position))
                {
                    changes.rows.insert(row);
                }
            }
            then(state);
        });
        Ok(())
    }

    pub async fn commit_descriptor(
        &mut self,
        cx: &Cx,
        batch: Batch,
        descriptor: Descriptor,
    ) -> ShardResult<()> {
        batch.txn.put(DESCRIPTOR, DESCRIPTOR_KEY, &descriptor.to_bytes())?;
        let adopt = |state: &mut State| {
            // The leader has neither the intents nor the clock of other positions.
            state.has_ended |= state.descriptor.span != descriptor.span;
            state.descriptor = descriptor;
        };
        self.commit(cx, batch, adopt).await
    }
}

/// A leader that only serves reads. It ends when this is dropped.
pub(super) struct Frozen<'a> {
    permit: Permit<'a>,
}

impl Frozen<'_> {
    pub async fn commit_descriptor(&mut self, cx: &Cx, descriptor: Descriptor) -> ShardResult<()> {
        self.permit.commit_descriptor(cx, self.permit.batch()?, descriptor).await
    }
}

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        self.permit.ends_leader = true;
    }
}

impl Leader {
    /// Waits until the leader may write, and no other write for `txn` is under way.
    pub(super) async fn permit(&self, txn: Option<TxnId>) -> ShardResult<Permit<'_>> {
        let enter = |state: &mut State| {
            let may_write = !state.is_frozen && txn.is_none_or(|txn| state.busy.insert(txn));
            Ok(may_write.then(|| state.writer_count += 1))
        };
        self.until(enter).await.map(|()| Permit { leader: self, txn, ends_leader: false })
    }

    /// Waits for the writes under way, and parks the locks. The caller holds the maintenance lock.
    pub(super) async fn freeze(&self, cx: &Cx) -> ShardResult<Frozen<'_>> {
        let mut frozen = Frozen { permit: self.permit(None).await? };
        self.state.with(|state| state.is_frozen = true);
        let park = |state: &mut State| {
            Ok((state.writer_count == 1).then(|| {
                state.shorten_read_lease(&self.router);
                state.locks.parked()
            }))
        };
        let parked = self.until(park).await?;
        let mut batch = frozen.permit.batch()?;
        for lock in parked {
            batch.put(
                lock.key.position(),
                PARKED_LOCKS,
                (lock.txn, lock.grant.request).to_bytes().into(),
                &lock,
            )?;
        }
        // The next leader need not wait for a lease that nobody uses.
        batch.txn.delete(DESCRIPTOR, READ_LEASE_KEY)?;
        frozen.permit.commit(cx, batch, |_| {}).await?;
        Ok(frozen)
    }

    /// The caller holds the maintenance lock.
    pub(super) async fn store_descriptor(&self, cx: &Cx, descriptor: Descriptor) -> ShardResult<()> {
        let mut permit = self.permit(None).await?;
        permit.commit_descriptor(cx, permit.batch()?, descriptor).await
    }
}
