//! Checks and resolves the defaults, generated columns and checks of a new table.

use crate::bind::binder::Binder;
use crate::bind::definitions::DdlBinder;
use crate::bind::expressions::expr::location;
use crate::bind::queries::scope::{Scope, ScopeColumn, Source, StoredTable};
use crate::bind::state::Level;
use crate::bind::stored::Place;
use crate::ddl::NewTable;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast;
use orrery_types::catalog::{Column, Definition};
use orrery_types::{SqlType, names};
use std::rc::Rc;

impl DdlBinder<'_, '_> {
    /// A column's DEFAULT as it is stored.
    pub(crate) fn default(&mut self, column: &Column, tree: &ast::Expr) -> Result<Definition> {
        self.validate_default(column, tree)?;
        self.binder.resolve_expression(tree, Place::Default(column.assigned()))
    }

    /// Binds a DEFAULT to find its errors, with their places in this statement.
    fn validate_default(&mut self, column: &Column, tree: &ast::Expr) -> Result<()> {
        let scope = std::rc::Rc::new(crate::bind::queries::scope::Scope::default());
        self.binder.level.forbidden = Some("DEFAULT expressions");
        let forbidden_column = |error: Error| {
            if error.code() != SqlState::UNDEFINED_COLUMN {
                return error;
            }
            let message = "cannot use column reference in DEFAULT expression";
            let at = error.position().unwrap_or(0);
            Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(at)
        };
        let bound = self.binder.expr(&scope, tree).map_err(forbidden_column)?;
        self.binder.level.forbidden = None;
        if bound.any(&mut |it| matches!(it, orrery_expr::Expr::Param { .. })) {
            return Err(Error::unsupported("parameter in DEFAULT").at(tree.at));
        }
        // One that does not fit the column is refused when it is used, as in PostgreSQL; a text that is no number of the type is none at all.
        let is_integer = matches!(column.ty, SqlType::Int2 | SqlType::Int4 | SqlType::Int8);
        let is_text = bound.ty() == SqlType::Unknown && is_integer;
        let is_too_long = |error: &Error| {
            error.code() == SqlState::STRING_DATA_RIGHT_TRUNCATION
                || error.code() == SqlState::NUMERIC_VALUE_OUT_OF_RANGE && !is_text
        };
        let assigned = self.binder.coerce_assignment(
            bound,
            &column.name,
            column.assigned(),
            crate::bind::expressions::expr::location(tree),
        );
        assigned.map(drop).or_else(|error| if is_too_long(&error) { Ok(()) } else { Err(error) })
    }

    /// A generated column of a table that is being made: as it is stored.
    pub(crate) fn generated(
        &mut self,
        new: &NewTable,
        ordinal: usize,
        tree: &ast::Expr,
    ) -> Result<Definition> {
        let (table, columns) = (&new.name, &new.columns);
        let first = self.binder.shared.statement.columns.len();
        let scope = self.binder.row_scope(table, columns);
        *self.binder.level = Level::forbidding("column generation expressions");
        let column = &columns[ordinal];
        let bind = |binder: &mut Binder<'_>| {
            let value = binder.expr(&scope, tree)?;
            binder.coerce_assignment(value, &column.name, column.assigned(), location(tree))
        };
        let bound = bind(&mut self.binder.outside_plans())?;
        let refuse = |message: &str| Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        if bound.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            let message = "cannot use subquery in column generation expression";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(tree.at));
        }
        if !bound.columns_all(|id| id - first < columns.len()) {
            return refuse("cannot use whole-row variable in column generation expression");
        }
        if !bound.columns_all(|id| columns[id - first].generated.is_none() && id - first != ordinal) {
            return refuse("cannot use generated column in column generation expression");
        }
        if !self.binder.is_immutable(&bound, bind)? {
            return refuse("generation expression is not immutable");
        }
        let expression = self.binder.resolve_expression(tree, Place::Row(table, columns))?;
        if column.domain.is_some()
            || self.catalog.type_id(column.ty.element().unwrap_or(column.ty)).is_some()
            || !expression.objects().is_empty()
        {
            super::keys::refuse_virtual([column].into_iter(), "user-defined types and functions")?;
        }
        Ok(expression)
    }

    /// A CHECK of a table that is being made, and the one column that it is about, if there is one.
    pub(crate) fn check(
        &mut self,
        table: &NewTable,
        expr: &ast::Expr,
    ) -> Result<(Definition, Option<usize>)> {
        let scope = self.binder.row_scope(&table.name, &table.columns);
        *self.binder.level = Level::forbidding("check constraints");
        let bound = self.binder.outside_plans().condition(&scope, expr, "CHECK")?;
        if bound.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            return Err(Error::unsupported("subquery in CHECK").at(expr.at));
        }
        let check = self.binder.resolve_expression(expr, Place::Row(&table.name, &table.columns))?;
        let mut named =
            table.columns.iter().enumerate().filter(|(_, it)| !it.hidden && check.reads(&it.name));
        let about = named.next().filter(|_| named.next().is_none()).map(|it| it.0);
        Ok((check, about))
    }
}

impl Binder<'_> {
    /// The columns of a table that may not be in the catalog yet. Their ids follow each other as their ordinals do.
    pub(crate) fn row_scope(&mut self, table: &str, columns: &[Column]) -> Rc<Scope> {
        let shown: Rc<str> = Rc::from(names::last(table));
        // Its number is not known yet, and nobody asks for it here.
        let stored = vec![StoredTable { name: shown.clone(), ..StoredTable::default() }];
        let mut scope = Scope { tables: vec![shown.clone()], stored, ..Scope::default() };
        for column in columns {
            let (table, name, id) = (
                Some(shown.clone()),
                Rc::from(column.name.as_str()),
                self.typed_column(column.logical_type()),
            );
            let own = ScopeColumn { table, name, id, ty: column.ty, merged: false, source: Source::NAMED };
            scope.columns.extend((!column.hidden).then_some(own));
        }
        Rc::new(scope)
    }
}
