//! Where replicas and leaders fit: the load of each node, its zone and its free space.

use super::registry::Registry;
use crate::host::Policy;
use crate::map::{Shard, ShardMap};
use orrery_base::time::Micros;
use orrery_store::NodeNumber;
use std::collections::BTreeMap;

/// A shard weighs as much as so many operations a second, beside its own.
const IDLE_WEIGHT: u64 = 100;
/// Giving out timestamps weighs this part of leading all shards.
const ORACLE_SHARE: u64 = 8;
/// In a smaller cluster, the other nodes could not take the oracle's share.
const ORACLE_NODE_COUNT_MIN: usize = 6;
/// What the logs and a checkpoint of even an empty replica may take.
const REPLICA_OVERHEAD_BYTES: u64 = 16 << 20;
/// A node is short of space if it has less than this part of its replicas' size free.
const HEADROOM_SHARE: u64 = 4;
/// A node to which a move was called off gets no replica for so many deadlines of a move.
const SHUNNED_DEADLINE_COUNT: u64 = 10;

#[derive(Clone, Copy)]
pub(super) struct Placement<'a> {
    pub map: &'a ShardMap,
    pub registry: &'a Registry,
    pub policy: &'a Policy,
    pub now: Micros,
}

/// Why a replica is placed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The shard needs it, so any node with room will do.
    Repair,
    /// The node must not be short of space afterwards.
    Balance,
}

/// By available node.
pub(super) type Weights = BTreeMap<NodeNumber, u64>;

impl Placement<'_> {
    pub fn replica_count(self) -> usize {
        self.map.extension.replica_count.unwrap_or(self.policy.replica_count)
    }

    /// The best node for a replica of this size beside the replicas on `others`.
    pub fn best_node(
        self,
        bytes: u64,
        purpose: Purpose,
        others: &[NodeNumber],
        excluded: &[NodeNumber],
    ) -> Option<NodeNumber> {
        let candidates = self.replica_weights().into_iter();
        let fitting =
            candidates.filter(|(node, _)| !excluded.contains(node) && self.can_take(*node, bytes, purpose));
        let rank = |&(node, weight): &(NodeNumber, u64)| {
            (self.crowding(node, others), !self.can_take(node, bytes, Purpose::Balance), weight)
        };
        fitting.min_by_key(rank).map(|(node, _)| node)
    }

    /// Whether the balancer may put a replica of this size on a node.
    pub fn can_take(self, node: NodeNumber, bytes: u64, purpose: Purpose) -> bool {
        let shunned_ticks = SHUNNED_DEADLINE_COUNT * self.policy.move_ticks;
        let is_shunned =
            self.registry.ticks_since_failed_move(node).is_some_and(|ticks| ticks < shunned_ticks);
        !is_shunned
            && self.has_room(node, bytes)
            && (purpose == Purpose::Repair || !self.is_short_of_space(node, bytes))
    }

    /// A replica needs room beside its rows, for the pages that a checkpoint replaces.
    pub fn has_room(self, node: NodeNumber, bytes: u64) -> bool {
        self.free_bytes(node)
            .is_none_or(|free_bytes| free_bytes >= bytes + bytes / 2 + REPLICA_OVERHEAD_BYTES)
    }

    /// Whether the node would be short of space with so many more bytes.
    pub fn is_short_of_space(self, node: NodeNumber, added_bytes: u64) -> bool {
        let held_bytes: u64 = self.shards_on(node).map(|shard| self.registry.bytes_of(shard)).sum();
        let needed_bytes = added_bytes + REPLICA_OVERHEAD_BYTES + (held_bytes + added_bytes) / HEADROOM_SHARE;
        self.free_bytes(node).is_some_and(|free_bytes| free_bytes < needed_bytes)
    }

    /// What is free once the replicas that are on their way have come, if the node says so.
    fn free_bytes(self, node: NodeNumber) -> Option<u64> {
        let space = self.registry.disk_of(node)?.space?;
        let is_coming =
            |shard: &&Shard| shard.replica_on(node).is_some_and(|replica| self.registry.is_joining(replica));
        let coming_bytes =
            self.shards_on(node).filter(is_coming).map(|shard| self.registry.bytes_of(shard)).sum();
        Some(space.free_bytes.saturating_sub(coming_bytes))
    }

    /// The shards whose replicas on a node stay.
    fn shards_on(&self, node: NodeNumber) -> impl Iterator<Item = &Shard> {
        self.map
            .shards
            .iter()
            .filter(move |shard| shard.replica_on(node).is_some_and(|replica| !replica.is_leaving))
    }

    pub fn leader_weights(self) -> Weights {
        let mut weights = self.weights(|shard, node| shard.preferred == node);
        if weights.len() >= ORACLE_NODE_COUNT_MIN {
            let total: u64 = weights.values().sum();
            weights.entry(self.registry.oracle).and_modify(|weight| *weight += total / ORACLE_SHARE);
        }
        weights
    }

    pub fn replica_weights(self) -> Weights {
        self.weights(|shard, node| shard.replica_on(node).is_some_and(|replica| !replica.is_leaving))
    }

    fn weights(self, counts: impl Fn(&Shard, NodeNumber) -> bool) -> Weights {
        let weight_of = |node| {
            self.map.shards.iter().filter(|shard| counts(shard, node)).map(|shard| self.weight(shard)).sum()
        };
        self.registry.available(self.map).into_iter().map(|node| (node, weight_of(node))).collect()
    }

    pub fn weight(self, shard: &Shard) -> u64 {
        IDLE_WEIGHT + self.registry.load_of(shard)
    }

    /// How many of `others` are in the node's zone.
    pub fn crowding(self, node: NodeNumber, others: &[NodeNumber]) -> usize {
        others.iter().filter(|other| self.registry.share_zone(node, **other)).count()
    }
}
