//! The tables that a change of rows reaches through foreign keys, with all that cascading actions need of them.

use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::TableScope;
use orrery_base::{Error, Result};
use orrery_plan::{PartitionedChange, Referrer, Related, Relations};
use orrery_types::catalog::{Action, Catalog, ForeignKey, Table};
use std::collections::BTreeMap;
use std::sync::Arc;

impl DmlBinder<'_, '_> {
    /// The foreign keys around a table. `leaves`: referenced rows may go or get other keys.
    pub(crate) fn relations(&mut self, table: &Arc<Table>, leaves: bool) -> Result<Option<Arc<Relations>>> {
        let catalog = self.catalog;
        let line = catalog.partition_line(table);
        let refers = |other: &Arc<Table>| {
            other.foreign_keys.iter().any(|key| line.iter().any(|it| it.id.0 == key.target))
        };
        let is_tied = !table.foreign_keys.is_empty() || table.indexes.iter().any(|index| index.timing.0);
        let is_referred =
            || leaves && catalog.tables_around(line.iter().map(|it| it.id)).into_iter().any(refers);
        if !is_tied && !is_referred() {
            return Ok(None);
        }
        let mut relations = Relations::default();
        let mut roots: BTreeMap<u32, Arc<PartitionedChange>> = BTreeMap::new();
        let (own, mut open) = (table.id, vec![(table.clone(), leaves)]);
        while let Some((table, leaves)) = open.pop() {
            let mut referrers = Vec::new();
            let line = catalog.partition_line(&table);
            for other in catalog.tables_around(line.iter().filter(|_| leaves).map(|it| it.id)) {
                for key in &other.foreign_keys {
                    let Some(target) = line.iter().find(|it| it.id.0 == key.target) else { continue };
                    let target_columns = match target.id == table.id {
                        true => key.target_columns.clone(),
                        false => table
                            .columns_like(target, &key.target_columns)
                            .ok_or_else(|| Error::corrupt("a partition lacks a column of its table"))?,
                    };
                    referrers.push(Referrer {
                        table: other.id.0,
                        key: ForeignKey { target_columns, ..key.clone() },
                    });
                    let acts = |action: Action| !matches!(action, Action::NoAction | Action::Restrict);
                    let is_known = relations.tables.get(&other.id.0).is_some_and(|it| it.is_changed);
                    if (acts(key.on_delete) || acts(key.on_update)) && !is_known && other.id != table.id {
                        open.push((other.clone(), true));
                    } else {
                        relations.tables.entry(other.id.0).or_insert_with(|| bystander(catalog, other));
                    }
                }
            }
            for key in &table.foreign_keys {
                let target = catalog.table_by_id(key.target);
                let target = target.ok_or_else(|| Error::corrupt("a foreign key refers to no table"))?;
                relations.tables.entry(key.target).or_insert_with(|| bystander(catalog, target));
                for part in catalog.leaves(target) {
                    relations.tables.entry(part.id.0).or_insert_with(|| bystander(catalog, &part));
                }
            }
            let scope = TableScope::new(self.binder, &table, &table.name);
            // What a foreign key does to a table is done as the table's owner.
            let owner = self.binder.access().owner_as_actor(table.id.0);
            let as_owner = &mut self.binder.acting_as(&owner);
            let generated = as_owner.for_table(&table).generated(&scope)?;
            let checks = as_owner.for_table(&table).checks(&scope)?;
            let defaults = DmlBinder::new(as_owner).defaults_of_keys(&table)?;
            let id = table.id.0;
            let parts = catalog.leaves(&table);
            let root = line.last().filter(|root| root.id != table.id && table.id != own);
            let root = match root {
                Some(root) if !roots.contains_key(&root.id.0) => {
                    let members = DmlBinder::new(as_owner).members(root, &Default::default())?;
                    roots.insert(root.id.0, members.clone());
                    Some(members)
                }
                root => root.and_then(|root| roots.get(&root.id.0).cloned()),
            };
            let is_changed = true;
            let related = Related { table, parts, referrers, is_changed, generated, checks, defaults, root };
            relations.tables.insert(id, related);
        }
        Ok(Some(Arc::new(relations)))
    }

    /// For each column what SET DEFAULT gives it; NULL for those that are in no foreign key.
    fn defaults_of_keys(&mut self, table: &Table) -> Result<Vec<orrery_expr::Expr>> {
        let line = self.catalog.partition_line(table);
        let mut defaults = Vec::with_capacity(table.columns.len());
        for (ordinal, column) in table.columns.iter().enumerate() {
            let is_in_key = |owner: &Table, ordinal: usize| {
                owner.foreign_keys.iter().any(|key| key.columns.contains(&ordinal))
            };
            if !is_in_key(table, ordinal) {
                defaults.push(crate::bind::null(column.ty));
                continue;
            }
            // In a partition, the default is that of the table that has declared the key.
            let declared = line.iter().rev().find_map(|owner| {
                owner.column(&column.name).filter(|&own| is_in_key(owner, own)).map(|own| &owner.columns[own])
            });
            defaults.push(self.binder.default_value(declared.unwrap_or(column))?);
        }
        Ok(defaults)
    }
}

/// A table that is looked at only.
fn bystander(catalog: &Catalog, table: &Arc<Table>) -> Related {
    let (referrers, generated, checks, defaults) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let parts = catalog.leaves(table);
    Related {
        table: table.clone(),
        parts,
        referrers,
        is_changed: false,
        generated,
        checks,
        defaults,
        root: None,
    }
}
