//! Calls of users' functions: the arguments in the places of the parameters,
//! and what the polymorphic types stand for.

use crate::bind::binder::Binder;
use crate::bind::expressions::bodies::{Body, Call, result_fields};
use crate::bind::expressions::coerce::common_type;
use crate::bind::expressions::expr::{ExprBinder, Located};
use crate::bind::expressions::logical_types::{Arguments, Typed};
use crate::bind::expressions::overloads::{Candidate, is_built_in, range_element};
use crate::bind::expressions::resolve::no_function;
use crate::bind::queries::from::named;
use crate::bind::queries::from_functions::Columns;
use crate::bind::queries::scope::Scope;
use crate::bind::stored::record::Meaning;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{CastContext, arrays};
use orrery_parse::ast::{self, Alias, FunctionCall, Name};
use orrery_plan::Field;
use orrery_plan::logical::{Logical, Query};
use orrery_types::SqlType;
use orrery_types::catalog::access::{ObjectKind, Privileges};
use orrery_types::catalog::{Catalog, Function, ParameterMode, Pseudo, ValueType};
use orrery_types::datum::Datum;
use orrery_types::text_backed::{Span, TextBacked};
use std::rc::Rc;
use std::sync::Arc;

/// What polymorphic types stand for in a call.
#[derive(Clone, Copy, Default)]
struct Standing {
    /// `anyelement` and the like.
    element: Option<SqlType>,
    /// `anycompatible` and the like.
    compatible: Option<SqlType>,
    /// The kind of range that an argument has.
    span: Option<Span>,
}

impl Standing {
    fn of(self, ty: ValueType) -> Option<SqlType> {
        let ValueType::Pseudo(pseudo) = ty else { return ty.plain() };
        if !pseudo.is_polymorphic() {
            return Some(if pseudo == Pseudo::Record { SqlType::Record(0) } else { SqlType::Text });
        }
        let element = if pseudo.is_compatible() { self.compatible } else { self.element }?;
        if let Some(is_many) = pseudo.range() {
            let span = self.span.filter(|it| it.element() == element).or_else(|| Span::of(element))?;
            return Some(SqlType::TextBacked(if is_many {
                TextBacked::Multirange(span)
            } else {
                TextBacked::Range(span)
            }));
        }
        if pseudo.is_array() { element.array() } else { Some(element) }
    }
}

impl ExprBinder<'_, '_> {
    /// A call of a user's function in an expression. `None`: it is none. Errors: 42883, 42725.
    pub(crate) fn users_call(&mut self, call: &FunctionCall, at: u32) -> Result<Option<Typed>> {
        let all = self.binder.names().functions_of_call(call);
        if all.is_empty() {
            return Ok(None);
        }
        let FunctionCall { name, args, star, distinct, order_by, filter, within, over, .. } = call;
        if let (Some(cast), [arg]) = (all[0].cast(), args.as_slice()) {
            let value = self.expr(arg)?;
            return self.binder.apply_cast(cast, (value, at)).map(|value| Some(value.into()));
        }
        // A stored definition has a user's operator as a call.
        if all[0].is_operator() {
            let args = self.located(args)?;
            return self.binder.operator_call(&all[0], args, at).map(|value| Some(value.into()));
        }
        if within.is_empty()
            && all.iter().any(|it| it.aggregate().is_some())
            && let Some(value) = self.users_aggregate(call, &all, at)?
        {
            return Ok(Some(value));
        }
        let is_plain = !star && !distinct && order_by.is_empty() && filter.is_none() && within.is_empty();
        if !is_plain || over.is_some() {
            if is_built_in(&name.text) {
                return Ok(None);
            }
            let message = match over {
                Some(_) => {
                    format!(
                        "OVER specified, but {} is not a window function nor an aggregate function",
                        name.text
                    )
                }
                None => format!("{} is not an aggregate function", name.text),
            };
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        let bound = self.arguments(args)?;
        let Some(call) = self.binder.chosen(call, &all, bound, at)? else {
            return Ok(None);
        };
        crate::bind::routines::check_kind(self.binder.catalog, &call.function, false, at)?;
        let domain = call.function.value_type().domain();
        if call.function.is_set {
            return Ok(Some(Typed { expr: self.binder.users_series(call)?, domain }));
        }
        let value = self.binder.scalar_body(&call)?;
        Ok(Some(Typed { expr: self.binder.domain_result(&call, value)?, domain }))
    }
}

impl Binder<'_> {
    /// The function that a call means, and its arguments. `None`: a built-in one of the same name fits as well.
    pub(crate) fn chosen(
        &mut self,
        call: &FunctionCall,
        all: &[Arc<Function>],
        Arguments { values: mut args, domains }: Arguments,
        at: u32,
    ) -> Result<Option<Call>> {
        self.tag_with_types(call, all, &mut args)?;
        let given: Vec<SqlType> = args.iter().map(|it| it.0.ty()).collect();
        let Some(found) = &self.overload(call, all, &given, &domains, at)? else { return Ok(None) };
        let standing = standing(self.catalog, found, &args, at)?;
        let (function, places) = (found.function.clone(), found.places.clone());
        if function.language == orrery_types::catalog::Language::Host {
            self.refuse_storing(&function, call.name.at)?;
        } else if !crate::system::is_written(function.id) {
            self.access().require_usage(&function.name)?;
            self.access().require(function.id, ObjectKind::Function, Privileges::EXECUTE)?;
            self.record_meaning(call.name.at, || Meaning::Object(function.id));
        }
        let function = super::text_search::with_query(function, &args)?;
        self.call_of(function, &places, args, standing, call.variadic, at).map(Some)
    }

    /// A call of this very function, with one argument for each parameter.
    pub(crate) fn call_by_id(
        &mut self,
        function: &Arc<Function>,
        args: Vec<Located>,
        at: u32,
    ) -> Result<Call> {
        let name = Name { text: orrery_types::catalog::Ref::Object(function.id).name(), at: 0 };
        let call = FunctionCall { variadic: true, ..FunctionCall::plain(name, Vec::new()) };
        self.chosen(&call, std::slice::from_ref(function), args.into(), at)?
            .ok_or_else(|| Error::internal("an id of a built-in function"))
    }

    /// The arguments cast, in the places of the parameters; defaults where none was given.
    fn call_of(
        &mut self,
        function: Arc<Function>,
        places: &[usize],
        args: Vec<Located>,
        standing: Standing,
        spreads: bool,
        at: u32,
    ) -> Result<Call> {
        let open = || Error::unsupported("a polymorphic type that no argument decides").at(at);
        let inputs: Vec<_> = function.inputs().into_iter().cloned().collect();
        let mut given: Vec<Vec<Located>> = vec![Vec::new(); inputs.len()];
        for (arg, place) in args.into_iter().zip(places) {
            given[*place].push(arg);
        }
        let mut values = Vec::with_capacity(inputs.len());
        for (parameter, mut own) in inputs.iter().zip(given) {
            let ty = standing.of(parameter.ty).ok_or_else(open)?;
            let value = if own.is_empty() {
                let Some(text) = &parameter.default else {
                    return Err(Error::internal("no argument, no default"));
                };
                let tree = orrery_parse::stored::expression(text)?;
                let child = &mut self.for_stored_text();
                let value = child.expr(&Rc::new(Scope::default()), &tree)?;
                child.coerce(crate::bind::without_positions(value), ty, CastContext::Assignment, 0)?
            } else if parameter.mode == ParameterMode::Variadic && !spreads {
                let element = ty.element().ok_or_else(open)?;
                let mut items = Vec::with_capacity(own.len());
                for (item, at) in own {
                    items.push(self.coerce(item, element, CastContext::Implicit, at)?);
                }
                self.fold(Expr::Call { function: &arrays::CONSTRUCTOR, args: items, ty, position: at })?
            } else {
                let Some((value, at)) = own.pop() else { return Err(Error::internal("an argument is lost")) };
                match (ty, value.ty()) {
                    (SqlType::Record(0), SqlType::Record(_)) => value,
                    _ => self.coerce(value, ty, CastContext::Implicit, at)?,
                }
            };
            let domain = match parameter.ty {
                ValueType::Domain(_, id) => self.catalog.types.get(&id).cloned(),
                _ => None,
            };
            values.push(match domain {
                Some(domain) => self.checked(value, &domain, at)?,
                None => value,
            });
        }
        let outputs = function.outputs();
        let own_row = outputs.len() > 1;
        let result = match function.value_type() {
            ValueType::Plain(SqlType::Record(id)) if own_row && function.fields().is_none() => {
                debug_assert_eq!(id, function.id);
                SqlType::Record(0)
            }
            ValueType::Pseudo(Pseudo::Void) => self.void_type(),
            ty => standing.of(ty).ok_or_else(open)?,
        };
        let fields = match own_row {
            false
                if let SqlType::Record(id) = result
                    && function.value_type().is_polymorphic() =>
            {
                super::composite::shape_by_id(self.catalog, id)
            }
            false => result_fields(self.catalog, &function),
            true => {
                let mut fields = Vec::with_capacity(outputs.len());
                for (place, it) in outputs.iter().enumerate() {
                    let name = it.name.clone().unwrap_or_else(|| format!("column{}", place + 1));
                    fields.push((name, standing.of(it.ty).ok_or_else(open)?));
                }
                Some(fields)
            }
        };
        Ok(Call { function, args: values, result, fields, at })
    }

    /// Definitions have `text` in its place, as the views of released files do.
    pub(crate) fn void_type(&self) -> SqlType {
        if self.reading.defines || self.reading.is_stored || !self.views.is_empty() {
            SqlType::Text
        } else {
            SqlType::VOID
        }
    }

    /// A value that a function gives as one of a domain.
    pub(crate) fn domain_result(&mut self, call: &Call, value: Expr) -> Result<Expr> {
        match call.function.value_type() {
            ValueType::Domain(_, id) => match self.catalog.types.get(&id).cloned() {
                Some(domain) => self.checked(value, &domain, call.at),
                None => Ok(value),
            },
            _ => Ok(value),
        }
    }

    /// A user's function in FROM. `None`: it is none.
    pub(crate) fn users_from_function(
        &mut self,
        call: &FunctionCall,
        ordinality: bool,
        alias: Option<&Alias>,
        definitions: &[(Name, ast::TypeName)],
    ) -> Result<Option<(Logical, Scope)>> {
        let FunctionCall { name, args, .. } = call;
        let all = self.names().functions_of_call(call);
        if all.is_empty() {
            return Ok(None);
        }
        let bound =
            self.in_clause("functions in FROM", |binder| binder.in_scope(&Rc::default()).arguments(args))?;
        let Some(mut call) = self.chosen(call, &all, bound, name.at)? else {
            return Ok(None);
        };
        crate::bind::routines::check_kind(self.catalog, &call.function, false, name.at)?;
        let is_open = matches!(call.result, SqlType::Record(_)) && call.fields.is_none();
        if is_open && self.must_run(&call) {
            call.fields = Some(
                definitions
                    .iter()
                    .map(|(name, ty)| Ok((name.text.clone(), self.names().meant(ty)?.ty)))
                    .collect::<Result<_>>()?,
            );
        }
        let gives_texts = call.gives_texts_of_columns();
        let (mut root, mut columns) =
            if gives_texts { self.columns_of_texts(&call, definitions)? } else { self.rows_of(&call)? };
        if is_open {
            (root, columns) = self.defined_columns(root, columns, definitions, name.at)?;
        } else if !gives_texts && let Some((first, _)) = definitions.first() {
            let message = "a column definition list is only allowed for functions returning \"record\"";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(first.at));
        }
        // The one column of a value is called as the alias, if there is one.
        let is_row = gives_texts || matches!(call.result, SqlType::Record(_));
        if let ([column], false) = (columns.as_mut_slice(), is_row) {
            let output = call.function.outputs().first().and_then(|it| it.name.clone());
            let own = || orrery_types::names::last(&call.function.name).to_owned();
            column.0 = output.or_else(|| alias.map(|alias| alias.name.text.clone())).unwrap_or_else(own);
        }
        if ordinality {
            columns.push(("ordinality".to_owned(), self.number_rows(&mut root), SqlType::Int8));
        }
        let shown = alias.map_or_else(|| name.own(), |alias| alias.name.clone());
        let renamed: &[Name] = alias.map_or(&[], |alias| &alias.columns);
        let scope = named(&shown, columns.iter().map(|(name, id, ty)| (name.as_str(), *id, *ty)), renamed)?;
        Ok(Some((root, self.of_row_type(scope, call.result, renamed).of_values(!is_row))))
    }

    /// The rows of a call; one that gives a single value gives one row, whatever its body finds.
    fn rows_of(&mut self, call: &Call) -> Result<(Logical, Columns)> {
        let is_open = matches!(call.result, SqlType::Record(_)) && call.fields.is_none();
        if call.function.is_set || is_open {
            let Body { mut root, columns, .. } = self.set_body(call, None)?;
            if !call.function.is_set {
                let one = Expr::Literal { value: Datum::Int8(1), ty: SqlType::Int8 };
                root = Logical::Limit { input: Box::new(root), limit: Some(one), offset: None };
            }
            return Ok((root, columns));
        }
        let value = self.scalar_body(call)?;
        let value = self.domain_result(call, value)?;
        let shape = call.fields.clone().or_else(|| self.shape_of(&value));
        let (root, columns) =
            self.value_columns(value, orrery_types::names::last(&call.function.name), shape)?;
        Ok(self.with_result_types(call, root, columns))
    }

    /// The columns of a function that returns `record`, as the query defines them. Errors: 42601, 42804.
    fn defined_columns(
        &mut self,
        root: Logical,
        columns: Columns,
        definitions: &[(Name, ast::TypeName)],
        at: u32,
    ) -> Result<(Logical, Columns)> {
        if definitions.is_empty() {
            return Err(crate::bind::queries::record::needs_definitions(at));
        }
        let mismatch = |detail: String| {
            let message = "function return row and query-specified return row do not match";
            Error::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail)
        };
        if definitions.len() != columns.len() {
            let detail = format!(
                "Returned row contains {} attributes, but query expects {}.",
                columns.len(),
                definitions.len()
            );
            return Err(mismatch(detail));
        }
        let output = columns.iter().map(|it| it.1).collect();
        let fields = columns.into_iter().map(|(name, _, ty)| Field { name, ty }).collect();
        let mut query = Query { root, output, fields };
        let mut types = Vec::with_capacity(definitions.len());
        for (place, (_, ty)) in definitions.iter().enumerate() {
            let (wanted, given) = (self.names().meant(ty)?.ty.layout(), query.fields[place].ty);
            if wanted.base() != given.base() {
                let (wanted, given) = (wanted.base_name(), given.base_name());
                let place = place + 1;
                return Err(mismatch(format!(
                    "Returned type {given} at ordinal position {place}, but query expects {wanted}."
                )));
            }
            types.push(wanted);
        }
        self.cast_output(&mut query, &types, CastContext::Assignment, at)?;
        let names = definitions.iter().map(|it| it.0.text.clone());
        let columns = names.zip(&query.output).zip(types).map(|((name, id), ty)| (name, *id, ty)).collect();
        Ok((query.root, columns))
    }
}

/// What the polymorphic types stand for. Errors: 42804.
fn standing(catalog: &Catalog, found: &Candidate, args: &[Located], at: u32) -> Result<Standing> {
    let inputs = found.function.inputs();
    let (mut same, mut alike, mut is_any) = (Vec::new(), Vec::new(), false);
    for ((arg, at_arg), place) in args.iter().zip(&found.places) {
        let ValueType::Pseudo(pseudo) = inputs[*place].ty else { continue };
        if !pseudo.is_polymorphic() {
            continue;
        }
        is_any = true;
        let is_element =
            inputs[*place].mode == ParameterMode::Variadic && !matches!(arg.ty(), SqlType::Array(_));
        let ty = match arg.ty() {
            SqlType::Unknown => continue,
            ty if pseudo.is_array() && !is_element => ty.element().unwrap_or(ty),
            ty if pseudo.range().is_some() => range_element(ty).map_or(ty, |it| it.1),
            ty => ty,
        };
        let family = if pseudo.is_compatible() { &mut alike } else { &mut same };
        family.push((ty.base_of_value(), *at_arg));
    }
    let mismatch = |message: &str| Error::new(SqlState::DATATYPE_MISMATCH, message.to_owned()).at(at);
    if same.iter().any(|it| it.0 != same[0].0) {
        let types: Vec<SqlType> = args.iter().map(|it| it.0.ty().base()).collect();
        return Err(no_function(
            &orrery_types::names::shown(orrery_types::names::last(&found.function.name)),
            &types,
            at,
        ));
    }
    if is_any && same.is_empty() && alike.is_empty() {
        return Err(mismatch("could not determine polymorphic type because input has type unknown"));
    }
    let compatible = match alike.is_empty() {
        true => None,
        false => Some(common_type(catalog, "anycompatible", &alike)?.base_of_value()),
    };
    let span = args.iter().find_map(|it| super::text_backed::span(it.0.ty()));
    Ok(Standing { span, element: same.first().map(|it| it.0), compatible })
}
