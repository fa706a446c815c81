//! The one-shot channel on which a client waits for the outcome of its commit.

use orrery_base::task::lock;
use orrery_base::{Result, Timestamp};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

/// Shared between an item of the commit queue and its waiter.
#[derive(Default)]
pub struct CommitSlot {
    state: Mutex<SlotState>,
    /// Whether there is an outcome. This is read so often that it is kept outside the lock.
    is_settled: AtomicBool,
    is_abandoned: AtomicBool,
}

#[derive(Default)]
struct SlotState {
    outcome: Option<Result<Timestamp>>,
    waker: Option<Waker>,
}

impl CommitSlot {
    /// Creates a slot without an outcome.
    pub fn new() -> Arc<CommitSlot> {
        Arc::default()
    }

    /// Returns the outcome if it is known. Otherwise `waker` is woken when it is.
    pub fn poll(&self, waker: &Waker) -> Poll<Result<Timestamp>> {
        let mut state = lock(&self.state);
        match &state.outcome {
            Some(outcome) => Poll::Ready(outcome.clone()),
            None => {
                if state.waker.as_ref().is_none_or(|it| !it.will_wake(waker)) {
                    state.waker = Some(waker.clone());
                }
                Poll::Pending
            }
        }
    }

    /// Sets the outcome, and returns the waiter's waker.
    pub fn settle(&self, outcome: Result<Timestamp>) -> Option<Waker> {
        let mut state = lock(&self.state);
        assert!(state.outcome.is_none(), "a commit has one outcome");
        state.outcome = Some(outcome);
        self.is_settled.store(true, Ordering::Release);
        state.waker.take()
    }

    /// Whether the outcome is known.
    pub fn is_settled(&self) -> bool {
        self.is_settled.load(Ordering::Acquire)
    }

    /// Marks that the waiter is gone.
    pub fn abandon(&self) {
        self.is_abandoned.store(true, Ordering::Release);
    }

    /// Whether the waiter is gone. A task that abandons a slot must afterwards check the queue under its
    /// lock.
    pub fn is_abandoned(&self) -> bool {
        self.is_abandoned.load(Ordering::Acquire)
    }

    /// Returns the waiter's waker, so that it can be asked to lead the queue.
    pub fn waker(&self) -> Option<Waker> {
        lock(&self.state).waker.clone()
    }
}
