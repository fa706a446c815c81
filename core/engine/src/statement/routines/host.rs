//! The session, as the interpreter uses it during one call.

use super::Outcome;
use super::identity::Outside;
use super::identity::table_owner;
use crate::state::calls::RowParameters;
use crate::state::open_query::OpenQuery;
use crate::state::params::Params;
use crate::state::prepared::Prepared;
use crate::state::transaction::Marks;
use crate::statement::errors::shown_error;
use crate::statement::result::{Execution, Rows};
use crate::statement::run::{self, Running};
use crate::statement::{bind, control, cursors, privileges, spool, temporary};
use orrery_base::kv::Transaction;
use orrery_base::{BoxFuture, Cause, Cx, Error, Result, SqlState};
use orrery_exec::spool::SpoolWriter;
use orrery_exec::{Batch, CallRequest, CallResult};
use orrery_expr::functions::{self, EvalContext};
use orrery_parse::ast::Statement as Ast;
use orrery_pl::{Host, Instance, Location, Output, QueryHandle, RowSource, Statement};
use orrery_sql::bind::{Bound, RoutineResolver};
use orrery_store::SuspendedStatement;
use orrery_types::LogicalType;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::WithheldColumns;
use orrery_types::datum::Datum;
use orrery_types::notice::Notice;
use orrery_types::text::FormatSettings;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

/// A routine gives way once it has run for so long.
const SLICE_MICROS: u64 = 10_000;
/// The name of the savepoints of blocks with handlers. No user can write it.
const SUBTRANSACTION: &str = "\0";

struct SessionHost<'a> {
    running: Running<'a>,
    catalog: Arc<Catalog>,
    identifiers: OnceLock<functions::Running>,
    /// The calling statement, once this call has run one of its own (CAL1).
    caller: Option<SuspendedStatement>,
    may_commit: bool,
    /// No statement has run since a COMMIT or ROLLBACK.
    is_transaction_new: bool,
    /// The catalog at the start of each.
    subtransactions: Vec<Option<Arc<Catalog>>>,
    rows: Option<SpoolWriter>,
}

pub(super) async fn run(mut running: Running<'_>, request: CallRequest) -> Outcome {
    // The statement log and self-tuning see the client's statement as a whole.
    let run = running.state.run.take();
    let mut outside = Outside::of(&running);
    // A routine that cannot write may call one that does.
    let writing_calls_before = running.state.writing_call_count;
    let result = async {
        let base = match running.scope.calls.catalog.clone() {
            Some(known) => known,
            None => Box::pin(bind::catalog(&running.session.db, running.cx, running.scope)).await?,
        };
        running.state.on_routine.iter().try_for_each(|announce| announce())?;
        outside.enter(&mut running, &request.callee, &base)?;
        let as_owner = table_owner(&running, &request, &base)?.map(|owner| running.state.run_as(owner));
        let mut host = SessionHost::new(running.reborrow(), base);
        let result = host.call(request).await;
        host.running.state.writing_call_count += u64::from(host.caller.is_some());
        drop(host);
        if let Some(as_owner) = as_owner {
            as_owner.end(running.state)?;
        }
        result
    }
    .await;
    running.state.run = run;
    let restored = outside.restore(&mut running);
    (
        result.and_then(|result| restored.map(|()| result)),
        running.state.writing_call_count != writing_calls_before,
    )
}

impl<'a> SessionHost<'a> {
    fn new(running: Running<'a>, catalog: Arc<Catalog>) -> Self {
        running.scope.calls.catalog = Some(catalog.clone());
        let (identifiers, caller, is_transaction_new, subtransactions, rows) = Default::default();
        let mut host = SessionHost {
            may_commit: running.scope.calls.may_commit,
            running,
            catalog,
            identifiers,
            caller,
            is_transaction_new,
            subtransactions,
            rows,
        };
        host.follow_session();
        host
    }

    async fn call(&mut self, CallRequest { callee, arguments }: CallRequest) -> Result<CallResult> {
        let routine = &callee.routine;
        self.running.cx.charge(2048).await?;
        let mut instance = match self.running.state.routines.take(routine) {
            Some(idle) => idle,
            None => Instance::new(
                routine.clone(),
                &self.catalog,
                &RoutineResolver,
                &self.running.scope.governor.with_value_limit(usize::MAX),
            )
            .map_err(|error| error.moved_to(None))?,
        };
        self.rows =
            routine.function.is_set.then(|| spool::writer(self.running.state, &self.running.session.db));
        let value = instance.call(self, arguments).await;
        while !self.subtransactions.is_empty() {
            self.end_subtransaction(false);
        }
        // A DO block runs once.
        if routine.function.id != 0 || !routine.function.is_procedure {
            self.running.state.routines.put(instance);
        }
        Ok(match (value?, self.rows.take()) {
            (_, Some(rows)) => CallResult::Rows(Box::new(rows.finish(self.running.cx).await?)),
            (value, None) => CallResult::Value(value),
        })
    }

    /// After anything that may have changed the settings, the role or the schema.
    fn follow_session(&mut self) {
        let Running { session, state, scope, .. } = &mut self.running;
        scope.settings = state.settings.bind_settings_with_files(&session.db);
        scope.view = state.view(&session.db).clone();
        scope
            .txn
            .set_lock_timeout(Some(state.settings.lock_timeout_ms.saturating_mul(1000)).filter(|it| *it > 0));
        scope.read_only |= state.explicit.as_ref().is_some_and(|it| it.read_only);
        let own = scope.own.catalog.as_ref().filter(|_| scope.own.changed);
        if let Some(base) = own.or(scope.calls.catalog.as_ref()) {
            self.catalog = scope.view.of(base);
            if !scope.calls.withheld.is_empty() {
                let mut catalog = Catalog::clone(&self.catalog);
                catalog.access.withheld = scope.calls.withheld.clone();
                self.catalog = Arc::new(catalog);
            }
        }
    }

    /// Lets the block, which utility statements and savepoints look at, know the schema changes so far.
    fn update_block(&mut self) {
        if let Some(block) = &mut self.running.state.explicit
            && !self.running.scope.is_time_travel
        {
            block.own = self.running.scope.own.clone();
        }
    }

    async fn run_statement(&mut self, prepared: &Arc<Prepared>, values: Vec<Datum>) -> Result<Execution> {
        refuse_in_routine(prepared)?;
        self.running.state.settings.sandbox.check_statement(&prepared.parsed.statement)?;
        if self.running.scope.txn.uses_leases() && !prepared.is_dml() {
            return Err(Error::needs_leader("a routine runs a utility statement"));
        }
        // After a procedure that may commit, its caller reads nothing more, and must not hold an old snapshot meanwhile.
        if !self.may_commit && (prepared.is_control() || self.running.scope.calls.kept_catalog().is_none()) {
            self.caller.get_or_insert_with(|| self.running.scope.txn.suspend_statement());
        }
        if prepared.is_control() {
            return Box::pin(self.run_utility(prepared)).await;
        }
        self.is_transaction_new = false;
        if temporary::creates_temporary_object(&prepared.parsed.statement) {
            Box::pin(temporary::claim(self.running.session, self.running.cx, self.running.state)).await?;
            self.follow_session();
        }
        let running = &mut self.running;
        running.scope.governor = Arc::new(running.session.governor(running.state, running.cx.deadline()));
        running.cx.charge(2048).await?;
        running.prepared(prepared, Params::Cast(values)).await
    }

    async fn run_utility(&mut self, prepared: &Arc<Prepared>) -> Result<Execution> {
        if let Ast::Fetch(fetch) = &*prepared.parsed.statement {
            // The routines that the cursor's query calls nest inside this one.
            cursors::read_for(&mut self.running, fetch).await?;
        }
        self.update_block();
        let Running { session, cx, state, scope, .. } = &mut self.running;
        // The modes of a transaction can change only before the store has begun it.
        let begins_anew =
            self.is_transaction_new && matches!(*prepared.parsed.statement, Ast::SetTransaction { .. });
        if begins_anew && let Some(txn) = state.explicit.as_mut().and_then(|it| it.txn.take()) {
            txn.rollback();
        }
        let done = control::immediate(session, cx, state, prepared).await;
        if begins_anew {
            scope.follow_transaction(run::scope(session, cx, state)?);
        }
        done.unwrap_or_else(|| Err(Error::internal("a utility statement was not run")))
    }

    /// A handler can read an error, so it must look as the client would see it.
    fn shown(&self, error: Error) -> Error {
        let error = shown_error(privileges::redacted(&self.running.scope.own, error));
        if self.is_refused_by_follower(&error) { error.caused_by(Cause::NeedsLeader) } else { error }
    }

    /// Whether a write has failed only because this node does not lead.
    fn is_refused_by_follower(&self, error: &Error) -> bool {
        let Running { session, state, scope, .. } = &self.running;
        let is_read_only = state.explicit.as_ref().map_or(state.settings.read_only, |block| block.read_only)
            || state.settings.sandbox.is_read_only()
            || scope.is_time_travel;
        error.code() == SqlState::READ_ONLY_SQL_TRANSACTION
            && session.db.store.is_following()
            && !is_read_only
    }
}

fn prepared_form(statement: &mut Statement) -> Result<Arc<Prepared>> {
    let kept = statement.prepared.get_or_insert_with(|| {
        Arc::new(Prepared::new(statement.parsed.clone(), statement.param_types.clone()))
    });
    kept.clone().downcast::<Prepared>().map_err(|_| Error::internal("a statement of another host"))
}

fn refuse_in_routine(prepared: &Prepared) -> Result<()> {
    let is_savepoint = matches!(*prepared.parsed.statement, Ast::Savepoint(_) | Ast::Release(_));
    if is_savepoint || prepared.begins_block() || prepared.ends_failed_block() {
        return Err(Error::unsupported("this transaction command in a function"));
    }
    if prepared.is_copy_in() || prepared.is_copy_out() {
        return Err(Error::unsupported("COPY to or from the client in a function"));
    }
    if prepared.runs_alone() {
        return Err(Error::new(
            SqlState::ACTIVE_SQL_TRANSACTION,
            "this statement cannot be executed from a function",
        ));
    }
    Ok(())
}

impl Host for SessionHost<'_> {
    fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    fn format(&self) -> FormatSettings {
        self.running.state.settings.format
    }

    fn context(&self) -> EvalContext<'_> {
        let (Running { cx, state, scope, .. }, identifiers) =
            (&self.running, self.identifiers.get_or_init(|| self.running.identifiers()));
        identifiers.clock.store(cx.now(), Ordering::Relaxed);
        let statement_start = scope.calls.frame.as_ref().map_or(scope.start, |it| it.statement_start);
        EvalContext {
            random: Some(&state.random),
            running: Some(identifiers),
            ..EvalContext::constant(scope.start, statement_start, self.format(), &scope.governor)
        }
    }

    fn is_pause_due(&self) -> bool {
        self.running.scope.governor.has_reached(self.running.cx.now().saturating_add(SLICE_MICROS))
    }

    fn pause(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async {
            if self.is_pause_due() {
                self.running.cx.yield_now().await;
            }
            self.running.cx.charge(16 << 10).await.and_then(|()| self.running.cx.check_cancel())
        })
    }

    fn execute<'a>(
        &'a mut self,
        statement: &'a mut Statement,
        mut values: Vec<Datum>,
        from: Location,
    ) -> BoxFuture<'a, Result<Output>> {
        Box::pin(async move {
            let calls = &mut self.running.scope.calls;
            (calls.location, calls.may_commit, calls.has_failed) =
                (Some(from), self.may_commit && self.subtransactions.is_empty(), false);
            let mut checks_rows = statement.takes_named_rows();
            let (prepared, execution) = loop {
                let prepared = prepared_form(statement)?;
                let for_retry = checks_rows.then(|| (values.clone(), self.catalog.clone()));
                if checks_rows {
                    self.running.scope.calls.row_parameters = RowParameters::MadeUnder(self.catalog.clone());
                }
                let execution = self.run_statement(&prepared, values).await;
                self.identifiers.take();
                self.follow_session();
                let found = std::mem::take(&mut self.running.scope.calls.row_parameters);
                let (RowParameters::Outdated, Some((kept_values, before))) = (found, for_retry) else {
                    break (prepared, execution);
                };
                values = kept_values;
                // A view that is newer than the snapshot has other columns only for the binder, so its rows stay as they are.
                checks_rows =
                    statement.follow_row_types(&mut values, &RoutineResolver, &before, &self.catalog);
            };
            Ok(match execution.map_err(|error| self.shown(error))? {
                Execution::Done(tag) => {
                    tag.notices().for_each(|notice| self.notice(notice));
                    Output { command: tag.command, row_count: tag.row_count.unwrap_or(0), rows: None }
                }
                Execution::Rows(rows) => Output {
                    command: rows.tag().command,
                    row_count: rows.buffered_count(),
                    rows: Some(Box::new(BufferedRows {
                        rows,
                        bound: self.running.scope.calls.bound.clone().filter(|_| !prepared.is_control()),
                        cx: self.running.cx.clone(),
                    })),
                },
            })
        })
    }

    fn open<'a>(
        &'a mut self,
        statement: &'a mut Statement,
        values: Vec<Datum>,
        from: Location,
    ) -> BoxFuture<'a, Result<(Output, Option<QueryHandle>)>> {
        Box::pin(async move {
            let rest = Arc::<OpenQuery>::default();
            self.running.scope.calls.loop_query = Some(rest.clone());
            let output = self.execute(statement, values, from).await;
            self.running.scope.calls.loop_query = None;
            Ok((output?, rest.is_paused_and(|_| true).then_some(rest as QueryHandle)))
        })
    }

    fn pull(&mut self, query: QueryHandle) -> BoxFuture<'_, Result<Option<Batch>>> {
        Box::pin(async move {
            let query =
                query.downcast::<OpenQuery>().map_err(|_| Error::internal("a query of another host"))?;
            let batch = self.running.pull(&query).await;
            self.identifiers.take();
            self.follow_session();
            batch.map_err(|error| self.shown(error))
        })
    }

    fn emit(&mut self, batch: Batch) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.rows
                .as_mut()
                .ok_or_else(|| Error::internal("rows of a function that returns no set"))?
                .push(self.running.cx, batch)
                .await
        })
    }

    fn begin_subtransaction(&mut self) {
        self.update_block();
        self.is_transaction_new = false;
        self.subtransactions.push(self.running.scope.calls.catalog.clone());
        let state = &mut **self.running.state;
        let marks = Marks { cursors: state.cursors.count(), channels: state.channels.mark() };
        if let Some(block) = &mut state.explicit {
            block.savepoint(SUBTRANSACTION.to_owned(), &state.settings, marks);
        }
    }

    fn end_subtransaction(&mut self, commits: bool) {
        let (state, scope, catalog) =
            (&mut **self.running.state, &mut *self.running.scope, self.subtransactions.pop().flatten());
        let Some(block) = &mut state.explicit else { return };
        if !commits && let Ok((settings, marks)) = block.rollback_to(SUBTRANSACTION) {
            state.settings = Arc::new(settings);
            state.cursors.rolled_back_to(marks.cursors);
            state.channels.roll_back_to(marks.channels);
            if !scope.is_time_travel {
                (scope.own, scope.calls.catalog) = (block.own.clone(), catalog);
            }
        }
        let released = block.release(SUBTRANSACTION);
        debug_assert!(released.is_ok(), "no statement of a routine can remove a savepoint");
        self.follow_session();
    }

    fn end_transaction(&mut self, commits: bool, chain: bool) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            if self.may_commit && self.subtransactions.is_empty() {
                // Loops go on in the next transaction, and cursors do not.
                self.running.state.cursors.close_unheld();
                self.running.finish_open_queries(None).await?;
            }
            self.update_block();
            let Running { session, cx, state, scope, .. } = &mut self.running;
            let Some(block) = state.explicit.as_ref().filter(|_| self.may_commit) else {
                return Err(Error::new(
                    SqlState::INVALID_TRANSACTION_TERMINATION,
                    "invalid transaction termination",
                ));
            };
            if !self.subtransactions.is_empty() {
                return Err(Error::new(
                    SqlState::INVALID_TRANSACTION_TERMINATION,
                    format!(
                        "cannot {} while a subtransaction is active",
                        if commits { "commit" } else { "roll back" }
                    ),
                ));
            }
            let (level, read_only, is_of_statement) = (block.level, block.read_only, block.is_of_statement);
            if commits {
                control::commit(session, cx, state).await?;
            } else {
                state.roll_back_block();
            }
            run::begin(state, cx, chain.then_some(level), chain.then_some(read_only));
            if let Some(block) = &mut state.explicit {
                (block.is_implicit, block.is_of_statement) = (true, is_of_statement);
            }
            scope.follow_transaction(run::scope(session, cx, state)?);
            scope.txn.begin_statement()?;
            scope.calls.catalog = Some(crate::state::catalog_cache::newest(&session.db, cx).await?);
            scope.calls.withheld = WithheldColumns::default();
            (self.is_transaction_new, self.identifiers) = (true, OnceLock::new());
            self.follow_session();
            Ok(())
        })
    }

    fn notice(&mut self, notice: Notice) {
        if self.running.state.settings.sends(notice.severity) {
            self.running.session.mailbox.notices.push(notice);
        }
    }

    fn callers(&self) -> Vec<Location> {
        self.running.scope.calls.callers().filter_map(|it| it.location.clone()).collect()
    }

    fn unused_cursor_name(&self) -> String {
        format!("<unnamed portal {}>", self.running.state.cursors.count() + 1)
    }

    fn close_cursor(&mut self, name: &str) -> Result<()> {
        cursors::close(self.running.state, Some(name)).map(drop)
    }

    fn setting(&self, name: &str) -> Option<String> {
        self.running.state.settings.show(name).ok()
    }
}

struct BufferedRows {
    rows: Rows,
    /// The statement that gave them.
    bound: Option<Arc<Bound>>,
    cx: Cx,
}

impl RowSource for BufferedRows {
    fn column(&self, position: usize) -> Option<(&str, LogicalType)> {
        let field = self.rows.fields().get(position)?;
        let types = if let Some(Bound::Dml(statement)) = self.bound.as_deref() {
            statement.output_types()
        } else {
            &[]
        };
        let known = types.get(position).filter(|known| known.ty == field.ty);
        Some((&field.name, known.cloned().unwrap_or_else(|| field.ty.into())))
    }

    fn next(&mut self) -> BoxFuture<'_, Result<Option<Batch>>> {
        Box::pin(self.rows.pull(&self.cx))
    }
}
