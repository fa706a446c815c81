//! Ways for tasks to wait for each other.

use orrery_base::task::lock;
use orrery_store::AsyncMutex;
use std::future::poll_fn;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Poll, Waker};

/// State with a condition variable.
#[derive(Default)]
pub(crate) struct Monitor<T>(Mutex<(T, Vec<Waker>)>);

impl<T> Monitor<T> {
    pub fn new(state: T) -> Self {
        Monitor(Mutex::new((state, Vec::new())))
    }

    /// For reads, and for changes that nobody waits for.
    pub fn with<R>(&self, look: impl FnOnce(&mut T) -> R) -> R {
        look(&mut lock(&self.0).0)
    }

    pub fn notify<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut inner = lock(&self.0);
        let (answer, wakers) = (change(&mut inner.0), std::mem::take(&mut inner.1));
        drop(inner);
        wakers.into_iter().for_each(Waker::wake);
        answer
    }

    pub async fn until<R>(&self, mut take: impl FnMut(&mut T) -> Option<R>) -> R {
        poll_fn(|context| {
            let mut inner = lock(&self.0);
            let taken = take(&mut inner.0);
            if taken.is_none() && !inner.1.last().is_some_and(|it| it.will_wake(context.waker())) {
                inner.1.push(context.waker().clone());
            }
            taken.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Lets concurrent callers share one run of an operation that began after they called.
#[derive(Default)]
pub(crate) struct Batched<T> {
    turn: AsyncMutex,
    started_count: AtomicU64,
    /// The number and the outcome of the last run that ended.
    last: Mutex<(u64, T)>,
}

impl<T: Clone> Batched<T> {
    /// A run that fails is not shared: the error may be the caller's own cancellation.
    pub async fn run<E>(&self, operation: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let too_early = self.started_count.load(Ordering::SeqCst);
        let _turn = self.turn.enter().await;
        if lock(&self.last).0 <= too_early {
            let number = self.started_count.fetch_add(1, Ordering::SeqCst) + 1;
            let outcome = operation.await?;
            *lock(&self.last) = (number, outcome);
        }
        Ok(lock(&self.last).1.clone())
    }
}

pub(crate) fn join_all<F: Future>(futures: Vec<F>) -> impl Future<Output = Vec<F::Output>> {
    let mut all = Vec::from_iter(futures.into_iter().map(|it| (Box::pin(it), None)));
    poll_fn(move |context| {
        for (future, output) in all.iter_mut().filter(|it| it.1.is_none()) {
            if let Poll::Ready(value) = future.as_mut().poll(context) {
                *output = Some(value);
            }
        }
        match all.iter().all(|it| it.1.is_some()) {
            true => Poll::Ready(all.drain(..).filter_map(|it| it.1).collect()),
            false => Poll::Pending,
        }
    })
}

/// `None` if `limit` ends first.
pub(crate) async fn unless<T>(limit: impl Future, work: impl Future<Output = T>) -> Option<T> {
    let (mut limit, mut work) = (std::pin::pin!(limit), std::pin::pin!(work));
    poll_fn(|context| match work.as_mut().poll(context) {
        Poll::Ready(value) => Poll::Ready(Some(value)),
        Poll::Pending => limit.as_mut().poll(context).map(|_| None),
    })
    .await
}
