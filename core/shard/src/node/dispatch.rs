//! Hands messages to whom they are for, and answers calls.

use super::Node;
use crate::controller::TimeCall;
use crate::host::{METADATA, Volume};
use crate::message::{Answer, Body, Call, Message, MetadataRequest, Reply, ShardRequest, ShardResult};
use crate::router::BYTES_PER_TICK;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, Timestamp, buggify, probe};
use orrery_store::{Member, NodeNumber};
use std::collections::BTreeMap;
use std::sync::Arc;

/// An archive that lags further needs a new base.
const ARCHIVE_LAG_MICROS_MAX: u64 = 3_600_000_000;
/// A process counts its calls from a random number, so two that are further apart are of different processes.
const CALL_DISTANCE_MAX: u64 = 1 << 32;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CallId {
    caller: NodeNumber,
    /// The caller's number for the call.
    number: u64,
}

impl Node {
    pub fn deliver(self: &Arc<Self>, message: Message) {
        if let Some(relay) = message.relay.filter(|relay| relay.to != self.router.config.number) {
            probe!(self.router.hooks, "shards: a message goes through a third node");
            return self.router.host.send(relay.to, message);
        }
        let Message { from, relay, body } = message;
        match body {
            Body::Raft { shard, envelope } => {
                if let Some(replica) = self.replica(shard) {
                    replica.deliver(envelope);
                }
            }
            Body::Call { id, call } => {
                lock(&self.router.paths).returns.insert(from, relay.map(|relay| relay.through));
                self.serve(CallId { caller: from, number: id }, call);
            }
            Body::Answer { id, reply } => self.router.record_answer(id, reply),
            Body::Working { ids, bytes } => {
                ids.into_iter().for_each(|id| self.router.record_working(id, bytes))
            }
            Body::Quiet { shards } => {
                for (shard, end) in shards {
                    self.replica(shard).inspect(|replica| replica.rest(from, end));
                }
            }
            Body::MapChanged {} => self.map_has_changed.raise(),
        }
    }

    fn serve(self: &Arc<Self>, id: CallId, call: Call) {
        match call {
            Call::Shard { shard, request } => self.serve_for_shard(id, shard, request),
            Call::Metadata { request } => self.serve_for_metadata(id, request),
            Call::IsRunning { owner } => {
                let is_here = owner.process == self.router.process;
                let is_running = is_here && lock(&self.transactions.open).contains_key(&owner.number);
                self.answer(id, is_running.into_reply());
            }
            Call::Waits {} => self.answer(id, self.waits().into_reply()),
            Call::Sessions {} => self.answer(id, self.sessions().into_reply()),
            Call::Locks {} => self.answer(id, self.locks().into_reply()),
            Call::Engine { request } => {
                let service = self.router.metadata.as_ref().and_then(|metadata| metadata.sql_service());
                let reply = service.map(|service| service.answer_node(&request).into_reply());
                self.answer(id, reply.unwrap_or(Reply::NotLeader { hint: None }));
            }
            Call::Check {} => {
                let node = self.clone();
                self.serve_in_task(id, METADATA, None, |cx| async move {
                    Ok(node.check_own_replicas(&cx).await?.into_reply())
                });
            }
            Call::Oldest {} => {
                let node = self.clone();
                self.serve_in_task(id, METADATA, None, |cx| async move {
                    Ok(node.oldest(&cx).await?.into_reply())
                });
            }
        }
    }

    fn serve_for_shard(self: &Arc<Self>, id: CallId, shard: u64, request: ShardRequest) {
        let Some(replica) = self.replica(shard) else {
            return self.answer(id, Reply::NotLeader { hint: None });
        };
        let Some(leader) = replica.leader() else {
            return self.answer(id, Reply::NotLeader { hint: leader_of(replica.member()) });
        };
        replica.wake();
        if !buggify!(self.router.hooks, "shards: a read gets a task")
            && let Some(reply) = leader.try_serve(&request)
        {
            return self.answer(id, reply);
        }
        self.serve_in_task(id, replica.volume, replica.member(), |cx| async move {
            leader.serve(&cx, request).await
        });
    }

    fn serve_for_metadata(self: &Arc<Self>, id: CallId, request: MetadataRequest) {
        let member = self.router.metadata_member();
        // A late copy of a command must not undo a later one. A caller that still waits for it asks again.
        let is_late = matches!(request, MetadataRequest::Change { .. }) && !self.record_command(id);
        let Some(controller) = self.controller().filter(|_| !is_late) else {
            return self.answer(id, Reply::NotLeader { hint: leader_of(member) });
        };
        let Some(wanted) = TimeCall::wanted_by(&request) else {
            return self.serve_in_task(id, METADATA, member, |cx| async move {
                controller.fence(controller.serve(&cx, request).await?)
            });
        };
        if self.begin_serving(id) {
            let node = self.clone();
            let oracle = controller.clone();
            let answer = Box::new(move |served: ShardResult<Reply>| {
                node.end_serving(id, member, served.and_then(|reply| oracle.fence(reply)));
            });
            controller.queue_time_call(TimeCall { wanted, answer });
        }
    }

    /// Returns `false` if a later command of the same process has arrived before this one.
    fn record_command(&self, id: CallId) -> bool {
        let mut latest_commands = lock(&self.latest_commands);
        let latest = latest_commands.entry(id.caller).or_insert(id.number);
        if (1..CALL_DISTANCE_MAX).contains(&latest.wrapping_sub(id.number)) {
            probe!(self.router.hooks, "shards: a late command is refused");
            return false;
        }
        *latest = id.number;
        true
    }

    fn serve_in_task<F: Future<Output = ShardResult<Reply>> + Send + 'static>(
        self: &Arc<Self>,
        id: CallId,
        volume: Volume,
        member: Option<Member>,
        serve: impl FnOnce(Cx) -> F + Send + 'static,
    ) {
        if self.begin_serving(id) {
            let node = self.clone();
            self.router.spawn(volume, |cx| async move { node.end_serving(id, member, serve(cx).await) });
        }
    }

    /// Returns `false` for the repetition of a call that is being served.
    fn begin_serving(&self, id: CallId) -> bool {
        lock(&self.serving).insert(id, false).is_none()
    }

    fn end_serving(&self, id: CallId, member: Option<Member>, served: ShardResult<Reply>) {
        self.answer(id, served.unwrap_or_else(|stop| stop.into_reply(leader_of(member))));
        lock(&self.serving).remove(&id);
    }

    fn answer(&self, CallId { caller, number }: CallId, reply: Reply) {
        if let bytes @ BYTES_PER_TICK.. = reply.byte_count() {
            self.router.send(caller, Body::Working { ids: vec![number], bytes });
        }
        self.router.send(caller, Body::Answer { id: number, reply });
    }

    /// Tells callers of the calls that have lasted for a tick.
    pub(super) fn send_working(&self) {
        let mut by_caller = BTreeMap::<NodeNumber, Vec<u64>>::new();
        for (id, has_seen_tick) in lock(&self.serving).iter_mut() {
            if std::mem::replace(has_seen_tick, true) {
                by_caller.entry(id.caller).or_default().push(id.number);
            }
        }
        by_caller
            .into_iter()
            .for_each(|(caller, ids)| self.router.send(caller, Body::Working { ids, bytes: 0 }));
    }

    /// The earliest time that this node's transactions, its archive and its readers of parts may need.
    async fn oldest(&self, cx: &Cx) -> Result<Timestamp> {
        let now = self.router.catch_up(cx).await?;
        let metadata = self.router.metadata.as_ref();
        let oldest_snapshot = metadata.map_or(now, |metadata| metadata.oldest_snapshot());
        let lag_limit = Timestamp::from_micros(now.micros().saturating_sub(ARCHIVE_LAG_MICROS_MAX));
        let archived =
            metadata.and_then(|metadata| metadata.shards_archived_through()).filter(|time| *time > lag_limit);
        Ok(lock(&self.transactions.open)
            .values()
            .map(|txn| txn.start)
            .chain(archived)
            .chain(metadata.and_then(|metadata| metadata.oldest_held_snapshot(cx.now())))
            .fold(oldest_snapshot, Timestamp::min))
    }
}

fn leader_of(member: Option<Member>) -> Option<NodeNumber> {
    member?.leader().map(|(leader, _)| leader)
}
