//! Frames: the memory of the buffer pool. A frame is a head and a page, one after the other, and never moves.
//!
//! The first [`SINGLE_BYTES_MAX`] of a pool are allocations of their own. What comes then is in regions of 2 MiB, for each of
//! which the system is asked for one huge page: a read of a random row looks at five or so places that no cache
//! holds, and with small pages the processor looks up the address of each of them in memory, too (`docs/internals/decisions.md` has
//! what it saves). Gaps of a region are joined when frames are freed. Regions without frames stay, as many as there are with some, while all
//! are within the pool's budget: pages come and go by the thousand at a checkpoint, and the first touch of fresh memory costs
//! more than what is written there.
//!
//! - FRAME1: a region stays allocated as long as it contains a frame.
//! - FRAME2: the frames and gaps of a region do not overlap, and together they fill it.
#![allow(unsafe_code, reason = "frames are plain memory, shared with readers that hold no lock")]

use orrery_base::PagePtr;
use orrery_base::prefetch::{MemoryHint, prefetch_line};
use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU8};

/// Bytes before the page in its frame.
const HEAD_BYTES: usize = 64;
/// Two cache lines, which processors fetch together.
const ALIGNMENT: usize = 128;
const REGION_BYTES: usize = 2 << 20;
/// Frames that are longer than this stand alone: gaps after them would be long, too. The largest column leaf is shorter.
const SHARED_BYTES_MAX: usize = REGION_BYTES / 7;
/// One region without frames is always kept for the next page.
const EMPTY_COUNT_MIN: usize = 1;
/// So many are kept however few have frames.
const EMPTY_COUNT_KEPT: usize = 8;
/// So much of a pool is in allocations of its own: a small database should not take a huge page.
const SINGLE_BYTES_MAX: usize = 4 << 20;

/// No browser has huge pages, and what is never used is not downloaded there.
const HAS_REGIONS: bool = cfg!(not(target_family = "wasm"));

/// What the pool knows of a page in memory.
#[repr(C)]
pub struct FrameHead {
    /// Of the page's pointer.
    pub version: u64,
    /// Of the page's pointer.
    pub checksum: u32,
    /// Uses since the pool looked, up to a few.
    pub frequency: AtomicU8,
    /// Which queue it is in.
    pub in_main: AtomicBool,
    is_single: bool,
    /// Its length.
    pub page_bytes: usize,
}

const _: () = assert!(size_of::<FrameHead>() <= HEAD_BYTES);

/// A frame: `HEAD_BYTES` with the head, then the page. Null: none.
#[derive(Clone, Copy)]
pub struct Frame(pub *mut u8);

// SAFETY: a frame is plain memory with atomics; who may free it is ruled by the pool's POOL2, not by the thread.
unsafe impl Send for Frame {}

impl Frame {
    /// Caller: the frame is alive as long as `'f`.
    pub unsafe fn head<'f>(self) -> &'f FrameHead {
        // SAFETY: `Frames::make` wrote a head there, aligned to 128; only its atomics change.
        unsafe { &*self.0.cast::<FrameHead>() }
    }

    /// Caller: the frame is alive as long as `'f`.
    pub unsafe fn page<'f>(self) -> &'f [u8] {
        // SAFETY: `Frames::make` wrote that many bytes after the head; nobody writes them again (POOL3).
        unsafe { std::slice::from_raw_parts(self.0.add(HEAD_BYTES), self.head().page_bytes) }
    }

    /// Asks the processor for the head and the page's header. The frame may be gone, or none.
    pub fn prefetch(self) {
        prefetch_line(self.0);
        prefetch_line(self.0.wrapping_add(HEAD_BYTES));
    }
}

fn frame_bytes(page_bytes: usize) -> usize {
    (HEAD_BYTES + page_bytes).next_multiple_of(ALIGNMENT)
}

fn layout(bytes: usize, alignment: usize) -> Layout {
    Layout::from_size_align(bytes, alignment).expect("a page is shorter than the address space")
}

fn allocate(layout: Layout) -> *mut u8 {
    assert!(layout.size() > 0, "the allocator takes no empty layout");
    // SAFETY: no layout here is empty.
    let base = unsafe { alloc(layout) };
    if base.is_null() {
        handle_alloc_error(layout);
    }
    base
}

/// Makes frames and frees them.
#[derive(Default)]
pub struct Frames {
    /// None: all frames are allocations of their own.
    huge_pages: Option<MemoryHint>,
    single_bytes: usize,
    /// By address.
    regions: BTreeMap<usize, Region>,
    /// Longest gap and address of each region that has a gap.
    by_gap: BTreeSet<(usize, usize)>,
    /// Regions without frames.
    empty_count: usize,
    budget_bytes: u64,
}

struct Region {
    base: *mut u8,
    /// Length by offset.
    gaps: BTreeMap<usize, usize>,
}

// SAFETY: it is the memory that `base` points to, and nobody else frees it.
unsafe impl Send for Region {}

impl Region {
    fn longest_gap(&self) -> usize {
        self.gaps.values().copied().max().unwrap_or(0)
    }
}

impl Frames {
    /// Frames in regions for which the hint is given; `budget_bytes`: see [`Frames::set_budget`].
    pub fn new(huge_pages: Option<MemoryHint>, budget_bytes: u64) -> Self {
        Frames { huge_pages, budget_bytes, ..Frames::default() }
    }

    /// Beyond so many bytes, no memory is kept without frames.
    pub fn set_budget(&mut self, bytes: u64) {
        self.budget_bytes = bytes;
        while HAS_REGIONS && self.has_empty_to_spare() {
            let (longest, address) = *self.by_gap.last().expect("there are empty regions");
            self.remove_region(longest, address);
        }
    }

    fn has_empty_to_spare(&self) -> bool {
        let (all, empty) = (self.regions.len(), self.empty_count);
        empty > EMPTY_COUNT_MIN
            && (empty > (all - empty).max(EMPTY_COUNT_KEPT)
                || (all * REGION_BYTES + self.single_bytes) as u64 > self.budget_bytes)
    }

    fn remove_region(&mut self, longest: usize, address: usize) {
        assert_eq!(longest, REGION_BYTES, "only a region without frames is freed (FRAME1)");
        self.by_gap.remove(&(longest, address));
        self.regions.remove(&address);
        self.empty_count -= 1;
    }

    /// A frame with a copy of the page.
    pub fn make(&mut self, ptr: &PagePtr, page: &[u8]) -> Frame {
        let bytes = frame_bytes(page.len());
        let hint = self.huge_pages.filter(|_| HAS_REGIONS && self.single_bytes >= SINGLE_BYTES_MAX);
        let (base, is_single) = match hint.filter(|_| bytes <= SHARED_BYTES_MAX) {
            Some(hint) => (self.take(bytes, hint), false),
            None => {
                self.single_bytes += bytes;
                (allocate(layout(bytes, ALIGNMENT)), true)
            }
        };
        let head = FrameHead {
            version: ptr.version,
            checksum: ptr.checksum,
            frequency: AtomicU8::new(0),
            in_main: AtomicBool::new(false),
            is_single,
            page_bytes: page.len(),
        };
        debug_assert!(base.addr().is_multiple_of(ALIGNMENT), "a frame is aligned");
        // SAFETY: `bytes` from `base` on are ours alone and aligned (FRAME2); head and page are in them and do not overlap `page`.
        unsafe {
            base.cast::<FrameHead>().write(head);
            base.add(HEAD_BYTES).copy_from_nonoverlapping(page.as_ptr(), page.len());
        }
        Frame(base)
    }

    /// Caller: nobody can reach the frame (POOL2), and these frames made it.
    pub unsafe fn free(&mut self, frame: Frame) {
        // SAFETY: the caller's; the head needs no drop.
        let (page_bytes, is_single) = unsafe { (frame.head().page_bytes, frame.head().is_single) };
        let bytes = frame_bytes(page_bytes);
        if is_single || !HAS_REGIONS {
            self.single_bytes -= bytes;
            // SAFETY: `make` allocated it with this layout.
            unsafe { dealloc(frame.0, layout(bytes, ALIGNMENT)) }
        } else {
            self.give_back(frame.0.addr(), bytes);
        }
    }

    /// Space in the region whose longest gap fits best, so that others become empty.
    fn take(&mut self, bytes: usize, hint: MemoryHint) -> *mut u8 {
        assert!(
            bytes.is_multiple_of(ALIGNMENT) && bytes <= REGION_BYTES,
            "frames keep the gaps of a region aligned"
        );
        let known = self.by_gap.range((bytes, 0)..).next().copied();
        let (longest, address) = known.unwrap_or_else(|| self.add_region(hint));
        let region = self.regions.get_mut(&address).expect("it is listed by its gap");
        let gap = region.gaps.iter().find(|(_, len)| **len >= bytes).map(|(at, len)| (*at, *len));
        let (offset, len) = gap.expect("the longest gap is long enough");
        region.gaps.remove(&offset);
        if len > bytes {
            region.gaps.insert(offset + bytes, len - bytes);
        }
        let (now, base) = (region.longest_gap(), region.base);
        if longest == REGION_BYTES {
            self.empty_count -= 1;
        }
        self.list(address, longest, now);
        // SAFETY: the gap is inside of the region (FRAME2).
        unsafe { base.add(offset) }
    }

    #[cold]
    fn add_region(&mut self, hint: MemoryHint) -> (usize, usize) {
        let base = allocate(layout(REGION_BYTES, REGION_BYTES));
        hint(base, REGION_BYTES);
        self.regions.insert(base.addr(), Region { base, gaps: BTreeMap::from([(0, REGION_BYTES)]) });
        self.by_gap.insert((REGION_BYTES, base.addr()));
        self.empty_count += 1;
        (REGION_BYTES, base.addr())
    }

    fn give_back(&mut self, address: usize, bytes: usize) {
        let (&start, region) = self.regions.range_mut(..=address).next_back().expect("FRAME1");
        let longest = region.longest_gap();
        let (mut from, mut to) = (address - start, address - start + bytes);
        assert!(to <= REGION_BYTES, "a frame ends inside its region (FRAME2)");
        debug_assert!(region.gaps.range(from..to).next().is_none(), "a frame is freed once (FRAME2)");
        if let Some((&before, &len)) = region.gaps.range(..from).next_back()
            && before + len == from
        {
            region.gaps.remove(&before);
            from = before;
        }
        if let Some(len) = region.gaps.remove(&to) {
            to += len;
        }
        region.gaps.insert(from, to - from);
        let now = region.longest_gap();
        self.list(start, longest, now);
        if now == REGION_BYTES {
            self.empty_count += 1;
            if self.has_empty_to_spare() {
                self.remove_region(now, start);
            }
        }
    }

    fn list(&mut self, address: usize, before: usize, now: usize) {
        if before != now {
            self.by_gap.remove(&(before, address));
            if now > 0 {
                self.by_gap.insert((now, address));
            }
        }
    }
}

impl Drop for Region {
    fn drop(&mut self) {
        // SAFETY: `add_region` allocated it with this layout, and no frame is left in it (FRAME1).
        unsafe { dealloc(self.base, layout(REGION_BYTES, REGION_BYTES)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::PageNo;
    use orrery_base::rng::Rng;

    /// Frames of all lengths come and go; each keeps its page, and the memory is that of what is there.
    #[test]
    fn frames_in_regions_keep_their_pages() {
        let mut frames = Frames::new(Some(|_, len| assert_eq!(len, REGION_BYTES)), 64 << 20);
        let (mut rng, mut all, mut used) = (Rng::new(3), Vec::new(), 0);
        for round in 0..60_000u64 {
            // Grows to about 40 MiB, shrinks, and grows again.
            let wanted = if round / 10_000 % 2 == 0 { 40 << 20 } else { 6 << 20 };
            if used < wanted {
                let len = *rng.pick(&[512, 4096, 8192, 16384, 16384, 16384, 40960, 300_000]);
                let ptr =
                    PagePtr { page_no: PageNo(round), unit_count: 1, version: round, checksum: len as u32 };
                all.push((round, len, frames.make(&ptr, &vec![round as u8; len])));
                used += len;
            } else {
                let (number, len, frame) = all.swap_remove(rng.below(all.len() as u64) as usize);
                // SAFETY: it is alive, and nobody else has it.
                unsafe {
                    assert_eq!((frame.head().version, frame.head().checksum), (number, len as u32));
                    assert!(frame.page().len() == len && frame.page().iter().all(|it| *it == number as u8));
                    frames.free(frame);
                }
                used -= len;
            }
            let reserved = frames.single_bytes + frames.regions.len() * REGION_BYTES;
            assert!(reserved <= used * 3 + (24 << 20), "{reserved} bytes for {used}");
            assert!(reserved <= (used * 3 / 2 + (12 << 20)).max(64 << 20), "{reserved} bytes for {used}");
        }
        assert!(frames.regions.len() > 1 && frames.single_bytes > 0);
        for (_, _, frame) in all {
            // SAFETY: as above.
            unsafe { frames.free(frame) };
        }
        assert!(frames.regions.len() <= EMPTY_COUNT_KEPT && frames.single_bytes == 0);
        frames.set_budget(0);
        assert_eq!((frames.regions.len(), frames.by_gap.len(), frames.empty_count), (1, 1, 1));
    }

    #[test]
    fn without_the_hint_each_frame_stands_alone() {
        let mut frames = Frames::default();
        let ptr = PagePtr { page_no: PageNo(1), unit_count: 1, version: 1, checksum: 1 };
        let all: Vec<Frame> = (0..1000).map(|_| frames.make(&ptr, &[7; 16384])).collect();
        assert!(frames.regions.is_empty());
        for frame in all {
            // SAFETY: made here, given to nobody.
            unsafe { frames.free(frame) };
        }
        assert_eq!(frames.single_bytes, 0);
    }
}
