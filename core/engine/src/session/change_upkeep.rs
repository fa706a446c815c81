//! The background work of changes: folding views, trimming the change log, and releasing the snapshots of live queries. In a cluster only
//! the leader does the first two.

use crate::state::catalog_cache;
use crate::state::changes::{Wakeup, trim, wait_for_commit};
use crate::state::database::DatabaseState;
use crate::state::jobs::owner_session::GRACE_MICROS;
use crate::state::jobs::{Job, beside};
use crate::statement::maintained::{self, fold_as_owner, job_of};
use orrery_base::kv::Transaction;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Result, Timestamp};
use orrery_store::{CHANGE_TREES, TreeWatch};
use orrery_types::catalog::trees::{CHANGE_RELATIONS, VIEWS};
use orrery_types::catalog::{Catalog, Table};
use std::sync::Arc;
use std::task::Poll;

const TRIM_PAUSE_MICROS: Micros = 5_000_000;

/// A reader of a view folds the changes of at most about this long.
const FOLD_PAUSE_MICROS: Micros = 100_000;
/// A fold that fails may have read whole tables.
const RETRY_PAUSE_MICROS: Micros = 30_000_000;

/// When a job that follows commits runs again. Its first run is at once.
struct Schedule {
    watch: Arc<TreeWatch>,
    /// There is nothing to do until a commit after this time.
    done_through: Option<Timestamp>,
    /// It runs at this time even without a commit.
    retry_at: Option<Micros>,
    pause_micros: Micros,
}

impl Schedule {
    fn new(watch: Arc<TreeWatch>) -> Schedule {
        Schedule { watch, done_through: None, retry_at: None, pause_micros: 0 }
    }

    async fn wait(&mut self, db: &DatabaseState, cx: &Cx) {
        let retry_at = self.retry_at.take().filter(|_| db.has_timer());
        if let Some(seen) = self.done_through.take() {
            match wait_for_commit(cx, &self.watch, seen, retry_at).await {
                // Only the end of the background task expires these watches or cancels the wait.
                Ok(Wakeup::Expired) | Err(_) => std::future::pending().await,
                Ok(Wakeup::Commit | Wakeup::Timeout) => {}
            }
        }
        pause(db, cx, self.pause_micros).await;
    }
}

pub(super) struct FoldViews {
    schedule: Schedule,
    /// The folds that take long. They go on beside the others.
    slow: Vec<BoxFuture<'static, ()>>,
}

impl FoldViews {
    pub(super) fn new(db: &DatabaseState) -> FoldViews {
        FoldViews {
            schedule: Schedule::new(db.store.watch_trees([CHANGE_TREES[0], VIEWS])),
            slow: Vec::new(),
        }
    }

    /// Returns whether the view can wait for the next commit, or for its retry.
    async fn fold(
        &mut self,
        db: &Arc<DatabaseState>,
        cx: &Cx,
        catalog: &Arc<Catalog>,
        view: &Arc<Table>,
    ) -> bool {
        let began = cx.now();
        let status = db.store.jobs.status(job_of(view));
        if status.running_since.is_some() {
            return false;
        }
        if let Some(failure) =
            status.current_failure().filter(|failure| began.abs_diff(failure.time) < RETRY_PAUSE_MICROS)
        {
            let retry_at = failure.time + RETRY_PAUSE_MICROS;
            self.schedule.retry_at = self.schedule.retry_at.into_iter().chain([retry_at]).min();
            return true;
        }
        let mut folding = Box::pin(recorded_fold(db.clone(), cx.clone(), catalog.clone(), view.clone()));
        let within_grace = std::future::poll_fn(|context| match folding.as_mut().poll(context) {
            Poll::Pending if cx.now().abs_diff(began) >= GRACE_MICROS => Poll::Ready(None),
            outcome => outcome.map(Some),
        });
        let outcome = beside(&mut self.slow, within_grace).await;
        if outcome.is_none() {
            self.slow.push(Box::pin(async move {
                folding.await;
            }));
        }
        outcome == Some(true)
    }
}

impl Job for FoldViews {
    const NAME: &'static str = maintained::JOB_NAME;
    /// The slow folds stand still during a pause.
    const BACKOFF_MICROS_MAX: Micros = GRACE_MICROS;

    async fn due(&mut self, db: &Arc<DatabaseState>, cx: &Cx) {
        beside(&mut self.slow, self.schedule.wait(db, cx)).await
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        let seen = db.store.published();
        let began = cx.now();
        let mut are_done = true;
        self.schedule.pause_micros = FOLD_PAUSE_MICROS;
        if !db.is_writable() {
            // It may become the leader without a further commit.
            self.schedule.retry_at = has_log(db).then_some(began + TRIM_PAUSE_MICROS);
        } else if has_log(db) {
            let catalog = beside(&mut self.slow, catalog_cache::newest(db, cx)).await?;
            for view in Vec::from_iter(catalog.maintained_views()) {
                are_done &= self.fold(db, cx, &catalog, view).await;
            }
        }
        // Folds take at most a fifth of the time.
        self.schedule.pause_micros =
            cx.now().saturating_sub(began).saturating_mul(4).clamp(FOLD_PAUSE_MICROS, TRIM_PAUSE_MICROS);
        self.schedule.done_through = are_done.then_some(seen);
        Ok(())
    }
}

/// Returns whether it has succeeded.
async fn recorded_fold(db: Arc<DatabaseState>, cx: Cx, catalog: Arc<Catalog>, view: Arc<Table>) -> bool {
    db.store.jobs.begin(job_of(&view), cx.now());
    let outcome = fold_as_owner(&db, &cx, &catalog, &view, maintained::TimeLimit::OfOwner).await;
    db.store.jobs.record(job_of(&view), outcome, cx.now()).is_some()
}

pub(super) struct RenewBaselines;

impl Job for RenewBaselines {
    const NAME: &'static str = "live query snapshots";

    async fn due(&mut self, db: &Arc<DatabaseState>, cx: &Cx) {
        std::future::poll_fn(|context| db.changes.baselines.poll_any(context.waker())).await;
        pause(db, cx, TRIM_PAUSE_MICROS).await;
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, _: &Cx) -> Result<()> {
        db.changes.baselines.renew(db);
        Ok(())
    }
}

pub(super) struct TrimChangeLog {
    schedule: Schedule,
}

impl TrimChangeLog {
    pub(super) fn new(db: &DatabaseState) -> TrimChangeLog {
        TrimChangeLog { schedule: Schedule::new(db.store.watch_trees(CHANGE_TREES)) }
    }
}

impl Job for TrimChangeLog {
    const NAME: &'static str = "change log trim";

    async fn due(&mut self, db: &Arc<DatabaseState>, cx: &Cx) {
        self.schedule.wait(db, cx).await
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        let seen = db.store.published();
        self.schedule.pause_micros = TRIM_PAUSE_MICROS;
        let is_empty = !has_log(db) || db.is_writable() && !trim::trim(db, cx).await?;
        self.schedule.done_through = is_empty.then_some(seen);
        Ok(())
    }
}

fn has_log(db: &DatabaseState) -> bool {
    db.snapshot().is_ok_and(|it| {
        it.estimated_row_count(CHANGE_TREES[0]) > 0 || it.estimated_row_count(CHANGE_RELATIONS) > 0
    })
}

async fn pause(db: &DatabaseState, cx: &Cx, micros: Micros) {
    let (since, watch) = (cx.now(), db.store.watch_trees(CHANGE_TREES));
    std::future::poll_fn(|context| {
        // The clock may have been set back.
        if cx.now().abs_diff(since) >= micros {
            return Poll::Ready(());
        }
        // Without threads, a timer would make a statement that waits for a lock sleep for ever.
        if db.has_timer() {
            cx.wake_no_later_than(since + micros);
        } else {
            watch.poll_after(watch.written_at(), context.waker());
        }
        Poll::Pending
    })
    .await
}
