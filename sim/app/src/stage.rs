//! Drives a [`Run`] for code that blocks: each actor has a thread, and only the one whose turn it is runs.
//!
//! The thread that ends a turn runs the simulation itself, so there is no switch of threads while one actor goes on.

use crate::run::{Ending, Run, Turn, Wake};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Notice;
use orrerydb::Database;
use orrerydb::simulated::{Input, Response, Simulation};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Duration;

/// The error that tells a stopped actor to unwind. A harness turns it into something that retry loops do not catch.
pub const STOPPED: SqlState = SqlState(*b"57S01");

/// A thread that has ignored so many such errors is parked for good, and the run goes on without it.
const REFUSAL_COUNT_MAX: u32 = 100;

pub struct Stage {
    state: Mutex<State>,
    /// One for each actor.
    turns: Vec<Condvar>,
    end: Condvar,
    /// A stopped actor's thread unwinds, as in a panic.
    unwinds: bool,
}

struct State {
    run: Option<Run>,
    /// The turn that its actor has not taken yet.
    offered: Option<Turn>,
    holder: Option<(ThreadId, usize)>,
    turn_count: u64,
    refusal_count: u32,
    is_over: bool,
}

impl State {
    /// The run, if it is the calling thread's turn.
    fn own_run(&mut self) -> Option<&mut Run> {
        self.run.as_mut().filter(|_| self.holder.is_some_and(|it| it.0 == thread::current().id()))
    }
}

impl Stage {
    pub fn new(mut run: Run, unwinds: bool) -> Arc<Stage> {
        let (turns, offered) = ((0..run.actor_count()).map(|_| Condvar::new()).collect(), run.next_turn());
        let state =
            State { run: Some(run), offered, holder: None, turn_count: 0, refusal_count: 0, is_over: false };
        Arc::new(Stage { state: Mutex::new(state), turns, end: Condvar::new(), unwinds })
    }

    /// What actors connect to.
    pub fn database(self: &Arc<Self>) -> Database {
        Database::simulated(self.clone())
    }

    /// Waits for an actor's first turn. `false` if it has none in this run.
    pub fn enter(&self, actor: usize) -> bool {
        matches!(self.await_turn(lock(&self.state), actor), Wake::Start)
    }

    /// See [`Run::finish`].
    pub fn finish(&self, ending: Ending) -> bool {
        lock(&self.state).own_run().is_some_and(|run| run.finish(ending))
    }

    /// Passes the turn on, after [`Stage::finish`] and the clean-up.
    pub fn leave(&self) {
        self.pass_turn(&mut lock(&self.state));
    }

    /// Errors: [`STOPPED`].
    pub fn sleep(&self, duration: Duration) -> Result<()> {
        self.take_turns(|run| run.sleep(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))).map(drop)
    }

    /// See [`Run::now`].
    pub fn now(&self) -> u64 {
        lock(&self.state).run.as_ref().map_or(0, Run::now)
    }

    /// Waits for the end of the run. After the timeout it returns the count of turns and who has this one, for a watchdog.
    pub fn wait(&self, timeout: Duration) -> Option<(u64, Option<usize>)> {
        let waited = self.end.wait_timeout_while(lock(&self.state), timeout, |it| !it.is_over);
        let state = waited.unwrap_or_else(PoisonError::into_inner).0;
        (!state.is_over).then(|| (state.turn_count, state.holder.map(|it| it.1)))
    }

    /// Takes the run away. Actors that are left are stopped.
    pub fn close(&self) -> Option<Run> {
        let mut state = lock(&self.state);
        self.end_run(&mut state);
        state.run.take()
    }

    fn end_run(&self, state: &mut State) {
        state.is_over = true;
        self.turns.iter().chain([&self.end]).for_each(Condvar::notify_all);
    }

    fn pass_turn(&self, state: &mut State) {
        (state.holder, state.refusal_count) = (None, 0);
        state.turn_count += 1;
        state.offered = state.run.as_mut().and_then(Run::next_turn);
        match &state.offered {
            Some(turn) => self.turns[turn.actor].notify_one(),
            None => self.end_run(state),
        }
    }

    fn await_turn(&self, state: MutexGuard<'_, State>, actor: usize) -> Wake {
        let waits = |it: &mut State| !it.is_over && it.offered.as_ref().is_none_or(|it| it.actor != actor);
        let mut state = self.turns[actor].wait_while(state, waits).unwrap_or_else(PoisonError::into_inner);
        if state.is_over {
            return Wake::Stop;
        }
        state.holder = Some((thread::current().id(), actor));
        state.offered.take().map_or(Wake::Stop, |it| it.wake)
    }

    /// Ends the calling thread's turn with `act`, and waits for its next.
    fn take_turns(&self, act: impl FnOnce(&mut Run)) -> Result<Wake> {
        let mut state = lock(&self.state);
        let (Some((_, actor)), Some(run)) = (state.holder, state.own_run()) else {
            let message = "a simulated connection works only during its run, on the thread of one of the test's functions";
            return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        };
        if run.is_stopped() {
            self.count_refusal(state);
            return Err(self.stop());
        }
        act(run);
        self.pass_turn(&mut state);
        match self.await_turn(state, actor) {
            Wake::Stop => Err(self.stop()),
            wake => Ok(wake),
        }
    }

    fn count_refusal(&self, mut state: MutexGuard<'_, State>) {
        state.refusal_count += 1;
        if state.refusal_count > REFUSAL_COUNT_MAX {
            drop(state);
            self.finish(Ending::Tolerated);
            self.leave();
            loop {
                thread::park();
            }
        }
    }

    fn stop(&self) -> Error {
        if self.unwinds && !thread::panicking() {
            std::panic::resume_unwind(Box::new(STOPPED));
        }
        Error::new(STOPPED, "the simulation has stopped this client")
    }
}

impl Simulation for Stage {
    fn connect(&self) -> u32 {
        lock(&self.state).run.as_mut().map_or(0, Run::connect)
    }

    fn call(&self, connection: u32, sql: &str, input: Input) -> Result<Response> {
        match self.take_turns(|run| run.send(connection, sql, input))? {
            Wake::Answer(answer) => answer,
            _ => Err(Error::internal("a statement got no answer")),
        }
    }

    fn reject(&self, connection: u32, sql: &str) {
        if let Some(run) = lock(&self.state).own_run() {
            run.reject(connection, sql);
        }
    }

    fn transaction_status(&self, connection: u32) -> Option<bool> {
        lock(&self.state).run.as_ref()?.transaction_status(connection)
    }

    fn take_notices(&self, connection: u32) -> Vec<Notice> {
        lock(&self.state).own_run().map_or(Vec::new(), |run| run.take_notices(connection))
    }

    fn disconnect(&self, connection: u32) {
        if let Some(run) = lock(&self.state).own_run() {
            run.disconnect(connection);
        }
    }
}
