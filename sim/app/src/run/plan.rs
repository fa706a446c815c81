//! The scheduler's choices: drawn from a seed, or repeated from a list that shrinking has edited.

use crate::options::{Fault, Options};
use crate::script::{Injection, Origin};
use crate::world::{Role, Template};
use orrery_base::rng::Rng;
use std::sync::Arc;

/// After so many turns in a row another client runs, because this one may be polling for it.
const STREAK_MAX: usize = 200;

#[derive(Clone)]
pub(crate) struct Plan {
    pub purpose: Purpose,
    pub origin: Origin,
    pub template: Option<Arc<Template>>,
    /// For each actor, after how many acknowledged commits it is stopped. With 0 it does not run.
    pub commit_limits: Vec<usize>,
    pub schedule: Schedule,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Purpose {
    Test,
    /// A variation of a run that has failed.
    Shrinking,
    /// Its only actor makes the template.
    Migration,
    /// Its only actor never ends. It answers drivers that connect between runs, as a pool does when it is made.
    Standby,
}

impl Plan {
    /// A run of only the first of so many actors, on an empty database.
    pub fn solo(purpose: Purpose, actor_count: usize, is_cluster: bool) -> Plan {
        let commit_limits = (0..actor_count).map(|actor| if actor == 0 { usize::MAX } else { 0 }).collect();
        let schedule = Schedule::Listed(Choices::default());
        Plan { purpose, origin: Origin::of_migration(is_cluster), template: None, commit_limits, schedule }
    }
}

#[derive(Clone)]
pub(crate) enum Schedule {
    Drawn {
        seed: u64,
        fault_count_max: usize,
    },
    /// When the list ends, each client runs to its end in turn.
    Listed(Choices),
}

#[derive(Clone, Default)]
pub(crate) struct Choices {
    /// Whose turn it was.
    pub order: Vec<Choice>,
    /// Each with an actor and the number of its statement.
    pub faults: Vec<((usize, usize), Injection)>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Choice {
    pub actor: usize,
    /// Which of the actor's ready actions goes, counted from the newest. Always taking the newest finishes one task before the next.
    pub age: usize,
}

impl Choices {
    /// The order, cut wherever another client or another of its tasks goes on.
    pub fn stretches(&self) -> Vec<&[Choice]> {
        self.order.chunk_by(|before, choice| before.actor == choice.actor && choice.age == 0).collect()
    }
}

pub(super) struct Chooser {
    schedule: Schedule,
    rng: Rng,
    /// Seeds differ in these, because some bugs need many switches and others one client that lags far behind.
    stay_percent: u64,
    weights: Vec<u64>,
    /// Odd seeds run the first client of this queue that is ready, and now and then send it to the back. Whole transactions of others
    /// then pass between two of its statements, which independent draws almost never give.
    queue: Option<Vec<usize>>,
    fault_percent: u64,
    next_listed: usize,
    pub made: Choices,
}

impl Chooser {
    pub fn new(plan: &Plan) -> Chooser {
        let seed = if let Schedule::Drawn { seed, .. } = plan.schedule { seed } else { 0 };
        let mut rng = Rng::fork(seed, "clients");
        let mut queue = Vec::from_iter(0..plan.commit_limits.len());
        Rng::fork(seed, "queue").shuffle(&mut queue);
        Chooser {
            queue: (seed % 2 == 1).then_some(queue),
            schedule: plan.schedule.clone(),
            stay_percent: *rng.pick(&[0, 0, 50, 85]),
            weights: plan.commit_limits.iter().map(|_| *rng.pick(&[1, 6, 6])).collect(),
            fault_percent: *rng.pick(&[0, 1, 4, 10, 10]),
            rng,
            next_listed: 0,
            made: Choices::default(),
        }
    }

    /// Chooses among the clients that are ready, which are in ascending order, and among the actions of the chosen one.
    pub fn choose(
        &mut self,
        ready: &[usize],
        is_at_commit: impl Fn(usize) -> bool,
        action_count: impl Fn(usize) -> usize,
    ) -> Choice {
        let last = self.made.order.last().map_or(0, |choice| choice.actor);
        let choice = match &self.schedule {
            Schedule::Drawn { .. } => {
                let actor = self.draw_client(ready, last, is_at_commit);
                let count = action_count(actor) as u64;
                let stay_percent = if self.queue.is_some() { 75 } else { self.stay_percent };
                let stays = count <= 1 || self.rng.chance(stay_percent, 100);
                Choice { actor, age: if stays { 0 } else { self.rng.below(count) as usize } }
            }
            Schedule::Listed(choices) => {
                let mut rest = choices.order[self.next_listed..].iter();
                let listed = rest.find(|choice| ready.contains(&choice.actor)).copied();
                self.next_listed = choices.order.len() - rest.len();
                let recent = self.made.order.iter().rev().take(STREAK_MAX);
                let is_polling = recent.take_while(|choice| choice.actor == last).count() == STREAK_MAX;
                let first = last + usize::from(is_polling);
                let actor = *ready.iter().find(|actor| **actor >= first).unwrap_or(&ready[0]);
                let choice = listed.unwrap_or(Choice { actor, age: if is_polling { usize::MAX } else { 0 } });
                Choice { age: choice.age.min(action_count(choice.actor).saturating_sub(1)), ..choice }
            }
        };
        self.made.order.push(choice);
        choice
    }

    fn draw_client(&mut self, ready: &[usize], last: usize, is_at_commit: impl Fn(usize) -> bool) -> usize {
        if let Some(queue) = &mut self.queue {
            if self.rng.chance(1, if is_at_commit(last) { 2 } else { 10 }) {
                queue.sort_by_key(|it| *it == last);
            }
            return *queue.iter().find(|it| ready.contains(it)).expect("the queue has every actor");
        }
        if ready.contains(&last) && self.rng.chance(self.stay_percent, 100) {
            return last;
        }
        let lots = ready.iter().flat_map(|it| std::iter::repeat_n(*it, self.weights[*it] as usize));
        *self.rng.pick(&Vec::from_iter(lots))
    }

    pub fn fault(
        &mut self,
        options: &Options,
        place: (usize, usize),
        role: Role,
        is_statement: bool,
    ) -> Option<Injection> {
        let injection = match &self.schedule {
            Schedule::Listed(choices) => choices.faults.iter().find(|it| it.0 == place)?.1,
            Schedule::Drawn { fault_count_max, .. } => {
                // Most bugs of error handling are at commits.
                let percent = self.fault_percent * if role.commits { 5 } else { 1 };
                let is_allowed = !options.faults.is_empty() && self.made.faults.len() < *fault_count_max;
                (is_allowed && self.rng.chance(percent, 100)).then(|| self.draw(&options.faults))?
            }
        };
        let fits = match injection {
            Injection::Crash(_) | Injection::Failover(_) => true,
            Injection::LostRequest | Injection::LostAnswer | Injection::DiskFull => role.commits,
            Injection::SerializationFailure => {
                is_statement && (role.writes || role.commits && role.ends_block)
            }
            Injection::Deadlock => is_statement && role.writes,
        };
        self.made.faults.extend(fits.then_some((place, injection)));
        fits.then_some(injection)
    }

    fn draw(&mut self, faults: &[Fault]) -> Injection {
        let rng = &mut self.rng;
        // A commit's fate is decided in its first few steps. A cluster takes more to tell all nodes.
        let step_count_max = if faults.contains(&Fault::Failover) && rng.chance(1, 2) { 24 } else { 6 };
        match rng.pick(faults) {
            Fault::Crash => Injection::Crash(rng.below(step_count_max) as u8),
            Fault::Failover => Injection::Failover(rng.below(step_count_max) as u8),
            Fault::UnknownCommit => *rng.pick(&[Injection::LostRequest, Injection::LostAnswer]),
            Fault::Conflict => *rng.pick(&[Injection::SerializationFailure, Injection::Deadlock]),
            Fault::DiskFull => Injection::DiskFull,
        }
    }
}
