//! Child tables. One whose columns are in the order that `INHERITS` produces is created with that clause, so
//! that inherited columns stay tied to the parent. Others are created alone and attached later.

use super::syntax::{list, name, path, stored};
use orrery_types::catalog::{Catalog, Column, Table};
use std::sync::Arc;

/// A table to be made with `INHERITS`.
pub(super) struct ChildTable<'a> {
    catalog: &'a Catalog,
    table: &'a Table,
    parents: Vec<&'a Arc<Table>>,
}

/// A table's parents, not counting a partitioned table.
fn parents(table: &Table) -> &[u32] {
    if table.inheritance.bound.is_some() { &[] } else { &table.inheritance.parents }
}

impl<'a> ChildTable<'a> {
    /// `None`: it has no parents, or other columns first, or in another order.
    pub(super) fn new(catalog: &'a Catalog, table: &'a Table) -> Option<Self> {
        let parents: Vec<&Arc<Table>> =
            parents(table).iter().filter_map(|id| catalog.table_by_id(*id)).collect();
        let mut names: Vec<&str> = Vec::new();
        for (_, column) in parents.iter().flat_map(|parent| parent.visible()) {
            if !names.contains(&column.name.as_str()) {
                names.push(&column.name);
            }
        }
        let child = ChildTable { catalog, table, parents };
        let is_like = |(column, wanted): (&Column, &str)| {
            let parent = child.parent_column(column);
            column.name == wanted
                && parent.is_some_and(|it| it.generated == column.generated)
                && column.identity.is_none()
        };
        let own = table.visible().map(|it| it.1);
        let fits = table.visible().count() >= names.len() && own.zip(names).all(is_like);
        (fits && !child.parents.is_empty()).then_some(child)
    }

    fn parent_column(&self, column: &Column) -> Option<&Column> {
        self.parents.iter().find_map(|parent| Some(&parent.columns[parent.column(&column.name)?]))
    }

    /// Whether the column at this ordinal is also declared locally.
    pub(super) fn is_own(&self, ordinal: usize) -> bool {
        self.table.inheritance.local_columns.contains(&ordinal)
            || self.parent_column(&self.table.columns[ordinal]).is_none()
    }

    /// Whether a NOT NULL in the column's declaration would make the parent's constraint local.
    pub(super) fn only_inherits_not_null(&self, column: &Column) -> bool {
        !column.declared.not_null.is_redeclared
            && self.parent_column(column).is_some_and(|parent| parent.not_null && parent.passes_on_not_null())
    }

    /// ` INHERITS (…)`
    pub(super) fn clause(&self) -> String {
        format!(" INHERITS ({})", list(self.parents.iter().map(|parent| path(self.catalog, &parent.name))))
    }

    /// The statements for inherited columns whose properties differ from the parent's. A column that is also
    /// local declares its own, except for those that it lacks.
    pub(super) fn changes(&self) -> Vec<String> {
        let mut changes = Vec::new();
        for (ordinal, column) in self.table.visible() {
            let is_own = self.is_own(ordinal);
            let Some(parent) = self.parent_column(column) else { continue };
            let shown = path(self.catalog, &self.table.name);
            let alter = format!("ALTER TABLE {shown} ALTER COLUMN {}", name(&column.name));
            match &column.default {
                default if *default == parent.default => {}
                Some(_) if is_own => {}
                Some(default) => {
                    changes.push(format!("{alter} SET DEFAULT {}", stored(self.catalog, default)))
                }
                None => changes.push(format!("{alter} DROP DEFAULT")),
            }
            match (column.not_null, parent.not_null) {
                (true, false) if !is_own => changes.push(format!("{alter} SET NOT NULL")),
                (true, true) if !is_own && column.declared.not_null.is_redeclared => {
                    changes.push(format!("{alter} SET NOT NULL"))
                }
                (false, true) => changes.push(format!("{alter} DROP NOT NULL")),
                _ => {}
            }
        }
        changes
    }
}
