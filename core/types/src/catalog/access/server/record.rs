//! Turning what a statement did to a catalog into a change of the server's list.

use super::{Copies, ListedDatabase, ListedRole, Served};
use crate::catalog::Catalog;
use crate::catalog::access::{Access, DATABASE, Membership, Role, RoleId};
use orrery_base::{Error, Result};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The databases of a local role that is no superuser. It may change nothing beyond them, or it could gain another role's rights.
type Confinement<'a> = Option<&'a BTreeSet<u32>>;

impl Catalog {
    /// Adds the difference from `before` to the transaction's change, and notes that the file gets [`Catalog::copies`]. Returns the
    /// copies that it had and those that it is to have; `None` without a server. Errors: 42501.
    pub fn record(&mut self, before: &Access) -> Result<Option<(Copies, Copies)>> {
        let Some(mut served) = self.access.served.as_deref().cloned() else { return Ok(None) };
        let (now, viewer) = (&self.access, &self.viewer);
        let login = viewer.login.and_then(|it| served.list.role(served.ids.key(it)));
        let homes = login.as_ref().map(|it| &it.homes);
        let confinement = homes.filter(|it| !it.is_empty() && !before.is_superuser(viewer.current));
        let is_changed = |id: &&RoleId| match (before.roles.get(id), now.roles.get(id)) {
            (Some(old), Some(new)) => !Arc::ptr_eq(old, new) && old != new,
            _ => true,
        };
        for id in BTreeSet::from_iter(before.roles.keys().chain(now.roles.keys()).filter(is_changed)) {
            served.record_role(*id, before, now, confinement)?;
        }
        for key in now.other_databases.keys().copied().chain([served.server.database()]) {
            served.record_database(key, before, now, confinement)?;
        }
        let had = served.stored.clone();
        self.access.served = Some(Arc::new(served));
        let Some(copies) = self.copies() else { return Ok(None) };
        if let Some(served) = &mut self.access.served {
            Arc::make_mut(served).stored = copies.clone();
        }
        Ok(Some((had, copies)))
    }
}

impl Served {
    fn record_role(
        &mut self,
        id: RoleId,
        before: &Access,
        now: &Access,
        confinement: Confinement<'_>,
    ) -> Result<()> {
        let (key, own) = (self.ids.key(id), self.server.database());
        let listed = self.list.role(key);
        if listed.is_none() && before.role(id).is_some() {
            // It only holds what a dropped role left here.
            return Ok(());
        }
        let in_list = |role: &Role| role.of_all_databases().renumbered(|id| self.ids.key(id));
        let (old, new) = (before.role(id).map(in_list), now.role(id).map(in_list));
        let homes = match &listed {
            Some(listed) => listed.homes.clone(),
            None => confinement.map(|_| BTreeSet::from([own])).unwrap_or_default(),
        };
        if old != new {
            confinement.map_or(Ok(()), |it| self.check_confined(it, &homes, old.as_ref(), new.as_ref()))?;
            let Some(mut role) = new else {
                self.change.remove_role(&mut self.list, key);
                return Ok(());
            };
            let is_unseen = |it: &&Membership| before.role(self.ids.id(it.group)).is_none();
            role.memberships.extend(listed.iter().flat_map(|it| &it.role.memberships).filter(is_unseen));
            self.change.set_role(&mut self.list, key, Some(ListedRole { role, homes }));
        }
        let settings =
            |access: &Access| access.role(id).map(|it| it.database_settings.clone()).unwrap_or_default();
        if settings(before) != settings(now) {
            self.change_database(own, |entry| {
                entry.role_settings.insert(key, settings(now));
                entry.role_settings.retain(|_, it| !it.is_empty());
            });
        }
        Ok(())
    }

    fn record_database(
        &mut self,
        key: u32,
        before: &Access,
        now: &Access,
        confinement: Confinement<'_>,
    ) -> Result<()> {
        let object = if key == self.server.database() { DATABASE } else { key };
        let other = now.other_databases.get(&key);
        if before.of(object) == now.of(object) && before.other_databases.get(&key) == other {
            return Ok(());
        }
        if confinement.is_some_and(|it| !it.contains(&key)) {
            return Err(confined("another database"));
        }
        let ids = self.ids.clone();
        self.change_database(key, |entry| {
            entry.security = now.of(object).renumbered(|id| ids.key(id));
            if let Some(other) = other {
                entry.role_settings =
                    other.role_settings.iter().map(|it| (ids.key(*it.0), it.1.clone())).collect();
            }
        });
        Ok(())
    }

    fn change_database(&mut self, key: u32, change: impl FnOnce(&mut ListedDatabase)) {
        if let Some(mut entry) = self.list.databases.get(&key).map(|it| ListedDatabase::clone(it)) {
            change(&mut entry);
            self.change.set_database(&mut self.list, key, Some(entry));
        }
    }

    /// A confined role may change roles within its databases, and who is a member of those.
    fn check_confined(
        &self,
        confinement: &BTreeSet<u32>,
        homes: &BTreeSet<u32>,
        old: Option<&Role>,
        new: Option<&Role>,
    ) -> Result<()> {
        let is_within = |homes: &BTreeSet<u32>| !homes.is_empty() && homes.is_subset(confinement);
        let is_own = is_within(homes);
        // A group that is not listed is predefined, or is being created.
        let is_free = |group: RoleId| match self.list.roles.get(&group) {
            Some(listed) if group.is_created() => is_within(&listed.homes),
            _ => is_own || group.is_created(),
        };
        let fixed = |role: Option<&Role>| {
            let mut role = role.cloned().unwrap_or_default();
            role.memberships.retain(|it| !is_free(it.group));
            if is_own { Role { memberships: role.memberships, ..Role::default() } } else { role }
        };
        if fixed(old) == fixed(new) || is_own && new.is_none() {
            Ok(())
        } else {
            Err(confined("a role of the server"))
        }
    }
}

fn confined(what: &str) -> Error {
    Error::denied(format!("permission denied: a role that is local to its database cannot change {what}"))
        .with_hint("A superuser can make it the server's with ALTER ROLE … MERGE.")
}
