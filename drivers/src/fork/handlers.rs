//! What the C library calls in a forked child, and when a process exits.
#![allow(unsafe_code, reason = "pthread_atfork and atexit take functions of C")]

use super::{Birth, GENERATION};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Once, OnceLock};

pub(super) fn watch_forks() {
    static WATCH: Once = Once::new();
    WATCH.call_once(|| {
        // SAFETY: the function is static and uses only atomics and calls that are allowed between fork and exec.
        // Not being able to register it (no memory) leaves things as they are without it.
        let _ = unsafe { libc::pthread_atfork(None, None, Some(record_child)) };
    });
}

/// Has `handler` called when the process exits in order. A forked child inherits it.
pub fn at_exit(handler: extern "C" fn()) {
    // SAFETY: the function is static, and the C library calls it before it unloads the library that has it.
    // Without the memory to register it, the process exits as if it were killed.
    let _ = unsafe { libc::atexit(handler) };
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
    pub(crate) fn new(file: &impl AsRawFd) -> CloseOnFork {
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
