//! An open database: the store, the cached catalog, the plan cache, the sequences.

use crate::observe::auto_analyze::{self, ChangedRows};
use crate::observe::cluster;
use crate::observe::statements::Statements;
use crate::observe::system_views::Sessions;
use crate::session::Session;
use crate::session::channels::Listeners;
use crate::session::schema::SchemaCache;
use crate::session::sequences::{self, Sequences};
use crate::session::view::CatalogViews;
use crate::tools::check;
use crate::tools::repair;
use crate::tools::state_hash;
use crate::tuning::{self, Tuner};
use orrery_base::disk::{DiskOp, FileId};
use orrery_base::gauge::Gauge;
use orrery_base::task::{Task, lock};
use orrery_base::{Cx, Result, SimHooks, TreeId};
use orrery_store::{CheckFinding, CheckSummary, Store, StoreOptions, StoreStats};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

/// How to open a database.
#[derive(Clone, Debug, Default)]
pub struct DatabaseOptions {
    /// The store's part.
    pub store: StoreOptions,
    /// What `current_database()` says, and statements call it; `None`: `orrery`. It is not stored.
    pub name: Option<String>,
}

/// An open database. Cheap to clone; sessions of it may live on different threads.
#[derive(Clone)]
pub struct Database(pub(crate) Arc<Inner>);

pub(crate) struct Inner {
    pub(crate) store: Arc<Store>,
    /// See [`DatabaseOptions::name`].
    pub(crate) name: Option<Arc<str>>,
    pub(crate) schema: Arc<SchemaCache>,
    pub(crate) sequences: Sequences,
    /// The catalog as sessions see it, with the plans under it.
    pub(crate) views: CatalogViews,
    pub(crate) sessions: Sessions,
    pub(crate) listeners: Arc<Listeners>,
    /// See [`Database::set_other_databases`].
    pub(crate) other_databases: Mutex<Vec<(String, Arc<SchemaCache>)>>,
    pub(crate) statements: Arc<Statements>,
    pub(crate) tuner: Arc<Tuner>,
    /// What sorts and hash tables hold.
    pub(crate) work: Arc<Gauge>,
    pub(crate) hooks: Arc<SimHooks>,
    /// See `StoreOptions::seed`.
    pub(crate) seed: u64,
    next_session: AtomicU64,
    next_temp_file: AtomicU64,
    /// Temporary files that nobody uses any more.
    temp_trash: Mutex<Vec<u64>>,
    /// Who has temporary tables.
    pub(crate) temporary: crate::session::temporary::TemporaryNumbers,
    pub(crate) changed_rows: Arc<ChangedRows>,
}

impl Inner {
    /// A number for a temporary file that nobody else has.
    pub(crate) fn next_temp_file(&self) -> u64 {
        self.next_temp_file.fetch_add(1, Ordering::Relaxed)
    }

    /// Notes a temporary file to be removed.
    pub(crate) fn discard_temp(&self, file: u64) {
        lock(&self.temp_trash).push(file);
    }

    /// Whether temporary files wait to be removed.
    pub(crate) fn has_temp_trash(&self) -> bool {
        !lock(&self.temp_trash).is_empty()
    }

    /// Asks the disk to remove the temporary files that nobody uses any more. A refusal is not waited for: what is left is
    /// emptied at the next open.
    pub(crate) fn empty_temp_trash(&self, cx: &Cx) {
        for file in std::mem::take(&mut *lock(&self.temp_trash)) {
            drop(cx.submit(DiskOp::Remove { file: FileId::Temp(file) }));
        }
    }
}

impl Database {
    /// Opens, makes or recovers a database on the files that the polling driver stands for. Errors: XX001 for damage, the
    /// disk's refusals.
    pub fn open(hooks: Arc<SimHooks>, options: DatabaseOptions) -> Task<Result<Database>> {
        Task::new(hooks.clone(), move |cx| async move {
            let seed = options.store.seed;
            let store = Store::open(&cx, options.store).await?;
            let statements = Arc::<Statements>::default();
            let tuner = Arc::new(Tuner::new(statements.clone()));
            tuner.open(&store, &cx).await;
            let db = Arc::new(Inner {
                store,
                name: options.name.map(Arc::from),
                schema: Arc::default(),
                sequences: Sequences::default(),
                views: CatalogViews::default(),
                sessions: Sessions::default(),
                listeners: Arc::default(),
                other_databases: Mutex::default(),
                statements,
                tuner,
                work: Arc::default(),
                hooks,
                seed,
                next_session: AtomicU64::new(1),
                next_temp_file: AtomicU64::new(1),
                temp_trash: Mutex::default(),
                temporary: Default::default(),
                changed_rows: Arc::default(),
            });
            match db.store.member() {
                Some(member) => member.set_observer(Arc::new(cluster::Caches(Arc::downgrade(&db)))),
                None if db.store.refuse_if_read_only().is_ok() => repair::indexes(&db, &cx).await?,
                None => {}
            }
            Ok(Database(db))
        })
    }

    /// A new session.
    pub fn session(&self) -> Session {
        Session::new(self.0.clone(), self.0.next_session.fetch_add(1, Ordering::Relaxed))
    }

    /// Says which databases its server has beside it, for `pg_database`.
    pub fn set_other_databases<'a>(&self, others: impl Iterator<Item = (&'a str, &'a Database)>) {
        *lock(&self.0.other_databases) =
            others.map(|(name, it)| (name.to_owned(), it.0.schema.clone())).collect();
    }

    /// The store below: the key-value interface, statistics.
    pub fn store(&self) -> &Arc<Store> {
        &self.0.store
    }

    /// The world's hooks.
    pub fn hooks(&self) -> &Arc<SimHooks> {
        &self.0.hooks
    }

    /// The one long-running task a driver keeps polling beside the sessions: checkpoints, interval syncs, log segments made
    /// ahead of use, statistics, self-tuning's rounds. It ends when the store is closed.
    pub fn housekeeping(&self) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            let mut background_tasks = db.store.housekeeping(&cx);
            let mut statistics = std::pin::pin!(auto_analyze::keep(&db, &cx));
            let mut rounds = std::pin::pin!(tuning::keep(&db, &cx));
            std::future::poll_fn(|context| {
                let end = background_tasks.as_mut().poll(context);
                if end.is_pending() {
                    let _never_end = (statistics.as_mut().poll(context), rounds.as_mut().poll(context));
                }
                end
            })
            .await
        })
    }

    /// Folds the memtable into the trees. Statistics follow with the next housekeeping.
    pub fn checkpoint(&self) -> Task<Result<()>> {
        let store = self.0.store.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move { store.checkpoint(&cx).await.map(drop) })
    }

    /// Walks every page, holds every row against its indexes, and says what is wrong where (I8).
    pub fn check(&self) -> Task<Result<(CheckSummary, Vec<CheckFinding>)>> {
        let store = self.0.store.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            let mut findings = Vec::new();
            let mut summary = store.check(&cx, &mut |finding| findings.push(finding)).await?;
            check::tables(&cx, &store, &mut findings).await?;
            summary.finding_count = findings.len() as u64;
            Ok((summary, findings))
        })
    }

    /// A hash of the logical state: keys and values in order, of all tables, indexes and the trees of `others`. The same for
    /// the same state, whatever machine and driver made it. Reads everything.
    pub fn state_hash(&self, others: Vec<TreeId>) -> Task<Result<u64>> {
        let store = self.0.store.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            state_hash::state_hash(&cx, &store, &others).await
        })
    }

    /// What is left to do after a result was dropped before its end; `None` when nothing is: its temporary files are removed.
    /// The next statement of any session would do it too.
    pub fn tidy(&self) -> Option<Task<()>> {
        let db = self.0.clone();
        self.0
            .has_temp_trash()
            .then(|| Task::new(self.0.hooks.clone(), move |cx| async move { db.empty_temp_trash(&cx) }))
    }

    /// Closes cleanly. Sessions still open get 57P03 afterwards.
    pub fn close(&self) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.0.hooks.clone(), move |cx| async move {
            // Numbers that cannot be given back are lost, as after a crash; the store is closed all the same.
            // A cluster's node might wait for its quorum.
            let given_back = match db.store.is_poisoned() || db.store.member().is_some() {
                true => Ok(()),
                false => sequences::give_back(&db, &cx).await,
            };
            db.store.close(&cx).await.and(given_back)
        })
    }

    /// Counters.
    pub fn stats(&self) -> StoreStats {
        self.0.store.stats()
    }
}
