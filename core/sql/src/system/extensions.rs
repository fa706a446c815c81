//! The extensions that can be created, and those that were.

use super::{CatalogView, NAME, OID, TEXT, oid, oids, opt_text, text};
use orrery_expr::functions::extensions::{Availability, Extension, registry};
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;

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
    let row = |&Extension { name, version, .. }: &Extension| {
        let extension = catalog.extensions.get(name)?;
        let schema = extension.schema.map_or(oids::PUBLIC, oids::of);
        Some(vec![oid(oids::of(extension.id)), text(name), oid(schema), text(version)])
    };
    listed().filter_map(row).collect()
}

fn available(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |&Extension { name, version, comment, .. }: &Extension| {
        let installed = catalog.extensions.get(name).map(|_| version);
        vec![text(name), text(version), opt_text(installed), text(comment)]
    };
    listed().map(row).collect()
}

fn listed() -> impl Iterator<Item = &'static Extension> {
    let mut all =
        Vec::from_iter(registry().filter(|extension| extension.availability != Availability::Unlisted));
    all.sort_by_key(|extension| extension.name);
    all.into_iter()
}
