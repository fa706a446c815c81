//! Laying the server's list over a catalog.

use super::{Copies, ListChange, ListedDatabase, OtherDatabase, RoleList, RoleServer, Served};
use crate::catalog::Catalog;
use crate::catalog::access::{DATABASE, Role, RoleId};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Catalog {
    /// Takes roles and the privileges on databases from the server's newest list, after `change`.
    pub fn follow(&mut self, server: &Arc<dyn RoleServer>, change: ListChange) {
        let (committed, own) = (server.list(), server.database());
        let list = committed.with(&change);
        // It is being dropped.
        let Some(entry) = list.databases.get(&own).cloned() else { return };
        let access = &mut self.access;
        let stored = match &access.served {
            Some(served) => served.stored.clone(),
            None => Copies { roles: access.roles.clone(), database: access.objects.get(&DATABASE).cloned() },
        };
        access.roles = seen_roles(&list, own, &entry, &stored).into_iter().map(|it| (it.id, it)).collect();
        for key in std::mem::take(&mut access.other_databases).keys() {
            access.objects.remove(key);
        }
        let id_of = |key| entry.ids.id(key);
        for (&key, database) in list.databases.iter() {
            let object = if key == own { DATABASE } else { key };
            access.update(object, |it| *it = database.security.renumbered(id_of));
            if key != own {
                let role_settings = database.role_settings.iter().map(|it| (id_of(*it.0), it.1.clone()));
                let other =
                    OtherDatabase { name: database.name.clone(), role_settings: role_settings.collect() };
                access.other_databases.insert(key, Arc::new(other));
            }
        }
        self.keep_lost_roles(&stored);
        let served =
            Served { server: server.clone(), committed, change, list, ids: entry.ids.clone(), stored };
        self.access.served = Some(Arc::new(served));
    }

    /// The same catalog under the newest list; `None` if it has that already, or has no server.
    pub fn followed(&self) -> Option<Catalog> {
        let served = self.access.served.as_ref().filter(|it| !it.is_current())?;
        let mut catalog = self.clone();
        catalog.follow(&served.server, served.change.clone());
        Some(catalog)
    }

    /// A role that this catalog uses, and that another transaction has dropped since the catalog followed the list.
    pub fn role_dropped_meanwhile(&self) -> Option<&str> {
        let served = self.access.served.as_ref().filter(|it| !it.is_current())?;
        let newest = served.server.list().with(&served.change);
        let has = |list: &RoleList, id| list.roles.contains_key(&served.ids.key(id));
        let mut used = self.used_roles().into_iter().filter(|it| it.is_created());
        used.find(|it| has(&served.list, *it) && !has(&newest, *it)).map(|it| self.access.name_of(it))
    }

    /// A role may have been dropped while this file was not open. What it owned here then belongs to a role that may do nothing.
    fn keep_lost_roles(&mut self, stored: &Copies) {
        let is_lost = |id: &RoleId| id.is_created() && !self.access.roles.contains_key(id);
        let lost = BTreeSet::from_iter(stored.roles.keys().copied().filter(is_lost));
        if lost.is_empty() {
            return;
        }
        for id in self.used_roles().intersection(&lost) {
            self.access.roles.insert(*id, Arc::new(Role::new(*id, &format!("dropped_{}", id.0))));
        }
    }
}

/// The roles that exist in a database, with its ids.
fn seen_roles(list: &RoleList, own: u32, entry: &ListedDatabase, stored: &Copies) -> Vec<Arc<Role>> {
    let local = list.roles.values().filter(|it| it.homes.contains(&own));
    let hidden = BTreeSet::from_iter(local.map(|it| it.role.name.as_str()));
    let is_seen = |key: RoleId| {
        list.role(key).is_some_and(|it| match it.homes.is_empty() {
            true => !hidden.contains(it.role.name.as_str()),
            false => it.homes.contains(&own),
        })
    };
    // An unchanged predefined role may still have settings or default privileges here.
    let predefined = Role::all_predefined().iter().map(|it| it.id).filter(|it| !list.roles.contains_key(it));
    let keys = predefined.chain(list.roles.keys().copied()).filter(|it| is_seen(*it));
    let seen = keys.filter_map(|key| {
        let mut role = list.role(key)?.role.clone();
        role.memberships.retain(|it| is_seen(it.group));
        let mut role = role.renumbered(|key| entry.ids.id(key));
        role.database_settings = entry.role_settings.get(&key).cloned().unwrap_or_default();
        role.default_acls = stored.roles.get(&role.id).map(|it| it.default_acls.clone()).unwrap_or_default();
        (Role::predefined(role.id) != Some(&role)).then(|| Arc::new(role))
    });
    seen.collect()
}
