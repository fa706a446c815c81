//! One member of a Raft group: its state, and the rules for messages of a higher or lower term (§3.3).
//!
//! The roles are in [`election`], [`leader`] and [`follower`]. [`reads`] has the read index, [`ready`] hands
//! work to the owner, and [`verify`] checks the invariants.
//!
//! - RAFT1: a node sends a promise (a vote, or an acknowledgement of entries) only after it is durable, even
//!   to itself.
//! - RAFT2: a membership change takes effect when it is applied, as in etcd, and not when it is appended, as
//!   in §4.1. Only one change is in progress at a time. A new leader proposes none until it has applied the
//!   log that it inherited, and no node campaigns while it has a committed change that is not applied.

mod election;
mod follower;
mod leader;
mod reads;
mod ready;
mod verify;

pub use reads::Read;
pub use ready::{Ready, Receipt, Write};

use crate::log::Log;
use crate::membership::{Change, ChangeError, Membership};
use crate::message::{Body, Entry, EntryId, HardState, Index, Message, NodeId, Payload, Snapshot, Term};
use crate::progress::{Peers, Progress};
use orrery_base::rng::Rng;
use orrery_base::{SimHooks, injected_bug};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Limits and optional parts of the protocol. The defaults are meant for production.
#[derive(Clone, Debug)]
pub struct Config {
    /// A follower that hears no leader campaigns after a random timeout between this many ticks and twice as
    /// many (§3.4).
    pub election_ticks: u32,
    pub heartbeat_ticks: u32,
    /// The maximum size of the entries in one message. A single entry is always allowed.
    pub message_bytes_max: u64,
    /// The maximum number of unacknowledged appends to one follower (pipelining, §10.2.2).
    pub window_count_max: usize,
    /// The maximum size of those appends.
    pub window_bytes_max: u64,
    /// The maximum size of the entries that are handed out and not yet applied. A single entry is always
    /// allowed.
    pub applying_bytes_max: u64,
    /// Pre-vote (§9.6): a node raises its term only if it could win, so it does not unseat the leader when it
    /// returns from a partition.
    pub pre_vote: bool,
    /// CheckQuorum: a leader that hears no quorum steps down (§6.2), and a node that hears a leader votes for
    /// no other (§4.2.3).
    pub checks_quorum: bool,
    /// Lease reads (§6.4.1): for half an election timeout after a quorum has acknowledged it, the leader
    /// answers reads without a round of heartbeats. This needs `checks_quorum`, and no node's ticks may run
    /// twice as fast as the leader's. A paused process breaks that assumption.
    pub reads_by_lease: bool,
    /// A leader that a change removes takes no more proposals, and steps down when the change is applied
    /// (§4.2.2).
    pub steps_down_when_removed: bool,
    /// A change that is proposed while another is in progress is replaced by a no-op (RAFT2).
    pub checks_changes: bool,
    /// Entries are applied only after they are durable on this node.
    pub applies_durable_only: bool,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            election_ticks: 10,
            heartbeat_ticks: 1,
            message_bytes_max: 1 << 20,
            window_count_max: 256,
            window_bytes_max: 16 << 20,
            applying_bytes_max: 16 << 20,
            pre_vote: true,
            checks_quorum: true,
            reads_by_lease: false,
            steps_down_when_removed: true,
            checks_changes: true,
            applies_durable_only: true,
        }
    }
}

/// The state that a node reads from disk at startup. The default is that of a new node that waits to be
/// added.
#[derive(Clone, Debug, Default)]
pub struct Recovered<P> {
    pub hard_state: HardState,
    /// What the state machine has applied.
    pub snapshot: Snapshot,
    /// The log entries after the snapshot.
    pub entries: Vec<Entry<P>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Follower,
    /// The node runs a pre-vote to learn whether it could win an election.
    PreCandidate,
    Candidate,
    Leader,
}

/// Why a call or a message had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// No leader is known, or the leader is transferring its leadership.
    NoLeader,
    /// A reply came from a node that is not a member.
    UnknownPeer,
    /// No correct node sends such a message.
    Malformed,
    /// The node lacks entries that it once acknowledged as durable. It must not continue under its id.
    LostEntries,
}

/// One member of a Raft group. The crate's documentation says how to drive it.
pub struct Node<P> {
    id: NodeId,
    config: Config,
    hooks: Arc<SimHooks>,
    rng: Rng,
    term: Term,
    vote: Option<NodeId>,
    role: Role,
    leader: Option<NodeId>,
    log: Log<P>,
    peers: Peers,
    /// The state machine's position and configuration, which is what a snapshot for a follower describes.
    applied: Snapshot,
    /// The replies that a candidate or pre-candidate has received.
    votes: BTreeMap<NodeId, bool>,
    /// On a leader, the target of the leadership transfer in progress.
    transferee: Option<NodeId>,
    /// On a leader, the last index that may hold a membership change.
    last_change: Index,
    reads: reads::Reads,
    timers: Timers,
    out: ready::Outbox<P>,
}

#[derive(Default)]
struct Timers {
    /// Ticks since the node started.
    ticks: u64,
    /// Ticks since the node heard its leader or granted a vote. On a leader, ticks since the last quorum
    /// check.
    election: u32,
    election_timeout: u32,
    heartbeat: u32,
    /// The tick until which a leader's lease may rely on this node not voting.
    promised_until: u64,
}

impl<P: Payload> Node<P> {
    /// Creates a follower from its recovered state. `rng` randomizes the election timeouts.
    pub fn new(
        id: NodeId,
        config: Config,
        recovered: Recovered<P>,
        hooks: Arc<SimHooks>,
        rng: Rng,
    ) -> Node<P> {
        assert!(
            config.heartbeat_ticks < config.election_ticks,
            "followers hear a leader before they give it up"
        );
        assert!(config.window_count_max > 0, "a leader can send at least one append");
        assert!(config.checks_quorum || !config.reads_by_lease, "a lease rests on votes that are refused");
        let Recovered { hard_state, snapshot, entries } = recovered;
        let applied = snapshot.last.index;
        let log = Log::new(snapshot.last, entries, applied, hard_state.commit.max(applied));
        let mut peers = Peers::default();
        peers.configure(snapshot.membership.clone(), log.last().index);
        // A restarted node does not know which lease it supported before, so it assumes a full one.
        let promised_until = if hard_state.term > 0 { config.election_ticks.into() } else { 0 };
        let mut node = Node {
            id,
            config,
            hooks,
            rng,
            term: hard_state.term,
            vote: hard_state.vote,
            role: Role::Follower,
            leader: None,
            out: ready::Outbox::new(HardState { commit: log.committed, ..hard_state }),
            log,
            peers,
            applied: snapshot,
            votes: BTreeMap::new(),
            transferee: None,
            last_change: 0,
            reads: reads::Reads::default(),
            timers: Timers { promised_until, ..Timers::default() },
        };
        node.become_follower(node.term, None);
        node
    }

    pub fn id(&self) -> NodeId {
        self.id
    }

    pub fn role(&self) -> Role {
        self.role
    }

    /// Returns the current leader, as far as this node knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns the current hard state, which may not be durable yet.
    pub fn hard_state(&self) -> HardState {
        HardState { term: self.term, vote: self.vote, commit: self.log.committed }
    }

    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    pub fn membership(&self) -> &Membership {
        &self.peers.membership
    }

    pub fn last_entry(&self) -> EntryId {
        self.log.last()
    }

    /// Returns the index up to which the log is known to be on disk.
    pub fn durable_index(&self) -> Index {
        if self.out.snapshot.is_some() { 0 } else { self.log.durable }
    }

    /// What the state machine has applied.
    pub fn applied(&self) -> &Snapshot {
        &self.applied
    }

    /// Returns the entries after an index, except those that were compacted.
    pub fn entries_after(&self, index: Index) -> impl Iterator<Item = &Entry<P>> {
        self.log.after(index.max(self.log.base().index))
    }

    /// Compacts the log up to an index, as far as it is applied. A follower that needs those entries gets a
    /// snapshot.
    pub fn compact(&mut self, index: Index) {
        self.log.compact(index);
    }

    /// Advances the node's logical clock by one tick.
    pub fn tick(&mut self) {
        self.timers.ticks += 1;
        self.timers.election = self.timers.election.saturating_add(1);
        match self.role {
            Role::Leader => self.tick_as_leader(),
            _ => self.tick_towards_election(),
        }
    }

    /// Appends an entry, or forwards it to the leader. The caller learns that it was committed only when it
    /// is applied.
    pub fn propose(&mut self, change: Option<Change>, payload: P) -> Result<(), Refusal> {
        self.step_in_role(self.id, Body::Propose { change, payload })
    }

    /// Asks the leader to transfer leadership to a voter (§3.10). The leader gives up after an election
    /// timeout.
    pub fn transfer_leadership(&mut self, to: NodeId) -> Result<(), Refusal> {
        self.step_in_role(self.id, Body::Transfer { to })
    }

    /// Handles a message from another node.
    pub fn step(&mut self, message: Message<P>) -> Result<(), Refusal> {
        if message.body.is_answer() && !self.peers.progress.contains_key(&message.from) {
            return Err(Refusal::UnknownPeer);
        }
        let is_removed = !self.membership().voters.is_empty() && !self.membership().contains(self.id);
        if is_removed && injected_bug!(self.hooks, RaftRemovedIsSilent) {
            return Ok(());
        }
        if let Body::PreVote { committed, .. } | Body::PreVoteReply { committed, .. } = message.body {
            self.learn_of_change(committed);
        }
        let is_forwarded = matches!(message.body, Body::Propose { .. } | Body::ReadIndex { .. });
        let is_current = match message.term.cmp(&self.term) {
            _ if is_forwarded => true,
            std::cmp::Ordering::Greater => self.handle_higher_term(&message),
            std::cmp::Ordering::Less => self.handle_lower_term(&message),
            std::cmp::Ordering::Equal => true,
        };
        match message.body {
            _ if !is_current => {}
            Body::PreVote { last, .. } => self.answer_pre_vote(message.from, message.term, last),
            Body::Vote { last, .. } => self.answer_vote(message.from, last),
            // A granted pre-vote carries the term that it was requested for; one for another term is stale.
            Body::PreVoteReply { is_granted: true, .. } if message.term != self.term + 1 => {}
            body => return self.step_in_role(message.from, body),
        }
        Ok(())
    }

    /// Applies the membership change of a committed entry. The owner calls this in log order. An invalid
    /// change has no effect, on every node alike.
    pub fn apply_change(&mut self, id: EntryId, change: &Change) -> Result<(), ChangeError> {
        // A snapshot that arrived in the meantime already contains the change.
        if id.index <= self.log.base().index {
            return Ok(());
        }
        assert!(id.index <= self.log.committed, "only a committed change is applied");
        let membership = self.applied.membership.changed(change)?;
        self.peers.configure(membership.clone(), self.log.last().index);
        if self.role == Role::Leader {
            self.on_membership_changed();
        }
        self.applied = Snapshot { last: id, membership };
        Ok(())
    }

    fn step_in_role(&mut self, from: NodeId, body: Body<P>) -> Result<(), Refusal> {
        match self.role {
            Role::Leader => self.step_as_leader(from, body),
            Role::Follower => self.step_as_follower(from, body),
            Role::PreCandidate | Role::Candidate if body.is_from_leader() => {
                self.become_follower(self.term, Some(from));
                self.step_as_follower(from, body)
            }
            Role::PreCandidate | Role::Candidate => self.step_as_candidate(from, &body),
        }
    }

    /// Handles a message of a higher term, which normally makes this node a follower (§3.3). Returns `false`
    /// if the message must be dropped.
    fn handle_higher_term(&mut self, message: &Message<P>) -> bool {
        match message.body {
            Body::PreVote { .. } | Body::Vote { is_transfer: false, .. } if self.in_lease() => return false,
            Body::PreVote { .. } | Body::PreVoteReply { is_granted: true, .. } => {}
            _ => self.become_follower(message.term, message.body.is_from_leader().then_some(message.from)),
        }
        true
    }

    /// Handles a message of a lower term. Returns `false` if the message must be dropped.
    ///
    /// A stale leader gets a reply that carries this node's term. It would not learn that term otherwise,
    /// because nodes that are in a lease ignore this node's requests for votes.
    fn handle_lower_term(&mut self, message: &Message<P>) -> bool {
        let is_needed = self.config.checks_quorum || self.config.pre_vote;
        match message.body {
            Body::Append { .. } | Body::Heartbeat { .. } if is_needed => {
                self.send(message.from, Body::Appended { index: 0 });
            }
            Body::PreVote { .. } => self.send(message.from, self.pre_vote_reply(false)),
            Body::Appended { index } => {
                return injected_bug!(self.hooks, RaftOldAnswerCounts) && index <= self.log.last().index;
            }
            _ => {}
        }
        false
    }

    fn send(&mut self, to: NodeId, body: Body<P>) {
        self.send_in(self.term, to, body);
    }

    fn send_in(&mut self, term: Term, to: NodeId, body: Body<P>) {
        let queue = if body.waits_for_disk() { &mut self.out.answers } else { &mut self.out.messages };
        queue.push(Message { from: self.id, to, term, body });
    }

    fn become_follower(&mut self, term: Term, leader: Option<NodeId>) {
        self.begin_role(Role::Follower, term);
        self.leader = leader;
    }

    /// Enters a role, and resets all state that belonged to the previous one.
    fn begin_role(&mut self, role: Role, term: Term) {
        assert!(term >= self.term, "a node's term never decreases");
        if term != self.term {
            (self.term, self.vote) = (term, None);
        }
        (self.role, self.leader, self.transferee, self.last_change) = (role, None, None, 0);
        let ticks = self.config.election_ticks;
        self.timers.election_timeout = ticks + self.rng.below(ticks.into()) as u32;
        (self.timers.election, self.timers.heartbeat) = (0, 0);
        self.votes.clear();
        self.reads = reads::Reads::default();
        let next = self.log.last().index + 1;
        self.peers.progress.values_mut().for_each(|it| *it = Progress::new(next, false));
    }

    /// Returns all members except this node.
    fn others(&self) -> Vec<NodeId> {
        self.peers.progress.keys().copied().filter(|id| *id != self.id).collect()
    }
}
