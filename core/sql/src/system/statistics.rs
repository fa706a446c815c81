//! `pg_stats`: what ANALYZE found out, as the planner has it.

use super::{BOOL, CatalogView, INT4, NAME, TEXTS, int4, relations, text};
use orrery_types::SqlType;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::{Catalog, ColumnStatistics};
use orrery_types::datum::Datum;
use orrery_types::names;
use orrery_types::text::{self as texts, FormatSettings};

const FLOAT4: SqlType = SqlType::Float4;
const FLOATS: SqlType = super::array_of(FLOAT4);

const ALL: &[CatalogView] = &[CatalogView {
    schema: "pg_catalog",
    name: "pg_stats",
    columns: &[
        ("schemaname", NAME),
        ("tablename", NAME),
        ("attname", NAME),
        ("inherited", BOOL),
        ("null_frac", FLOAT4),
        ("avg_width", INT4),
        ("n_distinct", FLOAT4),
        ("most_common_vals", TEXTS),
        ("most_common_freqs", FLOATS),
        ("histogram_bounds", TEXTS),
        ("correlation", FLOAT4),
        ("most_common_elems", TEXTS),
        ("most_common_elem_freqs", FLOATS),
        ("elem_count_histogram", FLOATS),
    ],
    rows: statistics,
}];

/// People and programs that look after a database ask for it.
pub(super) const VIEWS: &[CatalogView] = ALL;

fn statistics(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in catalog.tables.values().filter(|it| relations::is_seen(catalog, &it.name)) {
        let Some(statistics) = &table.statistics else { continue };
        for (ordinal, column) in
            table.visible().filter(|it| catalog.access.reveals(catalog.viewer.current, table.id.0, it.0))
        {
            let Some(found) = statistics.columns.get(ordinal) else { continue };
            let mut row = vec![
                text(catalog.schema_name(&table.name)),
                text(names::last(&table.name)),
                text(&column.name),
                Datum::Bool(false),
            ];
            row.extend(column_row(found, column.ty, statistics.row_count as f64));
            rows.push(row);
        }
    }
    rows
}

fn column_row(found: &ColumnStatistics, ty: SqlType, row_count: f64) -> [Datum; 10] {
    let float = |value: f64| Datum::Float4(value as f32);
    let shown = |value: &Datum| text(texts::format(value, ty, FormatSettings::default()));
    let array = |ty: SqlType, items: Vec<Datum>| match items.is_empty() {
        true => Datum::Null,
        false => Datum::Array(ArrayValue::of(ty, items).into()),
    };
    // Many different values are given as a share of the rows, as PostgreSQL has them, since their number will grow.
    let is_share = found.distinct_count > 0.1 * row_count;
    let distinct = if is_share { -(found.distinct_count / row_count).min(1.0) } else { found.distinct_count };
    let common = &found.most_common;
    [
        float(found.null_fraction),
        int4(found.mean_width_bytes as i64),
        float(distinct),
        array(SqlType::Text, common.iter().map(|it| shown(&it.0)).collect()),
        array(FLOAT4, common.iter().map(|it| float(it.1)).collect()),
        array(SqlType::Text, found.histogram.iter().map(shown).collect()),
        float(found.correlation),
        Datum::Null,
        Datum::Null,
        Datum::Null,
    ]
}
