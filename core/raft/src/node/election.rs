//! Campaigns and votes.

use super::{Node, Refusal, Role};
use crate::message::{Body, EntryId, NodeId, Payload, Term};
use crate::quorum::Tally;
use orrery_base::{injected_bug, probe};

/// How a campaign begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Campaign {
    Asking,
    Election,
    Transfer,
}

impl<P: Payload> Node<P> {
    /// Campaigns now, if this node may lead.
    pub fn campaign(&mut self) {
        self.campaign_if_fit(if self.config.asks_before_campaign {
            Campaign::Asking
        } else {
            Campaign::Election
        });
    }

    /// The owner knows that the leader is gone: a follower votes for another without waiting for its timeout. Not where that would
    /// break a lease.
    pub fn forget_leader(&mut self) {
        if self.role == Role::Follower && !self.config.reads_by_lease {
            self.leader = None;
        }
    }

    /// Whether it leads, or has heard a leader within the least election timeout. [`Node::leader`] does not say: a learner never forgets.
    pub fn hears_leader(&self) -> bool {
        self.leader.is_some() && self.timers.election < self.config.election_ticks
    }

    /// Takes the place of the timeout that was drawn, until the role or the term changes.
    pub fn set_election_timeout(&mut self, ticks: u32) {
        self.timers.election_timeout = ticks;
    }

    pub(super) fn tick_towards_election(&mut self) {
        if self.may_lead() && self.timers.election >= self.timers.election_timeout {
            self.timers.election = 0;
            self.campaign();
        }
    }

    pub(super) fn campaign_if_fit(&mut self, campaign: Campaign) {
        if self.role == Role::Leader || !self.may_lead() {
            return;
        }
        let unapplied = self.log.after(self.log.applied).take_while(|it| it.id.index <= self.log.committed);
        if unapplied.into_iter().any(|it| it.change.is_some()) {
            probe!(self.hooks, "raft: no campaign before a change is applied");
            return;
        }
        self.ask_for_votes(campaign);
    }

    fn may_lead(&self) -> bool {
        self.membership().is_voter(self.id) && self.out.snapshot.is_none()
    }

    fn ask_for_votes(&mut self, campaign: Campaign) {
        let (term, last) = (self.term + 1, self.log.last());
        let (question, own_answer) = if campaign == Campaign::Asking {
            (self.role, self.leader) = (Role::PreCandidate, None);
            self.votes.clear();
            (Body::PreVote { last, committed: self.log.last_committed() }, self.pre_vote_reply(true))
        } else {
            self.begin_role(Role::Candidate, term);
            self.vote = Some(self.id);
            let is_transfer = campaign == Campaign::Transfer;
            (Body::Vote { last, is_transfer }, Body::VoteReply { is_granted: true })
        };
        self.send_in(term, self.id, own_answer);
        for id in self.others() {
            if self.membership().is_voter(id) {
                self.send_in(term, id, question.clone());
            }
        }
    }

    pub(super) fn step_as_candidate(&mut self, from: NodeId, body: &Body<P>) -> Result<(), Refusal> {
        match (self.role, body) {
            (Role::PreCandidate, &Body::PreVoteReply { is_granted, .. })
            | (Role::Candidate, &Body::VoteReply { is_granted }) => self.count_vote(from, is_granted),
            (_, Body::Propose { .. } | Body::Transfer { .. } | Body::ReadIndex { .. }) => {
                return Err(Refusal::NoLeader);
            }
            _ => {}
        }
        Ok(())
    }

    fn count_vote(&mut self, from: NodeId, is_granted: bool) {
        self.votes.entry(from).or_insert(is_granted);
        match (self.deciders().tally(|id| self.votes.get(&id).copied()), self.role) {
            // The others may be a quorum by themselves. But its own vote comes by way of its disk (N1): a leader that could forget its
            // term could lead in it twice, and a node whose disk is stuck should unseat nobody.
            (Tally::Won, _) if !self.votes.contains_key(&self.id) => {}
            (Tally::Won, Role::PreCandidate) => self.ask_for_votes(Campaign::Election),
            (Tally::Won, _) => self.become_leader(),
            (Tally::Lost, _) => self.become_follower(self.term, None),
            _ => {}
        }
    }

    /// Whether it has heard a leader too lately to help another.
    pub(super) fn is_loyal(&self) -> bool {
        let has_promised = self.config.reads_by_lease && self.timers.ticks < self.timers.promised_until;
        self.config.checks_quorum && (self.hears_leader() || has_promised)
    }

    pub(super) fn answer_pre_vote(&mut self, from: NodeId, term: Term, last: EntryId) {
        let is_later = term > self.term && !injected_bug!(self.hooks, RaftPreVotesRefuseForEver);
        let is_granted = (is_later || self.is_free_for(from)) && self.finds_fit(last);
        self.send_in(if is_granted { term } else { self.term }, from, self.pre_vote_reply(is_granted));
    }

    pub(super) fn pre_vote_reply(&self, is_granted: bool) -> Body<P> {
        Body::PreVoteReply { is_granted, committed: self.log.last_committed() }
    }

    /// A leader may die before all know that a change of the members is committed. Then the node with the longest log may not know
    /// that it could campaign, or the others that they need its vote no more: so they tell each other.
    pub(super) fn learn_of_change(&mut self, committed: EntryId) {
        if self.role == Role::Leader || !self.log.has(committed) {
            return;
        }
        let news = self.log.after(self.log.committed).take_while(|it| it.id.index <= committed.index);
        if news.into_iter().any(|it| it.change.is_some()) {
            probe!(self.hooks, "raft: a campaign brings word of a change");
            self.log.commit(committed.index);
            if self.role != Role::Follower {
                self.become_follower(self.term, None);
            }
        }
    }

    pub(super) fn answer_vote(&mut self, from: NodeId, last: EntryId) {
        let is_granted = self.is_free_for(from) && self.finds_fit(last);
        if is_granted {
            (self.vote, self.timers.election) = (Some(from), 0);
        }
        self.send(from, Body::VoteReply { is_granted });
    }

    fn is_free_for(&self, candidate: NodeId) -> bool {
        self.vote.map_or(self.leader.is_none(), |vote| vote == candidate)
    }

    /// A learner answers too: who asks may know of its promotion.
    fn finds_fit(&self, last: EntryId) -> bool {
        if self.membership().learners.contains(&self.id) {
            probe!(self.hooks, "raft: a learner is asked for its vote");
            if injected_bug!(self.hooks, RaftLearnerNeverVotes) {
                return false;
            }
        }
        last >= self.log.last() || injected_bug!(self.hooks, RaftVoteIgnoresLog)
    }
}
