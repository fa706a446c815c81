//! The point path: SELECT, INSERT, UPDATE and DELETE of one row by its key, run on the caller's stack without
//! a task when nothing has to be waited for.
//!
//! - POINT1: this path does what [`run`](crate::statement::run) would do, in the same order (begin the
//!   statement, lock the table, check the schema), or it does nothing and returns [`PointStep::General`]. The
//!   general path then runs the statement and raises its errors.
//! - POINT2: a plan is used only in the schema epoch in which it was made. The epoch is checked after the
//!   snapshot and the lock are taken.
//!
//! An autocommit write must commit, which may wait for the disk, so the commit is a task
//! ([`PointStep::Commit`]).

use crate::state::database::DatabaseState;
use crate::state::point_cache::PointCache;
use crate::state::prepared::Prepared;
use crate::state::session::{SessionHandle, SessionState};
use crate::state::transaction::{self, OwnCatalog};
use crate::statement::run::{self, POINT_LOAD_COUNT_MAX};
use orrery_base::kv::{Isolation, TableLock, Transaction};
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_base::{PagePtr, Result, buggify};
use orrery_exec::point::{PointContext, PointOutcome, PointRow};
use orrery_expr::eval::single::SessionInputs;
use orrery_sql::bind::Bound;
use orrery_store::{Txn, TxnOptions};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The outcome of one attempt on the point path.
pub enum PointStep {
    /// The statement returned or changed this many rows (0 or 1).
    Done(u64),
    /// An autocommit write of this many rows (0 or 1). It takes effect when the task has run.
    Commit(u64, Task<Result<()>>),
    /// A page is not in memory: run this, then ask again.
    Load(Task<Result<()>>),
    /// Nothing was done: run it with [`crate::Session::execute`].
    General,
}

/// A session flushes its counts after this many calls of one statement.
const COUNTED_CALLS_MAX: u64 = 4096;
/// One call in this many is timed, without its commit.
const TIMED_ONE_IN: u64 = 64;

/// The clock of a point statement.
#[derive(Clone, Copy)]
pub(crate) enum Clock<'a> {
    Running(&'a dyn Fn() -> Micros),
    /// The fixed time of a task's current poll. The statement cannot be timed.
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

/// Converts the parameters to the plan's types if only integer widths differ. `widened` is a buffer, which is
/// used only if a value changes.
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
        // The general path raises the error for a NUL.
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

/// The general path raises the error for a value out of range.
fn narrow(value: Result<Datum, std::num::TryFromIntError>) -> Fit {
    value.map_or(Fit::No, Fit::Resize)
}

/// The outcome of running the plan, before any task is created.
enum Step {
    Done(u64),
    Missing(PagePtr),
    General,
}

/// Makes one attempt to run a statement on the point path. It never fails: the general path raises the
/// errors.
#[inline]
pub(crate) fn attempt(
    session: &SessionHandle,
    prepared: &Arc<Prepared>,
    params: &[Datum],
    clock: Clock<'_>,
    found: &mut dyn FnMut(&PointRow<'_>),
) -> PointStep {
    if prepared.command().is_none() || buggify!(session.db.hooks, "point: left to the general way") {
        return PointStep::General;
    }
    let Some(mut state) = session.slot.borrow() else { return PointStep::General };
    // The commit would have ON COMMIT actions to perform.
    if !state.on_commit.is_empty() {
        return PointStep::General;
    }
    state.view(&session.db);
    let SessionState { settings, view, points, .. } = &mut *state;
    let Some(index) = points.find(&session.db, prepared, settings, view) else {
        return PointStep::General;
    };
    if state.points.entries[index].point.is_none() {
        return PointStep::General;
    }
    let is_timed = state.points.entries[index].untimed_count + 1 >= TIMED_ONE_IN;
    let begun = (is_timed && matches!(clock, Clock::Running(_))).then(|| clock.now());
    let Some(scope) = scope_for(session, &mut state, index, clock) else { return PointStep::General };
    let PointScope { txn, .. } = &scope;
    match run_in(&session.db, &scope, &mut state, index, params, found) {
        Step::Done(row_count) => {
            if state.explicit.is_none() && !scope.commits {
                state.last_snapshot = Some(txn.snapshot_timestamp());
            }
            if state.settings.is_served {
                state.activity.point(prepared, state.explicit.as_ref().map(|_| false), clock.now());
            }
            state.points.load_count = 0;
            let entry = &mut state.points.entries[index];
            entry.calls += 1;
            entry.rows += row_count;
            entry.untimed_count += 1;
            if let Some(begun) = begun {
                entry.times.push(clock.now().saturating_sub(begun));
                entry.untimed_count = 0;
                session.db.statements.set_clock(begun);
            }
            if entry.calls >= COUNTED_CALLS_MAX {
                state.points.flush_counts();
            }
            match scope.commits {
                true => PointStep::Commit(row_count, autocommit(session, scope.txn)),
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
            PointStep::Load(Task::with_cancel(session.db.hooks.clone(), session.cancel().clone(), body))
        }
    }
}

/// Returns the transaction to run in, or `None` if the general path must handle the session's state.
fn scope_for(
    session: &SessionHandle,
    state: &mut SessionState,
    index: usize,
    clock: Clock<'_>,
) -> Option<PointScope> {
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
        // A SELECT does not need the transaction's start time, so the clock is not read.
        let start = if is_write { clock.now() } else { 0 };
        let txn = session.db.store.begin(options).ok()?;
        if is_write {
            state.activity.since.store(start, Ordering::Relaxed);
            state.activity.txn.store(txn.id().0, Ordering::Relaxed);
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
            let txn = explicit.txn(&session.db).ok()?;
            state.activity.since.store(explicit.start, Ordering::Relaxed);
            state.activity.txn.store(txn.id().0, Ordering::Relaxed);
            txn
        }
    };
    Some(PointScope { txn, start: explicit.start, commits: false })
}

/// Commits what a statement outside a transaction block changed. Errors: 40001, the disk's.
fn autocommit(session: &SessionHandle, txn: Arc<Txn>) -> Task<Result<()>> {
    session.task(move |session, cx| async move {
        let snapshot = txn.snapshot_timestamp();
        let at = transaction::commit(&session.db, &cx, &txn, &OwnCatalog::default()).await?;
        if let Some(mut state) = session.slot.borrow() {
            (state.last_snapshot, state.last_commit) = (Some(snapshot), Some(at));
        }
        Ok(())
    })
}

/// The transaction of a point statement.
struct PointScope {
    txn: Arc<Txn>,
    /// When it began.
    start: Micros,
    /// It is an autocommit transaction with a write.
    commits: bool,
}

fn run_in(
    db: &DatabaseState,
    scope: &PointScope,
    state: &mut SessionState,
    index: usize,
    params: &[Datum],
    found: &mut dyn FnMut(&PointRow<'_>),
) -> Step {
    let PointCache { entries, buffers, .. } = &mut state.points;
    let entry = &entries[index];
    let (Some(point), Bound::Dml(statement)) = (&entry.point, &*entry.bound) else { return Step::General };
    let types = run::param_types(statement);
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
    let session_inputs = SessionInputs { transaction_start: scope.start, format: entry.settings.format };
    let next_row_id = &|table: &Table| db.sequences.take_row_id(&entry.catalog, table);
    let at = PointContext { hooks: &db.hooks, txn, params, session_inputs, next_row_id };
    match point.try_run(&at, &mut buffers.scratch, &mut take) {
        Ok(PointOutcome::Done(row_count)) => Step::Done(row_count),
        Ok(PointOutcome::Missing(page)) => Step::Missing(page),
        Ok(PointOutcome::Locked | PointOutcome::Fallback) | Err(_) => Step::General,
    }
}
