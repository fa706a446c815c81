//! Tables that inherit: what making, altering, attaching and detaching one means to the others.
//!
//! Invariants:
//! - INH1: a table has every column of its parents, of the same type, and their CHECK constraints (but for those that are NO INHERIT); a
//!   partition has its table's keys, indexes and foreign keys, too.
//! - INH2: who ties or loosens tables gives the parent another version: plans that read it are made anew.

mod attach;
mod foreign_keys;

use super::NewTable;
use super::alter::At;
use super::change::Change;
use super::rewrite::validate;
use crate::bind::{Alter, ITSELF, check_bound, index_name, index_words, same_type};
use attach::{check_columns, mark_checks};
use orrery_base::kv::TableLock;
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_parse::ast::{AlterAction, Constraint, ConstraintKind, Name, PartitionBound, StorageChange};
use orrery_plan::Rule;
use orrery_types::catalog::access::PostgresVersion;
use orrery_types::catalog::options::ParameterScope;
use orrery_types::catalog::{Bound, Check, Column, Index, Inheritance, Table};
use orrery_types::names;
use std::sync::Arc;

/// The locks that a table takes on others when it is made.
pub fn locks_of_new(new: &NewTable) -> Vec<(TreeId, TableLock)> {
    // Rows that a partition will have must not go elsewhere meanwhile.
    let is_partition = new.inheritance.bound.is_some();
    let mode = if is_partition { TableLock::AccessExclusive } else { TableLock::ShareUpdateExclusive };
    let targets = new.foreign_keys.iter().map(|key| TreeId(key.target)).filter(|id| id.0 != ITSELF);
    let referred = targets.chain(new.referred.iter().map(|table| table.id));
    let referred = referred.map(|id| (id, TableLock::ShareRowExclusive));
    referred.chain(new.touched.iter().map(|table| (table.id, mode))).collect()
}

fn wrong<T>(state: SqlState, message: String) -> Result<T> {
    Err(Error::new(state, message))
}

/// Keys and foreign keys reach only partitions.
fn is_inherited(constraint: &Constraint, child: &Table) -> bool {
    let is_check = matches!(constraint.kind, ConstraintKind::Check(..) | ConstraintKind::NotNull(_));
    !constraint.no_inherit && (is_check || child.inheritance.bound.is_some())
}

fn drops_column(action: &AlterAction, column: &Name) -> bool {
    matches!(action, AlterAction::DropColumn { name, .. } if name.text == column.text)
}

/// The stored name of a table's CHECK that is called as another table's. A stored name may have the schema that its table was made in.
fn check_like<'a>(table: &'a Table, other: &str) -> Option<&'a str> {
    let mut stored = table.checks.iter().map(|check| check.name.as_str());
    stored.find(|name| names::last(name) == names::last(other))
}

/// What VALIDATE CONSTRAINT means to a child that only gets the constraint from the same statement.
fn validation_of_added(action: &AlterAction, inherited: &[AlterAction]) -> Option<AlterAction> {
    let AlterAction::ValidateConstraint(validated) = action else { return None };
    let mut added = inherited.iter().filter_map(|earlier| match earlier {
        AlterAction::AddConstraint(constraint) => constraint.name.as_ref(),
        _ => None,
    });
    let name = added.find(|name| names::last(&name.text) == names::last(&validated.text))?;
    Some(AlterAction::ValidateConstraint(name.clone()))
}

impl Change {
    /// Whether the parents of a table to be made are still as they were when it was bound. Errors: 42P01, 42P17.
    pub(super) fn check_parents(&self, name: &str, inheritance: &Inheritance) -> Result<()> {
        for parent in &inheritance.parents {
            let Some(parent) = self.catalog.table_by_id(*parent) else {
                return wrong(
                    SqlState::UNDEFINED_TABLE,
                    "the parent table does not exist any more".to_owned(),
                );
            };
            if let Some(bound) = &inheritance.bound {
                check_bound(&self.catalog, parent, bound, name)?;
            }
        }
        Ok(())
    }

    /// A table now belongs to these (INH2). Errors: 23514 when a default partition has rows of it.
    pub(super) async fn joined_parents(
        &mut self,
        at: At<'_>,
        parents: &[u32],
        id: u32,
        is_partition: bool,
    ) -> Result<()> {
        for &parent in parents {
            self.touch(parent)?;
            if is_partition {
                self.check_default(at, parent, id).await?;
            }
        }
        Ok(())
    }

    /// Holds the rows of a default partition against what is left to it, now that there is another one. Errors: 23514.
    async fn check_default(&mut self, at: At<'_>, parent: u32, new: u32) -> Result<()> {
        let Some(parent) = self.catalog.table_by_id(parent).cloned() else { return Ok(()) };
        let is_default = |it: &&Arc<Table>| it.inheritance.bound == Some(Bound::Default) && it.id.0 != new;
        let Some(default) = self.catalog.children(&parent).into_iter().find(is_default).cloned() else {
            return Ok(());
        };
        self.touch(default.id.0)?;
        let message = format!(
            "updated partition constraint for default partition \"{}\" would be violated by some row",
            names::last(&default.name)
        );
        self.check_partition(at, &default, &message).await
    }

    /// Holds the rows of a partition, and of its own partitions, against what their places ask. Errors: 23514.
    async fn check_partition(&self, at: At<'_>, table: &Arc<Table>, message: &str) -> Result<()> {
        let mut all = vec![table.clone()];
        all.extend(self.catalog.descendants(table));
        for table in all.into_iter().filter(|table| !table.is_partitioned()) {
            let mut checks = Alter::new(&self.catalog, &table).checks()?;
            checks.retain(|check| check.0 == Rule::Partition);
            validate(at.cx, at.ctx, &table, &[], &checks).await.map_err(|error| match error.code() {
                SqlState::CHECK_VIOLATION => Error::new(SqlState::CHECK_VIOLATION, message.to_owned()),
                _ => error,
            })?;
        }
        Ok(())
    }

    /// What actions on a table mean to one that inherits from it. `before`: the table as it was.
    pub(super) fn inherited_actions(
        &self,
        before: &Table,
        child: &Table,
        actions: &[AlterAction],
    ) -> Result<Vec<AlterAction>> {
        let mut inherited = Vec::new();
        // A column that goes may come again in the same breath.
        let (drops, others): (Vec<_>, Vec<_>) =
            actions.iter().partition(|it| matches!(it, AlterAction::DropColumn { .. }));
        for action in drops.into_iter().chain(others) {
            let is_gone = |name: &Name| inherited.iter().any(|earlier| drops_column(earlier, name));
            let place = match action {
                AlterAction::AddColumn { definition, .. } if !is_gone(&definition.name) => {
                    child.column(&definition.name.text)
                }
                _ => None,
            };
            let passed_on = self.inherited_action(before, child, action, place)?;
            let passed_on = passed_on.or_else(|| validation_of_added(action, &inherited));
            inherited.extend(passed_on);
            // A column that is merged into the child's still brings its constraints.
            if let AlterAction::AddColumn { definition, constraints, .. } = action
                && place.is_some()
                && (before.column(&definition.name.text).is_none()
                    || actions.iter().any(|other| drops_column(other, &definition.name)))
            {
                for added in constraints.iter().cloned().map(AlterAction::AddConstraint) {
                    inherited.extend(self.inherited_action(before, child, &added, None)?);
                }
            }
        }
        if child.inheritance.bound.is_none() {
            inherited.extend(self.implied_not_nulls(before, child));
        }

        Ok(inherited)
    }

    /// `known`: the column that the child has already, of those that ADD COLUMN adds.
    fn inherited_action(
        &self,
        before: &Table,
        child: &Table,
        action: &AlterAction,
        known: Option<usize>,
    ) -> Result<Option<AlterAction>> {
        let is_partition = child.inheritance.bound.is_some();
        Ok(match action {
            AlterAction::AddColumn { definition, constraints, .. } => {
                if definition.serial || definition.identity.is_some() {
                    let what = "serial or identity column for a table that others inherit from";
                    return Err(Error::unsupported(what).at(definition.name.at));
                }
                if let Some(place) = known {
                    let parent = self.catalog.table_by_id(before.id.0);
                    let new = parent.and_then(|it| it.columns.get(it.column(&definition.name.text)?));
                    if let Some(new) = new {
                        same_type(&child.columns[place], new, "column")?;
                    }
                    return Ok(None);
                }
                let mut constraints = constraints.clone();
                constraints.retain(|constraint| is_inherited(constraint, child));
                for constraint in &mut constraints {
                    constraint.name = self.name_for_child(before, child, constraint);
                }
                let (definition, if_not_exists) = (definition.clone(), false);
                Some(AlterAction::AddColumn { definition, constraints, if_not_exists })
            }
            AlterAction::DropColumn { name, cascade, .. } => {
                let is_kept = self.keeps_column(before, child, name);
                let (name, if_exists, cascade) = (name.clone(), true, *cascade);
                (!is_kept).then_some(AlterAction::DropColumn { name, if_exists, cascade })
            }
            // It came to the table from another parent before.
            AlterAction::RenameColumn { from, .. } if child.column(&from.text).is_none() => None,
            AlterAction::EnableTriggers(_) if is_partition => Some(action.clone()),
            AlterAction::Storage(None, StorageChange::Options(changes)) if before.is_hypertable() => {
                let changes = Vec::from_iter(
                    changes.iter().filter(|(name, _)| !name.is_for(ParameterScope::TimeSeries)).cloned(),
                );
                (!changes.is_empty()).then_some(AlterAction::Storage(None, StorageChange::Options(changes)))
            }
            AlterAction::SetNotNull { name, on: false } if self.keeps_not_null(child, name) => None,
            AlterAction::SetType { .. }
            | AlterAction::SetDefault { .. }
            | AlterAction::SetNotNull { .. }
            | AlterAction::SetExpression { .. }
            | AlterAction::DropExpression { .. }
            | AlterAction::RenameColumn { .. } => Some(action.clone()),
            AlterAction::AlterConstraint(name, attributes) => self
                .constraint_like(before, child, &name.text)
                .map(|text| AlterAction::AlterConstraint(Name { text, at: 0 }, *attributes)),
            AlterAction::AddConstraint(constraint) => {
                if !is_inherited(constraint, child) {
                    return Ok(None);
                }
                if constraint.is_key() && self.has_new_key(before, child) {
                    return Ok(None);
                }
                let mut constraint = constraint.clone();
                constraint.name = self.name_for_child(before, child, &constraint);
                Some(AlterAction::AddConstraint(constraint))
            }
            AlterAction::DropConstraint { name, cascade, .. } => {
                let found = self.constraint_like(before, child, &name.text);
                let text = found.filter(|it| {
                    let check = child.checks.iter().find(|check| check.name == *it);
                    check.is_none_or(|check| check.inherited && !self.inherits_check(child, &check.name))
                });
                let drop = |text| AlterAction::DropConstraint {
                    name: Name { text, at: 0 },
                    if_exists: true,
                    cascade: *cascade,
                };
                text.map(drop)
            }
            AlterAction::RenameConstraint { from, to } => {
                let is_check = before.checks.iter().any(|check| check.name == from.text && !check.no_inherit);
                let own = |name: &Name| Name {
                    text: format!("{}{}", names::prefix_of(&child.name), names::last(&name.text)),
                    at: 0,
                };
                let from = check_like(child, &from.text).filter(|_| is_check);
                from.map(|from| AlterAction::RenameConstraint {
                    from: Name { text: from.to_owned(), at: 0 },
                    to: own(to),
                })
            }
            AlterAction::ValidateConstraint(name) => {
                let found = self.constraint_like(before, child, &name.text);
                found.map(|text| AlterAction::ValidateConstraint(Name { text, at: 0 }))
            }
            _ => None,
        })
    }

    /// Whether one of a table's parents, as they are now, passes on a CHECK of this name.
    fn inherits_check(&self, child: &Table, name: &str) -> bool {
        let parents = child.inheritance.parents.iter().filter_map(|id| self.catalog.table_by_id(*id));
        parents
            .flat_map(|parent| &parent.checks)
            .any(|check| !check.no_inherit && names::last(&check.name) == names::last(name))
    }

    /// Makes the checks of a table's children their own where no parent has them any more, so that dumps keep them.
    pub(super) fn adopt_orphaned_checks(&mut self, parent: &Table) -> Result<()> {
        for child in self.catalog.descendants(parent) {
            let is_orphan = |check: &Check| check.inherited && !self.inherits_check(&child, &check.name);
            if child.checks.iter().any(is_orphan) {
                let mut new = (*child).clone();
                new.checks
                    .iter_mut()
                    .filter(|check| is_orphan(check))
                    .for_each(|check| check.inherited = false);
                self.put_altered(new)?;
            }
        }
        Ok(())
    }

    /// Whether a child has nothing to drop when its parent drops this column.
    fn keeps_column(&self, before: &Table, child: &Table, name: &Name) -> bool {
        child.column(&name.text).is_none_or(|place| {
            let has_it = |id: &u32| {
                let other = self.catalog.table_by_id(*id).filter(|it| it.id != before.id);
                other.is_some_and(|it| it.column(&name.text).is_some())
            };
            child.inheritance.bound.is_none()
                && (child.inheritance.local_columns.contains(&place)
                    || child.inheritance.parents.iter().any(has_it))
        })
    }

    /// What a constraint that its parent has just got is called in a child: a key has a name of its own there, others the same.
    fn name_for_child(&self, before: &Table, child: &Table, constraint: &Constraint) -> Option<Name> {
        if constraint.is_key() {
            return None;
        }
        let chosen;
        let name = match (&constraint.name, &constraint.kind) {
            (None, ConstraintKind::Check(_, tree)) => {
                // The parent has chosen it by now.
                let parent = self.catalog.table_by_id(before.id.0)?;
                let mut added = parent.checks.iter().filter(|it| before.checks.iter().all(|old| old != *it));
                let wanted = Alter::new(&self.catalog, parent).check(tree).ok();
                // One with a constant that the session's settings decide is not found by its form.
                added
                    .clone()
                    .find(|it| Some(&it.expression) == wanted.as_ref())
                    .or(added.next_back())?
                    .name
                    .as_str()
            }
            (None, ConstraintKind::NotNull(column)) => {
                let parent = self.catalog.table_by_id(before.id.0)?;
                chosen = crate::bind::not_null::name_of(parent, parent.column(&column.text)?)?;
                chosen.as_str()
            }
            (name, _) => name.as_ref()?.text.as_str(),
        };
        let text = format!("{}{}", names::prefix_of(&child.name), names::last(name));
        Some(Name { text, at: 0 })
    }

    /// Whether a partition has the key by itself that its table has just got.
    fn has_new_key(&self, before: &Table, child: &Table) -> bool {
        let Some(parent) = self.catalog.table_by_id(before.id.0) else { return false };
        if before.primary_key_name.is_none() && parent.primary_key_name.is_some() {
            return child.has_primary_key_of(parent);
        }
        let is_new = |index: &&Index| before.indexes.iter().all(|known| known.name != index.name);
        parent.indexes.iter().find(is_new).is_some_and(|index| child.index_like(parent, index).is_some())
    }

    /// The name of the constraint that a table has of another one's.
    fn constraint_like(&self, parent: &Table, child: &Table, name: &str) -> Option<String> {
        let is_partition = child.inheritance.bound.is_some();
        if parent.primary_key_name.as_deref() == Some(name) {
            return child.primary_key_name.clone().filter(|_| is_partition);
        }
        if let Some(index) = parent.indexes.iter().find(|it| it.is_constraint && it.name == name) {
            let found = child.index_like(parent, index).filter(|_| is_partition)?;
            return Some(child.indexes[found].name.clone());
        }
        let own = format!("{}{}", names::prefix_of(&child.name), names::last(name));
        let is_check = parent.checks.iter().any(|check| check.name == name && !check.no_inherit);
        if let Some(check) = check_like(child, name).filter(|_| is_check) {
            return Some(check.to_owned());
        }
        let is_there = child.foreign_keys.iter().any(|key| key.name == own) && is_partition;
        is_there.then_some(own).or_else(|| {
            let key = parent.foreign_keys.iter().find(|key| is_partition && key.name == name)?;
            Some(child.foreign_keys[foreign_keys::key_like(parent, key, child)?].name.clone())
        })
    }

    /// Errors: 42P16 for an action on what a table has of its parents.
    pub(super) fn check_inherited(&self, table: &Table, action: &AlterAction) -> Result<()> {
        let parents = || table.inheritance.parents.iter().filter_map(|id| self.catalog.table_by_id(*id));
        let column = |name: &Name| parents().any(|parent| parent.column(&name.text).is_some());
        let refuse = |message: String| wrong(SqlState::INVALID_TABLE_DEFINITION, message);
        match action {
            AlterAction::DropColumn { name, .. } if column(name) => {
                refuse(format!("cannot drop inherited column \"{}\"", name.text))
            }
            AlterAction::SetType { name, .. } if column(name) => {
                refuse(format!("cannot alter inherited column \"{}\"", name.text))
            }
            AlterAction::RenameColumn { from, .. } if column(from) => {
                refuse(format!("cannot rename inherited column \"{}\"", from.text))
            }
            AlterAction::DropExpression { name, .. } if column(name) => {
                refuse("cannot drop generation expression from inherited column".to_owned())
            }
            AlterAction::SetNotNull { name, on: false }
                if table.inheritance.bound.is_some()
                    || self.catalog.viewer.postgres_version >= PostgresVersion::V18 =>
            {
                let is_not_null = |it: &&Arc<Table>| {
                    it.column(&name.text).is_some_and(|ordinal| it.columns[ordinal].passes_on_not_null())
                };
                match parents().find(is_not_null) {
                    Some(_) => refuse(format!("column \"{}\" is marked NOT NULL in parent table", name.text)),
                    None => Ok(()),
                }
            }
            AlterAction::AlterConstraint(name, _) => {
                let has_it = |parent: &Arc<Table>| {
                    parent.foreign_keys.iter().any(|key| {
                        self.constraint_like(parent, table, &key.name).as_ref() == Some(&name.text)
                    })
                };
                if !parents().any(has_it) {
                    return Ok(());
                }
                let message = format!("cannot alter inherited constraint \"{}\"", names::last(&name.text));
                wrong(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            }
            AlterAction::AddColumn { .. } if table.inheritance.bound.is_some() => {
                wrong(SqlState::WRONG_OBJECT_TYPE, "cannot add column to a partition".to_owned())
            }
            AlterAction::DropConstraint { name, .. } | AlterAction::RenameConstraint { from: name, .. } => {
                let has_it = |parent: &Arc<Table>| {
                    let of_parent = parent.primary_key_name.iter().chain(
                        parent
                            .indexes
                            .iter()
                            .map(|it| &it.name)
                            .chain(parent.checks.iter().map(|it| &it.name))
                            .chain(parent.foreign_keys.iter().map(|it| &it.name)),
                    );
                    let mut like = of_parent.filter_map(|it| self.constraint_like(parent, table, it));
                    like.any(|own| own == name.text)
                };
                let is_drop = matches!(action, AlterAction::DropConstraint { .. });
                let is_check = table.checks.iter().any(|check| check.name == name.text);
                if !parents().any(has_it) || !is_drop && !is_check {
                    return Ok(());
                }
                let shown = names::last(&name.text);
                refuse(match is_drop {
                    true => format!(
                        "cannot drop inherited constraint \"{shown}\" of relation \"{}\"",
                        names::last(&table.name)
                    ),
                    false => format!("cannot rename inherited constraint \"{shown}\""),
                })
            }
            _ => Ok(()),
        }
    }

    /// Errors: 42P16 for a column that a table has of a parent outside of those that change, too.
    pub(super) fn check_other_parents(
        &self,
        (top, below): (&Table, &[Arc<Table>]),
        child: &Table,
        action: &AlterAction,
    ) -> Result<()> {
        let (name, message) = match action {
            AlterAction::SetType { name, .. } => {
                let of = names::last(&child.name);
                (name, format!("cannot alter inherited column \"{}\" of relation \"{of}\"", name.text))
            }
            AlterAction::RenameColumn { from, .. } => {
                (from, format!("cannot rename inherited column \"{}\"", from.text))
            }
            _ => return Ok(()),
        };
        let changes = |id: u32| id == top.id.0 || below.iter().any(|it| it.id.0 == id);
        let mut others = child.inheritance.parents.iter().filter(|id| !changes(**id));
        let has_it =
            |id: &u32| self.catalog.table_by_id(*id).is_some_and(|it| it.column(&name.text).is_some());
        if others.any(has_it) { wrong(SqlState::INVALID_TABLE_DEFINITION, message) } else { Ok(()) }
    }

    /// Errors: 42P16 for a column of the partition key that is to go, 0A000 for one that is to be of another type.
    pub(super) fn check_partition_key(&self, table: &Arc<Table>, action: &AlterAction) -> Result<()> {
        let Some(partitioning) = &table.inheritance.partitioning else { return Ok(()) };
        let (name, what) = match action {
            AlterAction::DropColumn { name, .. } => (name, "drop"),
            AlterAction::SetType { name, .. } => (name, "alter"),
            _ => return Ok(()),
        };
        for key in &partitioning.keys {
            if key.expression.reads(&name.text) {
                let message = format!(
                    "cannot {what} column \"{}\" because it is part of the partition key of relation \"{}\"",
                    name.text,
                    names::last(&table.name)
                );
                return wrong(SqlState::INVALID_TABLE_DEFINITION, message);
            }
        }
        Ok(())
    }

    /// ALTER TABLE … ATTACH PARTITION. Errors: 42809, 42804, 42P07, 42P16, 42P17, 23514.
    pub(super) async fn attach(
        &mut self,
        at: At<'_>,
        parent: &Arc<Table>,
        name: &Name,
        bound: &PartitionBound,
    ) -> Result<()> {
        let child = self.other_table(parent, name)?;
        let shown = names::last(&child.name);
        let refuse = |message: String| wrong(SqlState::WRONG_OBJECT_TYPE, message);
        if !parent.is_partitioned() {
            let message = format!("table \"{}\" is not partitioned", names::last(&parent.name));
            return wrong(SqlState::INVALID_OBJECT_DEFINITION, message);
        }
        if child.inheritance.bound.is_some() {
            return refuse(format!("\"{shown}\" is already a partition"));
        }
        if !child.inheritance.parents.is_empty() {
            return refuse("cannot attach inheritance child as partition".to_owned());
        }
        let above = self.catalog.partition_line(parent);
        if child.foreign_keys.iter().any(|key| above.iter().any(|table| table.id.0 == key.target)) {
            return Err(Error::unsupported("a partition that refers to its table").at(name.at));
        }
        if !child.is_partitioned() && self.catalog.has_children(&child) {
            return refuse("cannot attach inheritance parent as partition".to_owned());
        }
        crate::bind::check_persistence(&child.name, parent, true)?;
        self.check_circle(parent, &child)?;
        if let Some((_, column)) = child.visible().find(|(_, column)| parent.column(&column.name).is_none()) {
            let message = format!(
                "table \"{shown}\" contains column \"{}\" not found in parent \"{}\"",
                column.name,
                names::last(&parent.name)
            );
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message)
                .with_detail("The new partition may contain only the columns present in parent."));
        }
        check_columns(&self.catalog, parent, &child)?;
        let bound = Alter::new(&self.catalog, parent).under(at.ctx.format).bound(bound, &child.name)?;
        let mut new = (*child).clone();
        self.presume_hash(parent)?;
        mark_checks(parent, &mut new, true);
        new.columns.iter_mut().for_each(|column| column.declared.not_null.is_redeclared = false);
        new.inheritance.parents = vec![parent.id.0];
        new.inheritance.bound = Some(bound);
        new.inheritance.local_columns = Vec::new();
        self.put_altered(new)?;
        let child = self.newest(child.id.0)?;
        let message = format!("partition constraint of relation \"{shown}\" is violated by some row");
        if let Err(error) = self.check_partition(at, &child, &message).await {
            Box::pin(self.attach_by_first_hash(at, parent, error)).await?;
        }
        let mut all = vec![child.clone()];
        all.extend(self.catalog.descendants(&child));
        for part in all {
            self.complete_keys(at, parent, part.id.0).await?;
        }
        self.joined_parents(at, &[parent.id.0], child.id.0, true).await
    }

    /// ALTER TABLE … DETACH PARTITION. Errors: 42P01; 23503 when a row elsewhere refers to one of the partition.
    pub(super) async fn detach(&mut self, at: At<'_>, parent: &Arc<Table>, name: &Name) -> Result<()> {
        let child = self.other_table(parent, name)?;
        if child.inheritance.bound.is_none() || child.inheritance.parents != [parent.id.0] {
            let (child, parent) = (names::last(&child.name), names::last(&parent.name));
            let message = format!("relation \"{child}\" is not a partition of relation \"{parent}\"");
            return wrong(SqlState::UNDEFINED_TABLE, message);
        }
        let mut new = (*child).clone();
        new.inheritance.parents = Vec::new();
        new.inheritance.bound = None;
        new.checks.iter_mut().for_each(|check| check.inherited = false);
        self.put_altered(new)?;
        let is_default = |it: &&Arc<Table>| it.inheritance.bound == Some(Bound::Default);
        // What was the partition's is the default's from now on.
        let default = self.catalog.children(parent).into_iter().find(is_default).map(|it| it.id.0);
        default.into_iter().chain([parent.id.0]).try_for_each(|id| self.touch(id))?;
        self.check_detached(at, parent, &child).await
    }

    /// Plans of a table's changes must know what refers to it now, and those of its partitions.
    pub(super) fn touch_referred(&mut self, id: u32) -> Result<()> {
        let parts =
            self.catalog.table_by_id(id).map_or_else(Vec::new, |table| match table.is_partitioned() {
                true => self.catalog.descendants(table),
                false => Vec::new(),
            });
        self.touch(id)?;
        parts.iter().try_for_each(|part| self.touch(part.id.0))
    }

    /// ALTER TABLE … INHERIT, NO INHERIT. Errors: 42809, 42804, 42P07, 42P01.
    pub(super) fn set_parent(&mut self, child: &Arc<Table>, name: &Name, inherits: bool) -> Result<()> {
        let parent = self.other_table(child, name)?;
        let (shown, own) = (names::last(&parent.name), names::last(&child.name));
        let refuse = |message: &str| wrong(SqlState::WRONG_OBJECT_TYPE, message.to_owned());
        if child.inheritance.bound.is_some() {
            return refuse("cannot change inheritance of a partition");
        }
        if child.is_partitioned() {
            return refuse("cannot change inheritance of partitioned table");
        }
        let mut new = (**child).clone();
        let known = new.inheritance.parents.iter().position(|id| *id == parent.id.0);
        match (inherits, known) {
            (true, Some(_)) => {
                let message = format!("relation \"{shown}\" would be inherited from more than once");
                return wrong(SqlState::DUPLICATE_TABLE, message);
            }
            (true, None) => {
                if parent.is_partitioned() {
                    return refuse(&format!("cannot inherit from partitioned table \"{shown}\""));
                }
                if parent.inheritance.bound.is_some() {
                    return refuse(&format!("cannot inherit from partition \"{shown}\""));
                }
                crate::bind::check_persistence(&child.name, &parent, false)?;
                self.check_circle(&parent, child)?;
                check_columns(&self.catalog, &parent, child)?;
                mark_checks(&parent, &mut new, false);
                if new.inheritance.parents.is_empty() {
                    new.inheritance.local_columns = new.visible().map(|it| it.0).collect();
                }
                new.inheritance.parents.push(parent.id.0);
            }
            (false, None) => {
                let message = format!("relation \"{shown}\" is not a parent of relation \"{own}\"");
                return wrong(SqlState::UNDEFINED_TABLE, message);
            }
            (false, Some(place)) => {
                new.inheritance.parents.remove(place);
                // What no parent has any more is its own.
                let others: Vec<Arc<Table>> = new
                    .inheritance
                    .parents
                    .iter()
                    .filter_map(|id| self.catalog.table_by_id(*id).cloned())
                    .collect();
                let is_own = |name: &str| others.iter().all(|other| other.column(name).is_none());
                let own = new.visible().filter(|it| is_own(&it.1.name)).map(|it| it.0).collect::<Vec<_>>();
                let local = &mut new.inheritance.local_columns;
                own.into_iter().for_each(|at| {
                    if !local.contains(&at) {
                        local.push(at)
                    }
                });
                for check in &mut new.checks {
                    let has_it = |it: &Arc<Table>| {
                        it.checks.iter().any(|other| names::last(&other.name) == names::last(&check.name))
                    };
                    check.inherited &= others.iter().any(has_it);
                }
                if new.inheritance.parents.is_empty() {
                    new.inheritance.local_columns = Vec::new();
                }
            }
        }
        self.put_altered(new)?;
        self.touch(parent.id.0)
    }

    pub(super) fn newest(&self, id: u32) -> Result<Arc<Table>> {
        let found = self.catalog.table_by_id(id).cloned();
        found.ok_or_else(|| Error::internal("an altered table is gone"))
    }

    /// A table that an action names; the binder has found its stored name.
    fn other_table(&self, table: &Table, name: &Name) -> Result<Arc<Table>> {
        match self.catalog.table(&name.text) {
            Some(other) if other.id != table.id => Ok(other.clone()),
            Some(_) => Err(circle(table, table)),
            None => {
                let message = format!("relation \"{}\" does not exist", names::last(&name.text));
                wrong(SqlState::UNDEFINED_TABLE, message)
            }
        }
    }

    /// Errors: 42P07 where the parent inherits from the child.
    fn check_circle(&self, parent: &Table, child: &Table) -> Result<()> {
        match self.catalog.descendants(child).iter().any(|it| it.id == parent.id) {
            true => Err(circle(parent, child)),
            false => Ok(()),
        }
    }

    /// Gives a partition the keys, indexes and foreign keys of its table that it lacks (INH1).
    pub(super) async fn complete_keys(&mut self, at: At<'_>, parent: &Arc<Table>, id: u32) -> Result<()> {
        let lost = || Error::internal("a partition without a column of its table");
        let table = self.newest(id)?;
        let lacks_primary_key = match parent.primary_index() {
            Some(index) => table.index_like(parent, index).is_none(),
            None => parent.primary_key_name.is_some() && !table.has_primary_key_of(parent),
        };
        if lacks_primary_key && (table.primary_key_name.is_some() || table.primary_index().is_some()) {
            let message =
                format!("multiple primary keys for table \"{}\" are not allowed", names::last(&table.name));
            return wrong(SqlState::INVALID_TABLE_DEFINITION, message);
        }
        if lacks_primary_key && parent.primary_key_name.is_some() {
            let key = table.columns_like(parent, &parent.primary_key).ok_or_else(lost)?;
            let taken = |name: &str| self.catalog.is_taken(name);
            let name = crate::bind::free_name(&table.name, &[], "pkey", taken);
            self.add_primary_key(at, &table, key, Some(name)).await?;
        }
        for index in &parent.indexes {
            self.txn.begin_statement()?;
            let table = self.newest(id)?;
            if table.index_like(parent, index).is_some() {
                continue;
            }
            let hidden: Vec<Column> = index
                .columns
                .iter()
                .map(|it| &parent.columns[it.ordinal])
                .filter(|column| column.hidden)
                .cloned()
                .collect();
            let first_hidden = table.columns.len();
            let mut new = super::virtual_columns::with_index_columns(&self.catalog, &table, &hidden)?;
            let made = Index {
                origin: orrery_types::catalog::IndexOrigin::User,
                ..self.index_of(parent, &new, index, first_hidden)?
            };
            if new.columns[first_hidden..].iter().any(|column| !column.is_virtual) {
                self.add_stored_index(at, &table, new, made).await?;
                continue;
            }
            self.build_index(at, &new, &made).await?;
            new.indexes.push(made);
            self.put_altered(new)?;
        }
        self.complete_foreign_keys(at, parent, id).await
    }

    /// An index of a partition as its table's. The columns of its expressions are the last ones, from `next_hidden` on.
    fn index_of(
        &mut self,
        parent: &Table,
        table: &Table,
        index: &Index,
        mut next_hidden: usize,
    ) -> Result<Index> {
        let lost = || Error::internal("a partition without a column of its table");
        let mut made = index.clone();
        for column in &mut made.columns {
            let of = &parent.columns[column.ordinal];
            column.ordinal = match of.hidden {
                false => table.column(&of.name).ok_or_else(lost)?,
                true => {
                    next_hidden += 1;
                    next_hidden - 1
                }
            };
        }
        made.include = table.columns_like(parent, &index.include).ok_or_else(lost)?;
        let words = index_words(parent, index)?;
        made.name = index_name(&self.catalog, table, &words, index);
        made.tree = TreeId(self.next_id()?);
        Ok(made)
    }

    /// The tables that were dropped belong to nobody any more (INH2).
    pub(super) fn left_parents(&mut self, tables: &[Arc<Table>]) -> Result<()> {
        for table in tables {
            for parent in &table.inheritance.parents {
                if self.catalog.table_by_id(*parent).is_none() {
                    continue;
                }
                self.touch(*parent)?;
            }
        }
        Ok(())
    }
}

fn circle(parent: &Table, child: &Table) -> Error {
    let detail =
        format!("\"{}\" is already a child of \"{}\".", names::last(&parent.name), names::last(&child.name));
    Error::new(SqlState::DUPLICATE_TABLE, "circular inheritance not allowed").with_detail(detail)
}
