//! The scheduler's choices: drawn from a seed, or repeated from a list that shrinking has edited.

use crate::options::{Fault, Options};
use crate::script::{Injection, Origin};
use crate::world::Role;
use orrery_base::rng::Rng;

/// After so many turns in a row another client runs, because this one may be polling for it.
const STREAK_MAX: usize = 200;

#[derive(Clone)]
pub(crate) struct Plan {
    pub origin: Origin,
    /// For each actor, after how many acknowledged commits it is stopped. With 0 it does not run.
    pub commit_limits: Vec<usize>,
    pub schedule: Schedule,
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
    pub order: Vec<usize>,
    /// Each with an actor and the number of its statement.
    pub faults: Vec<((usize, usize), Injection)>,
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

    /// Chooses among those that are ready, which are in ascending order.
    pub fn client(&mut self, ready: &[usize], is_at_commit: impl Fn(usize) -> bool) -> usize {
        let last = self.made.order.last().copied().unwrap_or(0);
        if let Some(queue) = &mut self.queue {
            if self.rng.chance(1, if is_at_commit(last) { 2 } else { 10 }) {
                queue.sort_by_key(|it| *it == last);
            }
            let chosen = *queue.iter().find(|it| ready.contains(it)).expect("the queue has every actor");
            self.made.order.push(chosen);
            return chosen;
        }
        let chosen = match &self.schedule {
            Schedule::Drawn { .. } if ready.contains(&last) && self.rng.chance(self.stay_percent, 100) => {
                last
            }
            Schedule::Drawn { .. } => {
                let lots = ready.iter().flat_map(|it| std::iter::repeat_n(*it, self.weights[*it] as usize));
                *self.rng.pick(&Vec::from_iter(lots))
            }
            Schedule::Listed(choices) => {
                let mut rest = choices.order[self.next_listed..].iter();
                let listed = rest.find(|it| ready.contains(it));
                self.next_listed = choices.order.len() - rest.len();
                let streak =
                    self.made.order.iter().rev().take(STREAK_MAX).take_while(|it| **it == last).count();
                let first = last + usize::from(streak == STREAK_MAX);
                *listed.or(ready.iter().find(|it| **it >= first)).unwrap_or(&ready[0])
            }
        };
        self.made.order.push(chosen);
        chosen
    }

    pub fn fault(&mut self, options: &Options, place: (usize, usize), role: Role) -> Option<Injection> {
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
            Injection::SerializationFailure => role.writes || role.commits,
            Injection::Deadlock => role.writes,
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
