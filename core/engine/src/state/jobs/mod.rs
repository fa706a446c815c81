//! The runner of the engine's background jobs (`docs/operating/monitoring.md`). A job says when it is due and does one round of work. The runner
//! records each outcome, and pauses a job that fails.

pub(crate) mod owner_session;

use crate::state::database::DatabaseState;
use orrery_base::jobs::{JobId, JobStatus};
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Result};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;

pub(crate) const SECOND_MICROS: Micros = 1_000_000;
/// The pause after a first failure. It doubles with each further one.
const BACKOFF_MICROS_MIN: Micros = SECOND_MICROS / 20;

pub(crate) trait Job: Send {
    /// As `orrery.jobs` shows it.
    const NAME: &'static str;
    const BACKOFF_MICROS_MAX: Micros = 60 * SECOND_MICROS;

    /// Waits until there may be work.
    fn due(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> impl Future<Output = ()> + Send;

    fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> impl Future<Output = Result<()>> + Send;
}

/// Runs a job whenever it is due. The future never ends.
pub(crate) fn keep_running<'a, J: Job + 'a>(
    mut job: J,
    db: &'a Arc<DatabaseState>,
    cx: &'a Cx,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let log = &db.store.jobs;
        loop {
            job.due(db, cx).await;
            // A job would take the rows that a restore has loaded so far for all.
            if db.store.may_have_former_layout() && Box::pin(db.is_restoring(cx)).await {
                sleep(cx, SECOND_MICROS).await;
                continue;
            }
            log.begin(J::NAME, cx.now());
            log.record(J::NAME, Box::pin(job.run(db, cx)).await, cx.now());
            match log.status(J::NAME).failure_streak.checked_sub(1) {
                // A job that is always due must not keep the thread.
                None => cx.yield_now().await,
                Some(doublings) => {
                    // Without threads, a statement that waits for a lock sleeps through the pause.
                    let longest = if db.has_timer() { J::BACKOFF_MICROS_MAX } else { SECOND_MICROS };
                    sleep(cx, (BACKOFF_MICROS_MIN << doublings.min(20)).min(longest)).await;
                }
            }
        }
    })
}

/// Polls `others` for as long as `main` takes, and removes those that end.
pub(crate) async fn beside<T>(others: &mut Vec<BoxFuture<'_, ()>>, main: impl Future<Output = T>) -> T {
    let mut main = std::pin::pin!(main);
    std::future::poll_fn(|context| {
        let end = main.as_mut().poll(context);
        if end.is_pending() {
            others.retain_mut(|other| other.as_mut().poll(context).is_pending());
        }
        end
    })
    .await
}

pub(crate) async fn sleep(cx: &Cx, micros: Micros) {
    let since = cx.now();
    std::future::poll_fn(|_| {
        // The clock may have been set back.
        if cx.now().abs_diff(since) >= micros {
            return Poll::Ready(());
        }
        cx.wake_no_later_than(since.saturating_add(micros));
        Poll::Pending
    })
    .await
}

impl DatabaseState {
    /// All jobs that have run. It forgets those of dropped relations.
    pub(crate) fn jobs(&self) -> BTreeMap<JobId, JobStatus> {
        if let Some((_, catalog)) = self.schema.current_with_epoch() {
            self.store.jobs.retain(|job| job.relation.is_none_or(|id| catalog.table_by_id(id).is_some()));
        }
        self.store.jobs.list()
    }

    /// A job's name with that of its relation.
    pub(crate) fn describe_job(&self, job: JobId) -> String {
        let with_relation = |id| {
            let catalog = self.schema.last_known()?;
            Some(format!("{}: {}", job.name, catalog.shown_name(&catalog.table_by_id(id)?.name)))
        };
        job.relation.and_then(with_relation).unwrap_or_else(|| job.name.to_owned())
    }

    /// Whether a job may wake again and again while the database is idle. Without threads, that would make a statement that waits for
    /// a lock sleep for ever.
    pub(crate) fn has_timer(&self) -> bool {
        self.monitor_host.get().is_some_and(|host| host.has_timer)
    }

    /// See [`orrery_store::Store::pending_restore`]. If that cannot be read, the job finds out why.
    async fn is_restoring(&self, cx: &Cx) -> bool {
        self.store.pending_restore(cx).await.is_ok_and(|pending| pending.is_some())
    }

    /// Whether the jobs that write run here: not on a cluster's follower.
    pub(crate) fn is_writable(&self) -> bool {
        !self.store.is_following() && self.store.refuse_if_read_only().is_ok()
    }

    /// Records the outcome of a step without which its caller can go on.
    pub(crate) fn best_effort<T>(&self, cx: &Cx, job: &'static str, outcome: Result<T>) -> Option<T> {
        self.store.jobs.record(job, outcome, cx.now())
    }
}
