//! The balancer: a function from the map and the nodes' reports to the next action (L7). Repair comes first, then zones, sizes, and an even share
//! for each node. One replica moves at a time.

use super::registry::Registry;
use crate::host::Policy;
use crate::map::{Shard, ShardMap};
use orrery_base::sharding::ShardAction;
use orrery_base::time::Micros;
use orrery_store::NodeNumber;
use std::collections::BTreeMap;

/// Splits by load stop at so many shards for each node, since a further one would add no processor.
const BUSY_SHARDS_PER_NODE: usize = 4;
/// A shard weighs as much as so many operations a second, beside its own.
const IDLE_WEIGHT: u64 = 100;
/// Giving out snapshots weighs this part of all shards together,
const ORACLE_SHARE: u64 = 8;
/// from so many nodes on.
const ORACLE_NODE_COUNT_MIN: usize = 6;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Proposal {
    Act(ShardAction),
    /// Its leader must find the position.
    Split {
        shard: u64,
        by_load: bool,
    },
}

#[derive(Clone, Copy)]
pub(super) struct Balancer<'a> {
    pub map: &'a ShardMap,
    pub registry: &'a Registry,
    pub policy: &'a Policy,
    pub now: Micros,
}

type Reasoned = Option<(Proposal, String)>;

impl<'a> Balancer<'a> {
    pub fn propose(self) -> Reasoned {
        let shards = || self.map.shards.iter();
        // A move to a node that has died would never end.
        if let Some(repair) = shards().filter(|it| self.is_changing(it)).find_map(|it| self.replace_lost(it))
        {
            return Some(repair);
        }
        let makes_progress = |it: &Shard| {
            self.registry.leader_of(it).is_some()
                && it.staying().iter().all(|it| self.registry.report_of(*it).is_some())
        };
        if shards().any(|it| self.is_changing(it) && makes_progress(it)) {
            return None;
        }
        self.steady()
            .find_map(|it| self.replace_lost(it).or_else(|| self.complete(it)))
            .or_else(|| self.movable().find_map(|it| self.spread_over_zones(it)))
            .or_else(|| self.steady().find_map(|it| self.split(it)))
            .or_else(|| self.map.shards.windows(2).find_map(|it| self.merge(&it[0], &it[1])))
            .or_else(|| self.even_replicas())
            .or_else(|| self.even_leaders())
    }

    /// The best node for a replica beside those on `others`.
    pub fn target(self, others: &[NodeNumber], excluded: &[NodeNumber]) -> Option<NodeNumber> {
        let free = self.replica_weights().into_iter().filter(|it| !excluded.contains(&it.0));
        free.min_by_key(|&(node, weight)| (self.crowding(node, others), weight)).map(|it| it.0)
    }

    /// Of the available nodes.
    pub fn leader_weights(self) -> BTreeMap<NodeNumber, u64> {
        let mut weights = self.weights(|shard, node| shard.preferred == node);
        if weights.len() >= ORACLE_NODE_COUNT_MIN {
            let total: u64 = weights.values().sum();
            weights.entry(self.registry.oracle).and_modify(|it| *it += total / ORACLE_SHARE);
        }
        weights
    }

    fn replica_weights(self) -> BTreeMap<NodeNumber, u64> {
        self.weights(|shard, node| shard.replicas.iter().any(|it| it.node == node && !it.is_leaving))
    }

    fn weights(self, counts: impl Fn(&Shard, NodeNumber) -> bool) -> BTreeMap<NodeNumber, u64> {
        let of_node =
            |node| self.map.shards.iter().filter(|it| counts(it, node)).map(|it| self.weight(it)).sum();
        self.registry.available(self.map).into_iter().map(|node| (node, of_node(node))).collect()
    }

    fn weight(self, shard: &Shard) -> u64 {
        IDLE_WEIGHT + self.registry.load_of(shard)
    }

    /// How many of `others` are in the node's zone.
    fn crowding(self, node: NodeNumber, others: &[NodeNumber]) -> usize {
        others.iter().filter(|it| self.registry.share_zone(node, **it)).count()
    }

    fn is_changing(self, shard: &Shard) -> bool {
        self.registry.is_changing(self.map, shard)
    }

    fn steady(self) -> impl Iterator<Item = &'a Shard> {
        self.map.shards.iter().filter(move |it| !self.is_changing(it))
    }

    fn movable(self) -> impl Iterator<Item = &'a Shard> {
        self.steady().filter(move |it| {
            it.held_until <= self.now && it.nodes().iter().all(|it| self.registry.report_of(*it).is_some())
        })
    }

    fn move_away(self, shard: &Shard, from: NodeNumber, reason: String) -> Reasoned {
        let to = self.target(&beside(shard, from), &shard.nodes())?;
        Some((Proposal::Act(ShardAction::Move { shard: shard.id, from: Some(from), to }), reason))
    }

    fn replace_lost(self, shard: &Shard) -> Reasoned {
        let (leader, _) = self.registry.leader_of(shard)?;
        shard.replicas.iter().filter(|it| !it.is_leaving && it.node != leader).find_map(|replica| {
            let node = replica.node;
            if self.registry.report_of(node).is_some_and(|it| it.broken.contains(&replica.volume)) {
                let action = ShardAction::Move { shard: shard.id, from: Some(node), to: node };
                return Some((Proposal::Act(action), format!("the replica on node {node} is damaged")));
            }
            self.registry
                .is_dead(node, self.policy)
                .then(|| self.move_away(shard, node, format!("node {node} does not answer")))?
        })
    }

    fn complete(self, shard: &Shard) -> Reasoned {
        let nodes = shard.nodes();
        if let Some(&node) = nodes.iter().find(|it| self.map.draining.contains(it)) {
            return self.move_away(shard, node, format!("node {node} is being drained"));
        }
        let to = (nodes.len() < self.policy.replica_count).then(|| self.target(&nodes, &nodes))??;
        let reason = format!("it has {} of {} replicas", nodes.len(), self.policy.replica_count);
        Some((Proposal::Act(ShardAction::Move { shard: shard.id, from: None, to }), reason))
    }

    fn spread_over_zones(self, shard: &Shard) -> Reasoned {
        let has_better_zone = |from: &NodeNumber| {
            let others = beside(shard, *from);
            let crowding = self.crowding(*from, &others);
            crowding > 0
                && self
                    .target(&others, &shard.nodes())
                    .is_some_and(|to| self.crowding(to, &others) < crowding)
        };
        let from = shard.nodes().into_iter().find(has_better_zone)?;
        self.move_away(shard, from, format!("node {from} shares its zone with another replica"))
    }

    /// Bytes and load, if they are those of its present span and it may be split or merged.
    fn size(self, shard: &Shard) -> Option<(u64, u64)> {
        let (_, report) = self.registry.leader_of(shard)?;
        let is_settled =
            self.map.transfer.is_none() && shard.settled_at <= self.now && !self.is_changing(shard);
        (is_settled && report.span == shard.span && !report.has_foreign_rows)
            .then_some((report.bytes(), report.operations_per_second?))
    }

    fn split(self, shard: &Shard) -> Reasoned {
        let (bytes, load) = self.size(shard)?;
        let is_busy = |it: &&Shard| 4 * self.registry.load_of(it) > self.policy.split_operations_per_second;
        let has_processors = || {
            self.map.shards.iter().filter(is_busy).count()
                < BUSY_SHARDS_PER_NODE * self.registry.live().count()
        };
        match () {
            () if bytes > self.policy.split_bytes => Some((
                Proposal::Split { shard: shard.id, by_load: false },
                format!("shard {} has {bytes} bytes", shard.id),
            )),
            () if load > self.policy.split_operations_per_second && has_processors() => Some((
                Proposal::Split { shard: shard.id, by_load: true },
                format!("shard {} serves {load} operations a second", shard.id),
            )),
            () => None,
        }
    }

    fn merge(self, left: &Shard, right: &Shard) -> Reasoned {
        let (one, other) = self.size(left).zip(self.size(right)).filter(|_| !right.is_pinned)?;
        let (bytes, load) = (one.0 + other.0, one.1 + other.1);
        (bytes < self.policy.split_bytes / 4 && load < self.policy.split_operations_per_second / 8).then(
            || {
                let reason = format!(
                    "shards {} and {} have {bytes} bytes and serve {load} operations a second",
                    left.id, right.id
                );
                (Proposal::Act(ShardAction::Merge { at: right.span.start.clone() }), reason)
            },
        )
    }

    /// The difference between two nodes, if moving the shard narrows it by more than noise could.
    fn gain(
        self,
        weights: &BTreeMap<NodeNumber, u64>,
        shard: &Shard,
        from: NodeNumber,
        to: NodeNumber,
    ) -> Option<u64> {
        let (more, less) = (*weights.get(&from)?, *weights.get(&to)?);
        more.checked_sub(less).filter(|it| 2 * it > 3 * self.weight(shard) && *it > more / 8)
    }

    fn even_replicas(self) -> Reasoned {
        let (weights, mut best) = (self.replica_weights(), None);
        for (shard, from) in
            self.movable().flat_map(|shard| shard.replicas.iter().map(move |it| (shard, it.node)))
        {
            let others = beside(shard, from);
            let targets = weights.keys().filter(|to| {
                !others.contains(to) && self.crowding(**to, &others) <= self.crowding(from, &others)
            });
            best = best.max(
                targets
                    .filter_map(|&to| {
                        Some((self.gain(&weights, shard, from, to)?, self.weight(shard), shard.id, from, to))
                    })
                    .max(),
            );
        }
        let (_, _, shard, from, to) = best?;
        let reason = format!(
            "the replicas of node {from} weigh {}, those of node {to} {}",
            weights[&from], weights[&to]
        );
        Some((Proposal::Act(ShardAction::Move { shard, from: Some(from), to }), reason))
    }

    fn even_leaders(self) -> Reasoned {
        let weights = self.leader_weights();
        let choices = self.movable().flat_map(|shard| shard.replicas.iter().map(move |it| (shard, it.node)));
        let gains = choices.filter_map(|(it, to)| {
            Some((self.gain(&weights, it, it.preferred, to)?, self.weight(it), it.id, it.preferred, to))
        });
        let (_, _, shard, from, node) = gains.max()?;
        let reason = format!(
            "the leaders on node {from} weigh {}, those on node {node} {}",
            weights[&from], weights[&node]
        );
        Some((Proposal::Act(ShardAction::Lead { shard, node }), reason))
    }
}

fn beside(shard: &Shard, node: NodeNumber) -> Vec<NodeNumber> {
    shard.staying().into_iter().filter(|it| *it != node).collect()
}
