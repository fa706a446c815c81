//! CREATE, ALTER and DROP FUNCTION, and which functions a name may mean.

use crate::bind::binder::Binder;
use crate::bind::definitions::user_types::Meant;
use crate::ddl::{Ddl, FunctionChange};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{self, Name};
use orrery_types::SqlType;
use orrery_types::catalog::Volatility;
use orrery_types::catalog::{Function, FunctionParameter, PSEUDO_TYPES, ParameterMode, Pseudo, ValueType};
use orrery_types::names;
use std::sync::Arc;

fn invalid(message: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_FUNCTION_DEFINITION, message)
}

impl Binder<'_> {
    /// The users' functions that a name may mean: where two take the same, that of the schema that comes first.
    pub(crate) fn users_functions(&self, name: &str) -> Vec<Arc<Function>> {
        let written = self.written_functions(name);
        if self.catalog.functions.is_empty() || !written.is_empty() {
            return written;
        }
        let in_schema = |schema: &Option<u32>| match schema {
            Some(id) => names::stored_in(*id, name),
            None => name.to_owned(),
        };
        let stored: Vec<String> = match names::split_written(name) {
            Some(("public", own)) => vec![own.to_owned()],
            Some((schema, own)) => {
                self.catalog.schema(schema).map(|id| names::stored_in(id, own)).into_iter().collect()
            }
            None => match self.inside.views.last() {
                Some(view) => self.called_by_view(*view, name),
                None if self.reading.is_stored => vec![name.to_owned()],
                None => self.path().unwrap_or_else(|| vec![None]).iter().map(in_schema).collect(),
            },
        };
        let mut found: Vec<Arc<Function>> = Vec::new();
        for function in stored.iter().flat_map(|stored| self.catalog.functions_named(stored)) {
            let args: Vec<ValueType> = function.inputs().iter().map(|it| it.ty).collect();
            if !found.iter().any(|known| known.takes_the_same(&args)) {
                found.push(function.clone());
            }
        }
        found
    }

    /// The stored names that the functions have which a view calls by this name.
    fn called_by_view(&self, view: u32, name: &str) -> Vec<String> {
        let functions = self.catalog.depends_of(view).iter().filter_map(|id| self.catalog.functions.get(id));
        functions.map(|it| it.name.clone()).filter(|stored| names::last(stored) == name).collect()
    }

    /// Errors: 3F000 for a call of a function in a schema that is not there.
    pub(crate) fn check_function_schema(&self, name: &Name) -> Result<()> {
        match names::split_written(&name.text) {
            Some(("information_schema", own)) => {
                Err(Error::unsupported(format!("function information_schema.{own}")).at(name.at))
            }
            Some((schema, _)) if schema != "public" && self.catalog.schema(schema).is_none() => {
                let message = format!("schema \"{schema}\" does not exist");
                Err(Error::new(SqlState::UNDEFINED_SCHEMA, message).at(name.at))
            }
            _ => Ok(()),
        }
    }

    /// A type of a signature. Errors: 42704.
    pub(crate) fn value_type(&self, ty: &ast::TypeName) -> Result<ValueType> {
        if let Some(named) = ty.named.as_deref()
            && let Some((pseudo, _)) = PSEUDO_TYPES.iter().find(|it| it.1 == named.name.text)
            && !named.is_array
        {
            return Ok(ValueType::Pseudo(*pseudo));
        }
        let Meant { ty, domain } = self.meant(ty)?;
        Ok(match domain {
            Some(domain) => ValueType::Domain(ty.base_of_value(), domain.id),
            None => ValueType::Plain(ty.base_of_value()),
        })
    }

    fn function_parameters(&mut self, parameters: &[ast::Parameter]) -> Result<Vec<FunctionParameter>> {
        let mut all: Vec<FunctionParameter> = Vec::with_capacity(parameters.len());
        for ast::Parameter { mode, name, ty, default } in parameters {
            if let Some(name) = name
                && all
                    .iter()
                    .any(|it| it.name.as_ref() == Some(&name.text) && (it.mode.is_input() == mode.is_input()))
            {
                return Err(invalid(format!("parameter name \"{}\" used more than once", name.text)));
            }
            let value = self.value_type(ty)?;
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
            if let Some((_, tree)) = default {
                if !mode.is_input() {
                    return Err(invalid("only input parameters can have default values"));
                }
                let column =
                    orrery_types::catalog::Column::new("", value.plain().unwrap_or(SqlType::Unknown));
                if value.plain().is_some() {
                    self.validate_default(&column, tree)?;
                }
            } else if mode.is_input() && all.iter().any(|it| it.mode.is_input() && it.default.is_some()) {
                return Err(invalid(
                    "input parameters after one with a default value must also have defaults",
                ));
            }
            let default = default.as_ref().map(|it| self.stored_default(&it.0)).transpose()?;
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
        match language.as_ref().map(|it| it.text.as_str()) {
            Some("sql") => {}
            Some(other) => {
                let language = language.as_ref().map_or(0, |it| it.at);
                if matches!(other, "c" | "internal" | "plpgsql" | "plperl" | "plpython3u" | "pltcl") {
                    return Err(Error::unsupported(format!("functions in language {other}")).at(language));
                }
                let message = format!("language \"{other}\" does not exist");
                return Err(Error::new(SqlState::UNDEFINED_OBJECT, message));
            }
            None if body.as_ref().is_some_and(|it| it.is_standard) => {}
            None => return Err(invalid("no language specified")),
        }
        let Some(body) = body else { return Err(invalid("no function body specified")) };
        let parameters = self.function_parameters(parameters)?;
        let stored = self.new_name(name)?;
        if *is_procedure && parameters.iter().any(|it| it.mode == ParameterMode::Out) {
            return Err(Error::unsupported("an OUT parameter of a procedure").at(name.at));
        }
        let outputs = parameters.iter().filter(|it| it.mode.is_output()).count();
        let result = match returns {
            Some(ty) => {
                let given = self.value_type(ty)?;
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
        let function = Function {
            id: 0,
            name: stored.text,
            parameters,
            result,
            is_set: *is_set,
            body: body.text.clone(),
            is_standard: body.is_standard,
            is_procedure: *is_procedure,
            volatility: options.volatility.unwrap_or(Volatility::Volatile),
            strict: options.strict == Some(true),
        };
        if body.is_standard || !self.reading.trusts_bodies {
            let mut actor = self.onlooker();
            actor.path = options.security.path.clone().flatten().or(actor.path);
            self.acting(actor, |it| it.validate_body(&function, body))?;
        }
        Ok(Ddl::Function(FunctionChange::Create {
            function,
            replace: *or_replace,
            security: options.security.clone(),
        }))
    }

    /// The function that ALTER or DROP names. Errors: 42883, 42725.
    pub(crate) fn function_to_change(&mut self, function: &ast::FunctionName) -> Result<Arc<Function>> {
        let ast::FunctionName { name, args, procedure } = function;
        let mut all = self.users_functions(&name.text);
        all.retain(|it| procedure.is_none_or(|procedure| it.is_procedure == procedure));
        let kind = match procedure {
            Some(true) => "procedure",
            Some(false) => "function",
            None => "routine",
        };
        let shown = names::shown(&name.text).into_owned();
        let undefined = |message: String| Error::new(SqlState::UNDEFINED_FUNCTION, message);
        let Some(args) = args else {
            return match all.as_slice() {
                [one] => Ok(one.clone()),
                [] => Err(undefined(format!("could not find a {kind} named \"{shown}\""))),
                _ => {
                    let message = format!("{kind} name \"{shown}\" is not unique");
                    Err(Error::new(SqlState::AMBIGUOUS_FUNCTION, message)
                        .with_hint("Specify the argument list to select the function unambiguously."))
                }
            };
        };
        let mut types = Vec::with_capacity(args.len());
        for arg in args.iter().filter(|it| it.mode.is_input()) {
            types.push(self.value_type(&arg.ty)?);
        }
        all.into_iter().find(|it| it.takes_the_same(&types)).ok_or_else(|| {
            let types: Vec<String> = types.iter().map(|ty| self.catalog.shown_type(*ty)).collect();
            undefined(format!("{kind} {shown}({}) does not exist", types.join(", ")))
        })
    }

    /// Errors: 42883, 42725, 3F000, 42723.
    pub(crate) fn alter_function(&mut self, alter: &ast::AlterFunction) -> Result<Ddl> {
        let found = self.function_to_change(&alter.function)?;
        let mut function = (*found).clone();
        let mut security = ast::FunctionSecurity::default();
        match &alter.change {
            ast::FunctionChange::Rename(to) => {
                function.name = format!("{}{}", names::prefix_of(&function.name), to.text);
            }
            ast::FunctionChange::SetSchema(schema) => {
                let own = names::last(&function.name).to_owned();
                let written = Name { text: names::written(&schema.text, &own), at: schema.at };
                function.name = self.new_name(&written)?.text;
            }
            ast::FunctionChange::Options(ast::FunctionOptions { volatility, strict, security: said }) => {
                security = said.clone();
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
            match self.function_to_change(name) {
                Ok(found) if functions.iter().any(|it| it.id == found.id) => {}
                Ok(found) => functions.push(found),
                Err(error) if if_exists && error.code() != SqlState::AMBIGUOUS_FUNCTION => {
                    let shown = names::shown(&name.name.text).into_owned();
                    let kind = if name.procedure == Some(true) { "procedure" } else { "function" };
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
