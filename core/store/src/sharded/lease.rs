//! Transactions that write sharded trees from a follower. The leader holds their table locks, and their shared locks on its own rows, in *leases*.
//! Such a transaction moves to the leader before it does anything else there.

use super::{MovedTxn, ResumedTxn};
use crate::lock::held::HeldLocks;
use crate::lock::{Attempt, LockId, not_available, table_mode, timed_out};
use crate::mem::view::ViewRecord;
use crate::{Store, Txn, TxnOptions};
use orrery_base::kv::{Isolation, TableLock, Wait};
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, TreeId, TxnId, stored};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A transaction takes its snapshot within this time after its lease began.
const SNAPSHOT_MICROS: u64 = 5_000_000;

/// A lock of the metadata group in one mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MetadataLock {
    Table {
        table: u32,
        mode: u8,
    },
    Row {
        hash: u64,
        mode: u8,
    },
    /// The leader keeps the snapshots of the next moments, so that a REPEATABLE READ transaction can move there.
    /// Release 0.1.0 lacks it.
    Snapshot {},
}

stored!(enum MetadataLock { 1 = Table { table, mode }, 2 = Row { hash, mode }, 3 = Snapshot {} });

impl MetadataLock {
    /// `None` for one that a follower takes by itself. A table that was read at a kept snapshot must keep its
    /// definition, since the transaction may write it later.
    fn of(id: LockId, mode: u8, isolation: Isolation) -> Option<MetadataLock> {
        let keeps_snapshot = isolation != Isolation::ReadCommitted;
        match id {
            LockId::Table(table) if keeps_snapshot || mode != table_mode(TableLock::AccessShare) => {
                Some(MetadataLock::Table { table: table.0, mode })
            }
            LockId::Row(hash) => Some(MetadataLock::Row { hash, mode }),
            LockId::Table(_) | LockId::Advisory(_) | LockId::Gate(_) => None,
        }
    }
}

/// On the leader. Dropping it releases its locks.
pub struct Lease {
    store: Arc<Store>,
    pub owner: TxnId,
    held: HeldLocks,
    snapshots: Option<Arc<KeptSnapshots>>,
}

/// See [`MetadataLock::Snapshot`].
struct KeptSnapshots {
    store: Arc<Store>,
    views: Arc<ViewRecord>,
}

impl Drop for KeptSnapshots {
    fn drop(&mut self) {
        self.store.views.release(self.views.from);
    }
}

impl Lease {
    pub fn new(store: &Arc<Store>) -> Lease {
        Lease {
            store: store.clone(),
            owner: TxnId(store.next_txn_id.fetch_add(1, Ordering::Relaxed)),
            held: HeldLocks::default(),
            snapshots: None,
        }
    }

    /// Takes a lock, or returns for whom it would wait. Errors: 53200; 40001 for a mode that excludes itself.
    pub fn try_lock(&mut self, lock: MetadataLock) -> Result<Option<Vec<TxnId>>> {
        let (id, mode) = match lock {
            MetadataLock::Table { table, mode } => (LockId::Table(TreeId(table)), mode),
            MetadataLock::Row { hash, mode } => (LockId::Row(hash), mode),
            MetadataLock::Snapshot {} => {
                let keep = || KeptSnapshots {
                    store: self.store.clone(),
                    views: self.store.views.record(SNAPSHOT_MICROS),
                };
                self.snapshots.get_or_insert_with(|| Arc::new(keep()));
                return Ok(None);
            }
        };
        if !id.is_shared(mode) {
            return Err(needs_leader());
        }
        // It cannot read the disk here, so it waits for whoever may have stored a conflicting lock.
        let (searched_at, rivals) = self.store.locks.search_compacted(id, self.owner, mode);
        if !rivals.is_empty() {
            return Ok(Some(rivals.iter().map(|rival| rival.owner).collect()));
        }
        match self.store.locks.attempt(id, self.owner, mode)? {
            Attempt::Conflict => return Ok(Some(self.store.locks.blockers(id, mode))),
            Attempt::Granted(before) if self.store.locks.is_outdated(id, searched_at) => {
                self.store.locks.reduce(id, self.owner, before);
                return self.try_lock(lock);
            }
            Attempt::Granted(before) => self.held.record(id, mode, before, 0),
            Attempt::Held => {}
        }
        Ok(None)
    }

    /// Takes the locks that another has, ahead of those who wait for them.
    pub fn inherit(&mut self, other: &Lease) -> Result<()> {
        self.snapshots = self.snapshots.take().or_else(|| other.snapshots.clone());
        other.share_with(self.owner, &mut self.held)
    }

    fn share_with(&self, owner: TxnId, held: &mut HeldLocks) -> Result<()> {
        for (id, mode) in self.held.all() {
            if let Attempt::Granted(before) = self.store.locks.share(id, owner, mode)? {
                held.record(id, mode, before, 0);
            }
        }
        Ok(())
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.held.release_all(&self.store.locks, self.owner);
    }
}

impl Store {
    /// Begins such a transaction. Above READ COMMITTED it needs [`Txn::lease_snapshot`]. Errors: 57P03.
    pub fn begin_with_leases(self: &Arc<Self>, isolation: Isolation) -> Result<Arc<Txn>> {
        assert_ne!(isolation, Isolation::Serializable, "only the leader judges conflicts");
        self.refuse_if_closed()?;
        let txn = Txn::begin(self.clone(), TxnOptions { isolation, read_only: false });
        txn.uses_leases.store(true, Ordering::Relaxed);
        Ok(txn)
    }

    /// On the leader, goes on with [`MovedTxn::state`]. At REPEATABLE READ, `snapshot` is the one that it has
    /// read at so far.
    /// Errors: 40001 if its leases have ended.
    pub fn resume_moved(
        self: &Arc<Self>,
        state: &[u8],
        isolation: Isolation,
        snapshot: Option<Timestamp>,
    ) -> Result<Arc<Txn>> {
        let txn = self.begin(TxnOptions { isolation, read_only: false })?;
        let ResumedTxn { part, lease, mark } = self.shards()?.resume(&txn, state)?;
        txn.has_writes.store(part.takes_part(false), Ordering::Release);
        txn.sharded.get_or_init(|| part);
        txn.mark.fetch_max(mark, Ordering::Relaxed);
        txn.statement_start.fetch_max(mark, Ordering::Relaxed);
        if let Some(time) = snapshot {
            let kept =
                lease.snapshots.as_ref().and_then(|kept| self.views.recorded_snapshot(&kept.views, time));
            txn.replace_snapshot(kept.ok_or_else(|| {
                Error::new(
                    SqlState::SERIALIZATION_FAILURE,
                    "the cluster's leader no longer has the transaction's snapshot",
                )
            })?);
        }
        if !orrery_base::injected_bug!(self.hooks, ShardMoveDropsLocks) {
            lease.share_with(txn.id, &mut orrery_base::task::lock(&txn.held))?;
        }
        Ok(txn)
    }
}

impl Txn {
    /// Whether [`Store::begin_with_leases`] made it.
    #[inline]
    pub fn uses_leases(&self) -> bool {
        self.uses_leases.load(Ordering::Relaxed)
    }

    /// Takes a table lock in a lease that the node's transactions share. `false` if it would have to wait, or if the leader is about to change.
    pub async fn lease_table(&self, cx: &Cx, table: TreeId, mode: TableLock) -> Result<bool> {
        match MetadataLock::of(LockId::Table(table), table_mode(mode), self.options.isolation) {
            Some(lock) => self.sharded_part()?.share_lease(cx, lock, self.mark.load(Ordering::Relaxed)).await,
            None => Ok(true),
        }
    }

    /// Takes [`MetadataLock::Snapshot`] in the same way. The transaction must take its snapshot afterwards.
    pub async fn lease_snapshot(&self, cx: &Cx) -> Result<bool> {
        // The snapshot outlasts every rollback to a savepoint.
        self.sharded_part()?.share_lease(cx, MetadataLock::Snapshot {}, 0).await
    }

    /// Ends it here, for [`Store::resume_moved`]. Errors: 40001, 57P03.
    pub async fn move_to_leader(&self, cx: &Cx) -> Result<MovedTxn> {
        self.sharded_part()?.move_to_leader(cx, self.next_mark()).await.inspect(|_| self.rollback())
    }

    /// `None` if the lock needs no lease.
    #[cold]
    pub(crate) fn has_leased(&self, id: LockId, mode: u8) -> Option<bool> {
        MetadataLock::of(id, mode, self.options.isolation)
            .map(|lock| self.sharded.get().is_some_and(|it| it.has_leased(lock)))
    }

    pub(crate) async fn lease(&self, cx: &Cx, id: LockId, mode: u8, wait: Wait) -> Result<bool> {
        let lock = MetadataLock::of(id, mode, self.options.isolation).ok_or_else(needs_leader)?;
        let timeout = if wait == Wait::Block { self.lock_timeout().unwrap_or(u64::MAX) } else { 0 };
        let mark = self.mark.load(Ordering::Relaxed);
        self.give_back_unclaimed_locks();
        lock_outcome(self.sharded_part()?.lease(cx, lock, mark, timeout).await?, wait)
    }
}

/// Errors: 55P03.
pub(crate) fn lock_outcome(is_held: bool, wait: Wait) -> Result<bool> {
    match wait {
        Wait::Nowait if !is_held => Err(not_available()),
        Wait::Block if !is_held => Err(timed_out()),
        _ => Ok(is_held),
    }
}

/// The statement was judged under an earlier catalog.
pub(crate) fn needs_leader() -> Error {
    Error::needs_leader("the schema has changed")
}
