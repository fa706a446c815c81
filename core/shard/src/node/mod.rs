//! What one process runs for the shards of one database. It does nothing until the home has a shard map.

mod deadlock;
mod dispatch;
mod keys;
mod replica;

use crate::controller::Controller;
use crate::export::Export;
use crate::host::{HOME, Host, NodeConfig, Volume};
use crate::map::{Shard, ShardMap};
use crate::message::{Body, ExportRequest, HomeRequest, NodeReport, Reply, TreeSizes, decoded, wrong_reply};
use crate::router::Router;
use crate::txn::{Coordinator, MovedState, SqlTxn, Transactions, leases_lost};
use crate::wait::{Monitor, unless};
use orrery_base::codec::Bytes;
use orrery_base::kv::Transaction;
use orrery_base::sharding::{ShardAction, ShardDecision, ShardStatus, ShardedTree, Span};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Result, SimHooks, Timestamp};
use orrery_store::sharded::{KeyChange, Lease, ShardExport, ShardedTxn, Shards};
use orrery_store::{AsyncMutex, ClusterStatus, Member, NodeNumber, Store, Txn};
use replica::{LocalReplica, QUIET_TICKS};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

const REPORT_MICROS: Micros = 500_000;

/// See the module. Its driver delivers messages, and calls [`Node::tick`] every [`Member::TICK_MICROS`].
pub struct Node {
    router: Arc<Router>,
    has_started: AtomicBool,
    has_caught_up: AtomicBool,
    /// By shard.
    replicas: Arc<Mutex<BTreeMap<u64, Arc<LocalReplica>>>>,
    /// Held while replicas are started or removed, and while their keys change.
    changing_replicas: AsyncMutex,
    /// The version of the map that the replicas and the volumes agree with.
    followed_version: AtomicU64,
    controller: Mutex<Option<Arc<Controller>>>,
    transactions: Arc<Transactions>,
    /// The calls under way here, and whether each has seen a tick.
    serving: Mutex<BTreeMap<dispatch::CallId, bool>>,
    is_report_due: Monitor<bool>,
    tree_sizes: Mutex<TreeSizes>,
}

impl Node {
    /// A node without a replica of the home holds shards and runs [`Coordinator`]s, but no SQL.
    pub fn new(
        config: NodeConfig,
        home: Option<Arc<Store>>,
        host: Arc<dyn Host>,
        hooks: Arc<SimHooks>,
    ) -> Arc<Node> {
        let router = Arc::new(Router::new(config, home, host, hooks));
        let (
            has_started,
            followed_version,
            controller,
            serving,
            is_report_due,
            tree_sizes,
            changing_replicas,
        ) = Default::default();
        let replicas = Arc::<Mutex<BTreeMap<u64, Arc<LocalReplica>>>>::default();
        let local = replicas.clone();
        let transactions =
            Transactions::new(&router, Box::new(move |shard| lock(&local).get(&shard)?.leader()));
        let node = Arc::new(Node {
            router,
            has_caught_up: AtomicBool::new(false),
            has_started,
            replicas,
            followed_version,
            controller,
            changing_replicas,
            transactions,
            serving,
            is_report_due,
            tree_sizes,
        });
        if let Some(home) = &node.router.home {
            let shards: Weak<Node> = Arc::downgrade(&node);
            home.set_shards(shards);
        }
        node
    }

    /// Begins a transaction on the shards alone. Errors: 57P03, 57014.
    pub async fn coordinate(&self, cx: &Cx) -> Result<Arc<Coordinator>> {
        let start = self.router.closed_time(cx).await?.time;
        Ok(Coordinator::begin(&self.transactions, self.router.unique_number(), start))
    }

    pub fn tick(self: &Arc<Self>, now: Micros) {
        self.router.tick();
        self.send_working();
        lock(&self.controller).iter().for_each(|it| it.tick());
        // A node that has seen the current home without shards cannot have lost any.
        let is_home_current = |status: ClusterStatus| {
            status.is_full_member() && status.leader.is_some() && status.applied_index >= status.commit_index
        };
        let is_current = !self.has_caught_up()
            && self.router.home_member().is_some_and(|home| is_home_current(home.status()));
        if self.router.home.as_ref().is_some_and(|it| !it.is_sharded()) {
            self.has_caught_up.fetch_or(is_current, Ordering::Relaxed);
            return;
        }
        if !self.has_started.swap(true, Ordering::Relaxed) {
            let (one, other) = (self.clone(), self.clone());
            self.router.spawn(HOME, |cx| async move {
                one.router.record_job(&cx, "shard reports", one.keep_reporting(&cx).await)
            });
            self.router.spawn(HOME, |cx| async move {
                other.router.record_job(&cx, "deadlock detection", other.break_deadlocks(&cx).await)
            });
            let node = self.clone();
            self.router.spawn(HOME, |cx| async move {
                node.router.record_job(
                    &cx,
                    "lease renewal",
                    node.transactions.leases.keep_renewing(&cx).await,
                )
            });
        }
        let mut quiet = BTreeMap::<NodeNumber, BTreeMap<u64, (u64, u64)>>::new();
        for replica in self.replicas() {
            let Some(status) = replica.tick(now).filter(|_| self.router.ticks().is_multiple_of(QUIET_TICKS))
            else {
                continue;
            };
            for member in status.members.iter().filter(|it| it.number != status.number) {
                quiet
                    .entry(member.number)
                    .or_default()
                    .insert(replica.shard, (status.term, status.last_index));
            }
        }
        quiet.into_iter().for_each(|(to, shards)| self.router.send(to, Body::Quiet { shards }));
    }

    /// Begins to hand over the shards that it leads, before the node stops.
    pub fn resign(&self) {
        for replica in self.replicas() {
            replica.wake();
            replica.member().inspect(Member::announce_stop);
            if let Some(leader) = replica.leader() {
                self.router.spawn(replica.volume, |cx| async move { leader.resign(&cx).await });
            }
        }
    }

    /// Those that are open, for dividing memory. A replica does not close while its store is held.
    pub fn stores(&self) -> Vec<(Volume, Arc<Store>)> {
        self.replicas().iter().filter_map(|it| Some((it.volume, it.member()?.store().clone()))).collect()
    }

    /// Until the result is dropped, followers send their new writers to this node, the home's leader.
    pub fn pause_leases(&self) -> Option<Arc<()>> {
        lock(&self.controller).as_ref().map(|it| it.pause_leases())
    }

    /// Whether transactions on followers would fail if this node ceased to lead the home.
    pub fn has_leases(&self) -> bool {
        lock(&self.controller).as_ref().is_some_and(|it| !it.lease_owners().is_empty())
    }

    pub fn leads_a_shard(&self) -> bool {
        self.replicas().iter().any(|it| it.member().is_some_and(|it| it.is_leading()))
    }

    /// Reports that messages to a node were lost.
    pub fn report_unreachable(&self, node: NodeNumber) {
        self.replicas().iter().filter_map(|it| it.member()).for_each(|it| it.report_unreachable(node));
    }

    /// Fails all calls and closes the replicas. Its tasks then end, for which they may need ticks.
    pub fn close(&self) {
        self.router.close();
        self.transactions.leases.close();
        self.replicas().iter().for_each(|it| it.stop());
        lock(&self.controller).iter().for_each(|it| it.tick());
    }

    fn replicas(&self) -> Vec<Arc<LocalReplica>> {
        lock(&self.replicas).values().cloned().collect()
    }

    fn replica(&self, shard: u64) -> Option<Arc<LocalReplica>> {
        lock(&self.replicas).get(&shard).cloned()
    }

    /// `None` unless this node leads the home.
    fn controller(&self) -> Option<Arc<Controller>> {
        let mut controller = lock(&self.controller);
        if controller.as_ref().map(|it| it.term) != self.router.home_member()?.leading_term() {
            // Its tasks wake, and find that they are over.
            controller.take().inspect(|it| it.tick());
            *controller = Controller::new(&self.router).inspect(Controller::start);
        }
        controller.clone()
    }

    /// Errors: 57P03 when the node is closed.
    async fn keep_reporting(&self, cx: &Cx) -> Result<()> {
        loop {
            let reply = self.router.try_home(cx, HomeRequest::Report { report: self.report() }).await;
            let mut is_current = false;
            if let Ok(Some(Reply::Reported { map_version, published, trees })) = reply {
                // A commit in a shard leaves nothing in the home's log, and live queries here wait for it.
                self.router.home_member().inspect(|it| it.offer_time(published));
                // A new controller knows no sizes yet.
                lock(&self.tree_sizes).extend(trees);
                is_current = map_version <= self.router.map().version;
                if !is_current {
                    self.router.record_job(cx, "shard map refresh", self.router.fetch_map(cx).await);
                }
            }
            let map = self.router.map();
            if let Err(error) = self.follow(&map) {
                self.router.host.warn(&format!("a shard cannot be opened: {}", error.message()));
            }
            if is_current && !self.has_caught_up() && self.has_all_replicas(&map) {
                self.has_caught_up.store(true, Ordering::Relaxed);
            }
            let micros = if is_current && map.founder != Some(self.router.process) {
                REPORT_MICROS
            } else {
                Member::TICK_MICROS
            };
            let is_due = self.is_report_due.until(|it| std::mem::take(it).then_some(()));
            unless(is_due, self.router.sleep(cx, micros)).await.transpose()?;
        }
    }

    fn has_all_replicas(&self, map: &ShardMap) -> bool {
        map.shards.iter().filter(|shard| shard.staying().contains(&self.router.config.number)).all(|shard| {
            let status =
                self.replica(shard.id).and_then(|replica| replica.member()).map(|member| member.status());
            status.is_some_and(|status| status.is_full_member() && !status.is_changing)
        })
    }

    fn report(&self) -> NodeReport {
        let (config, replicas) = (&self.router.config, self.replicas());
        NodeReport {
            process: self.router.process,
            zone: config.zone.clone(),
            map_version: self.router.map().version,
            declines_replicas: !config.takes_replicas,
            led: replicas.iter().filter_map(|it| Some((it.shard, it.leader()?.report()?))).collect(),
            broken: replicas.iter().filter(|it| it.is_broken()).map(|it| it.volume).collect(),
        }
    }

    /// Starts the replicas that the map puts here, and removes the others.
    fn follow(&self, map: &ShardMap) -> Result<()> {
        if self.followed_version.load(Ordering::Relaxed) == map.version {
            return Ok(());
        }
        let Some(_changing) = self.changing_replicas.try_enter() else { return Ok(()) };
        let volume_of = |shard: &Shard| {
            shard.replicas.iter().find(|it| it.node == self.router.config.number).map(|it| it.volume)
        };
        let is_wanted = |it: &Arc<LocalReplica>| map.shard(it.shard).and_then(volume_of) == Some(it.volume);
        lock(&self.replicas).retain(|_, it| is_wanted(it) || !it.has_stopped());
        let replicas = self.replicas();
        replicas.iter().filter(|it| !is_wanted(it)).for_each(|it| it.stop());
        let used = Vec::from_iter(replicas.iter().map(|it| it.volume).chain(map.all().filter_map(volume_of)));
        // A higher number is not of this map, as after the home was put back from a copy.
        let unused =
            self.router.host.volumes().into_iter().filter(|it| *it <= map.last_id && !used.contains(it));
        unused.for_each(|it| self.router.host.remove(it));
        for (shard, volume) in
            map.all().filter(|it| self.replica(it.id).is_none()).filter_map(|it| Some((it, volume_of(it)?)))
        {
            let founds = map.founder == Some(self.router.process) && shard.span.is_empty();
            let (options, mut replicas) = (self.router.host.open(volume)?, lock(&self.replicas));
            if !self.router.is_closed() {
                replicas
                    .insert(shard.id, LocalReplica::start(&self.router, shard, (volume, options), founds));
            }
        }
        if replicas.iter().all(is_wanted) {
            self.followed_version.store(map.version, Ordering::Relaxed);
        }
        Ok(())
    }
}

impl Shards for Node {
    fn begin(&self, txn: &Txn) -> Arc<dyn ShardedTxn> {
        Arc::new(SqlTxn::new(Coordinator::begin(&self.transactions, txn.id().0, txn.snapshot_timestamp())))
    }

    fn resume(&self, txn: &Txn, state: &[u8]) -> Result<(Arc<dyn ShardedTxn>, Lease)> {
        let moved: MovedState = decoded(state)?;
        let lease = self
            .controller()
            .and_then(|it| it.take_lease(moved.lease, moved.epoch))
            .ok_or_else(leases_lost)?;
        Ok((Arc::new(SqlTxn::new(Coordinator::resume(&self.transactions, txn.id().0, moved))), lease))
    }

    fn next_values<'a>(&'a self, cx: &'a Cx, request: Bytes) -> BoxFuture<'a, Result<Bytes>> {
        Box::pin(async move {
            let reply = self.router.ask_home(cx, HomeRequest::NextValues { request }).await?;
            if let Reply::Values { answer } = reply { Ok(answer) } else { Err(wrong_reply()) }
        })
    }

    fn export(&self, after: Option<Timestamp>, through: Timestamp) -> Box<dyn ShardExport> {
        let request = (after < Some(through)).then(|| ExportRequest {
            span: Span::all(),
            after,
            through,
            resume: None,
        });
        Box::new(Export { router: self.router.clone(), unread: Vec::from_iter(request) })
    }

    fn change_keys<'a>(&'a self, cx: &'a Cx, change: &'a KeyChange) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.change_all_keys(cx, change))
    }

    fn is_rotating(&self) -> bool {
        self.stores().iter().any(|it| it.1.keyring().is_some_and(|it| it.has_older_keys()))
    }

    fn tree_size(&self, tree: &ShardedTree) -> (u64, u64) {
        lock(&self.tree_sizes).get(&tree.number).copied().unwrap_or_default()
    }

    fn change<'a>(&'a self, cx: &'a Cx, action: ShardAction) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.router.ask_home(cx, HomeRequest::Change { action }).await.map(drop) })
    }

    fn status<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<(Vec<ShardStatus>, Vec<ShardDecision>)>> {
        Box::pin(async move {
            let reply = self.router.ask_home(cx, HomeRequest::Status {}).await?;
            if let Reply::Status { shards, decisions } = reply {
                Ok((shards, decisions))
            } else {
                Err(wrong_reply())
            }
        })
    }

    fn replicas(&self) -> Vec<(u64, Vec<u16>)> {
        self.router.map().shards.iter().map(|it| (it.id, it.nodes())).collect()
    }

    fn local_replicas(&self) -> Vec<(u64, ClusterStatus)> {
        Node::replicas(self)
            .iter()
            .filter_map(|replica| Some((replica.shard, replica.member()?.status())))
            .collect()
    }

    fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Ordering::Relaxed)
    }

    fn catch_up<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.router.catch_up(cx).await.map(drop) })
    }
}
