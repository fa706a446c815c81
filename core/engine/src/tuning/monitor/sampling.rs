//! Samples the statement log, the store and the machine.

use super::HOUR_MICROS;
use super::history::Metric;
use crate::state::database::DatabaseState;
use crate::state::settings::tuning::MonitorPart;
use crate::state::statement_log::TEXT_COUNT_MAX;
use crate::state::statement_log::usage::{StatementUsage, Usage};
use crate::tuning::Tuner;
use orrery_base::resources::{Capacity, Resources};
use orrery_base::time::Micros;
use orrery_base::{Cx, injected_bug};
use orrery_store::{CheckpointTotals, Store, StoreStats};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What happened in one step.
#[derive(Default)]
pub(super) struct Period {
    pub(super) total: Usage,
    /// By id.
    pub(super) statements: BTreeMap<u64, StatementUsage>,
    pub(super) commit_count: u64,
    pub(super) eviction_count: u64,
    pub(super) checkpoint_count: u64,
    pub(super) checkpoint_micros: u64,
}

/// The counters at the last sample, and the step so far.
#[derive(Default)]
pub(super) struct Sampler {
    at: Micros,
    stats: StoreStats,
    checkpoints: CheckpointTotals,
    period: Period,
}

impl Tuner {
    pub(in crate::tuning) fn start_sampling(&self, store: &Store, cx: &Cx) {
        // The restored counters are in the history already.
        if !injected_bug!(cx.hooks(), MonitorCountsTwice) {
            self.statements.take_usage();
        }
        let (stats, checkpoints) = (store.stats(), store.checkpoint_totals());
        self.monitor().sampler = Sampler { at: cx.now(), stats, checkpoints, period: Period::default() };
    }

    /// Adds all that happened since the last sample to that sample's step.
    pub(in crate::tuning) fn sample(&self, db: &DatabaseState, now: Micros) {
        let ((total, each), is_on) = (self.statements.take_usage(), self.runs(MonitorPart::History));
        let (stats, checkpoints) = (db.store.stats(), db.store.checkpoint_totals());
        let monitor = &mut *self.monitor();
        let (history, sampler) = (&mut monitor.history, &mut monitor.sampler);
        let at = std::mem::replace(&mut sampler.at, now).min(now);
        let before = std::mem::replace(&mut sampler.stats, stats);
        let checkpoints_before = std::mem::replace(&mut sampler.checkpoints, checkpoints);
        if !is_on {
            return;
        }
        history.add(Metric::Statements, at, total.calls);
        history.add(Metric::Errors, at, total.errors);
        history.add(Metric::BusyMicros, at, total.micros);
        history.add(Metric::PageReads, at, stats.pool.load_count.saturating_sub(before.pool.load_count));
        let period = &mut sampler.period;
        period.total.add(total);
        period.commit_count += stats.commit_count.saturating_sub(before.commit_count);
        period.eviction_count += stats.pool.evicted_count.saturating_sub(before.pool.evicted_count);
        period.checkpoint_count += checkpoints.count.saturating_sub(checkpoints_before.count);
        period.checkpoint_micros += checkpoints.duration.saturating_sub(checkpoints_before.duration);
        let mut tables = BTreeMap::<u32, Usage>::new();
        for statement in each {
            let id = statement.logged.id;
            history.add_calls(Metric::StatementCalls { id }, at, statement.usage);
            statement.tables.iter().for_each(|it| tables.entry(*it).or_default().add(statement.usage));
            monitor.recurring.observe(&statement);
            if let Some(known) = period.statements.get_mut(&id) {
                known.usage.add(statement.usage);
            } else if period.statements.len() < TEXT_COUNT_MAX {
                period.statements.insert(id, statement);
            }
        }
        tables.into_iter().for_each(|(id, usage)| history.add_calls(Metric::TableCalls { id }, at, usage));
        history.prune(now / HOUR_MICROS, now / HOUR_MICROS != at / HOUR_MICROS);
    }

    pub(super) fn finish_step(&self, db: &DatabaseState, now: Micros) -> Period {
        self.sample(db, now);
        std::mem::take(&mut self.monitor().sampler.period)
    }

    pub(super) fn sample_gauges(&self, db: &Arc<DatabaseState>, now: Micros) {
        if !self.runs(MonitorPart::History) {
            return;
        }
        let resources = resources(db);
        for (metric, value) in [
            (Metric::DatabaseBytes, Some(db.store.pages().live_bytes())),
            (Metric::DiskFreeBytes, resources.disk_bytes.map(|it| it.limit.saturating_sub(it.used))),
            (Metric::MemoryBytes, resources.memory_bytes.map(|it| it.used)),
            (Metric::Connections, connections(db).map(|it| it.used)),
        ] {
            value.inspect(|value| self.monitor().history.add(metric, now, *value));
        }
    }
}

pub(super) fn resources(db: &DatabaseState) -> Resources {
    db.monitor_host.get().map(|it| (it.resources)()).unwrap_or_default()
}

/// The clients of the whole server.
pub(super) fn connections(db: &Arc<DatabaseState>) -> Option<Capacity> {
    let limit = db.server.hooks.get()?.max_connections() as u64;
    let sessions = db.all_of_server().into_iter().flat_map(|it| it.sessions.list());
    Some(Capacity { used: sessions.filter(|it| it.connection.get().is_some()).count() as u64, limit })
}
