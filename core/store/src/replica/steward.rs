//! Who is in the group. A node without files asks to join; the leader makes it a learner, and a voter once it has caught up, in place
//! of any voter that had its number before. Every change goes through a joint configuration.

use super::group::{ADDRESS_BYTES_MAX, Addresses, MEMBER_COUNT_MAX, NodeNumber, number_of};
use super::note::Note;
use super::record::Record;
use super::{NodeOptions, State};
use crate::log::format::FrameKind;
use orrery_base::codec::Stored;
use orrery_raft::{Action, Change, Index, NodeId, Transition};

/// Ticks between two requests to join.
const ASKING_TICKS: u64 = 4;
/// Ticks for which a learner may be silent while the voter with its number answers.
const SILENT_TICKS_MAX: u64 = 40;

#[derive(Default)]
pub(super) struct Steward {
    /// The commit index at the last tick: a learner that has this has caught up.
    commit: Index,
    /// See [`SILENT_TICKS_MAX`].
    silent_ticks: u64,
}

impl State {
    /// With each tick.
    pub(super) fn look_after_members(&mut self, options: &NodeOptions) {
        let commit = std::mem::replace(&mut self.steward.commit, self.node.hard_state().commit);
        let (members, progress) = (self.node.membership(), self.node.peers().progress());
        let has_caught_up = |id: &&NodeId| progress.get(id).is_some_and(|it| it.matched >= commit.max(1));
        if let Some(&id) = members.learners.iter().find(has_caught_up) {
            let mut actions = self.removal_of(number_of(id));
            actions.retain(|it| it.1 != id);
            actions.push((Action::AddVoter, id));
            self.propose_change(actions, &Addresses::new());
        }
        self.remove_outlived_learner();
        if self.ticks.is_multiple_of(ASKING_TICKS) {
            self.ask_to_join(options);
        }
    }

    /// The request of an earlier life may come when the present one votes already. Its learner never catches up, and log is kept for it.
    fn remove_outlived_learner(&mut self) {
        let (members, progress) = (self.node.membership(), self.node.peers().progress());
        let answers = |id: &NodeId| progress.get(id).is_some_and(|it| it.is_active);
        let with_namesake = |id: &NodeId| {
            members.voters.iter().find(|it| number_of(**it) == number_of(*id)).map(|voter| (*id, voter))
        };
        let silent = members.learners.iter().filter(|id| !answers(id)).find_map(with_namesake);
        let Some((learner, voter)) = silent.filter(|_| self.reign.is_some()) else {
            self.steward.silent_ticks = 0;
            return;
        };
        self.steward.silent_ticks += u64::from(answers(voter));
        if self.steward.silent_ticks > SILENT_TICKS_MAX {
            self.propose_change(vec![(Action::Remove, learner)], &Addresses::new());
        }
    }

    /// A node has asked to join, or says where it is.
    pub(super) fn admit(&mut self, id: NodeId, address: String) {
        let members = self.node.membership();
        let is_namesake = |it: &&NodeId| number_of(**it) == number_of(id);
        let mut actions = match self.machine.applied.addresses.get(&id) {
            Some(known) if *known == address => return,
            Some(_) => vec![(Action::Update, id)],
            None if number_of(id) == number_of(self.node.id()) => return,
            None => vec![(Action::AddLearner, id)],
        };
        // An earlier life that never came to vote. If that is the one that lives, it asks again.
        actions.extend(
            members
                .learners
                .iter()
                .filter(is_namesake)
                .filter(|it| **it != id)
                .map(|it| (Action::Remove, *it)),
        );
        let is_full = members.all().len() >= MEMBER_COUNT_MAX && actions == [(Action::AddLearner, id)];
        if !is_full && address.len() <= ADDRESS_BYTES_MAX {
            self.propose_change(actions, &Addresses::from([(id, address)]));
        }
    }

    /// All members with this number.
    pub(super) fn removal_of(&self, number: NodeNumber) -> Vec<(Action, NodeId)> {
        self.node
            .membership()
            .all()
            .into_iter()
            .filter(|id| number_of(*id) == number)
            .map(|id| (Action::Remove, id))
            .collect()
    }

    /// Has no effect unless this node leads and no other change is under way.
    pub(super) fn propose_change(&mut self, actions: Vec<(Action, NodeId)>, addresses: &Addresses) {
        if self.reign.is_some() && !self.node.is_changing() {
            let change = Change { transition: Transition::Joint, actions };
            let _ =
                self.node.propose(Some(change), Record::new(FrameKind::Membership, &addresses.to_bytes()));
        }
    }

    /// The other voter that is heard and has most of the log.
    pub(super) fn best_successor(&self) -> Option<NodeId> {
        let voters = self.node.membership().voters.iter().filter(|id| **id != self.node.id());
        let progress = voters.filter_map(|id| Some((self.node.peers().progress().get(id)?, *id)));
        progress.max_by_key(|(it, _)| (it.matched, it.is_active)).map(|it| it.1)
    }

    /// One that has voted and was removed stays out.
    fn ask_to_join(&mut self, options: &NodeOptions) {
        let (id, known) = (self.node.id(), &self.machine.applied.addresses);
        let has_moved = known.get(&id).is_some_and(|it| *it != options.address);
        let is_waiting = !self.node.hears_leader() && !self.node.membership().is_voter(id) && !self.has_voted;
        self.has_voted |= self.node.membership().is_voter(id);
        if has_moved && self.reign.is_some() {
            self.admit(id, options.address.clone());
        } else if has_moved || is_waiting {
            let mut numbers: Vec<NodeNumber> =
                known.keys().map(|id| number_of(*id)).chain(options.peers.clone()).collect();
            numbers.sort_unstable();
            numbers.dedup();
            for number in numbers.into_iter().filter(|it| *it != options.number) {
                self.send(number.into(), 0, Note::Join { address: options.address.clone() });
            }
        }
    }
}
