//! Column leaves that are bit-packed on the disk (`orrery_column::pack` and `chunk`). Byte 1 of their header says how.
//!
//! - PACKED1: only a stored page is packed. The pool and every reader have it unpacked, and then it may be longer than its units. Its
//!   pointer's checksum is that of the stored form.

use super::column;
use crate::pages::page::{self, HEADER_BYTES, PageKind};
use orrery_base::{AlignedBuf, PagePtr, Result};

const FORMAT_AT: usize = 1;
/// Set in memory only.
const WAS_PACKED_AT: usize = 31;

/// How a page is stored, oldest first. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Packing {
    None = 0,
    Whole = 1,
    Chunks = 2,
}

#[inline]
pub fn packing(page: &[u8]) -> Packing {
    match page[FORMAT_AT] {
        _ if page::kind_byte(page) != PageKind::ColumnLeaf as u8 => Packing::None,
        1 => Packing::Whole,
        2 => Packing::Chunks,
        _ => Packing::None,
    }
}

#[inline]
pub fn is_packed(page: &[u8]) -> bool {
    packing(page) != Packing::None
}

/// Whether a page in memory differs from its stored form.
pub fn was_packed(page: &[u8]) -> bool {
    page[WAS_PACKED_AT] == 1
}

pub fn mark(page: &mut [u8], packing: Packing) {
    page[FORMAT_AT] = packing as u8;
}

/// The leaf that a packed one with verified bounds stands for; `None` if it is damaged.
pub fn try_unpack(stored: &[u8]) -> Option<AlignedBuf> {
    debug_assert!(is_packed(stored), "the caller has checked the page's format");
    let payload = page::payload(stored);
    leaf_of(stored, orrery_column::unpacked_len(payload)?, |block| match packing(stored) {
        Packing::Chunks => orrery_column::Outline::new(payload)?.unpack(payload, block),
        Packing::Whole | Packing::None => orrery_column::unpack(payload, block),
    })
}

/// A leaf with the header of a stored one, and the block of `len` bytes that `fill` writes. `None` if that is damaged.
pub fn leaf_of(stored: &[u8], len: usize, fill: impl FnOnce(&mut [u8]) -> Option<()>) -> Option<AlignedBuf> {
    let mut page = AlignedBuf::zeroed(HEADER_BYTES + len);
    page[..HEADER_BYTES].copy_from_slice(&stored[..HEADER_BYTES]);
    (page[FORMAT_AT], page[WAS_PACKED_AT]) = (0, 1);
    page[40..48].copy_from_slice(&(len as u64).to_le_bytes());
    fill(&mut page[HEADER_BYTES..])?;
    column::verify_bounds(&page).is_ok().then_some(page)
}

/// What takes the place of a verified page in memory; `None` if it is not packed. Errors: XX001.
pub fn unpacked(stored: &[u8], ptr: &PagePtr) -> Result<Option<AlignedBuf>> {
    let unpack =
        || try_unpack(stored).ok_or_else(|| page::damaged(ptr, "its packed columns are impossible".into()));
    is_packed(stored).then(unpack).transpose()
}
