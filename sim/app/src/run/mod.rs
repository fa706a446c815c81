//! One run of a test. Its actors are the set-up, then the clients, then the invariant; the code of only one is woken at a time.
//!
//! The harness of a language calls [`Run::next_turn`], and lets that actor's code go on until it calls [`Run::send`], [`Run::sleep`]
//! or [`Run::finish`]. Nothing here blocks, so threads and promises can both drive it.
//!
//! Code that uses drivers or an event loop cannot say when its turn ends, and may have many requests and timers at once. For such code
//! the gateway calls [`Run::next_cue`] whenever all of it has come to rest.

#[cfg(not(target_family = "wasm"))]
mod drivers;
mod endings;
mod moves;
mod plan;
mod record;
mod time;

#[cfg(not(target_family = "wasm"))]
pub(crate) use drivers::Sender;
pub(crate) use plan::{Choice, Choices, Plan, Purpose, Schedule};
pub(crate) use record::{Cause, Finding, History, Record, Tally};
pub use record::{Ending, Problem};

use crate::options::Options;
use crate::script::{Action, Request, SETUP, Step};
use crate::world::{Connection, Delivery, Event, Reply, World};
use orrery_base::Result;
use orrery_base::time::Micros;
use orrery_engine::Notice;
use orrery_sim::simulator::START_MICROS;
use orrerydb::simulated::{Input, Response};
use plan::Chooser;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use time::Deadline;

/// How many steps that take no turn are allowed for each statement that is.
const ROUTINE_PER_STATEMENT: usize = 10;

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

/// What happens next.
pub(crate) enum Cue {
    Turn(Turn),
    Reply(Reply),
    /// The timer with this ticket rings.
    Alarm(u64),
    /// Nothing, until an actor acts or time passes.
    Idle,
    Over,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Unstarted,
    Running,
    Done,
}

struct Actor {
    phase: Phase,
    /// What it waits to do, from the oldest.
    ready: Vec<Pending>,
    /// The count of cues when it last got one.
    woken_at: u64,
}

struct Pending {
    action: Action,
    /// That of a sleep which ends with an alarm, and not with a turn.
    ticket: Option<u64>,
}

pub struct Run {
    number: u64,
    options: Arc<Options>,
    plan: Plan,
    chooser: Chooser,
    world: World,
    actors: Vec<Actor>,
    tallies: Vec<Tally>,
    current: usize,
    cue_count: u64,
    /// Those that come from no step of the world, each with its actor.
    cues: VecDeque<(usize, Cue)>,
    deadlines: Vec<Deadline>,
    /// When the last turn was taken.
    busy_at: Micros,
    connection_count: u32,
    /// The turns that only resumed a request, and the steps that took no turn while clients ran.
    resume_count: usize,
    routine_count: usize,
    /// The turns of background work after the last client had returned.
    background_count: usize,
    /// The connections that may belong to another actor than the one that they are put down to.
    guessed: BTreeSet<u32>,
    /// With the events up to it. Later ones only let actors unwind.
    finding: Option<(Finding, Vec<Event>)>,
    /// A step has failed, so no other may follow.
    is_wrecked: bool,
}

impl Run {
    pub(crate) fn new(number: u64, options: Arc<Options>, plan: Plan) -> Run {
        let actor = |limit: &usize| Actor {
            phase: if *limit == 0 { Phase::Done } else { Phase::Unstarted },
            ready: Vec::new(),
            woken_at: 0,
        };
        let world = World::new(plan.origin, plan.template.as_deref());
        Run {
            number,
            options,
            chooser: Chooser::new(&plan),
            busy_at: world.elapsed(),
            world,
            actors: plan.commit_limits.iter().map(actor).collect(),
            tallies: vec![Tally::default(); plan.commit_limits.len()],
            current: SETUP,
            cue_count: 0,
            cues: VecDeque::new(),
            deadlines: Vec::new(),
            connection_count: 0,
            resume_count: 0,
            routine_count: 0,
            background_count: 0,
            guessed: BTreeSet::new(),
            finding: None,
            is_wrecked: false,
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

    /// Whether its first actor is to migrate, in place of the set-up. It has no others.
    pub fn is_migration(&self) -> bool {
        self.plan.purpose == Purpose::Migration
    }

    pub fn actor_count(&self) -> usize {
        self.actors.len()
    }

    /// The simulated clock, in microseconds since 1970.
    pub fn now(&self) -> Micros {
        START_MICROS + self.world.elapsed()
    }

    /// `None` when the run is over.
    pub fn next_turn(&mut self) -> Option<Turn> {
        loop {
            match self.next_cue() {
                Cue::Turn(turn) => return Some(turn),
                Cue::Over => return None,
                Cue::Idle if self.finding.is_some() => {
                    let actor = self.running_actors().next()?;
                    self.current = actor;
                    return Some(Turn { actor, wake: Wake::Stop });
                }
                Cue::Idle => self.pass_time(None),
                Cue::Reply(_) | Cue::Alarm(_) => unreachable!("a run with sockets or timers has a director"),
            }
        }
    }

    pub(crate) fn next_cue(&mut self) -> Cue {
        loop {
            if let Some((actor, cue)) = self.take_cue() {
                self.cue_count += 1;
                (self.current, self.actors[actor].woken_at) = (actor, self.cue_count);
                return cue;
            }
            if self.finding.is_some() {
                let unstopped = self.running_actors().find(|actor| !self.tallies[*actor].is_stopped);
                match unstopped {
                    Some(actor) => self.stop(actor),
                    None if self.clear_away() => {}
                    None => {
                        return if self.running_actors().next().is_some() { Cue::Idle } else { Cue::Over };
                    }
                }
            } else if !self.clear_away() {
                let have_all_ended = self.actors.iter().all(|actor| actor.phase == Phase::Done);
                if have_all_ended && !self.serve_clean_up() {
                    return Cue::Over;
                }
                if !have_all_ended && !self.make_move() {
                    return Cue::Idle;
                }
            }
        }
    }

    /// The number of a new connection.
    pub fn connect(&mut self) -> u32 {
        self.connection_count += 1;
        self.connection_count
    }

    /// Says whose code makes the next calls, where that may be another than the one that was woken last.
    pub fn switch_to(&mut self, actor: usize) {
        self.current = actor;
    }

    /// Ends the turn with a statement.
    pub fn send(&mut self, connection: u32, sql: &str, input: Input) {
        self.enqueue(self.current, Action::Send(Request::new(connection, sql, input)), None);
    }

    /// Sends a text that the client could not parse, within the turn.
    pub fn reject(&mut self, connection: u32, sql: &str) {
        if self.finding.is_none() {
            self.tallies[self.current].statement_count += 1;
            self.apply_unheard(self.current, Request::plain(connection, sql));
        }
    }

    /// Ends a connection, within the turn.
    pub fn disconnect(&mut self, connection: u32) {
        if self.world.connections_of(self.current, Connection::holds_anything).contains(&connection) {
            self.apply(self.current, Action::Close(connection));
        }
    }

    /// Whether the actor whose turn it is may send no more.
    pub fn is_stopped(&self) -> bool {
        !self.takes_turns(self.current)
    }

    /// A stopped actor sees no block, so its clean-up sends no ROLLBACK.
    pub fn transaction_status(&self, connection: u32) -> Option<bool> {
        self.world.transaction_status(connection).filter(|_| !self.is_stopped())
    }

    pub fn take_notices(&self, connection: u32) -> Vec<Notice> {
        self.world.connections.get(&connection).map_or(Vec::new(), Connection::take_notices)
    }

    pub(crate) fn into_record(self) -> Record {
        let is_abandoned =
            self.finding.is_none() && self.actors.iter().any(|actor| actor.phase != Phase::Done);
        let Run { number, plan, chooser, world, tallies, finding, guessed, .. } = self;
        let has_guesses = !guessed.is_empty();
        let (finding, events) =
            finding.map_or((None, world.events), |(finding, events)| (Some(finding), events));
        Record {
            number,
            plan,
            choices: chooser.made,
            events,
            actors: tallies,
            finding,
            is_abandoned,
            has_guesses,
        }
    }

    fn is_client(&self, actor: usize) -> bool {
        actor != SETUP && actor + 1 < self.actors.len()
    }

    fn takes_turns(&self, actor: usize) -> bool {
        self.actors[actor].phase != Phase::Done && !self.tallies[actor].is_stopped
    }

    fn running_actors(&self) -> impl Iterator<Item = usize> {
        (0..self.actors.len()).filter(|actor| self.actors[*actor].phase == Phase::Running)
    }

    /// Whether it runs, and waits for nothing that the simulation could give it.
    fn is_silent(&self, actor: usize) -> bool {
        self.actors[actor].phase == Phase::Running
            && self.actors[actor].ready.is_empty()
            && self.world.connections_of(actor, Connection::is_running).is_empty()
    }

    fn enqueue(&mut self, actor: usize, action: Action, ticket: Option<u64>) {
        self.actors[actor].ready.push(Pending { action, ticket });
    }

    /// The next thing that an actor is to hear.
    fn take_cue(&mut self) -> Option<(usize, Cue)> {
        if let Some(cue) = self.cues.pop_front() {
            return Some(cue);
        }
        let (actor, reply) = loop {
            let Some(answer) = self.world.answers.pop_front() else { break self.world.take_news()? };
            let event = &self.world.events[answer.index];
            let actor = event.step.actor;
            let is_open = self.finding.is_none();
            self.tallies[actor].commit_count +=
                usize::from(is_open && event.role.commits && answer.seen.is_ok());
            match answer.delivery {
                Delivery::Embedded(response) if is_open => {
                    return Some((actor, Cue::Turn(Turn { actor, wake: Wake::Answer(response) })));
                }
                Delivery::Embedded(_) => {}
                Delivery::Wire(reply) => break (actor, reply),
            }
        };
        if reply.closes {
            self.close(actor, reply.connection);
        }
        Some((actor, Cue::Reply(reply)))
    }

    fn wake(&mut self, actor: usize, wake: Wake) {
        self.cues.push_back((actor, Cue::Turn(Turn { actor, wake })));
    }

    fn hang_up(&mut self, actor: usize, connection: u32) {
        self.close(actor, connection);
        self.cues.push_back((actor, Cue::Reply(Reply::hang_up(connection))));
    }

    fn close(&mut self, actor: usize, connection: u32) {
        if self.world.connections.contains_key(&connection) {
            self.apply(actor, Action::Close(connection));
        }
    }

    fn apply_without_turn(&mut self, actor: usize, request: Request) {
        self.routine_count += usize::from(self.actors[SETUP].phase == Phase::Done);
        if self.routine_count > self.options.max_statements.saturating_mul(ROUTINE_PER_STATEMENT) {
            self.fail_as_endless(actor);
            return self.hang_up(actor, request.connection);
        }
        self.apply(actor, Action::Send(request));
    }

    fn apply_unheard(&mut self, actor: usize, request: Request) {
        let index = self.world.events.len();
        self.apply(actor, Action::Send(request));
        self.world.answers.retain(|answer| answer.index != index);
    }

    fn apply(&mut self, actor: usize, action: Action) {
        let awaited = match &action {
            Action::Send(request) if request.messages.is_some() => Some(request.connection),
            _ => None,
        };
        if !self.is_wrecked
            && let Err(error) = self.world.apply(Step { actor, action })
        {
            self.is_wrecked = true;
            self.fail(Cause::Simulation, actor, error.message());
        }
        if let Some(connection) = awaited.filter(|_| self.is_wrecked) {
            self.hang_up(actor, connection);
        }
    }

    fn fail_as_endless(&mut self, actor: usize) {
        let message =
            format!("the clients are still running after {} statements", self.options.max_statements);
        self.fail(Cause::Endless, actor, &message);
    }

    fn fail(&mut self, cause: Cause, actor: usize, message: &str) {
        let problem = Problem { message: message.to_owned(), ..Problem::default() };
        self.finding.get_or_insert_with(|| (Finding { cause, actor, problem }, self.world.events.clone()));
    }
}
