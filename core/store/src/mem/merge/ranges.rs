//! Applies range tombstones to a window of patches: an entry that one hides becomes a point tombstone. Whoever reads the trees beneath
//! the patches leaves their rows in these ranges out (RANGE3).

use super::{Patches, TOMBSTONE};
use crate::range_tombstone::{RangeTombstone, deletions};

impl Patches {
    /// Before the first window: the range tombstones of the sources, newest first.
    #[must_use]
    pub fn under(mut self, tombstones: Vec<RangeTombstone>) -> Self {
        debug_assert!(tombstones.is_sorted_by(|a, b| a.timestamp >= b.timestamp), "the newest is the first");
        self.tombstones = tombstones;
        self
    }

    #[inline]
    pub fn tombstones(&self) -> &[RangeTombstone] {
        &self.tombstones
    }

    #[cold]
    pub(super) fn apply_tombstones(&mut self) {
        let mut hidden = std::mem::take(&mut self.hidden);
        for index in 0..self.items.len() {
            let Some(deleted_at) = deletions(&self.tombstones, self.key(index)).next() else { continue };
            let item = &mut self.items[index];
            item.has_older = true;
            if item.timestamp < deleted_at {
                hidden.push(*item);
                (item.timestamp, item.value_len) = (deleted_at, TOMBSTONE);
            }
        }
        hidden.sort_by(|a, b| self.order(a, b).then(b.timestamp.cmp(&a.timestamp)));
        self.hidden = hidden;
    }
}
