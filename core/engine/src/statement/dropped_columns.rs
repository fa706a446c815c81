//! Columns that an older snapshot has, and that were dropped since. A privilege that was granted after the drop does not
//! cover them, so the session's catalog hides each one that its user could not read at the snapshot.

use orrery_types::catalog::access::Privileges;
use orrery_types::catalog::{Catalog, Table};
use std::collections::BTreeSet;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ColumnRef {
    table: u32,
    ordinal: usize,
}

/// `catalog` has the tables of `then` and the privileges of `now`.
pub(super) fn hide_unreadable(catalog: &mut Catalog, then: &Catalog, now: &Catalog) {
    let unreadable = unreadable(catalog, then, now);
    if unreadable.is_empty() {
        return;
    }
    let hidden = Vec::from_iter(fit_to_families(catalog, then, &unreadable));
    for columns in hidden.chunk_by(|one, other| one.table == other.table) {
        let mut table =
            Table::clone(then.table_by_id(columns[0].table).expect("they are columns of the snapshot"));
        columns.iter().for_each(|column| table.columns[column.ordinal].hidden = true);
        catalog.insert_table(table);
    }
}

/// Whether [`hide_unreadable`] has changed `catalog`.
pub(super) fn are_hidden(catalog: &Catalog, then: &Catalog) -> bool {
    then.tables.values().any(|table| {
        catalog.table_by_id(table.id.0).is_some_and(|shown| shown.visible().count() < table.visible().count())
    })
}

/// The dropped columns that the user could not read in their own table.
fn unreadable(catalog: &Catalog, then: &Catalog, now: &Catalog) -> BTreeSet<ColumnRef> {
    let user = catalog.viewer.current;
    let mut found = BTreeSet::new();
    for table in then.tables.values() {
        let Some(today) = now.table(&table.name).filter(|today| today.id == table.id) else { continue };
        if std::sync::Arc::ptr_eq(today, table) {
            continue;
        }
        for (ordinal, _) in table.visible() {
            if today.columns.get(ordinal).is_none_or(|column| column.hidden)
                && !then.access.allows_column(user, table.id.0, Some(ordinal), Privileges::SELECT)
                && !catalog.access.owns(user, table.id.0)
            {
                found.insert(ColumnRef { table: table.id.0, ordinal });
            }
        }
    }
    found
}

/// Returns the columns to hide, so that a table's descendants have all of its visible columns. The user's privileges on
/// a parent cover the rows of its children.
fn fit_to_families(
    catalog: &Catalog,
    then: &Catalog,
    unreadable: &BTreeSet<ColumnRef>,
) -> BTreeSet<ColumnRef> {
    let is_granted_now = |column: &ColumnRef| {
        catalog.access.allows_column(
            catalog.viewer.current,
            column.table,
            Some(column.ordinal),
            Privileges::SELECT,
        )
    };
    let mut hidden = unreadable.clone();
    for parent in then.tables.values().filter(|table| then.has_children(table)) {
        let descendants = then.descendants(parent);
        for (ordinal, column) in parent.visible() {
            let in_parent = ColumnRef { table: parent.id.0, ordinal };
            if unreadable.contains(&in_parent) {
                continue;
            }
            let inherited = descendants.iter().filter_map(|child| {
                Some(ColumnRef { table: child.id.0, ordinal: child.column(&column.name)? })
            });
            let inherited = Vec::from_iter(inherited.filter(|column| unreadable.contains(column)));
            if inherited.iter().any(is_granted_now) {
                // The user could now read it in that child, past the policies of the parent.
                hidden.insert(in_parent);
            } else {
                for column in &inherited {
                    hidden.remove(column);
                }
            }
        }
    }
    hidden
}
