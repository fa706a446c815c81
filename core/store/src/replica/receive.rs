//! The follower's side of a snapshot transfer (InstallSnapshot, §5.1).
//!
//! The follower compares the incoming rows with its own. The difference becomes one commit that bypasses the
//! log, and a checkpoint makes it durable atomically. Until then the node keeps its old state, votes and
//! entries, and readers are never blocked.

use super::Replicator;
use super::apply::Machine;
use super::group::Applied;
use super::message::{PeerMessage, SnapshotChunk};
use super::rows::AllRows;
use super::{Replica, State, Topic};
use crate::commit::queue::Commit;
use crate::log::format::{Operation, first_operation};
use crate::log::rebuild::Rebuilt;
use crate::observe::CheckpointReason;
use crate::store::Store;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result, Timestamp, TreeId, probe};
use orrery_raft::{Body, Message, NodeId, Term};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Ticks without a chunk after which a transfer is dropped, because it pins an MVCC snapshot.
const TIMEOUT_TICKS: u64 = 200;

#[derive(Default)]
pub(super) struct Receiving {
    /// The transfer in progress.
    current: Option<Incoming>,
    next: Option<SnapshotChunk>,
    /// A chunk has arrived and is not fully processed.
    is_busy: bool,
    /// A complete snapshot that Raft has accepted and that the write task must install.
    staged: Option<(Commit, Applied)>,
    pub waits_for_applying: bool,
    /// The memtables hold a snapshot that is in neither the log nor a checkpoint.
    is_unlogged: bool,
}

#[derive(Clone, Copy)]
struct Incoming {
    sender: Sender,
    /// The number of chunks that were processed.
    count: u64,
}

impl Receiving {
    /// Whether Raft has moved to a snapshot that the state machine does not have yet.
    pub fn is_staged(&self) -> bool {
        self.staged.is_some()
    }

    /// Panics unless the stages of a transfer are consistent.
    pub fn verify(&self) {
        assert!(self.current.is_some() || !self.is_busy, "a chunk belongs to no transfer");
        assert!(self.is_busy || self.next.is_none(), "a queued chunk could be overwritten");
        assert!(
            self.is_busy || !self.is_staged() && !self.is_unlogged,
            "a snapshot was acknowledged before it was durable"
        );
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Sender {
    id: NodeId,
    term: Term,
    transfer: u64,
}

/// The changes so far that turn this node's rows into the snapshot's.
struct Difference {
    own: AllRows,
    changes: Rebuilt,
    /// The start of a row that continues in the next chunk.
    rest: Vec<u8>,
}

impl State {
    pub(super) fn record_chunk(
        &mut self,
        id: NodeId,
        term: Term,
        transfer: u64,
        number: u64,
        chunk: SnapshotChunk,
    ) {
        let (sender, receiving) = (Sender { id, term, transfer }, &mut self.receiving);
        let is_new = receiving.current.is_none_or(|it| it.sender != sender);
        if term < self.node.hard_state().term || is_new && (number > 0 || receiving.is_busy) {
            return;
        }
        if is_new {
            receiving.current = Some(Incoming { sender, count: 0 });
        }
        let count = receiving.current.map_or(0, |it| it.count);
        if number == count && !receiving.is_busy {
            (receiving.next, receiving.is_busy) = (Some(chunk), true);
            self.wake(Topic::Receive);
        } else {
            // A duplicate: tell the sender that this node is alive, and how far it has come.
            self.send(id, term, PeerMessage::SnapshotAck { transfer, count });
        }
    }

    fn end_chunk(&mut self, is_taken: bool) {
        assert!(self.receiving.is_busy, "a chunk was being processed");
        self.receiving.is_busy = false;
        self.receiving.current =
            self.receiving.current.filter(|_| is_taken).map(|it| Incoming { count: it.count + 1, ..it });
        if let Some(Incoming { sender: Sender { id, term, transfer }, count }) = self.receiving.current {
            self.send(id, term, PeerMessage::SnapshotAck { transfer, count });
        }
    }

    /// Whether every committed entry is applied, so the rows cannot change until another message arrives.
    fn is_fully_applied(&self) -> bool {
        self.machine.applied.index() == self.node.hard_state().commit && !self.machine.is_busy
    }
}

impl Replica {
    /// Whether the memtables hold rows that are not in the log. A checkpoint in parts is unsafe then, because
    /// it relies on replay.
    pub fn has_unlogged_layers(&self) -> bool {
        lock(&self.state).receiving.is_unlogged
    }
}

impl Difference {
    fn begin(store: &Arc<Store>, trees: &[u32]) -> Result<Difference> {
        let (mut own, mut changes) = (AllRows::of(store)?, Rebuilt::default());
        let is_kept = |tree: &TreeId| trees.binary_search(&tree.0).is_ok();
        own.ranges
            .iter()
            .filter(|it| !is_kept(&it.0))
            .try_for_each(|&(tree, _)| changes.add(Operation::DropTree { tree }))?;
        own.ranges.retain(|it| is_kept(&it.0));
        Ok(Difference { own, changes, rest: Vec::new() })
    }

    async fn add(&mut self, store: &Store, cx: &Cx, bytes: &[u8]) -> Result<()> {
        let mut rest = std::mem::take(&mut self.rest);
        rest.extend_from_slice(bytes);
        let mut left = &rest[..];
        while let Some((put @ Operation::Put { tree, key, value }, after)) = first_operation(left) {
            self.delete_before(store, cx, Some((tree, key))).await?;
            let own = self.own.next_if(cx, |it| it.tree == tree && it.key == key).await?;
            if own.is_none_or(|it| it.value != value) {
                self.change(store, cx, put).await?;
            }
            left = after;
        }
        rest.drain(..rest.len() - left.len());
        self.rest = rest;
        Ok(())
    }

    /// Deletes this node's rows before `end`, or all remaining ones if `end` is `None`.
    async fn delete_before(&mut self, store: &Store, cx: &Cx, end: Option<(TreeId, &[u8])>) -> Result<()> {
        while let Some(row) =
            self.own.next_if(cx, |it| end.is_none_or(|end| (it.tree, &it.key[..]) < end)).await?
        {
            self.change(store, cx, Operation::Delete { tree: row.tree, key: &row.key }).await?;
        }
        Ok(())
    }

    async fn change(&mut self, store: &Store, cx: &Cx, operation: Operation<'_>) -> Result<()> {
        self.changes.add(operation)?;
        if self.changes.is_large(store) {
            self.changes.spill(store, cx).await?;
        }
        self.changes.check_space()
    }
}

impl Replicator<'_> {
    /// The background task that receives snapshots. Runs until the node halts.
    pub(super) async fn receive_snapshots(self, cx: &Cx, replica: &Replica) -> Result<()> {
        let mut difference = None;
        loop {
            let end = lock(&replica.state).ticks + TIMEOUT_TICKS;
            let look = |state: &mut State| match state.receiving.next.take() {
                None if state.ticks < end => None,
                None => state.receiving.current.take().map(|_| None),
                chunk => Some(chunk),
            };
            let Some(chunk) = replica.until(Topic::Receive, look).await? else {
                difference = None;
                continue;
            };
            let taken = self.process_chunk(cx, replica, chunk, difference.take()).await;
            replica.with(|state| state.end_chunk(taken.is_ok()));
            match taken {
                Ok(rest) => difference = rest,
                Err(error) if self.is_fatal(replica, &error) => return Err(error),
                Err(error) => {
                    probe!(self.store.hooks, "replica: a snapshot is dropped half way");
                    lock(&replica.state).record_event(format!("could not receive a snapshot: {error}"));
                }
            }
        }
    }

    async fn process_chunk(
        self,
        cx: &Cx,
        replica: &Replica,
        chunk: SnapshotChunk,
        difference: Option<Difference>,
    ) -> Result<Option<Difference>> {
        let chunk = match chunk {
            SnapshotChunk::EndWithHash { timestamp, applied, hash } => {
                SnapshotChunk::End { timestamp, applied: Applied { hash, ..applied } }
            }
            other => other,
        };
        match (chunk, difference) {
            (SnapshotChunk::Begin { trees }, _) => {
                self.until_fully_applied(replica, |_| ()).await?;
                Difference::begin(&self.store.shared(), &trees).map(Some)
            }
            (SnapshotChunk::Rows { bytes }, Some(mut difference)) => {
                difference.add(self.store, cx, &bytes.0).await?;
                Ok(Some(difference))
            }
            (SnapshotChunk::End { timestamp, applied }, Some(mut difference))
                if difference.rest.is_empty() =>
            {
                difference.delete_before(self.store, cx, None).await?;
                let Difference { own, changes, .. } = difference;
                let base = own.timestamp();
                drop(own);
                self.offer(replica, (changes.into_commit(Timestamp(timestamp)), applied), base).await?;
                Ok(None)
            }
            _ => Err(Error::internal("the pieces of a snapshot are out of order")),
        }
    }

    /// Passes the snapshot to Raft, unless the rows have changed since they were compared with it. Waits
    /// until it is durable or refused.
    async fn offer(self, replica: &Replica, staged: (Commit, Applied), base: Timestamp) -> Result<()> {
        let mut has_diverged = false;
        let offer = |state: &mut State| {
            let Some(Incoming { sender: Sender { id, term, .. }, .. }) = state.receiving.current else {
                return;
            };
            assert!(!state.receiving.is_staged(), "snapshots are installed one at a time");
            let snapshot = staged.1.snapshot.clone();
            if staged.0.timestamp < base && snapshot.last.index > state.machine.applied.index() {
                // Rows cannot go back in time. A leader that has applied an entry of its own term has every commit
                // that this node could have, and any other sends a newer snapshot next time.
                // It may not have passed the closed times yet (TIME2).
                let is_before_fence = self.store.is_sharded()
                    && base.micros() <= staged.0.timestamp.micros() + super::oracle::RESERVE_MICROS;
                has_diverged = snapshot.last.term == term && term == state.term() && !is_before_fence;
            } else if self.store.views.published() == base {
                let (last, before) = (snapshot.last, state.node.applied().last);
                // What the node has applied afterwards tells whether it took the snapshot.
                let _ = state.node.step(Message {
                    from: id,
                    to: state.node.id(),
                    term,
                    body: Body::Snapshot { snapshot },
                });
                state.receiving.staged =
                    (state.node.applied().last == last && before != last).then_some(staged);
            }
        };
        self.until_fully_applied(replica, offer).await?;
        if has_diverged {
            self.halt(replica, replica.with(|state| state.diverged(state.machine.applied.index())));
        }
        self.fail_in_doubt(replica);
        replica
            .until(Topic::Receive, |it| {
                (it.receiving.staged.is_none() && !it.receiving.is_unlogged).then_some(())
            })
            .await
    }

    async fn until_fully_applied(self, replica: &Replica, then: impl FnOnce(&mut State)) -> Result<()> {
        let mut then = Some(then);
        let look = |state: &mut State| {
            state.receiving.waits_for_applying = !state.is_fully_applied();
            then.take_if(|_| state.is_fully_applied()).map(|then| then(state))
        };
        replica.until(Topic::Receive, look).await
    }

    /// Installs the snapshot that Raft has accepted, and checkpoints it into both superblocks, because the
    /// log does not connect to the older one any more.
    pub(super) async fn install_snapshot(self, cx: &Cx, replica: &Replica) -> Result<()> {
        {
            // Wait for a running checkpoint, which belongs to the state before the snapshot.
            let _guard = self.store.checkpointing.enter().await;
            let _installing = lock(&self.store.install);
            let (commit, applied) = replica.with(|state| {
                assert!(
                    state.committed.is_empty() && !state.machine.is_busy,
                    "no entry is applied under a snapshot"
                );
                state.receiving.is_unlogged = true;
                state.receiving.staged.take().expect("Raft accepts only what was staged")
            });
            // This node may already have the snapshot's rows (REPL3).
            if commit.timestamp > self.store.views.published() {
                self.store.history_from.store(commit.timestamp.0, Ordering::SeqCst);
                self.install_foreign(replica, &commit);
            }
            replica.with(|state| {
                state.machine = Machine { applied, ..Machine::default() };
                state.log.places.clear();
            });
        }
        while let Err(error) = self.store.checkpoint_both(cx, CheckpointReason::Layer).await {
            self.wait_to_retry(replica, Topic::Write, error).await?;
        }
        probe!(self.store.hooks, "replica: a snapshot was installed");
        replica.with(|state| {
            state.receiving.is_unlogged = false;
            state.record_event(format!("installed a snapshot of entry {}", state.machine.applied.index()));
            state.wake(Topic::Receive);
            state.wake(Topic::Clients);
        });
        Ok(())
    }
}
