//! Sub-tasks: parts of a task that may run on any thread. The driver gets an offer of each ([`super::Task::take_subtasks`]) and may take it
//! or leave it; the parent runs what nobody took.

use super::{BoxFuture, Cx, IoRequest, Micros, lock, try_lock};
use crate::Result;
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

impl Cx {
    /// Runs the parts as sub-tasks, here or wherever the driver takes them, and gives their results in order. The first
    /// error *in part order* is the answer, whatever finished first.
    pub async fn join<T: Send + 'static>(&self, parts: Vec<SubTaskBody<T>>) -> Result<Vec<T>> {
        let subtasks: Vec<_> = parts.into_iter().map(|part| Part::start(self, part)).collect();
        lock(&self.0.outbox)
            .subtasks
            .extend(subtasks.iter().map(|part| SubTask { shared: part.shared.clone(), has_begun: false }));
        if subtasks.len() > 1 {
            // The driver offers them to other threads before this one begins.
            self.yield_now().await;
        }
        let mut stopped = Ok(());
        std::future::poll_fn(|context| {
            let mut all_done = true;
            // Nobody wants the answer any more: parts that no other thread is at need not come to that by themselves.
            stopped = self.check_cancel();
            for part in &subtasks {
                if stopped.is_err() {
                    all_done &= part.shared.give_up(context.waker());
                    continue;
                }
                match part.shared.poll_as_parent(self, context.waker()) {
                    PartState::Done => {}
                    // Others go on beside it.
                    PartState::Waits => all_done = false,
                    // It goes on before others are begun.
                    PartState::GaveWay => return Poll::Pending,
                }
                if !all_done && self.0.budget.load(Ordering::Relaxed) < 0 {
                    context.waker().wake_by_ref();
                    return Poll::Pending;
                }
            }
            if all_done { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
        lock(&self.0.outbox).subtasks.clear();
        stopped?;
        subtasks.into_iter().map(Part::into_result).collect()
    }
}

/// The body of a sub-task: a future made from the sub-task's own context.
pub type SubTaskBody<T> = Box<dyn FnOnce(Cx) -> BoxFuture<'static, Result<T>> + Send>;

/// Sub-tasks whose results are taken in order, while the later ones go on. Dropping it does not wait for those that run elsewhere, so
/// they must have no effect but their result.
pub struct SubTaskQueue<T> {
    parts: VecDeque<Part<T>>,
}

impl<T> Default for SubTaskQueue<T> {
    fn default() -> Self {
        SubTaskQueue { parts: VecDeque::new() }
    }
}

impl<T: Send + 'static> SubTaskQueue<T> {
    pub fn len(&self) -> usize {
        self.parts.len()
    }

    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Adds a part. Unless it is the next one to be taken, the driver can offer it to other threads.
    pub async fn push(&mut self, cx: &Cx, body: SubTaskBody<T>) {
        let part = Part::start(cx, body);
        let offer = SubTask { shared: part.shared.clone(), has_begun: false };
        self.parts.push_back(part);
        if self.parts.len() > 1 {
            lock(&cx.0.outbox).subtasks.push(offer);
            cx.yield_now().await;
            // Some drivers take no offers.
            lock(&cx.0.outbox).subtasks.clear();
        }
    }

    /// The oldest part's result. While that runs elsewhere, later ones run here.
    pub async fn pop(&mut self, cx: &Cx) -> Result<Option<T>> {
        let Some(oldest) = self.parts.front() else { return Ok(None) };
        std::future::poll_fn(|context| -> Poll<Result<()>> {
            cx.check_cancel()?;
            for part in &self.parts {
                let state = part.shared.poll_as_parent(cx, context.waker());
                if lock(&oldest.result).is_some() {
                    return Poll::Ready(Ok(()));
                }
                if matches!(state, PartState::GaveWay) {
                    break;
                }
            }
            Poll::Pending
        })
        .await?;
        self.parts.pop_front().map(Part::into_result).transpose()
    }
}

impl<T> Drop for SubTaskQueue<T> {
    fn drop(&mut self) {
        for part in &self.parts {
            part.shared.give_up(Waker::noop());
        }
    }
}

struct Part<T> {
    shared: Arc<SubTaskShared>,
    result: Arc<Mutex<Option<Result<T>>>>,
}

impl<T: Send + 'static> Part<T> {
    fn start(parent: &Cx, body: SubTaskBody<T>) -> Self {
        let cx = Cx::with_cancel(parent.0.hooks.clone(), parent.0.cancel.clone());
        cx.0.deadline.store(parent.0.deadline.load(Ordering::Relaxed), Ordering::Relaxed);
        cx.inherit_disk_filter(parent);
        let result = Arc::new(Mutex::new(None));
        let (future, into) = (body(cx.clone()), result.clone());
        let future: BoxFuture<'static, ()> = Box::pin(async move {
            let answer = future.await;
            *lock(&into) = Some(answer);
        });
        let state = Mutex::new(SubTaskState { future: Some(future), claimed: false });
        let (is_running, parent) = (AtomicBool::new(false), Mutex::new(None));
        Part { shared: Arc::new(SubTaskShared { state, is_running, parent, cx }), result }
    }

    fn into_result(self) -> Result<T> {
        lock(&self.result).take().expect("a finished sub-task left its result")
    }
}

/// The state of a part after its parent has looked at it.
enum PartState {
    Done,
    /// For a reply, or for another thread.
    Waits,
    /// Its slice's budget is gone, or it has just made a request. Either wakes the parent.
    GaveWay,
}

struct SubTaskShared {
    /// Held while the sub-task runs.
    state: Mutex<SubTaskState>,
    /// Whether another thread than the parent's runs it right now.
    is_running: AtomicBool,
    /// What wakes the parent. Apart from the state, so that the parent can leave it while the sub-task runs elsewhere: it sleeps then.
    parent: Mutex<Option<Waker>>,
    cx: Cx,
}

struct SubTaskState {
    future: Option<BoxFuture<'static, ()>>,
    claimed: bool,
}

impl SubTaskShared {
    /// To be called without the state, after a change that the parent waits for.
    fn wake_parent(&self) {
        let parent = lock(&self.parent).take();
        if let Some(parent) = parent {
            parent.wake();
        }
    }

    /// The state, unless another thread runs the sub-task, which looks for our waker once the state is free again, and finds it.
    fn state_for_parent(&self, waker: &Waker) -> Option<MutexGuard<'_, SubTaskState>> {
        *lock(&self.parent) = Some(waker.clone());
        match try_lock(&self.state) {
            None if self.is_running.load(Ordering::SeqCst) => None,
            // It is held for a moment only.
            None => Some(lock(&self.state)),
            state => state,
        }
    }

    /// Ends it if no other thread has it; answers whether it has ended.
    fn give_up(&self, waker: &Waker) -> bool {
        let Some(mut state) = self.state_for_parent(waker) else { return false };
        if !state.claimed {
            state.future = None;
        }
        state.future.is_none()
    }

    fn poll_as_parent(&self, parent: &Cx, waker: &Waker) -> PartState {
        let Some(mut state) = self.state_for_parent(waker) else { return PartState::Waits };
        if state.claimed {
            return if state.future.is_some() { PartState::Waits } else { PartState::Done };
        }
        let Some(future) = state.future.as_mut() else { return PartState::Done };
        self.cx.start_slice(parent.now());
        let answer = future.as_mut().poll(&mut Context::from_waker(waker));
        if answer.is_ready() {
            state.future = None;
        }
        // What the parent does in parts one after the other is one slice of its own.
        let spent = self.cx.0.slice_bytes - self.cx.0.budget.load(Ordering::Relaxed);
        parent.0.budget.fetch_sub(spent, Ordering::Relaxed);
        // Nested sub-tasks are not offered on: their own parent runs them.
        let mut requests = std::mem::take(&mut lock(&self.cx.0.outbox).requests);
        let has_requests = !requests.is_empty();
        lock(&parent.0.outbox).requests.append(&mut requests);
        if let Some(at) = self.cx.wake_at() {
            parent.wake_no_later_than(at);
        }
        match answer {
            Poll::Ready(()) => PartState::Done,
            // Beginning the next part at each read would make many scans compete for the pool.
            Poll::Pending if has_requests || self.cx.0.budget.load(Ordering::Relaxed) < 0 => {
                PartState::GaveWay
            }
            Poll::Pending => PartState::Waits,
        }
    }
}

/// A part of a task that may run on any thread. Dropping it unfinished gives it back to its parent.
pub struct SubTask {
    shared: Arc<SubTaskShared>,
    /// From then on the parent leaves it alone.
    has_begun: bool,
}

impl SubTask {
    /// Runs it like [`Task::poll`]. `Ready` also when the parent already ran it, or is running it.
    pub fn poll(&mut self, waker: &Waker, now: Micros) -> Poll<()> {
        let mut held = match try_lock(&self.shared.state) {
            Some(state) => state,
            // The parent only looks how it stands.
            None if self.has_begun => lock(&self.shared.state),
            None => return Poll::Ready(()),
        };
        let state = &mut *held;
        let Some(future) = state.future.as_mut() else { return Poll::Ready(()) };
        (self.has_begun, state.claimed) = (true, true);
        self.shared.is_running.store(true, Ordering::SeqCst);
        self.shared.cx.start_slice(now);
        let answer =
            self.shared.cx.cancel_handle().watched(|| future.as_mut().poll(&mut Context::from_waker(waker)));
        self.shared.is_running.store(false, Ordering::SeqCst);
        if answer.is_ready() {
            state.future = None;
            drop(held);
            self.shared.wake_parent();
        }
        answer
    }

    /// Like [`Task::take_requests`].
    pub fn take_requests(&mut self) -> Vec<IoRequest> {
        std::mem::take(&mut lock(&self.shared.cx.0.outbox).requests)
    }

    /// Like [`Task::wake_at`].
    pub fn wake_at(&self) -> Option<Micros> {
        self.shared.cx.wake_at()
    }
}

impl Drop for SubTask {
    fn drop(&mut self) {
        // One that was never begun may be under work by the parent, and that is nobody's to wait for.
        if !self.has_begun {
            return;
        }
        // It did not say so itself if it panicked.
        self.shared.is_running.store(false, Ordering::SeqCst);
        let mut state = lock(&self.shared.state);
        if state.claimed && state.future.is_some() {
            state.claimed = false;
            drop(state);
            self.shared.wake_parent();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Task;
    use super::*;
    use crate::SimHooks;
    use crate::disk::{DiskOp, DiskReply};
    use std::panic::{AssertUnwindSafe, catch_unwind};

    #[test]
    fn a_panic_elsewhere_reaches_the_parent() {
        let part: SubTaskBody<()> = Box::new(|cx| {
            Box::pin(async move {
                cx.disk(DiskOp::List).await?;
                panic!("in a part")
            })
        });
        let mut task = Task::new(SimHooks::quiet(), |cx| async move { cx.join(vec![part]).await });
        assert!(task.poll(Waker::noop(), 1).is_pending());
        for request in task.take_requests() {
            request.complete(Ok(DiskReply::Files(vec![])));
        }
        let mut subtask = task.take_subtasks().remove(0);
        let helped = catch_unwind(AssertUnwindSafe(move || subtask.poll(Waker::noop(), 1)));
        assert!(helped.is_err());
        let answer = catch_unwind(AssertUnwindSafe(|| task.poll(Waker::noop(), 1).is_ready()));
        assert!(answer.is_err(), "the part was begun and will never end: its parent must not wait for it");
    }
}
