//! A waker that unparks a thread.

use orrery_base::time::Micros;
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

/// The parking place of one thread. It is made once a thread, because a warm point read must not allocate a waker.
pub(crate) struct Parker {
    state: Arc<ParkState>,
    waker: Waker,
}

struct ParkState {
    thread: Thread,
    woken: AtomicBool,
}

impl Wake for ParkState {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }
    fn wake_by_ref(self: &Arc<Self>) {
        if !self.woken.swap(true, Ordering::AcqRel) {
            self.thread.unpark();
        }
    }
}

thread_local! {
    static CURRENT: RefCell<Option<Parker>> = const { RefCell::new(None) };
}

impl Parker {
    fn new() -> Self {
        let state = Arc::new(ParkState { thread: std::thread::current(), woken: AtomicBool::new(false) });
        Parker { waker: Waker::from(state.clone()), state }
    }

    /// Calls `body` with this thread's parker. A call inside a call gets one of its own, so that neither takes the
    /// other's wake-up.
    pub(crate) fn with_current<T>(body: impl FnOnce(&Parker) -> T) -> T {
        let parker = CURRENT.with(|current| current.borrow_mut().take()).unwrap_or_else(Parker::new);
        let answer = body(&parker);
        CURRENT.with(|current| *current.borrow_mut() = Some(parker));
        answer
    }

    pub(crate) fn waker(&self) -> &Waker {
        &self.waker
    }

    /// Whether parking would return at once.
    pub(crate) fn is_woken(&self) -> bool {
        self.state.woken.load(Ordering::Acquire)
    }

    /// Returns once woken since the last return, after the time that is between `now` and `until`, or after `at_most`. Somebody may set
    /// the clock meanwhile; what counts is how much time passes.
    pub(crate) fn park(&self, until: Option<Micros>, now: impl Fn() -> Micros, at_most: Option<Duration>) {
        // Who was woken already needs no clock: there is none in WebAssembly.
        if self.state.woken.swap(false, Ordering::AcqRel) {
            return;
        }
        let until = until.map(|until| Duration::from_micros(until.saturating_sub(now())));
        let end = until.into_iter().chain(at_most).min().map(|wait| (Instant::now(), wait));
        while !self.state.woken.swap(false, Ordering::AcqRel) {
            let Some((start, wait)) = end else {
                std::thread::park();
                continue;
            };
            match wait.checked_sub(start.elapsed()).filter(|left| !left.is_zero()) {
                Some(left) => std::thread::park_timeout(left),
                None => return,
            }
        }
    }
}
