//! The background work of the change log. In a cluster only the leader does it.

use crate::state::changes::{trim, wait_for_commit};
use crate::state::database::DatabaseState;
use orrery_base::Cx;
use orrery_base::time::Micros;
use orrery_store::CHANGE_TREES;
use std::sync::Arc;
use std::task::Poll;

const TRIM_PAUSE_MICROS: Micros = 5_000_000;

/// It never returns.
pub(super) async fn trim_in_background(db: &Arc<DatabaseState>, cx: &Cx) {
    let watch = db.store.watch_trees(CHANGE_TREES);
    loop {
        let seen = db.store.published();
        let has_log = db.snapshot().is_ok_and(|it| it.trees().contains(&CHANGE_TREES[0]));
        if !has_log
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
