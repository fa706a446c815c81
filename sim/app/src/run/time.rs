//! The actors' sleeps and timeouts, and the passing of time while all of them wait.
//!
//! A sleep takes a turn, and so may end at any point among the others' statements. But time passes a timeout, be it asyncio's or the
//! database's, only when nothing else can happen: a client that the seed holds back must not make anybody time out.

use super::{Cause, Cue, Run};
use crate::script::Action;
use crate::world::{Connection, DAY_MICROS};
use orrery_base::time::Micros;

pub(super) struct Deadline {
    pub actor: usize,
    /// In the time of `World::elapsed`.
    pub until: Micros,
    /// Sleeps beyond this wait for all other moves, so that code which polls under the timeout looks once more after those.
    pub halfway: Micros,
    pub ticket: u64,
}

impl Run {
    /// Ends the turn with a pause.
    pub fn sleep(&mut self, micros: Micros) {
        self.enqueue(self.current, Action::Sleep { micros, until: self.after(micros) }, None);
    }

    /// Starts a sleep that ends with an alarm, beside whatever else the actor does.
    pub fn set_sleep(&mut self, actor: usize, micros: Micros, ticket: u64) {
        self.enqueue(actor, Action::Sleep { micros, until: self.after(micros) }, Some(ticket));
    }

    pub fn set_timeout(&mut self, actor: usize, micros: Micros, ticket: u64) {
        self.deadlines.push(Deadline {
            actor,
            until: self.after(micros),
            halfway: self.after(micros / 2),
            ticket,
        });
    }

    pub fn cancel_timer(&mut self, ticket: u64) {
        self.deadlines.retain(|deadline| deadline.ticket != ticket);
        self.actors.iter_mut().for_each(|actor| actor.ready.retain(|pending| pending.ticket != Some(ticket)));
    }

    /// To be called while the run is idle. Without a `span`, time passes until something happens, or else the run fails.
    pub(crate) fn pass_time(&mut self, span: Option<Micros>) {
        if self.close_abandoned(span.is_none()) || self.close_lost() {
            return;
        }
        let end = self.busy_at.saturating_add(DAY_MICROS);
        let next = (0..self.deadlines.len()).min_by_key(|index| self.deadlines[*index].until);
        let next = next.filter(|index| self.finding.is_some() || self.deadlines[*index].until <= end);
        let due = next.map(|index| self.deadlines[index].until);
        if self.finding.is_some() {
            return self.ring(next);
        }
        let has_sleeper = self
            .actors
            .iter()
            .flat_map(|actor| &actor.ready)
            .any(|pending| self.would_pass_timeout(&pending.action));
        let session_timeout = self.next_session_timeout().filter(|_| has_sleeper);
        let limit = span.map(|span| self.after(span).min(end)).into_iter().chain(session_timeout).min();
        let waiting = (0..self.actors.len())
            .find(|actor| !self.world.connections_of(*actor, Connection::is_running).is_empty());
        let actor = waiting.or(next.map(|index| self.deadlines[index].actor)).unwrap_or(self.current);
        let Some(until) = due.into_iter().chain(limit).min() else {
            self.apply(actor, Action::Wait);
            if !self.has_progressed() {
                self.fail(Cause::Blocked, actor, "its statement is still waiting after a simulated day");
            }
            return;
        };
        if until > self.world.elapsed()
            && (waiting.is_some() || [due, session_timeout].contains(&Some(until)))
        {
            self.apply(actor, Action::WaitUntil(until));
        }
        if !self.has_progressed() {
            self.ring(next.filter(|_| due <= Some(self.world.elapsed())));
        }
    }

    /// Whether it is a sleep that ends after a timeout, and so has to wait for that.
    pub(super) fn would_pass_timeout(&self, action: &Action) -> bool {
        let Action::Sleep { until, .. } = action else { return false };
        let mut timeouts =
            self.deadlines.iter().map(|deadline| deadline.until).chain(self.next_session_timeout());
        timeouts.any(|timeout| timeout < *until && timeout <= self.busy_at.saturating_add(DAY_MICROS))
    }

    /// The latest end of a sleep that need not wait for other moves.
    pub(super) fn sleep_horizon(&self) -> Micros {
        self.deadlines.iter().map(|deadline| deadline.halfway).min().unwrap_or(Micros::MAX)
    }

    fn next_session_timeout(&self) -> Option<Micros> {
        let timeouts = self.world.connections.values().filter_map(|connection| connection.times_out_at);
        timeouts.filter(|timeout| *timeout > self.world.elapsed()).min()
    }

    fn after(&self, micros: Micros) -> Micros {
        self.world.elapsed().saturating_add(micros)
    }

    fn has_progressed(&self) -> bool {
        !self.world.answers.is_empty() || self.world.connections.values().any(Connection::is_paused)
    }

    fn ring(&mut self, index: Option<usize>) {
        if let Some(Deadline { actor, ticket, .. }) = index.map(|index| self.deadlines.remove(index)) {
            self.cues.push_back((actor, Cue::Alarm(ticket)));
        }
    }

    /// A machine that loses power closes no socket, so a driver notices with its next request. One that only listens is told here.
    fn close_lost(&mut self) -> bool {
        let lost = self.world.connections.iter().find(|(_, connection)| {
            connection.is_served() && connection.is_broken && self.is_silent(connection.actor)
        });
        let Some((&number, connection)) = lost.filter(|_| !self.is_wrecked) else { return false };
        self.hang_up(connection.actor, number);
        true
    }
}
