//! Columns that an older snapshot has, and that were dropped since. A right that was given after the drop does not cover them.

use orrery_types::SqlType;
use orrery_types::catalog::access::{Access, ObjectKind, Privileges, RoleId, WithheldColumns, schema_id};
use orrery_types::catalog::{Catalog, Table};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The dropped columns of `then` that one of the `readers` could not read under `old_rights`, those of the snapshot.
pub(super) fn withheld(
    readers: &[RoleId],
    then: &Catalog,
    old_rights: &Access,
    now: &Catalog,
) -> WithheldColumns {
    let mut withheld = WithheldColumns::default();
    let mut narrowed_tables = BTreeSet::new();
    for table in then.tables.values() {
        let id = table.id.0;
        // No GRANT can name a table that was dropped whole.
        let Some(today) = now.table_by_id(id).filter(|today| !Arc::ptr_eq(today, table)) else { continue };
        for (ordinal, _) in table.visible() {
            let may_read =
                |&role: &RoleId| now.access.owns(role, id) || could_read(old_rights, role, table, ordinal);
            if is_dropped(today, ordinal) && !readers.iter().all(may_read) {
                withheld.insert(id, ordinal);
                narrowed_tables.insert(id);
            }
        }
    }
    if narrowed_tables.is_empty() {
        return withheld;
    }
    // A stored row of such a table still has the field. No column holds such rows today, or the drop would have been refused.
    for table in then.tables.values() {
        for (ordinal, _) in
            table.visible().filter(|(_, column)| holds_rows(then, column.ty, &narrowed_tables))
        {
            withheld.insert(table.id.0, ordinal);
        }
    }
    withheld
}

/// Whether a column is withheld that the table still has, with another type. An answer without it would be wrong.
pub(super) fn lacks_live_column(table: &Table, withheld: &WithheldColumns, now: &Catalog) -> bool {
    let is_live = |ordinal| now.table_by_id(table.id.0).is_some_and(|today| !is_dropped(today, ordinal));
    table.visible().any(|(ordinal, _)| withheld.contains(table.id.0, ordinal) && is_live(ordinal))
}

fn is_dropped(today: &Table, ordinal: usize) -> bool {
    today.columns.get(ordinal).is_none_or(|column| column.hidden)
}

/// Only a right on all rows counts, since a view, a function or a new policy may now lead to those that a policy hid.
fn could_read(rights: &Access, role: RoleId, table: &Table, ordinal: usize) -> bool {
    let has_usage = |schema| rights.allows(role, schema, ObjectKind::Schema, Privileges::USAGE);
    schema_id(&table.name).is_none_or(has_usage) && rights.reveals(role, table.id.0, ordinal)
}

/// Whether a value of this type contains a row of one of the tables.
fn holds_rows(catalog: &Catalog, ty: SqlType, tables: &BTreeSet<u32>) -> bool {
    let SqlType::Record(id) = ty.element().unwrap_or(ty) else { return false };
    tables.contains(&id)
        || catalog.row_fields(id).iter().any(|(_, field, _)| holds_rows(catalog, *field, tables))
}
