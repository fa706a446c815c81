//! `ERASE FROM`: a DELETE that also finds matching versions in the history, renews what was derived from the rows, and
//! records an erasure. After the commit, the store removes the rest from the disk ([`orrery_store::Scrubber::scrub`]).

mod cascades;
pub(crate) mod change_log;
mod logged_tables;
mod logged_versions;
mod redis_keys;

use crate::state::params::Params;
use crate::state::prepared::{Prepared, Ready};
use crate::state::settings::OnChangedRow;
use crate::statement::hooks::{FastAdmission, FastStatement, PlannedStatement, StatementHooks, Work};
use crate::statement::result::{Execution, Tag};
use crate::statement::run::Running;
use crate::statement::{bind, control};
use orrery_base::codec::Stored;
use orrery_base::hash::hash64;
use orrery_base::injected_bug;
use orrery_base::kv::{self, KeyRange, Period, ReadMode, TableLock, Transaction, Wait};
use orrery_base::rng::Rng;
use orrery_base::system_trees::{Contents, SystemTree};
use orrery_base::{Error, Result, Timestamp, TreeId};
use orrery_exec::VersionId;
use orrery_parse::{Parsed, ast};
use orrery_plan::Statement;
use orrery_sql::ddl::{Ddl, online};
use orrery_store::{ErasedRows, Erasure};
use orrery_types::SqlType;
use orrery_types::catalog::trees::STATISTICS;
use orrery_types::catalog::{Catalog, Index, Table};
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A tree and a key in it.
type RowId = (TreeId, Vec<u8>);

pub(super) struct Erasures;

impl StatementHooks for Erasures {
    /// ERASE has no command of the fast path, and the store hides erased rows from other statements.
    #[inline]
    fn admit_fast(_: &mut FastStatement<'_>) -> FastAdmission {
        FastAdmission::Run
    }

    fn replace<'a>(
        running: &'a mut Running<'_>,
        statement: PlannedStatement<'a>,
    ) -> Work<'a, Result<Execution>> {
        let PlannedStatement { prepared, ready, params } = statement;
        let ast::Statement::Erase(erase) = &*prepared.parsed.statement else { return None };
        Some(Box::pin(run(running, prepared, erase, ready, params)))
    }
}

async fn run(
    running: &mut Running<'_>,
    prepared: &Prepared,
    erase: &ast::Delete,
    ready: &Ready,
    params: &Params,
) -> Result<Execution> {
    let Some((statement, target)) = ready.statement().and_then(|it| Some((it, it.target()?))) else {
        return Err(Error::internal("ERASE is bound as a DELETE"));
    };
    let (catalog, txn, cx) = (&*ready.catalog, running.scope.txn.clone(), running.cx);
    running.session.db.newest_format().require_v4("ERASE")?;
    catalog.require_owner(target.id.0)?;
    if matches!(params, Params::Many(..) | Params::TakesCopy) {
        return Err(Error::unsupported("ERASE with many rows of parameters")
            .with_hint("Pass an array: WHERE id = ANY ($1)."));
    }
    let mut tables = vec![target.clone()];
    tables.extend(catalog.descendants(target).into_iter().filter(|_| !erase.only));

    let (mut versions, mut logged) = (BTreeMap::new(), change_log::Matches::new());
    for table in &tables {
        let query = versions_query(prepared, erase, table, statement);
        if !table.is_partitioned() {
            find_versions(running, &query, params.values(), table.tree, &mut versions).await?;
        }
        Box::pin(change_log::find(running, &query, ready, params.values(), table, &mut logged)).await?;
    }
    let log = txn.log_deletes(catalog.tables.values().map(|it| it.tree).collect())?;
    // A row that was deleted and inserted again during a wait is the same row to ERASE, and only a restart finds it.
    let setting = std::mem::replace(
        &mut Arc::make_mut(&mut running.state.settings).on_changed_row,
        OnChangedRow::Restart,
    );
    let deleted = running.change(statement, ready, params.values()).await;
    Arc::make_mut(&mut running.state.settings).on_changed_row = setting;
    deleted?;
    for key in log.take() {
        versions.entry(key).or_default();
    }
    drop(log);

    let mut rows = ErasedRows::new(new_erasure(running, catalog, target));
    let erased = with_past_referrers(running, ready, statement, versions).await?;
    for (&(tree, ref key), &until) in &erased {
        if until > Timestamp::ZERO && rows.add(tree, key, until) && tables.iter().any(|it| it.tree == tree) {
            rows.erasure.row_count += 1;
        }
        cx.charge(key.len() + 256).await?;
    }
    // Statistics and indexes may have values of rows that left the history long ago, so the named tables always count,
    // and so do those that a cascade reaches.
    let cascades = cascades::starting_at(catalog, &tables);
    let referring = cascades.iter().map(|cascade| &cascade.child);
    rows.erasure.tables.extend(tables.iter().chain(referring).map(|table| table.tree.0));
    for (tree, since) in Box::pin(cascades::searchable_since(running, &ready.catalog, &cascades)).await? {
        rows.set_searched_since(tree, since);
    }
    let tables = Vec::from_iter(
        catalog.tables.values().filter(|it| rows.erasure.tables.contains(&it.tree.0)).cloned(),
    );
    rows.erasure.indexes.extend(tables.iter().flat_map(|it| &it.indexes).map(|it| it.tree.0));
    for table in &tables {
        rows.erasure
            .indexes
            .extend(online::discard_builds(cx, &*txn, table).await?.iter().map(|tree| tree.0));
    }
    for table in renew_derived(running, &tables, keeps_deleted_values).await? {
        rows.add(STATISTICS, &table.id.0.to_be_bytes(), Timestamp::MAX);
    }
    Box::pin(change_log::remove(running, &mut rows, logged)).await?;
    erase_system_history(running, &mut rows).await?;
    if running.session.db.store.member().is_some() {
        record_searched_history(running, &tables, &mut rows)?;
    }
    running.session.db.store.jobs.forget_messages();
    let tag = Tag { notice: automatic_predicates(&tables), ..Tag::rows("ERASE", rows.erasure.row_count) };
    txn.record_erasure(cx, rows).await?;
    redis_keys::erase_members(running, catalog, target, &erased).await?;
    // The scrub waits for temporary files, and this statement's own are finished.
    running.session.db.empty_temp_trash(cx);
    Ok(Execution::Done(tag))
}

/// Up to when each row is erased, with the rows that referred to the deleted ones in the past.
async fn with_past_referrers(
    running: &mut Running<'_>,
    ready: &Ready,
    statement: &Statement,
    mut open: BTreeMap<RowId, Matched>,
) -> Result<BTreeMap<RowId, Timestamp>> {
    let (cx, context) = (running.cx, running.context(&ready.catalog, &[], &[])?);
    let relations = statement.relations().filter(|_| running.session.db.store.keeps_history());
    let mut erased = BTreeMap::<RowId, Timestamp>::new();
    while !open.is_empty() {
        let mut deleted = BTreeMap::<_, BTreeSet<_>>::new();
        for ((tree, key), matched) in std::mem::take(&mut open) {
            let until = match kv::value_of(cx, &*running.scope.txn, tree, &key, ReadMode::Current).await? {
                None => Timestamp::MAX,
                Some(value) if matched.current_hash.is_some_and(|it| it != hash64(0, &value)) => {
                    Timestamp::MAX
                }
                // The row does not match any more, or a trigger has kept it.
                Some(_) => matched.replaced,
            };
            let known = erased.entry((tree, key.clone())).or_default();
            if until == Timestamp::MAX && *known < until {
                deleted.entry(tree).or_default().insert(key);
            }
            *known = until.max(*known);
            cx.charge(256).await?;
        }
        if let Some(relations) = relations {
            let referrers = orrery_exec::past_referrers(cx, &context, relations, &deleted).await?;
            open.extend(
                referrers.into_iter().map(|(row, replaced)| (row, Matched { replaced, current_hash: None })),
            );
        }
        Erasure::check_row_count(erased.len())?;
    }
    Ok(erased)
}

/// Erases the past versions of system trees that may have values of the rows.
async fn erase_system_history(running: &mut Running<'_>, rows: &mut ErasedRows) -> Result<()> {
    if !running.session.db.store.keeps_history() {
        return Ok(());
    }
    let txn = &running.scope.txn;
    let versions_of = |tree| {
        txn.versions(tree, KeyRange::all(), Period { from: txn.versions_since(tree)?, to: Timestamp::MAX })
    };
    for tree in SystemTree::ALL {
        match tree.contents() {
            // Those of dropped partitions and of materialized views have samples of the rows too.
            Contents::Samples => {
                let mut versions = versions_of(tree.id())?;
                while let batch = versions.next_batch(running.cx).await?
                    && !batch.is_empty()
                {
                    for version in batch.iter().filter(|version| version.until < Timestamp::MAX) {
                        rows.add(tree.id(), &version.key, version.until);
                    }
                }
            }
            // Nothing reads their past, so all of it goes.
            Contents::PendingWrites if injected_bug!(running.cx.hooks(), ErasureKeepsPreparedWrites) => {}
            Contents::PendingWrites => {
                if !versions_of(tree.id())?.next_batch(running.cx).await?.is_empty() {
                    rows.erasure.indexes.insert(tree.id().0);
                }
            }
            // `change_log` rewrites the first, and each shard erases the second.
            Contents::Changes | Contents::ShardRows => {}
            // `docs/operating/erasure.md` lists these among what stays.
            Contents::KeyHashes | Contents::ShardBounds => {}
            Contents::Counters | Contents::Definitions | Contents::StatementsWithoutLiterals => {}
        }
    }
    Ok(())
}

/// ERASE2, for the erased tables and for the system trees with values.
fn record_searched_history(
    running: &Running<'_>,
    erased: &[Arc<Table>],
    rows: &mut ErasedRows,
) -> Result<()> {
    let store = &running.session.db.store;
    let of_tables =
        erased.iter().flat_map(|table| table.indexes.iter().map(|index| index.tree).chain([table.tree]));
    let of_system = SystemTree::ALL
        .iter()
        .filter(|tree| matches!(tree.contents(), Contents::Samples | Contents::PendingWrites));
    for tree in
        of_tables.chain(of_system.map(|tree| tree.id())).filter(|tree| store.sharded_tree(*tree).is_none())
    {
        let since =
            if store.keeps_history() { running.scope.txn.versions_since(tree)? } else { Timestamp::MAX };
        rows.set_searched_since(tree, since);
    }
    Ok(())
}

/// Names the automatic indexes whose predicates may quote a value. Release 0.1.0 built such indexes, and a user may follow the advice to.
fn automatic_predicates(tables: &[Arc<Table>]) -> Option<String> {
    let indexes = tables.iter().flat_map(|table| &table.indexes);
    let partial = Vec::from_iter(
        indexes
            .filter(|index| index.is_automatic() && index.predicate.is_some())
            .map(|index| orrery_types::names::last(&index.name)),
    );
    (!partial.is_empty())
        .then(|| format!("values in the predicates of these indexes are not erased: {}", partial.join(", ")))
}

/// Builds the chosen indexes of `tables` again, and the statistics of these and of their parents, which it returns.
pub(crate) async fn renew_derived(
    running: &mut Running<'_>,
    tables: &[Arc<Table>],
    is_rebuilt: fn(&Index) -> bool,
) -> Result<Vec<Arc<Table>>> {
    let catalog = current_catalog(running).await?;
    let is_changed = |table: &Arc<Table>| tables.iter().any(|it| it.id == table.id);
    let has_changed_rows = |it: &&Arc<Table>| {
        is_changed(it) || it.is_partitioned() && catalog.descendants(it).iter().any(is_changed)
    };
    let analyzed = Vec::from_iter(catalog.tables.values().filter(has_changed_rows).cloned());
    let mut indexes = Vec::new();
    for table in &analyzed {
        let rebuilt =
            Vec::from_iter(table.indexes.iter().filter(|it| is_rebuilt(it) && !table.is_partitioned()));
        // This also waits for an ANALYZE that has read the erased rows.
        let mode =
            if rebuilt.is_empty() { TableLock::ShareUpdateExclusive } else { TableLock::AccessExclusive };
        running.scope.txn.lock_table(running.cx, table.id, mode, Wait::Block).await?;
        indexes.extend(rebuilt.into_iter().map(|it| (table.clone(), it.name.clone())));
    }
    if !analyzed.is_empty() {
        let catalog = current_catalog(running).await?;
        control::renew_statistics(running, &analyzed, &catalog).await?;
    }
    if !indexes.is_empty() {
        let catalog = current_catalog(running).await?;
        running.change_schema(&Ddl::Reindex { indexes, is_forced: true }, &catalog).await?;
    }
    Ok(analyzed)
}

/// The versions of one row that match.
#[derive(Default)]
struct Matched {
    /// When the newest of those in the history was replaced.
    replaced: Timestamp,
    /// Of the current version's value, if that matches.
    current_hash: Option<u64>,
}

async fn find_versions(
    running: &mut Running<'_>,
    query: &Arc<Prepared>,
    params: &[Datum],
    tree: TreeId,
    found: &mut BTreeMap<RowId, Matched>,
) -> Result<()> {
    let (db, cx) = (&running.session.db, running.cx);
    if !db.store.keeps_history() {
        return Ok(());
    }
    db.store.scrubber().purge_erased_history(cx).await?;
    let deletion = running.scope.calls.bound.clone();
    let ready = bind::prepare_to_run(db, cx, running.scope, query, &Params::Cast(params.to_vec())).await?;
    let statement = ready.statement().ok_or_else(|| Error::internal("a SELECT is a query"))?;
    let context = running.context(&ready.catalog, statement.param_types(), params)?;
    for batch in running.change_rows(statement, &context).await?.1 {
        for row in 0..batch.row_count {
            let id = match datum_at(&*batch.columns[0], SqlType::Bytea, row)? {
                Datum::Bytea(bytes) => VersionId::from_bytes(&bytes),
                _ => None,
            };
            let id = id.ok_or_else(|| Error::internal("a version has an id"))?;
            let matched = found.entry((tree, id.key.0.to_vec())).or_default();
            match Timestamp(id.until) {
                Timestamp::MAX => matched.current_hash = Some(id.value_hash),
                until => matched.replaced = matched.replaced.max(until),
            }
        }
        Erasure::check_row_count(found.len())?;
    }
    running.scope.calls.bound = deletion;
    Ok(())
}

fn versions_query(
    prepared: &Prepared,
    erase: &ast::Delete,
    table: &Table,
    bound: &Statement,
) -> Arc<Prepared> {
    let statement = Arc::new(ast::Statement::Query(erase.matching_versions(table.id.0)));
    Arc::new(Prepared::new(
        Arc::new(Parsed { statement, ..(*prepared.parsed).clone() }),
        bound.param_types().to_vec(),
    ))
}

fn new_erasure(running: &Running<'_>, catalog: &Catalog, table: &Table) -> Erasure {
    let (time, mut salt) = (running.cx.now(), [0; 16]);
    // The salt is stored beside the hashes, so it need only differ from the others.
    let unique = format!("erasure {time} {:?} {:?}", running.scope.txn.id(), running.scope.txn.savepoint());
    Rng::fork(running.session.db.seed, &unique).fill(&mut salt);
    let role = catalog.access.name_of(catalog.viewer.current).to_owned();
    Erasure { time, salt, name: catalog.shown_name(&table.name), role, ..Erasure::default() }
}

/// Whether a deletion only marks the index's entries.
fn keeps_deleted_values(index: &Index) -> bool {
    index.kind.has_pending_list() || index.kind.is_vector()
}

pub(super) async fn current_catalog(running: &mut Running<'_>) -> Result<Arc<Catalog>> {
    running.scope.txn.begin_statement()?;
    let catalog = bind::catalog(&running.session.db, running.cx, running.scope).await?;
    Ok(running.scope.view.of(&catalog))
}
