//! The part of an erasure that concerns the change log and maintained views.
//!
//! The log may have rows that the history has lost, so the condition is evaluated over it too. A record with an erased row becomes
//! [`ChangeKind::Erased`]: subscribers must still hear of the deletion, so its key stays until the log is trimmed.

use crate::state::changes::reader::ChangeReader;
use crate::state::prepared::{Prepared, Ready};
use crate::statement::run::Running;
use crate::statement::{erase, maintained};
use orrery_base::hash::hash64;
use orrery_base::injected_bug;
use orrery_base::kv::{self, Isolation, KeyRange, ReadMode, RowLock, Wait};
use orrery_base::{Error, Result, SqlState, Timestamp, TreeId};
use orrery_exec::ExecContext;
use orrery_exec::incremental::{batches, row_bytes};
use orrery_expr::functions::cast::cast_datum;
use orrery_plan::Statement;
use orrery_sql::maintain::{ERASURE_ROWS, erasure_over_rows};
use orrery_store::{CHANGE_TREES, ErasedRows, Erasure};
use orrery_types::catalog::trees::CHANGE_RELATIONS;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::changes::{ChangeKind, PADDING, Record, Relation};
use orrery_types::datum::Datum;
use orrery_types::text::{self, FormatSettings};
use orrery_types::{SqlType, encode};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Hashes of the logged rows that match.
pub(crate) type Matches = BTreeSet<Arc<[u8]>>;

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
    let is_dropped_partition = |relation: &Relation| {
        !skips_dropped
            && relation.lineage.contains(&table.id.0)
            && catalog.table_by_id(relation.table.id.0).is_none()
    };
    let relations = lock_relations(running, &[table.id].into()).await?;
    if !relations.values().any(|relation| !table.is_partitioned() || is_dropped_partition(relation)) {
        return Ok(());
    }
    let (cx, txn, types) =
        (running.cx, running.scope.txn.clone(), [encode::types(table), vec![SqlType::Bytea]].concat());
    let plan =
        Statement::Query(erasure_over_rows(&query.parsed, &ready.catalog, query.declared(), ready.settings)?);
    let context = running.context(&ready.catalog, plan.param_types(), params)?;
    let has_same_types = |it: &Table| {
        it.visible()
            .all(|(ordinal, column)| types.get(ordinal).is_some_and(|ty| ty.base() == column.ty.base()))
    };
    let is_wanted = |relation: &Relation| match table.is_partitioned() {
        true => is_dropped_partition(relation),
        false => relation.table.id == table.id,
    };
    let mut log = ChangeReader::after(txn.change_floor(cx).await?);
    while let read = log.read(cx, &txn, &is_wanted).await?
        && !read.is_empty()
    {
        let rows = read.into_iter().flat_map(|it| it.changes).flat_map(|change| {
            let old = change.old.filter(|_| change.kind != ChangeKind::Erased);
            old.into_iter().chain(change.new).map(move |row| {
                let id = Datum::Bytea(hash_of(&change.relation, &row));
                let row = match change.relation.table.tree == table.tree
                    && has_same_types(&change.relation.table)
                {
                    true => change.relation.upgrade(row, table),
                    false => as_row_of(&change.relation.table, &row, table),
                };
                Ok([row, vec![id]].concat())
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

/// A partition, or a table before it was rewritten, may order its columns differently, so they are matched by name. One that has been
/// renamed since is matched by its place.
fn as_row_of(logged: &Table, row: &[Datum], current: &Table) -> Vec<Datum> {
    let named = |table: &Table, name: &str| {
        table.visible().find(|(_, column)| column.name == name).map(|(ordinal, _)| ordinal)
    };
    let mut values = vec![Datum::Null; current.columns.len()];
    for (ordinal, column) in current.visible() {
        let was_renamed = |ordinal: &usize| {
            logged.columns.get(*ordinal).is_some_and(|old| !old.hidden && named(current, &old.name).is_none())
        };
        let source = named(logged, &column.name).or(Some(ordinal).filter(was_renamed));
        values[ordinal] = match source.and_then(|source| Some((row.get(source)?, logged.columns[source].ty)))
        {
            None => column.missing.clone(),
            Some((value, ty)) if ty.base() == column.ty.base() => value.clone(),
            // A value that the column's new type cannot hold equals nothing that the condition can name.
            Some((value, ty)) => converted(value, ty, column.ty).unwrap_or(Datum::Null),
        };
    }
    values
}

/// By a cast, or else by its text.
fn converted(value: &Datum, from: SqlType, to: SqlType) -> Result<Datum> {
    let format = FormatSettings::default();
    cast_datum(value, to, true, format).or_else(|_| text::parse(&text::format(value, from, format), to))
}

/// Takes the erased rows out of the change log, and empties the views over their tables. Errors: 0A000, 55000.
pub(crate) async fn remove(
    running: &mut Running<'_>,
    rows: &mut ErasedRows,
    matches: &Matches,
) -> Result<()> {
    let catalog = erase::current_catalog(running).await?;
    let tables =
        Vec::from_iter(catalog.tables.values().filter(|it| rows.erasure.tables.contains(&it.tree.0)));
    let relations = lock_relations(running, &tables.iter().map(|it| it.id).collect()).await?;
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
    redact_log(running, &relations, &catalog, rows, matches).await?;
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

/// The definitions under which the log may have rows of these tables, by their keys. If there are any, it keeps the log from being trimmed.
async fn lock_relations(
    running: &Running<'_>,
    tables: &BTreeSet<TreeId>,
) -> Result<BTreeMap<Vec<u8>, Relation>> {
    let (cx, txn, mut relations) = (running.cx, &running.scope.txn, BTreeMap::new());
    for (key, value) in kv::rows_of(cx, &**txn, CHANGE_RELATIONS, KeyRange::all(), ReadMode::Current).await? {
        if key.len() == 8
            && let relation = Relation::from_bytes(&value)?
            && relation.lineage.iter().any(|id| tables.contains(&TreeId(*id)))
        {
            relations.insert(key, relation);
        }
    }
    if !relations.is_empty() {
        if running.scope.isolation != Isolation::ReadCommitted {
            return Err(Error::unsupported("ERASE above READ COMMITTED in a table whose changes are logged"));
        }
        txn.lock_change_floor(cx, RowLock::Update, Wait::Block).await?;
    }
    Ok(relations)
}

/// A row that this transaction has written loses its past but stays in its table, so subscribers must still get it. A first pass finds those.
async fn redact_log(
    running: &Running<'_>,
    relations: &BTreeMap<Vec<u8>, Relation>,
    catalog: &Catalog,
    rows: &ErasedRows,
    matches: &Matches,
) -> Result<()> {
    let (cx, txn) = (running.cx, &running.scope.txn);
    let (mut candidates, mut stored) = (BTreeSet::new(), BTreeMap::new());
    let mut collect = |id, _: &[u8]| {
        candidates.insert(id);
        false
    };
    txn.rewrite_changes(cx, |records| {
        redact(records, relations, catalog, rows, matches, &mut collect).map(|_| None)
    })
    .await?;
    for (tree, key) in candidates {
        if let Some(row) = kv::value_of(cx, &**txn, tree, &key, ReadMode::Current).await? {
            stored.insert((tree, key), hash64(0, &row));
        }
    }
    let is_stored = |id, row: &[u8]| stored.get(&id) == Some(&hash64(0, row));
    txn.rewrite_changes(cx, |records| redact(records, relations, catalog, rows, matches, is_stored)).await
}

/// Each record keeps its length, so positions stay as they are. `None`: no row is erased.
fn redact(
    records: &[u8],
    relations: &BTreeMap<Vec<u8>, Relation>,
    catalog: &Catalog,
    rows: &ErasedRows,
    matches: &Matches,
    mut is_stored: impl FnMut((TreeId, Vec<u8>), &[u8]) -> bool,
) -> Result<Option<Vec<u8>>> {
    let (mut rest, mut redacted) = (records, None::<Vec<u8>>);
    while let Some(record) = Record::take(&mut rest)? {
        let Some(relation) = relations.get(&record.relation.to_key()[..]) else { continue };
        // A rewrite moves a row into another tree under the same primary key.
        let has_same_key = |table: &&Arc<Table>| {
            !table.primary_key.is_empty() && table.primary_key == relation.table.primary_key
        };
        let current_tree =
            catalog.table_by_id(relation.table.id.0).filter(has_same_key).map(|table| table.tree);
        let erased_id = |row: &[u8]| -> Result<Option<_>> {
            let (Some(row), mut key) = (relation.decode(row)?, record.row_id.to_vec()) else {
                return Ok(None);
            };
            if key.is_empty() {
                encode::primary_key(&relation.table, &row, &mut key)?;
            }
            let is_erased = current_tree
                .into_iter()
                .chain([record.relation.0])
                .any(|tree| rows.until(tree, &key) == Some(Timestamp::MAX))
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

fn hash_of(relation: &Relation, row: &[Datum]) -> Arc<[u8]> {
    let (bytes, seed) = (row_bytes(row), u64::from(relation.table.tree.0));
    [seed, !seed].map(|it| hash64(it, &bytes).to_le_bytes()).as_flattened().into()
}
