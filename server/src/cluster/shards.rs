//! Drives the shards of one database: gives its [`Node`] tasks, files and the links to other nodes.

use super::ClusterNode;
use crate::database::Database;
use crate::platform::{Platform, Storage};
use crate::runner::Runner;
use crate::server::Server;
use orrery_base::Result;
use orrery_base::sharding::{ShardAction, ShardStatus};
use orrery_base::task::{Task, lock};
use orrery_drivers::Driver;
use orrery_shard::{DiskSpace, Host, JOURNAL, METADATA, Message, Node, NodeConfig, Volume};
use orrery_store::sharded::Shards;
use orrery_store::{Member, NodeNumber, StoreOptions};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use tokio::runtime::Handle;

struct ShardHost {
    cluster: Weak<ClusterNode>,
    platform: Arc<dyn Platform>,
    storage: Arc<dyn Storage>,
    /// See [`super::Group::id`].
    group: u64,
    metadata: Member,
    store: StoreOptions,
    disks: Mutex<BTreeMap<Volume, Arc<dyn Driver>>>,
    /// The threads of a parallel query call it too, and are outside the runtime.
    runtime: Option<Handle>,
    /// Each task holds a copy.
    running: Arc<()>,
}

/// See the module.
pub(crate) struct DatabaseShards {
    pub(crate) node: Arc<Node>,
    host: Arc<ShardHost>,
}

impl ShardHost {
    /// Names the folder. It stays when the database is renamed, or its own files are put aside.
    fn database_id(&self) -> u64 {
        self.metadata.status().cluster
    }
}

impl Host for ShardHost {
    fn open(&self, volume: Volume) -> Result<StoreOptions> {
        self.platform.blocking(|| {
            let encryption = self.metadata.store().keyring().map(Into::into);
            if !lock(&self.disks).contains_key(&volume) {
                let disk = self.storage.open_shard(self.database_id(), volume)?;
                lock(&self.disks).insert(volume, disk);
            }
            Ok(StoreOptions { encryption, ..self.store.clone() })
        })
    }

    fn spawn(&self, volume: Volume, task: Task<()>) {
        let Some(disk) = lock(&self.disks).get(&volume).cloned() else { return };
        let (mut runner, running) = (Runner::new(self.platform.clone(), disk), self.running.clone());
        let _runtime = self.runtime.as_ref().map(Handle::enter);
        self.platform.spawn(Box::pin(async move {
            if volume == JOURNAL {
                runner.run_offloaded(task).await;
            } else {
                runner.run(task).await;
                drop(runner);
            }
            drop(running);
        }));
    }

    fn send(&self, to: NodeNumber, message: Message) {
        let _runtime = self.runtime.as_ref().map(Handle::enter);
        match self.cluster.upgrade() {
            Some(cluster) if to == cluster.number => cluster.deliver_to_shards(self.group, message),
            Some(cluster) => cluster.send_to_shards(to, self.group, message),
            None => {}
        }
    }

    fn volumes(&self) -> Vec<Volume> {
        self.platform.blocking(|| self.storage.shard_volumes(self.database_id()))
    }

    fn remove(&self, volume: Volume) {
        lock(&self.disks).remove(&volume);
        if let Err(error) =
            self.platform.blocking(|| self.storage.remove_shards(self.database_id(), Some(volume)))
        {
            self.warn(error.message());
        }
    }

    fn disk_space(&self) -> Option<DiskSpace> {
        self.storage.disk_space()
    }

    fn warn(&self, line: &str) {
        self.cluster.upgrade().inspect(|it| it.complain(line));
    }
}

impl DatabaseShards {
    /// After [`Node::close`], waits until its tasks have ended and its files are closed.
    pub(crate) async fn closed(&self) {
        self.host.platform.until(|| Arc::strong_count(&self.host.running) == 1).await;
        lock(&self.host.disks).clear();
    }
}

impl ClusterNode {
    pub(super) fn attach_shards(self: &Arc<Self>, server: &Server, group: u64, database: &Database) {
        let (storage, store) = server.databases.for_shards();
        let config = NodeConfig {
            number: self.number,
            zone: server.config.zone.clone(),
            metadata_nodes: self.peers.keys().copied().collect(),
            seed: u64::from_le_bytes(self.platform.random()),
            election_ticks: self.options.election_ticks,
            txn_bytes_max: database.engine.store().memory_bytes() / 8,
            takes_replicas: !server.config.non_voting,
            policy: self.shard_policy.clone(),
        };
        let host = Arc::new(ShardHost {
            cluster: Arc::downgrade(self),
            platform: self.platform.clone(),
            storage,
            group,
            metadata: database.member(),
            store,
            disks: Mutex::new(database.files().upgrade().map(|it| (METADATA, it)).into_iter().collect()),
            runtime: Handle::try_current().ok(),
            running: Arc::default(),
        });
        if host.volumes().contains(&JOURNAL) {
            self.formats.record_upgraded_shards();
        }
        let node = Node::new(
            config,
            Some(database.engine.store().clone()),
            host.clone(),
            database.engine.hooks().clone(),
        );
        database.shards.get_or_init(|| DatabaseShards { node, host });
    }

    pub(super) fn deliver_to_shards(&self, group: u64, message: Message) {
        if let Some(node) = self.group(group).and_then(|it| it.database().ok()?.shard_node()) {
            node.deliver(message);
        }
    }

    /// Those of the databases that have shards.
    pub(super) fn shard_nodes(&self) -> Vec<(Arc<Database>, Arc<Node>)> {
        let databases = self
            .groups()
            .into_iter()
            .filter_map(|it| it.database().ok())
            .filter(|it| it.engine.store().is_sharded());
        databases.filter_map(|it| it.shard_node().map(|node| (it, node))).collect()
    }

    /// Errors: 55000 if too few nodes would be left, 22023, 57P03.
    pub(super) async fn drain(&self, number: NodeNumber, is_on: bool) -> Result<()> {
        for (database, node) in self.shard_nodes() {
            let change =
                |cx| async move { node.change(&cx, ShardAction::Drain { node: number, is_on }).await };
            database.runner().run(Task::new(database.engine.hooks().clone(), change)).await?;
        }
        Ok(())
    }

    /// How many replicas of shards a node has, in all databases. Errors: 57P03.
    pub(super) async fn replica_count(&self, number: NodeNumber) -> Result<usize> {
        let mut shards = Vec::<ShardStatus>::new();
        for (database, node) in self.shard_nodes() {
            let status =
                Task::new(database.engine.hooks().clone(), |cx| async move { node.status(&cx).await });
            shards.extend(database.runner().run(status).await?.0);
        }
        Ok(shards.iter().filter(|it| it.replicas.contains(&number)).count())
    }
}
