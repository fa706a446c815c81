//! An async mutex, which serializes checkpoints and log growth. Tasks wait by `Waker`, and dropping the guard
//! unlocks it.

use crate::sync::{Mutex, lock};
use std::task::{Poll, Waker};

/// A lock that a task may hold across an await.
#[derive(Default)]
pub struct AsyncMutex(Mutex<AsyncMutexState>);

#[derive(Default)]
struct AsyncMutexState {
    is_taken: bool,
    waiting: Vec<Waker>,
}

/// Unlocks the mutex when dropped.
pub struct AsyncMutexGuard<'a>(&'a AsyncMutex);

impl AsyncMutex {
    /// Waits for the lock. Dropping the future cancels the wait.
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

    /// Takes the lock if it is free, without waiting.
    pub fn try_enter(&self) -> Option<AsyncMutexGuard<'_>> {
        let was_taken = std::mem::replace(&mut lock(&self.0).is_taken, true);
        (!was_taken).then(|| AsyncMutexGuard(self))
    }

    /// Whether a task holds the lock.
    pub fn is_taken(&self) -> bool {
        lock(&self.0).is_taken
    }
}

impl Drop for AsyncMutexGuard<'_> {
    fn drop(&mut self) {
        let waiting = {
            let mut state = lock(&self.0.0);
            assert!(state.is_taken, "a guard exists only while the mutex is locked");
            state.is_taken = false;
            std::mem::take(&mut state.waiting)
        };
        waiting.into_iter().for_each(Waker::wake);
    }
}
