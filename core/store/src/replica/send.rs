//! What a leader sends from its disk: entries that were evicted from memory, and snapshots (InstallSnapshot,
//! §5.1).
//!
//! A snapshot consists of rows and not of pages, because each node checkpoints on its own and no two have the
//! same pages. The rows come from an MVCC snapshot, so the transfer blocks nothing. One follower is served at
//! a time.

use super::Replicator;
use super::group::number_of;
use super::message::{PeerMessage, SnapshotChunk};
use super::record::{Record, load};
use super::rows::AllRows;
use super::{Replica, State, Topic};
use orrery_base::limits::CHUNK_BYTES_MAX;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, SqlState, buggify, probe};
use orrery_raft::Payload;
use orrery_raft::{Body, Entry, Flow, Index, Message, NodeId, Role, Term};
use std::collections::VecDeque;

/// Ticks without an acknowledgement after which a chunk is sent again.
const RESEND_TICKS: u64 = 10;
/// Ticks without an acknowledgement after which the transfer is given up.
const TIMEOUT_TICKS: u64 = 50;
/// Ticks between two reports that the log could not be read.
const REPORT_TICKS: u64 = 100;
/// How often the pause after a failed snapshot is doubled.
const DOUBLING_COUNT_MAX: u32 = 4;
/// The size of a transfer's first chunk. Later ones grow while they are acknowledged within [`RESEND_TICKS`].
const CHUNK_BYTES_MIN: usize = 32 << 10;
/// A larger probe is sent without its entries.
const PROBE_BYTES_MAX: u64 = 8 << 10;

#[derive(Default)]
pub(super) struct Sending {
    /// Appends whose entries must be read from disk first, and later appends to the same followers, which
    /// must not overtake them.
    loads: VecDeque<Message<Record>>,
    /// Followers that need a snapshot.
    wanted: VecDeque<NodeId>,
    /// The followers that got an empty append in this tick.
    pub nudged: Vec<NodeId>,
    /// See [`super::Member::announce_commits_lazily`].
    pub is_lazy: bool,
    /// The last index of the snapshot being sent. The log after it is retained.
    pub index: Option<Index>,
    /// The id of the latest transfer.
    pub id: u64,
    /// The number of its chunks that the follower has acknowledged.
    acked_count: u64,
    /// The tick of the last acknowledgement.
    heard: u64,
}

/// Waits longer after each failure in a row, so that a lasting one does not fill the operator's log.
#[derive(Default)]
struct Backoff {
    failure_count: u32,
}

impl Backoff {
    /// Errors: the reason why the node has halted.
    async fn after_attempt(&mut self, has_failed: bool, replica: &Replica) -> Result<()> {
        if !has_failed {
            self.failure_count = 0;
            return Ok(());
        }
        for _ in 0..1 << self.failure_count {
            replica.pause(Topic::SendSnapshot).await?;
        }
        self.failure_count = DOUBLING_COUNT_MAX.min(self.failure_count + 1);
        Ok(())
    }
}

/// A snapshot transfer in progress.
struct SnapshotTransfer<'a> {
    replica: &'a Replica,
    to: NodeId,
    term: Term,
    sent_count: u64,
    /// How long the last chunk took. The timeouts grow with it.
    last_ticks: u64,
}

impl State {
    pub(super) fn must_wait_for_log(&self, to: NodeId, entries: &[Entry<Record>]) -> bool {
        self.sending.loads.iter().any(|it| it.to == to)
            || entries.iter().any(|it| it.payload.bytes().is_none())
    }

    /// Whether an append only announces a commit while later entries are in flight, whose commit will be announced too.
    /// After [`super::Member::announce_commits_lazily`], that holds for any such append.
    /// One in each tick is sent all the same, because it also finds out that appends were lost.
    pub(super) fn is_redundant(&mut self, message: &Message<Record>) -> bool {
        let Body::Append { entries, commit, previous } = &message.body else { return false };
        let can_wait = entries.is_empty() && (*commit < previous.index || self.sending.is_lazy);
        if !can_wait
            || self.node.peers().progress().get(&message.to).is_none_or(|it| it.flow != Flow::Replicate)
        {
            return false;
        }
        let is_repeated = self.sending.nudged.contains(&message.to);
        self.sending.nudged.extend((!is_repeated).then_some(message.to));
        is_repeated
    }

    /// Raft repeats a probe at every heartbeat, so large ones would fill a slow link.
    pub(super) fn shorten_probe(&self, message: &mut Message<Record>) {
        if let Body::Append { entries, .. } = &mut message.body
            && self.node.peers().progress().get(&message.to).is_some_and(|it| it.flow == Flow::Probe)
            && entries.iter().map(|it| it.payload.byte_count()).sum::<u64>() > PROBE_BYTES_MAX
        {
            entries.clear();
        }
    }

    pub(super) fn queue_load(&mut self, message: Message<Record>) {
        self.sending.loads.push_back(message);
        self.wake(Topic::Load);
    }

    pub(super) fn queue_snapshot(&mut self, to: NodeId) {
        if !self.sending.wanted.contains(&to) {
            self.sending.wanted.push_back(to);
            self.wake(Topic::SendSnapshot);
        }
    }

    pub(super) fn record_snapshot_ack(&mut self, transfer: u64, count: u64) {
        if transfer == self.sending.id {
            (self.sending.acked_count, self.sending.heard) =
                (count.max(self.sending.acked_count), self.ticks);
            self.wake(Topic::SendSnapshot);
        }
    }

    fn wants_snapshot(&self, id: NodeId, term: Term) -> bool {
        let waits =
            self.node.peers().progress().get(&id).is_some_and(|it| matches!(it.flow, Flow::Snapshot(_)));
        waits && self.node.role() == Role::Leader && self.term() == term
    }
}

impl SnapshotTransfer<'_> {
    /// Sends a chunk and waits for its acknowledgement. Returns `false` if the transfer is given up. Errors:
    /// the reason why the node has halted.
    async fn send(&mut self, chunk: SnapshotChunk) -> Result<bool> {
        assert_eq!(
            matches!(chunk, SnapshotChunk::Begin { .. }),
            self.sent_count == 0,
            "a transfer starts with its list of trees"
        );
        let (number, begun) = (self.sent_count, lock(&self.replica.state).ticks);
        let (mut due, mut pause) = (begun, RESEND_TICKS + 3 * self.last_ticks);
        self.sent_count += 1;
        let look = |state: &mut State| {
            if state.sending.acked_count > number {
                self.last_ticks = (state.ticks - begun).min(TIMEOUT_TICKS);
                return Some(true);
            }
            let end = state.sending.heard.max(begun) + TIMEOUT_TICKS + 4 * self.last_ticks;
            if !state.wants_snapshot(self.to, self.term) || state.ticks > end {
                state.record_event(format!("gave up the snapshot for node {}", number_of(self.to)));
                return Some(false);
            }
            if state.ticks >= due {
                (due, pause) = (state.ticks + pause, pause.max(2 * RESEND_TICKS));
                state.send(
                    self.to,
                    self.term,
                    PeerMessage::SnapshotChunk { transfer: state.sending.id, number, chunk: chunk.clone() },
                );
            }
            None
        };
        self.replica.until(Topic::SendSnapshot, look).await
    }
}

impl Replicator<'_> {
    /// The background task that reads entries from disk for lagging followers. Runs until the node halts.
    pub(super) async fn send_from_log(self, cx: &Cx, replica: &Replica) -> Result<()> {
        let mut quiet_until = 0;
        loop {
            let message = replica.until(Topic::Load, |state| state.sending.loads.front().cloned()).await?;
            let Body::Append { entries, .. } = &message.body else {
                unreachable!("only appends have entries")
            };
            let last = entries.last().map_or(0, |it| it.id.index);
            let loaded = load(cx, self.store.cipher(), entries.iter().map(|it| &it.payload)).await;
            replica.with(|state| {
                state.sending.loads.pop_front();
                match loaded.map(Vec::into_iter) {
                    Ok(mut bytes) => {
                        let Message { to, term, body, .. } =
                            message.map(|_| bytes.next().expect("all were loaded"));
                        state.send(to, term, PeerMessage::Raft { body });
                    }
                    // That part of the log is damaged or was recycled. The trees contain its effects, so
                    // compact it and send a snapshot instead.
                    Err(error)
                        if matches!(error.code(), SqlState::DATA_CORRUPTED | SqlState::UNDEFINED_FILE) =>
                    {
                        probe!(self.store.hooks, "replica: entries for a follower are gone");
                        state.node.compact(last.min(state.machine.resumable().index()));
                    }
                    // Raft treats the append as lost and sends it again. A pause here would hold up the other followers.
                    Err(_) if state.ticks < quiet_until => {}
                    Err(error) => {
                        quiet_until = state.ticks + REPORT_TICKS;
                        state.record_event(format!(
                            "could not read the log for node {}: {error}",
                            number_of(message.to)
                        ));
                    }
                }
            });
        }
    }

    /// The background task that sends snapshots. Runs until the node halts.
    pub(super) async fn send_snapshots(self, cx: &Cx, replica: &Replica) -> Result<()> {
        let mut backoff = Backoff::default();
        loop {
            let (to, term) = replica
                .until(Topic::SendSnapshot, |state| Some((state.sending.wanted.pop_front()?, state.term())))
                .await?;
            let sent = self
                .send_snapshot(cx, SnapshotTransfer { replica, to, term, sent_count: 0, last_ticks: 0 })
                .await;
            if sent.as_ref().is_err_and(|it| self.is_fatal(replica, it)) {
                return sent.map(drop);
            }
            replica.with(|state| {
                if let Err(error) = &sent {
                    state.record_event(format!("could not send node {} a snapshot: {error}", number_of(to)));
                }
                if state.term() == term {
                    // The follower's reply to the next append shows whether it installed the snapshot.
                    state.node.report_snapshot(to, false);
                }
                state.sending.index = None;
            });
            // Raft asks again at its next heartbeat, when the cause is most likely still there.
            backoff.after_attempt(sent.is_err(), replica).await?;
        }
    }

    /// Errors: XX001, disk errors, and the reason why the node has halted.
    async fn send_snapshot(self, cx: &Cx, mut transfer: SnapshotTransfer<'_>) -> Result<()> {
        let (mut rows, applied) = {
            let _installing = lock(&self.store.install);
            let rows = AllRows::of(&self.store.shared())?;
            let mut state = lock(&transfer.replica.state);
            let applied = state.machine.resumable().clone();
            let sending = &mut state.sending;
            assert!(sending.index.is_none(), "one snapshot is sent at a time");
            (sending.id, sending.acked_count, sending.index) =
                (sending.id.wrapping_add(1), 0, Some(applied.index()));
            (rows, applied)
        };
        let trees: Vec<u32> = rows.ranges.iter().map(|(tree, _)| tree.0).collect();
        debug_assert!(trees.is_sorted(), "the receiver searches the list of trees by bisection");
        if !applied.snapshot.membership.contains(transfer.to)
            || !transfer.send(SnapshotChunk::Begin { trees }).await?
        {
            return Ok(());
        }
        let event = format!(
            "sending node {} a snapshot: the log no longer has what it lacks",
            number_of(transfer.to)
        );
        lock(&transfer.replica.state).record_event(event);
        let bytes_max =
            if buggify!(self.store.hooks, "replica: small pieces") { 700 } else { CHUNK_BYTES_MAX };
        let mut chunk_bytes = CHUNK_BYTES_MIN;
        while let Some(bytes) = rows.next_bytes(cx, chunk_bytes.min(bytes_max)).await? {
            if !transfer.send(SnapshotChunk::Rows { bytes }).await? {
                return Ok(());
            }
            chunk_bytes = match transfer.last_ticks / RESEND_TICKS {
                0 => CHUNK_BYTES_MAX.min(chunk_bytes * 2),
                1..4 => chunk_bytes,
                _ => CHUNK_BYTES_MIN.max(chunk_bytes / 2),
            };
        }
        let timestamp = rows.timestamp().0;
        drop(rows);
        if transfer.send(SnapshotChunk::EndWithHash { timestamp, hash: applied.hash, applied }).await? {
            probe!(self.store.hooks, "replica: a snapshot was sent");
        }
        Ok(())
    }
}
