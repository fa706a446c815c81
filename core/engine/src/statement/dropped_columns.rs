//! Columns that an older snapshot has, and that were dropped since. A right that was given after the drop does not cover them.

use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::{Access, Privileges, RoleId, WithheldColumns};
use std::sync::Arc;

/// The dropped columns of `then` that one of the `readers` could not read under `old_rights`, those of the snapshot.
pub(super) fn withheld(
    readers: &[RoleId],
    then: &Catalog,
    old_rights: &Access,
    now: &Catalog,
) -> WithheldColumns {
    let mut withheld = WithheldColumns::default();
    for table in then.tables.values() {
        let id = table.id.0;
        // No privilege can be granted on a table that was dropped whole.
        let Some(today) = now.table_by_id(id).filter(|today| !Arc::ptr_eq(today, table)) else { continue };
        for (ordinal, _) in table.visible() {
            let is_dropped = today.columns.get(ordinal).is_none_or(|column| column.hidden);
            let may_read = |&role: &RoleId| {
                now.access.owns(role, id)
                    || old_rights.allows_column(role, id, Some(ordinal), Privileges::SELECT)
                        && !sees_other_rows(role, id, old_rights, &now.access)
            };
            if is_dropped && !readers.iter().all(may_read) {
                withheld.insert(id, ordinal);
            }
        }
    }
    withheld
}

/// Whether the role may now see rows of the table that policies hid from it then.
fn sees_other_rows(role: RoleId, table: u32, then: &Access, now: &Access) -> bool {
    then.has_row_security(role, table)
        && !(now.has_row_security(role, table)
            && now.of(table).policies == then.of(table).policies
            && now.inherited(role) == then.inherited(role))
}
