//! Column leaves that are bit-packed on the disk (`orrery_column::pack`). Byte 1 of their header says so.
//!
//! - PACKED1: only a stored page is packed. The pool and every reader have it unpacked, and then it may be longer than its units. Its
//!   pointer's checksum is that of the stored form.

use super::column;
use crate::pages::page::{self, HEADER_BYTES, PageKind};
use orrery_base::{AlignedBuf, PagePtr, Result};

const FORMAT_AT: usize = 1;
const PACKED: u8 = 1;
/// Set in memory only.
const WAS_PACKED_AT: usize = 31;

#[inline]
pub fn is_packed(page: &[u8]) -> bool {
    page::kind_byte(page) == PageKind::ColumnLeaf as u8 && page[FORMAT_AT] == PACKED
}

/// Whether a page in memory differs from its stored form.
pub fn was_packed(page: &[u8]) -> bool {
    page[WAS_PACKED_AT] == 1
}

/// Marks a column leaf's payload as packed.
pub fn mark(page: &mut [u8]) {
    page[FORMAT_AT] = PACKED;
}

/// The leaf that a packed one with verified bounds stands for; `None` if it is damaged.
pub fn try_unpack(stored: &[u8]) -> Option<AlignedBuf> {
    debug_assert!(is_packed(stored), "the caller has checked the page's format");
    let len = orrery_column::unpacked_len(page::payload(stored))?;
    let mut page = AlignedBuf::zeroed(HEADER_BYTES + len);
    page[..HEADER_BYTES].copy_from_slice(&stored[..HEADER_BYTES]);
    (page[FORMAT_AT], page[WAS_PACKED_AT]) = (0, 1);
    page[40..48].copy_from_slice(&(len as u64).to_le_bytes());
    orrery_column::unpack(page::payload(stored), &mut page[HEADER_BYTES..])?;
    column::verify_bounds(&page).is_ok().then_some(page)
}

/// What takes the place of a verified page in memory; `None` if it is not packed. Errors: XX001.
pub fn unpacked(stored: &[u8], ptr: &PagePtr) -> Result<Option<AlignedBuf>> {
    let unpack =
        || try_unpack(stored).ok_or_else(|| page::damaged(ptr, "its packed columns are impossible".into()));
    is_packed(stored).then(unpack).transpose()
}
