//! The bodies of users' functions. A body is a query that sees the function's parameters as a query inside another sees the columns
//! outside: they become parameters of its plan. What a call gives is put in their place where the body is an expression or stands
//! in FROM; any other body is a correlated subquery.
//!
//! 1. A body sees nothing of the statement around the call: neither its names nor its WITH.
//! 2. An argument that is volatile is evaluated once, as PostgreSQL does it, or the call is run instead.

use crate::bind::binder::Binder;
use crate::bind::expressions::composite::shape_by_id;
use crate::bind::expressions::logical_types::field_type;
use crate::bind::queries::from::is_volatile;
use crate::bind::queries::from_functions::Columns;
use crate::bind::queries::scope::{Scope, ScopeColumn, Source, SourceColumn};
use crate::bind::state::{Level, Outer, Reading};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::deferred_error;
use orrery_expr::{Expr, SubqueryUse};
use orrery_parse::ast::{self, Name};
use orrery_plan::Field;
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_plan::optimize::stays_small;
use orrery_types::catalog::{Catalog, Function, ValueType};
use orrery_types::datum::Datum;
use orrery_types::{CastContext, Collation, LogicalType, SqlType};
use std::rc::Rc;
use std::sync::Arc;

/// A function whose body is being bound.
#[derive(Clone)]
pub(crate) struct Frame {
    pub(crate) function: u32,
    parameters: Vec<(ColumnId, SqlType)>,
}

/// A call whose arguments are known.
pub(crate) struct Call {
    pub(crate) function: Arc<Function>,
    /// For each parameter that goes in, its value, of the type that the parameter has here.
    pub(crate) args: Vec<Expr>,
    /// The type of what it gives; a row of no type in particular is `Record(0)`.
    pub(crate) result: SqlType,
    /// The fields of that row, where the function says what they are.
    pub(crate) fields: Option<Vec<(String, SqlType)>>,
    pub(crate) at: u32,
}

/// What a body gives.
pub(crate) struct Body {
    pub(crate) root: Logical,
    /// One column, or the fields of a row.
    pub(crate) columns: Columns,
    /// The parameters of the plan that stand for arguments, and which.
    slots: Vec<(usize, usize)>,
}

fn mismatch(ty: &str, detail: String) -> Error {
    let message = format!("return type mismatch in function declared to return {ty}");
    Error::new(SqlState::INVALID_FUNCTION_DEFINITION, message).with_detail(detail)
}

impl Binder<'_> {
    /// `$n` in a body. `None`: no body is being bound.
    pub(crate) fn body_parameter(&mut self, number: usize) -> Option<Expr> {
        let frame = self.calls.last()?;
        let (id, ty) = *frame.parameters.get(number.checked_sub(1)?)?;
        let name = Name { text: format!("${number}"), at: 0 };
        Some(self.capture(0, id, ty, &name))
    }

    /// `parameter.field` in a body. `None`: no parameter has this name and such a field.
    pub(crate) fn parameter_field(&mut self, parameter: &Name, field: &Name) -> Result<Option<Expr>> {
        let Some(call) = self.outer.first().filter(|it| it.is_call) else { return Ok(None) };
        let Some(SourceColumn::Parameter(index)) =
            call.scope.find(None, parameter)?.map(|it| it.source.column)
        else {
            return Ok(None);
        };
        let Some(row) = self.body_parameter(index as usize + 1) else { return Ok(None) };
        self.field_of_parameter(row, index as usize, field)
    }

    /// The query of a function's body in which `args` stand for the parameters.
    pub(crate) fn body(&mut self, call: &Call) -> Result<Body> {
        let function = &call.function;
        let parsed = crate::bind::routines::parsed_body(function);
        // Positions inside the body are not the statement's.
        let moved = |error: Error| match error.detail() {
            Some(detail) => Error::new(error.code(), error.message()).with_detail(detail.to_owned()),
            None => Error::new(error.code(), error.message()),
        };
        let mut parsed = parsed.map_err(moved)?;
        let Some(last) = parsed.pop() else { return Err(Error::internal("a function without a body")) };
        let ast::Statement::Query(query) = &*last.statement else {
            return Err(Error::internal("a body that is no query"));
        };
        let first_subquery = self.shared.statement.subqueries.len();
        let table_count = self.shared.statement.tables.len();
        let start = self.text_start();
        let bound = self.acting_as(&self.access().actor_in_function(function)).in_body(call, query);

        self.shared.texts.push(last);
        let (mut query, slots) = match bound.map_err(moved) {
            Ok(bound) => bound,
            Err(error) => return self.unbound_body(call, error),
        };
        self.check_old_rights(&start, function.id, &function.body)?;
        crate::bind::definitions::views::without_positions(&mut query.root);
        for subquery in &mut self.shared.statement.subqueries[first_subquery..] {
            crate::bind::definitions::views::without_positions(&mut subquery.root);
        }
        let (root, columns) = self.returned(call, query)?;
        let (root, columns) = self.with_result_types(call, root, columns);
        let reads_tables = self.shared.statement.tables.len() > table_count;
        if reads_tables {
            self.shared.with.uses.functions.record_inlined_reader(function);
        }
        let hides_rows = reads_tables && self.catalog.access.of(function.id).is_definer;
        Ok(Body { root: if hides_rows { root.barrier() } else { root }, columns, slots })
    }

    /// A definition needs only the signature of a function whose body is a string. What the body names may be missing for now: a dump
    /// is loaded with an empty `search_path`, and in an order that knows nothing of such bodies. Errors: `error`, in any other case.
    fn unbound_body(&mut self, call: &Call, error: Error) -> Result<Body> {
        let function = &call.function;
        if !self.reading.defines || function.is_standard || !deferred_error::can_defer(&error) {
            return Err(error);
        }
        let fields = match (&call.fields, call.result) {
            (Some(fields), _) => fields.clone(),
            (None, SqlType::Record(_)) => return Err(error),
            (None, ty) => vec![(orrery_types::names::last(&function.name).to_owned(), ty)],
        };
        let columns: Columns = fields.into_iter().map(|(name, ty)| (name, self.column(ty), ty)).collect();
        let raise = |it: &(_, _, _)| (it.1, deferred_error::expression(&error, it.2, function.volatility));
        let root = Logical::Extend {
            input: Box::new(Logical::one_row()),
            exprs: columns.iter().map(raise).collect(),
        };
        Ok(Body { root, columns, slots: Vec::new() })
    }

    /// Binds a query that sees the parameters of a function and nothing else of the statement. Also returns which parameter of
    /// the plan stands for which argument.
    fn in_body(&mut self, call: &Call, query: &ast::Query) -> Result<(Query, Vec<(usize, usize)>)> {
        let shown: Rc<str> = Rc::from(orrery_types::names::last(&call.function.name));
        let mut frame = Frame { function: call.function.id, parameters: Vec::with_capacity(call.args.len()) };
        let mut scope = Scope { tables: vec![shown.clone()], ..Scope::default() };
        for (arg, parameter) in call.args.iter().zip(call.function.inputs()) {
            let ty = arg.ty();
            let id = self.column_in_domain(arg, parameter.ty.domain());
            if !crate::system::is_written(call.function.id)
                && self.collation_of(&call.args) != orrery_types::Collation::Indeterminate
            {
                self.inherit_collation(id, &call.args);
            }
            frame.parameters.push((id, ty));
            if let Some(name) = &parameter.name {
                let column = SourceColumn::Parameter(frame.parameters.len() as u32 - 1);
                let source = Source { range: Source::OWN, column };
                let (table, name) = (Some(shown.clone()), Rc::from(name.as_str()));
                scope.columns.push(ScopeColumn { table, name, id, ty, merged: false, source });
            }
        }
        let ids: Vec<ColumnId> = frame.parameters.iter().map(|it| it.0).collect();
        let calls = [self.calls, &[frame]].concat();
        let mut outer = vec![Outer {
            scope: Rc::new(scope),
            is_call: true,
            captures: Vec::new(),
            level: Level::default(),
        }];
        let mut child = Binder {
            reading: Reading { is_stored: false, defines: false, ..self.reading },
            views: &[],
            calls: &calls,
            ctes: &mut Vec::new(),
            outer: &mut outer,
            hidden: &[],
            level: &mut Level::default(),
            targets: &mut Vec::new(),
            whole_rows: &mut Vec::new(),
            nullable_outside_count: self.nullable_count,
            ..self.child()
        };
        let bound = child.query(query)?;
        if !child.whole_rows.is_empty() {
            return Err(Error::unsupported("a table's row as a value in this function").at(call.at));
        }
        let captures = outer.into_iter().flat_map(|it| it.captures);
        let slot = |(index, value, _)| match value {
            Expr::Column { id, .. } => Some((index, ids.iter().position(|it| *it == id)?)),
            _ => None,
        };
        Ok((bound, captures.filter_map(slot).collect()))
    }

    /// The columns of a body as the function's result. Errors: 42P13.
    fn returned(&mut self, call: &Call, mut query: Query) -> Result<(Logical, Columns)> {
        let declared = self.catalog.shown_type(call.function.value_type());
        let is_row = matches!(call.result, SqlType::Record(_));
        if is_row
            && let ([field], [output]) = (query.fields.as_slice(), query.output.as_slice())
            && matches!(field.ty, SqlType::Record(_))
            && call.fields.as_ref().is_none_or(|it| it.len() != 1 || field.ty == call.result)
        {
            return self.row_columns(call, self.column_expr(*output), query.root);
        }
        let wanted: Vec<(String, SqlType)> = match &call.fields {
            Some(fields) => fields.clone(),
            None if is_row => query.fields.iter().map(|it| (it.name.clone(), it.ty)).collect(),
            None => vec![(orrery_types::names::last(&call.function.name).to_owned(), call.result)],
        };
        if query.fields.len() != wanted.len() {
            let detail = match is_row {
                false => "Final statement must return exactly one column.",
                true if query.fields.len() < wanted.len() => "Final statement returns too few columns.",
                true => "Final statement returns too many columns.",
            };
            return Err(mismatch(&declared, detail.to_owned()));
        }
        let given: Vec<SqlType> = query.fields.iter().map(|it| it.ty).collect();
        let types: Vec<SqlType> = wanted.iter().map(|it| it.1).collect();
        let given_domains =
            Vec::from_iter(query.output.iter().map(|id| self.shared.statement.columns[*id].domain));
        self.cast_output(&mut query, &types, CastContext::Assignment, 0).map_err(|error| {
            if error.code() != SqlState::CANNOT_COERCE {
                return error;
            }
            let place = given.iter().zip(&types).position(|(given, ty)| given != ty).unwrap_or(0);
            let actual = self.catalog.shown_type(ValueType::Plain(given[place]));
            match is_row {
                false => mismatch(&declared, format!("Actual return type is {actual}.")),
                true => {
                    let wanted = self.catalog.shown_type(ValueType::Plain(types[place]));
                    let column = place + 1;
                    let detail =
                        format!("Final statement returns {actual} instead of {wanted} at column {column}.");
                    mismatch(&declared, detail)
                }
            }
        })?;
        let mut checks = Vec::new();
        for (place, (id, given)) in query.output.iter_mut().zip(given_domains).enumerate() {
            // A value that has the domain already is not checked again. It may be older than a constraint, or an outer join's NULL.
            let domain = self.domain_to_check(call, place).filter(|domain| Some(*domain) != given);
            if let Some(domain) = domain.and_then(|domain| self.catalog.types.get(&domain)) {
                let value = self.checked(self.column_expr(*id), domain, 0)?;
                *id = self.column_of(&value);
                checks.push((*id, value));
            }
        }
        if !checks.is_empty() {
            query.root = Logical::Extend { input: Box::new(query.root), exprs: checks };
        }
        let columns = wanted.into_iter().zip(&query.output).map(|((name, ty), id)| (name, *id, ty)).collect();
        Ok((query.root, columns))
    }

    /// The domain of a column of a body. That of a single result is left out, since it is checked where the call stands.
    fn domain_to_check(&self, call: &Call, place: usize) -> Option<u32> {
        match call.result {
            SqlType::Record(_) => field_type(self.catalog, call.result, place)?.domain,
            _ => call.function.value_type().domain().filter(|_| call.function.is_set),
        }
    }

    /// Gives the columns of a result the domains and collations of the function's signature, in place of those of its body.
    pub(crate) fn with_result_types(
        &mut self,
        call: &Call,
        root: Logical,
        mut columns: Columns,
    ) -> (Logical, Columns) {
        let mut exprs = Vec::new();
        for (place, (_, id, ty)) in columns.iter_mut().enumerate() {
            let (domain, collation) = match call.result {
                SqlType::Record(_) => field_type(self.catalog, call.result, place)
                    .map_or((None, Collation::Default), |field| (field.domain, field.collation)),
                _ => (call.function.value_type().domain(), self.collation_of(&call.args)),
            };
            let own = &self.shared.statement.columns[*id];
            if own.domain != domain || own.collation != collation {
                let value = self.column_expr(*id);
                *id = self.typed_column(LogicalType {
                    ty: *ty,
                    domain,
                    collation,
                    fields: self.fields_of(&value),
                });
                exprs.push((*id, value));
            }
        }
        (if exprs.is_empty() { root } else { Logical::Extend { input: Box::new(root), exprs } }, columns)
    }

    /// The fields of a row that a body gives as one value.
    fn row_columns(&mut self, call: &Call, row: Expr, root: Logical) -> Result<(Logical, Columns)> {
        let shape = call.fields.clone().or_else(|| self.shape_of(&row));
        let shape = shape.ok_or_else(|| Error::unsupported("a row of unknown fields").at(call.at))?;
        let (mut exprs, mut columns) = (Vec::new(), Vec::new());
        for (place, (name, ty)) in shape.iter().enumerate() {
            let value = self.field_at(row.clone(), &shape, place, 0)?;
            let id = self.column_of(&value);
            exprs.push((id, value));
            columns.push((name.clone(), id, ty.layout()));
        }
        Ok((Logical::Extend { input: Box::new(root), exprs }, columns))
    }

    /// What a call gives as one value: the one column, or a row.
    pub(crate) fn value_of(&mut self, call: &Call, columns: &[(String, ColumnId, SqlType)]) -> Result<Expr> {
        let SqlType::Record(id) = call.result else {
            let (_, id, ty) = columns[0];
            return Ok(Expr::Column { id, ty });
        };
        let values = columns.iter().map(|(_, id, ty)| Expr::Column { id: *id, ty: *ty }).collect();
        self.make_row(columns.iter().map(|it| it.0.clone()).collect(), values, id, call.at)
    }

    /// A call that gives one value, that of the first row.
    pub(crate) fn scalar_body(&mut self, call: &Call) -> Result<Expr> {
        if self.must_run(call) {
            return self.routine_call(call, call.args.clone());
        }
        let subquery_count = self.shared.statement.subqueries.len();
        let value = self.inlined_value(call)?;
        let needs_plan = self.shared.statement.subqueries.len() > subquery_count;
        if !needs_plan
            || self.reading.inlining.allows_subqueries()
            || crate::system::is_written(call.function.id)
        {
            return Ok(value);
        }
        self.shared.statement.subqueries.truncate(subquery_count);
        // An index serves only the expression that it has.
        self.shared.with.uses.functions.call_from_now_on(call.function.id);
        self.routine_call(call, call.args.clone())
    }

    fn inlined_value(&mut self, call: &Call) -> Result<Expr> {
        let Body { root, columns, slots } = self.body(call)?;
        let value = self.value_of(call, &columns)?;
        let ty = value.ty();
        let by_slot = |index: usize| slots.iter().find(|it| it.0 == index).map(|it| call.args[it.1].clone());
        if let Some(expr) = computed(&root, value.clone())
            && call.args.iter().enumerate().all(|(place, arg)| {
                let own = slots.iter().find(|it| it.1 == place).map(|it| it.0);
                !arg.is_volatile() || own.is_some_and(|own| uses(&expr, own) == 1)
            })
        {
            let copied =
                |(index, arg): &(usize, usize)| uses(&expr, *index).saturating_mul(call.args[*arg].size().0);
            self.shared
                .limits
                .check_size(slots.iter().map(copied).fold(0, usize::saturating_add), call.at)?;
            let expr = replaced(expr, &by_slot);
            let expr = self.refolded(expr)?;
            return Ok(strict(call, expr));
        }
        let runs_anew = is_volatile(&root) || call.args.iter().any(Expr::is_volatile);
        let output = self.column(ty);
        self.inherit_collation(output, &call.args);
        self.inherit_fields(output, [&value]);
        let mut root = Logical::Extend { input: Box::new(root), exprs: vec![(output, value)] };
        if !gives_one_row(&root) {
            let one = Expr::Literal { value: Datum::Int8(1), ty: SqlType::Int8 };
            root = Logical::Limit { input: Box::new(root), limit: Some(one), offset: None };
        }
        let fields = vec![Field { name: orrery_types::names::last(&call.function.name).to_owned(), ty }];
        let index = self.subquery(Query { root, output: vec![output], fields });
        let mut args: Vec<(usize, Expr)> =
            slots.iter().map(|(index, arg)| (*index, call.args[*arg].clone())).collect();
        if runs_anew {
            args.push(self.each_row_anew()?);
        }
        let value = Expr::Subquery { index, kind: SubqueryUse::Scalar, args, ty, position: call.at };
        Ok(strict(call, value))
    }

    /// The rows of a call whose arguments have no columns in them, or are replaced by `given`.
    pub(crate) fn set_body(&mut self, call: &Call, given: Option<&[Expr]>) -> Result<Body> {
        let args = given.unwrap_or(&call.args);
        let is_asked_again = args.iter().any(|arg| self.shared.parameters.sees_outside(arg));
        let subquery_count = self.shared.statement.subqueries.len();
        // Only the body can tell the fields of such rows.
        let is_open = call.result == SqlType::Record(0) && call.fields.is_none();
        let is_called = if is_open { self.cannot_inline(call) } else { self.must_run(call) };
        let inlined = if is_called { None } else { Some(self.body(call)?) };
        let Some(Body { mut root, columns, slots }) =
            inlined.filter(|it| !(is_asked_again && call.function.is_set && is_volatile(&it.root)))
        else {
            self.shared.statement.subqueries.truncate(subquery_count);
            return self.routine_rows(call, args.to_vec()).map(|(root, columns)| Body {
                root,
                columns,
                slots: Vec::new(),
            });
        };
        if call.function.strict {
            let not_null = |arg: &Expr| Expr::Not(Box::new(Expr::IsNull(Box::new(arg.clone()))));
            let predicates: Vec<Expr> = args.iter().map(not_null).collect();
            if !predicates.is_empty() {
                root = Logical::Filter { input: Box::new(root), predicates };
            }
        }
        for arg in args {
            self.shared.limits.check_copies(arg, 1, call.at)?;
        }
        let copied =
            |(index, arg): &(usize, usize)| uses_in(&mut root, *index).saturating_mul(args[*arg].size().0);
        self.shared.limits.check_size(slots.iter().map(copied).fold(0, usize::saturating_add), call.at)?;
        let by_slot = |index: usize| slots.iter().find(|it| it.0 == index).map(|it| args[it.1].clone());
        replace_in(&mut root, &by_slot);
        Ok(Body { root, columns, slots: Vec::new() })
    }

    /// Binds a function's body to find its errors, which stand where they stand in the statement. Nothing of it is kept.
    pub(crate) fn validate_body(&mut self, function: &Function, body: &ast::FunctionBody) -> Result<()> {
        let moved = |error: Error| match (error.position(), body.offset) {
            (Some(_), Some(offset)) => orrery_parse::shift(error, offset),
            _ => error,
        };
        if function.language == orrery_types::catalog::Language::Plpgsql {
            return self.validate_plpgsql(function).map_err(moved);
        }
        if crate::bind::routines::is_run(function) {
            return self.validate_run(function, &body.text, &moved);
        }
        let parsed = orrery_parse::statements(&body.text).map_err(moved)?;
        let Some(ast::Statement::Query(query)) = parsed.last().map(|it| &*it.statement) else {
            return Err(Error::internal("a body that is no query"));
        };
        let is_open = function.parameters.iter().any(|it| it.ty.is_polymorphic());
        if is_open {
            return Ok(());
        }
        match self.validate_query(function, query, &moved) {
            // It may be recursive, and so be run.
            Err(error) if error.code() == SqlState::UNDEFINED_FUNCTION => {
                self.validate_run(function, &body.text, &moved)
            }
            outcome => outcome,
        }
    }

    /// Binds one statement of a function's body, with NULL for each argument.
    pub(crate) fn bind_statement_of(
        &mut self,
        function: &Function,
        parsed: orrery_parse::Parsed,
    ) -> Result<()> {
        self.shared.keys.are_wanted = crate::bind::system_columns::may_ask_for_keys(&parsed.text);
        match &*parsed.statement {
            ast::Statement::Query(query) if !crate::bind::routines::is_run(function) => {
                self.validate_query(function, query, &|error| error)
            }
            _ => self.bind_run_statement(function, parsed),
        }
    }

    fn validate_query(
        &mut self,
        function: &Function,
        query: &ast::Query,
        moved: &dyn Fn(Error) -> Error,
    ) -> Result<()> {
        let null = |ty: ValueType| Expr::Literal {
            value: Datum::Null,
            ty: ty.plain().unwrap_or(SqlType::Record(0)),
        };
        let call = Call {
            args: function.inputs().iter().map(|it| null(it.ty)).collect(),
            result: function.value_type().plain().unwrap_or(SqlType::Record(0)),
            fields: result_fields(self.catalog, function),
            function: Arc::new(function.clone()),
            at: 0,
        };
        let subquery_count = self.shared.statement.subqueries.len();
        let (bound, _) = self.in_body(&call, query).map_err(moved)?;
        self.returned(&call, bound)?;
        self.shared.statement.subqueries.truncate(subquery_count);
        Ok(())
    }

    /// Computes anew what became constant.
    fn refolded(&mut self, mut expr: Expr) -> Result<Expr> {
        let (mut failed, mut is_constant) = (None, true);
        expr.children_mut(|child| {
            let own = std::mem::replace(child, Expr::bool(true));
            match self.refolded(own) {
                Ok(folded) => *child = folded,
                Err(error) => failed = Some(error),
            }
            is_constant &= matches!(child, Expr::Literal { .. });
        });
        match failed {
            Some(error) => Err(error),
            None if !is_constant => Ok(expr),
            // An error is the execution's, which may never come to it.
            None => Ok(self.fold(expr.clone()).unwrap_or(expr)),
        }
    }
}

/// NULL where an argument of a strict function is.
fn strict(call: &Call, value: Expr) -> Expr {
    if !call.function.strict {
        return value;
    }
    let ty = value.ty();
    let null = Expr::Literal { value: Datum::Null, ty };
    let mut tests = Vec::new();
    for arg in &call.args {
        match arg {
            Expr::Literal { value: Datum::Null, .. } => return null,
            Expr::Literal { .. } => {}
            arg => tests.push(Expr::IsNull(Box::new(arg.clone()))),
        }
    }
    match tests.len() {
        0 => value,
        1 => Expr::Case { branches: vec![(tests.remove(0), null)], otherwise: Box::new(value), ty },
        _ => Expr::Case { branches: vec![(Expr::Or(tests), null)], otherwise: Box::new(value), ty },
    }
}

/// The fields of the rows that a function gives, where it says them.
pub(crate) fn result_fields(catalog: &Catalog, function: &Function) -> Option<Vec<(String, SqlType)>> {
    match function.value_type() {
        ValueType::Plain(SqlType::Record(id)) if id == function.id => function.fields(),
        ValueType::Plain(SqlType::Record(id)) | ValueType::Domain(SqlType::Record(id), _) => {
            shape_by_id(catalog, id)
        }
        _ => None,
    }
}

/// An expression over the columns of a tree that is one row of expressions: without those columns. `None`: it is another tree.
fn computed(root: &Logical, expr: Expr) -> Option<Expr> {
    match root {
        Logical::Extend { input, exprs } => {
            let mut doubled = false;
            for (id, value) in exprs.iter().filter(|it| it.1.is_volatile()) {
                let mut count = 0;
                expr.each_column(&mut |it| count += usize::from(it == *id));
                doubled = doubled || count != 1 && value.is_volatile();
            }
            let inner = |id: usize| exprs.iter().find(|it| it.0 == id).map(|it| it.1.clone());
            let size_of = |id| exprs.iter().find(|it| it.0 == id).map(|it| it.1.size().0);
            if doubled || !matches!(expr, Expr::Column { .. }) && !stays_small(&expr, &size_of) {
                None
            } else {
                computed(input, expr.replace_columns(&inner))
            }
        }
        Logical::Values { columns, rows } if columns.is_empty() && rows.len() == 1 => {
            (!expr.has_columns()).then_some(expr)
        }
        _ => None,
    }
}

/// How often a parameter is in an expression.
fn uses(expr: &Expr, slot: usize) -> usize {
    let mut count = 0;
    expr.any(&mut |it| {
        count += usize::from(matches!(it, Expr::Param { index, .. } if *index == slot));
        false
    });
    count
}

fn uses_in(node: &mut Logical, slot: usize) -> usize {
    let own: usize = node.exprs_mut().into_iter().map(|expr| uses(expr, slot)).sum();
    own + node.inputs_mut().into_iter().map(|input| uses_in(input, slot)).sum::<usize>()
}

/// The expression with values in place of parameters.
fn replaced(mut expr: Expr, by_slot: &dyn Fn(usize) -> Option<Expr>) -> Expr {
    fn walk(expr: &mut Expr, by_slot: &dyn Fn(usize) -> Option<Expr>) {
        if let Expr::Param { index, .. } = expr {
            if let Some(value) = by_slot(*index) {
                *expr = value;
            }
            return;
        }
        expr.children_mut(|child| walk(child, by_slot));
    }
    walk(&mut expr, by_slot);
    expr
}

/// The same in all of a tree.
pub(crate) fn replace_in(node: &mut Logical, by_slot: &dyn Fn(usize) -> Option<Expr>) {
    for expr in node.exprs_mut() {
        *expr = replaced(std::mem::replace(expr, Expr::bool(true)), by_slot);
    }
    node.inputs_mut().into_iter().for_each(|input| replace_in(input, by_slot));
}

/// Whether a tree gives one row whatever there is.
fn gives_one_row(node: &Logical) -> bool {
    match node {
        Logical::Extend { input, .. } | Logical::Sort { input, .. } => gives_one_row(input),
        Logical::Aggregate { groups, .. } => groups.is_empty(),
        Logical::Values { rows, .. } => rows.len() == 1,
        _ => false,
    }
}
