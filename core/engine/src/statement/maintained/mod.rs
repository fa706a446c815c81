//! Incrementally maintained views (docs/guides/views.md). Writers only add to the change log. A *fold* applies the changes to a view's rows.
//!
//! - VIEW1: the stored rows are the query's result at the stored position of the change log. Both change in one commit.
//! - VIEW2: a reader folds the later changes of its snapshot, and its own, in a scratch transaction that it never commits.
//! - VIEW3: a fold locks nothing but its view, so it makes no writer wait.
//! - VIEW4: a continuous aggregate is its query over the present rows, merged with the groups of its [`expired`] rows. So it can always be rebuilt.

pub(super) mod expired;
mod fold;
mod storage;

use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::session::{INTERNAL_SESSION_ID, SessionHandle};
use crate::statement::environment::StatementEnvironment;
use crate::statement::run::Running;
use crate::statement::{bind, run};
use fold::Fold;
use orrery_base::kv::{Isolation, KeyRange, ReadMode, RowLock, TableLock, Transaction, Wait};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, SqlState, TreeId, injected_bug};
use orrery_exec::ExecContext;
use orrery_exec::incremental::Overlay;
use orrery_store::{Durability, Txn};
use orrery_types::catalog::Table;
use orrery_types::catalog::trees::CHANGE_READERS;
use orrery_types::datum::Datum;
use std::sync::Arc;
use storage::{Progress, Storage};

/// The caller's own transaction may hold the lock, which no deadlock detection would see.
const LOCK_TIMEOUT_MICROS: Micros = 10_000_000;

/// VIEW2
pub(super) async fn with_current_views(
    environment: &StatementEnvironment,
    cx: &Cx,
    context: &ExecContext,
    tables: &[Arc<Table>],
) -> Result<Arc<dyn Transaction>> {
    let StatementEnvironment { db, catalog, txn, .. } = environment;
    if injected_bug!(cx.hooks(), ViewIgnoresPending) {
        return Ok(context.txn.clone());
    }
    let (scratch, mut trees) = (txn.scratch()?, Vec::new());
    let own = neutral(context);
    for view in tables.iter().filter(|it| it.is_maintained()) {
        let query = orrery_sql::maintain::of_view(catalog, view)?;
        if txn.isolation() == Isolation::Serializable {
            // Opening a scan adds the table to the read set.
            query
                .tables()
                .iter()
                .try_for_each(|it| txn.scan(it.tree, KeyRange::all(), ReadMode::Snapshot, false).map(drop))?;
        }
        Fold::new(db, &own, &query, txn, Storage::open(cx, txn, &scratch, view).await?).run().await?;
        trees.extend(trees_of(view));
    }
    scratch.begin_statement()?;
    Ok(Arc::new(Overlay { base: context.txn.clone(), top: scratch, trees }))
}

/// The context of a view's query, which must not depend on the statement or the session that runs it.
fn neutral(context: &ExecContext) -> ExecContext {
    ExecContext {
        params: Arc::from([]),
        format: Default::default(),
        working: Vec::new(),
        metrics: None,
        ..context.clone()
    }
}

/// Folds the views that `is_due` chooses, each in a transaction of its own. Returns whether all of those are up to date. What fails is in
/// `orrery.maintained_views`, and readers meet it themselves.
pub(crate) async fn fold_all(db: &Arc<DatabaseState>, cx: &Cx, is_due: impl Fn(&Table) -> bool) -> bool {
    let Some(catalog) = catalog_cache::newest(db, cx).await.ok() else { return false };
    lock(&db.changes.view_problems).retain(|id, _| catalog.table_by_id(id.0).is_some());
    let mut are_done = true;
    for view in Vec::from_iter(catalog.maintained_views().filter(|it| is_due(it))) {
        let outcome = Box::pin(fold_and_commit(db, cx, view)).await;
        are_done &= outcome.is_ok();
        match outcome {
            Err(error) if error.code() != SqlState::READ_ONLY_SQL_TRANSACTION => {
                lock(&db.changes.view_problems).insert(view.id, (cx.now(), error))
            }
            _ => lock(&db.changes.view_problems).remove(&view.id),
        };
    }
    are_done
}

async fn fold_and_commit(db: &Arc<DatabaseState>, cx: &Cx, view: &Table) -> Result<()> {
    db.require_leader("maintain a view").and(db.store.refuse_if_read_only())?;
    let session = &SessionHandle::new(db.clone(), INTERNAL_SESSION_ID);
    let mut state = session.slot.take()?;
    state.mark_succeeded();
    let mut scope = run::scope_at(session, cx, &mut state, Some(Isolation::RepeatableRead))?;
    let txn = scope.txn.clone();
    txn.set_lock_timeout(Some(LOCK_TIMEOUT_MICROS));
    // A crash loses a fold only together with all later commits.
    txn.set_durability(Durability::None);
    lock_view(cx, &txn, view).await?;
    txn.restart_snapshot()?;
    let catalog = bind::catalog(db, cx, &mut scope).await?;
    let catalog = scope.view.of(&catalog);
    let Some(view) = catalog.table_by_id(view.id.0) else { return Ok(()) };
    let query = orrery_sql::maintain::of_view(&catalog, view)?;
    let context =
        Running { session, cx, state: &mut state, scope: &mut scope, deadline: None, is_implicit: true }
            .context(&catalog, &[], &[])?;
    let storage =
        Fold::new(db, &context, &query, &txn, Storage::open(cx, &txn, &txn, view).await?).run().await?;
    storage.save_progress()?;
    db.changed_rows.add(view.id, storage.written_count);
    txn.commit(cx).await.map(drop)
}

async fn lock_view(cx: &Cx, txn: &Txn, view: &Table) -> Result<()> {
    txn.lock_table(cx, view.id, TableLock::RowExclusive, Wait::Block).await?;
    txn.lock(cx, CHANGE_READERS, &view.reader_key(), RowLock::Update, Wait::Block).await.map(drop)
}

/// For an erasure, under READ COMMITTED: empties a view, which the next fold builds anew. Returns its trees.
pub(super) async fn clear(running: &mut Running<'_>, view: &Table) -> Result<Vec<TreeId>> {
    let (cx, txn) = (running.cx, running.scope.txn.clone());
    lock_view(cx, &txn, view).await?;
    let catalog = super::erase::current_catalog(running).await?;
    let Some(view) = catalog.table_by_id(view.id.0) else { return Ok(Vec::new()) };
    let mut storage = Storage::open(cx, &txn, &txn, view).await?;
    storage.clear().await?;
    // A message may quote a value.
    lock(&running.session.db.changes.view_problems).remove(&view.id);
    storage.save_progress().map(|()| trees_of(view).collect())
}

fn trees_of(view: &Table) -> impl Iterator<Item = TreeId> {
    view.indexes.iter().map(|it| it.tree).chain([view.tree]).chain(view.group_tree())
}

/// `orrery.maintained_views`
pub(super) async fn status(environment: &StatementEnvironment, cx: &Cx) -> Result<Vec<Vec<Datum>>> {
    let StatementEnvironment { db, catalog, txn, .. } = environment;
    let (end, mut rows) = (txn.change_position(cx).await?, Vec::new());
    for view in Vec::from_iter(catalog.maintained_views()) {
        let progress = Progress::read(cx, txn, view).await?;
        // A message may quote a value.
        let problem = lock(&db.changes.view_problems)
            .get(&view.id)
            .filter(|_| catalog.require_owner(view.id.0).is_ok())
            .map(|it| it.1.message().into());
        rows.push(vec![
            Datum::Text(catalog.shown_name(&view.name).into()),
            progress.position().map_or(Datum::Null, |it| Datum::Int8(end.0.saturating_sub(it.0) as i64)),
            Datum::Int8(progress.rebuild_count),
            problem.map_or(Datum::Null, Datum::Text),
        ]);
    }
    Ok(rows)
}
