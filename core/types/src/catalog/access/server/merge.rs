//! ALTER ROLE … MERGE: one of the roles of a name becomes the server's, and takes the place of the others.

use super::{ListedDatabase, ListedRole, Served};
use crate::catalog::Catalog;
use crate::catalog::access::{Membership, RoleId};
use std::collections::BTreeSet;

impl Catalog {
    /// The role of this id keeps its password and attributes, and gets what the others own and were granted. Their memberships are kept
    /// only where the other end is local, so nobody gains rights in a further database through them.
    pub fn merge_role(&mut self, id: RoleId) {
        let Some(mut served) = self.access.served.as_deref().cloned() else { return };
        served.merge(served.ids.key(id));
        self.follow(&served.server, served.change);
    }
}

impl Served {
    fn merge(&mut self, key: RoleId) {
        let before = self.list.clone();
        let Some(winner) = before.role(key) else { return };
        let name = &winner.role.name;
        let target = before.server_role(name).map_or(key, |it| it.role.id);
        let namesakes = before.roles.values().filter(|it| it.role.name == *name).map(|it| it.role.id);
        let merged = BTreeSet::from_iter(namesakes.chain([target]));
        let renumber = |key| if merged.contains(&key) { target } else { key };
        let is_local = |key| before.roles.get(&key).is_some_and(|it| !it.homes.is_empty());
        let is_loser = |it: RoleId| merged.contains(&it) && it != key;
        let mut role = winner.role.clone();
        let of_losers =
            before.roles.values().filter(|it| is_loser(it.role.id)).flat_map(|it| &it.role.memberships);
        role.memberships.extend(of_losers.filter(|it| is_local(it.group)));
        for other in before.roles.values().filter(|it| !merged.contains(&it.role.id)) {
            let mut member = other.role.clone();
            member.memberships.retain(|it| !is_loser(it.group) || !other.homes.is_empty());
            let mut member = member.renumbered(renumber);
            without_repeats(&mut member.memberships);
            let changed = ListedRole { role: member, homes: other.homes.clone() };
            self.change.set_role(&mut self.list, other.role.id, Some(changed));
        }
        merged.iter().for_each(|it| self.change.set_role(&mut self.list, *it, None));
        without_repeats(&mut role.memberships);
        self.change.set_role(&mut self.list, target, Some(ListedRole::of_server(role.renumbered(renumber))));
        for (&database, entry) in before.databases.iter() {
            let mut entry = ListedDatabase::clone(entry);
            if let Some(there) = before.role_in(database, name).map(|it| it.role.id) {
                entry.ids.assign(target, entry.ids.id(there));
                let settings = entry.role_settings.remove(&there);
                entry.role_settings.retain(|key, _| !merged.contains(key));
                entry.role_settings.extend(settings.map(|it| (target, it)));
            }
            entry.security = entry.security.renumbered(renumber);
            self.change.set_database(&mut self.list, database, Some(entry));
        }
    }
}

fn without_repeats(memberships: &mut Vec<Membership>) {
    let mut seen = BTreeSet::new();
    memberships.retain(|it| seen.insert(it.group));
}
