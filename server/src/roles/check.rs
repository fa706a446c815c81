//! Whether a change still fits the list. Transactions in different databases share no lock, so each is checked when it commits.

use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::access::server::{ListChange, ListedDatabase, ListedRole, RoleList};
use orrery_types::catalog::access::{RoleId, has_dependents};
use std::collections::BTreeSet;

/// Errors: 40001 if another transaction has changed the same role or database; 42710, 42704, 0LP01, 2BP01.
pub(super) fn change(list: &RoleList, change: &ListChange) -> Result<()> {
    let are_roles_as_found = change.roles.iter().all(|(key, it)| list.roles.get(key) == it.before.as_ref());
    if !are_roles_as_found
        || change.databases.iter().any(|(key, it)| list.databases.get(key) != it.before.as_ref())
    {
        return Err(conflict());
    }
    let after = list.with(change);
    for replaced in change.roles.values() {
        let Some(role) = &replaced.after else { continue };
        if replaced.before.as_ref().is_none_or(|it| it.role.name != role.role.name) {
            name_is_free(&after, role, replaced.before.is_some())?;
        }
        groups_are_sound(&after, role)?;
    }
    for dropped in change.dropped() {
        let key = dropped.role.id;
        let naming = after.databases.values().filter(|it| it.security.roles().any(|it| it == key));
        let lines = Vec::from_iter(naming.map(|it| format!("privileges for database {}", it.name)));
        if !lines.is_empty() {
            return Err(has_dependents(&dropped.role.name, &lines));
        }
        if after.roles.values().flat_map(|it| &it.role.memberships).any(|it| it.group == key) {
            return Err(conflict());
        }
    }
    for (key, replaced) in &change.databases {
        let known = replaced.before.as_deref().map(named_in).unwrap_or_default();
        let Some(entry) = &replaced.after else { continue };
        named_in(entry).difference(&known).try_for_each(|role| exists_in(&after, (*key, entry), *role))?;
    }
    Ok(())
}

fn conflict() -> Error {
    Error::new(
        SqlState::SERIALIZATION_FAILURE,
        "could not serialize access due to a concurrent change of roles",
    )
}

/// A new role of the server may have the name of local ones, which hide it. A renamed one may not: it may own something where they are.
fn name_is_free(list: &RoleList, role: &ListedRole, is_renamed: bool) -> Result<()> {
    let mut others =
        list.roles.values().filter(|it| it.role.name == role.role.name && it.role.id != role.role.id);
    match others.any(|it| is_renamed || it.homes.is_empty() || !it.homes.is_disjoint(&role.homes)) {
        true => {
            Err(Error::new(SqlState::DUPLICATE_OBJECT, format!("role \"{}\" already exists", role.role.name)))
        }
        false => Ok(()),
    }
}

fn groups_are_sound(list: &RoleList, role: &ListedRole) -> Result<()> {
    let (mut next, mut seen) =
        (Vec::from_iter(role.role.memberships.iter().map(|it| it.group)), BTreeSet::new());
    while let Some(key) = next.pop() {
        if key == role.role.id {
            let message = format!("role \"{}\" would be a member of itself", role.role.name);
            return Err(Error::new(SqlState::INVALID_GRANT_OPERATION, message));
        }
        if seen.insert(key) {
            next.extend(list.role(key).ok_or_else(conflict)?.role.memberships.iter().map(|it| it.group));
        }
    }
    Ok(())
}

fn named_in(database: &ListedDatabase) -> BTreeSet<RoleId> {
    let all = database.security.roles().chain(database.role_settings.keys().copied());
    all.filter(|it| *it != RoleId::PUBLIC).collect()
}

fn exists_in(list: &RoleList, (database, entry): (u32, &ListedDatabase), key: RoleId) -> Result<()> {
    let role = list.role(key).ok_or_else(conflict)?;
    let name = &role.role.name;
    if list.role_in(database, name).is_some_and(|it| it.role.id == key) {
        return Ok(());
    }
    let message = format!("role \"{name}\" of this database does not exist in database \"{}\"", entry.name);
    Err(Error::new(SqlState::UNDEFINED_OBJECT, message).with_hint(list.warning(name).unwrap_or_default()))
}
