//! Child tables. One whose columns are in the order that `INHERITS` produces is created with that clause, so
//! that inherited columns stay tied to the parent. Others are created alone and attached later.

use super::relations::add_not_null;
use super::syntax::{list, name, path, stored};
use orrery_types::catalog::{Catalog, Column, Definition, Table};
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

/// Whether a child gets NOT NULL from this column before the rows are loaded.
fn requires_not_null(parent: &Column) -> bool {
    parent.not_null && parent.passes_on_not_null()
}

/// Attaches a table that was created alone while it is empty, if it lacks a NOT NULL that `INHERIT` asks for. Empty for all others.
pub(super) fn early_attachment(catalog: &Catalog, table: &Table) -> Vec<String> {
    let parents = Vec::from_iter(parents(table).iter().filter_map(|id| catalog.table_by_id(*id)));
    let child = ChildTable { catalog, table, parents };
    let lacking =
        || table.visible().filter(|(_, column)| !column.not_null && child.inherits_not_null(column));
    if lacking().next().is_none() {
        return Vec::new();
    }
    let change = |verb: &'static str| {
        lacking().map(move |(_, column)| format!("ALTER COLUMN {} {verb} NOT NULL", name(&column.name)))
    };
    let inherit = child.parents.iter().map(|parent| format!("INHERIT {}", path(catalog, &parent.name)));
    let actions = change("SET").chain(inherit).chain(change("DROP"));
    actions.map(|action| format!("ALTER TABLE {} {action}", path(catalog, &table.name))).collect()
}

impl<'a> ChildTable<'a> {
    /// `None`: it has no parents, or other columns first, or in another order, or its parents' defaults conflict.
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
            let default = child.inherited_default(column);
            let agrees = |parent: &Column| {
                parent.generated == column.generated
                    && (parent.default.is_none() || parent.default.as_ref() == default)
            };
            column.name == wanted && child.parent_columns(column).all(agrees) && column.identity.is_none()
        };
        let own = table.visible().map(|it| it.1);
        let fits = table.visible().count() >= names.len() && own.zip(names).all(is_like);
        (fits && !child.parents.is_empty()).then_some(child)
    }

    fn parent_columns(&self, column: &Column) -> impl Iterator<Item = &'a Column> {
        self.parents.iter().filter_map(|&parent| Some(&parent.columns[parent.column(&column.name)?]))
    }

    fn inherited_default(&self, column: &Column) -> Option<&'a Definition> {
        self.parent_columns(column).find_map(|parent| parent.default.as_ref())
    }

    fn inherits_not_null(&self, column: &Column) -> bool {
        self.parent_columns(column).any(requires_not_null)
    }

    /// Whether the column at this ordinal is also declared locally.
    pub(super) fn is_own(&self, ordinal: usize) -> bool {
        self.table.inheritance.local_columns.contains(&ordinal)
            || self.parent_columns(&self.table.columns[ordinal]).next().is_none()
    }

    /// Whether a NOT NULL in the column's declaration would make the parent's constraint local.
    pub(super) fn only_inherits_not_null(&self, column: &Column) -> bool {
        !column.declared.not_null.is_redeclared && self.inherits_not_null(column)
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

            let shown = path(self.catalog, &self.table.name);
            let alter = format!("ALTER TABLE {shown} ALTER COLUMN {}", name(&column.name));
            match &column.default {
                default if default.as_ref() == self.inherited_default(column) => {}
                Some(_) if is_own => {}
                Some(default) => {
                    changes.push(format!("{alter} SET DEFAULT {}", stored(self.catalog, default)))
                }
                None => changes.push(format!("{alter} DROP DEFAULT")),
            }
            match (column.not_null, self.inherits_not_null(column)) {
                (true, false) if !is_own && column.declared.not_null != Default::default() => {
                    changes.push(add_not_null(self.catalog, self.table, column))
                }
                (true, _) if !is_own && !self.only_inherits_not_null(column) => {
                    changes.push(format!("{alter} SET NOT NULL"))
                }
                (false, true) => changes.push(format!("{alter} DROP NOT NULL")),
                _ => {}
            }
        }
        changes
    }
}
