//! Range tombstones: one record that deletes all keys of a range.
//!
//! - RANGE1: a tombstone hides the versions in its range that were committed before it. The rows that its own commit writes stay.
//! - RANGE2: a commit with one becomes a layer of its own, so memtables know nothing of them. The next checkpoint applies it to the
//!   trees, and gives the history a point tombstone for each row (HIST1). No page holds one.
//! - RANGE3: it hides all rows that the trees have in its range. One that is newer, after a checkpoint in parts or a repair, is in a
//!   layer too.

use crate::mem::KeyBounds;
use crate::mem::write_set::bounds_inverted;
use orrery_base::kv::KeyRange;
use orrery_base::{Timestamp, TreeId};
use std::ops::Bound;

/// The keys of a tree from `start` up to, but without, `end`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DeletedRange {
    pub tree: TreeId,
    pub start: Vec<u8>,
    /// Empty if the range has no end.
    pub end: Vec<u8>,
}

impl DeletedRange {
    pub fn new(tree: TreeId, start: &[u8], end: &[u8]) -> Self {
        DeletedRange { tree, start: start.to_vec(), end: end.to_vec() }
    }

    /// `None` if the range is empty.
    pub(crate) fn of(tree: TreeId, range: &KeyRange) -> Option<Self> {
        let successor = |key: &[u8]| [key, &[0]].concat();
        let start = match &range.start {
            Bound::Included(key) => key.clone(),
            Bound::Excluded(key) => successor(key),
            Bound::Unbounded => Vec::new(),
        };
        let end = match &range.end {
            Bound::Included(key) => successor(key),
            Bound::Excluded(key) => key.clone(),
            Bound::Unbounded => return Some(DeletedRange { tree, start, end: Vec::new() }),
        };
        (start < end).then_some(DeletedRange { tree, start, end })
    }

    pub(crate) fn bounds(&self) -> KeyBounds<'_> {
        let end = if self.end.is_empty() { Bound::Unbounded } else { Bound::Excluded(&self.end[..]) };
        (Bound::Included(&self.start), end)
    }

    pub(crate) fn keys(&self) -> KeyRange {
        let (start, end) = self.bounds();
        KeyRange { start: start.map(<[u8]>::to_vec), end: end.map(<[u8]>::to_vec) }
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        *self.start <= *key && (self.end.is_empty() || *key < *self.end)
    }

    pub(crate) fn overlaps(&self, other: KeyBounds<'_>) -> bool {
        let (start, end) = self.bounds();
        !bounds_inverted((start, other.1)) && !bounds_inverted((other.0, end))
    }
}

/// A deleted range, and when it was committed: [`Timestamp::MAX`] if it is the reader's own.
#[derive(Clone, Debug)]
pub struct RangeTombstone {
    pub range: DeletedRange,
    pub timestamp: Timestamp,
}

/// When the tombstones of one tree deleted a key. Lists of them are kept newest first.
pub(crate) fn deletions<'a>(
    tombstones: &'a [RangeTombstone],
    key: &'a [u8],
) -> impl Iterator<Item = Timestamp> + 'a {
    tombstones.iter().filter(|it| it.range.contains(key)).map(|it| it.timestamp)
}

/// What the tombstones of a tree leave of a range, in key order.
pub(crate) fn uncovered(tree: TreeId, range: &KeyRange, tombstones: &[RangeTombstone]) -> Vec<KeyRange> {
    let Some(mut rest) = DeletedRange::of(tree, range) else { return Vec::new() };
    let mut deleted = Vec::from_iter(tombstones.iter().map(|it| &it.range));
    deleted.sort();
    let mut parts = Vec::new();
    for range in deleted {
        if !range.overlaps(rest.bounds()) {
            continue;
        }
        if rest.start < range.start {
            parts.push(DeletedRange::new(tree, &rest.start, &range.start).keys());
        }
        if range.end.is_empty() || !rest.contains(&range.end) {
            return parts;
        }
        rest.start.clone_from(&range.end);
    }
    parts.push(rest.keys());
    parts
}
