//! What one process runs for the shards of one database. It does nothing until the metadata group has a shard map.

mod check;
mod deadlock;
mod dispatch;
mod keys;
mod placement;
mod replica;
mod sessions;

use crate::controller::Controller;
use crate::export::Exporter;
use crate::host::{Host, METADATA, NodeConfig, Volume};
use crate::map::{MapExtension, Shard, ShardMap};
use crate::message::{Body, Change, Export, GetStatus, LogEnd, NextValues, Status, TreeSizes, decoded};
use crate::router::Router;
use crate::txn::{Coordinator, MovedState, SqlTxn, Transactions, leases_lost};
use crate::wait::Signal;
use orrery_base::codec::Bytes;
use orrery_base::kv::Transaction;
use orrery_base::sharding::{ShardAction, ShardDecision, ShardStatus, ShardedTree, Span};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Result, SimHooks, Timestamp, TxnId};
use orrery_store::sharded::{
    KeyChange, MapLayout, MappedShard, RemoteLock, ResumedTxn, RowWait, ShardExport, ShardedTxn, Shards,
};
use orrery_store::{AsyncMutex, CheckFinding, ClusterStatus, Member, NodeNumber, Store, Txn};
use replica::{LocalReplica, QUIET_TICKS};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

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
    /// The calls that are under way here, and whether each has seen a tick.
    serving: Mutex<BTreeMap<dispatch::CallId, bool>>,
    /// For each caller, the number of its latest call with an operator's command.
    latest_commands: Mutex<BTreeMap<NodeNumber, u64>>,
    map_has_changed: Signal,
    tree_sizes: Mutex<TreeSizes>,
}

impl Node {
    /// A node without a replica of the metadata group holds shards and runs [`Coordinator`]s, but no SQL.
    pub fn new(
        config: NodeConfig,
        metadata: Option<Arc<Store>>,
        host: Arc<dyn Host>,
        hooks: Arc<SimHooks>,
    ) -> Arc<Node> {
        let router = Arc::new(Router::new(config, metadata, host, hooks));
        let replicas = Arc::<Mutex<BTreeMap<u64, Arc<LocalReplica>>>>::default();
        let local = replicas.clone();
        let node = Arc::new(Node {
            transactions: Transactions::new(
                &router,
                Box::new(move |shard| lock(&local).get(&shard)?.leader()),
            ),
            router,
            has_started: AtomicBool::new(false),
            has_caught_up: AtomicBool::new(false),
            replicas,
            changing_replicas: AsyncMutex::default(),
            followed_version: AtomicU64::new(0),
            controller: Mutex::default(),
            serving: Mutex::default(),
            latest_commands: Mutex::default(),
            map_has_changed: Signal::default(),
            tree_sizes: Mutex::default(),
        });
        if let Some(metadata) = &node.router.metadata {
            let shards: Weak<Node> = Arc::downgrade(&node);
            metadata.set_shards(shards);
        }
        node
    }

    /// Says whether every member of the cluster runs a later release than 0.1.0. Until then the node says and
    /// stores only what that release understands.
    pub fn set_members_upgraded(&self, are_upgraded: bool) {
        self.router.set_members_upgraded(are_upgraded);
    }

    /// Begins a transaction on the shards alone. Errors: 57P03, 57014.
    pub async fn coordinate(&self, cx: &Cx) -> Result<Arc<Coordinator>> {
        let start = self.router.closed_time(cx).await?.time;
        Ok(Coordinator::begin(&self.transactions, self.router.unique_number(), start))
    }

    pub fn tick(self: &Arc<Self>, now: Micros) {
        self.router.tick();
        self.send_working();
        lock(&self.controller).iter().for_each(|controller| controller.tick());
        // The status is read first: a node that has seen the current metadata without shards cannot have lost any.
        let is_current = |status: ClusterStatus| {
            status.is_full_member() && status.leader.is_some() && status.applied_index >= status.commit_index
        };
        let has_current_metadata = !self.has_caught_up()
            && self.router.metadata_member().is_some_and(|member| is_current(member.status()));
        if self.router.metadata.as_ref().is_some_and(|metadata| !metadata.is_sharded()) {
            self.has_caught_up.fetch_or(has_current_metadata, Ordering::Relaxed);
            return;
        }
        if !self.has_started.swap(true, Ordering::Relaxed) {
            self.start_tasks();
        }
        let sends_heartbeats = self.router.ticks().is_multiple_of(QUIET_TICKS);
        let mut quiet = BTreeMap::<NodeNumber, BTreeMap<u64, LogEnd>>::new();
        for replica in self.replicas() {
            let Some(status) = replica.tick(now).filter(|_| sends_heartbeats) else { continue };
            for follower in status.members.iter().filter(|member| member.number != status.number) {
                let end = LogEnd { term: status.term, index: status.last_index };
                quiet.entry(follower.number).or_default().insert(replica.shard, end);
            }
        }
        quiet.into_iter().for_each(|(to, shards)| self.router.send(to, Body::Quiet { shards }));
    }

    fn start_tasks(self: &Arc<Self>) {
        self.router.journal.start();
        let node = self.clone();
        self.router.spawn(METADATA, |cx| async move {
            node.router.record_job(&cx, "shard reports", node.keep_reporting(&cx).await)
        });
        let node = self.clone();
        self.router.spawn(METADATA, |cx| async move {
            node.router.record_job(&cx, "deadlock detection", node.break_deadlocks(&cx).await)
        });
        let node = self.clone();
        self.router.spawn(METADATA, |cx| async move {
            node.router.record_job(&cx, "lease renewal", node.transactions.leases.keep_renewing(&cx).await)
        });
    }

    /// Begins to hand over the shards that the node leads, before it stops.
    pub fn resign(&self) {
        for replica in self.replicas() {
            replica.wake();
            replica.member().inspect(Member::announce_stop);
            if let Some(leader) = replica.leader() {
                self.router.spawn(replica.volume, |cx| async move { leader.resign(&cx).await });
            }
        }
    }

    /// The replicas that are open, for dividing memory. A replica does not close while its store is held.
    pub fn stores(&self) -> Vec<(Volume, Arc<Store>)> {
        let open_store =
            |replica: &Arc<LocalReplica>| Some((replica.volume, replica.member()?.store().clone()));
        self.replicas().iter().filter_map(open_store).collect()
    }

    /// Until the result is dropped, followers send their new writers to this node, the metadata leader.
    pub fn pause_leases(&self) -> Option<Arc<()>> {
        lock(&self.controller).as_ref().map(|controller| controller.pause_leases())
    }

    /// Whether transactions on followers would fail if this node ceased to lead the metadata group.
    pub fn has_leases(&self) -> bool {
        lock(&self.controller).as_ref().is_some_and(|controller| !controller.lease_owners().is_empty())
    }

    pub fn leads_a_shard(&self) -> bool {
        self.replicas().iter().filter_map(|replica| replica.member()).any(|member| member.is_leading())
    }

    /// Reports that messages to a node were lost.
    pub fn report_unreachable(&self, node: NodeNumber) {
        self.replicas()
            .iter()
            .filter_map(|replica| replica.member())
            .for_each(|member| member.report_unreachable(node));
    }

    /// Fails all calls and closes the replicas. The node's tasks then end, for which they may need ticks.
    pub fn close(&self) {
        self.router.close();
        self.transactions.leases.close();
        self.replicas().iter().for_each(|replica| replica.stop());
        lock(&self.controller).iter().for_each(|controller| controller.tick());
    }

    /// Panics unless the invariants of the map, the journal, the replicas and their leaders hold.
    pub fn verify(&self) {
        self.router.map().verify();
        self.router.journal.verify();
        let replicas = self.replicas();
        for replica in &replicas {
            let sharer_count = replicas.iter().filter(|other| other.volume == replica.volume).count();
            assert_eq!(sharer_count, 1, "a volume has one replica");
            replica.member().inspect(Member::verify);
            replica.leader().inspect(|leader| leader.verify());
        }
    }

    fn replicas(&self) -> Vec<Arc<LocalReplica>> {
        lock(&self.replicas).values().cloned().collect()
    }

    fn replica(&self, shard: u64) -> Option<Arc<LocalReplica>> {
        lock(&self.replicas).get(&shard).cloned()
    }

    /// Returns `None` unless this node leads the metadata group.
    fn controller(&self) -> Option<Arc<Controller>> {
        let mut controller = lock(&self.controller);
        if controller.as_ref().map(|controller| controller.term)
            != self.router.metadata_member()?.leading_term()
        {
            // The tasks of the old controller wake, and find that they are over.
            controller.take().inspect(|old| old.tick());
            *controller = Controller::new(&self.router).inspect(Controller::start);
        }
        controller.clone()
    }
}

impl Shards for Node {
    fn begin(&self, txn: &Txn) -> Arc<dyn ShardedTxn> {
        let TxnId(number) = txn.id();
        Arc::new(SqlTxn::new(Coordinator::begin(&self.transactions, number, txn.snapshot_timestamp())))
    }

    fn resume(&self, txn: &Txn, state: &[u8]) -> Result<ResumedTxn> {
        let TxnId(number) = txn.id();
        let moved = MovedState::decode(state)?;
        let lease = self.controller().and_then(|controller| controller.take_lease(moved.lease, moved.epoch));
        Ok(ResumedTxn {
            lease: lease.ok_or_else(leases_lost)?,
            mark: moved.mark(),
            part: Arc::new(SqlTxn::new(Coordinator::resume(&self.transactions, number, moved))),
        })
    }

    fn members_are_upgraded(&self) -> bool {
        self.router.members_are_upgraded()
    }

    fn next_values<'a>(&'a self, cx: &'a Cx, wanted: Bytes) -> BoxFuture<'a, Result<Bytes>> {
        Box::pin(self.router.ask_metadata(cx, NextValues { wanted }))
    }

    fn export(&self, after: Option<Timestamp>, through: Timestamp) -> Box<dyn ShardExport> {
        let request =
            (after < Some(through)).then(|| Export { span: Span::all(), after, through, resume: None });
        Box::new(Exporter { router: self.router.clone(), unread: Vec::from_iter(request) })
    }

    fn change_keys<'a>(&'a self, cx: &'a Cx, change: &'a KeyChange) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.change_all_keys(cx, change))
    }

    fn is_rotating(&self) -> bool {
        self.stores().iter().any(|(_, store)| store.keyring().is_some_and(|keyring| keyring.has_older_keys()))
    }

    fn tree_size(&self, tree: &ShardedTree) -> (u64, u64) {
        let size = lock(&self.tree_sizes).get(&tree.number).copied().unwrap_or_default();
        (size.row_count, size.bytes)
    }

    fn change<'a>(&'a self, cx: &'a Cx, action: ShardAction) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.router.check_members_know(&action)?;
            self.router.ask_metadata(cx, Change { action }).await
        })
    }

    fn status<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<(Vec<ShardStatus>, Vec<ShardDecision>)>> {
        Box::pin(async move {
            let Status { shards, decisions } = self.router.ask_metadata(cx, GetStatus).await?;
            Ok((shards, decisions))
        })
    }

    fn row_waits<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<RowWait>>> {
        Box::pin(self.waits_between_sessions(cx))
    }

    fn remote_locks<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<RemoteLock>>> {
        Box::pin(self.gather_locks(cx))
    }

    fn ask_other_nodes<'a>(&'a self, cx: &'a Cx, request: Bytes) -> BoxFuture<'a, Result<Vec<(u16, Bytes)>>> {
        Box::pin(self.ask_other_engines(cx, request))
    }

    fn check_replicas<'a>(&'a self, cx: &'a Cx) -> BoxFuture<'a, Result<Vec<CheckFinding>>> {
        Box::pin(self.check_all_replicas(cx))
    }

    fn decode_map(&self, map: &[u8]) -> Result<MapLayout> {
        let map: ShardMap = decoded(map)?;
        let mapped = |Shard { span, is_pinned, preferred, .. }| MappedShard { span, is_pinned, preferred };
        Ok(MapLayout { shards: map.shards.into_iter().map(mapped).collect() })
    }

    fn decode_replica_count(&self, extension: &[u8]) -> Result<Option<usize>> {
        decoded::<MapExtension>(extension).map(|extension| extension.replica_count)
    }

    fn replicas(&self) -> Vec<(u64, Vec<u16>)> {
        self.router.map().shards.iter().map(|shard| (shard.id, shard.nodes())).collect()
    }

    fn replicas_without_vote(&self) -> Vec<(u64, u16)> {
        let controller = lock(&self.controller).clone();
        controller.map(|controller| controller.replicas_without_vote()).unwrap_or_default()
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
