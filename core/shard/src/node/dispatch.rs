//! Hands messages to whom they are for, and answers calls.

use super::Node;
use crate::host::{HOME, Volume};
use crate::message::{Body, Call, Message, Reply, Served};
use crate::router::BYTES_PER_TICK;
use orrery_base::task::lock;
use orrery_base::{Cx, Result, Timestamp};
use orrery_store::{Member, NodeNumber};
use std::collections::BTreeMap;
use std::sync::Arc;

/// An archive that lags further needs a new base.
const ARCHIVE_LAG_MICROS_MAX: u64 = 3_600_000_000;

/// The caller, and its number for the call.
pub(super) type CallId = (NodeNumber, u64);

impl Node {
    pub fn deliver(self: &Arc<Self>, message: Message) {
        if let Some((_, to)) = message.relay.filter(|it| it.1 != self.router.config.number) {
            orrery_base::probe!(self.router.hooks, "shards: a message goes through a third node");
            return self.router.host.send(to, message);
        }
        let Message { from, relay, body } = message;
        match body {
            Body::Raft { shard, envelope } => {
                if let Some(replica) = self.replica(shard) {
                    replica.deliver(envelope);
                }
            }
            Body::Call { id, call } => {
                lock(&self.router.paths).returns.insert(from, relay.map(|it| it.0));
                self.serve((from, id), call);
            }
            Body::Answer { id, reply } => self.router.record_answer(id, reply),
            Body::Working { ids, bytes } => {
                ids.into_iter().for_each(|it| self.router.record_working(it, bytes))
            }
            Body::Quiet { shards } => {
                for (replica, at) in
                    shards.into_iter().filter_map(|(shard, at)| Some((self.replica(shard)?, at)))
                {
                    replica.rest(from, at);
                }
            }
            Body::MapChanged {} => self.is_report_due.notify(|it| *it = true),
        }
    }

    fn serve(self: &Arc<Self>, id: CallId, call: Call) {
        match call {
            Call::Shard { shard, request } => {
                let Some(replica) = self.replica(shard) else {
                    return self.answer(id, Reply::NotLeader { hint: None });
                };
                let Some(leader) = replica.leader() else {
                    return self.answer(id, Reply::NotLeader { hint: leader_of(replica.member()) });
                };
                replica.wake();
                self.serve_in_task(id, (replica.volume, replica.member()), |cx| async move {
                    leader.serve(&cx, request).await
                });
            }
            Call::Home { request } => {
                let home = self.router.home_member();
                let Some(controller) = self.controller() else {
                    return self.answer(id, Reply::NotLeader { hint: leader_of(home) });
                };
                self.serve_in_task(
                    id,
                    (HOME, home),
                    |cx| async move { controller.serve(&cx, request).await },
                );
            }
            Call::IsRunning { owner } => {
                let is_running = owner.process == self.router.process
                    && lock(&self.transactions.open).contains_key(&owner.number);
                self.answer(id, if is_running { Reply::Done {} } else { Reply::Refused {} });
            }
            Call::Waits {} => self.answer(id, Reply::Waits { edges: self.waits() }),
            Call::Oldest {} => {
                let node = self.clone();
                self.serve_in_task(id, (HOME, None), |cx| async move {
                    Ok(Reply::Time { time: node.oldest(&cx).await? })
                });
            }
        }
    }

    fn serve_in_task<F>(
        self: &Arc<Self>,
        id: CallId,
        (volume, member): (Volume, Option<Member>),
        serve: impl FnOnce(Cx) -> F + Send + 'static,
    ) where
        F: Future<Output = Served> + Send + 'static,
    {
        if lock(&self.serving).insert(id, false).is_some() {
            return;
        }
        let node = self.clone();
        self.router.spawn(volume, |cx| async move {
            let reply = serve(cx).await.unwrap_or_else(|stop| stop.into_reply(leader_of(member)));
            node.answer(id, reply);
            lock(&node.serving).remove(&id);
        });
    }

    fn answer(&self, (caller, id): CallId, reply: Reply) {
        if let bytes @ BYTES_PER_TICK.. = reply.byte_count() {
            self.router.send(caller, Body::Working { ids: vec![id], bytes });
        }
        self.router.send(caller, Body::Answer { id, reply });
    }

    /// Tells callers of the calls that have lasted for a tick.
    pub(super) fn send_working(&self) {
        let mut by_caller = BTreeMap::<NodeNumber, Vec<u64>>::new();
        for ((caller, id), is_old) in lock(&self.serving).iter_mut() {
            if std::mem::replace(is_old, true) {
                by_caller.entry(*caller).or_default().push(*id);
            }
        }
        by_caller
            .into_iter()
            .for_each(|(caller, ids)| self.router.send(caller, Body::Working { ids, bytes: 0 }));
    }

    async fn oldest(&self, cx: &Cx) -> Result<Timestamp> {
        let now = self.router.catch_up(cx).await?;
        let in_home = self.router.home.as_ref().map_or(now, |it| it.oldest_snapshot());
        let lag_limit = Timestamp::from_micros(now.micros().saturating_sub(ARCHIVE_LAG_MICROS_MAX));
        let archived = self
            .router
            .home
            .as_ref()
            .and_then(|it| it.shards_archived_through())
            .filter(|it| *it > lag_limit);
        Ok(lock(&self.transactions.open)
            .values()
            .map(|it| it.start)
            .chain(archived)
            .fold(in_home, Timestamp::min))
    }
}

fn leader_of(member: Option<Member>) -> Option<NodeNumber> {
    Some(member?.leader()?.0)
}
