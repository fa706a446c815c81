//! The balancer: a function from the map and the nodes' reports to the next action (L7).
//!
//! Repair comes first, then zones, free space, the sizes of shards, and an even share for each node. Several
//! replicas may be on their way at once, but only one to each node. A move that is late is called off.

use super::placement::{Placement, Purpose, Weights};
use crate::host::TICKS_PER_SECOND;
use crate::map::{Replica, Shard};
use orrery_base::sharding::ShardAction;
use orrery_store::NodeNumber;

/// Splits by load stop at so many shards for each node, since a further one would add no processor.
const BUSY_SHARDS_PER_NODE: usize = 4;
/// The deadline of a move allows for this speed.
const SLOWEST_BYTES_PER_SECOND: u64 = 1 << 20;
/// A replica whose disk refuses writes gets only this part of the time for an empty one.
const STUCK_SHARE: u64 = 20;

#[derive(Debug)]
pub(super) struct Proposal {
    pub step: Step,
    pub reason: String,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Act(ShardAction),
    /// A move to this node has failed.
    CallOff {
        shard: u64,
        node: NodeNumber,
    },
    /// The shard's leader must find the position.
    Split {
        shard: u64,
        by_load: bool,
    },
}

/// The size of a shard that may be split or merged.
struct Size {
    bytes: u64,
    operations_per_second: u64,
}

/// A move of a replica or of a leadership that would narrow the difference between two nodes. The best is the
/// greatest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Gain {
    difference: u64,
    weight: u64,
    shard: u64,
    from: NodeNumber,
    to: NodeNumber,
}

fn act(action: ShardAction, reason: String) -> Option<Proposal> {
    Some(Proposal { step: Step::Act(action), reason })
}

impl<'a> Placement<'a> {
    pub fn propose(self) -> Option<Proposal> {
        let mut changing = self.map.shards.iter().filter(|shard| self.is_changing(shard));
        changing
            .find_map(|shard| self.call_off(shard).or_else(|| self.replace_lost(shard)))
            .or_else(|| {
                self.steady().find_map(|shard| self.replace_lost(shard).or_else(|| self.complete(shard)))
            })
            .or_else(|| self.movable().find_map(|shard| self.spread_over_zones(shard)))
            .or_else(|| self.movable().find_map(|shard| self.make_room(shard)))
            .or_else(|| self.steady().find_map(|shard| self.split(shard)))
            .or_else(|| self.map.shards.windows(2).find_map(|pair| self.merge(&pair[0], &pair[1])))
            .or_else(|| self.even_replicas())
            .or_else(|| self.even_leaders())
    }

    fn is_changing(self, shard: &Shard) -> bool {
        self.registry.is_changing(self.map, shard)
    }

    fn steady(self) -> impl Iterator<Item = &'a Shard> {
        self.map.shards.iter().filter(move |shard| !self.is_changing(shard))
    }

    fn movable(self) -> impl Iterator<Item = &'a Shard> {
        self.steady().filter(move |shard| {
            shard.held_until <= self.now
                && shard.nodes().iter().all(|node| self.registry.report_of(*node).is_some())
        })
    }

    /// Whether a copy is being written to the node. A shard without a leader sends none.
    fn is_receiving(self, node: NodeNumber) -> bool {
        let is_sent_there = |shard: &Shard| {
            let newest = shard.replicas.iter().rfind(|replica| !replica.is_leaving);
            let has_no_vote =
                |replica: &Replica| replica.node == node && self.registry.log_end_of(replica).is_none();
            newest.is_some_and(has_no_vote)
                && self.registry.leader_of(shard).is_some()
                && !self.registry.has_its_members(shard)
        };
        self.map.shards.iter().any(is_sent_there)
    }

    /// The best node for one more replica, unless that is busy with another. `from` is about to lose its own.
    fn target(self, shard: &Shard, from: Option<NodeNumber>, purpose: Purpose) -> Option<NodeNumber> {
        let best =
            self.best_node(self.registry.bytes_of(shard), purpose, &beside(shard, from), &shard.nodes());
        best.filter(|node| !self.is_receiving(*node))
    }

    fn move_away(
        self,
        shard: &Shard,
        from: NodeNumber,
        purpose: Purpose,
        reason: String,
    ) -> Option<Proposal> {
        let to = self.target(shard, Some(from), purpose)?;
        act(ShardAction::Move { shard: shard.id, from: Some(from), to }, reason)
    }

    /// Gives up a replica that is on its way and will not arrive.
    fn call_off(self, shard: &Shard) -> Option<Proposal> {
        let (leader, _) = self.registry.leader_of(shard)?;
        let replica = shard.replicas.iter().rfind(|replica| !replica.is_leaving)?;
        if replica.node == leader
            || !self.registry.is_joining(replica)
            || self.registry.has_its_members(shard)
        {
            return None;
        }
        let node = replica.node;
        if self.map.draining.contains(&node) {
            return act(
                ShardAction::Remove { shard: shard.id, node },
                format!("node {node} is being drained"),
            );
        }
        let ticks = self.registry.joining_ticks(replica);
        let copy_ticks = self.registry.bytes_of(shard) * TICKS_PER_SECOND / SLOWEST_BYTES_PER_SECOND;
        let is_stuck = self.registry.disk_of(node)?.stuck.contains(&replica.volume);
        let reason = if is_stuck && ticks > self.policy.move_ticks / STUCK_SHARE {
            format!("the disk of node {node} refuses the new replica")
        } else if ticks > self.policy.move_ticks + copy_ticks {
            format!("the new replica on node {node} does not vote after {} s", ticks / TICKS_PER_SECOND)
        } else {
            return None;
        };
        Some(Proposal { step: Step::CallOff { shard: shard.id, node }, reason })
    }

    fn replace_lost(self, shard: &Shard) -> Option<Proposal> {
        let (leader, _) = self.registry.leader_of(shard)?;
        shard.replicas.iter().filter(|replica| !replica.is_leaving && replica.node != leader).find_map(
            |replica| {
                let node = replica.node;
                if self.registry.report_of(node).is_some_and(|report| report.broken.contains(&replica.volume))
                {
                    let action = ShardAction::Move { shard: shard.id, from: Some(node), to: node };
                    return act(action, format!("the replica on node {node} is damaged"));
                }
                let is_dead = self.registry.is_dead(node, self.policy);
                is_dead.then(|| {
                    self.move_away(shard, node, Purpose::Repair, format!("node {node} does not answer"))
                })?
            },
        )
    }

    /// Gives a shard its number of replicas, on nodes that are not being drained.
    fn complete(self, shard: &Shard) -> Option<Proposal> {
        let nodes = shard.nodes();
        let reason = format!("it has {} replicas, and should have {}", nodes.len(), self.replica_count());
        let drained = nodes.iter().copied().find(|node| self.map.draining.contains(node));
        // Only a user's setting takes replicas away, since an earlier release could not read the action.
        if self.map.extension.replica_count.is_some_and(|count| nodes.len() > count) {
            let weights = self.replica_weights();
            let is_spare = |node: &NodeNumber| {
                let weight = weights.get(node).copied();
                (weight.is_none(), self.crowding(*node, &beside(shard, Some(*node))), weight)
            };
            let node = nodes.iter().copied().max_by_key(is_spare)?;
            return act(ShardAction::Remove { shard: shard.id, node }, reason);
        }
        if let Some(node) = drained {
            return self.move_away(shard, node, Purpose::Repair, format!("node {node} is being drained"));
        }
        let to =
            (nodes.len() < self.replica_count()).then(|| self.target(shard, None, Purpose::Repair))??;
        act(ShardAction::Move { shard: shard.id, from: None, to }, reason)
    }

    fn spread_over_zones(self, shard: &Shard) -> Option<Proposal> {
        let has_better_zone = |from: &NodeNumber| {
            let others = beside(shard, Some(*from));
            let crowding = self.crowding(*from, &others);
            let is_better = |to| self.crowding(to, &others) < crowding;
            crowding > 0 && self.target(shard, Some(*from), Purpose::Balance).is_some_and(is_better)
        };
        let from = shard.nodes().into_iter().find(has_better_zone)?;
        self.move_away(
            shard,
            from,
            Purpose::Balance,
            format!("node {from} shares its zone with another replica"),
        )
    }

    /// Moves a replica off a node that is short of space, one at a time, since the node frees it only afterwards.
    fn make_room(self, shard: &Shard) -> Option<Proposal> {
        let is_losing_one = |node: NodeNumber| {
            self.map
                .shards
                .iter()
                .any(|other| other.replica_on(node).is_some_and(|replica| replica.is_leaving))
        };
        let keeps_zones = |from: NodeNumber| {
            let others = beside(shard, Some(from));
            let to = self.target(shard, Some(from), Purpose::Balance);
            to.is_some_and(|to| self.crowding(to, &others) <= self.crowding(from, &others))
        };
        let needs_room = |node: &NodeNumber| {
            self.is_short_of_space(*node, 0) && !is_losing_one(*node) && keeps_zones(*node)
        };
        let from = shard.nodes().into_iter().find(needs_room)?;
        self.move_away(shard, from, Purpose::Balance, format!("node {from} is short of space"))
    }

    /// Returns `None` unless the figures are those of the shard's present span, and it may be split or merged.
    fn size(self, shard: &Shard) -> Option<Size> {
        let (_, report) = self.registry.leader_of(shard)?;
        let is_settled = self.map.transfer.is_none()
            && shard.settled_at <= self.now
            && !self.is_changing(shard)
            && !self.registry.has_staged_writes(shard);
        let is_current = report.span == shard.span && !report.has_foreign_rows;
        (is_settled && is_current)
            .then_some(Size { bytes: report.bytes(), operations_per_second: report.operations_per_second? })
    }

    fn split(self, shard: &Shard) -> Option<Proposal> {
        let Size { bytes, operations_per_second: load } = self.size(shard)?;
        let is_busy =
            |shard: &&Shard| 4 * self.registry.load_of(shard) > self.policy.split_operations_per_second;
        let has_processors = || {
            self.map.shards.iter().filter(is_busy).count()
                < BUSY_SHARDS_PER_NODE * self.registry.live_nodes().count()
        };
        let (by_load, reason) = if bytes > self.policy.split_bytes {
            (false, format!("shard {} has {bytes} bytes", shard.id))
        } else if load > self.policy.split_operations_per_second && has_processors() {
            (true, format!("shard {} serves {load} operations a second", shard.id))
        } else {
            return None;
        };
        Some(Proposal { step: Step::Split { shard: shard.id, by_load }, reason })
    }

    fn merge(self, left: &Shard, right: &Shard) -> Option<Proposal> {
        let sizes = [self.size(left)?, self.size(right)?];
        let bytes: u64 = sizes.iter().map(|size| size.bytes).sum();
        let load: u64 = sizes.iter().map(|size| size.operations_per_second).sum();
        let is_small =
            bytes < self.policy.split_bytes / 4 && load < self.policy.split_operations_per_second / 8;
        let has_room =
            left.nodes().into_iter().all(|node| self.has_room(node, self.registry.bytes_of(right)));
        if right.is_pinned || !is_small || !has_room {
            return None;
        }
        let reason = format!(
            "shards {} and {} have {bytes} bytes and serve {load} operations a second",
            left.id, right.id
        );
        act(ShardAction::Merge { at: right.span.start.clone() }, reason)
    }

    /// Returns `None` unless the move narrows the difference by more than noise could.
    fn gain(self, weights: &Weights, shard: &Shard, from: NodeNumber, to: NodeNumber) -> Option<Gain> {
        let heavier = *weights.get(&from)?;
        let difference = heavier.checked_sub(*weights.get(&to)?)?;
        let weight = self.weight(shard);
        (2 * difference > 3 * weight && difference > heavier / 8).then_some(Gain {
            difference,
            weight,
            shard: shard.id,
            from,
            to,
        })
    }

    fn even_replicas(self) -> Option<Proposal> {
        let weights = self.replica_weights();
        let idle_nodes = Vec::from_iter(weights.keys().copied().filter(|node| !self.is_receiving(*node)));
        let mut best = None;
        for shard in self.movable() {
            for from in shard.nodes() {
                let others = beside(shard, Some(from));
                let keeps_zones = |to: &&NodeNumber| {
                    !others.contains(to) && self.crowding(**to, &others) <= self.crowding(from, &others)
                };
                let gains = idle_nodes
                    .iter()
                    .filter(keeps_zones)
                    .filter_map(|to| self.gain(&weights, shard, from, *to));
                for gain in gains {
                    if Some(&gain) > best.as_ref()
                        && self.can_take(gain.to, self.registry.bytes_of(shard), Purpose::Balance)
                    {
                        best = Some(gain);
                    }
                }
            }
        }
        let Gain { shard, from, to, .. } = best?;
        let reason = format!(
            "the replicas of node {from} weigh {}, those of node {to} {}",
            weights[&from], weights[&to]
        );
        act(ShardAction::Move { shard, from: Some(from), to }, reason)
    }

    fn even_leaders(self) -> Option<Proposal> {
        let weights = self.leader_weights();
        let choices = self.movable().flat_map(|shard| shard.nodes().into_iter().map(move |to| (shard, to)));
        let Gain { shard, from, to, .. } =
            choices.filter_map(|(shard, to)| self.gain(&weights, shard, shard.preferred, to)).max()?;
        let reason = format!(
            "the leaders on node {from} weigh {}, those on node {to} {}",
            weights[&from], weights[&to]
        );
        act(ShardAction::Lead { shard, node: to }, reason)
    }
}

/// The nodes whose replicas stay, without one that is about to lose its own.
fn beside(shard: &Shard, leaving: Option<NodeNumber>) -> Vec<NodeNumber> {
    shard.staying().into_iter().filter(|node| Some(*node) != leaving).collect()
}
