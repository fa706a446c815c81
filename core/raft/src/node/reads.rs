//! Reads that see all that was committed before they were asked, without an entry in the log (section 6.4 of the thesis).
//!
//! A leader answers with its commit index once (1) that is of an entry of its own term, and (2) a quorum has answered a round of heartbeats
//! that began after the question came. Questions share rounds: one is under way at a time, but for those of the ticks.

use super::{Node, Refusal};
use crate::message::{Body, Index, NodeId, Payload};
use orrery_base::{injected_bug, probe};
use std::collections::VecDeque;

/// Questions that wait at a leader; more are dropped.
const WAITING_COUNT_MAX: usize = 1 << 16;

/// A read may be done once the state machine has applied this index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Read {
    pub id: u64,
    pub index: Index,
}

/// A leader's, for its term.
#[derive(Default)]
pub(super) struct Reads {
    /// The last round that began.
    round: u64,
    waiting: VecDeque<Question>,
    /// Rounds that no quorum has answered yet, and the tick of each.
    open_rounds: VecDeque<(u64, u64)>,
    lease_until: u64,
    /// From then on another may be elected at any time, however loyal the followers are.
    pub has_offered_leadership: bool,
}

struct Question {
    from: NodeId,
    id: u64,
    /// The first round that began after it came.
    round: u64,
}

impl<P: Payload> Node<P> {
    /// Asks what must be applied before a read: a [`Read`] with this id comes, unless a message is lost or the leader changes. An id
    /// must not have been used for an earlier question, also not before a restart.
    pub fn read_index(&mut self, id: u64) -> Result<(), Refusal> {
        self.step_here(self.id, Body::ReadIndex { id })
    }

    pub(super) fn begin_read(&mut self, from: NodeId, id: u64) {
        let is_alone =
            !self.reads.has_offered_leadership || injected_bug!(self.hooks, RaftLeaseDuringTransfer);
        let has_lease = self.config.reads_by_lease && is_alone && self.timers.ticks < self.reads.lease_until;
        let is_excused = self.successor.is_some() && injected_bug!(self.hooks, RaftReadDuringTransfer);
        if (has_lease || is_excused) && self.knows_all_commits() {
            probe!(self.hooks, "raft: a read by the lease");
            return self.answer_read(from, id);
        }
        if self.reads.waiting.len() < WAITING_COUNT_MAX {
            let round = self.reads.round + u64::from(!injected_bug!(self.hooks, RaftReadReusesRound));
            self.reads.waiting.push_back(Question { from, id, round });
            self.confirm_reads();
        }
    }

    /// Gives the number of a new round.
    pub(super) fn begin_round(&mut self) -> u64 {
        self.reads.round += 1;
        if self.config.reads_by_lease {
            self.reads.open_rounds.push_back((self.reads.round, self.timers.ticks));
        }
        self.reads.round
    }

    /// Answers what can be answered, and begins the round that the other questions wait for.
    pub(super) fn confirm_reads(&mut self) {
        if self.reads.waiting.is_empty() && self.reads.open_rounds.is_empty() {
            return;
        }
        let round_of = |id| match id == self.id {
            true => self.reads.round,
            false => self.peers.progress.get(&id).map_or(0, |it| it.round),
        };
        let confirmed = self.deciders().reached(round_of);
        while let Some((_, tick)) = self.reads.open_rounds.pop_front_if(|it| it.0 <= confirmed) {
            self.reads.lease_until = tick + u64::from(self.config.election_ticks / 2);
        }
        if !self.knows_all_commits() {
            probe!(self.hooks, "raft: a read waits for the term's first commit");
            return;
        }
        while let Some(question) = self.reads.waiting.pop_front_if(|it| it.round <= confirmed) {
            self.answer_read(question.from, question.id);
        }
        if self.reads.waiting.front().is_some_and(|it| it.round > self.reads.round) {
            self.send_heartbeats();
        }
    }

    fn knows_all_commits(&self) -> bool {
        self.log.term(self.log.committed) == Some(self.term)
            || injected_bug!(self.hooks, RaftReadBeforeOwnCommit)
    }

    fn answer_read(&mut self, from: NodeId, id: u64) {
        let index = self.log.committed;
        match from == self.id {
            true => self.out.reads.push(Read { id, index }),
            false => self.send(from, Body::ReadIndexReply { id, index }),
        }
    }
}
