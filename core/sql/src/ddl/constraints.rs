//! Constraints of a table that is there: added, dropped, renamed; the primary key, too.

use super::NewTable;
use super::alter::At;
use super::apply::ROW_ID_CACHE;
use super::change::Change;
use super::comments::has_constraint;
use super::rewrite::{keep_all, validate};
use crate::bind::{Alter, not_null, view_error};
use orrery_base::kv::{TableLock, Wait};
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_parse::ast::{Constraint, ConstraintAttributes, ConstraintKind, Name};
use orrery_plan::Rule;
use orrery_types::catalog::{CatalogFormat, Check, ForeignKey, Node, Sequence, Table};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Change {
    pub(super) async fn add_constraint(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        constraint: &Constraint,
    ) -> Result<()> {
        if let ConstraintKind::Check(_, tree) = &constraint.kind
            && let Some(name) = &constraint.name
            && let Some(place) = table.checks.iter().position(|check| check.name == name.text)
            && self.is_inherited
        {
            // The table has it already: from now on of its parent, too.
            if table.checks[place].expression
                != Alter::new(&self.catalog, table).under(at.ctx.format).check(tree)?
            {
                let message = format!(
                    "constraint \"{}\" for relation \"{}\" already exists",
                    orrery_types::names::last(&name.text),
                    orrery_types::names::last(&table.name)
                );
                return Err(Error::new(SqlState::DUPLICATE_OBJECT, message));
            }
            let mut new = (**table).clone();
            new.checks[place].inherited |= table.inheritance.bound.is_some();
            return self.put_altered(new);
        }
        if let ConstraintKind::UsingIndex(index, is_primary) = &constraint.kind {
            return self.use_index(at, table, constraint, index, *is_primary).await;
        }
        let NewTable {
            columns, primary_key, primary_key_name, indexes, checks, foreign_keys, declared, ..
        } = Alter::new(&self.catalog, table).under(at.ctx.format).with_constraint(constraint)?;
        let mut new = (**table).clone();
        if primary_key != table.primary_key {
            new.declared = declared;
            return self.add_primary_key(at, &Arc::new(new), primary_key, primary_key_name).await;
        }
        let gains_not_null = Vec::from_iter(
            (0..table.columns.len())
                .filter(|&ordinal| columns[ordinal].not_null && !table.columns[ordinal].not_null),
        );
        validate(at.cx, at.ctx, table, &gains_not_null, &[]).await?;
        new.columns.clone_from_slice(&columns[..table.columns.len()]);
        if let Some(made) = indexes.into_iter().nth(table.indexes.len()) {
            self.put_altered(new)?;
            self.create_index(at.cx, at.ctx, table, made).await?;
            return self
                .validate_rules(at, &*self.newest(table.id.0)?, |rule| {
                    constraint.has_period && matches!(rule, Rule::Period(_))
                })
                .await;
        }
        let unchecked = constraint.not_valid;
        if let Some(check) = checks.into_iter().nth(table.checks.len()) {
            new.checks.push(Check { unchecked, inherited: self.is_inherited, ..check.clone() });
            if !unchecked {
                self.validate_rules(at, &new, |rule| rule.is_check(&check.name)).await?;
            }
        }
        if let Some(key) = foreign_keys.into_iter().nth(table.foreign_keys.len()) {
            if !unchecked {
                orrery_exec::check_foreign_key(at.cx, at.ctx, &self.catalog, table, &key).await?;
            }
            let key = ForeignKey { unchecked, ..key };
            let target = key.target;
            new.foreign_keys.push(key);
            if target != table.id.0 {
                self.touch_referred(target)?;
            }
        }
        self.put_altered(new)?;
        self.check_key_types(table.id.0)
    }

    /// Checks all rows by those of the table's rules that are wanted.
    async fn validate_rules(
        &self,
        at: At<'_>,
        table: &Table,
        is_wanted: impl Fn(&Rule) -> bool,
    ) -> Result<()> {
        let mut bound = Alter::new(&self.catalog, &Arc::new(table.clone())).checks()?;
        bound.retain(|(rule, _)| is_wanted(rule));
        validate(at.cx, at.ctx, table, &[], &bound).await
    }

    /// VALIDATE CONSTRAINT. Errors: 42704, 42809, 23514, 23503.
    pub(super) async fn validate_constraint(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        name: &Name,
    ) -> Result<()> {
        let mut new = (**table).clone();
        if table.checks.iter().any(|check| check.not_enforced && check.name == name.text)
            || table.foreign_keys.iter().any(|key| key.not_enforced && key.name == name.text)
        {
            return Err(Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "cannot validate NOT ENFORCED constraint",
            ));
        }
        if let Some(check) = new.checks.iter_mut().find(|check| check.name == name.text) {
            if std::mem::take(&mut check.unchecked) {
                self.validate_rules(at, table, |rule| rule.is_check(&name.text)).await?;
            }
        } else if let Some(key) = new.foreign_keys.iter_mut().find(|key| key.name == name.text) {
            if std::mem::take(&mut key.unchecked) {
                orrery_exec::check_foreign_key(at.cx, at.ctx, &self.catalog, table, key).await?;
            }
        } else if has_constraint(table, &name.text) {
            return Err(wrong_kind(table, &name.text, "a foreign key or check constraint"));
        } else {
            return Err(no_constraint(table, &name.text));
        }
        self.put_altered(new)
    }

    /// ALTER CONSTRAINT. Errors: 42809 for an attribute that the kind of constraint cannot change.
    pub(super) async fn alter_constraint(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        name: &Name,
        attributes: ConstraintAttributes,
    ) -> Result<()> {
        if !has_constraint(table, &name.text) {
            return Err(no_constraint(table, &name.text));
        }
        let mut new = (**table).clone();
        if let Some(is_inherited) = attributes.is_inherited {
            let ordinal = not_null::named(table, &name.text)
                .ok_or_else(|| wrong_kind(table, &name.text, "a not-null constraint"))?;
            new.columns[ordinal].declared.not_null.no_inherit = !is_inherited;
            return self.put_altered(new);
        }
        let key = new
            .foreign_keys
            .iter_mut()
            .find(|key| key.name == name.text)
            .ok_or_else(|| wrong_kind(table, &name.text, "a foreign key constraint"))?;
        if let Some(timing) = attributes.timing {
            (key.deferrable, key.deferred) = timing;
        }
        let target = key.target;
        if attributes.is_enforced == Some(key.not_enforced) {
            key.set_enforced(key.not_enforced);
            // Writers of the referenced table must not go on by the old rule.
            for referenced in self
                .catalog
                .descendants(&*self.newest(target)?)
                .iter()
                .map(|part| part.id)
                .chain([TreeId(target)])
            {
                self.txn.lock_table(at.cx, referenced, TableLock::AccessExclusive, Wait::Block).await?;
            }
            if !key.not_enforced {
                orrery_exec::check_foreign_key(at.cx, at.ctx, &self.catalog, table, key).await?;
            }
            self.put_altered(new)?;
            return self.touch_referred(target);
        }
        self.put_altered(new)
    }

    /// An index becomes a constraint. A primary key is the rows' own order, so its index goes. Errors: 42704, 42809, 42P16, 55000; 0A000 for
    /// a partitioned table.
    async fn use_index(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        constraint: &Constraint,
        index: &Name,
        is_primary: bool,
    ) -> Result<()> {
        let shown = &index.text;
        if table.is_partitioned() {
            return Err(Error::unsupported("ADD CONSTRAINT USING INDEX of a partitioned table").at(index.at));
        }
        let wrong = |state: SqlState, message: String| Err(Error::new(state, message).at(index.at));
        let Some(place) = table.indexes.iter().position(|it| orrery_types::names::last(&it.name) == shown)
        else {
            return wrong(SqlState::UNDEFINED_OBJECT, format!("index \"{shown}\" does not exist"));
        };
        let found = &table.indexes[place];
        let keys = table.declared_keys(found);
        let is_expression = keys.iter().any(|&ordinal| table.columns[ordinal].hidden);
        let why = match () {
            () if found.is_constraint => {
                let message = format!("index \"{shown}\" is already associated with a constraint");
                return wrong(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
            }
            () if !found.unique => "is not a unique index",
            () if found.predicate.is_some() => "is a partial index",
            () if is_expression => "contains expressions",
            () if found.columns.iter().any(|it| it.descending || it.other_nulls) => {
                "has a column without default sorting behavior"
            }
            () => "",
        };
        if !why.is_empty() {
            return wrong(SqlState::WRONG_OBJECT_TYPE, format!("\"{shown}\" {why}"));
        }
        let mut new = (**table).clone();
        let name = constraint.name.as_ref().map_or_else(|| found.name.clone(), |name| name.text.clone());
        if name != found.name {
            self.check_free(&name)?;
        }
        if is_primary && (table.primary_key_name.is_some() || table.primary_index().is_some()) {
            let table = orrery_types::names::last(&table.name);
            let message = format!("multiple primary keys for table \"{table}\" are not allowed");
            return wrong(SqlState::INVALID_TABLE_DEFINITION, message);
        }
        let mut key_columns = keys.iter().map(|&ordinal| &table.columns[ordinal]);
        if is_primary && let Some(column) = key_columns.find(|column| column.declared.not_null.no_inherit) {
            let message = format!(
                "cannot create primary key on column \"{}\", whose NOT NULL is NO INHERIT",
                column.name
            );
            return wrong(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        }
        let has_collation_keys = found.columns.iter().any(|key| table.columns[key.ordinal].hidden);
        if !is_primary || constraint.deferrable.0 || has_collation_keys {
            if is_primary {
                validate(at.cx, at.ctx, table, &keys, &[]).await?;
                keys.iter().for_each(|&ordinal| new.columns[ordinal].not_null = true);
            }
            let index = &mut new.indexes[place];
            index.declared.is_primary = is_primary;
            (index.name, index.is_constraint, index.timing) = (name, true, constraint.deferrable);
            if constraint.deferrable.0 {
                // Its entries end in the rows' keys, which those of the index do not.
                let old = std::mem::replace(&mut index.tree, TreeId(self.next_id()?));
                self.build_index(at, table, index).await?;
                self.txn.drop_tree(old)?;
            }
            return self.put_altered(new);
        }
        let index = new.indexes.remove(place);
        self.txn.drop_tree(index.tree)?;
        new.declared.key_options = index.declared.options.clone();
        self.put_altered(new)?;
        let table = self.catalog.table_by_id(table.id.0).cloned();
        let table = table.ok_or_else(|| Error::internal("an altered table is gone"))?;
        let key = index.columns.iter().map(|it| it.ordinal).collect();
        self.txn.begin_statement()?;
        self.add_primary_key(at, &table, key, Some(name)).await
    }

    /// The rows are keyed by the columns.
    pub(super) async fn add_primary_key(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        primary_key: Vec<usize>,
        name: Option<String>,
    ) -> Result<()> {
        if let Some(name) = &name {
            self.check_free(name)?;
        }
        let mut new = (**table).clone();
        for &ordinal in &primary_key {
            new.columns[ordinal].not_null = true;
        }
        new.primary_key = primary_key;
        new.primary_key_name = name;
        let row_ids = new.row_id_sequence.take();
        let (new, _) = self.rewrite(at, table, new, &mut keep_all(table)).await?;
        if let Some(sequence) = row_ids {
            self.drop_sequence(sequence)?;
        }
        self.put_altered(new)
    }

    pub(super) async fn drop_constraint(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        name: &Name,
        if_exists: bool,
        cascade: bool,
    ) -> Result<()> {
        let name = name.text.as_str();
        let mut new = (**table).clone();
        let shown = format!("constraint {name} on table {}", table.name);
        if table.primary_key_name.as_deref() == Some(name) {
            self.drop_keys_over(table, name, &shown, cascade)?;
            let table = &self.catalog.table_by_id(table.id.0).cloned().unwrap_or_else(|| table.clone());
            self.drop_primary_key(at, table, (**table).clone()).await?;
            return self.drop_views_by_key(at, table, &shown, cascade).await;
        }
        if let Some(place) = table.indexes.iter().position(|it| it.is_constraint && it.name == name) {
            self.drop_keys_over(table, name, &shown, cascade)?;
            new = self.catalog.table_by_id(table.id.0).map_or(new, |table| (**table).clone());
            let index = new.indexes.remove(place);
            self.txn.drop_tree(index.tree)?;
            super::alter::drop_hidden(&mut new, &index);
            return self.put_altered(new);
        }
        let before = new.checks.len() + new.foreign_keys.len();
        new.checks.retain(|check| check.name != name);
        new.foreign_keys.retain(|key| key.name != name);
        if new.checks.len() + new.foreign_keys.len() == before {
            if if_exists {
                return Ok(());
            }
            return Err(no_constraint(table, name));
        }
        self.put_altered(new)
    }

    /// Drops the views that group by the primary key that is gone and show other columns. Errors: 2BP01 without CASCADE.
    async fn drop_views_by_key(
        &mut self,
        at: At<'_>,
        table: &Table,
        shown: &str,
        cascade: bool,
    ) -> Result<()> {
        let mut users = self.dependents(&Node::Object(table.id.0));
        users.dedup();
        users.retain(|user| {
            let error = self.catalog.view_by_id(user.object()).and_then(|it| view_error(&self.catalog, it));
            error.is_some_and(|it| it.code() == SqlState::GROUPING_ERROR)
        });
        match users.first() {
            Some(first) if !cascade => {
                let message = format!("cannot drop {shown} because other objects depend on it");
                Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .with_detail(format!("{} depends on {shown}", self.catalog.describe_node(first)))
                    .with_hint("Use DROP ... CASCADE to drop the dependent objects too."))
            }
            _ => self.drop_nodes(at, &users, true).await,
        }
    }

    /// Drops the foreign keys that need the key or index of this name: no other has their columns. Errors: 2BP01 without CASCADE.
    pub(super) fn drop_keys_over(
        &mut self,
        table: &Table,
        name: &str,
        shown: &str,
        cascade: bool,
    ) -> Result<()> {
        let unique = table.indexes.iter().filter(|index| index.is_referable());
        let unique = unique.map(|index| (&index.name, table.declared_keys(index)));
        let primary = table.primary_key_name.iter().map(|name| (name, table.primary_key.clone()));
        let keys: Vec<(&String, Vec<usize>)> = primary.chain(unique).collect();
        let needs_it = |columns: &[usize]| {
            let mut fitting = keys.iter().filter(|key| same_columns(columns, &key.1));
            fitting.next().is_some_and(|key| key.0 == name) && fitting.next().is_none()
        };
        self.drop_referring_keys(table, &[], &needs_it, shown, cascade)
    }

    /// Errors: 55000 for a foreign key between types that an older member of the cluster would not convert.
    pub(super) fn check_key_types(&self, table: u32) -> Result<()> {
        let is_old = self.catalog.format < CatalogFormat::V4;
        let Some(table) = is_old.then(|| self.catalog.table_by_id(table)).flatten() else { return Ok(()) };
        for key in &table.foreign_keys {
            let Some(target) = self.catalog.table_by_id(key.target) else { continue };
            let mut pairs = key.columns.iter().zip(&key.target_columns);
            if pairs.any(|(&from, &to)| {
                !crate::bind::is_of_one_family(table.columns[from].ty, target.columns[to].ty)
            }) {
                self.catalog.format.require_v4("a foreign key between different types")?;
            }
        }
        Ok(())
    }

    /// Drops the foreign keys that refer to some columns of a table. Errors: 2BP01 without CASCADE.
    pub(super) fn drop_referring_keys(
        &mut self,
        table: &Table,
        going: &[TreeId],
        refers: &dyn Fn(&[usize]) -> bool,
        shown: &str,
        cascade: bool,
    ) -> Result<()> {
        let mut lines = Vec::new();
        let mut changed = Vec::new();
        // What refers to a partitioned table refers to each of its partitions.
        let line = self.catalog.partition_line(table);
        for other in self.catalog.tables_around(line.iter().map(|it| it.id)) {
            let is_gone = |key: &orrery_types::catalog::ForeignKey| {
                let target = line.iter().find(|it| it.id.0 == key.target);
                let columns = target.and_then(|it| table.columns_like(it, &key.target_columns));
                columns.is_some_and(|columns| refers(&columns))
            };
            let gone: Vec<_> = other.foreign_keys.iter().filter(|key| is_gone(key)).collect();
            if gone.is_empty() {
                continue;
            }
            // The keys of tables that go with it are not asked for.
            if !going.contains(&other.id) {
                for key in gone {
                    let what = format!("constraint {} on table {}", key.name, other.name);
                    lines.push(format!("{what} depends on {shown}"));
                }
            }
            let mut new = (**other).clone();
            new.foreign_keys.retain(|key| !is_gone(key));
            changed.push(new);
        }
        if !lines.is_empty() && !cascade {
            let message = format!("cannot drop {shown} because other objects depend on it");
            return Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .with_detail(lines.join("\n"))
                .with_hint("Use DROP ... CASCADE to drop the dependent objects too."));
        }
        changed.into_iter().try_for_each(|table| self.put_altered(table))
    }

    pub(super) fn rename_constraint(&mut self, table: &Arc<Table>, from: &Name, to: &Name) -> Result<()> {
        let mut new = (**table).clone();
        let name = from.text.as_str();
        let is_index = new.index_names().any(|index| index == name);
        if is_index || new.primary_key_name.as_deref() == Some(name) {
            self.check_free(&to.text)?;
        }
        let checks = new.checks.iter().map(|check| &check.name);
        if checks.chain(new.foreign_keys.iter().map(|key| &key.name)).any(|known| *known == to.text) {
            let message =
                format!("constraint \"{}\" for relation \"{}\" already exists", to.text, table.name);
            return Err(Error::new(SqlState::DUPLICATE_OBJECT, message));
        }
        let mut names: Vec<&mut String> = Vec::new();
        names.extend(&mut new.primary_key_name);
        names.extend(new.indexes.iter_mut().map(|index| &mut index.name));
        names.extend(new.placeholder_indexes.iter_mut().map(|placeholder| &mut placeholder.name));
        names.extend(new.checks.iter_mut().map(|check| &mut check.name));
        names.extend(new.foreign_keys.iter_mut().map(|key| &mut key.name));
        match names.into_iter().find(|known| *known == name) {
            Some(found) => found.clone_from(&to.text),
            None => {
                let ordinal = not_null::named(table, name).ok_or_else(|| no_constraint(table, name))?;
                new.columns[ordinal].declared.not_null.name =
                    Some(orrery_types::names::last(&to.text).to_owned());
            }
        }
        if let Some(index) = new.indexes.iter_mut().find(|index| index.name == to.text) {
            index.origin = orrery_types::catalog::IndexOrigin::User;
        }
        self.put_altered(new)
    }

    /// The rows get hidden ids for keys.
    pub(super) async fn drop_primary_key(&mut self, at: At<'_>, old: &Table, mut new: Table) -> Result<()> {
        new.primary_key = Vec::new();
        new.primary_key_name = None;
        (new.declared.key_include, new.declared.key_options) = Default::default();
        let (mut new, row_count) = self.rewrite(at, old, new, &mut keep_all(old)).await?;
        let mut row_ids = Sequence::new(0, 1, 1, ROW_ID_CACHE);
        if row_count > 0 {
            row_ids.position = (row_count as i64, true);
        }
        new.row_id_sequence = Some(self.create_sequence(at.cx, at.ctx, row_ids).await?);
        self.put_altered(new)
    }
}

fn same_columns(one: &[usize], other: &[usize]) -> bool {
    BTreeSet::from_iter(one) == BTreeSet::from_iter(other)
}

fn wrong_kind(table: &Table, name: &str, wanted: &str) -> Error {
    let message = format!("constraint \"{name}\" of relation \"{}\" is not {wanted}", table.name);
    Error::new(SqlState::WRONG_OBJECT_TYPE, message)
}

fn no_constraint(table: &Table, name: &str) -> Error {
    let message = format!("constraint \"{name}\" of relation \"{}\" does not exist", table.name);
    Error::new(SqlState::UNDEFINED_OBJECT, message)
}
