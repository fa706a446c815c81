//! Cluster membership: voters, learners (non-voting members, §4.2.1), and the changes between configurations,
//! either one voter at a time (§4.1) or by joint consensus (§4.3).
//!
//! [`Membership::is_well_formed`] states the invariants. A configuration that has a voter never loses its
//! last one.

use crate::message::NodeId;
use orrery_base::stored;
use std::collections::BTreeSet;
use std::fmt;

/// A configuration of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    pub voters: BTreeSet<NodeId>,
    /// The voters of the old configuration during joint consensus; empty otherwise.
    pub outgoing: BTreeSet<NodeId>,
    pub learners: BTreeSet<NodeId>,
    /// Outgoing voters that become learners when the joint configuration ends.
    pub next_learners: BTreeSet<NodeId>,
    /// The leader proposes the end of the joint configuration without being asked.
    pub auto_leave: bool,
}
stored!(Membership { voters, outgoing, learners, next_learners, auto_leave });

/// A step from one configuration to the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub transition: Transition,
    /// The actions are applied in order.
    pub actions: Vec<(Action, NodeId)>,
}
stored!(Change { transition, actions });

/// How the group gets from the old voters to the new ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transition {
    /// In one step, which may add or remove at most one voter (§4.1).
    Direct,
    /// Through a joint configuration, which the leader leaves automatically (§4.3).
    Joint,
    /// Into a joint configuration, which lasts until a [`Transition::Leave`] is applied.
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

/// What a change does to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    AddVoter,
    AddLearner,
    Remove,
    /// Leaves the configuration as it is. The entry's payload carries news about the node, such as its
    /// address.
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

/// Why a change cannot be applied to a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeError {
    AlreadyJoint,
    DirectWhileJoint,
    NotJoint,
    JointWithoutVoters,
    NoVoterLeft,
    /// A direct change of several voters is unsafe: an old and a new majority might not overlap (§4.1).
    TooManyAtOnce,
}

impl Change {
    /// Ends a joint configuration.
    pub const LEAVE: Change = Change { transition: Transition::Leave, actions: Vec::new() };
}

impl Membership {
    /// Creates a configuration with these voters and no learners.
    pub fn of(voters: impl IntoIterator<Item = NodeId>) -> Membership {
        Membership { voters: voters.into_iter().collect(), ..Membership::default() }
    }

    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether the node votes, in the new or in the outgoing configuration.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains(&id)
    }

    /// Returns all voters and learners.
    pub fn all(&self) -> BTreeSet<NodeId> {
        self.voters.iter().chain(&self.outgoing).chain(&self.learners).copied().collect()
    }

    /// Whether the sets are consistent: no learner votes, and only outgoing voters wait to become learners.
    pub fn is_well_formed(&self) -> bool {
        self.learners.iter().all(|id| !self.is_voter(*id))
            && self.next_learners.is_subset(&self.outgoing)
            && self.next_learners.is_disjoint(&self.voters)
            && (self.is_joint() || !self.auto_leave)
    }

    /// Returns the configuration that results from a change.
    pub fn changed(&self, change: &Change) -> Result<Membership, ChangeError> {
        let mut next = self.clone();
        match (change.transition, self.is_joint()) {
            (Transition::Leave, false) => return Err(ChangeError::NotJoint),
            (Transition::Leave, true) => {
                next.learners.append(&mut next.next_learners);
                return Ok(Membership { outgoing: BTreeSet::new(), auto_leave: false, ..next });
            }
            (Transition::Direct, true) => return Err(ChangeError::DirectWhileJoint),
            (Transition::Direct, false) => {}
            (_, true) => return Err(ChangeError::AlreadyJoint),
            _ if self.voters.is_empty() => return Err(ChangeError::JointWithoutVoters),
            (transition, _) => {
                next.outgoing = self.voters.clone();
                next.auto_leave = transition == Transition::Joint;
            }
        }
        change.actions.iter().for_each(|&(action, id)| next.apply_action(action, id));
        if next.voters.is_empty() {
            Err(ChangeError::NoVoterLeft)
        } else if !next.is_joint() && next.voters.symmetric_difference(&self.voters).count() > 1 {
            Err(ChangeError::TooManyAtOnce)
        } else {
            // The old configuration may come from a damaged file, so it is not assumed to be well formed.
            debug_assert!(next.is_well_formed() || !self.is_well_formed(), "{change:?} breaks {self:?}");
            Ok(next)
        }
    }

    fn apply_action(&mut self, action: Action, id: NodeId) {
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
