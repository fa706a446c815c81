//! Who votes and who only listens, and how that changes.
//!
//! Invariants: a learner is no voter, old or new; who will be a learner is an outgoing voter until then; there is a voter, once there was one.

use crate::message::NodeId;
use orrery_base::stored;
use std::collections::BTreeSet;
use std::fmt;

/// A configuration of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    pub voters: BTreeSet<NodeId>,
    /// The voters before a change, while it is under way: the configuration is *joint* then.
    pub outgoing: BTreeSet<NodeId>,
    pub learners: BTreeSet<NodeId>,
    /// Outgoing voters that will be learners.
    pub next_learners: BTreeSet<NodeId>,
    /// The leader ends the joint configuration by itself.
    pub leaves_by_itself: bool,
}
stored!(Membership { voters, outgoing, learners, next_learners, leaves_by_itself });

/// A step from one configuration to the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub transition: Transition,
    /// Carried out in order.
    pub actions: Vec<(Action, NodeId)>,
}
stored!(Change { transition, actions });

/// How the old voters hand over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transition {
    /// At once; one voter may come or go.
    Direct,
    /// By a joint configuration that the leader leaves by itself.
    Joint,
    /// Into a joint configuration that stays until [`Transition::Leave`].
    EnterJoint,
    Leave,
}
stored!(
    enum Transition {
        Direct,
        Joint,
        EnterJoint,
        Leave,
    }
);

/// What becomes of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    AddVoter,
    AddLearner,
    Remove,
    /// Nothing here: the entry's payload says something new of it.
    Update,
}
stored!(
    enum Action {
        AddVoter,
        AddLearner,
        Remove,
        Update,
    }
);

/// Why a change does not fit a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeError {
    AlreadyJoint,
    DirectWhileJoint,
    NotJoint,
    JointWithoutVoters,
    NoVoterLeft,
    /// Majorities before and after might not meet.
    TooManyAtOnce,
}

impl Change {
    /// Ends a joint configuration.
    pub const LEAVE: Change = Change { transition: Transition::Leave, actions: Vec::new() };
}

impl Membership {
    /// A group of these voters.
    pub fn of(voters: impl IntoIterator<Item = NodeId>) -> Membership {
        Membership { voters: voters.into_iter().collect(), ..Membership::default() }
    }

    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether its vote counts, among the new voters or the old.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// Voters and learners, in order.
    pub fn all(&self) -> BTreeSet<NodeId> {
        self.voters.iter().chain(&self.outgoing).chain(&self.learners).copied().collect()
    }

    /// The configuration after a change.
    pub fn changed(&self, change: &Change) -> Result<Membership, ChangeError> {
        let mut next = self.clone();
        match (change.transition, self.is_joint()) {
            (Transition::Leave, false) => return Err(ChangeError::NotJoint),
            (Transition::Leave, true) => {
                next.learners.append(&mut next.next_learners);
                return Ok(Membership { outgoing: BTreeSet::new(), leaves_by_itself: false, ..next });
            }
            (Transition::Direct, true) => return Err(ChangeError::DirectWhileJoint),
            (Transition::Direct, false) => {}
            (_, true) => return Err(ChangeError::AlreadyJoint),
            _ if self.voters.is_empty() => return Err(ChangeError::JointWithoutVoters),
            (transition, _) => {
                next.outgoing = self.voters.clone();
                next.leaves_by_itself = transition == Transition::Joint;
            }
        }
        change.actions.iter().for_each(|&(action, id)| next.carry_out(action, id));
        if next.voters.is_empty() {
            Err(ChangeError::NoVoterLeft)
        } else if !next.is_joint() && next.voters.symmetric_difference(&self.voters).count() > 1 {
            Err(ChangeError::TooManyAtOnce)
        } else {
            Ok(next)
        }
    }

    fn carry_out(&mut self, action: Action, id: NodeId) {
        if action == Action::Update {
            return;
        }
        for set in [&mut self.voters, &mut self.learners, &mut self.next_learners] {
            set.remove(&id);
        }
        match action {
            Action::AddVoter => self.voters.insert(id),
            Action::AddLearner if self.outgoing.contains(&id) => self.next_learners.insert(id),
            Action::AddLearner => self.learners.insert(id),
            Action::Remove | Action::Update => false,
        };
    }
}

impl fmt::Display for ChangeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ChangeError::AlreadyJoint | ChangeError::DirectWhileJoint => {
                "another change of the members is under way"
            }
            ChangeError::NotJoint => "no change of the members is under way",
            ChangeError::JointWithoutVoters => "the group has no voter",
            ChangeError::NoVoterLeft => "no voter would be left",
            ChangeError::TooManyAtOnce => "more than one voter would change at once",
        })
    }
}
