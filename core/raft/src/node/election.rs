//! Leader election (§3.4) with pre-vote (§9.6), the election restriction (§3.6.1) and protection from
//! disruptive servers (§4.2.3).

use super::{Node, Refusal, Role};
use crate::message::{Body, EntryId, NodeId, Payload, Term};
use crate::quorum::Tally;
use orrery_base::{injected_bug, probe};

/// The kind of election that a node starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Campaign {
    /// A poll that changes no term. A real election follows if it succeeds.
    PreVote,
    Election,
    /// An election that the leader asked for. It skips the pre-vote and overrides the voters' leases.
    Transfer,
}

impl<P: Payload> Node<P> {
    /// Starts an election now, if this node is eligible.
    pub fn campaign(&mut self) {
        self.campaign_if_eligible(if self.config.pre_vote { Campaign::PreVote } else { Campaign::Election });
    }

    /// Tells a follower that its leader is gone, so that it may vote for another node before its timeout
    /// expires. This has no effect with lease reads, because an early vote would break the leader's lease.
    pub fn forget_leader(&mut self) {
        if self.role == Role::Follower && !self.config.reads_by_lease {
            self.leader = None;
        }
    }

    /// Whether this node leads, or has heard from a leader within the minimum election timeout.
    /// [`Node::leader`] cannot tell that, because a learner never times out and so never forgets its leader.
    pub fn hears_leader(&self) -> bool {
        self.leader.is_some() && self.timers.election < self.config.election_ticks
    }

    /// Overrides the randomized election timeout until the role or the term changes.
    pub fn set_election_timeout(&mut self, ticks: u32) {
        self.timers.election_timeout = ticks;
    }

    pub(super) fn tick_towards_election(&mut self) {
        if self.is_promotable() && self.timers.election >= self.timers.election_timeout {
            self.timers.election = 0;
            self.campaign();
        }
    }

    pub(super) fn campaign_if_eligible(&mut self, campaign: Campaign) {
        if self.role == Role::Leader || !self.is_promotable() {
            return;
        }
        // The node must not count votes by a configuration that a committed change has replaced (RAFT2).
        let unapplied = self.log.after(self.log.applied).take_while(|it| it.id.index <= self.log.committed);
        if unapplied.into_iter().any(|it| it.change.is_some()) {
            probe!(self.hooks, "raft: no campaign before a change is applied");
            return;
        }
        self.request_votes(campaign);
    }

    fn is_promotable(&self) -> bool {
        self.membership().is_voter(self.id) && self.out.snapshot.is_none()
    }

    fn request_votes(&mut self, campaign: Campaign) {
        assert!(self.role != Role::Leader, "a leader does not campaign");
        let (term, last) = (self.term + 1, self.log.last());
        let (request, own_vote) = if campaign == Campaign::PreVote {
            (self.role, self.leader) = (Role::PreCandidate, None);
            self.votes.clear();
            (Body::PreVote { last, committed: self.log.last_committed() }, self.pre_vote_reply(true))
        } else {
            self.begin_role(Role::Candidate, term);
            self.vote = Some(self.id);
            let is_transfer = campaign == Campaign::Transfer;
            (Body::Vote { last, is_transfer }, Body::VoteReply { is_granted: true })
        };
        self.send_in(term, self.id, own_vote);
        for id in self.others() {
            if self.membership().is_voter(id) {
                self.send_in(term, id, request.clone());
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
        assert!(matches!(self.role, Role::PreCandidate | Role::Candidate), "only a candidate counts votes");
        self.votes.entry(from).or_insert(is_granted);
        match (self.quorum_config().tally(|id| self.votes.get(&id).copied()), self.role) {
            // The other voters may form a quorum on their own, but the candidate still waits for its own
            // vote, which arrives once it is on disk (RAFT1). A leader that could forget its term in a crash
            // could lead twice in that term, and a node whose disk is stuck should not unseat a leader.
            (Tally::Won, _) if !self.votes.contains_key(&self.id) => {}
            (Tally::Won, Role::PreCandidate) => self.request_votes(Campaign::Election),
            (Tally::Won, _) => self.become_leader(),
            (Tally::Lost, _) => self.become_follower(self.term, None),
            _ => {}
        }
    }

    /// Whether this node has heard from a leader so recently that it must ignore requests for votes (§4.2.3).
    pub(super) fn in_lease(&self) -> bool {
        let has_promised = self.config.reads_by_lease && self.timers.ticks < self.timers.promised_until;
        self.config.checks_quorum && (self.hears_leader() || has_promised)
    }

    pub(super) fn answer_pre_vote(&mut self, from: NodeId, term: Term, last: EntryId) {
        let is_later = term > self.term && !injected_bug!(self.hooks, RaftPreVotesRefuseForEver);
        let is_granted = (is_later || self.can_vote_for(from)) && self.is_up_to_date(last);
        self.send_in(if is_granted { term } else { self.term }, from, self.pre_vote_reply(is_granted));
    }

    pub(super) fn pre_vote_reply(&self, is_granted: bool) -> Body<P> {
        Body::PreVoteReply { is_granted, committed: self.log.last_committed() }
    }

    /// Advances the commit index when a pre-vote message shows that a membership change is committed.
    ///
    /// A leader may crash before all nodes learn of that commit. The node with the longest log may then not
    /// know that it can campaign, or the others may not know that they no longer need its vote. Without this
    /// exchange no election could succeed.
    pub(super) fn learn_of_change(&mut self, committed: EntryId) {
        if self.role == Role::Leader || !self.log.has(committed) {
            return;
        }
        let newly_committed =
            self.log.after(self.log.committed).take_while(|it| it.id.index <= committed.index);
        if newly_committed.into_iter().any(|it| it.change.is_some()) {
            probe!(self.hooks, "raft: a campaign brings word of a change");
            self.log.commit(committed.index);
            if self.role != Role::Follower {
                self.become_follower(self.term, None);
            }
        }
    }

    pub(super) fn answer_vote(&mut self, from: NodeId, last: EntryId) {
        let is_granted = self.can_vote_for(from) && self.is_up_to_date(last);
        if is_granted {
            (self.vote, self.timers.election) = (Some(from), 0);
        }
        self.send(from, Body::VoteReply { is_granted });
    }

    /// A node votes for at most one candidate in a term (§3.4), and for none once it knows the term's leader.
    fn can_vote_for(&self, candidate: NodeId) -> bool {
        self.vote.map_or(self.leader.is_none(), |vote| vote == candidate)
    }

    /// The election restriction (§3.6.1): a node votes only for a candidate whose log is at least as up to
    /// date as its own, so every leader has all committed entries.
    ///
    /// A learner votes too, because the candidate may know of a promotion that the learner has not yet
    /// applied.
    fn is_up_to_date(&self, last: EntryId) -> bool {
        if self.membership().learners.contains(&self.id) {
            probe!(self.hooks, "raft: a learner is asked for its vote");
            if injected_bug!(self.hooks, RaftLearnerNeverVotes) {
                return false;
            }
        }
        last >= self.log.last() || injected_bug!(self.hooks, RaftVoteIgnoresLog)
    }
}
