//! The part of an erasure that concerns the change log and maintained views.
//!
//! The log may have rows that the history has lost, so the condition is evaluated over it too. A record with an erased row becomes
//! [`ChangeKind::Erased`]: subscribers must still hear of the deletion, so its key stays until the log is trimmed.

use super::logged_tables::{self, LoggedTables};
use super::logged_versions;
use crate::state::changes::reader::ChangeReader;
use crate::state::prepared::{Prepared, Ready};
use crate::statement::run::Running;
use crate::statement::{erase, maintained};
use orrery_base::hash::hash64;
use orrery_base::injected_bug;
use orrery_base::kv::{self, ReadMode};
use orrery_base::{Error, Result, SqlState, Timestamp, TreeId};
use orrery_exec::ExecContext;
use orrery_exec::incremental::{batches, row_bytes};
use orrery_plan::Statement;
use orrery_sql::maintain::{ERASURE_ROWS, erasure_over_rows};
use orrery_store::{CHANGE_TREES, ErasedRows, Erasure};
use orrery_types::catalog::Table;
use orrery_types::changes::{ChangeKind, PADDING, Record, Relation, RelationId};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, encode};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Identifies a logged row by its tree and its values.
pub(super) type VersionHash = Arc<[u8]>;
/// The logged rows that match.
pub(crate) type Matches = BTreeSet<VersionHash>;

/// Evaluates `query`, which finds the matching versions of a table, over its logged rows. Those of a partitioned table are the rows
/// of its dropped partitions.
pub(super) async fn find(
    running: &mut Running<'_>,
    query: &Prepared,
    ready: &Ready,
    params: &[Datum],
    table: &Table,
    found: &mut Matches,
) -> Result<()> {
    let catalog = &ready.catalog;
    let skips_dropped = injected_bug!(running.cx.hooks(), ErasureSkipsDroppedPartitions);
    let mut relations = logged_tables::lock(running, &[table.id].into()).await?;
    relations.retain(|_, logged| match table.is_partitioned() {
        true => !skips_dropped && catalog.table_by_id(logged.relation.table.id.0).is_none(),
        false => logged.relation.table.id == table.id,
    });
    if relations.is_empty() {
        return Ok(());
    }
    let (cx, txn, types) =
        (running.cx, running.scope.txn.clone(), [encode::types(table), vec![SqlType::Bytea]].concat());
    let plan =
        Statement::Query(erasure_over_rows(&query.parsed, &ready.catalog, query.declared(), ready.settings)?);
    let context = running.context(&ready.catalog, plan.param_types(), params)?;
    let is_wanted = |relation: &Relation| relations.contains_key(&RelationId::of(&relation.table));
    let mut log = ChangeReader::after(txn.change_floor(cx).await?);
    while let read = log.read(cx, &txn, &is_wanted).await?
        && !read.is_empty()
    {
        let rows = read.into_iter().flat_map(|it| it.changes).flat_map(|change| {
            let logged = &relations[&RelationId::of(&change.relation.table)];
            let old = change.old.filter(|_| change.kind != ChangeKind::Erased);
            old.into_iter().chain(change.new).map(move |row| {
                let id = Datum::Bytea(hash_of(&change.relation, &row));
                Ok([logged.as_row_of(&row, table), vec![id]].concat())
            })
        });
        let context =
            ExecContext { working: vec![(ERASURE_ROWS, batches(rows, &types)?)], ..context.clone() };
        for batch in running.change_rows(&plan, &context).await?.1 {
            let ids = orrery_exec::rows_of(&batch.columns, &[SqlType::Bytea], batch.row_count)?;
            found.extend(
                ids.into_iter()
                    .flatten()
                    .filter_map(|it| if let Datum::Bytea(id) = it { Some(id) } else { None }),
            );
        }
        Erasure::check_row_count(found.len())?;
    }
    Ok(())
}

/// Takes the erased rows out of the change log, and empties the views over their tables. Errors: 0A000, 55000.
pub(crate) async fn remove(
    running: &mut Running<'_>,
    rows: &mut ErasedRows,
    mut matches: Matches,
) -> Result<()> {
    let catalog = erase::current_catalog(running).await?;
    let tables =
        Vec::from_iter(catalog.tables.values().filter(|it| rows.erasure.tables.contains(&it.tree.0)));
    let relations = logged_tables::lock(running, &tables.iter().map(|it| it.id).collect()).await?;
    if relations.is_empty() {
        return Ok(());
    }
    if let Some(table) = tables.iter().find(|it| catalog.is_published(it) && it.identity_key().is_empty()) {
        let message = format!(
            "cannot erase from table \"{}\" because it is published and has no key",
            catalog.shown_name(&table.name)
        );
        return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_hint("Subscribers find an erased row by its key. Add a primary key, or take the table out of its publications."));
    }
    logged_versions::complete(
        running.cx,
        &running.scope.txn,
        (&catalog, &relations),
        rows.clone(),
        &mut matches,
    )
    .await?;
    redact_log(running, &relations, rows, &matches).await?;
    rows.erasure.indexes.extend(CHANGE_TREES.map(|it| it.0));
    let views = tables
        .iter()
        .flat_map(|it| catalog.partition_line(it))
        .flat_map(|it| catalog.maintained_views_on(it.id.0));
    let views = Vec::from_iter(BTreeMap::from_iter(views.map(|it| (it.id, it.clone()))).into_values());
    for view in &views {
        rows.erasure.indexes.extend(maintained::clear(running, view).await?.into_iter().map(|it| it.0));
    }
    for view in erase::renew_derived(running, &views, |_| false).await? {
        rows.add(orrery_types::catalog::trees::STATISTICS, &view.id.0.to_be_bytes(), Timestamp::MAX);
    }
    Ok(())
}

/// A row that this transaction has written loses its past but stays in its table, so subscribers must still get it. A first pass finds those.
async fn redact_log(
    running: &Running<'_>,
    relations: &LoggedTables,
    rows: &ErasedRows,
    matches: &Matches,
) -> Result<()> {
    let (cx, txn) = (running.cx, &running.scope.txn);
    let (mut candidates, mut stored) = (BTreeSet::new(), BTreeMap::new());
    let mut collect = |id, _: &[u8]| {
        candidates.insert(id);
        false
    };
    txn.rewrite_changes(cx, |records| redact(records, relations, rows, matches, &mut collect).map(|_| None))
        .await?;
    // A tree that a rewrite has replaced stores no row, although the shards answer for it until they have collected it.
    candidates.retain(|(tree, _): &(TreeId, _)| rows.erasure.tables.contains(&tree.0));
    for (tree, key) in candidates {
        if let Some(row) = kv::value_of(cx, &**txn, tree, &key, ReadMode::Current).await? {
            stored.insert((tree, key), hash64(0, &row));
        }
    }
    let is_stored = |id, row: &[u8]| stored.get(&id) == Some(&hash64(0, row));
    txn.rewrite_changes(cx, |records| redact(records, relations, rows, matches, is_stored)).await
}

/// Each record keeps its length, so positions stay as they are. `None`: no row is erased.
fn redact(
    records: &[u8],
    relations: &LoggedTables,
    rows: &ErasedRows,
    matches: &Matches,
    mut is_stored: impl FnMut((TreeId, Vec<u8>), &[u8]) -> bool,
) -> Result<Option<Vec<u8>>> {
    let (mut rest, mut redacted) = (records, None::<Vec<u8>>);
    while let Some(record) = Record::take(&mut rest)? {
        let Some(relation) = relations.get(&record.relation).map(|logged| &logged.relation) else { continue };
        let erased_id = |row: &[u8]| -> Result<Option<_>> {
            let (Some(row), mut key) = (relation.decode(row)?, record.row_id.to_vec()) else {
                return Ok(None);
            };
            if key.is_empty() {
                encode::primary_key(&relation.table, &row, &mut key)?;
            }
            let is_erased = rows.until(record.relation.0, &key) == Some(Timestamp::MAX)
                || matches.contains(&hash_of(relation, &row));
            Ok(is_erased.then_some((record.relation.0, key)))
        };
        let loses_new = erased_id(record.new)?.is_some_and(|id| !is_stored(id, record.new));
        if loses_new || erased_id(record.old)?.is_some() {
            let (mut before, mut after) = (Vec::new(), Vec::new());
            record.put(&mut before);
            let (old, new) = (&relation.key_only(record.old)?, if loses_new { &[] } else { record.new });
            Record { kind: ChangeKind::Erased, old, new, ..record }.put(&mut after);
            assert!(after.len() <= before.len(), "a row without values is no longer");
            after.resize(before.len(), PADDING);
            let end = records.len() - rest.len();
            redacted.get_or_insert_with(|| records.to_vec())[end - after.len()..end].copy_from_slice(&after);
        }
    }
    Ok(redacted)
}

pub(super) fn hash_of(relation: &Relation, row: &[Datum]) -> VersionHash {
    let (bytes, seed) = (row_bytes(row), u64::from(relation.table.tree.0));
    [seed, !seed].map(|it| hash64(it, &bytes).to_le_bytes()).as_flattened().into()
}
