//! Decides when a transaction should spill its write set or its row locks. The counters are updated where memory grows, so the check
//! that each write makes takes no lock.

use super::Txn;
use orrery_base::task::lock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Rows that were appended in key order leave memory from this size on.
const APPENDED_BYTES_MIN: usize = 16 << 20;
/// It grows by this much with each piece, since scans look at every piece.
const APPENDED_BYTES_PER_PIECE: usize = 128 << 10;

/// A smaller write set does not spill for the sake of others.
const CROWDED_BYTES_MIN: usize = 1 << 20;

/// What a transaction holds, about.
#[derive(Default)]
pub(crate) struct MemoryPressure {
    written_bytes: AtomicUsize,
    /// The size at which the write set was last found to be no sorted load.
    unsorted_bytes: AtomicUsize,
    pub(super) has_locks_to_store: AtomicBool,
}

impl Txn {
    /// Whether the write set or the compacted row locks should leave memory.
    #[inline]
    pub(super) fn is_under_pressure(&self) -> bool {
        let written_bytes = self.pressure.written_bytes.load(Ordering::Relaxed);
        self.is_due_to_spill(written_bytes) || self.pressure.has_locks_to_store.load(Ordering::Relaxed)
    }

    /// Beside other large write sets a smaller one spills too, so that all together keep to the budget of one.
    #[inline]
    pub(super) fn is_due_to_spill(&self, written_bytes: usize) -> bool {
        let budget = self.store.spill_bytes_min();
        written_bytes >= budget
            || written_bytes >= CROWDED_BYTES_MIN.max(budget / 16)
                && self.store.gauges.write_sets.used() >= budget as u64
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

    pub(super) fn written_bytes(&self) -> usize {
        self.pressure.written_bytes.load(Ordering::Relaxed)
    }

    /// The write set has so many bytes now.
    #[inline]
    pub(crate) fn record_written(&self, bytes: usize) {
        self.pressure.written_bytes.store(bytes, Ordering::Relaxed);
    }

    /// As [`Txn::record_written`], after something else than a write.
    pub(super) fn record_written_anew(&self) {
        self.record_written(lock(&self.writes).byte_count());
    }
}
