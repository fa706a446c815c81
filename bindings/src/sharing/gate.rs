//! Lets an owner find a moment at which no client would lose anything with it.

use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

#[derive(Clone, Copy, Default, PartialEq)]
enum Phase {
    /// The database is being recovered, or the owner wants to leave. Clients wait.
    #[default]
    Paused,
    Open,
    Closed,
}

#[derive(Default)]
struct State {
    phase: Phase,
    pass_count: usize,
    is_awaited: bool,
}

/// See the module.
#[derive(Default)]
pub(super) struct Gate {
    state: Mutex<State>,
    changed: Condvar,
}

/// Held by a client for as long as it could not go on with another owner.
pub(super) struct Pass<'g> {
    gate: &'g Gate,
}

impl Gate {
    /// Errors: 57P03 once it is closed, which tells a guest that its call has not run.
    pub(super) fn enter(&self) -> Result<Pass<'_>> {
        let mut state = self
            .changed
            .wait_while(lock(&self.state), |state| state.phase == Phase::Paused)
            .unwrap_or_else(PoisonError::into_inner);
        if state.phase == Phase::Closed {
            return Err(handed_over());
        }
        state.pass_count += 1;
        Ok(Pass { gate: self })
    }

    pub(super) fn open(&self) {
        self.move_to(Phase::Open);
    }

    pub(super) fn pause(&self) {
        self.move_to(Phase::Paused);
    }

    pub(super) fn close(&self) {
        self.move_to(Phase::Closed);
    }

    pub(super) fn is_closed(&self) -> bool {
        lock(&self.state).phase == Phase::Closed
    }

    /// Closes it as soon as nobody has a pass, or opens it after `timeout`. Returns whether it is closed.
    pub(super) fn close_when_idle(&self, timeout: Duration) -> bool {
        let mut state = lock(&self.state);
        state.is_awaited = true;
        let is_busy = |state: &mut State| state.pass_count > 0 && state.phase != Phase::Closed;
        let (mut state, wait) =
            self.changed.wait_timeout_while(state, timeout, is_busy).unwrap_or_else(PoisonError::into_inner);
        state.phase = if wait.timed_out() { Phase::Open } else { Phase::Closed };
        self.changed.notify_all();
        !wait.timed_out()
    }

    fn move_to(&self, phase: Phase) {
        let mut state = lock(&self.state);
        if state.phase != Phase::Closed {
            state.phase = phase;
            self.changed.notify_all();
        }
    }
}

impl Drop for Pass<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.gate.state);
        state.pass_count -= 1;
        if state.pass_count == 0 && state.is_awaited {
            self.gate.changed.notify_all();
        }
    }
}

pub(super) fn handed_over() -> Error {
    Error::new(SqlState::CANNOT_CONNECT_NOW, "the database is being handed over to another process")
}
