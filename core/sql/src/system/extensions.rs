//! The extensions that can be created, and those that were.

use super::{CatalogView, NAME, OID, TEXT, oid, oids, opt_text, text};
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;

const IN_NAME_ONLY: &str = "accepted for compatibility with PostgreSQL; it brings nothing";

/// Names, PostgreSQL 15's versions, and what each brings here. Most only watch a server, or have operators for placeholder indexes.
pub const AVAILABLE: [(&str, &str, &str); 15] = [
    ("adminpack", "2.1", IN_NAME_ONLY),
    ("amcheck", "1.3", IN_NAME_ONLY),
    ("btree_gin", "1.3", IN_NAME_ONLY),
    ("btree_gist", "1.7", IN_NAME_ONLY),
    ("pageinspect", "1.11", IN_NAME_ONLY),
    ("pg_buffercache", "1.3", IN_NAME_ONLY),
    ("pg_freespacemap", "1.2", IN_NAME_ONLY),
    ("pg_prewarm", "1.2", IN_NAME_ONLY),
    ("pg_stat_statements", "1.10", IN_NAME_ONLY),
    ("pg_visibility", "1.2", IN_NAME_ONLY),
    ("pg_walinspect", "1.0", IN_NAME_ONLY),
    ("pgcrypto", "1.3", "cryptographic functions"),
    ("pgrowlocks", "1.2", IN_NAME_ONLY),
    ("pgstattuple", "1.5", IN_NAME_ONLY),
    ("uuid-ossp", "1.1", "generate universally unique identifiers (UUIDs)"),
];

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
