//! CALL and DO. Each is a query of one row, whose columns are the procedure's output parameters.

use crate::bind::binder::Binder;
use crate::bind::expressions::bodies::Call;
use crate::bind::state::Level;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{FunctionBody, FunctionCall, Name};
use orrery_plan::Field;
use orrery_plan::logical::Query;
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Function, Language, ParameterMode, Pseudo, ValueType};
use std::rc::Rc;
use std::sync::Arc;

impl Binder<'_> {
    /// The procedure that a CALL means. Errors: 42883, 42809.
    pub(super) fn procedure(&mut self, call: &FunctionCall) -> Result<Call> {
        *self.level = Level::forbidding("CALL arguments");
        self.refuse_unbuilt_time_series(call, call.name.at)?;
        let (all, args) =
            (self.names().functions_of_call(call), self.in_scope(&Rc::default()).arguments(&call.args)?);
        let types: Vec<SqlType> = args.values.iter().map(|(arg, _)| arg.ty().base()).collect();
        let mut found = match self.chosen(
            call,
            &Vec::from_iter(all.iter().map(|it| with_outputs_as_arguments(it))),
            args,
            call.name.at,
        ) {
            Ok(Some(found)) => found,
            Err(error) if error.code() != SqlState::UNDEFINED_FUNCTION => return Err(error),
            _ => return Err(undefined(call, &types)),
        };
        found.function = all.into_iter().find(|it| it.id == found.function.id).unwrap_or(found.function);
        check_kind(self.catalog, &found.function, true, call.name.at)?;
        let mut parameters = found.function.parameters.iter();
        found.args.retain(|_| parameters.next().is_some_and(|it| it.mode.is_input()));
        Ok(found)
    }

    pub(crate) fn call_statement(&mut self, call: &FunctionCall) -> Result<Query> {
        let call = self.procedure(call)?;
        let value = self.routine_call(&call, call.args.clone())?;
        self.outputs_of(value, &call.function, call.fields)
    }

    pub(crate) fn do_statement(&mut self, language: Option<&Name>, body: &FunctionBody) -> Result<Query> {
        if language.map(super::validation::language).transpose()? == Some(Language::Sql) {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "language \"sql\" does not support inline code execution",
            ));
        }
        let function = Function::anonymous(
            "inline_code_block",
            &[],
            ValueType::Pseudo(Pseudo::Void),
            Language::Plpgsql,
            &body.text,
        );
        let function = Function { is_procedure: true, ..function };
        self.validate_body(&function, body)?;
        let value = self.built_in_routine(function.clone(), Vec::new(), 0)?;
        self.outputs_of(value, &function, None)
    }

    fn outputs_of(
        &mut self,
        value: Expr,
        function: &Function,
        fields: Option<Vec<(String, SqlType)>>,
    ) -> Result<Query> {
        let outputs = function.outputs();
        let label = outputs.first().and_then(|it| it.name.as_deref()).unwrap_or("column1");
        let (root, columns) = self.value_columns(value, label, fields.filter(|_| outputs.len() > 1))?;
        let (output, fields) =
            columns.into_iter().take(outputs.len()).map(|(name, id, ty)| (id, Field { name, ty })).unzip();
        Ok(Query { root, output, fields })
    }
}

/// A CALL has an argument for each OUT parameter too, which is not evaluated.
fn with_outputs_as_arguments(function: &Function) -> Arc<Function> {
    let mut called = function.clone();
    for parameter in
        called.parameters.iter_mut().filter(|it| function.is_procedure && it.mode == ParameterMode::Out)
    {
        parameter.mode = ParameterMode::InOut;
    }
    Arc::new(called)
}

fn undefined(call: &FunctionCall, types: &[SqlType]) -> Error {
    let types: Vec<&str> = types.iter().map(|it| it.base_name()).collect();
    let message = format!("procedure {}({}) does not exist", call.name.text, types.join(", "));
    Error::new(SqlState::UNDEFINED_FUNCTION, message)
        .with_hint(
            "No procedure matches the given name and argument types. You might need to add explicit type casts.",
        )
        .at(call.name.at)
}

/// Errors: 42809 for a function that is called, or a procedure that is not.
pub(crate) fn check_kind(catalog: &Catalog, function: &Function, is_call: bool, at: u32) -> Result<()> {
    if function.aggregate().is_some() && !is_call {
        return Err(Error::new(
            SqlState::GROUPING_ERROR,
            "aggregate functions are not allowed in functions in FROM",
        )
        .at(at));
    }
    let (what, hint) = match (function.is_procedure, is_call) {
        (true, false) => ("a procedure", "To call a procedure, use CALL."),
        (false, true) => ("not a procedure", "To call a function, use SELECT."),
        _ => return Ok(()),
    };
    let message = format!("{} is {what}", catalog.signature(function));
    Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(hint).at(at))
}
