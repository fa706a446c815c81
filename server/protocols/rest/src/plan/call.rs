//! `/rpc/NAME`: chooses a function by the names of its arguments, and selects from its result.

use super::{Builder, Object, Output, Page, Paging, Plan, ROOT, Source, is_json, json, list};
use crate::error::Code;
use crate::relations::Relation;
use crate::request::Method;
use crate::syntax::QueryString;
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::catalog::{Function, FunctionParameter, ParameterMode, ValueType, Volatility, full_name};
use orrery_types::names::quoted;

impl<'a> Builder<'a> {
    pub(super) fn call(&mut self, parsed: &QueryString<'_>) -> Result<Plan> {
        let (request, query) = (self.request, &parsed.query);
        let (function, arguments) = match request.method {
            Method::Get | Method::Head => self.arguments_of_url(&parsed.arguments)?,
            Method::Post => self.arguments_of_body(parsed.columns.as_deref())?,
            _ => return Err(Code::FunctionMethod.error("a function is called with GET, HEAD or POST")),
        };
        let (call, result) = (
            format!("{}({arguments})", full_name(self.schema.catalog, &function.name)),
            self.schema.result_of(function),
        );
        let (name, is_volatile) = (request.name.as_str(), function.volatility == Volatility::Volatile);
        let output = Output {
            page: self.root_page(query),
            paging: if is_volatile || request.prefer.count { Paging::InEncoder } else { Paging::InStatement },
            is_scalar: result.is_none(),
            is_single: !function.is_set,
            is_void: function.returns_void(),
        };
        let from = if output.is_scalar {
            format!("(SELECT {call} AS {}) {ROOT}", quoted(name))
        } else {
            format!("{call} {ROOT}")
        };
        let relation = result.unwrap_or_else(|| Relation {
            name,
            columns: vec![(name, SqlType::Unknown)],
            ..Relation::default()
        });
        let page = if output.paging == Paging::InStatement { output.page } else { Page::default() };
        let sql =
            self.select(&Source { relation, alias: ROOT.to_owned() }, &from, Vec::new(), query, page)?.sql;
        Ok(Plan { statement: self.finish(sql), count: None, output })
    }

    fn arguments_of_url(&mut self, pairs: &[(&str, &str)]) -> Result<(&'a Function, String)> {
        let function = self.overload(&Vec::from_iter(pairs.iter().map(|it| it.0)))?;
        let arguments = function.inputs().into_iter().filter_map(|parameter| {
            let values = Vec::from_iter(
                pairs.iter().filter(|it| Some(it.0) == parameter.name.as_deref()).map(|it| it.1),
            );
            let value = match (values.last()?, parameter.mode) {
                (_, ParameterMode::Variadic) => {
                    self.structure(&serde_json::json!(values).to_string(), parameter.ty)
                }
                (last, _) => self.param(last),
            };
            Some(self.argument(parameter, &value))
        });
        Ok((function, list(arguments)))
    }

    fn arguments_of_body(&mut self, listed: Option<&[String]>) -> Result<(&'a Function, String)> {
        let body = Some(self.request.body.as_str()).filter(|it| !it.is_empty()).unwrap_or("{}");
        let named = json(body).and_then(|mut it: Object<'_>| {
            it.retain(|key, _| listed.is_none_or(|all| all.contains(key)));
            Ok((self.overload(&Vec::from_iter(it.keys().map(String::as_str)))?, it))
        });
        let takes_body = |it: &&Function| matches!(it.inputs()[..], [only] if only.name.is_none() && is_json(only.ty.plain()));
        if named.is_err()
            && let Some(function) = self.schema.functions(&self.request.name).find(takes_body)
        {
            let value = self.param(body);
            return Ok((function, self.argument(function.inputs()[0], &value)));
        }
        let ((function, object), mut arguments) = (named?, Vec::new());
        for parameter in function.inputs() {
            let Some(json) = parameter.name.as_ref().and_then(|it| object.get(it)) else { continue };
            let value = self
                .scalar(json, parameter.ty.plain())
                .unwrap_or_else(|| self.structure(json.get(), parameter.ty));
            arguments.push(self.argument(parameter, &value));
        }
        Ok((function, list(arguments)))
    }

    fn overload(&self, names: &[&str]) -> Result<&'a Function> {
        let fits = |function: &&Function| {
            let inputs = function.inputs();
            names.iter().all(|name| inputs.iter().any(|it| it.name.as_deref() == Some(name)))
                && inputs.iter().all(|it| {
                    it.default.is_some() || it.name.as_deref().is_some_and(|name| names.contains(&name))
                })
        };
        let called = || format!("{}.{}({:.200})", self.schema.name, self.request.name, names.join(", "));
        match Vec::from_iter(self.schema.functions(&self.request.name).filter(fits))[..] {
            [function] => Ok(function),
            [] => Err(Code::NoFunction.error(format!("there is no function {}", called()))),
            _ => Err(Code::AmbiguousFunction.error(format!("several functions fit {}", called()))),
        }
    }

    /// A JSON value, read as a column of the type would read it.
    pub(super) fn structure(&mut self, json: &str, ty: ValueType) -> String {
        let object = self.param(&format!(r#"{{"v":{json}}}"#));
        format!("(SELECT v FROM json_to_record({object}::json) AS argument(v {}))", self.type_sql(ty))
    }

    fn argument(&self, parameter: &FunctionParameter, value: &str) -> String {
        let variadic = if parameter.mode == ParameterMode::Variadic { "VARIADIC " } else { "" };
        let name = parameter.name.as_ref().map_or_else(String::new, |it| format!("{} => ", quoted(it)));
        format!("{variadic}{name}CAST({value} AS {})", self.type_sql(parameter.ty))
    }

    /// A domain counts as its base type, and is checked by the call or the assignment.
    pub(super) fn type_sql(&self, ty: ValueType) -> String {
        let (ty, catalog) = (ty.plain().unwrap_or(SqlType::Text), self.schema.catalog);
        let element = ty.element().unwrap_or(ty);
        let name = catalog
            .type_id(element)
            .and_then(|it| self.schema.type_name(it))
            .map_or_else(|| element.name(), |it| full_name(catalog, it));
        // A cast to a type with a length would cut the value, and these two have a length of 1 by default.
        let name = match element {
            SqlType::Char(_) => "bpchar",
            SqlType::Varchar(_) => "varchar",
            _ if name == "bit" => "varbit",
            _ => &name,
        };
        format!("{name}{}", if ty.element().is_some() { "[]" } else { "" })
    }
}
