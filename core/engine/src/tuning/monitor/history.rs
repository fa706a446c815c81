//! The metrics history: the database's series by five minutes for two days, and by the hour for five weeks. The statements and tables
//! that take the most time have hourly series, too.

use super::series::Series;
use super::{HOUR_MICROS, SECOND_MICROS};
use crate::state::catalog_cache;
use crate::state::database::DatabaseState;
use crate::state::statement_log::usage::{STEP_MICROS, Usage};
use crate::statement::system_views::{ViewRows, int, text, timestamp};
use crate::tuning::Tuner;
use orrery_base::time::Micros;
use orrery_base::{Cx, Result, stored};
use orrery_learn::forecast::{DAY_HOURS, Forecaster, HISTORY_HOURS};
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::Arc;

const FINE_STEP_COUNT: usize = 2 * 288;
/// How many statements, and how many tables, keep their series at the end of an hour; and how many series there may be until then.
const SUBJECT_COUNT: usize = 32;
const SERIES_COUNT_MAX: usize = 256;

/// What a series counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Metric {
    Statements,
    Errors,
    /// The time in which statements ran.
    BusyMicros,
    PageReads,
    DatabaseBytes,
    DiskFreeBytes,
    MemoryBytes,
    Connections,
    StatementCalls {
        id: u64,
    },
    TableCalls {
        id: u32,
    },
}
stored!(enum Metric {
    0 = Statements {},
    1 = Errors {},
    2 = BusyMicros {},
    3 = PageReads {},
    4 = DatabaseBytes {},
    5 = DiskFreeBytes {},
    6 = MemoryBytes {},
    7 = Connections {},
    8 = StatementCalls { id },
    9 = TableCalls { id },
});

impl Metric {
    /// A step has the largest value of a gauge, and the sum of the others.
    fn is_gauge(self) -> bool {
        matches!(
            self,
            Metric::DatabaseBytes | Metric::DiskFreeBytes | Metric::MemoryBytes | Metric::Connections
        )
    }

    /// The columns `metric` and `subject`; `None` for a table that was dropped.
    pub(super) fn columns(self, catalog: &Catalog) -> Option<[Datum; 2]> {
        let name = match self {
            Metric::Statements => "statements",
            Metric::Errors => "errors",
            Metric::BusyMicros => "active_statements",
            Metric::PageReads => "page_reads",
            Metric::DatabaseBytes => "database_bytes",
            Metric::DiskFreeBytes => "disk_free_bytes",
            Metric::MemoryBytes => "memory_bytes",
            Metric::Connections => "connections",
            Metric::StatementCalls { id } => return Some([text("statement_calls"), text(id.to_string())]),
            Metric::TableCalls { id } => {
                return Some([text("table_calls"), text(catalog.shown_name(&catalog.table_by_id(id)?.name))]);
            }
        };
        Some([text(name), Datum::Null])
    }

    /// The value of a period of this length, as the views show it.
    pub(super) fn shown(self, value: u64, period: Micros) -> Datum {
        Datum::Float8(match self {
            _ if self.is_gauge() => value as f64,
            Metric::BusyMicros => value as f64 / period as f64,
            _ => value as f64 * SECOND_MICROS as f64 / period as f64,
        })
    }
}

/// See the module.
#[derive(Clone, Default)]
pub(super) struct History {
    pub(super) fine: BTreeMap<Metric, Series>,
    pub(super) hourly: BTreeMap<Metric, Series>,
}
stored!(History { fine, hourly });

impl History {
    /// Adds a sample of one of the database's metrics.
    pub(super) fn add(&mut self, metric: Metric, at: Micros, value: u64) {
        for slot in [
            self.fine.entry(metric).or_default().slot(at / STEP_MICROS, FINE_STEP_COUNT),
            self.hourly.entry(metric).or_default().slot(at / HOUR_MICROS, HISTORY_HOURS),
        ] {
            *slot = if metric.is_gauge() { value.max(*slot) } else { value.saturating_add(*slot) };
        }
    }

    /// Adds calls of a statement or on a table.
    pub(super) fn add_calls(&mut self, metric: Metric, at: Micros, usage: Usage) {
        let series = self.hourly.entry(metric).or_default();
        *series.slot(at / HOUR_MICROS, HISTORY_HOURS) += usage.calls;
        series.call_micros = usage.micros_of(1);
    }

    /// Ranks by the busiest hour of the last eight days, so that a weekly job or a new statement can displace an old one.
    pub(super) fn prune(&mut self, hour: u64, has_hour_ended: bool) {
        if !has_hour_ended && self.hourly.len() <= SERIES_COUNT_MAX {
            return;
        }
        let statements = Metric::StatementCalls { id: 0 }..=Metric::StatementCalls { id: u64::MAX };
        for kind in [statements, Metric::TableCalls { id: 0 }..=Metric::TableCalls { id: u32::MAX }] {
            let weight = |it: &Series| it.peak(hour, 8 * DAY_HOURS).saturating_mul(it.call_micros.max(1));
            let mut ranked = Vec::from_iter(self.hourly.range(kind).map(|it| (weight(it.1), *it.0)));
            ranked.sort_unstable();
            for (_, metric) in ranked.iter().rev().skip(SUBJECT_COUNT) {
                self.hourly.remove(metric);
            }
        }
    }

    pub(super) fn forecaster(&self, metric: Metric, hour: u64) -> Option<Forecaster> {
        self.hourly.get(&metric)?.forecaster(hour)
    }
}

impl Tuner {
    /// The rows of `orrery.metrics_history`.
    pub(in crate::tuning) async fn history_rows(&self, db: &Arc<DatabaseState>, cx: &Cx) -> Result<ViewRows> {
        let (catalog, now) = (catalog_cache::newest(db, cx).await?, cx.now());
        self.sample(db, now);
        self.sample_gauges(db, now);
        let (history, mut rows) = (self.monitor().history.clone(), Vec::new());
        for (all, length, count) in
            [(&history.fine, STEP_MICROS, FINE_STEP_COUNT), (&history.hourly, HOUR_MICROS, HISTORY_HOURS)]
        {
            let present = now / length;
            let first = (present + 1).saturating_sub(count as u64);
            // After the clock was set back, the present step holds a whole step's work already.
            let is_repeated =
                all.get(&Metric::Statements).is_some_and(|it| it.since(present + 1).next().is_some());
            let elapsed = if is_repeated { length } else { (now % length).max(SECOND_MICROS) };
            let mut push = |step: u64, [metric, subject]: [Datum; 2], value| {
                rows.push(vec![timestamp(step * length), int(length / SECOND_MICROS), metric, subject, value])
            };
            for (metric, series) in all {
                let Some(columns) = metric.columns(&catalog) else { continue };
                for (step, value) in series.since(first) {
                    push(
                        step,
                        columns.clone(),
                        metric.shown(value, if step == present { elapsed } else { length }),
                    );
                }
            }
            if let Some((calls, busy)) = all.get(&Metric::Statements).zip(all.get(&Metric::BusyMicros)) {
                for (step, count) in calls.since(first).filter(|it| it.1 > 0) {
                    let millis = busy.at(step) as f64 / 1e3 / count as f64;
                    push(step, [text("latency_ms"), Datum::Null], Datum::Float8(millis));
                }
            }
        }
        Ok(rows)
    }
}
