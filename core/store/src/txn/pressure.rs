//! Decides when a transaction should spill its write set or escalate its row locks to a table lock (lock
//! escalation). The counters are updated where memory grows, so the check that each write makes takes no
//! lock.

use super::Txn;
use crate::lock::held::HeldLocks;
use orrery_base::buggify;
use orrery_base::task::lock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Rows that were appended in key order leave memory from this size on.
const APPENDED_BYTES_MIN: usize = 16 << 20;
/// It grows by this much with each piece, since scans look at every piece.
const APPENDED_BYTES_PER_PIECE: usize = 128 << 10;

/// What a transaction holds, about.
#[derive(Default)]
pub(crate) struct MemoryPressure {
    written_bytes: AtomicUsize,
    /// The size at which the write set was last found to be no sorted load.
    unsorted_bytes: AtomicUsize,
    row_lock_count: AtomicUsize,
    /// How many row locks there were when it was last tried to make them one of their table.
    tried_row_lock_count: AtomicUsize,
}

impl Txn {
    /// Whether the write set should spill, or the row locks should escalate.
    #[inline]
    pub(super) fn is_under_pressure(&self) -> bool {
        let written_bytes = self.pressure.written_bytes.load(Ordering::Relaxed);
        written_bytes >= self.store.spill_bytes_min() || self.has_many_row_locks()
    }

    /// Whether a sorted load has enough rows in memory for its next piece.
    pub(super) fn has_appended_many(&self) -> bool {
        let bytes = self.pressure.written_bytes.load(Ordering::Relaxed);
        // Judging takes a pass over the writes, so it is repeated only when they have doubled.
        let is_due =
            bytes >= APPENDED_BYTES_MIN && bytes / 2 >= self.pressure.unsorted_bytes.load(Ordering::Relaxed);
        let piece_bytes = || APPENDED_BYTES_PER_PIECE * lock(&self.writes).pieces().0.len();
        if !is_due || bytes - APPENDED_BYTES_MIN < piece_bytes() {
            return false;
        }
        let layouts = self.store.pages.tree_layouts();
        let is_sorted = lock(&self.writes).is_mostly_appended(&layouts);
        self.pressure.unsorted_bytes.store(if is_sorted { 0 } else { bytes }, Ordering::Relaxed);
        is_sorted
    }

    /// Whether the row locks could fill the lock table, and have grown by an eighth since escalation was last
    /// tried.
    #[inline]
    pub(super) fn has_many_row_locks(&self) -> bool {
        let count = self.pressure.row_lock_count.load(Ordering::Relaxed);
        let tried = self.pressure.tried_row_lock_count.load(Ordering::Relaxed);
        (count >= self.store.locks.many_rows() && count >= tried + tried / 8)
            || (count > 0 && buggify!(self.store.hooks, "lock: a table for few rows"))
    }

    /// The write set has so many bytes now.
    #[inline]
    pub(super) fn record_written(&self, bytes: usize) {
        self.pressure.written_bytes.store(bytes, Ordering::Relaxed);
    }

    /// As [`Txn::record_written`], after something else than a write.
    pub(super) fn record_written_anew(&self) {
        self.record_written(lock(&self.writes).byte_count());
    }

    /// There are so many row locks now.
    #[inline]
    pub(super) fn record_row_locks(&self, count: usize) {
        self.pressure.row_lock_count.store(count, Ordering::Relaxed);
    }

    /// Locks were given back: what was tried may be tried again.
    pub(super) fn record_row_locks_anew(&self, held: &HeldLocks) {
        self.record_row_locks(held.row_count());
        self.pressure.tried_row_lock_count.store(0, Ordering::Relaxed);
    }

    /// Records that lock escalation was tried.
    pub(super) fn record_escalation_tried(&self) {
        let count = self.pressure.row_lock_count.load(Ordering::Relaxed);
        self.pressure.tried_row_lock_count.store(count, Ordering::Relaxed);
    }
}
