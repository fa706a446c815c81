//! The in-memory side of MVCC: write sets, the memtable, sorted runs, and the views that tie them to the
//! trees.
//!
//! A *write set* is private to a transaction. What does not fit into memory spills to disk as *pieces*. A
//! sealed write set is an immutable sorted run. At install, a small one is copied into the active *memtable*,
//! and a large one is adopted whole as a frozen layer. A *view* is everything that a snapshot reads: the
//! active memtable, the frozen layers from newest to oldest, and a version of the trees.

pub mod arena;
pub mod filter;
pub mod frozen;
pub mod gaps;
mod index_key;
mod key_table;
pub mod memtable;
pub mod merge;
pub mod sealed;
mod sections;
pub mod spill;
pub mod view;
pub mod write_set;

use orrery_base::hash::hash64;
use orrery_base::kv::KeyRange;
use orrery_base::{Timestamp, TreeId};
use std::ops::Bound;

/// The hash of a key within its tree: for filters and row locks.
#[inline]
pub fn key_hash(tree: TreeId, key: &[u8]) -> u64 {
    hash64(0x6f72_7265_7279_0000 ^ u64::from(tree.0), key)
}

/// What writes will take in the trees, about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Footprint {
    /// Bytes of memory that they take.
    pub bytes: u64,
    /// Of these, values that are in pages of their own.
    pub long_bytes: u64,
    pub long_count: u64,
    /// The part of its pages that only splits of existing leaves can take; 0 if that is not known.
    pub split_bytes: u64,
}

impl Footprint {
    /// Bytes of the pages that a checkpoint adds for them at most: a leaf that was split is half empty, less a row, and a
    /// long value has its last page to itself.
    pub fn page_bytes(&self, unit_bytes: u64) -> u64 {
        let rows = self.bytes.saturating_sub(self.long_bytes);
        rows / 2 * 5 + self.long_bytes + self.long_count * unit_bytes
    }

    /// The same for a merge into trees of `live_bytes`. Between two old leaves pages are filled whole, so splits add no more than a page for each.
    pub fn page_bytes_beside(&self, live_bytes: u64, unit_bytes: u64) -> u64 {
        self.page_bytes(unit_bytes).saturating_sub(self.split_bytes.saturating_sub(live_bytes))
    }

    /// For writes that took `packed_bytes` in full pages. When they are packed again, each page wastes less than a row.
    #[must_use]
    pub fn packed(self, packed_bytes: u64, row_bytes_max: u64, unit_bytes: u64) -> Footprint {
        let repacked = packed_bytes.div_ceil(unit_bytes - row_bytes_max.min(unit_bytes / 2)) * unit_bytes;
        Footprint { split_bytes: self.page_bytes(unit_bytes).saturating_sub(repacked), ..self }
    }
}

impl std::ops::AddAssign for Footprint {
    fn add_assign(&mut self, other: Footprint) {
        self.bytes += other.bytes;
        self.long_bytes += other.long_bytes;
        self.long_count += other.long_count;
        self.split_bytes += other.split_bytes;
    }
}

/// A version of a key: when it was committed, and the value (`None`: a tombstone).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version<'a> {
    /// When.
    pub timestamp: Timestamp,
    pub value: Option<&'a [u8]>,
    /// Whether it replaced another one in the same place.
    pub has_older: bool,
}

impl<'a> Version<'a> {
    /// Not committed yet: newer than everything.
    fn own(value: Option<&'a [u8]>) -> Self {
        Version { timestamp: Timestamp::MAX, value, has_older: false }
    }
}

/// Takes a key and its value (`None`: deleted), or answers that it did not.
pub type EachWrite<'a> = dyn FnMut(&[u8], Option<&[u8]>) -> bool + 'a;

/// The ends of a range of keys, borrowed.
pub type KeyBounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// Borrows the ends of `range`.
pub fn bounds_of(range: &KeyRange) -> KeyBounds<'_> {
    (range.start.as_ref().map(Vec::as_slice), range.end.as_ref().map(Vec::as_slice))
}
