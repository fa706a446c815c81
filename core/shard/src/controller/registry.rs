//! What the nodes have reported to the controller.

use crate::host::{Policy, TICKS_PER_SECOND};
use crate::map::{Shard, ShardMap};
use crate::message::{NodeReport, ShardReport, TreeSizes};
use orrery_base::sharding::ShardStatus;
use orrery_store::NodeNumber;
use std::collections::BTreeMap;

/// A node is live for so long after a report. A new controller waits as long before it trusts its registry.
pub(super) const LIVE_TICKS: u64 = 3 * TICKS_PER_SECOND;

#[derive(Default)]
pub(super) struct Registry {
    /// Since the controller began.
    pub ticks: u64,
    /// The controller's own node.
    pub oracle: NodeNumber,
    /// With the tick of each.
    pub reports: BTreeMap<NodeNumber, (u64, NodeReport)>,
    /// By shard. They outlast a change of the leader.
    loads: BTreeMap<u64, u64>,
}

impl Registry {
    pub fn record(&mut self, report: NodeReport) {
        self.loads.extend(report.led.iter().filter_map(|(id, it)| Some((*id, it.operations_per_second?))));
        self.reports.insert(report.process as NodeNumber, (self.ticks, report));
    }

    pub fn live(&self) -> impl Iterator<Item = (NodeNumber, &NodeReport)> {
        self.reports.iter().filter(|(_, it)| self.ticks <= it.0 + LIVE_TICKS).map(|(node, it)| (*node, &it.1))
    }

    pub fn report_of(&self, node: NodeNumber) -> Option<&NodeReport> {
        self.reports.get(&node).filter(|it| self.ticks <= it.0 + LIVE_TICKS).map(|it| &it.1)
    }

    pub fn is_dead(&self, node: NodeNumber, policy: &Policy) -> bool {
        self.ticks > self.reports.get(&node).map_or(0, |it| it.0) + policy.dead_ticks.max(LIVE_TICKS)
    }

    /// The nodes that may get replicas.
    pub fn available(&self, map: &ShardMap) -> Vec<NodeNumber> {
        self.live()
            .filter(|it| !it.1.declines_replicas)
            .map(|it| it.0)
            .filter(|it| !map.draining.contains(it))
            .collect()
    }

    pub fn share_zone(&self, one: NodeNumber, other: NodeNumber) -> bool {
        let zone = |node| self.reports.get(&node).and_then(|it| it.1.zone.as_ref());
        zone(one).is_some() && zone(one) == zone(other)
    }

    pub fn leader_of(&self, shard: &Shard) -> Option<(NodeNumber, &ShardReport)> {
        let leaders = shard
            .replicas
            .iter()
            .filter_map(|it| Some((it.node, self.report_of(it.node)?.led.get(&shard.id)?)));
        leaders.max_by_key(|it| it.1.term)
    }

    pub fn load_of(&self, shard: &Shard) -> u64 {
        self.loads.get(&shard.id).copied().unwrap_or(0)
    }

    /// Whether the replicas that stay, and no others, are its members.
    pub fn has_its_members(&self, shard: &Shard) -> bool {
        self.leader_of(shard).is_some_and(|it| it.1.voters == Some(shard.staying()))
    }

    pub fn is_changing(&self, map: &ShardMap, shard: &Shard) -> bool {
        shard.replicas.iter().any(|it| it.is_leaving)
            || !self.has_its_members(shard)
            || map.transfer.as_ref().is_some_and(|it| it.source == Some(shard.id) || it.target == shard.id)
    }

    pub fn tree_sizes(&self, map: &ShardMap) -> TreeSizes {
        let mut sizes = TreeSizes::new();
        for (tree, (row_count, bytes)) in
            map.shards.iter().filter_map(|it| self.leader_of(it)).flat_map(|it| &it.1.trees)
        {
            let sum = sizes.entry(*tree).or_default();
            *sum = (sum.0 + row_count, sum.1 + bytes);
        }
        sizes
    }

    pub fn status(&self, map: &ShardMap, shard: &Shard) -> ShardStatus {
        let (leader, mut replicas) = (self.leader_of(shard), shard.nodes());
        replicas.sort_unstable();
        ShardStatus {
            id: shard.id,
            span: shard.span.clone(),
            replicas,
            leader: leader.map(|it| it.0),
            bytes: leader.map_or(0, |it| it.1.bytes()),
            operations_per_second: self.load_of(shard),
            is_changing: self.is_changing(map, shard),
        }
    }
}
