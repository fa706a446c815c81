//! Binds the defaults, generated columns and checks of a new table, only to report their errors.

use crate::bind::definitions::DdlBinder;
use crate::bind::expressions::expr::location;
use crate::bind::queries::scope::{Scope, ScopeColumn, StoredTable};
use crate::bind::state::Level;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::Volatility;
use orrery_parse::ast;
use orrery_plan::logical::ColumnId;
use orrery_types::SqlType;
use orrery_types::catalog::Column;
use std::rc::Rc;

impl DdlBinder<'_, '_> {
    /// Binds a DEFAULT to find its errors, with their places in this statement.
    pub(crate) fn validate_default(&mut self, column: &Column, tree: &ast::Expr) -> Result<()> {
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

    /// A generated column of a table that is being made: bound to find its errors.
    pub(crate) fn validate_generated(
        &mut self,
        columns: &[Column],
        ordinal: usize,
        (_, tree): &(String, ast::Expr),
    ) -> Result<()> {
        let shown: Rc<str> = Rc::from("");
        let first = self.binder.shared.statement.columns.len();
        let scope_columns = columns.iter().map(|column| ScopeColumn {
            table: Some(shown.clone()),
            name: Rc::from(column.name.as_str()),
            id: self.binder.column(column.ty),
            ty: column.ty,
            merged: false,
        });
        let scope = Rc::new(Scope { columns: scope_columns.collect(), ..Scope::default() });
        *self.binder.level = Level::forbidding("column generation expressions");
        let bound = self.binder.expr(&scope, tree)?;
        let column = &columns[ordinal];
        let bound = self.binder.coerce_assignment(bound, &column.name, column.assigned(), location(tree))?;
        let refuse = |message: &str| Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        if bound.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            let message = "cannot use subquery in column generation expression";
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message).at(tree.at));
        }
        if !bound.columns_all(|id| columns[id - first].generated.is_none() && id - first != ordinal) {
            return refuse("cannot use generated column in column generation expression");
        }
        let is_immutable = |it: &Expr| match it {
            Expr::Call { function, .. } => function.volatility == Volatility::Immutable,
            Expr::Cast { input, ty, .. } => crate::bind::binder::is_stable_cast(input.ty(), *ty),
            _ => true,
        };
        if bound.any(&mut |it| !is_immutable(it)) {
            return refuse("generation expression is not immutable");
        }
        Ok(())
    }

    /// A CHECK of a table that is being made: bound to find its errors, with the columns it may name. Gives the one column that it is
    /// about, if there is one.
    pub(crate) fn validate_check(&mut self, columns: &[Column], expr: &ast::Expr) -> Result<Option<usize>> {
        let shown: Rc<str> = Rc::from("");
        let columns = columns.iter().map(|column| ScopeColumn {
            table: Some(shown.clone()),
            name: Rc::from(column.name.as_str()),
            id: self.binder.column(column.ty),
            ty: column.ty,
            merged: false,
        });
        let columns: Vec<ScopeColumn> = columns.collect();
        let ids: Vec<ColumnId> = columns.iter().map(|column| column.id).collect();
        // Its number is not known yet, and nobody asks for it here.
        let stored = StoredTable { name: shown, ..StoredTable::default() };
        let scope = Rc::new(Scope { columns, stored: vec![stored], ..Scope::default() });
        *self.binder.level = Level::forbidding("check constraints");
        let bound = self.binder.condition(&scope, expr, "CHECK")?;
        if bound.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            return Err(Error::unsupported("subquery in CHECK").at(expr.at));
        }
        let mut named = ids.iter().enumerate().filter(|(_, id)| {
            let mut is_named = false;
            bound.each_column(&mut |it| is_named |= it == **id);
            is_named
        });
        Ok(named.next().filter(|_| named.next().is_none()).map(|it| it.0))
    }
}
