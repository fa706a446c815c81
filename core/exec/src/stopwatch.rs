//! The elapsed time of one node of a plan, for `EXPLAIN (ANALYZE, TIMING)`.
//!
//! A node's time includes that of its inputs, and its waits for the disk. Where copies of its operator work side by side, a moment
//! counts once. So no node takes longer than its statement.

use orrery_base::governor::Clock;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use std::fmt;
use std::sync::Mutex;

/// How long a node has worked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeTime {
    /// Until it gave its first row; the whole time if it gave none.
    pub first_row_micros: Micros,
    pub total_micros: Micros,
}

pub(crate) struct Stopwatch {
    clock: Clock,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The copies of the operator that are at work.
    working_count: usize,
    /// When that count last left zero.
    since: Micros,
    /// The sum of the periods that have ended.
    ended_micros: Micros,
    first_row_micros: Option<Micros>,
}

/// One copy of the operator is at work until this is dropped.
pub(crate) struct Lap<'a> {
    stopwatch: &'a Stopwatch,
}

impl Stopwatch {
    pub(crate) fn new(clock: Clock) -> Stopwatch {
        Stopwatch { clock, state: Mutex::default() }
    }

    pub(crate) fn start(&self) -> Lap<'_> {
        let mut state = lock(&self.state);
        if state.working_count == 0 {
            state.since = (self.clock)();
        }
        state.working_count += 1;
        Lap { stopwatch: self }
    }

    pub(crate) fn read(&self) -> NodeTime {
        let state = lock(&self.state);
        let total_micros = state.ended_micros;
        // A clock that was set back must not put the first row after the last.
        let first_row_micros = state.first_row_micros.unwrap_or(total_micros).min(total_micros);
        NodeTime { first_row_micros, total_micros }
    }

    /// The sum of all periods, with the present one.
    fn elapsed_micros(&self, state: &State) -> Micros {
        state.ended_micros + (self.clock)().saturating_sub(state.since)
    }
}

impl Lap<'_> {
    pub(crate) fn gave_rows(&self) {
        let mut state = lock(&self.stopwatch.state);
        if state.first_row_micros.is_none() {
            state.first_row_micros = Some(self.stopwatch.elapsed_micros(&state));
        }
    }
}

impl Drop for Lap<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.stopwatch.state);
        state.working_count -= 1;
        if state.working_count == 0 {
            state.ended_micros = self.stopwatch.elapsed_micros(&state);
        }
    }
}

impl fmt::Debug for Stopwatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.read().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    #[test]
    fn overlapping_work_counts_once_and_pauses_do_not_count() {
        let time = Arc::new(AtomicU64::new(100));
        let now = time.clone();
        let stopwatch = Stopwatch::new(Arc::new(move || now.load(Relaxed)));
        let first = stopwatch.start();
        time.store(110, Relaxed);
        let second = stopwatch.start();
        time.store(115, Relaxed);
        first.gave_rows();
        drop(first);
        time.store(130, Relaxed);
        second.gave_rows();
        drop(second);
        time.store(1000, Relaxed);
        let third = stopwatch.start();
        time.store(1005, Relaxed);
        drop(third);
        assert_eq!(stopwatch.read(), NodeTime { first_row_micros: 15, total_micros: 35 });
    }
}
