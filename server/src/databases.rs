//! The databases of the server: opened, made and dropped, one change at a time. Each is whole by itself, with its own log and roles.

use crate::clients::{Clients, Entry};
use crate::cluster::ClusterNode;
use crate::platform::{Platform, Storage};
use crate::runner::Runner;
use orrery_base::task::lock;
use orrery_base::{Duty, Error, Result, SqlState};
use orrery_drivers::Driver;
use orrery_engine::{Credentials, DatabaseOptions, Mailbox, Session};
use orrery_store::{Cluster, StoreOptions};
use orrery_types::names::quoted;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The database that tools connect to when they have none.
pub(crate) const MAINTENANCE: &str = "postgres";
/// Names that stand for an empty database.
const EMPTY_TEMPLATES: [&str; 2] = ["template0", "template1"];
/// How long DROP DATABASE waits for others to leave, as in PostgreSQL.
const LEAVING_TIME: Duration = Duration::from_secs(5);

/// An open database.
pub(crate) struct Database {
    pub(crate) name: String,
    pub(crate) engine: orrery_engine::Database,
    platform: Arc<dyn Platform>,
    disk: Arc<dyn Driver>,
    /// Nobody comes in. Set before its clients are counted, and read by a client after it is one of them.
    pub(crate) is_closing: AtomicBool,
    /// Held while its housekeeping runs.
    housekeeping: Arc<tokio::sync::Mutex<()>>,
}

impl Database {
    pub(crate) fn runner(&self) -> Runner {
        Runner::new(self.platform.clone(), self.disk.clone())
    }

    /// A role that does not exist may do nothing.
    async fn rights_of(&self, role: &str) -> Result<Credentials> {
        Ok(self.runner().run(self.engine.credentials(role)).await?.unwrap_or_default())
    }

    /// Runs definitions as one transaction.
    async fn define(&self, session: Session, script: &str) -> Result<()> {
        let mut runner = self.runner();
        for statement in session.parse(&format!("BEGIN; {script}; COMMIT"))? {
            runner
                .run(session.execute(&statement, Vec::new()))
                .await
                .map_err(|error| error.moved_to(None))?;
        }
        Ok(())
    }

    async fn close(&self) -> Result<()> {
        let closed = self.runner().run(self.engine.close()).await;
        drop(self.housekeeping.lock().await);
        closed
    }
}

/// Who runs CREATE or DROP DATABASE.
pub(crate) struct Caller {
    pub(crate) database: Arc<Database>,
    pub(crate) role: String,
    /// Who logged in, and the verifier that the role had then.
    pub(crate) user: String,
    pub(crate) verifier: Option<String>,
}

impl Caller {
    async fn is_superuser(&self) -> Result<bool> {
        Ok(self.database.rights_of(&self.role).await?.is_superuser)
    }
}

/// See the module.
pub(crate) struct Databases {
    platform: Arc<dyn Platform>,
    storage: Box<dyn Storage>,
    options: orrerydb::Options,
    open: Mutex<BTreeMap<String, Arc<Database>>>,
    /// Held by whoever changes them; whether all were closed for good.
    changing: tokio::sync::Mutex<bool>,
    /// On a cluster's node there is one, which the node opens and closes.
    only: Option<(String, Arc<ClusterNode>)>,
}

impl Databases {
    pub(crate) fn new(
        platform: Arc<dyn Platform>,
        storage: Box<dyn Storage>,
        options: orrerydb::Options,
        only: Option<(String, Arc<ClusterNode>)>,
    ) -> Self {
        Databases { platform, storage, options, open: Mutex::default(), changing: Default::default(), only }
    }

    /// Opens a node's database, for clients too.
    pub(crate) async fn open_node(&self, name: &str, cluster: Cluster) -> Result<Arc<Database>> {
        if matches!(&cluster, Cluster::Node(node) if node.is_first) {
            // What older versions left wrong is put right only in a plain file.
            self.open_one(name).await?.close().await?;
        }
        self.open_as(name, cluster).await.inspect(|database| self.publish(name, Some(database.clone())))
    }

    /// Ends its clients, and closes it.
    pub(crate) async fn close_node(&self, database: &Database, clients: &Clients) -> Result<()> {
        self.publish(&database.name, None);
        database.is_closing.store(true, Ordering::SeqCst);
        clients.signal(|_| true, Mailbox::terminate);
        self.platform.until(|| clients.count(|_| true) == 0).await;
        database.close().await
    }

    /// See [`Storage::set_aside`].
    pub(crate) fn set_aside(&self, name: &str) -> Result<()> {
        let folder = self.platform.blocking(|| self.storage.set_aside(name))?;
        tracing::warn!(
            database = name,
            folder,
            "the node's files are put aside, and it asks to join as a new one"
        );
        Ok(())
    }

    /// Opens and recovers all, and makes those that clients expect. One that does not open keeps no other from being served: its
    /// clients hear why.
    pub(crate) async fn start(&self, owner: &str) -> Result<()> {
        let names = self.names()?;
        for name in [MAINTENANCE, owner] {
            if !self.names()?.iter().any(|it| it == name) {
                let database = self.open_one(name).await?;
                self.publish(name, Some(database.clone()));
                self.ensure_superuser(&database, owner).await?;
            }
        }
        for name in names {
            if let Err(error) = self.find(&name).await {
                tracing::error!(database = name, %error, "could not open a database");
            }
        }
        Ok(())
    }

    /// Those that are open.
    pub(crate) fn all(&self) -> Vec<Arc<Database>> {
        lock(&self.open).values().cloned().collect()
    }

    /// The database of this name, also one whose file has just been put there. Errors: 3D000, 57P03, those of opening.
    pub(crate) async fn find(&self, name: &str) -> Result<Arc<Database>> {
        if let Some(database) = lock(&self.open).get(name) {
            return Ok(database.clone());
        }
        if let Some((only, node)) = &self.only {
            let other = || {
                no_database(name).with_hint(format!("A cluster has one database: this one's is \"{only}\"."))
            };
            return Err(if name == only { node.why_closed() } else { other() });
        }
        let _changing = self.begin_change().await?;
        self.find_while_changing(name).await
    }

    /// See [`Storage::identity`].
    pub(crate) fn identity(&self, name: &str) -> Option<String> {
        self.platform.blocking(|| self.storage.identity(name))
    }

    /// Makes the role of the server's system user where there is none.
    pub(crate) async fn ensure_superuser(&self, database: &Database, role: &str) -> Result<()> {
        let _changing = self.begin_change().await?;
        if database.runner().run(database.engine.credentials(role)).await?.is_some() {
            return Ok(());
        }
        let create = format!("CREATE ROLE {} SUPERUSER CREATEDB CREATEROLE LOGIN", quoted(role));
        database.define(database.engine.session(), &create).await
    }

    /// CREATE DATABASE: empty but for the caller's roles, or a copy of a template with the template's. Errors: 42501, 42P04, 3D000, the
    /// disk's; nothing is left of it then.
    pub(crate) async fn create(
        &self,
        caller: &Caller,
        name: &str,
        owner: Option<&str>,
        template: Option<&str>,
    ) -> Result<()> {
        let rights = caller.database.rights_of(&caller.role).await?;
        if !rights.is_superuser && !rights.can_create_database {
            return Err(Error::denied("permission denied to create database"));
        }
        let owner = owner.unwrap_or(&caller.role);
        // Whoever may give it to a role may be that role.
        let be_owner = format!("SET ROLE {}", quoted(owner));
        caller.database.define(caller.database.engine.session_as(&caller.role), &be_owner).await?;
        let _changing = self.begin_change().await?;
        if EMPTY_TEMPLATES.contains(&name) || self.names()?.iter().any(|it| it == name) {
            return Err(Error::new(
                SqlState::DUPLICATE_DATABASE,
                format!("database \"{name}\" already exists"),
            ));
        }
        // A DROP that a crash cut short may have left a log.
        self.remove(name)?;
        let roles = match template.filter(|it| !EMPTY_TEMPLATES.contains(it)) {
            Some(template) => {
                require_owner(caller, &*self.find_while_changing(template).await?).await?;
                self.platform.blocking(|| self.storage.copy(template, name)).map(|()| String::new())?
            }
            None => caller.database.runner().run(caller.database.engine.roles_script()).await?,
        };
        let script = format!("{roles}; ALTER DATABASE {} OWNER TO {}", quoted(name), quoted(owner));
        let made = self.open_with(name, &script).await;
        made.or_else(|error| self.remove(name).and(Err(error)))
    }

    /// DROP DATABASE. Errors: 3D000, 42501, 55006.
    pub(crate) async fn drop_one(
        &self,
        caller: &Caller,
        name: &str,
        force: bool,
        clients: &Clients,
    ) -> Result<()> {
        let in_use = |message: String| Err(Error::new(SqlState::OBJECT_IN_USE, message));
        let _changing = self.begin_change().await?;
        let database = match self.find_while_changing(name).await {
            Err(error) if error.duty() == Duty::Corrupt && caller.is_superuser().await? => {
                return self.remove(name);
            }
            found => found?,
        };
        require_owner(caller, &database).await?;
        if name == caller.database.name {
            return in_use("cannot drop the currently open database".to_owned());
        }
        database.is_closing.store(true, Ordering::SeqCst);
        let is_in_it = |entry: &Entry| entry.database == name;
        if force {
            clients.signal(is_in_it, Mailbox::terminate);
        }
        if self
            .platform
            .within(LEAVING_TIME, self.platform.until(|| clients.count(is_in_it) == 0))
            .await
            .is_none()
        {
            database.is_closing.store(false, Ordering::SeqCst);
            return in_use(format!("database \"{name}\" is being accessed by other users"));
        }
        self.publish(name, None);
        // What it cannot write, on a full disk, is about to be removed.
        drop(database.close().await);
        drop(database);
        self.remove(name)
    }

    /// Checkpoints and closes all. Errors: the first; recovery sees to that database.
    pub(crate) async fn close(&self) -> Result<()> {
        *self.changing.lock().await = true;
        let (all, mut outcome) = (self.all(), Ok(()));
        lock(&self.open).clear();
        for database in all {
            // Closing writes nothing to one that was only read, and would forget its statement log. What fails here, closing says.
            drop(database.runner().run(database.engine.checkpoint()).await);
            outcome = outcome.and(database.close().await);
        }
        outcome
    }

    async fn begin_change(&self) -> Result<tokio::sync::MutexGuard<'_, bool>> {
        let is_closed = self.changing.lock().await;
        if *is_closed { Err(shutting_down()) } else { Ok(is_closed) }
    }

    async fn find_while_changing(&self, name: &str) -> Result<Arc<Database>> {
        if let Some(database) = lock(&self.open).get(name) {
            return Ok(database.clone());
        }
        if !self.names()?.iter().any(|it| it == name) {
            return Err(no_database(name));
        }
        self.open_one(name).await.inspect(|database| self.publish(name, Some(database.clone())))
    }

    /// Opens a new database, which clients see once the script has run in it.
    async fn open_with(&self, name: &str, script: &str) -> Result<()> {
        let database = self.open_one(name).await?;
        let defined = database.define(database.engine.session(), script).await;
        match defined {
            Ok(()) => self.publish(name, Some(database)),
            Err(_) => drop(database.close().await),
        }
        defined
    }

    async fn open_one(&self, name: &str) -> Result<Arc<Database>> {
        self.open_as(name, Cluster::None).await
    }

    async fn open_as(&self, name: &str, cluster: Cluster) -> Result<Arc<Database>> {
        let (platform, name) = (self.platform.clone(), name.to_owned());
        let disk = platform.blocking(|| self.storage.open(&name))?;
        let store = self.options.for_store(|| u64::from_le_bytes(platform.random()));
        let options = DatabaseOptions { store: StoreOptions { cluster, ..store }, name: Some(name.clone()) };
        let mut runner = Runner::new(platform.clone(), disk.clone());
        let engine = runner.run(orrery_engine::Database::open(disk.hooks(), options)).await?;
        // Reads the catalog, from which the other databases know its owner.
        runner.run(engine.credentials(&name)).await?;
        let housekeeping = Arc::<tokio::sync::Mutex<()>>::default();
        let (running, task, database) =
            (housekeeping.clone().lock_owned().await, engine.housekeeping(), name.clone());
        platform.spawn(Box::pin(async move {
            if let Err(error) = runner.run(task).await {
                tracing::error!(database, %error, "a database takes no more writes until the server is restarted");
            }
            drop((runner, running));
        }));
        Ok(Arc::new(Database { name, engine, platform, disk, is_closing: false.into(), housekeeping }))
    }

    /// Adds a database to the open ones or takes it away, and tells each of the others.
    fn publish(&self, name: &str, database: Option<Arc<Database>>) {
        let mut open = lock(&self.open);
        match database {
            Some(database) => open.insert(name.to_owned(), database),
            None => open.remove(name),
        };
        for (own, database) in &*open {
            let others = open.values().filter(|it| it.name != *own);
            database.engine.set_other_databases(others.map(|it| (it.name.as_str(), &it.engine)));
        }
    }

    fn names(&self) -> Result<Vec<String>> {
        self.platform.blocking(|| self.storage.names())
    }

    pub(crate) fn remove(&self, name: &str) -> Result<()> {
        self.platform.blocking(|| self.storage.remove(name))
    }
}

/// A role of the same name in another database is the same only with the same password: anybody who may make roles could make the name.
async fn require_owner(caller: &Caller, database: &Database) -> Result<()> {
    let there = database.rights_of(&caller.user).await?;
    let is_owner = there.owns_database && caller.role == caller.user && there.verifier == caller.verifier;
    match is_owner || caller.is_superuser().await? {
        true => Ok(()),
        false => Err(Error::denied(format!("must be owner of database {}", database.name))),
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
