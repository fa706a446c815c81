//! Moves index builds and base backups to the hour in which they cost statements the least. Waiting costs, too: statements run without
//! their index meanwhile. So an index that a nightly job needs is built before that job, and one that all statements need at once.

use super::history::Metric;
use super::{Action, HOUR_MICROS, clock_time};
use crate::state::database::DatabaseState;
use crate::state::settings::tuning::{Feature, MonitorPart, Overrides};
use crate::state::statement_log::days::DAY_MICROS;
use crate::state::tuning_hooks::TuningHooks as _;
use crate::tuning::Tuner;
use crate::tuning::advisor::{Advice, Effect};
use crate::tuning::decisions::{Decision, Undo};
use orrery_base::stored;
use orrery_base::time::Micros;
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_learn::forecast::DAY_HOURS;
use std::collections::BTreeMap;

pub(in crate::tuning) const BACKUP: &str = "base backup";
/// The assumed speed of a base backup: 50 MB a second.
const BACKUP_BYTES_PER_MICRO: u64 = 50;
/// For this long after its time a job is not postponed again.
const DUE_MICROS: Micros = 2 * HOUR_MICROS;

/// When each job may start.
#[derive(Default)]
pub(super) struct Postponed {
    until: BTreeMap<String, Micros>,
}
stored!(Postponed { until });

struct Job<'a> {
    name: &'a str,
    micros: u64,
    delay_max: Micros,
    /// What statements gain once it is done.
    effects: &'a [Effect],
}

impl Tuner {
    pub(in crate::tuning) fn postpones_build(
        &self,
        db: &DatabaseState,
        advice: &Advice,
        now: Micros,
    ) -> bool {
        self.sample(db, now);
        let name = &format!("index {}", advice.candidate.name);
        self.postpones(
            Job { name, micros: advice.build_micros, delay_max: DAY_MICROS, effects: &advice.effects },
            now,
        )
    }

    pub(in crate::tuning) fn postpones_base_backup(
        &self,
        db: &DatabaseState,
        now: Micros,
        delay_max: Micros,
    ) -> bool {
        let micros = db.store.pages().live_bytes() / BACKUP_BYTES_PER_MICRO;
        self.postpones(Job { name: BACKUP, micros, delay_max, effects: &[] }, now)
    }

    /// Starts a tuning round if the time of a build has come since `since`. The archive asks for its backups by itself.
    pub(super) fn start_postponed(&self, since: Micros, now: Micros) {
        let mut is_due = false;
        for (_, until) in self
            .monitor()
            .postponed
            .until
            .iter_mut()
            .filter(|it| it.0 != BACKUP && (since + 1..=now).contains(it.1))
        {
            // Without a timer the monitor may wake late, and the build must not be postponed for ever.
            (*until, is_due) = (now - now % HOUR_MICROS, true);
        }
        if is_due {
            self.start_round();
        }
    }

    pub(super) fn stop_postponing(&self, job: String, now: Micros) {
        self.monitor().postponed.until.insert(job, now);
        self.start_round();
    }

    fn start_round(&self) {
        let switches = self.switches(Overrides::default());
        if switches.is_auto() && switches.has(Feature::Indexes) {
            self.alarm.ring();
        }
    }

    fn postpones(&self, job: Job<'_>, now: Micros) -> bool {
        if !self.runs(MonitorPart::QuietHours) {
            return false;
        }
        // A time beyond the next day is from before the clock was set back.
        let current = now.saturating_sub(DUE_MICROS)..now.saturating_add(DAY_MICROS);
        self.monitor().postponed.until.retain(|_, until| current.contains(until));
        if let Some(until) = self.monitor().postponed.until.get(job.name) {
            return now < *until;
        }
        let Some(question) = self.question_of_hour(&job, now).filter(|it| it.answer() > 0) else {
            return false;
        };
        let [busy, quiet] =
            [0, question.answer()].map(|at| question.alternatives[at].facts.value("load") as f64 / 1e3);
        let until = (now / HOUR_MICROS + question.answer() as u64) * HOUR_MICROS;
        self.monitor().postponed.until.insert(job.name.to_owned(), until);
        self.state().decisions.add(Decision {
            reason: format!(
                "it takes about {:.1} s; {busy:.2} statements are forecast to run at once in this hour, and {quiet:.2} then",
                job.micros as f64 / 1e6
            ),
            undo: Undo::Monitor(Action::Postpone { job: job.name.to_owned() }),
            ..Decision::new(now, job.name, question)
        });
        true
    }

    /// Alternative n is to start in n hours. Statements are taken to wait through that hour, too.
    fn question_of_hour(&self, job: &Job<'_>, now: Micros) -> Option<Question> {
        let busy = self.next_day(Metric::BusyMicros, now)?;
        let calls = Vec::from_iter(job.effects.iter().map(|it| self.expected_calls(it, now)));
        let (mut alternatives, mut waiting) = (Vec::new(), 0_u64);
        for (at, hour) in
            (now / HOUR_MICROS..=now.saturating_add(job.delay_max) / HOUR_MICROS).enumerate().take(DAY_HOURS)
        {
            let lost = job.effects.iter().zip(&calls).map(|(it, calls)| {
                calls[at].saturating_mul(it.before_micros.saturating_sub(it.after_micros))
            });
            waiting = lost.fold(waiting, u64::saturating_add);
            let facts = Facts::default().one("load", busy[at] / (HOUR_MICROS / 1000));
            alternatives.push(match at {
                0 => Alternative::new("start now", facts),
                _ => Alternative::new(
                    format!("start at {}", clock_time(hour)),
                    facts.one("waiting_micros", waiting),
                ),
            });
        }
        Some(Question {
            rule: Rule::QuietHour,
            known: Facts::default().one("job_micros", job.micros),
            alternatives,
        })
    }

    /// A statement without a forecast is expected to go on at its mean rate.
    fn expected_calls(&self, effect: &Effect, now: Micros) -> [u64; DAY_HOURS] {
        let metric = Metric::StatementCalls { id: effect.statement };
        if let Some(mut calls) = self.next_day(metric, now) {
            let made = self.monitor().history.hourly.get(&metric).map_or(0, |it| it.at(now / HOUR_MICROS));
            calls[0] = calls[0].saturating_sub(made);
            return calls;
        }
        let logged = self.statements.list().into_iter().find(|it| it.id == effect.statement);
        let age = logged.map_or(0, |it| now.saturating_sub(it.record().counters.first_seen));
        [(effect.calls.saturating_sub(1).saturating_mul(HOUR_MICROS) / age.max(1)).min(u32::MAX.into());
            DAY_HOURS]
    }
}
