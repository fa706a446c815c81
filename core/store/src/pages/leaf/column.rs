//! Column leaves: a page of one or more units whose payload is a block of `orrery_column`.
//!
//! In the header ([`page`]), bytes 28–29 count how often its rows were encoded anew because some changed. If byte 30 is 1, every row has the
//! header's timestamp, whatever the block says.

use super::row::{self, LeafRow, ROW_FIXED_BYTES};
use crate::pages::page::{self, HEADER_BYTES, Header, PageKind};
use orrery_base::Timestamp;
use orrery_column::{Block, Row};
use std::ops::Range;

pub(super) const IS_DATED_AT: usize = 30;
/// A window ends with the row that takes it past this. Offsets in a row leaf have 16 bits.
const WINDOW_BYTES: usize = 24 << 10;
const WINDOW_BYTES_MAX: usize = u16::MAX as usize - HEADER_BYTES;

/// A view of a verified column leaf.
#[derive(Clone, Copy)]
pub struct ColumnLeaf<'p> {
    page: &'p [u8],
    pub block: Block<'p>,
}

impl<'p> ColumnLeaf<'p> {
    #[inline]
    pub fn new(page: &'p [u8]) -> Self {
        debug_assert_eq!(
            page::kind_byte(page),
            PageKind::ColumnLeaf as u8,
            "the caller has checked the page's kind"
        );
        ColumnLeaf { page, block: Block::new(page::payload(page)) }
    }

    #[inline]
    pub fn timestamp(&self, row: usize) -> Timestamp {
        Timestamp(if self.page[IS_DATED_AT] == 1 {
            page::u64_at(self.page, 32)
        } else {
            self.block.timestamp(row)
        })
    }

    pub fn rewrite_count(&self) -> usize {
        page::prefix_bytes(self.page)
    }

    /// Some of these rows as a row leaf: the first ones, or the last ones if `from_end`. So whoever reads rows needs no other code for columns.
    pub fn window(&self, rows: Range<usize>, from_end: bool) -> Vec<u8> {
        assert!(!rows.is_empty(), "a leaf has a row");
        let mut bytes = Vec::with_capacity((256 * rows.len()).min(WINDOW_BYTES));
        let mut places = Vec::with_capacity(rows.len().min(256));
        self.block.prefetch_row(if from_end { rows.end - 1 } else { rows.start });
        while places.len() < rows.len() && bytes.len() + places.len() * ROW_FIXED_BYTES < WINDOW_BYTES {
            let row = if from_end { rows.end - 1 - places.len() } else { rows.start + places.len() };
            let key_at = bytes.len();
            self.block.key_into(row, &mut bytes);
            let value_at = bytes.len();
            self.block.value_into(row, &mut bytes);
            // Only a damaged block has a row that long. Its reader finds that it fits no table.
            bytes.truncate(WINDOW_BYTES_MAX - (places.len() + 1) * ROW_FIXED_BYTES);
            places.push((row, key_at, value_at, bytes.len()));
        }
        if from_end {
            places.reverse();
        }
        let row = |&(row, key_at, value_at, end): &(usize, usize, usize, usize)| LeafRow {
            key: &bytes[key_at..value_at],
            value: &bytes[value_at..end],
            overflow: false,
            timestamp: self.timestamp(row),
        };
        let mut page = vec![0; HEADER_BYTES + places.len() * ROW_FIXED_BYTES + bytes.len()];
        row::encode(&mut page, page::tree_id(self.page), places.len(), 0, places.iter().map(row));
        page
    }
}

/// The header of the leaf whose payload is `block`, the block of `rows`.
pub fn header(tree: u32, rows: &[Row<'_>], block: &[u8], rewrite_count: usize) -> Header {
    Header {
        kind: PageKind::ColumnLeaf,
        tree,
        entry_count: rows.len(),
        prefix_bytes: rewrite_count.min(u16::MAX.into()),
        timestamp_max: rows.iter().map(|it| it.timestamp).max().unwrap_or(0),
        payload_bytes: block.len() as u64,
    }
}

/// Checks that everything in the payload is in the payload.
pub fn verify_bounds(page: &[u8]) -> Result<(), String> {
    Block::verify(page::payload(page))?;
    match ColumnLeaf::new(page).block.row_count() == page::entry_count(page) && page::unit_count(page) > 0 {
        true => Ok(()),
        false => Err("its row count is not that of its columns".into()),
    }
}
