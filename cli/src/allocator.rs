//! The program's allocator: mimalloc, but the system's for very large blocks. That one maps each such block by itself, grows it without
//! a copy, and unmaps it when it is freed. mimalloc would keep the address space, which counts against `ulimit -d` and `-v`.

#![allow(unsafe_code, reason = "the trait of allocators is unsafe")]

use std::alloc::{GlobalAlloc, Layout, System};

use mimalloc::MiMalloc;

/// From this size on glibc always maps a block (mallopt(3), `M_MMAP_THRESHOLD`).
const LARGE_BYTES: usize = 32 << 20;

pub struct BySize;

// SAFETY: a block's size says which allocator owns it, and callers state that size whenever they resize or free it.
unsafe impl GlobalAlloc for BySize {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        unsafe { if layout.size() < LARGE_BYTES { MiMalloc.alloc(layout) } else { System.alloc(layout) } }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        unsafe {
            if layout.size() < LARGE_BYTES {
                MiMalloc.alloc_zeroed(layout)
            } else {
                System.alloc_zeroed(layout)
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: the block goes back to its owner.
        unsafe {
            if layout.size() < LARGE_BYTES {
                MiMalloc.dealloc(memory, layout)
            } else {
                System.dealloc(memory, layout)
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        match (layout.size() < LARGE_BYTES, new_size < LARGE_BYTES) {
            // SAFETY: the block stays with its owner.
            (true, true) => unsafe { MiMalloc.realloc(memory, layout, new_size) },
            // SAFETY: the block stays with its owner.
            (false, false) => unsafe { System.realloc(memory, layout, new_size) },
            // SAFETY: the caller vouches for the new size under the old alignment. Both blocks have the copied bytes, and are apart.
            _ => unsafe {
                let moved = self.alloc(Layout::from_size_align_unchecked(new_size, layout.align()));
                if !moved.is_null() {
                    memory.copy_to_nonoverlapping(moved, layout.size().min(new_size));
                    self.dealloc(memory, layout);
                }
                moved
            },
        }
    }
}
