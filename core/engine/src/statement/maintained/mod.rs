//! Incrementally maintained views (docs/guides/views.md). Writers only add to the change log. A *fold* applies the changes to a view's rows.
//!
//! - VIEW1: the stored rows are the query's result at the stored position of the change log. Both change in one commit.
//! - VIEW2: a reader folds the later changes of its snapshot, and its own, in a scratch transaction that it never commits.
//! - VIEW3: a fold locks nothing but its view, so it makes no writer wait.
//! - VIEW4: a continuous aggregate is its query over the present rows, merged with the groups of its [`expired`] rows. So it can always be rebuilt.

pub(super) mod expired;
mod fold;
mod hooks;
mod storage;

pub(super) use hooks::MaintainedViews;

use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::jobs::owner_session::GRACE_MICROS;
use crate::state::session::SessionHandle;
use crate::statement::environment::StatementEnvironment;
use crate::statement::run::Running;
use crate::statement::{bind, run};
use fold::Fold;
use orrery_base::SqlState;
use orrery_base::jobs::JobId;
use orrery_base::kv::{Isolation, KeyRange, ReadMode, RowLock, TableLock, Transaction, Wait};
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, TreeId, injected_bug};
use orrery_exec::ExecContext;
use orrery_exec::incremental::Overlay;
use orrery_store::{Durability, Txn};
use orrery_types::catalog::trees::CHANGE_READERS;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use std::sync::Arc;
use storage::{Progress, Storage};

pub(crate) const JOB_NAME: &str = "view maintenance";

const BRIEF_MICROS: Micros = 5_000_000;
const DOUBLING_COUNT_MAX: u32 = 12;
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

/// What ends a fold that takes long.
#[derive(Clone, Copy)]
pub(crate) enum TimeLimit {
    /// The owner's `statement_timeout`. It doubles with each failure, so that a large view is built in the end.
    OfOwner,
    /// Only the timeout of the statement that waits for it.
    OfCaller,
    /// [`BRIEF_MICROS`], for a statement that is about something else.
    Brief,
}

/// The job that folds a view.
pub(crate) fn job_of(view: &Table) -> JobId {
    JobId { name: JOB_NAME, relation: Some(view.id.0) }
}

/// Folds the views for a user's statement, which may have `named` one. It leaves the others to the background if they are slow.
/// What fails is in `orrery.maintained_views`, and readers meet it themselves.
pub(crate) async fn fold_all(db: &Arc<DatabaseState>, cx: &Cx, named: Option<&str>) {
    let Some(catalog) = db.best_effort(cx, JOB_NAME, catalog_cache::newest(db, cx).await) else { return };
    for view in Vec::from_iter(catalog.maintained_views()) {
        let status = db.store.jobs.status(job_of(view));
        let is_slow = status.running_since.is_some_and(|since| cx.now().abs_diff(since) >= GRACE_MICROS)
            || status
                .current_failure()
                .is_some_and(|failure| failure.error.code() == SqlState::QUERY_CANCELED);
        let time_limit = match named {
            Some(name) if name == orrery_types::names::last(&view.name) => TimeLimit::OfCaller,
            _ if is_slow => continue,
            _ => TimeLimit::Brief,
        };
        let outcome = Box::pin(fold_as_owner(db, cx, &catalog, view, time_limit)).await;
        // Neither a cancelled caller nor the wait for a fold in the background is a failure of the view.
        if cx.check_cancel().is_ok() && db.store.jobs.status(job_of(view)).running_since.is_none() {
            db.store.jobs.record(job_of(view), outcome, cx.now());
        }
    }
}

/// Folds one view in a session and a transaction of its own.
pub(crate) async fn fold_as_owner(
    db: &Arc<DatabaseState>,
    cx: &Cx,
    catalog: &Catalog,
    view: &Arc<Table>,
    time_limit: TimeLimit,
) -> Result<()> {
    db.require_leader("maintain a view").and(db.store.refuse_if_read_only())?;
    let session = SessionHandle::of_owner(db, catalog, JOB_NAME, view)?;
    let view = view.clone();
    session.run_as_job(cx, session.task(|session, cx| fold_task(session, cx, view, time_limit))).await
}

/// It is boxed, because a statement awaits it and it runs statements.
fn fold_task(
    session: SessionHandle,
    cx: Cx,
    view: Arc<Table>,
    time_limit: TimeLimit,
) -> orrery_base::BoxFuture<'static, Result<()>> {
    Box::pin(async move { fold_and_commit(&session, &cx, &view, time_limit).await })
}

async fn fold_and_commit(
    session: &SessionHandle,
    cx: &Cx,
    view: &Table,
    time_limit: TimeLimit,
) -> Result<()> {
    let db = &session.db;
    let mut state = session.slot.take()?;
    state.mark_succeeded();
    let doublings = db.store.jobs.status(job_of(view)).failure_streak.min(DOUBLING_COUNT_MAX);
    let time_allowed = match time_limit {
        TimeLimit::OfOwner => state.deadline(|| 0).map(|timeout| timeout.saturating_mul(1 << doublings)),
        TimeLimit::OfCaller => None,
        TimeLimit::Brief => Some(BRIEF_MICROS),
    };
    cx.set_deadline(time_allowed.map(|time| cx.now().saturating_add(time)));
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
    let sources = Vec::from_iter(query.tables().iter().cloned());
    let trail = super::audit::begin_maintenance(session, cx, &mut state, &catalog, (view, &sources)).await?;
    let folding = async {
        let storage =
            Fold::new(db, &context, &query, &txn, Storage::open(cx, &txn, &txn, view).await?).run().await?;
        storage.save_progress()?;
        db.changed_rows.add(view.id, storage.written_count);
        txn.commit(cx).await.map(|_| storage.written_count)
    };
    let outcome: Result<u64> = folding.await;
    if let Some(trail) = trail {
        trail.end(outcome.as_ref().map(|row_count| Some(*row_count)));
    }
    outcome.map(drop)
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
    // The erased rows may be why it failed, so it need not wait for its retry.
    running.session.db.store.jobs.retain(|job| job != job_of(view));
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
        let status = db.store.jobs.status(job_of(view));
        let problem = status
            .current_failure()
            .filter(|_| catalog.require_owner(view.id.0).is_ok())
            .map(|failure| failure.error.message().into());
        rows.push(vec![
            Datum::Text(catalog.shown_name(&view.name).into()),
            progress.position().map_or(Datum::Null, |it| Datum::Int8(end.0.saturating_sub(it.0) as i64)),
            Datum::Int8(progress.rebuild_count),
            problem.map_or(Datum::Null, Datum::Text),
        ]);
    }
    Ok(rows)
}
