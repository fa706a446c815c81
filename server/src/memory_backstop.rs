//! Ends a statement whose memory grows where the engine does not count it. It goes by the allocator's counts, after each slice and
//! wherever a long step looks for a cancellation.
//!
//! A statement also fills its database's caches, and other threads free some of what it allocates. So it ends only when both its own
//! allocations and the whole process have grown by more than its limit and the database's `memory` together.

use orrery_base::Result;
use orrery_base::governor::out_of_memory;
use orrery_base::task::Watchdog;
use orrery_drivers::counting_allocator::{process_bytes, start_counting, thread_bytes};
use orrery_store::Store;
use std::cell::Cell;
use std::sync::atomic::{AtomicIsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};

thread_local! {
    /// The thread's count at the beginning of the slice that it is in.
    static SLICE_START: Cell<Option<isize>> = const { Cell::new(None) };
}

/// Watches the tasks of one session.
pub(crate) struct MemoryBackstop {
    limit_bytes: usize,
    store: Weak<Store>,
    /// What the task and its sub-tasks have left allocated.
    task_bytes: AtomicIsize,
    /// The least that the process has held since the task began.
    process_bytes_min: AtomicIsize,
}

impl MemoryBackstop {
    pub(crate) fn new(limit_bytes: usize, store: &Arc<Store>) -> Arc<MemoryBackstop> {
        start_counting();
        Arc::new(MemoryBackstop {
            limit_bytes,
            store: Arc::downgrade(store),
            task_bytes: 0.into(),
            process_bytes_min: process_bytes().into(),
        })
    }
}

impl Watchdog for MemoryBackstop {
    fn begin_task(&self) {
        self.task_bytes.store(0, Relaxed);
        self.process_bytes_min.store(process_bytes(), Relaxed);
    }

    fn begin_slice(&self) -> isize {
        SLICE_START.set(Some(thread_bytes()));
        thread_bytes()
    }

    fn end_slice(&self, counter_before: isize) {
        SLICE_START.set(None);
        self.task_bytes.fetch_add(thread_bytes().wrapping_sub(counter_before), Relaxed);
        // Freeing what others have allocated earns the task no credit.
        self.task_bytes.fetch_max(0, Relaxed);
    }

    /// Errors: 53200.
    fn check(&self) -> Result<()> {
        let process_bytes = process_bytes();
        let process_growth = process_bytes - self.process_bytes_min.fetch_min(process_bytes, Relaxed);
        let slice_bytes = SLICE_START.get().map_or(0, |start| thread_bytes().wrapping_sub(start));
        let growth = self.task_bytes.load(Relaxed).saturating_add(slice_bytes).min(process_growth).max(0);
        match growth.unsigned_abs().checked_sub(self.limit_bytes) {
            Some(excess) if self.store.upgrade().is_some_and(|store| excess > store.memory_bytes()) => {
                let detail =
                    format!("The statement has taken more than its limit of {} MiB.", self.limit_bytes >> 20);
                Err(out_of_memory().with_detail(detail))
            }
            _ => Ok(()),
        }
    }
}
