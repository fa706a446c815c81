//! Quorum arithmetic. Under joint consensus a decision needs a majority of the old voters and a majority of
//! the new ones (§4.3).

use crate::membership::Membership;
use crate::message::NodeId;
use std::collections::BTreeSet;

/// The state of a vote. The variants are ordered so that the result of a joint vote is the minimum of its two
/// halves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tally {
    Lost,
    Pending,
    Won,
}

impl Membership {
    /// Returns the highest value (a log index or a heartbeat round) that a quorum has reached, or `u64::MAX`
    /// if there are no voters.
    pub fn reached(&self, of: impl Fn(NodeId) -> u64) -> u64 {
        reached(&self.voters, &of).min(reached(&self.outgoing, &of))
    }

    /// Counts votes. `vote` returns `None` for a node that has not replied.
    pub fn tally(&self, vote: impl Fn(NodeId) -> Option<bool>) -> Tally {
        tally(&self.voters, &vote).min(tally(&self.outgoing, &vote))
    }
}

fn reached(voters: &BTreeSet<NodeId>, of: &impl Fn(NodeId) -> u64) -> u64 {
    // Quadratic, which is faster than sorting for a handful of voters and needs no allocation.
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
