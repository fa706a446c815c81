//! Drives a [`Run`] for code that blocks: each actor has a thread, and only the one whose turn it is runs.
//!
//! The thread that ends a turn runs the simulation itself, so there is no switch of threads while one actor goes on. That changes
//! once a driver or an event loop takes part, which cannot end a turn: from then on the gateway directs the run.

use crate::run::{Cue, Ending, Run, Turn, Wake};
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Notice;
use orrerydb::Database;
use orrerydb::simulated::{Input, Response, Simulation};
use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

/// The error that tells a stopped actor to unwind. A harness turns it into something that retry loops do not catch.
pub const STOPPED: SqlState = SqlState(*b"57S01");

/// A thread that has ignored so many such errors is parked for good, and the run goes on without it.
pub(crate) const REFUSAL_COUNT_MAX: u32 = 100;

/// Once a test has failed, a run that stalls for so long is abandoned: it can only make the report smaller.
const DECIDED_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Stage {
    state: Mutex<State>,
    /// One for each actor.
    turns: Vec<Condvar>,
    end: Condvar,
    /// A stopped actor's thread unwinds, as in a panic.
    unwinds: bool,
}

/// What the thread that watches a run is to do.
pub enum Signal {
    /// Wake the code whose timer has this ticket.
    Alarm(u64),
    /// Cancel an actor's task, or kill its process.
    Stop(usize),
    /// Nothing yet.
    Pending,
    /// Give up: this actor has neither sent a statement nor finished within the timeout.
    Stalled(usize),
    Over,
}

pub(crate) struct State {
    pub run: Option<Run>,
    /// For each actor, the turn that it has not taken yet.
    offered: Vec<Option<Wake>>,
    /// For each actor, its thread between [`Stage::enter`] and [`Stage::leave`].
    threads: Vec<Option<ThreadId>>,
    /// When an actor last got a turn or a reply.
    progress_at: Instant,
    refusal_count: u32,
    pub is_over: bool,
    /// Wakes the gateway, if that directs the run.
    director: Option<Arc<mio::Waker>>,
    signals: VecDeque<Signal>,
    /// The actors that wait until the gateway has read what they have sent.
    flushing: Vec<usize>,
    has_stray_call: bool,
}

impl State {
    fn own_actor(&self) -> Option<usize> {
        self.threads.iter().position(|thread| *thread == Some(thread::current().id()))
    }

    /// The run, if the calling thread is that of an actor.
    fn own_run(&mut self) -> Option<&mut Run> {
        let (actor, run) = (self.own_actor()?, self.run.as_mut()?);
        run.switch_to(actor);
        Some(run)
    }

    pub fn is_directed(&self) -> bool {
        self.director.is_some()
    }

    pub fn be_directed_by(&mut self, director: &Arc<mio::Waker>) {
        self.director.get_or_insert_with(|| director.clone());
    }

    /// Goes on without an actor that does not unwind.
    pub fn give_up(&mut self, actor: usize) {
        self.threads[actor] = None;
        if let Some(run) = &mut self.run {
            run.switch_to(actor);
            run.finish(Ending::Tolerated);
        }
    }

    fn nudge_director(&self) {
        // If this fails, the gateway is gone, and the watchdog says that the run makes no progress.
        drop(self.director.as_ref().map(|director| director.wake()));
    }
}

impl Stage {
    pub fn new(mut run: Run, unwinds: bool) -> Arc<Stage> {
        let count = run.actor_count();
        let mut offered = Vec::from_iter((0..count).map(|_| None));
        let Turn { actor, wake } = run.next_turn().expect("every run has a set-up");
        offered[actor] = Some(wake);
        let state = State {
            run: Some(run),
            offered,
            threads: vec![None; count],
            progress_at: Instant::now(),
            refusal_count: 0,
            is_over: false,
            director: None,
            signals: VecDeque::new(),
            flushing: Vec::new(),
            has_stray_call: false,
        };
        let turns = (0..count).map(|_| Condvar::new()).collect();
        Arc::new(Stage { state: Mutex::new(state), turns, end: Condvar::new(), unwinds })
    }

    /// What actors connect to.
    pub fn database(self: &Arc<Self>) -> Database {
        Database::simulated(self.clone())
    }

    /// Waits for an actor's first turn. `false` if it has none in this run.
    pub fn enter(&self, actor: usize) -> bool {
        let (mut state, wake) = self.await_turn(lock(&self.state), actor);
        // A run can fail before this thread has taken its first turn.
        let has_started = matches!(wake, Wake::Start);
        if has_started {
            state.threads[actor] = Some(thread::current().id());
        } else if !state.is_over {
            state.give_up(actor);
            self.pass_turn(&mut state);
        }
        has_started
    }

    /// See [`Run::finish`].
    pub fn finish(&self, ending: Ending) -> bool {
        let mut state = lock(&self.state);
        if let Some(actor) = state.own_actor().filter(|_| state.is_directed())
            && state.own_run().is_some_and(|run| run.has_uncommitted_rows())
        {
            // It may have closed that connection, which is a deliberate rollback.
            state.flushing.push(actor);
            state.nudge_director();
            let waits = |state: &mut State| !state.is_over && state.flushing.contains(&actor);
            state = self.turns[actor].wait_while(state, waits).unwrap_or_else(PoisonError::into_inner);
        }
        state.own_run().is_some_and(|run| run.finish(ending))
    }

    /// Passes the turn on, after [`Stage::finish`] and the clean-up.
    pub fn leave(&self) {
        let mut state = lock(&self.state);
        if let Some(actor) = state.own_actor() {
            state.threads[actor] = None;
            self.pass_turn(&mut state);
        }
    }

    /// Starts a timer that ends with [`Signal::Alarm`], from any thread of a directed run. Returns `false` if the run is over.
    pub fn set_timer(&self, actor: usize, duration: Duration, is_timeout: bool, ticket: u64) -> bool {
        let mut state = lock(&self.state);
        assert!(state.is_directed() || state.is_over, "only the gateway rings alarms");
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        state.nudge_director();
        let is_over = state.is_over;
        let Some(run) = state.run.as_mut().filter(|_| !is_over) else { return false };
        match is_timeout {
            true => run.set_timeout(actor, micros, ticket),
            false => run.set_sleep(actor, micros, ticket),
        }
        true
    }

    pub fn cancel_timer(&self, ticket: u64) {
        if let Some(run) = &mut lock(&self.state).run {
            run.cancel_timer(ticket);
        }
    }

    /// Errors: [`STOPPED`].
    pub fn sleep(&self, duration: Duration) -> Result<()> {
        self.take_turns(|run| run.sleep(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))).map(drop)
    }

    /// See [`Run::now`].
    pub fn now(&self) -> u64 {
        lock(&self.state).run.as_ref().map_or(0, Run::now)
    }

    /// Waits for a signal, but no longer than `period`. `timeout` is the real time that a run may go without progress.
    pub fn watch(&self, period: Duration, timeout: Option<Duration>) -> Signal {
        let waits = |state: &mut State| !state.is_over && state.signals.is_empty();
        let waited = self.end.wait_timeout_while(lock(&self.state), period, waits);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if let Some(signal) = state.signals.pop_front() {
            return signal;
        }
        let Some(run) = state.run.as_ref().filter(|_| !state.is_over) else { return Signal::Over };
        let (stall, unfinished) =
            (state.progress_at.elapsed(), state.threads.iter().position(Option::is_some));
        match (timeout, run.silent_actor().or(unfinished)) {
            (Some(timeout), _) if run.is_decided() && stall > timeout.min(DECIDED_TIMEOUT) => {
                self.end_run(&mut state);
                Signal::Over
            }
            (Some(timeout), Some(actor)) if stall > timeout => Signal::Stalled(actor),
            _ => Signal::Pending,
        }
    }

    pub fn is_over(&self) -> bool {
        lock(&self.state).is_over
    }

    /// Whether an embedded connection was used on a thread that is no actor's.
    pub fn has_stray_call(&self) -> bool {
        lock(&self.state).has_stray_call
    }

    /// The steps so far.
    pub fn timeline(&self) -> String {
        lock(&self.state).run.as_ref().map(Run::timeline).unwrap_or_default()
    }

    /// Takes the run away. Actors that are left are stopped.
    pub fn close(&self) -> Option<Run> {
        let mut state = lock(&self.state);
        self.end_run(&mut state);
        state.run.take()
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Lets the actors go on whose sockets the gateway has now read. Returns whether there were any.
    pub(crate) fn confirm_flushes(&self, state: &mut State) -> bool {
        state.flushing.drain(..).map(|actor| self.turns[actor].notify_one()).count() > 0
    }

    /// Passes a cue on to the actor's code. A reply goes through its socket, and only counts as progress here.
    pub(crate) fn perform(&self, state: &mut State, cue: Cue) {
        match cue {
            Cue::Turn(Turn { actor, wake }) => {
                if matches!(wake, Wake::Stop) && state.is_directed() {
                    self.signal(state, Signal::Stop(actor));
                }
                state.progress_at = Instant::now();
                state.refusal_count = 0;
                state.offered[actor] = Some(wake);
                self.turns[actor].notify_one();
            }
            Cue::Reply(_) => state.progress_at = Instant::now(),
            Cue::Alarm(ticket) => self.signal(state, Signal::Alarm(ticket)),
            // An actor's clean-up may still need its sockets.
            Cue::Over if state.threads.iter().all(Option::is_none) => self.end_run(state),
            Cue::Over | Cue::Idle => {}
        }
    }

    fn signal(&self, state: &mut State, signal: Signal) {
        state.signals.push_back(signal);
        self.end.notify_all();
    }

    fn end_run(&self, state: &mut State) {
        state.is_over = true;
        state.nudge_director();
        self.turns.iter().chain([&self.end]).for_each(Condvar::notify_all);
    }

    fn pass_turn(&self, state: &mut State) {
        if state.is_directed() {
            return state.nudge_director();
        }
        match state.run.as_mut().and_then(Run::next_turn) {
            Some(turn) => self.perform(state, Cue::Turn(turn)),
            None => self.end_run(state),
        }
    }

    fn await_turn<'a>(&self, state: MutexGuard<'a, State>, actor: usize) -> (MutexGuard<'a, State>, Wake) {
        let waits = |it: &mut State| !it.is_over && it.offered[actor].is_none();
        let mut state = self.turns[actor].wait_while(state, waits).unwrap_or_else(PoisonError::into_inner);
        let wake = state.offered[actor].take().filter(|_| !state.is_over);
        (state, wake.unwrap_or(Wake::Stop))
    }

    /// Ends the calling thread's turn with `act`, and waits for its next.
    fn take_turns(&self, act: impl FnOnce(&mut Run)) -> Result<Wake> {
        let mut state = lock(&self.state);
        let (Some(actor), Some(run)) = (state.own_actor(), state.own_run()) else {
            state.has_stray_call = true;
            let message = "a simulated connection works only during its run, on the thread of one of the test's functions";
            return Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        };
        if run.is_stopped() {
            self.count_refusal(state, actor);
            return Err(self.stop());
        }
        act(run);
        self.pass_turn(&mut state);
        let (state, wake) = self.await_turn(state, actor);
        drop(state);
        match wake {
            Wake::Stop => Err(self.stop()),
            wake => Ok(wake),
        }
    }

    fn count_refusal(&self, mut state: MutexGuard<'_, State>, actor: usize) {
        state.refusal_count += 1;
        if state.refusal_count > REFUSAL_COUNT_MAX {
            state.give_up(actor);
            self.pass_turn(&mut state);
            drop(state);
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
        lock(&self.state).own_run()?.transaction_status(connection)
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
