//! Recurring jobs: statements that come back after a long pause, such as a monthly report. Their indexes look unused in between, and
//! would be dropped before each run and built again after it.

use crate::state::statement_log::days::DAY_MICROS;
use crate::state::statement_log::usage::StatementUsage;
use crate::tuning::Tuner;
use orrery_base::stored;
use orrery_base::time::Micros;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// From nightly to quarterly.
const PAUSE_MICROS: RangeInclusive<Micros> = DAY_MICROS / 2..=100 * DAY_MICROS;
const JOB_COUNT_MAX: usize = 256;

/// Until when each statement is expected again: one and a half of its pauses after it ran.
#[derive(Default)]
pub(super) struct Jobs {
    expected_until: BTreeMap<u64, Micros>,
}
stored!(Jobs { expected_until });

impl Jobs {
    pub(super) fn observe(&mut self, statement: &StatementUsage) {
        let pause = statement.last_seen.saturating_sub(statement.before.last_seen);
        if statement.before.calls == 0 || statement.tables.is_empty() || !PAUSE_MICROS.contains(&pause) {
            return;
        }
        let until = self.expected_until.entry(statement.logged.id).or_default();
        *until = statement.last_seen.saturating_add(pause + pause / 2).max(*until);
        if self.expected_until.len() > JOB_COUNT_MAX
            && let Some((&soonest, _)) = self.expected_until.iter().min_by_key(|it| it.1)
        {
            self.expected_until.remove(&soonest);
        }
    }
}

impl Tuner {
    /// The indexes that expected jobs have read, or that were built for them.
    pub(in crate::tuning) fn indexes_of_recurring_jobs(&self, now: Micros) -> BTreeSet<String> {
        let jobs = self.monitor().recurring.expected_until.clone();
        let is_expected = |id| jobs.get(&id).is_some_and(|until| now < *until);
        let mut names = BTreeSet::new();
        for logged in self.statements.list().iter().filter(|it| is_expected(it.id)) {
            names.extend(logged.record().history.plans.last().into_iter().flat_map(|it| it.indexes.clone()));
        }
        let state = self.state();
        let built = state.trials.iter().filter(|it| it.effects.iter().any(|it| is_expected(it.statement)));
        names.extend(built.map(|it| it.index.clone()));
        names
    }
}
