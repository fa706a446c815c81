//! Roles that files bring along: those of an older release's directory, of a restored backup, or made while no server ran.
//!
//! Copies of a name that are identical become one role of the server. Any other stays local to the databases that have it, so that nobody
//! gains another role's rights. So does a role with rights over all databases, unless the maintenance database has it, and one
//! that this server has dropped: restoring a backup must not let a dropped user into the other databases.

use super::{Draft, Roles};
use orrery_base::Result;
use orrery_types::catalog::access::server::{ListedDatabase, ListedRole, RoleList};
use orrery_types::catalog::access::{Access, Attribute, DATABASE, MembershipOptions, Role, RoleId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A database that was just opened.
pub(super) struct Arrival {
    pub(super) name: String,
    /// `None` if the list does not know its file.
    pub(super) key: Option<u32>,
    /// See [`crate::database::Database::group`].
    pub(super) group: Option<u64>,
    /// It is the maintenance database, or a cluster's first.
    pub(super) is_trusted: bool,
    /// As its file has it.
    pub(super) access: Access,
}

/// What must be equal in two copies of a role.
#[derive(PartialEq)]
struct Definition {
    /// Without its id and its memberships.
    role: Role,
    /// The predefined roles that it is in, and its own members: each name with its options. A membership belongs to its group,
    /// because that decides who gets the group's rights.
    predefined_groups: BTreeSet<(String, MembershipOptions)>,
    members: BTreeSet<(String, MembershipOptions)>,
}

/// A role in a file.
struct Found<'a> {
    /// Its database's place among the arrivals.
    place: usize,
    role: &'a Role,
    definition: Definition,
}

/// Lists the arrivals with their unknown roles. Returns the databases' keys. Errors: 54000.
pub(super) fn all(roles: &Roles, draft: &mut Draft, arrivals: &[Arrival]) -> Result<Vec<u32>> {
    let next_key = roles.next_key.load(Ordering::Relaxed);
    let by_name = unknown_roles(&draft.list, arrivals, next_key);
    // A file may come from another server. No later key may be one of its ids.
    let ids =
        arrivals.iter().flat_map(|it| it.access.roles.keys()).filter(|it| RoleList::KEYS.contains(&it.0));
    roles.next_key.fetch_max(ids.map(|it| it.0 + 1).max().unwrap_or(0), Ordering::Relaxed);
    let keys =
        arrivals.iter().map(|it| it.key.map_or_else(|| roles.new_key(), Ok)).collect::<Result<Vec<_>>>()?;
    let entry = |arrival: &Arrival| match arrival.key.and_then(|key| draft.list.databases.get(&key)) {
        Some(known) => ListedDatabase { name: arrival.name.clone(), ..ListedDatabase::clone(known) },
        None => roles.new_entry(&arrival.name, arrival.group),
    };
    let mut entries = Vec::from_iter(arrivals.iter().map(entry));
    let (before, mut adopted) = (draft.list.clone(), Vec::new());
    for (name, copies) in &by_name {
        let listed = before.server_role(name);
        let is_contested = before.roles.values().any(|it| it.role.name == *name);
        let kinds = identical(copies);
        for kind in &kinds {
            let Found { role, definition, .. } = kind[0];
            let is_trusted = kind.iter().any(|it| arrivals[it.place].is_trusted);
            let was_dropped = (RoleList::KEYS.start..next_key).contains(&role.id.0)
                && before.role(role.id).is_none()
                && !before.databases.contains_key(&role.id.0);
            let is_shared = kinds.len() == 1
                && !is_contested
                && (is_trusted || !definition.is_privileged() && !was_dropped);
            let key = match &listed {
                Some(listed) if listed_definition(&before, &listed.role) == *definition => listed.role.id,
                _ => {
                    let predefined = listed.as_ref().map(|it| it.role.id).filter(|_| is_shared);
                    let id = predefined.map_or_else(|| roles.new_key().map(RoleId), Ok)?;
                    let homes = kind.iter().filter(|_| !is_shared).map(|it| keys[it.place]).collect();
                    let role = Role { id, memberships: Vec::new(), ..role.of_all_databases() };
                    draft.change.set_role(&mut draft.list, id, Some(ListedRole { role, homes }));
                    id
                }
            };
            for copy in kind {
                entries[copy.place].ids.assign(key, copy.role.id);
                adopted.push((copy.place, copy.role.id));
            }
        }
    }
    let adopted = BTreeSet::from_iter(adopted);
    for (place, (arrival, mut entry)) in arrivals.iter().zip(entries).enumerate() {
        take_over(draft, arrival, &mut entry, |id| adopted.contains(&(place, id)));
        draft.change.set_database(&mut draft.list, keys[place], Some(entry));
    }
    Ok(keys)
}

/// The roles that the list does not know, by name. A key below `next_key` that it lacks is a role that was dropped.
fn unknown_roles<'a>(
    list: &RoleList,
    arrivals: &'a [Arrival],
    next_key: u32,
) -> BTreeMap<&'a str, Vec<Found<'a>>> {
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for (place, Arrival { key, access, .. }) in arrivals.iter().enumerate() {
        let ids = key.and_then(|key| list.databases.get(&key)).map(|it| &it.ids);
        let is_known = |role: &Role| {
            ids.map(|it| it.key(role.id))
                .is_some_and(|key| !key.is_created() || (RoleList::KEYS.start..next_key).contains(&key.0))
        };
        for role in access.roles.values().filter(|it| !is_known(it)) {
            let definition = Definition::of(role, access.roles.values().map(|it| &**it), |id| {
                Some(access.role(id)?.name.clone())
            });
            by_name.entry(role.name.as_str()).or_default().push(Found { place, role, definition });
        }
    }
    by_name
}

/// The copies in groups of identical ones.
fn identical<'a>(copies: &'a [Found<'a>]) -> Vec<Vec<&'a Found<'a>>> {
    let mut kinds: Vec<Vec<&Found<'_>>> = Vec::new();
    for copy in copies {
        match kinds.iter_mut().find(|it| it[0].definition == copy.definition) {
            Some(kind) => kind.push(copy),
            None => kinds.push(vec![copy]),
        }
    }
    kinds
}

/// Puts into the list the memberships and settings of a file's adopted roles, and the privileges on a database that it did not know.
fn take_over(
    draft: &mut Draft,
    arrival: &Arrival,
    entry: &mut ListedDatabase,
    is_adopted: impl Fn(RoleId) -> bool,
) {
    let ids = entry.ids.clone();
    for stored in arrival.access.roles.values() {
        let Some(mut listed) = draft.list.role(ids.key(stored.id)).map(Arc::unwrap_or_clone) else {
            continue;
        };
        let mut brought = stored.of_all_databases();
        brought.memberships.retain(|it| is_adopted(stored.id) || is_adopted(it.group));
        for membership in brought.renumbered(|id| ids.key(id)).memberships {
            let is_new = listed.role.memberships.iter().all(|it| it.group != membership.group);
            listed
                .role
                .memberships
                .extend((is_new && draft.list.role(membership.group).is_some()).then_some(membership));
        }
        if is_adopted(stored.id) && !stored.database_settings.is_empty() {
            entry.role_settings.insert(listed.role.id, stored.database_settings.clone());
        }
        draft.change.set_role(&mut draft.list, listed.role.id, Some(listed));
    }
    let security = arrival.access.of(DATABASE);
    if arrival.key.is_none() || security.roles().any(&is_adopted) {
        entry.security = security.renumbered(|id| ids.key(id));
    }
}

fn listed_definition(list: &RoleList, role: &Role) -> Definition {
    let of_server = list.roles.values().filter(|it| it.homes.is_empty()).map(|it| &it.role);
    Definition::of(role, of_server, |key| {
        list.role(key).filter(|_| !key.is_created()).map(|it| it.role.name.clone())
    })
}

impl Definition {
    fn of<'a>(
        role: &Role,
        all: impl Iterator<Item = &'a Role>,
        name_of: impl Fn(RoleId) -> Option<String>,
    ) -> Definition {
        let predefined = role.memberships.iter().filter(|it| !it.group.is_created());
        let member = |other: &Role| {
            let membership =
                other.memberships.iter().find(|it| it.group == role.id && role.id.is_created())?;
            Some((other.name.clone(), membership.options))
        };
        Definition {
            role: Role { id: RoleId::PUBLIC, memberships: Vec::new(), ..role.of_all_databases() },
            predefined_groups: predefined.filter_map(|it| Some((name_of(it.group)?, it.options))).collect(),
            members: all.filter_map(member).collect(),
        }
    }

    /// Whether it has rights in a database where nothing was granted to it, or is a predefined role.
    fn is_privileged(&self) -> bool {
        let attributes =
            [Attribute::Superuser, Attribute::CreateRole, Attribute::Replication, Attribute::BypassRls];
        attributes.iter().any(|it| self.role.has(*it))
            || !self.predefined_groups.is_empty()
            || self.role.name.starts_with("pg_")
    }
}
