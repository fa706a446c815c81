//! Publications as catalog rows, and how they and a replica identity follow the changes of their tables.

use super::change::Change;
use super::comments::new_name;
use orrery_base::codec::Stored;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::declared::ReplicaIdentity;
use orrery_types::catalog::publications::Publication;
use orrery_types::catalog::trees::PUBLICATIONS;
use orrery_types::catalog::{CommentedPart, Table};
use orrery_types::names;
use std::sync::Arc;

impl Change {
    pub(super) fn put_publication(&mut self, publication: Publication) -> Result<()> {
        self.catalog.format.require_v4("a publication")?;
        self.txn.put(PUBLICATIONS, &publication.id.to_be_bytes(), &publication.to_bytes())?;
        self.catalog.publications.insert(publication.id, Arc::new(publication));
        Ok(())
    }

    /// Applies `edit` to the publications that list a table or a schema, and stores those that it changes.
    pub(super) fn edit_publications_of(
        &mut self,
        member: u32,
        edit: impl Fn(&mut Publication),
    ) -> Result<()> {
        let all = self.catalog.publications.clone();
        for old in all.values().filter(|it| it.tables.contains_key(&member) || it.schemas.contains(&member)) {
            let mut new = (**old).clone();
            edit(&mut new);
            if new != **old {
                self.put_publication(new)?;
            }
        }
        Ok(())
    }

    pub(super) fn unpublish(&mut self, publication: u32, member: u32) -> Result<()> {
        self.edit_publications_of(member, |it| {
            if it.id == publication {
                it.tables.remove(&member);
                it.schemas.remove(&member);
            }
        })
    }

    /// Errors: 55000 if a listed table became unlogged; 42P16 if a column of an identity index became nullable.
    pub(super) fn keep_publications(&mut self) -> Result<()> {
        for id in self.txn.redefined() {
            let (Some(old), Some(new)) =
                (self.before.table_by_id(id).cloned(), self.catalog.table_by_id(id).cloned())
            else {
                continue;
            };
            if new.declared.is_unlogged
                && self.catalog.publications.values().any(|it| it.tables.contains_key(&id))
            {
                let message = format!(
                    "cannot change table \"{}\" to unlogged because it is part of a publication",
                    names::last(&new.name)
                );
                return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
            }
            for (from, to) in old.columns.iter().zip(&new.columns).filter(|it| it.0.name != it.1.name) {
                self.edit_publications_of(id, |it| {
                    if let Some(filter) = it.tables.get_mut(&id).and_then(|it| it.filter.as_mut()) {
                        filter.rename_column(&from.name, &to.name);
                    }
                })?;
            }
            self.keep_identity_index(&old, &new)?;
        }
        Ok(())
    }

    fn keep_identity_index(&mut self, old: &Table, new: &Table) -> Result<()> {
        let Some(name) = new.identity_index() else { return Ok(()) };
        let key = new.replica_identity().1;
        if let Some(column) = key.iter().map(|it| &new.columns[*it]).find(|it| !it.not_null) {
            return Err(Error::new(
                SqlState::INVALID_TABLE_DEFINITION,
                format!("column \"{}\" is in index used as replica identity", column.name),
            ));
        }
        if !key.is_empty() {
            return Ok(());
        }
        let mut table = new.clone();
        table.declared.replica_identity = match new_name(&CommentedPart::Index(name.to_owned()), old, new) {
            Some(CommentedPart::Index(renamed)) => ReplicaIdentity::Index(renamed),
            _ => ReplicaIdentity::DroppedIndex,
        };
        self.put_altered(table)
    }

    /// What a table stores for REPLICA IDENTITY USING INDEX. Errors: 42704, 42809, 0A000.
    pub(super) fn identity_using(&self, table: &Table, name: &str) -> Result<ReplicaIdentity> {
        if let Some(key) = table.primary_key_name.as_ref().filter(|it| names::last(it) == name) {
            return Ok(ReplicaIdentity::Index(key.clone()));
        }
        let Some(index) = table.indexes.iter().find(|it| names::last(&it.name) == name) else {
            let stored = names::schema_of(&table.name)
                .map_or_else(|| name.to_owned(), |it| names::stored_in(it, name));
            let code = if self.catalog.is_taken(&stored) {
                SqlState::WRONG_OBJECT_TYPE
            } else {
                SqlState::UNDEFINED_OBJECT
            };
            return Err(Error::new(
                code,
                format!("\"{name}\" is not an index for table \"{}\"", names::last(&table.name)),
            ));
        };
        let columns = || index.columns.iter().map(|key| &table.columns[table.declared_column(key.ordinal)]);
        let (code, flaw) = match () {
            () if !index.is_key() => (SqlState::WRONG_OBJECT_TYPE, "is not unique"),
            () if index.timing.0 => (SqlState::FEATURE_NOT_SUPPORTED, "is deferrable"),
            () if index.predicate.is_some() => (SqlState::FEATURE_NOT_SUPPORTED, "is partial"),
            () if columns().any(|it| it.hidden) => (SqlState::FEATURE_NOT_SUPPORTED, "has an expression"),
            () if columns().any(|it| !it.not_null) => (SqlState::WRONG_OBJECT_TYPE, "has a nullable column"),
            () => return Ok(ReplicaIdentity::Index(index.name.clone())),
        };
        Err(Error::new(
            code,
            format!("index \"{name}\" cannot be used as replica identity because it {flaw}"),
        ))
    }
}
