//! ALTER TABLE, action by action, in PostgreSQL's order of passes.
//!
//! Invariants:
//! - ALT1: rows are written anew only where their bytes would change: for a type of another form, for a value that differs from
//!   row to row, and when the table's key changes. A column with a constant value is kept in the catalog for the rows from
//!   before ([`orrery_types::encode::OldRows`]); a dropped column stays in the rows, hidden.
//! - ALT2: each action sees what the one before wrote: the transaction begins a new statement between them.

use super::NewColumnSequence;
use super::change::Change;
use super::rewrite::{Fill, constant, has_rows, keep_all, rewrite, validate};
use crate::bind::{Alter, key_comparison};
use crate::system::collations::equality_language;
use orrery_base::{Cx, Error, Result, SqlState, TreeId, limits};
use orrery_exec::ExecContext;
use orrery_expr::Expr;
use orrery_parse::ast::{
    AlterAction, AlterTable, ColumnDef, Constraint, ConstraintKind, IdentityDef, Name, SequenceOptions,
};
use orrery_plan::Rule;
use orrery_types::SqlType;
use orrery_types::catalog::declared::DeclaredColumn;
use orrery_types::catalog::{Column, Definition, Identity, Index, KeyComparison, Node, Sequence, Table};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use std::sync::Arc;

/// The statement's context and task.
#[derive(Clone, Copy)]
pub(super) struct At<'a> {
    pub(super) cx: &'a Cx,
    pub(super) ctx: &'a ExecContext,
}

fn pass(action: &AlterAction) -> u8 {
    match action {
        AlterAction::DropColumn { .. }
        | AlterAction::DropConstraint { .. }
        | AlterAction::DropIdentity { .. }
        | AlterAction::DropExpression { .. }
        | AlterAction::SetDefault { default: None, .. }
        | AlterAction::SetNotNull { on: false, .. } => 0,
        AlterAction::SetType { .. } => 1,
        AlterAction::AddColumn { .. } => 2,
        AlterAction::SetNotNull { on: true, .. }
        | AlterAction::SetExpression { .. }
        | AlterAction::AddConstraint(Constraint { kind: ConstraintKind::NotNull(_), .. })
        | AlterAction::AddIdentity { .. }
        | AlterAction::SetIdentity { .. } => 3,
        AlterAction::AddConstraint(constraint) if constraint.is_key() => 4,
        AlterAction::AddConstraint(_) | AlterAction::SetDefault { .. } => 5,
        AlterAction::RenameColumn { .. }
        | AlterAction::RenameConstraint { .. }
        | AlterAction::RenameTo(_)
        | AlterAction::SetSchema(_)
        | AlterAction::ValidateConstraint(_)
        | AlterAction::AlterConstraint(..)
        | AlterAction::Inherit(..)
        | AlterAction::Attach(..)
        | AlterAction::Detach(_)
        | AlterAction::Access(_)
        | AlterAction::EnableTriggers(_)
        | AlterAction::TriggerFiring(..)
        | AlterAction::RuleFiring(..)
        | AlterAction::Shard(_)
        | AlterAction::Split { .. }
        | AlterAction::Storage(..) => 6,
    }
}

impl Change {
    pub(super) async fn alter_table(
        &mut self,
        cx: &Cx,
        ctx: &ExecContext,
        table: &Table,
        alter: &AlterTable,
    ) -> Result<()> {
        let at = At { cx, ctx };
        let current = Arc::new(self.current(table)?);
        let local_not_nulls = self.local_not_nulls(&current, &alter.actions);
        let actions = self.with_not_null_columns(&current, &alter.actions);
        let alter = &AlterTable { actions, ..alter.clone() };
        let below = if alter.only { Vec::new() } else { self.catalog.descendants(&current) };
        for action in &alter.actions {
            self.check_inherited(&current, action)?;
            self.check_partition_key(&current, action)?;
            for child in &below {
                self.check_partition_key(child, action)?;
                self.check_other_parents((&current, &below), child, action)?;
            }
        }
        let changed: Vec<TreeId> = below.iter().chain([&current]).map(|table| table.id).collect();
        // A child keeps a CHECK while any parent has one of that name, so the old ones go everywhere before a new one comes.
        let drops_check = |action: &AlterAction| matches!(action, AlterAction::DropConstraint { name, .. } if current.checks.iter().any(|check| check.name == name.text));
        let (drops, others): (Vec<_>, Vec<_>) = alter.actions.iter().cloned().partition(drops_check);
        if below.is_empty() || drops.is_empty() || others.is_empty() {
            self.alter_hierarchy(at, current.clone(), alter).await?;
        } else {
            for actions in [drops, others] {
                let table = Arc::new(self.current(&current)?);
                self.alter_hierarchy(at, table, &AlterTable { actions, ..alter.clone() }).await?;
            }
        }
        self.settle_new_not_nulls(&current, &alter.actions)?;
        self.adopt_orphaned_checks(&current)?;
        self.keep_local(&local_not_nulls)?;
        self.alter_table_access(table, &alter.actions)?;
        self.check_keys_of_retyped(at, &changed, &alter.actions).await
    }

    /// Alters a table and, without ONLY, all that inherit from it.
    async fn alter_hierarchy(&mut self, at: At<'_>, top: Arc<Table>, alter: &AlterTable) -> Result<()> {
        let was_inherited = self.is_inherited;
        let table_count = if alter.only { 1 } else { self.catalog.descendants(&top).len() + 1 };
        // Each table, as it was, with what it is to do; then those that inherit from it.
        let mut open = vec![(top, alter.actions.clone())];
        while let Some((table, actions)) = open.pop() {
            at.cx.charge(64 * table_count).await?;
            self.alter_one(at, &table, &actions).await?;
            if alter.only {
                break;
            }
            let children: Vec<Arc<Table>> = self.catalog.children(&table).into_iter().cloned().collect();
            for child in children.into_iter().rev() {
                let inherited = self.inherited_actions(&table, &child, &actions)?;
                if !inherited.is_empty() {
                    open.push((child, inherited));
                }
            }
            self.is_inherited = true;
            self.txn.begin_statement()?;
        }
        self.is_inherited = was_inherited;
        Ok(())
    }

    /// Foreign keys around columns that got another type hold as before: rows are looked up by other bytes now. Errors: 42804, 23503;
    /// 0A000 for types whose values cannot be looked up for each other.
    async fn check_keys_of_retyped(
        &mut self,
        at: At<'_>,
        changed: &[TreeId],
        actions: &[AlterAction],
    ) -> Result<()> {
        let is_named = |table: &Table, ordinal: usize| {
            let mut names = actions.iter().filter_map(|action| match action {
                AlterAction::SetType { name, .. } | AlterAction::SetExpression { name, .. } => {
                    Some(&name.text)
                }
                _ => None,
            });
            names.any(|name| *name == table.columns[ordinal].name)
        };
        let is_changed = |table: &Table, ordinals: &[usize]| {
            changed.contains(&table.id) && ordinals.iter().any(|&ordinal| is_named(table, ordinal))
        };
        let tables: Vec<Arc<Table>> =
            self.catalog.tables_around(changed.iter().copied()).into_iter().cloned().collect();
        let mut is_first = true;
        for table in tables {
            for key in &table.foreign_keys {
                let Some(target) = self.catalog.table_by_id(key.target).cloned() else { continue };
                if !is_changed(&table, &key.columns) && !is_changed(&target, &key.target_columns) {
                    continue;
                }
                let pairs = key
                    .columns
                    .iter()
                    .zip(&key.target_columns)
                    .map(|(&from, &to)| (&table.columns[from], &target.columns[to]));
                if key_comparison(&self.catalog, &key.name, pairs, key.comparison == KeyComparison::Period)?
                    != key.comparison
                {
                    return Err(changes_equality(&key.name));
                }
                self.check_key_types(table.id.0)?;
                if std::mem::take(&mut is_first) {
                    self.txn.begin_statement()?;
                }
                if !key.unchecked && !table.is_partitioned() {
                    orrery_exec::check_foreign_key(at.cx, at.ctx, &self.catalog, &table, key).await?;
                }
            }
        }
        Ok(())
    }

    async fn alter_one(&mut self, at: At<'_>, table: &Table, actions: &[AlterAction]) -> Result<()> {
        let mut actions: Vec<&AlterAction> = actions.iter().collect();
        actions.sort_by_key(|action| pass(action));
        let mut actions = actions.as_slice();
        let mut is_first = true;
        while let [action, rest @ ..] = actions {
            if !std::mem::take(&mut is_first) {
                self.txn.begin_statement()?;
            }
            let current = self.catalog.table_by_id(table.id.0).cloned().ok_or_else(|| {
                let message = format!("relation \"{}\" does not exist", table.name);
                Error::new(SqlState::UNDEFINED_TABLE, message)
            })?;
            // Types change together: each new value is made of the row as it was.
            let is_type = |it: &&&AlterAction| matches!(it, AlterAction::SetType { .. });
            let type_count = actions.iter().take_while(is_type).count();
            if type_count > 0 {
                self.set_types(at, &current, &actions[..type_count]).await?;
                actions = &actions[type_count..];
                continue;
            }
            self.alter_action(at, &current, action).await?;
            actions = rest;
        }
        self.follow_table(table.id.0)
    }

    async fn alter_action(&mut self, at: At<'_>, table: &Arc<Table>, action: &AlterAction) -> Result<()> {
        match action {
            AlterAction::AddColumn { definition, constraints, if_not_exists } => {
                self.add_column(at, table, definition, constraints, *if_not_exists).await
            }
            AlterAction::DropColumn { name, if_exists, cascade } => {
                self.drop_column(at, table, name, *if_exists, *cascade).await
            }
            AlterAction::SetType { .. } => self.set_types(at, table, &[action]).await,
            AlterAction::SetDefault { name, default } => {
                self.set_default(at.ctx.format, table, name, default.as_ref())
            }
            AlterAction::SetNotNull { name, on } => self.set_not_null(at, table, name, *on).await,
            AlterAction::AddIdentity { name, identity } => self.add_identity(at, table, name, identity).await,
            AlterAction::SetIdentity { name, always, options } => {
                self.set_identity(at, table, name, *always, options).await
            }
            AlterAction::DropIdentity { name, if_exists } => self.drop_identity(table, name, *if_exists),
            AlterAction::DropExpression { name, if_exists } => self.drop_expression(table, name, *if_exists),
            AlterAction::AddConstraint(constraint) => self.add_constraint(at, table, constraint).await,
            AlterAction::DropConstraint { name, if_exists, cascade } => {
                self.drop_constraint(at, table, name, *if_exists, *cascade).await
            }
            AlterAction::RenameColumn { from, to } => self.rename_column(table, from, to),
            AlterAction::RenameConstraint { from, to } => self.rename_constraint(table, from, to),
            AlterAction::RenameTo(to) => self.rename_table(table, to),
            AlterAction::SetSchema(to) => self.move_table(table, to),
            AlterAction::ValidateConstraint(name) => self.validate_constraint(at, table, name).await,
            AlterAction::AlterConstraint(name, attributes) => {
                Box::pin(self.alter_constraint(at, table, name, *attributes)).await
            }
            AlterAction::SetExpression { name, expression } => {
                Box::pin(self.set_expression(at, table, name, expression)).await
            }
            AlterAction::Inherit(parent, inherits) => self.set_parent(table, parent, *inherits),
            AlterAction::Attach(name, bound) => self.attach(at, table, name, bound).await,
            AlterAction::Detach(name) => self.detach(at, table, name).await,
            AlterAction::Shard(key) => Box::pin(self.shard_table(at, table, key.as_ref())).await,
            AlterAction::Split { .. } => Err(Error::unsupported("SPLIT or UNSPLIT beside other actions")),
            AlterAction::Access(_) => Ok(()),
            AlterAction::Storage(column, change) => self.change_storage(table, column.as_ref(), change),
            AlterAction::RuleFiring(name, firing) => self.set_rule_firing(table, &name.text, *firing),
            AlterAction::TriggerFiring(name, firing) => {
                self.set_trigger_firing(table, name.as_ref().map(|it| &*it.text), *firing)
            }
            AlterAction::EnableTriggers(is_on) => self.enable_triggers(table, *is_on),
        }
    }

    /// Puts a changed definition in the place of the table's own.
    pub(super) fn put_altered(&mut self, mut table: Table) -> Result<()> {
        table.schema_version += 1;
        // The old definition leaves the catalog next, since the name may have changed.
        self.keep_index_ids(&mut table);
        let before = self.catalog.table_by_id(table.id.0).map(|old| old.name.clone());
        if let Some(before) = before {
            self.catalog.remove_table(&before);
        }
        self.put_table(table)
    }

    /// Gives a changed table new trees and writes the rows into them.
    pub(super) async fn rewrite(
        &mut self,
        at: At<'_>,
        old: &Table,
        mut new: Table,
        fills: &mut [Fill],
    ) -> Result<(Table, u64)> {
        // An automatic index was chosen for the old type. It is built again if it is missed.
        let is_changed = |ordinal: usize| !matches!(fills[ordinal], Fill::Keep(_));
        let is_plain = |index: &Index| {
            index.columns.iter().all(|it| old.columns.get(it.ordinal).is_some_and(|it| !it.hidden))
        };
        new.indexes.retain(|it| {
            !(it.is_automatic() && is_plain(it) && it.columns.iter().any(|it| is_changed(it.ordinal)))
        });
        new.tree = TreeId(self.next_id()?);
        for index in &mut new.indexes {
            index.tree = TreeId(self.next_id()?);
        }
        for column in &mut new.columns {
            (column.missing, column.is_virtual) = (Datum::Null, false);
        }
        // A type may be changing, so the old rows are read under the catalog from before. Their virtual columns become stored ones.
        let computed = super::virtual_columns(&self.before, old)?;
        let trees = Vec::from_iter(new.indexes.iter().map(|index| index.tree).chain([new.tree]));
        Box::pin(self.shard_new_trees(at, &new, &trees)).await?;
        let row_count = rewrite(at.cx, at.ctx, (old, &computed), &new, fills).await?;
        // Only now: what is dropped is not read any more.
        self.drop_trees(old)?;
        Ok((new, row_count))
    }

    async fn add_column(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        definition: &ColumnDef,
        constraints: &[Constraint],
        if_not_exists: bool,
    ) -> Result<()> {
        if if_not_exists && table.column(&definition.name.text).is_some() {
            return Ok(());
        }
        if table.columns.len() >= limits::COLUMN_COUNT_MAX {
            let message = format!("tables can have at most {} columns", limits::COLUMN_COUNT_MAX);
            return Err(Error::new(SqlState::TOO_MANY_COLUMNS, message));
        }
        let alter = Alter::new(&self.catalog, table).under(at.ctx.format);
        let (mut column, sequence) = alter.new_column(definition)?;
        let value = if sequence.is_none() { Some(alter.default_value(&column)?) } else { None };
        let mut new = (**table).clone();
        let is_varying = value.as_ref().is_some_and(Expr::is_volatile);
        if sequence.is_none() && column.generated.is_none() && !is_varying {
            let value = value.unwrap_or_else(|| crate::bind::null(column.ty));
            column.missing = constant(at.cx, at.ctx, &value).await?;
            if column.not_null && column.missing.is_null() && has_rows(at.cx, at.ctx, table).await? {
                let message =
                    format!("column \"{}\" of relation \"{}\" contains null values", column.name, table.name);
                return Err(Error::new(SqlState::NOT_NULL_VIOLATION, message));
            }
            let ordinal = new.columns.len();
            new.columns.push(column);
            self.put_altered(new.clone())?;
            let asked = Alter::new(&self.catalog, &Arc::new(new.clone())).domain_checks(ordinal)?;
            validate(at.cx, at.ctx, &new, &[], &asked).await?;
        } else {
            let mut fills = keep_all(table);
            let mut widened = (**table).clone();
            widened.columns.push(column.clone());
            let generated = Alter::new(&self.catalog, &Arc::new(widened)).generated()?;
            let own = generated.into_iter().find(|it| it.0 == table.columns.len()).map(|it| it.1);
            fills.push(match (&sequence, own.or(value)) {
                (Some(new), _) => count_from(&new.sequence),
                (None, Some(value)) => Fill::Expr(value),
                (None, None) => Fill::Expr(crate::bind::null(column.ty)),
            });
            let ordinal = new.columns.len();
            new.columns.push(column);
            let (mut new, row_count) = self.rewrite(at, table, new, &mut fills).await?;
            if let Some(made) = sequence {
                self.feed_column(at, &mut new, ordinal, made, row_count).await?;
            }
            self.put_altered(new.clone())?;
            let asked = Alter::new(&self.catalog, &Arc::new(new.clone())).domain_checks(ordinal)?;
            validate(at.cx, at.ctx, &new, &not_null_columns(&new, ordinal), &asked).await?;
        }
        for constraint in constraints {
            self.txn.begin_statement()?;
            let current = self.catalog.table_by_id(table.id.0).cloned();
            let current = current.ok_or_else(|| Error::internal("an altered table is gone"))?;
            self.add_constraint(at, &current, constraint).await?;
        }
        Ok(())
    }

    /// Makes the sequence of a column that has its first values.
    async fn feed_column(
        &mut self,
        at: At<'_>,
        table: &mut Table,
        ordinal: usize,
        made: NewColumnSequence,
        used_count: u64,
    ) -> Result<()> {
        let mut sequence = Sequence { owner: Some((table.id.0, ordinal)), ..made.sequence };
        if used_count > 0 {
            let span = (used_count as i64 - 1).saturating_mul(sequence.increment);
            sequence.position = (sequence.start.saturating_add(span), true);
        }
        let id = self.create_sequence(at.cx, at.ctx, sequence).await?;
        let column = &mut table.columns[ordinal];
        match made.identity {
            Some(always) => column.identity = Some(Identity { always, sequence: id }),
            None => column.default = Some(Definition::next_value(id)),
        }
        Ok(())
    }

    pub(super) async fn drop_column(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        name: &Name,
        if_exists: bool,
        cascade: bool,
    ) -> Result<()> {
        let Some(ordinal) = table.column(&name.text) else {
            return if if_exists { Ok(()) } else { Alter::new(&self.catalog, table).column(name).map(drop) };
        };
        if table.is_partitioned() {
            // The partitions lose the column next. Their defaults must not hold on to a sequence that it owns.
            let default_of = |it: &Arc<Table>| {
                let own = it.column(&name.text).filter(|own| it.columns[*own].default.is_some())?;
                Some(Node::Default(it.id.0, own))
            };
            let defaults = Vec::from_iter(self.catalog.descendants(table).iter().filter_map(default_of));
            self.drop_nodes(at, &defaults, cascade).await?;
        }
        self.drop_nodes(at, &[Node::Column(table.id.0, ordinal)], cascade).await
    }

    /// Nothing depends on the column any more.
    pub(super) async fn remove_column(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        ordinal: usize,
    ) -> Result<()> {
        let mut new = (**table).clone();
        let Column { name, ty, .. } = &table.columns[ordinal];
        new.placeholder_indexes.retain(|placeholder| !orrery_parse::has_name(&placeholder.text, name));
        new.columns[ordinal] = dropped_column(ordinal, *ty);
        if !new.primary_key.contains(&ordinal) && !new.declared.key_include.contains(&ordinal) {
            return self.put_altered(new);
        }
        self.drop_primary_key(at, table, new).await?;
        self.txn.begin_statement()
    }

    /// ALTER COLUMN TYPE, of all columns at once.
    async fn set_types(&mut self, at: At<'_>, table: &Arc<Table>, actions: &[&AlterAction]) -> Result<()> {
        let ordinal = |action: &&AlterAction| match action {
            AlterAction::SetType { name, .. } => table.column(&name.text),
            _ => None,
        };
        let ordinals: Vec<usize> = actions.iter().filter_map(ordinal).collect();
        let recollated = self.recollated(table, actions)?;
        let (before, (table, indexes)) = (table, self.drop_indexes_over(table, &ordinals, &recollated)?);
        let table = &table;
        let mut new = (**table).clone();
        let mut fills = keep_all(table);
        let (mut keeps_all, mut changed) = (true, Vec::with_capacity(actions.len()));
        for action in actions {
            let AlterAction::SetType { name, ty, using, declared } = action else {
                return Err(Error::internal("another action among changes of types"));
            };
            let alter = Alter::new(&self.catalog, table).under(at.ctx.format);
            let ordinal = alter.column(name)?;
            if changed.contains(&ordinal) {
                let message = format!("cannot alter type of column \"{}\" twice", name.text);
                return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            changed.push(ordinal);
            let (ty, domain) = alter.column_type(ty)?;
            self.check_retyped(table, ordinal, using.is_some())?;
            let value = alter.retyped(ordinal, ty, using.as_ref())?;
            if table.columns[ordinal].default.is_some() {
                alter.check_default(&table.columns[ordinal], ty)?;
            }
            keeps_all &= using.is_none() && keeps_bytes(new.columns[ordinal].ty, ty);
            new.columns[ordinal].set_type(ty, domain);
            let DeclaredColumn { statistics_target, is_virtual, not_null, .. } =
                table.columns[ordinal].declared.clone();
            let declared = crate::system::collations::declared_in(&self.catalog, declared, ty, domain)?;
            // Checks and index expressions may compare the column.
            keeps_all &= declared.collation == table.columns[ordinal].declared.collation;
            new.columns[ordinal].declared =
                DeclaredColumn { statistics_target, is_virtual, not_null, ..declared };
            if ty.base() != table.columns[ordinal].ty.base() {
                // Their operator classes and collations were those of the old type.
                let over =
                    new.indexes.iter_mut().filter(|it| it.columns.iter().any(|key| key.ordinal == ordinal));
                over.for_each(|index| index.declared.keys.clear());
            }
            fills[ordinal] = Fill::Expr(value);
            if let Some(identity) = new.columns[ordinal].identity {
                let mut sequence = self.sequence(identity.sequence)?;
                sequence.position = at.ctx.environment.position(at.cx, &sequence).await?;
                let options = SequenceOptions { ty: Some((ty, 0)), ..SequenceOptions::default() };
                super::apply_options(&mut sequence, &options, false)?;
                self.move_value(at.cx, at.ctx, sequence).await?;
            }
        }
        self.follow_types(&mut new, &changed)?;
        new.statistics = None;
        self.txn.delete(super::STATISTICS, &table.id.0.to_be_bytes())?;
        let retyped = Arc::new(new.clone());
        // A generated column reads none of the changed ones, so it can be computed from the old row.
        for (ordinal, value) in Alter::new(&self.catalog, &retyped)
            .generated()?
            .into_iter()
            .filter(|(ordinal, _)| changed.contains(ordinal))
        {
            fills[ordinal] = Fill::Expr(value);
        }
        let mut checks = Alter::new(&self.catalog, &retyped).checks()?;
        checks.retain(|(rule, test)| match rule {
            // Rows from before a NOT VALID check need not pass it.
            Rule::Check(name) => !new.checks.iter().any(|check| check.name == *name && check.unchecked),
            Rule::Domain { .. } => {
                !test.has_columns() || !test.columns_all(|ordinal| !changed.contains(&ordinal))
            }
            _ => true,
        });
        if keeps_all {
            self.put_altered(new.clone())?;
        } else {
            (new, _) = self.rewrite(at, table, new, &mut fills).await?;
            self.put_altered(new.clone())?;
        }
        let not_null: Vec<usize> = changed.iter().flat_map(|&it| not_null_columns(&new, it)).collect();
        validate(at.cx, at.ctx, &new, &not_null, &checks).await?;
        self.index_again(at, before, &indexes).await
    }

    /// The columns that these changes of types give a nondeterministic collation. Their indexes must be made anew, of keys.
    fn recollated(&self, table: &Table, actions: &[&AlterAction]) -> Result<Vec<usize>> {
        let mut ordinals = Vec::new();
        for action in actions {
            if let AlterAction::SetType { name, declared, .. } = action
                && let Some(ordinal) = table.column(&name.text)
                && equality_language(
                    &self.catalog,
                    &Column { declared: declared.clone(), ..table.columns[ordinal].clone() },
                )?
                .is_some()
            {
                ordinals.push(ordinal);
            }
        }
        match &table.primary_key_name {
            Some(name) if table.primary_key.iter().any(|ordinal| ordinals.contains(ordinal)) => {
                Err(changes_equality(name))
            }
            _ => Ok(ordinals),
        }
    }

    /// Errors: 0A000 for a column whose type other things rely on.
    fn check_retyped(&self, table: &Arc<Table>, ordinal: usize, has_using: bool) -> Result<()> {
        let column = &table.columns[ordinal];
        if column.generated.is_some() && has_using {
            return Err(Error::new(
                SqlState::INVALID_COLUMN_DEFINITION,
                "cannot specify USING when altering type of generated column",
            ));
        }
        for user in self.dependents(&Node::Column(table.id.0, ordinal)) {
            let how = match &user {
                Node::Object(id) if self.catalog.functions.contains_key(id) => "by a function or procedure",
                Node::Object(id) if self.catalog.view_by_id(*id).is_some() => "by a view or rule",
                Node::Rule(..) => "by a view or rule",
                Node::Trigger(..) => "in a trigger definition",
                Node::Published(..) => "by a publication",
                Node::Policy(..) => "in a policy definition",
                Node::Column(..) => "by a generated column",
                _ => continue,
            };
            let detail =
                format!("{} depends on column \"{}\"", self.catalog.describe_node(&user), column.name);
            let message = format!("cannot alter type of a column used {how}");
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
        }
        Ok(())
    }

    /// The defaults and checks of a table with the implicit casts that the new types of some columns need.
    fn follow_types(&self, table: &mut Table, changed: &[usize]) -> Result<()> {
        let retyped = Arc::new(table.clone());
        let alter = Alter::new(&self.catalog, &retyped);
        for &ordinal in changed {
            let column = &mut table.columns[ordinal];
            let again = |it: &Definition| alter.resolved_again(it, Some(column.assigned()));
            column.default = column.default.as_ref().map(again).transpose()?;
            for check in table.checks.iter_mut().filter(|it| it.expression.reads(&column.name)) {
                check.expression = alter.resolved_again(&check.expression, None)?;
            }
        }
        Ok(())
    }

    fn set_default(
        &mut self,
        format: FormatSettings,
        table: &Arc<Table>,
        name: &Name,
        default: Option<&(String, orrery_parse::ast::Expr)>,
    ) -> Result<()> {
        let alter = Alter::new(&self.catalog, table).under(format);
        let ordinal = alter.column(name)?;
        let column = &table.columns[ordinal];
        if column.identity.is_some() || column.generated.is_some() {
            let what = if column.identity.is_some() { "an identity" } else { "a generated" };
            let message =
                format!("column \"{}\" of relation \"{}\" is {what} column", column.name, table.name);
            return Err(Error::new(SqlState::SYNTAX_ERROR, message));
        }
        let mut new = (**table).clone();
        new.columns[ordinal].default = default.map(|default| alter.default(ordinal, default)).transpose()?;
        self.put_altered(new)
    }

    async fn add_identity(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        name: &Name,
        identity: &IdentityDef,
    ) -> Result<()> {
        let alter = Alter::new(&self.catalog, table);
        let ordinal = alter.column(name)?;
        let column = &table.columns[ordinal];
        let refuse = |what: &str| {
            let message = format!("column \"{}\" of relation \"{}\" {what}", column.name, table.name);
            Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
        };
        if !column.not_null {
            return refuse("must be declared NOT NULL before identity can be added");
        }
        if column.identity.is_some() {
            return refuse("is already an identity column");
        }
        if column.default.is_some() {
            return refuse("already has a default value");
        }
        let made = alter.identity(ordinal, identity)?;
        let mut new = (**table).clone();
        self.feed_column(at, &mut new, ordinal, made, 0).await?;
        self.put_altered(new)
    }

    async fn set_identity(
        &mut self,
        at: At<'_>,
        table: &Arc<Table>,
        name: &Name,
        always: Option<bool>,
        options: &SequenceOptions,
    ) -> Result<()> {
        let alter = Alter::new(&self.catalog, table);
        let ordinal = alter.column(name)?;
        alter.identity_options(options)?;
        let Some(identity) = table.columns[ordinal].identity else { return Err(no_identity(table, name)) };
        if !options.is_empty() {
            let mut sequence = self.sequence(identity.sequence)?;
            sequence.position = at.ctx.environment.position(at.cx, &sequence).await?;
            super::apply_options(&mut sequence, options, false)?;
            self.move_value(at.cx, at.ctx, sequence).await?;
        }
        let mut new = (**table).clone();
        let always = always.unwrap_or(identity.always);
        new.columns[ordinal].identity = Some(Identity { always, ..identity });
        self.put_altered(new)
    }

    fn drop_identity(&mut self, table: &Arc<Table>, name: &Name, if_exists: bool) -> Result<()> {
        let ordinal = Alter::new(&self.catalog, table).column(name)?;
        let Some(identity) = table.columns[ordinal].identity else {
            return if if_exists { Ok(()) } else { Err(no_identity(table, name)) };
        };
        let mut new = (**table).clone();
        new.columns[ordinal].identity = None;
        self.drop_sequence(identity.sequence)?;
        self.put_altered(new)
    }
}

/// What stands in the place of a column that is gone.
fn dropped_column(ordinal: usize, ty: SqlType) -> Column {
    Column { name: format!("........dropped.{}........", ordinal + 1), hidden: true, ..Column::new("", ty) }
}

/// The hidden columns of an index that is gone are as dropped ones. Whether there were any.
pub(super) fn drop_hidden(table: &mut Table, index: &Index) -> bool {
    let hidden: Vec<usize> =
        index.columns.iter().map(|it| it.ordinal).filter(|&ordinal| table.columns[ordinal].hidden).collect();
    for &ordinal in &hidden {
        let name = format!("{}{ordinal}", super::codec::OF_DROPPED_INDEX);
        table.columns[ordinal] = Column {
            name,
            is_virtual: table.columns[ordinal].is_virtual,
            is_of_dropped_index: true,
            ..dropped_column(ordinal, table.columns[ordinal].ty)
        };
    }
    !hidden.is_empty()
}

fn count_from(sequence: &Sequence) -> Fill {
    let limit = if sequence.increment < 0 { sequence.min } else { sequence.max };
    let name = sequence.name.clone().unwrap_or_default();
    Fill::Count { next: Some(sequence.start), step: sequence.increment, limit, name }
}

fn not_null_columns(table: &Table, ordinal: usize) -> Vec<usize> {
    if table.columns[ordinal].not_null { vec![ordinal] } else { Vec::new() }
}

/// Whether every value of the one type has the same bytes as one of the other, in rows and in keys.
fn keeps_bytes(from: SqlType, to: SqlType) -> bool {
    match (from, to) {
        (SqlType::Varchar(_) | SqlType::Name | SqlType::Text, SqlType::Text | SqlType::Varchar(None)) => true,
        (SqlType::Varchar(Some(before)), SqlType::Varchar(Some(now))) => now >= before,
        _ => from == to,
    }
}

fn no_identity(table: &Table, name: &Name) -> Error {
    let message =
        format!("column \"{}\" of relation \"{}\" is not an identity column", name.text, table.name);
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

fn changes_equality(constraint: &str) -> Error {
    Error::unsupported(format!(
        "a collation that changes what is equal in constraint \"{}\"",
        orrery_types::names::last(constraint)
    ))
    .with_hint("Drop the constraint first, and add it again afterwards.")
}
