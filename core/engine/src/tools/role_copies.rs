//! A served database's side of its server's roles: the mark by which the server knows the file, and the file's copies of the roles.

use crate::session::database::Database;
use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::server::RoleKeeper;
use crate::state::session::{INTERNAL_SESSION_ID, SessionHandle};
use crate::state::transaction;
use crate::statement::bind;
use crate::statement::run::Running;
use orrery_base::SqlState;
use orrery_base::kv::Wait;
use orrery_base::kv::{self, Isolation, ReadMode, RowLock, Transaction};
use orrery_base::task::Task;
use orrery_base::{Cx, Result};
use orrery_parse::ast::AccessStatement;
use orrery_sql::ddl::Ddl;
use orrery_store::TxnOptions;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::trees::{ROLES, SERVER_MARK, STATE, STATE_KEY};
use std::sync::Arc;

impl Database {
    /// The newest committed catalog.
    pub fn committed_catalog(&self) -> Task<Result<Arc<Catalog>>> {
        let db = self.0.clone();
        Task::new(self.hooks().clone(), move |cx| async move { catalog_cache::newest(&db, &cx).await })
    }

    /// What a server last wrote with [`Database::copy_roles`] or [`crate::RoleCommit::run`].
    pub fn server_mark(&self) -> Task<Result<Option<Vec<u8>>>> {
        self.server_record(STATE_KEY.to_vec())
    }

    /// Commits records that a server keeps in the database. Backups leave them out. Errors: those of a commit.
    pub fn write_server_records(&self, records: Vec<(Vec<u8>, Vec<u8>)>) -> Task<Result<()>> {
        let db = self.0.clone();
        Task::new(self.hooks().clone(), move |cx| async move {
            let txn = db.store.begin(TxnOptions::default())?;
            txn.begin_statement()?;
            records.iter().try_for_each(|(key, value)| txn.put(SERVER_MARK, key, value))?;
            txn.commit(&cx).await.map(drop)
        })
    }

    /// See [`Database::write_server_records`].
    pub fn server_record(&self, key: Vec<u8>) -> Task<Result<Option<Vec<u8>>>> {
        let db = self.0.clone();
        Task::new(self.hooks().clone(), move |cx| async move {
            let txn = db.store.begin(TxnOptions { isolation: Isolation::ReadCommitted, read_only: true })?;
            txn.begin_statement()?;
            kv::value_of(&cx, &*txn, SERVER_MARK, &key, ReadMode::Snapshot).await
        })
    }

    /// From now on the roles are those of the keeper's list.
    pub fn set_role_keeper(&self, keeper: Arc<dyn RoleKeeper>) {
        self.0.schema.roles.get_or_init(|| keeper.clone());
        self.0.server.roles.get_or_init(|| keeper);
        self.follow_roles();
    }

    /// Puts the keeper's newest list in force for every session's next statement.
    pub fn follow_roles(&self) {
        self.0.schema.follow_roles();
        // Live queries must not wait for a next statement.
        self.0.store.expire_watches(ROLES);
    }

    /// Brings the file's copies up to date, and gives it `first_mark` if it has none of this server's yet. It waits for no lock: `false`
    /// means that another transaction is changing the schema. Errors: the disk's.
    pub fn copy_roles(&self, first_mark: Option<Vec<u8>>) -> Task<Result<bool>> {
        let db = self.0.clone();
        Task::new(self.hooks().clone(), move |cx| async move { copy(&db, &cx, first_mark).await })
    }
}

async fn copy(db: &Arc<DatabaseState>, cx: &Cx, first_mark: Option<Vec<u8>>) -> Result<bool> {
    let is_stale = catalog_cache::newest(db, cx).await?.has_stale_copies();
    if !is_stale && first_mark.is_none() {
        return Ok(true);
    }
    let session = SessionHandle::new(db.clone(), INTERNAL_SESSION_ID);
    let (mut state, mut scope, catalog) = bind::read_catalog(&session, cx).await?;
    if !scope.txn.lock(cx, STATE, STATE_KEY, RowLock::Update, Wait::Skip).await? {
        return Ok(false);
    }
    if let Some(mark) = first_mark {
        scope.txn.put(SERVER_MARK, STATE_KEY, &mark)?;
    }
    if is_stale {
        let statement = Arc::new(AccessStatement::CopyRoles);
        let ddl = Ddl::Access { statement, tables: Vec::new(), notices: Vec::new() };
        let (state, scope) = (&mut state, &mut scope);
        let mut running = Running { session: &session, cx, state, scope, deadline: None, is_implicit: true };
        running.scope.txn.set_lock_timeout(Some(1));
        match running.change_schema(&ddl, &catalog).await {
            Err(error)
                if matches!(error.code(), SqlState::LOCK_NOT_AVAILABLE | SqlState::DEADLOCK_DETECTED) =>
            {
                return Ok(false);
            }
            outcome => outcome?,
        }
    }
    transaction::commit(db, cx, &scope.txn, &scope.own).await.map(|_| true)
}
