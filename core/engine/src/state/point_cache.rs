//! A session's cache of point plans, with the counts of their calls that are not yet in the statement log.

use crate::state::catalog_view::CatalogView;
use crate::state::changed_rows::ChangedRows;
use crate::state::database::DatabaseState;
use crate::state::limits::governor_for_trial;
use crate::state::prepared::{Planning, Prepared};
use crate::state::settings::Settings;
use crate::state::statement_log::StatementLog;
use crate::state::tuning_hooks::Steering;
use orrery_exec::point::{PointPlan, PointScratch};
use orrery_plan::{Field, Statement};
use orrery_sql::bind::Bound;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use std::sync::Arc;

/// How many statements a session caches. Further ones replace entries round-robin.
const ENTRY_COUNT_MAX: usize = 16;

/// A per-session cache of point plans, so that sessions do not contend on a lock or a counter (POINT2).
#[derive(Default)]
pub(crate) struct PointCache {
    pub(crate) entries: Vec<PointEntry>,
    next: usize,
    pub(crate) buffers: PointBuffers,
    /// How many pages the current statement has waited for.
    pub(crate) load_count: u32,
    /// The shared counters into which this cache flushes its counts.
    counts: Option<(Arc<StatementLog>, Arc<ChangedRows>)>,
}

/// Buffers that statements reuse.
#[derive(Default)]
pub(crate) struct PointBuffers {
    pub(crate) params: Vec<Datum>,
    pub(crate) scratch: PointScratch,
}

pub(crate) struct PointEntry {
    pub(crate) prepared: Arc<Prepared>,
    pub(crate) epoch: u64,
    /// The settings under which it was planned, or equivalent ones. This reference makes SET copy them
    /// instead of changing them in place.
    pub(crate) settings: Arc<Settings>,
    pub(crate) view: Arc<CatalogView>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) bound: Arc<Bound>,
    pub(crate) point: Option<Arc<PointPlan>>,
    /// The calls and rows that are not yet flushed to the statement log.
    pub(crate) calls: u64,
    pub(crate) rows: u64,
    /// The durations of the timed calls, and the calls since the last timed one.
    pub(crate) times: Vec<u64>,
    pub(crate) untimed_count: u64,
}

impl PointEntry {
    /// Whether the plan is valid under these settings. They are compared once per change.
    fn holds_under(&mut self, settings: &Arc<Settings>) -> bool {
        if Arc::ptr_eq(&self.settings, settings) {
            return true;
        }
        let holds = self.settings.bind_settings() == settings.bind_settings();
        if holds {
            self.settings = settings.clone();
        }
        holds
    }
}

impl PointCache {
    /// The columns of a SELECT under the plan that this session has of it.
    pub(crate) fn fields(&self, prepared: &Arc<Prepared>) -> Option<&[Field]> {
        let entry = self.entries.iter().find(|entry| Arc::ptr_eq(&entry.prepared, prepared))?;
        match &*entry.bound {
            Bound::Dml(Statement::Query(plan)) => Some(&plan.root.fields),
            _ => None,
        }
    }

    pub(crate) fn buffers(&mut self) -> &mut PointBuffers {
        &mut self.buffers
    }

    /// Adds this session's counts to the statement log and to the changed-row counters.
    pub(crate) fn flush_counts(&mut self) {
        let Some((statements, changed)) = &self.counts else { return };
        for entry in self.entries.iter_mut().filter(|entry| entry.calls > 0) {
            let (calls, rows) = (std::mem::take(&mut entry.calls), std::mem::take(&mut entry.rows));
            let statement = if let Bound::Dml(statement) = &*entry.bound { Some(statement) } else { None };
            statements.add_calls((&entry.prepared, statement), calls, rows, &entry.times);
            entry.times.clear();
            if let Some(point) = entry.point.as_ref().filter(|point| point.is_write()) {
                changed.add(point.table().id, rows);
            }
        }
    }

    /// Returns the index of the statement's entry, which is rebuilt after a schema change. Returns `None` if
    /// the statement cannot be planned now.
    pub(crate) fn find(
        &mut self,
        db: &DatabaseState,
        prepared: &Arc<Prepared>,
        settings: &Arc<Settings>,
        view: &Arc<CatalogView>,
    ) -> Option<usize> {
        let epoch = db.schema.quiet_epoch()?;
        let known = self.entries.iter().position(|entry| Arc::ptr_eq(&entry.prepared, prepared));
        if let Some(index) = known
            && self.entries[index].epoch == epoch
            && Arc::ptr_eq(&self.entries[index].view, view)
            && self.entries[index].holds_under(settings)
        {
            return Some(index);
        }
        let (epoch, catalog) = db.schema.current_with_epoch()?;
        // Plan with self-tuning, so that the general path finds the same plan in the cache.
        let seen = view.of(&catalog);
        let bind = || {
            let guided = db.guided(settings, || db.statements.of(prepared));
            let steering = guided.as_ref().map(|guided| Steering { tuning: &*db.tuning, guided });
            prepared.bind_steered(
                &seen,
                settings.bind_settings(),
                Planning { steering, governor: &governor_for_trial() },
            )
        };
        let planned = db.binding(prepared, &seen, bind).ok()?;
        let entry = PointEntry {
            prepared: prepared.clone(),
            epoch,
            settings: settings.clone(),
            view: view.clone(),
            catalog,
            bound: planned.bound,
            point: planned.point,
            calls: 0,
            rows: 0,
            times: Vec::new(),
            untimed_count: 0,
        };
        if self.counts.is_none() {
            self.counts = Some((db.statements.clone(), db.changed_rows.clone()));
        }
        self.flush_counts();
        let index = known.unwrap_or_else(|| {
            let oldest = self.next;
            self.next = (oldest + 1) % ENTRY_COUNT_MAX;
            oldest
        });
        if index < self.entries.len() {
            self.entries[index] = entry;
        } else {
            self.entries.push(entry);
        }
        Some(self.entries.len().min(index + 1) - 1)
    }
}
