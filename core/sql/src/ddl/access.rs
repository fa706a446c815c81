//! Roles, owners, privileges and policies as catalog rows.
//!
//! Statements change [`Catalog::access`](orrery_types::catalog::Catalog::access) in memory. Every change of the catalog ends with
//! [`Change::keep_access`], which forgets what was about objects that are gone, and writes the difference. On a server, roles and the
//! privileges on databases go into the transaction's change of the server's list, and the file gets copies.

use super::alter::At;
use super::change::Change;
use super::codec;
use super::drop::has_object;
use super::locks::CatalogWriter;
use crate::bind::Edit;
use crate::system::large_objects;
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_parse::ast::{AccessStatement, AlterAction};
use orrery_types::catalog::access::PUBLIC_SCHEMA;
use orrery_types::catalog::access::server::Copies;
use orrery_types::catalog::access::{Access, Acl, DATABASE, ObjectKind, RoleId, schema_id};
use orrery_types::catalog::trees::{ROLES, SECURITY};
use orrery_types::catalog::triggers::Firing;
use orrery_types::catalog::{CatalogFormat, Table};
use orrery_types::shared_map::SharedMap;
use orrery_types::text::FormatSettings;
use std::sync::Arc;

impl Change {
    pub(super) async fn change_access(&mut self, at: At<'_>, statement: &AccessStatement) -> Result<()> {
        let (access, takes_id, dropped, merged, redefined, publication) = {
            let mut edit = Edit::new(&self.catalog, at.ctx.format);
            edit.random = Some(&at.ctx.random);
            edit.apply(statement)?;
            (edit.access, edit.takes_id, edit.dropped, edit.merged, edit.redefined, edit.publication)
        };
        self.catalog.access = access;
        if matches!(statement, AccessStatement::Rule { .. }) && !redefined.is_empty() {
            self.catalog.format.require(CatalogFormat::V12, "a rule")?;
        }
        for id in redefined {
            self.catalog.format.require_v4("a trigger")?;
            // A new version tells older snapshots that they must not write without the trigger.
            self.catalog
                .table_by_id(id)
                .cloned()
                .map_or(Ok(()), |table| self.put_altered((*table).clone()))?;
        }
        if let Some(role) = merged {
            // It changes the server's list itself, so there is no difference left to record.
            self.catalog.merge_role(role);
            self.before.access = self.catalog.access.clone();
        }
        if takes_id {
            let assumed = self.catalog.next_tree;
            self.is_outdated |= self.next_id()? != assumed;
        }
        publication.map_or(Ok(()), |it| self.put_publication(it))?;
        match statement {
            AccessStatement::DropOwned { cascade, .. } => self.drop_ids(at, dropped, *cascade).await,
            AccessStatement::Publication(_) if !dropped.is_empty() => self.drop_ids(at, dropped, false).await,
            _ => Ok(()),
        }
    }

    /// ENABLE or DISABLE TRIGGER, of one or of all that users have made. Errors: 42704.
    pub(super) fn set_trigger_firing(
        &mut self,
        table: &Table,
        name: Option<&str>,
        firing: Firing,
    ) -> Result<()> {
        let named = self
            .catalog
            .triggers_of(table.id.0)
            .into_iter()
            .filter(|it| name.is_none_or(|name| it.trigger.name == name));
        let named: Vec<(u32, u32)> = named.map(|it| (it.owner, it.trigger.id)).collect();
        if named.is_empty() {
            return name.map_or(Ok(()), |name| {
                Err(Error::new(
                    SqlState::UNDEFINED_OBJECT,
                    format!("trigger \"{name}\" for table \"{}\" does not exist", table.name),
                ))
            });
        }
        let below: Vec<u32> =
            self.catalog.descendants(table).iter().map(|it| it.id.0).chain([table.id.0]).collect();
        for (owner, id) in named {
            self.catalog.access.update(owner, |security| {
                for trigger in security.triggers.iter_mut().filter(|it| it.id == id) {
                    trigger.partition_firings.retain(|it| !below.contains(&it.0));
                    if owner == table.id.0 {
                        trigger.firing = firing
                    } else {
                        trigger.partition_firings.push((table.id.0, firing))
                    }
                }
            });
        }
        self.put_altered(table.clone())
    }

    /// ENABLE or DISABLE RULE. Errors: 42704.
    pub(super) fn set_rule_firing(&mut self, table: &Table, name: &str, firing: Firing) -> Result<()> {
        let Some(place) = self.catalog.access.of(table.id.0).rules.iter().position(|rule| rule.name == name)
        else {
            return Err(Error::new(
                SqlState::UNDEFINED_OBJECT,
                format!("rule \"{name}\" for relation \"{}\" does not exist", table.name),
            ));
        };
        self.catalog.access.update(table.id.0, |security| security.rules[place].firing = firing);
        self.put_altered(table.clone())
    }

    /// The actions of ALTER TABLE that are about access. Tables that inherit do not follow.
    pub(super) fn alter_table_access(&mut self, table: &Table, actions: &[AlterAction]) -> Result<()> {
        let mut edit = Edit::new(&self.catalog, FormatSettings::default());
        edit.alter_table(table.id.0, actions)?;
        self.catalog.access = edit.access;
        Ok(())
    }

    /// The id for a new object of the current user's.
    pub(super) fn new_object(&mut self, kind: ObjectKind, stored: &str) -> Result<u32> {
        let id = self.next_id()?;
        self.give(id, kind, schema_id(stored), self.catalog.viewer.current).map(|()| id)
    }

    /// Gives a new object its owner, and that role's default privileges. Errors: 42704 when the role is gone.
    pub(super) fn give(
        &mut self,
        id: u32,
        kind: ObjectKind,
        schema: Option<u32>,
        owner: RoleId,
    ) -> Result<()> {
        let gone = || Error::new(SqlState::UNDEFINED_OBJECT, "the role does not exist any more");
        let role = self.catalog.access.role(owner).ok_or_else(gone)?;
        let mut acl = role.default_acl(None, kind);
        role.default_acl(schema, kind).0.into_iter().for_each(|grant| acl.add(grant));
        acl.0.sort_by_key(|it| it.grantee);
        // Default privileges must not open the storage of large objects.
        let is_storage =
            self.catalog.schemas.get(&schema.unwrap_or(id)).is_some_and(|name| name == large_objects::SCHEMA);
        let acl = (!is_storage && acl != Acl::initial(kind, owner)).then_some(acl);
        self.catalog.access.update(id, |it| (it.owner, it.acl) = (owner, acl));
        Ok(())
    }

    /// See the module.
    pub(super) fn keep_access(&mut self) -> Result<()> {
        if !self.catalog.access.is_empty() {
            self.forget_dropped();
        }
        let (mut before, mut now) = (self.before.access.clone(), self.catalog.access.clone());
        if now.roles.difference(&before.roles).any(|(_, role)| role.needs_format_12())
            || now.objects.difference(&before.objects).any(|(_, security)| security.needs_format_12())
        {
            self.catalog.format.require(CatalogFormat::V12, "this privilege, role or membership")?;
        }
        if let Some((had, has)) = self.catalog.record(&before)? {
            (before, now) = (as_stored(before, had), as_stored(now, has));
        }
        let txn = &self.txn;
        write_difference(txn, ROLES, (&before.roles, &now.roles), |id| id.0, codec::encode_role)?;
        write_difference(txn, SECURITY, (&before.objects, &now.objects), |id| *id, codec::encode_security)
    }

    fn forget_dropped(&mut self) {
        for id in self.txn.redefined() {
            let (exists, table, access) = (
                has_object(&self.catalog, id),
                self.catalog.table_by_id(id).cloned(),
                &mut self.catalog.access,
            );
            if !exists {
                access.objects.remove(&id);
            }
            if !exists && (id == PUBLIC_SCHEMA || self.before.schemas.contains_key(&id)) {
                access.update_roles(|role| role.default_acls.retain(|it| it.schema != Some(id)));
            }
            let Some(table) = table else { continue };
            let is_there = |ordinal: &usize| table.columns.get(*ordinal).is_some_and(|it| !it.hidden);
            if !access.of(id).columns.keys().all(is_there) {
                access.update(id, |it| it.columns.retain(|ordinal, _| is_there(ordinal)));
            }
        }
    }
}

/// The rows of a served database's file: with copies in place of what the server keeps.
fn as_stored(mut access: Access, copies: Copies) -> Access {
    for id in access.other_databases.keys().chain([&DATABASE]) {
        access.objects.remove(id);
    }
    if let Some(security) = copies.database {
        access.objects.insert(DATABASE, security);
    }
    Access { roles: copies.roles, ..access }
}

type Rows<K, V> = SharedMap<K, Arc<V>>;

fn write_difference<K: Ord, V: PartialEq>(
    txn: &CatalogWriter,
    tree: TreeId,
    (before, now): (&Rows<K, V>, &Rows<K, V>),
    id: fn(&K) -> u32,
    encode: fn(&V) -> Vec<u8>,
) -> Result<()> {
    for (key, _) in before.difference(now).filter(|it| !now.contains_key(&it.0)) {
        txn.delete(tree, &id(key).to_be_bytes())?;
    }
    for (key, value) in now.difference(before) {
        txn.put(tree, &id(key).to_be_bytes(), &encode(value))?;
    }
    Ok(())
}
