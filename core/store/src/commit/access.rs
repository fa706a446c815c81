//! The read set or write set of a SERIALIZABLE transaction, for SSI. It holds keys, whether or not they
//! exist, and key ranges (predicate locks), even empty ones.

use crate::mem::bounds_of;
use orrery_base::TreeId;
use orrery_base::kv::KeyRange;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

/// With more keys and ranges than this in one tree, the set escalates to the whole tree.
const COUNT_MAX: usize = 1 << 16;
/// The approximate overhead of a key in memory.
const KEY_BYTES: usize = 32;
/// How many keys [`AccessSet::append`] keeps before it sorts them and drops their duplicates.
const UNSORTED_COUNT_MAX: usize = 1 << 13;

/// The target of one read or write.
#[derive(Clone, Copy)]
pub enum Access<'a> {
    /// One key.
    Key(TreeId, &'a [u8]),
    /// A range of keys.
    Range(TreeId, &'a KeyRange),
    /// A tree.
    Tree(TreeId),
}

#[derive(Default)]
struct OfTree {
    keys: BTreeSet<Vec<u8>>,
    ranges: Vec<KeyRange>,
    is_whole: bool,
}

/// Keys in the order of their arrival, in one buffer.
#[derive(Default)]
struct Unsorted {
    bytes: Vec<u8>,
    keys: Vec<(TreeId, Range<usize>)>,
}

impl Unsorted {
    fn iter(&self) -> impl Iterator<Item = (TreeId, &[u8])> {
        self.keys.iter().map(|(tree, place)| (*tree, &self.bytes[place.clone()]))
    }
}

/// A set of keys, ranges and whole trees.
#[derive(Default)]
pub struct AccessSet {
    trees: BTreeMap<TreeId, OfTree>,
    unsorted: Unsorted,
    byte_count: usize,
    is_all: bool,
}

impl AccessSet {
    /// Adds a key, a range or a tree.
    pub fn add(&mut self, what: Access<'_>) {
        let (Access::Key(tree, _) | Access::Range(tree, _) | Access::Tree(tree)) = what;
        let recorded = self.trees.entry(tree).or_default();
        if recorded.is_whole {
            return;
        }
        match what {
            Access::Key(_, key) if recorded.keys.contains(key) => return,
            Access::Key(_, key) => {
                recorded.keys.insert(key.to_vec());
                self.byte_count += KEY_BYTES + key.len();
            }
            Access::Range(_, range) if recorded.ranges.last() == Some(range) => return,
            Access::Range(_, range) => {
                recorded.ranges.push(range.clone());
                self.byte_count += 2 * KEY_BYTES;
            }
            Access::Tree(_) => recorded.is_whole = true,
        }
        if recorded.keys.len() + recorded.ranges.len() > COUNT_MAX {
            *recorded = OfTree { is_whole: true, ..OfTree::default() };
        }
    }

    /// [`AccessSet::add`] for a set that will probably never be searched. It is several times cheaper, but a search takes linear time
    /// until [`AccessSet::sort`].
    pub fn append(&mut self, what: Access<'_>) {
        let Access::Key(tree, key) = what else { return self.add(what) };
        let Unsorted { bytes, keys } = &mut self.unsorted;
        keys.push((tree, bytes.len()..bytes.len() + key.len()));
        bytes.extend_from_slice(key);
        if keys.len() == UNSORTED_COUNT_MAX {
            self.sort();
        }
    }

    /// Makes the appended keys quick to find.
    pub fn sort(&mut self) {
        std::mem::take(&mut self.unsorted).iter().for_each(|(tree, key)| self.add(Access::Key(tree, key)));
    }

    /// Makes the set match everything from now on.
    pub fn add_all(&mut self) {
        self.is_all = true;
    }

    /// Whether the set overlaps `what`.
    pub fn meets(&self, what: Access<'_>) -> bool {
        let (Access::Key(tree, _) | Access::Range(tree, _) | Access::Tree(tree)) = what;
        let is_met = |key: &[u8]| match what {
            Access::Key(_, wanted) => key == wanted,
            Access::Range(_, range) => range.contains(key),
            Access::Tree(_) => true,
        };
        if self.unsorted.iter().any(|(it, key)| it == tree && is_met(key)) {
            return true;
        }
        let Some(recorded) = self.trees.get(&tree) else { return self.is_all };
        self.is_all
            || recorded.is_whole
            || match what {
                Access::Key(_, key) => {
                    recorded.keys.contains(key) || recorded.ranges.iter().any(|range| range.contains(key))
                }
                Access::Range(_, range) => {
                    has_key_in(&recorded.keys, range) || recorded.ranges.iter().any(|it| overlap(it, range))
                }
                Access::Tree(_) => !recorded.keys.is_empty() || !recorded.ranges.is_empty(),
            }
    }

    /// Whether the two sets overlap.
    pub fn meets_any(&self, other: &AccessSet) -> bool {
        other.iter().any(|it| self.meets(it))
    }

    /// Adds everything in `other`.
    pub fn add_set(&mut self, other: &AccessSet) {
        other.iter().for_each(|it| self.add(it));
    }

    /// Returns the approximate size in memory.
    pub fn byte_count(&self) -> usize {
        self.byte_count + self.unsorted.bytes.len() + KEY_BYTES * self.unsorted.keys.len()
    }

    fn iter(&self) -> impl Iterator<Item = Access<'_>> {
        let sorted = self.trees.iter().flat_map(|(&tree, recorded)| {
            let keys = recorded.keys.iter().map(move |key| Access::Key(tree, key));
            let ranges = recorded.ranges.iter().map(move |range| Access::Range(tree, range));
            keys.chain(ranges).chain(recorded.is_whole.then_some(Access::Tree(tree)))
        });
        sorted.chain(self.unsorted.iter().map(|(tree, key)| Access::Key(tree, key)))
    }
}

fn has_key_in(keys: &BTreeSet<Vec<u8>>, range: &KeyRange) -> bool {
    // `BTreeSet::range` panics on a range that ends before it starts.
    !is_empty(&range.start, &range.end) && keys.range::<[u8], _>(bounds_of(range)).next().is_some()
}

/// Whether a key can be in both ranges.
fn overlap(one: &KeyRange, other: &KeyRange) -> bool {
    !is_empty(&one.start, &other.end) && !is_empty(&other.start, &one.end)
}

fn is_empty(start: &Bound<Vec<u8>>, end: &Bound<Vec<u8>>) -> bool {
    match (start, end) {
        (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        (Bound::Included(start), Bound::Included(end)) => start > end,
        (Bound::Included(start) | Bound::Excluded(start), Bound::Included(end) | Bound::Excluded(end)) => {
            start >= end
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TREE: TreeId = TreeId(1000);

    #[test]
    fn keys_ranges_and_trees_meet() {
        let (mut added, mut appended, mut copied) = <(AccessSet, AccessSet, AccessSet)>::default();
        for what in [Access::Key(TREE, b"absent"), Access::Range(TREE, &KeyRange::prefix(b"p"))] {
            added.add(what);
            appended.append(what);
        }
        copied.add_set(&appended);
        [&added, &appended, &copied].into_iter().for_each(check_meetings);
        appended.sort();
        check_meetings(&appended);
    }

    #[test]
    fn appended_keys_meet_other_sets() {
        let set = |key: &[u8]| {
            let mut set = AccessSet::default();
            set.append(Access::Key(TREE, key));
            set
        };
        assert!(set(b"a").meets_any(&set(b"a")) && !set(b"a").meets_any(&set(b"ab")));
        assert!(set(b"").meets(Access::Tree(TREE)) && !set(b"").meets(Access::Tree(TreeId(1001))));
    }

    #[test]
    fn a_repeated_key_takes_bounded_memory() {
        let mut recorded = AccessSet::default();
        (0..10 * UNSORTED_COUNT_MAX).for_each(|_| recorded.append(Access::Key(TREE, b"key")));
        assert_eq!(recorded.byte_count(), KEY_BYTES + 3);
    }

    fn check_meetings(recorded: &AccessSet) {
        assert!(recorded.meets(Access::Key(TREE, b"absent")) && recorded.meets(Access::Key(TREE, b"p1")));
        assert!(!recorded.meets(Access::Key(TREE, b"q")) && !recorded.meets(Access::Key(TreeId(1001), b"p")));
        let range = |start: &[u8], end: &[u8]| KeyRange {
            start: Bound::Excluded(start.to_vec()),
            end: Bound::Excluded(end.to_vec()),
        };
        assert!(recorded.meets(Access::Range(TREE, &range(b"a", b"b"))));
        assert!(!recorded.meets(Access::Range(TREE, &range(b"absent", b"b"))));
        assert!(!recorded.meets(Access::Range(TREE, &range(b"b", b"a"))), "an empty range");
        assert!(recorded.meets(Access::Range(TREE, &range(b"pa", b"pb"))));
        assert!(recorded.meets(Access::Tree(TREE)));
    }

    #[test]
    fn many_keys_become_a_tree() {
        let mut recorded = AccessSet::default();
        for number in 0..=COUNT_MAX as u64 {
            recorded.add(Access::Key(TREE, &number.to_be_bytes()));
        }
        assert!(recorded.meets(Access::Key(TREE, b"any")));
    }
}
