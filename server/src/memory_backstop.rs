//! Ends a statement whose memory grows where the engine does not count it. It goes by the allocator's counts after each slice.
//!
//! A statement also fills its database's caches, and other threads free some of what it allocates. So it ends only when both its own
//! allocations and the whole process have grown by more than its limit and the database's `memory` together.

use orrery_base::governor::out_of_memory;
use orrery_base::task::Cancel;
use orrery_drivers::counting_allocator::{process_bytes, thread_bytes};
use orrery_store::Store;
use std::sync::{Arc, Weak};

/// Watches the tasks of one session.
pub(crate) struct MemoryBackstop {
    limit_bytes: usize,
    store: Weak<Store>,
    task_bytes: isize,
    /// The least that the process has held since the task began.
    process_bytes_min: isize,
}

impl MemoryBackstop {
    pub(crate) fn new(limit_bytes: usize, store: &Arc<Store>) -> MemoryBackstop {
        MemoryBackstop { limit_bytes, store: Arc::downgrade(store), task_bytes: 0, process_bytes_min: 0 }
    }

    pub(crate) fn begin_task(&mut self) {
        self.task_bytes = 0;
        self.process_bytes_min = process_bytes();
    }

    /// Counts what `work` leaves allocated.
    pub(crate) fn count<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let before = thread_bytes();
        let result = work();
        self.task_bytes = self.task_bytes.saturating_add(thread_bytes().wrapping_sub(before)).max(0);
        result
    }

    /// Cancels the task with 53200 if it is past the limit.
    pub(crate) fn enforce(&mut self, cancel: &Cancel) {
        let process_bytes = process_bytes();
        self.process_bytes_min = self.process_bytes_min.min(process_bytes);
        let growth = self.task_bytes.min(process_bytes - self.process_bytes_min);
        let Some(excess) = growth.unsigned_abs().checked_sub(self.limit_bytes) else { return };
        if self.store.upgrade().is_some_and(|store| excess > store.memory_bytes()) {
            let detail =
                format!("The statement has taken more than its limit of {} MiB.", self.limit_bytes >> 20);
            cancel.cancel_with(out_of_memory().with_detail(detail));
        }
    }
}
