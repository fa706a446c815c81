//! The foreign keys of partitions, and those that refer to partitions.

use super::wrong;
use crate::ddl::alter::At;
use crate::ddl::change::Change;
use crate::ddl::has_constraint;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::{ForeignKey, Table};
use orrery_types::names;
use std::sync::Arc;

/// The place of the partition's key that stands for one of its table's. Its name may differ, so equal keys are paired in order.
pub(super) fn key_like(parent: &Table, key: &ForeignKey, child: &Table) -> Option<usize> {
    let wanted = in_partition(parent, key, child)?;
    let earlier = parent.foreign_keys.iter().take_while(|other| other.name != key.name);
    let rank = earlier.filter(|other| is_same_rule(other, key)).count();
    (0..child.foreign_keys.len()).filter(|&place| is_same_rule(&child.foreign_keys[place], &wanted)).nth(rank)
}

impl Change {
    /// Gives a partition the foreign keys of its table that it lacks (INH1). Errors: 23503, 42P17.
    pub(super) async fn complete_foreign_keys(&mut self, at: At<'_>, parent: &Table, id: u32) -> Result<()> {
        let table = self.newest(id)?;
        let mut new = (*table).clone();
        let places = Vec::from_iter(parent.foreign_keys.iter().map(|key| key_like(parent, key, &table)));
        for (key, place) in parent.foreign_keys.iter().zip(&places) {
            if let Some(place) = *place {
                let own = &mut new.foreign_keys[place];
                if own.unchecked && !key.unchecked {
                    own.unchecked = false;
                    orrery_exec::check_foreign_key(at.cx, at.ctx, &self.catalog, &table, own).await?;
                }
                continue;
            }
            let mut own = in_partition(parent, key, &table).ok_or_else(lost_column)?;
            let shown = names::last(&key.name);
            let opposite = ForeignKey { not_enforced: !own.not_enforced, ..own.clone() };
            if table
                .foreign_keys
                .iter()
                .enumerate()
                .any(|(place, other)| !places.contains(&Some(place)) && is_same_rule(other, &opposite))
            {
                let message =
                    format!("constraint \"{shown}\" differs in enforceability from that of the partition");
                return wrong(SqlState::INVALID_OBJECT_DEFINITION, message);
            }
            let base = format!("{}{shown}", names::prefix_of(&table.name));
            own.name = crate::bind::first_free(&base, |name| has_constraint(&new, name));
            if !own.not_enforced {
                orrery_exec::check_foreign_key(at.cx, at.ctx, &self.catalog, &table, &own).await?;
            }
            new.foreign_keys.push(own);
        }
        if new.foreign_keys == table.foreign_keys { Ok(()) } else { self.put_altered(new) }
    }

    /// Errors: 23503 if a row refers, through the parent, to a row of the partition that has left it.
    pub(super) async fn check_detached(&self, at: At<'_>, parent: &Table, child: &Arc<Table>) -> Result<()> {
        let parts = self.catalog.leaves(child);
        let line = self.catalog.partition_line(parent);
        for table in self.catalog.tables.values() {
            for key in &table.foreign_keys {
                let Some(target) = line.iter().find(|above| above.id.0 == key.target) else { continue };
                let target_columns =
                    child.columns_like(target, &key.target_columns).ok_or_else(lost_column)?;
                let to_child = ForeignKey { target: child.id.0, target_columns, ..key.clone() };
                if orrery_exec::has_referring_row(at.cx, at.ctx, table, &to_child, (child, &parts)).await? {
                    let message = format!(
                        "removing partition \"{}\" violates foreign key constraint \"{}\"",
                        names::last(&child.name),
                        names::last(&key.name)
                    );
                    return wrong(SqlState::FOREIGN_KEY_VIOLATION, message);
                }
            }
        }
        Ok(())
    }
}

/// The key with the ordinals that its columns have in a partition.
fn in_partition(parent: &Table, key: &ForeignKey, child: &Table) -> Option<ForeignKey> {
    Some(ForeignKey {
        columns: child.columns_like(parent, &key.columns)?,
        delete_columns: child.columns_like(parent, &key.delete_columns)?,
        ..key.clone()
    })
}

/// Whether two keys differ at most in their names and their states.
fn is_same_rule(one: &ForeignKey, other: &ForeignKey) -> bool {
    let ForeignKey { unchecked, skips_check, skips_actions, .. } = *one;
    *one == ForeignKey { name: one.name.clone(), unchecked, skips_check, skips_actions, ..other.clone() }
}

fn lost_column() -> Error {
    Error::internal("a partition without a column of its table")
}
