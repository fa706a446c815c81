//! Changes of NOT NULL constraints.

use super::alter::At;
use super::change::Change;
use super::rewrite::validate;
use crate::bind::{Alter, not_null};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{AlterAction, Constraint, ConstraintKind, Name};
use orrery_types::catalog::Table;
use orrery_types::catalog::access::PostgresVersion;
use std::sync::Arc;

fn is_in_primary_key(table: &Table, ordinal: usize) -> bool {
    table.primary_key.contains(&ordinal)
        || table.primary_index().is_some_and(|index| table.declared_keys(index).contains(&ordinal))
}

impl Change {
    /// Words the actions that name such a constraint as actions on its column, by which it is found in a child table too.
    pub(super) fn with_not_null_columns(&self, table: &Table, actions: &[AlterAction]) -> Vec<AlterAction> {
        let set = |constraint: &Name, on| {
            let column = &table.columns[not_null::named(table, &constraint.text)?];
            Some(AlterAction::SetNotNull { name: Name { text: column.name.clone(), at: constraint.at }, on })
        };
        let mut worded = Vec::with_capacity(actions.len());
        for action in actions {
            let of_column = match action {
                // Under version 15 it means a CHECK that is gone already: migrations give those such names.
                AlterAction::DropConstraint { if_exists: true, .. }
                    if self.catalog.viewer.postgres_version < PostgresVersion::V18 =>
                {
                    None
                }
                AlterAction::DropConstraint { name, .. } => set(name, false),
                AlterAction::ValidateConstraint(name) => set(name, true),
                AlterAction::AlterConstraint(name, attributes) if attributes.is_inherited == Some(true) => {
                    worded.extend(set(name, true));
                    None
                }
                _ => None,
            };
            worded.push(of_column.unwrap_or_else(|| action.clone()));
        }
        worded
    }

    /// The constraints, as table ids and column names, that must be local after these actions on `table`, even if a parent then has them too.
    pub(super) fn local_not_nulls(&self, table: &Arc<Table>, actions: &[AlterAction]) -> Vec<(u32, String)> {
        let mut local = Vec::new();
        for action in actions {
            match action {
                AlterAction::SetNotNull { name, on: true }
                | AlterAction::AddConstraint(Constraint { kind: ConstraintKind::NotNull(name), .. }) => {
                    local.push((table.id.0, name.text.clone()));
                    local.extend(self.local_below(table, name));
                }
                AlterAction::AddConstraint(Constraint {
                    kind: ConstraintKind::PrimaryKey(columns, _),
                    ..
                }) => {
                    local.extend(columns.iter().flat_map(|name| self.local_below(table, name)));
                }
                AlterAction::AddConstraint(Constraint {
                    kind: ConstraintKind::UsingIndex(_, true), ..
                }) => {
                    // Only those of the index's columns will need the mark.
                    for (_, column) in table.visible() {
                        local.extend(self.local_below(table, &Name { text: column.name.clone(), at: 0 }));
                    }
                }
                AlterAction::AddColumn { definition, .. } => {
                    local.extend(self.local_below(table, &definition.name))
                }
                AlterAction::Inherit(..) => {
                    let own = table
                        .visible()
                        .filter(|(_, column)| not_null::is_local(&self.catalog, table, column));
                    local.extend(own.map(|(_, column)| (table.id.0, column.name.clone())));
                }
                _ => {}
            }
        }
        local
    }

    /// From version 18 on, a child keeps the constraint that its parent has dropped if it has declared it, or has it from another.
    pub(super) fn keeps_not_null(&self, child: &Table, name: &Name) -> bool {
        self.catalog.viewer.postgres_version >= PostgresVersion::V18
            && child.column(&name.text).map(|ordinal| &child.columns[ordinal]).is_some_and(|column| {
                column.declared.not_null.is_redeclared
                    || not_null::parent_count(&self.catalog, child, column) > 0
            })
    }

    /// What `before` has just got by actions that a child does not inherit: the NOT NULL of a primary key, and from version 18 on
    /// that of a new column which the child has already.
    pub(super) fn implied_not_nulls(&self, before: &Table, child: &Table) -> Vec<AlterAction> {
        let Some(parent) = self.catalog.table_by_id(before.id.0) else { return Vec::new() };
        let merges = self.catalog.viewer.postgres_version >= PostgresVersion::V18;
        let is_implied = |ordinal: usize, name: &str| match before.columns.get(ordinal) {
            Some(old) => !old.not_null && is_in_primary_key(parent, ordinal),
            None => is_in_primary_key(parent, ordinal) || merges && child.column(name).is_some(),
        };
        parent
            .visible()
            .filter(|(ordinal, column)| {
                column.not_null && column.passes_on_not_null() && is_implied(*ordinal, &column.name)
            })
            .map(|(_, column)| AlterAction::SetNotNull {
                name: Name { text: column.name.clone(), at: 0 },
                on: true,
            })
            .collect()
    }

    /// From version 18 on, a child has each NOT NULL that its parent passes on. This holds those to it that `before` has just got, which
    /// ALTER TABLE ONLY does not hand down. Errors: 42P16 if a child lacks one that a key needs; 55000 if a child's is NO INHERIT.
    pub(super) fn settle_new_not_nulls(&mut self, before: &Table, actions: &[AlterAction]) -> Result<()> {
        let Some(table) = self.catalog.table_by_id(before.id.0).cloned() else { return Ok(()) };
        if self.catalog.viewer.postgres_version < PostgresVersion::V18 || table.is_partitioned() {
            return Ok(());
        }
        let children = self.catalog.descendants(&table);
        for (ordinal, column) in table.visible() {
            if !column.passes_on_not_null() || before.columns.get(ordinal).is_none_or(|old| old.not_null) {
                continue;
            }
            let is_set = |action: &AlterAction| matches!(action, AlterAction::SetNotNull { name, on: true } if name.text == column.name);
            for child in &children {
                let Some(own) = child.column(&column.name).map(|place| &child.columns[place]) else {
                    continue;
                };
                let shown = format!(
                    "column \"{}\" of table \"{}\"",
                    own.name,
                    orrery_types::names::last(&child.name)
                );
                if own.declared.not_null.no_inherit {
                    let message =
                        format!("cannot change NO INHERIT status of the NOT NULL constraint of {shown}");
                    return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
                }
                if own.refuses_nulls() {
                    continue;
                }
                if !actions.iter().any(is_set) {
                    return Err(Error::new(
                        SqlState::INVALID_TABLE_DEFINITION,
                        format!("{shown} is not marked NOT NULL"),
                    ));
                }
                let mut new = self.current(&table)?;
                new.columns[ordinal].declared.not_null.no_inherit = true;
                self.put_altered(new)?;
                break;
            }
        }
        Ok(())
    }

    /// The descendants in which a column's constraint is local.
    fn local_below(&self, table: &Arc<Table>, column: &Name) -> Vec<(u32, String)> {
        let is_local = |child: &Arc<Table>| {
            child
                .column(&column.text)
                .is_some_and(|ordinal| not_null::is_local(&self.catalog, child, &child.columns[ordinal]))
        };
        let children = self.catalog.descendants(table).into_iter().filter(is_local);
        children.map(|child| (child.id.0, column.text.clone())).collect()
    }

    /// Marks those of [`Change::local_not_nulls`] that would now pass for merely inherited.
    pub(super) fn keep_local(&mut self, not_nulls: &[(u32, String)]) -> Result<()> {
        for (id, name) in not_nulls {
            if let Some(table) = self.catalog.table_by_id(*id)
                && let Some(ordinal) = table.column(name)
                && table.columns[ordinal].refuses_nulls()
                && !not_null::is_local(&self.catalog, table, &table.columns[ordinal])
            {
                let mut new = (**table).clone();
                new.columns[ordinal].declared.not_null.is_redeclared = true;
                self.put_altered(new)?;
            }
        }
        Ok(())
    }

    /// Errors: 23502 for a row that is NULL; 42601 or 42P16 if an identity or a key needs the constraint.
    pub(super) async fn set_not_null(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        name: &Name,
        on: bool,
    ) -> Result<()> {
        let ordinal = Alter::new(&self.catalog, table).column(name)?;
        let mut new = (**table).clone();
        let column = &mut new.columns[ordinal];
        if on {
            validate(at.cx, at.ctx, table, &[ordinal], &[]).await?;
            column.declared.not_null.unchecked = false;
        } else if column.identity.is_some() {
            let message =
                format!("column \"{}\" of relation \"{}\" is an identity column", column.name, table.name);
            return Err(Error::new(SqlState::SYNTAX_ERROR, message));
        } else if is_in_primary_key(table, ordinal) {
            return Err(Error::new(
                SqlState::INVALID_TABLE_DEFINITION,
                format!("column \"{}\" is in a primary key", column.name),
            ));
        } else {
            column.declared.not_null = Default::default();
        }
        column.not_null = on;
        self.put_altered(new)
    }
}
