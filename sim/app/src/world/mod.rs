//! A simulated database with its connections. It applies steps, and is a function of its origin and those steps alone.
//!
//! A step runs until every statement has ended or waits. A lost connection behaves as a pool's does: its open transaction fails
//! until it is rolled back, and the next statement gets a new session with the settings of the old one.

mod event;
mod execute;

pub(crate) use event::{Event, Outcome, Role, digest, trace_hash};
pub use execute::Table;

use crate::host::{Host, Slot};
use crate::options::Level;
use crate::script::{Action, Call, Injection, Origin, Request, Step};
use execute::{Answer, execute};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Notice, Parser, Session, Tag};
use orrerydb::simulated::Response;
use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Each step begins at a multiple of this.
const STEP_MICROS: Micros = 1000;
const DAY_MICROS: Micros = 86_400_000_000;
/// No sleep goes beyond it.
const END_MICROS: Micros = 36_500 * DAY_MICROS;

/// The connection of whoever looks at a state from outside the run.
pub(crate) const OBSERVER: u32 = u32::MAX;

pub(crate) struct World {
    host: Host,
    isolation: Level,
    parser: Parser,
    connections: BTreeMap<u32, Connection>,
    pub events: Vec<Event>,
    /// Those that nobody has taken yet, each with the index of its event.
    pub answers: VecDeque<(usize, Answer)>,
}

#[derive(Default)]
struct Connection {
    /// Who used it last.
    actor: usize,
    session: Option<Session>,
    /// The SET and RESET statements that a new session repeats, and those of the open block.
    settings: Vec<Request>,
    block_settings: Vec<Request>,
    /// Whether its client sees an open block, and whether that has failed.
    block: Option<bool>,
    /// Its session has gone with a transaction or a lock, which the client must hear of.
    is_broken: bool,
    transaction: usize,
    may_have_written: bool,
    has_changed_rows: bool,
    running: Option<(usize, Slot<Answer>)>,
}

impl Connection {
    fn holds_anything(&self) -> bool {
        self.block.is_some() || self.session.as_ref().is_some_and(Session::holds_advisory_locks)
    }

    fn lose_session(&mut self) {
        self.is_broken |= self.holds_anything();
        (self.session, self.block) = (None, self.block.map(|_| true));
    }
}

impl World {
    pub fn new(origin: Origin) -> World {
        World::on(Host::new(origin.seed, origin.is_cluster), origin.isolation)
    }

    pub fn on(host: Host, isolation: Level) -> World {
        let (parser, connections, events, answers) = Default::default();
        World { host, isolation, parser, connections, events, answers }
    }

    /// The world after these steps.
    pub fn after<'a>(origin: Origin, steps: impl IntoIterator<Item = &'a Step>) -> Result<World> {
        let mut world = World::new(origin);
        for step in steps {
            world.apply(step.clone())?;
            world.answers.clear();
        }
        Ok(world)
    }

    /// Errors: 54000 for a step beyond the limits, XX000 for a bug of the database. Nothing may be applied after one.
    pub fn apply(&mut self, step: Step) -> Result<()> {
        let role = step.request().map(|it| self.role(it)).unwrap_or_default();
        self.events.push(Event { step: step.clone(), role, transaction: self.events.len(), outcome: None });
        catch_unwind(AssertUnwindSafe(|| self.act(step, role))).unwrap_or_else(|_| {
            Err(Error::internal("Orrery itself panicked; please report it with the replay file"))
        })
    }

    /// Runs a statement that is no part of the run, which cannot go on afterwards. Errors: also 55P03 if it would wait.
    pub fn inspect(&mut self, request: Request) -> Result<Table> {
        let index = self.events.len();
        self.apply(Step { actor: 0, action: Action::Send(request) })?;
        let waits = || Error::new(SqlState::LOCK_NOT_AVAILABLE, "the statement would wait at this step");
        self.answers.drain(..).find(|it| it.0 == index).ok_or_else(waits)?.1.map(|it| it.1)
    }

    /// Cuts the power of the node that serves, or of all, and recovers. Only what is committed stays.
    pub fn restart(&mut self, takes_all: bool) -> Result<()> {
        self.host.crash(takes_all);
        for number in Vec::from_iter(self.connections.keys().copied()) {
            match self.connection(number).running.take() {
                Some((index, _)) => self.break_off(number, index),
                None => self.connection(number).lose_session(),
            }
        }
        self.host.start()
    }

    pub fn role(&self, request: &Request) -> Role {
        let Some(prepared) =
            self.parser.prepare(&request.sql).ok().filter(|_| request.call != Call::Describe)
        else {
            return Role::default();
        };
        let (writes, ends_block, is_rollback) =
            (prepared.may_write(), prepared.ends_block(), prepared.is_rollback());
        let commits = match self.connections.get(&request.connection).filter(|it| it.block.is_some()) {
            Some(it) => it.block == Some(false) && it.may_have_written && ends_block && !is_rollback,
            None => writes,
        };
        Role { is_query: prepared.is_query(), writes, commits, ends_block, is_rollback }
    }

    pub fn elapsed(&self) -> Micros {
        self.host.elapsed()
    }

    pub fn transaction_status(&self, number: u32) -> Option<bool> {
        self.connections.get(&number)?.block
    }

    pub fn take_notices(&self, number: u32) -> Vec<Notice> {
        self.connections
            .get(&number)
            .and_then(|it| it.session.as_ref())
            .map_or(Vec::new(), Session::take_notices)
    }

    /// An actor's connections whose end others would notice.
    pub fn holders(&self, actor: usize) -> Vec<u32> {
        self.connections
            .iter()
            .filter(|it| it.1.actor == actor && it.1.holds_anything())
            .map(|it| *it.0)
            .collect()
    }

    pub fn has_uncommitted_rows(&self, actor: usize) -> bool {
        self.connections
            .values()
            .any(|it| it.actor == actor && it.block == Some(false) && it.has_changed_rows)
    }

    fn connection(&mut self, number: u32) -> &mut Connection {
        self.connections.entry(number).or_default()
    }

    fn act(&mut self, step: Step, role: Role) -> Result<()> {
        self.host.begin_action();
        if self.host.database().is_none() {
            self.host.start()?;
        }
        self.host.skip_to((self.elapsed() + 1).next_multiple_of(STEP_MICROS));
        match step.action {
            Action::Send(request) => self.send(step.actor, request, role)?,
            Action::Close(number) => drop(self.connections.remove(&number)),
            Action::Sleep { until, .. } => self.host.skip_to(until.min(END_MICROS)),
            Action::Wait => self.wait()?,
        }
        self.settle()
    }

    fn wait(&mut self) -> Result<()> {
        let (start, answer_count) = (self.elapsed(), self.answers.len());
        while self.answers.len() == answer_count && self.elapsed() - start < DAY_MICROS {
            self.host.skip_to(self.elapsed() + STEP_MICROS + (self.elapsed() - start) / 8);
            self.host.begin_action();
            self.settle()?;
        }
        Ok(())
    }

    fn send(&mut self, actor: usize, request: Request, role: Role) -> Result<()> {
        let (index, number) = (self.events.len() - 1, request.connection);
        let connection = self.connections.entry(number).or_default();
        if connection.running.is_some() {
            let message = "the connection is waiting in another statement";
            self.answer(index, Err(Error::new(SqlState::OBJECT_IN_USE, message)));
            return Ok(());
        }
        if connection.block.is_none() {
            (connection.transaction, connection.may_have_written, connection.has_changed_rows) =
                (index, false, false);
            connection.block_settings.clear();
        }
        connection.actor = actor;
        connection.may_have_written |= role.writes;
        self.events[index].transaction = connection.transaction;
        let fault = request.fault;
        if connection.is_broken || fault == Some(Injection::LostRequest) {
            self.break_off(number, index);
            return Ok(());
        }
        self.start_statement(index, request, role);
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
            if self.isolation != Level::default() {
                let sql = format!("SET default_transaction_isolation = '{}'", self.isolation.name());
                prelude.push(Request::plain(number, &sql));
            }
            prelude.extend(connection.settings.iter().cloned());
            self.host.database().expect("each step begins with a database").session()
        });
        let session = session.clone();
        let slot = self.host.spawn(|cx| async move {
            for setting in &prelude {
                execute(&cx, &session, setting).await?;
            }
            let (code, message) = match request.fault {
                Some(Injection::SerializationFailure) => {
                    (SqlState::SERIALIZATION_FAILURE, "could not serialize access")
                }
                Some(Injection::Deadlock) => (SqlState::DEADLOCK_DETECTED, "deadlock detected"),
                _ => return execute(&cx, &session, &request).await,
            };
            session.fail_transaction();
            if role.ends_block {
                execute(&cx, &session, &Request::plain(number, "ROLLBACK")).await?;
            }
            Err(Error::new(code, message))
        });
        connection.running = Some((index, slot));
    }

    /// Collects answers until no more come. Each may end a session, and so the waits of others.
    fn settle(&mut self) -> Result<()> {
        loop {
            self.host.settle(u64::MAX)?;
            if self.host.database().is_none() {
                return self.restart(false);
            }
            let ended = self.connections.iter().filter_map(|(number, it)| {
                it.running.as_ref().filter(|it| lock(&it.1).is_some()).map(|it| (it.0, *number))
            });
            // The newest first: it has released the others.
            let Some((index, number)) = ended.max() else { return Ok(()) };
            let answer = self.connection(number).running.take().and_then(|it| lock(&it.1).take());
            self.conclude(number, index, answer.expect("it has ended"));
        }
    }

    fn conclude(&mut self, number: u32, index: usize, answer: Answer) {
        if self.events[index].request().is_some_and(|it| it.fault == Some(Injection::LostAnswer)) {
            return self.break_off(number, index);
        }
        self.answer(index, answer);
        let (connection, event) = (self.connections.entry(number).or_default(), &self.events[index]);
        connection.block = connection.session.as_ref().and_then(Session::transaction_status);
        let Some(outcome) = event.success() else { return };
        connection.has_changed_rows |= outcome.has_changed_rows();
        match outcome.command {
            "SET" | "RESET"
                if self.parser.prepare(event.sql()).is_ok_and(|it| !it.starts_manual_transaction()) =>
            {
                connection.block_settings.push(Request::plain(number, event.sql()));
            }
            "ROLLBACK" => {
                // What ROLLBACK TO leaves is not known here.
                connection.has_changed_rows = false;
                connection.block_settings.clear();
            }
            _ => {}
        }
        if connection.block.is_none() {
            connection.settings.append(&mut connection.block_settings);
        }
    }

    /// Answers a statement whose connection is lost.
    fn break_off(&mut self, number: u32, index: usize) {
        let (role, connection) = (self.events[index].role, self.connections.entry(number).or_default());
        let was_sent = !connection.is_broken;
        connection.lose_session();
        connection.block = connection.block.filter(|_| !role.ends_block);
        connection.is_broken = connection.block.is_some();
        let answer = if role.ends_block && role.is_rollback {
            Ok((Response::Done(Tag { command: "ROLLBACK", row_count: None, notice: None }), Table::default()))
        } else if role.commits && was_sent {
            let message = "the connection was lost, and the commit's outcome is unknown";
            Err(Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message))
        } else {
            Err(Error::new(SqlState::CONNECTION_FAILURE, "the connection was lost")
                .with_hint("Roll back; the next statement reconnects."))
        };
        self.answer(index, answer);
    }

    fn answer(&mut self, index: usize, answer: Answer) {
        self.events[index].outcome = Some(Outcome::of(&answer, self.events.len() - 1));
        self.answers.push_back((index, answer));
    }
}
