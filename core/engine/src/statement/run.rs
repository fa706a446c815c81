//! The general path of a statement: its transaction, its parameters, the executor and DDL.

use crate::state::custom_plans::PlanCacheMode;
use crate::state::params::Params;
use crate::state::prepared::Planning;
use crate::state::tuning_hooks::Steering;
use crate::statement::{rebind, schema_elements};

use crate::state::prepared::{Prepared, Ready, fields_of};
use crate::state::server::SHORT_TEXT_BYTES;
use crate::state::session::{SessionHandle, StateGuard};
use crate::state::statement_log::StatementRun;
use crate::state::transaction::{self, OwnCatalog, Scope, TransactionBlock};
use crate::statement::errors::{shown_error, with_schema};
use crate::statement::hooks::{self, ClientStatement, Lookup, PlannedStatement};
use crate::statement::result::{Execution, Link, Rows, Tag};
use crate::statement::{
    bind, control, copy, cursors, execute_many, explain, on_commit, online_index, privileges, show,
    temporary, tuning_commands,
};

use orrery_base::kv::{Isolation, Transaction};
use orrery_base::{Cause, Cx, Error, Result, SqlState};
use orrery_exec as exec;
use orrery_types::catalog::triggers::Timing;

use orrery_exec::row::ExecutorChoice;
use orrery_exec::{DmlOutcome, ExecContext, Parts, Query};

use orrery_expr::functions::Numbering;
use orrery_parse::ast::{Level, Statement as Ast};
use orrery_plan::{Change, Field, Plan, Statement};
use orrery_sql::bind::{Bound, Control};
use orrery_sql::ddl::{self, Ddl};
use orrery_store::{Txn, TxnOptions};
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// How often a statement may restart on a new snapshot before it fails with 40001.
pub(crate) const RESTART_COUNT_MAX: usize = 1000;

/// How many pages or rows the row executor may wait for before the batch executor takes over. It
/// restarts after each load and needs all its pages in memory at once. That may never happen: a leaf that a
/// checkpoint adopted from a transaction has one form for older snapshots and one for newer ones, and only
/// one is cached at a time.
pub(crate) const LOAD_COUNT_MAX: u32 = 64;

/// Runs one statement of a session.
pub(crate) async fn statement(
    session: &SessionHandle,
    cx: &Cx,
    prepared: &Arc<Prepared>,
    params: Params,
) -> Result<Execution> {
    let mut state = session.slot.take()?;
    state.resume(prepared);
    if let Err(error) = refuse_open_rows(&state) {
        // The transaction is sound: this is a mistake of the caller's, not a failure of a statement.
        state.mark_succeeded();
        return Err(error);
    }

    let deadline = state.deadline(|| cx.now());
    cx.set_deadline(deadline);
    if prepared.text().len() > SHORT_TEXT_BYTES && session.db.is_served() {
        // A server goes on with a task that has given way where it holds up nobody.
        cx.yield_now().await;
    }
    let admitted = ClientStatement::admit(session, cx, prepared, &mut state).await?;
    state.plans.flush_counts();
    let run = session.db.statements.begin(prepared, cx.now());
    run.measure(cx);
    if let Some(previous) = state.activity.begin(prepared, &run, cx.now()) {
        session.db.off_thread_if(previous.text().len() > SHORT_TEXT_BYTES, || drop(previous));
    }
    state.run = Some(run.clone());
    if state.explicit.is_none() {
        // Discard the notifications of an earlier statement that failed or was dropped.
        state.channels.roll_back_to(0);
    }
    let outcome = match control::immediate(session, cx, &mut state, prepared).await {
        Some(outcome) => outcome,
        None => within_transaction(session, cx, &mut state, prepared, params, deadline).await,
    };
    if outcome.is_ok() && state.explicit.is_none() {
        state.channels.commit();
    }
    let mut outcome = outcome.map_err(|error| run.placed(shown_error(error)));
    if outcome.is_ok() || state.explicit.as_ref().is_none_or(|explicit| explicit.failed) {
        state.mark_succeeded();
    }
    admitted.finished(state.explicit.is_some(), &mut outcome).await;
    session.db.empty_temp_trash(cx);
    state.run = None;
    let block = state.explicit.as_ref().map(|explicit| explicit.failed);
    state.activity.end(block, &state.settings.application_name);
    let execution = with_parser_notices(count(outcome, run)?, prepared);
    // A server sends them with the tag.
    if let (Execution::Done(tag), false) = (&execution, state.settings.is_served) {
        tag.notices()
            .filter(|it| state.settings.sends(it.severity))
            .for_each(|it| session.mailbox.notices.push(it));
    }
    Ok(execution)
}

/// Adds the parser's notices to the command tag.
fn with_parser_notices(execution: Execution, prepared: &Prepared) -> Execution {
    match execution {
        Execution::Done(mut tag) if !prepared.parsed.notices.is_empty() => {
            let notices = prepared.parsed.notices.iter().cloned().chain(tag.notice.take());
            tag.notice = Some(notices.collect::<Vec<_>>().join("\n"));
            Execution::Done(tag)
        }
        execution => execution,
    }
}

/// Records the outcome in the statement's statistics. Streamed rows are counted as they are read.
fn count(mut outcome: Result<Execution>, run: Arc<StatementRun>) -> Result<Execution> {
    match &mut outcome {
        Ok(Execution::Rows(rows)) => rows.count_in(run),
        Ok(Execution::Done(tag)) => run.rows(tag.row_count.unwrap_or(0)),
        Err(_) => run.failed(),
    }
    outcome
}

/// Errors: 55006 while a result of the open transaction is being read: a new statement would move its
/// snapshot.
pub(crate) fn refuse_open_rows(state: &StateGuard) -> Result<()> {
    if state.explicit.as_ref().is_some_and(|explicit| explicit.has_open_rows()) {
        let message = "a result of this transaction is still being read: finish or drop it first";
        return Err(Error::new(SqlState::OBJECT_IN_USE, message));
    }
    Ok(())
}

/// Runs a statement in the open transaction, or in one of its own.
async fn within_transaction(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut StateGuard,
    prepared: &Arc<Prepared>,
    params: Params,
    deadline: Option<u64>,
) -> Result<Execution> {
    if state.explicit.as_ref().is_some_and(|explicit| explicit.failed) {
        return Err(failed_transaction());
    }
    if temporary::creates_temporary_object(&prepared.parsed.statement) {
        temporary::claim(session, cx, state).await?;
    }
    let is_implicit = state.explicit.is_none();
    let only_locks = matches!(*prepared.parsed.statement, Ast::LockTable(_));
    if only_locks && is_implicit {
        let message = "LOCK TABLE can only be used in transaction blocks";
        return Err(Error::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, message));
    }
    let keeps_snapshot = !only_locks || !transaction::may_take_snapshot_later(state);
    // In a block, CONCURRENTLY is accepted and changes nothing.
    let is_online = is_implicit && prepared.is_concurrent();
    let mut scope = scope_at(session, cx, state, is_online.then_some(Isolation::ReadCommitted))?;
    scope.is_locking = !keeps_snapshot;
    if let Some(explicit) = state.explicit.as_mut().filter(|it| it.deferrable && !it.is_safe) {
        scope.txn.wait_until_safe(cx).await?;
        explicit.is_safe = true;
    }
    let (start, txn) = (scope.txn.savepoint(), scope.txn.id());
    let mut running = Running { session, cx, state, scope: &mut scope, deadline, is_implicit };
    let online = match is_online && !running.scope.read_only {
        true => Box::pin(online_index::run(&mut running, prepared)).await.transpose(),
        false => None,
    };
    let outcome = match online {
        Some(outcome) => outcome,
        None => running.prepared(prepared, params).await,
    };
    let outcome = outcome.map_err(|error| privileges::redacted(&scope.own, error));
    scope.txn.give_back_unclaimed_locks();
    if is_implicit && scope.txn.is_open() {
        state.last_snapshot = Some(scope.txn.snapshot_timestamp());
    }
    let has_statement_block = state.has_statement_block();
    match (&outcome, state.explicit.as_mut().filter(|_| !is_implicit)) {
        (Err(_), None) if has_statement_block => {
            state.roll_back_block();
        }
        // A procedure has begun another transaction, which fails with its block.
        (Err(_), Some(_)) if scope.txn.id() != txn => {}
        (Ok(_), Some(explicit)) => {
            explicit.own = scope.own;
            explicit.only_locked = !keeps_snapshot;
        }
        // A statement that fails while it applies its changes must leave none of them (L6).
        (Err(_), Some(_)) => scope.txn.rollback_to(start),
        (Err(_), None) => scope.txn.rollback(),
        (Ok(Execution::Rows(_)), None) if !has_statement_block => {}
        (Ok(_), None) => {
            let mut running = Running { session, cx, state, scope: &mut scope, deadline, is_implicit };
            running.autocommit().await?;
        }
    }
    outcome
}

pub(crate) fn scope(session: &SessionHandle, cx: &Cx, state: &mut StateGuard) -> Result<Scope> {
    scope_at(session, cx, state, None)
}

/// `isolation` overrides the session's default outside a block.
pub(crate) fn scope_at(
    session: &SessionHandle,
    cx: &Cx,
    state: &mut StateGuard,
    isolation: Option<Isolation>,
) -> Result<Scope> {
    let settings = state.settings.bind_settings_with_files(&session.db);
    let view = state.view(&session.db).clone();
    let guided = state.run.as_ref().and_then(|run| session.db.guided(&state.settings, || run.logged.clone()));
    let governor = Arc::new(session.governor(state, cx.deadline()));
    let advisory = state.advisory.known();
    let activity = state.activity.clone();
    // The block may have begun before the sandbox was entered.
    let is_confined = state.settings.sandbox.is_read_only();
    let lock_timeout = Some(state.settings.lock_timeout_ms.saturating_mul(1000)).filter(|&it| it > 0);
    let deadlock_timeout = state.settings.deadlock_timeout_ms.saturating_mul(1000);
    let tuning = state.settings.tuning;
    let prepare = |txn: Arc<Txn>| {
        if activity.is_background() {
            txn.set_background();
        } else {
            session.db.sample_keys(&txn, tuning);
        }
        session.configure(&txn);
        txn.set_lock_timeout(lock_timeout);
        txn.set_deadlock_timeout(deadlock_timeout);
        if let Some(advisory) = &advisory {
            txn.set_session(advisory);
        }
        txn
    };
    let publish = |txn: &Arc<Txn>, start: u64| {
        activity.since.store(start, Ordering::Relaxed);
        activity.txn.store(txn.id().0, Ordering::Relaxed);
    };
    if let Some(explicit) = &mut state.explicit {
        let txn = prepare(explicit.txn(&session.db)?);
        publish(&txn, explicit.start);
        if std::mem::take(&mut explicit.only_locked) {
            txn.restart_snapshot()?;
            explicit.own = OwnCatalog::default();
        }
        return Ok(Scope {
            read_only: explicit.read_only || is_confined || txn.is_on_follower(),
            txn,
            isolation: explicit.level.isolation(),
            settings,
            start: explicit.start,
            own: explicit.own.clone(),
            view,
            is_time_travel: false,
            ends_restore: false,
            is_locking: false,
            calls: Default::default(),
            guided,
            features: state.features.for_statement(),
            governor,
        });
    }
    let (isolation, read_only) =
        (isolation.unwrap_or(state.settings.isolation.isolation()), state.settings.read_only);
    let txn = prepare(session.db.store.begin(TxnOptions { isolation, read_only })?);
    publish(&txn, cx.now());
    let own = OwnCatalog::default();
    Ok(Scope {
        read_only: read_only || txn.is_on_follower(),
        txn,
        isolation,
        settings,
        start: cx.now(),
        own,
        view,
        is_time_travel: false,
        ends_restore: false,
        is_locking: false,
        calls: Default::default(),
        guided,
        features: state.features.for_statement(),
        governor,
    })
}

pub(crate) fn failed_transaction() -> Error {
    let message = "current transaction is aborted, commands ignored until end of transaction block";
    Error::new(SqlState::IN_FAILED_SQL_TRANSACTION, message)
}

/// A running statement.
pub(crate) struct Running<'a> {
    pub(crate) session: &'a SessionHandle,
    pub(crate) cx: &'a Cx,
    pub(crate) state: &'a mut StateGuard,
    pub(crate) scope: &'a mut Scope,
    pub(crate) deadline: Option<u64>,
    pub(crate) is_implicit: bool,
}

impl Running<'_> {
    /// Commits an autocommit statement. An error rolls everything back.
    pub(crate) async fn autocommit(&mut self) -> Result<()> {
        self.state.last_snapshot = Some(self.scope.txn.snapshot_timestamp());
        if let Some(block) = self.state.explicit.as_mut().filter(|it| it.is_of_statement) {
            block.own = self.scope.own.clone();
            return Box::pin(control::commit(self.session, self.cx, self.state)).await.map(drop);
        }
        if let Some(pause) = self.session.pause_before(&self.scope.txn) {
            pause.await;
        }
        if let Err(error) = on_commit::apply(self).await {
            self.scope.txn.rollback();
            return Err(error);
        }
        let at = transaction::commit(&self.session.db, self.cx, &self.scope.txn, &self.scope.own).await?;
        self.state.last_commit = Some(at);
        Ok(())
    }

    /// Reborrows it for a nested statement.
    pub(crate) fn reborrow(&mut self) -> Running<'_> {
        Running {
            session: self.session,
            cx: self.cx,
            state: self.state,
            scope: self.scope,
            deadline: self.deadline,
            is_implicit: self.is_implicit,
        }
    }

    /// Binds, locks and runs.
    pub(crate) async fn prepared(&mut self, prepared: &Arc<Prepared>, params: Params) -> Result<Execution> {
        if let Some(as_of) = prepared.parsed.as_of.as_ref().filter(|_| !self.scope.is_time_travel) {
            return self.run_as_of(as_of, prepared, params).await;
        }
        params.check_texts()?;
        let positioned = cursors::positioned(self.state, prepared)?;
        let prepared = positioned.as_ref().unwrap_or(prepared);
        let ready =
            match bind::prepare_one_run(&self.session.db, self.cx, self.scope, prepared, &params).await {
                Ok(ready) => ready,
                Err(error) => {
                    let start = self.scope.txn.savepoint();
                    return Box::pin(tuning_commands::retry_with_freed_name(
                        self, error, start, prepared, params,
                    ))
                    .await;
                }
            };
        self.state.plans.observed(prepared, &ready);
        let fill = match hooks::look_up(self, PlannedStatement { prepared, ready: &ready, params: &params })?
        {
            Lookup::Hit(execution) => return Ok(*execution),
            Lookup::Miss(fill) => fill,
        };
        let ready = self.plan_for_values(prepared, ready, params.values())?;
        self.report_on_files(&ready);
        if let Some(profile) = &ready.profile {
            profile.observed_runs.fetch_add(1, Ordering::Relaxed);
            self.session.db.tuning.record_index_uses(profile, 1, self.cx.now());
        }
        if let Some(run) = &self.state.run {
            let db = &self.session.db;
            db.tuning.before_run(db, run, self.scope, prepared, &ready, params.values());
            if run.watch.get().is_some_and(|watch| watch.has_trial_due) {
                Box::pin(self.try_rivals(prepared, &ready, params.values())).await?;
            }
        }
        if let Some(outcome) =
            hooks::surround(self, PlannedStatement { prepared, ready: &ready, params: &params }).await
        {
            return outcome.map(|execution| execution.with_fill(fill));
        }
        let start = self.scope.txn.savepoint();
        let error = match self.ready(prepared, &ready, &params).await {
            Ok(execution) => return Ok(execution.with_fill(fill)),
            Err(error) => error,
        };
        if !matches!(&*ready.bound, Bound::Ddl(_)) {
            return Err(error);
        }
        if self.is_passing_conflict(&error) {
            return Box::pin(rebind::run(self, prepared, &params, start)).await;
        }
        Box::pin(tuning_commands::retry_with_freed_name(self, error, start, prepared, params)).await
    }

    /// Has the readers of the statement's files send what they assume as notices.
    fn report_on_files(&self, ready: &Ready) {
        let severity = orrery_types::notice::Severity::Notice;
        // CREATE TABLE AS opens the files again for its rows.
        for scan in ready
            .signature
            .files
            .iter()
            .filter(|_| ready.statement().is_some() && self.state.settings.sends(severity))
        {
            let mailbox = self.session.mailbox.clone();
            scan.table.report_to(Box::new(move |message| {
                mailbox.notices.push(orrery_types::notice::Notice {
                    severity,
                    report: Error::new(SqlState::SUCCESSFUL_COMPLETION, message),
                })
            }));
        }
    }

    /// Replaces a generic plan by the custom plan for these values, if they matter. Both use the same tables, and so the same locks.
    pub(crate) fn plan_for_values(
        &self,
        prepared: &Prepared,
        generic: Ready,
        values: &[Datum],
    ) -> Result<Ready> {
        let (db, mode) = (&self.session.db, self.state.settings.plan_cache_mode);
        let wanted = generic
            .custom
            .as_ref()
            .zip(generic.statement())
            .filter(|_| mode != PlanCacheMode::Generic && !values.is_empty());
        let Some((plans, statement)) = wanted else { return Ok(generic) };
        let values = self.context(&generic.catalog, statement.param_types(), values)?.params;
        if let Some(known) = plans.find(&values).filter(|_| mode == PlanCacheMode::Auto) {
            return Ok(known.clone());
        }
        let steering = self.scope.guided.as_ref().map(|guided| Steering { tuning: &*db.tuning, guided });
        let planning = Planning { steering, governor: &self.scope.governor };
        let _timer = bind::time_planning(self.scope);
        let custom = db.off_thread_if(true, || prepared.plan_custom(&generic, &values, planning))?;
        if mode == PlanCacheMode::Auto {
            plans.add(&custom);
        }
        Ok(custom)
    }

    /// Runs a statement that is bound and holds its table locks.
    pub(super) async fn ready(
        &mut self,
        prepared: &Arc<Prepared>,
        ready: &Ready,
        params: &Params,
    ) -> Result<Execution> {
        let loop_query = self.scope.calls.loop_query.take();
        if let (true, Bound::Dml(statement)) = (ready.is_exact, &*ready.bound) {
            let context = self.context(&ready.catalog, &[], &[])?;
            params.check_exact(&context, param_types(statement))?;
        }
        self.prepare_for_triggers(&ready.bound);
        if let Some(outcome) = hooks::replace(self, PlannedStatement { prepared, ready, params }).await {
            return outcome;
        }
        if let Bound::Control(Control::CopyTo(copy)) = &*ready.bound {
            return copy::to(self, copy, ready, matches!(params, Params::TakesCopy)).await;
        }
        match (params, &*ready.bound) {
            (Params::TakesCopy, _) => return Err(copy::not_a("COPY … TO STDOUT")),
            (Params::Many(types, batch), _) => {
                return execute_many::dml(self, (prepared, ready), params, types, batch).await;
            }
            (Params::Described(_, described), Bound::Dml(statement))
                if prepared.procedure_tag().is_none() =>
            {
                fields_of(statement).map_or(Ok(()), |fields| described.check_fields(fields))?;
            }
            _ => {}
        }
        let values = params.values();
        match &*ready.bound {
            Bound::Dml(Statement::Query(plan)) if let Some(command) = prepared.procedure_tag() => {
                // ALTER LARGE OBJECT runs as a DO block.
                let command = orrery_parse::written_tag(prepared.text()).unwrap_or(command);
                Box::pin(self.run_procedure(plan, ready, values, command)).await
            }
            Bound::Dml(Statement::Query(plan))
                if let Some(open) = &loop_query
                    && self.can_pause(plan) =>
            {
                Box::pin(self.open_for_loop(plan, ready, values, open)).await
            }
            Bound::Dml(statement) => {
                self.dml(statement, ready, values).await.map_err(|error| with_schema(error, &ready.catalog))
            }
            Bound::Ddl(ddl) if !schema_elements::of(prepared).is_empty() => {
                Box::pin(schema_elements::create(self, ddl, prepared, ready)).await
            }
            Bound::Ddl(ddl) => self.ddl(ddl, ready).await.map(|done| match done {
                Execution::Done(tag) if !tag.command.is_empty() => {
                    let command = orrery_parse::written_tag(prepared.text()).unwrap_or(tag.command);
                    Execution::Done(Tag { command, ..tag })
                }
                other => other,
            }),
            Bound::Control(Control::Explain { options, statement }) => {
                explain::explain(self, *options, statement, prepared, params).await
            }
            Bound::Control(Control::Declare(declare)) => {
                cursors::declare(self, declare, prepared, params).await
            }

            Bound::Control(Control::SetConfig(config)) => {
                Box::pin(show::set_config(self, config, prepared, ready, values)).await
            }
            Bound::Control(control) => control::in_transaction(self, control, ready, values).await,
        }
    }

    /// Builds the executor's context, and casts `params` to the plan's types.
    pub(crate) fn context(
        &self,
        catalog: &Arc<Catalog>,
        types: &[SqlType],
        params: &[Datum],
    ) -> Result<ExecContext> {
        let mut context = ExecContext {
            txn: self.scope.txn.clone(),
            environment: Arc::new(self.environment(catalog)),
            params: Arc::from([]),
            work_memory_bytes: self.state.operator_memory_bytes(&self.session.db),
            governor: self.scope.governor.clone(),
            transaction_start: self.scope.start,
            statement_start: self.statement_start(),
            format: self.state.settings.format,
            random: self.state.random.clone(),
            running: Some(self.identifiers()),
            working: self
                .scope
                .calls
                .frame
                .as_ref()
                .map(|it| it.transition_tables.clone())
                .unwrap_or_default(),
            parts: None,
            deferred: self.state.explicit.as_ref().map(|explicit| explicit.deferred.clone()),
            metrics: None,
            // The row executor reads only the current snapshot.
            executor: if self.scope.is_time_travel {
                ExecutorChoice::Batch
            } else {
                self.state.settings.executor
            },
        };
        // A routine's values have their types already.
        context.params = if self.scope.calls.frame.is_some() {
            params.into()
        } else {
            exec::cast_params(&context, types, params)?.into()
        };
        Ok(context)
    }

    /// What `statement_timestamp()` gives: the time of the client's statement, which this one may be a part of.
    pub(super) fn statement_start(&self) -> u64 {
        let marked = self.state.explicit.as_ref().and_then(|block| block.marked_start.as_ref());
        match (&self.scope.calls.frame, marked) {
            (Some(frame), _) => frame.statement_start,
            (None, Some(marked)) => *marked.get_or_init(|| self.cx.now()),
            (None, None) => self.cx.now(),
        }
    }

    /// What functions can tell of the running statement.
    pub(super) fn identifiers(&self) -> orrery_expr::functions::Running {
        let (txn, store) = (self.scope.txn.id().0, &self.session.db.store);
        if self.scope.txn.has_written() {
            self.state.numbered_txn.store(txn, Ordering::Relaxed);
        }
        let may_move = store.is_following()
            && self.state.is_tentative
            && self.state.explicit.as_ref().is_some_and(|block| block.moves_when_it_writes());
        let numbering = if self.scope.txn.uses_leases() {
            Numbering::OwedByLeader
        } else if may_move {
            Numbering::Provisional
        } else {
            Numbering::Final
        };
        orrery_expr::functions::Running {
            trigger_depth: self.scope.calls.frame.as_ref().map_or(0, |it| it.trigger_depth),
            clock: Arc::new(self.cx.now().into()),
            session: self.session.id,
            txn,
            numbered_txn: self.state.numbered_txn.clone(),
            row_numbers: self.state.row_numbers.clone(),
            regexes: self.state.regexes.clone(),
            sample_seed: Arc::default(),
            followed_until: store.is_following().then(|| store.published().micros()),
            numbering,
        }
    }

    async fn dml(&mut self, statement: &Statement, ready: &Ready, params: &[Datum]) -> Result<Execution> {
        let types = param_types(statement);
        // Only the batch executor counts the rows of each operator.
        let metrics = self.state.run.as_ref().and_then(|run| run.watch.get()?.counters_of(&ready.bound));
        let is_counted = metrics.is_some() && self.state.settings.executor != ExecutorChoice::Row;
        let by_rows = if is_counted { Ok(None) } else { self.run_by_rows(statement, ready, params).await };
        if !matches!(by_rows, Ok(None)) {
            // No attempt follows, and no other statement of a routine may get the held values.
            self.state.held_values.detach();
        }
        if let Some((row_count, rows)) = by_rows? {
            return self.finished_by_rows(statement, row_count, rows).await;
        }
        let context = self.context(&ready.catalog, types, params);
        // From here on only this context has the held values.
        self.state.held_values.detach();
        let context = ExecContext { metrics, ..context? };
        if let Statement::Query(plan) = statement {
            let fields = plan.root.fields.clone();
            if plan.locks_rows() || plan.has_effects || self.scope.calls.frame.is_some() {
                return self.locking_query(plan, context, fields).await;
            }
            let query = Query::open(plan.clone(), context);
            return Ok(Execution::Rows(Rows::of_query(query, fields, self.link(true))));
        }
        self.run_whole(statement, &context).await
    }

    /// Runs a statement to its end and buffers the rows that it returns.
    pub(crate) async fn run_whole(
        &mut self,
        statement: &Statement,
        context: &ExecContext,
    ) -> Result<Execution> {
        let (row_count, batches) = self.change_rows(statement, context).await?;
        self.finished(statement, row_count, batches).await
    }

    /// The result of a statement that has run to its end.
    pub(crate) async fn finished(
        &mut self,
        statement: &Statement,
        row_count: u64,
        batches: Vec<exec::Batch>,
    ) -> Result<Execution> {
        let (command, fields) = (command_of(statement), fields_of(statement));
        let Some(fields) = fields else {
            return Ok(Execution::Done(Tag::rows(command, row_count)));
        };
        if self.is_implicit {
            // Commit first, so that the client never sees rows of a statement whose commit fails.
            self.autocommit().await?;
        }
        let link = self.link(false);
        Ok(Execution::Rows(Rows::of_batches(batches, fields.clone(), Tag::rows(command, row_count), link)))
    }

    /// Runs a query that locks rows or has side effects to its end, so that all locks are held when it
    /// returns.
    async fn locking_query(
        &mut self,
        plan: &Arc<Plan>,
        context: ExecContext,
        fields: Vec<Field>,
    ) -> Result<Execution> {
        let spool = self.spooled(plan, &context).await?;
        if self.is_implicit && !self.state.has_statement_block() {
            self.state.last_snapshot = Some(self.scope.txn.snapshot_timestamp());
            self.scope.txn.finish()?;
        }
        let link = self.link(false);
        Ok(Execution::Rows(Rows::of_spool(spool, fields, link)))
    }

    /// Whether the statement restarts on a new snapshot.
    pub(crate) fn should_restart(&self, error: &Error) -> bool {
        self.is_passing_conflict(error) && !self.scope.calls.has_failed
    }

    /// Whether a new snapshot may get the statement past an error: under READ COMMITTED, after it met a concurrent change.
    pub(crate) fn is_passing_conflict(&self, error: &Error) -> bool {
        let is_final = matches!(
            error.typed_cause(),
            Some(Cause::RowLeftPartition | Cause::NeedsLeader | Cause::TransactionLost)
        );
        self.scope.isolation == Isolation::ReadCommitted
            && error.code() == SqlState::SERIALIZATION_FAILURE
            && !is_final
    }

    /// Runs INSERT, UPDATE or DELETE without RETURNING; how many rows it changed.
    pub(crate) async fn change(
        &mut self,
        statement: &Statement,
        ready: &Ready,
        params: &[Datum],
    ) -> Result<u64> {
        let types = param_types(statement);
        if let Some((row_count, _)) = self.run_by_rows(statement, ready, params).await? {
            return Ok(row_count);
        }
        let context = self.context(&ready.catalog, types, params)?;
        Ok(self.change_rows(statement, &context).await?.0)
    }

    /// Runs INSERT, UPDATE or DELETE, and restarts it on a new snapshot when the executor asks. A restart
    /// undoes the writes but keeps the locks, so the statement eventually succeeds.
    pub(crate) async fn change_rows(
        &mut self,
        statement: &Statement,
        context: &ExecContext,
    ) -> Result<(u64, Vec<exec::Batch>)> {
        let start = self.restart_point();
        for _ in 0..RESTART_COUNT_MAX {
            let outcome = match self.serve_calls(context, pin!(run_once(self.cx, statement, context))).await {
                Err(error) if self.should_restart(&error) => DmlOutcome::Restart,
                outcome => outcome?,
            };
            match outcome {
                DmlOutcome::Done { row_count, returning } => {
                    self.check_chunks(false).await?;
                    if let Some(table) = statement.main().target() {
                        self.session.db.changed_rows.add(table.id, row_count);
                    }
                    return Ok((row_count, returning));
                }
                DmlOutcome::Restart if self.scope.isolation == Isolation::ReadCommitted => {
                    context.governor.release_all();
                    self.restart(&start)?;
                    self.check_chunks(true).await?;
                }
                DmlOutcome::Restart => break,
            }
        }
        Err(Error::new(
            SqlState::SERIALIZATION_FAILURE,
            "could not serialize access due to concurrent update",
        ))
    }

    /// Builds the result's link to the session. `keeps_transaction` is set if the rows are still read from
    /// the transaction.
    pub(crate) fn link(&mut self, keeps_transaction: bool) -> Link {
        let slot = self.state.slot().clone();
        let mut explicit = None;
        let keeps_block = keeps_transaction && !self.scope.is_time_travel;
        if let (Some(open), true) = (&mut self.state.explicit, keeps_block) {
            let token = Arc::new(());
            open.open_rows = Arc::downgrade(&token);
            explicit = Some((slot, token));
        }
        Link {
            db: self.session.db.clone(),
            cancel: self.session.cancel().clone(),
            txn: keeps_transaction.then(|| self.scope.txn.clone()),
            explicit,
            deadline: self.deadline,
            format: self.state.settings.format,
            run: None,
        }
    }

    pub(crate) async fn ddl(&mut self, ddl: &Ddl, ready: &Ready) -> Result<Execution> {
        if let Ddl::Nothing(notice) = ddl {
            let mut tag = Tag::command("");
            tag.notice = Some(orrery_types::names::shown(notice).into_owned());
            return Ok(Execution::Done(tag));
        }
        hooks::admit_ddl(self, ddl, &ready.catalog)?;
        self.finish_open_queries(Some(ddl)).await?;
        for table in bind::written_tables(&ready.bound) {
            self.scope.txn.redefine(table.tree);
        }
        let triggers = match ddl {
            Ddl::Truncate { tables, refreshes: None, .. } => {
                orrery_sql::bind::truncate_triggers(&ready.catalog, tables)?
            }
            _ => Vec::new(),
        };
        self.fire_truncate_triggers(&triggers, Timing::Before, ready).await?;
        self.change_schema(ddl, &ready.catalog).await?;
        self.fire_truncate_triggers(&triggers, Timing::After, ready).await?;
        let of_placeholder = || orrery_sql::ddl::placeholder_notice(ddl, self.scope.own.catalog.as_ref()?);
        let of_features =
            || hooks::schema_changed(&self.session.db, &ready.catalog, self.scope.own.catalog.as_ref()?);
        Ok(Execution::Done(Tag {
            notice: ddl.notice().or_else(of_placeholder).or_else(of_features),
            ..Tag::command(ddl.tag())
        }))
    }

    /// Applies DDL that was bound under `catalog`. Errors: 55006 if a changed table has deferred checks
    /// pending.
    pub(crate) async fn change_schema(&mut self, ddl: &Ddl, catalog: &Arc<Catalog>) -> Result<()> {
        let context = self.context(catalog, &[], &[])?;
        if let Some(deferred) = context.deferred.as_ref().filter(|it| !it.is_empty()) {
            for table in ddl.changed_tables() {
                deferred.refuse_change(table.id.0, &table.name, ddl.tag())?;
            }
        }
        for table in ddl.changed_tables() {
            self.scope.txn.redefine(table.tree);
        }
        self.refuse_tables_in_use(ddl)?;
        hooks::schema_changing(self, &context, ddl, catalog).await?;
        let host = self.session.db.ddl_host();
        let catalog =
            self.serve_calls(&context, pin!(ddl::execute(self.cx, &context, catalog, ddl, &host))).await?;
        if let (Ddl::Access { .. }, Some(keeper), Some(served)) =
            (ddl, self.session.db.server.roles.get(), &catalog.access.served)
        {
            keeper.check(&served.change).await?;
        }
        on_commit::register(self, ddl, &catalog);
        self.session.db.layouts.add_uncommitted(self.scope.own.catalog.insert(Arc::new(catalog)));
        self.scope.own.changed = true;
        Ok(())
    }
}

/// Runs a statement and the changes in WITH before it, once.
async fn run_once(cx: &Cx, statement: &Statement, context: &ExecContext) -> Result<DmlOutcome> {
    let Statement::With(with) = statement else { return run_part(cx, statement, context).await };
    if let Some(rewritten) = with.rewritten {
        return Box::pin(run_rewritten(cx, statement, rewritten.counted, context)).await;
    }
    let parts = Arc::new(Parts::new(with.shares_tables));
    let mut context = ExecContext { parts: Some(parts.clone()), ..context.clone() };
    if !run_changes(cx, &with.before, &mut context).await? {
        return Ok(DmlOutcome::Restart);
    }
    let outcome = run_part(cx, &with.main, &context).await?;
    if matches!(outcome, DmlOutcome::Restart) || !run_changes(cx, &with.after, &mut context).await? {
        return Ok(DmlOutcome::Restart);
    }
    parts.end(cx, &context).await?;
    Ok(outcome)
}

/// Runs the statements that rules have made of one, and reports the row count of the one at `counted`.
async fn run_rewritten(
    cx: &Cx,
    statement: &Statement,
    counted: Option<usize>,
    context: &ExecContext,
) -> Result<DmlOutcome> {
    let mut count = 0;
    let mut rows = Vec::new();
    for (place, part) in statement.parts().into_iter().enumerate() {
        if place > 0 {
            context.txn.begin_statement()?;
        }
        let DmlOutcome::Done { row_count, returning } = run_part(cx, part, context).await? else {
            return Ok(DmlOutcome::Restart);
        };
        if counted == Some(place) {
            count = row_count;
        }
        if part.returning().is_some() {
            rows = returning;
        }
    }
    Ok(DmlOutcome::Done { row_count: count, returning: rows })
}

/// Runs changes in WITH; `false`: the statement must start again.
async fn run_changes(cx: &Cx, changes: &[Change], context: &mut ExecContext) -> Result<bool> {
    for Change { working, statement, .. } in changes {
        match run_part(cx, statement, context).await? {
            DmlOutcome::Done { returning, .. } => context.working.push((*working, Arc::new(returning))),
            DmlOutcome::Restart => return Ok(false),
        }
    }
    Ok(true)
}

/// Runs one statement to its end.
async fn run_part(cx: &Cx, statement: &Statement, context: &ExecContext) -> Result<DmlOutcome> {
    match statement {
        Statement::Insert(_) | Statement::Update(_) | Statement::Delete(_) | Statement::Merge(_) => {
            exec::change(cx, context, statement).await
        }
        Statement::Query(plan) => {
            let mut query = Query::open(plan.clone(), context.clone());
            let (mut row_count, mut returning) = (0, Vec::new());
            while let Some(batch) = query.next(cx).await? {
                row_count += batch.row_count as u64;
                context.governor.hold(exec::query::batch_bytes(&batch))?;
                returning.push(batch);
            }
            Ok(DmlOutcome::Done { row_count, returning })
        }
        Statement::With(_) => Err(Error::internal("WITH in a part of WITH")),
    }
}

/// The command tag of DML.
pub(crate) fn command_of(statement: &Statement) -> &'static str {
    match statement {
        Statement::Query(_) => "SELECT",
        Statement::Insert(_) => "INSERT",
        Statement::Update(_) => "UPDATE",
        Statement::Delete(_) => "DELETE",
        Statement::Merge(_) => "MERGE",
        Statement::With(with) => {
            with.rewritten.map_or(command_of(&with.main), |rewritten| rewritten.operation.name())
        }
    }
}

/// The parameter types of a planned statement.
pub(crate) fn param_types(statement: &Statement) -> &[SqlType] {
    statement.param_types()
}

/// Begins an explicit transaction.
pub(crate) fn begin(state: &mut StateGuard, cx: &Cx, level: Option<Level>, read_only: Option<bool>) {
    let level = level.unwrap_or(state.settings.isolation);
    let read_only = read_only.unwrap_or(state.settings.read_only);
    let mut block = TransactionBlock::new(level, read_only, cx.now());
    block.deferrable = state.settings.deferrable;
    state.explicit = Some(block);
}

/// Errors: 25P02 in a failed transaction block, unless the statement ends it.
pub(crate) fn check_usable_for(session: &SessionHandle, prepared: &Prepared) -> Result<()> {
    let has_failed = session.slot.with(|state| state.explicit.as_ref().is_some_and(|block| block.failed));
    if has_failed == Some(true) && !prepared.ends_failed_block() { Err(failed_transaction()) } else { Ok(()) }
}
