//! What a table needs to become a child of another.

use super::wrong;
use orrery_base::{Result, SqlState};
use orrery_types::catalog::Table;
use orrery_types::names;

/// INH1 for a table that was made by itself. Errors: 42804.
pub(super) fn check_columns(parent: &Table, child: &Table) -> Result<()> {
    let refuse = |message: String| wrong(SqlState::DATATYPE_MISMATCH, message);
    for (_, column) in parent.visible() {
        let Some(place) = child.column(&column.name) else {
            return refuse(format!("child table is missing column \"{}\"", column.name));
        };
        let own = &child.columns[place];
        if own.assigned() != column.assigned() || own.domain != column.domain {
            let (child, name) = (names::last(&child.name), &column.name);
            return refuse(format!("child table \"{child}\" has different type for column \"{name}\""));
        }
        if column.not_null && !own.not_null {
            return refuse(format!("column \"{}\" in child table must be marked NOT NULL", column.name));
        }
        if column.generated.is_some() != own.generated.is_some() {
            let what = if column.generated.is_some() { "must" } else { "must not" };
            return refuse(format!("column \"{}\" in child table {what} be a generated column", column.name));
        }
    }
    for check in parent.checks.iter().filter(|check| !check.no_inherit) {
        let name = names::last(&check.name);
        let Some(own) = child.checks.iter().find(|own| names::last(&own.name) == name) else {
            return refuse(format!("child table is missing constraint \"{name}\""));
        };
        if own.expression != check.expression {
            let child = names::last(&child.name);
            return refuse(format!(
                "child table \"{child}\" has different definition for check constraint \"{name}\""
            ));
        }
    }
    Ok(())
}

/// A partition has its table's constraints of that table only; others have them by themselves, too.
pub(super) fn mark_checks(parent: &Table, child: &mut Table, is_partition: bool) {
    for check in &mut child.checks {
        let has_it = parent.checks.iter().any(|it| names::last(&it.name) == names::last(&check.name));
        check.inherited |= has_it && is_partition;
    }
}
