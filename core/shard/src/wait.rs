//! Ways for tasks to wait for each other.

use orrery_base::task::lock;
use orrery_store::AsyncMutex;
use std::future::poll_fn;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Poll, Waker};

/// State with a condition variable.
#[derive(Default)]
pub(crate) struct Monitor<T> {
    inner: Mutex<Monitored<T>>,
}

#[derive(Default)]
struct Monitored<T> {
    state: T,
    wakers: Vec<Waker>,
}

impl<T> Monitor<T> {
    pub fn new(state: T) -> Self {
        Monitor { inner: Mutex::new(Monitored { state, wakers: Vec::new() }) }
    }

    /// Reads the state, or makes a change that nobody waits for.
    pub fn with<R>(&self, look: impl FnOnce(&mut T) -> R) -> R {
        look(&mut lock(&self.inner).state)
    }

    /// Changes the state, and wakes all who wait.
    pub fn notify<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut inner = lock(&self.inner);
        let answer = change(&mut inner.state);
        let wakers = std::mem::take(&mut inner.wakers);
        drop(inner);
        wakers.into_iter().for_each(Waker::wake);
        answer
    }

    /// Returns what `take` gives, or else has the waker woken by the next change.
    pub fn poll<R>(&self, waker: &Waker, take: impl FnOnce(&mut T) -> Option<R>) -> Poll<R> {
        let mut inner = lock(&self.inner);
        let taken = take(&mut inner.state);
        if taken.is_none() && !inner.wakers.last().is_some_and(|last| last.will_wake(waker)) {
            inner.wakers.push(waker.clone());
        }
        taken.map_or(Poll::Pending, Poll::Ready)
    }

    pub async fn until<R>(&self, mut take: impl FnMut(&mut T) -> Option<R>) -> R {
        poll_fn(|context| self.poll(context.waker(), &mut take)).await
    }
}

/// Wakes one task, without troubling those who wait for other changes of the same state.
#[derive(Default)]
pub(crate) struct Signal {
    is_raised: Monitor<bool>,
}

impl Signal {
    pub fn raise(&self) {
        self.is_raised.notify(|is_raised| *is_raised = true);
    }

    /// Waits until the signal is raised, and lowers it.
    pub async fn raised(&self) {
        self.is_raised.until(|is_raised| std::mem::take(is_raised).then_some(())).await;
    }
}

/// Lets concurrent callers share one run of an operation that began after they called.
#[derive(Default)]
pub(crate) struct Batched<T> {
    turn: AsyncMutex,
    started_count: AtomicU64,
    last: Mutex<LastRun<T>>,
}

#[derive(Default)]
struct LastRun<T> {
    number: u64,
    outcome: T,
}

impl<T: Clone> Batched<T> {
    /// A run that fails is not shared, because the error may be the caller's own cancellation.
    pub async fn run<E>(&self, operation: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let too_early = self.started_count.load(Ordering::SeqCst);
        let _turn = self.turn.enter().await;
        if lock(&self.last).number <= too_early {
            let number = self.started_count.fetch_add(1, Ordering::SeqCst) + 1;
            let outcome = operation.await?;
            *lock(&self.last) = LastRun { number, outcome };
        }
        Ok(lock(&self.last).outcome.clone())
    }
}

/// Runs `work`, and returns `None` if `limit` ends first.
pub(crate) async fn unless<T>(limit: impl Future, work: impl Future<Output = T>) -> Option<T> {
    let mut limit = std::pin::pin!(limit);
    let mut work = std::pin::pin!(work);
    poll_fn(|context| match work.as_mut().poll(context) {
        Poll::Ready(value) => Poll::Ready(Some(value)),
        Poll::Pending => limit.as_mut().poll(context).map(|_| None),
    })
    .await
}
