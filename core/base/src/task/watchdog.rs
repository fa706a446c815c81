//! Lets a host measure each slice of a session's tasks, on whichever thread it runs, and stop them.

use super::Cancel;
use crate::Result;
use std::sync::Arc;
use std::task::Poll;

/// Watches a resource that the core cannot see, such as the allocator's memory.
pub trait Watchdog: Send + Sync {
    /// Forgets what earlier tasks have used.
    fn begin_task(&self);

    /// Reads this thread's counter, for [`Watchdog::end_slice`].
    fn begin_slice(&self) -> isize;

    fn end_slice(&self, counter_before: isize);

    /// Also counts the slice that this thread is in. Errors: the reason why the task must stop.
    fn check(&self) -> Result<()>;
}

#[doc(hidden)]
impl Cancel {
    /// Has `watchdog` watch the tasks that this handle cancels. The first one stays.
    pub fn set_watchdog(&self, watchdog: Arc<dyn Watchdog>) {
        self.0.watchdog.get_or_init(|| watchdog);
    }

    #[inline]
    pub fn watchdog(&self) -> Option<&Arc<dyn Watchdog>> {
        self.0.watchdog.get()
    }

    /// Runs a slice under the watchdog, which may cancel a task that has more to do.
    #[inline]
    pub fn watched<T>(&self, slice: impl FnOnce() -> Poll<T>) -> Poll<T> {
        let Some(watchdog) = self.watchdog() else { return slice() };
        let counter_before = watchdog.begin_slice();
        let answer = slice();
        watchdog.end_slice(counter_before);
        if answer.is_pending()
            && !self.is_asked()
            && let Err(reason) = watchdog.check()
        {
            self.cancel_with(reason);
        }
        answer
    }
}
