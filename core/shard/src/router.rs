//! Calls to other nodes, and to whichever of them leads a shard or the metadata group.

use crate::host::{Host, METADATA, NodeConfig, TICKS_PER_SECOND, Volume};
use crate::journal::Journal;
use crate::key::{Decision, Key, Primary, Process, TxnId};
use crate::map::{Shard, ShardMap};
use crate::message::{
    Abort, AbortInMetadata, Answer, AsOwner, Body, Call, Found, GetMap, LeaseTerm, Many, Message,
    MetadataRequest, OwnWrites, Relay, Reply, Request, ShardRequest, Stop, wrong_reply,
};
use crate::paths::Paths;
use crate::timestamps::TimeRequests;
use crate::wait::{Batched, Monitor};
use orrery_base::rng::Rng;
use orrery_base::sharding::ShardAction;
use orrery_base::task::{Task, join_all, lock};
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SimHooks, SqlState, injected_bug};
use orrery_store::{Member, NodeNumber, Store};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

/// See [`Router::ask_all`].
const ANSWERED_BYTES_MAX: usize = 8 << 20;
/// A call fails when its callee has been silent for so long. One that works on the call says so more often.
const SILENCE_TICKS: u64 = 6;
/// The speed of the slowest link that is allowed for: 10 Mbit/s.
pub(crate) const BYTES_PER_TICK: usize = 64 << 10;
/// How long a request is tried while nobody serves it.
const PATIENCE_TICKS: u64 = 15 * TICKS_PER_SECOND;

pub(crate) struct Router {
    pub config: NodeConfig,
    pub process: Process,
    pub host: Arc<dyn Host>,
    pub hooks: Arc<SimHooks>,
    /// This node's replica of the metadata group.
    pub metadata: Option<Arc<Store>>,
    pub journal: Arc<Journal>,
    pub paths: Mutex<Paths>,
    pub time_requests: TimeRequests,
    /// The term of this node's leases, from the last answer with a closed time.
    pub lease_term: Mutex<Option<LeaseTerm>>,
    ticks: Monitor<u64>,
    is_closed: AtomicBool,
    members_are_upgraded: AtomicBool,
    next_number: AtomicU64,
    calls: Mutex<BTreeMap<u64, OpenCall>>,
    map: Mutex<Arc<ShardMap>>,
    /// By shard: whom to ask first.
    leaders: Mutex<BTreeMap<u64, NodeNumber>>,
    map_fetches: Batched<bool>,
}

#[derive(Default)]
struct OpenCall {
    ticks_left: u64,
    reply: Option<Reply>,
    waker: Option<Waker>,
}

impl OpenCall {
    fn wake(&mut self) {
        self.waker.take().into_iter().for_each(Waker::wake);
    }
}

/// Forgets a call when its future is dropped.
struct CallGuard<'a> {
    router: &'a Router,
    id: u64,
}

impl Drop for CallGuard<'_> {
    fn drop(&mut self) {
        lock(&self.router.calls).remove(&self.id);
    }
}

/// The pauses between the attempts at one request.
#[derive(Default)]
pub(crate) struct Backoff {
    attempt_count: u32,
    spent_ticks: u64,
    last_tick: Option<u64>,
    is_for_metadata: bool,
}

impl Backoff {
    pub fn for_metadata() -> Backoff {
        Backoff { is_for_metadata: true, ..Backoff::default() }
    }

    /// Errors: 57P03 when it is time to give up, 57014.
    pub async fn pause(&mut self, router: &Router, cx: &Cx) -> Result<()> {
        let now = router.ticks();
        let attempt_ticks = now - self.last_tick.replace(now).unwrap_or(now);
        // An attempt may have waited long for a lock, which is no failure.
        self.spent_ticks += attempt_ticks.min(2 * router.silence_ticks());
        self.attempt_count += 1;
        if self.spent_ticks > PATIENCE_TICKS {
            let group = if self.is_for_metadata { "the cluster" } else { "a shard" };
            let message = format!("{group} has no leader that this node can reach");
            return Err(Error::new(SqlState::CANNOT_CONNECT_NOW, message)
                .with_hint("Run orrery cluster status to see which nodes and shards do not answer."));
        }
        // The first retry comes at once, since it mostly follows a hint. Later pauses double up to 32 ms.
        router.sleep(cx, (125 << self.attempt_count.min(8)) - 250).await
    }
}

/// A [`crate::message::Get`] or a [`crate::message::Lock`], with its key.
pub(crate) struct PointRequest {
    pub key: Key,
    pub request: ShardRequest,
}

impl Router {
    pub fn new(
        config: NodeConfig,
        metadata: Option<Arc<Store>>,
        host: Arc<dyn Host>,
        hooks: Arc<SimHooks>,
    ) -> Router {
        let mut rng = Rng::fork(config.seed, "shards");
        Router {
            process: rng.next_u64() << 16 | u64::from(config.number),
            next_number: AtomicU64::new(rng.next_u64() >> 1),
            journal: Journal::new(host.clone(), hooks.clone(), config.policy.journal_bytes, rng.next_u64()),
            config,
            host,
            hooks,
            metadata,
            paths: Mutex::default(),
            time_requests: TimeRequests::default(),
            lease_term: Mutex::default(),
            ticks: Monitor::default(),
            is_closed: AtomicBool::new(false),
            members_are_upgraded: AtomicBool::new(false),
            calls: Mutex::default(),
            map: Mutex::default(),
            leaders: Mutex::default(),
            map_fetches: Batched::default(),
        }
    }

    /// Whether no member of the cluster runs release 0.1.0.
    pub fn members_are_upgraded(&self) -> bool {
        self.members_are_upgraded.load(Ordering::Relaxed)
    }

    pub fn set_members_upgraded(&self, are_upgraded: bool) {
        self.members_are_upgraded.store(are_upgraded, Ordering::Relaxed);
        self.journal.set_enabled(are_upgraded);
    }

    /// Errors: 55000 if a member could not read the record of the action.
    pub fn check_members_know(&self, action: &ShardAction) -> Result<()> {
        if action.is_of_first_release() || self.members_are_upgraded() {
            return Ok(());
        }
        let message =
            "a node of the cluster runs an earlier release, or has not been heard since this one started";
        Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint("Upgrade that node, or remove it with orrery cluster remove."))
    }

    /// Returns numbers that grow within a process, from a random start.
    pub fn unique_number(&self) -> u64 {
        self.next_number.fetch_add(1, Ordering::Relaxed)
    }

    /// Records the outcome of background work among the database's jobs, or else logs its failure.
    pub fn record_job<T>(&self, cx: &Cx, job: &'static str, outcome: Result<T, impl Into<Stop>>) {
        let outcome = match outcome.map_err(Into::into) {
            Ok(_) => Ok(()),
            Err(Stop::Fail(error)) => Err(error),
            // The work has passed to another leader.
            Err(Stop::Retry | Stop::Moved) => return,
        };
        match (&self.metadata, outcome) {
            (Some(metadata), outcome) => {
                metadata.jobs.record(job, outcome, cx.now());
            }
            (None, Err(error)) if !self.is_closed() => {
                self.host.warn(&format!("{job} has failed: {}", error.message()))
            }
            (None, _) => {}
        }
    }

    /// Starts a task. What a replica's task writes to its log goes through the journal.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&self, volume: Volume, body: impl FnOnce(Cx) -> F) {
        let task = Task::new(self.hooks.clone(), body);
        if volume != METADATA {
            task.cx().set_disk_filter(self.journal.filter_for(volume));
        }
        self.host.spawn(volume, task);
    }

    pub fn send(&self, to: NodeNumber, body: Body) {
        let is_answer = matches!(body, Body::Answer { .. } | Body::Working { .. });
        let relay = if is_answer { lock(&self.paths).returns.get(&to).copied().flatten() } else { None };
        self.send_through(relay, to, body);
    }

    fn send_through(&self, relay: Option<NodeNumber>, to: NodeNumber, body: Body) {
        let message =
            Message { from: self.config.number, relay: relay.map(|through| Relay { through, to }), body };
        self.host.send(relay.unwrap_or(to), message);
    }

    /// Picks any node but this one and the callee.
    fn draw_relay(&self, callee: NodeNumber) -> Option<NodeNumber> {
        let mut nodes = Vec::from_iter(self.map().all().flat_map(Shard::nodes));
        nodes.extend(&self.config.metadata_nodes);
        nodes.retain(|node| ![callee, self.config.number].contains(node));
        let can_relay = callee != self.config.number && !nodes.is_empty();
        can_relay.then(|| *Rng::new(self.unique_number()).pick(&nodes))
    }

    pub fn metadata_member(&self) -> Option<Member> {
        self.metadata.as_ref()?.member()
    }

    pub fn ticks(&self) -> u64 {
        self.ticks.with(|ticks| *ticks)
    }

    /// The timeout of a call. It grows with the election timeout, which is set for slow networks.
    pub fn silence_ticks(&self) -> u64 {
        let scaled = self.config.election_ticks.map_or(0, |ticks| u64::from(ticks) * SILENCE_TICKS / 10);
        SILENCE_TICKS.max(scaled)
    }

    pub fn tick(&self) {
        self.ticks.notify(|ticks| *ticks += 1);
        self.journal.tick();
        self.time_requests.wake_all();
        for call in lock(&self.calls).values_mut() {
            call.ticks_left = call.ticks_left.saturating_sub(1);
            // A cancellation wakes only one of a statement's tasks, so each looks for it now.
            call.wake();
        }
    }

    pub fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        self.journal.close();
        self.tick();
    }

    pub fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }

    /// Errors: 57P03 once the node is closed, 57014.
    pub fn check_running(&self, cx: &Cx) -> Result<()> {
        match self.is_closed() {
            true => Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "the database is closed")),
            false => cx.check_cancel(),
        }
    }

    /// Errors: those of [`Router::check_running`].
    pub async fn sleep(&self, cx: &Cx, micros: Micros) -> Result<()> {
        let end = cx.now().saturating_add(micros);
        // Ticks end the sleep if the clock is set back.
        let last_tick = self.ticks() + micros / Member::TICK_MICROS + 1;
        let is_over = |ticks: &mut u64| {
            cx.wake_no_later_than(end);
            (cx.now() >= end || *ticks > last_tick || self.check_running(cx).is_err()).then_some(())
        };
        self.ticks.until(is_over).await;
        self.check_running(cx)
    }

    pub fn record_answer(&self, id: u64, reply: Reply) {
        if let Some(call) = lock(&self.calls).get_mut(&id) {
            call.reply = Some(reply);
            call.wake();
        }
    }

    /// Gives a call time for a message of this size.
    pub fn record_working(&self, id: u64, bytes: usize) {
        if let Some(call) = lock(&self.calls).get_mut(&id) {
            call.ticks_left = call.ticks_left.max(self.ticks_for(bytes));
        }
    }

    fn ticks_for(&self, bytes: usize) -> u64 {
        1 + self.silence_ticks() + (bytes / BYTES_PER_TICK) as u64
    }

    /// Calls one node. Returns `None` without an answer. Errors: the callee's, and those of [`Router::sleep`].
    pub async fn call<A: Answer>(&self, cx: &Cx, to: NodeNumber, call: Call) -> Result<Option<A>> {
        match self.exchange(cx, to, call).await? {
            None | Some(Reply::NotLeader { .. }) => Ok(None),
            Some(reply) => A::decode(reply).map(Some),
        }
    }

    async fn exchange(&self, cx: &Cx, to: NodeNumber, call: Call) -> Result<Option<Reply>> {
        let guard = CallGuard { router: self, id: self.unique_number() };
        let open = OpenCall { ticks_left: self.ticks_for(call.byte_count()), ..OpenCall::default() };
        lock(&self.calls).insert(guard.id, open);
        let tick = self.ticks();
        let relay = lock(&self.paths).relay_to(to, tick);
        self.send_through(relay, to, Body::Call { id: guard.id, call });
        let reply = std::future::poll_fn(|context| {
            let mut calls = lock(&self.calls);
            let open = calls.get_mut(&guard.id).expect("only the guard forgets a call");
            match open.reply.take() {
                // The conflicts that pass are retried in the shard, so one that it reports is final.
                Some(Reply::Failed { code, message })
                    if SqlState(code) == SqlState::SERIALIZATION_FAILURE =>
                {
                    Poll::Ready(Err(Error::transaction_lost(message)))
                }
                Some(Reply::Failed { code, message }) => {
                    Poll::Ready(Err(Error::new(SqlState(code), message)))
                }
                None if open.ticks_left > 0 => {
                    self.check_running(cx)?;
                    open.waker = Some(context.waker().clone());
                    Poll::Pending
                }
                reply => Poll::Ready(Ok(reply)),
            }
        })
        .await?;
        if reply.is_none() {
            let candidate = self.draw_relay(to);
            let tick = self.ticks();
            lock(&self.paths).record_silence(to, relay, candidate, tick);
        }
        Ok(reply)
    }

    /// Makes one attempt to reach the leader of a group. If it fails, the next goes to another of the members.
    async fn try_leader(
        &self,
        cx: &Cx,
        group: u64,
        first_guess: NodeNumber,
        members: impl FnOnce() -> Vec<NodeNumber>,
        call: Call,
    ) -> Result<Option<Reply>> {
        let to = lock(&self.leaders).get(&group).copied().unwrap_or(first_guess);
        let hint = match self.exchange(cx, to, call).await? {
            Some(Reply::NotLeader { hint }) => hint,
            None => None,
            reply => return Ok(reply),
        };
        let members = members();
        let next = members.iter().skip_while(|member| **member != to).nth(1).or(members.first());
        lock(&self.leaders).insert(group, hint.or(next.copied()).unwrap_or(first_guess));
        Ok(None)
    }

    /// Makes one attempt. Returns `None` if the request must be tried again.
    pub async fn try_metadata<R>(&self, cx: &Cx, request: R) -> Result<Option<R::Answer>>
    where
        R: Request<Encoded = MetadataRequest>,
    {
        self.try_encoded_for_metadata(cx, request.encode()).await?.map(Answer::decode).transpose()
    }

    async fn try_encoded_for_metadata(&self, cx: &Cx, request: MetadataRequest) -> Result<Option<Reply>> {
        if let Some((leader, _)) = self.metadata_member().and_then(|member| member.leader()) {
            lock(&self.leaders).insert(METADATA, leader);
        }
        let members = || self.config.metadata_nodes.clone();
        let reply =
            self.try_leader(cx, METADATA, self.config.number, members, Call::Metadata { request }).await?;
        let reply = match reply {
            Some(Reply::AfterRecovery { replacement, .. })
                if self.map().last_id < replacement
                    && !injected_bug!(self.hooks, ShardIgnoresReplacement) =>
            {
                self.send(self.config.number, Body::MapChanged {});
                None
            }
            Some(Reply::AfterRecovery { reply, .. }) => Some(*reply),
            reply => reply,
        };
        match &reply {
            Some(Reply::Granted { answer }) => *lock(&self.lease_term) = answer.leases,
            Some(Reply::Renewed { answer }) => *lock(&self.lease_term) = answer.granted.leases,
            _ => {}
        }
        Ok(reply)
    }

    /// Errors: the callee's, and those of [`Backoff::pause`].
    pub async fn ask_metadata<R>(&self, cx: &Cx, request: R) -> Result<R::Answer>
    where
        R: Request<Encoded = MetadataRequest>,
    {
        let mut backoff = Backoff::for_metadata();
        loop {
            match self.try_metadata(cx, request.clone()).await? {
                Some(answer) => return Ok(answer),
                None => backoff.pause(self, cx).await?,
            }
        }
    }

    /// Makes one attempt. Returns `None` if the request must be routed and tried again.
    pub async fn try_shard<R>(&self, cx: &Cx, shard: &Shard, request: R) -> Result<Option<R::Answer>>
    where
        R: Request<Encoded = ShardRequest>,
    {
        self.try_encoded(cx, shard, request.encode()).await?.map(Answer::decode).transpose()
    }

    async fn try_encoded(&self, cx: &Cx, shard: &Shard, request: ShardRequest) -> Result<Option<Reply>> {
        let call = Call::Shard { shard: shard.id, request };
        match self.try_leader(cx, shard.id, shard.preferred, || shard.nodes(), call).await? {
            Some(Reply::Moved {}) => Box::pin(self.fetch_map(cx)).await.map(|_| None),
            reply => Ok(reply),
        }
    }

    /// Errors: 57P03 if the shard no longer exists; the callee's, and those of [`Backoff::pause`].
    pub async fn ask_shard<R>(&self, cx: &Cx, shard: &Shard, request: R) -> Result<R::Answer>
    where
        R: Request<Encoded = ShardRequest>,
    {
        let mut backoff = Backoff::default();
        loop {
            match self.try_shard(cx, shard, request.clone()).await? {
                Some(answer) => return Ok(answer),
                None if self.map().has_removed(shard.id) => {
                    let message = format!("shard {} is gone", shard.id);
                    return Err(Error::new(SqlState::CANNOT_CONNECT_NOW, message));
                }
                None => backoff.pause(self, cx).await?,
            }
        }
    }

    /// [`Router::try_shard`] with the shard of a position.
    pub async fn try_at<R>(&self, cx: &Cx, position: &[u8], request: R) -> Result<Option<R::Answer>>
    where
        R: Request<Encoded = ShardRequest>,
    {
        let map = self.map();
        match map.shards.get(map.shard_index(position)) {
            Some(shard) => self.try_shard(cx, shard, request).await,
            None => Box::pin(self.fetch_map(cx)).await.map(|_| None),
        }
    }

    /// Errors: the callee's, and those of [`Backoff::pause`].
    pub async fn ask_at<R>(&self, cx: &Cx, position: &[u8], request: R) -> Result<R::Answer>
    where
        R: Request<Encoded = ShardRequest>,
    {
        let mut backoff = Backoff::default();
        loop {
            match self.try_at(cx, position, request.clone()).await? {
                Some(answer) => return Ok(answer),
                None => backoff.pause(self, cx).await?,
            }
        }
    }

    /// Reads or locks keys, with one message for the keys of a shard where that succeeds. The answers are in
    /// the order of the requests, and `None` stands for a lock that was refused. Once the rows take
    /// [`ANSWERED_BYTES_MAX`], the keys that are left get `None` too, but never the first one.
    pub async fn ask_all(
        &self,
        cx: &Cx,
        own: Option<OwnWrites>,
        requests: &[PointRequest],
    ) -> Result<Vec<Option<Found>>> {
        let map = self.map();
        let mut by_shard = BTreeMap::<usize, Vec<usize>>::new();
        for (index, point) in requests.iter().enumerate() {
            by_shard.entry(map.shard_index_of(&point.key)).or_default().push(index);
        }
        let answered_bytes = AtomicUsize::new(0);
        let calls =
            by_shard.values().map(|indexes| self.ask_in_order(cx, &own, requests, indexes, &answered_bytes));
        let outcomes = join_all(calls.collect::<Vec<_>>()).await;
        let mut answers = vec![None; requests.len()];
        for (indexes, outcome) in by_shard.values().zip(outcomes) {
            for (index, answer) in indexes.iter().zip(outcome?) {
                answers[*index] = answer;
            }
        }
        Ok(answers)
    }

    async fn ask_in_order(
        &self,
        cx: &Cx,
        own: &Option<OwnWrites>,
        requests: &[PointRequest],
        indexes: &[usize],
        answered_bytes: &AtomicUsize,
    ) -> Result<Vec<Option<Found>>> {
        let mut answers = Vec::new();
        // A shard answers only the first requests if it has split, or if their values are large.
        while let rest @ [first, ..] = indexes.get(answers.len()..).ok_or_else(wrong_reply)?
            && (answers.is_empty() || answered_bytes.load(Ordering::Relaxed) < ANSWERED_BYTES_MAX)
        {
            let many = Many { requests: rest.iter().map(|index| requests[*index].request.clone()).collect() };
            let request = AsOwner { own: own.clone(), read: many };
            let next = self.ask_at(cx, &requests[*first].key.position(), request).await?;
            answered_bytes.fetch_add(next.iter().flatten().map(Found::byte_count).sum(), Ordering::Relaxed);
            answers.extend(next);
        }
        Ok(answers)
    }

    /// Aborts a transaction unless it has committed (SHARD1). Errors: 72000 if its decision may have been
    /// deleted.
    pub async fn abort(&self, cx: &Cx, txn: TxnId, primary: &Primary) -> Result<Decision> {
        match primary {
            Primary::Shard { position } => {
                self.ask_at(cx, position, Abort { txn, primary: position.clone() }).await
            }
            Primary::Metadata {} => self.ask_metadata(cx, AbortInMetadata { txn }).await,
        }
    }

    pub fn map(&self) -> Arc<ShardMap> {
        lock(&self.map).clone()
    }

    /// Returns whether [`Router::map`] is now at least the map at the time of the call. Nothing else sets the
    /// map, so a node never has one from before its own start, by which it would remove files.
    pub async fn fetch_map(&self, cx: &Cx) -> Result<bool> {
        let fetch = async {
            let Some(map) = self.try_metadata(cx, GetMap).await? else { return Ok(false) };
            lock(&self.leaders).retain(|group, _| *group == METADATA || map.shard(*group).is_some());
            *lock(&self.map) = Arc::new(map);
            Ok(true)
        };
        self.map_fetches.run(fetch).await
    }
}
