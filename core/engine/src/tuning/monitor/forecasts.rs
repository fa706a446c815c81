//! `orrery.forecasts`, and the advice to add replicas when the forecast load outgrows the cores.

use super::history::Metric;
use super::sampling::resources;
use super::{HOUR_MICROS, clock_time};
use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::monitoring::{Alert, AlertKind};
use crate::state::settings::tuning::MonitorPart;
use crate::statement::system_views::{ViewRows, timestamp};
use crate::tuning::Tuner;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result};
use orrery_learn::forecast::DAY_HOURS;
use orrery_types::datum::Datum;

/// The share of a node's cores that should be busy at most, in percent.
const UTILISATION_PERCENT_MAX: u64 = 80;

impl Tuner {
    /// Errors: 57014.
    pub(in crate::tuning) async fn forecast_rows(&self, db: &DatabaseState, cx: &Cx) -> Result<ViewRows> {
        let (catalog, hour) = (catalog_cache::newest(db, cx).await?, cx.now() / HOUR_MICROS);
        self.sample(db, cx.now());
        let (mut all, mut rows) = (self.monitor().history.hourly.clone(), Vec::new());
        let is_on = self.runs(MonitorPart::History);
        all.retain(|it, _| {
            is_on
                && matches!(
                    it,
                    Metric::Statements
                        | Metric::BusyMicros
                        | Metric::StatementCalls { .. }
                        | Metric::TableCalls { .. }
                )
        });
        for (metric, series) in all {
            let Some(([name, subject], forecaster)) = metric.columns(&catalog).zip(series.forecaster(hour))
            else {
                continue;
            };
            for (at, horizon) in (hour..).zip(1..=DAY_HOURS) {
                let forecast = forecaster.ahead(horizon);
                rows.push(vec![
                    timestamp(at * HOUR_MICROS),
                    name.clone(),
                    subject.clone(),
                    metric.shown(forecast.value, HOUR_MICROS),
                    forecast.error.map_or(Datum::Null, |it| metric.shown(it, HOUR_MICROS)),
                    forecast
                        .relative_error_per_mille
                        .map_or(Datum::Null, |it| Datum::Float8(it as f64 / 1e3)),
                ]);
            }
            cx.yield_now().await;
            cx.check_cancel()?;
        }
        Ok(rows)
    }

    /// The forecast of this hour and the next 23.
    pub(super) fn next_day(&self, metric: Metric, now: Micros) -> Option<[u64; DAY_HOURS]> {
        let forecaster = self.monitor().history.forecaster(metric, now / HOUR_MICROS)?;
        Some(std::array::from_fn(|at| forecaster.ahead(at + 1).value))
    }

    pub(super) fn advise_replicas(&self, db: &DatabaseState, now: Micros) {
        self.update_alerts(&[AlertKind::Replicas], Vec::from_iter(self.overload(db, now)), now);
    }

    fn overload(&self, db: &DatabaseState, now: Micros) -> Option<Alert> {
        let (cores, hour) = (resources(db).core_count?.max(1), now / HOUR_MICROS);
        let capacity = cores * HOUR_MICROS * UTILISATION_PERCENT_MAX / 100;
        // Most databases are far from it, and need no forecast.
        if self.monitor().history.hourly.get(&Metric::BusyMicros)?.peak(hour, 8 * DAY_HOURS) < capacity / 2 {
            return None;
        }
        let (peak, at) = self
            .next_day(Metric::BusyMicros, now)?
            .into_iter()
            .zip(hour..)
            .max()
            .filter(|it| it.0 > capacity)?;
        let reads = self.read_percent();
        let advice = match reads {
            50.. => format!(
                "Queries take {reads} % of the time. Spread them over {} nodes like this one: add non-voting replicas to a cluster.",
                peak.div_ceil(capacity)
            ),
            _ => "Writes or waits take most of the time, so replicas would not help. See orrery.hot_statements and orrery.locks.".to_owned(),
        };
        let message = format!(
            "{:.1} statements are forecast to run at once at {}, on {cores} cores",
            peak as f64 / HOUR_MICROS as f64,
            clock_time(at)
        );
        Some(Alert {
            due_at: Some(at * HOUR_MICROS),
            ..Alert::new(AlertKind::Replicas, "cores", message, advice)
        })
    }

    /// The share of the logged time that statements took which only read tables.
    fn read_percent(&self) -> u64 {
        let (mut reads, mut all) = (0, 1);
        for logged in self.statements.list() {
            let record = logged.record();
            let micros = u128::from(record.counters.estimated_micros());
            all += micros;
            reads += micros * u128::from(record.history.writes.is_none() && record.counters.scanned_rows > 0);
        }
        (100 * reads / all) as u64
    }
}
