//! Group commit: the queue of sequenced commits, the batch that is being written to the WAL, and the short
//! lock that guards both.
//!
//! At most one batch is in flight, with one write and one fsync for all its commits. Its leader is the task
//! that polls the disk's replies. If the leader is dropped, another waiter takes over and repeats any request
//! that was not performed. A failed write or fsync poisons the store (I5): nobody knows what reached the
//! disk, so nothing more is written and the commits in flight fail with 08007.
//!
//! A write that fails because the disk is full does not poison the store. Copy-on-write file systems can
//! refuse even a write into a preallocated file. The leader reads the location back. If the batch is not
//! there, it and everything sequenced after it fail with 53100 as if they had never been sequenced, and the
//! next batch uses the same location.

use super::commit_log::CommitLog;
use super::schema::Definitions;
use super::slot::CommitSlot;
use crate::cipher::Cipher;
use crate::lock::held::HeldLocks;
use crate::log::format::{BATCH_HEADER_BYTES, BatchHeader, EncodedFrame, round_up_to_sector, stored_bytes};
use crate::log::space::LogSpace;
use crate::mem::Footprint;
use crate::mem::sealed::SealedWrites;
use crate::pages::LogPosition;
use crate::store::Store;
use orrery_base::disk::{DiskError, DiskErrorKind, DiskOp, DiskReply, FileId};
use orrery_base::task::{IoReply, lock};
use orrery_base::{
    AlignedBuf, Cx, Error, Result, SimHooks, SqlState, Timestamp, TxnId, buggify, injected_bug, probe,
};
use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// A batch takes no more items once it has this size.
const BATCH_BYTES_MAX: u64 = 8 << 20;

/// The owner of the frames that a cluster node writes for its Raft group.
pub const NO_TXN: TxnId = TxnId(0);

/// A sequenced commit.
pub struct Commit {
    /// The commit timestamp.
    pub timestamp: Timestamp,
    pub writes: Arc<SealedWrites>,
    /// Its row in the change log, which is made after the others are sealed. In the WAL it is one of them.
    pub change_entry: Option<Box<SealedWrites>>,
    /// The locks to release once the commit is installed.
    pub locks: HeldLocks,
    /// Whether its writes become a layer of their own.
    pub is_adopted: bool,
}

/// An entry of the queue: a commit, or chunks of a later commit.
pub struct Item {
    pub txn: TxnId,
    /// The bytes for the log; empty if there is no log.
    pub frame: EncodedFrame,
    /// `None` for chunks.
    pub commit: Option<Commit>,
    /// Where the client waits for the outcome.
    pub slot: Arc<CommitSlot>,
    /// Whether the commit is acknowledged only after an fsync.
    pub needs_sync: bool,
}

impl Item {
    /// Panics unless the item can be appended to a log.
    pub fn verify_new(&self) {
        assert!(!self.slot.is_settled(), "an item is queued before it has an outcome");
        assert_eq!(
            self.commit.is_some(),
            self.frame.is_commit,
            "a commit frame is queued with its write set"
        );
    }
}

/// A batch that is written and waits to be installed.
pub struct WrittenBatch {
    /// In log order.
    pub items: Vec<Item>,
    /// The log position after the batch.
    pub end: LogPosition,
}

/// The sequencer's view of the log.
pub struct LogState {
    pub space: LogSpace,
    /// A hash of the database's id.
    pub database: u64,
    /// The position after the last batch that was formed.
    pub end: LogPosition,
    /// Every batch up to this one is durable.
    pub synced_through: u64,
    /// A task waits for this batch to become durable.
    pub sync_wanted: u64,
    /// Files with unsynced batches, oldest first.
    pub unsynced: Vec<u64>,
    /// The superblock says that the log is empty. It must be rewritten before anything is logged.
    pub is_superblock_clean: bool,
    /// That rewrite has begun, so a copy that declares a log may be on disk, whatever `is_superblock_clean`
    /// says.
    pub is_superblock_in_doubt: bool,
}

enum Stage {
    Write {
        file: u64,
        offset: u64,
        data: AlignedBuf,
        done: usize,
    },
    /// The write found the disk full. The first `done` bytes on disk have been read back and match the batch.
    ReadBack {
        file: u64,
        offset: u64,
        data: AlignedBuf,
        done: usize,
        full: DiskError,
    },
    Sync {
        files: VecDeque<u64>,
    },
}

/// The group-commit batch that is being written and synced.
pub struct Batch {
    items: Vec<Item>,
    stage: Stage,
    reply: Option<IoReply>,
    leader: Arc<CommitSlot>,
    needs_sync: bool,
    sync_files: VecDeque<u64>,
    /// Where the batch begins.
    start: LogPosition,
    end: LogPosition,
    /// The size of the batch without the padding of its last sector.
    batch_bytes: usize,
}

/// How the write of a batch ended.
enum BatchOutcome {
    /// The batch is written, and synced if a waiter asked for that.
    Written,
    /// The disk was full, and the batch is not on it.
    Aborted(DiskError),
}

/// Assigns commit timestamps and orders commits for the log. All fields are guarded by one lock.
pub struct Sequencer {
    /// See [`Definitions`].
    pub definitions: Definitions,
    /// `None` for an in-memory database.
    pub log: Option<LogState>,
    /// Sequenced, not yet in a batch.
    pub pending: VecDeque<Item>,
    /// The batch in flight.
    pub in_flight: Option<Batch>,
    /// Batches that are written and not yet installed.
    pub written: VecDeque<WrittenBatch>,
    /// Every batch before this position is installed.
    pub installed: LogPosition,
    /// The last commit timestamp that was assigned.
    pub last_timestamp: Timestamp,
    /// The position of the first chunk of each large transaction that has not committed yet.
    pub unsealed: BTreeMap<TxnId, LogPosition>,
    /// The error that has stopped all writes (I5).
    pub poisoned: Option<Error>,
    /// The tasks that wait for an fsync.
    pub sync_waiters: Vec<Waker>,
}

impl Sequencer {
    /// Returns the items that are sequenced and not yet installed, in log order.
    pub fn items(&self) -> impl Iterator<Item = &Item> {
        let written = self.written.iter().flat_map(|batch| &batch.items);
        written.chain(self.in_flight.iter().flat_map(|batch| &batch.items)).chain(&self.pending)
    }

    /// Returns the position from which the log has every commit that is not installed yet, with all its chunks.
    pub fn replay_position(&self) -> LogPosition {
        let first_chunk = self.unsealed.values().copied().min_by_key(|it| it.batch_no);
        first_chunk.filter(|it| it.batch_no < self.installed.batch_no).unwrap_or(self.installed)
    }

    /// Estimates the space that the sequenced, uninstalled commits will need in the trees.
    pub fn uninstalled(&self) -> Footprint {
        let commits = self.items().filter_map(|item| item.commit.as_ref());
        let mut all = Footprint::default();
        commits.for_each(|commit| {
            all += commit.writes.footprint();
            commit.change_entry.iter().for_each(|it| all += it.footprint());
        });
        all
    }

    /// Errors: 58030 when the store is poisoned (I5).
    pub fn check_poison(&self) -> Result<()> {
        self.poisoned.clone().map_or(Ok(()), Err)
    }

    /// Forms the next batch. Returns `false` if there is nothing to write or sync.
    fn start_batch(&mut self, leader: &Arc<CommitSlot>, hooks: &SimHooks, cipher: Option<&Cipher>) -> bool {
        assert!(self.in_flight.is_none(), "one batch is in flight at a time");
        let Some(log) = &mut self.log else { return false };
        let needs_sync = log.sync_wanted > log.synced_through;
        let Some(first) = self.pending.pop_front() else {
            if !needs_sync || log.synced_through + 1 >= log.end.batch_no {
                return false;
            }
            let stage = Stage::Sync { files: log.unsynced.iter().copied().collect() };
            self.in_flight = Some(Batch {
                items: Vec::new(),
                stage,
                reply: None,
                leader: leader.clone(),
                needs_sync,
                sync_files: VecDeque::new(),
                start: log.end,
                end: log.end,
                batch_bytes: 0,
            });
            return true;
        };
        assert!(!log.is_superblock_clean, "the superblock declares a log before anything is logged");
        let place = log.space.place(first.frame.log_bytes(cipher), log.end.batch_no);
        let start = LogPosition { segment: place.file, salt: place.salt, offset: place.offset, ..log.end };
        let space = place.space.min(BATCH_BYTES_MAX);
        let mut items = vec![first];
        let mut data = std::mem::take(&mut items[0].frame.bytes);
        while let Some(next) = self.pending.front() {
            let joined = data.len() + next.frame.bytes.len() - BATCH_HEADER_BYTES;
            if stored_bytes(joined, cipher) > space || buggify!(hooks, "log: tiny batch") {
                break;
            }
            let next = self.pending.pop_front().expect("it was just seen");
            data.extend_from_slice(next.frame.frames());
            items.push(next);
        }
        let timestamps = items.iter().filter_map(|item| Some(item.commit.as_ref()?.timestamp));
        assert!(timestamps.is_sorted(), "commits are logged in the order of their timestamps");
        assert_eq!(
            round_up_to_sector(place.offset),
            place.offset,
            "recovery looks for batches at sector boundaries"
        );
        assert!(place.salt >= log.end.salt, "recovery follows the newest salt");
        assert!(
            log.synced_through < start.batch_no.max(1),
            "a batch never vouches for its own durability (I3)"
        );
        let header = BatchHeader {
            database: log.database,
            salt: place.salt,
            batch_no: start.batch_no,
            offset: place.offset,
            synced_through: log.synced_through,
            length: 0,
            previous: start.chain_checksum,
            checksum: 0,
        };
        let chain_checksum = header.seal(&mut data, cipher);
        let batch_bytes = data.len();
        data.resize(round_up_to_sector(data.len() as u64) as usize);
        assert!(data.len() as u64 <= place.space, "a batch fits the space that was planned for it (I6)");
        log.space.advance(data.len() as u64);
        if self.pending.is_empty() {
            log.space.forget_plan();
        }
        let offset = start.offset + data.len() as u64;
        log.end = LogPosition { batch_no: start.batch_no + 1, offset, chain_checksum, ..start };
        if log.unsynced.last() != Some(&place.file) {
            log.unsynced.push(place.file);
        }
        // The chunks of an abandoned transaction will never be sealed, so no log is retained for them.
        for item in
            items.iter().filter(|it| it.commit.is_none() && it.txn != NO_TXN && !it.slot.is_abandoned())
        {
            self.unsealed.entry(item.txn).or_insert(start);
        }
        let needs_sync = needs_sync || items.iter().any(|it| it.needs_sync);
        let data = data.into_shared();
        let stage = Stage::Write { file: place.file, offset: place.offset, data, done: 0 };
        let sync_files = if needs_sync { log.unsynced.iter().copied().collect() } else { VecDeque::new() };
        let (leader, end) = (leader.clone(), log.end);
        self.in_flight = Some(Batch {
            items,
            stage,
            reply: None,
            leader,
            needs_sync,
            sync_files,
            start,
            end,
            batch_bytes,
        });
        true
    }

    /// Aborts the batch in flight, which is not on the disk, and moves the end of the log back. Returns its
    /// items and all later ones, which must fail.
    fn abort_batch(&mut self) -> Vec<Item> {
        let batch = self.in_flight.take().expect("a batch is aborted once");
        let log = self.log.as_mut().expect("only a log has batches");
        assert!(log.synced_through < batch.start.batch_no.max(1), "a durable batch is never taken back (I1)");
        log.space.retreat(batch.start.offset);
        log.end = batch.start;
        log.sync_wanted = log.sync_wanted.min(log.end.batch_no.saturating_sub(1));
        let mut items = batch.items;
        items.extend(self.pending.drain(..));
        // These commits fail, so their chunks need not be retained.
        for item in items.iter().filter(|it| it.commit.is_some()) {
            self.unsealed.remove(&item.txn);
        }
        items
    }

    /// Completes the batch in flight. Returns the wakers of the next leader and of the tasks that wait for an
    /// fsync.
    fn complete_batch(&mut self, me: &Arc<CommitSlot>) -> Vec<Waker> {
        let batch = self.in_flight.take().expect("a batch completes once");
        let log = self.log.as_mut().expect("only a log has batches");
        assert!(
            matches!(&batch.stage, Stage::Sync { .. }),
            "a batch is complete only after all of it is written"
        );
        let mut wakers = Vec::new();
        if batch.needs_sync {
            assert!(log.synced_through < batch.end.batch_no, "what is durable stays so");
            log.synced_through = batch.end.batch_no - 1;
            log.unsynced.clear();
        }
        if batch.needs_sync || log.sync_wanted > log.synced_through {
            // Tasks that wait for an fsync must check again and lead one, because this batch may have had
            // none.
            wakers.append(&mut self.sync_waiters);
        }
        self.written.push_back(WrittenBatch { items: batch.items, end: batch.end });
        if !self.pending.iter().any(|it| Arc::ptr_eq(&it.slot, me)) {
            wakers.extend(
                self.pending.iter().find(|it| !it.slot.is_abandoned()).and_then(|it| it.slot.waker()),
            );
        }
        wakers
    }

    /// Whether a commit of this transaction is sequenced and not yet installed.
    pub fn has_commit_of(&self, txn: TxnId) -> bool {
        self.items().any(|it| it.txn == txn && it.commit.is_some())
    }

    /// Whether a commit at or before this timestamp is sequenced and not yet taken to be installed.
    pub fn has_commit_up_to(&self, at: Timestamp) -> bool {
        self.items().filter_map(|it| it.commit.as_ref()).any(|commit| commit.timestamp <= at)
    }

    /// Whether the queue has work whose waiters are all gone.
    fn is_orphaned(&self) -> bool {
        match &self.in_flight {
            Some(batch) => batch.leader.is_abandoned(),
            None => !self.pending.is_empty() && self.pending.iter().all(|it| it.slot.is_abandoned()),
        }
    }
}

impl Batch {
    /// Panics unless the batch is the last one of `log`, and is synced if one of its commits needs that.
    pub fn verify(&self, log: &LogState) {
        assert_eq!(self.end, log.end, "a batch was formed while another was in flight");
        assert_eq!(
            self.end.batch_no - self.start.batch_no,
            u64::from(self.batch_bytes > 0),
            "batch numbers have a gap"
        );
        assert!(
            self.needs_sync || self.items.iter().all(|it| !it.needs_sync),
            "a commit would be acknowledged without its fsync (I1)"
        );
        if let Stage::Write { data, done, .. } = &self.stage {
            assert!(*done < data.len(), "a finished write is still in progress");
        }
    }

    /// Advances the batch by submitting its next disk request or handling a reply. Errors: disk errors.
    fn poll(&mut self, cx: &Cx, waker: &Waker, store: &Store) -> Poll<Result<BatchOutcome, DiskError>> {
        loop {
            let reply = match &mut self.reply {
                Some(reply) => reply,
                None => match self.next_op(store) {
                    Some(op) => self.reply.insert(cx.submit(op)),
                    None => return Poll::Ready(Ok(BatchOutcome::Written)),
                },
            };
            let Poll::Ready(answer) = Pin::new(reply).poll(&mut Context::from_waker(waker)) else {
                return Poll::Pending;
            };
            self.reply = None;
            match answer {
                Ok(DiskReply::Written(0)) => {
                    return Poll::Ready(Err(DiskError::new(DiskErrorKind::Other, "the disk wrote nothing")));
                }
                Ok(DiskReply::Read(found)) => {
                    if let Some(full) = self.compare(&found, store) {
                        return Poll::Ready(Ok(BatchOutcome::Aborted(full)));
                    }
                }
                Ok(reply) => self.done(&reply, store),
                // The request was dropped with its task and never performed, so the task that polls now
                // repeats it.
                Err(error) if error.kind == DiskErrorKind::Abandoned => {
                    probe!(cx.hooks(), "commit: request of a dropped leader redone");
                }
                Err(error) if error.kind == DiskErrorKind::Full && self.read_back(&error) => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    /// After a write has found the disk full, prepares to read the location back. Returns `false` if the
    /// request was not a write.
    fn read_back(&mut self, full: &DiskError) -> bool {
        let Stage::Write { file, offset, data, .. } = &mut self.stage else { return false };
        let data = std::mem::take(data);
        self.stage = Stage::ReadBack { file: *file, offset: *offset, data, done: 0, full: full.clone() };
        true
    }

    /// Compares bytes read from the disk with the batch. Returns the disk-full error if they differ. A batch
    /// that is there in full counts as written.
    fn compare(&mut self, found: &[u8], store: &Store) -> Option<DiskError> {
        let Stage::ReadBack { data, done, full, .. } = &mut self.stage else {
            unreachable!("nothing else is read")
        };
        let wanted = &data[*done..self.batch_bytes];
        let found = &found[..found.len().min(wanted.len())];
        if found.is_empty() || !wanted.starts_with(found) || injected_bug!(store.hooks, AbortBatchUnchecked) {
            return Some(full.clone());
        }
        *done += found.len();
        if *done == self.batch_bytes {
            probe!(store.hooks, "log: a batch was there though the disk was full");
            self.stage = Stage::Sync { files: std::mem::take(&mut self.sync_files) };
        }
        None
    }

    fn next_op(&mut self, store: &Store) -> Option<DiskOp> {
        match &self.stage {
            Stage::Write { file, offset, data, done } => {
                let data = if *done == 0 { data.clone() } else { AlignedBuf::from(&data[*done..]) };
                Some(DiskOp::Write { file: FileId::Log(*file), offset: offset + *done as u64, data })
            }
            Stage::ReadBack { file, offset, done, .. } => Some(DiskOp::Read {
                file: FileId::Log(*file),
                offset: offset + *done as u64,
                len: self.batch_bytes - done,
            }),
            Stage::Sync { .. } if injected_bug!(store.hooks, SkipLogSync) => None,
            Stage::Sync { files } => files.front().map(|&file| DiskOp::Sync { file: FileId::Log(file) }),
        }
    }

    fn done(&mut self, reply: &DiskReply, store: &Store) {
        match (&mut self.stage, reply) {
            (Stage::Write { data, done, .. }, DiskReply::Written(written)) => {
                *done += written;
                if *done < data.len() {
                    probe!(store.hooks, "log: short write continued");
                    return;
                }
                store.counters.batches.add(1);
                self.stage = Stage::Sync { files: std::mem::take(&mut self.sync_files) };
            }
            (Stage::Sync { files }, _) => {
                store.counters.syncs.add(1);
                files.pop_front();
            }
            (Stage::Write { .. } | Stage::ReadBack { .. }, _) => {
                unreachable!("the driver answered another question")
            }
        }
    }
}

impl Store {
    /// Advances the queue as far as possible without waiting. `me` becomes the leader if there is none.
    pub(crate) fn drive(&self, cx: &Cx, me: &Arc<CommitSlot>, waker: &Waker) {
        // A leader whose own commit is done leaves the next batch to a task that waits for it.
        while !me.is_settled() {
            let mut sequencer = lock(&self.sequencer);
            if sequencer.poisoned.is_some() {
                return;
            }
            if sequencer.in_flight.is_none() && !sequencer.start_batch(me, &self.hooks, self.cipher()) {
                return;
            }
            let batch = sequencer.in_flight.as_mut().expect("it was just made");
            if !Arc::ptr_eq(&batch.leader, me) {
                if !batch.leader.is_abandoned() {
                    return;
                }
                probe!(self.hooks, "commit: another waiter took the batch over");
                batch.leader = me.clone();
            }
            self.inject_early(&mut sequencer);
            let batch = sequencer.in_flight.as_mut().expect("it is still there");
            let written = batch.poll(cx, waker, self);
            let wakers = match written {
                Poll::Pending => Vec::new(),
                Poll::Ready(Ok(BatchOutcome::Written)) => sequencer.complete_batch(me),
                Poll::Ready(Ok(BatchOutcome::Aborted(full))) => {
                    let items = sequencer.abort_batch();
                    let waiters = std::mem::take(&mut sequencer.sync_waiters);
                    drop(sequencer);
                    probe!(self.hooks, "log: a batch found the disk full");
                    self.refuse(items, &full.into());
                    waiters.into_iter().for_each(Waker::wake);
                    continue;
                }
                Poll::Ready(Err(error)) => {
                    // Poison the store under the lock, so that no other task repeats the request (I5).
                    let why = format!("the log could not be written: {error}");
                    sequencer.poisoned.get_or_insert_with(|| refusal(&why));
                    drop(sequencer);
                    self.poison(&why);
                    return;
                }
            };
            let has_written = !sequencer.written.is_empty();
            drop(sequencer);
            wakers.into_iter().for_each(Waker::wake);
            if has_written {
                self.install_written();
            }
            if written.is_pending() {
                return;
            }
            if me.is_settled() {
                // The remaining commits may all belong to dropped tasks, and then no waiter would lead them.
                self.kick_if_orphaned();
            }
        }
    }

    /// Injected bugs that act between the submission of a batch and its completion.
    fn inject_early(&self, sequencer: &mut Sequencer) {
        let Some(batch) = sequencer.in_flight.as_mut().filter(|batch| batch.reply.is_none()) else { return };
        if injected_bug!(self.hooks, PublishBeforeInstall)
            && let Some(commit) = batch.items.iter().rev().find_map(|it| it.commit.as_ref())
        {
            self.views.publish(commit.timestamp.max(self.views.published()));
        }
        if injected_bug!(self.hooks, ReleaseLocksBeforeInstall) {
            for item in &mut batch.items {
                if let Some(commit) = &mut item.commit {
                    commit.locks.release_all(&self.locks, item.txn);
                }
            }
        }
        if injected_bug!(self.hooks, AckEarly) && !batch.items.is_empty() {
            let written = WrittenBatch { items: std::mem::take(&mut batch.items), end: batch.end };
            sequencer.written.push_back(written);
        }
    }

    /// Advances work whose waiters are all gone. Tasks that wait for something else call this.
    pub(crate) fn drive_if_orphaned(&self, cx: &Cx, waker: &Waker) {
        let is_orphaned = lock(&self.sequencer).is_orphaned();
        if is_orphaned {
            probe!(self.hooks, "commit: orphaned batch finished by another task");
            let me = CommitSlot::new();
            self.drive(cx, &me, waker);
            // This task does not stay as the leader, so the next caller takes over again.
            me.abandon();
        }
    }

    /// Wakes all waiters if work has lost its leader. A task calls this when it stops looking after the
    /// queue.
    pub(crate) fn kick_if_orphaned(&self) {
        let is_orphaned = lock(&self.sequencer).is_orphaned();
        if is_orphaned {
            self.kick();
        }
    }

    /// Stops retaining log for the chunks of a transaction that has ended.
    pub(crate) fn forget_chunks(&self, txn: TxnId) {
        self.commit_log().forget_chunks(self, txn);
    }

    /// Wakes every task that could advance the queue.
    pub(crate) fn kick(&self) {
        let mut wakers = Vec::new();
        {
            let mut sequencer = lock(&self.sequencer);
            let sequencer = &mut *sequencer;
            let in_flight = sequencer.in_flight.iter().flat_map(|batch| &batch.items);
            for item in in_flight.chain(&sequencer.pending).filter(|it| !it.slot.is_abandoned()) {
                wakers.extend(item.slot.waker());
            }
            wakers.append(&mut sequencer.sync_waiters);
        }
        wakers.into_iter().for_each(Waker::wake);
        self.wake_housekeeping();
    }

    /// Stops all writes and acknowledgements (I5). Commits in flight fail with 08007, and reads continue.
    pub(crate) fn poison(&self, why: &str) {
        probe!(self.hooks, "store: poisoned");
        let unknown = Error::new(
            SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
            "the outcome of the transaction is unknown: it may be found committed after the database is opened again",
        )
        .with_detail(why.to_owned());
        let (mut items, mut wakers) = (Vec::new(), Vec::new());
        {
            let mut sequencer = lock(&self.sequencer);
            sequencer.poisoned.get_or_insert_with(|| refusal(why));
            items.extend(sequencer.in_flight.take().into_iter().flat_map(|batch| batch.items));
            items.extend(sequencer.pending.drain(..));
            wakers.append(&mut sequencer.sync_waiters);
        }
        self.refuse(items, &unknown);
        wakers.into_iter().for_each(Waker::wake);
        self.wake_housekeeping();
    }

    /// Releases the locks of sequenced commits, and fails their clients with `error`.
    pub(crate) fn refuse(&self, items: Vec<Item>, error: &Error) {
        for mut item in items {
            if let Some(commit) = &mut item.commit {
                commit.locks.release_all(&self.locks, item.txn);
            }
            item.slot.settle(Err(error.clone())).into_iter().for_each(Waker::wake);
        }
    }

    /// Waits for the outcome of a commit or its chunks.
    pub(crate) fn wait_for_commit(
        &self,
        cx: &Cx,
        slot: Arc<CommitSlot>,
    ) -> impl Future<Output = Result<Timestamp>> {
        self.wait_in(self.commit_log(), cx, slot)
    }

    /// Waits for the outcome of an item of the local log.
    pub(crate) async fn wait_for(&self, cx: &Cx, slot: Arc<CommitSlot>) -> Result<Timestamp> {
        self.wait_in(&self.local_log, cx, slot).await
    }

    /// Waits for a slot's outcome, and drives the log meanwhile. If dropped early, it passes the lead on.
    async fn wait_in(&self, log: &dyn CommitLog, cx: &Cx, slot: Arc<CommitSlot>) -> Result<Timestamp> {
        let waiting = Waiting { store: self, slot };
        std::future::poll_fn(|context| {
            if let Poll::Ready(outcome) = waiting.slot.poll(context.waker()) {
                return Poll::Ready(outcome);
            }
            log.drive(self, cx, &waiting.slot, context.waker());
            if waiting.slot.is_settled() { waiting.slot.poll(context.waker()) } else { Poll::Pending }
        })
        .await
    }

    /// Waits until every batch before `batch_no` is durable. Errors: 58030 when the store is poisoned.
    pub(crate) async fn sync_log(&self, cx: &Cx, batch_no: u64) -> Result<()> {
        let waiting = Waiting { store: self, slot: CommitSlot::new() };
        std::future::poll_fn(|context| {
            for _ in 0..2 {
                {
                    let mut sequencer = lock(&self.sequencer);
                    sequencer.check_poison()?;
                    let is_idle = sequencer.pending.is_empty() && sequencer.in_flight.is_none();
                    let Some(log) = &mut sequencer.log else { return Poll::Ready(Ok(())) };
                    // A batch that was aborted on a full disk will never be written.
                    let batch_no = if is_idle { batch_no.min(log.end.batch_no) } else { batch_no };
                    if log.synced_through + 1 >= batch_no {
                        return Poll::Ready(Ok(()));
                    }
                    log.sync_wanted = log.sync_wanted.max(batch_no - 1);
                    sequencer.sync_waiters.push(context.waker().clone());
                }
                self.drive(cx, &waiting.slot, context.waker());
            }
            Poll::Pending
        })
        .await
    }
}

fn refusal(why: &str) -> Error {
    Error::new(SqlState::IO_ERROR, "the database accepts no more writes until it is opened again")
        .with_detail(why.to_owned())
}

/// Passes the lead on if the wait is cancelled.
struct Waiting<'a> {
    store: &'a Store,
    slot: Arc<CommitSlot>,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let is_settled = self.slot.is_settled();
        self.slot.abandon();
        if !is_settled {
            self.store.kick();
        }
    }
}
