//! The hypertables and their chunks, as `time_series.sql` reads them. All other relations of the catalog show a hypertable as an ordinary table.

use super::{CatalogView, INT4, NAME, OID, TEXT, full_name, oid, oids, text};
use orrery_types::catalog::hypertable::{finite_times, is_integer};
use orrery_types::catalog::options::{Parameter, ParameterScope};
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, civil, names};

const TIME: SqlType = SqlType::Timestamptz;

pub(super) const VIEWS: &[CatalogView] = &[
    CatalogView {
        schema: "pg_catalog",
        name: "hypertables",
        columns: &[
            ("relid", OID),
            ("id", INT4),
            ("schema_name", NAME),
            ("table_name", NAME),
            ("full_name", TEXT),
            ("owner", NAME),
            ("time_column", NAME),
            ("time_type", TEXT),
            ("is_integer", SqlType::Bool),
            ("options", SqlType::Jsonb),
        ],
        rows: hypertables,
    },
    CatalogView {
        schema: "pg_catalog",
        name: "hypertable_chunks",
        columns: &[
            ("relid", OID),
            ("hypertable", OID),
            ("chunk_name", NAME),
            ("full_name", TEXT),
            // The range in microseconds since 1970, or as integers; then the same as timestamps.
            ("low", SqlType::Int8),
            ("high", SqlType::Int8),
            ("range_start", TIME),
            ("range_end", TIME),
            ("created", TIME),
            ("own_tier", TEXT),
        ],
        rows: chunks,
    },
    CatalogView {
        schema: "pg_catalog",
        name: "hypertable_aggregates",
        columns: &[
            ("relid", OID),
            ("hypertable", OID),
            ("view_schema", NAME),
            ("view_name", NAME),
            ("view_owner", NAME),
        ],
        rows: aggregates,
    },
];

/// Whether a relation lists chunks.
pub fn shows_chunks(view: &CatalogView) -> bool {
    VIEWS.iter().any(|it| it.name == view.name)
}

fn hypertables(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |table: &Table| {
        let time = &table.columns[table.time_column().ok()?];
        Some(vec![
            oid(oids::of(table.id.0)),
            Datum::Int4(table.id.0 as i32),
            text(catalog.schema_name(&table.name)),
            text(names::last(&table.name)),
            text(full_name(catalog, &table.name)),
            text(catalog.access.name_of(catalog.access.of(table.id.0).owner)),
            text(&time.name),
            text(time.ty.name()),
            Datum::Bool(is_integer(time.ty)),
            options(table)?,
        ])
    };
    catalog.hypertables().filter_map(|it| row(it)).collect()
}

fn aggregates(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in catalog.hypertables() {
        rows.extend(catalog.maintained_views_on(table.id.0).filter(|it| it.is_continuous()).map(|view| {
            let names = [
                catalog.schema_name(&view.name),
                names::last(&view.name),
                catalog.access.name_of(catalog.access.of(view.id.0).owner),
            ];
            [view, table].map(|it| oid(oids::of(it.id.0))).into_iter().chain(names.map(text)).collect()
        }));
    }
    rows
}

/// The extension's options without their namespace, as an object.
fn options(table: &Table) -> Option<Datum> {
    let own = table.declared.options.iter().filter(|option| option.name.is_for(ParameterScope::TimeSeries));
    let member = |(name, value): (&str, &str)| {
        let escaped = value.chars().map(|it| match it {
            '"' | '\\' | '\0'..' ' => format!("\\u{:04x}", it as u32),
            _ => it.to_string(),
        });
        format!("\"{name}\": \"{}\"", String::from_iter(escaped))
    };
    let members = Vec::from_iter(
        own.filter_map(|option| Some((option.name.as_str().rsplit('.').next()?, option.text.as_str())))
            .map(member),
    );
    orrery_types::text::parse(&format!("{{{}}}", members.join(", ")), SqlType::Jsonb).ok()
}

fn chunks(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for parent in catalog.hypertables() {
        let Ok(ty) = parent.time_column().map(|it| parent.columns[it].ty) else { continue };
        let unit = if ty == SqlType::Date { civil::DAY } else { 1 };
        for chunk in catalog.chunks(parent.id.0).0.iter() {
            let range = chunk.time_range();
            let [low, high] = [range.start, range.end]
                .map(|it| it.saturating_mul(unit.into()).clamp(i64::MIN.into(), i64::MAX.into()) as i64);
            let shown = |time: i64| match finite_times(TIME).is_some_and(|it| it.contains(&time)) {
                _ if is_integer(ty) => Datum::Null,
                true => Datum::Timestamptz(time),
                false => Datum::Timestamptz(if time < 0 { i64::MIN } else { i64::MAX }),
            };
            let created = chunk.declared.options.number(Parameter::Created);
            rows.push(vec![
                oid(oids::of(chunk.id.0)),
                oid(oids::of(parent.id.0)),
                text(names::last(&chunk.name)),
                text(full_name(catalog, &chunk.name)),
                Datum::Int8(low),
                Datum::Int8(high),
                shown(low),
                shown(high),
                created.map_or(Datum::Null, Datum::Timestamptz),
                chunk.declared.options.text(Parameter::Tier).map_or(Datum::Null, text),
            ]);
        }
    }
    rows
}
