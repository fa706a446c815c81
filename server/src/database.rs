//! One open database of the server.

use crate::platform::Platform;
use crate::runner::Runner;
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::Driver;
use orrery_engine::DatabaseOptions;
use orrery_store::StoreOptions;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

/// See the module.
pub(crate) struct Database {
    pub(crate) name: String,
    pub(crate) engine: orrery_engine::Database,
    /// On a node: all that the cluster had committed by this time of our clock is applied here.
    pub(crate) current_at: std::sync::atomic::AtomicU64,
    /// On a node: what a planned change of the leader waits for.
    pub(crate) transactions: Arc<crate::cluster::OpenTransactions>,
    /// On a node.
    pub(crate) shards: std::sync::OnceLock<crate::cluster::DatabaseShards>,
    /// When its last client left.
    pub(crate) used_at: std::sync::atomic::AtomicU64,
    /// See [`crate::databases::Databases::meter`].
    pub(crate) meter: std::sync::OnceLock<Arc<crate::tenants::usage::Meter>>,
    platform: Arc<dyn Platform>,
    disk: Arc<dyn Driver>,
    /// Nobody comes in. Set before its clients are counted, and read by a client after it is one of them.
    pub(crate) is_closing: AtomicBool,
    pub(crate) archive: crate::archive::Attachment,
    /// Held while its housekeeping runs.
    housekeeping: Arc<tokio::sync::Mutex<()>>,
}

impl Database {
    /// Opens or recovers it, and starts its background task.
    pub(crate) async fn open(
        platform: Arc<dyn Platform>,
        name: &str,
        disk: Arc<dyn Driver>,
        store: StoreOptions,
    ) -> Result<Arc<Database>> {
        let options = DatabaseOptions { store, name: Some(name.to_owned()) };
        let mut runner = Runner::new(platform.clone(), disk.clone());
        let engine = runner.run(orrery_engine::Database::open(disk.hooks(), options)).await?;
        // A database whose catalog or mark cannot be read does not count as open.
        runner.run(engine.committed_catalog()).await?;
        runner.run(engine.server_mark()).await?;
        let file = disk.data_file();
        let resources =
            Box::new(move || file.as_deref().map(orrery_drivers::resources::read).unwrap_or_default());
        engine.set_monitor_host(orrery_engine::MonitorHost { resources, has_timer: true });
        let housekeeping = Arc::<tokio::sync::Mutex<()>>::default();
        let (running, task, database) =
            (housekeeping.clone().lock_owned().await, engine.housekeeping(), name.to_owned());
        platform.spawn(Box::pin(async move {
            if let Err(error) = runner.run(task).await {
                tracing::error!(database, %error, "a database takes no more writes until the server is restarted");
            }
            drop((runner, running));
        }));
        let name = name.to_owned();
        Ok(Arc::new(Database {
            name,
            engine,
            current_at: 0.into(),
            used_at: platform.now().into(),
            shards: Default::default(),
            meter: Default::default(),
            transactions: Arc::default(),
            platform,
            disk,
            is_closing: false.into(),
            archive: Default::default(),
            housekeeping,
        }))
    }

    /// Panics unless the server is a node.
    pub(crate) fn member(&self) -> orrery_store::Member {
        self.engine.store().member().expect("a node opens its databases as members")
    }

    pub(crate) fn shard_node(&self) -> Option<Arc<orrery_shard::Node>> {
        self.shards.get().map(|it| it.node.clone())
    }

    /// The id of its Raft group, on a node.
    pub(crate) fn group(&self) -> Option<u64> {
        self.engine.store().member().map(|it| it.status().cluster)
    }

    /// Whether transactions can write in this process.
    pub(crate) fn is_writable(&self) -> bool {
        let store = self.engine.store();
        !store.is_poisoned() && !store.is_following() && store.refuse_if_read_only().is_ok()
    }

    /// Whether it is in order, but another node takes its writes.
    pub(crate) fn is_following(&self) -> bool {
        let store = self.engine.store();
        store.is_following() && !store.is_poisoned()
    }

    /// Restarts the time after which it counts as idle.
    pub(crate) fn touch(&self) {
        self.used_at.store(self.platform.now(), Ordering::Relaxed);
    }

    pub(crate) fn runner(&self) -> Runner {
        Runner::new(self.platform.clone(), self.disk.clone())
    }

    /// It is dead once nothing has the files open any more.
    pub(crate) fn files(&self) -> Weak<dyn Driver> {
        Arc::downgrade(&self.disk)
    }

    pub(crate) async fn close(&self) -> Result<()> {
        self.archive.detach().await;
        if self.is_closing.load(Ordering::SeqCst) {
            // It is dropped or renamed, so no archive will continue its log.
            self.engine.store().release_log();
        }
        self.shard_node().inspect(|it| it.close());
        let closed = self.runner().run(self.engine.close()).await;
        if let Some(shards) = self.shards.get() {
            shards.closed().await;
        }
        drop(self.housekeeping.lock().await);
        closed
    }

    /// Closing writes nothing to a database that was only read, and would forget its statement log.
    pub(crate) async fn checkpoint_and_close(&self) -> Result<()> {
        // What fails here, closing says.
        drop(self.runner().run(self.engine.checkpoint()).await);
        self.close().await
    }
}

/// 3D000
pub(crate) fn no_database(name: &str) -> Error {
    Error::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"))
}

/// 57P03
pub(crate) fn shutting_down() -> Error {
    Error::new(SqlState::CANNOT_CONNECT_NOW, "the database system is shutting down")
}
