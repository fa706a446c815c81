//! The system's allocator, with counts of the bytes that each thread and the whole process hold. They stay 0 in a program that does not
//! install it.
#![allow(unsafe_code, reason = "the trait of allocators is unsafe")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicIsize, Ordering};

/// A thread adds to the process's count in steps of this size, so that threads do not contend for it.
const STEP_BYTES: isize = 64 << 10;

static PROCESS_BYTES: AtomicIsize = AtomicIsize::new(0);

thread_local! {
    // These have no destructor, so using them never allocates, and works while a thread ends.
    static REPORTED_BYTES: Cell<isize> = const { Cell::new(0) };
    static UNREPORTED_BYTES: Cell<isize> = const { Cell::new(0) };
}

/// For `#[global_allocator]`.
pub struct CountingAllocator;

/// What this thread has allocated, less what it has freed. It wraps around.
pub fn thread_bytes() -> isize {
    REPORTED_BYTES.get().wrapping_add(UNREPORTED_BYTES.get())
}

/// About how much the process holds.
pub fn process_bytes() -> isize {
    PROCESS_BYTES.load(Ordering::Relaxed)
}

#[inline]
fn count(bytes: isize) {
    let unreported = UNREPORTED_BYTES.get().wrapping_add(bytes);
    UNREPORTED_BYTES.set(unreported);
    if !(-STEP_BYTES..STEP_BYTES).contains(&unreported) {
        report();
    }
}

#[cold]
fn report() {
    let bytes = UNREPORTED_BYTES.take();
    REPORTED_BYTES.set(REPORTED_BYTES.get().wrapping_add(bytes));
    PROCESS_BYTES.fetch_add(bytes, Ordering::Relaxed);
}

#[inline]
fn counted(memory: *mut u8, bytes: isize) -> *mut u8 {
    if !memory.is_null() {
        count(bytes);
    }
    memory
}

// SAFETY: each method hands its arguments to the system's allocator and returns its answer. Counting neither allocates nor panics.
unsafe impl GlobalAlloc for CountingAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        counted(unsafe { System.alloc(layout) }, layout.size().cast_signed())
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        counted(unsafe { System.alloc_zeroed(layout) }, layout.size().cast_signed())
    }

    #[inline]
    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        let growth = new_size.cast_signed() - layout.size().cast_signed();
        // SAFETY: the caller keeps the same contract.
        counted(unsafe { System.realloc(memory, layout, new_size) }, growth)
    }

    #[inline]
    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        count(-layout.size().cast_signed());
        // SAFETY: the caller keeps the same contract.
        unsafe { System.dealloc(memory, layout) }
    }
}
