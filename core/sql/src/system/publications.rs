//! Publications as relations of `pg_catalog`. The views and functions over them are in `replication.sql`.

use super::{BOOL, CatalogView, INT2_VECTOR, NAME, OID, TEXT, oid, oids, opt_text, text, vector};
use crate::bind::print::{self, Style};
use orrery_types::SqlType;
use orrery_types::catalog::publications::{ListedTable, Publication};
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use std::sync::Arc;

/// The number of `pg_publication`.
pub(super) const CLASS: i64 = 6104;
/// The rows of `pg_publication_rel` and `pg_publication_namespace` have no stored id, so they are counted from here.
const FIRST_MEMBER: i64 = 2_060_000_000;

type Rows = Vec<Vec<Datum>>;

const fn view(
    name: &'static str,
    columns: &'static [(&'static str, SqlType)],
    rows: fn(&Catalog) -> Rows,
) -> CatalogView {
    CatalogView { schema: "pg_catalog", name, columns, rows }
}

pub(super) const VIEWS: &[CatalogView] = &[
    view(
        "pg_publication",
        &[
            ("oid", OID),
            ("pubname", NAME),
            ("pubowner", OID),
            ("puballtables", BOOL),
            ("pubinsert", BOOL),
            ("pubupdate", BOOL),
            ("pubdelete", BOOL),
            ("pubtruncate", BOOL),
            ("pubviaroot", BOOL),
        ],
        publications,
    ),
    view("pg_publication_namespace", &[("oid", OID), ("pnpubid", OID), ("pnnspid", OID)], schemas),
    view(
        "pg_publication_rel",
        &[("oid", OID), ("prpubid", OID), ("prrelid", OID), ("prqual", TEXT), ("prattrs", INT2_VECTOR)],
        listed_tables,
    ),
    view(
        "pg_published",
        &[("pubname", NAME), ("relid", OID), ("qual", TEXT), ("attrs", INT2_VECTOR)],
        published_tables,
    ),
];

fn publications(catalog: &Catalog) -> Rows {
    let row = |it: &Arc<Publication>| {
        let owner = oids::role(catalog.access.of(it.id).owner);
        let mut row = vec![oid(oids::of(it.id)), text(&it.name), oid(owner), Datum::Bool(it.has_all_tables)];
        row.extend(it.operations.by_name().map(|it| Datum::Bool(it.1)));
        row.push(Datum::Bool(it.via_root));
        row
    };
    catalog.publications.values().map(row).collect()
}

fn schemas(catalog: &Catalog) -> Rows {
    let pairs = catalog.publications.values().flat_map(|it| it.schemas.iter().map(|schema| (it.id, *schema)));
    pairs
        .zip(FIRST_MEMBER..)
        .map(|((id, schema), number)| vec![oid(number), oid(oids::of(id)), oid(oids::object(schema))])
        .collect()
}

fn listed_tables(catalog: &Catalog) -> Rows {
    let mut rows = Vec::new();
    for publication in catalog.publications.values() {
        for (table, listed) in
            publication.tables.iter().filter_map(|it| Some((catalog.table_by_id(*it.0)?, it.1)))
        {
            let numbers = vec![oid(FIRST_MEMBER + rows.len() as i64), oid(oids::of(publication.id))];
            rows.push(with_table(numbers, catalog, table, Some(listed)));
        }
    }
    rows
}

fn published_tables(catalog: &Catalog) -> Rows {
    let all = catalog.publications.values();
    all.flat_map(|it| {
        catalog
            .published_tables(it)
            .map(|table| with_table(vec![text(&it.name)], catalog, table, it.limits_of(table)))
    })
    .collect()
}

/// Appends a table's number, row filter and column list.
fn with_table(
    mut row: Vec<Datum>,
    catalog: &Catalog,
    table: &Table,
    listed: Option<&ListedTable>,
) -> Vec<Datum> {
    let filter =
        listed.and_then(|it| it.filter.as_ref()).map(|it| print::expression(catalog, it, Style::Catalog));
    let columns = listed
        .and_then(|it| it.columns.as_ref())
        .map(|all| vector(all.iter().map(|it| table.column_number(*it))));
    row.extend([oid(oids::of(table.id.0)), opt_text(filter), columns.unwrap_or(Datum::Null)]);
    row
}
