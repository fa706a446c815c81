//! What each actor could do next, and doing what the chooser picks.
//!
//! The threads and tasks that an actor has started go on taking turns after it has returned. The invariant begins when they have
//! nothing left to do, or after a fixed number of their turns, since some poll for ever.

use super::{Choice, Cue, Pending, Phase, Run, Wake};
use crate::script::{Action, Call, SETUP};
use crate::world::Connection;
use orrery_base::time::Micros;

pub(super) const BACKGROUND_TURN_COUNT_MAX: usize = 100;

#[derive(Clone, Copy)]
enum Move {
    Start,
    Resume(u32),
    /// The action with this index among those that the actor has ready.
    Act(usize),
}

impl Run {
    /// Returns whether any actor could move.
    pub(super) fn make_move(&mut self) -> bool {
        let invariant = self.actors.len() - 1;
        let moves = self.all_moves();
        let ready = Vec::from_iter((0..invariant).filter(|actor| !moves[*actor].is_empty()));
        let have_clients_ended = self.actors[..invariant].iter().all(|actor| actor.phase == Phase::Done);
        let has_background_had_enough = match self.actors[invariant].phase {
            Phase::Unstarted => self.background_count >= BACKGROUND_TURN_COUNT_MAX,
            Phase::Running | Phase::Done => !moves[invariant].is_empty(),
        };
        let sole = match self.actors[SETUP].phase {
            Phase::Done => {
                (have_clients_ended && (ready.is_empty() || has_background_had_enough)).then_some(invariant)
            }
            Phase::Unstarted | Phase::Running => Some(SETUP),
        };
        // The set-up and the invariant take their steps in the order of arrival.
        if let Some(actor) = sole {
            let Some(oldest) = moves[actor].last() else { return false };
            if !(matches!(oldest, Move::Start) && ready.is_empty() && self.close_abandoned(true)) {
                self.advance(actor, *oldest);
            }
            return true;
        }
        if ready.is_empty() {
            return false;
        }
        self.background_count += usize::from(have_clients_ended);
        let (actors, world) = (&self.actors, &self.world);
        let is_at_commit = |actor: usize| {
            moves[actor].iter().any(|next| match next {
                Move::Start => false,
                Move::Resume(_) => true,
                Move::Act(index) => matches!(&actors[actor].ready[*index].action, Action::Send(request) if world.role(request).commits),
            })
        };
        let Choice { actor, age } = self.chooser.choose(&ready, is_at_commit, |actor| moves[actor].len());
        self.advance(actor, moves[actor][age]);
        true
    }

    /// Those of each actor. If only sleeps beyond the horizon are left, the one that ends first is a move.
    fn all_moves(&self) -> Vec<Vec<Move>> {
        let up_to =
            |horizon: Micros| Vec::from_iter((0..self.actors.len()).map(|actor| self.moves(actor, horizon)));
        let moves = up_to(self.sleep_horizon());
        // An actor that has not started is no reason to wait before its phase has come.
        let counts = |actor: &usize| {
            let has_come = self.actors[SETUP].phase == Phase::Done && self.is_client(*actor);
            has_come || self.actors[*actor].phase != Phase::Unstarted
        };
        let has_move = (0..moves.len()).filter(counts).any(|actor| !moves[actor].is_empty());
        let first_end =
            self.actors.iter().flat_map(|actor| &actor.ready).filter_map(Pending::sleep_end).min();
        first_end.filter(|_| !has_move).map_or(moves, up_to)
    }

    /// From the newest. Paused requests count as the newest of all.
    fn moves(&self, actor: usize, horizon: Micros) -> Vec<Move> {
        if self.actors[actor].phase == Phase::Unstarted {
            return vec![Move::Start];
        }
        let paused = self.world.connections_of(actor, Connection::is_paused).into_iter().map(Move::Resume);
        let ready = self.actors[actor].ready.iter().enumerate().rev();
        let due = ready.filter(|(_, pending)| {
            pending.sleep_end() <= Some(horizon) && !self.would_pass_timeout(&pending.action)
        });
        paused.chain(due.map(|(index, _)| Move::Act(index))).collect()
    }

    fn advance(&mut self, actor: usize, next: Move) {
        self.busy_at = self.world.elapsed();
        let turn_count = self.chooser.made.order.len().saturating_sub(self.resume_count);
        match next {
            Move::Start => {
                self.actors[actor].phase = Phase::Running;
                self.wake(actor, Wake::Start);
            }
            Move::Resume(connection) => {
                self.resume_count += 1;
                self.apply(actor, Action::Resume(connection));
            }
            Move::Act(_) if self.tallies[actor].commit_count >= self.plan.commit_limits[actor] => {
                self.stop(actor)
            }
            Move::Act(_)
                if turn_count > self.options.max_statements.saturating_add(self.options.clients.len()) =>
            {
                self.fail_as_endless(actor);
            }
            Move::Act(index) => {
                let pending = self.actors[actor].ready.remove(index);
                self.act(actor, pending);
            }
        }
    }

    fn act(&mut self, actor: usize, Pending { mut action, ticket }: Pending) {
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
            let is_statement = matches!(request.call, Call::Execute(_) | Call::ExecuteMany(_));
            request.fault = self.chooser.fault(&self.options, place, role, is_statement);
            request.pauses = role.can_pause && request.fault.is_none();
        }
        self.tallies[actor].statement_count += 1;
        self.apply(actor, action);
    }
}

impl Pending {
    fn sleep_end(&self) -> Option<Micros> {
        if let Action::Sleep { until, .. } = self.action { Some(until) } else { None }
    }
}
