//! The models: two or three threads each, over the core's own code.

mod async_mutex;
mod epochs;
mod locks;
mod subtasks;

use crate::sync::Arc;
use crate::sync::atomic::{AtomicBool, Ordering};
use shuttle::thread::{self, Thread};
use std::task::{Poll, Wake, Waker};

/// A small program of a few threads.
pub struct Model {
    /// Its name on the command line.
    pub name: &'static str,
    /// Runs it once; with one of its wrong forms, wrongly.
    pub run: fn(Option<&'static str>),
    /// Ways to do it wrong, in words.
    pub wrong_forms: &'static [&'static str],
}

/// All of them.
pub const MODELS: &[Model] =
    &[epochs::MODEL, async_mutex::MODEL, locks::EXCLUSION, locks::WAITING, subtasks::MODEL];

/// A thread that sleeps until it is woken, as a driver's does.
struct Sleeper {
    thread: Thread,
    is_woken: AtomicBool,
}

impl Wake for Sleeper {
    fn wake(self: std::sync::Arc<Self>) {
        if !self.is_woken.swap(true, Ordering::AcqRel) {
            self.thread.unpark();
        }
    }
}

/// Polls until the answer, asleep in between.
fn block_on<T>(mut poll: impl FnMut(&Waker) -> Poll<T>) -> T {
    let sleeper = Arc::new(Sleeper { thread: thread::current(), is_woken: AtomicBool::new(false) });
    let waker = Waker::from(sleeper.clone());
    loop {
        if let Poll::Ready(answer) = poll(&waker) {
            return answer;
        }
        // Who wakes itself waits for another thread, which has to get its turn.
        thread::yield_now();
        while !sleeper.is_woken.swap(false, Ordering::AcqRel) {
            thread::park();
        }
    }
}
