//! What the world knows of one connection, and what a request is to its transaction.

use super::World;
use super::event::Role;
use super::execute::Executed;
use super::gate::Gate;
use super::memory::SessionMemory;
use super::served::Served;
use crate::host::Slot;
use crate::script::{Call, Messages, Request};
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_engine::{Notice, Parser, Prepared, Session, Settings};
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Connection {
    /// Who used it last.
    pub actor: usize,
    pub(super) session: Option<Session>,
    /// Set for a driver's connection.
    pub(super) served: Option<Served>,
    pub(super) gate: Gate,
    pub memory: SessionMemory,
    /// When a timeout of its session ends the running statement or the idle transaction, in the time of [`World::elapsed`].
    pub times_out_at: Option<Micros>,
    /// Whether its client sees an open block, and whether that has failed.
    pub block: Option<bool>,
    /// Its session has gone, which the client must hear of: a driver always, an embedded client if a transaction or a lock went too.
    pub is_broken: bool,
    pub(super) transaction: usize,
    pub(super) may_have_written: bool,
    pub(super) has_changed_rows: bool,
    pub(super) running: Option<Running>,
}

/// A request that has not been answered.
pub(super) struct Running {
    /// The index of its event.
    pub index: usize,
    /// Where the task of an embedded request leaves its result. A driver's request has none.
    pub slot: Option<Slot<Executed>>,
}

impl Connection {
    pub fn is_served(&self) -> bool {
        self.served.is_some()
    }

    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub fn is_paused(&self) -> bool {
        self.is_running() && self.gate.pause().is_some()
    }

    /// Whether others would notice its end.
    pub fn holds_anything(&self) -> bool {
        self.block.is_some() || self.session.as_ref().is_some_and(Session::holds_advisory_locks)
    }

    pub fn has_uncommitted_rows(&self) -> bool {
        self.block == Some(false) && self.has_changed_rows
    }

    pub fn take_notices(&self) -> Vec<Notice> {
        self.session.as_ref().map_or(Vec::new(), Session::take_notices)
    }

    /// The index of the event of its request, if that has ended.
    pub(super) fn ended_request(&self) -> Option<usize> {
        let running = self.running.as_ref()?;
        let has_ended = match &running.slot {
            Some(slot) => lock(slot).is_some(),
            None => self.served.as_ref().is_none_or(Served::is_done),
        };
        has_ended.then_some(running.index)
    }

    pub(super) fn lose_session(&mut self) {
        self.is_broken |= self.holds_anything() || self.is_served();
        (self.session, self.block) = (None, self.block.map(|_| true));
    }

    /// Ends a statement that may still run, so that the session can go.
    pub(super) fn abort(&self) {
        if let Some(session) = self.session.as_ref().filter(|_| self.is_running()) {
            session.mailbox().terminate();
            self.gate.disarm();
        }
    }

    /// Sets [`Connection::times_out_at`] by the shortest of some settings that are not 0.
    pub(super) fn start_timeouts<const N: usize>(
        &mut self,
        now: Micros,
        millis_of: impl Fn(&Settings) -> [u64; N],
    ) {
        let settings = self.session.as_ref().and_then(Session::settings);
        let shortest =
            settings.and_then(|settings| millis_of(&settings).into_iter().filter(|millis| *millis > 0).min());
        self.times_out_at = shortest.map(|millis| now.saturating_add(millis.saturating_mul(1000)));
    }
}

impl World {
    /// The request that a driver's next messages are.
    pub fn describe(&self, connection: u32, messages: Messages) -> Request {
        let served = self.connections.get(&connection).and_then(|connection| connection.served.as_ref());
        let mut conversation = served.map(|served| served.conversation.clone()).unwrap_or_default();
        let (sql, call) = conversation.hear_request(&messages);
        Request { connection, sql, call, fault: None, pauses: false, messages: Some(messages) }
    }

    /// What a request runs. Only a driver can send several statements at once. `None` if its text cannot be parsed.
    pub fn statements(&self, request: &Request) -> Option<Vec<Arc<Prepared>>> {
        if !matches!(request.call, Call::Execute(_) | Call::ExecuteMany(_) | Call::Restore) {
            return Some(Vec::new());
        }
        match self.parser.prepare(&request.sql) {
            Ok(statement) => Some(vec![statement]),
            Err(_) => request.messages.as_ref().and_then(|_| Parser::parse(&request.sql).ok()),
        }
    }

    /// Whether a request is of the kind with which a pool prepares a connection or cleans it up. If that were refused, the pool would
    /// wait in real time before it tries again.
    pub fn is_upkeep(&self, request: &Request) -> bool {
        let is_upkeep = |statement: &Arc<Prepared>| {
            let text = statement.text().to_ascii_lowercase();
            let asks_session = ["set_config", "pg_catalog", "pg_type"].iter().any(|name| text.contains(name));
            statement.is_about_session()
                || statement.is_rollback()
                || statement.changes_channels()
                || statement.prepared_name().is_some()
                || statement.is_query() && asks_session
        };
        request.messages.is_some()
            && self.statements(request).is_some_and(|all| !all.is_empty() && all.iter().all(is_upkeep))
    }

    pub fn role(&self, request: &Request) -> Role {
        if request.call == Call::Restore {
            return Role { is_routine: true, ..Role::default() };
        }
        let Some(statements) = self.statements(request) else { return Role::default() };
        let open = self.connections.get(&request.connection).filter(|connection| connection.block.is_some());
        let is_in_pipeline =
            open.and_then(|open| open.session.as_ref()).is_some_and(Session::is_in_implicit_block);
        let is_in_block =
            open.is_some() && !is_in_pipeline || statements.iter().any(|statement| statement.begins_block());
        let is_copy_data = request.call == Call::CopyData;
        let writes = is_copy_data || statements.iter().any(|statement| statement.may_write());
        let ends_block = statements.last().is_some_and(|statement| statement.ends_block());
        let is_rollback = statements.last().is_some_and(|statement| statement.is_rollback());
        // COPY commits with its rows, which come in a later request.
        let awaits_rows =
            request.messages.is_some() && statements.last().is_some_and(|statement| statement.is_copy_in());
        let ends_transaction =
            if ends_block { !is_rollback } else { !is_in_block && !awaits_rows && request.ends_round() };
        let has_writes = match open {
            Some(open) => open.block == Some(false) && (open.may_have_written || writes),
            None => writes,
        };
        let commits = ends_transaction && has_writes;
        // A pool resets a connection with one text that unlocks, closes and ends in RESET ALL.
        let is_reset = statements.last().is_some_and(|statement| statement.changes_settings())
            && statements.iter().all(|statement| {
                !statement.only_reads() && !statement.begins_block() && !statement.ends_block()
            })
            && !self.connections.get(&request.connection).is_some_and(Connection::holds_anything);
        let is_about_session = is_reset || statements.iter().all(|statement| statement.is_about_session());
        let does_work = is_copy_data || statements.iter().any(|statement| !statement.is_control());
        Role {
            is_query: matches!(&statements[..], [statement] if statement.is_query()),
            writes,
            commits,
            ends_block,
            is_rollback,
            is_routine: request.messages.is_some() && is_about_session && !writes && !commits,
            can_pause: does_work && (statements.len() > 1 || !is_in_block),
        }
    }
}
