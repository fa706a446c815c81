//! Makes a failing run smaller: fewer faults, clients, transactions and switches between clients. Each candidate runs the user's
//! code again, so the result is a run that this code can really have.
//!
//! An invariant such as "the counter is 3" also fails when a client is left out. So less work is accepted only if the same work passes
//! when the clients run one after another without faults.

use crate::options::Level;
use crate::run::{Cause, Choice, Choices, Plan, Purpose, Record, Schedule};
use crate::search::Runner;

/// Shrinking ends after so many steps in all its runs.
const STEP_BUDGET: usize = 30_000;
/// Fresh schedules that are tried where the old one does not fail any more.
pub(crate) const RETRY_COUNT: u64 = 16;

pub(crate) struct Shrunk {
    pub record: Record,
    /// It needs neither concurrency nor faults.
    pub fails_serially: bool,
    /// How often each actor commits when nothing disturbs it.
    pub serial_commit_counts: Vec<usize>,
    /// For each stronger isolation level that was tried, whether the failure was gone.
    pub levels: Vec<(Level, bool)>,
}

struct Shrinker<'a> {
    runner: &'a Runner,
    best: Record,
    step_count: usize,
    fails_serially: bool,
}

pub(crate) async fn shrink(runner: &Runner, mut record: Record) -> Shrunk {
    record.plan.purpose = Purpose::Shrinking;
    if record.signature().is_some_and(|it| matches!(it.0, Cause::Setup | Cause::Simulation)) {
        return Shrunk {
            record,
            fails_serially: false,
            serial_commit_counts: Vec::new(),
            levels: Vec::new(),
        };
    }
    let mut shrinker = Shrinker { runner, best: record, step_count: 0, fails_serially: false };
    let serial = runner.run(shrinker.listed(Choices::default())).await;
    if serial.signature() == shrinker.best.signature() {
        (shrinker.best, shrinker.fails_serially) = (serial, true);
    }
    while shrinker.drop_fault().await || shrinker.drop_work().await {}
    let serial = runner.run(shrinker.listed(Choices::default())).await;
    // Another client's failure may have hidden that until the client was dropped.
    shrinker.fails_serially |= serial.signature() == shrinker.best.signature();
    if shrinker.best.statement_count() > serial.statement_count() || shrinker.best.choices.faults.len() > 1 {
        shrinker.redraw().await;
    }
    while shrinker.drop_task_switch().await || shrinker.drop_switch().await {}
    shrinker.interrupt_once().await;
    let levels = shrinker.try_levels().await;
    let serial_commit_counts = serial.actors.iter().map(|it| it.commit_count).collect();
    Shrunk { record: shrinker.best, fails_serially: shrinker.fails_serially, serial_commit_counts, levels }
}

fn cost(record: &Record) -> [usize; 4] {
    let switch_count = record.choices.stretches().len();
    [record.choices.faults.len(), record.client_count(), record.statement_count(), switch_count]
}

impl Shrinker<'_> {
    fn listed(&self, choices: Choices) -> Plan {
        Plan { schedule: Schedule::Listed(choices), ..self.best.plan.clone() }
    }

    /// The best schedule so far, then fresh ones.
    fn schedules(&self) -> Vec<Schedule> {
        let fault_count_max = self.best.choices.faults.len();
        let drawn = (0..RETRY_COUNT).map(|index| Schedule::Drawn { seed: !index, fault_count_max });
        [Schedule::Listed(self.best.choices.clone())].into_iter().chain(drawn).collect()
    }

    /// `None` once the budget is used up, and for a run that did not end, as when a client waits for one that is left out.
    async fn run(&mut self, plan: Plan) -> Option<Record> {
        if self.step_count > STEP_BUDGET || self.runner.is_overdue() {
            return None;
        }
        let record = self.runner.run(plan).await;
        self.step_count += record.events.len() + record.actors.len();
        Some(record).filter(|record| !record.is_abandoned)
    }

    /// Keeps the run of this plan if it fails in the same way and is smaller.
    async fn attempt(&mut self, plan: Plan) -> bool {
        match self.run(plan).await {
            Some(record)
                if record.signature() == self.best.signature() && cost(&record) < cost(&self.best) =>
            {
                self.best = record;
                true
            }
            _ => false,
        }
    }

    async fn drop_fault(&mut self) -> bool {
        for index in 0..self.best.choices.faults.len() {
            let mut choices = self.best.choices.clone();
            let (place, _) = choices.faults.remove(index);
            if self.attempt(self.listed(choices.clone())).await {
                return true;
            }
            // The client's next fault may have hit the retry, which is gone now. So it takes this one's place.
            if let Some(next) = choices.faults[index..].iter_mut().find(|it| it.0.0 == place.0) {
                next.0 = place;
                if self.attempt(self.listed(choices)).await {
                    return true;
                }
            }
        }
        false
    }

    /// Leaves a client out, or stops it after fewer commits.
    async fn drop_work(&mut self) -> bool {
        for client in self.best.clients().rev() {
            let count = self.best.actors[client].commit_count;
            let mut limits = vec![0, 1, count / 2, count.saturating_sub(1)];
            limits.retain(|it| *it < count.max(1).min(self.best.plan.commit_limits[client]));
            // Stopping a client closes its connections, which must be its own.
            limits.retain(|limit| *limit == 0 || !self.best.has_guesses);
            limits.dedup();
            for limit in limits {
                let mut plan = self.listed(Choices::default());
                plan.commit_limits[client] = limit;
                if self.attempt_less(plan).await {
                    return true;
                }
            }
        }
        false
    }

    async fn attempt_less(&mut self, serial: Plan) -> bool {
        let mut control = serial.clone();
        if self.fails_serially {
            // No serial run passes, so the control is one without clients.
            control.commit_limits[self.best.clients()].fill(0);
        }
        let cause = self.best.signature().map(|it| it.0);
        // A client that is cut short may leave half of its work, which shows only when it is the one that gets the work.
        let is_cut_short = |client: &usize| (1..usize::MAX).contains(&control.commit_limits[*client]);
        let firsts = self.best.clients().skip(1).filter(is_cut_short);
        let orders = firsts.map(|actor| vec![Choice { actor, age: 0 }]).chain([Vec::new()]);
        for order in Vec::from_iter(orders) {
            let schedule = Schedule::Listed(Choices { order, faults: Vec::new() });
            let record = self.run(Plan { schedule, ..control.clone() }).await;
            if record.is_none_or(|it| it.signature().map(|it| it.0) == cause) {
                return false;
            }
        }
        let client_count = serial.commit_limits[self.best.clients()].iter().filter(|it| **it > 0).count();
        let has_one_schedule = client_count <= usize::from(self.best.choices.faults.is_empty());
        if self.fails_serially || has_one_schedule {
            return self.fails_serially && self.attempt(serial).await;
        }
        for schedule in self.schedules() {
            if self.attempt(Plan { schedule, ..serial.clone() }).await {
                return true;
            }
        }
        false
    }

    /// Another order may need fewer retries or faults.
    async fn redraw(&mut self) {
        for schedule in self.schedules().into_iter().skip(1) {
            self.attempt(Plan { schedule, ..self.best.plan.clone() }).await;
        }
    }

    /// Joins two stretches of one client's turns, at the place of the first or of the second.
    async fn drop_switch(&mut self) -> bool {
        let choices = self.best.choices.clone();
        let (stretches, faults) = (choices.stretches(), &choices.faults);
        for (first, stretch) in stretches.iter().enumerate() {
            let Some(second) =
                (first + 1..stretches.len()).find(|at| stretches[*at][0].actor == stretch[0].actor)
            else {
                continue;
            };
            for (from, to) in [(second, first), (first, second)] {
                let mut joined = stretches.clone();
                let moved = joined.remove(from);
                joined.insert(to, moved);
                if self.attempt(self.listed(Choices { order: joined.concat(), faults: faults.clone() })).await
                {
                    return true;
                }
            }
        }
        false
    }

    /// Lets a client stay with its newest task, where it switched to another.
    async fn drop_task_switch(&mut self) -> bool {
        for index in 0..self.best.choices.order.len() {
            let mut choices = self.best.choices.clone();
            if std::mem::take(&mut choices.order[index].age) > 0 && self.attempt(self.listed(choices)).await {
                return true;
            }
        }
        false
    }

    /// Tries the order that is easiest to read: one of two clients runs whole in the middle of the other.
    async fn interrupt_once(&mut self) {
        let Choices { order, faults } = self.best.choices.clone();
        let stretches = Vec::from_iter(self.best.choices.stretches().iter().map(|stretch| stretch[0].actor));
        let (2, &[first, second, _, _, ..]) = (self.best.client_count(), &stretches[..]) else { return };
        for (outer, inner) in [(first, second), (second, first)] {
            for turn_count in 2..order.iter().filter(|choice| choice.actor == outer).count() {
                let order = [
                    vec![Choice { actor: outer, age: 0 }; turn_count],
                    vec![Choice { actor: inner, age: 0 }],
                ]
                .concat();
                if self.attempt(self.listed(Choices { order, faults: faults.clone() })).await {
                    return;
                }
            }
        }
    }

    /// Finds the weakest default isolation level at which the failure is gone.
    async fn try_levels(&self) -> Vec<(Level, bool)> {
        let is_race = matches!(
            self.best.signature(),
            Some((Cause::Client | Cause::Invariant, _, code)) if !code.is_some_and(|it| it.starts_with("40") || it == "55P03")
        );
        let mut levels = Vec::new();
        if !is_race || self.fails_serially || !self.best.choices.faults.is_empty() {
            return levels;
        }
        for level in [Level::RepeatableRead, Level::Serializable] {
            if level > self.best.plan.origin.isolation
                && levels.iter().all(|it| !it.1)
                && !self.runner.is_overdue()
            {
                levels.push((level, self.is_gone_at(level).await));
            }
        }
        levels
    }

    async fn is_gone_at(&self, level: Level) -> bool {
        for schedule in self.schedules() {
            let mut plan = Plan { schedule, ..self.best.plan.clone() };
            plan.origin.isolation = level;
            if self.runner.run(plan).await.signature() == self.best.signature() {
                return false;
            }
        }
        true
    }
}
