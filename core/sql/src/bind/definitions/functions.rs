//! CREATE, ALTER and DROP FUNCTION, and which functions a name may mean.

use crate::bind::definitions::DdlBinder;
use crate::bind::stored::Place;
use crate::ddl::{Ddl, FunctionChange};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{self, Name};
use orrery_types::catalog::{
    Catalog, Column, Definition, Function, FunctionParameter, ParameterMode, Pseudo, ValueType, Volatility,
};
use orrery_types::catalog::{Language, PlannerHints};
use orrery_types::{SqlType, names};
use std::sync::Arc;

fn invalid(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_FUNCTION_DEFINITION, message)
}

fn is_aggregate(function: &Function) -> Error {
    Error::new(
        SqlState::WRONG_OBJECT_TYPE,
        format!("\"{}\" is an aggregate function", names::last(&function.name)),
    )
}

impl DdlBinder<'_, '_> {
    pub(super) fn function_parameters(
        &mut self,
        parameters: &[ast::Parameter],
    ) -> Result<Vec<FunctionParameter>> {
        let mut all: Vec<FunctionParameter> = Vec::with_capacity(parameters.len());
        for ast::Parameter { mode, name, ty, default } in parameters {
            if let Some(name) = name
                && all
                    .iter()
                    .any(|it| it.name.as_ref() == Some(&name.text) && (it.mode.is_input() == mode.is_input()))
            {
                return Err(invalid(format!("parameter name \"{}\" used more than once", name.text)));
            }
            let value = self.names.value_type(ty)?;
            if mode.is_input() && value == ValueType::Pseudo(Pseudo::Void) {
                return Err(invalid("SQL functions cannot have arguments of type void"));
            }
            let is_array = matches!(
                value,
                ValueType::Plain(SqlType::Array(_))
                    | ValueType::Pseudo(Pseudo::AnyArray | Pseudo::AnyCompatibleArray)
            );
            if *mode == ParameterMode::Variadic && !is_array {
                return Err(invalid("VARIADIC parameter must be an array"));
            }
            if default.is_some() && !mode.is_input() {
                return Err(invalid("only input parameters can have default values"));
            }
            if default.is_none()
                && mode.is_input()
                && all.iter().any(|it| it.mode.is_input() && it.default.is_some())
            {
                return Err(invalid(
                    "input parameters after one with a default value must also have defaults",
                ));
            }
            let resolved = |(_, tree): &(String, ast::Expr)| match value.plain() {
                Some(ty) => self.default(&Column::new("", ty), tree),
                None => self.binder.resolve_expression(tree, Place::Default(SqlType::Unknown)),
            };
            let default = default.as_ref().map(resolved).transpose()?;
            all.push(FunctionParameter {
                name: name.as_ref().map(|it| it.text.clone()),
                mode: *mode,
                ty: value,
                default,
            });
        }
        Ok(all)
    }

    /// Errors: 42P13, 42704, 42723, and those of the body, with their places in it.
    pub(crate) fn create_function(&mut self, create: &ast::CreateFunction) -> Result<Ddl> {
        let ast::CreateFunction {
            name,
            or_replace,
            is_procedure,
            parameters,
            returns,
            is_set,
            language,
            options,
            body,
        } = create;
        let language = match language {
            Some(name) => crate::bind::routines::language(name)?,
            None if body.as_ref().is_some_and(|it| it.is_standard) => Language::Sql,
            None => return Err(invalid("no language specified")),
        };
        let Some(body) = body else { return Err(invalid("no function body specified")) };
        let parameters = self.function_parameters(parameters)?;
        let stored = self
            .names
            .temporary_name_if(matches!(names::split_written(&name.text), Some(("pg_temp", _))), name)?;
        let outputs = parameters.iter().filter(|it| it.mode.is_output()).count();
        let result = match returns {
            Some(ty) => {
                let given = self.names.value_type(ty)?;
                let implied = match outputs {
                    0 => given,
                    1 => parameters.iter().find(|it| it.mode.is_output()).map_or(given, |it| it.ty),
                    _ => ValueType::Pseudo(Pseudo::Record),
                };
                if implied != given {
                    let message = format!(
                        "function result type must be {} because of OUT parameters",
                        self.catalog.shown_type(implied)
                    );
                    return Err(invalid(message));
                }
                given
            }
            None if outputs > 0 => ValueType::Pseudo(Pseudo::Record),
            None if *is_procedure => ValueType::Pseudo(Pseudo::Void),
            None => return Err(invalid("function result type must be specified")),
        };
        let is_free = |it: &FunctionParameter| it.mode.is_input() && it.ty.is_polymorphic();
        let gives_any = result.is_polymorphic()
            || parameters.iter().any(|it| it.mode.is_output() && it.ty.is_polymorphic());
        if gives_any && !parameters.iter().any(is_free) {
            let detail = "A result of this type requires at least one input of a polymorphic type.";
            return Err(invalid("cannot determine result data type").with_detail(detail));
        }
        let mut function = Function {
            id: 0,
            name: stored.text,
            parameters,
            result,
            is_set: *is_set,
            body: Definition::text(&body.text),
            is_standard: body.is_standard,
            is_procedure: *is_procedure,
            volatility: options.volatility.unwrap_or(Volatility::Volatile),
            strict: options.strict == Some(true),
            language,
            settings: Vec::new(),
            kind: Default::default(),
            hints: PlannerHints::DEFAULT,
        };
        let security = self.apply_settings(&mut function, options)?;
        check_language(&function)?;
        apply_hints(&mut function, options)?;
        if body.is_standard || !self.binder.reading.trusts_bodies {
            function.body = self.checked_body(&function, body, options)?;
        }
        Ok(Ddl::Function(FunctionChange::Create { function, replace: *or_replace, security }))
    }

    /// Applies SET and RESET. Returns what the catalog keeps beside the function. Errors: 42501, 55000.
    fn apply_settings(
        &self,
        function: &mut Function,
        options: &ast::FunctionOptions,
    ) -> Result<ast::FunctionSecurity> {
        let mut security = options.security.clone();
        for setting in &options.settings {
            match setting {
                ast::FunctionSetting::Set(name, value) => {
                    self.catalog.require_setting(name)?;
                    function.settings.retain(|it| it.0 != *name);
                    function.settings.push((name.clone(), value.clone()));
                }
                ast::FunctionSetting::Reset(name) => {
                    function.settings.retain(|it| name.as_ref().is_some_and(|name| it.0 != *name))
                }
                ast::FunctionSetting::FromCurrent(name) if name.text == "search_path" => {
                    security.path = Some(
                        self.catalog
                            .path
                            .clone()
                            .or_else(|| Some(["$user", "public"].map(str::to_owned).into())),
                    )
                }
                ast::FunctionSetting::FromCurrent(name) => {
                    return Err(Error::unsupported(format!("SET {} FROM CURRENT", name.text)).at(name.at));
                }
            }
        }
        Ok(security)
    }

    /// The body as it is stored. Errors: those of binding it, with their places in it.
    fn checked_body(
        &mut self,
        function: &Function,
        body: &ast::FunctionBody,
        options: &ast::FunctionOptions,
    ) -> Result<Definition> {
        let mut actor = self.names.access.onlooker();
        actor.path = options.security.path.clone().flatten().or(actor.path);
        let binder = &mut self.binder.acting_as(&actor);
        binder.validate_body(function, body)?;
        match body.is_standard {
            // What calls a function that is run is bound only in part, and so cannot be resolved.
            true => {
                binder.resolve_body(function).or_else(|error| match crate::bind::routines::is_run(function) {
                    true => Ok(function.body.clone()),
                    false => Err(error),
                })
            }
            false => Ok(function.body.clone()),
        }
    }

    /// Errors: 42883, 42725, 3F000, 42723.
    pub(crate) fn alter_function(&mut self, alter: &ast::AlterFunction) -> Result<Ddl> {
        let found = self.names.function_to_alter(&alter.function)?;
        let mut function = (*found).clone();
        let mut security = ast::FunctionSecurity::default();
        match &alter.change {
            ast::FunctionChange::Rename(to) => {
                function.name = format!("{}{}", names::prefix_of(&function.name), to.text);
                if function.name == found.name {
                    let message = format!("function {} already exists", self.catalog.signature(&found));
                    return Err(Error::new(SqlState::DUPLICATE_FUNCTION, message));
                }
            }
            ast::FunctionChange::SetSchema(schema) => {
                let own = names::last(&function.name).to_owned();
                let written = Name { text: names::written(&schema.text, &own), at: schema.at };
                function.name = self.names.new_name(&written)?.text;
            }
            ast::FunctionChange::Options(_) if found.aggregate().is_some() => {
                return Err(is_aggregate(&found));
            }
            ast::FunctionChange::Options(options @ ast::FunctionOptions { volatility, strict, .. }) => {
                security = self.apply_settings(&mut function, options)?;
                apply_hints(&mut function, options)?;
                function.volatility = volatility.unwrap_or(function.volatility);
                function.strict = strict.unwrap_or(function.strict);
            }
        }
        Ok(Ddl::Function(FunctionChange::Alter(function, security)))
    }

    /// Errors: 42883, 42725.
    pub(crate) fn drop_functions(
        &mut self,
        names: &[ast::FunctionName],
        if_exists: bool,
        cascade: bool,
    ) -> Result<Ddl> {
        let (mut functions, mut notice): (Vec<Arc<Function>>, _) = (Vec::new(), None);
        for name in names {
            match self.names.function_to_change(name) {
                Ok(found) if found.aggregate().is_some() && name.kind == ast::RoutineKind::Function => {
                    return Err(
                        is_aggregate(&found).with_hint("Use DROP AGGREGATE to drop aggregate functions.")
                    );
                }
                Ok(found) if functions.iter().any(|it| it.id == found.id) => {}
                Ok(found) => functions.push(found),
                Err(error)
                    if if_exists
                        && ![SqlState::AMBIGUOUS_FUNCTION, SqlState::WRONG_OBJECT_TYPE]
                            .contains(&error.code()) =>
                {
                    let shown = names::shown(&name.name.text).into_owned();
                    let kind = name.kind.word();
                    notice = Some(format!("{kind} {shown} does not exist, skipping"));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(match notice {
            Some(notice) if functions.is_empty() => Ddl::Nothing(notice),
            _ => Ddl::Function(FunctionChange::Drop { functions, cascade }),
        })
    }
}

/// Errors: 3F000 for a call of a function in a schema that is not there.
pub(crate) fn check_function_schema(catalog: &Catalog, name: &Name) -> Result<()> {
    match names::split_written(&name.text) {
        Some(("information_schema", own)) => {
            Err(Error::function_not_built(format!("function information_schema.{own}")).at(name.at))
        }
        Some((schema, _))
            if !super::schemas::is_schema(catalog, schema)
                && (schema != "pg_temp" || catalog.temporary.is_none()) =>
        {
            let message = format!("schema \"{schema}\" does not exist");
            Err(Error::new(SqlState::UNDEFINED_SCHEMA, message).at(name.at))
        }
        _ => Ok(()),
    }
}

/// Errors: 42P13 for what the function's language cannot have.
fn check_language(function: &Function) -> Result<()> {
    Err(invalid(match function.language {
        Language::Sql if function.returns_trigger() => "SQL functions cannot return type trigger",
        Language::Plpgsql if function.is_standard => "inline SQL function body only valid for language SQL",
        Language::Plpgsql if function.returns_trigger() && !function.parameters.is_empty() => {
            "trigger functions cannot have declared arguments"
        }
        _ => return Ok(()),
    }))
}

/// Errors: 22023.
fn apply_hints(function: &mut Function, options: &ast::FunctionOptions) -> Result<()> {
    if options.rows.is_some() && !function.is_set {
        let message = "ROWS is not applicable when function does not return a set";
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    // PostgreSQL could not load a procedure that has them.
    if !function.is_procedure {
        let PlannerHints { parallel, cost, rows } = function.hints;
        function.hints = PlannerHints {
            parallel: options.parallel.unwrap_or(parallel),
            cost: options.cost.unwrap_or(cost),
            rows: options.rows.unwrap_or(rows),
        };
    }
    Ok(())
}
