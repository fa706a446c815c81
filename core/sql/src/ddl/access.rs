//! Roles, owners, privileges and policies as catalog rows.
//!
//! Statements change [`Catalog::access`](orrery_types::catalog::Catalog::access) in memory. Every change of the catalog ends with
//! [`Change::keep_access`], which forgets what was about objects that are gone, and writes the difference. On a server, roles and the
//! privileges on databases go into the transaction's change of the server's list, and the file gets copies.

use super::alter::At;
use super::apply::Change;
use super::codec;
use crate::bind::Edit;
use orrery_base::kv::Transaction;
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_parse::ast::{AccessStatement, AlterAction};
use orrery_types::catalog::Table;
use orrery_types::catalog::access::server::Copies;
use orrery_types::catalog::access::{Access, Acl, DATABASE, ObjectKind, RoleId, schema_id};
use orrery_types::catalog::trees::{ROLES, SECURITY};
use orrery_types::shared_map::SharedMap;
use orrery_types::text::FormatSettings;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Change {
    /// `locked`: the tables that DROP OWNED was bound with.
    pub(super) fn change_access(
        &mut self,
        at: At<'_>,
        statement: &AccessStatement,
        locked: &[Arc<Table>],
    ) -> Result<()> {
        let mut edit = Edit::new(&self.catalog, at.ctx.format);
        edit.random = Some(&at.ctx.random);
        edit.apply(statement)?;
        let Edit { access, takes_id, dropped, merged, .. } = edit;
        self.catalog.access = access;
        if let Some(role) = merged {
            // It changes the server's list itself, so there is no difference left to record.
            self.catalog.merge_role(role);
            self.before.access = self.catalog.access.clone();
        }
        if takes_id {
            self.next_id()?;
        }
        match statement {
            AccessStatement::DropOwned { cascade, .. } => self.drop_objects(&dropped, locked, *cascade),
            _ => Ok(()),
        }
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
        let acl = (acl != Acl::initial(kind, owner)).then_some(acl);
        self.catalog.access.update(id, |it| (it.owner, it.acl) = (owner, acl));
        Ok(())
    }

    /// See the module.
    pub(super) fn keep_access(&mut self) -> Result<()> {
        if !self.catalog.access.is_empty() {
            self.forget_dropped();
        }
        let (mut before, mut now) = (self.before.access.clone(), self.catalog.access.clone());
        if let Some((had, has)) = self.catalog.record(&before)? {
            (before, now) = (as_stored(before, had), as_stored(now, has));
        }
        let txn = &*self.txn;
        write_difference(txn, ROLES, (&before.roles, &now.roles), |id| id.0, codec::encode_role)?;
        write_difference(txn, SECURITY, (&before.objects, &now.objects), |id| *id, codec::encode_security)
    }

    fn forget_dropped(&mut self) {
        let ids = BTreeSet::from_iter(self.catalog.objects().map(|it| it.id));
        let access = &mut self.catalog.access;
        access.objects.retain(|id, _| ids.contains(id));
        if self.catalog.schemas.len() < self.before.schemas.len() {
            access.update_roles(|role| {
                role.default_acls.retain(|it| it.schema.is_none_or(|id| ids.contains(&id)))
            });
        }
        for table in self.catalog.tables.values() {
            let is_there = |ordinal: &usize| table.columns.get(*ordinal).is_some_and(|it| !it.hidden);
            if !access.of(table.id.0).columns.keys().all(is_there) {
                access.update(table.id.0, |it| it.columns.retain(|ordinal, _| is_there(ordinal)));
            }
        }
    }

    /// Errors: 2BP01 without CASCADE where something else goes with them; 40001 when a table came to them since.
    fn drop_objects(&mut self, ids: &[u32], locked: &[Arc<Table>], cascade: bool) -> Result<()> {
        if self
            .catalog
            .tables
            .values()
            .any(|it| ids.contains(&it.id.0) && locked.iter().all(|known| known.id != it.id))
        {
            let message = "could not serialize access due to a concurrent schema change";
            return Err(Error::new(SqlState::SERIALIZATION_FAILURE, message));
        }
        // They may depend on each other in any order, so each kind cascades, and what else went is looked at afterwards.
        let views: Vec<_> = self.catalog.views.values().filter(|it| ids.contains(&it.id)).cloned().collect();
        self.drop_views(&views, true)?;
        let tables: Vec<_> =
            self.catalog.tables.values().filter(|it| ids.contains(&it.id.0)).cloned().collect();
        self.drop_tables(&tables, true)?;
        let sequences: Vec<_> =
            ids.iter().copied().filter(|id| self.catalog.sequences.contains_key(id)).collect();
        self.drop_sequences(&sequences, cascade)?;
        for id in ids.iter().rev() {
            self.drop_functions(self.catalog.functions.get(id).cloned().as_slice(), true)?;
        }
        let types: Vec<_> = ids.iter().filter_map(|id| self.catalog.types.get(id)).cloned().collect();
        self.drop_types(&types, false, true)?;
        let schemas: Vec<_> =
            ids.iter().copied().filter(|id| self.catalog.schemas.contains_key(id)).collect();
        self.drop_schemas(&schemas, locked, cascade)?;
        if cascade { Ok(()) } else { self.refuse_other_losses(ids) }
    }

    fn refuse_other_losses(&self, ids: &[u32]) -> Result<()> {
        let left = BTreeSet::from_iter(self.catalog.objects().map(|it| it.id).chain(ids.iter().copied()));
        let parts =
            |it: &Table| it.foreign_keys.len() + it.columns.iter().filter(|it| it.default.is_some()).count();
        let lost_part = |name| {
            self.catalog
                .table(name)
                .zip(self.before.table(name))
                .is_some_and(|(now, then)| parts(now) < parts(then))
        };
        let Some(other) = self.before.objects().find(|it| !left.contains(&it.id) || lost_part(it.name))
        else {
            return Ok(());
        };
        let message = "cannot drop desired object(s) because other objects depend on them";
        Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
            .with_detail(format!("{} depends on them", self.before.described(other.id)))
            .with_hint("Use DROP ... CASCADE to drop the dependent objects too."))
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
    txn: &dyn Transaction,
    tree: TreeId,
    (before, now): (&Rows<K, V>, &Rows<K, V>),
    id: fn(&K) -> u32,
    encode: fn(&V) -> Vec<u8>,
) -> Result<()> {
    for key in before.keys().filter(|key| !now.contains_key(*key)) {
        txn.delete(tree, &id(key).to_be_bytes())?;
    }
    for (key, value) in now.iter() {
        if !before.get(key).is_some_and(|old| Arc::ptr_eq(old, value) || old == value) {
            txn.put(tree, &id(key).to_be_bytes(), &encode(value))?;
        }
    }
    Ok(())
}
