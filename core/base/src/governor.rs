//! The resource governor: limits on time and memory for code that cannot suspend, such as the parser, the binder and a function that
//! computes one long value. Code that can suspend uses [`Cx::charge`](crate::Cx::charge) and spills instead.
//!
//! Invariant GOV1: a governor only ends work. An answer never depends on it.

use crate::task::Cancel;
use crate::time::Micros;
use crate::{Error, Result, SqlState};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

/// The driver's wall clock. It is read only to enforce a deadline and to end a slice, and a simulation gives none (L2).
pub type Clock = Arc<dyn Fn() -> Micros + Send + Sync>;

/// Units of work between two checks for a cancellation. A unit is about one byte processed.
const CHECK_INTERVAL: u64 = 1 << 16;

/// The limits of one statement. Its counters are not exact when threads share it, which only delays a check.
pub struct Governor {
    cancel: Option<Cancel>,
    clock: Option<Clock>,
    deadline: AtomicU64,
    work: AtomicU64,
    work_max: u64,
    memory: MemoryLimits,
    held_bytes: AtomicUsize,
    produced_bytes: AtomicUsize,
}

/// How much memory a statement may take for what cannot spill.
#[derive(Clone, Copy, Debug)]
pub struct MemoryLimits {
    /// One computed value, or one value taken apart.
    pub value_bytes: usize,
    /// Everything that stays until the statement ends: its syntax tree, its plan and the rows of RETURNING.
    pub held_bytes: usize,
}

impl Governor {
    /// The governor of a statement. Without a clock, the deadline is checked only when the statement's task suspends.
    pub fn new(cancel: Cancel, clock: Option<Clock>, deadline: Option<Micros>, memory: MemoryLimits) -> Self {
        let deadline = AtomicU64::new(deadline.unwrap_or(u64::MAX));
        Governor { cancel: Some(cancel), clock, deadline, memory, ..Governor::default() }
    }

    /// For optional work that nobody can cancel, such as constant folding or a fast path. It fails with 54000 or 53200 beyond these
    /// amounts, and the caller leaves the work to the statement's general path.
    pub fn bounded(work_max: u64, memory_bytes: usize) -> Self {
        let memory = MemoryLimits { value_bytes: memory_bytes, held_bytes: memory_bytes };
        Governor { work_max, memory, ..Governor::default() }
    }

    /// The same cancellation and deadline with a lower limit on values.
    pub fn with_value_limit(&self, value_bytes: usize) -> Self {
        Governor {
            cancel: self.cancel.clone(),
            clock: self.clock.clone(),
            deadline: AtomicU64::new(self.deadline.load(Relaxed)),
            work_max: self.work_max,
            memory: MemoryLimits { value_bytes: value_bytes.min(self.memory.value_bytes), ..self.memory },
            ..Governor::default()
        }
    }

    /// Moves the deadline, when a suspended portal is resumed.
    pub fn set_deadline(&self, deadline: Option<Micros>) {
        self.deadline.store(deadline.unwrap_or(u64::MAX), Relaxed);
    }

    /// Counts work, and now and then calls [`Governor::check`].
    #[inline]
    pub fn spend(&self, units: usize) -> Result<()> {
        let before = self.work.load(Relaxed);
        let after = before.saturating_add(units as u64);
        self.work.store(after, Relaxed);
        if before / CHECK_INTERVAL == after / CHECK_INTERVAL { Ok(()) } else { self.check() }
    }

    /// Whether the running clock has reached `time`; `false` without a clock.
    pub fn has_reached(&self, time: Micros) -> bool {
        self.clock.as_ref().is_some_and(|now| now() >= time)
    }

    /// The sum of [`Governor::spend`].
    pub fn spent(&self) -> u64 {
        self.work.load(Relaxed)
    }

    /// Errors: 57014 if the statement was cancelled or its deadline has passed; 54000 beyond the work of [`Governor::bounded`];
    /// that of the session's watchdog.
    pub fn check(&self) -> Result<()> {
        if let Some(cancel) = &self.cancel {
            cancel.check()?;
            cancel.watchdog().map_or(Ok(()), |watchdog| watchdog.check())?;
        }
        let deadline = self.deadline.load(Relaxed);
        if deadline != u64::MAX && self.has_reached(deadline) {
            return Err(timed_out());
        }
        if self.work.load(Relaxed) > self.work_max {
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "too much work for a fast path"));
        }
        Ok(())
    }

    /// Call this before making a value of so many bytes. Errors: 53200 beyond the limit, or if the system has no such memory.
    #[inline]
    pub fn check_value(&self, byte_count: usize) -> Result<()> {
        self.check_growing(byte_count)?;
        // A value is copied once more on its way into a column.
        check_available(byte_count.saturating_mul(2))
    }

    /// Call this as a value grows, with its size so far. Errors: 53200 beyond the limit.
    #[inline]
    pub fn check_growing(&self, byte_count: usize) -> Result<()> {
        match byte_count > self.memory.value_bytes {
            true => Err(beyond_limit("One value would take", self.memory.value_bytes)),
            false => Ok(()),
        }
    }

    /// Counts memory that stays until the statement ends. Errors: 53200.
    pub fn hold(&self, byte_count: usize) -> Result<()> {
        self.check_held(byte_count)?;
        self.held_bytes.fetch_add(byte_count, Relaxed);
        Ok(())
    }

    /// Whether [`Governor::hold`] would allow so many bytes more. Errors: 53200.
    pub fn check_held(&self, byte_count: usize) -> Result<()> {
        match self.held_bytes.load(Relaxed).saturating_add(byte_count) > self.memory.held_bytes {
            true => Err(beyond_limit("The statement would hold", self.memory.held_bytes)),
            false => Ok(()),
        }
    }

    /// Forgets what was held, because the statement starts again.
    pub fn release_all(&self) {
        self.held_bytes.store(0, Relaxed);
    }

    /// Counts the bytes of computed values, by which the executor sizes its batches.
    #[inline]
    pub fn count_produced(&self, byte_count: usize) {
        self.produced_bytes.store(self.produced_bytes().wrapping_add(byte_count), Relaxed);
    }

    /// The sum of [`Governor::count_produced`]. It wraps around.
    pub fn produced_bytes(&self) -> usize {
        self.produced_bytes.load(Relaxed)
    }
}

/// No limits.
impl Default for Governor {
    fn default() -> Self {
        Governor {
            cancel: None,
            clock: None,
            deadline: AtomicU64::new(u64::MAX),
            work: AtomicU64::new(0),
            work_max: u64::MAX,
            memory: MemoryLimits { value_bytes: usize::MAX, held_bytes: usize::MAX },
            held_bytes: AtomicUsize::new(0),
            produced_bytes: AtomicUsize::new(0),
        }
    }
}

impl fmt::Debug for Governor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Governor").field("memory", &self.memory).finish_non_exhaustive()
    }
}

/// Whether the system can give so many bytes at once. Rust aborts the process when an allocation fails, so code that needs much asks
/// first. Errors: 53200.
#[inline]
pub fn check_available(byte_count: usize) -> Result<()> {
    /// Less is taken without asking.
    const ASKED_BYTES_MIN: usize = 8 << 20;
    if byte_count < ASKED_BYTES_MIN {
        return Ok(());
    }
    let mut trial: Vec<u8> = Vec::new();
    let outcome = trial.try_reserve_exact(byte_count);
    std::hint::black_box(&trial);
    outcome.map_err(|_| out_of_memory())
}

/// 53200
#[cold]
pub fn out_of_memory() -> Error {
    Error::new(SqlState::OUT_OF_MEMORY, "out of memory")
}

#[cold]
fn beyond_limit(what: &str, limit_bytes: usize) -> Error {
    out_of_memory()
        .with_detail(format!("{what} more than {} MiB.", limit_bytes >> 20))
        .with_hint("Raise the memory that the database was opened with, or the server's user_memory_mb.")
}

/// 57014, after a cancel request.
pub fn cancelled() -> Error {
    Error::new(SqlState::QUERY_CANCELED, "canceling statement due to user request")
}

/// 57014, after `statement_timeout`.
pub fn timed_out() -> Error {
    Error::new(SqlState::QUERY_CANCELED, "canceling statement due to statement timeout")
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMORY: MemoryLimits = MemoryLimits { value_bytes: 100, held_bytes: 1000 };

    fn spend_much(governor: &Governor) -> Option<SqlState> {
        (0..CHECK_INTERVAL).try_for_each(|_| governor.spend(3)).err().map(|it| it.code())
    }

    #[test]
    fn work_ends_at_a_cancellation_a_deadline_or_its_bound() {
        let (cancel, now) = (Cancel::default(), Arc::new(AtomicU64::new(0)));
        let time = now.clone();
        let clock: Clock = Arc::new(move || time.load(Relaxed));
        let governor = Governor::new(cancel.clone(), Some(clock), Some(10), MEMORY);
        assert_eq!(spend_much(&governor), None);
        now.store(10, Relaxed);
        assert_eq!(spend_much(&governor), Some(SqlState::QUERY_CANCELED));
        governor.set_deadline(None);
        assert_eq!(spend_much(&governor), None);
        cancel.cancel();
        assert_eq!(spend_much(&governor.with_value_limit(1)), Some(SqlState::QUERY_CANCELED));
        assert_eq!(spend_much(&Governor::bounded(1000, 0)), Some(SqlState::PROGRAM_LIMIT_EXCEEDED));
    }

    #[test]
    fn held_memory_adds_up_and_values_do_not() {
        let governor = Governor::new(Cancel::default(), None, None, MEMORY);
        assert!((0..20).all(|_| governor.check_value(100).is_ok()) && governor.check_value(101).is_err());
        assert!(governor.hold(600).is_ok() && governor.hold(600).is_err() && governor.hold(400).is_ok());
        governor.release_all();
        assert!(governor.hold(1000).is_ok());
    }
}
