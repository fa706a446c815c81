//! What is known of one logged statement for deciding whether its results are cached.

use orrery_base::task::lock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard};

/// A faster call is not worth an entry.
pub(crate) const SLOW_MICROS: u64 = 1000;

#[derive(Default)]
pub(crate) struct Admission {
    was_slow: AtomicBool,
    is_admitted: AtomicBool,
    figures: Mutex<Figures>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Figures {
    pub(crate) misses: u64,
    pub(crate) invalidations: u64,
    pub(crate) window: Window,
    /// A user has reverted the decision, so no other is made.
    pub(crate) is_fixed: bool,
}

/// The latest slow calls and hits.
#[derive(Clone, Copy, Default)]
pub(crate) struct Window {
    pub(crate) hits: u64,
    pub(crate) misses: u64,
    /// The misses that would have been hits if every result were kept.
    pub(crate) repeats: u64,
    /// Of all misses.
    pub(crate) micros: u64,
}

impl Admission {
    #[inline]
    pub(crate) fn is_admitted(&self) -> bool {
        self.is_admitted.load(Relaxed)
    }

    pub(crate) fn set_admitted(&self, is_admitted: bool) {
        self.is_admitted.store(is_admitted, Relaxed);
    }

    /// Other statements cost the cache nothing but this test.
    pub(crate) fn is_tracked(&self) -> bool {
        self.was_slow.load(Relaxed) || self.is_admitted()
    }

    /// The limit is lower once it is admitted: a statement that takes about as long would else be cached only after its slower calls.
    pub(crate) fn is_worth_keeping(&self, micros: u64) -> bool {
        micros >= if self.is_admitted() { SLOW_MICROS / 4 } else { SLOW_MICROS }
    }

    pub(crate) fn record_time(&self, micros: u64) {
        self.was_slow.store(micros >= SLOW_MICROS, Relaxed);
    }

    pub(crate) fn figures(&self) -> MutexGuard<'_, Figures> {
        lock(&self.figures)
    }
}
