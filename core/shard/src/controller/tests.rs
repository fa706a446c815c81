//! The balancer over a model of a cluster, in which a replica arrives at once unless its node is slow.

use super::Author;
use super::actions::Edit;
use super::balance::Step;
use super::placement::Placement;
use super::registry::Registry;
use crate::host::{DiskSpace, Policy};
use crate::map::{Shard, ShardMap};
use crate::message::{DiskReport, LogEnd, NodeReport, ShardReport, TreeSize};
use orrery_base::sharding::{ShardAction, Span};
use orrery_base::{Result, SqlState};
use orrery_store::NodeNumber;
use std::collections::{BTreeMap, BTreeSet};

const MB: u64 = 1 << 20;

#[derive(Default)]
struct Cluster {
    map: ShardMap,
    registry: Registry,
    /// The zones of the nodes from 1 on. A blank stands for a node that is dead.
    zones: &'static str,
    /// The nodes on which no replica ever gets a vote.
    slow: BTreeSet<NodeNumber>,
    disk_bytes: BTreeMap<NodeNumber, u64>,
    shard_bytes: u64,
    policy: Policy,
}

impl Cluster {
    fn new(zones: &'static str, shard_count: u8) -> Cluster {
        let mut cluster = Cluster { zones, ..Cluster::default() };
        cluster.pass(1);
        cluster.edit(Author::User, |edit| edit.add_shard(None, Span::all())).unwrap();
        for at in 1..shard_count {
            cluster.apply(&ShardAction::Split { at: vec![at] }).unwrap();
        }
        cluster
    }

    fn has_arrived(&self, shard: &Shard) -> bool {
        shard.staying().is_disjoint(&self.slow)
    }

    fn report(&mut self, node: NodeNumber, zone: char) {
        let mut report =
            NodeReport { process: node.into(), zone: Some(zone.into()), ..NodeReport::default() };
        let mut disk = DiskReport::default();
        for shard in self.map.shards.iter().filter(|_| !self.slow.contains(&node)) {
            let Some(replica) = shard.replica_on(node) else { continue };
            let trees = [(1000, TreeSize { row_count: 1, bytes: self.shard_bytes })].into();
            let voters = self.has_arrived(shard).then(|| shard.staying());
            report.led.insert(shard.id, ShardReport { voters, trees, ..ShardReport::default() });
            disk.voters.insert(replica.volume, LogEnd::default());
        }
        let used_bytes = disk.voters.len() as u64 * self.shard_bytes;
        let space = |&total_bytes: &u64| DiskSpace { free_bytes: total_bytes - used_bytes, total_bytes };
        disk.space = self.disk_bytes.get(&node).map(space);
        self.registry.record(report, Some(disk));
    }

    /// Lets time pass, with reports at its beginning and at its end.
    fn pass(&mut self, ticks: u64) {
        for tick in 0..=ticks {
            self.registry.tick(Some(&self.map));
            for (node, zone) in (1..).zip(self.zones.chars()).filter(|(_, zone)| *zone != ' ') {
                if tick == ticks || tick % 20 == 0 {
                    self.report(node, zone);
                }
            }
        }
    }

    fn placement(&self) -> Placement<'_> {
        Placement { map: &self.map, registry: &self.registry, policy: &self.policy, now: 0 }
    }

    fn edit<T>(&mut self, author: Author, change: impl FnOnce(&mut Edit<'_>) -> Result<T>) -> Result<T> {
        let mut edit = Edit::new(self.placement(), author);
        let answer = change(&mut edit)?;
        let mut map = edit.map;
        map.verify();
        map.finish_transfer();
        for shard in map.shards.iter_mut().filter(|shard| self.has_arrived(shard)) {
            shard.replicas.retain(|replica| !replica.is_leaving);
        }
        self.map = map;
        self.pass(0);
        Ok(answer)
    }

    fn apply(&mut self, action: &ShardAction) -> Result<Option<ShardAction>> {
        self.edit(Author::User, |edit| edit.apply(action))
    }

    /// Returns the number of replicas on each node once the balancer rests.
    fn settle(&mut self) -> Vec<usize> {
        self.pass(0);
        for _ in 0..200 {
            let action = match self.placement().propose().map(|proposal| proposal.step) {
                Some(Step::Act(action)) => action,
                Some(Step::CallOff { shard, node }) => {
                    self.registry.record_failed_move(node);
                    ShardAction::Remove { shard, node }
                }
                Some(Step::Split { .. }) | None => {
                    let count_on =
                        |node| self.map.shards.iter().filter(|shard| shard.staying().contains(&node)).count();
                    return (1..=self.zones.len() as u16).map(count_on).collect();
                }
            };
            self.edit(Author::Balancer, |edit| edit.apply(&action)).unwrap();
        }
        panic!("the balancer does not come to rest");
    }
}

#[test]
fn new_nodes_take_their_share_and_a_dead_one_gives_it_up() {
    let mut cluster = Cluster::new("aaa", 10);
    cluster.zones = "aaaaaa";
    assert_eq!(cluster.settle(), [5; 6]);
    cluster.zones = "a aaaa";
    cluster.pass(cluster.policy.dead_ticks + 1);
    assert_eq!(cluster.settle(), [6, 0, 6, 6, 6, 6]);
}

#[test]
fn zones_come_before_an_even_share() {
    let mut cluster = Cluster::new("aaa", 6);
    cluster.zones = "aaabc";
    assert_eq!(cluster.settle(), [2, 2, 2, 6, 6]);
}

#[test]
fn a_drain_needs_enough_other_nodes_and_can_be_reverted() {
    let mut cluster = Cluster::new("aaaa", 4);
    let inverse = cluster.apply(&ShardAction::Drain { node: 1, is_on: true }).unwrap().unwrap();
    assert_eq!(cluster.settle(), [0, 4, 4, 4]);
    let refused = cluster.apply(&ShardAction::Drain { node: 2, is_on: true });
    assert_eq!(refused.unwrap_err().code(), SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE);
    cluster.apply(&inverse).unwrap();
    assert_eq!(cluster.settle(), [3; 4]);
}

#[test]
fn a_shard_gets_its_missing_replicas() {
    let mut cluster = Cluster::new("a", 2);
    cluster.zones = "aaa";
    assert_eq!(cluster.settle(), [2; 3]);
}

#[test]
fn the_replica_count_can_be_raised_and_reset() {
    let mut cluster = Cluster::new("aaaaa", 5);
    let inverse = cluster.apply(&ShardAction::SetReplicaCount { count: Some(5) }).unwrap().unwrap();
    assert_eq!(cluster.settle(), [5; 5]);
    cluster.apply(&inverse).unwrap();
    assert_eq!(cluster.settle(), [3; 5]);
    let refused = cluster.apply(&ShardAction::SetReplicaCount { count: Some(0) });
    assert_eq!(refused.unwrap_err().code(), SqlState::INVALID_PARAMETER_VALUE);
}

#[test]
fn a_node_takes_only_what_it_has_room_for() {
    let mut cluster = Cluster::new("aaa", 8);
    cluster.shard_bytes = 100 * MB;
    cluster.zones = "aaaaa";
    cluster.disk_bytes = [(4, 100 * MB), (5, 300 * MB)].into();
    assert_eq!(cluster.settle()[3..], [0, 2]);
    let shard = cluster.map.shards[0].id;
    let refused = cluster.apply(&ShardAction::Move { shard, from: None, to: 4 });
    assert_eq!(refused.unwrap_err().code(), SqlState::DISK_FULL);
}

#[test]
fn a_node_that_runs_short_of_space_gives_replicas_away() {
    let mut cluster = Cluster::new("aaaa", 8);
    assert_eq!(cluster.settle(), [6; 4]);
    cluster.shard_bytes = 100 * MB;
    cluster.disk_bytes = [(1, 610 * MB)].into();
    assert_eq!(cluster.settle()[0], 4);
}

#[test]
fn a_late_move_holds_up_no_other_and_is_called_off() {
    let mut cluster = Cluster::new("aaa", 8);
    cluster.zones = "aaaaa";
    cluster.slow = [4].into();
    assert_eq!(cluster.settle()[3..], [1, 5], "one replica is on its way to the slow node");
    cluster.pass(cluster.policy.move_ticks + 20);
    assert_eq!(cluster.settle(), [6, 6, 6, 0, 6]);
    assert!(cluster.map.shards.iter().all(|shard| shard.replicas.len() == 3));
}
