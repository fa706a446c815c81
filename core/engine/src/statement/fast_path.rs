//! The fast path: a statement of the row executor, run on the caller's stack without a task when nothing has to be
//! waited for.
//!
//! - FAST1: this path does what [`run`](crate::statement::run) would do, in the same order (begin the
//!   statement, lock the table, check the schema), or it does nothing and returns [`FastStep::General`]. The
//!   general path then runs the statement and raises its errors.
//! - FAST2: a plan is used only in the schema epoch in which it was made. The epoch is checked after the
//!   snapshot and the lock are taken.
//!
//! An autocommit write must commit, which may wait for the disk, so the commit is a task
//! ([`FastStep::Commit`]).

use crate::state::custom_plans::PlanCacheMode;
use crate::state::database::DatabaseState;
use crate::state::prepared::Planned;
use crate::state::prepared::Prepared;
use crate::state::sequences::Reserved;
use crate::state::session::{SessionHandle, SessionState};
use crate::state::session_plans::Entry;
use crate::state::settings::Settings;
use crate::state::transaction::TransactionBlock;
use crate::state::transaction::{self, OwnCatalog};
use crate::statement::bind;
use crate::statement::hooks::{self, FastAdmission, FastOutcome, FastStatement};
use crate::statement::privileges;
use crate::statement::run::LOAD_COUNT_MAX;
use orrery_base::kv::{Isolation, TableLock, Transaction};
use orrery_base::task::Task;
use orrery_base::time::Micros;
use orrery_base::{Result, TreeId, buggify};
use orrery_exec::row::{RowContext, RowOutcome, RowPlan, TakeRows};
use orrery_store::{Txn, TxnOptions};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The outcome of one attempt on the fast path.
pub enum FastStep {
    /// The statement returned or changed this many rows.
    Done(u64),
    /// An autocommit write of this many rows. It takes effect when the task has run.
    Commit(u64, Task<Result<()>>),
    /// A page is not in memory: run this, then ask again.
    Load(Task<Result<()>>),
    /// Nothing was done: run it with [`crate::Session::execute`].
    General,
}

/// Which statements the caller lets the fast path run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Admits {
    All,
    /// Those that are [`orrery_plan::Statement::is_point`].
    Points,
}

/// A session flushes its counts after this many calls, or after this long.
const COUNTED_CALLS_MAX: u64 = 1024;
const FLUSH_MICROS: Micros = 1_000_000;

/// The general path, where self-tuning observes a plan and table sizes are checked, takes the first runs of a plan over a large table, and
/// then one run for this many scanned rows.
const FIRST_RUN_COUNT: u64 = 16;
const UNOBSERVED_ROWS_MAX: u64 = 20_000;
/// One call in this many is timed, with its waits for pages and without its commit.
pub(super) const TIMED_ONE_IN: u64 = 64;

/// The clock of a statement on the fast path.
#[derive(Clone, Copy)]
pub(crate) enum Clock<'a> {
    Running(&'a dyn Fn() -> Micros),
    /// The fixed time of a task's current poll. The statement cannot be timed.
    Stopped(Micros),
}

impl Clock<'_> {
    pub(super) fn now(self) -> Micros {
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
        (Datum::Text(text), SqlType::Text | SqlType::Varchar(None) | SqlType::Char(None))
            if !text.as_bytes().contains(&0) =>
        {
            Fit::Same
        }
        (Datum::Int2(value), SqlType::Int4) => Fit::Resize(Datum::Int4((*value).into())),
        (Datum::Int2(value), SqlType::Int8) => Fit::Resize(Datum::Int8((*value).into())),
        (Datum::Int4(value), SqlType::Int8) => Fit::Resize(Datum::Int8((*value).into())),
        (Datum::Int8(value), SqlType::Int4) => narrow(i32::try_from(*value).map(Datum::Int4)),
        (Datum::Int8(value), SqlType::Int2) => narrow(i16::try_from(*value).map(Datum::Int2)),
        (Datum::Int4(value), SqlType::Int2) => narrow(i16::try_from(*value).map(Datum::Int2)),
        (Datum::Array(array), SqlType::Array(element))
            if array.element == element.ty()
                && array.items.iter().all(|it| matches!(fit(it, array.element), Fit::Same)) =>
        {
            Fit::Same
        }
        _ => Fit::No,
    }
}

/// The general path raises the error for a value out of range.
fn narrow(value: Result<Datum, std::num::TryFromIntError>) -> Fit {
    value.map_or(Fit::No, Fit::Resize)
}

/// Makes one attempt to run a statement on the fast path. It never fails: the general path raises the errors.
#[inline]
pub(crate) fn attempt(
    session: &SessionHandle,
    (prepared, params): (&Arc<Prepared>, &[Datum]),
    clock: Clock<'_>,
    admits: Admits,
    take: TakeRows<'_>,
) -> FastStep {
    if prepared.command().is_none() || buggify!(session.db.hooks, "fast path: left to the general one") {
        return FastStep::General;
    }
    // With ON COMMIT actions, the commit has more to do.
    let Some(mut state) = session.slot.borrow().filter(|it| it.on_commit.is_empty()) else {
        return FastStep::General;
    };
    let is_resumed = state.resume(prepared);
    let attempted = run(&session.db, &mut state, (prepared, params), clock, admits, take);
    match attempted {
        Some((RowOutcome::Done(_), _)) if is_resumed => state.held_values.detach(),
        Some((RowOutcome::Done(_), _)) => {}
        _ => state.unfinished = Some(Arc::downgrade(prepared)),
    }
    let Some((outcome, own_txn)) = attempted else { return FastStep::General };
    let load_count = std::mem::take(&mut state.plans.load_count);
    match outcome {
        RowOutcome::Done(row_count) => {
            state.plans.unflushed_calls += 1;
            // An embedded session reads the clock only for the calls that it times.
            let mut now = state.plans.begun;
            if state.settings.is_served {
                state.activity.point(
                    prepared,
                    state.explicit.as_ref().map(|_| false),
                    *now.insert(clock.now()),
                );
            }
            let late = now.filter(|it| it.abs_diff(state.plans.flushed_at) >= FLUSH_MICROS);
            if late.is_some() || state.plans.unflushed_calls >= COUNTED_CALLS_MAX {
                state.plans.flushed_at = now.unwrap_or(state.plans.flushed_at);
                late.inspect(|now| session.db.statements.set_clock(*now));
                state.plans.flush_counts();
            }
            match own_txn {
                Some(txn) if !prepared.is_query() => {
                    return FastStep::Commit(
                        row_count,
                        autocommit(session, txn, state.features.take_for_commit()),
                    );
                }
                Some(txn) => state.last_snapshot = Some(txn.snapshot_timestamp()),
                None => {}
            }
            FastStep::Done(row_count)
        }
        // A row of a shard is kept only for its statement, and the next attempt here is another.
        RowOutcome::Missing(page)
            if load_count < LOAD_COUNT_MAX
                && !page.is_remote_read()
                && let Some(txn) = own_txn.or_else(|| state.explicit.as_ref()?.txn.clone()) =>
        {
            state.plans.load_count = load_count + 1;
            let body = |cx| async move { txn.load(&cx, page).await };
            FastStep::Load(Task::with_cancel(session.db.hooks.clone(), session.cancel().clone(), body))
        }
        _ => FastStep::General,
    }
}

/// Returns the outcome, with the statement's own transaction if it is outside a block.
#[inline]
fn run(
    db: &Arc<DatabaseState>,
    state: &mut SessionState,
    (prepared, given): (&Arc<Prepared>, &[Datum]),
    clock: Clock<'_>,
    admits: Admits,
    take: TakeRows<'_>,
) -> Option<(RowOutcome, Option<Arc<Txn>>)> {
    state.view(db);
    let SessionState { settings, view, plans, explicit, activity, random, sequences, features, .. } = state;
    let index = plans.find(db, prepared, settings, view)?;
    let entry = Some(&mut *plans.entries[index].1).filter(|entry| !entry.planned.is_template())?;
    let params = fitting(entry.planned.statement()?.param_types(), given, &mut plans.params)?;
    let viewpoint = &view.from;
    match hooks::admit_fast(FastStatement {
        db,
        prepared,
        entry,
        params,
        given,
        admits,
        settings,
        viewpoint,
        activity,
        session: features,
    }) {
        FastAdmission::Run => {}
        FastAdmission::Decline => return None,
        FastAdmission::Answer(result) => return hooks::answer_fast(db, state, index, &result, clock, take),
    }
    let planned =
        plan_for(&entry.planned, params, settings).filter(|_| entry.unobserved_rows < UNOBSERVED_ROWS_MAX)?;
    let plan = planned.rows.as_deref()?;
    // The values' own types may change the types of what is computed from them.
    if !plan.is_point()
        && (admits == Admits::Points || !std::ptr::eq(params, given) && !prepared.reads(planned, given))
    {
        return None;
    }

    if plans.load_count == 0 {
        let is_timed = entry.untimed_count + 1 >= TIMED_ONE_IN && matches!(clock, Clock::Running(_));
        plans.begun = is_timed.then(|| clock.now());
    }
    let (own_txn, start) = match explicit {
        Some(block) => (None, enter_block(db, block, entry, plan.takes_locks())?),
        None => begin(db, prepared, plan, settings, clock).map(|(txn, start)| (Some(txn), start))?,
    };
    let txn = &**own_txn.as_ref().or_else(|| explicit.as_ref()?.txn.as_ref())?;
    if explicit.is_some() || plan.takes_locks() {
        activity.since.store(start, Ordering::Relaxed);
        activity.txn.store(txn.id().0, Ordering::Relaxed);
    }
    begin_statement(db, txn, entry, plan.takes_locks())?;
    db.sample_keys(txn, settings.tuning);
    let context = RowContext {
        hooks: &db.hooks,
        txn,
        params,
        transaction_start: start,
        statement_start: if plan.has_triggers() && explicit.is_some() { clock.now() } else { start },
        format: &settings.format,
        random,
        sequences: &Reserved { all: &db.sequences, catalog: &entry.catalog, held: &state.held_values },
        session_sequences: sequences,
        deferred: explicit.as_ref().map(|it| &*it.deferred),
        is_replica: settings.is_replica,
        may_wait: false,
    };
    let outcome = plan.run(&context, &mut plans.scratch, take);

    if let RowOutcome::Done(row_count) = outcome {
        if let Some(profile) = &planned.profile {
            entry.counts.add_run(profile);
            entry.unobserved_rows += plans.scratch.scanned_rows() + 1;
        }
        entry.counts.calls += 1;
        entry.counts.rows += row_count;
        entry.counts.scanned_rows += plans.scratch.scanned_rows();
        entry.untimed_count += 1;
        if let Some(begun) = plans.begun {
            entry.counts.times.push(clock.now().saturating_sub(begun));
            entry.untimed_count = 0;
            db.statements.set_clock(begun);
        }
        let txn_id = txn.id().0;
        hooks::finished_fast(FastOutcome {
            db,
            entry,
            txn_id,
            row_count,
            clock,
            block: explicit.as_mut(),
            session: features,
        });
    }
    Some((outcome, own_txn))
}

/// The cached plan for these values, unless the general path must make or observe it.
#[inline]
fn plan_for<'a>(generic: &'a Planned, params: &[Datum], settings: &Settings) -> Option<&'a Planned> {
    let planned = match (&generic.custom, settings.plan_cache_mode) {
        (None, _) | (_, PlanCacheMode::Generic) => generic,
        (Some(custom), PlanCacheMode::Auto) => custom.find(params)?,
        (Some(_), PlanCacheMode::Custom) => return None,
    };
    let is_new = planned.profile.as_ref().is_some_and(|it| {
        it.observed_runs.load(Ordering::Relaxed) < if it.is_large { FIRST_RUN_COUNT } else { 1 }
    });
    (!is_new).then_some(planned)
}

/// Begins the transaction of a statement outside a block, and returns its start time if the plan needs that.
#[inline]
fn begin(
    db: &DatabaseState,
    prepared: &Prepared,
    plan: &RowPlan,
    settings: &Settings,
    clock: Clock<'_>,
) -> Option<(Arc<Txn>, Micros)> {
    if plan.takes_locks() && (settings.read_only || prepared.is_query()) {
        return None;
    }
    let start = if plan.takes_locks() || plan.needs_time() { clock.now() } else { 0 };
    let options = TxnOptions { isolation: settings.isolation.isolation(), read_only: settings.read_only };
    Some((db.store.begin(options).ok()?, start))
}

/// Begins the block's transaction if need be, and returns its start time. Returns `None` if the general path must handle the block's state.
#[inline]
pub(super) fn enter_block(
    db: &Arc<DatabaseState>,
    block: &mut TransactionBlock,
    entry: &Entry,
    takes_locks: bool,
) -> Option<Micros> {
    let is_refused = block.failed
        || block.only_locked
        || block.has_open_rows()
        || block.own.changed
        || block.txn.as_ref().is_some_and(|it| it.lags_behind_shards())
        || block.read_only && takes_locks;
    let is_planned_for_it = block.level.isolation() == Isolation::ReadCommitted
        || block.own.catalog.as_ref().is_some_and(|own| Arc::ptr_eq(own, &entry.catalog));
    if is_refused || !is_planned_for_it {
        return None;
    }
    if block.txn.is_none() {
        block.txn(db).ok()?;
    }
    // A deferred check may fail at the commit, and quote a value.
    if takes_locks {
        block.own.hides_values |= *entry
            .hides_values
            .get_or_init(|| privileges::hides_values(&entry.planned.catalog, &entry.planned.bound));
    }
    Some(block.start)
}

/// Takes the snapshot and the table locks, and checks the schema (FAST2).
#[inline]
pub(super) fn begin_statement(db: &DatabaseState, txn: &Txn, entry: &Entry, takes_locks: bool) -> Option<()> {
    txn.begin_statement().ok().filter(|()| !(takes_locks && txn.is_on_follower()))?;
    let bound = &entry.planned.bound;
    let list_locks = || strongest([bind::table_locks(bound), bind::index_locks(txn, bound)].concat());
    let locks = if txn.isolation() == Isolation::Serializable {
        let if_fast = || hooks::admits_fast_serializable(entry).then(list_locks);
        entry.serializable_locks.get_or_init(if_fast).as_ref()?
    } else {
        entry.locks.get_or_init(list_locks)
    };
    (locks.iter().all(|&(table, mode)| txn.try_lock_table(table, mode) == Ok(true))
        && db.schema.quiet_epoch() == entry.epoch)
        .then_some(())
}

/// Of the modes that DML takes, each conflicts with all that a weaker one does.
fn strongest(mut locks: Vec<(TreeId, TableLock)>) -> Vec<(TreeId, TableLock)> {
    locks.sort_by(|a, b| b.cmp(a));
    locks.dedup_by_key(|it| it.0);
    locks
}

/// Commits what a statement outside a transaction block changed. Errors: 40001, the disk's.
fn autocommit(session: &SessionHandle, txn: Arc<Txn>, own: OwnCatalog) -> Task<Result<()>> {
    session.configure(&txn);
    session.task(move |session, cx| async move {
        if let Some(pause) = session.pause_before(&txn) {
            pause.await;
        }
        let snapshot = txn.snapshot_timestamp();
        let at = transaction::commit(&session.db, &cx, &txn, &own).await?;
        if let Some(mut state) = session.slot.borrow() {
            (state.last_snapshot, state.last_commit) = (Some(snapshot), Some(at));
        }
        Ok(())
    })
}
