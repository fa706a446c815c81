//! Hints to the processor and the system about memory that is needed soon. They change nothing but speed, and are nothing where there
//! is no such hint.
//!
//! Scans over pages and memtables in memory wait for that memory most of their time: the processor's own prefetching ends
//! at the next 4 KiB, and cannot follow pointers.
#![allow(unsafe_code, reason = "the prefetch instruction")]

/// Tells the system what these bytes are for, from an address on. It changes nothing but speed, whatever the address: the core asks
/// nothing of the system itself (L1), so a driver gives it.
pub type MemoryHint = fn(*mut u8, usize);

const HUGE_PAGE_BYTES: usize = 2 << 20;

/// Gives the hint for the huge pages that are wholly in a buffer's memory, if that is long. To be called when it is fresh: most of what large
/// buffers cost is their first touch.
pub fn hint_huge_pages(hint: Option<MemoryHint>, buffer: &mut Vec<u8>) {
    if let Some(hint) = hint.filter(|_| buffer.capacity() >= 2 * HUGE_PAGE_BYTES) {
        let base = buffer.as_mut_ptr();
        let skipped = base.addr().next_multiple_of(HUGE_PAGE_BYTES) - base.addr();
        let whole = (buffer.capacity() - skipped) / HUGE_PAGE_BYTES * HUGE_PAGE_BYTES;
        hint(base.wrapping_add(skipped), whole);
    }
}

/// Whether there is a hint to give: elsewhere nothing is computed for it.
const HAS_HINT: bool = cfg!(target_arch = "x86_64");

/// What memory is fetched by.
pub const CACHE_LINE_BYTES: usize = 64;

/// Asks for the cache line at `at`, which may be any address.
#[inline]
pub fn prefetch_line(at: *const u8) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        // SAFETY: a prefetch of any address, valid or not, has no effect that a program can see; SSE is part of x86-64.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(at.cast()) }
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = at;
}

/// Asks for the first `limit` of these bytes.
#[inline]
pub fn prefetch_bytes(bytes: &[u8], limit: usize) {
    prefetch_span(bytes.as_ptr(), bytes.len().min(limit));
}

/// Asks for `len` bytes from `start` on, which may be any address. They may begin anywhere in a line, so the last one is asked for apart.
#[inline]
pub fn prefetch_span(start: *const u8, len: usize) {
    let last = len.saturating_sub(1);
    prefetch_line(start);
    let mut at = CACHE_LINE_BYTES;
    while at < last {
        prefetch_line(start.wrapping_add(at));
        at += CACHE_LINE_BYTES;
    }
    prefetch_line(start.wrapping_add(last));
}

/// What one item of a loop asks for: a few loops go over each row, and none should ask for more than comes meanwhile. (Half a line: every
/// line is asked for twice, which costs less than a branch.)
const ITEM_BYTES: usize = CACHE_LINE_BYTES / 2;

/// Memory that a scan reads after the rows that it hands over. The processor has slots for a few dozen requests, and one more waits for
/// a slot: asking for a leaf at once takes as long as reading it. Spread over the loops that work on the rows before it, the
/// requests cost next to nothing (measured: 18 ns a row with a burst or none, 11.5 spread).
///
/// Only addresses, which nobody reads through.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ahead {
    start: usize,
    len: usize,
}

impl Ahead {
    /// These bytes.
    #[inline]
    pub fn of(bytes: &[u8]) -> Self {
        Ahead { start: bytes.as_ptr().addr(), len: bytes.len() }
    }

    /// Takes off the part for one loop over `count` items.
    #[inline]
    pub fn part(&mut self, count: usize) -> Ahead {
        if !HAS_HINT {
            return *self;
        }
        let len = self.len.min(count * ITEM_BYTES);
        let part = Ahead { start: self.start, len };
        (self.start, self.len) = (self.start + len, self.len - len);
        part
    }

    /// Asks for the line of item number `item`; nothing where there is none for it.
    #[inline]
    pub fn ask(&self, item: usize) {
        self.ask_at(item * ITEM_BYTES);
    }

    /// Asks for the line at this offset, if there is one.
    #[inline]
    pub fn ask_at(&self, at: usize) {
        if HAS_HINT && at < self.len {
            prefetch_line(std::ptr::without_provenance(self.start + at));
        }
    }
}
