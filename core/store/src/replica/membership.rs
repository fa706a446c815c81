//! The membership controller, which decides who is in the group.
//!
//! A node without files asks to join. The leader adds it as a learner, and promotes it to a voter once it has
//! caught up (§4.2.1), in place of any voter with the same node number. Every change uses joint consensus
//! (§4.3).

use super::Topic;
use super::group::{ADDRESS_BYTES_MAX, Addresses, MEMBER_COUNT_MAX, NodeNumber, number_of};
use super::message::Envelope;
use super::message::PeerMessage;
use super::placement::Placement;
use super::record::Record;
use super::{NodeOptions, State};
use crate::log::format::FrameKind;
use orrery_base::codec::Stored;
use orrery_raft::Role;
use orrery_raft::{Action, Change, Index, NodeId, Transition};

/// Ticks between two requests to join.
const JOIN_INTERVAL_TICKS: u64 = 4;
/// How many ticks a learner may be silent while the voter with the same number responds.
const SILENT_TICKS_MAX: u64 = 40;

#[derive(Default)]
pub(super) struct MembershipController {
    /// The commit index at the previous tick. A learner that has reached it has caught up.
    commit: Index,
    /// See [`SILENT_TICKS_MAX`].
    silent_ticks: u64,
}

impl State {
    /// Runs on each tick: promotes learners, removes stale ones, and asks to join if this node is not a
    /// member.
    pub(super) fn reconcile_members(&mut self, options: &NodeOptions) {
        let commit = std::mem::replace(&mut self.controller.commit, self.node.hard_state().commit);
        let (members, progress) = (self.node.membership(), self.node.peers().progress());
        let has_caught_up = |id: &&NodeId| progress.get(id).is_some_and(|it| it.matched >= commit.max(1));
        let change = |&id: &NodeId| {
            let mut actions = self.removal_of(number_of(id));
            actions.retain(|it| it.1 != id);
            let can_spare_vote = || self.has_quorum_without(number_of(id), |it| self.is_heard(it));
            match (self.placement_of(id).is_non_voting, members.is_voter(id)) {
                (false, false) => actions.push((Action::AddVoter, id)),
                (true, false) if can_spare_vote() => {}
                (true, true) if can_spare_vote() => actions = vec![(Action::AddLearner, id)],
                _ => return None,
            }
            Some(actions).filter(|it| !it.is_empty())
        };
        if let Some(actions) =
            members.learners.iter().chain(&members.voters).filter(has_caught_up).find_map(change)
        {
            self.propose_change(actions, &Addresses::new());
        }
        self.remove_stale_learner();
        if self.ticks.is_multiple_of(JOIN_INTERVAL_TICKS) {
            self.ask_to_join(options);
        }
    }

    /// Removes a learner that was added by a delayed request from a node's earlier id. It would never catch
    /// up, and the leader would retain log for it.
    fn remove_stale_learner(&mut self) {
        let (members, progress) = (self.node.membership(), self.node.peers().progress());
        let answers = |id: &NodeId| progress.get(id).is_some_and(|it| it.is_active);
        let with_same_number = |id: &NodeId| {
            members.voters.iter().find(|it| number_of(**it) == number_of(*id)).map(|voter| (*id, voter))
        };
        let silent = members.learners.iter().filter(|id| !answers(id)).find_map(with_same_number);
        let Some((learner, voter)) = silent.filter(|_| self.leader_term.is_some()) else {
            self.controller.silent_ticks = 0;
            return;
        };
        self.controller.silent_ticks += u64::from(answers(voter));
        if self.controller.silent_ticks > SILENT_TICKS_MAX {
            self.propose_change(vec![(Action::Remove, learner)], &Addresses::new());
        }
    }

    pub(super) fn placement_of(&self, id: NodeId) -> Placement {
        self.machine.applied.addresses.get(&id).map(|it| Placement::split(it).1).unwrap_or_default()
    }

    /// Passes a request to join on to the leader, which its sender may not know.
    pub(super) fn forward_join(&mut self, from: NodeId, address: String) {
        if let Some(to) = self.node.leader().filter(|_| self.node.role() == Role::Follower) {
            self.outgoing.push(Envelope {
                cluster: self.cluster,
                from,
                to,
                term: 0,
                message: PeerMessage::Join { address },
            });
            self.wake(Topic::Send);
        }
    }

    /// Tells a node that campaigns or reports that it was removed while it was away.
    pub(super) fn tell_if_removed(&mut self, id: NodeId) {
        if self.leader_term.is_some() && !self.node.membership().contains(id) {
            self.send(id, 0, PeerMessage::Removed { index: self.machine.applied.index() });
        }
    }

    /// Handles a node's request to join, or its new address.
    pub(super) fn admit(&mut self, id: NodeId, address: String) {
        let members = self.node.membership();
        let has_same_number = |it: &&NodeId| number_of(**it) == number_of(id);
        let mut actions = match self.machine.applied.addresses.get(&id) {
            Some(known) if *known == address => return,
            Some(_) => vec![(Action::Update, id)],
            None if number_of(id) == number_of(self.node.id()) => return,
            None => vec![(Action::AddLearner, id)],
        };
        // Remove learners with the same number and another id. If such a learner is the live one, it asks
        // again.
        actions.extend(
            members
                .learners
                .iter()
                .filter(has_same_number)
                .filter(|it| **it != id)
                .map(|it| (Action::Remove, *it)),
        );
        let is_full = members.all().len() >= MEMBER_COUNT_MAX && actions == [(Action::AddLearner, id)];
        if !is_full && address.len() <= ADDRESS_BYTES_MAX {
            self.propose_change(actions, &Addresses::from([(id, address)]));
        }
    }

    /// Returns the actions that remove all members with this number.
    pub(super) fn removal_of(&self, number: NodeNumber) -> Vec<(Action, NodeId)> {
        self.node
            .membership()
            .all()
            .into_iter()
            .filter(|id| number_of(*id) == number)
            .map(|id| (Action::Remove, id))
            .collect()
    }

    /// Proposes a membership change, if this node leads and no other change is in progress.
    pub(super) fn propose_change(&mut self, actions: Vec<(Action, NodeId)>, addresses: &Addresses) {
        assert!(!actions.is_empty(), "a membership change has an action");
        if self.leader_term.is_some() && !self.node.is_changing() {
            let change = Change { transition: Transition::Joint, actions };
            let _ =
                self.node.propose(Some(change), Record::new(FrameKind::Membership, &addresses.to_bytes()));
        }
    }

    /// Returns the best target for a leadership transfer: the other voter with the longest log, among those
    /// that are fit to lead and, of these, preferred.
    pub(super) fn best_transferee(&self) -> Option<NodeId> {
        let voters = self.node.membership().voters.iter().filter(|id| **id != self.node.id());
        let progress = voters.filter_map(|id| Some((self.node.peers().progress().get(id)?, *id)));
        progress
            .max_by_key(|&(it, id)| {
                (
                    self.is_heard(id),
                    self.is_fit(id),
                    self.placement_of(id).is_preferred && it.flow == orrery_raft::Flow::Replicate,
                    it.matched,
                )
            })
            .map(|it| it.1)
    }

    /// Asks the peers for admission, or announces a new address. A voter that was removed does not ask again.
    fn ask_to_join(&mut self, options: &NodeOptions) {
        let (id, known) = (self.node.id(), &self.machine.applied.addresses);
        let has_moved = known.get(&id).is_some_and(|it| *it != options.address);
        // A non-voting replica is a full member as soon as it is a learner.
        self.has_voted |= self.node.membership().is_voter(id) || self.placement_of(id).is_non_voting;
        let is_waiting = !self.node.hears_leader() && !self.node.membership().is_voter(id) && !self.has_voted;

        if has_moved && self.leader_term.is_some() {
            self.admit(id, options.address.clone());
        } else if has_moved || is_waiting {
            let mut numbers: Vec<NodeNumber> =
                known.keys().map(|id| number_of(*id)).chain(options.peers.clone()).collect();
            numbers.sort_unstable();
            numbers.dedup();
            for number in numbers.into_iter().filter(|it| *it != options.number) {
                self.send(number.into(), 0, PeerMessage::Join { address: options.address.clone() });
            }
        }
    }
}
