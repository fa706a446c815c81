//! What a node knows to be wrong with a database's shards. Status, readiness, alerts and metrics all read this.

use crate::{ClusterStatus, NodeNumber, Store};
use std::fmt;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardProblem {
    /// Since it has started, this node has not yet had a voting replica of each of its shards.
    CatchingUp,
    /// This node's replica stands still.
    DiskRefuses { shard: u64 },
    NoMajority {
        shard: u64,
        /// The nodes that do not answer, or have lost their replica.
        missing: Vec<NodeNumber>,
    },
}

impl fmt::Display for ShardProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ShardProblem::CatchingUp => write!(f, "this node does not have all its shards yet"),
            ShardProblem::DiskRefuses { shard } => {
                write!(f, "the disk refuses the writes of shard {shard}: it may be full")
            }
            ShardProblem::NoMajority { shard, missing } => {
                write!(f, "shard {shard} has no majority without the nodes {missing:?}")
            }
        }
    }
}

impl ClusterStatus {
    /// Whether this node votes, and has taken over from any earlier node of its number.
    pub fn is_full_member(&self) -> bool {
        matches!(self.role, "leader" | "follower" | "candidate")
            && self.members.iter().filter(|member| member.number == self.number).count() == 1
    }
}

impl Store {
    pub fn shard_problems(self: &Arc<Self>) -> Vec<ShardProblem> {
        let Some(shards) = self.shards().ok().filter(|_| self.is_sharded()) else { return Vec::new() };
        let mut problems = Vec::from_iter((!shards.has_caught_up()).then_some(ShardProblem::CatchingUp));
        let stuck = shards.local_replicas().into_iter().filter(|(_, status)| status.is_stuck);
        problems.extend(stuck.map(|(shard, _)| ShardProblem::DiskRefuses { shard }));
        problems.extend(self.unavailable_shards());
        problems
    }

    /// The shards that have lost a majority of their replicas. It sends no message.
    pub fn unavailable_shards(self: &Arc<Self>) -> Vec<ShardProblem> {
        let (Ok(shards), Some(member)) = (self.shards(), self.member()) else { return Vec::new() };
        let status = member.status();
        if status.leader.is_none() {
            return Vec::new();
        }
        let is_silent =
            |node: NodeNumber| status.members.iter().any(|member| member.number == node && !member.is_heard);
        let without_vote = shards.replicas_without_vote();
        let if_unavailable = |(shard, nodes): (u64, Vec<NodeNumber>)| {
            let is_missing = |node: &NodeNumber| is_silent(*node) || without_vote.contains(&(shard, *node));
            let mut missing = Vec::from_iter(nodes.iter().copied().filter(is_missing));
            missing.sort_unstable();
            (2 * missing.len() > nodes.len()).then_some(ShardProblem::NoMajority { shard, missing })
        };
        shards.replicas().into_iter().filter_map(if_unavailable).collect()
    }
}
