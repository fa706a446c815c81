//! The databases of the server: opened and closed, one change at a time. Each has its own file and log.

mod commands;
mod files;
mod idle;
mod memory;
pub(crate) mod registry;
mod replicated;

use crate::best_effort::best_effort;
use crate::clients::Clients;
use crate::cluster::ClusterNode;
use crate::config::Config;
use crate::database::{Database, no_database, shutting_down};
use crate::platform::{Platform, Storage};
use crate::roles::Roles;
use crate::tenants::usage::{Ledger, Meter, TenantId};
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_engine::UserLimits;
use orrery_engine::{HourOfUsage, Mailbox, ServerHooks};
use orrery_store::{Cluster, StoreOptions};
use orrery_types::catalog::access::server::RoleList;
use orrery_types::catalog::locale::Locale;
use orrery_types::names::quoted;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

pub(crate) const MAINTENANCE: &str = RoleList::MAINTENANCE;
/// What CREATE DATABASE copies by default.
const TEMPLATE: &str = "template1";

/// See the module.
pub(crate) struct Databases {
    /// As the last reload has left them.
    pub(crate) user_limits: Arc<std::sync::Mutex<UserLimits>>,
    max_connections: usize,
    platform: Arc<dyn Platform>,
    storage: Arc<dyn Storage>,
    options: orrerydb::Options,
    /// That of new databases, if the options name one.
    locale: Option<Locale>,
    gpu: Option<Arc<dyn orrery_engine::Accelerator>>,
    files: &'static orrery_files::Files,
    open: Mutex<BTreeMap<String, Arc<Database>>>,
    /// The locked files of those that were closed for being idle.
    idle: Mutex<BTreeMap<String, Arc<dyn orrery_drivers::Driver>>>,
    pub(crate) ledger: Arc<Ledger>,
    /// Held by whoever changes them; whether all were closed for good.
    changing: tokio::sync::Mutex<bool>,
    roles: Arc<Roles>,
    /// Set on a cluster's node.
    replicated: Option<replicated::Replicated>,
    /// `pg_reload_conf()` was called in one of them.
    pub(crate) reload_requests: Arc<Notify>,
}

/// What each engine may ask of the server.
struct Hooks {
    user_limits: Arc<std::sync::Mutex<UserLimits>>,
    ledger: Arc<Ledger>,
    roles: std::sync::Weak<Roles>,
    node: std::sync::Weak<ClusterNode>,
    max_connections: usize,
    platform: Arc<dyn Platform>,
    storage: Arc<dyn Storage>,
    reload_requests: Arc<Notify>,
}

impl ServerHooks for Hooks {
    fn user_limits(&self) -> UserLimits {
        lock(&self.user_limits).clone()
    }

    fn memory_backstop(
        &self,
        limit_bytes: usize,
        store: &Arc<orrery_store::Store>,
    ) -> Arc<dyn orrery_base::task::Watchdog> {
        crate::memory_backstop::MemoryBackstop::new(limit_bytes, store)
    }

    fn database_bytes(&self, name: &str) -> Option<u64> {
        self.storage.size(name)
    }

    fn max_connections(&self) -> usize {
        self.max_connections
    }

    fn client_address(&self, node: u16) -> Option<String> {
        self.node.upgrade()?.client_address_of(node)
    }

    fn cancel_elsewhere(&self, session: u64) {
        if let Some(node) = self.node.upgrade()
            && let Some(key) = node.server().ok().and_then(|it| it.clients.key_of(session))
        {
            node.cancel_elsewhere(&key);
        }
    }

    fn new_api_key(&self, database: &str, name: &str) -> (String, String) {
        crate::auth::api_keys::generate(&*self.platform, database, name)
    }

    fn usage(&self, place: u64, only: Option<&str>) -> Result<Option<HourOfUsage>> {
        let roles = self.roles.upgrade().ok_or_else(shutting_down)?;
        self.platform.blocking(|| self.ledger.hour(place, only.map(|it| tenant_id(&roles, it))))
    }

    fn reload(&self) {
        self.reload_requests.notify_one();
    }

    fn block(&self, work: &mut dyn FnMut()) {
        self.platform.block(work);
    }
}

impl Databases {
    /// Errors: F0000; those of reading the list of roles.
    pub(crate) fn new(
        platform: Arc<dyn Platform>,
        storage: Arc<dyn Storage>,
        config: &crate::Config,
        node: Option<Arc<ClusterNode>>,
    ) -> Result<Self> {
        let options = config.database_options()?;
        let locale = config.locale()?;
        let gpu = config.gpu()?;
        let files = files::of(config)?;
        let records = node.map(|node| registry::Records::new(node, platform.clone()));
        let roles = Roles::load(platform.clone(), storage.clone(), records.clone())?;
        let replicated = records.map(replicated::Replicated::new);
        let (open, changing, reload_requests) = Default::default();
        Ok(Databases {
            user_limits: Arc::default(),
            idle: Mutex::default(),
            ledger: Arc::new(platform.blocking(|| Ledger::open(storage.clone(), platform.now()))),
            platform,
            storage,
            options,
            locale,
            gpu,
            files,
            max_connections: config.max_connections,
            open,
            changing,
            roles,
            replicated,
            reload_requests,
        })
    }

    /// A secret that stays the same over restarts, and on all nodes of a cluster.
    pub(crate) fn secret(&self) -> [u8; 32] {
        self.replicated.as_ref().map_or(self.roles.secret, |it| it.records.node.secret())
    }

    /// Opens a node's database, for clients too.
    pub(crate) async fn open_node(&self, name: &str, cluster: Cluster) -> Result<Arc<Database>> {
        if matches!(&cluster, Cluster::Node(node) if node.is_first) {
            // What older versions left wrong is put right only in a plain file.
            self.close_file(self.open_file(name, Cluster::None).await?).await?;
        }
        self.open_file(name, cluster).await.inspect(|database| self.publish(name, Some(database.clone())))
    }

    /// Ends its clients, and closes it. `server_goes_on` is false at a stop.
    pub(crate) async fn close_node(
        &self,
        database: &Database,
        clients: &Clients,
        server_goes_on: bool,
    ) -> Result<()> {
        self.publish(&database.name, None);
        database.is_closing.store(server_goes_on, Ordering::SeqCst);
        clients.signal(|it| it.database == database.name, Mailbox::terminate);
        self.platform.until(|| clients.count(|it| it.database == database.name) == 0).await;
        self.roles.disconnect(&database.name);
        database.close().await
    }

    /// Closes a database that nobody else has, and waits until it can be opened again.
    async fn close_file(&self, database: Arc<Database>) -> Result<()> {
        let (closed, files) = (database.close().await, database.files());
        drop(database);
        self.platform.until(|| files.strong_count() == 0).await;
        closed
    }

    /// Where the stores of shards are, and their options.
    pub(crate) fn for_shards(&self) -> (Arc<dyn Storage>, StoreOptions) {
        (self.storage.clone(), self.options.for_store(|| 0))
    }

    /// See [`Storage::set_aside`].
    pub(crate) fn set_aside(&self, name: &str) -> Result<()> {
        let folder = self.platform.blocking(|| self.storage.set_aside(name))?;
        tracing::warn!(database = name, folder, "this node's files of a database are put aside");
        Ok(())
    }

    /// Opens and recovers all, and makes those that clients expect. One that does not open keeps no other from being served: its
    /// clients hear why.
    pub(crate) async fn start(&self, owner: &str, config: &Config) -> Result<()> {
        let (roles, names, mut opened) = (&self.roles, self.names()?, Vec::new());
        for name in &names {
            match self.open_file(name, Cluster::None).await {
                Ok(database)
                    if opened.len() >= self.open_count_at_start(config) && self.release(&database).await =>
                {
                    if let Err(error) = self.close_and_lock(database).await {
                        tracing::warn!(database = name, %error, "could not close an idle database");
                    }
                }
                Ok(database) => opened.push(database),
                Err(error) => tracing::error!(database = name, %error, "could not open a database"),
            }
        }
        for file in opened.iter().filter(|it| it.engine.store().refuse_if_read_only().is_err()) {
            tracing::warn!(
                database = file.name,
                "a cluster node's file is served without --node: it is read-only, and falls out of date"
            );
        }
        // All at once, so that their copies of a role are compared with each other.
        roles.take_in(&opened, &names).await?;
        opened.into_iter().for_each(|database| self.publish(&database.name.clone(), Some(database)));
        roles.ensure_superuser(owner).await?;
        for name in [MAINTENANCE, owner, TEMPLATE] {
            match self.create_initial(name).await {
                Err(error) if name == TEMPLATE => {
                    tracing::warn!(database = name, %error, "could not make a database")
                }
                made => made?,
            }
        }
        Ok(())
    }

    pub(crate) fn meter(&self, database: &Database) -> Arc<Meter> {
        database.meter.get_or_init(|| self.ledger.meter(tenant_id(&self.roles, &database.name))).clone()
    }

    /// Those that are open.
    pub(crate) fn all(&self) -> Vec<Arc<Database>> {
        lock(&self.open).values().cloned().collect()
    }

    /// The database of this name, if it is open.
    pub(crate) fn if_open(&self, name: &str) -> Option<Arc<Database>> {
        lock(&self.open).get(name).cloned()
    }

    /// The database of this name, also one whose file has just been put there. Errors: 3D000, 57P03, those of opening.
    pub(crate) async fn find(&self, name: &str) -> Result<Arc<Database>> {
        if self.replicated.is_some() {
            return Box::pin(self.find_replicated(name)).await;
        }
        if let Some(database) = lock(&self.open).get(name) {
            return Ok(database.clone());
        }
        let _changing = self.begin_change().await?;
        self.find_while_changing(name).await
    }

    /// See [`Storage::identity`].
    pub(crate) fn identity(&self, name: &str) -> Option<String> {
        self.platform.blocking(|| self.storage.identity(name))
    }

    /// See [`Storage::size`].
    pub(crate) fn size(&self, name: &str) -> Option<u64> {
        self.platform.blocking(|| self.storage.size(name))
    }

    /// See [`Storage::scratch_copy`].
    pub(crate) fn scratch_copy(&self, name: &str) -> Result<crate::assist::ScratchCopy> {
        self.platform.blocking(|| self.storage.scratch_copy(name))
    }

    /// Makes the role of the server's system user where there is none.
    pub(crate) async fn ensure_superuser(&self, database: &Database, role: &str) -> Result<()> {
        let Some(replicated) = &self.replicated else { return self.roles.ensure_superuser(role).await };
        let mut runner = database.runner();
        self.read_records().await?;
        if runner.run(database.engine.credentials(role)).await?.is_some() {
            return Ok(());
        }
        let _changing = self.begin_change().await?;
        if replicated.registry().is_some() {
            self.lead_all().await?;
            return self.roles.ensure_superuser(role).await;
        }
        if runner.run(database.engine.credentials(role)).await?.is_some() {
            return Ok(());
        }
        // This role is the first definition in a new cluster's first database.
        if let Some(locale) = &self.locale {
            runner.run(database.engine.set_initial_locale(locale)).await?;
        }
        let session = database.engine.session();
        let create =
            session.prepare(&format!("CREATE ROLE {} SUPERUSER CREATEDB CREATEROLE LOGIN", quoted(role)))?;
        runner.run(session.execute(&create, Vec::new())).await.map(drop).map_err(|error| error.moved_to(None))
    }

    /// Checkpoints and closes all. Errors: the first; recovery sees to that database.
    pub(crate) async fn close(&self) -> Result<()> {
        *self.changing.lock().await = true;
        if let Some(replicated) = &self.replicated {
            return replicated.records.node.stop().await;
        }
        let (roles, all) = (&self.roles, self.all());
        roles.try_to_copy().await;
        let mut outcome = roles.save_now().await;
        lock(&self.open).clear();
        for database in all {
            roles.disconnect(&database.name);
            outcome = outcome.and(database.checkpoint_and_close().await);
        }
        self.update_idle_copies().await;
        lock(&self.idle).clear();
        outcome
    }

    async fn begin_change(&self) -> Result<tokio::sync::MutexGuard<'_, bool>> {
        let is_closed = self.changing.lock().await;
        if *is_closed { Err(shutting_down()) } else { Ok(is_closed) }
    }

    async fn find_while_changing(&self, name: &str) -> Result<Arc<Database>> {
        if self.replicated.is_some() {
            return Box::pin(self.find_replicated(name)).await;
        }
        if let Some(database) = lock(&self.open).get(name) {
            return Ok(database.clone());
        }
        // This unlocks its file.
        lock(&self.idle).remove(name);
        let names = self.names()?;
        if !names.iter().any(|it| it == name) {
            return Err(no_database(name));
        }
        let database = self.open_file(name, Cluster::None).await?;
        if let Err(error) = self.roles.take_in(std::slice::from_ref(&database), &names).await {
            best_effort("close a database", database.close().await);
            return Err(error);
        }
        self.publish(name, Some(database.clone()));
        Ok(database)
    }

    async fn open_file(&self, name: &str, cluster: Cluster) -> Result<Arc<Database>> {
        let disk = self.platform.blocking(|| self.storage.open(name))?;
        let store = self.options.for_store(|| u64::from_le_bytes(self.platform.random()));
        let encryption = self.platform.blocking(|| self.storage.encryption())?;
        let object_store = self.storage.object_store(name);
        let store =
            StoreOptions { is_archived: self.storage.is_archived(), encryption, object_store, ..store };
        let database =
            Database::open(self.platform.clone(), name, disk, StoreOptions { cluster, ..store }).await?;
        let platform = self.platform.clone();
        database.engine.set_clock(Arc::new(move || platform.now()));
        database.engine.set_external_files(self.files);
        if let Some(gpu) = &self.gpu {
            database.engine.set_accelerator(gpu.clone());
        }
        database.engine.set_served(Box::new(Hooks {
            user_limits: self.user_limits.clone(),
            ledger: self.ledger.clone(),
            roles: Arc::downgrade(&self.roles),
            node: self.replicated.as_ref().map(|it| Arc::downgrade(&it.records.node)).unwrap_or_default(),
            max_connections: self.max_connections,
            platform: self.platform.clone(),
            storage: self.storage.clone(),
            reload_requests: self.reload_requests.clone(),
        }));
        Ok(database)
    }

    /// Adds a database to the open ones or takes it away, and tells each of the others.
    fn publish(&self, name: &str, database: Option<Arc<Database>>) {
        let mut open = lock(&self.open);
        match database {
            Some(database) => open.insert(name.to_owned(), database),
            None => open.remove(name),
        };
        for (own, database) in &*open {
            database
                .engine
                .set_other_databases(open.values().filter(|it| it.name != *own).map(|it| &it.engine));
        }
    }

    pub(crate) fn names(&self) -> Result<Vec<String>> {
        self.replicated.as_ref().map_or_else(|| self.file_names(), |it| Ok(it.names()))
    }

    fn file_names(&self) -> Result<Vec<String>> {
        self.platform.blocking(|| self.storage.names())
    }

    pub(crate) fn remove(&self, name: &str) -> Result<()> {
        self.platform.blocking(|| self.storage.remove(name))
    }
}

fn tenant_id(roles: &Roles, name: &str) -> TenantId {
    (name.to_owned(), roles.list().database_named(name).map_or(0, |it| it.1.token))
}
