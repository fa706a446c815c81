//! Advises a maintained view for a slow query whose tables are written too often for the cache to help.

use crate::state::result_cache::ResultCache;
use crate::state::result_cache::admission::SLOW_MICROS;
use crate::statement::system_views::{ViewRows, text};
use orrery_base::hash::hash64;
use orrery_base::{Cx, Result};
use orrery_sql::maintain::is_maintainable;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::names;
use std::collections::BTreeSet;

const INVALIDATION_COUNT_MIN: u64 = 10;
const QUERY_COUNT_MAX: usize = 64;
/// It leaves room for the rest of the view's name.
const TABLE_NAME_BYTES_MAX: usize = 40;

/// Rows of `orrery.schema_advice`, the greatest gain first. Errors: 57014.
pub(in crate::tuning) async fn rows(cache: &ResultCache, cx: &Cx, catalog: &Catalog) -> Result<ViewRows> {
    let mut candidates = cache.collect(|it| {
        // The text must mean to the reader what it meant to its client.
        let is_portable = it.params.is_empty()
            && it.query.key.from.path == catalog.path
            && it.query.key.from.temporary.is_none();
        let would_gain =
            it.micros >= SLOW_MICROS && it.invalidations >= INVALIDATION_COUNT_MIN.max(it.repeat_count());
        (is_portable && would_gain)
            .then(|| (it.query.clone(), it.invalidations, it.repeat_count(), it.micros))
    });
    candidates.sort_by_key(|&(_, invalidations, _, micros)| {
        std::cmp::Reverse(invalidations.saturating_mul(micros))
    });
    let (mut rows, mut seen) = (Vec::new(), BTreeSet::new());
    for (query, invalidations, repeats, micros) in candidates.into_iter().take(QUERY_COUNT_MAX) {
        cx.yield_now().await;
        cx.check_cancel()?;
        let (sql, Some(table)) =
            (&query.key.text, query.largest_table.and_then(|it| catalog.table_by_id(it)))
        else {
            continue;
        };
        let name = format!(
            "{}_view_{:08x}",
            names::cut(names::last(&table.name), TABLE_NAME_BYTES_MAX),
            hash64(0, sql.as_bytes()) as u32
        );
        let exists = catalog.tables.values().any(|it| names::last(&it.name) == name);
        if exists || !seen.insert(sql.clone()) || !is_maintainable(catalog, sql) {
            continue;
        }
        let (calls, millis) = (invalidations + repeats, micros as f64 / 1e3);
        rows.push(vec![
            text("maintained view"),
            text(catalog.shown_name(&table.name)),
            Datum::Null,
            text(format!("the query takes {millis:.1} ms, and {invalidations} of its {calls} repeated calls came after a write to its tables")),
            text(format!("CREATE MATERIALIZED VIEW {} WITH (incremental) AS {sql}", names::quoted(&name))),
        ]);
    }
    Ok(rows)
}
