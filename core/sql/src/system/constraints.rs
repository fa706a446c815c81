//! `pg_constraint` and `pg_attrdef`.

use super::definitions::{Constraint, DomainCheck, constraints, domain_checks};
use super::{
    BOOL, CatalogView, INT2, INT4, NAME, OID, TEXT, array_of, int2, int4, numbers, oid, oids, relations, text,
};
use crate::bind::print::{self, Style};
use orrery_types::SqlType;
use orrery_types::catalog::{Action, Catalog, Check, Index, KeyComparison, Table};
use orrery_types::datum::Datum;
use orrery_types::names;
use std::sync::Arc;

const SMALLINTS: SqlType = array_of(SqlType::Int2);
const PG: &str = "pg_catalog";

pub(super) const VIEWS: &[CatalogView] = &[
    CatalogView {
        schema: PG,
        name: "pg_constraint",
        columns: &[
            ("oid", OID),
            ("conname", NAME),
            ("connamespace", OID),
            ("contype", TEXT),
            ("condeferrable", BOOL),
            ("condeferred", BOOL),
            ("convalidated", BOOL),
            ("conrelid", OID),
            ("contypid", OID),
            ("conindid", OID),
            ("conparentid", OID),
            ("confrelid", OID),
            ("confupdtype", TEXT),
            ("confdeltype", TEXT),
            ("confmatchtype", TEXT),
            ("conislocal", BOOL),
            ("coninhcount", INT4),
            ("connoinherit", BOOL),
            ("conkey", SMALLINTS),
            ("confkey", SMALLINTS),
            ("conbin", TEXT),
            ("conenforced", BOOL),
            ("conperiod", BOOL),
        ],
        rows: constraint_rows,
    },
    CatalogView {
        schema: PG,
        name: "pg_attrdef",
        columns: &[("oid", OID), ("adrelid", OID), ("adnum", INT2), ("adbin", TEXT)],
        rows: |catalog| table_defaults(catalog, &relations::seen_tables(catalog)),
    },
];

fn letter(action: Action) -> &'static str {
    match action {
        Action::NoAction => "a",
        Action::Restrict => "r",
        Action::Cascade => "c",
        Action::SetNull => "n",
        Action::SetDefault => "d",
    }
}

pub(super) fn table_constraints(catalog: &Catalog, tables: &[&Arc<Table>]) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in tables {
        for Constraint { number, name, kind, index, columns, check, timing, key, .. } in
            constraints(catalog, table)
        {
            let not_null = (kind == "n").then(|| &table.columns[columns[0]]);
            let is_like = |it: &Check| !it.no_inherit && names::last(&it.name) == names::last(&name);
            let parents = table.inheritance.parents.iter().filter_map(|id| catalog.table_by_id(*id));
            let parent = (kind != "c").then(|| parent_constraint(catalog, table, &name)).flatten();
            let parent_count = match kind {
                _ if let Some(column) = not_null => {
                    crate::bind::not_null::parent_count(catalog, table, column)
                }
                "c" => parents.filter(|it| it.checks.iter().any(is_like)).count(),
                _ => usize::from(parent.is_some()),
            };
            let check_is_local =
                table.checks.iter().find(|it| kind == "c" && it.name == name).is_none_or(|it| !it.inherited);
            let is_redeclared = not_null.is_some_and(|column| column.declared.not_null.is_redeclared);
            let is_local = check_is_local && (kind == "c" || parent_count == 0 || is_redeclared);
            let is_valid = !check.is_some_and(|it| it.unchecked)
                && !key.is_some_and(|it| it.unchecked)
                && not_null.is_none_or(|column| column.not_null);
            let is_enforced =
                !check.is_some_and(|check| check.not_enforced) && !key.is_some_and(|key| key.not_enforced);
            let has_period = key.is_some_and(|key| key.comparison == KeyComparison::Period)
                || table.indexes.iter().any(|index| index.declared.has_period && index.name == name);
            let no_inherit = check
                .map(|check| check.no_inherit)
                .or(not_null.map(|column| column.declared.not_null.no_inherit))
                .unwrap_or(true);
            let check = check.map(|it| print::expression(catalog, &it.expression, Style::Catalog));
            rows.push(vec![
                oid(number),
                text(names::last(&name)),
                oid(oids::schema(catalog, &table.name)),
                text(kind),
                Datum::Bool(timing.0),
                Datum::Bool(timing.1),
                Datum::Bool(is_valid),
                oid(oids::of(table.id.0)),
                oid(0),
                oid(index),
                oid(parent.unwrap_or(0)),
                oid(key.map_or(0, |it| oids::of(it.target))),
                text(key.map_or(" ", |it| letter(it.on_update))),
                text(key.map_or(" ", |it| letter(it.on_delete))),
                text(key.map_or(" ", |it| if it.match_full { "f" } else { "s" })),
                Datum::Bool(is_local),
                int4(parent_count as i64),
                Datum::Bool(no_inherit),
                numbers(
                    columns
                        .iter()
                        .map(|it| if table.columns[*it].hidden { 0 } else { table.column_number(*it) }),
                ),
                key.and_then(|it| Some((it, catalog.table_by_id(it.target)?)))
                    .map_or(Datum::Null, |(key, target)| {
                        numbers(key.target_columns.iter().map(|it| target.column_number(*it)))
                    }),
                super::opt_text(check),
                Datum::Bool(is_enforced),
                Datum::Bool(has_period),
            ]);
        }
    }
    rows
}

fn constraint_rows(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = table_constraints(catalog, &relations::seen_tables(catalog));
    rows.extend(domain_checks(catalog).into_iter().map(|it| domain_row(catalog, it)));
    rows
}

fn domain_row(catalog: &Catalog, check: DomainCheck<'_>) -> Vec<Datum> {
    vec![
        oid(check.number),
        text(&check.check.name),
        oid(oids::schema(catalog, &check.domain.name)),
        text("c"),
        Datum::Bool(false),
        Datum::Bool(false),
        Datum::Bool(!check.check.unchecked),
        oid(0),
        oid(oids::of(check.domain.id)),
        oid(0),
        oid(0),
        oid(0),
        text(" "),
        text(" "),
        text(" "),
        Datum::Bool(true),
        int4(0),
        Datum::Bool(false),
        Datum::Null,
        Datum::Null,
        text(print::domain_check(catalog, &check.check.expression, Style::Catalog)),
        Datum::Bool(true),
        Datum::Bool(false),
    ]
}

/// The OID of the partitioned table's key or foreign key for whose sake a partition has the one of this name.
fn parent_constraint(catalog: &Catalog, table: &Table, name: &str) -> Option<i64> {
    let parent = catalog.partition_parent(table)?;
    let is_like = |of: &&Index| {
        of.is_constraint && table.index_like(parent, of).is_some_and(|at| table.indexes[at].name == name)
    };
    let primary_key =
        parent.primary_key_name.as_ref().filter(|_| table.primary_key_name.as_deref() == Some(name));
    let found =
        primary_key.or_else(|| parent.indexes.iter().find(is_like).map(|it| &it.name)).or_else(|| {
            parent.foreign_keys.iter().map(|it| &it.name).find(|it| names::last(it) == names::last(name))
        })?;
    constraints(catalog, parent).into_iter().find(|it| it.name == *found).map(|it| it.number)
}

pub(super) fn table_defaults(catalog: &Catalog, tables: &[&Arc<Table>]) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in tables {
        for (ordinal, column) in table.visible() {
            if let Some(definition) = column.generated.as_ref().or(column.default.as_ref()) {
                let shown = print::expression(catalog, definition, Style::Catalog);
                let number = oids::default(table, ordinal);
                rows.push(vec![
                    oid(number),
                    oid(oids::of(table.id.0)),
                    int2(table.column_number(ordinal)),
                    text(shown),
                ]);
            }
        }
    }
    rows
}
