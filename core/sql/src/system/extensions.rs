//! The extensions that can be created, and those that were.

use super::{CatalogView, NAME, OID, TEXT, oid, oids, opt_text, text};
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;

const IN_NAME_ONLY: &str = "accepted for compatibility with PostgreSQL; it brings nothing";

/// Names, PostgreSQL 15's versions, and what each brings here. Many only watch a server.
pub const AVAILABLE: [(&str, &str, &str); 21] = [
    ("adminpack", "2.1", IN_NAME_ONLY),
    ("amcheck", "1.3", IN_NAME_ONLY),
    ("btree_gin", "1.3", "scalar keys in GIN indexes"),
    ("btree_gist", "1.7", "scalar keys in exclusion constraints"),
    ("citext", "1.6", "text that compares without regard to case"),
    ("hstore", "1.8", "sets of keys and values in one column"),
    ("pageinspect", "1.11", IN_NAME_ONLY),
    ("pg_buffercache", "1.3", IN_NAME_ONLY),
    ("pg_freespacemap", "1.2", IN_NAME_ONLY),
    ("pg_prewarm", "1.2", IN_NAME_ONLY),
    ("pg_stat_statements", "1.10", "orrery.statements under PostgreSQL's column names"),
    ("pg_trgm", "1.6", "similarity of texts by their trigrams"),
    ("pg_visibility", "1.2", IN_NAME_ONLY),
    ("pg_walinspect", "1.0", IN_NAME_ONLY),
    ("pgcrypto", "1.3", "cryptographic functions"),
    ("pgrowlocks", "1.2", IN_NAME_ONLY),
    ("pgstattuple", "1.5", IN_NAME_ONLY),
    ("timescaledb", "2.20.0", "hypertables, time buckets and retention policies under TimescaleDB's names"),
    ("unaccent", "1.1", "a function and a text search dictionary that remove accents"),
    ("uuid-ossp", "1.1", "generate universally unique identifiers (UUIDs)"),
    ("vector", "0.8.1", "pgvector's types, distances and nearest-neighbor indexes"),
];

/// Their types and functions exist only once the catalog has recorded them.
pub const ALWAYS_RECORDED: [&str; 6] = ["citext", "hstore", "pg_trgm", "timescaledb", "unaccent", "vector"];

pub(super) const VIEWS: &[CatalogView] = &[
    CatalogView {
        schema: "pg_catalog",
        name: "pg_extension",
        columns: &[("oid", OID), ("extname", NAME), ("extnamespace", OID), ("extversion", TEXT)],
        rows: created,
    },
    CatalogView {
        schema: "pg_catalog",
        name: "pg_available_extensions",
        columns: &[("name", NAME), ("default_version", TEXT), ("installed_version", TEXT), ("comment", TEXT)],
        rows: available,
    },
];

fn created(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |(name, version, _): (&str, &str, &str)| {
        let extension = catalog.extensions.get(name)?;
        let schema = extension.schema.map_or(oids::PUBLIC, oids::of);
        Some(vec![oid(oids::of(extension.id)), text(name), oid(schema), text(version)])
    };
    AVAILABLE.into_iter().filter_map(row).collect()
}

fn available(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |(name, version, comment): (&str, &str, &str)| {
        let installed = catalog.extensions.get(name).map(|_| version);
        vec![text(name), text(version), opt_text(installed), text(comment)]
    };
    AVAILABLE.into_iter().map(row).collect()
}
