//! Decides whether a transaction may write [range tombstones](crate::range_tombstone), and writes them.
//!
//! Invariant RANGE4: a tombstone deletes exactly the rows that its statement's snapshot sees in the range. A table lock keeps other writers
//! out until the commit, and under that lock nothing in the range is newer than the snapshot, or written by the transaction itself.

use super::{Reading, Txn};
use crate::commit::Access;
use crate::mem::view::{Layer, View, range_tombstones};
use crate::range_tombstone::DeletedRange;
use crate::store::Store;
use orrery_base::kv::{KeyRange, TableLock, Transaction};
use orrery_base::limits::KEY_BYTES_MAX;
use orrery_base::task::lock;
use orrery_base::{Result, Timestamp, TreeId, injected_bug, probe};
use std::ops::Bound;
use std::sync::atomic::Ordering;

/// Readers search tombstones one by one. So many may wait for a checkpoint in one tree, and so many may a transaction have.
const TREE_RANGE_COUNT_MAX: usize = 128;
const TXN_RANGE_COUNT_MAX: usize = 4096;

impl Store {
    /// Says whether every member of the cluster can read range tombstones. Until then a node writes none.
    pub fn set_members_read_ranges(&self, can_read: bool) {
        if let Some(replica) = self.replica.get() {
            replica.members_read_ranges.store(can_read, Ordering::Relaxed);
        }
    }
}

impl Txn {
    /// Writes a range tombstone beneath the transaction's other writes, without a lock or a check: for replaying a commit. Errors: 25006,
    /// 40001.
    pub fn delete_range(&self, range: DeletedRange) -> Result<()> {
        self.write_ranges(vec![range])
    }

    /// See [`Transaction::try_delete_ranges`].
    pub(super) fn lock_and_delete_ranges(
        &self,
        table: TreeId,
        ranges: &[(TreeId, KeyRange)],
    ) -> Result<bool> {
        self.check_writable()?;
        let mut ranges = ranges.to_vec();
        for (tree, range) in ranges.clone().into_iter().filter(|(tree, _)| self.may_have_long_values(*tree)) {
            // A part's key extends its row's, and no row's key extends another. So only a bound just after a row's key would part them.
            if matches!(range.start, Bound::Excluded(_)) || matches!(range.end, Bound::Included(_)) {
                return Ok(false);
            }
            ranges.extend(tree.long_values().map(|parts| (parts, range)));
        }
        let ranges = Vec::from_iter(ranges.iter().filter_map(|(tree, range)| DeletedRange::of(*tree, range)));
        if !self.may_write_ranges(&ranges) {
            return Ok(false);
        }
        let before_lock = self.next_mark();
        if !self.try_lock_table(table, TableLock::Exclusive)? {
            return Ok(false);
        }
        if !self.are_unchanged(&ranges) && !injected_bug!(self.store.hooks, RangeDeleteIgnoresNewer) {
            lock(&self.held).rollback_to(before_lock, &self.store.locks, self.id);
            return Ok(false);
        }
        probe!(self.store.hooks, "range tombstone: written");
        self.write_ranges(ranges).map(|()| true)
    }

    fn may_write_ranges(&self, ranges: &[DeletedRange]) -> bool {
        let is_readable =
            self.store.replica.get().is_none_or(|it| it.members_read_ranges.load(Ordering::Relaxed));
        let (view, statement_start) =
            (self.store.views.current().0, self.statement_start.load(Ordering::Relaxed));
        let mut writes = lock(&self.writes);
        // An erasure records each key that is deleted.
        if !is_readable || self.has_erased() || writes.range_count() + ranges.len() > TXN_RANGE_COUNT_MAX {
            return false;
        }
        ranges.chunk_by(|a, b| a.tree == b.tree).all(|new| {
            let committed = range_tombstones(&view.layers, new[0].tree, Timestamp::MAX).len();
            committed + writes.deleted_ranges(new[0].tree, u32::MAX).count() + new.len()
                <= TREE_RANGE_COUNT_MAX
                && new.iter().all(|it| it.start.len().max(it.end.len()) <= KEY_BYTES_MAX)
                && !new.iter().any(|it| writes.may_have_written(it, statement_start))
        })
    }

    /// Whether it is certain that no commit after the snapshot wrote in the ranges.
    fn are_unchanged(&self, ranges: &[DeletedRange]) -> bool {
        let (view, published) = self.store.views.current();
        self.reading().as_ref().is_some_and(|snapshot| {
            published == snapshot.timestamp || !ranges.iter().any(|it| may_have_changed(&view, snapshot, it))
        })
    }

    fn write_ranges(&self, ranges: Vec<DeletedRange>) -> Result<()> {
        self.check_writable()?;
        ranges.iter().try_for_each(|it| self.record_write(Access::Range(it.tree, &it.keys())))?;
        let mut writes = lock(&self.writes);
        for range in ranges {
            self.record_schema(range.tree, &writes);
            writes.delete_range(range, self.mark.load(Ordering::Relaxed));
        }
        self.has_writes.store(true, Ordering::Release);
        Ok(())
    }
}

fn may_have_changed(view: &View, snapshot: &Reading, range: &DeletedRange) -> bool {
    let (tree, bounds, since) = (range.tree, range.bounds(), snapshot.timestamp);
    let has_newer_rows = |layer: &Layer| match layer.piece() {
        Some((piece, _, at)) => at > since && piece.span(tree).is_some_and(|it| it.reaches(&range.keys())),
        None if let Some(run) = layer.flushed() => {
            run.newest > since && run.piece.span(tree).is_some_and(|span| span.reaches(&range.keys()))
        }
        None => !layer.gather(tree, bounds, false, Timestamp::MAX, &mut |_, it| it.timestamp <= since),
    };
    // Pages keep no trace of a deletion, so any checkpoint of the tree counts.
    view.tree.state().commit_timestamp > since && !view.tree.has_same_root(&snapshot.view.tree, tree)
        || view.layers.iter().any(|it| it.dropped(tree, Timestamp::MAX) > Some(since) || has_newer_rows(it))
        || range_tombstones(&view.layers, tree, Timestamp::MAX)
            .iter()
            .any(|it| it.timestamp > since && it.range.overlaps(bounds))
}
