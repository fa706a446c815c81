//! GRANT and REVOKE of privileges, and ALTER DEFAULT PRIVILEGES.

use crate::bind::access::Edit;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{DefaultPrivileges, Granting, Name, Objects, PrivilegeName};
use orrery_types::catalog::access::{
    Acl, DefaultAcl, Grant, Object, ObjectKind, PostgresVersion, Privileges, RoleId, Security,
};
use orrery_types::names;

impl Edit<'_> {
    /// Errors: 42501 for who has no privilege on an object at all; 0LP01; 2BP01 where others' grants rest on what is revoked.
    pub(super) fn privileges(
        &mut self,
        names: &[PrivilegeName],
        objects: &Objects,
        granting: &Granting,
    ) -> Result<()> {
        let grantees = self.checked_grantees(granting)?;
        let objects = match objects {
            // Schemas grant built-in functions, which every role may call already.
            Objects::Functions(functions) if !granting.is_revoke => {
                let mut others = functions.clone();
                others.retain(|function| !self.context().binder().names().means_built_in_function(function));
                &Objects::Functions(others)
            }
            _ => objects,
        };
        for object in self.objects(objects)? {
            for (column, wanted) in self.wanted(&object, names, granting)? {
                let (grantor, held) = self.grantor(&object, column, wanted)?;
                if held.is_empty() || held != wanted && names.iter().all(|it| it.name.is_some()) {
                    let which = if held.is_empty() { "no" } else { "not all" };
                    let what = if granting.is_revoke { "could be revoked" } else { "were granted" };
                    self.notices
                        .push(format!("{which} privileges {what} for \"{}\"", names::last(object.name)));
                }
                let change = |acl: &mut Acl| apply(acl, granting, &grantees, grantor, held);
                self.access.update(object.id, |security| match column {
                    Some(column) => change(security.columns.entry(column).or_default()),
                    None => {
                        change(security.acl.insert(security.acl_of(object.kind)));
                        security.columns.values_mut().filter(|_| granting.is_revoke).for_each(change);
                    }
                });
            }
            if self.access.update(object.id, Security::drop_abandoned) && !granting.cascade {
                return Err(Error::new(
                    SqlState::DEPENDENT_OBJECTS_STILL_EXIST,
                    "dependent privileges exist",
                )
                .with_hint("Use CASCADE to revoke them too."));
            }
        }
        Ok(())
    }

    /// Errors: 42501, 0LP01.
    pub(super) fn default_privileges(&mut self, change: &DefaultPrivileges) -> Result<()> {
        let DefaultPrivileges { roles, schemas, privileges, kind, granting } = change;
        if privileges.iter().any(|it| !it.columns.is_empty()) {
            return Err(invalid("default privileges cannot be set for columns"));
        }
        if *kind == ObjectKind::Schema && !schemas.is_empty() {
            return Err(invalid("cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS"));
        }
        let (grantees, wanted) =
            (self.checked_grantees(granting)?, self.of_whole(privileges, *kind, granting)?);
        let mut schemas = schemas.iter().map(|it| self.schema(it).map(Some)).collect::<Result<Vec<_>>>()?;
        if schemas.is_empty() {
            schemas.push(None);
        }
        for id in self.roles(roles)? {
            if !self.access.inherits(self.user, id) {
                self.catalog.require_member(id)?;
            }
            for &schema in &schemas {
                self.access.update_role(id, |role| {
                    let mut acl = role.default_acl(schema, *kind);
                    apply(&mut acl, granting, &grantees, id, wanted);
                    if schema.is_none() {
                        // An owner needs no grant of it, and the list may be the initial one again.
                        acl.remove(Grant::plain(id, id, Privileges::MAINTAIN));
                    }
                    acl.0.sort_by_key(|it| it.grantee);
                    role.default_acls.retain(|it| (it.schema, it.kind) != (schema, *kind));
                    if acl != role.default_acl(schema, *kind) {
                        role.default_acls.push(DefaultAcl { schema, kind: *kind, acl });
                    }
                });
            }
        }
        Ok(())
    }

    fn checked_grantees(&self, granting: &Granting) -> Result<Vec<RoleId>> {
        let grantees = self.grantees(&granting.grantees)?;
        if granting.option && !granting.is_revoke && grantees.contains(&RoleId::PUBLIC) {
            return Err(invalid("grant options can only be granted to roles"));
        }
        match &granting.granted_by {
            Some(name) if self.role(name)? != self.user => {
                Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, "grantor must be current user"))
            }
            _ => Ok(grantees),
        }
    }

    /// The privileges that are named: of the whole object, and of columns by ordinal.
    fn wanted(
        &self,
        object: &Object<'_>,
        names: &[PrivilegeName],
        granting: &Granting,
    ) -> Result<Vec<(Option<usize>, Privileges)>> {
        let columns = self.catalog.columns_of(object);
        let mut all = vec![(None, self.of_whole(names, object.kind, granting)?)];
        for name in names {
            for column in &name.columns {
                if object.kind != ObjectKind::Table {
                    return Err(invalid("column privileges are only valid for relations"));
                }
                let Some((ordinal, _)) = columns.iter().find(|it| it.1 == column.text) else {
                    let message =
                        format!("column \"{}\" of relation \"{}\" does not exist", column.text, object.name);
                    return Err(Error::new(SqlState::UNDEFINED_COLUMN, message));
                };
                all.push((Some(*ordinal), privilege(name.name.as_ref(), Privileges::OF_COLUMNS, "column")?));
            }
        }
        all.retain(|it| !it.1.is_empty());
        Ok(all)
    }

    /// The privileges that are named without columns.
    fn of_whole(&self, names: &[PrivilegeName], kind: ObjectKind, granting: &Granting) -> Result<Privileges> {
        // GRANT ALL gives no more than in the version that the session reports.
        let is_of_version_15 =
            !granting.is_revoke && self.catalog.viewer.postgres_version < PostgresVersion::V18;
        let mut all = Privileges::NONE;
        for PrivilegeName { name, .. } in names.iter().filter(|named| named.columns.is_empty()) {
            let possible = if name.is_none() && is_of_version_15 { kind.all() } else { kind.grantable() };
            all = all | privilege(name.as_ref(), possible, kind.word())?;
        }
        Ok(all)
    }

    /// In whose name the user grants, and what of `wanted` that role may: the nearest that may the most.
    fn grantor(
        &self,
        object: &Object<'_>,
        column: Option<usize>,
        wanted: Privileges,
    ) -> Result<(RoleId, Privileges)> {
        let access = &self.catalog.access;
        let security = access.of(object.id);
        if access.is_superuser(self.user) {
            return Ok((security.owner, wanted));
        }
        let mut acl = access.effective_acl(object.id, object.kind);
        acl.0.extend(column.and_then(|it| security.columns.get(&it)).iter().flat_map(|it| &it.0));
        let roles = access.inherited(self.user);
        let best =
            roles.iter().map(|it| (*it, acl.options_of(*it) & wanted)).min_by_key(|it| it.1.0.count_zeros());
        best.filter(|it| !it.1.is_empty() || acl.allows(&roles, object.kind.grantable()))
            .ok_or_else(|| self.catalog.denied(object.id))
    }
}

fn apply(acl: &mut Acl, granting: &Granting, grantees: &[RoleId], grantor: RoleId, privileges: Privileges) {
    for &grantee in grantees {
        let plain = Grant::plain(grantee, grantor, privileges);
        match (granting.is_revoke, granting.option) {
            (false, false) => acl.add(plain),
            (false, true) => acl.add(Grant { options: privileges, ..plain }),
            (true, false) => acl.remove(plain),
            (true, true) => acl.remove(Grant { privileges: Privileges::NONE, options: privileges, ..plain }),
        }
    }
}

/// The one of `all` that has this name; without a name, all. Errors: 42601, 0LP01.
fn privilege(name: Option<&Name>, all: Privileges, kind: &str) -> Result<Privileges> {
    let Some(name) = name else { return Ok(all) };
    match Privileges::named(&name.text) {
        Some(found) if all.intersects(found) => Ok(found),
        Some(found) => Err(invalid(&format!("invalid privilege type {} for {kind}", found.name()))),
        None => {
            Err(Error::new(SqlState::SYNTAX_ERROR, format!("unrecognized privilege type \"{}\"", name.text)))
        }
    }
}

fn invalid(message: &str) -> Error {
    Error::new(SqlState::INVALID_GRANT_OPERATION, message)
}
