//! `pg_catalog` and `information_schema`: relations that are made of the catalog when a statement first names them, so they show what its
//! snapshot has, and a plan that has them is as old as its catalog.
//!
//! Numbers of objects (oids) are `bigint` here. They are made of the ids of the catalog ([`oids`]), so they stay as long as the object.
//! What can be said in SQL over the rest is said in `catalog.sql`, and so is what this database has none of (rules,
//! subscriptions): it is there without rows, because programs ask for it.

mod access;
mod activity;
mod audit;
mod casts;
pub mod collations;
mod comments;
mod constraints;
mod definitions;
mod depend;
pub mod dictionary;
pub mod extensions;
mod functions;
mod info;
mod jobs;
mod keyed;
pub mod large_objects;
pub mod lookups;
mod named;
pub mod oids;
pub mod operator_classes;
mod operators;
mod partition_rules;
mod partitions;
mod placeholder_indexes;
mod publications;
mod relations;
mod routines;
mod rules;
mod settings;
mod statistics;
mod support_functions;
mod system_views;
mod tenants;
pub mod text_search;
mod texts;
mod time_series;
pub mod triggers;
mod tuning;
mod types;

pub use access::AUTHID;
pub use casts::cast_identity;
pub use definitions::{
    COLUMNS, Lookup, PARTS, SYSTEM_RELATIONS, exclusion_text, foreign_key_columns, key_constraint_text,
    lookup, not_null_text, primary_key_columns,
};
pub(crate) use functions::is_built_in_function;
pub use keyed::keyed;
pub use lookups::PRETTY_EXPRESSION;
pub use named::{key, known_names, named};
pub use orrery_plan::{SystemView, SystemViewKind};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::Catalog;
pub use orrery_types::catalog::{full_name, is_visible, visible_name};
use orrery_types::datum::Datum;
pub use orrery_types::names::{ROLE_NAME, quoted};
use orrery_types::{Element, SqlType};
pub use partition_rules::constraint_text;
pub use partitions::{bound_text, edges, key_definition, key_list};
pub use placeholder_indexes::unbuilt_gin;
pub use routines::{function_definition, path, type_text};
pub use settings::missing_setting;
use std::sync::Arc;
pub use support_functions::{operator_identity, operator_name};
pub use system_views::{SEQUENCE_POSITIONS, SYSTEM_VIEW_SCHEMA, all_system_views, system_view, system_views};
pub use texts::{
    Written, all_written, handles_large_objects, is_written, runs_as_superuser, runs_as_table_owner,
    written_functions, written_relation, yields_to_users,
};
pub use time_series::shows_chunks;
pub use types::{
    VOID_OID, column_modifier, declared_oid, format_type, modifier as type_modifier, pseudo_type,
    type_length, type_of_oid, type_oid,
};

/// A relation of a system schema.
pub struct CatalogView {
    /// Its schema.
    pub schema: &'static str,
    pub name: &'static str,
    pub columns: &'static [(&'static str, SqlType)],
    pub rows: fn(&Catalog) -> Vec<Vec<Datum>>,
}

/// The relation of this name.
pub fn view(schema: &str, name: &str) -> Option<&'static CatalogView> {
    all().find(|it| it.schema == schema && it.name == name)
}

fn all() -> impl Iterator<Item = &'static CatalogView> {
    let all = [
        access::VIEWS,
        relations::VIEWS,
        partitions::VIEWS,
        types::VIEWS,
        constraints::VIEWS,
        depend::VIEWS,
        publications::VIEWS,
        triggers::VIEWS,
        rules::VIEWS,
        functions::VIEWS,
        info::VIEWS,
        KEYWORDS,
        operators::VIEWS,
        operator_classes::VIEWS,
        extensions::VIEWS,
        collations::VIEWS,
        text_search::VIEWS,
        statistics::VIEWS,
        support_functions::VIEWS,
        time_series::VIEWS,
    ];
    all.into_iter().flatten()
}

const OID: SqlType = SqlType::Reg(orrery_types::Reg::Oid);
const NAME: SqlType = SqlType::Name;
const TEXT: SqlType = SqlType::Text;
const BOOL: SqlType = SqlType::Bool;
const INT2: SqlType = SqlType::Int2;
const INT4: SqlType = SqlType::Int4;
const OIDS: SqlType = array_of(SqlType::Int8);
const TEXTS: SqlType = array_of(SqlType::Text);
const INT2_VECTOR: SqlType = SqlType::Array(Element::INT2_VECTOR);
const OID_VECTOR: SqlType = SqlType::Array(Element::OID_VECTOR);

const fn array_of(element: SqlType) -> SqlType {
    match Element::new(element) {
        Some(element) => SqlType::Array(element),
        None => SqlType::Unknown,
    }
}

fn text(text: impl AsRef<str>) -> Datum {
    Datum::Text(Arc::from(text.as_ref()))
}

fn opt_text(value: Option<impl AsRef<str>>) -> Datum {
    value.map_or(Datum::Null, text)
}

fn oid(oid: i64) -> Datum {
    Datum::Int8(oid)
}

fn int2(value: usize) -> Datum {
    Datum::Int2(i16::try_from(value).unwrap_or(i16::MAX))
}

fn int4(value: i64) -> Datum {
    Datum::Int4(i32::try_from(value).unwrap_or(i32::MAX))
}

fn yes_no(value: bool) -> Datum {
    text(if value { "YES" } else { "NO" })
}

/// An array of numbers.
fn numbers(items: impl IntoIterator<Item = usize>) -> Datum {
    let items = items.into_iter().map(int2).collect();
    Datum::Array(ArrayValue::of(SqlType::Int2, items).into())
}

/// An `int2vector`.
fn vector(items: impl IntoIterator<Item = usize>) -> Datum {
    Datum::Array(ArrayValue::vector(SqlType::Int2, items.into_iter().map(int2).collect()).into())
}

/// An `oidvector`.
fn oid_vector(items: impl IntoIterator<Item = i64>) -> Datum {
    Datum::Array(ArrayValue::vector(SqlType::Int8, items.into_iter().map(oid).collect()).into())
}

/// Numbers and names of schemas.
fn schemas(catalog: &Catalog) -> Vec<(i64, String)> {
    let system = [
        (oids::PG_CATALOG, "pg_catalog"),
        (oids::PUBLIC, "public"),
        (oids::INFORMATION_SCHEMA, "information_schema"),
        (oids::SYSTEM_VIEWS_SCHEMA, SYSTEM_VIEW_SCHEMA),
    ];
    let own = catalog.schemas.iter().map(|(id, name)| (oids::of(*id), name.clone()));
    let system = system.into_iter().filter(|it| it.0 != oids::PUBLIC || !catalog.lacks_public);
    system.map(|(number, name)| (number, name.to_owned())).chain(own).collect()
}

/// What `pg_get_keywords` reads.
const KEYWORDS: &[CatalogView] = &[KEYWORD];

const KEYWORD: CatalogView = CatalogView {
    schema: "pg_catalog",
    name: "keywords",
    columns: &[("word", TEXT), ("catcode", TEXT), ("barelabel", BOOL), ("catdesc", TEXT), ("baredesc", TEXT)],
    rows: |_| {
        let row = |(word, kind): (&str, &str)| {
            let description = match kind {
                "R" => "reserved",
                "T" => "reserved (can be function or type name)",
                _ => "unreserved",
            };
            let (is_bare, bare) =
                if kind == "U" { (false, "requires AS") } else { (true, "can be bare label") };
            vec![text(word), text(kind), Datum::Bool(is_bare), text(description), text(bare)]
        };
        orrery_parse::keywords().map(row).collect()
    },
};
