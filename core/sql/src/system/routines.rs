//! Functions as SQL writes them: their arguments, what they give, and the statement that makes them. The forms are those of PostgreSQL's
//! `pg_get_functiondef` and the like.

use super::definitions::Lookup;
use super::{oids, support_functions};
use crate::bind::print::{self, Style};
use orrery_types::catalog::{Catalog, Function, FunctionKind, FunctionParameter, ParameterMode, ValueType};
use orrery_types::catalog::{PlannerHints, Volatility};
use orrery_types::catalog::{full_name, is_visible};
use orrery_types::names;
use orrery_types::names::quoted;

/// Something by its stored name: with its schema, unless that is `public` and `pg_catalog` cannot hide it.
pub fn path(catalog: &Catalog, stored: &str) -> String {
    let is_hidden_type =
        orrery_parse::is_built_in_type(stored) && catalog.types.values().any(|it| it.name == stored);
    if names::schema_of(stored).is_some() || stored.starts_with("pg_") || is_hidden_type {
        full_name(catalog, stored)
    } else {
        quoted(stored)
    }
}

/// A type of a signature; what is outside of `public` or of `search_path` with its schema.
pub fn type_text(catalog: &Catalog, ty: ValueType) -> String {
    let named = |id: u32| {
        let own = catalog.types.get(&id).map(|it| it.name.as_str());
        own.or_else(|| catalog.relation_name(id)).map(|stored| {
            if is_visible(catalog, stored) && !orrery_parse::is_built_in_type(stored) {
                path(catalog, stored)
            } else {
                full_name(catalog, stored)
            }
        })
    };
    let (ty, brackets) = match ty {
        ValueType::Pseudo(pseudo) => return pseudo.name().to_owned(),
        ValueType::Domain(ty, id) => {
            return named(id).unwrap_or_else(|| ty.name()) + catalog.domain_brackets(ty, id);
        }
        ValueType::Plain(ty) => match ty.element() {
            Some(element) => (element, "[]"),
            None => (ty, ""),
        },
    };
    let name = match ty {
        ty if let Some(id) = catalog.type_id(ty) => {
            named(id).unwrap_or_else(|| "record".to_owned()) + &ty.vector_modifier()
        }
        ty => ty.name(),
    };
    name + brackets
}

fn parameter(
    catalog: &Catalog,
    function: &Function,
    it: &FunctionParameter,
    defaults: Option<Style>,
) -> String {
    let mode = match it.mode {
        ParameterMode::In if function.is_procedure => "IN ",
        ParameterMode::In | ParameterMode::Table => "",
        ParameterMode::Out => "OUT ",
        ParameterMode::InOut => "INOUT ",
        ParameterMode::Variadic => "VARIADIC ",
    };
    let name = it.name.as_ref().map(|name| quoted(name) + " ").unwrap_or_default();
    let default = it.default.as_ref().zip(defaults).map(|(it, style)| print::expression(catalog, it, style));
    let default = default.map(|it| format!(" DEFAULT {it}")).unwrap_or_default();
    format!("{mode}{name}{}{default}", type_text(catalog, it.ty))
}

/// What stands in parentheses after a function's name. `defaults`: how those are written, if they are.
fn function_arguments(catalog: &Catalog, function: &Function, defaults: Option<Style>) -> String {
    let own = function.parameters.iter().filter(|it| it.mode != ParameterMode::Table);
    own.map(|it| parameter(catalog, function, it, defaults)).collect::<Vec<_>>().join(", ")
}

/// What follows RETURNS. `None`: a procedure.
fn function_result(catalog: &Catalog, function: &Function) -> Option<String> {
    if function.is_procedure {
        return None;
    }
    let columns = function.parameters.iter().filter(|it| it.mode == ParameterMode::Table);
    let columns: Vec<String> = columns.map(|it| parameter(catalog, function, it, None)).collect();
    if !columns.is_empty() {
        return Some(format!("TABLE({})", columns.join(", ")));
    }
    let result = match function.outputs().as_slice() {
        [one] => one.ty,
        _ => function.result,
    };
    let set = if function.is_set { "SETOF " } else { "" };
    Some(format!("{set}{}", type_text(catalog, result)))
}

/// The statement that makes the function.
pub fn function_definition(catalog: &Catalog, function: &Function, style: Style) -> String {
    let word = function.word();
    let (name, arguments) =
        (full_name(catalog, &function.name), function_arguments(catalog, function, Some(style)));
    match &function.kind {
        FunctionKind::Aggregate(it) => {
            return support_functions::aggregate_definition(catalog, function, it, &arguments);
        }
        FunctionKind::Operator(it) => return support_functions::operator_definition(catalog, function, it),
        FunctionKind::Cast(cast) => return super::casts::definition(catalog, cast),
        FunctionKind::Plain => {}
    }
    let mut text = format!("CREATE OR REPLACE {} {name}({arguments})\n", word.to_ascii_uppercase());
    if let Some(result) = function_result(catalog, function) {
        text.push_str(&format!(" RETURNS {result}\n"));
    }
    text.push_str(&format!(" LANGUAGE {}\n", function.language.name()));
    let volatility = match function.volatility {
        Volatility::Immutable => " IMMUTABLE",
        Volatility::Stable => " STABLE",
        Volatility::Volatile => "",
    };
    let strict = if function.strict { " STRICT" } else { "" };
    let security = catalog.access.of(function.id);
    let definer = if security.is_definer { " SECURITY DEFINER" } else { "" };
    let PlannerHints { parallel, cost, rows } = function.hints;
    let mut options = volatility.to_owned();
    options.extend(
        (parallel != PlannerHints::DEFAULT.parallel)
            .then(|| format!(" PARALLEL {}", parallel.word().to_ascii_uppercase())),
    );
    options.extend([strict, definer]);
    options.extend((cost != PlannerHints::DEFAULT.cost).then(|| format!(" COST {cost}")));
    options.extend((rows != PlannerHints::DEFAULT.rows).then(|| format!(" ROWS {rows}")));
    if !options.is_empty() {
        text.push_str(&format!("{options}\n"));
    }
    if let Some(path) = &security.path {
        let schemas: Vec<String> = path.iter().map(|it| format!("'{}'", it.replace('\'', "''"))).collect();
        text.push_str(&format!(" SET search_path TO {}\n", schemas.join(", ")));
    }
    for (name, value) in &function.settings {
        text.push_str(&format!(" SET {} TO '{}'\n", quoted(name), value.replace('\'', "''")));
    }
    text.push_str(&match function.is_standard {
        true => print::standard_body(catalog, function, style) + "\n",
        false => {
            let mut tag = word.to_owned();
            while function.body.code().contains(&format!("${tag}")) {
                tag.push('x');
            }
            format!("AS ${tag}${}${tag}$\n", function.body.code())
        }
    });
    text
}

/// What is known of a function by its number.
pub(super) struct Routine {
    pub(super) number: i64,
    pub(super) schema: String,
    pub(super) name: String,
    /// Whether `search_path` has its schema.
    pub(super) is_visible: bool,
    /// The types that it takes.
    pub(super) types: String,
    /// As [`function_arguments`] and [`function_result`] have them.
    arguments: String,
    result: Option<String>,
}

impl Routine {
    fn shown(&self) -> String {
        let own = quoted(&self.name);
        if self.is_visible { own } else { format!("{}.{own}", quoted(&self.schema)) }
    }
}

/// All functions: the users', then those that are there from the start.
pub(super) fn all(catalog: &Catalog) -> Vec<Routine> {
    let of_users = catalog
        .functions
        .values()
        .filter(|it| it.is_routine() && super::relations::is_seen(catalog, &it.name));
    let of_users = of_users.map(|function| {
        let inputs = function.inputs();
        Routine {
            number: oids::of(function.id),
            schema: catalog.schema_name(&function.name).to_owned(),
            name: names::last(&function.name).to_owned(),
            is_visible: match &catalog.path {
                Some(path) => path.iter().any(|it| it == catalog.schema_name(&function.name)),
                None => names::schema_of(&function.name).is_none(),
            },
            types: inputs.iter().map(|it| type_text(catalog, it.ty)).collect::<Vec<_>>().join(","),
            arguments: function_arguments(catalog, function, Some(Style::Catalog)),
            result: function_result(catalog, function),
        }
    });
    let of_system = super::functions::of_system(catalog).map(|it| {
        let schema = it.extension.as_ref().map_or("pg_catalog", |extension| {
            extension.schema.and_then(|id| catalog.schemas.get(&id)).map_or("public", String::as_str)
        });
        let types: Vec<String> = it.args.iter().map(|ty| type_text(catalog, *ty)).collect();
        Routine {
            number: it.number,
            schema: schema.to_owned(),
            name: it.name,
            is_visible: it.extension.as_ref().is_none_or(|extension| {
                print::extensions::unsearched_schema(catalog, &extension.name).is_none()
            }),
            types: types.join(","),
            arguments: types.join(", "),
            result: Some(type_text(catalog, it.result)),
        }
    });
    let unlisted = support_functions::unlisted(catalog).map(|(number, name)| Routine {
        number,
        schema: "pg_catalog".to_owned(),
        name: name.clone(),
        is_visible: true,
        types: String::new(),
        arguments: String::new(),
        result: None,
    });
    of_users.chain(of_system).chain(unlisted).collect()
}

/// What functions answer about functions: by number.
pub(super) fn said(catalog: &Catalog, what: Lookup) -> Vec<(i64, String)> {
    let of_users = |say: fn(&Catalog, &Function) -> String| {
        catalog.functions.values().map(|it| (oids::of(it.id), say(catalog, it))).collect()
    };
    let say: fn(Routine) -> Option<String> = match what {
        Lookup::RoutineDefinition => {
            return of_users(|catalog, it| function_definition(catalog, it, Style::Catalog));
        }
        Lookup::RoutineIdentity => return of_users(|catalog, it| function_arguments(catalog, it, None)),
        Lookup::Procedure => |it| Some(format!("{}({})", it.shown(), it.types)),
        Lookup::VisibleRoutine => |it| it.is_visible.then(String::new),
        Lookup::RoutineArguments => |it| Some(it.arguments),
        Lookup::RoutineResult => |it| it.result,
        _ => |it| Some(it.shown()),
    };
    all(catalog).into_iter().filter_map(|it| Some((it.number, say(it)?))).collect()
}
