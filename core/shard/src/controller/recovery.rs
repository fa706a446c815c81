//! Replaces a shard that has lost its majority for good.
//!
//! The replacement has a new id, so the remains of the old group can never take part in it. It begins with one
//! replica: the files of a survivor, or an empty volume. The balancer adds the others.

use super::actions::{Edit, invalid, no_replica, no_shard, too_few_nodes};
use super::placement::Purpose;
use super::registry::LIVE_TICKS;
use super::{Author, Controller, Record, State};
use crate::host::TICKS_PER_SECOND;
use crate::map::{Recovery, Replica, Shard};
use crate::message::{Probe, Reply, ShardResult, Stop};
use crate::wait::unless;
use orrery_base::sharding::ShardAction;
use orrery_base::{Cx, Error, Result, SqlState, Timestamp, probe};
use orrery_store::{Member, NodeNumber};

/// A shard counts as lost if no leader with a majority answers for so many timeouts of a call. That is long enough
/// for several elections.
const PROBE_TIMEOUT_COUNT: u64 = 12;
/// The command waits so long for the replacement to get a leader.
const FOUNDING_TICKS_MAX: u64 = 60 * TICKS_PER_SECOND;

impl Controller {
    /// See [`orrery_store::sharded::Shards::replicas_without_vote`].
    pub fn replicas_without_vote(&self) -> Vec<(u64, NodeNumber)> {
        // A former leader gets no more reports.
        if self.check_leading().is_err() {
            return Vec::new();
        }
        self.state.with(|State { map, registry }| {
            let mut found = Vec::new();
            let shards = map.iter().flat_map(|map| &map.shards);
            for shard in shards.filter(|shard| registry.leader_of(shard).is_none()) {
                let lost =
                    shard.replicas.iter().filter(|replica| registry.joining_ticks(replica) > LIVE_TICKS);
                found.extend(lost.map(|replica| (shard.id, replica.node)));
            }
            found
        })
    }

    pub(super) async fn replace_lost_shard(
        &self,
        cx: &Cx,
        id: u64,
        action: &ShardAction,
        reason: &str,
    ) -> ShardResult<()> {
        let map = self.until(|map, _| Some(map.clone())).await?;
        let Some(lost) = map.shard(id) else {
            // The request may be a repetition (SHARD6).
            let is_done = self.history(cx).await?.iter().any(|decision| decision.action == *action);
            return if is_done { Ok(()) } else { Err(Stop::Fail(no_shard(id))) };
        };
        let limit =
            self.router.sleep(cx, PROBE_TIMEOUT_COUNT * self.router.silence_ticks() * Member::TICK_MICROS);
        if let Some(Ok(())) = unless(limit, self.router.ask_shard(cx, lost, Probe)).await {
            return Err(Stop::fail(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("shard {id} is not lost: it has a leader and a majority"),
            ));
        }
        let horizon = self.close_time(cx).await?.time;
        let mut replacement = 0;
        let replace = |edit: &mut Edit<'_>| {
            let replica = match action {
                ShardAction::Recover { node, .. } => edit.survivor(id, *node)?,
                _ => edit.empty_replica()?,
            };
            replacement = edit.replace(id, replica, horizon)?;
            let reason = format!("{reason}; shard {replacement} on node {} replaces it", replica.node);
            Ok(Some(Record { action: action.clone(), reason, inverse: None }))
        };
        self.edit(cx, Author::User, replace).await?;
        probe!(cx.hooks(), "shards: a lost shard is replaced");
        let last_tick = self.router.ticks() + FOUNDING_TICKS_MAX;
        let is_founded = self.until(|map, _| match map.extension.recoveries.contains_key(&replacement) {
            true => (self.router.ticks() > last_tick).then_some(false),
            false => Some(true),
        });
        let message = format!("shard {replacement} replaces shard {id}, but has no leader yet");
        if is_founded.await? { Ok(()) } else { Err(Stop::fail(SqlState::CANNOT_CONNECT_NOW, message)) }
    }

    /// Upholds SHARD10 for a reply to a node.
    pub(crate) fn fence(&self, reply: Reply) -> ShardResult<Reply> {
        if !matches!(reply, Reply::Granted { .. } | Reply::Renewed { .. }) {
            return Ok(reply);
        }
        let last_replacement = self.state.with(|state| Some(state.map.as_ref()?.extension.last_replacement));
        Ok(match last_replacement.ok_or(Stop::Retry)? {
            Some(replacement) => Reply::AfterRecovery { replacement, reply: Box::new(reply) },
            None => reply,
        })
    }

    /// Lets the balancer add replicas to the replacements that have a leader. Its descriptor is in their log then.
    pub(super) async fn end_recoveries(&self, cx: &Cx) -> ShardResult<()> {
        let founded = self.until(|map, registry| {
            let has_leader =
                |id: &u64| map.shard(*id).is_some_and(|shard| registry.leader_of(shard).is_some());
            Some(Vec::from_iter(map.extension.recoveries.keys().copied().filter(has_leader)))
        });
        let founded = founded.await?;
        self.update(cx, |map| map.extension.recoveries.retain(|id, _| !founded.contains(id))).await.map(drop)
    }
}

impl Edit<'_> {
    /// The replica on a node, or else the one with the longest log. Errors: 22023, 55000.
    fn survivor(&self, id: u64, node: Option<NodeNumber>) -> Result<Replica> {
        let shard = self.map.shard(id).ok_or_else(|| no_shard(id))?;
        if let Some(node) = node.filter(|node| shard.replica_on(*node).is_none()) {
            return Err(no_replica(id, node));
        }
        let candidates = shard.replicas.iter().filter(|replica| node.is_none_or(|node| replica.node == node));
        let registry = self.before.registry;
        // A replica that does not open may only have lost its last writes in the journal. It is the last choice.
        let is_broken = |replica: &Replica| {
            registry.report_of(replica.node).is_some_and(|report| report.broken.contains(&replica.volume))
        };
        let with_ends = candidates.map(|replica| (registry.log_end_of(replica), *replica));
        let survivors = with_ends.filter(|(end, replica)| end.is_some() || is_broken(replica));
        let (_, replica) = survivors.max_by_key(|(end, _)| *end).ok_or_else(|| {
            let place = node.map_or("no node".to_owned(), |node| format!("node {node} does not answer, or"));
            let verb = if node.is_some() { "has no" } else { "that answers has a" };
            let message = format!(
                "{place} {verb} complete replica of shard {id}: start a node that has one, or give the shard up with \
                 ALTER SYSTEM ABANDON SHARD {id}"
            );
            Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        })?;
        Ok(Replica { is_leaving: false, ..replica })
    }

    fn empty_replica(&mut self) -> Result<Replica> {
        let node = self.before.best_node(0, Purpose::Repair, &[], &[]).ok_or_else(|| too_few_nodes(1))?;
        Ok(Replica { node, volume: self.map.next_id(), is_leaving: false })
    }

    /// Returns the id of the replacement.
    fn replace(&mut self, lost: u64, replica: Replica, horizon: Timestamp) -> Result<u64> {
        let map = &mut self.map;
        if map.founder.is_some() && map.new_shard.as_ref().is_some_and(|shard| shard.id == lost) {
            return Err(invalid(format!("shard {lost} has no rows yet, and is given up by itself")));
        }
        let id = map.next_id();
        let mut all = map.shards.iter_mut().chain(&mut map.new_shard);
        let shard = all.find(|shard| shard.id == lost).ok_or_else(|| no_shard(lost))?;
        *shard =
            Shard { id, replicas: vec![replica], preferred: replica.node, held_until: 0, ..shard.clone() };
        let mut recovery = Recovery { span: shard.span.clone(), last_transfer: id, horizon };
        if let Some(transfer) = map.transfer.as_mut().filter(|transfer| transfer.involves(lost)) {
            // The survivor may have done its part of the transfer already, and then keeps its span.
            recovery.last_transfer = transfer.id - 1;
            *(transfer.source.as_mut().filter(|source| **source == lost).unwrap_or(&mut transfer.target)) =
                id;
            map.extension.broken_transfer = Some(transfer.id);
        }
        map.extension.recoveries.remove(&lost);
        map.extension.recoveries.insert(id, recovery);
        map.extension.last_replacement = Some(id);
        Ok(id)
    }
}
