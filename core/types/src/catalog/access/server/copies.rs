//! Which of the server's roles a database's file keeps, so that it is whole without the server.

use super::{Copies, RoleList};
use crate::catalog::access::{DATABASE, RoleId};
use crate::catalog::{Catalog, is_temporary};
use std::collections::{BTreeMap, BTreeSet};

impl Catalog {
    /// What the file should have: the roles that it uses or has had, those that this transaction changed, and all that memberships
    /// connect with them. `None` without a server.
    pub fn copies(&self) -> Option<Copies> {
        let (served, roles) = (self.access.served.as_ref()?, &self.access.roles);
        let database = self.access.objects.get(&DATABASE).cloned();
        if served.list.databases.get(&served.server.database())?.name == RoleList::MAINTENANCE {
            return Some(Copies { roles: roles.clone(), database });
        }
        let mut connected = BTreeMap::<RoleId, Vec<RoleId>>::new();
        for (member, group) in
            roles.values().flat_map(|role| role.memberships.iter().map(|it| (role.id, it.group)))
        {
            connected.entry(member).or_default().push(group);
            connected.entry(group).or_default().extend(group.is_created().then_some(member));
        }
        let changed = served.change.roles.keys().map(|key| served.ids.id(*key));
        let mut next = Vec::from_iter(
            self.used_roles().into_iter().chain(served.stored.roles.keys().copied()).chain(changed),
        );
        let mut kept = BTreeSet::new();
        while let Some(id) = next.pop() {
            if kept.insert(id) {
                next.extend(connected.get(&id).into_iter().flatten());
            }
        }
        let roles = kept.into_iter().filter_map(|id| Some((id, roles.get(&id)?.clone())));
        Some(Copies { roles: roles.collect(), database })
    }

    /// Whether the file's copies differ from the server's list.
    pub fn has_stale_copies(&self) -> bool {
        self.access.served.as_ref().is_some_and(|served| self.copies().is_some_and(|it| it != served.stored))
    }

    /// The catalog as its file alone has it once the copies are written.
    pub fn without_server(mut self) -> Catalog {
        if let Some(copies) = self.copies() {
            self.access.roles = copies.roles;
        }
        for key in std::mem::take(&mut self.access.other_databases).keys() {
            self.access.objects.remove(key);
        }
        self.access.served = None;
        self
    }

    /// The roles that something in this database names.
    pub fn used_roles(&self) -> BTreeSet<RoleId> {
        let (access, mut used) = (&self.access, BTreeSet::new());
        let is_own = |id: u32| !access.other_databases.contains_key(&id);
        for object in self.objects().filter(|it| is_own(it.id) && !is_temporary(it.name)) {
            used.extend(access.objects.get(&object.id).into_iter().flat_map(|it| it.roles()));
        }
        for role in
            access.roles.values().filter(|it| !it.default_acls.is_empty() || !it.database_settings.is_empty())
        {
            used.insert(role.id);
            used.extend(role.default_acls.iter().flat_map(|it| &it.acl.0).map(|it| it.grantee));
        }
        used
    }
}
