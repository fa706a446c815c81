//! Runs the routines that a statement calls, in that statement's transaction.
//!
//! Invariants:
//! - CAL1: each statement of a volatile routine takes a new snapshot, and sees all that the transaction has written so far. The
//!   caller goes on with the snapshot that it had.
//! - CAL2: a statement that restarts takes back what its calls did: writes, schema changes, cursors, notifications and notices.
//! - CAL3: routines always run in a transaction block. An autocommit statement gets one at its first call.

mod host;
mod identity;

use crate::state::calls::{CallScope, Frame};
use crate::state::prepared::Ready;
use crate::state::settings::Settings;
use crate::state::transaction::{OwnCatalog, Scope};
use crate::statement::bind;
use crate::statement::result::{Execution, Rows, Tag};
use crate::statement::run::{self, Running};
use crate::statement::spool::SpoolReader;
use orrery_base::kv::{Savepoint, Transaction};
use orrery_base::{BoxFuture, Error, Result, SqlState};
use orrery_exec::{CallRequest, CallResult, ExecContext};
use orrery_expr::routine::Arguments;
use orrery_plan::Plan;
use orrery_plan::triggers::TableTriggers;
use orrery_sql::bind::Bound;
use orrery_sql::ddl::Ddl;
use orrery_types::catalog::triggers::Timing;
use orrery_types::catalog::{Language, Volatility};
use orrery_types::datum::Datum;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

/// How deep routines and triggers may call each other.
const DEPTH_MAX: usize = 1000;

/// The result of a call, and whether it may have written.
type Outcome = (Result<CallResult>, bool);

/// What the executor suspends for.
enum Request {
    Call(CallRequest),
    Chunk(orrery_exec::ChunkRequest),
}

/// What [`Running::restart`] goes back to (CAL2).
pub(crate) struct RestartPoint {
    writes: Savepoint,
    own: OwnCatalog,
    cursors: u64,
    channels: usize,
    notices: u64,
    deferred: orrery_exec::ConstraintModes,
    settings: Arc<Settings>,
    /// Those without the effects of SET LOCAL.
    settings_session: Option<Arc<Settings>>,
}

impl Running<'_> {
    /// Polls the executor, and runs each routine for which it suspends.
    pub(crate) async fn serve_calls<T>(
        &mut self,
        context: &ExecContext,
        mut work: impl Future<Output = Result<T>> + Unpin,
    ) -> Result<T> {
        let Some(channel) = context.environment.calls() else { return work.await };
        let mut failure = None;
        channel.set_served(true);
        loop {
            let step = std::future::poll_fn(|waker| match Pin::new(&mut work).poll(waker) {
                Poll::Ready(result) => Poll::Ready(Ok(result)),
                Poll::Pending => {
                    let request = channel.take_request().map(Request::Call);
                    let request = request.or_else(|| channel.take_chunk_request().map(Request::Chunk));
                    request.map_or(Poll::Pending, |request| Poll::Ready(Err(request)))
                }
            });
            let (result, may_have_written) = match step.await {
                Err(Request::Chunk(request)) => {
                    channel.answer_chunk(Box::pin(self.serve_chunk(context, request)).await);
                    continue;
                }
                Err(Request::Call(request)) if request.callee.routine.function.language == Language::Host => {
                    (self.call_host(context, request), false)
                }
                Err(Request::Call(request)) => self.call(request, context.statement_start).await,
                Ok(result) => {
                    channel.set_served(false);
                    // The executor drops the error of a subquery whose result nobody reads, but half of a call must not stay.
                    return result.and_then(|value| failure.map_or(Ok(value), Err));
                }
            };
            if let Err(error) = &result {
                self.scope.calls.has_failed = true;
                failure = failure.or_else(|| may_have_written.then(|| error.clone()));
            }
            channel.answer(result, may_have_written);
        }
    }

    fn call_host(&self, context: &ExecContext, request: CallRequest) -> Result<CallResult> {
        let (routine, Arguments::Values(args)) = (&request.callee.routine, request.arguments) else {
            return Err(Error::internal("a function of the host as a trigger"));
        };
        // The callback may be slow, and no budget counts its time.
        context.governor.check()?;
        let value = self.state.host_functions.call(&routine.function, args)?;
        Ok(CallResult::Value(orrery_exec::cast_params(context, &[routine.result], &[value])?.remove(0)))
    }

    fn call(&mut self, mut request: CallRequest, statement_start: u64) -> BoxFuture<'_, Outcome> {
        Box::pin(async move {
            let frame = Arc::new(self.frame_for(&mut request, statement_start));
            if frame.depth > DEPTH_MAX {
                let detail = format!("Functions and triggers may call each other {DEPTH_MAX} levels deep.");
                return (
                    Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
                        .with_detail(detail)),
                    false,
                );
            }
            self.ensure_block();
            let owns_transaction = match frame.depth {
                1 => self.state.explicit.as_ref().is_some_and(|it| it.is_implicit),
                _ => self.scope.calls.may_commit,
            };
            let may_commit = owns_transaction && request.callee.routine.function.is_procedure;
            let calls = CallScope {
                frame: Some(frame.clone()),
                catalog: self.scope.calls.catalog.clone(),
                withheld: self.scope.calls.withheld.clone(),
                may_commit,
                ..CallScope::default()
            };
            let mut scope = Scope { calls, guided: None, ..self.scope.clone() };
            let (session, cx, mut state, deadline) =
                (self.session.clone(), self.cx.clone(), self.state.hand_over(), self.deadline);
            let call = Box::pin(async move {
                let running = Running {
                    session: &session,
                    cx: &cx,
                    state: &mut state,
                    scope: &mut scope,
                    deadline,
                    is_implicit: false,
                };
                (host::run(running, request).await, state, scope)
            });
            let (outcome, state, inner) =
                if frame.depth == 1 { frame.stack.run(call).await } else { frame.stack.nest(call).await };
            self.state.take_back(state);
            self.scope.follow_transaction(inner);
            outcome
        })
    }

    fn frame_for(&self, request: &mut CallRequest, statement_start: u64) -> Frame {
        let (caller, outer) = (&self.scope.calls, self.scope.calls.frame.as_deref());
        let event = if let Arguments::Trigger(event) = &mut request.arguments { Some(event) } else { None };
        let is_in_ddl = event.is_none() && matches!(caller.bound.as_deref(), Some(Bound::Ddl(_)));
        let is_frozen = self.scope.is_time_travel || is_in_ddl || outer.is_some_and(|it| it.is_frozen);
        Frame {
            caller: caller.clone(),
            depth: outer.map_or(0, |it| it.depth) + 1,
            statement_start,
            trigger_depth: outer.map_or(0, |it| it.trigger_depth) + u32::from(event.is_some()),
            keeps_snapshot: is_frozen || request.callee.routine.function.volatility != Volatility::Volatile,
            is_frozen,
            transition_tables: event.map(|it| std::mem::take(&mut it.transition_tables)).unwrap_or_default(),
            stack: outer.map(|it| it.stack.clone()).unwrap_or_default(),
        }
    }

    /// CAL3
    pub(crate) fn ensure_block(&mut self) {
        if self.state.explicit.is_some() {
            return;
        }
        run::begin(self.state, self.cx, None, None);
        if let Some(block) = &mut self.state.explicit {
            (block.is_implicit, block.is_of_statement, block.start) = (true, true, self.scope.start);
            block.txn = (!self.scope.is_time_travel).then(|| self.scope.txn.clone());
        }
    }

    /// A trigger may put right what a deferred constraint would refuse, so even an autocommit statement must defer it.
    pub(crate) fn prepare_for_triggers(&mut self, bound: &Bound) {
        if self.state.explicit.is_none()
            && bind::relations_of(bound).iter().any(|it| it.all_triggers().any(|it| it.callee.suspends))
        {
            self.ensure_block();
        }
    }

    pub(super) async fn fire_truncate_triggers(
        &mut self,
        triggers: &[TableTriggers],
        timing: Timing,
        ready: &Ready,
    ) -> Result<()> {
        if triggers.is_empty() {
            return Ok(());
        }
        let context = self.context(&ready.catalog, &[], &[])?;
        self.serve_calls(
            &context,
            Box::pin(orrery_exec::fire_truncate_triggers(self.cx, &context, triggers, timing)),
        )
        .await
    }

    /// CALL and DO. They never restart, since they may have committed.
    pub(super) async fn run_procedure(
        &mut self,
        plan: &Arc<Plan>,
        ready: &Ready,
        params: &[Datum],
        command: &'static str,
    ) -> Result<Execution> {
        let context = self.context(&ready.catalog, &plan.param_types, params)?;
        let (outputs, tag) =
            (SpoolReader::whole(self.spool_once(plan, &context).await?, None), Tag::command(command));
        Ok(match plan.root.fields.is_empty() {
            true => Execution::Done(tag),
            false => Execution::Rows(Rows::of_spool_reader(
                outputs,
                plan.root.fields.clone(),
                tag,
                self.link(false),
            )),
        })
    }

    pub(crate) fn restart_point(&self) -> RestartPoint {
        RestartPoint {
            writes: self.scope.txn.savepoint(),
            own: self.scope.own.clone(),
            cursors: self.state.cursors.count(),
            channels: self.state.channels.mark(),
            notices: self.session.mailbox.notices.mark(),
            settings: self.state.settings.clone(),
            settings_session: self.state.explicit.as_ref().and_then(|block| block.settings_session.clone()),
            deferred: self.state.explicit.as_ref().map(|it| it.deferred.modes()).unwrap_or_default(),
        }
    }

    /// Takes a new snapshot for the same statement. The locks stay, so that it eventually succeeds.
    pub(crate) fn restart(&mut self, point: &RestartPoint) -> Result<()> {
        self.scope.txn.undo_writes_to(point.writes);
        self.scope.own = point.own.clone();
        self.state.explicit.iter().for_each(|it| it.deferred.set_modes(point.deferred.clone()));
        self.state.settings = point.settings.clone();
        if let Some(block) = &mut self.state.explicit {
            block.settings_session.clone_from(&point.settings_session);
        }
        self.state.cursors.rolled_back_to(point.cursors);
        self.state.channels.roll_back_to(point.channels);
        self.session.mailbox.notices.roll_back_to(point.notices);
        self.scope.txn.begin_statement()
    }

    /// Errors: 55006 if a suspended statement uses a table that `ddl` changes. Its locks do not keep its own transaction out.
    pub(super) fn refuse_tables_in_use(&self, ddl: &Ddl) -> Result<()> {
        for (written, read) in
            self.scope.calls.callers().filter_map(|it| it.bound.as_deref()).map(bind::tables_of)
        {
            let (locks, changed) = (ddl.locks(), ddl.changed_tables());
            let is_changed = |id| {
                changed.iter().any(|it| it.id == id)
                    || locks.iter().any(|it| it.0 == id && it.1 >= orrery_base::kv::TableLock::Share)
            };
            if let Some(table) = written.iter().chain(&read).find(|it| is_changed(it.id)) {
                let message = format!(
                    "cannot {} \"{}\" because it is being used by active queries in this session",
                    ddl.tag(),
                    table.name
                );
                return Err(Error::new(SqlState::OBJECT_IN_USE, message));
            }
        }
        Ok(())
    }
}
