//! Replication: a store as a node of a cluster (*preview*), whose write-ahead log is the log of a Raft group.
//!
//! The leader runs transactions as a single node does, and proposes their log frames ([`propose`]). [`write`]
//! stores the group's entries and votes in the local log, and [`apply`] installs the committed entries. A
//! follower that needs compacted entries gets a snapshot ([`send`], [`receive`]). The leader admits and
//! promotes members ([`membership`]). [`reads`] makes reads linearizable, [`commit_log`] feeds point-in-time
//! recovery, and [`repair`] repairs damaged pages. A driver holds a [`Member`]. Section numbers (§) refer to
//! Ongaro's Raft dissertation.
//!
//! - REPL1: a frame in the log is not yet a commit. An entry is installed, and so checkpointed, only after
//!   the group has committed it and this node has it on disk.
//! - REPL2: an entry overwrites the entry at its index and all after it. Each batch ends with the matching
//!   hard state, so every prefix of whole batches is a state that the node was in.
//! - REPL3: superblocks and snapshots point to the entry before the first chunk of any transaction that is
//!   still open. Their trees may contain commits after that entry, which replay recognizes by their
//!   timestamps and skips.
//! - REPL4: a transaction may write only if it began while this node led and had applied all entries of
//!   earlier terms, and it may commit only during that term. So no other node held conflicting locks.
//!
//! Lock order: the store's `install`, its `sequencer`, then [`Replica::state`].

mod apply;
mod commit_log;
mod fetch;
mod group;
mod health;
mod log_hash;
mod member;
mod membership;
mod message;
mod open;
mod oracle;
mod placement;
mod propose;
mod reads;
mod receive;
mod record;
mod repair;
mod rows;
mod send;
mod status;
mod verify;
mod write;

pub use group::{ADDRESS_BYTES_MAX, MEMBER_COUNT_MAX, NodeNumber};
pub(crate) use group::{group_state_for_part, history_from};
pub use member::{Member, Observer};
pub use message::Envelope;
pub(crate) use open::RecoveredLog;
pub use open::{Cluster, NodeOptions};
pub use oracle::ClosedTime;
pub use placement::Placement;
pub(crate) use propose::not_leader;
pub(crate) use rows::AllRows;
pub use status::{ClusterStatus, MemberProgress, MemberStatus};

use crate::Store;
use crate::commit::queue::Item;
use message::PeerMessage;
use orrery_base::task::lock;
use orrery_base::{Error, Result, Timestamp, TxnId};
use orrery_raft::{Body, Entry, EntryId, Message, Node, NodeId, Role, Term};
use record::Record;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Poll, Waker};

/// Ticks before failed work is retried.
const RETRY_TICKS: u64 = 4;
/// The maximum number of messages that wait for the driver. Further ones are dropped.
const OUTGOING_COUNT_MAX: usize = 1 << 16;

/// The replication state of a store that is a cluster node.
pub(crate) struct Replica {
    options: NodeOptions,
    state: Mutex<State>,
    /// The id of the first transaction that may write (REPL4); `u64::MAX` while none may.
    first_writer: AtomicU64,
    /// The batch number at the end of the log when the last checkpoint began.
    checkpointed_batch: AtomicU64,
    /// See [`crate::Store::set_members_read_ranges`].
    pub members_read_ranges: std::sync::atomic::AtomicBool,
    observer: OnceLock<Arc<dyn Observer>>,
}

struct State {
    node: Node<Record>,
    cluster: u64,
    ticks: u64,
    /// The reason why the node has stopped for good.
    halted: Option<Error>,
    /// The term in which this node leads and transactions may write (REPL4).
    leader_term: Option<Term>,
    /// The last timestamp that this leader has closed: no later commit gets an earlier one.
    closed: Timestamp,
    /// The last fence that this node has proposed (TIME2).
    fence: EntryId,
    /// The tick at which the node last transferred leadership because its disk was full.
    full_disk_transfer_at: Option<u64>,
    /// The node has been a voter. If it is not one now, it was removed.
    has_voted: bool,
    /// This node's proposals that a client waits for, in log order.
    proposed: VecDeque<Proposal>,
    /// Proposals whose outcome is unknown because leadership was lost. Their clients get an error once the
    /// lock is released.
    in_doubt: Vec<Item>,
    outgoing: Vec<Envelope>,
    log: write::Log,
    /// Committed entries that wait for the apply task.
    committed: VecDeque<Vec<Entry<Record>>>,
    machine: apply::Machine,
    chunking: propose::Chunking,
    reads: reads::ReadRequests,
    sending: send::Sending,
    receiving: receive::Receiving,
    repairing: repair::RepairState,
    fetches: fetch::Fetches,
    controller: membership::MembershipController,
    health: health::Health,
    /// The last known leader, with its term.
    last_leader: Option<(NodeId, Term)>,
    leader_change_count: u64,
    wakers: [Vec<Waker>; Topic::Clients as usize + 1],
}

/// A commit, or chunks of one, that this node has proposed.
struct Proposal {
    /// The last entry that the item was appended as.
    id: EntryId,
    item: Item,
}

/// A group of tasks that wait for the state to change. Every tick also wakes all of them.
#[derive(Clone, Copy)]
enum Topic {
    Write,
    Apply,
    Load,
    SendSnapshot,
    Receive,
    Repair,
    ServeRepair,
    Send,
    Leadership,
    Clients,
}

/// What a store does as a cluster's node. Its state is the store's [`Replica`].
#[derive(Clone, Copy)]
pub(crate) struct Replicator<'a> {
    store: &'a Store,
}

impl Store {
    pub(crate) fn replicator(&self) -> Replicator<'_> {
        Replicator { store: self }
    }
}

impl Replica {
    /// Whether a transaction that begins now may write.
    pub fn is_leading(&self) -> bool {
        self.first_writer.load(Ordering::SeqCst) != u64::MAX
    }

    /// Whether this transaction may write (REPL4).
    pub fn lets_write(&self, txn: TxnId) -> bool {
        txn.0 >= self.first_writer.load(Ordering::SeqCst)
    }

    /// Changes the state under its lock, and then hands the Raft node's new work to the background tasks.
    fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = lock(&self.state);
        let answer = change(&mut state);
        state.hand_out_work();
        if state.leader_term.is_none() {
            self.first_writer.store(u64::MAX, Ordering::SeqCst);
        }
        answer
    }

    /// Waits until `take` returns a value. Errors: the reason why the node has halted.
    async fn until<T>(&self, topic: Topic, mut take: impl FnMut(&mut State) -> Option<T>) -> Result<T> {
        std::future::poll_fn(|context| {
            self.with(|state| {
                if let Some(error) = &state.halted {
                    return Poll::Ready(Err(error.clone()));
                }
                let Some(taken) = take(state) else {
                    state.wakers[topic as usize].push(context.waker().clone());
                    return Poll::Pending;
                };
                Poll::Ready(Ok(taken))
            })
        })
        .await
    }

    /// Waits before a retry.
    async fn pause(&self, topic: Topic) -> Result<()> {
        let end = lock(&self.state).ticks + RETRY_TICKS;
        self.until(topic, |state| (state.ticks >= end).then_some(())).await
    }
}

impl State {
    fn wake(&mut self, topic: Topic) {
        self.wakers[topic as usize].drain(..).for_each(Waker::wake);
    }

    fn wake_all(&mut self) {
        self.wakers.iter_mut().flat_map(|it| it.drain(..)).for_each(Waker::wake);
    }

    fn send(&mut self, to: NodeId, term: Term, message: PeerMessage) {
        if self.outgoing.len() < OUTGOING_COUNT_MAX {
            self.outgoing.push(Envelope { cluster: self.cluster, from: self.node.id(), to, term, message });
        }
        self.wake(Topic::Send);
    }

    fn term(&self) -> Term {
        self.node.hard_state().term
    }

    fn hand_out_work(&mut self) {
        while self.halted.is_none() && self.node.has_ready() {
            let ready = self.node.ready();
            ready.messages.into_iter().for_each(|message| self.dispatch(message));
            ready.reads.into_iter().for_each(|read| self.record_read(read));
            if let Some(write) = ready.write {
                self.queue_write(write);
            }
            if !ready.committed.is_empty() {
                self.committed.push_back(ready.committed);
                self.wake(Topic::Apply);
            }
        }
        let leader = self.node.leader().map(|id| (id, self.term()));
        if leader.is_some() && leader != self.last_leader {
            self.last_leader = leader;
            self.leader_change_count += 1;
            // Before the read request, so that a node that has diverged learns it before it serves a read.
            self.send_report();
            self.ask_again();
        }
        if self.leader_term.is_some_and(|term| term != self.term() || self.node.role() != Role::Leader) {
            self.step_down(self.node.hard_state().commit);
        }
    }

    fn dispatch(&mut self, mut message: Message<Record>) {
        assert_eq!(message.from, self.node.id(), "a node sends only its own messages");
        if self.is_redundant(&message) {
            return;
        }
        self.shorten_probe(&mut message);
        match &message.body {
            Body::Snapshot { .. } => self.queue_snapshot(message.to),
            Body::Append { entries, .. } if self.must_wait_for_log(message.to, entries) => {
                self.queue_load(message)
            }
            _ => {
                let Message { to, term, body, .. } = message.map(|it| it.bytes().expect("it is in memory"));
                self.send(to, term, PeerMessage::Raft { body });
            }
        }
    }

    /// Stops accepting writes. Proposals after index `last` get an unknown outcome: another leader may still
    /// commit them.
    fn step_down(&mut self, last: u64) {
        (self.leader_term, self.closed) = (None, Timestamp::ZERO);
        self.chunking = propose::Chunking::default();
        while let Some(proposal) = self.proposed.pop_back_if(|it| it.id.index > last) {
            self.in_doubt.push(proposal.item);
        }
        self.wake(Topic::Apply);
        self.wake(Topic::Leadership);
        self.wake(Topic::Clients);
    }
}
