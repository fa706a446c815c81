//! What a table needs to become a child of another.

use super::wrong;
use crate::ddl::alter::At;
use crate::ddl::change::Change;
use crate::system::collations;
use orrery_base::kv::{TableLock, Wait};
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::{Catalog, HashVersion, Table};
use orrery_types::names;

/// INH1 for a table that was made by itself. Errors: 42804.
pub(super) fn check_columns(catalog: &Catalog, parent: &Table, child: &Table) -> Result<()> {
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
        // Earlier releases attached tables that only sort differently, and their exports must load.
        if collations::equality_language(catalog, own)? != collations::equality_language(catalog, column)? {
            let message = format!(
                "child table \"{}\" has different collation for column \"{}\"",
                names::last(&child.name),
                column.name
            );
            return wrong(SqlState::COLLATION_MISMATCH, message);
        }
        if column.passes_on_not_null() && (!own.passes_on_not_null() || column.not_null && !own.not_null) {
            return refuse(format!("column \"{}\" in child table must be marked NOT NULL", column.name));
        }
        if column.generated.is_some() && column.declared.is_virtual != own.declared.is_virtual {
            return refuse(format!(
                "column \"{}\" inherits from generated column of different kind",
                column.name
            ));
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
        if own.expression != check.expression || own.not_enforced && !check.not_enforced {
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

fn has_hash(table: &Table, version: HashVersion) -> bool {
    table.inheritance.partitioning.as_ref().is_some_and(|partitioning| partitioning.hash == version)
}

impl Change {
    fn set_hash(&mut self, table: &Table, version: HashVersion) -> Result<()> {
        let mut new = table.clone();
        new.inheritance.partitioning.iter_mut().for_each(|partitioning| partitioning.hash = version);
        self.put_altered(new)
    }

    /// Is called before a partition is attached. See [`HashVersion::Presumed`].
    pub(super) fn presume_hash(&mut self, parent: &Table) -> Result<()> {
        let parent = self.newest(parent.id.0)?;
        if has_hash(&parent, HashVersion::Postgres) && !self.catalog.has_children(&parent) {
            self.set_hash(&parent, HashVersion::Presumed)?;
        }
        Ok(())
    }

    /// Is called for a new table. No export says PARTITION OF, so the tables above it have PostgreSQL's hash for good.
    pub(crate) fn settle_hash(&mut self, id: u32) -> Result<()> {
        for table in self.catalog.partition_line(&*self.newest(id)?) {
            if has_hash(&table, HashVersion::Presumed) {
                self.set_hash(&table, HashVersion::Postgres)?;
            }
        }
        Ok(())
    }

    /// Where a presumed hash has refused a partition, the table takes the first version if that has every row where it is. Errors: the refusal
    /// otherwise.
    pub(super) async fn attach_by_first_hash(
        &mut self,
        at: At<'_>,
        parent: &Table,
        refusal: Error,
    ) -> Result<()> {
        let line = self.catalog.partition_line(&*self.newest(parent.id.0)?);
        let top = line.iter().rfind(|table| has_hash(table, HashVersion::Presumed));
        let Some(top) = top.filter(|_| refusal.code() == SqlState::CHECK_VIOLATION) else {
            return Err(refusal);
        };
        for table in self.catalog.descendants(top).iter().chain([top]) {
            // No writer may go on placing rows by the other hash.
            self.txn.lock_table(at.cx, table.id, TableLock::AccessExclusive, Wait::Block).await?;
            self.set_hash(table, HashVersion::First)?;
        }
        self.check_partition(at, top, refusal.message()).await
    }
}
