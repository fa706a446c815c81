//! Binds what a role sees of a table's changes. The changed rows pass through the same privileges and policies as a scan's.

use crate::bind::BindSettings;
use crate::bind::binder::BindContext;
use crate::bind::statement::with_result;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_expr::routine::TRANSITION_TABLES;
use orrery_parse::ast::Name;
use orrery_plan::logical::{Logical, Query};
use orrery_plan::optimize::Guide;
use orrery_plan::{Field, Plan, Statement};
use orrery_types::SqlType;
use orrery_types::catalog::TableOperation;
use orrery_types::catalog::access::Privileges;
use orrery_types::catalog::{Catalog, Table};
use std::sync::Arc;

/// The working table that [`visible_rows`] reads: all columns of the table, then a `bigint` that numbers the rows.
pub const CHANGED_ROWS: usize = TRANSITION_TABLES[0];

/// Finds a table by its name as SQL writes it. Errors: 42602, 42P01, 42501, 42809.
pub fn table(catalog: &Catalog, name: &str) -> Result<Arc<Table>> {
    let name = Name { text: orrery_parse::relation_name(name, catalog.database_name())?, at: 0 };
    let mut context = BindContext::new(catalog, &[], 0);
    let binder = context.binder();
    if catalog.view(&binder.names().stored(&name.text)).is_none() {
        let table = binder.names().table(&name).map_err(|error| error.moved_to(None))?;
        if catalog.supports(&table, TableOperation::Stream) {
            return Ok(table);
        }
    }
    Err(Error::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a permanent table", name.text))
        .with_hint("Follow a view with a live query."))
}

/// The ordinals of the columns that the current role may read.
pub fn readable_columns(catalog: &Catalog, table: &Table) -> Vec<usize> {
    let may_read = |it: &usize| {
        catalog.access.allows_column(catalog.viewer.current, table.id.0, Some(*it), Privileges::SELECT)
    };
    catalog.access.shown_columns(table).map(|(ordinal, _)| ordinal).filter(may_read).collect()
}

/// The plan gives the [`readable_columns`] and the number of each row that the policies let pass, in any order. Errors: 42501.
pub fn visible_rows(
    catalog: &Catalog,
    table: &Arc<Table>,
    settings: BindSettings,
    governor: &Arc<Governor>,
) -> Result<Arc<Plan>> {
    let mut context = BindContext::new(catalog, &[], 0);
    (context.reading.format, context.reading.keeps_types) = (settings.format, settings.keeps_types);
    let binder = &mut context.binder();
    binder.access().require_usage(&table.name)?;
    let ids = Vec::from_iter(table.columns.iter().map(|it| binder.column(it.ty)));
    let number = binder.column(SqlType::Int8);
    let rows = Logical::Working { working: CHANGED_ROWS, columns: [&ids[..], &[number]].concat() };
    let root = binder.readable(table, &ids, rows, false)?;
    let (output, fields) = readable_columns(catalog, table)
        .into_iter()
        .map(|it| (ids[it], Field { name: table.columns[it].name.clone(), ty: table.columns[it].ty }))
        .chain([(number, Field { name: String::new(), ty: SqlType::Int8 })])
        .unzip();
    match with_result(binder, Query { root, output, fields }, false)?.optimize(
        settings.methods,
        Guide::default(),
        governor,
    )? {
        Statement::Query(plan) => Ok(plan),
        _ => Err(Error::unsupported("a change stream under a policy with a materialized WITH query")),
    }
}
