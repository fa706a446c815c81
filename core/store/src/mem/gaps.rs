//! Key ranges in which scans found only tombstones. In a table that serves as a queue the oldest rows are
//! deleted one by one, and without this every scan would skip more of them until the next checkpoint.
//!
//! - GAP1: no snapshot at or after a gap's `since` sees a row in it, in any view that has this memtable in front. Whoever
//!   installs a row closes the gap around it before the commit is published.

use orrery_base::Timestamp;
use std::collections::BTreeMap;
use std::ops::Bound;

/// A range of keys, both ends included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// Its least key.
    pub first: Vec<u8>,
    /// Its greatest key.
    pub last: Vec<u8>,
    /// From when on.
    pub since: Timestamp,
}

/// The gaps of one tree; none touches another.
#[derive(Debug, Default)]
pub struct Gaps(BTreeMap<Vec<u8>, (Vec<u8>, Timestamp)>);

/// A gap's first key; its last key and since when.
type Entry<'a> = (&'a Vec<u8>, &'a (Vec<u8>, Timestamp));

impl Gaps {
    /// Whether there is none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The last gap that begins at or before `key`.
    fn before(&self, key: &[u8]) -> Option<Entry<'_>> {
        self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()
    }

    fn around(&self, key: &[u8]) -> Option<Entry<'_>> {
        self.before(key).filter(|(_, (last, _))| &last[..] >= key)
    }

    /// The last key, in scan direction, of the gap around `key`, as seen at `at`; `None`: there is none, or `key` is its end.
    pub fn end_of(&self, key: &[u8], at: Timestamp, reverse: bool) -> Option<&[u8]> {
        let (first, (last, since)) = self.around(key)?;
        let end = if reverse { first } else { last };
        (*since <= at && end != key).then_some(end)
    }

    /// Takes the gap around `key` away.
    pub fn take(&mut self, key: &[u8]) -> Option<Gap> {
        let first = self.around(key)?.0.clone();
        let (last, since) = self.0.remove(&first)?;
        Some(Gap { first, last, since })
    }

    /// Adds a gap; those that it touches become one with it.
    pub fn add(&mut self, first: &[u8], last: &[u8], since: Timestamp) {
        debug_assert!(first <= last, "a gap's ends are in key order");
        let mut new = Gap { first: first.to_vec(), last: last.to_vec(), since };
        while let Some((first, (last, since))) =
            self.before(&new.last).filter(|(_, (last, _))| *last >= new.first)
        {
            let (first, last, since) = (first.clone(), last.clone(), *since);
            self.0.remove(&first);
            new = Gap { first: new.first.min(first), last: new.last.max(last), since: new.since.max(since) };
        }
        self.0.insert(new.first, (new.last, new.since));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::rng::Rng;

    #[test]
    fn a_gap_grows_and_is_cut() {
        let mut gaps = Gaps::default();
        gaps.add(b"b", b"d", Timestamp(5));
        gaps.add(b"d", b"f", Timestamp(7));
        assert_eq!(gaps.end_of(b"c", Timestamp(7), false), Some(&b"f"[..]));
        assert_eq!(gaps.end_of(b"c", Timestamp(7), true), Some(&b"b"[..]));
        assert_eq!(gaps.end_of(b"c", Timestamp(6), false), None, "not at that time");
        assert_eq!(gaps.end_of(b"f", Timestamp(7), false), None, "its end");
        assert_eq!(gaps.end_of(b"g", Timestamp(7), false), None);
        let gap = Gap { first: b"b".to_vec(), last: b"f".to_vec(), since: Timestamp(7) };
        assert_eq!(gaps.take(b"e"), Some(gap));
        assert!(gaps.is_empty());
    }

    /// Against a set of keys: every key that was added is in a gap with the others added with it.
    #[test]
    fn gaps_that_touch_are_one() {
        let mut rng = Rng::new(3);
        for _ in 0..200 {
            let (mut gaps, mut model) = (Gaps::default(), [0u8; 64]);
            for _ in 0..12 {
                let first = rng.below(60) as u8;
                let last = first + rng.below(4) as u8;
                gaps.add(&[first], &[last], Timestamp(1));
                model[usize::from(first)..=usize::from(last)].fill(1);
            }
            for key in 0..64u8 {
                assert_eq!(gaps.around(&[key]).is_some(), model[usize::from(key)] == 1, "key {key}");
            }
            let ends: Vec<_> = gaps.0.iter().collect();
            assert!(ends.windows(2).all(|pair| pair[0].1.0 < *pair[1].0), "{gaps:?}");
        }
    }
}
