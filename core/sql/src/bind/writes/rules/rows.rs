//! Which of a statement's rows go to the action of a rule, and which the statement keeps.

use super::action::RowUse;
use super::{Origin, Purpose, actor_in_rule, apart};
use crate::bind::binder::Binder;
use crate::bind::null;
use crate::bind::queries::scope::{Scope, Source};
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::{BoundChange, TableScope, without_positions};
use crate::bind::writes::row_aliases::RowAliases;
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_parse::ast::{self, Name, Statement};
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_types::catalog::Table;
use orrery_types::catalog::triggers::Operation;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

/// The old and the new values of a row by ordinal, as far as the operation has them.
struct RowValues {
    old: Option<Vec<Expr>>,
    new: Option<Vec<Expr>>,
}

impl RowValues {
    /// Of a row in these columns. Only an UPDATE has assignments.
    fn new(
        binder: &Binder<'_>,
        operation: Operation,
        ids: &[ColumnId],
        assignments: &[(usize, Expr)],
    ) -> RowValues {
        let old = Vec::from_iter(ids.iter().map(|id| binder.column_expr(*id)));
        let mut new = old.clone();
        for (ordinal, value) in assignments {
            new[*ordinal] = value.clone();
        }
        RowValues {
            old: (operation != Operation::Insert).then_some(old),
            new: (operation != Operation::Delete).then_some(new),
        }
    }

    fn aliases(&self, binder: &mut Binder<'_>, table: &Arc<Table>) -> Result<RowAliases> {
        let own = TableScope::new(binder, table, &table.name);
        let mut new = self.new.clone();
        if let Some(values) = &mut new
            && table.visible().any(|(_, column)| column.generated.is_some())
        {
            for (ordinal, expr) in binder.for_table(table).generated(&own)? {
                let value = expr.replace_columns(&|read| values.get(read).cloned());
                values[ordinal] = value;
            }
        }
        let mut aliases = RowAliases::default();
        for (text, at, values) in [("old", Source::OLD, &self.old), ("new", Source::NEW, &new)] {
            let Some(values) = values else { continue };
            let values = binder
                .catalog
                .access
                .shown_columns(table)
                .map(|(ordinal, _)| values[ordinal].clone())
                .collect();
            aliases.add(
                binder,
                &Name { text: text.to_owned(), at },
                &own.scope.columns,
                values,
                &Expr::bool(true),
            )?;
        }
        Ok(aliases)
    }

    /// Binds a rule's WHERE, in which columns need no qualifier.
    fn condition(&self, binder: &mut Binder<'_>, table: &Arc<Table>, tree: &ast::Expr) -> Result<Expr> {
        let mut aliases = self.aliases(binder, table)?;
        aliases.scope.columns.iter_mut().for_each(|column| column.merged = false);
        let scope = Rc::new(std::mem::take(&mut aliases.scope));
        let condition = binder.in_clause("WHERE", |binder| binder.condition(&scope, tree, "WHERE"))?;
        // A subquery can stand in only one place of a plan.
        let has_subquery = |value: &Expr| value.any(&mut |part| matches!(part, Expr::Subquery { .. }));
        if !condition.columns_all(|id| !aliases.values.get(&id).is_some_and(has_subquery)) {
            return Err(Error::unsupported(
                "a subquery as a new value that the condition of an INSTEAD rule reads",
            ));
        }
        Ok(aliases.resolve(without_positions(condition)))
    }
}

impl Binder<'_> {
    /// Binds the condition of a rule that is being created.
    pub(crate) fn check_rule_condition(
        &mut self,
        table: &Arc<Table>,
        operation: Operation,
        tree: &ast::Expr,
    ) -> Result<()> {
        let ids = self.table_columns(table);
        RowValues::new(self, operation, &ids, &[]).condition(self, table, tree).map(drop)
    }

    /// The FROM item [`super::EVENT_ROWS`].
    pub(crate) fn event_rows(&mut self) -> Result<(Logical, Scope)> {
        let event = self
            .shared
            .rule_event
            .clone()
            .ok_or_else(|| Error::internal("the rows of an event outside of a rule"))?;
        let (mut root, row) = match &event.origin {
            Some(origin) => origin.rows(self, !event.reads.is_empty())?,
            None => {
                let ids = self.table_columns(&event.table);
                let row = RowValues::new(self, event.operation, &ids, &[]);
                (Logical::no_row(ids), row)
            }
        };
        let condition = event.condition.as_ref().map(|tree| {
            let (actor, views) = (self.actor, self.views);
            apart(self, actor, views, |binder| row.condition(binder, &event.table, tree))
        });
        let mut predicates = Vec::new();
        if let Some(condition) = condition {
            condition?.into_conjuncts(&mut predicates);
        }
        let volatile = self.filter_first(&mut root, predicates);
        let RowAliases { scope, mut values } = row.aliases(self, &event.table)?;
        // Only what is read is computed, so that a default takes no number from its sequence in vain.
        let mut exprs = Vec::new();
        for RowUse { row, column } in &event.reads {
            let id = match column {
                Some(column) => scope.find(Some(row), column)?.map(|column| column.id),
                None => scope.row_values.iter().find(|(name, _)| **name == *row.text).map(|(_, id)| *id),
            };
            if let Some((id, value)) = id.and_then(|id| values.remove_entry(&id)) {
                exprs.push((id, value.replace_columns(&|id| volatile.get(&id).cloned())));
            }
        }
        Ok((extended(root, exprs), scope))
    }

    /// Filters rows before their volatile values are computed. It takes those out of the top of `root` and returns them, unless the
    /// predicates read them.
    fn filter_first(&mut self, root: &mut Logical, predicates: Vec<Expr>) -> BTreeMap<ColumnId, Expr> {
        let can_wait = |id: ColumnId, value: &Expr| {
            value.is_volatile() && predicates.iter().all(|predicate| predicate.columns_all(|read| read != id))
        };
        let mut taken = BTreeMap::new();
        let rest = match std::mem::replace(root, Logical::one_row()) {
            Logical::Extend { input, exprs } => {
                let (later, now): (Vec<_>, Vec<_>) =
                    exprs.into_iter().partition(|(id, value)| can_wait(*id, value));
                taken.extend(later);
                extended(*input, now)
            }
            Logical::Values { mut columns, mut rows } if !rows.is_empty() => {
                for (place, id) in columns.iter_mut().enumerate() {
                    let value = rows[0][place].clone();
                    if can_wait(*id, &value) && rows[1..].iter().all(|row| row[place].same(&value)) {
                        rows.iter_mut().for_each(|row| row[place] = null(value.ty()));
                        taken.insert(std::mem::replace(id, self.column(value.ty())), value);
                    }
                }
                Logical::Values { columns, rows }
            }
            other => other,
        };
        *root =
            if predicates.is_empty() { rest } else { Logical::Filter { input: Box::new(rest), predicates } };
        taken
    }
}

impl Origin {
    /// The rows that it would change. Their values are plain columns.
    fn rows(&self, binder: &mut Binder<'_>, are_named: bool) -> Result<(Logical, RowValues)> {
        self.bind(binder, |binder| {
            binder.with(self.with(), |binder| {
                let mut changes =
                    DmlBinder { purpose: Purpose::EventRows { are_named }, ..DmlBinder::new(binder) };
                let (operation, BoundChange { source, columns, mut assignments, .. }) = match &self.statement
                {
                    Statement::Insert(insert) => {
                        let Query { root, output, .. } = changes.insert_body(insert)?.source;
                        return Ok((root, RowValues::new(binder, Operation::Insert, &output, &[])));
                    }
                    Statement::Update(update) => (Operation::Update, changes.update_body(update)?),
                    Statement::Delete(delete) => (Operation::Delete, changes.delete_body(delete)?),
                    _ => unreachable!("only INSERT, UPDATE and DELETE fire rules"),
                };
                // Assignments read the source by position, without the row's key.
                let inputs = Vec::from_iter(source.output.into_iter().filter(|id| *id != columns.key));
                let mut exprs = Vec::new();
                for (_, value) in &mut assignments {
                    *value = value
                        .clone()
                        .replace_columns(&|position| Some(binder.column_expr(*inputs.get(position)?)));
                    if !matches!(value, Expr::Column { .. }) {
                        let id = binder.column_of(value);
                        exprs.push((id, std::mem::replace(value, binder.column_expr(id))));
                    }
                }
                Ok((extended(source.root, exprs), RowValues::new(binder, operation, &inputs, &assignments)))
            })
        })
    }
}

impl DmlBinder<'_, '_> {
    /// Leaves an INSERT the rows that no conditional INSTEAD rule takes. Errors: 0A000 for ON CONFLICT.
    pub(crate) fn keep_inserted(
        &mut self,
        table: &Arc<Table>,
        source: &mut Query,
        on_conflict: Option<&ast::OnConflict>,
    ) -> Result<()> {
        if let Some(clause) = on_conflict {
            // PostgreSQL allows it beside INSERT rules that do nothing.
            let has_actions =
                self.catalog.rules_for(table.id.0, Operation::Insert).any(|rule| !rule.actions.is_empty());
            let refused = if has_actions { Operation::Insert } else { Operation::Update };
            self.refuse_rules(table, &[refused], "ON CONFLICT", clause.at)?;
        }
        let predicates = self.kept(table, Operation::Insert, &source.output, &[])?;
        if !predicates.is_empty() {
            let volatile = self.binder.filter_first(&mut source.root, predicates);
            source.root =
                extended(std::mem::replace(&mut source.root, Logical::one_row()), Vec::from_iter(volatile));
        }
        Ok(())
    }

    /// The same for an UPDATE or a DELETE, as its WHERE.
    pub(crate) fn keep_changed(
        &mut self,
        table: &Arc<Table>,
        scope: &TableScope,
        assignments: &[(usize, Expr)],
        predicate: Option<Expr>,
    ) -> Result<Option<Expr>> {
        let operation = if assignments.is_empty() { Operation::Delete } else { Operation::Update };
        let kept = self.kept(table, operation, &scope.ids, assignments)?;
        Ok(if kept.is_empty() {
            predicate
        } else {
            Expr::conjunction(predicate.into_iter().chain(kept).collect())
        })
    }

    /// For each conditional INSTEAD rule, that its condition is not true.
    fn kept(
        &mut self,
        table: &Arc<Table>,
        operation: Operation,
        ids: &[ColumnId],
        assignments: &[(usize, Expr)],
    ) -> Result<Vec<Expr>> {
        let mut predicates = Vec::new();
        let catalog = self.catalog;
        let applies = self.purpose == Purpose::Change && !self.binder.reading.defines;
        for rule in catalog.rules_for(table.id.0, operation).filter(|rule| applies && rule.is_instead) {
            let Some(definition) = &rule.condition else { continue };
            let tree = orrery_parse::stored::expression(definition)?;
            let row = RowValues::new(self.binder, operation, ids, assignments);
            let actor = actor_in_rule(self.binder, table);
            let views = [self.binder.views, &[rule.id]].concat();
            let condition = apart(self.binder, &actor, &views, |binder| row.condition(binder, table, &tree))
                .map_err(|error| error.moved_to(None))?;
            predicates.push(Expr::Not(Box::new(Expr::IsNotDistinct(
                Box::new(condition),
                Box::new(Expr::bool(true)),
            ))));
        }
        Ok(predicates)
    }

    /// The rows of the table that an UPDATE or a DELETE with this WHERE reads. `is_narrowed`: a cursor or a barrier chooses among
    /// them too. Errors: 0A000 for an action under row security.
    pub(crate) fn rows_for_purpose(
        &self,
        rows: Logical,
        predicate: Option<&Expr>,
        is_secured: bool,
        is_narrowed: bool,
    ) -> Result<Logical> {
        let Purpose::EventRows { are_named } = self.purpose else { return Ok(rows) };
        if is_secured {
            return Err(Error::unsupported("an action of a rule on a table with row-level security"));
        }
        let columns = rows.columns();
        if are_named
            || is_narrowed
            || predicate.is_some_and(|predicate| !predicate.columns_all(|id| !columns.contains(&id)))
        {
            return Ok(rows);
        }
        // PostgreSQL joins the action with the table only if something reads that. Otherwise it runs once.
        let row = columns.iter().map(|id| null(self.binder.column_expr(*id).ty())).collect();
        Ok(Logical::Values { columns, rows: vec![row] })
    }
}

fn extended(input: Logical, exprs: Vec<(ColumnId, Expr)>) -> Logical {
    if exprs.is_empty() { input } else { Logical::Extend { input: Box::new(input), exprs } }
}
