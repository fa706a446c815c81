//! Beside the sessions of a run whose commits answer before they are durable: a sync follows within the interval, so what was
//! acknowledged longer ago survives a crash, whatever the clock says.

use super::kv::{self, Shared};
use orrery_base::Cx;
use orrery_base::task::lock;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;

/// Goes on until the epoch ends. `interval_micros`: the interval, and what the disk may take beside it.
pub async fn watch(cx: Cx, shared: Arc<Shared>, interval_micros: u64) {
    while !shared.stop_checkpoints.load(Ordering::Relaxed) {
        let acked = lock(&shared.log).history.newest_acked;
        let mut is_asked = false;
        // Nothing else wakes this task, so it is polled again when so much time has passed.
        std::future::poll_fn(|_| {
            if std::mem::replace(&mut is_asked, true) {
                return Poll::Ready(());
            }
            cx.wake_no_later_than(cx.now() + interval_micros);
            Poll::Pending
        })
        .await;
        if !shared.store.is_poisoned() {
            kv::record_durable(&shared, acked);
        }
    }
}
