//! OWNER TO, REASSIGN OWNED, DROP OWNED, and what keeps a role from being dropped.

use crate::bind::access::Edit;
use crate::bind::access::edit::passed;
use crate::bind::definitions::DdlBinder;
use crate::ddl::Ddl;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{AccessStatement, AlterAction, Name, Objects, RoleName, TableAccess};
use orrery_types::catalog::access::{
    Acl, Attribute, DATABASE, Object, ObjectKind, PUBLIC_SCHEMA, Privileges, RoleId, Security, has_dependents,
};
use std::sync::Arc;

impl DdlBinder<'_, '_> {
    /// ALTER TABLE … OWNER TO of a view or a sequence.
    pub(crate) fn relation_owner(&self, name: &Name, to: &RoleName) -> Result<Ddl> {
        let (tag, object) = ("ALTER TABLE", Objects::Named(ObjectKind::Table, vec![name.clone()]));
        self.access_statement(&Arc::new(AccessStatement::Owner {
            tag,
            object,
            if_exists: false,
            to: to.clone(),
        }))
    }

    /// What the user should know of the actions of ALTER TABLE that are about access. Errors: theirs.
    pub(crate) fn access_notices(&self, table: u32, actions: &[AlterAction]) -> Result<Vec<String>> {
        let mut edit = Edit::new(self.catalog, self.binder.reading.format);
        edit.alter_table(table, actions).map(|()| edit.notices)
    }
}

impl Edit<'_> {
    /// Carries out the actions of ALTER TABLE that are about access. Errors: 42501, 42704.
    pub(crate) fn alter_table(&mut self, table: u32, actions: &[AlterAction]) -> Result<()> {
        for action in actions {
            let AlterAction::Access(action) = action else { continue };
            self.catalog.require_owner(table)?;
            match action {
                TableAccess::RowSecurity(is_on) => self.access.update(table, |it| it.row_security = *is_on),
                TableAccess::ForceRowSecurity(is_on) => {
                    self.access.update(table, |it| it.forces_row_security = *is_on)
                }
                TableAccess::Owner(to) => match (self.role(to), self.catalog.object(table)) {
                    (Err(error), _) if self.is_lenient() => self.notices.push(passed(&error)),
                    (to, Some(object)) => self.change_owner(&object, to?)?,
                    (_, None) => return Err(Error::internal("a table that is no object")),
                },
            }
        }
        Ok(())
    }

    /// Nobody gives away what the new owner could not have made. Errors: 42501; 0A000 for a column's sequence.
    pub(super) fn change_owner(&mut self, object: &Object<'_>, to: RoleId) -> Result<()> {
        let catalog = self.catalog;
        catalog.require_owner(object.id)?;
        if self.access.of(object.id).owner == to {
            return Ok(());
        }
        if let Some((table, _)) = catalog.sequences.get(&object.id).and_then(|it| it.owner) {
            let message = format!("cannot change owner of sequence \"{}\"", object.name);
            let detail = format!("It is linked to {}.", catalog.described(table));
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
        }
        catalog.require_member(to)?;
        match object.kind {
            _ if self.access.is_superuser(self.user) => {}
            _ if let Some(it) = catalog.publications.get(&object.id) => {
                self.check_publication_owner(it, to)?
            }
            ObjectKind::Database if self.access.may(self.user, Attribute::CreateDb) => {}
            ObjectKind::Database => {
                return Err(Error::denied("permission denied to change owner of database"));
            }
            ObjectKind::Schema => {
                catalog.require(self.user, DATABASE, ObjectKind::Database, Privileges::CREATE)?
            }
            _ => catalog.require_schema(to, object.name, Privileges::CREATE)?,
        }
        let linked = catalog.sequences.values().filter(|it| it.owner.is_some_and(|it| it.0 == object.id));
        for id in linked.map(|it| it.id).chain([object.id]) {
            self.access.update(id, |it| it.set_owner(to));
        }
        Ok(())
    }

    pub(super) fn reassign_owned(&mut self, roles: &[RoleName], to: &RoleName) -> Result<()> {
        let (catalog, roles, to) = (self.catalog, self.own_roles(roles, "reassign")?, self.role(to)?);
        let mut owned = catalog.objects().filter(|it| roles.contains(&catalog.access.of(it.id).owner));
        owned.try_for_each(|object| self.change_owner(&object, to))
    }

    pub(super) fn drop_owned(&mut self, roles: &[RoleName]) -> Result<()> {
        let roles = self.own_roles(roles, "drop")?;
        for (&id, security) in self.catalog.access.objects.iter() {
            match (roles.contains(&security.owner), id) {
                (true, _) if self.catalog.databases().any(|it| it.0 == id) => {}
                (true, PUBLIC_SCHEMA) => return Err(Error::unsupported("dropping the schema \"public\"")),
                (true, _) => self.dropped.push(id),
                // Else a role could free itself of a restrictive policy.
                (false, _) if !self.catalog.access.owns(self.user, id) => {}
                (false, _) => self.access.update(id, |it| forget(it, &roles)),
            }
        }
        self.access.update_roles(|role| {
            let is_named = roles.contains(&role.id);
            role.default_acls.retain_mut(|it| {
                it.acl.0.retain(|it| !roles.contains(&it.grantee));
                let unchanged =
                    if it.schema.is_some() { Acl::default() } else { Acl::initial(it.kind, role.id) };
                !is_named && it.acl != unchanged
            });
        });
        Ok(())
    }

    /// Errors: 2BP01.
    pub(super) fn refuse_dependents(&self, role: RoleId) -> Result<()> {
        let system = (!role.is_created()).then(|| "the database system".to_owned());
        let dependents = self.catalog.dependents_of(role).into_iter().map(|it| it.1);
        let lines = Vec::from_iter(system.into_iter().chain(dependents));
        if lines.is_empty() { Ok(()) } else { Err(has_dependents(self.access.name_of(role), &lines)) }
    }

    /// Roles whose objects the user may dispose of. Errors: 42501, 2BP01.
    fn own_roles(&self, names: &[RoleName], verb: &str) -> Result<Vec<RoleId>> {
        let roles = self.roles(names)?;
        if !roles.iter().all(|it| self.access.inherits(self.user, *it)) {
            return Err(Error::denied(format!("permission denied to {verb} objects")));
        }
        if !roles.iter().all(|it| it.is_created()) {
            let message = format!("cannot {verb} objects of a role that the database system requires");
            return Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message));
        }
        Ok(roles)
    }
}

/// Takes the roles out of an object's grants and policies.
fn forget(security: &mut Security, roles: &[RoleId]) {
    for acl in security.acl.iter_mut().chain(security.columns.values_mut()) {
        acl.0.retain(|it| !roles.contains(&it.grantee));
    }
    security.drop_abandoned();
    security.policies.retain_mut(|policy| {
        policy.roles.retain(|it| !roles.contains(it));
        !policy.roles.is_empty()
    });
}
