//! Changes of what the catalog only keeps ([`orrery_types::catalog::declared`]), and switching foreign keys off.

use super::change::Change;
use super::{ExtensionChange, codec};
use crate::bind::Alter;
use crate::system::type_length;
use orrery_base::Result;
use orrery_parse::ast::{Name, StorageChange};
use orrery_types::catalog::declared::Extension;
use orrery_types::catalog::trees::EXTENSIONS;
use orrery_types::catalog::{CatalogFormat, Table};
use std::sync::Arc;

impl Change {
    /// Errors: 42703.
    pub(super) fn change_storage(
        &mut self,
        table: &Arc<Table>,
        column: Option<&Name>,
        change: &StorageChange,
    ) -> Result<()> {
        let ordinal = column.map(|name| Alter::new(&self.catalog, table).column(name)).transpose()?;
        let mut new = (**table).clone();
        match (change, ordinal.map(|ordinal| &mut new.columns[ordinal])) {
            (StorageChange::Options(changes), _) => new.declared.options.change(changes),
            (StorageChange::IndexOptions(name, changes), _) => {
                match new.indexes.iter_mut().find(|it| it.name == *name) {
                    Some(index) => index.declared.options.change(changes),
                    None => new.declared.key_options.change(changes),
                }
            }
            (StorageChange::Unlogged(is_unlogged), _) => new.declared.is_unlogged = *is_unlogged,
            (StorageChange::ReplicaIdentity(word), _) => new.declared.replica_identity.clone_from(word),
            // PostgreSQL has one way to store a value of fixed length.
            (StorageChange::Storage(word), Some(column)) if type_length(column.ty) < 0 => {
                column.declared.storage = Some(word.clone());
            }
            (StorageChange::Statistics(target), Some(column)) => column.declared.statistics_target = *target,
            _ => return Ok(()),
        }
        self.put_altered(new)
    }

    /// Switches the table's side of the foreign keys that it has now, and of those that refer to it. Errors: 42501 but for superusers,
    /// if there are any.
    pub(super) fn enable_triggers(&mut self, table: &Table, is_on: bool) -> Result<()> {
        let id = table.id.0;
        let is_tied = |it: &&Arc<Table>| it.foreign_keys.iter().any(|key| it.id.0 == id || key.target == id);
        let tied: Vec<Arc<Table>> = self.catalog.tables.values().filter(is_tied).cloned().collect();
        for other in tied {
            self.catalog.require_superuser("enable or disable the triggers of foreign keys")?;
            self.catalog.format.require_v4("ENABLE or DISABLE TRIGGER")?;
            let mut new = (*other).clone();
            for key in &mut new.foreign_keys {
                if other.id.0 == id {
                    key.skips_check = !is_on;
                }
                if key.target == id {
                    key.skips_actions = !is_on;
                }
            }
            self.put_altered(new)?;
        }
        Ok(())
    }

    pub(super) fn change_extension(&mut self, change: ExtensionChange) -> Result<()> {
        match change {
            ExtensionChange::Create { .. } if self.catalog.format < CatalogFormat::V4 => Ok(()),
            ExtensionChange::Create { name, schema } => {
                let extension = Extension { id: self.next_id()?, name: name.clone(), schema };
                self.txn.put(EXTENSIONS, name.as_bytes(), &codec::encode_extension(&extension))?;
                self.catalog.extensions.insert(name, extension);
                Ok(())
            }
            ExtensionChange::Drop(names) => names.iter().try_for_each(|name| {
                self.catalog.extensions.remove(name);
                self.txn.delete(EXTENSIONS, name.as_bytes()).map(drop)
            }),
        }
    }

    /// An extension goes with its schema.
    pub(super) fn keep_extensions(&mut self) -> Result<()> {
        let is_homeless =
            |it: &&Extension| it.schema.is_some_and(|id| !self.catalog.schemas.contains_key(&id));
        let names = self.catalog.extensions.values().filter(is_homeless).map(|it| it.name.clone()).collect();
        self.change_extension(ExtensionChange::Drop(names))
    }
}
