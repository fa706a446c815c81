//! LOCK TABLES in MySQL's dialect. Its locks outlast commits, and the engine's locks on tables do not, so it also takes advisory ones.

use super::{Connection, Done};
use crate::dialect::{TableLock, tables_below};
use crate::sql::literal;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::TaskRunner;
use orrery_gateway::Gateway;
use orrery_types::catalog::{Catalog, visible_name};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The first key of the advisory locks. The second is the table's id.
const LOCK_SPACE: i32 = i32::from_be_bytes(*b"MySQ");

/// Tells the connections of a port whether any of them has tables locked for writing. Each that has keeps a clone.
#[derive(Clone, Default)]
pub struct Lockers(Arc<()>);

impl Lockers {
    fn count(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

/// The quoted name of a table. `None` once it is dropped.
fn name_of(catalog: &Catalog, id: u32) -> Option<String> {
    Some(visible_name(catalog, &catalog.table_by_id(id)?.name))
}

/// A call of `pg_advisory_<function>` for a table.
fn advisory(function: &str, lock: &TableLock) -> String {
    let mode = if lock.is_exclusive { "" } else { "_shared" };
    format!("SELECT pg_advisory_{function}{mode}({LOCK_SPACE}, {})", lock.id.cast_signed())
}

impl<G: Gateway> Connection<'_, G> {
    /// Keeps a statement from getting in between two changes of a locked table. Returns whether it has begun a transaction for that,
    /// which must end with the statement.
    pub(super) async fn wait_for_lockers(
        &mut self,
        relations: &BTreeSet<u32>,
        has_just_begun: bool,
    ) -> Result<bool> {
        if relations.is_empty() || self.lockers.count() == 0 || !self.state.dialect.locks.is_empty() {
            return Ok(false);
        }
        let is_empty = has_just_begun || !self.served.is_in_transaction();
        let is_own = !self.served.is_in_transaction() && !self.state.is_manual;
        if !self.served.is_in_transaction() {
            self.begin().await?;
        }
        let mut held = Vec::new();
        let outcome = self.share_locks(relations, is_empty.then_some(&mut held)).await;
        if outcome.is_err() && is_own {
            self.served.roll_back().await?;
        } else if outcome.is_err() && !held.is_empty() && self.served.is_in_transaction() {
            self.served.undo_statement()?;
        }
        for lock in held {
            self.rows(&advisory("unlock", &lock)).await?;
        }
        outcome.map(|()| is_own)
    }

    /// Takes shared locks for the transaction. If that is still empty, `held` gets the locks of the session that the caller must release.
    async fn share_locks(
        &mut self,
        relations: &BTreeSet<u32>,
        held: Option<&mut Vec<TableLock>>,
    ) -> Result<()> {
        let catalog = self.served.host.run(self.served.session.catalog()).await?;
        let locks = Vec::from_iter(
            tables_below(&catalog, relations).into_iter().map(|id| TableLock { id, is_exclusive: false }),
        );
        if let Some(held) = held {
            for lock in &locks {
                self.rows(&advisory("lock", lock)).await?;
                held.push(lock.clone());
            }
            // The statement that has waited took the snapshot of REPEATABLE READ before the locker was done.
            self.rows("COMMIT AND CHAIN").await?;
            self.served.mark_statement()?;
        }
        for lock in &locks {
            let name = name_of(&catalog, lock.id).expect("the table is in this catalog");
            // The locker is waiting for a transaction that has used the table already, so that one must not wait for the locker.
            let sql = format!(
                "{} WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_locks WHERE pid = pg_backend_pid() AND relation = {}::regclass)",
                advisory("xact_lock", lock),
                literal(&name)
            );
            self.served.query(&sql, Vec::new()).await?;
        }
        Ok(())
    }

    /// The locks of GET_LOCK end with the session, which USE replaces. Errors: 55000.
    pub(super) async fn check_no_named_locks(&mut self) -> Result<()> {
        let sql = "SELECT 1 FROM pg_catalog.pg_locks WHERE pid = pg_backend_pid() AND locktype = 'advisory'";
        self.served.admit(sql).await?;
        match self.served.query(sql, Vec::new()).await?.rows.is_empty() {
            true => Ok(()),
            false => Err(Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "USE would release the locks of GET_LOCK, whose names belong to the database",
            )),
        }
    }

    /// Replaces the locks of LOCK TABLES. Advisory locks keep others of their kind out across commits.
    pub(super) async fn lock(&mut self, locks: Vec<TableLock>) -> Result<Done> {
        self.state.warnings.clear();
        if locks.is_empty() && self.state.dialect.locks.is_empty() {
            return Ok(Done::OK);
        }
        self.served.commit().await?;
        for lock in std::mem::take(&mut self.state.dialect.locks) {
            self.rows(&advisory("unlock", &lock)).await?;
        }
        self.state.locker = locks.iter().any(|lock| lock.is_exclusive).then(|| self.lockers.clone());
        for lock in locks {
            self.rows(&advisory("lock", &lock)).await?;
            self.state.dialect.locks.push(lock);
        }
        Ok(Done::OK)
    }

    /// The engine's locks on tables last as long as a transaction. With `autocommit` each change is committed, so they are taken anew.
    pub(super) async fn keep_locks(&mut self, has_changed: bool) -> Result<()> {
        if has_changed && !self.state.is_manual {
            self.served.commit().await?;
        }
        if self.served.is_in_transaction() {
            return Ok(());
        }
        // The last statement may have renamed or dropped a table.
        let catalog = self.served.host.run(self.served.session.catalog()).await?;
        let statement = |lock: &TableLock| {
            let mode = if lock.is_exclusive { "ACCESS EXCLUSIVE" } else { "SHARE" };
            Some(format!("LOCK TABLE {} IN {mode} MODE", name_of(&catalog, lock.id)?))
        };
        let statements = Vec::from_iter(self.state.dialect.locks.iter().filter_map(statement));
        if statements.is_empty() {
            return self.lock(Vec::new()).await.map(drop);
        }
        self.begin().await?;
        for sql in statements {
            if let Err(error) = self.rows(&sql).await {
                self.served.roll_back().await?;
                return self.lock(Vec::new()).await.and(Err(error));
            }
        }
        Ok(())
    }
}
