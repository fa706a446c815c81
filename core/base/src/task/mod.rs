//! Tasks: everything the core does for someone.
//!
//! A [`Task`] wraps a private `async fn` of the core. The driver's whole duty is this loop:
//!
//! ```
//! use orrery_base::disk::{DiskOp, DiskReply};
//! use orrery_base::task::Task;
//! use orrery_base::SimHooks;
//! use std::task::{Poll, Waker};
//!
//! let mut task = Task::new(SimHooks::quiet(), |cx| async move {
//!     cx.disk(DiskOp::List).await.map(|_| 42).map_err(orrery_base::Error::from)
//! });
//! let answer = loop {
//!     match task.poll(Waker::noop(), 1_700_000_000_000_000) {
//!         Poll::Ready(answer) => break answer,
//!         Poll::Pending => {
//!             for request in task.take_requests() {
//!                 // Perform `request.op`, here or elsewhere, now or later, in any order; then:
//!                 request.complete(Ok(DiskReply::Files(vec![])));
//!             }
//!             // Nothing taken and not woken: wait for the waker, or until `task.wake_at()`.
//!         }
//!     }
//! };
//! assert_eq!(answer.unwrap(), 42);
//! ```
//!
//! Inside, the only awaits are: a disk reply, a lock or queue position, sub-tasks, and the budget ([`Cx::charge`]).
//! Dropping a task cancels it (up to the point of no return of a commit). A [`Cancel`] handle asks it to
//! stop with 57014 at its next budget check.

mod join;
mod subtasks;
mod watchdog;

pub use join::join_all;
pub use subtasks::{SubTask, SubTaskBody, SubTaskQueue};
pub use watchdog::Watchdog;

use crate::disk::{DiskError, DiskErrorKind, DiskOp, DiskReply, DiskResult, FileId};
use crate::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use crate::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use crate::time::Micros;
use crate::{AlignedBuf, Result, SimHooks, buggify, limits};
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

/// A boxed future that may move between threads.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Locks a mutex whose critical sections cannot panic half-way; a poisoned one is taken as it is.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The same without waiting: `None` while another thread holds it.
fn try_lock<T>(mutex: &Mutex<T>) -> Option<MutexGuard<'_, T>> {
    match mutex.try_lock() {
        Ok(guard) => Some(guard),
        Err(TryLockError::Poisoned(error)) => Some(error.into_inner()),
        Err(TryLockError::WouldBlock) => None,
    }
}

/// A resumable computation with its context.
pub struct Task<T> {
    future: Option<BoxFuture<'static, T>>,
    cx: Cx,
}

impl<T> Task<T> {
    /// Makes a task. Nothing runs before the first poll.
    pub fn new<F>(hooks: Arc<SimHooks>, body: impl FnOnce(Cx) -> F) -> Self
    where
        F: Future<Output = T> + Send + 'static,
    {
        Self::with_cancel(hooks, Cancel::default(), body)
    }

    /// As [`Task::new`], cancelled by a handle that its owner already has (a session's).
    pub fn with_cancel<F>(hooks: Arc<SimHooks>, cancel: Cancel, body: impl FnOnce(Cx) -> F) -> Self
    where
        F: Future<Output = T> + Send + 'static,
    {
        let cx = Cx::with_cancel(hooks, cancel);
        Task { future: Some(Box::pin(body(cx.clone()))), cx }
    }

    /// Runs until the answer, a wait, or the end of the budget. `now` is the wall clock. Panics when polled again after
    /// the answer.
    pub fn poll(&mut self, waker: &Waker, now: Micros) -> Poll<T> {
        let future = self.future.as_mut().expect("a task is not polled after its answer");
        self.cx.start_slice(now);
        let answer = future.as_mut().poll(&mut Context::from_waker(waker));
        if answer.is_ready() {
            self.future = None;
        }
        answer
    }

    /// The disk requests made since the last call. The driver performs all of them.
    pub fn take_requests(&mut self) -> Vec<IoRequest> {
        std::mem::take(&mut lock(&self.cx.0.outbox).requests)
    }

    /// To be called when the task gave its answer: whoever measures is told the time then ([`Cx::at_end`]). `now` is asked for only
    /// where somebody does.
    pub fn ended(&mut self, now: impl FnOnce() -> Micros) {
        let at_end = lock(&self.cx.0.outbox).at_end.take();
        if let Some(at_end) = at_end {
            at_end(now());
        }
    }

    /// Sub-tasks that another thread may run. Those not taken are run by the task itself.
    pub fn take_subtasks(&mut self) -> Vec<SubTask> {
        std::mem::take(&mut lock(&self.cx.0.outbox).subtasks)
    }

    /// When to poll again although nothing woke the task (a timeout inside it), if ever.
    pub fn wake_at(&self) -> Option<Micros> {
        self.cx.wake_at()
    }

    /// Whether the last poll ended with work left to do, rather than with a wait.
    pub fn has_given_way(&self) -> bool {
        self.cx.0.has_given_way.load(Ordering::Relaxed) || self.cx.0.budget.load(Ordering::Relaxed) < 0
    }

    /// Whether the last poll ended in [`Cx::gather`].
    pub fn is_gathering(&self) -> bool {
        self.cx.0.is_gathering.load(Ordering::Relaxed)
    }

    /// The handle that cancels it.
    pub fn cancel_handle(&self) -> Cancel {
        self.cx.0.cancel.clone()
    }

    /// The task's context: what its owner may set before the first poll (deadline, cancel handle).
    pub fn cx(&self) -> &Cx {
        &self.cx
    }
}

/// Asks a task to stop; shareable between threads and statements.
#[derive(Clone, Default)]
pub struct Cancel(Arc<CancelState>);

#[derive(Default)]
struct CancelState {
    asked: AtomicBool,
    /// The next [`Cancel::reset`] leaves a request that is there.
    armed: AtomicBool,
    /// The error of the latest request, if that is not the usual one.
    reason: Mutex<Option<crate::Error>>,
    watchdog: std::sync::OnceLock<Arc<dyn Watchdog>>,
    waker: Mutex<Option<Waker>>,
}

impl Cancel {
    /// Asks. The task answers 57014 at its next budget check or lock wait.
    pub fn cancel(&self) {
        self.ask(None);
    }

    /// The same with another error.
    pub fn cancel_with(&self, reason: crate::Error) {
        self.ask(Some(reason));
    }

    /// Errors: that of the request, if there is one.
    #[inline]
    pub fn check(&self) -> Result<()> {
        if self.is_asked() { Err(self.reason()) } else { Ok(()) }
    }

    #[cold]
    fn reason(&self) -> crate::Error {
        lock(&self.0.reason).clone().unwrap_or_else(crate::governor::cancelled)
    }

    fn ask(&self, reason: Option<crate::Error>) {
        *lock(&self.0.reason) = reason;
        self.0.asked.store(true, Ordering::Release);
        if let Some(waker) = lock(&self.0.waker).take() {
            waker.wake();
        }
    }

    /// Whether it was asked.
    pub fn is_asked(&self) -> bool {
        self.0.asked.load(Ordering::Acquire)
    }

    /// Takes the request back: before the next statement of a session. Not when [`Cancel::arm`] was called for it.
    pub fn reset(&self) {
        if !self.0.armed.swap(false, Ordering::AcqRel) {
            self.0.asked.store(false, Ordering::Release);
        }
    }

    /// Like [`Cancel::reset`], for work that precedes the next statement: an armed handle stays armed.
    pub fn reset_unless_armed(&self) {
        if !self.0.armed.load(Ordering::Acquire) {
            self.0.asked.store(false, Ordering::Release);
        }
    }

    /// From now on requests are for the session's next statement, even if they come before it starts.
    pub fn arm(&self) {
        self.0.asked.store(false, Ordering::Release);
        self.0.armed.store(true, Ordering::Release);
    }
}

/// What a computation of the core sees of its environment: its disk, the time, its budget.
#[derive(Clone)]
pub struct Cx(Arc<CxInner>);

struct CxInner {
    outbox: Mutex<Outbox>,
    now: AtomicU64,
    budget: AtomicI64,
    /// What the budget is at the beginning of a slice.
    slice_bytes: i64,
    deadline: AtomicU64,
    /// At the beginning of this slice it was cancelled, or its deadline had passed.
    is_over: AtomicBool,
    /// See [`Task::has_given_way`].
    has_given_way: AtomicBool,
    is_gathering: AtomicBool,
    wake_at: AtomicU64,
    cancel: Cancel,
    hooks: Arc<SimHooks>,
    disk_filter: std::sync::OnceLock<std::sync::Arc<dyn DiskFilter>>,
}

/// Stands between a task and its driver's disk.
pub trait DiskFilter: Send + Sync {
    /// Returns the request if the driver is to perform it. Otherwise the filter completes it, now or later.
    fn filter(&self, request: IoRequest) -> Option<IoRequest>;
}

#[derive(Default)]
struct Outbox {
    requests: Vec<IoRequest>,
    subtasks: Vec<SubTask>,
    at_end: Option<AtEnd>,
}

/// What is told when a task has ended: see [`Cx::at_end`].
pub type AtEnd = Box<dyn FnOnce(Micros) + Send>;

impl Cx {
    /// A context outside a task: for synchronous fast paths and tests that perform the requests themselves.
    pub fn new(hooks: Arc<SimHooks>) -> Self {
        Cx::with_cancel(hooks, Cancel::default())
    }

    fn with_cancel(hooks: Arc<SimHooks>, cancel: Cancel) -> Self {
        let is_hasty = buggify!(hooks, "task: gives way all the time");
        let slice_bytes = if is_hasty { 0 } else { limits::POLL_BUDGET_BYTES };
        Cx(Arc::new(CxInner {
            outbox: Mutex::default(),
            now: AtomicU64::new(0),
            budget: AtomicI64::new(slice_bytes),
            slice_bytes,
            deadline: AtomicU64::new(u64::MAX),
            is_over: AtomicBool::new(false),
            has_given_way: AtomicBool::new(false),
            is_gathering: AtomicBool::new(false),
            wake_at: AtomicU64::new(u64::MAX),
            cancel,
            hooks,
            disk_filter: std::sync::OnceLock::new(),
        }))
    }

    /// Has all further requests pass a filter, also those of sub-tasks and of the tasks that this one runs.
    pub fn set_disk_filter(&self, filter: std::sync::Arc<dyn DiskFilter>) {
        assert!(self.0.disk_filter.set(filter).is_ok(), "a task has one disk filter");
    }

    fn inherit_disk_filter(&self, parent: &Cx) {
        if let Some(filter) = parent.0.disk_filter.get() {
            self.0.disk_filter.get_or_init(|| filter.clone());
        }
    }

    fn start_slice(&self, now: Micros) {
        let before = self.0.now.load(Ordering::Relaxed);
        if now < before {
            self.set_back(before - now);
        }
        self.0.now.store(now, Ordering::Relaxed);
        self.0.is_over.store(self.check_cancel().is_err(), Ordering::Relaxed);
        self.0.budget.store(self.0.slice_bytes, Ordering::Relaxed);
        self.0.wake_at.store(u64::MAX, Ordering::Relaxed);
        self.0.has_given_way.store(false, Ordering::Relaxed);
        self.0.is_gathering.store(false, Ordering::Relaxed);
    }

    /// Somebody set the clock back: the deadline is as far away as it was. A little less than a second says nothing, since the parts of
    /// a task may be polled by several threads.
    #[cold]
    fn set_back(&self, by: Micros) {
        let deadline = self.0.deadline.load(Ordering::Relaxed);
        if by >= 1_000_000 && deadline != u64::MAX {
            self.0.deadline.store(deadline.saturating_sub(by), Ordering::Relaxed);
        }
    }

    /// The wall clock at the start of this poll, in microseconds since the Unix epoch.
    pub fn now(&self) -> Micros {
        self.0.now.load(Ordering::Relaxed)
    }

    /// Has `tell` called with the wall clock when the task has come to its end: a computation sees the clock at the start of its polls
    /// only, and most end in the poll in which they began. A driver that does not say when it ended ([`Task::ended`]), or a task that
    /// is dropped, drops `tell`. One at a time.
    pub fn at_end(&self, tell: AtEnd) {
        lock(&self.0.outbox).at_end = Some(tell);
    }

    /// The simulator's hooks; quiet in production.
    pub fn hooks(&self) -> &Arc<SimHooks> {
        &self.0.hooks
    }

    /// The handle that cancels this task.
    pub fn cancel_handle(&self) -> &Cancel {
        &self.0.cancel
    }

    /// From this time on the task answers 57014 (statement timeout).
    pub fn set_deadline(&self, deadline: Option<Micros>) {
        self.0.deadline.store(deadline.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// See [`Cx::set_deadline`].
    pub fn deadline(&self) -> Option<Micros> {
        Some(self.0.deadline.load(Ordering::Relaxed)).filter(|&at| at != u64::MAX)
    }

    /// Asks to be polled again at `at` at the latest, although nothing may wake the task. Holds for one poll: whoever
    /// waits asks again each time it is polled.
    pub fn wake_no_later_than(&self, at: Micros) {
        self.0.wake_at.fetch_min(at, Ordering::Relaxed);
    }

    /// See [`Task::wake_at`].
    pub fn wake_at(&self) -> Option<Micros> {
        // Who still waits after a poll beyond the deadline waits for what cannot be given up, such as a commit's sync.
        let deadline = Some(self.0.deadline.load(Ordering::Relaxed)).filter(|&at| at > self.now());
        Some(self.0.wake_at.load(Ordering::Relaxed).min(deadline.unwrap_or(u64::MAX)))
            .filter(|&at| at != u64::MAX)
    }

    /// Submits a request without waiting. The future gives the reply; dropping it forgets the reply, not the request.
    pub fn submit(&self, op: DiskOp) -> IoReply {
        let slot = Arc::new(IoSlot::default());
        let request = IoRequest { op, slot: Some(slot.clone()) };
        let for_driver = match self.0.disk_filter.get() {
            Some(filter) => filter.filter(request),
            None => Some(request),
        };
        lock(&self.0.outbox).requests.extend(for_driver);
        IoReply(slot)
    }

    /// Submits a request and waits for its reply.
    pub async fn disk(&self, op: DiskOp) -> DiskResult {
        self.submit(op).await
    }

    /// Runs a task of its own kind inside this one, as a driver would: its requests, sub-tasks and timers become this
    /// one's. For callers that are tasks themselves (the simulator's clients).
    pub async fn run<T>(&self, mut task: Task<T>) -> T {
        std::future::poll_fn(|context| self.poll_task(&mut task, context.waker())).await
    }

    /// One step of [`Cx::run`], for a caller that keeps the task.
    pub fn poll_task<T>(&self, task: &mut Task<T>, waker: &Waker) -> Poll<T> {
        task.cx.inherit_disk_filter(self);
        let answer = task.poll(waker, self.now());
        let (mut requests, mut subtasks) = (task.take_requests(), task.take_subtasks());
        let mut outbox = lock(&self.0.outbox);
        outbox.requests.append(&mut requests);
        outbox.subtasks.append(&mut subtasks);
        drop(outbox);
        if let Some(at) = task.wake_at() {
            self.wake_no_later_than(at);
        }
        if task.has_given_way() {
            self.0.has_given_way.store(true, Ordering::Relaxed);
        }
        if answer.is_ready() {
            task.ended(|| self.now());
        }
        answer
    }

    /// Reads exactly `len` bytes, however short the single reads are; fewer only where the file ends.
    pub async fn read(&self, file: FileId, offset: u64, len: usize) -> Result<AlignedBuf, DiskError> {
        let mut all = AlignedBuf::default();
        loop {
            let missing = len - all.len();
            let op = DiskOp::Read { file, offset: offset + all.len() as u64, len: missing };
            let DiskReply::Read(part) = self.disk(op).await? else { return Err(wrong_reply()) };
            let done = part.is_empty() || part.len() == missing;
            if all.is_empty() {
                all = part;
            } else {
                all.extend_from_slice(&part);
            }
            if done {
                return Ok(all);
            }
        }
    }

    /// Writes all of `data`, however short the single writes are.
    pub async fn write(&self, file: FileId, offset: u64, data: AlignedBuf) -> Result<(), DiskError> {
        let len = data.len();
        // A short write needs the rest again, and the request owns its bytes: keep a copy only where it can happen.
        let mut rest = (len > 1 && self.0.hooks.may_shorten()).then(|| data.clone());
        let mut at = offset;
        let mut reply = self.disk(DiskOp::Write { file, offset, data }).await?;
        loop {
            let DiskReply::Written(written) = reply else { return Err(wrong_reply()) };
            at += written as u64;
            let done = (at - offset) as usize;
            if done >= len {
                return Ok(());
            }
            let Some(rest) = rest.as_mut() else {
                return Err(DiskError::new(DiskErrorKind::Other, "the disk wrote less than it was given"));
            };
            if written == 0 {
                return Err(DiskError::new(DiskErrorKind::Full, "the disk wrote nothing"));
            }
            let data = AlignedBuf::from(&rest[done..]);
            reply = self.disk(DiskOp::Write { file, offset: at, data }).await?;
        }
    }

    /// Makes completed writes of `file` durable.
    pub async fn sync(&self, file: FileId) -> Result<(), DiskError> {
        self.disk(DiskOp::Sync { file }).await.map(drop)
    }

    /// Spends `bytes` of logical work; gives way when the slice's budget is gone. Errors: 57014 when the task was
    /// cancelled or its deadline passed. Suspends at most once.
    #[inline]
    pub async fn charge(&self, bytes: usize) -> Result<()> {
        if self.0.budget.fetch_sub(bytes as i64, Ordering::Relaxed) - (bytes as i64) < 0 {
            self.yield_now().await;
            self.check_cancel()?;
        }
        // Each wait for the disk begins a slice, too: work that waits often would never come to the end of one.
        if self.0.is_over.load(Ordering::Relaxed) {
            self.check_cancel()?;
        }
        Ok(())
    }

    /// Gives way once.
    pub async fn yield_now(&self) {
        Cx::pause_once(&self.0.has_given_way).await;
    }

    /// Asks the driver to run the tasks that are ready first, so that their work joins this one's next batch. An
    /// idle driver goes on at once.
    pub async fn gather(&self) {
        Cx::pause_once(&self.0.is_gathering).await;
    }

    async fn pause_once(reason: &AtomicBool) {
        let mut yielded = false;
        std::future::poll_fn(|context| {
            if std::mem::replace(&mut yielded, true) {
                return Poll::Ready(());
            }
            reason.store(true, Ordering::Relaxed);
            context.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }

    /// Errors: 57014 when the task was cancelled or its deadline passed.
    pub fn check_cancel(&self) -> Result<()> {
        self.0.cancel.check()?;
        if self.now() >= self.0.deadline.load(Ordering::Relaxed) {
            return Err(crate::governor::timed_out());
        }
        Ok(())
    }

    /// Registers the waker that a cancellation wakes: called by whoever waits for something other than the disk.
    pub fn wake_on_cancel(&self, waker: &Waker) {
        *lock(&self.0.cancel.0.waker) = Some(waker.clone());
    }
}

fn wrong_reply() -> DiskError {
    DiskError::new(DiskErrorKind::Other, "the driver answered another question")
}

/// A disk request on its way to the driver.
pub struct IoRequest {
    /// What to do.
    pub op: DiskOp,
    slot: Option<Arc<IoSlot>>,
}

impl IoRequest {
    /// Hands the reply in and wakes whoever waits for it.
    pub fn complete(mut self, reply: DiskResult) {
        let slot = self.slot.take().expect("a request is completed once");
        slot.fill(reply);
    }

    /// Takes the request apart: the operation to perform, and what its reply goes to.
    pub fn split(mut self) -> (DiskOp, IoCompletion) {
        let op = std::mem::replace(&mut self.op, DiskOp::List);
        (op, IoCompletion(IoRequest { op: DiskOp::List, slot: self.slot.take() }))
    }
}

impl Drop for IoRequest {
    fn drop(&mut self) {
        if let Some(slot) = self.slot.take() {
            slot.fill(Err(DiskError::new(DiskErrorKind::Abandoned, "the request was dropped")));
        }
    }
}

/// Where the reply to a request goes, once its operation was taken out.
pub struct IoCompletion(IoRequest);

impl IoCompletion {
    /// Hands the reply in.
    pub fn complete(self, reply: DiskResult) {
        self.0.complete(reply);
    }
}

#[derive(Default)]
struct IoSlot(Mutex<IoSlotState>);

#[derive(Default)]
struct IoSlotState {
    reply: Option<DiskResult>,
    waker: Option<Waker>,
}

impl IoSlot {
    fn fill(&self, reply: DiskResult) {
        let mut state = lock(&self.0);
        state.reply = Some(reply);
        if let Some(waker) = state.waker.take() {
            drop(state);
            waker.wake();
        }
    }
}

/// The reply to a submitted request. It may be polled by whoever holds it: it does not belong to the submitting task.
pub struct IoReply(Arc<IoSlot>);

impl IoReply {
    /// Whether it is there.
    pub fn is_ready(&self) -> bool {
        lock(&self.0.0).reply.is_some()
    }
}

impl Future for IoReply {
    type Output = DiskResult;
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<DiskResult> {
        let mut state = lock(&self.0.0);
        match state.reply.take() {
            Some(reply) => Poll::Ready(reply),
            None => {
                state.waker = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Error, SqlState};

    #[test]
    fn a_deadline_that_has_passed_asks_for_no_more_polls() {
        let mut task = Task::new(SimHooks::quiet(), |_| std::future::pending::<()>());
        task.cx().set_deadline(Some(10));
        for (now, wake_at) in [(9, Some(10)), (10, None)] {
            assert!(task.poll(Waker::noop(), now).is_pending());
            assert_eq!(task.wake_at(), wake_at);
        }
    }

    #[test]
    fn a_deadline_is_heard_between_waits_for_the_disk() {
        let mut task = Task::new(SimHooks::quiet(), |cx| async move {
            cx.set_deadline(Some(10));
            while cx.now() < 100 {
                cx.disk(DiskOp::List).await?;
                cx.charge(1).await?;
            }
            Ok::<(), Error>(())
        });
        for now in 1..10 {
            assert!(task.poll(Waker::noop(), now).is_pending());
            task.take_requests().remove(0).complete(Ok(DiskReply::Files(vec![])));
        }
        let Poll::Ready(Err(error)) = task.poll(Waker::noop(), 10) else { panic!("it goes on") };
        assert_eq!(error.code(), SqlState::QUERY_CANCELED);
    }

    #[test]
    fn an_armed_request_outlives_one_reset() {
        let cancel = Cancel::default();
        cancel.cancel();
        cancel.reset();
        assert!(!cancel.is_asked(), "a request between statements is for none");
        cancel.cancel();
        cancel.arm();
        assert!(!cancel.is_asked(), "what came before is not for the next statement");
        cancel.cancel();
        cancel.reset();
        assert!(cancel.is_asked(), "the statement that starts now is the one that was meant");
        cancel.reset();
        assert!(!cancel.is_asked());
    }
}
