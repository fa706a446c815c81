//! One run of a test. Its actors are the set-up, then the clients, then the invariant; the code of only one is woken at a time.
//!
//! The harness of a language calls [`Run::next_turn`], and lets that actor's code go on until it calls [`Run::send`], [`Run::sleep`]
//! or [`Run::finish`]. Nothing here blocks, so threads and promises can both drive it.
//!
//! Code that uses drivers or an event loop cannot say when its turn ends, and may have many requests and timers at once. For such code
//! the gateway calls [`Run::next_cue`] whenever all of it has come to rest.

#[cfg(not(target_family = "wasm"))]
mod drivers;
mod plan;
mod record;
mod time;

pub(crate) use plan::{Choice, Choices, Plan, Purpose, Schedule};
pub(crate) use record::{Cause, Finding, History, Record, Tally};
pub use record::{Ending, Problem};

use crate::options::Options;
use crate::script::{Action, Call, Request, SETUP, Step};
use crate::world::{Connection, Delivery, Event, Reply, World};
use orrery_base::Result;
use orrery_base::time::Micros;
use orrery_engine::Notice;
use orrery_sim::simulator::START_MICROS;
use orrerydb::simulated::{Input, Response};
use plan::Chooser;
use std::collections::VecDeque;
use std::sync::Arc;
use time::Deadline;

/// No application can prevent these, so a client may end with one.
const UNAVOIDABLE: [&str; 3] = ["08006", "08007", "53100"];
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
#[cfg_attr(target_family = "wasm", expect(dead_code, reason = "there are no sockets or alarms there"))]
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
                let Some(first) = self.actors.iter().position(|actor| actor.phase != Phase::Done) else {
                    return Cue::Over;
                };
                let Some(choice) = self.choose(first) else { return Cue::Idle };
                self.advance(choice);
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

    /// Ends the turn and the actor, and returns whether that makes the run fail. The harness may still clean up before the next turn.
    pub fn finish(&mut self, ending: Ending) -> bool {
        let (actor, has_failed) = (self.current, self.finding.is_some());
        match ending {
            _ if self.is_stopped() => {}
            Ending::Returned if self.is_client(actor) && self.has_uncommitted_rows() => {
                self.fail(Cause::Uncommitted, actor, "it returned without committing its writes");
            }
            Ending::Returned => self.tallies[actor].has_returned = true,
            Ending::Tolerated => {}
            Ending::Failed(problem) => self.judge(actor, problem, None),
            Ending::Disconnected(problem) => self.judge(actor, problem, self.lost_connection(actor)),
            Ending::Exited(problem) => self.judge(actor, problem, self.unanswered_error(actor)),
        }
        // A driver's connection may belong to a pool, so `clear_away` looks at those later.
        let held = self.world.connections_of(actor, |own| !own.is_served() && own.holds_anything());
        held.into_iter().for_each(|connection| self.apply(actor, Action::Close(connection)));
        self.actors[actor].phase = Phase::Done;
        !has_failed && self.finding.is_some()
    }

    /// Whether the actor whose turn it is has left a transaction with writes.
    pub fn has_uncommitted_rows(&self) -> bool {
        let left = self.world.connections_of(self.current, Connection::has_uncommitted_rows);
        left.into_iter().any(|connection| !self.is_in_use(connection))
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
        let Run { number, plan, chooser, world, tallies, finding, .. } = self;
        let (finding, events) =
            finding.map_or((None, world.events), |(finding, events)| (Some(finding), events));
        Record { number, plan, choices: chooser.made, events, actors: tallies, finding, is_abandoned }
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

    fn is_in_use(&self, connection: u32) -> bool {
        let mut pending = self.actors.iter().flat_map(|actor| &actor.ready);
        self.world.connections.get(&connection).is_some_and(Connection::is_running)
            || pending.any(|pending| pending.action.connection() == Some(connection))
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

    /// `first` is the first actor that is not done. `None` if none is ready.
    fn choose(&mut self, first: usize) -> Option<Choice> {
        let Run { actors, world, .. } = &*self;
        let action_count = |actor: usize| {
            actors[actor].ready.len() + world.connections_of(actor, Connection::is_paused).len()
        };
        let is_ready = |actor: &usize| match actors[*actor].phase {
            Phase::Unstarted => true,
            Phase::Running => action_count(*actor) > 0,
            Phase::Done => false,
        };
        if !self.is_client(first) {
            return is_ready(&first)
                .then(|| Choice { actor: first, age: action_count(first).saturating_sub(1) });
        }
        let ready = Vec::from_iter((first..actors.len() - 1).filter(is_ready));
        let counts = Vec::from_iter((0..actors.len()).map(action_count));
        let (actors, world) = (&self.actors, &self.world);
        let is_at_commit = |actor: usize| {
            let commits = |pending: &Pending| matches!(&pending.action, Action::Send(request) if world.role(request).commits);
            counts[actor] > actors[actor].ready.len() || actors[actor].ready.iter().any(commits)
        };
        (!ready.is_empty()).then(|| self.chooser.choose(&ready, is_at_commit, |actor| counts[actor]))
    }

    /// Does what an actor is ready for.
    fn advance(&mut self, Choice { actor, age }: Choice) {
        self.busy_at = self.world.elapsed();
        if self.actors[actor].phase == Phase::Unstarted {
            self.actors[actor].phase = Phase::Running;
            return self.wake(actor, Wake::Start);
        }
        // Paused requests count as the newest actions.
        let paused = self.world.connections_of(actor, Connection::is_paused);
        if let Some(connection) = paused.get(age) {
            self.resume_count += 1;
            return self.apply(actor, Action::Resume(*connection));
        }
        if self.tallies[actor].commit_count >= self.plan.commit_limits[actor] {
            return self.stop(actor);
        }
        let turn_count = self.chooser.made.order.len().saturating_sub(self.resume_count);
        if turn_count > self.options.max_statements.saturating_add(self.options.clients.len()) {
            return self.fail_as_endless(actor);
        }
        let ready = &mut self.actors[actor].ready;
        let Pending { mut action, ticket } = ready.remove(ready.len() - 1 - (age - paused.len()));
        let Action::Send(request) = &mut action else {
            self.apply(actor, action);
            self.busy_at = self.world.elapsed();
            return match ticket {
                Some(ticket) => self.cues.push_back((actor, Cue::Alarm(ticket))),
                None => self.wake(actor, Wake::Slept),
            };
        };
        if self.is_client(actor) && self.world.transaction_status(request.connection) != Some(true) {
            let (place, role) = ((actor, self.tallies[actor].statement_count), self.world.role(request));
            let is_statement = !matches!(request.call, Call::Sync | Call::CopyData);
            request.fault = self.chooser.fault(&self.options, place, role, is_statement);
            request.pauses = role.can_pause && request.fault.is_none();
        }
        self.tallies[actor].statement_count += 1;
        self.apply(actor, action);
    }

    fn wake(&mut self, actor: usize, wake: Wake) {
        self.cues.push_back((actor, Cue::Turn(Turn { actor, wake })));
    }

    /// Makes an actor unwind. A driver cannot be told to, so it loses the connections on which it waits.
    fn stop(&mut self, actor: usize) {
        self.tallies[actor].is_stopped = true;
        self.actors[actor].ready.retain(Pending::outlives_turns);
        self.wake(actor, Wake::Stop);
        for connection in self.world.connections_of(actor, |own| own.is_served() && own.is_running()) {
            self.hang_up(actor, connection);
        }
    }

    /// Deals with one thing that is left of an actor that takes no more turns. Returns whether there was one.
    fn clear_away(&mut self) -> bool {
        for actor in 0..self.actors.len() {
            if self.takes_turns(actor) && self.finding.is_none() {
                continue;
            }
            if !self.actors[actor].ready.is_empty() {
                let pending = self.actors[actor].ready.remove(0);
                self.serve_leftover(actor, pending);
                return true;
            }
            if let Some(connection) = self.world.connections_of(actor, Connection::is_paused).pop()
                && self.finding.is_none()
            {
                self.apply(actor, Action::Resume(connection));
                return true;
            }
        }
        // A silent actor may have taken such a connection from a pool, and be about to use it.
        !self.running_actors().any(|actor| self.is_silent(actor)) && self.close_abandoned()
    }

    /// Background work goes on without turns, such as a pool's reset of a connection. A stopped actor may only roll back.
    fn serve_leftover(&mut self, actor: usize, pending: Pending) {
        let is_refused = self.tallies[actor].is_stopped || self.finding.is_some();
        match (pending.action, pending.ticket) {
            (Action::Sleep { until, .. }, Some(ticket)) => {
                self.deadlines.push(Deadline { actor, until, ticket })
            }
            (Action::Send(request), _)
                if request.messages.is_some() && is_refused && !self.world.role(&request).is_rollback =>
            {
                self.hang_up(actor, request.connection);
            }
            (Action::Send(request), _) if request.messages.is_some() => {
                self.apply_without_turn(actor, request)
            }
            _ if self.actors[actor].phase == Phase::Running => self.wake(actor, Wake::Stop),
            _ => {}
        }
    }

    /// Closes a driver's connection that an actor has left with a transaction or a lock. Returns whether there was one.
    fn close_abandoned(&mut self) -> bool {
        let abandoned = self.world.connections.iter().find(|(number, connection)| {
            connection.is_served()
                && self.actors[connection.actor].phase == Phase::Done
                && connection.holds_anything()
                && !self.is_in_use(**number)
        });
        let Some((&number, connection)) = abandoned.filter(|_| !self.is_wrecked) else { return false };
        match connection.block {
            Some(_) => self.hang_up(connection.actor, number),
            // Its socket stays usable, and gets a new session.
            None => self.close(connection.actor, number),
        }
        true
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

    /// Fails the run, unless a client may end so. `blamed` is the statement whose error stands for one without a SQLSTATE.
    fn judge(&mut self, actor: usize, mut problem: Problem, blamed: Option<usize>) {
        if let Some(code) = blamed.and_then(|index| self.world.events[index].error()) {
            problem.sqlstate = Some(code.to_string());
        }
        let is_tolerated =
            |code: &String| UNAVOIDABLE.contains(&code.as_str()) || self.options.tolerate.contains(code);
        let cause = match actor {
            SETUP => Cause::Setup,
            _ if !self.is_client(actor) => Cause::Invariant,
            _ if problem.sqlstate.as_ref().is_some_and(is_tolerated) => return,
            _ => Cause::Client,
        };
        self.finding.get_or_insert_with(|| (Finding { cause, actor, problem }, self.world.events.clone()));
    }

    /// The event at which an actor last lost a connection. With a shared pool, that may have been put down to another actor.
    fn lost_connection(&self, actor: usize) -> Option<usize> {
        let events = &self.world.events;
        let own = events.iter().rposition(|event| event.is_cut_off() && event.step.actor == actor);
        own.or_else(|| events.iter().rposition(Event::is_cut_off))
    }

    /// The event of an error after which an actor did nothing but roll back: on that connection, if it used several at once.
    fn unanswered_error(&self, actor: usize) -> Option<usize> {
        let mut answered = Vec::new();
        for (index, event) in self.world.events.iter().enumerate().rev() {
            let Some(request) = event.request().filter(|_| event.step.actor == actor) else { continue };
            if event.error().is_some() && !answered.contains(&request.connection) {
                return Some(index);
            }
            if !event.role.is_routine && !event.role.is_rollback {
                if !self.tallies[actor].is_concurrent {
                    return None;
                }
                answered.push(request.connection);
            }
        }
        None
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

impl Pending {
    /// Whether its end comes as a reply or an alarm. The others end with the actor's next turn, which a stop replaces.
    fn outlives_turns(&self) -> bool {
        self.ticket.is_some() || matches!(&self.action, Action::Send(request) if request.messages.is_some())
    }
}
