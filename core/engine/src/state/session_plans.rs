//! A session's own references to the plans of the fast path, so that sessions do not contend on a lock or a counter. The calls are counted
//! here, and added to the statement log in bulk.

use crate::state::catalog_view::CatalogView;
use crate::state::changed_rows::ChangedRows;
use crate::state::database::DatabaseState;
use crate::state::limits::governor_for_trial;
use crate::state::prepared::{CACHED_TEXT_BYTES_MAX, Planned, Planning, Prepared, fields_of};
use crate::state::settings::Settings;
use crate::state::statement_log::StatementLog;
use crate::state::tuning_hooks::{Guided, Profile, Steering, TuningHooks};
use orrery_base::TreeId;
use orrery_base::kv::TableLock;
use orrery_base::time::Micros;
use orrery_exec::row::RowScratch;
use orrery_plan::Field;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use std::sync::{Arc, OnceLock};

/// How many statements a session caches. Further ones replace entries round-robin.
const ENTRY_COUNT_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct SessionPlans {
    pub(crate) entries: Vec<(Arc<Prepared>, Box<Entry>)>,
    next: usize,
    /// A buffer for converted parameters.
    pub(crate) params: Vec<Datum>,
    pub(crate) scratch: RowScratch,
    /// How many pages the current statement has waited for.
    pub(crate) load_count: u32,
    /// The calls of all entries since the last flush.
    pub(crate) unflushed_calls: u64,
    /// When the fast path last flushed them.
    pub(crate) flushed_at: Micros,
    /// When the current statement made its first attempt, if it is timed.
    pub(crate) begun: Option<Micros>,
    shared: Option<SharedCounters>,
}

struct SharedCounters {
    statements: Arc<StatementLog>,
    changed_rows: Arc<ChangedRows>,
    tuning: Arc<dyn TuningHooks>,
}

pub(crate) struct Entry {
    /// The schema epoch of the plan (FAST2); `None` once the plan is known to be stale.
    pub(crate) epoch: Option<u64>,
    /// The settings under which it was planned, or equivalent ones. This reference makes SET copy them instead of changing them in place.
    settings: Arc<Settings>,
    view: Arc<CatalogView>,
    pub(crate) guided: Option<Guided>,
    pub(crate) catalog: Arc<Catalog>,
    /// The generic plan.
    pub(crate) planned: Planned,
    pub(crate) locks: OnceLock<Vec<(TreeId, TableLock)>>,
    /// The same at SERIALIZABLE; `None` if that level needs the general path.
    pub(crate) serializable_locks: OnceLock<Option<Vec<(TreeId, TableLock)>>>,
    /// Whether its role cannot read all that it writes.
    pub(crate) hides_values: OnceLock<bool>,
    pub(crate) audit: super::audit::trail::PlanAudit,
    pub(crate) counts: Counts,
    /// The calls since the last timed one.
    pub(crate) untimed_count: u64,
    /// The rows that were scanned since self-tuning last observed a run.
    pub(crate) unobserved_rows: u64,
}

/// What is not yet in the statement log.
#[derive(Default)]
pub(crate) struct Counts {
    pub(crate) calls: u64,
    /// The calls that the result cache answered. They are not among `calls`.
    pub(crate) hits: u64,
    pub(crate) rows: u64,
    pub(crate) scanned_rows: u64,
    /// The durations of the timed calls.
    pub(crate) times: Vec<u64>,
    calls_by_plan: Vec<(Arc<Profile>, u64)>,
}

impl Counts {
    pub(crate) fn add_run(&mut self, profile: &Arc<Profile>) {
        match self.calls_by_plan.iter_mut().find(|it| Arc::ptr_eq(&it.0, profile)) {
            Some(known) => known.1 += 1,
            None => self.calls_by_plan.push((profile.clone(), 1)),
        }
    }
}

impl Entry {
    /// Whether the plan is valid under these settings. They are compared once per change.
    fn holds_under(&mut self, db: &DatabaseState, settings: &Arc<Settings>) -> bool {
        if !Arc::ptr_eq(&self.settings, settings) {
            if self.settings.bind_settings() != settings.bind_settings()
                || self.settings.tuning != settings.tuning
            {
                return false;
            }
            self.settings = settings.clone();
        }
        self.planned
            .is_steered_as(self.guided.as_ref().map(|guided| Steering { tuning: &*db.tuning, guided }))
    }
}

impl SessionPlans {
    fn position(&self, prepared: &Arc<Prepared>) -> Option<usize> {
        self.entries.iter().position(|it| Arc::ptr_eq(&it.0, prepared))
    }

    /// The result columns under the plan that this session has of a statement.
    pub(crate) fn fields(&self, prepared: &Arc<Prepared>) -> Option<&[Field]> {
        fields_of(self.entries[self.position(prepared)?].1.planned.statement()?).map(Vec::as_slice)
    }

    /// Records a run on the general path, which may have planned the statement again.
    pub(crate) fn observed(&mut self, prepared: &Arc<Prepared>, generic: &Planned) {
        if let Some(index) = self.position(prepared) {
            let entry = &mut self.entries[index].1;
            entry.unobserved_rows = 0;
            entry.epoch.take_if(|_| {
                !entry.planned.is_template() && !Arc::ptr_eq(&entry.planned.bound, &generic.bound)
            });
        }
    }

    /// Adds this session's counts to the statement log, the changed-row counters and the uses of indexes.
    pub(crate) fn flush_counts(&mut self) {
        let Some(shared) = self.shared.as_ref().filter(|_| std::mem::take(&mut self.unflushed_calls) > 0)
        else {
            return;
        };
        for (prepared, entry) in self.entries.iter_mut().filter(|it| it.1.counts.calls + it.1.counts.hits > 0)
        {
            let Counts { calls, hits, rows, scanned_rows, times, calls_by_plan } =
                std::mem::take(&mut entry.counts);
            let statement = entry.planned.statement();
            shared.statements.add_calls((prepared, statement), calls, rows, scanned_rows, &times);
            if hits > 0 {
                shared.statements.of(prepared).add_hits(hits);
            }
            if let Some(table) = statement.and_then(|it| it.target()) {
                shared.changed_rows.add(table.id, rows);
            }
            for (profile, count) in calls_by_plan {
                shared.tuning.record_index_uses(&profile, count, shared.statements.clock());
            }
        }
    }

    /// Returns the index of the statement's entry, which is rebuilt if it is stale. Returns `None` if the statement cannot be planned now.
    #[inline]
    pub(crate) fn find(
        &mut self,
        db: &DatabaseState,
        prepared: &Arc<Prepared>,
        settings: &Arc<Settings>,
        view: &Arc<CatalogView>,
    ) -> Option<usize> {
        let (epoch, known) = (db.schema.quiet_epoch()?, self.position(prepared));
        match known.map(|index| &mut self.entries[index].1).is_some_and(|it| {
            it.epoch == Some(epoch) && Arc::ptr_eq(&it.view, view) && it.holds_under(db, settings)
        }) {
            true => known,
            false => self.add(db, prepared, settings, view),
        }
    }

    fn add(
        &mut self,
        db: &DatabaseState,
        prepared: &Arc<Prepared>,
        settings: &Arc<Settings>,
        view: &Arc<CatalogView>,
    ) -> Option<usize> {
        let (epoch, catalog) =
            db.schema.current_with_epoch().filter(|_| prepared.text().len() <= CACHED_TEXT_BYTES_MAX)?;
        // Plan with self-tuning, so that the general path finds the same plan in the cache.
        let (seen, guided) = (view.of(&catalog), db.guided(settings, || db.statements.of(prepared)));
        let steering = guided.as_ref().map(|guided| Steering { tuning: &*db.tuning, guided });
        let bind = || {
            prepared.bind_steered(
                &seen,
                settings.bind_settings(),
                Planning { steering, governor: &governor_for_trial() },
            )
        };
        let planned = db.binding(prepared, &seen, bind).ok()?;
        let (locks, serializable_locks, hides_values, counts, untimed_count, unobserved_rows) =
            Default::default();
        let entry = Entry {
            epoch: Some(epoch),
            settings: settings.clone(),
            view: view.clone(),
            guided,
            catalog,
            planned,
            locks,
            serializable_locks,
            hides_values,
            audit: Default::default(),
            counts,
            untimed_count,
            unobserved_rows,
        };
        self.shared.get_or_insert_with(|| SharedCounters {
            statements: db.statements.clone(),
            changed_rows: db.changed_rows.clone(),
            tuning: db.tuning.clone(),
        });
        self.flush_counts();
        let index = self.position(prepared).unwrap_or(self.next);
        if index == self.next {
            self.next = (index + 1) % ENTRY_COUNT_MAX;
        }
        let entry = (prepared.clone(), Box::new(entry));
        match self.entries.get_mut(index) {
            Some(slot) => *slot = entry,
            None => self.entries.push(entry),
        }
        Some(index)
    }
}
