//! The statements that shard and split tables as a layout says.

use orrery_base::sharding::Scheme;
use orrery_sql::system::{path, quoted};
use orrery_store::sharded::ShardLayout;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::key::KeyReader;
use orrery_types::text::{self, FormatSettings};
use orrery_types::{SqlType, encode};
use std::collections::BTreeMap;

/// The most parts that one statement makes.
const SPLIT_COUNT_MAX: usize = 256;

/// Tables that the layout does not have are left alone. Each statement may run twice.
pub(crate) fn statements(catalog: &Catalog, layout: &ShardLayout) -> Vec<String> {
    let mut tables = Vec::from_iter(catalog.tables.values());
    tables.sort_by_key(|table| table.id);
    // The oldest of colocated tables stands for their key space.
    let mut first_of_space = BTreeMap::new();
    let mut statements = Vec::new();
    for table in tables {
        let Some(scheme) = layout.schemes.get(&table.tree) else { continue };
        let name = path(catalog, &table.name);
        let shard_by = format!("ALTER TABLE {name} SHARD BY {}", shard_key(table, scheme));
        if let Some(first) = first_of_space.get(&scheme.space) {
            statements.push(format!("{shard_by} COLOCATE WITH {first}"));
            continue;
        }
        statements.push(shard_by);
        statements
            .extend(splits(table, scheme, layout).iter().map(|split| format!("ALTER TABLE {name} {split}")));
        first_of_space.insert(scheme.space, name);
    }
    statements
}

fn shard_key(table: &Table, scheme: &Scheme) -> String {
    let method = if scheme.is_hashed { "HASH" } else { "RANGE" };
    let ordinals = table.primary_key.iter().take(scheme.widths.len());
    let columns = Vec::from_iter(ordinals.map(|ordinal| quoted(&table.columns[*ordinal].name)));
    if columns.is_empty() { method.to_owned() } else { format!("{method} ({})", columns.join(", ")) }
}

/// SQL cannot name a hash, so a hashed table gets as many equal parts as it had.
fn splits(table: &Table, scheme: &Scheme, layout: &ShardLayout) -> Vec<String> {
    let space = scheme.position_of(&[]);
    let in_space = layout.boundaries.iter().filter_map(|boundary| boundary.strip_prefix(&space[..]));
    let points = Vec::from_iter(in_space.filter(|point| !point.is_empty()));
    if points.is_empty() {
        return Vec::new();
    } else if scheme.is_hashed {
        return vec![format!("SPLIT INTO {}", (points.len() + 1).min(SPLIT_COUNT_MAX))];
    }
    let columns = encode::primary_key_columns(table);
    let rows = Vec::from_iter(points.into_iter().filter_map(|point| row_of(point, &columns)));
    rows.chunks(SPLIT_COUNT_MAX).map(|rows| format!("SPLIT AT VALUES {}", rows.join(", "))).collect()
}

/// The leading columns of a key, as a row of constants.
fn row_of(key: &[u8], columns: &[(SqlType, bool)]) -> Option<String> {
    let mut reader = KeyReader::new(key);
    let constants = columns.iter().map_while(|&(ty, descending)| {
        let value = encode::read_key(&mut reader, ty, descending).ok()?;
        let shown = text::format(&value, ty, FormatSettings::default().lossless());
        Some(format!("'{}'", shown.replace('\'', "''")))
    });
    let constants = Vec::from_iter(constants);
    (!constants.is_empty()).then(|| format!("({})", constants.join(", ")))
}
