//! `orrery.shard_routes`: the shard map as clients cache it. Released clients read it, so its columns keep their meaning.

use super::{ViewRows, array};
use crate::statement::environment::StatementEnvironment;
use orrery_base::kv::KeyRange;
use orrery_base::{Cx, Result};
use orrery_sql::system::{oids, type_modifier, type_oid};
use orrery_types::SqlType;
use orrery_types::catalog::access::Privileges;
use orrery_types::datum::Datum;

/// A whole hash would give a guessable key away. This much of it misroutes few keys.
const PUBLIC_HASH_BYTES: usize = 1;

pub(super) async fn rows(environment: &StatementEnvironment, cx: &Cx) -> Result<ViewRows> {
    let StatementEnvironment { db, catalog, .. } = environment;
    let (shards, role, mut rows) =
        (super::shards::status(environment, cx).await?.0, catalog.viewer.current, Vec::new());
    for table in catalog.tables.values().filter(|it| !it.primary_key.is_empty()) {
        let Some(tree) = db.store.sharded_tree(table.tree) else { continue };
        let (scheme, span) = (&tree.scheme, tree.scheme.span(&KeyRange::all()));
        let key = table
            .primary_key
            .get(..scheme.widths.len())
            .filter(|it| !it.is_empty())
            .unwrap_or(&table.primary_key);
        // A boundary may be a key of any table that is colocated with this one.
        let mut colocated = catalog
            .tables
            .values()
            .filter(|it| db.store.sharded_tree(it.tree).is_some_and(|it| it.scheme.space == scheme.space));
        let count = if scheme.widths.is_empty() { usize::MAX } else { key.len() };
        let may_see = super::sees_all_sessions(environment)
            || colocated.all(|it| {
                catalog.require_schema(role, &it.name, Privileges::USAGE).is_ok()
                    && it
                        .primary_key
                        .iter()
                        .take(count)
                        .all(|column| catalog.access.reveals(role, it.id.0, *column))
            });
        let of_types = |number: fn(SqlType) -> i64| {
            array(SqlType::Int8, key.iter().map(|it| Datum::Int8(number(table.columns[*it].ty))))
        };
        for shard in shards.iter().filter(|_| may_see || scheme.is_hashed) {
            let Some(part) = span.intersection(&shard.span) else { continue };
            rows.push(vec![
                Datum::Int8(oids::of(table.id.0)),
                Datum::Bool(scheme.is_hashed),
                of_types(type_oid),
                of_types(type_modifier),
                Datum::Bytea(
                    part.start[span.start.len()..]
                        .iter()
                        .copied()
                        .take(if may_see { usize::MAX } else { PUBLIC_HASH_BYTES })
                        .collect(),
                ),
                shard.leader.map_or(Datum::Null, |it| Datum::Int4(it.into())),
            ]);
        }
    }
    Ok(rows)
}
