//! Ends a wait for a lock that only the waiting thread could release, as between two greenlets or two connections of a script.
//!
//! A pool may go on with the holder on another thread, so the wait gets some seconds first.

use orrery_base::{Error, Result, SqlState};
use orrery_drivers::PerProcess;
use std::time::{Duration, Instant};

/// As sqlite3's timeout.
const PATIENCE: Duration = Duration::from_secs(5);
/// How often a statement that takes long looks at the locks.
pub(crate) const INTERVAL: Duration = Duration::from_millis(250);

/// A number that no other thread of this process has had; never 0.
#[inline]
pub(crate) fn thread_in_process() -> u64 {
    static COUNT: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(1);
    thread_local!(static NUMBER: u64 = COUNT.fetch_add(1, std::sync::atomic::Ordering::Relaxed));
    NUMBER.with(|number| *number)
}

/// A number that no thread of another process has either, even in another container.
pub(crate) fn thread_on_machine() -> u64 {
    static OFFSET: PerProcess<std::sync::OnceLock<u64>> = PerProcess::new();
    OFFSET.get().get_or_init(orrery_drivers::entropy).wrapping_add(thread_in_process())
}

/// Watches the statements of one thread.
pub(crate) struct Detector {
    database: orrery_engine::Database,
    thread: u64,
    waits_since: Option<Instant>,
}

impl Detector {
    pub(crate) fn new(database: orrery_engine::Database, thread: u64) -> Detector {
        Detector { database, thread, waits_since: None }
    }

    /// Returns whether the statement should be cancelled.
    pub(crate) fn look(&mut self) -> bool {
        if !self.has_given_up() {
            self.waits_since = self
                .database
                .waits_for_itself(self.thread)
                .then(|| self.waits_since.unwrap_or_else(Instant::now));
        }
        self.has_given_up()
    }

    /// Ends a statement. If [`Detector::look`] had it cancelled, its error becomes 55P03.
    pub(crate) fn explain<T>(&mut self, outcome: Result<T>) -> Result<T> {
        let has_given_up = self.has_given_up();
        self.waits_since = None;
        outcome.map_err(|error| match error.code() {
SqlState::QUERY_CANCELED if has_given_up => Error::new(SqlState::LOCK_NOT_AVAILABLE, "the lock is held by another connection of this thread, which cannot go on while this statement waits").with_hint("End the other transaction first, or give each connection a thread."),
_ => error,
})
    }

    fn has_given_up(&self) -> bool {
        self.waits_since.is_some_and(|since| since.elapsed() >= PATIENCE)
    }
}
