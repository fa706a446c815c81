//! A door that one task at a time may pass: checkpoints, log growth. Waiting is by `Waker`; a dropped holder opens it.

use crate::sync::{Mutex, lock};
use std::task::{Poll, Waker};

/// See the file's head.
#[derive(Default)]
pub struct AsyncMutex(Mutex<AsyncMutexState>);

#[derive(Default)]
struct AsyncMutexState {
    is_taken: bool,
    waiting: Vec<Waker>,
}

/// Opens the gate when dropped.
pub struct AsyncMutexGuard<'a>(&'a AsyncMutex);

impl AsyncMutex {
    /// Waits until nobody is inside. Dropping the future gives the wait up.
    pub async fn enter(&self) -> AsyncMutexGuard<'_> {
        std::future::poll_fn(|context| {
            let mut state = lock(&self.0);
            if state.is_taken {
                state.waiting.push(context.waker().clone());
                return Poll::Pending;
            }
            state.is_taken = true;
            Poll::Ready(())
        })
        .await;
        AsyncMutexGuard(self)
    }

    /// Enters if nobody is inside; never waits.
    pub fn try_enter(&self) -> Option<AsyncMutexGuard<'_>> {
        let was_taken = std::mem::replace(&mut lock(&self.0).is_taken, true);
        (!was_taken).then(|| AsyncMutexGuard(self))
    }

    /// Whether somebody is inside.
    pub fn is_taken(&self) -> bool {
        lock(&self.0).is_taken
    }
}

impl Drop for AsyncMutexGuard<'_> {
    fn drop(&mut self) {
        let waiting = {
            let mut state = lock(&self.0.0);
            state.is_taken = false;
            std::mem::take(&mut state.waiting)
        };
        waiting.into_iter().for_each(Waker::wake);
    }
}
