//! One run of a test. Its actors are the set-up, then the clients, then the invariant; the code of only one runs at a time.
//!
//! The harness of a language calls [`Run::next_turn`], and lets that actor's code go on until it calls [`Run::send`], [`Run::sleep`]
//! or [`Run::finish`]. Nothing here blocks, so threads and promises can both drive it.

mod plan;

pub(crate) use plan::{Choices, Plan, Schedule};

use crate::options::Options;
use crate::script::{Action, Request, SETUP, Step};
use crate::world::{Event, World};
use orrery_base::Result;
use orrery_base::time::Micros;
use orrery_engine::Notice;
use orrery_sim::simulator::START_MICROS;
use orrerydb::simulated::{Input, Response};
use plan::Chooser;
use serde::Deserialize;
use std::sync::Arc;

/// No application can prevent these, so a client may end with one.
const UNAVOIDABLE: [&str; 3] = ["08006", "08007", "53100"];

/// Whose code goes on, and with what.
pub struct Turn {
    pub actor: usize,
    pub wake: Wake,
}

pub enum Wake {
    Start,
    Answer(Result<Response>),
    Slept,
    /// Its code must unwind without another statement, and then finish.
    Stop,
}

/// How an actor's function ended.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    Returned,
    /// With an error that the test expects.
    Tolerated,
    Failed(Problem),
}

#[derive(Clone, Default, Deserialize)]
pub struct Problem {
    /// Tells this failure from others while shrinking: the error's type and its place in the source.
    pub site: String,
    pub message: String,
    pub sqlstate: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Setup,
    Client,
    Invariant,
    Uncommitted,
    Blocked,
    Endless,
    /// A limit of the simulation, or a bug of the database.
    Simulation,
}

#[derive(Clone)]
pub(crate) struct Finding {
    pub cause: Cause,
    pub actor: usize,
    pub problem: Problem,
}

/// A run that is over.
pub(crate) struct Record {
    pub number: u64,
    pub plan: Plan,
    pub choices: Choices,
    pub events: Vec<Event>,
    pub actors: Vec<Tally>,
    pub finding: Option<Finding>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Tally {
    pub statement_count: usize,
    pub commit_count: usize,
    pub has_returned: bool,
    pub is_stopped: bool,
}

impl Record {
    pub fn clients(&self) -> std::ops::Range<usize> {
        1..self.actors.len() - 1
    }

    pub fn client_count(&self) -> usize {
        self.actors[self.clients()].iter().filter(|it| it.statement_count > 0).count()
    }

    pub fn statement_count(&self) -> usize {
        self.actors[self.clients()].iter().map(|it| it.statement_count).sum()
    }

    /// Equal for two runs that pass, or that fail in the same way.
    pub fn signature(&self) -> Option<(Cause, &str, Option<&str>)> {
        self.finding.as_ref().map(|it| (it.cause, it.problem.site.as_str(), it.problem.sqlstate.as_deref()))
    }
}

enum State {
    Unstarted,
    Ready(Action),
    /// Its code runs, or its statement does.
    Busy,
    Done,
}

pub struct Run {
    number: u64,
    options: Arc<Options>,
    plan: Plan,
    chooser: Chooser,
    world: World,
    states: Vec<State>,
    tallies: Vec<Tally>,
    current: usize,
    connection_count: u32,
    finding: Option<Finding>,
}

impl Run {
    pub(crate) fn new(number: u64, options: Arc<Options>, plan: Plan) -> Run {
        let state = |limit: &usize| if *limit == 0 { State::Done } else { State::Unstarted };
        Run {
            number,
            options,
            chooser: Chooser::new(&plan),
            world: World::new(plan.origin),
            states: plan.commit_limits.iter().map(state).collect(),
            tallies: vec![Tally::default(); plan.commit_limits.len()],
            current: SETUP,
            connection_count: 0,
            finding: None,
            plan,
        }
    }

    /// Counts the runs of a search.
    pub fn number(&self) -> u64 {
        self.number
    }

    pub fn seed(&self) -> u64 {
        self.plan.origin.seed
    }

    pub fn actor_count(&self) -> usize {
        self.states.len()
    }

    /// The simulated clock, in microseconds since 1970.
    pub fn now(&self) -> Micros {
        START_MICROS + self.world.elapsed()
    }

    /// `None` when the run is over.
    pub fn next_turn(&mut self) -> Option<Turn> {
        let (actor, wake) = loop {
            if self.finding.is_some() {
                break (
                    self.states.iter().position(|it| matches!(it, State::Ready(_) | State::Busy))?,
                    Wake::Stop,
                );
            }
            if let Some((index, answer)) = self.world.answers.pop_front() {
                let event = &self.world.events[index];
                self.tallies[event.step.actor].commit_count +=
                    usize::from(event.role.commits && answer.is_ok());
                break (event.step.actor, Wake::Answer(answer.map(|it| it.0)));
            }
            let first = self.states.iter().position(|it| !matches!(it, State::Done))?;
            match self.choose(first) {
                Some(actor) => match self.advance(actor) {
                    Some(wake) => break (actor, wake),
                    None => continue,
                },
                None => self.wait(first),
            }
        };
        self.current = actor;
        self.tallies[actor].is_stopped |= matches!(wake, Wake::Stop);
        Some(Turn { actor, wake })
    }

    /// The number of a new connection.
    pub fn connect(&mut self) -> u32 {
        self.connection_count += 1;
        self.connection_count
    }

    /// Ends the turn with a statement.
    pub fn send(&mut self, connection: u32, sql: &str, input: Input) {
        self.states[self.current] = State::Ready(Action::Send(Request::new(connection, sql, input)));
    }

    /// Ends the turn with a pause.
    pub fn sleep(&mut self, micros: Micros) {
        let until = self.world.elapsed().saturating_add(micros);
        self.states[self.current] = State::Ready(Action::Sleep { micros, until });
    }

    /// Sends a text that the client could not parse, within the turn.
    pub fn reject(&mut self, connection: u32, sql: &str) {
        let index = self.world.events.len();
        self.tallies[self.current].statement_count += 1;
        self.apply(self.current, Action::Send(Request::plain(connection, sql)));
        self.world.answers.retain(|it| it.0 != index);
    }

    /// Ends a connection, within the turn.
    pub fn disconnect(&mut self, connection: u32) {
        if self.world.holders(self.current).contains(&connection) {
            self.apply(self.current, Action::Close(connection));
        }
    }

    /// Ends the turn and the actor, and returns whether that makes the run fail. The harness may still clean up before the next turn.
    pub fn finish(&mut self, ending: Ending) -> bool {
        let (actor, has_failed) = (self.current, self.finding.is_some());
        let is_tolerated = |problem: &Problem| {
            let code = problem.sqlstate.as_ref();
            code.is_some_and(|it| UNAVOIDABLE.contains(&it.as_str()) || self.options.tolerate.contains(it))
        };
        match ending {
            _ if self.is_stopped() => {}
            Ending::Returned if self.is_client(actor) && self.world.has_uncommitted_rows(actor) => {
                self.fail(Cause::Uncommitted, actor, "it returned without committing its writes");
            }
            Ending::Returned => self.tallies[actor].has_returned = true,
            Ending::Failed(problem) if !(self.is_client(actor) && is_tolerated(&problem)) => {
                let cause = match actor {
                    SETUP => Cause::Setup,
                    _ if self.is_client(actor) => Cause::Client,
                    _ => Cause::Invariant,
                };
                self.finding.get_or_insert(Finding { cause, actor, problem });
            }
            Ending::Failed(_) | Ending::Tolerated => {}
        }
        self.world.holders(actor).into_iter().for_each(|it| self.apply(actor, Action::Close(it)));
        self.states[actor] = State::Done;
        !has_failed && self.finding.is_some()
    }

    /// Whether the actor whose turn it is may send no more.
    pub fn is_stopped(&self) -> bool {
        self.tallies[self.current].is_stopped || matches!(self.states[self.current], State::Done)
    }

    /// A stopped actor sees no block, so its clean-up sends no ROLLBACK.
    pub fn transaction_status(&self, connection: u32) -> Option<bool> {
        self.world.transaction_status(connection).filter(|_| !self.is_stopped())
    }

    pub fn take_notices(&self, connection: u32) -> Vec<Notice> {
        self.world.take_notices(connection)
    }

    pub(crate) fn into_record(self) -> Record {
        let Run { number, plan, chooser, world, tallies, finding, .. } = self;
        Record { number, plan, choices: chooser.made, events: world.events, actors: tallies, finding }
    }

    fn is_client(&self, actor: usize) -> bool {
        actor != SETUP && actor + 1 < self.states.len()
    }

    /// `first` is the first actor that is not done. `None` if all that could run are blocked.
    fn choose(&mut self, first: usize) -> Option<usize> {
        let is_ready = |actor: &usize| matches!(self.states[*actor], State::Unstarted | State::Ready(_));
        if !self.is_client(first) {
            return Some(first).filter(is_ready);
        }
        let ready = Vec::from_iter((first..self.states.len() - 1).filter(is_ready));
        let is_at_commit = |actor: usize| match &self.states[actor] {
            State::Ready(Action::Send(request)) => self.world.role(request).commits,
            _ => false,
        };
        (!ready.is_empty()).then(|| self.chooser.client(&ready, is_at_commit))
    }

    /// Does what an actor is ready for. `None` for a statement, whose answer comes by way of the world.
    fn advance(&mut self, actor: usize) -> Option<Wake> {
        let State::Ready(mut action) = std::mem::replace(&mut self.states[actor], State::Busy) else {
            return Some(Wake::Start);
        };
        if self.tallies[actor].commit_count >= self.plan.commit_limits[actor] {
            return Some(Wake::Stop);
        }
        if self.chooser.made.order.len()
            > self.options.max_statements.saturating_add(self.options.clients.len())
        {
            let message =
                format!("the clients are still running after {} statements", self.options.max_statements);
            self.fail(Cause::Endless, actor, &message);
            return None;
        }
        let Action::Send(request) = &mut action else {
            self.apply(actor, action);
            return Some(Wake::Slept);
        };
        if self.is_client(actor) && self.world.transaction_status(request.connection) != Some(true) {
            let place = (actor, self.tallies[actor].statement_count);
            request.fault = self.chooser.fault(&self.options, place, self.world.role(request));
        }
        self.tallies[actor].statement_count += 1;
        self.apply(actor, action);
        None
    }

    fn wait(&mut self, actor: usize) {
        self.apply(actor, Action::Wait);
        if self.world.answers.is_empty() {
            self.fail(Cause::Blocked, actor, "its statement is still waiting after a simulated day");
        }
    }

    fn apply(&mut self, actor: usize, action: Action) {
        if self.finding.is_none()
            && let Err(error) = self.world.apply(Step { actor, action })
        {
            self.fail(Cause::Simulation, actor, error.message());
        }
    }

    fn fail(&mut self, cause: Cause, actor: usize, message: &str) {
        let problem = Problem { message: message.to_owned(), ..Problem::default() };
        self.finding.get_or_insert(Finding { cause, actor, problem });
    }
}
