//! A sealed write set: the immutable, sorted form that a commit has once it is sequenced. A large one becomes
//! a layer.

use super::arena::Arena;
use super::filter::Filter;
use super::spill::{SpilledPiece, Undone};
use super::write_set::{Entry, TOMBSTONE, sorted_span};
use super::{Footprint, KeyBounds, key_hash};
use crate::pages::{CHILD_FIXED_BYTES, HEADER_BYTES, ROW_FIXED_BYTES};
use crate::range_tombstone::DeletedRange;
use orrery_base::TreeId;
use orrery_base::limits::PAGE_UNIT_BYTES;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// The sealed writes of one tree: sorted, each key once.
#[derive(Debug)]
pub struct SealedTree {
    pub(super) arena: Arena,
    pub(super) entries: Vec<Entry>,
    /// Which entries, in key order; `None`: all, as they are stored.
    pub(super) order: Option<Vec<u32>>,
}

impl SealedTree {
    /// How many keys.
    pub fn len(&self) -> usize {
        self.order.as_ref().map_or(self.entries.len(), Vec::len)
    }

    #[inline]
    fn entry(&self, index: usize) -> &Entry {
        match &self.order {
            None => &self.entries[index],
            Some(order) => &self.entries[order[index] as usize],
        }
    }

    /// The key at `index`.
    #[inline]
    pub fn key(&self, index: usize) -> &[u8] {
        let entry = self.entry(index);
        self.arena.get(entry.at, 0, usize::from(entry.key_len))
    }

    /// The key and the value at `index`; `None` is a tombstone.
    #[inline]
    pub fn pair(&self, index: usize) -> (&[u8], Option<&[u8]>) {
        let entry = self.entry(index);
        let key_len = usize::from(entry.key_len);
        if entry.value_len == TOMBSTONE {
            return (self.arena.get(entry.at, 0, key_len), None);
        }
        let (key, value) = self.arena.get(entry.at, 0, key_len + entry.value_len as usize).split_at(key_len);
        (key, Some(value))
    }

    /// Bytes of memory taken.
    pub(super) fn byte_count(&self) -> usize {
        let order = self.order.as_ref().map_or(0, |order| size_of_val(&**order));
        self.arena.reserved_bytes() + size_of_val(&*self.entries) + order
    }

    /// The indexes of the keys within `bounds`.
    pub fn span(&self, bounds: KeyBounds<'_>) -> (usize, usize) {
        sorted_span(self.len(), bounds, |index| self.key(index))
    }

    /// The index of `key`.
    pub fn find(&self, key: &[u8]) -> Option<usize> {
        let (low, high) = self.span((Bound::Included(key), Bound::Included(key)));
        (low < high).then_some(low)
    }
}

/// A write set that will not change any more.
#[derive(Default)]
pub struct SealedWrites {
    pub(super) trees: BTreeMap<TreeId, SealedTree>,
    pub(super) dropped: Vec<TreeId>,
    pub(super) ranges: Vec<DeletedRange>,
    pub(super) byte_count: usize,
    pub(super) long: Footprint,
    pub(super) filter: Option<Filter>,
    /// The older writes that did not fit into memory, oldest first.
    pub(super) pieces: Vec<Arc<SpilledPiece>>,
    pub(super) undone: Undone,
}

impl SealedWrites {
    pub(super) fn build_filter(&mut self) {
        assert!(self.filter.is_none(), "a filter's memory is counted once");
        let filter = Filter::with_capacity(self.trees.values().map(SealedTree::len).sum());
        for (&tree, writes) in &self.trees {
            for index in 0..writes.len() {
                filter.insert(key_hash(tree, writes.key(index)));
            }
        }
        self.byte_count += filter.byte_count();
        self.filter = Some(filter);
    }

    /// Tightens the footprint of a large commit by the lengths of its rows.
    pub(super) fn measure(&mut self) {
        if self.long.long_count > 0 {
            return;
        }
        let (mut packed_bytes, mut waste_bytes) = (0, 0);
        for (key, value) in self.trees.values().flat_map(|it| (0..it.len()).map(|index| it.pair(index))) {
            let row_bytes = ROW_FIXED_BYTES + key.len() + value.map_or(0, <[u8]>::len);
            packed_bytes += row_bytes as u64;
            // Each leaf also has a header, and an entry in its parent.
            waste_bytes = waste_bytes.max(row_bytes + HEADER_BYTES + CHILD_FIXED_BYTES + key.len());
        }
        let loose = Footprint { bytes: self.byte_count as u64, ..self.long };
        self.long.split_bytes =
            loose.packed(packed_bytes, waste_bytes as u64, PAGE_UNIT_BYTES as u64).split_bytes;
    }

    /// An injected bug.
    pub fn forget_rollbacks(&mut self) {
        self.undone = Undone::default();
    }

    /// An injected bug.
    pub fn reverse_pieces(&mut self) {
        self.pieces.reverse();
    }

    /// Its trees in memory.
    pub fn trees(&self) -> &BTreeMap<TreeId, SealedTree> {
        &self.trees
    }

    /// The trees that it changes in any way, some perhaps twice.
    pub fn written_trees(&self) -> impl Iterator<Item = TreeId> {
        let of_pieces = self.pieces.iter().flat_map(|it| it.version().trees());
        self.trees
            .keys()
            .chain(&self.dropped)
            .copied()
            .chain(self.ranges.iter().map(|it| it.tree))
            .chain(of_pieces)
    }

    pub fn may_write(&self, tree: TreeId) -> bool {
        self.written_trees().any(|it| it == tree)
    }

    /// Trees it drops, sorted.
    pub fn dropped(&self) -> &[TreeId] {
        &self.dropped
    }

    /// Its range tombstones, sorted.
    pub fn deleted_ranges(&self) -> &[DeletedRange] {
        &self.ranges
    }

    /// Those of one tree.
    pub fn deleted_ranges_of(&self, tree: TreeId) -> &[DeletedRange] {
        let rest = &self.ranges[self.ranges.partition_point(|it| it.tree < tree)..];
        &rest[..rest.partition_point(|it| it.tree == tree)]
    }

    /// Bytes of memory taken, about.
    pub fn byte_count(&self) -> usize {
        self.byte_count
    }

    /// What it will take in the trees, about; values that were replaced within it count too.
    pub fn footprint(&self) -> Footprint {
        let mut all = Footprint { bytes: self.byte_count as u64, ..self.long };
        self.pieces.iter().for_each(|piece| all += piece.footprint);
        all
    }

    /// The pieces that are under the writes in memory, oldest first, and which writes in them do not count; none for a
    /// write set that stayed in memory.
    pub fn pieces(&self) -> (&[Arc<SpilledPiece>], &Undone) {
        (&self.pieces, &self.undone)
    }

    /// Whether it may write this key.
    #[inline]
    pub fn may_contain(&self, hash: u64) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.may_contain(hash))
    }

    /// What it says of a key: `None` nothing, `Some(None)` deleted.
    pub fn get(&self, tree: TreeId, key: &[u8]) -> Option<Option<&[u8]>> {
        let writes = self.trees.get(&tree)?;
        writes.find(key).map(|index| writes.pair(index).1)
    }
}
