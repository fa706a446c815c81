//! The read set or write set of a SERIALIZABLE transaction, for SSI. It holds keys, whether or not they
//! exist, and key ranges (predicate locks), even empty ones.

use crate::mem::bounds_of;
use orrery_base::TreeId;
use orrery_base::kv::KeyRange;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// With more keys and ranges than this in one tree, the set escalates to the whole tree.
const COUNT_MAX: usize = 1 << 16;
/// The approximate overhead of a key in memory.
const KEY_BYTES: usize = 32;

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

/// A set of keys, ranges and whole trees.
#[derive(Default)]
pub struct AccessSet {
    trees: BTreeMap<TreeId, OfTree>,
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

    /// Makes the set match everything from now on.
    pub fn add_all(&mut self) {
        self.is_all = true;
    }

    /// Whether the set overlaps `what`.
    pub fn meets(&self, what: Access<'_>) -> bool {
        let (Access::Key(tree, _) | Access::Range(tree, _) | Access::Tree(tree)) = what;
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
        let meets = |(&tree, recorded): (&TreeId, &OfTree)| {
            recorded.is_whole && self.meets(Access::Tree(tree))
                || recorded.keys.iter().any(|key| self.meets(Access::Key(tree, key)))
                || recorded.ranges.iter().any(|range| self.meets(Access::Range(tree, range)))
        };
        other.trees.iter().any(meets)
    }

    /// Adds everything in `other`.
    pub fn add_set(&mut self, other: &AccessSet) {
        for (&tree, recorded) in &other.trees {
            recorded.keys.iter().for_each(|key| self.add(Access::Key(tree, key)));
            recorded.ranges.iter().for_each(|range| self.add(Access::Range(tree, range)));
            if recorded.is_whole {
                self.add(Access::Tree(tree));
            }
        }
    }

    /// Returns the approximate size in memory.
    pub fn byte_count(&self) -> usize {
        self.byte_count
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
        let mut recorded = AccessSet::default();
        recorded.add(Access::Key(TREE, b"absent"));
        recorded.add(Access::Range(TREE, &KeyRange::prefix(b"p")));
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
