//! Changes of what the catalog only keeps ([`orrery_types::catalog::declared`]), and switching foreign keys off.

use super::ExtensionChange;
use super::alter::At;
use super::change::Change;
use crate::bind::Alter;
use crate::system::type_length;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::extensions::Members;
use orrery_parse::ast::{Name, StorageChange};
use orrery_types::catalog::declared::Extension;
use orrery_types::catalog::options::{Parameter, ParameterScope};
use orrery_types::catalog::trees::EXTENSIONS;
use orrery_types::catalog::triggers::Firing;
use orrery_types::catalog::{Node, Table};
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
            (StorageChange::ReplicaIdentity(identity), _) => {
                new.declared.replica_identity.clone_from(identity)
            }
            (StorageChange::IdentityIndex(name), _) => {
                new.declared.replica_identity = self.identity_using(table, name)?
            }
            // PostgreSQL has one way to store a value of fixed length.
            (StorageChange::Storage(word), Some(column)) if type_length(column.ty) < 0 => {
                column.declared.storage.clone_from(word);
            }
            (StorageChange::Statistics(target), Some(column)) => column.declared.statistics_target = *target,
            _ => return Ok(()),
        }
        self.put_altered(new)
    }

    /// Switches the table's side of the foreign keys that it has now, and of those that refer to it. Errors: 42501 but for superusers,
    /// if there are any.
    pub(super) fn enable_triggers(&mut self, table: &Table, is_on: bool) -> Result<()> {
        self.set_trigger_firing(table, None, if is_on { Firing::Origin } else { Firing::Disabled })?;
        let id = table.id.0;
        let is_tied = |it: &&Arc<Table>| it.foreign_keys.iter().any(|key| it.id.0 == id || key.target == id);
        let tied: Vec<Arc<Table>> = self.catalog.tables.values().filter(is_tied).cloned().collect();
        for other in tied {
            self.catalog.require_superuser("enable or disable the triggers of foreign keys")?;
            self.catalog.format.require_v4("ENABLE or DISABLE TRIGGER")?;
            let mut new = (*other).clone();
            for key in new.foreign_keys.iter_mut().filter(|key| !key.not_enforced) {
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

    pub(super) async fn change_extension(&mut self, at: At<'_>, change: ExtensionChange) -> Result<()> {
        match change {
            ExtensionChange::Create { name, schema } => self.create_extension(&name, schema),
            ExtensionChange::Move { name, schema } => self.move_extension(&name, schema),
            ExtensionChange::Drop { names, cascade } => {
                let members = names
                    .iter()
                    .filter_map(|it| self.catalog.extensions.get(it))
                    .flat_map(|it| self.catalog.members_of(it));
                let mut members = Vec::from_iter(members);
                if cascade && names.iter().any(|it| it == orrery_types::catalog::hypertable::EXTENSION) {
                    members.extend(self.catalog.hypertables().map(|it| it.id.0));
                }
                let mut roots = Vec::from_iter(members.into_iter().map(Node::Object));
                for name in &names {
                    roots.extend(super::extension_users::dropped_with(&self.catalog, name, cascade)?);
                }
                self.drop_nodes(at, &roots, cascade).await?;
                self.remove_extensions(names)
            }
        }
    }

    pub(super) fn remove_extensions(&mut self, names: Vec<String>) -> Result<()> {
        names.iter().try_for_each(|name| {
            self.catalog.extensions.remove(name);
            self.txn.delete(EXTENSIONS, name.as_bytes())
        })
    }

    /// An extension goes with its schema, or with the object that it created.
    pub(super) fn keep_extensions(&mut self) -> Result<()> {
        let is_homeless = |it: &&Extension| {
            self.catalog.members_of(it).is_empty()
                && (!self.before.members_of(it).is_empty()
                    || it.schema.is_some_and(|id| !self.catalog.schemas.contains_key(&id)))
        };
        let names = self.catalog.extensions.values().filter(is_homeless).map(|it| it.name.clone()).collect();
        self.remove_extensions(names)
    }
}

/// Errors: those of a vector index's method; 22023 if anything else has one of their options, or an index has a layout or a tier.
pub(super) fn check_vector_options(table: &Table) -> Result<()> {
    let (own, others): (Vec<_>, Vec<_>) = table.indexes.iter().partition(|it| it.kind.is_vector());
    let lists = others
        .iter()
        .map(|it| &it.declared.options)
        .chain([&table.declared.options, &table.declared.key_options]);
    let mut parameters =
        lists.flat_map(|options| options.iter()).filter_map(|option| option.name.parameter());
    let of_indexes = table.indexes.iter().map(|it| &it.declared.options).chain([&table.declared.key_options]);
    let for_tables = [Parameter::Layout, Parameter::Tier]
        .into_iter()
        .find(|&parameter| of_indexes.clone().any(|options| options.has(parameter)));
    let for_vectors = parameters.find(|parameter| parameter.scope() == ParameterScope::VectorIndex);
    if let Some(name) = for_vectors.or(for_tables).map(Parameter::name) {
        return Err(Error::new(
            SqlState::INVALID_PARAMETER_VALUE,
            format!("unrecognized parameter \"{name}\""),
        ));
    }
    own.into_iter().try_for_each(|index| orrery_exec::methods::method_of(index).validate(table, index))
}
