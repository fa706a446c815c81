//! What the list of roles remembers of a database that is closed for being idle, so that DROP ROLE need not open it.

use super::Roles;
use super::codec::Mark;
use crate::database::Database;
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::{ObjectKind, RoleId};

impl Roles {
    /// Disconnects a database that has no clients. Returns `false` if the list does not know its file, or still needs its mark (ROLES2).
    pub(crate) async fn release(&self, database: &Database) -> Result<bool> {
        let progress = self.progress.lock().await;
        let mark = database.runner().run(database.engine.server_mark()).await?;
        let mark = mark
            .as_deref()
            .and_then(Mark::decode)
            .filter(|it| progress.is_saved && it.version <= progress.version);
        let list = self.list();
        let listed = list
            .database_named(&database.name)
            .filter(|it| mark.is_some_and(|mark| mark.token == it.1.token));
        let Some((key, _)) = listed else { return Ok(false) };
        let catalog = database.runner().run(database.engine.committed_catalog()).await?;
        let catalog = Catalog::clone(&catalog).without_server();
        let counts = catalog.access.roles.keys().map(|id| (*id, dependent_count(&catalog, *id)));
        lock(&self.idle).insert(key, counts.filter(|it| it.1 > 0).collect());
        self.disconnect(&database.name);
        Ok(true)
    }

    /// How many objects of a database name a role. Of one that could not be opened, none are known.
    pub(super) async fn dependent_count_in(&self, key: u32, role: RoleId) -> Result<usize> {
        let open = lock(&self.open).get(&key).and_then(std::sync::Weak::upgrade);
        Ok(match open {
            Some(it) => dependent_count(&*it.runner().run(it.engine.committed_catalog()).await?, role),
            None => lock(&self.idle).get(&key).and_then(|it| it.get(&role).copied()).unwrap_or(0),
        })
    }
}

fn dependent_count(catalog: &Catalog, role: RoleId) -> usize {
    catalog.dependents_of(role).iter().filter(|it| it.0 != Some(ObjectKind::Database)).count()
}
