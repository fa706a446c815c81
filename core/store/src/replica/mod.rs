//! A store as a node of a cluster (*preview*): its log is the log of a Raft group.
//!
//! The leader runs transactions as a single node does, and [`propose`]s their frames. [`write`] puts the group's entries and votes into
//! the local log; [`apply`] installs what is committed. A node that lags beyond the log gets a snapshot ([`ship`], [`receive`]). The
//! leader admits and promotes members ([`steward`]). [`reads`] wait until they are up to date; [`archive`] keeps what is applied; [`repair`]
//! replaces damaged pages. A driver holds a [`Member`].
//!
//! - G1: a frame in the log is no commit. Nothing is installed, so nothing is checkpointed, that the group has not committed and this node
//!   does not have durably.
//! - G2: an entry replaces the one at its index and all behind it. Each batch ends with the hard state that goes with it, so every whole
//!   prefix of the log is a state that the node was in.
//! - G3: superblocks and snapshots name the entry before the first chunk of any commit that is still to come. Their trees may hold
//!   commits behind that entry: those are known by their timestamps, and skipped.
//! - G4: a transaction may write if it began while this node led and had applied all entries of earlier terms, and may commit as long
//!   as that lasts. So its locks were the only ones.
//!
//! Lock order: the store's `install`, its `sequencer`, then [`Replica::state`].

mod apply;
mod archive;
mod group;
mod loan;
mod member;
mod note;
mod open;
mod propose;
mod reads;
mod receive;
mod record;
mod repair;
mod rows;
mod ship;
mod steward;
mod write;

pub use archive::{ArchiveMark, Base, Block, ForArchive, Restorer};
pub(crate) use group::kept_for_a_part;
pub use group::{ADDRESS_BYTES_MAX, MEMBER_COUNT_MAX, NodeNumber};
pub use member::{ClusterStatus, Member, MemberStatus, Observer};
pub use note::Envelope;
pub(crate) use open::FoundLog;
pub use open::{Cluster, NodeOptions};
pub(crate) use propose::{Proposer, deposed};

use crate::commit::queue::Item;
use note::Note;
use orrery_base::task::lock;
use orrery_base::{Error, Result, Timestamp, TxnId};
use orrery_raft::{Body, Entry, EntryId, Message, Node, NodeId, Role, Term};
use record::Record;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Poll, Waker};

/// Ticks after which work that failed is tried again.
const RETRY_TICKS: u64 = 4;
/// Messages that wait for the driver; more are lost.
const OUTGOING_COUNT_MAX: usize = 1 << 16;

/// See the module.
pub(crate) struct Replica {
    options: NodeOptions,
    state: Mutex<State>,
    /// The first transaction that may write (G4); `u64::MAX` while none may.
    first_writer: AtomicU64,
    /// The batch at which the log ended when the last checkpoint began.
    checkpointed_batch: AtomicU64,
    observer: OnceLock<Arc<dyn Observer>>,
}

struct State {
    node: Node<Record>,
    cluster: u64,
    ticks: u64,
    /// Why this node does nothing any more.
    halted: Option<Error>,
    /// The term in which transactions may write here (G4).
    reign: Option<Term>,
    /// The last time that was closed in this reign.
    closed: Timestamp,
    /// The tick at which it last handed the leadership over for its full disk.
    gave_way: Option<u64>,
    /// It has been a voter: if it is none now, it was removed.
    has_voted: bool,
    /// What was proposed here and is waited for, in order.
    proposed: VecDeque<(EntryId, Item)>,
    /// Of those, the ones that nobody can say anything of any more.
    orphans: Vec<Item>,
    outgoing: Vec<Envelope>,
    log: write::Log,
    /// Committed, to be applied.
    committed: VecDeque<Vec<Entry<Record>>>,
    machine: apply::Machine,
    chunking: propose::Chunking,
    reads: reads::Questions,
    shipping: ship::Shipping,
    receiving: receive::Receiving,
    repairing: repair::Repairing,
    loans: loan::Loans,
    steward: steward::Steward,
    /// The leader as last known, and how often another came.
    leaders: (Option<(NodeId, Term)>, u64),
    wakers: [Vec<Waker>; Topic::Clients as usize + 1],
}

/// Who waits for the state to change. All are woken with each tick, too.
#[derive(Clone, Copy)]
enum Topic {
    Write,
    Apply,
    Load,
    Ship,
    Receive,
    Repair,
    Lend,
    Send,
    Clients,
}

impl Replica {
    /// Whether a transaction that begins now may write.
    pub fn is_leading(&self) -> bool {
        self.first_writer.load(Ordering::SeqCst) != u64::MAX
    }

    /// G4.
    pub fn lets_write(&self, txn: TxnId) -> bool {
        txn.0 >= self.first_writer.load(Ordering::SeqCst)
    }

    /// Changes the state, and hands out the work that follows.
    fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = lock(&self.state);
        let answer = change(&mut state);
        state.hand_out_work();
        if state.reign.is_none() {
            self.first_writer.store(u64::MAX, Ordering::SeqCst);
        }
        answer
    }

    /// Waits until `take` gives something. Errors: why the node has halted.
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

    /// Waits before something is tried again.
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

    fn send(&mut self, to: NodeId, term: Term, note: Note) {
        if self.outgoing.len() < OUTGOING_COUNT_MAX {
            self.outgoing.push(Envelope { cluster: self.cluster, from: self.node.id(), to, term, note });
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
        if leader.is_some() && leader != self.leaders.0 {
            self.leaders = (leader, self.leaders.1 + 1);
            self.ask_again();
        }
        if self.reign.is_some_and(|term| term != self.term() || self.node.role() != Role::Leader) {
            self.abdicate(self.node.hard_state().commit);
        }
    }

    fn dispatch(&mut self, message: Message<Record>) {
        match &message.body {
            Body::Snapshot { .. } => self.queue_shipment(message.to),
            Body::Append { entries, .. } if self.must_wait_for_log(message.to, entries) => {
                self.queue_load(message)
            }
            _ => {
                let Message { to, term, body, .. } = message.map(|it| it.bytes().expect("it is in memory"));
                self.send(to, term, Note::Raft { body });
            }
        }
    }

    /// The reign ends. What was proposed behind `last` may be committed by another leader, or never.
    fn abdicate(&mut self, last: u64) {
        (self.reign, self.closed) = (None, Timestamp::ZERO);
        self.chunking = propose::Chunking::default();
        while let Some((_, item)) = self.proposed.pop_back_if(|it| it.0.index > last) {
            self.orphans.push(item);
        }
        self.wake(Topic::Apply);
        self.wake(Topic::Clients);
    }
}
