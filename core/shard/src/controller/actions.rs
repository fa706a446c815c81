//! What an action does to the map. An action whose result is there already does nothing (SHARD6).

use super::balance::Balancer;
use crate::map::{Replica, Shard, ShardMap, Transfer};
use orrery_base::sharding::{Position, ShardAction, Span};
use orrery_base::{Error, Result, SqlState};
use orrery_store::NodeNumber;

/// The map is one row, and each replica has files and tasks.
const SHARD_COUNT_MAX: usize = 1024;
/// Of one shard, with those that are leaving.
const REPLICA_COUNT_MAX: usize = 9;

/// A change of the map.
pub(super) struct Edit<'a> {
    before: Balancer<'a>,
    pub map: ShardMap,
    is_by_user: bool,
}

impl<'a> Edit<'a> {
    pub fn new(before: Balancer<'a>, is_by_user: bool) -> Edit<'a> {
        Edit { before, map: before.map.clone(), is_by_user }
    }

    /// Returns the inverse, if there is one. A split or merge needs a map without a transfer. Errors: 22023, 54000, 55000.
    pub fn apply(&mut self, action: &ShardAction) -> Result<Option<ShardAction>> {
        match action.clone() {
            ShardAction::Split { at } => self.split(&at).map(|()| Some(ShardAction::Merge { at })),
            ShardAction::Merge { at } => {
                self.merge(&at);
                Ok(Some(ShardAction::Split { at }))
            }
            ShardAction::Move { shard, from, to } => {
                self.move_replica(shard, from, to)?;
                Ok(from.filter(|it| *it != to).map(|from| ShardAction::Move {
                    shard,
                    from: Some(to),
                    to: from,
                }))
            }
            ShardAction::Lead { shard, node } => {
                self.lead(shard, node).map(|node| Some(ShardAction::Lead { shard, node }))
            }
            ShardAction::Drain { node, is_on } => {
                self.drain(node, is_on).map(|()| Some(ShardAction::Drain { node, is_on: !is_on }))
            }
            ShardAction::Revert { decision } => {
                Err(invalid(format!("decision {decision} is not known, or cannot be reverted")))
            }
        }
    }

    /// Begins the transfer of a span to a new shard.
    pub fn add_shard(&mut self, source: Option<u64>, span: Span) -> Result<()> {
        let Balancer { registry, policy, now, .. } = self.before;
        let mut nodes = Vec::new();
        while nodes.len() < policy.replica_count
            && let Some(node) = self.before.target(&nodes, &nodes)
        {
            nodes.push(node);
        }
        let needed = source
            .and_then(|it| self.map.shard(it))
            .map_or(1, |it| it.staying().len().min(policy.replica_count));
        let weights = self.before.leader_weights();
        let Some(&preferred) = nodes.iter().min_by_key(|it| weights[it]).filter(|_| nodes.len() >= needed)
        else {
            return Err(too_few_nodes(needed));
        };
        let replicas = nodes
            .into_iter()
            .map(|node| Replica { node, volume: self.map.next_id(), is_leaving: false })
            .collect();
        let (id, settled_at) = (self.map.next_id(), now + policy.settle_micros);
        self.map.new_shard = Some(Shard {
            id,
            replicas,
            preferred,
            is_pinned: self.is_by_user,
            settled_at,
            ..Shard::default()
        });
        self.map.founder = registry.report_of(preferred).map(|it| it.process);
        self.map.transfer = Some(Transfer { id, source, target: id, span });
        Ok(())
    }

    fn split(&mut self, at: &Position) -> Result<()> {
        let (place, count) = (self.map.place_of(at), self.map.shards.len());
        let shard =
            self.map.shards.get_mut(place).ok_or_else(|| invalid("no shard has that position".into()))?;
        if shard.span.start == *at {
            shard.is_pinned |= self.is_by_user;
            return Ok(());
        } else if count >= SHARD_COUNT_MAX {
            return Err(Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                format!("a database can have at most {SHARD_COUNT_MAX} shards"),
            ));
        }
        shard.settled_at = self.before.now + self.before.policy.settle_micros;
        let (source, span) = (shard.id, Span { start: at.clone(), end: shard.span.end.clone() });
        self.add_shard(Some(source), span)
    }

    fn merge(&mut self, at: &Position) {
        let Some(place) = self.map.shards.windows(2).position(|it| it[1].span.start == *at) else { return };
        let (id, right, policy) =
            (self.map.next_id(), self.map.shards[place + 1].clone(), self.before.policy);
        let left = &mut self.map.shards[place];
        left.settled_at =
            self.before.now + if self.is_by_user { policy.hold_micros } else { policy.settle_micros };
        self.map.transfer = Some(Transfer { id, source: Some(right.id), target: left.id, span: right.span });
    }

    fn move_replica(&mut self, id: u64, from: Option<NodeNumber>, to: NodeNumber) -> Result<()> {
        let old = self.before.map.shard(id).ok_or_else(|| no_shard(id))?;
        let (staying, is_replacement) = (old.staying(), from == Some(to) && !self.is_by_user);
        match from {
            _ if staying.contains(&to) && from.is_none_or(|it| !staying.contains(&it)) => return Ok(()),
            Some(from) if !staying.contains(&from) => return Err(no_replica(id, from)),
            _ if is_replacement => {}
            _ if old.nodes().contains(&to) => {
                return Err(invalid(format!("shard {id} already has a replica on node {to}")));
            }
            _ if old.replicas.len() >= REPLICA_COUNT_MAX => {
                return Err(invalid(format!("shard {id} has too many moves under way")));
            }
            _ if !self.before.registry.available(&self.map).contains(&to) => {
                return Err(invalid(format!(
                    "node {to} takes no replicas: it is no voting member, does not answer, or is being drained"
                )));
            }
            _ => {}
        }
        let (volume, shard) = (self.map.next_id(), self.placed(id)?);
        shard.replicas.retain(|it| it.node != to);
        shard.replicas.iter_mut().for_each(|it| it.is_leaving |= Some(it.node) == from);
        shard.replicas.push(Replica { node: to, volume, is_leaving: false });
        if Some(shard.preferred) == from {
            shard.preferred = to;
        }
        Ok(())
    }

    /// Returns the node that was preferred.
    fn lead(&mut self, id: u64, node: NodeNumber) -> Result<NodeNumber> {
        let shard = self.placed(id)?;
        if shard.staying().contains(&node) {
            Ok(std::mem::replace(&mut shard.preferred, node))
        } else {
            Err(no_replica(id, node))
        }
    }

    fn drain(&mut self, node: NodeNumber, is_on: bool) -> Result<()> {
        let Balancer { registry, map, .. } = self.before;
        if !is_on {
            self.map.draining.remove(&node);
            return Ok(());
        }
        let needed =
            map.shards.iter().map(Shard::staying).filter(|it| it.contains(&node)).map(|it| it.len()).max();
        if needed.is_none() && !registry.reports.contains_key(&node) {
            return Err(invalid(format!("node {node} is not known")));
        }
        self.map.draining.insert(node);
        needed
            .filter(|it| registry.available(&self.map).len() < *it)
            .map_or(Ok(()), |it| Err(too_few_nodes(it)))
    }

    /// A shard whose placement changes.
    fn placed(&mut self, id: u64) -> Result<&mut Shard> {
        let shard = self.map.shards.iter_mut().find(|it| it.id == id).ok_or_else(|| no_shard(id))?;
        if self.is_by_user {
            shard.held_until = self.before.now + self.before.policy.hold_micros;
        }
        Ok(shard)
    }
}

fn invalid(message: String) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn no_shard(id: u64) -> Error {
    invalid(format!("shard {id} does not exist"))
}

fn no_replica(id: u64, node: NodeNumber) -> Error {
    invalid(format!("shard {id} has no replica on node {node}"))
}

fn too_few_nodes(needed: usize) -> Error {
    Error::new(
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        format!("a shard needs {needed} nodes that answer and are not being drained"),
    )
}
