//! The statements for what the catalog only keeps and CREATE TABLE cannot say, and for foreign keys that are switched off.

use super::syntax::{name, path};
use orrery_types::catalog::{Catalog, Table};

pub(super) fn extensions(catalog: &Catalog) -> Vec<String> {
    let statement = |it: &orrery_types::catalog::declared::Extension| {
        let schema =
            it.schema.and_then(|id| catalog.schemas.get(&id)).map(|it| format!(" WITH SCHEMA {}", name(it)));
        format!("CREATE EXTENSION IF NOT EXISTS {}{}", name(&it.name), schema.unwrap_or_default())
    };
    catalog.extensions.values().map(statement).collect()
}

/// They come after all foreign keys. A table whose triggers were disabled before it got further keys has all of them disabled.
pub(super) fn alterations(catalog: &Catalog, tables: &[&Table]) -> Vec<String> {
    let keys = tables.iter().flat_map(|table| &table.foreign_keys);
    let idle_targets: Vec<u32> = keys.filter(|key| key.skips_actions).map(|key| key.target).collect();
    let mut all = Vec::new();
    for table in tables {
        let mut alter =
            |action: String| all.push(format!("ALTER TABLE ONLY {} {action}", path(catalog, &table.name)));
        for (_, column) in table.visible() {
            if let Some(storage) = &column.declared.storage {
                alter(format!(
                    "ALTER COLUMN {} SET STORAGE {}",
                    name(&column.name),
                    storage.to_ascii_uppercase()
                ));
            }
            if let Some(target) = column.declared.statistics_target {
                alter(format!("ALTER COLUMN {} SET STATISTICS {target}", name(&column.name)));
            }
        }
        if let Some(identity) = &table.declared.replica_identity {
            let words = match table.identity_index() {
                None => identity.to_ascii_uppercase(),
                Some("") => "NOTHING".to_owned(),
                Some(index) => format!("USING INDEX {}", super::syntax::own(index)),
            };
            alter(format!("REPLICA IDENTITY {words}"));
        }
        if idle_targets.contains(&table.id.0) || table.foreign_keys.iter().any(|key| key.skips_check) {
            alter("DISABLE TRIGGER ALL".to_owned());
        }
    }
    all
}
