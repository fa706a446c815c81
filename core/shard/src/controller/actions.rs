//! What an action does to the map. An action whose result is there already does nothing (SHARD6).

use super::Author;
use super::placement::{Placement, Purpose};
use crate::map::{Replica, Shard, ShardMap, Transfer};
use orrery_base::sharding::{Position, ShardAction, Span};
use orrery_base::{Error, Result, SqlState};
use orrery_store::NodeNumber;

/// The map is one row, and each replica has files and tasks.
const SHARD_COUNT_MAX: usize = 1024;
/// The most replicas that a user can ask for.
const REPLICA_COUNT_MAX: usize = 7;
/// The most replicas of one shard, with those that are leaving.
const MEMBER_COUNT_MAX: usize = 9;

/// A change of the map.
pub(super) struct Edit<'a> {
    pub before: Placement<'a>,
    pub map: ShardMap,
    author: Author,
}

impl<'a> Edit<'a> {
    pub fn new(before: Placement<'a>, author: Author) -> Edit<'a> {
        Edit { before, map: before.map.clone(), author }
    }

    /// Returns the inverse, if there is one. A split or merge needs a map without a transfer.
    /// Errors: 22023, 53100, 54000, 55000.
    pub fn apply(&mut self, action: &ShardAction) -> Result<Option<ShardAction>> {
        Ok(Some(match action.clone() {
            ShardAction::Split { at } => self.split(&at).map(|()| ShardAction::Merge { at })?,
            ShardAction::Merge { at } => {
                self.merge(&at);
                ShardAction::Split { at }
            }
            ShardAction::Move { shard, from, to } => {
                self.move_replica(shard, from, to)?;
                let Some(from) = from.filter(|from| *from != to) else { return Ok(None) };
                ShardAction::Move { shard, from: Some(to), to: from }
            }
            ShardAction::Remove { shard, node } => return self.remove_replica(shard, node).map(|()| None),
            ShardAction::Lead { shard, node } => ShardAction::Lead { shard, node: self.lead(shard, node)? },
            ShardAction::Drain { node, is_on } => {
                self.drain(node, is_on).map(|()| ShardAction::Drain { node, is_on: !is_on })?
            }
            ShardAction::SetReplicaCount { count } => {
                ShardAction::SetReplicaCount { count: self.set_replica_count(count)? }
            }
            ShardAction::Unpin { at } => {
                let starting = self.map.shards.iter_mut().filter(|shard| shard.span.start == at);
                starting.for_each(|shard| shard.is_pinned = false);
                ShardAction::Split { at }
            }
            ShardAction::Revert { decision } => {
                return Err(invalid(format!("decision {decision} is not known, or cannot be reverted")));
            }
            ShardAction::Recover { .. } | ShardAction::Abandon { .. } => {
                unreachable!("the controller must first find the shard lost")
            }
        }))
    }

    /// Begins the transfer of a span to a new shard.
    pub fn add_shard(&mut self, source: Option<u64>, span: Span) -> Result<()> {
        let Placement { registry, policy, now, .. } = self.before;
        let source_shard = source.and_then(|id| self.map.shard(id));
        let bytes = source_shard.map_or(0, |shard| registry.bytes_of(shard) / 2);
        let mut nodes = Vec::new();
        while nodes.len() < self.before.replica_count()
            && let Some(node) = self.before.best_node(bytes, Purpose::Repair, &nodes, &nodes)
        {
            nodes.push(node);
        }
        // Rows must not end up with fewer copies than they have.
        let needed = source_shard.map_or(1, |shard| shard.staying().len().min(self.before.replica_count()));
        let weights = self.before.leader_weights();
        let Some(&preferred) =
            nodes.iter().min_by_key(|node| weights[node]).filter(|_| nodes.len() >= needed)
        else {
            return Err(too_few_nodes(needed));
        };
        let replicas = nodes
            .into_iter()
            .map(|node| Replica { node, volume: self.map.next_id(), is_leaving: false })
            .collect();
        let id = self.map.next_id();
        self.map.new_shard = Some(Shard {
            id,
            replicas,
            preferred,
            is_pinned: self.author == Author::User,
            settled_at: now + policy.settle_micros,
            ..Shard::default()
        });
        self.map.founder = registry.report_of(preferred).map(|report| report.process);
        self.map.transfer = Some(Transfer { id, source, target: id, span });
        Ok(())
    }

    fn split(&mut self, at: &Position) -> Result<()> {
        let index = self.map.shard_index(at);
        let is_full = self.map.shards.len() >= SHARD_COUNT_MAX;
        let shard =
            self.map.shards.get_mut(index).ok_or_else(|| invalid("no shard has that position".into()))?;
        if shard.span.start == *at {
            shard.is_pinned |= self.author == Author::User;
            return Ok(());
        } else if is_full {
            let message = format!("a database can have at most {SHARD_COUNT_MAX} shards");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        shard.settled_at = self.before.now + self.before.policy.settle_micros;
        let source = shard.id;
        let span = Span { start: at.clone(), end: shard.span.end.clone() };
        self.add_shard(Some(source), span)
    }

    fn merge(&mut self, at: &Position) {
        let Some(index) = self.map.shards.windows(2).position(|pair| pair[1].span.start == *at) else {
            return;
        };
        let Placement { policy, now, .. } = self.before;
        let id = self.map.next_id();
        let right = self.map.shards[index + 1].clone();
        let left = &mut self.map.shards[index];
        left.settled_at =
            now + if self.author == Author::User { policy.hold_micros } else { policy.settle_micros };
        self.map.transfer = Some(Transfer { id, source: Some(right.id), target: left.id, span: right.span });
    }

    fn move_replica(&mut self, id: u64, from: Option<NodeNumber>, to: NodeNumber) -> Result<()> {
        let Placement { map, registry, .. } = self.before;
        let old = map.shard(id).ok_or_else(|| no_shard(id))?;
        let staying = old.staying();
        let replaces_files = from == Some(to) && self.author == Author::Balancer;
        match from {
            _ if staying.contains(&to) && from.is_none_or(|from| !staying.contains(&from)) => return Ok(()),
            Some(from) if !staying.contains(&from) => return Err(no_replica(id, from)),
            _ if replaces_files => {}
            _ if old.nodes().contains(&to) => {
                return Err(invalid(format!("shard {id} already has a replica on node {to}")));
            }
            _ if old.replicas.len() >= MEMBER_COUNT_MAX || map.extension.recoveries.contains_key(&id) => {
                return Err(invalid(format!("shard {id} has too many changes under way")));
            }
            _ if !registry.available(map).contains(&to) => {
                return Err(invalid(format!(
                    "node {to} takes no replicas: it is no voting member, does not answer, or is being drained"
                )));
            }
            _ if !self.before.has_room(to, registry.bytes_of(old)) => {
                return Err(Error::new(
                    SqlState::DISK_FULL,
                    format!("node {to} has no room for a replica of shard {id}"),
                ));
            }
            _ => {}
        }
        let volume = self.map.next_id();
        let shard = self.placed(id)?;
        shard.replicas.retain(|replica| replica.node != to);
        shard.replicas.iter_mut().for_each(|replica| replica.is_leaving |= Some(replica.node) == from);
        shard.replicas.push(Replica { node: to, volume, is_leaving: false });
        if Some(shard.preferred) == from {
            shard.preferred = to;
        }
        Ok(())
    }

    fn remove_replica(&mut self, id: u64, node: NodeNumber) -> Result<()> {
        let registry = self.before.registry;
        let shard = self.placed(id)?;
        let Some(removed) =
            shard.replicas.iter_mut().find(|replica| replica.node == node && !replica.is_leaving)
        else {
            return Ok(());
        };
        removed.is_leaving = true;
        // The way back: the replica that this one was to replace stays after all, if it still votes.
        if registry.is_joining(removed) {
            let can_stay =
                |replica: &&mut Replica| replica.is_leaving && registry.log_end_of(replica).is_some();
            shard
                .replicas
                .iter_mut()
                .rfind(can_stay)
                .into_iter()
                .for_each(|replica| replica.is_leaving = false);
        }
        let staying = shard.staying();
        let first = *staying
            .first()
            .ok_or_else(|| invalid(format!("node {node} has the last replica of shard {id}")))?;
        if !staying.contains(&shard.preferred) {
            let leader = registry.leader_of(shard).map(|(leader, _)| leader);
            shard.preferred = leader.filter(|leader| staying.contains(leader)).unwrap_or(first);
        }
        Ok(())
    }

    /// Returns the node that was preferred.
    fn lead(&mut self, id: u64, node: NodeNumber) -> Result<NodeNumber> {
        let shard = self.placed(id)?;
        match shard.staying().contains(&node) {
            true => Ok(std::mem::replace(&mut shard.preferred, node)),
            false => Err(no_replica(id, node)),
        }
    }

    fn drain(&mut self, node: NodeNumber, is_on: bool) -> Result<()> {
        let Placement { registry, map, .. } = self.before;
        if !is_on {
            self.map.draining.remove(&node);
            return Ok(());
        }
        let groups = map.shards.iter().map(Shard::staying).filter(|staying| staying.contains(&node));
        let needed =
            groups.map(|staying| staying.len().min(map.extension.replica_count.unwrap_or(usize::MAX))).max();
        if needed.is_none() && !registry.has_heard(node) {
            return Err(invalid(format!("node {node} is not known")));
        }
        self.map.draining.insert(node);
        match needed {
            Some(needed) if registry.available(&self.map).len() < needed => Err(too_few_nodes(needed)),
            _ => Ok(()),
        }
    }

    /// Returns the count that was set before.
    fn set_replica_count(&mut self, count: Option<usize>) -> Result<Option<usize>> {
        if count.is_some_and(|count| !(1..=REPLICA_COUNT_MAX).contains(&count)) {
            return Err(invalid(format!("a shard can have 1 to {REPLICA_COUNT_MAX} replicas")));
        }
        let before = self.map.extension.replica_count;
        // The default is stored as a number once there was another, so that the balancer removes replicas for it.
        self.map.extension.replica_count = count.or(before.map(|_| self.before.policy.replica_count));
        Ok(before)
    }

    /// A shard whose placement changes.
    fn placed(&mut self, id: u64) -> Result<&mut Shard> {
        let shard = self.map.shards.iter_mut().find(|shard| shard.id == id).ok_or_else(|| no_shard(id))?;
        if self.author == Author::User {
            shard.held_until = self.before.now + self.before.policy.hold_micros;
        }
        Ok(shard)
    }
}

pub(super) fn invalid(message: String) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

pub(super) fn no_shard(id: u64) -> Error {
    invalid(format!("shard {id} does not exist"))
}

pub(super) fn no_replica(id: u64, node: NodeNumber) -> Error {
    invalid(format!("shard {id} has no replica on node {node}"))
}

pub(super) fn too_few_nodes(needed: usize) -> Error {
    Error::new(
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        format!("a shard needs {needed} nodes that answer, have room for it and are not being drained"),
    )
}
