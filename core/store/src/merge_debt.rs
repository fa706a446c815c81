//! Starts a checkpoint once scans have spent on merging the memtable into column leaves about what the checkpoint costs.
//!
//! Merging one change into a scan takes about as long as encoding one row anew. Without this, a table that is updated once and then only
//! read would pay for that update in every scan.

use crate::Store;
use crate::pages::SCANS_PER_REWRITE;
use orrery_base::TreeId;
use orrery_column::ROW_COUNT_MAX;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// Any checkpoint costs as much as so many rows, and one more for so many bytes of the memtable.
const FIXED_ROW_COUNT: u64 = 100_000;
const MEMTABLE_BYTES_PER_ROW: u64 = 32;

/// Of the active memtable.
#[derive(Default)]
pub(crate) struct MergeDebt {
    change_count: AtomicU64,
    is_due: AtomicBool,
}

impl MergeDebt {
    pub(crate) fn is_due(&self) -> bool {
        self.is_due.load(Relaxed)
    }

    pub(crate) fn clear(&self) {
        self.change_count.store(0, Relaxed);
        self.is_due.store(false, Relaxed);
    }
}

impl Store {
    /// A scan has merged so many changes into so many rows of column leaves.
    pub(crate) fn count_merged(&self, tree: TreeId, change_count: u64, row_count: u64) {
        let view = self.views.current().0;
        let pending_count = view.layers[0].entry_count(tree);
        // Leaves that are rewritten more often than scans pay for would become row leaves.
        let count = change_count.min(pending_count).min(row_count / SCANS_PER_REWRITE);
        let rewritten =
            self.pages.tree_stats(&view.tree, tree).entry_count.min(pending_count * ROW_COUNT_MAX as u64);
        let cost = FIXED_ROW_COUNT + rewritten + view.active().byte_count() / MEMTABLE_BYTES_PER_ROW;
        if count > 0 && self.merge_debt.change_count.fetch_add(count, Relaxed) + count >= cost {
            self.merge_debt.is_due.store(true, Relaxed);
            self.wake_housekeeping();
        }
    }
}
