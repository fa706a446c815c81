//! Calls of users' aggregates.
//!
//! An accumulator cannot suspend, but a transition function may run statements. So `array_agg` gathers the arguments of a group or a
//! frame, and a generated PL/pgSQL routine folds them. The price is that a group's arguments must fit in memory.

use crate::bind::binder::Binder;
use crate::bind::expressions::bodies::{Call, result_fields};
use crate::bind::expressions::expr::{ExprBinder, Located};
use crate::bind::expressions::logical_types::Typed;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::{Expr, functions};
use orrery_parse::ast::FunctionCall;
use orrery_types::catalog::{
    Catalog, Definition, Function, Language, ParameterMode, Ref, SupportFunction, UserAggregate, ValueType,
    Volatility,
};
use orrery_types::datum::Datum;
use orrery_types::{CastContext, SqlType, names};
use std::sync::Arc;

/// The built-in aggregate that gathers the arguments.
pub(crate) const GATHER: &str = "array_agg";

impl ExprBinder<'_, '_> {
    /// A call of a name that a user's aggregate has. `None`: it means one of `all` that is no aggregate.
    pub(crate) fn users_aggregate(
        &mut self,
        written: &FunctionCall,
        all: &[Arc<Function>],
        at: u32,
    ) -> Result<Option<Typed>> {
        // The arguments are bound here only for their types. An outer query must not count them as ungrouped columns.
        let captured: Vec<usize> = self.binder.outer.iter().map(|it| it.captures.len()).collect();
        let known_subqueries = self.binder.level.written_subqueries.take();
        let args = self.arguments(&written.args);
        self.binder.level.written_subqueries = known_subqueries;
        let chosen = self.binder.chosen(written, all, args?, at)?;
        self.binder.outer.iter_mut().zip(captured).for_each(|(outer, count)| outer.captures.truncate(count));
        let Some(call) = chosen else { return self.built_in_call(written, at).map(Some) };
        let Some(aggregate) = call.function.aggregate() else { return Ok(None) };
        if written.names.iter().any(Option::is_some) {
            return Err(
                Error::new(SqlState::FEATURE_NOT_SUPPORTED, "aggregates cannot use named arguments").at(at)
            );
        }
        let rows = match &written.over {
            Some(over) => self.window_call(written, Some(&call.function), over, at)?,
            None => self.aggregate_call(written, Some(&call.function), at)?,
        };
        Ok(Some(self.binder.folded(&call, aggregate, rows.expr)?.into()))
    }
}

impl Binder<'_> {
    /// The argument of [`GATHER`]. It is a row even for one value, since arrays cannot be the elements of an array.
    pub(crate) fn gathered_row(
        &mut self,
        written: &FunctionCall,
        function: &Arc<Function>,
        args: Vec<Located>,
    ) -> Result<Vec<Located>> {
        let call = self.chosen(written, std::slice::from_ref(function), args.into(), 0)?;
        let mut values = call.ok_or_else(|| Error::internal("an aggregate that no longer fits"))?.args;
        // The first field gives FOREACH a list of targets, which makes it take the row apart.
        values.insert(0, Expr::bool(true));
        if values.len() > 1 {
            let names = (1..=values.len()).map(|place| format!("f{place}")).collect();
            values = vec![self.make_row(names, values, 0, 0)?];
        }
        Ok(values.into_iter().map(|it| (it, 0)).collect())
    }

    pub(crate) fn initial_state(&mut self, aggregate: &UserAggregate, ty: SqlType) -> Result<Expr> {
        let value = aggregate.initial.as_deref().map_or(Datum::Null, Datum::from);
        self.coerce(Expr::Literal { value, ty: SqlType::Unknown }, ty, CastContext::Assignment, 0)
    }

    fn folded(&mut self, call: &Call, aggregate: &UserAggregate, rows: Expr) -> Result<Expr> {
        let nulls = Vec::from_iter(
            call.args.iter().map(|it| Expr::Literal { value: Datum::Null, ty: it.ty().base_of_value() }),
        );
        // A polymorphic state is resolved like a result.
        let giving_state = Arc::new(Function { result: aggregate.state, ..Function::clone(&call.function) });
        let state =
            self.call_by_id(&giving_state, nulls.iter().map(|it| (it.clone(), 0)).collect(), call.at)?.result;
        // The routine's variables are parameters, so their types need no names.
        let args = [vec![rows, self.initial_state(aggregate, state)?], nulls].concat();
        let types = Vec::from_iter(args.iter().map(Expr::ty));
        let function = Function {
            body: fold_body(self.catalog, aggregate, &types[2..]),
            volatility: fold_volatility(self.catalog, aggregate),
            ..Function::anonymous(
                names::last(&call.function.name),
                &types,
                ValueType::Plain(call.result),
                Language::Plpgsql,
                "",
            )
        };
        let fields = result_fields(self.catalog, &function);
        self.routine_call(
            &Call {
                function: Arc::new(function),
                args: Vec::new(),
                result: call.result,
                fields,
                at: call.at,
            },
            args,
        )
    }
}

/// A volatile support function may write, so a cluster's follower must leave the query to the leader.
fn fold_volatility(catalog: &Catalog, aggregate: &UserAggregate) -> Volatility {
    let is_volatile = |support: &SupportFunction| match support {
        SupportFunction::User(id) => {
            catalog.functions.get(id).is_some_and(|function| function.volatility == Volatility::Volatile)
        }
        SupportFunction::BuiltIn(_) => false,
    };
    match aggregate.finish.iter().chain([&aggregate.transition]).any(is_volatile) {
        true => Volatility::Volatile,
        false => Volatility::Stable,
    }
}

pub(crate) fn is_strict(catalog: &Catalog, function: &SupportFunction) -> bool {
    match function {
        SupportFunction::User(id) => catalog.functions.get(id).is_some_and(|it| it.strict),
        SupportFunction::BuiltIn(name) => functions::scalars(name).iter().all(|it| it.strict),
    }
}

/// `$1` is the gathered rows, `$2` the state, and the other parameters hold the arguments of one row.
fn fold_body(catalog: &Catalog, aggregate: &UserAggregate, types: &[SqlType]) -> Definition {
    let variables = Vec::from_iter((2..types.len() + 3).map(|number| format!("${number}")));
    let args = &variables[1..];
    let mut step = format!("$2 := {};", call_text(catalog, &aggregate.transition, &variables));
    if is_strict(catalog, &aggregate.transition) && !args.is_empty() {
        if aggregate.initial.is_none() {
            step = format!("IF has_state THEN {step} ELSE $2 := $3; has_state := true; END IF;");
        }
        for (arg, ty) in args.iter().zip(types) {
            step = match ty {
                // IS NULL is also true of a row whose fields are all NULL.
                SqlType::Record(_) => format!("CONTINUE WHEN num_nulls({arg}) = 1; {step}"),
                _ => format!("CONTINUE WHEN {arg} IS NULL; {step}"),
            };
        }
    }
    let finish = match &aggregate.finish {
        None => "RETURN $2;".to_owned(),
        Some(finish) if aggregate.finish_takes_arguments => {
            format!(
                "{} RETURN {};",
                String::from_iter(args.iter().flat_map(|it| [it.as_str(), " := NULL; "])),
                call_text(catalog, finish, &variables)
            )
        }
        Some(finish) => format!("RETURN {};", call_text(catalog, finish, &variables[..1])),
    };
    let targets = String::from_iter(args.iter().flat_map(|it| [", ", it.as_str()]));
    Definition::resolved(&format!(
        "DECLARE has_state boolean := false; marker boolean; \
         BEGIN IF $1 IS NOT NULL THEN FOREACH marker{targets} IN ARRAY $1 LOOP {step} END LOOP; END IF; {finish} END"
    ))
}

fn call_text(catalog: &Catalog, function: &SupportFunction, args: &[String]) -> String {
    match function {
        SupportFunction::BuiltIn(name) => format!("{}({})", names::quoted(name), args.join(", ")),
        SupportFunction::User(id) => {
            let inputs = catalog.functions.get(id).map(|it| it.inputs()).unwrap_or_default();
            let args = args.iter().zip(inputs).map(|(arg, it)| {
                if it.mode == ParameterMode::Variadic { format!("VARIADIC {arg}") } else { arg.clone() }
            });
            format!("{}({})", Ref::Object(*id), Vec::from_iter(args).join(", "))
        }
    }
}
