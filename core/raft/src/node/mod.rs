//! One member of a group: its state, and what it does with a message by the message's term. The rest is by role: [`election`],
//! [`leader`], [`follower`]; [`reads`]; and [`ready`], where work comes out.
//!
//! - N1: what a node promises (a vote, that it has entries) is sent once it is durable, also to itself.
//! - N2: a change of the members takes effect when it is applied. One is under way at a time, and a new leader proposes none before it has
//!   applied its whole inherited log; nobody campaigns with a committed one that is not applied.

mod election;
mod follower;
mod leader;
mod reads;
mod ready;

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

/// Limits, and parts of the protocol that can be left out. The defaults are those to run with.
#[derive(Clone, Debug)]
pub struct Config {
    /// A follower that hears no leader campaigns after a random time between so many ticks and twice as many.
    pub election_ticks: u32,
    pub heartbeat_ticks: u32,
    /// Bytes of entries in one message; one entry always fits.
    pub message_bytes_max: u64,
    /// Appends, and their bytes, that one follower has not answered.
    pub window_count_max: usize,
    pub window_bytes_max: u64,
    /// Bytes of entries that were given out and are not applied yet; one entry always fits.
    pub applying_bytes_max: u64,
    /// A node raises its term only if it could win: one that was cut off does not unseat the leader when it is back.
    pub asks_before_campaign: bool,
    /// A leader that hears no quorum steps down, and who hears a leader votes for no other.
    pub checks_quorum: bool,
    /// A leader answers reads without asking, for half an election timeout after a quorum heard it. That needs `checks_quorum`, and
    /// ticks that are nowhere twice as fast as on the leader: a process that is stopped for a while breaks it.
    pub reads_by_lease: bool,
    /// A leader that a change leaves out takes no more proposals, and steps down once it is out.
    pub steps_down_when_removed: bool,
    /// A change that is proposed while another is under way becomes an empty entry (N2).
    pub checks_changes: bool,
    /// Entries are applied only once this node has them durably.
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
            asks_before_campaign: true,
            checks_quorum: true,
            reads_by_lease: false,
            steps_down_when_removed: true,
            checks_changes: true,
            applies_durable_only: true,
        }
    }
}

/// What a node finds when it starts. The default is that of one that waits to be made a member.
#[derive(Clone, Debug, Default)]
pub struct Recovered<P> {
    pub hard_state: HardState,
    /// What the state machine has applied.
    pub snapshot: Snapshot,
    /// The log behind that.
    pub entries: Vec<Entry<P>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Follower,
    /// It asks whether it could win.
    PreCandidate,
    Candidate,
    Leader,
}

/// Why a call or a message had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// No leader is known, or it is handing over.
    NoLeader,
    /// An answer from who is no member.
    UnknownPeer,
    /// No correct node sends this.
    Malformed,
    /// The leader knows of entries that this node had durably, and it does not have them: it must not go on under its id.
    LostEntries,
}

/// See the module.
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
    /// What the state machine can ship.
    applied: Snapshot,
    /// A candidate's answers so far.
    votes: BTreeMap<NodeId, bool>,
    /// A leader's own: to whom it hands over, and the last entry that may be a change of the members.
    successor: Option<NodeId>,
    last_change: Index,
    reads: reads::Reads,
    timers: Timers,
    out: ready::Outbox<P>,
}

#[derive(Default)]
struct Timers {
    /// Since the node started.
    ticks: u64,
    /// Since the leader was heard or a vote was given; on a leader, since it looked for its quorum.
    election: u32,
    election_timeout: u32,
    heartbeat: u32,
    /// The tick until which a leader may count on this node for its lease.
    promised_until: u64,
}

impl<P: Payload> Node<P> {
    /// A follower. `rng` spreads the election timeouts.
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
        assert!(config.checks_quorum || !config.reads_by_lease, "a lease rests on votes that are refused");
        let Recovered { hard_state, snapshot, entries } = recovered;
        let applied = snapshot.last.index;
        let log = Log::new(snapshot.last, entries, applied, hard_state.commit.max(applied));
        let mut peers = Peers::default();
        peers.configure(snapshot.membership.clone(), log.last().index);
        // What it promised before it started, it does not know.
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
            successor: None,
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

    /// As far as this node knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// As it is now; it need not be durable yet.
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

    /// Up to where the log is known to be on the disk.
    pub fn durable_index(&self) -> Index {
        if self.out.snapshot.is_some() { 0 } else { self.log.durable }
    }

    /// What the state machine has applied.
    pub fn applied(&self) -> &Snapshot {
        &self.applied
    }

    /// The entries behind an index, as far as they are not compacted.
    pub fn entries_after(&self, index: Index) -> impl Iterator<Item = &Entry<P>> {
        self.log.after(index.max(self.log.base().index))
    }

    /// Forgets the entries up to an index, as far as they are applied. Who needs them gets a snapshot.
    pub fn compact(&mut self, index: Index) {
        self.log.compact(index);
    }

    /// Time passes.
    pub fn tick(&mut self) {
        self.timers.ticks += 1;
        self.timers.election = self.timers.election.saturating_add(1);
        match self.role {
            Role::Leader => self.tick_as_leader(),
            _ => self.tick_towards_election(),
        }
    }

    /// Appends an entry, or passes it on to the leader. Whether it is ever committed, only applying tells.
    pub fn propose(&mut self, change: Option<Change>, payload: P) -> Result<(), Refusal> {
        self.step_here(self.id, Body::Propose { change, payload })
    }

    /// Has the leader hand over to a voter, once that has the whole log. It gives up after an election timeout.
    pub fn transfer_leadership(&mut self, to: NodeId) -> Result<(), Refusal> {
        self.step_here(self.id, Body::Transfer { to })
    }

    /// Takes in a message.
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
        let is_passed_on = matches!(message.body, Body::Propose { .. } | Body::ReadIndex { .. });
        let is_current = match message.term.cmp(&self.term) {
            _ if is_passed_on => true,
            std::cmp::Ordering::Greater => self.meet_later_term(&message),
            std::cmp::Ordering::Less => self.meet_earlier_term(&message),
            std::cmp::Ordering::Equal => true,
        };
        match message.body {
            _ if !is_current => {}
            Body::PreVote { last, .. } => self.answer_pre_vote(message.from, message.term, last),
            Body::Vote { last, .. } => self.answer_vote(message.from, last),
            // A grant names the term that it was asked for.
            Body::PreVoteReply { is_granted: true, .. } if message.term != self.term + 1 => {}
            body => return self.step_here(message.from, body),
        }
        Ok(())
    }

    /// To be called for a committed entry that carries a change, when its turn has come. One that does not fit has no effect, on any node.
    pub fn apply_change(&mut self, id: EntryId, change: &Change) -> Result<(), ChangeError> {
        // A snapshot that came meanwhile has it already.
        if id.index <= self.log.base().index {
            return Ok(());
        }
        let membership = self.applied.membership.changed(change)?;
        self.peers.configure(membership.clone(), self.log.last().index);
        if self.role == Role::Leader {
            self.lead_changed_group();
        }
        self.applied = Snapshot { last: id, membership };
        Ok(())
    }

    fn step_here(&mut self, from: NodeId, body: Body<P>) -> Result<(), Refusal> {
        match self.role {
            Role::Leader => self.step_as_leader(from, body),
            Role::Follower => self.step_as_follower(from, body),
            Role::PreCandidate | Role::Candidate if body.is_of_leader() => {
                self.become_follower(self.term, Some(from));
                self.step_as_follower(from, body)
            }
            Role::PreCandidate | Role::Candidate => self.step_as_candidate(from, &body),
        }
    }

    /// `false`: the message is dropped.
    fn meet_later_term(&mut self, message: &Message<P>) -> bool {
        match message.body {
            Body::PreVote { .. } | Body::Vote { is_transfer: false, .. } if self.is_loyal() => return false,
            Body::PreVote { .. } | Body::PreVoteReply { is_granted: true, .. } => {}
            _ => self.become_follower(message.term, message.body.is_of_leader().then_some(message.from)),
        }
        true
    }

    /// Who is behind learns of it from the answer: its own messages of a later term would be dropped by the loyal. `false`: the message is dropped.
    fn meet_earlier_term(&mut self, message: &Message<P>) -> bool {
        let is_needed = self.config.checks_quorum || self.config.asks_before_campaign;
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

    /// Forgets what was known in the role before.
    fn begin_role(&mut self, role: Role, term: Term) {
        if term != self.term {
            (self.term, self.vote) = (term, None);
        }
        (self.role, self.leader, self.successor, self.last_change) = (role, None, None, 0);
        let ticks = self.config.election_ticks;
        self.timers.election_timeout = ticks + self.rng.below(ticks.into()) as u32;
        (self.timers.election, self.timers.heartbeat) = (0, 0);
        self.votes.clear();
        self.reads = reads::Reads::default();
        let next = self.log.last().index + 1;
        self.peers.progress.values_mut().for_each(|it| *it = Progress::new(next, false));
    }

    /// The members but for this node.
    fn others(&self) -> Vec<NodeId> {
        self.peers.progress.keys().copied().filter(|id| *id != self.id).collect()
    }
}
