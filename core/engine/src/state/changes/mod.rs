//! The engine's side of the change log (`core/store/src/changes`): one reader for replication, change streams and maintained views, and
//! the trimming of what none of them needs.

pub(crate) mod baselines;
pub(crate) mod reader;
pub(crate) mod timelines;
pub(crate) mod trim;

use crate::state::database::DatabaseState;
use orrery_base::kv::Isolation;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, Timestamp};
use orrery_store::{Lsn, TreeWatch, Txn, TxnOptions};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::task::Poll;

pub(crate) const KEPT_BYTES_DEFAULT: u64 = 1 << 30;

pub(crate) struct ChangeLog {
    /// Readers that lag by more lose their place.
    pub(crate) kept_bytes_max: AtomicU64,
    holds: Mutex<Vec<Weak<AtomicU64>>>,
    pub(crate) baselines: baselines::Baselines,
}

/// Keeps this node from trimming the log beyond a position, for a reader that stores none.
pub(crate) struct Hold(Arc<AtomicU64>);

impl Default for ChangeLog {
    fn default() -> Self {
        ChangeLog {
            kept_bytes_max: KEPT_BYTES_DEFAULT.into(),
            holds: Mutex::default(),

            baselines: Default::default(),
        }
    }
}

impl ChangeLog {
    /// It holds everything until it is moved. Take it before the snapshot whose position it will get.
    pub(crate) fn hold(&self) -> Hold {
        let (hold, mut holds) = (Arc::default(), lock(&self.holds));
        holds.retain(|it| it.strong_count() > 0);
        holds.push(Arc::downgrade(&hold));
        Hold(hold)
    }

    fn oldest_hold(&self) -> Option<Lsn> {
        lock(&self.holds).iter().filter_map(Weak::upgrade).map(|it| Lsn(it.load(Ordering::SeqCst))).min()
    }
}

impl Hold {
    pub(crate) fn move_to(&self, position: Lsn) {
        self.0.store(position.0, Ordering::SeqCst);
    }
}

impl DatabaseState {
    /// A read-only transaction on the newest snapshot. Errors: 57P03.
    pub(crate) fn snapshot(&self) -> Result<Arc<Txn>> {
        self.store.begin(TxnOptions { isolation: Isolation::RepeatableRead, read_only: true })
    }
}

/// Why [`wait_for_commit`] has returned.
#[must_use]
pub(crate) enum Wakeup {
    Commit,
    /// The roles have changed or the store has closed. Waiting on the same watch again would return at once.
    Expired,
    Timeout,
}

/// Waits for a commit after `snapshot` to the watched trees, at most until `until`. Errors: 57014.
pub(crate) async fn wait_for_commit(
    cx: &Cx,
    watch: &TreeWatch,
    snapshot: Timestamp,
    until: Option<Micros>,
) -> Result<Wakeup> {
    std::future::poll_fn(|context| {
        cx.wake_on_cancel(context.waker());
        cx.check_cancel()?;
        if watch.poll_after(snapshot, context.waker()) {
            return Poll::Ready(Ok(if watch.has_expired() { Wakeup::Expired } else { Wakeup::Commit }));
        }
        if until.is_some_and(|until| cx.now() >= until) {
            return Poll::Ready(Ok(Wakeup::Timeout));
        }
        until.inspect(|it| cx.wake_no_later_than(*it));
        Poll::Pending
    })
    .await
}

/// Whether an expression failed. Over changes it may do so for rows that are in no snapshot together, so only the whole query tells.
pub(crate) fn is_of_values(error: &orrery_base::Error) -> bool {
    error.code().0.starts_with(b"22")
}

/// Has the changes of a join planned again once a table has grown fourfold.
pub(crate) fn follow_sizes(
    query: &orrery_plan::incremental::IncrementalQuery,
    txn: &dyn orrery_base::kv::Transaction,
) {
    if !query.is_linear() {
        query.follow_sizes(&|table| txn.estimated_row_count(table.tree));
    }
}

/// Waits until the visible commits are durable; a cluster shows no others. No position may reach a client before that: after a crash, it
/// would name other changes.
pub(crate) async fn make_durable(db: &DatabaseState, cx: &Cx) -> Result<()> {
    if db.store.member().is_none() && !orrery_base::injected_bug!(db.hooks, ChangeLogSendsUnsynced) {
        db.store.durable_through(cx).await?;
    }
    Ok(())
}
