//! What a served database knows of its server: the other databases, who keeps its roles, and its threads.

use crate::state::database::DatabaseState;
use crate::state::prepared::Prepared;
use crate::state::transaction::OwnCatalog;
use orrery_base::kv::Transaction;
use orrery_base::task::{Task, lock};
use orrery_base::{BoxFuture, Error, Result, SqlState, Timestamp};
use orrery_store::Txn;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::server::{ListChange, RoleServer};
use orrery_types::catalog::trees::{SERVER_MARK, STATE_KEY};
use std::sync::{Arc, Mutex, OnceLock, Weak};

/// A text of at most this size is parsed in less time than it takes to hand a thread over.
pub const SHORT_TEXT_BYTES: usize = 2 << 10;

/// What every served database may ask of its server.
pub trait ServerHooks: Send + Sync {
    /// How many clients it admits.
    fn max_connections(&self) -> usize;

    /// What also limits the jobs that run users' code.
    fn user_limits(&self) -> super::jobs::owner_session::UserLimits;

    /// What stops the tasks of a session whose memory grows past a limit where the engine does not count it.
    fn memory_backstop(
        &self,
        limit_bytes: usize,
        store: &Arc<orrery_store::Store>,
    ) -> Arc<dyn orrery_base::task::Watchdog>;

    /// The size of the files of one of its databases.
    fn database_bytes(&self, name: &str) -> Option<u64>;

    /// A new secret for an API key, and its hash.
    fn new_api_key(&self, database: &str, name: &str) -> (String, String);

    /// The usage in one of the hours that it has records of, counted from the oldest: of all databases, or `only` one.
    fn usage(&self, place: u64, only: Option<&str>) -> Result<Option<super::quotas::HourOfUsage>>;

    /// Where clients reach a node of its cluster.
    fn client_address(&self, _node: u16) -> Option<String> {
        None
    }

    /// Cancels what a cluster's other nodes run for the session of this id.
    fn cancel_elsewhere(&self, _session: u64) {}
    /// Asks it to read its configuration again.
    fn reload(&self);

    /// Does work that may hold its thread for long, without holding up other connections.
    fn block(&self, work: &mut dyn FnMut());
}

/// Checks and commits changes of a server's list of roles.
pub trait RoleKeeper: RoleServer {
    /// Errors: what would refuse the change if it were committed now, such as 2BP01 for a role that owns something in another database.
    fn check<'a>(&'a self, change: &'a ListChange) -> BoxFuture<'a, Result<()>>;

    /// Checks the change, runs the commit, and puts the change in force. It goes on to its end if the future is dropped.
    fn commit(&self, commit: RoleCommit) -> BoxFuture<'static, Result<Timestamp>>;
}

/// The commit of a transaction that has changed the server's list.
pub struct RoleCommit {
    pub change: ListChange,
    db: Arc<DatabaseState>,
    txn: Arc<Txn>,
}

/// See the module. Embedded, it stays empty.
#[derive(Default)]
pub(crate) struct ServerLink {
    pub(crate) other_databases: Mutex<Vec<Weak<DatabaseState>>>,
    /// A cluster has none while it has only one database, which then has the roles.
    pub(crate) roles: OnceLock<Arc<dyn RoleKeeper>>,
    pub(crate) hooks: OnceLock<Box<dyn ServerHooks>>,
}

impl RoleCommit {
    /// Commits the transaction together with the file's new mark, from which the server recovers the change after a crash.
    pub fn run(self, mark: Vec<u8>) -> Task<Result<Timestamp>> {
        let RoleCommit { db, txn, .. } = self;
        Task::new(db.hooks.clone(), move |cx| async move {
            txn.put(SERVER_MARK, STATE_KEY, &mark)?;
            let change = db.schema.begin_change();
            let outcome = txn.commit(&cx).await;
            change.done();
            outcome
        })
    }
}

impl DatabaseState {
    /// Whether a server has it.
    pub(crate) fn is_served(&self) -> bool {
        self.server.hooks.get().is_some()
    }

    /// Does work that cannot suspend. If it may be long, a server first moves its other connections to another thread.
    pub(crate) fn off_thread_if<T>(&self, may_be_long: bool, work: impl FnOnce() -> T) -> T {
        let (mut work, mut answer) = (Some(work), None);
        let run: &mut dyn FnMut() = &mut || answer = work.take().map(|work| work());
        match self.server.hooks.get().filter(|_| may_be_long) {
            Some(server) => server.block(run),
            None => run(),
        }
        answer.expect("the server does the work once")
    }

    /// Calls `bind`, which binds `prepared` unless it has a plan. Through views and functions even a short text may take long.
    pub(crate) fn binding<T>(
        &self,
        prepared: &Prepared,
        catalog: &Arc<Catalog>,
        bind: impl FnOnce() -> T,
    ) -> T {
        let is_quick = || prepared.text().len() <= SHORT_TEXT_BYTES && prepared.is_planned_under(catalog);
        self.off_thread_if(self.is_served() && !is_quick(), bind)
    }

    /// This database and its server's others.
    pub(crate) fn all_of_server(self: &Arc<Self>) -> Vec<Arc<DatabaseState>> {
        let others = lock(&self.server.other_databases);
        [self.clone()].into_iter().chain(others.iter().filter_map(Weak::upgrade)).collect()
    }

    /// Hands a transaction that has changed the server's list to the server; `None` for any other. Errors: 42704 if its schema changes
    /// name a role that was dropped meanwhile.
    pub(crate) fn commit_roles(
        self: &Arc<Self>,
        txn: &Arc<Txn>,
        own: &OwnCatalog,
    ) -> Result<Option<BoxFuture<'static, Result<Timestamp>>>> {
        let Some((keeper, catalog)) = self.server.roles.get().zip(own.catalog.as_ref()) else {
            return Ok(None);
        };
        if let Some(name) = catalog.role_dropped_meanwhile() {
            return Err(Error::new(
                SqlState::UNDEFINED_OBJECT,
                format!("role \"{name}\" was concurrently dropped"),
            ));
        }
        let change = catalog.access.served.as_ref().map(|it| &it.change).filter(|it| !it.is_empty());
        Ok(change
            .map(|it| keeper.commit(RoleCommit { change: it.clone(), db: self.clone(), txn: txn.clone() })))
    }
}
