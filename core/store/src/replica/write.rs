//! The group's entries and votes on their way into the local log: one batch at a time, of all that waits, and then the answers that
//! waited for it. Also where each entry lies, and how much of the log must stay.

use super::group::Kept;
use super::record::{Cache, Place, Record, payload_of};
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
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Bytes of entries beyond which no more join a batch.
const BATCH_BYTES_MAX: u64 = 4 << 20;
/// A leader keeps so many entries for a follower that is away; their descriptions take memory.
const RETAINED_ENTRY_COUNT_MAX: u64 = 1 << 19;
/// And so many bytes of log.
const RETAINED_BYTES_MAX: u64 = 1 << 30;

/// The local log as the group sees it.
#[derive(Default)]
pub(super) struct Log {
    queue: VecDeque<Write<Record>>,
    is_writing: bool,
    /// Bytes of entries that have no room in the log yet.
    pub unplanned_bytes: u64,
    /// The disk refuses.
    pub is_stuck: bool,
    /// As of the last write that was taken from the queue.
    pub hard_state: HardState,
    /// The commit index of the last write that came; of the last that told of a committed change of members, until that is durable.
    seen_commit: Index,
    pub unwritten_change: Option<Index>,
    pub places: Places,
    pub cache: Cache,
}

/// Where the batches with entries begin, by the first index of each.
#[derive(Default)]
pub(super) struct Places {
    batches: VecDeque<(Index, LogPosition)>,
    last: Index,
    /// Behind the last batch.
    pub end: LogPosition,
}

impl Places {
    /// The entry at `index` lies in the batch at `start` now, and none is behind it (G2).
    pub fn note(&mut self, index: Index, start: LogPosition) {
        while self.batches.pop_back_if(|it| it.0 >= index).is_some() {}
        if self.batches.back().is_none_or(|it| it.1 != start) {
            self.batches.push_back((index, start));
        }
        self.last = index;
    }

    /// No entry counts any more.
    pub fn clear(&mut self) {
        *self = Places { end: self.end, ..Places::default() };
    }

    /// From where the log must be read for the entries behind `index`.
    fn behind(&self, index: Index) -> LogPosition {
        let count = self.batches.partition_point(|it| it.0 <= index + 1);
        self.batches.get(count.saturating_sub(1)).filter(|_| index < self.last).map_or(self.end, |it| it.1)
    }

    /// Gives the last index that lay before a batch.
    fn forget_before(&mut self, batch_no: u64) -> Index {
        while self.batches.pop_front_if(|it| it.1.batch_no < batch_no).is_some() {}
        self.batches.front().map_or(self.last, |it| it.0 - 1)
    }
}

/// What is written at once.
#[derive(Default)]
struct Batch {
    entries: Vec<Entry<Record>>,
    /// The writes that are done with it, without their entries.
    done: Vec<Write<Record>>,
}

impl State {
    pub(super) fn queue_write(&mut self, mut write: Write<Record>) {
        let log = &mut self.log;
        if let Some(HardState { commit, .. }) = write.hard_state {
            let before = std::mem::replace(&mut log.seen_commit, commit);
            // Else all nodes could go back to the members before it in one power cut, and wait for a vote of one that is long gone.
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
            // While the disk is stuck the leader asks the same again and again.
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

    /// A snapshot goes alone.
    fn take_batch(&mut self) -> Option<(Batch, HardState)> {
        let (log, mut batch, mut bytes) = (&mut self.log, Batch::default(), 0);
        log.is_writing = !log.queue.is_empty();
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
                // What lies there in the log is still to be overwritten.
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

    /// A leader that cannot write cannot apply either.
    pub(super) fn hand_over_if_stuck(&mut self) {
        if self.log.is_stuck && self.node.role() == Role::Leader {
            let _ = self.best_successor().map(|id| self.node.transfer_leadership(id));
        }
    }
}

fn bytes_of(entries: &[Entry<Record>]) -> u64 {
    entries.iter().map(|it| it.payload.byte_count()).sum()
}

impl Replica {
    /// Under the install lock: where replay would begin, and the superblock's part.
    pub fn checkpoint_state(&self, store: &Store) -> (LogPosition, Vec<u8>) {
        let state = lock(&self.state);
        let candidates = state.machine.archived.iter().chain([state.machine.resumable()]);
        let applied = candidates.min_by_key(|it| it.index()).expect("there is one at least").clone();
        self.checkpointed_batch.store(state.log.places.end.batch_no, Ordering::Relaxed);
        let kept = Kept {
            cluster: state.cluster,
            id: state.node.id(),
            hard_state: HardState { commit: state.machine.applied.index(), ..state.node.hard_state() },
            history_from: store.history_from.load(Ordering::Relaxed),
            applied,
        };
        (state.log.places.behind(kept.applied.index()), kept.to_bytes())
    }

    pub fn checkpointed_batch(&self) -> u64 {
        self.checkpointed_batch.load(Ordering::Relaxed)
    }

    /// The superblocks need no batch before `batch_no`. Gives the one before which the log may go, and forgets the entries there.
    /// `log_bytes` is what it takes now; on a full disk nothing is kept for others.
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
            // Else a snapshot that takes longer than two checkpoints would be followed by the next.
            let needed = needed.chain(state.shipping.index).min().filter(|_| !is_disk_full);
            let batch_no = needed.map_or(batch_no, |index| places.behind(index).batch_no.min(batch_no));
            let index = places.forget_before(batch_no);
            state.node.compact(index.min(state.machine.resumable().index()));
            batch_no
        })
    }
}

impl Store {
    /// Runs until the node halts.
    pub(super) async fn write_entries(self: &Arc<Self>, cx: &Cx, replica: &Replica) -> Result<()> {
        loop {
            let (batch, hard_state) = replica.until(Topic::Write, State::take_batch).await?;
            if batch.done.iter().any(|it| it.snapshot.is_some()) {
                self.install_snapshot(cx, replica).await?;
            }
            if !batch.entries.is_empty() || batch.done.iter().any(|it| it.must_sync) {
                while let Err(error) = self.write_batch(cx, replica, &batch.entries, hard_state).await {
                    probe!(self.hooks, "replica: the log cannot be written for now");
                    self.bear(replica, Topic::Write, error.clone()).await?;
                    if error.code() == SqlState::DISK_FULL && injected_bug!(self.hooks, ReplicaStaysFull) {
                        replica.until(Topic::Write, |_| None::<()>).await?;
                    }
                }
            }
            replica.with(|state| {
                (state.log.is_stuck, state.log.is_writing) = (false, false);
                state.log.unwritten_change.take_if(|it| *it <= hard_state.commit);
                batch.done.into_iter().for_each(|it| state.node.record_written(it.answers, it.receipt));
            });
        }
    }

    async fn write_batch(
        self: &Arc<Self>,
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
        let (log_bytes, entry_bytes) = (frame.log_bytes(), bytes_of(entries));
        let makes_room =
            log_bytes <= 2 * EMERGENCY_BYTES_MAX && entries.iter().all(|it| adds_nothing(&it.payload));
        let needs_sync = !injected_bug!(self.hooks, ReplicaAnswersUnsynced);
        let slot = self.queue_frames(cx, frame, needs_sync, makes_room).await?;
        replica.with(|state| state.log.unplanned_bytes -= entry_bytes);
        if let Err(error) = self.wait_for(cx, slot).await {
            replica.with(|state| state.log.unplanned_bytes += entry_bytes);
            return Err(error);
        }
        // Nobody else writes to this log.
        let end = lock(&self.sequencer).installed;
        let cache_bytes_max = self.options.entry_cache_bytes();
        replica.with(|state| {
            let Log { places, cache, .. } = &mut state.log;
            let start = LogPosition {
                segment: end.segment,
                salt: end.salt,
                offset: end.offset - log_bytes,
                ..places.end
            };
            for (entry, offset) in entries.iter().zip(offsets) {
                places.note(entry.id.index, start);
                let place = Place { file: start.segment, offset: start.offset + offset as u64 };
                cache.add(&entry.payload, place, cache_bytes_max);
            }
            places.end = end;
        });
        Ok(())
    }
}

/// Whether it may use what the log keeps for a full disk: it is no commit, or one that takes away.
fn adds_nothing(record: &Record) -> bool {
    let bytes = record.bytes().unwrap_or_default();
    match (record.kind(), CommitHeader::decode(payload_of(&bytes))) {
        (FrameKind::Commit, Ok((_, inline))) => {
            let all = || operations(inline).flatten();
            all().any(|it| matches!(it, Operation::DropTree { .. }))
                || all().all(|it| matches!(it, Operation::Delete { .. }))
        }
        (kind, _) => kind != FrameKind::Chunk,
    }
}
