//! Applies range tombstones to the old rows of a tree (RANGE2, RANGE3).
//!
//! A covered leaf is read, because its pointer tells neither its row count nor its long values (MERGE2, MERGE3). Its rows are looked at
//! only while the history takes them.

use super::{Child, TreeMerge};
use crate::pages::history;
use crate::pages::leaf::{Leaf, LeafValue, LeafView};
use crate::range_tombstone::deletions;
use orrery_base::{Result, injected_bug, probe};
use std::ops::Bound;

impl TreeMerge<'_, '_> {
    #[inline]
    pub(super) fn meets_tombstone(&self, child: &Child) -> bool {
        let upper = child.upper.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        self.tombstones.iter().any(|it| it.range.overlaps((Bound::Included(&child.lower), upper)))
    }

    /// Whether one tombstone covers all rows of a leaf, and the history wants none of them.
    pub(super) fn is_dropped_whole(&self, leaf: &Leaf<'_>) -> bool {
        !self.tombstones.is_empty()
            && self.replaced.as_ref().is_none_or(|it| it.is_over())
            && self.covers(leaf)
    }

    fn covers(&self, leaf: &Leaf<'_>) -> bool {
        let Some(last) = leaf.len().checked_sub(1) else { return false };
        let (first, last) = (leaf.key(0), leaf.key(last));
        self.tombstones.iter().any(|it| it.range.contains(&first) && it.range.contains(&last))
    }

    pub(super) async fn drop_leaf_rows(&mut self, leaf: Leaf<'_>, page_bytes: usize) -> Result<()> {
        probe!(self.writer.cx().hooks(), "merge: a leaf under a range tombstone is dropped whole");
        self.entry_count -= leaf.len() as u64;
        if self.overflow_unit_count > 0 {
            leaf.long_values().for_each(|(_, ptr, _)| self.drop_long_value(&ptr));
        }
        self.writer.cx().charge(page_bytes).await
    }

    /// Drops a row for which the run has no entry, if a tombstone covers it. `key` is scratch space.
    pub(super) async fn drop_if_covered(
        &mut self,
        leaf: &LeafView<'_>,
        row: usize,
        key: &mut Vec<u8>,
    ) -> Result<bool> {
        key.clear();
        leaf.key_into(row, key);
        if deletions(&self.tombstones, key).next().is_none()
            || injected_bug!(self.writer.cx().hooks(), RangeDeleteSparesEdges)
                && !self.covers(&Leaf::Rows(*leaf))
        {
            return Ok(false);
        }
        let written_at = leaf.timestamp(row);
        let deleted_at = deletions(&self.tombstones, key).filter(|it| *it > written_at).last();
        if let Some(deleted_at) = deleted_at
            && let Some(replaced) = self.replaced.as_mut().filter(|it| !it.is_over())
        {
            let long;
            let value = match leaf.value(row) {
                LeafValue::Inline(value) => value,
                LeafValue::Overflow(ptr, len) => {
                    long = Box::pin(history::read_long(self.writer.store(), self.writer.cx(), &ptr, len))
                        .await?;
                    &long[..]
                }
            };
            replaced.begin(self.tree, key);
            replaced.push(deleted_at, None);
            replaced.push(written_at, Some(value));
            replaced.end();
            if replaced.is_run_full() {
                replaced.write_run(self.writer).await?;
            }
        }
        self.drop_row(leaf, row);
        Ok(true)
    }
}
