//! The background work of changes: folding views, trimming the change log, and releasing the snapshots of live queries. In a cluster only
//! the leader does the first two.

use crate::state::changes::{trim, wait_for_commit};
use crate::state::database::DatabaseState;
use crate::statement::maintained::fold_all;
use orrery_base::kv::Transaction;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx};
use orrery_store::CHANGE_TREES;
use orrery_types::catalog::Table;
use orrery_types::catalog::trees::{CHANGE_RELATIONS, VIEWS};
use std::sync::Arc;
use std::task::Poll;

const TRIM_PAUSE_MICROS: Micros = 5_000_000;

/// A reader of a view folds the changes of at most about this long.
const FOLD_PAUSE_MICROS: Micros = 100_000;
/// A fold that fails may have read whole tables.
const RETRY_PAUSE_MICROS: Micros = 30_000_000;

/// It never returns.
pub(super) async fn run_in_background(db: &Arc<DatabaseState>, cx: &Cx) {
    let mut tasks: [BoxFuture<'_, ()>; 3] = [
        Box::pin(fold_in_background(db, cx)),
        Box::pin(trim_in_background(db, cx)),
        Box::pin(renew_baselines(db, cx)),
    ];
    std::future::poll_fn(|context| {
        if tasks.iter_mut().all(|it| it.as_mut().poll(context).is_pending()) {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    })
    .await
}

async fn fold_in_background(db: &Arc<DatabaseState>, cx: &Cx) {
    let watch = db.store.watch_trees([CHANGE_TREES[0], VIEWS]);
    loop {
        let (seen, began) = (db.store.published(), cx.now());
        let is_due = |view: &Table| {
            lock(&db.changes.view_problems)
                .get(&view.id)
                .is_none_or(|it| began.abs_diff(it.0) >= RETRY_PAUSE_MICROS)
        };
        let are_done = !has_log(db)
            || Box::pin(fold_all(db, cx, is_due)).await && lock(&db.changes.view_problems).is_empty();
        // Folds take at most a fifth of the time.
        let rest =
            cx.now().saturating_sub(began).saturating_mul(4).clamp(FOLD_PAUSE_MICROS, TRIM_PAUSE_MICROS);
        if are_done {
            drop(wait_for_commit(cx, &watch, seen, None).await);
        }
        pause(db, cx, rest).await;
    }
}

async fn renew_baselines(db: &DatabaseState, cx: &Cx) {
    loop {
        std::future::poll_fn(|context| db.changes.baselines.poll_any(context.waker())).await;
        pause(db, cx, TRIM_PAUSE_MICROS).await;
        db.changes.baselines.renew(db);
    }
}

fn has_log(db: &DatabaseState) -> bool {
    db.snapshot().is_ok_and(|it| {
        it.estimated_row_count(CHANGE_TREES[0]) > 0 || it.estimated_row_count(CHANGE_RELATIONS) > 0
    })
}

async fn trim_in_background(db: &Arc<DatabaseState>, cx: &Cx) {
    let watch = db.store.watch_trees(CHANGE_TREES);
    loop {
        let seen = db.store.published();
        if !has_log(db)
            || is_writable(db) && Box::pin(trim::trim(db, cx)).await.is_ok_and(|has_commits| !has_commits)
        {
            drop(wait_for_commit(cx, &watch, seen, None).await);
        }
        pause(db, cx, TRIM_PAUSE_MICROS).await;
    }
}

fn is_writable(db: &DatabaseState) -> bool {
    !db.store.is_following() && db.store.refuse_if_read_only().is_ok()
}

async fn pause(db: &DatabaseState, cx: &Cx, micros: Micros) {
    let (since, watch) = (cx.now(), db.store.watch_trees(CHANGE_TREES));
    std::future::poll_fn(|context| {
        // The clock may have been set back.
        if cx.now().abs_diff(since) >= micros {
            return Poll::Ready(());
        }
        // Without threads, a timer would make a statement that waits for a lock sleep for ever.
        if db.monitor_host.get().is_some_and(|it| it.has_timer) {
            cx.wake_no_later_than(since + micros);
        } else {
            watch.poll_after(watch.written_at(), context.waker());
        }
        Poll::Pending
    })
    .await
}
