//! Whether this process opened a database, or was forked from the one that did.
//!
//! A forked child has the parent's memory and file handles, but none of its threads: what it wrote would go beside what the parent
//! writes, into the same log. So whoever opened something keeps its [`Birth`], and asks it before every piece of work. That costs a
//! load: the system tells of a fork (`pthread_atfork`), so nobody asks it for the process id.

#![allow(unsafe_code, reason = "pthread_atfork takes a function of C")]

use std::sync::Once;
use std::sync::atomic::{AtomicU64, Ordering};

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
            // SAFETY: the function is static and does nothing but add to an atomic, which is allowed between fork and exec.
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

extern "C" fn record_child() {
    GENERATION.fetch_add(1, Ordering::Relaxed);
}
