//! Alerts about unusual load, latency and errors. The detectors watch the whole database, and the statement whose change explains the
//! most is named.

use super::sampling::Period;
use super::{HOUR_MICROS, SECOND_MICROS};
use crate::state::monitoring::{Alert, AlertKind};
use crate::state::settings::tuning::MonitorPart;
use crate::state::statement_log::usage::{STEP_MICROS, StatementUsage, Usage};
use crate::state::statement_log::{Counters, LoggedStatement};
use crate::tuning::Tuner;
use orrery_base::stored;
use orrery_base::time::Micros;
use orrery_learn::anomaly::{Anomaly, Detector, HOLD_COUNT};
use orrery_types::names;
use std::collections::BTreeMap;

/// Smaller changes in a step are not worth an alert: of calls, of errors, and of the time that one statement has lost.
const CALL_COUNT_MIN: u64 = 100;
const ERROR_COUNT_MIN: u64 = 10;
const LOST_MICROS_MIN: u64 = SECOND_MICROS;
const TEXT_BYTES_MAX: usize = 200;
/// These take as long as there is work for them, and the background task runs some itself.
const MAINTENANCE: [&str; 6] = ["analyze", "checkpoint", "create", "reindex", "tune", "vacuum"];

/// For each kind its detector, and when that last found something.
#[derive(Default)]
pub(super) struct Detectors {
    all: BTreeMap<AlertKind, (Detector, Micros)>,
}
stored!(Detectors { all });

impl Tuner {
    pub(super) fn detect_anomalies(&self, period: &Period, now: Micros) {
        let (total, has_history) = (period.total, self.runs(MonitorPart::History));
        for (kind, value) in [
            (AlertKind::Load, total.calls),
            (AlertKind::Latency, slowdown_per_mille(period)),
            (AlertKind::Errors, total.errors),
        ] {
            let (mut detector, mut found_at) =
                self.monitor().detectors.all.get(&kind).cloned().unwrap_or_default();
            let alert =
                has_history.then(|| detector.observe(value)).flatten().and_then(|anomaly| match kind {
                    AlertKind::Load => self.load_alert(period, anomaly, now),
                    _ if anomaly.value < anomaly.bound => None,
                    AlertKind::Latency => latency_alert(period, now),
                    _ => error_alert(period),
                });
            if alert.is_some() {
                found_at = now;
            }
            self.monitor().detectors.all.insert(kind, (detector, found_at));
            // An alert keeps the words of its onset: later the change is part of what is usual.
            let is_known =
                |new: &Alert| self.firing().iter().any(|it| (it.kind, &it.subject) == (kind, &new.subject));
            if alert.as_ref().map_or(now.abs_diff(found_at) > HOLD_COUNT * STEP_MICROS, |it| !is_known(it)) {
                self.update_alerts(&[kind], Vec::from_iter(alert), now);
            }
        }
    }

    fn load_alert(
        &self,
        period: &Period,
        Anomaly { value, bound, length }: Anomaly,
        now: Micros,
    ) -> Option<Alert> {
        let is_high = value > bound;
        // An average stays unusual for a while after the load has returned.
        if value.abs_diff(bound) * length < CALL_COUNT_MIN || is_high != (period.total.calls > bound) {
            return None;
        }
        let change = |logged: &LoggedStatement| {
            let (calls, before) = match period.statements.get(&logged.id) {
                Some(it) => (it.usage.calls, it.before),
                None => (0, logged.record().counters),
            };
            let usual = before.calls / (now.saturating_sub(before.first_seen) / STEP_MICROS).max(1);
            if is_high { calls.saturating_sub(usual) } else { usual.saturating_sub(calls) }
        };
        let culprit = self.statements.list().into_iter().max_by_key(|it| change(it))?;
        let (end, advice) = match is_high {
            true => (
                "most",
                "Find its sender in pg_stat_activity. If the load is wanted, see orrery.advice; if not, limit the role's rate.",
            ),
            false => (
                "least",
                "Check that the application is running and can connect, and look for waits in orrery.locks.",
            ),
        };
        let [value, bound] = [value, bound].map(|it| (it * SECOND_MICROS) as f64 / STEP_MICROS as f64);
        let message = format!(
            "{value:.1} statements a second over {} minutes, where {bound:.1} was the {end} so far; statement {} has changed most",
            length * STEP_MICROS / SECOND_MICROS / 60,
            culprit.id
        );
        Some(Alert::new(AlertKind::Load, subject(&culprit), message, advice))
    }
}

fn usual(before: &Counters) -> Usage {
    Usage { calls: before.timed_calls, micros: before.micros, ..Usage::default() }
}

/// The statements that have a usual time.
fn comparable(period: &Period) -> impl Iterator<Item = &StatementUsage> {
    let is_maintenance = |text: &str| text.split(' ').next().is_some_and(|it| MAINTENANCE.contains(&it));
    period.statements.values().filter(move |it| it.before.timed_calls > 0 && !is_maintenance(&it.logged.text))
}

/// What the statements that ran before took, by what they usually take. The mean latency would not do: it follows the mix of
/// statements, so one bulk load at night would hide every regression for weeks. A second is added to both, against an idle step's noise.
fn slowdown_per_mille(period: &Period) -> u64 {
    let (mut actual, mut expected) = (LOST_MICROS_MIN, LOST_MICROS_MIN);
    for statement in comparable(period) {
        actual = actual.saturating_add(statement.usage.micros);
        expected = expected.saturating_add(usual(&statement.before).micros_of(statement.usage.calls));
    }
    actual.saturating_mul(1000) / expected
}

/// One statement must have become half as slow again.
fn latency_alert(period: &Period, now: Micros) -> Option<Alert> {
    let lost =
        |it: &StatementUsage| it.usage.micros.saturating_sub(usual(&it.before).micros_of(it.usage.calls));
    let is_slower = |it: &&StatementUsage| lost(it) >= LOST_MICROS_MIN.max(it.usage.micros / 3);
    let StatementUsage { logged, usage, before, .. } =
        comparable(period).filter(is_slower).max_by_key(|it| lost(it))?;
    let [now_ms, usual_ms] = [*usage, usual(before)].map(|it| it.micros_of(1) as f64 / 1e3);
    let message = format!("statement {} takes {now_ms:.2} ms, and usually {usual_ms:.2} ms", logged.id);
    let advice = "Its plan is the same. Look for waits in orrery.locks and for more page_reads in orrery.metrics_history, or run EXPLAIN ANALYZE.";
    let mut alert = Alert::new(AlertKind::Latency, subject(logged), message, advice);
    let history = &logged.record().history;
    if let [.., earlier, latest] = &history.plans[..]
        && now.saturating_sub(history.changed_at) < 4 * HOUR_MICROS
    {
        alert.message += &format!("; its plan changed from {} to {}", earlier.sketch, latest.sketch);
        let is_worse = earlier.times.median() < latest.times.median();
        alert.advice = match is_worse {
            true => "Pin the earlier plan. If that read an index which was dropped, create the index again.",
            false => {
                "The slower plan is no longer used. See orrery.plans and orrery.decisions for what happened."
            }
        }
        .to_owned();
        alert.statement = is_worse.then(|| format!("PIN PLAN {}", earlier.outline.id(logged.id)));
    }
    Some(alert)
}

fn error_alert(period: &Period) -> Option<Alert> {
    let StatementUsage { logged, usage, .. } = period.statements.values().max_by_key(|it| it.usage.errors)?;
    let message = format!(
        "{} statements failed in five minutes; statement {} failed in {} of {} calls",
        period.total.errors, logged.id, usage.errors, usage.calls
    );
    let advice = "Read the error in the application's log, and check the latest deployment or schema change.";
    (period.total.errors >= ERROR_COUNT_MIN)
        .then(|| Alert::new(AlertKind::Errors, subject(logged), message, advice))
}

fn subject(logged: &LoggedStatement) -> &str {
    names::cut(&logged.text, TEXT_BYTES_MAX)
}
