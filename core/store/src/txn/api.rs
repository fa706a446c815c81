//! Implements [`Transaction`] for [`Txn`], which is the interface that SQL uses.

use super::Txn;
use crate::commit::Access;
use crate::lock::compacted::{CompactedLocks, GATE_WAITER, SearchedAt};
use crate::lock::moves::KeyEvent;
use crate::lock::session::SessionLocks;
use crate::lock::{
    Attempt, LockId, Modes, Requester, WaitOutcome, WaitSlot, deadlock, not_available, row_mode, table_mode,
    timed_out,
};
use crate::long_values::versions::JoinedVersions;
use crate::mem::write_set::OwnWrite;
use crate::sharded::lease::lock_outcome;
use orrery_base::kv::{
    AdvisoryKey, AdvisoryMode, AdvisoryScope, Isolation, KeyRange, Lookup, Period, ReadMode, RowFate,
    RowLock, Savepoint, Scan, TableLock, Transaction, Versions, Wait,
};
use orrery_base::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use orrery_base::long_values::{ColumnSet, RowWrite};
use orrery_base::task::lock;
use orrery_base::{
    BoxFuture, Cx, Error, PagePtr, Result, SqlState, Timestamp, TreeId, TxnId, injected_bug, probe,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

impl Transaction for Txn {
    fn id(&self) -> TxnId {
        self.id
    }

    fn isolation(&self) -> Isolation {
        self.options.isolation
    }

    fn snapshot_timestamp(&self) -> Timestamp {
        self.reading().as_ref().map_or(Timestamp::ZERO, |it| it.timestamp)
    }

    fn sharding(&self) -> Option<&dyn orrery_base::sharding::Sharding> {
        Some(self)
    }

    fn begin_statement(&self) -> Result<()> {
        self.check_open()?;
        let mark = self.next_mark();
        self.statement_start.store(mark, Ordering::Relaxed);
        if self.options.isolation == Isolation::ReadCommitted {
            self.renew_snapshot();
            // It cannot commit (REPL4), and a later leader's commits ignore its locks and reuse the ids of its new trees.
            let is_deposed = self.store.replica.get().is_some_and(|it| !it.lets_write(self.id));
            if is_deposed && self.has_written() && !self.uses_leases() {
                return Err(crate::replica::not_leader());
            }
        }
        Ok(())
    }

    fn get(&self, tree: TreeId, key: &[u8], mode: ReadMode, found: &mut dyn FnMut(&[u8])) -> Result<Lookup> {
        self.get_columns(tree, key, mode, ColumnSet::ALL, found)
    }

    fn get_columns(
        &self,
        tree: TreeId,
        key: &[u8],
        mode: ReadMode,
        wanted: ColumnSet,
        found: &mut dyn FnMut(&[u8]),
    ) -> Result<Lookup> {
        self.read_key(tree, key, mode, wanted, found)
    }

    fn try_write_row(&self, tree: TreeId, key: &[u8], write: &RowWrite<'_>) -> Result<Option<PagePtr>> {
        self.write_row(tree, key, write)
    }

    fn prefetch_keys(&self, tree: TreeId, keys: &[&[u8]]) {
        if let Some(Ok((part, access))) = self.store.routed_tree(tree).map(|it| self.route(it)) {
            return part.prefetch(&access, keys);
        }
        let (reading, reader) = (self.reading(), self.reader.as_ref());
        if let Some((reading, reader)) = reading.as_ref().zip(reader).filter(|_| !self.is_time_travel) {
            self.store.pages.prefetch_keys(&reading.view.tree, &reader.pin(), tree, keys);
        }
    }

    fn load<'a>(&'a self, cx: &'a Cx, missing: PagePtr) -> BoxFuture<'a, Result<()>> {
        self.store.scrubber().consider_conversion();
        Box::pin(async move {
            if missing.is_remote_read() {
                return self.sharded_part()?.load(cx, missing).await;
            }
            if self.is_time_travel && missing.unit_count > 1 {
                let long = self.store.pages.load_unless_long(cx, missing).await?;
                lock(&self.lookups).long.extend(long);
                return Ok(());
            }
            let loaded = self.store.pages.load(cx, missing).await;
            *lock(&self.awaited) = None;
            loaded
        })
    }

    fn scan(&self, tree: TreeId, range: KeyRange, mode: ReadMode, reverse: bool) -> Result<Box<dyn Scan>> {
        if let Some(sharded) = self.store.routed_tree(tree) {
            self.record_read(mode, Access::Range(tree, &range))?;
            return self.route(sharded).map(|(part, access)| part.scan(&access, range, mode, reverse));
        }
        self.scan_joined(tree, range, mode, reverse)
    }

    fn versions_since(&self, tree: TreeId) -> Result<Timestamp> {
        self.known_since(tree)
    }

    fn versions(&self, tree: TreeId, range: KeyRange, period: Period) -> Result<Box<dyn Versions>> {
        if let Some(tree) = self.store.routed_tree(tree) {
            return self.sharded_versions(tree, range, period);
        }
        Ok(Box::new(JoinedVersions::new(tree, self.scan_versions(tree, range, period)?)))
    }

    fn scan_prefix(&self, tree: TreeId, prefix: &[u8], used: Option<Box<dyn Scan>>) -> Result<Box<dyn Scan>> {
        if let Some(mut scan) = used
            && scan.restart(prefix)
        {
            self.check_open()?;
            self.observe(&Access::Key(tree, prefix), false);
            // The range is two allocations, for each row that a join looks up.
            if self.is_serializable() {
                self.record_read(ReadMode::Snapshot, Access::Range(tree, &KeyRange::prefix(prefix)))?;
            }
            return Ok(scan);
        }
        self.scan(tree, KeyRange::prefix(prefix), ReadMode::Snapshot, false)
    }

    fn split(&self, tree: TreeId, range: &KeyRange, parts: usize) -> Vec<KeyRange> {
        match self.reading().as_ref() {
            Some(reading) => self.store.pages.split(&reading.view.tree, tree, range, parts),
            None => vec![range.clone()],
        }
    }

    fn estimated_row_count(&self, tree: TreeId) -> u64 {
        if let Some((row_count, _)) = self.sharded_size(tree) {
            return row_count;
        }
        let Some((view, _)) = self.reading().as_ref().map(|it| (it.view.clone(), it.timestamp)) else {
            return 0;
        };
        let in_tree = self.store.pages.tree_stats(&view.tree, tree).entry_count;
        // New and changed rows cannot be told apart without reading the tree: an estimate from above.
        let own =
            if self.has_writes.load(Ordering::Acquire) { lock(&self.writes).entry_count(tree) } else { 0 };
        own + in_tree + view.layers.iter().map(|layer| layer.entry_count(tree)).sum::<u64>()
    }

    fn estimated_byte_count(&self, tree: TreeId) -> u64 {
        if let Some((_, bytes)) = self.sharded_size(tree) {
            return bytes;
        }
        let view = self.reading().as_ref().map(|it| it.view.clone());
        view.map_or(0, |view| {
            tree.with_long_values().map(|tree| self.store.pages.tree_stats(&view.tree, tree).page_bytes).sum()
        })
    }

    fn put(&self, tree: TreeId, key: &[u8], value: &[u8]) -> Result<()> {
        check_value_len(value.len())?;
        self.write(tree, key, Some(value))
    }

    fn delete(&self, tree: TreeId, key: &[u8]) -> Result<()> {
        if self.has_erased() {
            self.log_delete(tree, key)?;
        }
        self.write(tree, key, None)
    }

    fn record_move(&self, tree: TreeId, from: &[u8], to: Option<&[u8]>) {
        let Some(to) = to else { return self.record_key_event(tree, from, KeyEvent::LeftTree) };
        // The arrival comes first, so that whoever follows the move does not meet it.
        self.record_key_event(tree, to, KeyEvent::Arrived);
        self.record_key_event(tree, from, KeyEvent::MovedTo(to.to_vec()));
    }

    fn row_fate(&self, tree: TreeId, key: &[u8], step: u64) -> RowFate {
        if self.store.sharded_tree(tree).is_some() || self.uses_leases() {
            return RowFate::Untracked;
        }
        if injected_bug!(self.store.hooks, MovedRowIsLost) {
            return RowFate::Stayed;
        }
        self.store.moves.fate(tree, key, self.snapshot_timestamp(), step)
    }

    fn log_change(&self, write: &mut dyn FnMut(&mut Vec<u8>)) -> Result<()> {
        self.append_change(write)
    }

    fn try_delete_ranges(&self, table: TreeId, ranges: &[(TreeId, KeyRange)]) -> Result<bool> {
        Ok(ranges.iter().all(|it| self.store.sharded_tree(it.0).is_none())
            && self.lock_and_delete_ranges(table, ranges)?)
    }

    fn excludes_writers_of(&self, table: TreeId) -> bool {
        let held = lock(&self.held);
        [TableLock::Exclusive, TableLock::AccessExclusive]
            .into_iter()
            .any(|it| held.has_table_mode(table, table_mode(it)))
    }

    fn drop_tree(&self, tree: TreeId) -> Result<()> {
        self.check_writable()?;
        self.record_write(Access::Tree(tree))?;
        if self.store.sharded_tree(tree).is_some() {
            self.write(crate::sharded::SHARDED_TREES, &tree.0.to_be_bytes(), None)?;
        }
        self.store.conflicts.drop_tree(self.id, tree);
        if let Some(long_values) = tree.long_values().filter(|_| self.may_have_long_values(tree)) {
            lock(&self.writes).drop_tree(long_values, self.mark.load(Ordering::Relaxed));
        }
        lock(&self.writes).drop_tree(tree, self.mark.load(Ordering::Relaxed));
        self.has_writes.store(true, Ordering::Release);
        Ok(())
    }

    #[inline]
    fn needs_spill(&self) -> bool {
        self.is_under_pressure() || self.sharded.get().is_some_and(|part| part.needs_flush())
    }

    fn has_many_locks(&self) -> bool {
        let held = lock(&self.held);
        held.compacted().is_some() || held.row_count() >= self.store.locks.many_rows() / 16
    }

    fn spill_writes<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            if self.is_due_to_spill(lock(&self.writes).byte_count()) && !self.store.options.read_only {
                self.spill(cx).await?;
            }
            self.record_written_anew();
            if let Some(part) = self.sharded.get().filter(|part| part.needs_flush()) {
                part.flush(cx).await?;
            }
            if self.pressure.has_locks_to_store.swap(false, Ordering::Relaxed)
                && !self.store.options.read_only
            {
                Box::pin(self.store_locks(cx)).await?;
            }
            Ok(())
        })
    }

    fn spill_appended_rows<'a>(&'a self, cx: &'a Cx) -> Option<BoxFuture<'a, Result<()>>> {
        if !self.has_appended_many() {
            return None;
        }
        Some(Box::pin(async move { self.spill(cx).await.map(|_| self.record_written_anew()) }))
    }

    fn is_going_to_write(&self, tree: TreeId, key: &[u8]) -> Result<()> {
        self.record_write(Access::Key(tree, key))
    }

    fn savepoint(&self) -> Savepoint {
        Savepoint(u64::from(self.next_mark()))
    }

    fn rollback_to(&self, savepoint: Savepoint) {
        debug_assert!(
            mark_of(savepoint) <= self.mark.load(Ordering::Relaxed),
            "the savepoint is one of this transaction"
        );
        self.undo_writes_to(savepoint);
        if self.is_serializable() {
            // Before others may change it.
            let recorded = lock(&self.read_under_locks).take().unwrap_or_default();
            self.store.conflicts.read_under_locks(self.id, &recorded);
        }
        if let Some(sharded) = self.sharded.get() {
            sharded.unlock_from(mark_of(savepoint));
        }
        // With its lock gone others write to the table, and must not fail for a change that was undone.
        lock(&self.schema).redefined.retain(|it| it.1 < mark_of(savepoint));
        lock(&self.held).rollback_to(mark_of(savepoint), &self.store.locks, self.id);
    }

    fn undo_writes_to(&self, savepoint: Savepoint) {
        if !injected_bug!(self.store.hooks, RollbackKeepsWrites) {
            if let Some(sharded) = self.sharded.get() {
                sharded.undo_writes_from(mark_of(savepoint));
            }
            self.undo_changes_from(mark_of(savepoint));
            if let Some(moves) = &mut lock(&self.held).moves {
                moves.rollback_to(mark_of(savepoint));
            }
            let keeps_some = lock(&self.writes).rollback_to(mark_of(savepoint));
            self.record_written_anew();
            if keeps_some {
                probe!(self.store.hooks, "spill: rolled back to a savepoint within a piece");
                // What comes next must not be taken for what was undone.
                self.next_mark();
            }
        }
    }

    fn try_lock(&self, tree: TreeId, key: &[u8], mode: RowLock) -> Result<bool> {
        if let Some(tree) = self.store.routed_tree(tree) {
            return self.route(tree).map(|(part, access)| part.try_lock(&access, key, mode));
        }
        self.attempt(LockId::of_row(tree, key), row_mode(mode))
    }

    fn lock<'a>(
        &'a self,
        cx: &'a Cx,
        tree: TreeId,
        key: &'a [u8],
        mode: RowLock,
        wait: Wait,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            if let Some(tree) = self.store.routed_tree(tree) {
                let ((part, access), _waiting) = (self.route(tree)?, self.wait_in_shard());
                let row = crate::sharded::RowToLock { tree: access.tree, key: key.to_vec(), mode };
                return lock_outcome(part.lock(cx, access.view, row, wait).await?, wait);
            }
            self.acquire(cx, LockId::of_row(tree, key), Some((tree, key)), row_mode(mode), wait).await
        })
    }

    fn try_lock_table(&self, table: TreeId, mode: TableLock) -> Result<bool> {
        if lock(&self.held).has_table_mode(table, table_mode(mode)) {
            return Ok(true);
        }
        self.attempt(LockId::Table(table), table_mode(mode))
    }

    fn lock_table<'a>(
        &'a self,
        cx: &'a Cx,
        table: TreeId,
        mode: TableLock,
        wait: Wait,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.acquire(cx, LockId::Table(table), None, table_mode(mode), wait))
    }
}

/// Errors: 54000.
#[inline]
pub(crate) fn check_value_len(len: usize) -> Result<()> {
    if len > VALUE_BYTES_MAX {
        let detail = format!("it has {len} bytes; the limit is {VALUE_BYTES_MAX}");
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "value is too long").with_detail(detail));
    }
    Ok(())
}

/// Errors: 54000.
#[inline]
pub(crate) fn check_key_len(len: usize) -> Result<()> {
    if len > KEY_BYTES_MAX {
        let detail = format!("it has {len} bytes; the limit is {KEY_BYTES_MAX}");
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, crate::KEY_TOO_LONG).with_detail(detail));
    }
    Ok(())
}

fn mark_of(savepoint: Savepoint) -> u32 {
    u32::try_from(savepoint.0).expect("savepoints come from the 32-bit mark")
}

impl Txn {
    /// Scans what this store has of a tree, even of one that is sharded. The shards keep the rows of a dropped tree for a while.
    /// Rows come as they are stored, so a copy needs the tree of their long values too.
    pub fn scan_here(
        &self,
        tree: TreeId,
        range: KeyRange,
        mode: ReadMode,
        reverse: bool,
    ) -> Result<Box<dyn Scan>> {
        if self.is_time_travel {
            return Ok(Box::new(self.scan_history(tree, range, reverse)?));
        }
        Ok(Box::new(self.scan_range(tree, range, mode, reverse)?))
    }

    #[inline]
    pub(crate) fn next_mark(&self) -> u32 {
        self.flush_changes();
        self.mark.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Makes own writes so far visible to snapshot reads, without renewing the snapshot: for the key-value interface,
    /// whose every write is a statement of its own.
    pub fn begin_own_statement(&self) -> Result<()> {
        let mark = self.next_mark();
        self.statement_start.store(mark, Ordering::Relaxed);
        Ok(())
    }

    /// Whether this transaction itself deleted the key.
    pub fn has_deleted(&self, tree: TreeId, key: &[u8]) -> bool {
        if let Some(tree) = self.store.routed_tree(tree) {
            return self.route(tree).is_ok_and(|(part, access)| part.has_deleted(&access, key));
        }
        let writes = lock(&self.writes);
        match writes.get(tree, key, u32::MAX) {
            OwnWrite::None => writes.is_range_deleted(tree, key, u32::MAX),
            own => own == OwnWrite::Deleted,
        }
    }

    pub(crate) fn check_writable(&self) -> Result<()> {
        self.check_open()?;
        if self.options.read_only {
            self.store.refuse_if_read_only()?;
            return Err(Error::new(
                SqlState::READ_ONLY_SQL_TRANSACTION,
                "cannot write in a read-only transaction",
            ));
        }
        Ok(())
    }

    /// Errors: 40001.
    #[inline]
    pub(super) fn record_write(&self, what: Access<'_>) -> Result<()> {
        self.observe(&what, true);
        if self.is_serializable() { self.store.conflicts.write(self.id, what) } else { Ok(()) }
    }

    #[inline]
    fn write(&self, tree: TreeId, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.check_writable()?;
        check_key_len(key.len())?;
        self.record_write(Access::Key(tree, key))?;
        if let Some(tree) = self.store.routed_tree(tree) {
            return self.write_sharded(tree, key, value);
        }
        let mut writes = lock(&self.writes);
        if writes.byte_count() > self.store.write_set_budget() {
            return Err(Error::new(
                SqlState::OUT_OF_MEMORY,
                "the transaction's changes do not fit into memory",
            )
            .with_hint("commit more often, or raise the store's memory"));
        }
        self.record_schema(tree, &writes);
        debug_assert!(
            self.statement_start.load(Ordering::Relaxed) <= self.mark.load(Ordering::Relaxed),
            "a statement does not see its own writes"
        );
        let follows_deletion = writes.write(tree, key, value, self.mark.load(Ordering::Relaxed));
        writes.count_in(&self.store.gauges.write_sets);
        self.record_written(writes.byte_count());
        drop(writes);
        if follows_deletion && value.is_some() {
            self.record_key_event(tree, key, KeyEvent::Arrived);
        }
        self.has_writes.store(true, Ordering::Release);
        Ok(())
    }

    #[cold]
    fn record_key_event(&self, tree: TreeId, key: &[u8], event: KeyEvent) {
        lock(&self.held).moves.get_or_insert_default().record(
            tree,
            key,
            event,
            self.mark.load(Ordering::Relaxed),
        );
    }

    fn attempt(&self, id: LockId, mode: u8) -> Result<bool> {
        let (searched_at, rivals) = self.store.locks.search_compacted(id, self.id, mode);
        Ok(rivals.is_empty() && self.attempt_in_table(id, mode, searched_at)?)
    }

    #[inline]
    fn attempt_in_table(&self, id: LockId, mode: u8, searched_at: SearchedAt) -> Result<bool> {
        self.check_open()?;
        if self.uses_leases()
            && let Some(is_held) = self.has_leased(id, mode)
        {
            return Ok(is_held);
        }
        if let LockId::Row(hash) = id {
            let mut held = lock(&self.held);
            let mark = self.mark.load(Ordering::Relaxed);
            // While its list is private, nobody else has had a lock to compact (PRIV1).
            if self.is_open()
                && let Some(row_count) = held.take_private(hash, mode, mark, &self.store.locks)
            {
                self.consider_compaction(&mut held, row_count);
                return Ok(true);
            }
        }
        Ok(match self.store.locks.attempt(id, self.id, mode)? {
            Attempt::Held => true,
            Attempt::Granted(before) => self.record_lock(id, mode, before, searched_at),
            Attempt::Conflict => false,
        })
    }

    /// Records a granted lock. A lock granted to a transaction that has ended meanwhile is given back at once.
    /// `false` if it must be asked for again (COMPACT2).
    #[inline]
    fn record_lock(&self, id: LockId, mode: u8, before: Modes, searched_at: SearchedAt) -> bool {
        let mut held = lock(&self.held);
        let counts = !self.store.locks.must_give_back(id, self.id, mode, searched_at);
        if counts && self.is_open() {
            held.record(id, mode, before, self.mark.load(Ordering::Relaxed));
            held.consider_privacy(&self.store.locks, self.id);
            let row_count = held.row_count();
            self.consider_compaction(&mut held, row_count);
        } else {
            self.store.locks.reduce(id, self.id, before);
        }
        counts
    }

    async fn acquire(
        &self,
        cx: &Cx,
        id: LockId,
        row: Option<(TreeId, &[u8])>,
        mode: u8,
        wait: Wait,
    ) -> Result<bool> {
        let table = &self.store.locks;
        loop {
            let (searched_at, rivals) = table.search_compacted(id, self.id, mode);
            let gate = closed_gate(cx, rivals, id, mode).await?;
            if gate.is_none() {
                if self.attempt_in_table(id, mode, searched_at)? {
                    return Ok(true);
                } else if self.uses_leases() {
                    return Box::pin(self.lease(cx, id, mode, wait)).await;
                } else if table.is_outdated(id, searched_at) {
                    continue;
                }
            }
            match wait {
                Wait::Nowait => return Err(not_available()),
                Wait::Skip => return Ok(false),
                Wait::Block => {}
            }
            let (awaited, awaited_mode, hold) = match gate {
                Some(gate) => (gate, GATE_WAITER, Hold::Nobody),
                None => (id, mode, Hold::Txn(mode, searched_at)),
            };
            match table.enqueue(awaited, self.requester(cx, self.id, row), awaited_mode)? {
                Ok(Attempt::Granted(before)) => self.hold(hold, awaited, before),
                Ok(_) => {}
                Err(slot) => _ = self.wait(cx, LockWait::new(self, awaited, hold, slot)).await?,
            }
            if gate.is_none() && !table.is_outdated(id, searched_at) {
                return Ok(true);
            }
        }
    }

    fn requester(&self, cx: &Cx, owner: TxnId, row: Option<(TreeId, &[u8])>) -> Requester {
        let session = self.session.get().map(|session| session.owner());
        let row = row.map(|(tree, key)| (tree, key.to_vec()));
        let deadlock_timeout = self.deadlock_timeout_micros.load(Ordering::Relaxed);
        debug_assert!(owner == self.id || session.is_some(), "only a session holds locks for a transaction");
        Requester { owner, txn: self.id, session, row, since: cx.now(), deadlock_timeout }
    }

    /// Takes an advisory lock in the session's name, for the session or for this transaction. `Ok(false)` only under
    /// [`Wait::Skip`]. Errors: 40P01, 55P03, 57014. Dropping the future gives the wait up; a lock granted by then is held.
    pub async fn lock_advisory(
        &self,
        cx: &Cx,
        session: &Arc<SessionLocks>,
        (key, mode, scope): (AdvisoryKey, AdvisoryMode, AdvisoryScope),
        wait: Wait,
    ) -> Result<bool> {
        self.check_open()?;
        self.set_session(session);
        if session.attempt(key, mode, scope)? {
            self.record_advisory(session, key, mode, scope);
            return Ok(true);
        }
        match wait {
            Wait::Nowait => return Err(not_available()),
            Wait::Skip => return Ok(false),
            Wait::Block => {}
        }
        let id = LockId::Advisory(key);
        let hold = Hold::Session(session, key, mode, scope);
        match self.store.locks.enqueue(id, self.requester(cx, session.owner(), None), mode as u8)? {
            Ok(_) => {
                self.hold(hold, id, 0);
                Ok(true)
            }
            Err(slot) => self.wait(cx, LockWait::new(self, id, hold, slot)).await,
        }
    }

    fn record_advisory(
        &self,
        session: &Arc<SessionLocks>,
        key: AdvisoryKey,
        mode: AdvisoryMode,
        scope: AdvisoryScope,
    ) {
        if scope == AdvisoryScope::Session {
            return;
        }
        let mut held = lock(&self.held);
        if self.is_open() {
            held.record_advisory(session, key, mode, self.mark.load(Ordering::Relaxed));
        } else {
            session.release_of_txn(key, mode);
        }
    }

    /// Records a lock that was granted.
    fn hold(&self, hold: Hold<'_>, id: LockId, before: Modes) {
        match hold {
            Hold::Txn(mode, searched_at) => _ = self.record_lock(id, mode, before, searched_at),
            Hold::Nobody => self.store.locks.reduce(id, self.id, before),
            Hold::Session(session, key, mode, scope) => {
                session.granted(key, mode, scope);
                self.record_advisory(session, key, mode, scope);
            }
        }
    }

    async fn wait(&self, cx: &Cx, waiting: LockWait<'_>) -> Result<bool> {
        self.give_back_unclaimed_locks();
        let _timer = self.time(crate::Phase::LockWait);
        let timeout = self.lock_timeout_micros.load(Ordering::Relaxed);
        let mut until = (timeout > 0).then(|| cx.now().saturating_add(timeout));
        std::future::poll_fn(|context| {
            cx.wake_on_cancel(context.waker());
            let outcome = waiting.slot.poll(context.waker());
            match outcome {
                WaitOutcome::Granted(_) => return waiting.granted(),
                WaitOutcome::Victim => return Poll::Ready(Err(deadlock())),
                WaitOutcome::Waiting => {}
            }
            cx.check_cancel()?;
            if let Some(until) = &mut until {
                // The clock may have been set back: the wait is no longer for that.
                *until = cx.now().saturating_add(timeout).min(*until);
                if cx.now() >= *until {
                    let is_excused = !self.is_background.load(Ordering::Relaxed)
                        && self.store.locks.waits_for_background(self.id);
                    if !is_excused && waiting.slot.outcome() == WaitOutcome::Waiting {
                        return Poll::Ready(Err(timed_out()));
                    }
                    *until = cx.now().saturating_add(timeout);
                }
                cx.wake_no_later_than(*until);
            }
            // The holder may be a commit whose task was dropped.
            self.store.drive_if_orphaned(cx, context.waker());
            match waiting.slot.outcome() {
                WaitOutcome::Granted(_) => waiting.granted(),
                _ => Poll::Pending,
            }
        })
        .await
    }
}

/// The gate of the first of these transactions whose locks exclude the request.
async fn closed_gate(
    cx: &Cx,
    rivals: Vec<Arc<CompactedLocks>>,
    id: LockId,
    mode: u8,
) -> Result<Option<LockId>> {
    let LockId::Row(hash) = id else { return Ok(None) };
    for rival in rivals {
        if rival.excludes(cx, hash, mode).await? {
            probe!(cx.hooks(), "lock: a compacted lock excludes somebody");
            return Ok(Some(rival.gate));
        }
    }
    Ok(None)
}

/// Leaves the queue when dropped; a lock granted by then is recorded as held, but not one for the session that nobody was told of.
struct LockWait<'a> {
    txn: &'a Txn,
    id: LockId,
    hold: Hold<'a>,
    slot: Arc<WaitSlot>,
    is_answered: AtomicBool,
}

impl<'a> LockWait<'a> {
    fn new(txn: &'a Txn, id: LockId, hold: Hold<'a>, slot: Arc<WaitSlot>) -> Self {
        LockWait { txn, id, hold, slot, is_answered: AtomicBool::new(false) }
    }

    fn granted(&self) -> Poll<Result<bool>> {
        self.is_answered.store(true, Ordering::Relaxed);
        Poll::Ready(Ok(true))
    }
}

/// Who will hold a lock that is waited for.
#[derive(Clone, Copy)]
enum Hold<'a> {
    /// The transaction, in this mode.
    Txn(u8, SearchedAt),
    /// A gate is given back as soon as it is granted.
    Nobody,
    /// The session.
    Session(&'a Arc<SessionLocks>, AdvisoryKey, AdvisoryMode, AdvisoryScope),
}

impl Drop for LockWait<'_> {
    fn drop(&mut self) {
        let store = &self.txn.store;
        match store.locks.leave(self.id, self.txn.id, &self.slot) {
            Some(before) => {
                self.txn.hold(self.hold, self.id, before);
                if let Hold::Session(session, key, mode, AdvisoryScope::Session) = self.hold
                    && !self.is_answered.load(Ordering::Relaxed)
                {
                    session.unlock(key, mode);
                }
            }
            None => probe!(store.hooks, "lock: wait given up"),
        }
        store.kick_if_orphaned();
    }
}
