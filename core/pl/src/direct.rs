//! Runs a routine that only computes, on the caller's stack and without a session.

use crate::instance::Call;
use crate::{Host, Instance, Location, Output, QueryHandle, Resolver, Statement};
use orrery_base::task::lock;
use orrery_base::{BoxFuture, Error, Governor, Result, SqlState};
use orrery_expr::functions::{EvalContext, Running};
use orrery_expr::routine::{Arguments, DirectCall, Routine};
use orrery_parse::Evaluation;
use orrery_parse::plpgsql::{Op, SqlId};
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::columns::Batch;
use orrery_types::datum::Datum;
use orrery_types::notice::Notice;
use orrery_types::text::FormatSettings;
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

/// These calls nest on the stack.
const DEPTH_MAX: u32 = 16;

pub struct Direct {
    routine: Arc<Routine>,
    catalog: Arc<Catalog>,
    resolver: &'static dyn Resolver,
    depth: u32,
    idle: Mutex<Vec<Instance>>,
}

impl std::fmt::Debug for Direct {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Direct").finish_non_exhaustive()
    }
}

impl Direct {
    /// `depth` counts the direct calls around this one.
    pub fn new(
        routine: Arc<Routine>,
        catalog: Arc<Catalog>,
        resolver: &'static dyn Resolver,
        depth: u32,
    ) -> Direct {
        Direct { routine, catalog, resolver, depth, idle: Mutex::default() }
    }

    /// Whether every call is quick and needs no session: the body has no loop, statement or notice, and calls no routine.
    pub fn is_sufficient(&self, governor: &Governor) -> bool {
        let Ok(mut instance) = self.instance(Evaluation::Trial, governor) else { return false };
        let (program, context) =
            (instance.program.clone(), EvalContext::constant(0, 0, FormatSettings::default(), governor));
        let mut host = NoSession { catalog: &self.catalog, context: &context, has_refused: false };
        let Ok(mut call) = Call::new(&mut instance, &program, &mut host) else { return false };
        call.own.slots.iter().all(|it| !it.is_dynamic() && it.declared.domain.is_none())
            && program.code.iter().enumerate().all(|(address, it)| call.only_computes(address, &it.op))
    }

    fn instance(&self, evaluation: Evaluation, governor: &Governor) -> Result<Instance> {
        let mut instance = Instance::new(self.routine.clone(), &self.catalog, self.resolver, governor)?;
        instance.evaluation = evaluation;
        Ok(instance)
    }
}

impl Call<'_> {
    fn only_computes(&mut self, address: usize, op: &Op) -> bool {
        match op {
            Op::Initialize(_, None) | Op::Return(None) | Op::CaseNotFound => true,
            Op::BeginProtected(handlers) => handlers.all.is_empty(),
            Op::Initialize(variable, Some(id)) => self.is_scalar(*id, self.own.slots[*variable].declared),
            Op::Assign(target, id) => self.declared_type(target).is_ok_and(|ty| self.is_scalar(*id, ty)),
            Op::Jump { condition, to } => {
                to.address > address && condition.is_none_or(|it| self.is_scalar(it.0, SqlType::Bool.into()))
            }
            Op::Return(Some(id)) => self.is_scalar(*id, self.result_target()),
            Op::Raise(raise) if raise.severity.is_none() => raise
                .args
                .iter()
                .chain(raise.options.iter().map(|it| &it.2))
                .all(|id| self.is_scalar(*id, SqlType::Unknown.into())),
            _ => false,
        }
    }

    /// Converting the name of an object, or a row of another type, may take a query.
    fn is_scalar(&mut self, id: SqlId, target: crate::Type) -> bool {
        match self
            .take_fragment(id, Some(target))
            .ok()
            .and_then(|fragment| fragment.scalar)
            .map(|(_, result)| result.ty)
        {
            None | Some(SqlType::Reg(_) | SqlType::Record(0)) => false,
            Some(ty @ SqlType::Record(_)) => {
                ty == target.ty || ty == self.own.routine.result && target.ty == SqlType::Unknown
            }
            Some(_) => true,
        }
    }
}

impl DirectCall for Direct {
    fn call(&self, arguments: Arguments, context: &EvalContext<'_>) -> Result<Datum> {
        if self.depth >= DEPTH_MAX {
            let detail =
                format!("In an index or a generated column, calls may nest {DEPTH_MAX} levels deep.");
            return Err(
                Error::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded").with_detail(detail)
            );
        }
        context.governor.spend(64)?;
        let idle = lock(&self.idle).pop();
        let mut instance =
            idle.map_or_else(|| self.instance(Evaluation::Direct(self.depth + 1), context.governor), Ok)?;
        let deeper = |it: &Running| Running { trigger_depth: it.trigger_depth + 1, ..it.clone() };
        let in_trigger = context.running.filter(|_| matches!(arguments, Arguments::Trigger(_))).map(deeper);
        let context = &EvalContext {
            running: in_trigger.as_ref().or(context.running),
            subplan_cache: Default::default(),
            ..*context
        };
        let mut host = NoSession { catalog: &self.catalog, context, has_refused: false };
        let result =
            std::pin::pin!(instance.call(&mut host, arguments)).poll(&mut Context::from_waker(Waker::noop()));
        lock(&self.idle).push(instance);
        match result {
            Poll::Ready(result) if !host.has_refused => result,
            _ => Err(refusal()),
        }
    }
}

struct NoSession<'a> {
    catalog: &'a Arc<Catalog>,
    context: &'a EvalContext<'a>,
    /// A handler in the function must not hide that its query did not run.
    has_refused: bool,
}

fn refusal() -> Error {
    Error::unsupported("a query in a function that computes an index, a generated column or a partition key")
}

impl NoSession<'_> {
    fn refuse<T: Send + 'static>(&mut self) -> BoxFuture<'static, Result<T>> {
        self.has_refused = true;
        Box::pin(ready(Err(refusal())))
    }
}

impl Host for NoSession<'_> {
    fn catalog(&self) -> &Arc<Catalog> {
        self.catalog
    }

    fn format(&self) -> FormatSettings {
        self.context.format
    }

    fn context(&self) -> EvalContext<'_> {
        EvalContext { subplan_cache: Default::default(), ..*self.context }
    }

    fn is_pause_due(&self) -> bool {
        self.context.governor.check().is_err()
    }

    fn pause(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(self.context.governor.spend(1 << 14).and_then(|()| self.context.governor.check())))
    }

    fn execute<'a>(
        &'a mut self,
        _: &'a mut Statement,
        _: Vec<Datum>,
        _: Location,
    ) -> BoxFuture<'a, Result<Output>> {
        self.refuse()
    }

    fn open<'a>(
        &'a mut self,
        _: &'a mut Statement,
        _: Vec<Datum>,
        _: Location,
    ) -> BoxFuture<'a, Result<(Output, Option<QueryHandle>)>> {
        self.refuse()
    }

    fn pull(&mut self, _: QueryHandle) -> BoxFuture<'_, Result<Option<Batch>>> {
        self.refuse()
    }

    fn emit(&mut self, _: Batch) -> BoxFuture<'_, Result<()>> {
        self.refuse()
    }

    fn begin_subtransaction(&mut self) {}

    fn end_subtransaction(&mut self, _: bool) {}

    fn end_transaction(&mut self, _: bool, _: bool) -> BoxFuture<'_, Result<()>> {
        self.refuse()
    }

    fn notice(&mut self, _: Notice) {}

    fn callers(&self) -> Vec<Location> {
        Vec::new()
    }

    fn unused_cursor_name(&self) -> String {
        String::new()
    }

    fn close_cursor(&mut self, _: &str) -> Result<()> {
        Ok(())
    }

    fn setting(&self, _: &str) -> Option<String> {
        None
    }
}
