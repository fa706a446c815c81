//! The result that a live query's client has, and the edits that lead to the next one.

use orrery_base::{Error, Result};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// An edit moves the rows of one chunk, and counts the chunks before it.
const CHUNK_ROW_COUNT: usize = 1024;

/// A row's bytes, after a key that gives its order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    bytes: Arc<[u8]>,
    row_at: usize,
}

impl Entry {
    pub(super) fn new(order: &[u8], row: &[u8]) -> Entry {
        Entry { bytes: [order, row].concat().into(), row_at: order.len() }
    }

    pub(super) fn row(&self) -> &[u8] {
        &self.bytes[self.row_at..]
    }

    pub(super) fn byte_count(&self) -> usize {
        self.bytes.len() + 48
    }
}

/// Ascending indexes into the old result and into the new one.
#[derive(Default)]
pub(super) struct Edits {
    pub(super) removed: Vec<(usize, Entry)>,
    pub(super) added: Vec<(usize, Entry)>,
}

#[derive(Default)]
pub(super) struct ResultList {
    /// None is empty.
    chunks: Vec<Vec<Entry>>,
    pub(super) byte_count: usize,
}

impl ResultList {
    /// Adds and removes copies of entries in a sorted list.
    pub(super) fn change(&mut self, weights: &BTreeMap<Entry, i64>) -> Result<Edits> {
        let mut edits = Edits::default();
        for (entry, _) in weights.iter().flat_map(|it| (*it.1..0).map(move |_| it)) {
            let (chunk, at, index) = self.find(entry);
            let rows = self.chunks.get_mut(chunk).filter(|it| it.get(at) == Some(entry));
            let rows = rows.ok_or_else(|| Error::internal("a live query lost a row that it never had"))?;
            edits.removed.push((index + edits.removed.len(), rows.remove(at)));
            self.byte_count -= entry.byte_count();
            if rows.is_empty() {
                self.chunks.remove(chunk);
            }
        }
        for (entry, &weight) in weights.iter().filter(|it| *it.1 > 0) {
            let ((chunk, at, index), copies) =
                (self.find(entry), std::iter::repeat_n(entry.clone(), weight as usize));
            edits.added.extend((index..).zip(copies.clone()));
            self.byte_count += copies.len() * entry.byte_count();
            self.chunks.resize(self.chunks.len().max(1), Vec::new());
            self.chunks[chunk].splice(at..at, copies);
            if self.chunks[chunk].len() >= 2 * CHUNK_ROW_COUNT {
                let pieces = Vec::from_iter(self.chunks[chunk].chunks(CHUNK_ROW_COUNT).map(Vec::from));
                self.chunks.splice(chunk..=chunk, pieces);
            }
        }
        Ok(edits)
    }

    /// The chunk, the place in it, and the index of the first entry that is not less.
    fn find(&self, entry: &Entry) -> (usize, usize, usize) {
        let chunk = self
            .chunks
            .partition_point(|it| it.last() < Some(entry))
            .min(self.chunks.len().saturating_sub(1));
        let at = self.chunks.get(chunk).map_or(0, |it| it.partition_point(|it| it < entry));
        (chunk, at, at + self.chunks[..chunk].iter().map(Vec::len).sum::<usize>())
    }

    /// Takes any other list. The longest sequence of rows that keep their order is left out of the edits.
    pub(super) fn replace(&mut self, new: Vec<Entry>) -> Edits {
        let old = std::mem::replace(&mut self.chunks, new.chunks(CHUNK_ROW_COUNT).map(Vec::from).collect())
            .concat();
        self.byte_count = new.iter().map(Entry::byte_count).sum();
        let mut places = BTreeMap::<&[u8], VecDeque<usize>>::new();
        old.iter().enumerate().for_each(|(index, it)| places.entry(it.row()).or_default().push_back(index));
        let common = Vec::from_iter(
            new.iter()
                .enumerate()
                .filter_map(|(index, it)| Some([places.get_mut(it.row())?.pop_front()?, index])),
        );
        let kept = longest_increasing(&common);
        let others = |all: Vec<Entry>, side: usize| {
            let mut kept = kept.iter().peekable();
            all.into_iter()
                .enumerate()
                .filter(|it| kept.next_if(|kept| kept[side] == it.0).is_none())
                .collect()
        };
        Edits { removed: others(old, 0), added: others(new, 1) }
    }
}

/// The longest subsequence whose first numbers increase, in O(n log n).
fn longest_increasing(pairs: &[[usize; 2]]) -> Vec<[usize; 2]> {
    let (mut ends, mut previous) = (Vec::<usize>::new(), Vec::new());
    for (at, pair) in pairs.iter().enumerate() {
        let length = ends.partition_point(|end| pairs[*end][0] < pair[0]);
        previous.push(ends[..length].last().copied());
        ends.resize(ends.len().max(length + 1), at);
        ends[length] = at;
    }
    let mut longest =
        Vec::from_iter(std::iter::successors(ends.last().copied(), |at| previous[*at]).map(|at| pairs[at]));
    longest.reverse();
    longest
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::rng::Rng;

    #[test]
    fn edits_lead_from_each_result_to_the_next() {
        let (mut rng, mut list, mut client) =
            (Rng::fork(1, "edits"), ResultList::default(), Vec::<Entry>::new());
        for round in 0..30 {
            let count = rng.below(6000);
            let mut next =
                Vec::from_iter((0..count).map(|_| Entry::new(&[], &rng.below(3000).to_be_bytes())));
            let mut weights = BTreeMap::new();
            for (entry, weight) in next.iter().map(|it| (it, 1)).chain(client.iter().map(|it| (it, -1))) {
                *weights.entry(entry.clone()).or_default() += weight;
            }
            if round % 5 > 0 {
                next.sort();
            }
            let edits =
                if round % 5 > 1 { list.change(&weights).unwrap() } else { list.replace(next.clone()) };
            edits.removed.into_iter().rev().for_each(|(index, it)| assert!(client.remove(index) == it));
            edits.added.into_iter().for_each(|(index, it)| client.insert(index, it));
            assert!(client == next);
            assert_eq!(list.byte_count, next.iter().map(Entry::byte_count).sum());
        }
    }
}
