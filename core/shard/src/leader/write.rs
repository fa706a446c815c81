//! The one way in which a leader writes to its store.

use super::rows::{self, DESCRIPTOR, DESCRIPTOR_KEY, Descriptor, PARKED_LOCKS, UNDO, Undo, Version};
use super::{Leader, State};
use crate::key::{Item, Key, TxnId};
use crate::message::{Served, StoredRow};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{ReadMode, RowLock, Transaction, Wait};
use orrery_base::sharding::{Position, Span};
use orrery_base::{Cx, Result, Timestamp, TreeId};
use orrery_store::Txn;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The rows of a span that were written since they were last copied.
pub(super) struct Changes {
    pub span: Span,
    pub keys: BTreeSet<(TreeId, Vec<u8>)>,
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
        self.leader.state.notify(|state| {
            state.writer_count -= 1;
            state.has_ended |= self.ends_leader;
            self.txn.map(|it| (state.busy.remove(&it), state.imports.remove(&it)))
        });
    }
}

/// One commit of the store.
pub(super) struct Batch {
    pub txn: Arc<Txn>,
    /// The least time of its undo records. An import has old rows, and the archive must still find them.
    pub logged_at: Timestamp,
    written: Vec<(Position, TreeId, Vec<u8>)>,
}

impl Batch {
    pub fn put(&mut self, position: Position, tree: TreeId, key: Vec<u8>, value: &impl Stored) -> Result<()> {
        self.txn.put(tree, &key, &value.to_bytes()).map(|()| self.written.push((position, tree, key)))
    }

    pub fn delete(&mut self, position: Position, tree: TreeId, key: Vec<u8>) -> Result<()> {
        self.txn.delete(tree, &key).map(|()| self.written.push((position, tree, key)))
    }

    /// For rows outside the span.
    pub fn copy(&self, StoredRow { tree, key, value }: &StoredRow) -> Result<()> {
        match value {
            Some(value) => self.txn.put(TreeId(*tree), &key.0, &value.0),
            None => self.txn.delete(TreeId(*tree), &key.0),
        }
    }

    /// The store's own lock keeps garbage collection away from the row.
    pub async fn lock_version(&self, cx: &Cx, key: &Key) -> Result<Option<Version>> {
        self.txn.lock(cx, TreeId(key.tree), &key.bytes.0, RowLock::Update, Wait::Block).await?;
        rows::read(cx, &self.txn, TreeId(key.tree), &key.bytes.0, ReadMode::Current).await
    }

    /// Makes an item's write the newest version, unless it has been applied before (SHARD6).
    pub async fn apply(
        &mut self,
        cx: &Cx,
        txn: TxnId,
        Item { ordinal, key, write, .. }: &Item,
        time: Timestamp,
    ) -> Result<()> {
        let Some(value) = write.clone() else { return Ok(()) };
        let found = self.lock_version(cx, key).await?;
        if found.as_ref().is_some_and(|it| it.time >= time) {
            return Ok(());
        }
        let undo_key = (time.max(self.logged_at), (txn.owner, *ordinal)).to_bytes();
        let previous = (found.is_some() || value.is_none()).then(|| Bytes(undo_key[..].into()));
        let version =
            found.unwrap_or(Version { route: key.route, time: Timestamp::ZERO, previous: None, value: None });
        self.put(
            key.position(),
            UNDO,
            undo_key,
            &Undo { key: key.clone(), version, was_deleted: value.is_none() },
        )?;
        self.put(
            key.position(),
            TreeId(key.tree),
            key.bytes.0.to_vec(),
            &Version { route: key.route, time, previous, value },
        )
    }
}

impl Permit<'_> {
    pub fn batch(&self) -> Served<Batch> {
        Ok(Batch { txn: self.leader.begin()?, logged_at: Timestamp::ZERO, written: Vec::new() })
    }

    /// `then` brings the leader's memory up to date.
    pub async fn commit(&mut self, cx: &Cx, batch: Batch, then: impl FnOnce(&mut State)) -> Served<()> {
        self.ends_leader = true;
        batch.txn.commit(cx).await?;
        self.ends_leader = false;
        self.leader.state.with(|state| {
            if let Some(Changes { span, keys }) = &mut state.changes {
                keys.extend(
                    batch.written.into_iter().filter(|it| span.contains(&it.0)).map(|it| (it.1, it.2)),
                );
            }
            then(state);
        });
        Ok(())
    }

    pub async fn commit_descriptor(&mut self, cx: &Cx, batch: Batch, descriptor: Descriptor) -> Served<()> {
        batch.txn.put(DESCRIPTOR, DESCRIPTOR_KEY, &descriptor.to_bytes())?;
        let adopt = |state: &mut State| {
            // It has neither the intents nor the clock of other positions.
            state.has_ended |= state.descriptor.span != descriptor.span;
            state.descriptor = descriptor;
        };
        self.commit(cx, batch, adopt).await
    }
}

/// A leader that only serves reads. It ends when this is dropped.
pub(super) struct Frozen<'a>(pub Permit<'a>);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        self.0.ends_leader = true;
    }
}

impl Leader {
    /// Waits until it may write, and no other write for `txn` is under way.
    pub(super) async fn permit(&self, txn: Option<TxnId>) -> Served<Permit<'_>> {
        let enter = |state: &mut State| {
            let may_write = !state.is_frozen && txn.is_none_or(|it| state.busy.insert(it));
            Ok(may_write.then(|| state.writer_count += 1))
        };
        self.until(enter).await.map(|()| Permit { leader: self, txn, ends_leader: false })
    }

    /// Waits for the writes under way, and parks the locks. The caller holds the maintenance lock.
    pub(super) async fn freeze(&self, cx: &Cx) -> Served<Frozen<'_>> {
        let mut frozen = Frozen(self.permit(None).await?);
        self.state.with(|it| it.is_frozen = true);
        let parked = self.until(|it| Ok((it.writer_count == 1).then(|| it.locks.parked()))).await?;
        let mut batch = frozen.0.batch()?;
        for lock in parked {
            batch.put(lock.key.position(), PARKED_LOCKS, (lock.txn, lock.grant.request).to_bytes(), &lock)?;
        }
        frozen.0.commit(cx, batch, |_| {}).await.map(|()| frozen)
    }

    /// The caller holds the maintenance lock.
    pub(super) async fn store_descriptor(&self, cx: &Cx, descriptor: Descriptor) -> Served<()> {
        let mut permit = self.permit(None).await?;
        permit.commit_descriptor(cx, permit.batch()?, descriptor).await
    }
}
