//! The monitor (`docs/operating/forecasts.md`). Every five minutes it adds a sample to the metrics [`history`], checks for [`alerts`], and in `auto`
//! mode acts: it warms the caches up ([`warm_up`]), starts postponed jobs ([`quiet_hours`]) and tries other settings ([`experiments`]).
//!
//! - MONITOR1: all that it keeps is bounded, and holds no literal and no key.
//! - MONITOR2: it belongs to one node, and commits nothing.
//! - MONITOR3: it causes at most one checkpoint an hour: only if statements ran, and only on a server or in `auto` mode.
//! - MONITOR4: it neither judges nor acts on a step that it has seen only a part of.

mod alerts;
mod anomalies;
mod exhaustion;
mod experiments;
mod forecasts;
mod health;
mod history;
mod quiet_hours;
mod recurring;
mod sampling;
mod series;
mod warm_plans;
mod warm_up;

pub(super) use quiet_hours::BACKUP;

use super::Tuner;
use crate::state::database::DatabaseState;
use crate::state::jobs::Job;
use crate::state::settings::tuning::{Feature, MonitorPart, Overrides};
use crate::state::statement_log::usage::STEP_MICROS;
use crate::state::tuning_hooks::TuningHooks as _;
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Cx, stored};
use orrery_store::Parameter;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard};
use std::task::Poll;

const SECOND_MICROS: Micros = 1_000_000;
const HOUR_MICROS: Micros = 3600 * SECOND_MICROS;

/// See the module.
#[derive(Default)]
pub(super) struct Monitor {
    /// The bits of the parts that are switched off.
    off: u8,
    history: history::History,
    alerts: alerts::Alerts,
    detectors: anomalies::Detectors,
    growth: exhaustion::Trends,
    warm_up: warm_up::WarmUp,
    postponed: quiet_hours::Postponed,
    recurring: recurring::Jobs,
    experiments: experiments::Experiments,
    sampler: sampling::Sampler,
}
stored!(Monitor { off, history, alerts, detectors, growth, warm_up, postponed, recurring, experiments; sampler });

/// What REVERT DECISION takes back.
#[derive(Clone)]
pub(super) enum Action {
    /// The warm-up before this hour of the day, or after a restart.
    WarmUp {
        hour: Option<u64>,
    },
    Postpone {
        job: String,
    },
    /// `other` is the level that lost.
    Setting {
        parameter: Parameter,
        other: i8,
    },
}
stored!(enum Action { 0 = WarmUp { hour }, 1 = Postpone { job }, 2 = Setting { parameter, other } });

impl Monitor {
    pub(super) fn is_on(&self, part: MonitorPart) -> bool {
        self.off & part as u8 == 0
    }

    pub(super) fn switch(&mut self, part: MonitorPart, is_on: bool) {
        self.off = if is_on { self.off & !(part as u8) } else { self.off | part as u8 };
    }

    /// Lets a part take the decisions again that a user has reverted.
    pub(super) fn forget_reverts(&mut self, part: MonitorPart) {
        match part {
            MonitorPart::WarmUp => self.warm_up.reverted.clear(),
            MonitorPart::Memory => self.experiments.held.clear(),
            MonitorPart::History | MonitorPart::Alerts | MonitorPart::QuietHours => {}
        }
    }
}

impl Tuner {
    pub(super) fn monitor(&self) -> MutexGuard<'_, Monitor> {
        lock(&self.monitor)
    }

    /// Whether a part is switched on, with all that it needs.
    fn runs(&self, part: MonitorPart) -> bool {
        let (switches, monitor) = (self.switches(Overrides::default()), self.monitor());
        let has_history = switches.has(Feature::Log) && monitor.is_on(MonitorPart::History);
        monitor.is_on(part)
            && match part {
                MonitorPart::History => has_history,
                MonitorPart::Alerts => !switches.is_off(),
                MonitorPart::WarmUp | MonitorPart::QuietHours | MonitorPart::Memory => {
                    has_history && switches.is_auto()
                }
            }
    }

    /// It is part of the background task and never returns. What fails is tried again in a later step.
    pub(super) async fn monitor_in_background(&self, db: &Arc<DatabaseState>, cx: &Cx) {
        self.apply_levels(&db.store);
        let job = MonitorSteps {
            tuner: self,
            step: cx.now() / STEP_MICROS,
            is_whole: false,
            hourly: Hourly::default(),
        };
        db.best_effort(cx, "warm-up", self.warm_up_after_restart(db, cx).await);
        crate::state::jobs::keep_running(job, db, cx).await
    }

    async fn end_of_step(&self, db: &DatabaseState, cx: &Cx, step: u64) {
        std::future::poll_fn(|context| {
            if cx.now() / STEP_MICROS != step {
                return Poll::Ready(());
            }
            self.statements.alarm.set(step, context.waker());
            if db.has_timer() {
                cx.wake_no_later_than((step + 1).saturating_mul(STEP_MICROS));
            }
            Poll::Pending
        })
        .await
    }

    pub(super) fn revert_action(&self, db: &DatabaseState, action: Action, now: Micros) {
        match action {
            Action::WarmUp { hour } => drop(self.monitor().warm_up.reverted.insert(hour)),
            Action::Postpone { job } => self.stop_postponing(job, now),
            Action::Setting { parameter, other } => {
                self.monitor().experiments.hold(parameter, other);
                self.apply_levels(&db.store);
            }
        }
    }
}

struct MonitorSteps<'a> {
    tuner: &'a Tuner,
    step: u64,
    /// The monitor has seen this step from its start.
    is_whole: bool,
    hourly: Hourly,
}

impl Job for MonitorSteps<'_> {
    const NAME: &'static str = "monitor";

    async fn due(&mut self, db: &Arc<DatabaseState>, cx: &Cx) {
        self.tuner.end_of_step(db, cx, self.step).await
    }

    async fn run(&mut self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        let tuner = self.tuner;
        let now = cx.now();
        let period = tuner.finish_step(db, now);
        let step = std::mem::replace(&mut self.step, now / STEP_MICROS);
        let was_whole = std::mem::replace(&mut self.is_whole, self.step > step);
        if !was_whole || !self.is_whole {
            return Ok(());
        }
        tuner.sample_gauges(db, now);
        tuner.detect_anomalies(&period, now);
        tuner.check_health(db, now);
        tuner.check_capacity(db, now);
        tuner.start_postponed(step * STEP_MICROS, now);
        let recorded = tuner.record_working_set(db, cx, step * STEP_MICROS, period.total.calls).await;
        self.hourly.unsaved_calls += period.total.calls;
        tuner.experiment(&db.store, period, now);
        self.hourly.run(tuner, db, cx).await;
        recorded.and(tuner.warm_up_before_peak(db, cx).await)
    }
}

/// The work that is done once an hour.
#[derive(Default)]
struct Hourly {
    hour: Option<u64>,
    unsaved_calls: u64,
}

impl Hourly {
    async fn run(&mut self, tuner: &Tuner, db: &Arc<DatabaseState>, cx: &Cx) {
        let may_write = db.is_served() || tuner.switches(Overrides::default()).is_auto();
        let saves = self.unsaved_calls > 0 && may_write && tuner.runs(MonitorPart::History);
        tuner.has_learned.fetch_or(saves, Ordering::Relaxed);
        // At half past: peaks begin on the hour, and a checkpoint may move the pages that were loaded for one.
        let hour = cx.now().saturating_add(HOUR_MICROS / 2) / HOUR_MICROS;
        if self.hour.replace(hour) == Some(hour) {
            return;
        }
        tuner.statements.forget_tables();
        db.best_effort(cx, "forecasts", tuner.check_exhaustion(db, cx).await);
        tuner.advise_replicas(db, cx.now());
        if saves && db.best_effort(cx, "checkpoint", tuner.save(db, cx).await).is_some() {
            self.unsaved_calls = 0;
        }
    }
}

/// An hour since 1970 as a time of day.
fn clock_time(hour: u64) -> String {
    format!("{:02}:00 UTC", hour % 24)
}
