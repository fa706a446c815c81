//! CREATE AGGREGATE and CREATE OPERATOR: finds and checks the functions that they name.

use crate::bind::definitions::DdlBinder;
use crate::bind::expressions::expr::Located;
use crate::bind::routines::aggregates::is_strict;
use crate::ddl::{Ddl, FunctionChange};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::{Expr, functions};
use orrery_parse::ast::{self, Name};
use orrery_types::catalog::access::{ObjectKind, Privileges};
use orrery_types::catalog::{
    Function, FunctionKind, Language, Pseudo, SupportFunction, UserAggregate, ValueType, Volatility,
};
use orrery_types::{SqlType, names};

/// Takes the place of a polymorphic type in a trial call. It has no implicit casts, so functions of other types do not take it.
const STAND_IN: SqlType = SqlType::Uuid;

fn invalid(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_FUNCTION_DEFINITION, message)
}

impl DdlBinder<'_, '_> {
    /// Errors: 42P13, 42883, 42804, 42501, and those of reading the initial value.
    pub(crate) fn create_aggregate(&mut self, create: &ast::CreateAggregate) -> Result<Ddl> {
        if create.parameters.iter().any(|it| it.mode.is_output() || it.default.is_some()) {
            return Err(Error::unsupported("an aggregate with output arguments or defaults"));
        }
        let (mut function, args) = self.without_body(&create.name, &create.parameters)?;
        let state = self.names.value_type(&create.state)?;
        if state.is_polymorphic() && !args.iter().any(|it| it.is_polymorphic()) {
            return Err(invalid("cannot determine transition data type"));
        }
        if state.plain().is_none() && !state.is_polymorphic() {
            return Err(invalid(format!(
                "aggregate transition data type cannot be {}",
                self.catalog.shown_type(state)
            )));
        }
        let types = [&[state], &args[..]].concat();
        let (transition, next) = self.support_function(&create.transition, &types)?;
        if !is_alike(next, state) {
            let message = format!(
                "return type of transition function {} is not {}",
                names::shown(&create.transition.text),
                self.catalog.shown_type(state)
            );
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message));
        }
        if create.initial.is_none()
            && is_strict(self.catalog, &transition)
            && !args.first().is_some_and(|it| is_alike(*it, state))
        {
            return Err(invalid(
                "must not omit initial value when transition function is strict and transition type is not compatible with input type",
            ));
        }
        let finish_takes_arguments = create.finish_takes_arguments;
        let taken = if finish_takes_arguments { &types[..] } else { &types[..1] };
        let (finish, result) =
            create.finish.as_ref().map(|it| self.support_function(it, taken)).transpose()?.unzip();
        if finish_takes_arguments && finish.as_ref().is_some_and(|it| is_strict(self.catalog, it)) {
            return Err(invalid("final function with extra arguments must not be declared STRICT"));
        }
        let aggregate = UserAggregate {
            transition,
            state,
            initial: create.initial.clone(),
            finish,
            finish_takes_arguments,
        };
        if let Some(ty) = state.plain() {
            self.binder.initial_state(&aggregate, ty)?;
        }
        (function.result, function.kind) =
            (result.unwrap_or(state), FunctionKind::Aggregate(Box::new(aggregate)));
        Ok(Ddl::Function(FunctionChange::Create {
            function,
            replace: create.or_replace,
            security: Default::default(),
        }))
    }

    /// Errors: 42883, 42501; 0A000 where a built-in operator would silently be used in its place.
    pub(crate) fn create_operator(&mut self, create: &ast::CreateOperator) -> Result<Ddl> {
        let (mut function, types) = self.without_body(&create.name, &create.operands)?;
        let (support, result) = self.support_function(&create.function, &types)?;
        // IN, ANY, BETWEEN and CASE look only at built-in operators, and at those of a composite type's owner.
        let is_own_row = |ty: &ValueType| matches!(ty, ValueType::Plain(SqlType::Record(id @ 1..)) if self.catalog.access.of(*id).owner == self.catalog.viewer.current);
        let may_be_missed = result.plain() == Some(SqlType::Bool) && !types.iter().any(is_own_row)
            || types.iter().any(|ty| matches!(ty, ValueType::Domain(..)));
        let plain: Option<Vec<SqlType>> = types.iter().map(|it| it.plain()).collect();
        if may_be_missed
            && plain.is_some_and(|it| self.binder.has_built_in_operator(names::last(&function.name), &it))
        {
            return Err(Error::unsupported(
                "a boolean operator, or one of a domain, whose operands a built-in operator of that name takes",
            ));
        }
        (function.result, function.kind) = (result, FunctionKind::Operator(support));
        Ok(Ddl::Function(FunctionChange::Create { function, replace: false, security: Default::default() }))
    }

    /// The catalog's entry without its kind and result, and the types that it takes.
    fn without_body(
        &mut self,
        name: &Name,
        parameters: &[ast::Parameter],
    ) -> Result<(Function, Vec<ValueType>)> {
        if matches!(names::split_written(&name.text), Some(("pg_temp", _))) {
            return Err(Error::unsupported("a temporary aggregate or operator").at(name.at));
        }
        let parameters = self.function_parameters(parameters)?;
        let types = parameters.iter().map(|it| it.ty).collect();
        let empty = Function::anonymous(
            &self.names.new_name(name)?.text,
            &[],
            ValueType::Pseudo(Pseudo::Void),
            Language::Sql,
            "",
        );
        Ok((Function { parameters, volatility: Volatility::Immutable, ..empty }, types))
    }

    /// The function that takes these types, and its result for them.
    fn support_function(&mut self, name: &Name, types: &[ValueType]) -> Result<(SupportFunction, ValueType)> {
        let takes = |function: &Function| {
            let inputs = function.inputs();
            inputs.len() == types.len()
                && inputs.iter().zip(types).all(|(it, ty)| it.ty.is_polymorphic() || is_alike(it.ty, *ty))
        };
        let mut all = self.names.users_functions(&name.text);
        all.retain(|it| {
            it.kind == FunctionKind::Plain
                && !it.is_procedure
                && !crate::system::is_written(it.id)
                && takes(it)
        });
        let Some(found) = all.iter().min_by_key(|it| !it.takes_the_same(types)) else {
            return self.built_in_support(name, types);
        };
        if found.is_set || found.outputs().len() > 1 {
            return Err(Error::unsupported(
                "an aggregate or operator whose function returns a set or has several outputs",
            ));
        }
        self.binder.access().require_usage(&found.name)?;
        self.binder.access().require(found.id, ObjectKind::Function, Privileges::EXECUTE)?;
        let mut result = found.value_type();
        if result.is_polymorphic() && !found.takes_the_same(types) {
            let args = self.stand_ins(types)?;
            result = generalized(self.binder.call_by_id(found, args, 0)?.result, types);
        }
        Ok((SupportFunction::User(found.id), result))
    }

    fn built_in_support(&mut self, name: &Name, types: &[ValueType]) -> Result<(SupportFunction, ValueType)> {
        let name = match names::split_written(&name.text) {
            Some((schema, own)) if schema == "pg_catalog" || functions::is_of_extension(own) => name.own(),
            _ => name.clone(),
        };
        let args = self.stand_ins(types)?;
        match self.binder.plain_call(&name, args, 0) {
            Ok(call) => Ok((SupportFunction::BuiltIn(name.text), generalized(call.ty(), types))),
            Err(_)
                if functions::scalars(&name.text).is_empty() && functions::unbuilt::is_known(&name.text) =>
            {
                Err(Error::unsupported(format!("function {}", name.text)))
            }
            Err(_) => {
                let types = Vec::from_iter(types.iter().map(|it| self.catalog.shown_type(*it))).join(", ");
                Err(Error::new(
                    SqlState::UNDEFINED_FUNCTION,
                    format!("function {}({types}) does not exist", names::shown(&name.text)),
                ))
            }
        }
    }

    fn stand_ins(&mut self, types: &[ValueType]) -> Result<Vec<Located>> {
        let stand_in = |declared: &ValueType| {
            let ty = match declared {
                ValueType::Pseudo(it) if it.is_array() => STAND_IN.array(),
                ValueType::Pseudo(it) if it.is_polymorphic() && it.range().is_none() => Some(STAND_IN),
                other => other.plain(),
            };
            let ty = ty.ok_or_else(|| {
                Error::unsupported(format!(
                    "this function for an argument of type {}",
                    self.catalog.shown_type(*declared)
                ))
            })?;
            Ok((Expr::Column { id: self.binder.column(ty), ty }, 0))
        };
        types.iter().map(stand_in).collect()
    }
}

/// Whether a value of one type is a value of the other without a conversion.
pub(super) fn is_alike(a: ValueType, b: ValueType) -> bool {
    match (a.plain(), b.plain()) {
        (Some(SqlType::Record(a)), Some(SqlType::Record(b))) => a == b,
        (Some(a), Some(b)) => a.base() == b.base(),
        _ => a == b,
    }
}

/// The result of a trial call, with a polymorphic type in place of [`STAND_IN`].
fn generalized(result: SqlType, args: &[ValueType]) -> ValueType {
    match args.iter().find(|it| it.is_polymorphic()) {
        Some(ValueType::Pseudo(family)) if result.element().unwrap_or(result) == STAND_IN => {
            ValueType::Pseudo(match (family.is_compatible(), result == STAND_IN) {
                (true, true) => Pseudo::AnyCompatible,
                (true, false) => Pseudo::AnyCompatibleArray,
                (false, true) => Pseudo::AnyElement,
                (false, false) => Pseudo::AnyArray,
            })
        }
        _ => ValueType::Plain(result.base_of_value()),
    }
}
