//! What the list of roles remembers of a database that is closed for being idle, so that a change of roles need not open it.

use super::codec::Mark;
use super::{Keeper, Roles};
use crate::database::Database;
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::server::{ListChange, RoleList, RoleServer};
use orrery_types::catalog::access::{ObjectKind, RoleId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// See the module.
pub(super) struct IdleDatabase {
    /// The roles that its file has copies of, each with the number of objects that name it.
    dependent_counts: BTreeMap<RoleId, usize>,
    may_have_stale_copies: bool,
}

impl Roles {
    /// Disconnects a database that has no clients. Returns `false` if the list does not know its file or still needs its mark (ROLES2),
    /// or if its copies are stale.
    pub(crate) async fn release(self: &Arc<Self>, database: &Database) -> Result<bool> {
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
        let mut catalog = Catalog::clone(&catalog);
        let keeper: Arc<dyn RoleServer> = Arc::new(Keeper { roles: self.clone(), database: key });
        catalog.follow(&keeper, ListChange::default());
        if catalog.has_stale_copies() {
            return Ok(false);
        }
        let catalog = catalog.without_server();
        let counts = catalog.access.roles.keys().map(|id| (*id, dependent_count(&catalog, *id)));
        lock(&self.idle)
            .insert(key, IdleDatabase { dependent_counts: counts.collect(), may_have_stale_copies: false });
        self.disconnect(&database.name);
        Ok(true)
    }

    /// Notes which files a change may leave behind. `list` has the change.
    pub(super) fn note_stale_copies(&self, list: &RoleList, change: &ListChange) {
        let changed = change.roles.values().filter_map(|it| it.after.as_ref());
        let groups = changed.flat_map(|it| &it.role.memberships).map(|it| it.group);
        let touched = Vec::from_iter(change.roles.keys().copied().chain(groups));
        lock(&self.idle).retain(|key, idle| {
            let Some(entry) = list.databases.get(key) else { return false };
            idle.may_have_stale_copies |= change.databases.contains_key(key)
                || touched.iter().any(|it| idle.dependent_counts.contains_key(&entry.ids.id(*it)));
            true
        });
    }

    /// The names of those that [`Roles::note_stale_copies`] has found.
    pub(crate) fn idle_with_stale_copies(&self) -> Vec<String> {
        let (list, idle) = (self.list(), lock(&self.idle));
        let stale = idle.iter().filter(|it| it.1.may_have_stale_copies);
        stale.filter_map(|it| Some(list.databases.get(it.0)?.name.clone())).collect()
    }

    /// How many objects of a database name a role. Of one that could not be opened, none are known.
    pub(super) async fn dependent_count_in(&self, key: u32, role: RoleId) -> Result<usize> {
        let open = lock(&self.open).get(&key).and_then(std::sync::Weak::upgrade);
        Ok(match open {
            Some(it) => dependent_count(&*it.runner().run(it.engine.committed_catalog()).await?, role),
            None => {
                lock(&self.idle).get(&key).and_then(|it| it.dependent_counts.get(&role).copied()).unwrap_or(0)
            }
        })
    }
}

fn dependent_count(catalog: &Catalog, role: RoleId) -> usize {
    catalog.dependents_of(role).iter().filter(|it| it.0 != Some(ObjectKind::Database)).count()
}
