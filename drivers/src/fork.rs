//! Whether this process opened a database, or was forked from the one that did.
//!
//! A forked child has the parent's memory and file handles, but none of its threads: what it wrote would go beside what the parent
//! writes, into the same log. So whoever opened something keeps its [`Birth`], and asks it before every piece of work. That costs a
//! load: the system tells of a fork (`pthread_atfork`), so nobody asks it for the process id.

#[cfg(unix)]
mod handlers;

#[cfg(unix)]
pub(crate) use handlers::CloseOnFork;
#[cfg(unix)]
pub use handlers::at_exit;

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// How often this process was forked off, counted along its ancestors.
static GENERATION: AtomicU64 = AtomicU64::new(0);

/// The process in which something began.
#[derive(Clone, Copy, Debug)]
pub struct Birth(u64);

impl Birth {
    /// This process.
    pub fn here() -> Birth {
        #[cfg(unix)]
        handlers::watch_forks();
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
