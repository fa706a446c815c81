//! Ranges of keys that have only tombstones, so that scans can skip them.
//!
//! A tombstone stays until the horizon has passed it. Without these ranges, each look at the head of a queue would
//! walk over all rows that were deleted since then. They are hints in memory: a scan that has walked over a run of
//! tombstones records it, and a write cuts the range that has its key.

use super::write::RowId;
use orrery_base::kv::KeyRange;
use orrery_base::{Timestamp, TreeId};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

/// A scan's finding is dropped if there were more writes during the scan.
const RECENT_WRITE_COUNT: usize = 1024;
/// Beyond this number, all ranges are forgotten.
const RANGE_COUNT_MAX: usize = 4096;
/// One page of a scan skips at most so many ranges.
const SKIPPED_COUNT_MAX: usize = 64;

/// The keys from `start` up to, and without, `end`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DeadRange {
    pub start: Vec<u8>,
    pub end: Vec<u8>,
    /// No tombstone in the range is later.
    pub time: Timestamp,
}

#[derive(Default)]
pub(super) struct DeadRanges {
    /// By tree and end. The ranges of a tree do not overlap.
    ranges: BTreeMap<(TreeId, Vec<u8>), DeadRange>,
    /// This is `None` until a scan has met a run of tombstones, so that other shards pay nothing.
    write_count: Option<u64>,
    recent_writes: VecDeque<RowId>,
}

/// The least key after this one.
pub(super) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl DeadRanges {
    /// A scan takes this with its snapshot, for [`DeadRanges::record`].
    pub fn write_count(&self) -> Option<u64> {
        self.write_count
    }

    pub fn record_write(&mut self, row: &RowId) {
        let Some(write_count) = &mut self.write_count else { return };
        *write_count += 1;
        if self.recent_writes.len() == RECENT_WRITE_COUNT {
            self.recent_writes.pop_front();
        }
        self.recent_writes.push_back(RowId { tree: row.tree, key: row.key.clone() });
        self.cut(row.tree, &row.key, &successor(&row.key));
    }

    /// Records a range that had only tombstones in a snapshot.
    pub fn record(&mut self, tree: TreeId, range: DeadRange, write_count_at_snapshot: Option<u64>) {
        let write_count = *self.write_count.get_or_insert(0);
        let Some(later_count) = write_count_at_snapshot.map(|earlier| (write_count - earlier) as usize)
        else {
            return;
        };
        let Some(first_later) = self.recent_writes.len().checked_sub(later_count) else { return };
        if self.ranges.len() >= RANGE_COUNT_MAX {
            self.ranges.clear();
        }
        self.cut(tree, &range.start, &range.end);
        self.insert(tree, range);
        let later_writes = self.recent_writes.range(first_later..).filter(|row| row.tree == tree);
        for key in Vec::from_iter(later_writes.map(|row| row.key.clone())) {
            self.cut(tree, &key, &successor(&key));
        }
    }

    /// The first ranges that a scan at a time may skip, in the order of the scan.
    pub fn within(&self, tree: TreeId, keys: &KeyRange, reverse: bool, time: Timestamp) -> Vec<DeadRange> {
        let first =
            if let Bound::Included(key) | Bound::Excluded(key) = &keys.start { &key[..] } else { &[] };
        let is_reached = |range: &&DeadRange| match &keys.end {
            Bound::Included(last) | Bound::Excluded(last) => range.start <= *last,
            Bound::Unbounded => true,
        };
        let reached =
            self.ending_after(tree, first).take_while(is_reached).filter(|range| range.time <= time);
        match reverse {
            true => Vec::from_iter(reached).into_iter().rev().take(SKIPPED_COUNT_MAX).cloned().collect(),
            false => reached.take(SKIPPED_COUNT_MAX).cloned().collect(),
        }
    }

    fn ending_after(&self, tree: TreeId, key: &[u8]) -> impl Iterator<Item = &DeadRange> + use<'_> {
        let from_key = self.ranges.range((Bound::Excluded((tree, key.to_vec())), Bound::Unbounded));
        from_key.map_while(move |((other_tree, _), range)| (*other_tree == tree).then_some(range))
    }

    /// Takes some keys out of the ranges.
    fn cut(&mut self, tree: TreeId, start: &[u8], end: &[u8]) {
        let overlapping =
            Vec::from_iter(self.ending_after(tree, start).take_while(|range| *range.start < *end).cloned());
        for range in overlapping {
            self.ranges.remove(&(tree, range.end.clone()));
            self.insert(tree, DeadRange { end: start.to_vec(), ..range.clone() });
            self.insert(tree, DeadRange { start: end.to_vec(), ..range });
        }
    }

    fn insert(&mut self, tree: TreeId, range: DeadRange) {
        if range.start < range.end {
            self.ranges.insert((tree, range.end.clone()), range);
        }
    }

    pub fn verify(&self) {
        for (((tree, end), _), ((next_tree, _), next)) in self.ranges.iter().zip(self.ranges.iter().skip(1)) {
            assert!(tree != next_tree || *end <= next.start, "dead ranges do not overlap");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TREE: TreeId = TreeId::FIRST_USER;

    fn range(start: &[u8], end: &[u8]) -> DeadRange {
        DeadRange { start: start.to_vec(), end: end.to_vec(), time: Timestamp(5) }
    }

    fn write(ranges: &mut DeadRanges, key: &[u8]) {
        ranges.record_write(&RowId { tree: TREE, key: key.into() });
    }

    #[test]
    fn writes_during_and_after_a_scan_cut_its_range() {
        let mut ranges = DeadRanges::default();
        ranges.record(TREE, range(b"a", b"z"), None);
        assert_eq!(
            ranges.within(TREE, &KeyRange::all(), false, Timestamp(5)),
            [],
            "writes were not watched yet"
        );
        let at_snapshot = ranges.write_count();
        write(&mut ranges, b"d");
        ranges.record(TREE, range(b"a", b"z"), at_snapshot);
        write(&mut ranges, b"p");
        ranges.verify();
        let expected = [range(b"a", b"d"), range(b"d\0", b"p"), range(b"p\0", b"z")];
        assert_eq!(ranges.within(TREE, &KeyRange::all(), false, Timestamp(5)), expected);
        assert_eq!(ranges.within(TREE, &KeyRange::prefix(b"e"), true, Timestamp(5)), expected[1..2]);
        assert_eq!(
            ranges.within(TREE, &KeyRange::all(), false, Timestamp(4)),
            [],
            "an earlier snapshot has rows"
        );
    }

    #[test]
    fn a_scan_that_has_missed_writes_records_nothing() {
        let mut ranges = DeadRanges::default();
        ranges.record(TREE, range(b"a", b"z"), None);
        let at_snapshot = ranges.write_count();
        write(&mut ranges, b"d");
        (0..RECENT_WRITE_COUNT).for_each(|_| write(&mut ranges, b"zz"));
        ranges.record(TREE, range(b"a", b"z"), at_snapshot);
        assert_eq!(ranges.within(TREE, &KeyRange::all(), false, Timestamp(5)), []);
    }
}
