//! A simulated database with its connections. It applies steps, and is a function of its origin and those steps alone.
//!
//! A step runs until every statement has ended, waits or has paused. A driver's connection that is lost stays so. An embedded one behaves
//! as a pool's does: its open transaction fails until it is rolled back, and the next statement gets a new session with the settings of
//! the old one.

mod connection;
mod conversation;
mod event;
mod execute;
mod gate;
mod memory;
mod served;
mod template;

pub(crate) use connection::Connection;
pub(crate) use event::{Event, Outcome, Role, digest, trace_hash};
pub(crate) use execute::Seen;
pub use execute::Table;
pub(crate) use gate::Pause;
pub use template::Template;

use crate::host::Host;
use crate::script::{Action, Call, Injection, Messages, Origin, Request, Step};
use connection::Running;
use execute::{Executed, execute};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Parser, Session, Tag};
use orrerydb::simulated::Response;
use served::Served;
use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Each step begins at a multiple of this.
const STEP_MICROS: Micros = 1000;
pub(crate) const DAY_MICROS: Micros = 86_400_000_000;
/// No sleep goes beyond it.
const END_MICROS: Micros = 36_500 * DAY_MICROS;

/// The connection of whoever looks at a state from outside the run.
pub(crate) const OBSERVER: u32 = u32::MAX;

pub(crate) struct World {
    host: Host,
    /// The settings with which each session begins.
    defaults: Vec<(String, String)>,
    parser: Parser,
    pub connections: BTreeMap<u32, Connection>,
    pub events: Vec<Event>,
    /// Those that nobody has taken yet.
    pub answers: VecDeque<Answer>,
}

pub(crate) struct Answer {
    /// The index of its event.
    pub index: usize,
    pub seen: Result<Seen>,
    pub delivery: Delivery,
}

/// An answer in the form that its client takes.
pub(crate) enum Delivery {
    Embedded(Result<Response>),
    Wire(Reply),
}

/// What goes to a driver's socket.
pub(crate) struct Reply {
    pub connection: u32,
    pub bytes: Vec<u8>,
    /// The socket is closed after the bytes.
    pub closes: bool,
}

impl Reply {
    pub fn hang_up(connection: u32) -> Reply {
        Reply { connection, bytes: Vec::new(), closes: true }
    }

    /// Says why before it hangs up.
    #[cfg(not(target_family = "wasm"))]
    pub fn fatal(connection: u32, code: SqlState, why: &str) -> Reply {
        let fields = format!("SFATAL\0VFATAL\0C{code}\0M{why}\0\0");
        Reply { bytes: crate::script::message(b'E', fields.as_bytes()), ..Reply::hang_up(connection) }
    }
}

impl World {
    pub fn new(origin: Origin, template: Option<&Template>) -> World {
        let mut host = Host::new(origin.seed, origin.is_cluster);
        template.inspect(|template| template.copy_to(&mut host));
        World { defaults: origin.settings(), ..World::on(host) }
    }

    pub fn on(host: Host) -> World {
        let (defaults, parser, connections, events, answers) = Default::default();
        World { host, defaults, parser, connections, events, answers }
    }

    /// The world after these steps.
    pub fn after<'a>(
        origin: Origin,
        template: Option<&Template>,
        steps: impl IntoIterator<Item = &'a Step>,
    ) -> Result<World> {
        let mut world = World::new(origin, template);
        for step in steps {
            world.apply(step.clone())?;
            world.answers.clear();
        }
        Ok(world)
    }

    /// Errors: 54000 for a step beyond the limits, XX000 for a bug of the database. Nothing may be applied after one.
    pub fn apply(&mut self, step: Step) -> Result<()> {
        let role = match &step.action {
            Action::Send(request) => self.role(request),
            Action::Close(number) => {
                let is_noticed = |connection: &Connection| {
                    !connection.is_served()
                        || !connection.is_broken && connection.holds_anything()
                        || connection.is_running()
                };
                Role { is_routine: !self.connections.get(number).is_some_and(is_noticed), ..Role::default() }
            }
            _ => Role::default(),
        };
        let transaction = self.events.len();
        self.events.push(Event {
            step: step.clone(),
            role,
            transaction,
            outcome: None,
            has_waited: false,
            resumed: None,
        });
        catch_unwind(AssertUnwindSafe(|| self.act(step, role))).unwrap_or_else(|_| {
            Err(Error::internal("Orrery itself panicked; please report it with the replay file"))
        })
    }

    /// Runs a statement that is no part of the run, which cannot go on afterwards. Errors: also 55P03 if it would wait.
    pub fn inspect(&mut self, request: Request) -> Result<Table> {
        let index = self.events.len();
        self.apply(Step { actor: 0, action: Action::Send(request) })?;
        let waits = || Error::new(SqlState::LOCK_NOT_AVAILABLE, "the statement would wait at this step");
        let answer = self.answers.drain(..).find(|answer| answer.index == index).ok_or_else(waits)?;
        answer.seen.map(|seen| seen.table)
    }

    /// Cuts the power of the node that serves, or of all, and recovers. Only what is committed stays.
    pub fn restart(&mut self, takes_all: bool) -> Result<()> {
        self.host.crash(takes_all);
        for number in Vec::from_iter(self.connections.keys().copied()) {
            match self.connection(number).running.take() {
                Some(running) => self.break_off(number, running.index),
                None => self.connection(number).lose_session(),
            }
        }
        self.host.start()
    }

    pub fn elapsed(&self) -> Micros {
        self.host.elapsed()
    }

    pub fn transaction_status(&self, number: u32) -> Option<bool> {
        self.connections.get(&number)?.block
    }

    /// An actor's connections that have a property.
    pub fn connections_of(&self, actor: usize, has_it: impl Fn(&Connection) -> bool) -> Vec<u32> {
        let own =
            self.connections.iter().filter(|(_, connection)| connection.actor == actor && has_it(connection));
        own.map(|(number, _)| *number).collect()
    }

    /// What a backend has sent unasked, such as a notification or why it ends, and the actor who is to hear it.
    pub fn take_news(&mut self) -> Option<(usize, Reply)> {
        self.connections.iter().filter(|(_, idle)| !idle.is_running()).find_map(|(number, idle)| {
            let served = idle.served.as_ref()?;
            let reply =
                Reply { connection: *number, bytes: served.take_output(), closes: served.has_ended() };
            (!reply.bytes.is_empty()).then_some((idle.actor, reply))
        })
    }

    fn connection(&mut self, number: u32) -> &mut Connection {
        self.connections.entry(number).or_default()
    }

    fn act(&mut self, step: Step, role: Role) -> Result<()> {
        self.host.begin_action();
        if self.host.database().is_none() {
            self.host.start()?;
        }
        // How much routine a driver needs depends on its caches, so that must not move the clock.
        if !role.is_routine {
            self.host.skip_to((self.elapsed() + 1).next_multiple_of(STEP_MICROS));
        }
        match step.action {
            Action::Send(request) => self.send(step.actor, request, role)?,
            Action::Close(number) => self.connections.remove(&number).iter().for_each(Connection::abort),
            Action::Sleep { until, .. } => self.host.skip_to(until.min(END_MICROS)),
            Action::Wait => self.wait(Micros::MAX)?,
            Action::WaitUntil(until) => self.wait(until.min(END_MICROS))?,
            Action::Resume(number) => self.resume(number),
            Action::Cancel(number) => {
                let running = self.connections.get(&number).filter(|connection| connection.is_running());
                running
                    .and_then(|running| running.session.as_ref())
                    .inspect(|session| session.mailbox().cancel());
            }
        }
        self.settle()?;
        for connection in self.connections.values() {
            let Some(running) = &connection.running else { continue };
            let event = &mut self.events[running.index];
            match connection.gate.pause() {
                None => event.has_waited = true,
                // The text does not show that a function writes.
                Some(Pause::Commit(_)) => (event.role.writes, event.role.commits) = (true, true),
                Some(Pause::Statement(_)) => {}
            }
        }
        Ok(())
    }

    /// Lets time pass until a request ends or pauses.
    fn wait(&mut self, until: Micros) -> Result<()> {
        let progress = |world: &World| {
            (
                world.answers.len(),
                world.connections.values().filter(|connection| connection.is_paused()).count(),
            )
        };
        let (start, before) = (self.elapsed(), progress(self));
        while progress(self) == before && self.elapsed() < until.min(start + DAY_MICROS) {
            self.host.skip_to(until.min(self.elapsed() + STEP_MICROS + (self.elapsed() - start) / 8));
            self.host.begin_action();
            self.settle()?;
        }
        Ok(())
    }

    fn resume(&mut self, number: u32) {
        let Some(connection) = self.connections.get(&number) else { return };
        let event = self.events.last_mut().expect("the step has its event");
        event.resumed = connection.running.as_ref().map(|running| running.index).zip(connection.gate.pause());
        connection.gate.open();
    }

    fn send(&mut self, actor: usize, request: Request, role: Role) -> Result<()> {
        let (index, number) = (self.events.len() - 1, request.connection);
        self.host.allow_statements(self.statements(&request).map_or(1, |statements| statements.len()));
        let connection = self.connections.entry(number).or_default();
        if connection.running.is_some() {
            let message = "the connection is waiting in another statement";
            self.answer_embedded(index, Err(Error::new(SqlState::OBJECT_IN_USE, message)));
            return Ok(());
        }
        if connection.block.is_none() {
            (connection.transaction, connection.may_have_written, connection.has_changed_rows) =
                (index, false, false);
            connection.memory.roll_back();
        }
        connection.start_timeouts(self.host.elapsed(), |settings| {
            [settings.lock_timeout_ms, settings.statement_timeout_ms]
        });
        connection.actor = actor;
        connection.may_have_written |= role.writes;
        connection.gate.begin_request(request.pauses);
        self.events[index].transaction = connection.transaction;
        if request.call == Call::Login && request.messages.is_some() {
            connection.served =
                Some(Served::start(&mut self.host, connection.gate.clone(), self.defaults.clone()));
        }
        let fault = request.fault;
        if connection.is_broken || fault == Some(Injection::LostRequest) {
            self.break_off(number, index);
            return Ok(());
        }
        match (&request.messages, &mut connection.served) {
            (Some(messages @ Messages(bytes)), Some(served)) => {
                if request.call != Call::Login {
                    served.conversation.hear_request(messages);
                }
                connection
                    .session
                    .iter()
                    .for_each(|session| connection.memory.anticipate(&request.sql, session));
                served.push(bytes, fault.and_then(Injection::conflict));
                connection.running = Some(Running { index, slot: None });
            }
            _ => self.start_statement(index, request, role),
        }
        match fault {
            Some(Injection::Crash(step_count) | Injection::Failover(step_count)) => {
                self.host.settle(step_count.into())?;
                self.restart(matches!(fault, Some(Injection::Crash(_))))?;
            }
            Some(Injection::DiskFull) => {
                self.host.set_disk_full(true);
                self.host.settle(u64::MAX)?;
                self.host.set_disk_full(false);
            }
            _ => {}
        }
        Ok(())
    }

    fn start_statement(&mut self, index: usize, request: Request, role: Role) {
        let (number, mut prelude) = (request.connection, Vec::new());
        let connection = self.connections.entry(number).or_default();
        let session = connection.session.get_or_insert_with(|| {
            prelude.extend(self.defaults.iter().map(|(name, value)| format!("SET {name} = '{value}'")));
            prelude.extend(connection.memory.statements().map(str::to_owned));
            let mut session = self.host.database().expect("each step begins with a database").session();
            connection.gate.guard(&mut session);
            session
        });
        let session = session.clone();
        let slot = self.host.spawn(|cx| async move {
            for setting in &prelude {
                execute(&cx, &session, &Request::plain(number, setting)).await?;
            }
            let Some(conflict) = request.fault.and_then(Injection::conflict) else {
                return execute(&cx, &session, &request).await;
            };
            session.fail_transaction();
            if role.ends_block {
                execute(&cx, &session, &Request::plain(number, "ROLLBACK")).await?;
            }
            Err(conflict)
        });
        connection.running = Some(Running { index, slot: Some(slot) });
    }

    /// Collects answers until no more come. Each may end a session, and so the waits of others.
    fn settle(&mut self) -> Result<()> {
        loop {
            self.host.settle(u64::MAX)?;
            if self.host.database().is_none() {
                return self.restart(false);
            }
            // A session that its backend has given up must release its locks.
            let is_given_up = |connection: &&mut Connection| {
                connection.session.is_some() && connection.served.as_ref().is_some_and(Served::has_ended)
            };
            if let Some(connection) = self.connections.values_mut().find(is_given_up) {
                connection.lose_session();
                continue;
            }
            let ended =
                self.connections.iter().filter_map(|(number, it)| Some((it.ended_request()?, *number)));
            // The newest first: it has released the others.
            let Some((index, number)) = ended.max() else { return Ok(()) };
            let running = self.connection(number).running.take().expect("it has ended");
            if self.events[index].request().is_some_and(|it| it.fault == Some(Injection::LostAnswer)) {
                self.break_off(number, index);
                continue;
            }
            match running.slot {
                Some(slot) => self.answer_embedded(index, lock(&slot).take().expect("it has ended")),
                None => self.answer_driver(number, index),
            }
            self.conclude(number, index);
        }
    }

    /// Notes what an answered request has done to its connection.
    fn conclude(&mut self, number: u32, index: usize) {
        let event = &self.events[index];
        let statements = event.request().and_then(|request| self.statements(request)).unwrap_or_default();
        let connection = self.connections.entry(number).or_default();
        // While COPY waits for its rows, it has the session's state.
        if connection.session.as_ref().is_none_or(|session| session.settings().is_some())
            || !connection.is_served()
        {
            connection.block = connection.session.as_ref().and_then(Session::transaction_status);
        }
        let is_in_block = connection.block.is_some();
        connection.start_timeouts(self.host.elapsed(), |settings| {
            [if is_in_block { settings.idle_in_transaction_timeout_ms } else { 0 }]
        });
        let Some(outcome) = event.success() else { return };
        connection.has_changed_rows |= outcome.has_changed_rows();
        let is_served = connection.is_served();
        statements.iter().for_each(|statement| connection.memory.note(statement, is_served));
        if outcome.command == "ROLLBACK" {
            // What ROLLBACK TO leaves is not known here.
            connection.has_changed_rows = false;
            connection.memory.roll_back();
        }
        if let Some(session) = connection.session.as_ref().filter(|_| !is_in_block) {
            connection.memory.commit(session);
        }
    }

    /// Answers a statement whose connection is lost.
    fn break_off(&mut self, number: u32, index: usize) {
        let (role, connection) = (self.events[index].role, self.connections.entry(number).or_default());
        let error = if role.commits && !connection.is_broken {
            let message = "the connection was lost, and the commit's outcome is unknown";
            Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message)
        } else {
            Error::new(SqlState::CONNECTION_FAILURE, "the connection was lost")
                .with_hint("Roll back; the next statement reconnects.")
        };
        if connection.is_served() {
            self.connections.remove(&number);
            return self.answer(index, Err(error), Delivery::Wire(Reply::hang_up(number)));
        }
        connection.lose_session();
        connection.block = connection.block.filter(|_| !role.ends_block);
        connection.is_broken = connection.block.is_some();
        let rolled_back =
            (Response::Done(Tag { command: "ROLLBACK", row_count: None, notice: None }), Table::default());
        self.answer_embedded(
            index,
            if role.ends_block && role.is_rollback { Ok(rolled_back) } else { Err(error) },
        );
    }

    fn answer_driver(&mut self, number: u32, index: usize) {
        let connection = self.connection(number);
        let served = connection.served.as_mut().expect("only a driver's request has no slot");
        let reply = Reply { connection: number, bytes: served.take_output(), closes: served.has_ended() };
        let seen = served.conversation.hear_reply(&reply.bytes);
        if let Some(session) = served.take_session() {
            connection.session = Some(session);
        }
        self.answer(index, seen, Delivery::Wire(reply));
    }

    fn answer_embedded(&mut self, index: usize, executed: Executed) {
        let (seen, response) = match executed {
            Ok((response, table)) => (Ok(Seen::of(&response, table)), Ok(response)),
            Err(error) => (Err(error.clone()), Err(error)),
        };
        self.answer(index, seen, Delivery::Embedded(response));
    }

    fn answer(&mut self, index: usize, seen: Result<Seen>, delivery: Delivery) {
        self.events[index].outcome = Some(Outcome::of(&seen, self.events.len() - 1));
        self.answers.push_back(Answer { index, seen, delivery });
    }
}
