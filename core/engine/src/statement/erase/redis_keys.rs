//! Erases the fields, members and entries of Redis keys with their rows in `redis.keys`.
//!
//! The Redis protocol's tables have no foreign keys, because a command writes its key's row last. Each of them begins its primary key
//! with that of `redis.keys`, and is recognised by this.

use super::RowId;
use crate::state::params::Params;
use crate::statement::run::Running;
use orrery_base::{Result, Timestamp};
use orrery_types::array::ArrayValue;
use orrery_types::builtin_hint::with_builtin_hint;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use orrery_types::key::KeyReader;
use orrery_types::{SqlType, encode, names};
use std::collections::BTreeMap;

const KEY_COLUMNS: [(&str, SqlType); 2] = [("db", SqlType::Int8), ("key", SqlType::Bytea)];

fn is_in_keyspace(catalog: &Catalog, table: &Table) -> bool {
    let columns = table.primary_key.iter().map(|ordinal| &table.columns[*ordinal]);
    catalog.schema_name(&table.name) == "redis"
        && columns.take(KEY_COLUMNS.len()).map(|column| (column.name.as_str(), column.ty)).eq(KEY_COLUMNS)
}

/// Does nothing unless `target` is `redis.keys`. `erased` says up to when each row was erased.
pub(super) async fn erase_members(
    running: &mut Running<'_>,
    catalog: &Catalog,
    target: &Table,
    erased: &BTreeMap<RowId, Timestamp>,
) -> Result<()> {
    if names::last(&target.name) != "keys" || !is_in_keyspace(catalog, target) {
        return Ok(());
    }
    let mut dbs = Vec::new();
    let mut keys = Vec::new();
    // A key of which only old versions are erased still needs its members.
    for ((_, key), _) in
        erased.iter().filter(|((tree, _), until)| *tree == target.tree && **until == Timestamp::MAX)
    {
        let mut reader = KeyReader::new(key);
        dbs.push(encode::read_key(&mut reader, SqlType::Int8, false)?);
        keys.push(encode::read_key(&mut reader, SqlType::Bytea, false)?);
    }
    if keys.is_empty() {
        return Ok(());
    }
    let params = vec![
        Datum::Array(ArrayValue::of(SqlType::Int8, dbs).into()),
        Datum::Array(ArrayValue::of(SqlType::Bytea, keys).into()),
    ];
    for table in
        catalog.tables.values().filter(|table| table.id != target.id && is_in_keyspace(catalog, table))
    {
        let sql = with_builtin_hint(&format!(
            "ERASE FROM redis.{} WHERE (db, key) IN (SELECT * FROM unnest($1::bigint[], $2::pg_catalog.bytea[]))",
            names::quoted(names::last(&table.name))
        ));
        let statement = running.scope.view.plans.get(&sql, None)?;
        Box::pin(running.prepared(&statement, Params::Cast(params.clone()))).await?;
    }
    Ok(())
}
