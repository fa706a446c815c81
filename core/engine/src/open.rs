//! Opens a database. This is the only place that connects the lower layers to self-tuning and to the repairs
//! at start-up.

use crate::session::database::Database;
use crate::state::cluster::Caches;
use crate::state::database::DatabaseState;
use crate::state::statement_log::StatementLog;
use crate::tools::repair;
use crate::tuning::Tuner;
use orrery_base::task::Task;
use orrery_base::{Result, SimHooks};
use orrery_store::{Store, StoreOptions};
use std::sync::Arc;

/// How to open a database.
#[derive(Clone, Debug, Default)]
pub struct DatabaseOptions {
    /// The options of the storage engine.
    pub store: StoreOptions,
    /// The name that `current_database()` returns and that qualified names use; `None` means `orrery`. It is
    /// not stored in the file.
    pub name: Option<String>,
}

impl Database {
    /// Opens, creates or recovers a database on the files of the driver that polls the task. Errors: XX001
    /// for damage, the disk's refusals.
    pub fn open(hooks: Arc<SimHooks>, options: DatabaseOptions) -> Task<Result<Database>> {
        Task::new(hooks.clone(), move |cx| async move {
            let seed = options.store.seed;
            let store = Store::open(&cx, options.store).await?;
            let statements = Arc::<StatementLog>::default();
            let tuner = Arc::new(Tuner::new(statements.clone()));
            tuner.open(&store, &cx).await;
            let name = options.name.map(Arc::from);
            let db =
                Arc::new(DatabaseState::new(store, name, seed, statements, tuner.clone(), hooks, cx.now()));
            // Damage to them must not keep anybody from the data; `check` reports it.
            db.best_effort(&cx, "tuning directives", tuner.load_directives(&db, &cx).await);
            db.best_effort(&cx, "replication slots", crate::state::replication::refresh(&db, &cx).await);
            // Before the first checkpoint, which would apply the database's retention to all tables.
            db.best_effort(&cx, "history expiry", crate::state::retention::expire(&db, &cx).await);
            match db.store.member() {
                Some(member) => {
                    member.set_observer(Arc::new(Caches(Arc::downgrade(&db))));
                    db.store.set_sql_service(Arc::new(crate::state::cluster::Service(Arc::downgrade(&db))));
                }
                None if db.store.refuse_if_read_only().is_ok() => {
                    db.store.recover_prepared(&cx).await?;
                    // A repair would wait for their locks.
                    if db.store.prepared_transactions().is_empty() {
                        repair::indexes(&db, &cx).await?;
                    }
                }
                // A reader needs no locks, so damage must not keep it from the data.
                None => {
                    db.best_effort(
                        &cx,
                        "prepared transaction recovery",
                        db.store.recover_prepared(&cx).await,
                    );
                }
            }
            crate::state::audit::open(&db, &cx).await;
            Ok(Database(db))
        })
    }
}
