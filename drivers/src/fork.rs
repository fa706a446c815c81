//! Whether this process opened a database, or was forked from the one that did.
//!
//! A forked child has the parent's memory and file handles, but none of its threads: what it wrote would go beside what the parent
//! writes, into the same log. So whoever opened something keeps its [`Birth`], and asks it before every piece of work. That costs a
//! load: the system tells of a fork (`pthread_atfork`), so nobody asks it for the process id.

#![allow(unsafe_code, reason = "pthread_atfork takes a function of C")]

use std::fs::File;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};
use std::sync::{Once, OnceLock};

/// How often this process was forked off, counted along its ancestors.
static GENERATION: AtomicU64 = AtomicU64::new(0);

/// The process in which something began.
#[derive(Clone, Copy, Debug)]
pub struct Birth(u64);

impl Birth {
    /// This process.
    pub fn here() -> Birth {
        static WATCH: Once = Once::new();
        WATCH.call_once(|| {
            // SAFETY: the function is static and uses only atomics and calls that are allowed between fork and exec.
            // Not being able to register it (no memory) leaves things as they are without it.
            let _ = unsafe { libc::pthread_atfork(None, None, Some(record_child)) };
        });
        Birth(GENERATION.load(Ordering::Relaxed))
    }

    /// Whether this process is a child of that one.
    #[inline]
    pub fn is_inherited(self) -> bool {
        GENERATION.load(Ordering::Relaxed) != self.0
    }
}

/// A value of which a forked child gets a new one: a thread of the parent may have held a lock of the old.
pub struct PerProcess<T>(OnceLock<Box<(Birth, T, PerProcess<T>)>>);

impl<T: Default> PerProcess<T> {
    #[allow(clippy::new_without_default, reason = "it is for statics")]
    pub const fn new() -> Self {
        PerProcess(OnceLock::new())
    }

    /// The value of this process.
    pub fn get(&self) -> &T {
        let (birth, value, of_child) =
            &**self.0.get_or_init(|| Box::new((Birth::here(), T::default(), PerProcess::new())));
        if birth.is_inherited() { of_child.get() } else { value }
    }
}

/// Keeps a file out of forked children, as long as it lives. A lock belongs to the open file, which a child shares: one that outlived
/// a killed parent would keep the database locked. It must be dropped before the file.
pub(crate) struct CloseOnFork {
    slot: &'static Slot,
    birth: Birth,
}

/// A list that the handler can walk without a lock. Slots are reused, never freed.
struct Slot {
    descriptor: AtomicI32,
    next: OnceLock<Box<Slot>>,
}

const FREE: i32 = -1;
static SLOTS: OnceLock<Box<Slot>> = OnceLock::new();

impl CloseOnFork {
    pub(crate) fn new(file: &File) -> CloseOnFork {
        let (birth, mut next) = (Birth::here(), &SLOTS);
        loop {
            let slot = next.get_or_init(|| Box::new(Slot { descriptor: FREE.into(), next: OnceLock::new() }));
            if slot
                .descriptor
                .compare_exchange(FREE, file.as_raw_fd(), Ordering::SeqCst, Ordering::SeqCst)
                .is_ok()
            {
                return CloseOnFork { slot, birth };
            }
            next = &slot.next;
        }
    }
}

impl Drop for CloseOnFork {
    fn drop(&mut self) {
        if !self.birth.is_inherited() {
            self.slot.descriptor.store(FREE, Ordering::SeqCst);
        }
    }
}

extern "C" fn record_child() {
    GENERATION.fetch_add(1, Ordering::Relaxed);
    for slot in std::iter::successors(SLOTS.get(), |slot| slot.next.get()) {
        let descriptor = slot.descriptor.swap(FREE, Ordering::SeqCst);
        if descriptor == FREE {
            continue;
        }
        // The number stays taken, since a `File` of the child still owns it.
        // SAFETY: these calls are async-signal-safe, and the descriptor is open as long as it is in a slot.
        unsafe {
            let null = libc::open(c"/dev/null".as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC);
            if null >= 0 {
                libc::dup2(null, descriptor);
                libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC);
                libc::close(null);
            }
        }
    }
}
