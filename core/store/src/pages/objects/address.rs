//! What the pointer to a remote page means. Its version is the id of its object, and its page number has these bits:
//!
//! | bits | field |
//! |---|---|
//! | 63, 62 | 0, 1: beyond any data file |
//! | 61–32 | the low 30 bits of the object's id, so that the pages of different objects seldom share a number in the pool |
//! | 31–0 | the page's first unit in the object |

use orrery_base::{PageNo, PagePtr};
use std::fmt;
use std::ops::Range;

const MARK_SHIFT: u32 = 62;
const EPOCH_SHIFT: u32 = 48;

/// The low 16 bits of the epoch of its data key, then 48 random bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ObjectId(pub(super) u64);

impl ObjectId {
    pub fn new(epoch: u32, random: u64) -> ObjectId {
        ObjectId(u64::from(epoch) << EPOCH_SHIFT | random >> (u64::BITS - EPOCH_SHIFT))
    }

    /// `None` for a page of the data file.
    pub fn of(ptr: &PagePtr) -> Option<ObjectId> {
        is_remote(ptr).then_some(ObjectId(ptr.version))
    }

    pub fn has_epoch(self, epoch: u32) -> bool {
        (self.0 >> EPOCH_SHIFT) as u16 == epoch as u16
    }

    pub(super) fn named(name: &str) -> Option<ObjectId> {
        u64::from_str_radix(name, 16).ok().map(ObjectId).filter(|it| it.to_string() == name)
    }

    pub(super) fn page_no(self, unit: u32) -> PageNo {
        PageNo(1 << MARK_SHIFT | (self.0 << u32::BITS) & ((1 << MARK_SHIFT) - 1) | u64::from(unit))
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

#[inline]
pub fn is_remote_page(page_no: u64) -> bool {
    page_no >> MARK_SHIFT == 1
}

/// The two copies of the id's bits must agree, so a damaged pointer is not taken for a remote one.
#[inline]
pub fn is_remote(ptr: &PagePtr) -> bool {
    ObjectId(ptr.version).page_no(ptr.page_no.0 as u32) == ptr.page_no && ptr.unit_count > 0
}

/// Where a page is in its object.
pub(super) fn byte_range(ptr: &PagePtr, unit_bytes: usize) -> Range<u64> {
    let first = u64::from(ptr.page_no.0 as u32);
    first * unit_bytes as u64..(first + u64::from(ptr.unit_count)) * unit_bytes as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes() {
        let id = ObjectId::new(0x1_0002, 0xabcd_ffff_0001_9999);
        assert_eq!(ObjectId::named("0002abcdffff0001"), Some(id));
        assert!(id.has_epoch(0x1_0002) && !id.has_epoch(0x1_0003));
        let ptr = PagePtr { page_no: id.page_no(5), unit_count: 2, version: id.0, checksum: 0 };
        assert_eq!(ptr.page_no.0, 0x7fff_0001_0000_0005);
        assert_eq!((ObjectId::of(&ptr), byte_range(&ptr, 100)), (Some(id), 500..700));
        assert_eq!(ObjectId::of(&PagePtr { version: 7, ..ptr }), None);
        assert_eq!(ObjectId::named("abc"), None);
    }
}
