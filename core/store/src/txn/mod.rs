//! MVCC transactions: a snapshot, a private write set and locks. SERIALIZABLE ones also report their reads
//! and writes to SSI ([`crate::commit::conflict`]). Their operations are in [`read`], [`scan`] and [`api`];
//! this file begins and ends them.
//!
//! A transaction is open until [`Txn::commit`] or [`Txn::rollback`]. Dropping an open one rolls it back. From
//! the commit's point of no return on, its writes and locks belong to the commit queue.

pub mod api;
mod deferrable;
mod gap;
pub(crate) mod nested;
pub(crate) mod observer;
mod pressure;
mod range_delete;
pub mod read;
pub mod scan;
mod sources;
mod stored_locks;
pub mod time_travel;
pub(crate) mod timeline;
pub mod two_phase;
pub mod versions;

use crate::commit::prepare::Prepared;
use crate::commit::schema::{SchemaChanges, WrittenUnder};
use crate::commit::{Access, AccessSet};
use crate::lock::held::HeldLocks;
use crate::lock::session::SessionLocks;
use crate::mem::sealed::SealedWrites;
use crate::mem::spill::{SpilledPiece, tiers};
use crate::mem::view::{Snapshot, View};
use crate::mem::write_set::WriteSet;
use crate::options::{Durability, TxnOptions};
use crate::pages::Reader;
use crate::recovery::ADOPT_BYTES_MIN;
use crate::sharded::{MetadataCommit, SHARD_DECISIONS, ShardedTxn};
use crate::store::Store;
use orrery_base::kv::{Isolation, ReadMode};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{
    BoxFuture, Cx, Error, Result, SqlState, Timestamp, TreeId, TxnId, buggify, injected_bug, probe,
};
use std::collections::BTreeSet;
use std::sync::Weak;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// PostgreSQL's `deadlock_timeout`, as it is by default.
const DEADLOCK_TIMEOUT_MICROS: u64 = 1_000_000;

/// Write sets are in huge pages where they may take so much memory.
const HUGE_PAGES_BUDGET_BYTES_MIN: usize = 1 << 30;

const OPEN: u8 = 0;
const COMMITTING: u8 = 1;
const ENDED: u8 = 2;

/// The snapshot in use; registered with the views.
pub(crate) struct Reading {
    pub timestamp: Timestamp,
    pub view: Arc<View>,
    pub epoch: u64,
}

/// See the file's head.
pub struct Txn {
    pub(crate) store: Arc<Store>,
    pub(crate) id: TxnId,
    pub(crate) options: TxnOptions,
    state: AtomicU8,
    durability: Mutex<Option<Durability>>,
    reading: RwLock<Option<Reading>>,
    pub(crate) reader: Option<Reader>,
    /// Raised at each statement and savepoint; writes and locks carry it.
    pub(crate) mark: AtomicU32,
    pub(crate) statement_start: AtomicU32,
    pub(crate) writes: Arc<Mutex<WriteSet>>,
    pub(crate) changes: OnceLock<Box<Mutex<crate::changes::ChangeBuffer>>>,
    pub(crate) sharded: OnceLock<Arc<dyn ShardedTxn>>,
    pub(crate) uses_leases: AtomicBool,
    pub(crate) has_writes: AtomicBool,
    pub(crate) held: Mutex<HeldLocks>,
    /// What a SERIALIZABLE one has read in its newest version, under locks.
    read_under_locks: Mutex<Option<AccessSet>>,
    pressure: pressure::MemoryPressure,
    is_background: AtomicBool,
    is_dormant: AtomicBool,
    pub(crate) has_erased: AtomicBool,
    /// See [`Txn::log_deletes`].
    pub(crate) delete_log: Mutex<Weak<crate::DeleteLog>>,
    /// The session it belongs to, if that holds locks of its own.
    pub(crate) session: OnceLock<Arc<SessionLocks>>,
    timeline: OnceLock<Arc<crate::Timeline>>,
    observer: OnceLock<Box<dyn crate::KeyObserver>>,
    /// A wait for a lock ends after so long; 0: never.
    pub(crate) lock_timeout_micros: AtomicU64,
    /// See [`Txn::set_deadlock_timeout`].
    pub(crate) deadlock_timeout_micros: AtomicU64,
    /// The schema's version at its beginning.
    schema_version: u64,
    schema: Mutex<SchemaChanges>,
    /// Whether this is a time-travel transaction, whose snapshot is at a timestamp that the caller chose.
    pub(crate) is_time_travel: bool,
    /// The unfinished lookups of a time-travel transaction.
    pub(crate) lookups: Mutex<time_travel::HistoryLookups>,
    pub(crate) joins: Mutex<crate::long_values::UnfinishedJoins>,
    /// The trees into which it has written a row with long values.
    pub(crate) tables_with_long_values: OnceLock<Mutex<BTreeSet<TreeId>>>,
    /// The view in which a read of the newest version met a page that must be loaded: its tree version and spilled write sets may not be freed
    /// before that has come. Such reads are made one after the other.
    pub(crate) awaited: Mutex<Option<Arc<View>>>,
}

impl Txn {
    pub(crate) fn begin(store: Arc<Store>, options: TxnOptions) -> Arc<Txn> {
        let id = TxnId(store.next_txn_id.fetch_add(1, Ordering::Relaxed));
        debug_assert_ne!(
            id,
            crate::commit::queue::NO_TXN,
            "a transaction's chunks are retained under its id"
        );
        let snapshot = take_snapshot(&store, id, options);
        Txn::with_snapshot(store, id, options, snapshot, false)
    }

    /// See [`Store::begin_at`].
    pub(crate) fn begin_time_travel(store: Arc<Store>, at: Timestamp) -> Arc<Txn> {
        let snapshot = store.views.snapshot_at(at);
        let options = TxnOptions { isolation: Isolation::RepeatableRead, read_only: true };
        let id = TxnId(store.next_txn_id.fetch_add(1, Ordering::Relaxed));
        Txn::with_snapshot(store, id, options, snapshot, true)
    }

    fn with_snapshot(
        store: Arc<Store>,
        id: TxnId,
        options: TxnOptions,
        snapshot: Snapshot,
        is_time_travel: bool,
    ) -> Arc<Txn> {
        debug_assert!(!is_time_travel || options.read_only, "a time-travel transaction only reads");
        let reading = Reading { timestamp: snapshot.timestamp, view: snapshot.view, epoch: snapshot.epoch };
        let reader = Some(store.take_reader());
        let schema_version = store.schema_version.load(Ordering::Acquire);
        // Long pieces of memory stay with the allocator for a while after the transaction.
        let huge_pages =
            store.options.huge_pages.filter(|_| store.write_set_budget() >= HUGE_PAGES_BUDGET_BYTES_MIN);
        let writes = Arc::new(Mutex::new(WriteSet::new(huge_pages)));
        Arc::new(Txn {
            store,
            id,
            options,
            state: AtomicU8::new(OPEN),
            durability: Mutex::new(None),
            reading: RwLock::new(Some(reading)),
            reader,
            mark: AtomicU32::new(1),
            statement_start: AtomicU32::new(1),
            writes,
            changes: OnceLock::new(),
            sharded: OnceLock::new(),
            uses_leases: AtomicBool::new(false),
            has_writes: AtomicBool::new(false),
            held: Mutex::default(),
            read_under_locks: Mutex::default(),
            pressure: pressure::MemoryPressure::default(),

            is_background: AtomicBool::new(false),
            is_dormant: AtomicBool::new(false),
            has_erased: AtomicBool::new(false),
            delete_log: Mutex::default(),
            session: OnceLock::new(),
            timeline: OnceLock::new(),
            observer: OnceLock::new(),
            lock_timeout_micros: AtomicU64::new(0),
            deadlock_timeout_micros: AtomicU64::new(DEADLOCK_TIMEOUT_MICROS),
            schema_version,
            schema: Mutex::default(),
            is_time_travel,
            lookups: Mutex::default(),
            joins: Mutex::default(),
            tables_with_long_values: OnceLock::new(),
            awaited: Mutex::default(),
        })
    }

    /// When this transaction's commit answers, instead of the store's setting.
    pub fn set_durability(&self, durability: Durability) {
        *lock(&self.durability) = Some(durability);
    }

    /// Waits for locks end after so long, with 55P03; `None`: never.
    pub fn set_lock_timeout(&self, micros: Option<Micros>) {
        self.lock_timeout_micros.store(micros.unwrap_or(0), Ordering::Relaxed);
    }

    /// Marks a snapshot that is kept until it is dropped, and read only beside a newer one. It does not make a cluster's leader busy.
    pub fn set_dormant(&self) {
        if !self.is_dormant.swap(true, Ordering::Relaxed) {
            self.store.views.dormant_count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Marks work that no user asked for. A wait for its locks does not count towards a user's lock timeout.
    pub fn set_background(&self) {
        self.is_background.store(true, Ordering::Relaxed);
        self.store.locks.set_background(self.id, true);
    }

    /// Sets the deadlock timeout. In a cycle of waiting transactions, the one with the shortest timeout is
    /// the victim.
    pub fn set_deadlock_timeout(&self, micros: Micros) {
        self.deadlock_timeout_micros.store(micros, Ordering::Relaxed);
    }

    /// The transaction changes the definition of this tree's table: others that have written to it by then cannot commit (40001).
    /// Locks keep that from happening; this is what notices when they do not.
    pub fn redefine(&self, tree: TreeId) {
        lock(&self.schema).redefined.push((tree, self.mark.load(Ordering::Relaxed)));
    }

    /// Before a write: records under which version of the schema it writes to a tree first.
    #[inline]
    pub(crate) fn record_schema(&self, tree: TreeId, writes: &WriteSet) {
        let version = self.store.schema_version.load(Ordering::Acquire);
        if version != self.schema_version && !writes.has_tree(tree) {
            lock(&self.schema).later.entry(tree).or_insert(version);
        }
    }

    /// Says to which session the transaction belongs: whoever waits for what that holds waits for this transaction, while
    /// this waits. The first session counts.
    pub fn set_session(&self, session: &Arc<SessionLocks>) {
        self.session.get_or_init(|| session.clone());
    }

    /// Reads what `other` reads now. For a REPEATABLE READ transaction that has read and written nothing so far. Errors: 25000 if either
    /// has ended.
    pub fn adopt_snapshot(&self, other: &Txn) -> Result<()> {
        debug_assert!(self.options.isolation == Isolation::RepeatableRead && !other.is_time_travel);
        self.check_open()?;
        let adopted = other.reading().as_ref().map(|it| {
            self.store.views.hold(it.timestamp);
            Reading { timestamp: it.timestamp, view: it.view.clone(), epoch: it.epoch }
        });
        let old = self.reading_mut().replace(adopted.ok_or_else(not_open)?);
        if let Some(old) = old {
            self.store.views.release(old.timestamp);
        }
        Ok(())
    }

    /// Reads from now on, at any level: nothing was read or written so far but by who says so here. For a transaction that
    /// has only taken locks. Errors: 25000.
    pub fn restart_snapshot(&self) -> Result<()> {
        self.check_open()?;
        if self.is_serializable() {
            self.store.conflicts.end(self.id, self.store.views.published());
        }
        self.replace_snapshot(take_snapshot(&self.store, self.id, self.options));
        Ok(())
    }

    pub(crate) fn replace_snapshot(&self, Snapshot { timestamp, view, epoch }: Snapshot) {
        let old = self.reading_mut().replace(Reading { timestamp, view, epoch });
        if let Some(old) = old {
            self.store.views.release(old.timestamp);
        }
    }

    /// Whether it may not write, and is on a cluster's node that did not lead when it began.
    #[inline]
    pub fn is_on_follower(&self) -> bool {
        self.options.read_only && self.store.replica.get().is_some_and(|it| !it.lets_write(self.id))
    }

    /// Whether it ever wrote something, be it undone since.
    pub fn has_written(&self) -> bool {
        self.has_writes.load(Ordering::Relaxed)
    }

    /// Whether it has not written, and holds no locks but those of plain reads.
    pub fn has_only_read(&self) -> bool {
        !self.has_written() && lock(&self.held).are_of_reads()
    }

    /// The trees that may have a row in its snapshot, in order.
    pub fn trees(&self) -> Vec<TreeId> {
        let Some(view) = self.reading().as_ref().map(|it| it.view.clone()) else { return Vec::new() };
        let mut trees = BTreeSet::from_iter(view.tree.trees());
        view.layers.iter().for_each(|layer| trees.extend(layer.trees()));
        trees.into_iter().collect()
    }

    /// Errors: 25000 when the transaction has ended.
    #[inline]
    pub(crate) fn check_open(&self) -> Result<()> {
        if self.state.load(Ordering::Acquire) != OPEN {
            return Err(not_open());
        }
        Ok(())
    }

    #[inline]
    pub(crate) fn reading(&self) -> RwLockReadGuard<'_, Option<Reading>> {
        self.reading.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn reading_mut(&self) -> RwLockWriteGuard<'_, Option<Reading>> {
        self.reading.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// READ COMMITTED: takes a fresh snapshot if anything was published or merged since.
    pub(crate) fn renew_snapshot(&self) {
        debug_assert_eq!(
            self.options.isolation,
            Isolation::ReadCommitted,
            "higher levels keep their snapshot"
        );
        let is_stale = self.reading().as_ref().is_some_and(|it| !self.store.views.is_current(it.epoch));
        if is_stale {
            self.replace_snapshot(self.store.views.snapshot());
        }
    }

    /// Commits. Answers the commit's timestamp (a transaction without writes: its snapshot's). Errors: 25000 when it has
    /// ended already, 40001 when validation fails, 53100, 58030, 57P03 when the store is closed (in all these nothing
    /// is committed and the transaction is rolled back); 08007 when a sync failed and nobody knows. Suspends on the
    /// disk. Dropping the future before the point of no return rolls back; after it, the commit completes anyway.
    pub async fn commit(self: &Arc<Self>, cx: &Cx) -> Result<Timestamp> {
        if self.state.compare_exchange(OPEN, COMMITTING, Ordering::AcqRel, Ordering::Acquire).is_err() {
            return Err(not_open());
        }
        match self.sharded.get().filter(|it| it.takes_part(self.has_metadata_writes())) {
            Some(sharded) => sharded.commit(cx, MetadataCommit(self.clone())).await,
            None => self.commit_here(cx, None).await,
        }
    }

    pub(crate) fn has_metadata_writes(&self) -> bool {
        self.has_logged_changes() || !lock(&self.writes).is_empty()
    }

    /// The rows that depend on the commit's place in the order, and its timestamp if one of them names it.
    async fn ordered_rows(
        &self,
        cx: &Cx,
        decision: Option<(&[u8], Timestamp)>,
    ) -> Result<(Option<Box<SealedWrites>>, Option<Timestamp>)> {
        let mut rows = WriteSet::default();
        if self.has_logged_changes() {
            self.take_change_position(cx, &mut rows).await?;
        }
        let timestamp = decision.map(|(key, after)| {
            let timestamp = lock(&self.store.sequencer).last_timestamp.max(after).next();
            rows.write(SHARD_DECISIONS, key, Some(&timestamp.0.to_be_bytes()), 0);
            timestamp
        });
        Ok(((!rows.is_empty()).then(|| Box::new(rows.seal(false))), timestamp))
    }

    /// For `decision`, see [`MetadataCommit::decide`].
    pub(crate) async fn commit_here(
        self: &Arc<Self>,
        cx: &Cx,
        decision: Option<(&[u8], Timestamp)>,
    ) -> Result<Timestamp> {
        let ending = Ending(self);
        let snapshot = self.reading().as_ref().map_or(Timestamp::ZERO, |it| it.timestamp);
        if decision.is_none() && !self.has_metadata_writes() {
            if self.is_serializable() {
                self.commit_reads()?;
            }
            return Ok(snapshot);
        }
        debug_assert!(!self.options.read_only, "a read-only transaction has no writes");
        probe!(self.store.hooks, "commit: asked for");
        let _commit = self.time(crate::Phase::Commit);
        self.flush_changes();
        // On a full disk this commit may wait for a checkpoint, which must be able to free the pages that it replaces.
        let unpinned = self.unpin_pages();
        self.store.wait_for_memory(cx, self.written_bytes() as u64).await?;
        // A commit is in memory or in pieces, never in both.
        while lock(&self.writes).has_spilled() && self.spill(cx).await? {}
        let writes = std::mem::take(&mut *lock(&self.writes));
        let is_adopted = writes.has_spilled()
            || writes.byte_count() >= ADOPT_BYTES_MIN
            || buggify!(self.store.hooks, "commit: a small one adopted");
        let mut sealed = writes.seal(is_adopted);
        if injected_bug!(self.store.hooks, SpillForgetsRollback) {
            sealed.forget_rollbacks();
        }
        if injected_bug!(self.store.hooks, SpillPiecesReversed) {
            sealed.reverse_pieces();
        }
        let writes = Arc::new(sealed);
        if let Some(limit_bytes) = self.store.quota.limit_bytes() {
            Box::pin(self.store.check_quota(cx, &writes, limit_bytes)).await?;
        }
        if self.store.tiering.has_had_objects() {
            Box::pin(self.store.tier_mover().recall_written(cx, &writes)).await?;
        }
        let encoding = self.store.encode(cx, self.id, &writes).await?;
        let is_ordered = self.has_logged_changes() || self.store.sharding.has_map.load(Ordering::Relaxed);
        let (turn, (change_entry, timestamp)) = match is_ordered || decision.is_some() {
            true => {
                (Some(self.store.change_order.turn.enter().await), self.ordered_rows(cx, decision).await?)
            }
            false => (None, (None, None)),
        };
        let frame = encoding.finish(cx, &writes, change_entry.as_deref()).await?;
        let durability = lock(&self.durability).unwrap_or_else(|| self.store.durability());
        let needs_sync = durability == Durability::Full;
        let member = self
            .is_serializable()
            .then_some(self.id)
            .or_else(|| lock(&self.held).transition.as_ref()?.member);
        let schema =
            WrittenUnder { version: self.schema_version, changes: std::mem::take(&mut *lock(&self.schema)) };
        let prepared = Prepared {
            txn: self.id,
            writes,
            change_entry,
            frame,
            is_adopted,
            needs_sync,
            member,
            schema,
            timestamp,
        };
        let hand_over = || std::mem::take(&mut *lock(&self.held));
        let slot = self.store.sequence(cx, prepared, hand_over).await?;
        // The point of no return: what is left to end here is the snapshot.
        drop((turn, unpinned, ending));
        let _replication = self.store.replica.get().and_then(|_| self.time(crate::Phase::Replication));
        self.store.wait_for_commit(cx, slot).await
    }

    fn forget_unfinished_reads(&self) {
        lock(&self.awaited).take();
        *lock(&self.joins) = Default::default();
    }

    /// Lets go of the tree versions that it has read. Its snapshot counts as open until the answer is dropped.
    fn unpin_pages(&self) -> Option<OpenSnapshot<'_>> {
        self.forget_unfinished_reads();
        self.reading_mut()
            .take()
            .map(|reading| OpenSnapshot { store: &self.store, timestamp: reading.timestamp })
    }

    /// Writes out what the write set has in memory. `false`: there is nothing, or nowhere to put it. Errors: 53100, 58030, disk errors; the writes stay
    /// where they are.
    fn spill<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let spilled = SpilledPiece::footprint_of(lock(&self.writes).pieces().0);
            self.store.check_spill_quota(spilled.bytes)?;
            let Some(frozen) = lock(&self.writes).freeze() else { return Ok(false) };
            probe!(self.store.hooks, "spill: a piece of a write set");
            let filter_bytes_max = self.store.piece_filter_bytes_max(lock(&self.writes).piece_bytes());
            let reserved = self.store.reserve_for_spill(cx, frozen.footprint()).await;
            let previous = lock(&self.writes).pieces().0.last().cloned();
            let written = match reserved {
                Ok(()) => {
                    SpilledPiece::write(&self.store.pages, cx, &frozen, previous, filter_bytes_max).await
                }
                Err(error) => Err(error),
            };
            match written {
                Ok(piece) => lock(&self.writes).settle(&frozen, piece),
                Err(error) => {
                    drop(frozen);
                    lock(&self.writes).thaw();
                    return Err(error);
                }
            }
            drop(frozen);
            self.merge_pieces(cx).await?;
            Ok(true)
        })
    }

    /// Merges pieces that have become many. Errors: as [`Txn::spill`], but for a full disk: then they stay as they are.
    async fn merge_pieces(&self, cx: &Cx) -> Result<()> {
        let count = self.store.options.piece_count_max();
        loop {
            let pieces = tiers::to_be_merged(lock(&self.writes).pieces().0, count);
            let Some(pieces) = pieces else { return Ok(()) };
            let merged_bytes: usize = pieces.iter().map(|piece| piece.byte_count()).sum();
            let other_bytes = lock(&self.writes).piece_bytes().saturating_sub(merged_bytes);
            let filter_bytes_max = self.store.piece_filter_bytes_max(other_bytes);
            let reserved = self.store.reserve_for_spill(cx, SpilledPiece::footprint_of(&pieces)).await;
            let merged = match reserved {
                Ok(()) => SpilledPiece::merge(&self.store.pages, cx, &pieces, filter_bytes_max).await,
                Err(error) => Err(error),
            };
            match merged {
                Ok(merged) => tiers::replace(lock(&self.writes).pieces_mut(), &pieces, merged),
                Err(error) if error.code() == SqlState::DISK_FULL => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }

    /// Rolls back. No effect on a transaction that has ended or is past its point of no return.
    pub fn rollback(&self) {
        if self.state.compare_exchange(OPEN, ENDED, Ordering::AcqRel, Ordering::Acquire).is_ok() {
            self.end();
        }
    }

    /// Ends a transaction that has changed nothing: what it read was given out, so it counts as committed. Errors: 40001.
    pub fn finish(&self) -> Result<()> {
        let is_over = !self.is_serializable() || !self.is_open() || self.has_writes.load(Ordering::Relaxed);
        let outcome = if is_over { Ok(()) } else { self.commit_reads() };
        self.rollback();
        outcome
    }

    /// A SERIALIZABLE one ends without writes. Errors: 40001, also where another node may have committed what it conflicts with.
    fn commit_reads(&self) -> Result<()> {
        debug_assert!(self.is_serializable(), "only SSI tracks reads");
        match self.store.replica.get().is_some_and(|it| !it.lets_write(self.id)) {
            true => Err(crate::replica::not_leader()),
            false => self.store.conflicts.commit(self.id, None),
        }
    }

    /// Records what it is about to read. Errors: 40001.
    #[inline]
    pub(crate) fn record_read(&self, mode: ReadMode, what: Access<'_>) -> Result<()> {
        self.observe(&what, false);
        if self.is_serializable() { self.record_serializable_read(mode, what) } else { Ok(()) }
    }

    /// Apart, so that the other levels pay for no call.
    #[inline(never)]
    fn record_serializable_read(&self, mode: ReadMode, what: Access<'_>) -> Result<()> {
        use orrery_base::system_trees::SystemTree::*;
        let (Access::Key(tree, _) | Access::Range(tree, _) | Access::Tree(tree)) = what;
        // Schema locks protect the catalog, which is mostly read from a cache. Its reads would only make unrelated changes conflict.
        if [State, Tables, Statistics, Sequences, Views, Functions, Comments, Security]
            .iter()
            .any(|catalog| catalog.id() == tree)
        {
            return Ok(());
        }

        match mode {
            ReadMode::Snapshot => self.store.conflicts.read(self.id, what),
            ReadMode::Current => {
                lock(&self.read_under_locks).get_or_insert_default().append(what);
                Ok(())
            }
        }
    }

    /// Whether what it reads and writes is recorded.
    #[inline]
    pub(crate) fn is_serializable(&self) -> bool {
        self.options.isolation == Isolation::Serializable
    }

    /// Whether it still takes reads and writes.
    pub fn is_open(&self) -> bool {
        self.state.load(Ordering::Acquire) == OPEN
    }

    /// Gives back whatever it still has.
    pub(crate) fn end(&self) {
        self.state.store(ENDED, Ordering::Release);
        if let Some(sharded) = self.sharded.get() {
            sharded.end();
        }
        if self.has_writes.load(Ordering::Relaxed) {
            let writes = std::mem::take(&mut *lock(&self.writes));
            drop(writes);
        }
        if self.has_erased() {
            // It would keep the erased pages from being wiped.
            self.forget_unfinished_reads();
        }
        if let Some(reading) = self.reading_mut().take() {
            self.store.views.release(reading.timestamp);
        }
        if self.is_serializable() {
            self.store.conflicts.end(self.id, self.store.views.published());
        }
        lock(&self.held).release_all(&self.store.locks, self.id);
    }
}

struct OpenSnapshot<'a> {
    store: &'a Store,
    timestamp: Timestamp,
}

impl Drop for OpenSnapshot<'_> {
    fn drop(&mut self) {
        self.store.views.release(self.timestamp);
    }
}

/// Ends a committing transaction when dropped: after an error, a dropped future, or the point of no return.
struct Ending<'a>(&'a Arc<Txn>);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.end();
        self.0.store.forget_chunks(self.0.id);
    }
}

impl Drop for Txn {
    fn drop(&mut self) {
        // Rows of a query that commits by itself were read until now; nobody is left to hear that it was refused.
        let _ = self.finish();
        if *self.is_dormant.get_mut() {
            self.store.views.dormant_count.fetch_sub(1, Ordering::Relaxed);
        }
        if *self.is_background.get_mut() {
            self.store.locks.set_background(self.id, false);
        }
        if let Some(reader) = self.reader.take() {
            self.store.give_reader(reader);
        }
    }
}

/// A snapshot; that of a SERIALIZABLE transaction makes it a member of those that are held against each other.
fn take_snapshot(store: &Store, id: TxnId, options: TxnOptions) -> Snapshot {
    if options.isolation != Isolation::Serializable {
        return store.views.snapshot();
    }
    store.conflicts.begin(id, options.read_only, || {
        let snapshot = store.views.snapshot();
        (snapshot.timestamp, snapshot)
    })
}

fn not_open() -> Error {
    Error::new(SqlState::INVALID_TRANSACTION_STATE, "the transaction has ended")
}
