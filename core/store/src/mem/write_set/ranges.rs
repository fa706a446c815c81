//! The range tombstones of a write set.

use super::WriteSet;
use crate::range_tombstone::DeletedRange;
use orrery_base::TreeId;

impl WriteSet {
    pub fn delete_range(&mut self, range: DeletedRange, sequence: u32) {
        self.ranges.push((range, sequence));
    }

    pub fn range_count(&self) -> usize {
        self.ranges.len()
    }

    /// The ranges of a tree that writes numbered below `limit` deleted.
    #[inline]
    pub fn deleted_ranges(&self, tree: TreeId, limit: u32) -> impl Iterator<Item = &DeletedRange> {
        self.ranges.iter().filter(move |it| it.0.tree == tree && it.1 < limit).map(|it| &it.0)
    }

    /// Whether a key is in one of those.
    #[inline]
    pub fn is_range_deleted(&self, tree: TreeId, key: &[u8], limit: u32) -> bool {
        self.deleted_ranges(tree, limit).any(|it| it.contains(key))
    }

    /// Whether a key of the range may have been written, or a part of it was deleted by the statement that began at `statement_start`.
    pub fn may_have_written(&mut self, range: &DeletedRange, statement_start: u32) -> bool {
        let (tree, bounds) = (range.tree, range.bounds());
        self.put_in_order(tree);
        self.frozen.is_some()
            || self.is_dropped(tree, u32::MAX)
            || !self.gather(tree, bounds, false, u32::MAX, &mut |_, _| false)
            || self.pieces.iter().filter_map(|it| it.span(tree)).any(|it| it.reaches(&range.keys()))
            || self
                .ranges
                .iter()
                .any(|it| it.1 >= statement_start && it.0.tree == tree && it.0.overlaps(bounds))
    }
}
