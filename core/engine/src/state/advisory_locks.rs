//! A session's advisory locks (`pg_advisory_lock`) and `pg_sleep`. The lock owner is created on first use and
//! releases its locks when the session ends.

use crate::state::activity::SessionActivity;
use crate::state::database::DatabaseState;
use orrery_base::governor::out_of_memory;
use orrery_base::kv::{AdvisoryKey, Wait};
use orrery_base::task::lock;
use orrery_base::{Cx, Result};
use orrery_expr::functions::{AdvisoryAction, AdvisoryCall};
use orrery_store::{SessionLocks, Txn};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::task::Poll;

/// About what one lock takes.
const LOCK_BYTES: usize = 400;

/// A shared handle to the session's lock owner. A clone that outlives the session cannot keep a lock after
/// it.
#[derive(Clone, Default)]
pub(crate) struct Advisory(Arc<Mutex<Option<Arc<SessionLocks>>>>);

impl Advisory {
    /// The session's locks, if it ever asked for one.
    pub(crate) fn known(&self) -> Option<Arc<SessionLocks>> {
        lock(&self.0).clone()
    }

    fn locks(&self, db: &DatabaseState) -> Arc<SessionLocks> {
        lock(&self.0).get_or_insert_with(|| Arc::new(SessionLocks::new(&db.store))).clone()
    }

    /// Releases all locks, because the session ends.
    pub(crate) fn end(&self) {
        if let Some(locks) = lock(&self.0).take() {
            locks.unlock_all();
        }
    }

    /// Performs an advisory-lock function for each key in order. It suspends while it waits for a lock.
    /// Errors: 53200 if the session's locks would take more than `limit_bytes`.
    pub(crate) async fn call(
        &self,
        db: &DatabaseState,
        activity: &SessionActivity,
        txn: &Arc<Txn>,
        cx: &Cx,
        call: &AdvisoryCall,
        limit_bytes: usize,
    ) -> Result<Vec<i64>> {
        let locks = self.locks(db);
        activity.advisory.store(locks.owner().0, Ordering::Relaxed);
        if call.action == AdvisoryAction::UnlockAll {
            locks.unlock_all();
        }
        let mut answers = Vec::with_capacity(call.keys.len());
        for &key in &call.keys {
            if let (AdvisoryAction::Sleep | AdvisoryAction::SleepUntil, AdvisoryKey::One(micros)) =
                (call.action, key)
            {
                let micros = u64::try_from(micros).unwrap_or(0);
                let passed = if call.action == AdvisoryAction::Sleep { 0 } else { cx.now() };
                sleep(cx, micros.saturating_sub(passed)).await?;
                continue;
            }
            if matches!(call.action, AdvisoryAction::Lock | AdvisoryAction::Try)
                && locks.count() > limit_bytes / LOCK_BYTES
            {
                return Err(out_of_memory()
                    .with_detail(format!("The session holds {} advisory locks.", locks.count())));
            }
            let wanted = (key, call.mode, call.scope);
            answers.push(i64::from(match call.action {
                AdvisoryAction::Lock => txn.lock_advisory(cx, &locks, wanted, Wait::Block).await?,
                AdvisoryAction::Try => txn.lock_advisory(cx, &locks, wanted, Wait::Skip).await?,
                AdvisoryAction::Sleep | AdvisoryAction::SleepUntil => false,
                AdvisoryAction::Unlock | AdvisoryAction::UnlockAll => locks.unlock(key, call.mode),
            }));
        }
        Ok(answers)
    }
}

/// Suspends for `micros`. Errors: 57014.
async fn sleep(cx: &Cx, micros: u64) -> Result<()> {
    let mut until = cx.now().saturating_add(micros);
    std::future::poll_fn(|context| {
        // If the clock was set back, the sleep must not get longer.
        until = cx.now().saturating_add(micros).min(until);
        if cx.now() >= until {
            return Poll::Ready(Ok(()));
        }
        if let Err(error) = cx.check_cancel() {
            return Poll::Ready(Err(error));
        }
        cx.wake_no_later_than(until);
        cx.wake_on_cancel(context.waker());
        Poll::Pending
    })
    .await
}
