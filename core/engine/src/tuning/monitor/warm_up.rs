//! Cache warm-up. The buffer pool's working set is recorded at each step, and kept for the hours in which a peak began. It is loaded
//! again after a restart, and five minutes before the forecast has that peak again.

use super::history::Metric;
use super::series::Series;
use super::warm_plans::SavedStatement;
use super::{Action, HOUR_MICROS, Monitor, clock_time};
use crate::state::database::DatabaseState;
use crate::state::settings::tuning::MonitorPart;
use crate::state::statement_log::usage::STEP_MICROS;
use crate::tuning::Tuner;
use crate::tuning::decisions::{Decision, Undo};
use crate::tuning::result_cache::refresh;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, stored};
use orrery_learn::decision::{Alternative, Facts, Question, Rule, is_peak};
use orrery_store::pages::WorkingSet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The peaks that keep their working sets: the latest ones.
const PEAK_COUNT_MAX: usize = 6;

#[derive(Default)]
pub(super) struct WarmUp {
    latest: WorkingSet,
    statements: Vec<SavedStatement>,
    /// By the hour of the day.
    peaks: BTreeMap<u64, Peak>,
    /// The hours of the day whose warm-up a user has reverted; `None` stands for restarts.
    pub(super) reverted: BTreeSet<Option<u64>>,
}
stored!(WarmUp { latest, statements, peaks, reverted });

#[derive(Default)]
struct Peak {
    /// Since 1970.
    hour: u64,
    /// The calls of that hour's busiest step.
    step_calls: u64,
    pages: WorkingSet,
}
stored!(Peak { hour, step_calls, pages });

impl Monitor {
    /// A peak on one table counts, too: the total may stay level while the work moves to other data.
    fn loads(&self) -> impl Iterator<Item = &Series> {
        self.history
            .hourly
            .iter()
            .filter(|it| matches!(it.0, Metric::Statements | Metric::TableCalls { .. }))
            .map(|it| it.1)
    }

    fn record_peak(&mut self, hour: u64, step_calls: u64) {
        if !self.loads().any(|it| is_peak(it.at(hour.saturating_sub(1)) as i64, it.at(hour) as i64)) {
            return;
        }
        let WarmUp { latest, peaks, .. } = &mut self.warm_up;
        let peak = peaks.entry(hour % 24).or_default();
        let busiest = if peak.hour == hour { peak.step_calls.max(step_calls) } else { step_calls };
        // After a short peak the pool fills with other pages.
        if 2 * step_calls >= busiest {
            *peak = Peak { hour, step_calls: busiest, pages: latest.clone() };
        }
        if peaks.len() > PEAK_COUNT_MAX
            && let Some((&oldest, _)) = peaks.iter().min_by_key(|it| it.1.hour)
        {
            peaks.remove(&oldest);
        }
    }

    /// The working set of the hour after this one, and the calls in both hours of the load that is forecast to rise most.
    fn next_peak(&self, hour: u64) -> Option<(WorkingSet, (u64, u64))> {
        let peak = self.warm_up.peaks.get(&((hour + 1) % 24))?;
        let calls = self.loads().filter_map(|it| Some((it.at(hour), it.forecaster(hour)?.ahead(2).value)));
        let rising = calls.filter(|it| is_peak(it.0 as i64, it.1 as i64));
        Some((peak.pages.clone(), rising.max_by_key(|it| it.1 - it.0)?))
    }
}

impl Tuner {
    /// Called after the step that began at `begun` and had so many calls. Errors: 57014.
    pub(super) async fn record_working_set(
        &self,
        db: &DatabaseState,
        cx: &Cx,
        begun: Micros,
        calls: u64,
    ) -> Result<()> {
        if calls > 0 && self.runs(MonitorPart::WarmUp) {
            let recorded = (db.store.pages().working_set(cx).await?, self.statements_to_save());
            let monitor = &mut *self.monitor();
            (monitor.warm_up.latest, monitor.warm_up.statements) = recorded;
            monitor.record_peak(begun / HOUR_MICROS, calls);
        }
        Ok(())
    }

    /// Errors: those of reading.
    pub(super) async fn warm_up_before_peak(&self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        let (hour, is_last_step) =
            (cx.now() / HOUR_MICROS, cx.now() % HOUR_MICROS >= HOUR_MICROS - STEP_MICROS);
        let Some((pages, calls)) = is_last_step.then(|| self.monitor().next_peak(hour)).flatten() else {
            return Ok(());
        };
        self.warm_up(db, cx, Some((hour + 1) % 24), &pages, calls).await
    }

    /// Errors: those of reading.
    pub(super) async fn warm_up_after_restart(&self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<()> {
        let pages = self.monitor().warm_up.latest.clone();
        let hour = cx.now() / HOUR_MICROS;
        let calls =
            self.monitor().history.hourly.get(&Metric::Statements).map_or(0, |it| it.latest_sum(hour));
        self.warm_up(db, cx, None, &pages, (0, calls)).await
    }

    async fn warm_up(
        &self,
        db: &Arc<DatabaseState>,
        cx: &Cx,
        hour: Option<u64>,
        pages: &WorkingSet,
        (before, calls): (u64, u64),
    ) -> Result<()> {
        let question = Question {
            rule: Rule::WarmUp,
            known: Facts::default().one("calls_before", before).one("calls", calls),
            alternatives: ["leave the caches", "warm the caches up"]
                .map(|it| Alternative::new(it, Facts::default()))
                .into(),
        };
        let is_reverted = self.monitor().warm_up.reverted.contains(&hour);
        if is_reverted || pages.is_empty() || question.answer() == 0 || !self.runs(MonitorPart::WarmUp) {
            return Ok(());
        }
        let saved = self.monitor().warm_up.statements.clone();
        let plan_count = self.warm_plans(db, cx, &saved).await?;
        let page_count = db.store.pages().warm_up(cx, pages).await?;
        let result_count = match hour {
            Some(hour) => refresh::before_hour(db, cx, hour).await,
            None => 0,
        };
        let results =
            if result_count > 0 { format!(", computed {result_count} results") } else { String::new() };
        let (subject, cause) = match hour {
            Some(hour) => (
                format!("the peak at {}", clock_time(hour)),
                format!("{calls} calls are forecast, after {before} in this hour"),
            ),
            None => ("restart".to_owned(), format!("{calls} statements ran in the last two hours before it")),
        };
        if page_count + plan_count + result_count > 0 {
            self.state().decisions.add(Decision {
                reason: format!(
                    "{cause}; it read {page_count} pages{results} and planned {plan_count} statements"
                ),
                undo: Undo::Monitor(Action::WarmUp { hour }),
                ..Decision::new(cx.now(), &subject, question)
            });
        }
        Ok(())
    }
}
