//! Writes Raft entries and the hard state to the local write-ahead log (§3.8).
//!
//! All queued writes go into one batch with one fsync (group commit), and the replies that waited for them
//! are sent afterwards. This file also tracks where each entry is stored and how much of the log must be
//! retained.

use super::Replicator;
use super::group::GroupState;
use super::record::{Cache, LogOffset, Record, payload_of};
use super::{Replica, State, Topic};
use crate::commit::prepare::EMERGENCY_BYTES_MAX;
use crate::log::format::{CommitHeader, EncodedFrame, FrameKind, Operation, operations};
use crate::pages::LogPosition;
use crate::store::Store;
use orrery_base::codec::Stored;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, SqlState, injected_bug, probe};
use orrery_raft::{Entry, Flow, HardState, Index, Payload, Role, Write};
use std::collections::VecDeque;
use std::sync::atomic::Ordering;

/// A batch takes no more entries once it has this size.
const BATCH_BYTES_MAX: u64 = 4 << 20;
/// The maximum number of entries that a leader retains for an absent follower. Each takes some memory.
const RETAINED_ENTRY_COUNT_MAX: u64 = 1 << 19;
/// The maximum size of the log that it retains for that follower.
const RETAINED_BYTES_MAX: u64 = 1 << 30;

/// The replica's view of the local log.
#[derive(Default)]
pub(super) struct Log {
    queue: VecDeque<Write<Record>>,
    is_writing: bool,
    /// A batch is wanted even without entries, so that the log leaves its retired segments.
    wants_batch: bool,
    /// For how many ticks the write in progress has lasted while a quorum of other nodes had its entries.
    overdue_ticks: u64,
    /// For how many ticks the store has had work that may wait for the disk, and the log has had none.
    quiet_ticks: u64,
    /// The size of the entries for which no log space is reserved yet.
    pub unplanned_bytes: u64,
    /// The last write to the disk failed and is being retried.
    pub is_stuck: bool,
    /// The hard state of the last write that was taken from the queue.
    pub hard_state: HardState,
    /// The commit index of the last write that was queued.
    seen_commit: Index,
    /// A commit index that covers a membership change and is not durable yet.
    pub unwritten_change: Option<Index>,
    pub places: BatchIndex,
    pub cache: Cache,
}

impl Log {
    /// Panics unless the queue and its counters agree with each other and with the Raft node's hard state.
    pub fn verify(&self, node: HardState) {
        assert!(self.hard_state.term <= node.term, "the log has a term that the node has not reached");
        assert!(
            self.hard_state.commit.max(self.seen_commit) <= node.commit,
            "the log claims an uncommitted entry"
        );
        assert!(
            self.unwritten_change.is_none_or(|it| it <= self.seen_commit),
            "an uncommitted change waits for its fsync"
        );
        if self.queue.is_empty() && !self.is_writing {
            assert_eq!(self.unplanned_bytes, 0, "log space is requested for entries that are written");
            assert_eq!(self.unwritten_change, None, "no queued write makes the membership change durable");
        }
        if let Some(newest) = self.places.batches.back() {
            assert!(newest.first_index <= self.places.last, "a batch starts after the last entry");
            assert!(
                newest.position.batch_no < self.places.end.batch_no,
                "an entry is stored after the end of the log"
            );
        }
        self.cache.verify();
    }
}

/// Maps entry indexes to the log batches that hold them.
#[derive(Default)]
pub(super) struct BatchIndex {
    batches: VecDeque<BatchStart>,
    last: Index,
    /// The position after the last batch.
    pub end: LogPosition,
}

struct BatchStart {
    first_index: Index,
    position: LogPosition,
}

impl BatchIndex {
    /// Records that the entry at `index` is in the batch at `start`, and that it overwrote all later entries
    /// (REPL2).
    pub fn record(&mut self, index: Index, start: LogPosition) {
        assert!(index > 0, "log indexes start at 1");
        while self.batches.pop_back_if(|it| it.first_index >= index).is_some() {}
        if self.batches.back().is_none_or(|it| it.position != start) {
            self.batches.push_back(BatchStart { first_index: index, position: start });
        }
        self.last = index;
    }

    /// Forgets all entries, after a snapshot has replaced them.
    pub fn clear(&mut self) {
        *self = BatchIndex { end: self.end, ..BatchIndex::default() };
    }

    /// Returns the position from which the log must be read to find the entries after `index`.
    fn after(&self, index: Index) -> LogPosition {
        let count = self.batches.partition_point(|it| it.first_index <= index + 1);
        self.batches
            .get(count.saturating_sub(1))
            .filter(|_| index < self.last)
            .map_or(self.end, |it| it.position)
    }

    /// Forgets the batches before `batch_no`, and returns the last index that they held.
    fn forget_before(&mut self, batch_no: u64) -> Index {
        while self.batches.pop_front_if(|it| it.position.batch_no < batch_no).is_some() {}
        self.batches.front().map_or(self.last, |it| it.first_index - 1)
    }
}

/// The work of one disk write.
#[derive(Default)]
struct Batch {
    entries: Vec<Entry<Record>>,
    /// The Raft writes that this batch completes. Their entries have moved to `entries`.
    done: Vec<Write<Record>>,
    is_forced: bool,
}

impl State {
    pub(super) fn queue_write(&mut self, mut write: Write<Record>) {
        let log = &mut self.log;
        if let Some(HardState { commit, .. }) = write.hard_state {
            let before = std::mem::replace(&mut log.seen_commit, commit);
            // A commit index that covers a membership change must be synced. Otherwise one power cut could
            // take all nodes back to the old configuration, where they would wait for the vote of a node that
            // is long gone.
            if self
                .node
                .entries_after(before)
                .take_while(|it| it.id.index <= commit)
                .any(|it| it.change.is_some())
            {
                (write.must_sync, log.unwritten_change) = (true, Some(commit));
            }
        }
        log.unplanned_bytes += bytes_of(&write.entries);
        let is_answers_only = !write.must_sync && write.snapshot.is_none();
        match log.queue.back_mut() {
            None if is_answers_only && !log.is_writing => {
                log.hard_state = write.hard_state.unwrap_or(log.hard_state);
                return self.node.record_written(write.answers, write.receipt);
            }
            // While the disk is stuck, the leader repeats its requests. Keep only the newest reply of each
            // kind.
            Some(last) if is_answers_only && last.snapshot.is_none() => {
                let same =
                    |it: &orrery_raft::Message<Record>| (it.to, it.term, std::mem::discriminant(&it.body));
                last.answers
                    .retain(|old| !write.answers.iter().any(|new| log.is_stuck && same(new) == same(old)));
                last.answers.extend(write.answers);
                (last.hard_state, last.receipt) = (write.hard_state.or(last.hard_state), write.receipt);
            }
            _ => log.queue.push_back(write),
        }
        self.wake(Topic::Write);
    }

    /// Takes the next batch from the queue. A snapshot gets a batch of its own.
    fn take_batch(&mut self) -> Option<(Batch, HardState)> {
        let (log, mut batch, mut bytes) = (&mut self.log, Batch::default(), 0);
        assert!(!log.is_writing, "one batch is written at a time");
        batch.is_forced = std::mem::take(&mut log.wants_batch);
        log.is_writing = batch.is_forced || !log.queue.is_empty();
        while let Some(write) = log.queue.front_mut() {
            let is_snapshot = write.snapshot.is_some();
            if is_snapshot && !batch.done.is_empty() || bytes >= BATCH_BYTES_MAX {
                break;
            }
            let fits = |it: &&Entry<Record>| {
                let before = bytes;
                bytes += it.payload.byte_count();
                before < BATCH_BYTES_MAX || is_snapshot
            };
            let count = write.entries.iter().take_while(fits).count();
            batch.entries.extend(write.entries.drain(..count));
            log.hard_state = write.hard_state.unwrap_or(log.hard_state);
            if let Some(rest) = write.entries.first() {
                // The log may still hold stale entries from this index on, so the stored commit index must
                // stop before them.
                let commit = log.hard_state.commit.min(rest.id.index - 1);
                return Some((batch, HardState { commit, ..log.hard_state }));
            }
            batch.done.extend(log.queue.pop_front());
            if is_snapshot {
                break;
            }
        }
        log.is_writing.then_some((batch, log.hard_state))
    }

    /// Whether a write neither ends nor fails, while the other nodes' disks work.
    pub(super) fn is_stalled(&self) -> bool {
        self.log.overdue_ticks > 2 * self.health.election_ticks
    }

    /// Transactions may hang in a read, a spill or the log's growth before they propose anything. So a busy leader
    /// whose log is quiet writes a no-op, which shows whether its disk is stalled. Runs on each tick.
    pub(super) fn probe_disk(&mut self, is_busy: bool) {
        let is_quiet = is_busy && !self.log.is_writing && self.leader_term.is_some();
        self.log.quiet_ticks = if is_quiet { self.log.quiet_ticks + 1 } else { 0 };
        if self.log.quiet_ticks > 2 * self.health.election_ticks && self.node.membership().voters.len() > 2 {
            self.log.quiet_ticks = 0;
            // A refused entry is proposed again after the next quiet period.
            let _ = self.node.propose(None, Record::default());
        }
    }

    /// Transfers leadership while the disk is stuck or stalled, because a leader that cannot write cannot apply
    /// either. Runs on each tick.
    pub(super) fn transfer_if_stuck(&mut self) {
        // The durable index is 0 while a snapshot is installed, which may take long.
        let is_overdue =
            self.log.is_writing && (1..self.node.hard_state().commit).contains(&self.node.durable_index());
        self.log.overdue_ticks += u64::from(is_overdue);
        if self.log.is_stuck || self.is_stalled() {
            self.health.disk_trouble_at = Some(self.ticks);
            if self.node.role() == Role::Leader {
                // A refused transfer is tried again at the next tick.
                let _ = self.best_transferee().map(|id| self.node.transfer_leadership(id));
            }
        }
    }
}

fn bytes_of(entries: &[Entry<Record>]) -> u64 {
    entries.iter().map(|it| it.payload.byte_count()).sum()
}

impl Replica {
    /// Makes the writer append a batch soon.
    pub fn request_batch(&self) {
        self.with(|state| {
            state.log.wants_batch = true;
            state.wake(Topic::Write);
        });
    }

    /// Returns the position where replay must start, and the group state for the superblock. The caller holds
    /// the install lock.
    pub fn checkpoint_state(&self, store: &Store) -> (LogPosition, Vec<u8>) {
        let state = lock(&self.state);
        let candidates = state.machine.archived.iter().chain([state.machine.resumable()]);
        let applied = candidates.min_by_key(|it| it.index()).expect("there is one at least").clone();
        self.checkpointed_batch.store(state.log.places.end.batch_no, Ordering::Relaxed);
        let kept = GroupState {
            cluster: state.cluster,
            id: state.node.id(),
            hard_state: HardState { commit: state.machine.applied.index(), ..state.node.hard_state() },
            history_from: store.history_from.load(Ordering::Relaxed),
            applied,
        };
        assert!(kept.applied.index() <= kept.hard_state.commit, "replay starts at an applied entry (REPL1)");
        (state.log.places.after(kept.applied.index()), kept.encode())
    }

    pub fn checkpointed_batch(&self) -> u64 {
        self.checkpointed_batch.load(Ordering::Relaxed)
    }

    /// Compacts the Raft log after a checkpoint, and returns the batch before which the local log may be
    /// freed.
    ///
    /// The superblocks need no batch before `batch_no`, but followers and the archive may. `log_bytes` is the
    /// current size of the log. On a full disk nothing is retained for them.
    pub fn free_before(&self, batch_no: u64, log_bytes: u64, is_disk_full: bool) -> u64 {
        self.with(|state| {
            let (node, places) = (&state.node, &mut state.log.places);
            let first = node.entries_after(0).next().map_or(Index::MAX, |it| it.id.index);
            let is_near = |index: &Index| {
                let is_few = node.last_entry().index - index < RETAINED_ENTRY_COUNT_MAX;
                index + 1 >= first && is_few && log_bytes < RETAINED_BYTES_MAX
            };
            state.machine.archived.take_if(|it| !is_near(&it.index()) || is_disk_full);
            let followers = node.peers().progress().values().filter(|_| node.role() == Role::Leader);
            let needed = followers
                .filter(|it| !matches!(it.flow, Flow::Snapshot(_)))
                .map(|it| it.matched)
                .filter(is_near);
            // Retain the log after a snapshot in transit. Otherwise a transfer that outlasts two checkpoints
            // would need another one.
            let needed = needed.chain(state.sending.index).min().filter(|_| !is_disk_full);
            let batch_no = needed.map_or(batch_no, |index| places.after(index).batch_no.min(batch_no));
            let index = places.forget_before(batch_no);
            state.node.compact(index.min(state.machine.resumable().index()));
            batch_no
        })
    }
}

impl Replicator<'_> {
    /// The background task that writes the log. Runs until the node halts.
    pub(super) async fn write_entries(self, cx: &Cx, replica: &Replica) -> Result<()> {
        loop {
            let (batch, hard_state) = replica.until(Topic::Write, State::take_batch).await?;
            if batch.done.iter().any(|it| it.snapshot.is_some()) {
                self.install_snapshot(cx, replica).await?;
            }
            if batch.is_forced || !batch.entries.is_empty() || batch.done.iter().any(|it| it.must_sync) {
                while let Err(error) = self.write_batch(cx, replica, &batch.entries, hard_state).await {
                    probe!(self.store.hooks, "replica: the log cannot be written for now");
                    self.wait_to_retry(replica, Topic::Write, error.clone()).await?;
                    if error.code() == SqlState::DISK_FULL
                        && injected_bug!(self.store.hooks, ReplicaStaysFull)
                    {
                        replica.until(Topic::Write, |_| None::<()>).await?;
                    }
                }
            }
            replica.with(|state| {
                (state.log.is_stuck, state.log.is_writing) = (false, false);
                (state.log.overdue_ticks, state.log.quiet_ticks) = (0, 0);
                state.log.unwritten_change.take_if(|it| *it <= hard_state.commit);
                batch.done.into_iter().for_each(|it| state.node.record_written(it.answers, it.receipt));
            });
        }
    }

    async fn write_batch(
        self,
        cx: &Cx,
        replica: &Replica,
        entries: &[Entry<Record>],
        hard_state: HardState,
    ) -> Result<()> {
        let mut frame = EncodedFrame::empty();
        let mut offsets = Vec::with_capacity(entries.len());
        for Entry { id, change, payload: record } in entries {
            let bytes = record.bytes().expect("it is in memory until it is written");
            let (kind, head) = change
                .as_ref()
                .map_or((record.kind(), Vec::new()), |it| (FrameKind::Membership, it.to_bytes()));
            offsets.push(frame.push(kind, (id.index, id.term), &[&head, payload_of(&bytes)]));
        }
        frame.push(FrameKind::HardState, (0, 0), &[&hard_state.to_bytes()]);
        let (log_bytes, entry_bytes) = (frame.log_bytes(self.store.cipher()), bytes_of(entries));
        let frees_space =
            log_bytes <= 2 * EMERGENCY_BYTES_MAX && entries.iter().all(|it| adds_nothing(&it.payload));
        let needs_sync = !injected_bug!(self.store.hooks, ReplicaAnswersUnsynced);
        let slot = self.store.shared().queue_frames(cx, frame, needs_sync, frees_space).await?;
        replica.with(|state| state.log.unplanned_bytes -= entry_bytes);
        if let Err(error) = self.store.wait_for(cx, slot).await {
            replica.with(|state| state.log.unplanned_bytes += entry_bytes);
            return Err(error);
        }
        // This task is the log's only writer, so the log ends with this batch.
        let end = lock(&self.store.sequencer).installed;
        let cache_bytes_max = self.store.options.entry_cache_bytes();
        replica.with(|state| {
            let Log { places, cache, .. } = &mut state.log;
            assert_eq!(end.batch_no, places.end.batch_no + 1, "no other task writes to a node's log");
            let start = LogPosition {
                segment: end.segment,
                salt: end.salt,
                offset: end.offset - log_bytes,
                ..places.end
            };
            for (entry, offset) in entries.iter().zip(offsets) {
                places.record(entry.id.index, start);
                let place = LogOffset {
                    file: start.segment,
                    batch: start.offset,
                    offset: start.offset + offset as u64,
                };
                cache.add(&entry.payload, place, cache_bytes_max);
            }
            places.end = end;
        });
        Ok(())
    }
}

/// Whether an entry may use the log's reserve for a full disk: it carries no rows, or it is a commit that
/// only frees space.
fn adds_nothing(record: &Record) -> bool {
    let bytes = record.bytes().unwrap_or_default();
    match (record.kind(), CommitHeader::decode(payload_of(&bytes))) {
        (FrameKind::Commit, Ok((_, inline))) => {
            let all = || operations(inline).flatten();
            all().any(|it| matches!(it, Operation::DropTree { .. }))
                || all().all(|it| matches!(it, Operation::Delete { .. } | Operation::DeleteRange { .. }))
        }
        (kind, _) => kind != FrameKind::Chunk,
    }
}
