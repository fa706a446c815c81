//! How actors end: by themselves, which may make the run fail, or because they are stopped. And what is done with what they leave.

use super::moves::BACKGROUND_TURN_COUNT_MAX;
use super::{Cause, Deadline, Ending, Finding, Pending, Phase, Problem, Run, Wake};
use crate::script::{Action, SETUP};
use crate::world::{Connection, Event};

/// No application can prevent these, so a client may end with one.
const UNAVOIDABLE: [&str; 3] = ["08006", "08007", "53100"];

impl Run {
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

    /// Whether the actor whose turn it is has left a transaction with writes, and nothing that could still end it.
    pub fn has_uncommitted_rows(&self) -> bool {
        let left = self.world.connections_of(self.current, Connection::has_uncommitted_rows);
        !self.has_background_work(self.current)
            && left.iter().any(|connection| !self.guessed.contains(connection))
    }

    fn has_background_work(&self, actor: usize) -> bool {
        !self.actors[actor].ready.is_empty()
            || !self.world.connections_of(actor, Connection::is_running).is_empty()
    }

    /// Makes an actor unwind. A driver cannot be told to, so it loses the connections on which it waits.
    pub(super) fn stop(&mut self, actor: usize) {
        self.tallies[actor].is_stopped = true;
        self.actors[actor].ready.retain(Pending::outlives_turns);
        if self.actors[actor].phase == Phase::Running {
            self.wake(actor, Wake::Stop);
        }
        for connection in self.world.connections_of(actor, |own| own.is_served() && own.is_running()) {
            self.hang_up(actor, connection);
        }
    }

    /// Deals with one thing that is left of an actor that has ended or is stopped. Returns whether there was one.
    pub(super) fn clear_away(&mut self) -> bool {
        let is_stopped = |actor: &usize| self.tallies[*actor].is_stopped || self.finding.is_some();
        let stopped =
            (0..self.actors.len()).filter(is_stopped).find(|actor| !self.actors[*actor].ready.is_empty());
        let Some(actor) = stopped else { return self.close_abandoned(false) };
        let Pending { action, ticket } = self.actors[actor].ready.remove(0);
        match (action, ticket) {
            (Action::Sleep { until, .. }, Some(ticket)) => {
                self.deadlines.push(Deadline { actor, halfway: until, until, ticket })
            }
            (Action::Send(request), _) if request.messages.is_some() => {
                match self.world.is_upkeep(&request) {
                    true => self.apply_without_turn(actor, request),
                    false => self.hang_up(actor, request.connection),
                }
            }
            _ if self.actors[actor].phase == Phase::Running => self.wake(actor, Wake::Stop),
            _ => {}
        }
        true
    }

    /// Answers one request of upkeep after the last actor has ended, such as its session's ROLLBACK. Returns whether there was one.
    pub(super) fn serve_clean_up(&mut self) -> bool {
        // Background work may send such requests for ever.
        self.background_count += 1;
        if self.background_count > 2 * BACKGROUND_TURN_COUNT_MAX {
            return false;
        }
        let world = &self.world;
        let is_upkeep = |pending: &mut Pending| matches!(&pending.action, Action::Send(request) if world.is_upkeep(request));
        let mut actors = self.actors.iter_mut().enumerate();
        let found =
            actors.find_map(|(actor, own)| Some((actor, own.ready.extract_if(.., is_upkeep).next()?.action)));
        found.map(|(actor, upkeep)| self.apply(actor, upkeep)).is_some()
    }

    /// Closes a driver's connection that an actor has left with a transaction or a lock. Returns whether there was one. One that may
    /// be another actor's is closed only if `is_stuck`: if no actor can go on by itself.
    pub(super) fn close_abandoned(&mut self, is_stuck: bool) -> bool {
        // A silent actor may have taken the connection from a pool, and be about to use it.
        let may_be_taken = self.running_actors().any(|actor| self.is_silent(actor));
        let abandoned = self.world.connections.iter().find(|(number, connection)| {
            connection.is_served()
                && self.actors[connection.actor].phase == Phase::Done
                && connection.holds_anything()
                && !self.has_background_work(connection.actor)
                && (is_stuck
                    || !self.guessed.contains(number) && (connection.block.is_some() || !may_be_taken))
        });
        let Some((&number, connection)) = abandoned.filter(|_| !self.is_wrecked) else { return false };
        match connection.block {
            Some(_) => self.hang_up(connection.actor, number),
            // Its socket stays usable, and gets a new session.
            None => self.close(connection.actor, number),
        }
        true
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
        let is_guessed =
            |event: &Event| event.request().is_some_and(|request| self.guessed.contains(&request.connection));
        own.or_else(|| events.iter().rposition(|event| event.is_cut_off() && is_guessed(event)))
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
}

impl Pending {
    /// Whether its end comes as a reply or an alarm. The others end with the actor's next turn, which a stop replaces.
    fn outlives_turns(&self) -> bool {
        self.ticket.is_some() || matches!(&self.action, Action::Send(request) if request.messages.is_some())
    }
}
