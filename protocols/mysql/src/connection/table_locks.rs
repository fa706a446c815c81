//! LOCK TABLES in MySQL's dialect. Its locks outlast commits, and the engine's locks on tables do not, so it also takes advisory ones.

use super::{Connection, Done};
use crate::dialect::TableLock;
use crate::sql::literal;
use orrery_base::Result;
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

/// The ids and the quoted names of the tables among `relations`, and of those that its views read.
fn tables_below(catalog: &Catalog, relations: &BTreeSet<u32>) -> Vec<(u32, String)> {
    let mut found = BTreeSet::new();
    let mut pending = Vec::from_iter(relations.iter().copied());
    while let Some(id) = pending.pop() {
        if found.insert(id)
            && let Some(view) = catalog.name_by_id(id).and_then(|name| catalog.view(name))
        {
            pending.extend(&view.depends);
        }
    }
    found
        .into_iter()
        .filter_map(|id| Some((id, visible_name(catalog, &catalog.table_by_id(id)?.name))))
        .collect()
}

impl<G: Gateway> Connection<'_, G> {
    /// Keeps a statement from getting in between two changes of a locked table. Returns whether it has begun a transaction for that,
    /// which must end with the statement.
    pub(super) async fn wait_for_lockers(&mut self, tables: &BTreeSet<u32>) -> Result<bool> {
        if tables.is_empty() || self.lockers.count() == 0 || !self.state.dialect.locks.is_empty() {
            return Ok(false);
        }
        let is_own = !self.served.is_in_transaction() && !self.state.is_manual;
        if !self.served.is_in_transaction() {
            self.begin().await?;
        }
        let catalog = self.served.host.run(self.served.session.catalog()).await?;
        for (id, name) in tables_below(&catalog, tables) {
            // The locker is waiting for a transaction that has used the table already, so that one must not wait for the locker.
            let sql = format!(
                "SELECT pg_advisory_xact_lock_shared({LOCK_SPACE}, {}) WHERE NOT EXISTS \
                 (SELECT FROM pg_catalog.pg_locks WHERE pid = pg_backend_pid() AND relation = {}::regclass)",
                id.cast_signed(),
                literal(&name)
            );
            match self.served.query(&sql, Vec::new()).await {
                Err(error) if is_own => return self.served.roll_back().await.and(Err(error)),
                outcome => _ = outcome?,
            }
        }
        Ok(is_own)
    }

    /// Replaces the locks of LOCK TABLES. Advisory locks keep others of their kind out across commits.
    pub(super) async fn lock(&mut self, locks: Vec<TableLock>) -> Result<Done> {
        self.state.warnings.clear();
        if locks.is_empty() && self.state.dialect.locks.is_empty() {
            return Ok(Done::OK);
        }
        self.served.commit().await?;
        let advisory = |function: &str, lock: &TableLock| {
            format!(
                "SELECT pg_advisory_{function}{}({LOCK_SPACE}, {})",
                if lock.is_exclusive { "" } else { "_shared" },
                lock.id.cast_signed()
            )
        };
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
        if !self.served.is_in_transaction() {
            self.begin().await?;
            for lock in self.state.dialect.locks.clone() {
                let mode = if lock.is_exclusive { "ACCESS EXCLUSIVE" } else { "SHARE" };
                if let Err(error) = self.rows(&format!("LOCK TABLE {} IN {mode} MODE", lock.table)).await {
                    self.served.roll_back().await?;
                    return self.lock(Vec::new()).await.and(Err(error));
                }
            }
        }
        Ok(())
    }
}
