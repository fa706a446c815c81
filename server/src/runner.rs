//! Drives the engine's tasks from a task of the runtime.
//!
//! Most statements end in their first slice, on the runtime's own thread. One that needs the disk or more slices goes on in
//! [`Platform::block`]: it stays on its thread, and the other connections move to another. So a commit pays no hand-over for its write
//! and its sync, and the operating system shares the cores between long statements and short ones.
//!
//! Parsing and binding do not end their slice however long they take, so the engine calls [`Platform::block`] for them itself.
//!
//! Invariant R1: the requests of a poll are performed before the next suspension, so dropping the future abandons none.

use crate::platform::Platform;
use crate::socket::Watch;
use orrery_base::task::lock;
use orrery_drivers::Driver;
use orrery_engine::{IoRequest, Task};
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Wake, Waker};
use std::time::Duration;

/// Slices in a row before the runtime gets its turn.
const SLICE_COUNT_MAX: usize = 256;
/// Slices in a row that end in a wait which is over at once, before the task counts as long.
const SHORT_SLICE_COUNT_MAX: usize = 8;
/// Tasks in a row before it does. A caller that loops over tasks which are ready at once would otherwise keep its worker thread.
const TASK_COUNT_MAX: usize = 128;

/// Runs one task at a time over one database's disk.
pub(crate) struct Runner {
    platform: Arc<dyn Platform>,
    disk: Arc<dyn Driver>,
    alarm: Arc<Alarm>,
    waker: Waker,
    /// Tasks since the last suspension.
    task_count: usize,
    /// Of the client whose statements it runs.
    pub(crate) watch: Option<Box<Watch>>,
}

/// Tells a task that can go on from one that waits, and troubles the runtime with the second only.
#[derive(Default)]
struct Alarm {
    has_rung: AtomicBool,
    sleeper: Mutex<Option<Waker>>,
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.has_rung.store(true, Ordering::SeqCst);
        let sleeper = lock(&self.sleeper).take();
        if let Some(sleeper) = sleeper {
            sleeper.wake();
        }
    }
}

impl Runner {
    pub(crate) fn new(platform: Arc<dyn Platform>, disk: Arc<dyn Driver>) -> Self {
        let alarm = Arc::<Alarm>::default();
        Runner { platform, disk, waker: alarm.clone().into(), alarm, task_count: 0, watch: None }
    }

    pub(crate) async fn run<T>(&mut self, mut task: Task<T>) -> T {
        self.task_count += 1;
        if self.task_count > TASK_COUNT_MAX {
            self.waker.wake_by_ref();
            self.suspend(None).await;
        }
        task.cx().cancel_handle().watchdog().inspect(|watchdog| watchdog.begin_task());
        let mut is_busy = false;
        loop {
            // A task that has used up its slices goes on where it may take long.
            let (mut answer, requests) =
                if is_busy { (Poll::Pending, Vec::new()) } else { self.short_slices(&mut task) };
            if answer.is_pending() && requests.is_empty() && task.is_gathering() {
                self.platform.gather().await;
                is_busy = false;
                continue;
            }
            if is_busy || !requests.is_empty() || answer.is_pending() && self.can_go_on() {
                answer = self.platform.blocking(|| self.go_on(&mut task, answer, requests));
            }
            is_busy = answer.is_pending() && self.can_go_on() && !task.is_gathering();
            if let Poll::Ready(answer) = answer {
                task.ended(|| self.platform.now());
                return answer;
            }
            self.suspend(task.wake_at()).await;
        }
    }

    /// Like [`Runner::run`], for a task that waits for the disk all the time. It does that on another thread, so
    /// the runtime's own threads keep their places and their caches.
    pub(crate) async fn run_offloaded(mut self, mut task: Task<()>) {
        loop {
            let (mut answer, requests) = self.short_slices(&mut task);
            if !requests.is_empty() {
                let (sender, receiver) = tokio::sync::oneshot::channel();
                let platform = self.platform.clone();
                platform.offload(Box::new(move || {
                    let answer = self.go_on(&mut task, answer, requests);
                    // Nobody receives once the runtime has ended.
                    drop(sender.send((self, task, answer)));
                }));
                let Ok(returned) = receiver.await else { return };
                (self, task, answer) = returned;
            }
            if answer.is_ready() {
                return;
            } else if task.is_gathering() {
                self.platform.gather().await;
            } else {
                self.suspend(task.wake_at()).await;
            }
        }
    }

    /// Polls on the runtime's own thread, and again if what the task waited for has come in the meantime.
    fn short_slices<T>(&self, task: &mut Task<T>) -> (Poll<T>, Vec<IoRequest>) {
        let mut polled = self.slice(task);
        for _ in 1..SHORT_SLICE_COUNT_MAX {
            let (answer, requests) = &polled;
            let has_paused = task.has_given_way() || task.is_gathering();
            if answer.is_ready() || !requests.is_empty() || has_paused || !self.can_go_on() {
                break;
            }
            polled = self.slice(task);
        }
        polled
    }

    fn slice<T>(&self, task: &mut Task<T>) -> (Poll<T>, Vec<IoRequest>) {
        self.alarm.has_rung.store(false, Ordering::SeqCst);
        let answer =
            task.cx().cancel_handle().clone().watched(|| task.poll(&self.waker, self.platform.now()));
        if answer.is_pending() {
            task.take_subtasks().into_iter().for_each(|subtask| self.disk.offer(subtask));
        }
        (answer, task.take_requests())
    }

    fn can_go_on(&self) -> bool {
        self.alarm.has_rung.load(Ordering::SeqCst)
    }

    /// Performs requests and polls, until the task ends or waits for somebody else.
    fn go_on<T>(&self, task: &mut Task<T>, mut answer: Poll<T>, mut requests: Vec<IoRequest>) -> Poll<T> {
        for slice_count in 1.. {
            while !requests.is_empty() {
                // The disk allocates the buffers that the task reads, and frees those that it has written.
                _ = task.cx().cancel_handle().watched(|| {
                    self.disk.perform_some(&mut requests);
                    Poll::Ready(())
                });
            }
            if answer.is_ready() || !self.can_go_on() || task.is_gathering() || slice_count == SLICE_COUNT_MAX
            {
                break;
            }
            (answer, requests) = self.slice(task);
        }
        answer
    }

    /// Gives the runtime its turn, and stays away until the task is woken or its time has come.
    async fn suspend(&mut self, until: Option<u64>) {
        self.task_count = 0;
        let left = until.map(|until| Duration::from_micros(until.saturating_sub(self.platform.now())));
        let (mut timer, mut has_yielded) = (left.map(|left| self.platform.sleep(left)), false);
        poll_fn(|context| {
            *lock(&self.alarm.sleeper) = Some(context.waker().clone());
            self.watch.iter().for_each(|watch| watch.poll(&*self.platform, context));
            let is_time = timer.as_mut().is_some_and(|timer| timer.as_mut().poll(context).is_ready());
            if is_time {
                timer = None;
            }
            let may_return = std::mem::replace(&mut has_yielded, true);
            match is_time || self.can_go_on() {
                true if may_return => return Poll::Ready(()),
                true => self.waker.wake_by_ref(),
                false => {}
            }
            Poll::Pending
        })
        .await;
        lock(&self.alarm.sleeper).take();
    }
}
