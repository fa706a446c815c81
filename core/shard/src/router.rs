//! Calls to other nodes, and to whichever of them leads a shard or the home.

use crate::host::{HOME, Host, NodeConfig, TICKS_PER_SECOND, Volume};
use crate::key::{Anchor, Process, TxnId, Verdict};
use crate::map::{Shard, ShardMap};
use crate::message::Stop;
use crate::message::{Body, Call, HomeRequest, LeaseTerm, Message, Reply, Request, wrong_reply};
use crate::paths::Paths;
use crate::wait::{Batched, Monitor, join_all};
use orrery_base::rng::Rng;
use orrery_base::sharding::Position;
use orrery_base::task::{Task, lock};
use orrery_base::time::Micros;
use orrery_base::{Cx, Error, Result, SimHooks, SqlState, Timestamp};
use orrery_store::{ClosedTime, Member, NodeNumber, Store};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

/// A call fails when its callee has been silent for so long. One that works on it says so more often.
const SILENCE_TICKS: u64 = 6;
/// The slowest link that is allowed for: 10 Mbit/s.
pub(crate) const BYTES_PER_TICK: usize = 64 << 10;
/// How long a request is tried while nobody serves it.
const PATIENCE_TICKS: u64 = 15 * TICKS_PER_SECOND;

pub(crate) struct Router {
    pub config: NodeConfig,
    pub process: Process,
    pub host: Arc<dyn Host>,
    pub hooks: Arc<SimHooks>,
    /// This node's replica of the home.
    pub home: Option<Arc<Store>>,
    ticks: Monitor<u64>,
    is_closed: AtomicBool,
    next_number: AtomicU64,
    calls: Mutex<BTreeMap<u64, OpenCall>>,
    pub paths: Mutex<Paths>,
    map: Mutex<Arc<ShardMap>>,
    /// By shard: whom to ask first.
    leaders: Mutex<BTreeMap<u64, NodeNumber>>,
    map_fetches: Batched<bool>,
    time_fetches: Batched<Option<ClosedTime>>,
    unconfirmed_fetches: Batched<Option<ClosedTime>>,
    /// From the last answer with a closed time.
    pub lease_term: Mutex<Option<LeaseTerm>>,
}

#[derive(Default)]
struct OpenCall {
    ticks_left: u64,
    reply: Option<Reply>,
    waker: Option<Waker>,
}

/// Forgets a call when its future is dropped.
struct Calling<'a>(&'a Router, u64);

impl Drop for Calling<'_> {
    fn drop(&mut self) {
        lock(&self.0.calls).remove(&self.1);
    }
}

/// The pauses between the attempts at one request.
#[derive(Default)]
pub(crate) struct Backoff {
    attempt_count: u32,
    spent_ticks: u64,
    last_tick: Option<u64>,
    is_for_home: bool,
}

impl Backoff {
    fn for_home() -> Backoff {
        Backoff { is_for_home: true, ..Backoff::default() }
    }

    /// Errors: 57P03 when it is time to give up, 57014.
    pub async fn pause(&mut self, router: &Router, cx: &Cx) -> Result<()> {
        let now = router.ticks();
        // A long wait for a lock is no failure.
        self.spent_ticks +=
            (now - self.last_tick.replace(now).unwrap_or(now)).min(2 * router.silence_ticks());
        self.attempt_count += 1;
        if self.spent_ticks > PATIENCE_TICKS {
            let group = if self.is_for_home { "the cluster" } else { "a shard" };
            let message = format!("{group} has no leader that this node can reach");
            return Err(Error::new(SqlState::CANNOT_CONNECT_NOW, message)
                .with_hint("Run orrery cluster status to see which nodes and shards do not answer."));
        }
        router.sleep(cx, (125 << self.attempt_count.min(8)) - 250).await
    }
}

impl Router {
    pub fn new(
        config: NodeConfig,
        home: Option<Arc<Store>>,
        host: Arc<dyn Host>,
        hooks: Arc<SimHooks>,
    ) -> Router {
        let mut rng = Rng::fork(config.seed, "shards");
        let (process, next_number) =
            (rng.next_u64() << 16 | u64::from(config.number), (rng.next_u64() >> 1).into());
        let (ticks, is_closed, calls, map, leaders, map_fetches, time_fetches) = Default::default();
        Router {
            config,
            process,
            host,
            hooks,
            home,
            ticks,
            is_closed,
            next_number,
            calls,
            paths: Mutex::default(),
            map,
            leaders,
            map_fetches,
            time_fetches,
            unconfirmed_fetches: Batched::default(),
            lease_term: Mutex::default(),
        }
    }

    /// Grows within a process, from a random start.
    pub fn unique_number(&self) -> u64 {
        self.next_number.fetch_add(1, Ordering::Relaxed)
    }

    /// Records the outcome of background work among the jobs of the home, or else logs its failure.
    pub fn record_job<T>(&self, cx: &Cx, job: &'static str, outcome: Result<T, impl Into<Stop>>) {
        let outcome = match outcome.map_err(Into::into) {
            Ok(_) => Ok(()),
            Err(Stop::Fail(error)) => Err(error),
            // The work has passed to another leader.
            Err(Stop::Retry | Stop::Moved) => return,
        };
        match (&self.home, outcome) {
            (Some(home), outcome) => {
                home.jobs.record(job, outcome, cx.now());
            }
            (None, Err(error)) if !self.is_closed() => {
                self.host.warn(&format!("{job} has failed: {}", error.message()))
            }
            (None, _) => {}
        }
    }

    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&self, volume: Volume, body: impl FnOnce(Cx) -> F) {
        self.host.spawn(volume, Task::new(self.hooks.clone(), body));
    }

    pub fn send(&self, to: NodeNumber, body: Body) {
        let is_answer = matches!(body, Body::Answer { .. } | Body::Working { .. });
        self.send_by(is_answer.then(|| *lock(&self.paths).returns.get(&to)?).flatten(), to, body);
    }

    fn send_by(&self, relay: Option<NodeNumber>, to: NodeNumber, body: Body) {
        self.host.send(
            relay.unwrap_or(to),
            Message { from: self.config.number, relay: relay.map(|it| (it, to)), body },
        );
    }

    /// Any node but this one and the callee.
    fn draw_relay(&self, callee: NodeNumber) -> Option<NodeNumber> {
        let mut nodes = Vec::from_iter(
            self.map().all().flat_map(Shard::nodes).chain(self.config.home_nodes.iter().copied()),
        );
        nodes.retain(|it| ![callee, self.config.number].contains(it) && callee != self.config.number);
        (!nodes.is_empty()).then(|| *Rng::new(self.unique_number()).pick(&nodes))
    }

    pub fn home_member(&self) -> Option<Member> {
        self.home.as_ref()?.member()
    }

    pub fn ticks(&self) -> u64 {
        self.ticks.with(|it| *it)
    }

    /// It grows with the election timeout, which is set for slow networks.
    pub fn silence_ticks(&self) -> u64 {
        SILENCE_TICKS.max(self.config.election_ticks.map_or(0, |it| u64::from(it) * SILENCE_TICKS / 10))
    }

    pub fn tick(&self) {
        self.ticks.notify(|it| *it += 1);
        for call in lock(&self.calls).values_mut() {
            call.ticks_left = call.ticks_left.saturating_sub(1);
            // Also for a cancellation, which wakes only one of a statement's tasks.
            call.waker.take().into_iter().for_each(Waker::wake);
        }
    }

    pub fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        self.tick();
    }

    pub fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }

    fn check(&self, cx: &Cx) -> Result<()> {
        match self.is_closed() {
            true => Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "the database is closed")),
            false => cx.check_cancel(),
        }
    }

    /// Errors: 57P03 once the node is closed, 57014.
    pub async fn sleep(&self, cx: &Cx, micros: Micros) -> Result<()> {
        // Ticks end it if the clock is set back.
        let (end, last_tick) =
            (cx.now().saturating_add(micros), self.ticks() + micros / Member::TICK_MICROS + 1);
        let is_over = |ticks: &mut u64| {
            cx.wake_no_later_than(end);
            (cx.now() >= end || *ticks > last_tick || self.check(cx).is_err()).then_some(())
        };
        self.ticks.until(is_over).await;
        self.check(cx)
    }

    pub fn record_answer(&self, id: u64, reply: Reply) {
        if let Some(call) = lock(&self.calls).get_mut(&id) {
            call.reply = Some(reply);
            call.waker.take().into_iter().for_each(Waker::wake);
        }
    }

    /// Gives a call time for a message of this size.
    pub fn record_working(&self, id: u64, bytes: usize) {
        lock(&self.calls).entry(id).and_modify(|it| it.ticks_left = it.ticks_left.max(self.ticks_for(bytes)));
    }

    fn ticks_for(&self, bytes: usize) -> u64 {
        1 + self.silence_ticks() + (bytes / BYTES_PER_TICK) as u64
    }

    /// `None` without an answer. Errors: the callee's, and those of [`Router::sleep`].
    pub async fn call(&self, cx: &Cx, to: NodeNumber, call: Call) -> Result<Option<Reply>> {
        let calling = Calling(self, self.unique_number());
        lock(&self.calls).insert(
            calling.1,
            OpenCall { ticks_left: self.ticks_for(call.byte_count()), ..OpenCall::default() },
        );
        let tick = self.ticks();
        let relay = lock(&self.paths).relay_to(to, tick);
        self.send_by(relay, to, Body::Call { id: calling.1, call });
        let reply = std::future::poll_fn(|context| {
            let mut calls = lock(&self.calls);
            let open = calls.entry(calling.1).or_default();
            match open.reply.take() {
                Some(Reply::Failed { code, message }) => {
                    Poll::Ready(Err(Error::new(SqlState(code), message)))
                }
                None if open.ticks_left > 0 => {
                    self.check(cx)?;
                    open.waker = Some(context.waker().clone());
                    Poll::Pending
                }
                reply => Poll::Ready(Ok(reply)),
            }
        })
        .await?;
        if reply.is_none() {
            let (candidate, tick) = (self.draw_relay(to), self.ticks());
            lock(&self.paths).record_silence(to, relay, candidate, tick);
        }
        Ok(reply)
    }

    /// One attempt. If it fails, the next goes to another node.
    async fn try_leader(
        &self,
        cx: &Cx,
        group: u64,
        (first, nodes): (NodeNumber, Vec<NodeNumber>),
        call: Call,
    ) -> Result<Option<Reply>> {
        let to = lock(&self.leaders).get(&group).copied().unwrap_or(first);
        let hint = match self.call(cx, to, call).await? {
            Some(Reply::NotLeader { hint }) => hint,
            None => None,
            reply => return Ok(reply),
        };
        let next = nodes.iter().skip_while(|it| **it != to).nth(1).or(nodes.first());
        lock(&self.leaders).insert(group, hint.or(next.copied()).unwrap_or(first));
        Ok(None)
    }

    pub async fn try_home(&self, cx: &Cx, request: HomeRequest) -> Result<Option<Reply>> {
        if let Some((leader, _)) = self.home_member().and_then(|it| it.leader()) {
            lock(&self.leaders).insert(HOME, leader);
        }
        let reply = self
            .try_leader(
                cx,
                HOME,
                (self.config.number, self.config.home_nodes.clone()),
                Call::Home { request },
            )
            .await?;
        if let Some(Reply::Closed { leases, .. }) = &reply {
            *lock(&self.lease_term) = *leases;
        }
        Ok(reply)
    }

    pub async fn ask_home(&self, cx: &Cx, request: HomeRequest) -> Result<Reply> {
        let mut backoff = Backoff::for_home();
        loop {
            match self.try_home(cx, request.clone()).await? {
                Some(reply) => return Ok(reply),
                None => backoff.pause(self, cx).await?,
            }
        }
    }

    /// `None`: it must be routed and tried again.
    pub async fn try_shard(&self, cx: &Cx, shard: &Shard, request: Request) -> Result<Option<Reply>> {
        match self
            .try_leader(
                cx,
                shard.id,
                (shard.preferred, shard.nodes()),
                Call::Shard { shard: shard.id, request },
            )
            .await?
        {
            Some(Reply::Moved {}) => self.fetch_map(cx).await.map(|_| None),
            reply => Ok(reply),
        }
    }

    pub async fn ask_shard(&self, cx: &Cx, shard: &Shard, request: Request) -> Result<Reply> {
        let mut backoff = Backoff::default();
        loop {
            match self.try_shard(cx, shard, request.clone()).await? {
                Some(reply) => return Ok(reply),
                None if self.map().has_removed(shard.id) => {
                    return Err(Error::new(
                        SqlState::CANNOT_CONNECT_NOW,
                        format!("shard {} is gone", shard.id),
                    ));
                }
                None => backoff.pause(self, cx).await?,
            }
        }
    }

    /// [`Router::try_shard`] with the shard of a position.
    pub async fn try_at(&self, cx: &Cx, position: &[u8], request: Request) -> Result<Option<Reply>> {
        let map = self.map();
        match map.shards.get(map.place_of(position)) {
            Some(shard) => self.try_shard(cx, shard, request).await,
            None => self.fetch_map(cx).await.map(|_| None),
        }
    }

    pub async fn ask_at(&self, cx: &Cx, position: &[u8], request: Request) -> Result<Reply> {
        let mut backoff = Backoff::default();
        loop {
            match self.try_at(cx, position, request.clone()).await? {
                Some(reply) => return Ok(reply),
                None => backoff.pause(self, cx).await?,
            }
        }
    }

    /// [`Router::ask_at`] for each, with one message for a shard's requests where that succeeds.
    pub async fn ask_all(&self, cx: &Cx, requests: &[(Position, Request)]) -> Result<Vec<Reply>> {
        if let [(position, request)] = requests {
            return Ok(vec![self.ask_at(cx, position, request.clone()).await?]);
        }
        let (map, mut by_shard) = (self.map(), BTreeMap::<usize, Vec<usize>>::new());
        requests
            .iter()
            .enumerate()
            .for_each(|(place, it)| by_shard.entry(map.place_of(&it.0)).or_default().push(place));
        let ask_one_shard = |places: Vec<usize>| async move {
            let mut replies = Vec::new();
            while let rest @ [first, ..] = &places[replies.len()..] {
                let many =
                    Request::Many { requests: rest.iter().map(|it| requests[*it].1.clone()).collect() };
                let Reply::Many { replies: more } = self.ask_at(cx, &requests[*first].0, many).await? else {
                    return Err(wrong_reply());
                };
                replies.extend(more);
            }
            Ok(places.into_iter().zip(replies))
        };
        let mut all = Vec::new();
        for replies in join_all(by_shard.into_values().map(ask_one_shard).collect()).await {
            all.extend(replies?);
        }
        all.sort_by_key(|it| it.0);
        Ok(all.into_iter().map(|it| it.1).collect())
    }

    /// Aborts a transaction unless it has committed (SHARD1). Errors: 72000 if its verdict may have been deleted.
    pub async fn abort(&self, cx: &Cx, txn: TxnId, anchor: &Anchor) -> Result<Verdict> {
        let reply = match anchor {
            Some(anchor) => self.ask_at(cx, anchor, Request::Abort { txn, anchor: anchor.clone() }).await?,
            None => self.ask_home(cx, HomeRequest::Abort { txn }).await?,
        };
        if let Reply::Verdict { verdict } = reply { Ok(verdict) } else { Err(wrong_reply()) }
    }

    pub fn map(&self) -> Arc<ShardMap> {
        lock(&self.map).clone()
    }

    /// Returns whether [`Router::map`] is now at least the map at the time of the call. Nothing else sets it, so a node never
    /// has a map from before its own start, by which it would remove files.
    pub async fn fetch_map(&self, cx: &Cx) -> Result<bool> {
        let fetch = async {
            let Some(Reply::Map { map }) = self.try_home(cx, HomeRequest::Map {}).await? else {
                return Ok(false);
            };
            lock(&self.leaders).retain(|id, _| *id == HOME || map.shard(*id).is_some());
            *lock(&self.map) = Arc::new(map);
            Ok(true)
        };
        self.map_fetches.run(fetch).await
    }

    /// A time after every commit that was acknowledged, and every snapshot that was taken, before the call.
    pub async fn closed_time(&self, cx: &Cx) -> Result<ClosedTime> {
        self.fetch_time(
            cx,
            &self.time_fetches,
            HomeRequest::Time { process: self.process, least: Timestamp::ZERO },
        )
        .await
    }

    /// [`Router::catch_up`] without a round of heartbeats. It gives a transaction under way what one on the leader itself has.
    pub async fn follow_leader(&self, cx: &Cx) -> Result<()> {
        let closed = self
            .fetch_time(cx, &self.unconfirmed_fetches, HomeRequest::UnconfirmedTime { process: self.process })
            .await?;
        self.home_member().ok_or_else(wrong_reply)?.follow_time(cx, closed).await
    }

    async fn fetch_time(
        &self,
        cx: &Cx,
        fetches: &Batched<Option<ClosedTime>>,
        request: HomeRequest,
    ) -> Result<ClosedTime> {
        let mut backoff = Backoff::for_home();
        loop {
            let fetch = async {
                let reply = self.try_home(cx, request.clone()).await;
                reply.map(|it| if let Some(Reply::Closed { closed, .. }) = it { Some(closed) } else { None })
            };
            match fetches.run(fetch).await? {
                Some(closed) => return Ok(closed),
                None => backoff.pause(self, cx).await?,
            }
        }
    }

    /// [`Router::closed_time`], which this node's replica of the home then publishes.
    pub async fn catch_up(&self, cx: &Cx) -> Result<Timestamp> {
        let closed = self.closed_time(cx).await?;
        if let Some(home) = self.home_member() {
            home.follow_time(cx, closed).await?;
        }
        Ok(closed.time)
    }
}
