//! Linearizable reads without a log entry: read index (§6.4) and leader lease (§6.4.1).
//!
//! The leader answers a request with its commit index once it has committed an entry of its own term, and a
//! quorum has acknowledged a round of heartbeats that began after the request arrived. Requests share rounds:
//! apart from the periodic heartbeats, only one round is in flight at a time.

use super::{Node, Refusal, Role};
use crate::message::{Body, Index, NodeId, Payload};
use orrery_base::{injected_bug, probe};
use std::collections::VecDeque;

/// The maximum number of requests that wait at a leader. Further ones are dropped.
const WAITING_COUNT_MAX: usize = 1 << 16;

/// The answer to a read request: the read may run once the state machine has applied `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Read {
    pub id: u64,
    pub index: Index,
}

/// The leader's read state. It is reset with each term.
#[derive(Default)]
pub(super) struct Reads {
    /// The number of the last round of heartbeats that was started.
    round: u64,
    waiting: VecDeque<PendingRead>,
    /// With lease reads, the rounds that no quorum has acknowledged yet.
    open_rounds: VecDeque<Round>,
    lease_until: u64,
    /// Once a transfer has begun, another node may be elected at any time, so the lease no longer holds.
    pub has_begun_transfer: bool,
}

struct Round {
    number: u64,
    /// The tick at which the heartbeats were sent. A lease counts from then.
    started_at: u64,
}

impl Reads {
    /// Panics unless requests and rounds are consistent with the role and with the last round that was started.
    pub fn verify(&self, is_leader: bool) {
        let is_idle = self.round == 0 && self.waiting.is_empty() && self.lease_until == 0;
        assert!(is_leader || is_idle, "a node that does not lead serves reads");
        assert!(
            self.waiting.back().is_none_or(|it| it.round <= self.round + 1),
            "a read waits for a round that will not start"
        );
        assert!(
            self.open_rounds.back().is_none_or(|it| it.number == self.round),
            "the last round is not tracked"
        );
    }

    pub fn round(&self) -> u64 {
        self.round
    }
}

struct PendingRead {
    from: NodeId,
    id: u64,
    /// The first round that starts after the request arrived.
    round: u64,
}

impl<P: Payload> Node<P> {
    /// Requests a read index. A [`Read`] with this id follows, unless a message is lost or the leader
    /// changes. The id must never have been used before, not even before a restart.
    pub fn read_index(&mut self, id: u64) -> Result<(), Refusal> {
        self.step_in_role(self.id, Body::ReadIndex { id })
    }

    pub(super) fn begin_read(&mut self, from: NodeId, id: u64) {
        let is_sole_leader =
            !self.reads.has_begun_transfer || injected_bug!(self.hooks, RaftLeaseDuringTransfer);
        let has_lease =
            self.config.reads_by_lease && is_sole_leader && self.timers.ticks < self.reads.lease_until;
        let is_excused = self.transferee.is_some() && injected_bug!(self.hooks, RaftReadDuringTransfer);
        if (has_lease || is_excused) && self.has_committed_in_term() {
            probe!(self.hooks, "raft: a read by the lease");
            return self.answer_read(from, id);
        }
        if self.reads.waiting.len() < WAITING_COUNT_MAX {
            let round = self.reads.round + u64::from(!injected_bug!(self.hooks, RaftReadReusesRound));
            self.reads.waiting.push_back(PendingRead { from, id, round });
            self.confirm_reads();
        }
    }

    /// Starts a round of heartbeats and returns its number.
    pub(super) fn begin_round(&mut self) -> u64 {
        self.reads.round += 1;
        if self.config.reads_by_lease {
            self.reads
                .open_rounds
                .push_back(Round { number: self.reads.round, started_at: self.timers.ticks });
        }
        self.reads.round
    }

    /// Answers the requests whose round a quorum has acknowledged, and starts the round that the others need.
    pub(super) fn confirm_reads(&mut self) {
        if self.reads.waiting.is_empty() && self.reads.open_rounds.is_empty() {
            return;
        }
        let round_of = |id| match id == self.id {
            true => self.reads.round,
            false => self.peers.progress.get(&id).map_or(0, |it| it.round),
        };
        let confirmed = self.quorum_config().reached(round_of);
        while let Some(round) = self.reads.open_rounds.pop_front_if(|it| it.number <= confirmed) {
            self.reads.lease_until = round.started_at + u64::from(self.config.election_ticks / 2);
        }
        if !self.has_committed_in_term() {
            probe!(self.hooks, "raft: a read waits for the term's first commit");
            return;
        }
        while let Some(request) = self.reads.waiting.pop_front_if(|it| it.round <= confirmed) {
            self.answer_read(request.from, request.id);
        }
        if self.reads.waiting.front().is_some_and(|it| it.round > self.reads.round) {
            self.send_heartbeats();
        }
    }

    /// A new leader knows the true commit index only after it has committed an entry of its own term (§6.4).
    fn has_committed_in_term(&self) -> bool {
        self.log.term(self.log.committed) == Some(self.term)
            || injected_bug!(self.hooks, RaftReadBeforeOwnCommit)
    }

    fn answer_read(&mut self, from: NodeId, id: u64) {
        assert_eq!(self.role, Role::Leader, "only a leader gives out a read index");
        let index = self.log.committed;
        match from == self.id {
            true => self.out.reads.push(Read { id, index }),
            false => self.send(from, Body::ReadIndexReply { id, index }),
        }
    }
}
