//! What the gateway asks of a run: it hands over drivers' requests, and finds out whom to wait for.

use super::{Cue, Phase, Purpose, Run};
use crate::script::{Action, Call, Messages, Request};
use crate::timeline::{self, Timeline};
use crate::world::{Connection, Reply};
use orrery_base::SqlState;
use orrery_engine::Prepared;
use std::sync::Arc;

/// A wrong guess gives a request another name, and other turns. No verdict may rest on a guess.
#[derive(Clone, Copy)]
pub(crate) struct Sender {
    pub actor: usize,
    pub is_guess: bool,
}

impl Run {
    /// Who has sent a request, where the socket does not tell.
    pub(crate) fn sender(&self, connection: Option<u32>) -> Sender {
        let open = connection.and_then(|number| self.world.connections.get(&number));
        if let Some(holder) = open.filter(|open| open.block.is_some()) {
            return Sender { actor: holder.actor, is_guess: false };
        }
        // Only the woken actor has run, unless it has woken a silent one, as by giving a connection back to a pool.
        let others = self.running_actors().filter(|actor| *actor != self.current && self.is_silent(*actor));
        match others.min_by_key(|actor| self.actors[*actor].woken_at) {
            None => Sender { actor: self.current, is_guess: false },
            Some(_) if self.is_silent(self.current) => Sender { actor: self.current, is_guess: true },
            Some(longest_waiting) => Sender { actor: longest_waiting, is_guess: true },
        }
    }

    /// Begins a session with a start-up packet. The reply comes as a cue.
    pub(crate) fn log_in(&mut self, actor: usize, packet: Vec<u8>) -> u32 {
        let connection = self.connect();
        self.apply_without_turn(actor, Request::login(connection, packet));
        connection
    }

    /// Begins a session for a socket that had one in an earlier run. The driver hears nothing of it.
    pub(crate) fn revive(&mut self, actor: usize, packet: Vec<u8>) -> u32 {
        let connection = self.connect();
        self.apply_unheard(actor, Request::login(connection, packet));
        connection
    }

    /// Repeats a statement of a socket's earlier session. Returns whether it has succeeded: the tables of a PREPARE may come later.
    pub(crate) fn restore(&mut self, actor: usize, connection: u32, sql: &str) -> bool {
        let (index, request) =
            (self.world.events.len(), self.world.describe(connection, Messages::query(sql)));
        self.apply_unheard(actor, Request { call: Call::Restore, ..request });
        self.world.events.get(index).is_some_and(|event| event.success().is_some())
    }

    /// Whether this actor's request can go to the session that its socket has. Only clients meet the consequences of a fault.
    pub(crate) fn keeps_session(&self, actor: usize, connection: u32) -> bool {
        let open = self.world.connections.get(&connection);
        open.is_some_and(|open| !open.is_broken || open.block.is_some() || self.is_client(actor))
    }

    /// Takes the next request of a connection whose last one is answered.
    pub(crate) fn offer(&mut self, Sender { actor, is_guess }: Sender, connection: u32, messages: Messages) {
        self.guessed.extend(is_guess.then_some(connection));
        let request = self.world.describe(connection, messages);
        let role = self.world.role(&request);
        // The database is empty, so a query can only be about the session.
        let writes = |statement: &Arc<Prepared>| {
            statement.may_write() && !statement.is_query() && statement.prepared_name().is_none()
        };
        if self.plan.purpose == Purpose::Standby
            && self.world.statements(&request).iter().flatten().any(writes)
        {
            let why = "the simulated database can be written only by the functions that are given to the simulation";
            self.close(actor, connection);
            let reply = Reply::fatal(connection, SqlState::READ_ONLY_SQL_TRANSACTION, why);
            self.cues.push_back((actor, Cue::Reply(reply)));
        } else if role.is_routine {
            self.apply_without_turn(actor, request);
        } else {
            let is_request = |pending: &super::Pending| pending.action.connection().is_some();
            let has_other = self.actors[actor].ready.iter().any(is_request)
                || !self.world.connections_of(actor, Connection::is_running).is_empty();
            self.tallies[actor].is_concurrent |= has_other && !self.tallies[actor].is_stopped;
            self.enqueue(actor, Action::Send(request), None);
        }
    }

    /// A driver has closed its socket, and has no request left.
    pub(crate) fn log_out(&mut self, connection: u32) {
        if let Some(open) = self.world.connections.get(&connection) {
            self.close(open.actor, connection);
        }
    }

    /// Cancels the connection's statement if it waits. One that has not begun runs as if it had been too quick.
    pub(crate) fn cancel(&mut self, connection: u32) {
        let open =
            self.world.connections.get(&connection).filter(|open| open.is_running() && !open.is_paused());
        if let Some(actor) = open.map(|open| open.actor) {
            self.apply(actor, Action::Cancel(connection));
        }
    }

    pub(crate) fn connection(&self, number: u32) -> Option<&Connection> {
        self.world.connections.get(&number)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.finding.is_some()
    }

    /// Whether the test fails whatever this run still does.
    pub(crate) fn is_decided(&self) -> bool {
        self.has_failed() || self.plan.purpose == Purpose::Shrinking
    }

    /// Whether the actor has been told to unwind, and has not finished.
    pub(crate) fn is_unwinding(&self, actor: usize) -> bool {
        self.tallies[actor].is_stopped && self.actors[actor].phase == Phase::Running
    }

    /// One that waits for something outside the simulation, or is slow.
    pub(crate) fn silent_actor(&self) -> Option<usize> {
        self.running_actors()
            .filter(|actor| self.is_silent(*actor))
            .max_by_key(|actor| self.actors[*actor].woken_at)
    }

    /// Whether the actor that was woken last has done nothing since.
    pub(crate) fn awaits_woken_actor(&self) -> bool {
        self.is_silent(self.current) && self.cues.is_empty() && self.world.answers.is_empty()
    }

    /// Whether a driver holds a transaction or a lock, and has sent nothing on that connection.
    pub(crate) fn has_idle_holder(&self) -> bool {
        let mut connections = self.world.connections.iter();
        connections
            .any(|(number, open)| open.is_served() && open.holds_anything() && !self.is_in_use(*number))
    }

    fn is_in_use(&self, connection: u32) -> bool {
        let mut pending = self.actors.iter().flat_map(|actor| &actor.ready);
        self.world.connections.get(&connection).is_some_and(Connection::is_running)
            || pending.any(|pending| pending.action.connection() == Some(connection))
    }

    /// The steps so far.
    pub(crate) fn timeline(&self) -> String {
        let actors = self.options.actors();
        timeline::abridged(&Timeline::new(&self.world.events, &actors, &[]).lines())
    }
}
