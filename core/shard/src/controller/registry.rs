//! What the nodes have reported to the controller.

use crate::host::{Policy, TICKS_PER_SECOND, Volume};
use crate::map::{Replica, Shard, ShardMap};
use crate::message::{DiskReport, LogEnd, NodeReport, ShardReport, TreeSizes};
use orrery_base::sharding::ShardStatus;
use orrery_store::NodeNumber;
use std::collections::BTreeMap;

/// A node is live for so long after a report. A new controller waits as long before it trusts its registry.
pub(super) const LIVE_TICKS: u64 = 3 * TICKS_PER_SECOND;

#[derive(Default)]
pub(super) struct Registry {
    /// The ticks since the controller began.
    pub ticks: u64,
    /// The controller's own node.
    pub oracle: NodeNumber,
    nodes: BTreeMap<NodeNumber, Heard>,
    /// By shard. These outlast a change of its leader.
    measures: BTreeMap<u64, Measures>,
    /// The replicas that do not vote yet, each with the tick from which that is known.
    joining: BTreeMap<Volume, u64>,
    /// The nodes to which a move was called off, each with the tick of that.
    failed_moves: BTreeMap<NodeNumber, u64>,
}

struct Heard {
    tick: u64,
    report: NodeReport,
    /// Release 0.1.0 does not report this.
    disk: Option<DiskReport>,
}

#[derive(Clone, Copy, Default)]
struct Measures {
    bytes: u64,
    operations_per_second: u64,
}

impl Registry {
    pub fn tick(&mut self, map: Option<&ShardMap>) {
        self.ticks += 1;
        let Some(map) = map.filter(|_| self.ticks.is_multiple_of(TICKS_PER_SECOND / 2)) else { return };
        let replicas = map.shards.iter().flat_map(|shard| &shard.replicas);
        let since = |replica: &Replica| {
            (replica.volume, self.joining.get(&replica.volume).copied().unwrap_or(self.ticks))
        };
        self.joining = replicas.filter(|replica| self.is_joining(replica)).map(since).collect();
        self.measures.retain(|id, _| !map.has_removed(*id));
    }

    pub fn record(&mut self, report: NodeReport, disk: Option<DiskReport>) {
        for (id, shard) in &report.led {
            let measures = self.measures.entry(*id).or_default();
            measures.bytes = shard.bytes();
            measures.operations_per_second =
                shard.operations_per_second.unwrap_or(measures.operations_per_second);
        }
        self.nodes.insert(report.process as NodeNumber, Heard { tick: self.ticks, report, disk });
    }

    pub fn record_failed_move(&mut self, to: NodeNumber) {
        self.failed_moves.insert(to, self.ticks);
    }

    /// The ticks since a move to the node was called off.
    pub fn ticks_since_failed_move(&self, to: NodeNumber) -> Option<u64> {
        self.failed_moves.get(&to).map(|tick| self.ticks - tick)
    }

    pub fn has_heard(&self, node: NodeNumber) -> bool {
        self.nodes.contains_key(&node)
    }

    fn live(&self, node: NodeNumber) -> Option<&Heard> {
        self.nodes.get(&node).filter(|heard| self.ticks <= heard.tick + LIVE_TICKS)
    }

    pub fn live_nodes(&self) -> impl Iterator<Item = NodeNumber> {
        self.nodes.keys().copied().filter(|node| self.live(*node).is_some())
    }

    pub fn report_of(&self, node: NodeNumber) -> Option<&NodeReport> {
        self.live(node).map(|heard| &heard.report)
    }

    pub fn disk_of(&self, node: NodeNumber) -> Option<&DiskReport> {
        self.live(node)?.disk.as_ref()
    }

    /// How far the log of a replica goes, if that votes and its node answers.
    pub fn log_end_of(&self, replica: &Replica) -> Option<LogEnd> {
        self.disk_of(replica.node)?.voters.get(&replica.volume).copied()
    }

    /// Whether the replica's node says that it does not vote.
    pub fn is_joining(&self, replica: &Replica) -> bool {
        self.disk_of(replica.node).is_some() && self.log_end_of(replica).is_none()
    }

    /// For how long [`Registry::is_joining`] has held.
    pub fn joining_ticks(&self, replica: &Replica) -> u64 {
        self.joining.get(&replica.volume).map_or(0, |since| self.ticks - since)
    }

    pub fn is_dead(&self, node: NodeNumber, policy: &Policy) -> bool {
        self.ticks > self.nodes.get(&node).map_or(0, |heard| heard.tick) + policy.dead_ticks.max(LIVE_TICKS)
    }

    /// The nodes that may get replicas.
    pub fn available(&self, map: &ShardMap) -> Vec<NodeNumber> {
        let takes_replicas =
            |node: &NodeNumber| self.report_of(*node).is_some_and(|report| !report.declines_replicas);
        self.live_nodes().filter(takes_replicas).filter(|node| !map.draining.contains(node)).collect()
    }

    pub fn share_zone(&self, one: NodeNumber, other: NodeNumber) -> bool {
        let zone = |node| self.nodes.get(&node).and_then(|heard| heard.report.zone.as_ref());
        zone(one).is_some() && zone(one) == zone(other)
    }

    pub fn leader_of(&self, shard: &Shard) -> Option<(NodeNumber, &ShardReport)> {
        let claim =
            |replica: &Replica| Some((replica.node, self.report_of(replica.node)?.led.get(&shard.id)?));
        shard.replicas.iter().filter_map(claim).max_by_key(|(_, report)| report.term)
    }

    /// SHARD9
    pub fn has_staged_writes(&self, shard: &Shard) -> bool {
        let disk = self.leader_of(shard).and_then(|(leader, _)| self.disk_of(leader));
        disk.is_some_and(|disk| disk.staging.contains(&shard.id))
    }

    /// Operations a second.
    pub fn load_of(&self, shard: &Shard) -> u64 {
        self.measures.get(&shard.id).map_or(0, |measures| measures.operations_per_second)
    }

    pub fn bytes_of(&self, shard: &Shard) -> u64 {
        self.measures.get(&shard.id).map_or(0, |measures| measures.bytes)
    }

    /// Whether the replicas that stay, and no others, are the shard's members.
    pub fn has_its_members(&self, shard: &Shard) -> bool {
        self.leader_of(shard).is_some_and(|(_, report)| report.voters == Some(shard.staying()))
    }

    pub fn is_changing(&self, map: &ShardMap, shard: &Shard) -> bool {
        shard.has_leaving_replica()
            || !self.has_its_members(shard)
            || map.transfer.as_ref().is_some_and(|transfer| transfer.involves(shard.id))
            || map.extension.recoveries.contains_key(&shard.id)
    }

    pub fn tree_sizes(&self, map: &ShardMap) -> TreeSizes {
        let mut sizes = TreeSizes::new();
        for (tree, size) in
            map.shards.iter().filter_map(|shard| self.leader_of(shard)).flat_map(|(_, report)| &report.trees)
        {
            let sum = sizes.entry(*tree).or_default();
            sum.row_count += size.row_count;
            sum.bytes += size.bytes;
        }
        sizes
    }

    pub fn status(&self, map: &ShardMap, shard: &Shard) -> ShardStatus {
        let leader = self.leader_of(shard);
        let mut replicas = shard.nodes();
        replicas.sort_unstable();
        ShardStatus {
            id: shard.id,
            span: shard.span.clone(),
            replicas,
            leader: leader.map(|(node, _)| node),
            bytes: leader.map_or(0, |(_, report)| report.bytes()),
            operations_per_second: self.load_of(shard),
            is_changing: self.is_changing(map, shard),
        }
    }
}
