//! The statements for what the catalog only keeps and CREATE TABLE cannot say, and for foreign keys that are switched off.

use super::syntax::{name, path};
use orrery_expr::gin::OperatorClass;
use orrery_types::catalog::declared::ReplicaIdentity;
use orrery_types::catalog::{Catalog, IndexKind, Table, is_temporary};

pub(super) fn extensions(catalog: &Catalog) -> Vec<String> {
    let statement = |it: &orrery_types::catalog::declared::Extension| {
        let schema =
            it.schema.and_then(|id| catalog.schemas.get(&id)).map(|it| format!(" WITH SCHEMA {}", name(it)));
        format!("CREATE EXTENSION IF NOT EXISTS {}{}", name(&it.name), schema.unwrap_or_default())
    };
    let mut statements = std::collections::BTreeMap::from_iter(
        catalog.extensions.values().map(|extension| (extension.name.as_str(), statement(extension))),
    );
    if catalog.tables.values().any(|table| needs_btree_gin(table)) {
        statements
            .entry("btree_gin")
            .or_insert_with(|| "CREATE EXTENSION IF NOT EXISTS btree_gin".to_owned());
    }
    statements.into_values().collect()
}

/// ALTER COLUMN TYPE can leave a GIN index of plain values without that extension, which CREATE INDEX asks for.
fn needs_btree_gin(table: &Table) -> bool {
    let mut indexes =
        table.indexes.iter().filter(|index| index.kind == IndexKind::Gin && index.key_column_count() == 1);
    !is_temporary(&table.name)
        && indexes.any(|index| matches!(OperatorClass::of(table, index, 0), Ok(OperatorClass::Scalar(_))))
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
        match &table.declared.replica_identity {
            ReplicaIdentity::PrimaryKey => {}
            ReplicaIdentity::Full => alter("REPLICA IDENTITY FULL".to_owned()),
            ReplicaIdentity::Nothing | ReplicaIdentity::DroppedIndex => {
                alter("REPLICA IDENTITY NOTHING".to_owned())
            }
            ReplicaIdentity::Index(index) => {
                alter(format!("REPLICA IDENTITY USING INDEX {}", super::syntax::own(index)))
            }
        }
        if idle_targets.contains(&table.id.0) || table.foreign_keys.iter().any(|key| key.skips_check) {
            alter("DISABLE TRIGGER ALL".to_owned());
        }
    }
    all
}
