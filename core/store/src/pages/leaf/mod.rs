//! The leaves of a tree. [`Leaf`] is the front of both kinds: [`row`] leaves and [`column`] leaves may alternate in one tree.

pub mod column;
pub mod packed;
pub mod row;

pub use column::ColumnLeaf;
pub use row::{LeafRow, LeafValue, LeafView, OVERFLOW_REF_BYTES, ROW_FIXED_BYTES};

use super::page::{self, PageKind};
use orrery_base::{PagePtr, Result, Timestamp};

/// A view of a verified leaf.
#[derive(Clone, Copy)]
pub enum Leaf<'p> {
    Rows(LeafView<'p>),
    Columns(ColumnLeaf<'p>),
}

impl<'p> Leaf<'p> {
    /// `None` if the page is of another kind.
    #[inline]
    pub fn new(page: &'p [u8]) -> Option<Self> {
        match page::kind_byte(page) {
            kind if kind == PageKind::RowLeaf as u8 => Some(Leaf::Rows(LeafView::new(page))),
            kind if kind == PageKind::ColumnLeaf as u8 => Some(Leaf::Columns(ColumnLeaf::new(page))),
            _ => None,
        }
    }

    /// The leaf that a pointer names. Errors: XX001 if the page is of another kind.
    #[inline]
    pub fn at(ptr: &PagePtr, page: &'p [u8]) -> Result<Self> {
        Leaf::new(page).ok_or_else(|| page::wrong_kind(ptr, page))
    }

    #[inline]
    pub fn len(&self) -> usize {
        match self {
            Leaf::Rows(leaf) => leaf.len(),
            Leaf::Columns(leaf) => leaf.block.row_count(),
        }
    }

    /// The index of `key`, or where it would stand.
    #[inline]
    pub fn search(&self, key: &[u8]) -> Result<usize, usize> {
        match self {
            Leaf::Rows(leaf) => leaf.search(key),
            Leaf::Columns(leaf) => leaf.block.search(key),
        }
    }

    pub fn key(&self, row: usize) -> Vec<u8> {
        let mut key = Vec::new();
        match self {
            Leaf::Rows(leaf) => leaf.key_into(row, &mut key),
            Leaf::Columns(leaf) => leaf.block.key_into(row, &mut key),
        }
        key
    }

    /// A row's value. That of a column leaf is put together in `space`.
    pub fn value<'a>(&self, row: usize, space: &'a mut Vec<u8>) -> LeafValue<'a>
    where
        'p: 'a,
    {
        match self {
            Leaf::Rows(leaf) => leaf.value(row),
            Leaf::Columns(leaf) => {
                space.clear();
                leaf.block.value_into(row, space);
                LeafValue::Inline(space)
            }
        }
    }

    pub fn timestamp(&self, row: usize) -> Timestamp {
        match self {
            Leaf::Rows(leaf) => leaf.timestamp(row),
            Leaf::Columns(leaf) => leaf.timestamp(row),
        }
    }

    /// The rows whose values are in overflow pages, with those pages and the values' lengths. A column leaf has none.
    pub fn long_values(self) -> impl Iterator<Item = (usize, PagePtr, usize)> + 'p {
        let rows = if let Leaf::Rows(leaf) = self { Some(leaf) } else { None };
        rows.into_iter().flat_map(|leaf| {
            (0..leaf.len()).filter_map(move |row| match leaf.value(row) {
                LeafValue::Overflow(ptr, len) => Some((row, ptr, len)),
                LeafValue::Inline(_) => None,
            })
        })
    }
}

/// The units that a page adds to its tree's count of those of column leaves.
pub fn column_units(page: &[u8]) -> u32 {
    if page::kind_byte(page) == PageKind::ColumnLeaf as u8 { page::unit_count(page) } else { 0 }
}

/// Completes a leaf that a large transaction wrote before it committed, and that became the tree's as it was: on the disk it has the
/// version under which it was written, and other numbers for timestamps. The pointer to it has the commit's timestamp for a version,
/// and the checksum of the page with that in all these places.
pub fn date(page: &mut [u8], timestamp: Timestamp) {
    debug_assert!(page::is_at_level(page, 0), "only leaves have timestamps");
    page[16..24].copy_from_slice(&timestamp.0.to_le_bytes());
    page[32..40].copy_from_slice(&timestamp.0.to_le_bytes());
    match column_units(page) {
        0 => row::date(page, timestamp),
        _ => page[column::IS_DATED_AT] = 1,
    }
}
