//! Binds queries that run over changes: those of maintained views and live queries, and the condition of an erasure.

use super::BindSettings;
use super::binder::{BindContext, is_stable_cast};
use super::logical::{Action, LogicalPlan};
use super::statement::bind_logical;
use orrery_base::{Error, Result, TreeId};
use orrery_expr::Expr;
use orrery_expr::functions::Volatility;
use orrery_parse::{Parsed, ast};
use orrery_plan::incremental::{IncrementalQuery, unmaintainable};
use orrery_plan::logical::Logical;
use orrery_plan::virtual_table::VirtualTable;
use orrery_plan::{Plan, optimize};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Table};
use std::sync::Arc;

/// The working table of [`erasure_over_rows`].
pub const ERASURE_ROWS: usize = usize::MAX;

/// The query of a maintained view, with its owner's rights. Errors: 0A000, 42501.
pub fn of_view(catalog: &Catalog, table: &Table) -> Result<Arc<IncrementalQuery>> {
    #[derive(PartialEq)]
    struct Key(TreeId);
    catalog.memoized(Key(table.id), || {
        let view = catalog
            .materialized
            .get(&table.id.0)
            .ok_or_else(|| Error::internal("a table is no materialized view"))?;
        let owner = catalog.access.of(view.id).owner;
        if view.depends.iter().any(|id| catalog.access.has_row_security(owner, *id)) {
            return Err(unmaintainable("a table whose row security applies to the view's owner"));
        }
        let mut context = BindContext::new(catalog, &[], 0);
        let binder = &mut context.binder();
        let query = binder.view_query(view, &ast::Name { text: table.name.clone(), at: 0 })?;
        incremental(Some(LogicalPlan::new(binder, Action::Query(query), None)?)).map(Arc::new)
    })
}

/// Errors: those of binding; 0A000 if the query's result cannot follow changes.
pub fn of_query(
    parsed: &Parsed,
    catalog: &Catalog,
    param_types: &[SqlType],
    settings: BindSettings,
) -> Result<IncrementalQuery> {
    incremental(bind_logical(parsed, catalog, param_types, settings)?)
}

/// Whether a text is one query of a form that a view can maintain.
pub fn is_maintainable(catalog: &Catalog, query: &str) -> bool {
    match orrery_parse::statements(query).as_deref() {
        Ok([parsed]) => {
            parsed.param_count == 0 && of_query(parsed, catalog, &[], BindSettings::default()).is_ok()
        }
        _ => false,
    }
}

/// Plans the query for the versions that an ERASE matches, over a working table in their place: the table's columns, and a `bytea` to return.
pub fn erasure_over_rows(
    parsed: &Parsed,
    catalog: &Catalog,
    param_types: &[SqlType],
    settings: BindSettings,
) -> Result<Arc<Plan>> {
    fn replace(node: &mut Logical) {
        match node {
            Logical::VirtualScan { source: VirtualTable::Versions(of), columns } if of.has_ids => {
                *node = Logical::Working { working: ERASURE_ROWS, columns: std::mem::take(columns) };
            }
            _ => node.inputs_mut().into_iter().for_each(replace),
        }
    }
    let bound = bind_logical(parsed, catalog, param_types, settings)?.and_then(LogicalPlan::into_query);
    let (input, mut query) = bound
        .ok_or_else(|| Error::unsupported("this WITH in an ERASE of a table whose changes are logged"))?;
    replace(&mut query.root);
    optimize::plan(input, query)
}

fn incremental(plan: Option<LogicalPlan>) -> Result<IncrementalQuery> {
    let (input, query) =
        plan.and_then(LogicalPlan::into_query).ok_or_else(|| unmaintainable("a materialized WITH query"))?;
    let mut found = None;
    query.root.any_expr(&mut |it| {
        found = found.take().or_else(|| obstacle(it));
        found.is_some()
    });
    found.map_or_else(|| IncrementalQuery::new(input, query), |what| Err(unmaintainable(&what)))
}

/// What keeps an expression from having the same value whenever, and by whomever, it is evaluated for a row.
fn obstacle(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Subquery { .. } => Some("a subquery".into()),
        _ if expr.as_routine_call().is_some() => Some("a user's function".into()),
        Expr::Call { function, .. }
            if function.volatility != Volatility::Immutable && function.name != "time_bucket" =>
        {
            Some(format!("{}, which is not immutable for these types,", function.name))
        }
        Expr::Cast { input, ty, .. } if !is_stable_cast(input.ty(), *ty) => {
            Some(format!("a cast from {} to {}, which depends on settings,", input.ty().name(), ty.name()))
        }
        _ => None,
    }
}
