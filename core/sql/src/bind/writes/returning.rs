//! RETURNING, with `old`, `new` and `merge_action()`.
//!
//! The executor computes it over the row that was written or deleted, and over the columns beside that. UPDATE and MERGE have their
//! source give copies of the old values there. For ON CONFLICT DO UPDATE, the executor puts `xmax` and the old row there.

use super::DmlBinder;
use super::row_aliases::RowAliases;
use super::table_scope::TableScope;
use crate::bind::expressions::expr::ExprBinder;
use crate::bind::queries::scope::{Scope, StoredTable};
use crate::bind::system_columns::number_of;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::row_identity::KEY_OF_COLUMNS;
use orrery_parse::ast::{self, ExprKind, Name, RowAlias, SelectItem};
use orrery_parse::walk::{Node, walk};
use orrery_plan::Returning;
use orrery_plan::logical::{ColumnId, Logical};
use orrery_types::catalog::Table;
use orrery_types::catalog::access::PostgresVersion;
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType};
use std::collections::BTreeSet;
use std::rc::Rc;

/// Which versions of a changed row there are. The new one is in [`TableScope::ids`].
pub(super) struct Versions {
    /// For each of those columns, the one with its old value.
    pub(super) old: Vec<ColumnId>,
    pub(super) has_old: Expr,
    pub(super) has_new: Expr,
    /// The source's column with the row's key, and one for a copy of it.
    pub(super) key: Option<(ColumnId, ColumnId)>,
}

impl DmlBinder<'_, '_> {
    /// Binds RETURNING over the statement's columns. Errors: 42712 for an alias that is taken.
    pub(super) fn returning(
        &mut self,
        scope: &TableScope,
        seen: &Scope,
        clause: &ast::Returning,
        versions: &Versions,
    ) -> Result<Returning> {
        let mut aliases = RowAliases { scope: seen.clone(), ..RowAliases::default() };
        if let Some(key) = self.key_of_version(scope, &scope.ids, versions) {
            let key = aliases.add_value(self.binder, key, &Expr::bool(true));
            aliases.scope = Rc::unwrap_or_clone(scope.with_key(Rc::new(seen.clone()), key));
        }
        let mentioned = mentioned_names(&clause.items);
        let sides = [(&versions.old, &versions.has_old), (&scope.ids, &versions.has_new)];
        for (RowAlias { name, is_written }, (ids, exists)) in clause.rows.iter().zip(sides) {
            let is_table = aliases.scope.has_table(&name.text);
            if *is_written && is_table {
                let message = format!("table name \"{}\" specified more than once", name.text);
                return Err(Error::new(SqlState::DUPLICATE_ALIAS, message).at(name.at));
            }
            let is_taken = is_table
                || clause.rows.iter().any(|row| row.is_written && row.name.text == name.text)
                || self.is_variable(&name.text);
            if *is_written || !is_taken && mentioned.contains(&name.text) {
                let key = self.key_of_version(scope, ids, versions);
                self.add_version(&mut aliases, scope, name, ids, key, exists)?;
            }
        }
        let seen = Rc::new(std::mem::take(&mut aliases.scope));
        let origin = self.binder.shared.rule_event.as_ref().and_then(|event| event.origin.clone());
        let mut returning = match origin {
            Some(_) => self.binder.unshown_items(&seen, &clause.items)?,
            None => self.returning_items(&seen, &clause.items)?,
        };
        // Whoever reads a version of the row is held to the table's policies of SELECT.
        let read = &mut self.binder.shared.rights.read;
        if read.iter().any(|id| aliases.values.contains_key(id)) {
            read.extend(scope.ids.first());
        }
        returning.exprs =
            returning.exprs.into_iter().map(|expr| scope.expanded(aliases.resolve(expr))).collect();
        match origin {
            Some(origin) => self.returning_of_origin(&origin, returning.exprs, scope, versions),
            None => Ok(returning),
        }
    }

    /// Whether the routine around the statement has a variable or a parameter of this name, as a trigger function has `new`.
    fn is_variable(&self, name: &str) -> bool {
        let mut variables = self.binder.variables().into_iter().flat_map(|variables| variables.all.iter());
        let mut parameters = self.binder.shared.called.iter().flat_map(|called| &called.parameters).flatten();
        // From version 18 on, a variable and the row conflict like any variable and column.
        self.catalog.viewer.postgres_version < PostgresVersion::V18
            && variables.any(|variable| variable.path.first().is_some_and(|first| first == name))
            || parameters.any(|parameter| parameter == name)
    }

    /// The `ctid` of the version of the row that `ids` hold. `None`: nobody asks, or only the executor knows it.
    fn key_of_version(&self, scope: &TableScope, ids: &[ColumnId], versions: &Versions) -> Option<Expr> {
        let stored = scope.scope.stored.first().filter(|_| self.binder.shared.keys.are_wanted)?;
        let table = self.catalog.table_by_id(stored.id)?;
        // Only partitions share a primary key, and a row that moves gets another hidden id.
        if scope.is_of_several(table) && (!table.is_partitioned() || table.primary_key.is_empty()) {
            return None;
        }
        if table.primary_key.is_empty() {
            return versions.key.map(|(_, copy)| self.binder.column_expr(copy));
        }
        let args = table.primary_key.iter().map(|&ordinal| self.binder.column_expr(ids[ordinal])).collect();
        Some(Expr::Call { function: &KEY_OF_COLUMNS, args, ty: SqlType::Bytea, position: 0 })
    }

    /// Adds the columns that the statement sees of its relation, computed from the version of the row that `ids` hold.
    fn add_version(
        &mut self,
        aliases: &mut RowAliases,
        scope: &TableScope,
        name: &Name,
        ids: &[ColumnId],
        key: Option<Expr>,
        exists: &Expr,
    ) -> Result<()> {
        let of_version =
            |id| Some(self.binder.column_expr(ids[scope.ids.iter().position(|own| *own == id)?]));
        let value_of = |id| scope.expanded(self.binder.column_expr(id)).replace_columns(&of_version);
        let shown = Vec::from_iter(scope.scope.columns.iter().map(|column| column.id));
        let values = shown.iter().map(|id| value_of(*id)).collect();
        let stored = scope
            .scope
            .stored
            .first()
            .map(|table| (table.id, table.row_table.map_or_else(|| number_of(table.id), value_of)));
        let placeholders = aliases.add(self.binder, name, &scope.scope.columns, values, exists)?;
        self.binder.guard_like(&shown, &placeholders);
        self.binder.record(name.at, |recorder| drop(recorder.ranges.insert(name.at, Vec::new())));
        if let Some((id, number)) = stored {
            let row_table = Some(aliases.add_value(self.binder, number, exists));
            let key = key.map(|key| aliases.add_value(self.binder, key, exists));
            aliases.scope.stored.push(StoredTable {
                name: name.text.as_str().into(),
                id,
                row_table,
                nullable: Some(placeholders),
                key,
                is_joined: true,
                ..StoredTable::default()
            });
        }
        Ok(())
    }

    /// RETURNING of INSERT, by positions. It sees `xmax` too, by which people tell new rows (0) from those that were there.
    pub(super) fn returning_of_insert(
        &mut self,
        table: &Table,
        scope: &TableScope,
        clause: &ast::Returning,
        may_update: bool,
    ) -> Result<Returning> {
        let zero = Expr::Literal { value: Datum::Int8(0), ty: SqlType::Reg(Reg::Oid) };
        let mut versions = Versions {
            old: scope.ids.clone(),
            has_old: Expr::bool(false),
            has_new: Expr::bool(true),
            key: None,
        };
        let mut layout = scope.ids.clone();
        let mut changed_by = zero.clone();
        if may_update {
            let xmax = self.binder.column(zero.ty());
            changed_by = self.binder.column_expr(xmax);
            versions.has_old =
                Expr::Not(Box::new(Expr::IsNotDistinct(Box::new(changed_by.clone()), Box::new(zero))));
            layout.push(xmax);
            // The row stays in its partition, so both versions share the number of that.
            for id in &mut versions.old[..table.columns.len()] {
                *id = self.binder.common_column(&[*id]);
                layout.push(*id);
            }
        }
        let mut seen = Scope::clone(&scope.scope);
        if let Some(own) = seen.stored.first_mut() {
            own.changed_by = Some(changed_by);
        }
        let mut returning = self.returning(scope, &seen, clause, &versions)?;
        returning.exprs.iter_mut().for_each(|expr| self.place(expr, scope, &mut layout, scope.ids.len()));
        Ok(returning)
    }

    /// Columns for the old values of a row that the source gives.
    pub(super) fn old_columns(&mut self, scope: &TableScope) -> Vec<ColumnId> {
        scope.ids.iter().map(|id| self.binder.common_column(&[*id])).collect()
    }

    /// Makes RETURNING read by position, and returns a source that gives what it reads. See [`DmlBinder::place`].
    pub(super) fn place_returning(
        &self,
        (returning, versions): &mut (Returning, Versions),
        scope: &TableScope,
        root: Logical,
        output: &mut Vec<ColumnId>,
        first_extra: usize,
    ) -> Logical {
        returning.exprs.iter_mut().for_each(|expr| self.place(expr, scope, output, first_extra));
        let key = versions.key.as_ref().map(|(key, copy)| (copy, key));
        let copies = versions
            .old
            .iter()
            .zip(&scope.ids)
            .chain(key)
            .filter(|(old, _)| output[first_extra..].contains(old));
        let exprs = Vec::from_iter(copies.map(|(old, id)| (*old, self.binder.column_expr(*id))));
        if exprs.is_empty() { root } else { Logical::Extend { input: Box::new(root), exprs } }
    }
}

impl ExprBinder<'_, '_> {
    /// `merge_action()`. Errors: 42601 outside of the RETURNING of a MERGE.
    pub(crate) fn merge_action(&mut self, name: &Name) -> Result<Expr> {
        if let Some(id) = self.scope.merge_action {
            return Ok(self.binder.column_expr(id));
        }
        for depth in 0..self.binder.outer.len() {
            if let Some(id) = self.binder.outer[depth].scope.merge_action
                && self.binder.sees_scope(depth)
            {
                return Ok(self.binder.capture(depth, id, SqlType::Text, name));
            }
        }
        let message = "MERGE_ACTION() can only be used in the RETURNING list of a MERGE command";
        Err(Error::new(SqlState::SYNTAX_ERROR, message).at(name.at))
    }
}

/// The names in a list of output columns that may mean a row.
fn mentioned_names(items: &[SelectItem]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut list =
        ast::SetExpr::Select(Box::new(ast::Select { items: items.to_vec(), ..ast::Select::empty(0) }));
    walk(Node::Body(&mut list), &mut |node| match node {
        Node::Expr(expr) => {
            if let ExprKind::Column { table, name } = &expr.kind {
                names.insert(table.as_ref().unwrap_or(name).text.clone());
            }
        }
        Node::Body(ast::SetExpr::Select(select)) => {
            for item in &select.items {
                if let SelectItem::Star { table: Some(table), .. } = item {
                    names.insert(table.text.clone());
                }
            }
        }
        _ => {}
    });
    names
}
