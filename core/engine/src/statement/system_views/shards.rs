//! `orrery.shards` and `orrery.shard_decisions`. Boundaries are values of keys, so only those who may read all statistics see them.

use super::{HIDDEN, ViewRows, int, opt, sees_all_sessions, text, timestamp};
use crate::statement::environment::StatementEnvironment;
use orrery_base::kv::KeyRange;
use orrery_base::sharding::{Scheme, ShardAction, ShardDecision, ShardStatus, Span};
use orrery_base::{Cx, Result};
use orrery_types::array::ArrayValue;
use orrery_types::datum::Datum;
use orrery_types::key::KeyReader;
use orrery_types::{SqlType, encode};

/// A sharded table, or an index with ranges of its own.
struct Relation {
    name: String,
    scheme: Scheme,
    span: Span,
    columns: Vec<(SqlType, bool)>,
}

pub(super) async fn rows(environment: &StatementEnvironment, cx: &Cx) -> Result<ViewRows> {
    let (relations, mut rows) = (relations(environment), Vec::new());
    for shard in status(environment, cx).await?.0 {
        let mut parts = Vec::new();
        for relation in relations.iter().filter(|it| it.span.intersection(&shard.span).is_some()) {
            let [start, end] =
                [&shard.span.start, &shard.span.end].map(|it| opt(relation.shown(environment, it)));
            parts.push([
                text(&relation.name),
                text(if relation.scheme.is_hashed { "hash" } else { "range" }),
                start,
                end,
            ]);
        }
        parts.extend(parts.is_empty().then_some([const { Datum::Null }; 4]));
        let node = |it: &u16| Datum::Int4((*it).into());
        let state = [
            Datum::Array(ArrayValue::of(SqlType::Int4, shard.replicas.iter().map(node).collect()).into()),
            shard.leader.as_ref().map_or(Datum::Null, node),
            int(shard.bytes),
            int(shard.operations_per_second),
            Datum::Bool(shard.is_changing),
        ];
        rows.extend(parts.into_iter().map(|it| [&[int(shard.id)][..], &it, &state].concat()));
    }
    Ok(rows)
}

pub(super) async fn decisions(environment: &StatementEnvironment, cx: &Cx) -> Result<ViewRows> {
    let relations = relations(environment);
    let place = |at: &[u8]| {
        let named =
            relations.iter().find_map(|it| Some(format!("{} at ({})", it.name, it.shown(environment, at)?)));
        named.unwrap_or_else(|| "a dropped relation".into())
    };
    let row = |ShardDecision { id, time, action, reason, inverse }| {
        let action = match action {
            ShardAction::Split { at } => format!("split {}", place(&at)),
            ShardAction::Merge { at } => format!("merge {}", place(&at)),
            ShardAction::Unpin { at } => format!("allow a merge of {}", place(&at)),
            ShardAction::Move { shard, from: Some(from), to } => {
                format!("move shard {shard} from node {from} to node {to}")
            }
            ShardAction::Move { shard, from: None, to } => format!("copy shard {shard} to node {to}"),
            ShardAction::Lead { shard, node } => format!("move leader of shard {shard} to node {node}"),
            ShardAction::Drain { node, is_on } => {
                format!("{} node {node}", if is_on { "drain" } else { "stop draining" })
            }
            ShardAction::Revert { decision } => format!("revert decision {decision}"),
            ShardAction::SetReplicaCount { count: Some(count) } => {
                format!("keep {count} replicas of each shard")
            }
            ShardAction::SetReplicaCount { count: None } => "keep the default number of replicas".to_owned(),
            ShardAction::Remove { shard, node } => format!("remove shard {shard} from node {node}"),
            ShardAction::Recover { shard, .. } => format!("recover shard {shard}"),
            ShardAction::Abandon { shard } => format!("abandon shard {shard}"),
        };
        vec![int(id), timestamp(time), text(action), text(reason), Datum::Bool(inverse.is_some())]
    };
    Ok(status(environment, cx).await?.1.into_iter().map(row).collect())
}

pub(super) async fn status(
    environment: &StatementEnvironment,
    cx: &Cx,
) -> Result<(Vec<ShardStatus>, Vec<ShardDecision>)> {
    let store = &environment.db.store;
    if store.is_sharded() { store.shards()?.status(cx).await } else { Ok(Default::default()) }
}

fn relations(StatementEnvironment { db, catalog, .. }: &StatementEnvironment) -> Vec<Relation> {
    let relation = |name: &str, tree, columns| {
        let scheme = db.store.sharded_tree(tree)?.scheme.clone();
        Some(Relation {
            name: catalog.shown_name(name).to_string(),
            span: scheme.span(&KeyRange::all()),
            scheme,
            columns,
        })
    };
    // The oldest of colocated tables names their boundaries.
    let (mut tables, mut all) = (Vec::from_iter(catalog.tables.values()), Vec::new());
    tables.sort_by_key(|it| it.id);
    for table in tables {
        let Some(own) = relation(&table.name, table.tree, encode::primary_key_columns(table)) else {
            continue;
        };
        let (space, indexes) = (
            own.scheme.space,
            table
                .indexes
                .iter()
                .filter_map(|it| relation(&it.name, it.tree, encode::index_columns(table, it))),
        );
        all.push(own);
        all.extend(indexes.filter(|it| it.scheme.space != space));
    }
    all
}

impl Relation {
    /// `None` for a position outside it.
    fn shown(&self, environment: &StatementEnvironment, position: &[u8]) -> Option<String> {
        let rest = position.strip_prefix(&self.span.start[..]).filter(|it| !it.is_empty())?;
        // A key can be guessed from its hash.
        if !sees_all_sessions(environment) {
            return Some(HIDDEN.into());
        } else if self.scheme.is_hashed {
            return Some(rest.iter().map(|it| format!("{it:02x}")).collect());
        }
        let mut reader = KeyReader::new(rest);
        let values = self.columns.iter().map_while(|&(ty, descending)| {
            Some(orrery_types::text::format(
                &encode::read_key(&mut reader, ty, descending).ok()?,
                ty,
                environment.settings.format,
            ))
        });
        Some(Vec::from_iter(values).join(", "))
    }
}
