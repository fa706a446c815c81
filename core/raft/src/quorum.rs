//! The arithmetic of majorities. In a joint configuration a decision needs one of the old voters and one of the new.

use crate::membership::Membership;
use crate::message::NodeId;
use std::collections::BTreeSet;

/// How a vote stands. The order is that in which two majorities combine: the lesser holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tally {
    Lost,
    Pending,
    Won,
}

impl Membership {
    /// The greatest number that a quorum has reached: an index, or a round. Without voters, the greatest there is.
    pub fn reached(&self, of: impl Fn(NodeId) -> u64) -> u64 {
        reached(&self.voters, &of).min(reached(&self.outgoing, &of))
    }

    /// `vote` gives `None` for who has not answered.
    pub fn tally(&self, vote: impl Fn(NodeId) -> Option<bool>) -> Tally {
        tally(&self.voters, &vote).min(tally(&self.outgoing, &vote))
    }
}

fn reached(voters: &BTreeSet<NodeId>, of: &impl Fn(NodeId) -> u64) -> u64 {
    // The greatest number that a majority has or exceeds; voters are few.
    let has_majority =
        |number: &u64| voters.iter().filter(|id| of(**id) >= *number).count() > voters.len() / 2;
    voters.iter().map(|id| of(*id)).filter(has_majority).max().unwrap_or(u64::MAX)
}

fn tally(voters: &BTreeSet<NodeId>, vote: &impl Fn(NodeId) -> Option<bool>) -> Tally {
    let count = |answer| voters.iter().filter(|id| vote(**id) == answer).count();
    let (granted, silent) = (count(Some(true)), count(None));
    if voters.is_empty() || granted > voters.len() / 2 {
        Tally::Won
    } else if granted + silent > voters.len() / 2 {
        Tally::Pending
    } else {
        Tally::Lost
    }
}
