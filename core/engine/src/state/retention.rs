//! Tells the store how long each table keeps its history: `WITH (history = …)`.

use crate::state::catalog_cache::newest;
use crate::state::database::DatabaseState;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_types::catalog::options::Parameter;
use orrery_types::catalog::{Catalog, Table};
use std::collections::BTreeMap;

pub(crate) fn apply(db: &DatabaseState, catalog: &Catalog) {
    let mut by_tree = BTreeMap::new();
    let mut keeping =
        Vec::from_iter(catalog.tables_with_options().filter_map(|table| Some((table, retention_of(table)?))));
    // A table below two that keep history gets the time of the last by name.
    keeping.sort_by_key(|(table, _)| &table.name);
    for (table, retention) in keeping {
        for member in catalog.descendants(table).iter().filter(|it| retention_of(it).is_none()).chain([table])
        {
            by_tree.extend(
                member.indexes.iter().map(|it| it.tree).chain([member.tree]).map(|tree| (tree, retention)),
            );
        }
    }
    db.store.scrubber().set_tree_retention(by_tree);
}

/// Removes the versions that have expired. What fails is tried again after the next checkpoint.
pub(crate) async fn expire(db: &DatabaseState, cx: &Cx) -> Result<()> {
    apply(db, &*newest(db, cx).await?);
    Box::pin(db.store.scrubber().expire_history(cx)).await.map(drop)
}

fn retention_of(table: &Table) -> Option<Micros> {
    table.declared.options.number(Parameter::History)
}
