//! Threads that take sub-tasks. They are started when the first sub-task is offered, so that opening a database costs
//! no thread.

use crate::park::Parker;
use crate::{Birth, Driver, FileOptions, wall_clock};
use orrery_base::disk::{DiskOp, DiskResult};
use orrery_base::task::{SubTask, lock};
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::thread::JoinHandle;

/// A sub-task evaluates expressions as deep as its statement does.
const STACK_BYTES: usize = 8 << 20;

/// Gives a driver that has no threads, such as a disk in memory, as many as a file has.
pub struct ThreadedDriver {
    inner: Arc<dyn Driver>,
    /// Counting the cores reads files, so it waits for the first sub-task.
    pool: OnceLock<Pool>,
}

impl ThreadedDriver {
    pub fn new(inner: Arc<dyn Driver>) -> Self {
        ThreadedDriver { inner, pool: OnceLock::new() }
    }
}

impl Driver for ThreadedDriver {
    fn perform(&self, op: DiskOp) -> DiskResult {
        self.inner.perform(op)
    }

    fn inner(&self) -> Option<&dyn Driver> {
        Some(&*self.inner)
    }

    fn offer(&self, subtask: SubTask) {
        let inner = self.inner.clone();
        let new =
            || Pool::new(FileOptions::default().subtask_thread_count, Arc::new(move |op| inner.perform(op)));
        self.pool.get_or_init(new).offer(subtask);
    }
}

/// Performs a request.
type Disk = dyn Fn(DiskOp) -> DiskResult + Send + Sync;

pub(crate) struct Pool {
    thread_count: usize,
    birth: Birth,
    disk: Arc<Disk>,
    shared: Arc<Shared>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    arrived: Condvar,
}

#[derive(Default)]
struct Queue {
    subtasks: VecDeque<SubTask>,
    closed: bool,
}

impl Pool {
    pub(crate) fn new(thread_count: usize, disk: Arc<Disk>) -> Self {
        Pool { thread_count, birth: Birth::here(), disk, shared: Arc::default(), threads: Mutex::default() }
    }

    /// Queues a sub-task; with no threads it goes back to its parent at once.
    pub(crate) fn offer(&self, subtask: SubTask) {
        if self.thread_count == 0 || self.birth.is_inherited() {
            return;
        }
        self.start_threads();
        lock(&self.shared.queue).subtasks.push_back(subtask);
        self.shared.arrived.notify_one();
    }

    fn start_threads(&self) {
        let mut threads = lock(&self.threads);
        while threads.len() < self.thread_count {
            let (shared, disk) = (self.shared.clone(), self.disk.clone());
            let named = std::thread::Builder::new().name(format!("orrery-subtask-{}", threads.len()));
            // A thread that the system refuses is no error: the parents run what nobody takes.
            let Ok(thread) = named.stack_size(STACK_BYTES).spawn(move || shared.work(&*disk)) else { return };
            threads.push(thread);
        }
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        if self.birth.is_inherited() {
            // The threads are the parent's: here nobody would end them.
            drop(std::mem::take(self.threads.get_mut().unwrap_or_else(std::sync::PoisonError::into_inner)));
            return;
        }
        lock(&self.shared.queue).closed = true;
        self.shared.arrived.notify_all();
        for thread in lock(&self.threads).drain(..) {
            // A sub-task that panicked has left its parent without a result, which the parent reports.
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn work(&self, disk: &Disk) {
        while let Some(subtask) = self.next() {
            crate::with_statement_stack(|| run_subtask(disk, subtask));
        }
    }

    fn next(&self) -> Option<SubTask> {
        let mut queue = lock(&self.queue);
        loop {
            if queue.closed {
                return None;
            }
            if let Some(subtask) = queue.subtasks.pop_front() {
                return Some(subtask);
            }
            queue = self.arrived.wait(queue).unwrap_or_else(std::sync::PoisonError::into_inner);
        }
    }
}

fn run_subtask(disk: &Disk, mut subtask: SubTask) {
    Parker::with_current(|parker| {
        while subtask.poll(parker.waker(), wall_clock()).is_pending() {
            let requests = subtask.take_requests();
            if requests.is_empty() {
                parker.park(subtask.wake_at(), wall_clock, None);
            }
            for request in requests {
                let (op, completion) = request.split();
                completion.complete(disk(op));
            }
        }
        for request in subtask.take_requests() {
            let (op, completion) = request.split();
            completion.complete(disk(op));
        }
    });
}
