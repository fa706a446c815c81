//! The drivers: they poll the core's tasks and perform the disk requests that come out.
//!
//! - [`FileDriver`] (Unix and Windows): files, positioned I/O, `fdatasync`, an exclusive lock, a pool of threads for sub-tasks.
//! - [`MemoryDriver`]: a disk that lives as long as the process.
//! - [`TestDriver`]: wraps another; suspends, reorders, fails or shortens requests.
//! - [`CooperativeDriver`]: wraps another where there are no threads; background work is done between the tasks (cooperative scheduling).
//!
//! All of them may be used by many threads at once: each thread calls [`Driver::run`] with its own task, and performs
//! the requests that came out of its own polls. So the leader of a group commit writes and syncs on its own thread.
//!
//! Nothing here knows a page, a log batch or a statement.

mod cooperative;
pub mod counting_allocator;
#[cfg(not(target_family = "wasm"))]
mod direct;
#[cfg(not(target_family = "wasm"))]
pub mod files;
#[cfg(not(target_family = "wasm"))]
mod fork;
mod huge_pages;
pub mod memory;
#[cfg(not(target_family = "wasm"))]
pub mod os;
#[cfg(not(target_family = "wasm"))]
pub mod output_file;
mod overflow;
mod park;
#[cfg(not(target_family = "wasm"))]
mod pool;
#[cfg(not(target_family = "wasm"))]
pub mod replacement;
#[cfg(not(target_family = "wasm"))]
pub mod resources;
#[cfg(not(target_family = "wasm"))]
pub mod served;
#[cfg(unix)]
pub mod sockets;
mod stack;
mod streams;
pub mod test;
#[cfg(not(target_family = "wasm"))]
mod write_back;

pub use cooperative::CooperativeDriver;
#[cfg(not(target_family = "wasm"))]
pub use files::{FileDriver, FileOptions};
#[cfg(unix)]
pub use fork::at_exit;
#[cfg(not(target_family = "wasm"))]
pub use fork::{Birth, PerProcess};
pub use huge_pages::HUGE_PAGES;
pub use memory::MemoryDriver;
#[cfg(not(target_family = "wasm"))]
pub use pool::ThreadedDriver;
pub use stack::{HAS_STATEMENT_STACK, with_statement_stack};
pub use streams::Streams;
pub use test::{Nastiness, TestDriver};

use orrery_base::SimHooks;
use orrery_base::disk::{DiskOp, DiskResult};
use orrery_base::task::{Cancel, IoRequest, SubTask, Task};
use orrery_base::time::Micros;
use park::Parker;
use std::path::PathBuf;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Performs what tasks ask for, and runs tasks to their end.
pub trait Driver: Send + Sync {
    /// Performs one request on this thread. Blocks while the disk works.
    fn perform(&self, op: DiskOp) -> DiskResult;

    /// The driver that this one is a layer over: it does what is not written here anew.
    fn inner(&self) -> Option<&dyn Driver> {
        None
    }

    /// Performs and completes at least one of `waiting` (not empty), and takes the completed ones out.
    fn perform_some(&self, waiting: &mut Vec<IoRequest>) {
        if let Some(inner) = self.inner() {
            return inner.perform_some(waiting);
        }
        for request in waiting.drain(..) {
            let (op, completion) = request.split();
            completion.complete(self.perform(op));
        }
    }

    /// Takes a sub-task to run elsewhere. Dropping it gives it back to its parent: what a driver without threads does.
    fn offer(&self, subtask: SubTask) {
        match self.inner() {
            Some(inner) => inner.offer(subtask),
            None => drop(subtask),
        }
    }

    /// The data file; `None` if the disk is not a real one.
    fn data_file(&self) -> Option<PathBuf> {
        self.inner().and_then(|inner| inner.data_file())
    }

    /// Who may do what with the data file, as Unix writes it; `None` where there is no such thing.
    fn permissions(&self) -> Option<u32> {
        self.inner().and_then(|inner| inner.permissions())
    }

    /// Whether this process was forked from the one that made the driver: it must not be used here, nor closed.
    fn is_inherited(&self) -> bool {
        self.inner().is_some_and(|inner| inner.is_inherited())
    }

    /// The wall clock.
    fn now(&self) -> Micros {
        self.inner().map_or_else(wall_clock, |inner| inner.now())
    }

    /// A number nobody can guess, for database ids and the like: the core draws no entropy itself (L1).
    fn entropy(&self) -> u64 {
        self.inner().map_or_else(entropy, |inner| inner.entropy())
    }

    /// The simulation hooks that tasks of this driver are made with.
    fn hooks(&self) -> Arc<SimHooks> {
        self.inner().map_or_else(SimHooks::quiet, |inner| inner.hooks())
    }

    /// Blocks this thread until the wall clock says `until`, or shorter.
    fn sleep(&self, until: Micros) {
        match self.inner() {
            Some(inner) => inner.sleep(until),
            None => std::thread::sleep(Duration::from_micros(until.saturating_sub(self.now()))),
        }
    }

    /// Called when a task waits for something other than the disk, before its thread is parked. A driver that is the only one
    /// who could bring about what it waits for does so here, and answers `true`: the task is polled again.
    fn meanwhile(&self, wake_at: Option<Micros>, cancel: &Cancel) -> bool {
        self.inner().is_some_and(|inner| inner.meanwhile(wake_at, cancel))
    }

    /// Called when a task has come to its end.
    fn after_task(&self) {
        if let Some(inner) = self.inner() {
            inner.after_task();
        }
    }

    /// Runs a task to its answer on this thread. All requests that it made are performed when this returns, those
    /// nobody waits for included.
    fn run<T>(&self, task: Task<T>) -> T
    where
        Self: Sized,
    {
        run(self, task)
    }
}

impl<D: Driver + ?Sized> Driver for Arc<D> {
    fn perform(&self, op: DiskOp) -> DiskResult {
        (**self).perform(op)
    }
    fn perform_some(&self, waiting: &mut Vec<IoRequest>) {
        (**self).perform_some(waiting);
    }
    fn offer(&self, subtask: SubTask) {
        (**self).offer(subtask);
    }
    fn permissions(&self) -> Option<u32> {
        (**self).permissions()
    }
    fn data_file(&self) -> Option<PathBuf> {
        (**self).data_file()
    }
    fn is_inherited(&self) -> bool {
        (**self).is_inherited()
    }
    fn now(&self) -> Micros {
        (**self).now()
    }
    fn entropy(&self) -> u64 {
        (**self).entropy()
    }
    fn hooks(&self) -> Arc<SimHooks> {
        (**self).hooks()
    }
    fn sleep(&self, until: Micros) {
        (**self).sleep(until);
    }
    fn meanwhile(&self, wake_at: Option<Micros>, cancel: &Cancel) -> bool {
        (**self).meanwhile(wake_at, cancel)
    }
    fn after_task(&self) {
        (**self).after_task();
    }
}

/// [`Driver::run`] for a driver behind `dyn`.
pub fn run<T>(driver: &(impl Driver + ?Sized), task: Task<T>) -> T {
    run_loop(driver, task, None, || {})
}

/// As [`run`]; `watch` is called about every `every` while the task is under way, also while it waits, but not while the
/// disk works. It may cancel the task by its handle.
pub fn run_watched<T>(
    driver: &(impl Driver + ?Sized),
    task: Task<T>,
    every: Duration,
    mut watch: impl FnMut(),
) -> T {
    let mut next = Instant::now() + every;
    run_loop(driver, task, Some(every), || {
        if Instant::now() >= next {
            watch();
            next = Instant::now() + every;
        }
    })
}

fn run_loop<T>(
    driver: &(impl Driver + ?Sized),
    mut task: Task<T>,
    park_max: Option<Duration>,
    mut between: impl FnMut(),
) -> T {
    let drive = move |parker: &Parker| {
        let mut waiting = Vec::new();
        loop {
            let answer = task.poll(parker.waker(), driver.now());
            waiting.append(&mut task.take_requests());
            if let Poll::Ready(answer) = answer {
                task.ended(|| driver.now());
                while !waiting.is_empty() {
                    driver.perform_some(&mut waiting);
                }
                driver.after_task();
                return answer;
            }
            for subtask in task.take_subtasks() {
                driver.offer(subtask);
            }
            between();
            if waiting.is_empty() {
                if !parker.is_woken() && driver.meanwhile(task.wake_at(), &task.cancel_handle()) {
                    continue;
                }
                parker.park(task.wake_at(), || driver.now(), park_max);
            } else {
                driver.perform_some(&mut waiting);
            }
        }
    };
    with_statement_stack(|| Parker::with_current(drive))
}

/// The system's time.
pub fn wall_clock() -> Micros {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

/// A number from the operating system's entropy.
pub fn entropy() -> u64 {
    use std::hash::{BuildHasher, Hasher};
    // The standard library draws its hash keys from the operating system.
    let mut hasher = std::collections::hash_map::RandomState::new().build_hasher();
    hasher.write_u64(wall_clock());
    hasher.write_u32(std::process::id());
    hasher.finish()
}
