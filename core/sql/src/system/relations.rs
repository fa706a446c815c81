//! What there is: schemas, relations, their columns.

use super::{
    BOOL, CatalogView, INT2, INT2_VECTOR, INT4, NAME, OID, OID_VECTOR, TEXT, TEXTS, access, definitions,
    int2, int4, oid, oid_vector, oids, operator_classes, opt_text, partitions, placeholder_indexes, text,
    types, vector,
};
use crate::bind::print::{self, Style};
use orrery_types::SqlType;
use orrery_types::catalog::access::{DATABASE, PUBLIC_SCHEMA, PostgresVersion, Security};
use orrery_types::catalog::declared::ReplicaIdentity;
use orrery_types::catalog::locale::Locale;
use orrery_types::catalog::{Catalog, Column, Index, IndexColumn, Table, View, is_temporary};
use orrery_types::datum::Datum;
use orrery_types::names;
use std::collections::BTreeSet;
use std::sync::Arc;

const PG: &str = "pg_catalog";

pub(super) const VIEWS: &[CatalogView] = &[
    CatalogView {
        schema: PG,
        name: "pg_namespace",
        columns: &[("oid", OID), ("nspname", NAME), ("nspowner", OID), ("nspacl", TEXTS)],
        rows: namespaces,
    },
    CatalogView {
        schema: PG,
        name: "pg_class",
        columns: &[
            ("oid", OID),
            ("relname", NAME),
            ("relnamespace", OID),
            ("reltype", OID),
            ("reloftype", OID),
            ("relowner", OID),
            ("relam", OID),
            ("relfilenode", OID),
            ("reltablespace", OID),
            ("relpages", INT4),
            ("reltuples", SqlType::Float4),
            ("relallvisible", INT4),
            ("reltoastrelid", OID),
            ("relhasindex", BOOL),
            ("relisshared", BOOL),
            ("relpersistence", TEXT),
            ("relkind", TEXT),
            ("relnatts", INT2),
            ("relchecks", INT2),
            ("relhasrules", BOOL),
            ("relhastriggers", BOOL),
            ("relhassubclass", BOOL),
            ("relrowsecurity", BOOL),
            ("relforcerowsecurity", BOOL),
            ("relispopulated", BOOL),
            ("relreplident", TEXT),
            ("relispartition", BOOL),
            ("relacl", TEXTS),
            ("reloptions", TEXTS),
            ("relpartbound", TEXT),
        ],
        rows: classes,
    },
    CatalogView {
        schema: PG,
        name: "pg_attribute",
        columns: &[
            ("attrelid", OID),
            ("attname", NAME),
            ("atttypid", OID),
            ("attstattarget", INT4),
            ("attlen", INT2),
            ("attnum", INT2),
            ("attndims", INT4),
            ("atttypmod", INT4),
            ("attbyval", BOOL),
            ("attstorage", TEXT),
            ("attcompression", TEXT),
            ("attalign", TEXT),
            ("attnotnull", BOOL),
            ("atthasdef", BOOL),
            ("atthasmissing", BOOL),
            ("attidentity", TEXT),
            ("attgenerated", TEXT),
            ("attisdropped", BOOL),
            ("attislocal", BOOL),
            ("attinhcount", INT4),
            ("attcollation", OID),
            ("attacl", TEXTS),
            ("attoptions", TEXTS),
            ("attfdwoptions", TEXTS),
        ],
        rows: attributes,
    },
    CatalogView {
        schema: PG,
        name: "pg_index",
        columns: &[
            ("indexrelid", OID),
            ("indrelid", OID),
            ("indnatts", INT2),
            ("indnkeyatts", INT2),
            ("indisunique", BOOL),
            ("indnullsnotdistinct", BOOL),
            ("indisprimary", BOOL),
            ("indisexclusion", BOOL),
            ("indimmediate", BOOL),
            ("indisclustered", BOOL),
            ("indisvalid", BOOL),
            ("indcheckxmin", BOOL),
            ("indisready", BOOL),
            ("indislive", BOOL),
            ("indisreplident", BOOL),
            ("indkey", INT2_VECTOR),
            ("indcollation", OID_VECTOR),
            ("indclass", OID_VECTOR),
            ("indoption", INT2_VECTOR),
            ("indexprs", TEXT),
            ("indpred", TEXT),
        ],
        rows: |catalog| table_indexes(catalog, &seen_tables(catalog)),
    },
    CatalogView {
        schema: PG,
        name: "pg_sequence",
        columns: &[
            ("seqrelid", OID),
            ("seqtypid", OID),
            ("seqstart", SqlType::Int8),
            ("seqincrement", SqlType::Int8),
            ("seqmax", SqlType::Int8),
            ("seqmin", SqlType::Int8),
            ("seqcache", SqlType::Int8),
            ("seqcycle", BOOL),
        ],
        rows: sequences,
    },
    CatalogView {
        schema: PG,
        name: "pg_tables",
        columns: &[
            ("schemaname", NAME),
            ("tablename", NAME),
            ("tableowner", NAME),
            ("tablespace", NAME),
            ("hasindexes", BOOL),
            ("hasrules", BOOL),
            ("hastriggers", BOOL),
            ("rowsecurity", BOOL),
        ],
        rows: tables,
    },
    CatalogView {
        schema: PG,
        name: "pg_views",
        columns: &[("schemaname", NAME), ("viewname", NAME), ("viewowner", NAME), ("definition", TEXT)],
        rows: views,
    },
    CatalogView {
        schema: PG,
        name: "pg_matviews",
        columns: &[
            ("schemaname", NAME),
            ("matviewname", NAME),
            ("matviewowner", NAME),
            ("tablespace", NAME),
            ("hasindexes", BOOL),
            ("ispopulated", BOOL),
            ("definition", TEXT),
        ],
        rows: materialized,
    },
    CatalogView {
        schema: PG,
        name: "pg_indexes",
        columns: &[
            ("schemaname", NAME),
            ("tablename", NAME),
            ("indexname", NAME),
            ("tablespace", NAME),
            ("indexdef", TEXT),
        ],
        rows: index_texts,
    },
    CatalogView {
        schema: PG,
        name: "pg_database",
        columns: &[
            ("oid", OID),
            ("datname", NAME),
            ("datdba", OID),
            ("encoding", INT4),
            ("datlocprovider", TEXT),
            ("datistemplate", BOOL),
            ("datallowconn", BOOL),
            ("datconnlimit", INT4),
            ("datcollate", TEXT),
            ("datctype", TEXT),
            ("daticulocale", TEXT),
            ("datacl", TEXTS),
        ],
        rows: databases,
    },
    CatalogView {
        schema: PG,
        name: "pg_tablespace",
        columns: &[
            ("oid", OID),
            ("spcname", NAME),
            ("spcowner", OID),
            ("spcacl", TEXTS),
            ("spcoptions", TEXTS),
        ],
        rows: tablespaces,
    },
    CatalogView {
        schema: PG,
        name: "pg_am",
        columns: &[("oid", OID), ("amname", NAME), ("amhandler", OID), ("amtype", TEXT)],
        rows: access_methods,
    },
    CatalogView {
        schema: PG,
        name: "pg_description",
        columns: &[("objoid", OID), ("classoid", OID), ("objsubid", INT4), ("description", TEXT)],
        rows: super::comments::descriptions,
    },
];

fn namespaces(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |number: i64, name: &str| vec![oid(number), text(name), oid(oids::ROLE), Datum::Null];
    let owned = |id: u32, name: &str| {
        vec![oid(oids::object(id)), text(name), access::owner(catalog, id), access::acl(catalog, id)]
    };
    let mut rows = vec![row(oids::PG_CATALOG, PG)];
    rows.extend((!catalog.lacks_public).then(|| owned(PUBLIC_SCHEMA, "public")));
    rows.push(row(oids::INFORMATION_SCHEMA, "information_schema"));
    if let Some(prefix) = &catalog.temporary {
        rows.push(row(13_001, prefix.trim_matches('\0')));
    }
    rows.extend(catalog.schemas.iter().map(|(id, name)| owned(*id, name)));
    rows
}

/// Whether a relation is nobody else's temporary one.
pub(super) fn is_seen(catalog: &Catalog, stored: &str) -> bool {
    !is_temporary(stored) || catalog.temporary.as_ref().is_some_and(|prefix| stored.starts_with(&**prefix))
}

/// The views that are nobody else's temporary ones.
pub(super) fn seen_views(catalog: &Catalog) -> impl Iterator<Item = &Arc<View>> {
    catalog.views.values().filter(|view| is_seen(catalog, &view.name))
}

#[derive(Default)]
struct Class<'a> {
    number: i64,
    name: &'a str,
    kind: &'a str,
    row_type: i64,
    method: i64,
    column_count: usize,
    check_count: usize,
    tuples: Option<u64>,
    has_index: bool,
    has_triggers: bool,
    /// Others inherit from it.
    has_children: bool,
    is_partition: bool,
    /// FOR VALUES
    bound: Option<String>,
    /// WITH
    options: Vec<String>,
    is_unlogged: bool,
    replica_identity: Option<&'a ReplicaIdentity>,
}

fn class(catalog: &Catalog, security: &Security, class: &Class<'_>) -> Vec<Datum> {
    let Class {
        number,
        name,
        kind,
        row_type,
        method,
        column_count,
        check_count,
        tuples,
        has_index,
        has_triggers,
        has_children,
        is_partition,
        ref bound,
        ref options,
        is_unlogged,
        replica_identity,
    } = *class;
    let no = || Datum::Bool(false);
    let persistence = if is_temporary(name) {
        "t"
    } else if is_unlogged {
        "u"
    } else {
        "p"
    };
    vec![
        oid(number),
        text(names::last(name)),
        oid(oids::schema(catalog, name)),
        oid(row_type),
        oid(0),
        oid(oids::role(security.owner)),
        oid(method),
        oid(number),
        oid(0),
        int4(0),
        Datum::Float4(tuples.map_or(-1.0, |count| count as f32)),
        int4(0),
        oid(0),
        Datum::Bool(has_index),
        no(),
        text(persistence),
        text(kind),
        int2(column_count),
        int2(check_count),
        Datum::Bool(kind == "v" || !security.rules.is_empty()),
        Datum::Bool(has_triggers || !security.triggers.is_empty()),
        Datum::Bool(has_children),
        Datum::Bool(security.row_security),
        Datum::Bool(security.forces_row_security),
        Datum::Bool(
            kind != "m"
                || catalog
                    .materialized
                    .values()
                    .any(|it| oids::of(it.id) == number && it.materialized == Some(true)),
        ),
        text(char::from(replica_identity.unwrap_or(&ReplicaIdentity::Nothing).letter()).to_string()),
        Datum::Bool(is_partition),
        access::table_items(
            catalog,
            security.acl.as_ref().filter(|_| kind != "c"),
            (kind != "S").then_some(security.owner),
        ),
        match options.is_empty() {
            true => access::options(security, catalog.views.get(name).and_then(|view| view.check_option)),
            false => access::texts(options.iter().cloned()),
        },
        opt_text(bound.as_ref()),
    ]
}

pub(super) fn seen_tables(catalog: &Catalog) -> Vec<&Arc<Table>> {
    catalog.tables.values().filter(|table| is_seen(catalog, &table.name)).collect()
}

pub(super) fn table_classes(catalog: &Catalog, tables: &[&Arc<Table>]) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    let around = catalog.tables_around(tables.iter().map(|table| table.id));
    let referred =
        BTreeSet::from_iter(around.into_iter().flat_map(|table| &table.foreign_keys).map(|key| key.target));
    for table in tables {
        let security = catalog.access.of(table.id.0);
        rows.push(class(
            catalog,
            security,
            &Class {
                number: oids::of(table.id.0),
                name: &table.name,
                kind: match table.is_partitioned() {
                    true => "p",
                    false if catalog.materialized.contains_key(&table.id.0) => "m",
                    false => "r",
                },
                row_type: oids::row_type(table.id.0),
                method: if table.is_partitioned() { 0 } else { oids::HEAP },
                column_count: table.column_number(table.columns.len()) - 1,
                check_count: table.checks.len(),
                tuples: table.statistics.as_ref().map(|it| it.row_count),
                has_index: has_indexes(table),
                has_triggers: !table.foreign_keys.is_empty()
                    || referred.contains(&table.id.0)
                    || !catalog.triggers_of(table.id.0).is_empty(),
                has_children: catalog.has_children(table),
                is_partition: table.inheritance.bound.is_some(),
                bound: super::bound_text(catalog, table),
                options: table.declared.options.reloptions(),
                is_unlogged: table.declared.is_unlogged,
                replica_identity: Some(&table.declared.replica_identity),
            },
        ));
        rows.extend(index_classes(catalog, table));
    }
    rows
}

fn classes(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = table_classes(catalog, &seen_tables(catalog));
    let plain = |id, name, kind, row_type, column_count| {
        let number = if kind == "c" { oids::composite_relation(id) } else { oids::of(id) };
        class(
            catalog,
            catalog.access.of(id),
            &Class { number, name, kind, row_type, column_count, ..Class::default() },
        )
    };
    for view in seen_views(catalog) {
        rows.push(plain(view.id, &view.name, "v", oids::row_type(view.id), view.columns.len()));
    }
    for sequence in catalog.sequences.values() {
        if let Some(name) = sequence.name.as_deref().filter(|name| is_seen(catalog, name)) {
            // That of an identity column is as logged as its table.
            let is_unlogged = sequence
                .owner
                .and_then(|(table, ordinal)| Some((catalog.table_by_id(table)?, ordinal)))
                .is_some_and(|(table, ordinal)| {
                    table.declared.is_unlogged
                        && table.columns.get(ordinal).is_some_and(|it| it.identity.is_some())
                });
            let own = Class {
                number: oids::of(sequence.id),
                name,
                kind: "S",
                column_count: 3,
                is_unlogged,
                ..Class::default()
            };
            rows.push(class(catalog, catalog.access.of(sequence.id), &own));
        }
    }
    for ty in catalog.types.values() {
        if let orrery_types::catalog::UserTypeKind::Composite(fields) = &ty.kind {
            rows.push(plain(ty.id, &ty.name, "c", oids::of(ty.id), fields.len()));
        }
    }
    rows
}

fn has_indexes(table: &Table) -> bool {
    table.primary_key_name.is_some() || table.index_names().next().is_some()
}

fn index_classes(catalog: &Catalog, table: &Table) -> Vec<Vec<Datum>> {
    let security = Security { owner: catalog.access.of(table.id.0).owner, ..Security::default() };
    let is_tied = table.inheritance.bound.is_some() || table.is_partitioned();
    let tied = if is_tied { partitions::partitioned_indexes(catalog, table) } else { Vec::new() };
    let index = |number, name: &str, column_count, method, options| {
        let (kind, tuples) = (if table.is_partitioned() { "I" } else { "i" }, Some(0));
        let is_partition = tied.iter().any(|it| it.number == number && it.parent.is_some());
        let has_children = table.is_partitioned() && catalog.has_children(table);
        let own = Class { number, name, kind, method, column_count, tuples, options, ..Class::default() };
        class(
            catalog,
            &security,
            &Class { is_partition, has_children, is_unlogged: table.declared.is_unlogged, ..own },
        )
    };
    let mut rows = Vec::new();
    if let Some(name) = &table.primary_key_name {
        let column_count = table.primary_key.len() + table.declared.key_include.len();
        rows.push(index(
            oids::primary_key(table),
            name,
            column_count,
            oids::BTREE,
            table.declared.key_options.reloptions(),
        ));
    }
    for it in &table.indexes {
        let column_count = definitions::key_columns(it).len() + it.include.len();
        let method = oids::method(&it.kind);
        rows.push(index(oids::of(it.id()), &it.name, column_count, method, it.declared.options.reloptions()));
    }
    for placeholder in placeholder_indexes::of(table) {
        rows.push(index(
            placeholder.number,
            placeholder.name,
            placeholder.parts.len(),
            placeholder.method(),
            placeholder.index.options,
        ));
    }
    rows
}

fn attribute(
    catalog: &Catalog,
    relation: i64,
    number: usize,
    name: &str,
    ty: SqlType,
    column: Option<&Column>,
) -> Vec<Datum> {
    let no = || Datum::Bool(false);
    let dropped = column.is_some_and(|it| it.hidden);
    let is_version_18 = catalog.viewer.postgres_version >= PostgresVersion::V18;
    let (length, declared) = (types::type_length(ty), column.map(|it| &it.declared));
    let has_default = column.is_some_and(|it| it.default.is_some() || it.generated.is_some());
    let identity = column.and_then(|it| it.identity).map_or("", |it| if it.always { "a" } else { "d" });
    vec![
        oid(relation),
        text(name),
        oid(if dropped { 0 } else { types::declared_oid(catalog, ty, column.and_then(|it| it.domain)) }),
        int4(declared.and_then(|it| it.statistics_target).map_or(-1, i64::from)),
        Datum::Int2(length),
        int2(number),
        int4(i64::from(ty.element().is_some())),
        int4(match column {
            Some(column) if column.domain.is_some() => -1,
            Some(column) => types::column_modifier(column),
            None => types::modifier(ty),
        }),
        Datum::Bool(length > 0 && length <= 8),
        // pg_dump writes SET STORAGE where this is not the type's `typstorage`.
        text(match declared.and_then(|it| it.storage.as_deref()) {
            Some("extended") => "x",
            Some(word) => word.get(..1).unwrap_or("x"),
            None if length > 0 => "p",
            None => "x",
        }),
        text(""),
        text("i"),
        Datum::Bool(
            column.is_some_and(|column| if is_version_18 { column.refuses_nulls() } else { column.not_null }),
        ),
        Datum::Bool(has_default),
        no(),
        text(identity),
        text(match column.filter(|column| column.generated.is_some()) {
            Some(column) if column.declared.is_virtual && is_version_18 => "v",
            Some(_) => "s",
            None => "",
        }),
        Datum::Bool(dropped),
        Datum::Bool(true),
        int4(0),
        oid(types::collation_of(catalog, declared.and_then(|it| it.collation.as_ref()), ty)),
        Datum::Null,
        Datum::Null,
        Datum::Null,
    ]
}

/// Where `attislocal` is, and after it `attinhcount`.
const IS_LOCAL: usize = 18;
/// Where `attacl` is.
const ACL: usize = 21;

pub(super) fn table_attributes(catalog: &Catalog, tables: &[&Arc<Table>]) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in tables {
        let numbered = table.columns.iter().enumerate().filter(|it| !it.1.is_of_index()).zip(1..);
        for ((ordinal, column), place) in numbered {
            let (number, ty) = (oids::of(table.id.0), column.assigned());
            let mut row = attribute(catalog, number, place, &column.name, ty, Some(column));
            row[ACL] = access::items(catalog, catalog.access.of(table.id.0).columns.get(&ordinal));
            if !table.inheritance.parents.is_empty() {
                let parents = table.inheritance.parents.iter().filter_map(|id| catalog.table_by_id(*id));
                let count = parents.filter(|it| it.column(&column.name).is_some()).count();
                let is_local = table.inheritance.local_columns.contains(&ordinal) || count == 0;
                row[IS_LOCAL] = Datum::Bool(is_local && table.inheritance.bound.is_none());
                row[IS_LOCAL + 1] = int4(count as i64);
            }
            rows.push(row);
        }
        let of_index = |number: i64, ordinals: &[usize], rows: &mut Vec<Vec<Datum>>| {
            for (place, &ordinal) in ordinals.iter().enumerate() {
                let column = &table.columns[ordinal];
                rows.push(attribute(catalog, number, place + 1, &column.name, column.assigned(), None));
            }
        };
        if table.primary_key_name.is_some() {
            of_index(
                oids::primary_key(table),
                &[&table.primary_key[..], &table.declared.key_include].concat(),
                &mut rows,
            );
        }
        for index in &table.indexes {
            let keys = table.declared_keys(index).into_iter();
            let ordinals: Vec<usize> = keys.chain(index.include.iter().copied()).collect();
            of_index(oids::of(index.id()), &ordinals, &mut rows);
        }
        for placeholder in placeholder_indexes::of(table) {
            for (place, (ordinal, _)) in placeholder.parts.iter().enumerate() {
                let column = ordinal.map(|ordinal| &table.columns[ordinal]);
                let (name, ty) = column.map_or(("expr", TEXT), |it| (it.name.as_str(), it.assigned()));
                rows.push(attribute(catalog, placeholder.number, place + 1, name, ty, None));
            }
        }
    }
    rows
}

fn attributes(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = table_attributes(catalog, &seen_tables(catalog));
    for view in seen_views(catalog) {
        for (place, column) in crate::bind::view_columns(catalog, view).iter().enumerate() {
            let mut row = attribute(
                catalog,
                oids::of(view.id),
                place + 1,
                &column.name,
                column.assigned(),
                Some(column),
            );
            row[ACL] = access::items(catalog, catalog.access.of(view.id).columns.get(&place));
            rows.push(row);
        }
    }
    for ty in catalog.types.values() {
        if let orrery_types::catalog::UserTypeKind::Composite(fields) = &ty.kind {
            for (place, (name, ty_of, domain)) in fields.iter().enumerate() {
                let column = Column { domain: *domain, ..Column::new(name, *ty_of) };
                rows.push(attribute(
                    catalog,
                    oids::composite_relation(ty.id),
                    place + 1,
                    name,
                    *ty_of,
                    Some(&column),
                ));
            }
        }
    }
    rows
}

pub(super) fn table_indexes(catalog: &Catalog, tables: &[&Arc<Table>]) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in tables {
        let mut add = |number: i64, of: Option<&Index>, keys: &[IndexColumn]| {
            let printed = |it| print::expression(catalog, it, Style::Catalog);
            let (unique, predicate) =
                of.map_or((true, None), |index| (index.is_key(), index.predicate.as_ref().map(printed)));
            let include: &[usize] = of.map_or(&table.declared.key_include, |index| &index.include);
            // A column that is an expression's has no number.
            let shown =
                |ordinal: usize| if table.columns[ordinal].hidden { 0 } else { table.column_number(ordinal) };
            let method = of.map_or(oids::BTREE, |it| oids::method(&it.kind));
            let parts = keys.iter().enumerate().map(|(place, it)| {
                (&table.columns[it.ordinal], of.and_then(|index| index.declared.keys.get(place)))
            });
            let exprs = keys.iter().map(|it| &table.columns[it.ordinal]).filter(|it| it.hidden);
            let exprs: Vec<String> = exprs.filter_map(|it| it.generated.as_ref()).map(printed).collect();
            let (yes, no) = (|| Datum::Bool(true), || Datum::Bool(false));
            rows.push(vec![
                oid(number),
                oid(oids::of(table.id.0)),
                int2(keys.len() + include.len()),
                int2(keys.len()),
                Datum::Bool(unique),
                Datum::Bool(of.is_some_and(|index| index.nulls_equal)),
                Datum::Bool(of.is_none_or(|index| index.declared.is_primary)),
                Datum::Bool(of.is_some_and(|it| it.kind.is_exclusion())),
                Datum::Bool(of.is_none_or(|index| !index.timing.0)),
                no(),
                Datum::Bool(catalog.is_complete(table, of)),
                no(),
                yes(),
                yes(),
                Datum::Bool(
                    table.identity_index() == of.map(|it| &*it.name).or(table.primary_key_name.as_deref()),
                ),
                vector(keys.iter().map(|it| shown(it.ordinal)).chain(include.iter().map(|&it| shown(it)))),
                oid_vector(parts.clone().map(|(column, key)| {
                    types::collation_of(
                        catalog,
                        key.and_then(|it| it.collation.as_ref()).or(column.declared.collation.as_ref()),
                        column.ty,
                    )
                })),
                oid_vector(parts.map(|(column, key)| {
                    operator_classes::number(method, key.and_then(|it| it.class.as_deref()), column.ty)
                })),
                // Descending; NULLs first.
                vector(
                    keys.iter().map(|it| {
                        usize::from(it.descending) + 2 * usize::from(it.descending != it.other_nulls)
                    }),
                ),
                opt_text((!exprs.is_empty()).then(|| exprs.join(", "))),
                opt_text(predicate),
            ]);
        };
        if table.primary_key_name.is_some() {
            let keys: Vec<IndexColumn> = table.primary_key.iter().copied().map(IndexColumn::new).collect();
            add(oids::primary_key(table), None, &keys);
        }
        for index in &table.indexes {
            let mut keys = definitions::key_columns(index).to_vec();
            keys.iter_mut().for_each(|key| key.ordinal = table.declared_column(key.ordinal));
            add(oids::of(index.id()), Some(index), &keys);
        }
        rows.extend(placeholder_indexes::of(table).map(|placeholder| placeholder.index_row(catalog, table)));
    }
    rows
}

fn sequences(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let named =
        catalog.sequences.values().filter(|it| it.name.as_deref().is_some_and(|it| is_seen(catalog, it)));
    named
        .map(|it| {
            vec![
                oid(oids::of(it.id)),
                oid(types::type_oid(it.ty)),
                Datum::Int8(it.start),
                Datum::Int8(it.increment),
                Datum::Int8(it.max),
                Datum::Int8(it.min),
                Datum::Int8(it.declared_cache),
                Datum::Bool(it.cycle),
            ]
        })
        .collect()
}

fn materialized(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let tables = catalog.tables.values();
    let row = |table: &Arc<orrery_types::catalog::Table>| {
        let view = catalog.materialized.get(&table.id.0)?;
        Some(vec![
            text(catalog.schema_name(&table.name)),
            text(names::last(&table.name)),
            text(catalog.access.owner_name(table.id.0)),
            Datum::Null,
            Datum::Bool(has_indexes(table)),
            Datum::Bool(view.materialized == Some(true)),
            text(definitions::view_text(catalog, view, Style::Catalog)),
        ])
    };
    tables.filter_map(row).collect()
}

fn tables(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let seen = catalog.tables.values().filter(|it| is_seen(catalog, &it.name));
    let seen = seen.filter(|it| !catalog.materialized.contains_key(&it.id.0));
    seen.map(|table| {
        vec![
            text(catalog.schema_name(&table.name)),
            text(names::last(&table.name)),
            text(catalog.access.owner_name(table.id.0)),
            Datum::Null,
            Datum::Bool(has_indexes(table)),
            Datum::Bool(!catalog.access.of(table.id.0).rules.is_empty()),
            Datum::Bool(!table.foreign_keys.is_empty()),
            Datum::Bool(catalog.access.of(table.id.0).row_security),
        ]
    })
    .collect()
}

fn views(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |view: &std::sync::Arc<orrery_types::catalog::View>| {
        vec![
            text(catalog.schema_name(&view.name)),
            text(names::last(&view.name)),
            text(catalog.access.owner_name(view.id)),
            text(definitions::view_text(catalog, view, Style::Catalog)),
        ]
    };
    seen_views(catalog).map(row).collect()
}

fn index_texts(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in catalog.tables.values().filter(|it| is_seen(catalog, &it.name)) {
        for (_, name, definition) in definitions::index_texts(catalog, table, Style::Catalog) {
            rows.push(vec![
                text(catalog.schema_name(&table.name)),
                text(names::last(&table.name)),
                text(names::last(&name)),
                Datum::Null,
                text(definition),
            ]);
        }
    }
    rows
}

fn databases(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |(id, name): (u32, &str)| {
        let flags = catalog.access.of(id).database;
        let listed = catalog.access.of(id).locale.as_deref().and_then(|name| Locale::parse(name).ok());
        let locale = if id == DATABASE { Locale::clone(&catalog.locale) } else { listed.unwrap_or_default() };
        let [collate, ctype] = locale.libc_names();
        vec![
            oid(oids::object(id)),
            text(name),
            access::owner(catalog, id),
            int4(6),
            text(locale.provider.letter()),
            Datum::Bool(flags.is_template),
            Datum::Bool(!flags.refuses_connections),
            int4(flags.connection_limit.map_or(-1, i64::from)),
            text(collate),
            text(ctype),
            opt_text(locale.provider_name()),
            access::acl(catalog, id),
        ]
    };
    catalog.databases().map(row).collect()
}

/// All data are stored in one place.
fn tablespaces(_: &Catalog) -> Vec<Vec<Datum>> {
    vec![vec![oid(1663), text("pg_default"), oid(oids::ROLE), Datum::Null, Datum::Null]]
}

fn access_methods(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |number, name: &str, kind: &str| vec![oid(number), text(name), oid(0), text(kind)];
    let exists = |it: &(i64, &str)| it.0 < oids::HNSW || catalog.extensions.contains_key("vector");
    let of_indexes =
        oids::INDEX_METHODS.into_iter().filter(exists).map(|(number, name)| row(number, name, "i"));
    std::iter::once(row(oids::HEAP, "heap", "t")).chain(of_indexes).collect()
}
