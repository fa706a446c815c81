//! The balancer over a cluster in which each action succeeds at once.

use super::actions::Edit;
use super::balance::{Balancer, Proposal};
use super::registry::Registry;
use crate::host::Policy;
use crate::map::ShardMap;
use crate::message::{NodeReport, ShardReport};
use orrery_base::sharding::{ShardAction, Span};
use orrery_base::{Result, SqlState};

#[derive(Default)]
struct Cluster {
    map: ShardMap,
    /// Of the nodes from 1 on. A blank stands for one that is dead.
    zones: &'static str,
    policy: Policy,
}

impl Cluster {
    fn new(zones: &'static str, shard_count: u8) -> Cluster {
        let mut cluster = Cluster { zones, ..Cluster::default() };
        cluster.edit(true, |it| it.add_shard(None, Span::all())).unwrap();
        (1..shard_count).for_each(|at| {
            drop(cluster.edit(true, |it| it.apply(&ShardAction::Split { at: vec![at] })).unwrap())
        });
        cluster
    }

    fn registry(&self) -> Registry {
        let mut registry = Registry::default();
        registry.ticks = 2 * self.policy.dead_ticks;
        for (node, zone) in (1..).zip(self.zones.chars()).filter(|it| it.1 != ' ') {
            let own = self.map.shards.iter().filter(|it| it.nodes().contains(&node));
            let led = own
                .map(|it| (it.id, ShardReport { voters: Some(it.staying()), ..ShardReport::default() }))
                .collect();
            registry.record(NodeReport {
                process: node.into(),
                zone: Some(zone.into()),
                led,
                ..NodeReport::default()
            });
        }
        registry
    }

    fn edit<T>(&mut self, is_by_user: bool, change: impl FnOnce(&mut Edit<'_>) -> Result<T>) -> Result<T> {
        let registry = self.registry();
        let mut edit = Edit::new(
            Balancer { map: &self.map, registry: &registry, policy: &self.policy, now: 0 },
            is_by_user,
        );
        let answer = change(&mut edit)?;
        self.map = edit.map;
        self.map.finish_transfer();
        self.map.shards.iter_mut().for_each(|it| it.replicas.retain(|it| !it.is_leaving));
        Ok(answer)
    }

    /// The replicas of each node once the balancer rests.
    fn settle(&mut self) -> Vec<usize> {
        for _ in 0..200 {
            let proposal =
                Balancer { map: &self.map, registry: &self.registry(), policy: &self.policy, now: 0 }
                    .propose();
            let Some((Proposal::Act(action), _)) = proposal else {
                return (1..=self.zones.len() as u16)
                    .map(|node| self.map.shards.iter().filter(|it| it.nodes().contains(&node)).count())
                    .collect();
            };
            self.edit(false, |it| it.apply(&action)).unwrap();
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
    let inverse =
        cluster.edit(true, |it| it.apply(&ShardAction::Drain { node: 1, is_on: true })).unwrap().unwrap();
    assert_eq!(cluster.settle(), [0, 4, 4, 4]);
    let refused = cluster.edit(true, |it| it.apply(&ShardAction::Drain { node: 2, is_on: true }));
    assert_eq!(refused.unwrap_err().code(), SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE);
    cluster.edit(true, |it| it.apply(&inverse)).unwrap();
    assert_eq!(cluster.settle(), [3; 4]);
}

#[test]
fn a_shard_gets_its_missing_replicas() {
    let mut cluster = Cluster::new("a", 2);
    cluster.zones = "aaa";
    assert_eq!(cluster.settle(), [2; 3]);
}
