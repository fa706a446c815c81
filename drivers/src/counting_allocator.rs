//! An allocator with counts of the bytes that each thread and the whole process hold. They stay 0 in a program that does not
//! install it, and until [`start_counting`]. So only their differences mean anything.
#![allow(unsafe_code, reason = "the trait of allocators is unsafe")]

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicIsize, Ordering};

/// A thread adds to the process's count in steps of this size, so that threads do not contend for it.
const STEP_BYTES: isize = 64 << 10;

static IS_COUNTING: AtomicBool = AtomicBool::new(false);
static PROCESS_BYTES: AtomicIsize = AtomicIsize::new(0);

thread_local! {
    // These have no destructor, so using them never allocates, and works while a thread ends.
    static REPORTED_BYTES: Cell<isize> = const { Cell::new(0) };
    static UNREPORTED_BYTES: Cell<isize> = const { Cell::new(0) };
}

/// For `#[global_allocator]`.
pub struct CountingAllocator<A> {
    pub inner: A,
}

/// Counting takes about 1.5 % of a short statement's instructions, so it begins only when somebody needs it.
pub fn start_counting() {
    IS_COUNTING.store(true, Ordering::Relaxed);
}

/// What this thread has allocated, less what it has freed. It wraps around.
pub fn thread_bytes() -> isize {
    REPORTED_BYTES.get().wrapping_add(UNREPORTED_BYTES.get())
}

/// About how much the process has allocated, less what it has freed.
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

/// Calls `change`, after whose success the thread holds `bytes` more.
#[inline(always)]
fn counted<T>(bytes: isize, change: impl FnOnce() -> T, has_succeeded: impl FnOnce(&T) -> bool) -> T {
    // Kept apart, so that without counting the inner allocator is reached by a jump.
    #[inline(never)]
    fn with_count<T>(bytes: isize, change: impl FnOnce() -> T, has_succeeded: impl FnOnce(&T) -> bool) -> T {
        let answer = change();
        if has_succeeded(&answer) {
            count(bytes);
        }
        answer
    }
    if IS_COUNTING.load(Ordering::Relaxed) { with_count(bytes, change, has_succeeded) } else { change() }
}

// SAFETY: each method hands its arguments to the inner allocator and returns its answer. Counting neither allocates nor panics.
unsafe impl<A: GlobalAlloc> GlobalAlloc for CountingAllocator<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        let allocate = move || unsafe { self.inner.alloc(layout) };
        counted(layout.size().cast_signed(), allocate, |memory| !memory.is_null())
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller keeps the same contract.
        let allocate = move || unsafe { self.inner.alloc_zeroed(layout) };
        counted(layout.size().cast_signed(), allocate, |memory| !memory.is_null())
    }

    #[inline]
    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        let growth = new_size.cast_signed() - layout.size().cast_signed();
        // SAFETY: the caller keeps the same contract.
        let resize = move || unsafe { self.inner.realloc(memory, layout, new_size) };
        counted(growth, resize, |memory| !memory.is_null())
    }

    #[inline]
    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the same contract.
        let free = move || unsafe { self.inner.dealloc(memory, layout) };
        counted(-layout.size().cast_signed(), free, |()| true)
    }
}
