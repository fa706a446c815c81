//! Point statements without a task: SELECT, INSERT, UPDATE and DELETE of one row by its key, answered on the caller's stack
//! when nothing has to be waited for.
//!
//! - P2: this path does what [`run`](crate::statement::run) would do (statement begun, table locked, schema looked at in this order), or
//!   it does nothing and says so ([`PointStep::General`]): the general path then runs the statement and raises its errors.
//! - P3: a plan is used only in the schema epoch that it was made in, asked for after the snapshot and the lock were taken.
//!
//! A write outside a transaction block must commit, which may wait for the disk: that is a task of its own ([`PointStep::Commit`]).

use crate::database::Inner;
use crate::observe::auto_analyze::ChangedRows;
use crate::observe::statements::Statements;
use crate::session::settings::Settings;
use crate::session::transaction;
use crate::session::view::CatalogView;
use crate::session::{Session, State};
use crate::statement::bind::OwnCatalog;
use crate::statement::plans::Prepared;
use crate::statement::run::POINT_LOAD_COUNT_MAX;
use crate::tuning::Steering;
use orrery_base::kv::{Isolation, TableLock, Transaction};
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_base::{PagePtr, Result, buggify};
use orrery_exec::point::{PointContext, PointOutcome, PointPlan, PointRow, PointScratch};
use orrery_expr::eval::single::Moment;
use orrery_plan::{Field, Statement};
use orrery_sql::bind::Bound;
use orrery_store::{Txn, TxnOptions};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Table};
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// What came of a point statement.
pub enum PointStep {
    /// Done, with so many rows (0 or 1) given or changed.
    Done(u64),
    /// So many rows are changed (0 or 1) once this has run: outside a transaction block a change commits by itself.
    Commit(u64, Task<Result<()>>),
    /// A page is not in memory: run this, then ask again.
    Load(Task<Result<()>>),
    /// Nothing was done: run it with [`Session::execute`].
    General,
}

/// Statements a session remembers the plans of; more take turns.
const ENTRY_COUNT_MAX: usize = 16;

/// Point plans of a session's own, so that sessions do not meet at a lock or a counter. Invariant P3.
#[derive(Default)]
pub(crate) struct PointCache {
    entries: Vec<Entry>,
    next: usize,
    buffers: PointBuffers,
    /// Pages that the statement at hand waited for so far.
    load_count: u32,
    /// Where what was counted here goes.
    counts: Option<(Arc<Statements>, Arc<ChangedRows>)>,
}

/// Statements counted by a session itself before it hands the counts over.
const COUNTED_CALLS_MAX: u64 = 4096;
/// Of so many one is timed, without its commit.
const TIMED_ONE_IN: u64 = 64;

/// What a point statement knows of the time.
#[derive(Clone, Copy)]
pub(crate) enum Clock<'a> {
    Running(&'a dyn Fn() -> Micros),
    /// That of a task's poll.
    Stopped(Micros),
}

impl Clock<'_> {
    fn now(self) -> Micros {
        match self {
            Clock::Running(now) => now(),
            Clock::Stopped(now) => now,
        }
    }
}

/// Buffers that statements reuse.
#[derive(Default)]
pub(crate) struct PointBuffers {
    pub(crate) params: Vec<Datum>,
    pub(crate) scratch: PointScratch,
}

struct Entry {
    prepared: Arc<Prepared>,
    epoch: u64,
    /// What it was planned under, or settings that give the same plans. While they are held here, SET makes others.
    settings: Arc<Settings>,
    view: Arc<CatalogView>,
    catalog: Arc<Catalog>,
    bound: Arc<Bound>,
    point: Option<Arc<PointPlan>>,
    /// Calls that were not counted with other sessions' yet, and their rows.
    calls: u64,
    rows: u64,
    /// The times of some of those, and the calls until the next is timed.
    times: Vec<u64>,
    untimed_count: u64,
}

impl Entry {
    /// Whether its plan holds under these settings: compared once for each change of them.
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
    fn fields(&self, prepared: &Arc<Prepared>) -> Option<&[Field]> {
        let entry = self.entries.iter().find(|entry| Arc::ptr_eq(&entry.prepared, prepared))?;
        match &*entry.bound {
            Bound::Dml(Statement::Query(plan)) => Some(&plan.root.fields),
            _ => None,
        }
    }

    pub(crate) fn buffers(&mut self) -> &mut PointBuffers {
        &mut self.buffers
    }

    /// Counts what its statements did with what others did.
    pub(crate) fn hand_over(&mut self) {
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

    /// The statement's entry, made anew when the schema has changed. `None` when it has no plan now.
    fn find(
        &mut self,
        db: &Inner,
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
        // The general path, if it is to run it, finds the same plan.
        let guided = db.tuner.guided(settings, || db.statements.of(prepared));
        let steering = guided.as_ref().map(|guided| Steering { tuner: &db.tuner, guided });
        let planned = prepared.bind_steered(&view.of(&catalog), settings.bind_settings(), steering).ok()?;
        let entry = Entry {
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
        self.hand_over();
        let index = known.unwrap_or_else(|| {
            let turn = self.next;
            self.next = (turn + 1) % ENTRY_COUNT_MAX;
            turn
        });
        if index < self.entries.len() {
            self.entries[index] = entry;
        } else {
            self.entries.push(entry);
        }
        Some(self.entries.len().min(index + 1) - 1)
    }
}

/// The parameters as the plan's types, when that takes no more than another width of integers. `widened` is a buffer, used from
/// the first one on that changes.
pub(crate) fn fitting<'a>(
    types: &[SqlType],
    params: &'a [Datum],
    widened: &'a mut Vec<Datum>,
) -> Option<&'a [Datum]> {
    if types.len() != params.len() {
        return None;
    }
    widened.clear();
    for (index, (value, &ty)) in params.iter().zip(types).enumerate() {
        match fit(value, ty) {
            Fit::Same if widened.is_empty() => {}
            Fit::Same => widened.push(value.clone()),
            Fit::Resize(resized) => {
                if widened.is_empty() {
                    widened.extend_from_slice(&params[..index]);
                }
                widened.push(resized);
            }
            Fit::No => return None,
        }
    }
    Some(if widened.is_empty() { params } else { widened })
}

enum Fit {
    Same,
    Resize(Datum),
    No,
}

#[inline]
fn fit(value: &Datum, ty: SqlType) -> Fit {
    match (value, ty) {
        (Datum::Null, _)
        | (Datum::Bool(_), SqlType::Bool)
        | (Datum::Int2(_), SqlType::Int2)
        | (Datum::Int4(_), SqlType::Int4)
        | (Datum::Int8(_), SqlType::Int8)
        | (Datum::Float4(_), SqlType::Float4)
        | (Datum::Float8(_), SqlType::Float8)
        | (Datum::Numeric(_), SqlType::Numeric)
        | (Datum::Bytea(_), SqlType::Bytea)
        | (Datum::Date(_), SqlType::Date)
        | (Datum::Timestamp(_), SqlType::Timestamp)
        | (Datum::Timestamptz(_), SqlType::Timestamptz)
        | (Datum::Interval(_), SqlType::Interval)
        | (Datum::Time(_), SqlType::Time)
        | (Datum::Jsonb(_), SqlType::Jsonb)
        | (Datum::Uuid(_), SqlType::Uuid) => Fit::Same,
        // What is no text is the general path's error.
        (Datum::Text(text), SqlType::Text | SqlType::Varchar(None)) if !text.as_bytes().contains(&0) => {
            Fit::Same
        }
        (Datum::Int2(value), SqlType::Int4) => Fit::Resize(Datum::Int4((*value).into())),
        (Datum::Int2(value), SqlType::Int8) => Fit::Resize(Datum::Int8((*value).into())),
        (Datum::Int4(value), SqlType::Int8) => Fit::Resize(Datum::Int8((*value).into())),
        (Datum::Int8(value), SqlType::Int4) => narrow(i32::try_from(*value).map(Datum::Int4)),
        (Datum::Int8(value), SqlType::Int2) => narrow(i16::try_from(*value).map(Datum::Int2)),
        (Datum::Int4(value), SqlType::Int2) => narrow(i16::try_from(*value).map(Datum::Int2)),
        _ => Fit::No,
    }
}

/// What is out of range is the general path's error.
fn narrow(value: Result<Datum, std::num::TryFromIntError>) -> Fit {
    value.map_or(Fit::No, Fit::Resize)
}

/// What a run came to, before the task that loads a page is made.
enum Step {
    Done(u64),
    Missing(PagePtr),
    General,
}

impl Session {
    /// Runs a point statement at once, on the caller's thread; `found` gets the row of a SELECT, in place, at most once.
    /// `now` is asked for at the beginning of a transaction, and around a few statements. Never an error: what fails is for the general path.
    pub fn point(
        &self,
        prepared: &Arc<Prepared>,
        params: &[Datum],
        now: &dyn Fn() -> Micros,
        found: &mut dyn FnMut(&PointRow<'_>),
    ) -> PointStep {
        self.point_by(prepared, params, Clock::Running(now), found)
    }

    #[inline]
    pub(crate) fn point_by(
        &self,
        prepared: &Arc<Prepared>,
        params: &[Datum],
        clock: Clock<'_>,
        found: &mut dyn FnMut(&PointRow<'_>),
    ) -> PointStep {
        if prepared.command().is_none() || buggify!(self.db.hooks, "point: left to the general way") {
            return PointStep::General;
        }
        let Some(mut state) = self.slot.borrow() else { return PointStep::General };
        // A commit would have tables to empty or to drop first.
        if !state.on_commit.is_empty() {
            return PointStep::General;
        }
        state.view(&self.db);
        let State { settings, view, points, .. } = &mut *state;
        let Some(index) = points.find(&self.db, prepared, settings, view) else {
            return PointStep::General;
        };
        if state.points.entries[index].point.is_none() {
            return PointStep::General;
        }
        let is_timed = state.points.entries[index].untimed_count + 1 >= TIMED_ONE_IN;
        let begun = (is_timed && matches!(clock, Clock::Running(_))).then(|| clock.now());
        let Some(scope) = self.scope_for(&mut state, index, clock) else { return PointStep::General };
        let PointScope { txn, .. } = &scope;
        match run_in(&self.db, &scope, &mut state, index, params, found) {
            Step::Done(row_count) => {
                if state.explicit.is_none() && !scope.commits {
                    state.last_snapshot = Some(txn.snapshot_timestamp());
                }
                state.points.load_count = 0;
                let entry = &mut state.points.entries[index];
                entry.calls += 1;
                entry.rows += row_count;
                entry.untimed_count += 1;
                if let Some(begun) = begun {
                    entry.times.push(clock.now().saturating_sub(begun));
                    entry.untimed_count = 0;
                    self.db.statements.set_clock(begun);
                }
                if entry.calls >= COUNTED_CALLS_MAX {
                    state.points.hand_over();
                }
                match scope.commits {
                    true => PointStep::Commit(row_count, self.commit_at_once(scope.txn)),
                    false => PointStep::Done(row_count),
                }
            }
            Step::General => PointStep::General,
            Step::Missing(_) if state.points.load_count >= POINT_LOAD_COUNT_MAX => {
                state.points.load_count = 0;
                PointStep::General
            }
            Step::Missing(page) => {
                state.points.load_count += 1;
                let txn = txn.clone();
                let body = |cx| async move { txn.load(&cx, page).await };
                PointStep::Load(Task::with_cancel(self.db.hooks.clone(), self.cancel_handle(), body))
            }
        }
    }

    /// The columns of what [`Session::point`] has just given for a SELECT. The statement itself may have a newer plan by now,
    /// made by another session under another schema ([`Prepared::fields`]).
    pub fn point_fields(&self, prepared: &Arc<Prepared>) -> Option<Vec<Field>> {
        let own = self.slot.borrow().and_then(|state| state.points.fields(prepared).map(<[Field]>::to_vec));
        own.or_else(|| prepared.fields())
    }

    /// Whether [`Session::point_fields`] are these; copies nothing.
    pub fn has_point_fields(&self, prepared: &Arc<Prepared>, fields: &[Field]) -> bool {
        self.slot.with(|state| state.points.fields(prepared) == Some(fields)) == Some(true)
    }

    /// The transaction to run it in; `None` when the general path has something to say first.
    fn scope_for(&self, state: &mut State, index: usize, clock: Clock<'_>) -> Option<PointScope> {
        let entry = &state.points.entries[index];
        let is_write = entry.point.as_ref().is_some_and(|point| point.is_write());
        let Some(explicit) = &mut state.explicit else {
            if is_write && state.settings.read_only {
                return None;
            }
            let options = TxnOptions {
                isolation: state.settings.isolation.isolation(),
                read_only: state.settings.read_only,
            };
            // A SELECT leaves nothing of the transaction behind, and does not ask when it began.
            let start = if is_write { clock.now() } else { 0 };
            let txn = self.db.store.begin(options).ok()?;
            if is_write {
                state.facts.since.store(start, Ordering::Relaxed);
                state.facts.txn.store(txn.id().0, Ordering::Relaxed);
            }
            return Some(PointScope { txn, start, commits: is_write });
        };
        let is_refused = explicit.failed
            || explicit.only_locked
            || explicit.has_open_rows()
            || explicit.own.changed
            || (explicit.read_only && is_write);
        let is_planned_for_it = explicit.level.isolation() == Isolation::ReadCommitted
            || explicit.own.catalog.as_ref().is_some_and(|own| Arc::ptr_eq(own, &entry.catalog));
        if is_refused || !is_planned_for_it {
            return None;
        }
        let txn = match &explicit.txn {
            Some(txn) => txn.clone(),
            None => {
                let txn = explicit.txn(&self.db).ok()?;
                state.facts.since.store(explicit.start, Ordering::Relaxed);
                state.facts.txn.store(txn.id().0, Ordering::Relaxed);
                txn
            }
        };
        Some(PointScope { txn, start: explicit.start, commits: false })
    }

    /// Commits what a statement outside a transaction block changed. Errors: 40001, the disk's.
    fn commit_at_once(&self, txn: Arc<Txn>) -> Task<Result<()>> {
        self.task(move |session, cx| async move {
            let snapshot = txn.snapshot_timestamp();
            let at = transaction::commit(&session.db, &cx, &txn, &OwnCatalog::default()).await?;
            if let Some(mut state) = session.slot.borrow() {
                (state.last_snapshot, state.last_commit) = (Some(snapshot), Some(at));
            }
            Ok(())
        })
    }
}

/// The transaction of a point statement.
struct PointScope {
    txn: Arc<Txn>,
    /// When it began.
    start: Micros,
    /// It is this statement's own, and has something to commit.
    commits: bool,
}

fn run_in(
    db: &Inner,
    scope: &PointScope,
    state: &mut State,
    index: usize,
    params: &[Datum],
    found: &mut dyn FnMut(&PointRow<'_>),
) -> Step {
    let PointCache { entries, buffers, .. } = &mut state.points;
    let entry = &entries[index];
    let (Some(point), Bound::Dml(statement)) = (&entry.point, &*entry.bound) else { return Step::General };
    let types = crate::statement::run::param_types(statement);
    let Some(params) = fitting(types, params, &mut buffers.params) else { return Step::General };
    let mode = if point.is_write() { TableLock::RowExclusive } else { TableLock::AccessShare };
    let txn = &*scope.txn;
    let is_locked = txn.begin_statement().is_ok() && txn.try_lock_table(point.table().id, mode) == Ok(true);
    if !is_locked || db.schema.quiet_epoch() != Some(entry.epoch) {
        return Step::General;
    }
    let mut take = |row: &PointRow<'_>| {
        found(row);
        Ok(())
    };
    let moment = Moment { transaction_start: scope.start, format: entry.settings.format };
    let next_row_id = &|table: &Table| db.sequences.take_row_id(&entry.catalog, table);
    let at = PointContext { hooks: &db.hooks, txn, params, moment, next_row_id };
    match point.try_run(&at, &mut buffers.scratch, &mut take) {
        Ok(PointOutcome::Done(row_count)) => Step::Done(row_count),
        Ok(PointOutcome::Missing(page)) => Step::Missing(page),
        Ok(PointOutcome::Locked | PointOutcome::Fallback) | Err(_) => Step::General,
    }
}
