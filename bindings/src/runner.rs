//! Connects the engine's statement runner, which is async, to the bindings, which block the calling thread.

use crate::stream::Link;
use orrery_base::Result;
use orrery_base::time::Micros;
use orrery_drivers::with_statement_stack;
use orrery_engine::{Task, TaskRunner};
use std::future::ready;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

/// Drives each task to its end on the calling thread, so its futures are always ready.
pub(crate) struct Blocking<'a>(pub(crate) &'a Link);

impl TaskRunner for Blocking<'_> {
    fn now(&self) -> Micros {
        self.0.shared.driver.now()
    }

    fn run<T: Send>(&mut self, task: Task<T>) -> impl Future<Output = T> + Send {
        ready(self.0.drive(task))
    }

    fn commit(&mut self, task: Task<Result<()>>) -> impl Future<Output = Result<()>> + Send {
        ready(self.0.answer(task))
    }

    /// Skips the progress callback: the general path, which follows a failed load, would forget its
    /// cancellation.
    fn load_page(&mut self, task: Task<Result<()>>) -> impl Future<Output = Result<()>> + Send {
        ready(orrery_drivers::run(&*self.0.shared.driver, task))
    }
}

/// Returns the result of a future that awaits only a [`Blocking`] runner.
#[inline]
pub(crate) fn complete<T>(future: impl Future<Output = T>) -> T {
    match with_statement_stack(|| pin!(future).poll(&mut Context::from_waker(Waker::noop()))) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("a blocking runner never suspends"),
    }
}
