//! The expression, or the rows, of a call that is run.

use super::RoutineResolver;
use crate::bind::binder::Binder;
use crate::bind::expressions::bodies::Call;
use crate::bind::expressions::expr::Located;
use crate::bind::queries::from_functions::Columns;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::routine::{self, Callee, DirectCall, Routine};
use orrery_expr::shared_value::SharedValue;
use orrery_expr::{Expr, SubqueryUse};
use orrery_parse::Evaluation;
use orrery_pl::Direct;
use orrery_plan::Field;
use orrery_plan::SeriesCall;
use orrery_plan::logical::{Logical, Query};
use orrery_types::catalog::{Catalog, Function, Language, Volatility};
use orrery_types::{CastContext, Collation, SqlType};
use std::sync::Arc;

impl Binder<'_> {
    pub(crate) fn routine_call(&mut self, call: &Call, args: Vec<Expr>) -> Result<Expr> {
        if call.function.returns_trigger() {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "trigger functions can only be called as triggers",
            ));
        }
        if call.function.volatility == Volatility::Volatile {
            self.shared.with.uses.may_change_settings.set(true);
        }
        self.shared.with.uses.calls_routine.set(true);
        let arg_types = args.iter().map(|it| it.ty().base_of_value()).collect();
        let routine = Routine {
            function: call.function.clone(),
            arg_types,
            // As in PostgreSQL, arguments that disagree leave the function the default.
            collation: Some(self.collation_of(&args))
                .filter(|merged| *merged != Collation::Indeterminate)
                .unwrap_or_default(),
            result: call.result,
            fields: call.fields.clone(),
            transition_names: [None, None],
        };
        Ok(self.callee(routine).into_call(args, call.at))
    }

    pub(crate) fn callee(&self, routine: Routine) -> Callee {
        let (function, routine) = (routine.function.clone(), Arc::new(routine));
        let actor =
            if function.id == 0 { self.actor.clone() } else { self.access().actor_in_function(&function) };
        let may_be_direct = function.language == Language::Plpgsql
            && !function.is_set
            && (function.volatility == Volatility::Immutable || function.returns_trigger());
        let depth = match self.shared.called.as_ref().map_or(Evaluation::InSession, |it| it.evaluation) {
            Evaluation::InSession => Some(0),
            Evaluation::Direct(depth) => Some(depth),
            Evaluation::Trial => None,
        };
        let direct = depth.filter(|_| may_be_direct && function.settings.is_empty()).map(|depth| {
            let mut catalog = Catalog { path: actor.path.clone(), ..self.catalog.clone() };
            catalog.viewer.current = actor.user;
            Direct::new(routine.clone(), Arc::new(catalog), &RoutineResolver, depth)
        });
        let suspends = !direct.as_ref().is_some_and(|it| it.is_sufficient(&self.shared.limits.governor));
        Callee {
            routine,
            user: actor.user,
            path: actor.path,
            suspends,
            direct: direct.map(|it| Box::new(it) as Box<dyn DirectCall>),
        }
    }

    /// The rows of a set-returning routine.
    pub(crate) fn routine_rows(&mut self, call: &Call, args: Vec<Expr>) -> Result<(Logical, Columns)> {
        if call.result == SqlType::Record(0) && call.fields.is_none() {
            return Err(Error::unsupported("a set of records without a column definition list").at(call.at));
        }
        let (args, column) = (vec![self.routine_call(call, args)?], self.column(call.result));
        let root = Logical::series(SeriesCall { function: Some(&routine::ROWS), args, position: 0 }, column);
        let (root, columns) = self.fields_as_columns(
            root,
            (orrery_types::names::last(&call.function.name), column, call.result),
            call.fields.clone(),
        )?;
        Ok(self.with_result_types(call, root, columns))
    }

    /// A built-in function that needs a statement of its own, written as a routine.
    pub(crate) fn built_in_routine(
        &mut self,
        function: Function,
        args: Vec<Located>,
        at: u32,
    ) -> Result<Expr> {
        let types = function.parameters.iter().filter_map(|it| it.ty.plain());
        let args = args
            .into_iter()
            .zip(types)
            .map(|((arg, at), ty)| self.coerce(arg, ty, CastContext::Implicit, at))
            .collect::<Result<_>>()?;
        let result = function.result.plain().unwrap_or(SqlType::Text);
        self.routine_call(
            &Call { function: Arc::new(function), args: Vec::new(), result, fields: None, at },
            args,
        )
    }

    /// Lets `value` be copied although it may be volatile.
    pub(crate) fn share(&mut self, value: &mut Expr) -> SharedValue {
        let ty = value.ty();
        SharedValue::of(value, || self.column(ty))
    }

    /// In `column = stable_function($1)`, makes the call a subquery. It then runs once, and an index can be searched for its result.
    pub(crate) fn hoist_stable_calls(&mut self, condition: &mut Expr) {
        if !self.reading.inlining.allows_subqueries() {
            return;
        }
        let has_columns = condition.has_columns();
        match condition {
            Expr::And(parts) => parts.iter_mut().for_each(|it| self.hoist_stable_calls(it)),
            Expr::Call { args, .. } if has_columns && args.len() == 2 => {
                for arg in args.iter_mut().filter(|it| !matches!(it, Expr::Callee(_)) && it.calls_engine()) {
                    if arg.has_columns() || arg.is_volatile() || self.shared.parameters.sees_outside(arg) {
                        continue;
                    }
                    *arg = self.computed_once(arg.clone());
                }
            }
            _ => {}
        }
    }

    /// A value that depends on no row, as a subquery.
    pub(crate) fn computed_once(&mut self, value: Expr) -> Expr {
        let (id, ty) = (self.column(value.ty()), value.ty());
        let root = Logical::Extend { input: Box::new(Logical::one_row()), exprs: vec![(id, value)] };
        let index = self.subquery(Query {
            root,
            output: vec![id],
            fields: vec![Field { name: "value".to_owned(), ty }],
        });
        Expr::Subquery { index, kind: SubqueryUse::Scalar, args: Vec::new(), ty, position: 0 }
    }
}
