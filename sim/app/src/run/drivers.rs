//! What the gateway asks of a run: it hands over drivers' requests, and finds out whom to wait for.

use super::{Cue, Phase, Purpose, Run};
use crate::script::{Action, Messages, Request};
use crate::timeline::{self, Timeline};
use crate::world::{Connection, Reply};
use orrery_base::SqlState;

impl Run {
    /// Who has probably sent a request, where the socket does not tell. A mistake only gives it another name, and other turns.
    pub(crate) fn likely_sender(&self, connection: Option<u32>) -> usize {
        let open = connection.and_then(|number| self.world.connections.get(&number));
        let holder = open.filter(|open| open.block.is_some()).map(|open| open.actor);
        if let Some(actor) = holder.filter(|actor| self.actors[*actor].phase == Phase::Running) {
            return actor;
        }
        if self.is_silent(self.current) {
            return self.current;
        }
        // The woken actor has given a connection back to a pool, and so woken the one that has waited longest.
        let silent = self.running_actors().filter(|actor| self.is_silent(*actor));
        silent.min_by_key(|actor| self.actors[*actor].woken_at).or(holder).unwrap_or(self.current)
    }

    /// Begins a session with a start-up packet. The reply comes as a cue.
    pub(crate) fn log_in(&mut self, actor: usize, packet: Vec<u8>) -> u32 {
        let connection = self.connect();
        self.apply_without_turn(actor, Request::login(connection, packet));
        connection
    }

    /// Begins a session for a socket that had one in an earlier run. The driver hears nothing of it.
    pub(crate) fn revive(&mut self, actor: usize, packet: Vec<u8>, settings: &[String]) -> u32 {
        let connection = self.connect();
        self.apply_unheard(actor, Request::login(connection, packet));
        for sql in settings {
            self.apply_unheard(actor, self.world.describe(connection, Messages::query(sql)));
        }
        connection
    }

    /// Whether this actor's request can go to the session that its socket has. Only clients meet the consequences of a fault.
    pub(crate) fn keeps_session(&self, actor: usize, connection: u32) -> bool {
        let open = self.world.connections.get(&connection);
        open.is_some_and(|open| !open.is_broken || open.block.is_some() || self.is_client(actor))
    }

    /// Takes the next request of a connection whose last one is answered.
    pub(crate) fn offer(&mut self, actor: usize, connection: u32, messages: Messages) {
        let request = self.world.describe(connection, messages);
        let role = self.world.role(&request);
        if role.writes && self.plan.purpose == Purpose::Standby {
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
            self.tallies[actor].is_concurrent |= has_other && self.takes_turns(actor);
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

    /// The SET statements that the connection has run, and whether it has an open block.
    pub(crate) fn session_state(&self, connection: u32) -> Option<(&[String], bool)> {
        self.world.connections.get(&connection).map(|open| (&open.settings[..], open.block.is_some()))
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

    /// The steps so far.
    pub(crate) fn timeline(&self) -> String {
        let actors = self.options.actors();
        timeline::abridged(&Timeline::new(&self.world.events, &actors, &[]).lines())
    }
}
