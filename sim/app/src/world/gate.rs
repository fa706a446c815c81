//! Where a request pauses, so that other clients can run in the middle of it.

use orrery_base::BoxFuture;
use orrery_base::task::lock;
use orrery_engine::Session;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

/// The place at which a request has paused.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Pause {
    /// Before the statement with this index in its text.
    Statement(usize),
    /// Before a commit, during or after the statement with this index.
    Commit(usize),
}

/// That of one connection.
#[derive(Clone, Default)]
pub(super) struct Gate(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    is_armed: bool,
    /// How many statements of the request have begun, and whether one of them could read or write.
    begun_count: usize,
    has_worked: bool,
    paused: Option<Pause>,
    waker: Option<Waker>,
}

impl Gate {
    /// Puts the gate before the session's commits.
    pub fn guard(&self, session: &mut Session) {
        let gate = self.clone();
        session.pause_before_commits(Arc::new(move || {
            let index = gate.state().begun_count.saturating_sub(1);
            gate.pass(Pause::Commit(index))
        }));
    }

    pub fn begin_request(&self, is_armed: bool) {
        *self.state() = State { is_armed, ..State::default() };
    }

    /// Pauses between two statements of one text that both read or write.
    pub async fn begin_statement(&self, is_control: bool) {
        let (index, follows_work) = {
            let mut state = self.state();
            let before = (state.begun_count, state.has_worked);
            state.begun_count += 1;
            state.has_worked |= !is_control;
            before
        };
        if follows_work && !is_control {
            self.pass(Pause::Statement(index)).await;
        }
    }

    pub fn pause(&self) -> Option<Pause> {
        self.state().paused
    }

    /// Lets the request go on to its next pause.
    pub fn open(&self) {
        let mut state = self.state();
        state.paused = None;
        state.waker.take().into_iter().for_each(Waker::wake);
    }

    /// Lets the request go on to its end.
    pub fn disarm(&self) {
        self.state().is_armed = false;
        self.open();
    }

    fn pass(&self, pause: Pause) -> BoxFuture<'static, ()> {
        let mut state = self.state();
        state.paused = state.is_armed.then_some(pause);
        let gate = self.clone();
        Box::pin(poll_fn(move |context| {
            let mut state = gate.state();
            if state.paused.is_none() {
                return Poll::Ready(());
            }
            state.waker = Some(context.waker().clone());
            Poll::Pending
        }))
    }

    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        let Gate(state) = self;
        lock(state)
    }
}
