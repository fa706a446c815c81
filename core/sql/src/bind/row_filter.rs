//! The row filters of publications. They use only what is built in and immutable, so they can judge a change long after it was made.

use crate::bind::binder::BindContext;
use crate::bind::definitions::schemas::is_session_function;
use crate::bind::stored::Place;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::EvalContext;
use orrery_expr::{Expr, eval};
use orrery_parse::walk::{Node, walk};
use orrery_parse::{ast, stored};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Column, Definition, Table};
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use std::sync::Arc;

pub struct RowFilter {
    /// Over `columns`.
    condition: Expr,
    /// The ordinals and types of the columns that it reads.
    columns: Vec<(usize, SqlType)>,
}

impl RowFilter {
    /// `table` need not be in the catalog any more.
    pub fn bind(catalog: &Catalog, table: &Arc<Table>, filter: &Definition) -> Result<RowFilter> {
        let (mut context, tree) = (BindContext::new(catalog, &[], 0), stored::expression(filter)?);
        context.actor.is_checked = false;
        let bound = context.binder().for_table(table).index_expr(&tree, Some("WHERE"))?;
        let is_read = |ordinal| bound.any(&mut |it| matches!(it, Expr::Column { id, .. } if *id == ordinal));
        let columns = Vec::from_iter(table.visible().filter(|it| is_read(it.0)).map(|it| (it.0, it.1.ty)));
        let condition = bound.replace_columns(&|ordinal| {
            columns.iter().position(|it| it.0 == ordinal).map(|id| Expr::Column { id, ty: columns[id].1 })
        });
        Ok(RowFilter { condition, columns })
    }

    /// Errors: those of the condition.
    pub fn passes(&self, row: &[Datum], context: &EvalContext<'_>) -> Result<bool> {
        let columns = self
            .columns
            .iter()
            .map(|&(ordinal, ty)| array_of(&row[ordinal..=ordinal], ty))
            .collect::<Result<Vec<_>>>()?;
        let outcome = eval::evaluate_array(&self.condition, &columns, 1, context)?;
        Ok(datum_at(&outcome, SqlType::Bool, 0)? == Datum::Bool(true))
    }
}

/// Errors: 0A000, and those of binding.
pub(super) fn resolve(
    mut context: BindContext<'_>,
    table: &Arc<Table>,
    tree: &ast::Expr,
) -> Result<Definition> {
    let invalid = || {
        Error::new(SqlState::FEATURE_NOT_SUPPORTED, "invalid publication WHERE expression")
            .with_detail(
                "It can use only columns, constants, and built-in types, collations and immutable functions.",
            )
            .at(tree.at)
    };
    (context.actor.is_checked, context.reading.defines) = (false, true);
    let binder = &mut context.binder();
    binder.for_table(table).index_expr(tree, Some("PUBLICATION WHERE")).map_err(|error| {
        match error.code() {
            SqlState::FEATURE_NOT_SUPPORTED | SqlState::INVALID_OBJECT_DEFINITION => invalid(),
            _ => error,
        }
    })?;
    let (filter, catalog) =
        (binder.resolve_expression(tree, Place::Row(&table.name, &table.columns))?, binder.catalog);
    let is_user_defined = |it: &Column| {
        it.domain.or(catalog.type_id(it.ty.element().unwrap_or(it.ty))).is_some()
            || it.declared.collation.as_ref().is_some_and(|it| catalog.collation(it).is_some())
    };
    if !filter.objects().is_empty()
        || reads_session_or_system(table, tree)
        || table.visible().any(|(_, it)| filter.reads(&it.name) && is_user_defined(it))
    {
        return Err(invalid());
    }
    Ok(filter)
}

/// The binder makes constants of `current_user`, `tableoid` and their like, so they would pass as immutable.
pub(super) fn reads_session_or_system(table: &Table, tree: &ast::Expr) -> bool {
    let mut found = false;
    walk(Node::Expr(&mut tree.clone()), &mut |node| {
        let Node::Expr(expr) = node else { return };
        found |= match &expr.kind {
            ast::ExprKind::Column { name, .. } => table.column(&name.text).is_none(),
            ast::ExprKind::Function(call) => {
                let name = orrery_types::names::last(&call.name.text);
                is_session_function(name) || name.starts_with("pg_") || name.starts_with("has_")
            }
            _ => false,
        };
    });
    found
}
