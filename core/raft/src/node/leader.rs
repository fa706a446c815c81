//! The leader: log replication (§3.5), commitment (§3.6.2), membership changes (chapter 4) and leadership
//! transfer (§3.10).

use super::{Node, Refusal, Role};
use crate::membership::{Change, Membership};
use crate::message::{Body, Entry, EntryId, Index, NodeId, Payload};
use crate::progress::{Flow, Progress, WindowLimit};
use crate::quorum::Tally;
use orrery_base::{injected_bug, probe};
use std::borrow::Cow;

impl<P: Payload> Node<P> {
    /// Whether this node leads and would append a proposal.
    pub fn takes_proposals(&self) -> bool {
        let members = self.membership();
        // A leader that is being removed takes no proposals (§4.2.2). An entry that only it has would keep it
        // from voting for the other nodes, and they may need its vote.
        let is_leaving = self.config.steps_down_when_removed && !members.voters.contains(&self.id);
        self.role == Role::Leader && self.transferee.is_none() && members.contains(self.id) && !is_leaving
    }

    /// Whether a membership change may be in progress, in which case no other is accepted (RAFT2).
    pub fn is_changing(&self) -> bool {
        self.last_change > self.log.applied || self.membership().is_joint()
    }

    /// Reports that the owner could not reach a follower, so appends to it were probably lost.
    pub fn report_unreachable(&mut self, id: NodeId) {
        if let Some(progress) = self.follower(id).filter(|it| it.flow == Flow::Replicate) {
            progress.enter(Flow::Probe);
        }
    }

    /// Reports that a snapshot transfer has finished or failed. Replication resumes when the follower next
    /// replies.
    pub fn report_snapshot(&mut self, id: NodeId, has_arrived: bool) {
        if let Some(progress) = self.follower(id).filter(|it| matches!(it.flow, Flow::Snapshot(_))) {
            if !has_arrived {
                progress.flow = Flow::Snapshot(0);
            }
            progress.enter(Flow::Probe);
            progress.is_awaiting_reply = true;
        }
    }

    pub(super) fn become_leader(&mut self) {
        assert_eq!(self.role, Role::Candidate, "only a candidate wins an election");
        assert_eq!(self.vote, Some(self.id), "a leader has voted for itself");
        self.begin_role(Role::Leader, self.term);
        self.leader = Some(self.id);
        self.last_change = self.log.last().index;
        if let Some(own) = self.peers.progress.get_mut(&self.id) {
            (own.matched, own.is_active) = (self.last_change, true);
            own.enter(Flow::Replicate);
        }
        // A leader commits only entries of its own term by counting replicas (§3.6.2). This no-op commits all
        // earlier entries with it.
        self.append_own(None, P::default());
    }

    pub(super) fn tick_as_leader(&mut self) {
        if self.timers.election >= self.config.election_ticks {
            (self.timers.election, self.transferee) = (0, None);
            if self.config.checks_quorum && !self.check_quorum() {
                probe!(self.hooks, "raft: a leader without a quorum steps down");
                return self.become_follower(self.term, None);
            }
            self.leave_joint_if_due();
        }
        self.timers.heartbeat += 1;
        if self.timers.heartbeat >= self.config.heartbeat_ticks {
            self.timers.heartbeat = 0;
            self.send_heartbeats();
        }
    }

    pub(super) fn step_as_leader(&mut self, from: NodeId, body: Body<P>) -> Result<(), Refusal> {
        // A late vote does not show that its sender follows this leader, so it does not count as activity.
        let follows =
            matches!(body, Body::Appended { .. } | Body::Rejected { .. } | Body::HeartbeatReply { .. });
        if let Some(progress) = self.follower(from).filter(|_| follows) {
            progress.is_active = true;
        }
        match body {
            Body::Propose { .. } if !self.takes_proposals() => return Err(Refusal::NoLeader),
            Body::Propose { change: Some(change), payload } => self.propose_change(change, payload),
            Body::Propose { change: None, payload } => self.append_own(None, payload),
            Body::Appended { index } | Body::Rejected { index, .. } if index > self.log.last().index => {
                return Err(Refusal::Malformed);
            }
            Body::Appended { index } => self.on_appended(from, index),
            Body::Rejected { index, hint } => self.on_rejected(from, index, hint),
            Body::HeartbeatReply { round } => self.on_heartbeat_reply(from, round),
            Body::Transfer { to } => self.begin_transfer(to),
            Body::ReadIndex { id } => self.begin_read(from, id),
            _ => {}
        }
        Ok(())
    }

    /// Adapts the leader to a new configuration: it steps down if it was removed (§4.2.2), and otherwise
    /// counts its quorums again.
    pub(super) fn on_membership_changed(&mut self) {
        if !self.membership().is_voter(self.id) {
            if self.config.steps_down_when_removed {
                probe!(self.hooks, "raft: a leader that was removed steps down");
                self.become_follower(self.term, None);
            }
            return;
        }
        let has_committed = self.advance_commit();
        for id in self.others() {
            self.send_append(id, has_committed);
        }
        self.transferee = self.transferee.filter(|id| self.membership().is_voter(*id));
        self.confirm_reads();
    }

    pub(super) fn leave_joint_if_due(&mut self) {
        let is_due = self.membership().auto_leave && self.log.applied >= self.last_change;
        if is_due && self.role == Role::Leader && self.transferee.is_none() {
            self.propose_change(Change::LEAVE, P::default());
        }
    }

    /// Returns the configuration whose majorities decide elections, commits and reads.
    pub(super) fn quorum_config(&self) -> Cow<'_, Membership> {
        let members = self.membership();
        if injected_bug!(self.hooks, RaftLeaveUncommittedJoint) && self.role == Role::Leader {
            let mut changes = self.entries_after(self.log.applied).filter_map(|it| it.change.as_ref());
            if let Some(next) = changes.next().and_then(|it| members.changed(it).ok()) {
                return Cow::Owned(Membership::of(next.voters));
            }
        }
        match injected_bug!(self.hooks, RaftJointIgnoresOutgoing) {
            true => Cow::Owned(Membership::of(members.voters.iter().copied())),
            false => Cow::Borrowed(members),
        }
    }

    pub(super) fn send_heartbeats(&mut self) {
        assert_eq!(self.role, Role::Leader, "only a leader sends heartbeats");
        let round = self.begin_round();
        for id in self.others() {
            let committed = self.log.committed;
            let Some(progress) = self.follower(id) else { continue };
            // A heartbeat has no consistency check, so it may commit only entries that the follower is known
            // to have.
            let commit = committed.min(progress.matched);
            progress.sent_commit = commit;
            self.send(id, Body::Heartbeat { commit, round });
        }
        self.confirm_reads();
    }

    fn follower(&mut self, id: NodeId) -> Option<&mut Progress> {
        self.peers.progress.get_mut(&id).filter(|_| self.role == Role::Leader)
    }

    /// CheckQuorum (§6.2): returns whether a quorum has replied since the previous call.
    fn check_quorum(&mut self) -> bool {
        let tally = self.quorum_config().tally(|id| self.peers.progress.get(&id).map(|it| it.is_active));
        self.peers.progress.iter_mut().for_each(|(id, it)| it.is_active = *id == self.id);
        tally == Tally::Won
    }

    fn propose_change(&mut self, change: Change, payload: P) {
        let is_allowed = self.last_change <= self.log.applied && self.membership().changed(&change).is_ok();
        if self.config.checks_changes && !is_allowed {
            return self.append_own(None, P::default());
        }
        self.last_change = self.log.last().index + 1;
        self.append_own(Some(change), payload);
    }

    fn append_own(&mut self, change: Option<Change>, payload: P) {
        assert_eq!(self.role, Role::Leader, "only a leader creates entries");
        let index = self.log.last().index + 1;
        self.log.put(Entry { id: EntryId { term: self.term, index }, change, payload });
        self.send(self.id, Body::Appended { index });
        self.send_appends();
        if injected_bug!(self.hooks, RaftLeaderCountsUnwritten) {
            self.on_appended(self.id, index);
        }
    }

    fn send_appends(&mut self) {
        for id in self.others() {
            self.send_append(id, true);
        }
    }

    /// Sends a follower its next entries, or a snapshot if they were compacted. An empty append carries the
    /// commit index, and provokes a reply when earlier appends were lost. Returns `false` if nothing was
    /// sent.
    fn send_append(&mut self, to: NodeId, even_if_empty: bool) -> bool {
        let Some(progress) = self.peers.progress.get_mut(&to).filter(|it| !it.is_paused()) else {
            return false;
        };
        let index = progress.next - 1;
        let Some(term) = self.log.term(index) else {
            let is_withheld = progress.matched == 0 && injected_bug!(self.hooks, RaftNoSnapshotForProbe);
            if !progress.is_active || is_withheld {
                return false;
            }
            progress.enter(Flow::Snapshot(self.applied.last.index));
            self.send(to, Body::Snapshot { snapshot: self.applied.clone() });
            return true;
        };
        let limit = WindowLimit { count: self.config.window_count_max, bytes: self.config.window_bytes_max };
        let (entries, bytes) = match progress.is_full(limit) {
            true => (Vec::new(), 0),
            false => self.log.batch(index, Index::MAX, self.config.message_bytes_max),
        };
        if entries.is_empty() && !even_if_empty {
            return false;
        }
        let commit = self.log.committed;
        progress.sent(entries.len(), bytes, limit);
        progress.sent_commit = commit;
        self.send(to, Body::Append { previous: EntryId { term, index }, entries, commit });
        true
    }

    fn on_appended(&mut self, from: NodeId, index: Index) {
        let (base, last, committed) = (self.log.base().index, self.log.last().index, self.log.committed);
        let Some(progress) = self.follower(from) else { return };
        debug_assert!(index <= last, "a follower acknowledges more than the leader has");
        if !(progress.accepted(index) || progress.flow == Flow::Probe && progress.matched == index) {
            return;
        }
        match progress.flow {
            Flow::Probe => progress.enter(Flow::Replicate),
            // The log can continue from the follower's index, no matter which snapshot took it there.
            Flow::Snapshot(_) if index >= base => progress.enter(Flow::Replicate),
            Flow::Snapshot(_) | Flow::Replicate => {}
        }
        let can_advance_commit = progress.can_advance_commit(committed);
        if self.advance_commit() {
            self.send_appends();
        } else if can_advance_commit && from != self.id {
            self.send_append(from, true);
        }
        while from != self.id && self.send_append(from, false) {}
        if self.transferee == Some(from) && index == last {
            self.send(from, Body::TimeoutNow);
        }
    }

    fn on_rejected(&mut self, from: NodeId, index: Index, hint: EntryId) {
        // Skip our entries whose term is above the follower's. That costs one round trip for each term
        // instead of one for each entry (§3.5).
        let hint = EntryId { index: hint.index.min(index), ..hint };
        let hint = if hint.term > 0 { self.log.find_conflict_by_term(hint) } else { hint };
        if self.follower(from).is_some_and(|it| it.rejected(index, hint.index)) {
            self.send_append(from, true);
        }
    }

    fn on_heartbeat_reply(&mut self, from: NodeId, round: u64) {
        let last = self.log.last().index;
        let Some(progress) = self.follower(from) else { return };
        (progress.is_awaiting_reply, progress.round) = (false, progress.round.max(round));
        if progress.matched < last || progress.flow == Flow::Probe {
            self.send_append(from, true);
        }
        self.confirm_reads();
    }

    /// Commits what a quorum has stored. Returns `false` if the commit index did not move.
    fn advance_commit(&mut self) -> bool {
        debug_assert_eq!(self.role, Role::Leader, "only a leader counts replicas");
        let matched = |id| self.peers.progress.get(&id).map_or(0, |it| it.matched);
        let mut index = self.quorum_config().reached(matched);
        if injected_bug!(self.hooks, RaftUnsortedQuorum) {
            let voters = &self.membership().voters;
            index = voters.iter().nth(voters.len() / 2).map_or(0, |id| matched(*id));
        }
        // An entry of an earlier term can still be overwritten although a majority has it (§3.6.2, figure
        // 3.7).
        let is_further = index > self.log.committed && self.log.has(EntryId { term: self.term, index });
        if is_further {
            self.log.commit(index);
            self.confirm_reads();
        }
        is_further
    }

    /// Starts a leadership transfer (§3.10): the target gets the whole log and then a `TimeoutNow`.
    fn begin_transfer(&mut self, to: NodeId) {
        if !self.membership().is_voter(to) || self.transferee == Some(to) {
            return;
        }
        self.transferee = (to != self.id).then_some(to);
        if self.transferee.is_none() {
            return;
        }
        self.timers.election = 0;
        self.reads.has_begun_transfer = true;
        match self.peers.progress[&to].matched == self.log.last().index {
            true => self.send(to, Body::TimeoutNow),
            false => _ = self.send_append(to, true),
        }
    }
}
