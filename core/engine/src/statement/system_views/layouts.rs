//! `orrery.layouts`: how much of each table was in column leaves at the last checkpoint.

use super::{ViewRows, int, text};
use crate::statement::environment::StatementEnvironment;
use orrery_types::catalog::{Catalog, Table, is_temporary};
use std::sync::Arc;

pub(super) fn rows(environment: &StatementEnvironment) -> ViewRows {
    let (catalog, db) = (&environment.catalog, &environment.db);
    let rows = visible_tables(catalog).map(|table| {
        let (stats, layout) = (db.store.tree_stats(table.tree), db.layouts.of(catalog, table));
        let sizes = [stats.entry_count, stats.page_bytes, stats.column_bytes].map(int);
        [text(catalog.shown_name(&table.name)), text(layout.name())].into_iter().chain(sizes).collect()
    });
    rows.collect()
}

/// All but other sessions' temporary tables.
pub(super) fn visible_tables(catalog: &Catalog) -> impl Iterator<Item = &Arc<Table>> {
    let is_own = |name: &str| catalog.temporary.as_ref().is_some_and(|it| name.starts_with(&**it));
    catalog.tables.values().filter(move |it| !is_temporary(&it.name) || is_own(&it.name))
}
