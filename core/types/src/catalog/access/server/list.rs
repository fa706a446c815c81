//! The server's list of roles and databases, and changes of it. All ids of roles in it are keys.

use crate::catalog::access::{Role, RoleId, Security, StoredSettings};
use crate::names::quoted;
use crate::shared_map::SharedMap;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct RoleList {
    /// Predefined roles are here only once they were changed.
    pub roles: SharedMap<RoleId, Arc<ListedRole>>,
    pub databases: SharedMap<u32, Arc<ListedDatabase>>,
}

/// A role, without what belongs to one database.
#[derive(Clone, Debug, PartialEq)]
pub struct ListedRole {
    pub role: Role,
    /// Empty for a role of the whole server. A *local* role exists in these databases only, and hides the server's role of its name there.
    pub homes: BTreeSet<u32>,
}

/// A database of the server.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListedDatabase {
    pub name: String,
    /// A random number that its file has too. A backup does not have it.
    pub token: u64,
    pub ids: Ids,
    pub security: Security,
    /// ALTER ROLE … IN DATABASE … SET
    pub role_settings: BTreeMap<RoleId, StoredSettings>,
}

/// A database's ids for the keys of roles: a permutation, kept as the pairs that differ.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Ids {
    by_key: Arc<BTreeMap<RoleId, RoleId>>,
    by_id: Arc<BTreeMap<RoleId, RoleId>>,
}

/// What one transaction does to the list.
#[derive(Clone, Debug, Default)]
pub struct ListChange {
    pub roles: BTreeMap<RoleId, Replaced<ListedRole>>,
    pub databases: BTreeMap<u32, Replaced<ListedDatabase>>,
}

/// An entry as the transaction found it and as it leaves it; `None` where there is none.
#[derive(Clone, Debug)]
pub struct Replaced<T> {
    pub before: Option<Arc<T>>,
    pub after: Option<Arc<T>>,
}

impl RoleList {
    /// Keys of roles and databases. They are far above the ids that a database gives out, and their OIDs still fit.
    pub const KEYS: std::ops::Range<u32> = 200_000_000..249_000_000;
    /// The database that tools connect to when they have none. Its file has copies of all roles.
    pub const MAINTENANCE: &str = "postgres";

    /// The list after a change.
    pub fn with(&self, change: &ListChange) -> RoleList {
        let mut list = self.clone();
        change.roles.iter().for_each(|(key, it)| put(&mut list.roles, *key, it.after.clone()));
        change.databases.iter().for_each(|(key, it)| put(&mut list.databases, *key, it.after.clone()));
        list
    }

    /// The role of a key, also an unchanged predefined one.
    pub fn role(&self, key: RoleId) -> Option<Arc<ListedRole>> {
        let predefined = || Some(Arc::new(ListedRole::of_server(Role::predefined(key)?.clone())));
        self.roles.get(&key).cloned().or_else(predefined)
    }

    /// The role of the whole server that has this name.
    pub fn server_role(&self, name: &str) -> Option<Arc<ListedRole>> {
        let listed = self.roles.values().find(|it| it.homes.is_empty() && it.role.name == name).cloned();
        listed.or_else(|| self.role(Role::all_predefined().iter().find(|it| it.name == name)?.id))
    }

    /// The role that a name means in a database.
    pub fn role_in(&self, database: u32, name: &str) -> Option<Arc<ListedRole>> {
        let local = self.roles.values().find(|it| it.homes.contains(&database) && it.role.name == name);
        local.cloned().or_else(|| self.server_role(name))
    }

    /// The key and the entry of a database.
    pub fn database_named(&self, name: &str) -> Option<(u32, &Arc<ListedDatabase>)> {
        self.databases.iter().find(|it| it.1.name == name).map(|(key, it)| (*key, it))
    }

    /// What an administrator must know if there are local roles of this name.
    pub fn warning(&self, name: &str) -> Option<String> {
        let homes = self.roles.values().filter(|it| it.role.name == name).flat_map(|it| &it.homes);
        let homes = homes.filter_map(|key| self.databases.get(key)).map(|it| format!("\"{}\"", it.name));
        let homes = Vec::from_iter(BTreeSet::from_iter(homes));
        (!homes.is_empty()).then(|| {
            format!(
                "role \"{name}\" is local in database {}: a change of it holds only where that copy is. ALTER ROLE {} MERGE makes one role of them",
                homes.join(", "),
                quoted(name)
            )
        })
    }
}

impl ListedRole {
    pub fn of_server(role: Role) -> ListedRole {
        ListedRole { role, homes: BTreeSet::new() }
    }
}

impl Ids {
    pub fn id(&self, key: RoleId) -> RoleId {
        self.by_key.get(&key).copied().unwrap_or(key)
    }

    pub fn key(&self, id: RoleId) -> RoleId {
        self.by_id.get(&id).copied().unwrap_or(id)
    }

    /// Gives a key this id. The key that had it gets the other's.
    pub fn assign(&mut self, key: RoleId, id: RoleId) {
        for (key, id) in [(self.key(id), self.id(key)), (key, id)] {
            let (by_key, by_id) = (Arc::make_mut(&mut self.by_key), Arc::make_mut(&mut self.by_id));
            match key == id {
                true => (by_key.remove(&key), by_id.remove(&id)),
                false => (by_key.insert(key, id), by_id.insert(id, key)),
            };
        }
    }

    /// Each key that has another id, with that id.
    pub fn pairs(&self) -> impl Iterator<Item = (RoleId, RoleId)> {
        self.by_key.iter().map(|(key, id)| (*key, *id))
    }
}

impl ListChange {
    pub fn is_empty(&self) -> bool {
        self.roles.is_empty() && self.databases.is_empty()
    }

    /// Replaces or removes a role of `list`, which has this change's earlier steps.
    pub fn set_role(&mut self, list: &mut RoleList, key: RoleId, after: Option<ListedRole>) {
        let after = after.filter(|it| !it.homes.is_empty() || Role::predefined(key) != Some(&it.role));
        set(&mut self.roles, &mut list.roles, key, after);
    }

    /// The same for a database.
    pub fn set_database(&mut self, list: &mut RoleList, key: u32, after: Option<ListedDatabase>) {
        set(&mut self.databases, &mut list.databases, key, after);
    }

    /// Removes a role with all memberships in it and its settings.
    pub fn remove_role(&mut self, list: &mut RoleList, key: RoleId) {
        self.set_role(list, key, None);
        let RoleList { roles, databases } = list.clone();
        for member in roles.values().filter(|it| it.role.memberships.iter().any(|it| it.group == key)) {
            let mut member = ListedRole::clone(member);
            member.role.memberships.retain(|it| it.group != key);
            self.set_role(list, member.role.id, Some(member));
        }
        for (database, entry) in databases.iter().filter(|it| it.1.role_settings.contains_key(&key)) {
            let mut entry = ListedDatabase::clone(entry);
            entry.role_settings.remove(&key);
            self.set_database(list, *database, Some(entry));
        }
    }

    /// The roles that it takes out of the list.
    pub fn dropped(&self) -> impl Iterator<Item = &ListedRole> {
        let gone = self.roles.values().filter(|it| it.after.is_none()).filter_map(|it| it.before.as_deref());
        gone.filter(|it| it.role.id.is_created())
    }
}

fn put<K: Ord + Clone, V: Clone>(map: &mut SharedMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

fn set<K: Ord + Copy, T: PartialEq>(
    changes: &mut BTreeMap<K, Replaced<T>>,
    entries: &mut SharedMap<K, Arc<T>>,
    key: K,
    after: Option<T>,
) {
    let before = changes.remove(&key).map_or_else(|| entries.get(&key).cloned(), |it| it.before);
    let after = after.map(Arc::new);
    put(entries, key, after.clone());
    if before != after {
        changes.insert(key, Replaced { before, after });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_stay_a_permutation() {
        let (mut ids, wanted) = (Ids::default(), [(7, 3), (8, 7), (3, 5), (9, 9), (5, 8)]);
        for count in 1..=wanted.len() {
            ids.assign(RoleId(wanted[count - 1].0), RoleId(wanted[count - 1].1));
            assert!(wanted[..count].iter().all(|(key, id)| ids.id(RoleId(*key)) == RoleId(*id)));
            assert!((0..12).map(RoleId).all(|key| ids.key(ids.id(key)) == key));
        }
    }
}
