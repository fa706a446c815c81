//! Functions that are run, not put in the place of their call: those of several statements, those that change something or give
//! nothing, and procedures. Such a call stands alone: `SELECT f(…)`, `SELECT … FROM f(…)`, `CALL p(…)`.
//!
//! Its statements run one after the other, with the arguments as their parameters, which they may call by name. What the last one gives
//! is a WITH query ([`RESULT`]) of the statement that makes the function's result of it.

use crate::bind::binder::{BindContext, Binder};
use crate::bind::expressions::bodies::{Call, result_fields};
use crate::bind::expressions::composite::field_use;
use crate::bind::state::Level;
use crate::bind::stored::record::Meaning;
use crate::bind::{BindSettings, Bound, Control};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{self, CastContext};
use orrery_parse::ast::{
    self, Alias, CommonTable, ExprKind, FunctionCall, Name, Select, SelectItem, SetExpr, Statement, TableExpr,
};
use orrery_parse::{Called, Parsed};
use orrery_types::SqlType;
use orrery_types::catalog::access::RoleId;
use orrery_types::catalog::{Catalog, Function, Pseudo, SearchPath, ValueType};
use std::rc::Rc;
use std::sync::Arc;

/// What the last statement gives, and that as the function's result.
const RESULT: [&str; 2] = ["rows of the last statement", "rows of the function"];

/// A call that is run.
#[derive(Clone, Debug)]
pub struct Run {
    /// Its statements; the last one gives the result, if there is one.
    pub statements: Vec<Arc<Parsed>>,
    /// What is run in their place where an argument is NULL, of a strict function.
    pub if_null: Option<Arc<Parsed>>,
    /// The arguments, over the parameters of the statement that calls.
    pub args: Vec<Expr>,
    /// The types of those parameters.
    pub param_types: Vec<SqlType>,
    /// Whether it gives rows; otherwise it is a CALL.
    pub gives_rows: bool,
    /// As whom they run, under SECURITY DEFINER.
    pub definer: Option<RoleId>,
    /// Where they look for names.
    pub path: Option<SearchPath>,
}

/// Whether calls of a function are run.
pub(super) fn is_run(function: &Function) -> bool {
    let reads = |query: &ast::Query| query.with.iter().all(|it| it.change.is_none());
    let is_query = || match parsed_body(function) {
        Ok(parsed) => {
            matches!(parsed.as_slice(), [one] if matches!(&*one.statement, Statement::Query(query) if reads(query)))
        }
        Err(_) => true,
    };
    function.is_procedure || function.value_type() == ValueType::Pseudo(Pseudo::Void) || !is_query()
}

/// The statements of a function's body.
pub(super) fn parsed_body(function: &Function) -> Result<Vec<Parsed>> {
    match crate::system::is_written(function.id) {
        true => orrery_parse::stored::system_statements(function.body.code()),
        false => orrery_parse::stored::statements(&function.body),
    }
}

/// Lets statements name the function's parameters.
fn statements(function: &Function, mut all: Vec<Parsed>) -> Vec<Parsed> {
    let parameters = function.inputs().iter().map(|it| it.name.clone()).collect();
    let called = Called { function: orrery_types::names::last(&function.name).to_owned(), parameters };
    let called = Arc::new(called);
    all.iter_mut().for_each(|parsed| parsed.of = Some(called.clone()));
    all
}

/// The call that a SELECT consists of or reads from, if it may be one that is run.
fn call_of(query: &ast::Query) -> Option<&FunctionCall> {
    let ast::Query { with, body, order_by, limit, offset, with_ties: _, locks, at: _ } = query;
    let SetExpr::Select(select) = body else { return None };
    match (select.items.as_slice(), select.from.as_slice()) {
        ([SelectItem::Expr { expr, .. }], []) => {
            let is_bare = with.is_empty() && order_by.is_empty() && locks.is_empty();
            let is_whole = limit.is_none() && offset.is_none() && select.filter.is_none();
            let is_plain = select.group_by.is_empty() && select.having.is_none() && !select.distinct;
            match &expr.kind {
                ExprKind::Function(call) if is_bare && is_whole && is_plain => Some(call),
                _ => None,
            }
        }
        (_, [TableExpr::Function { call, ordinality: false, definitions, .. }]) if definitions.is_empty() => {
            Some(call)
        }
        _ => None,
    }
}

/// Whether a statement does nothing but call, and choose among the columns that the call gives.
fn only_calls(statement: &Statement) -> bool {
    let Statement::Query(query) = statement else { return true };
    let ast::Query {
        with,
        body: SetExpr::Select(select),
        order_by,
        limit: None,
        offset: None,
        with_ties: _,
        locks,
        at: _,
    } = query
    else {
        return false;
    };
    let Select {
        items,
        from,
        filter: None,
        having: None,
        distinct_on,
        group_by,
        windows,
        distinct: _,
        group_distinct: _,
        at: _,
    } = &**select
    else {
        return false;
    };
    let is_column = |expr: &ast::Expr| matches!(expr.kind, ExprKind::Column { table: None, .. });
    let is_plain = |item: &SelectItem| !matches!(item, SelectItem::Expr { expr, .. } if !is_column(expr));
    let is_bare = with.is_empty()
        && locks.is_empty()
        && distinct_on.is_empty()
        && group_by.is_empty()
        && windows.is_empty();
    is_bare
        && order_by.iter().all(|it| is_column(&it.expr))
        && (from.is_empty() || items.iter().all(is_plain))
}

/// The call that a statement is, if it is one that is run. `new` gives a context to bind it in.
pub(super) fn run_of<'c>(
    catalog: &Catalog,
    statement: &Statement,
    new: impl Fn() -> BindContext<'c>,
) -> Result<Option<Run>> {
    let call = match statement {
        Statement::Call(call) => Some(&**call),
        Statement::Query(query) if !catalog.functions.is_empty() => call_of(query),
        _ => None,
    };
    let Some(call) = call else { return Ok(None) };
    let mut context = new();
    let binder = &mut context.binder();
    let is_call = matches!(statement, Statement::Call(_));
    let all = binder.names().functions_of_call(call);
    if !is_call && !all.iter().any(|it| is_run(it)) {
        return Ok(None);
    }
    let at = call.name.at;
    *binder.level = Level::forbidding("CALL arguments");
    let bound = binder.in_scope(&Rc::default()).located(&call.args)?;
    let has_subquery = bound.iter().any(|it| it.0.any(&mut |it| matches!(it, Expr::Subquery { .. })));
    let types: Vec<SqlType> = bound.iter().map(|it| it.0.ty().base()).collect();
    if all.is_empty() {
        return Err(undefined(call, &types));
    }
    let found = binder.chosen(call, &all, bound, at);
    let found = found.map_err(|error| match error.code() {
        SqlState::UNDEFINED_FUNCTION if is_call => undefined(call, &types),
        _ => error,
    })?;
    let Some(found) = found.filter(|it| is_call || is_run(&it.function)) else { return Ok(None) };
    check_kind(catalog, &found.function, is_call, at)?;
    if has_subquery {
        return Err(Error::unsupported("a subquery as an argument of a function that is run").at(at));
    }
    binder.run(found, statement).map(Some)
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
pub(super) fn check_kind(catalog: &Catalog, function: &Function, is_call: bool, at: u32) -> Result<()> {
    let (what, hint) = match (function.is_procedure, is_call) {
        (true, false) => ("a procedure", "To call a procedure, use CALL."),
        (false, true) => ("not a procedure", "To call a function, use SELECT."),
        _ => return Ok(()),
    };
    let message = format!("{} is {what}", catalog.signature(function));
    Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(hint).at(at))
}

// ---- Trees.

fn name(text: impl Into<String>) -> Name {
    Name { text: text.into(), at: 0 }
}

fn expr(kind: ExprKind) -> ast::Expr {
    ast::Expr { kind, at: 0 }
}

fn select(items: Vec<SelectItem>, from: &str) -> ast::Query {
    let from = vec![TableExpr::Table { name: name(from), alias: None, only: false }];
    let select = Select { items, from, ..Select::empty(0) };
    ast::Query { body: SetExpr::Select(Box::new(select)), ..ast::Query::empty(0) }
}

fn with(text: &str, columns: Vec<Name>, query: ast::Query, change: Option<Arc<Statement>>) -> CommonTable {
    let query = Arc::new(query);
    CommonTable { name: name(text), columns, query, change, recursive: false, later: Vec::new() }
}

impl Binder<'_> {
    fn run(&mut self, call: Call, statement: &Statement) -> Result<Run> {
        let function = call.function.clone();
        let actor = self.access().actor_in_function(&function);
        let definer = (actor.user != self.actor.user).then_some(actor.user);
        // What stands around the call becomes a part of the last statement, and would get its rights and its path.
        if (definer.is_some() || actor.path != self.actor.path) && !only_calls(statement) {
            return Err(Error::unsupported(
                "more than columns around a function that is run with its own role or path",
            )
            .at(call.at));
        }
        let mut parsed = statements(&function, parsed_body(&function)?);
        let is_void = function.value_type() == ValueType::Pseudo(Pseudo::Void);
        let gives_rows = !function.is_procedure || !is_void;
        let mut if_null = None;
        if gives_rows {
            let model = statements(&function, orrery_parse::statements("SELECT")?).remove(0);
            let last = if is_void { None } else { parsed.pop().map(|it| it.statement) };
            let made = |last| -> Result<Parsed> {
                let query = result(&call, last, statement)?;
                Ok(Parsed { statement: Arc::new(Statement::Query(query)), ..model.clone() })
            };
            if function.strict {
                let none = expr(ExprKind::Bool(false));
                let nulls = call.fields.as_ref().map_or(1, Vec::len);
                let item = SelectItem::Expr { expr: expr(ExprKind::Null), alias: None };
                let select = Select { items: vec![item; nulls], filter: Some(none), ..Select::empty(0) };
                let body = SetExpr::Select(Box::new(select));
                let query = ast::Query { body, ..ast::Query::empty(0) };
                if_null = Some(Arc::new(made(Some(Arc::new(Statement::Query(query))))?));
            }
            parsed.push(made(last)?);
        }
        self.shared.parameters.check_params()?;
        Ok(Run {
            statements: parsed.into_iter().map(Arc::new).collect(),
            if_null,
            args: call.args,
            param_types: self.shared.parameters.types.clone(),
            gives_rows,
            definer,
            path: actor.path,
        })
    }

    /// A parameter of the function whose statement this is. `None`: there is none of this name.
    pub(super) fn named_parameter(&mut self, table: Option<&Name>, name: &Name) -> Result<Option<Expr>> {
        let Some(called) = self.shared.called.clone() else { return Ok(None) };
        let place = |name: &Name| called.parameters.iter().position(|it| it.as_ref() == Some(&name.text));
        let parameter = |binder: &Binder<'_>, index: usize| Expr::Param {
            index,
            ty: binder.shared.parameters.types[index],
        };
        if let Some(index) = place(name).filter(|_| table.is_none_or(|it| it.text == called.function)) {
            self.record_meaning(name.at, || Meaning::Parameter(index, None));
            return Ok(Some(parameter(self, index)));
        }
        let Some(index) = table.and_then(place) else { return Ok(None) };
        let row = parameter(self, index);
        let shape = self.shape_of(&row).unwrap_or_default();
        let Some(place) = shape.iter().position(|it| it.0 == name.text) else { return Ok(None) };
        self.record_meaning(name.at, || {
            Meaning::Parameter(index, Some(field_use(self.catalog, row.ty(), &name.text)))
        });
        self.field_at(row, &shape, place, name.at).map(Some)
    }

    /// Binds one statement of a function that is run, for what this binder records.
    pub(super) fn bind_run_statement(&self, function: &Function, parsed: Parsed) -> Result<()> {
        let types = function
            .inputs()
            .iter()
            .map(|it| it.ty.plain().unwrap_or(SqlType::Record(0)))
            .collect::<Vec<_>>();
        let (catalog, parsed) = (self.access().catalog_for_validation(), statements(function, vec![parsed]));
        let settings = BindSettings { format: self.reading.format, ..BindSettings::default() };
        super::statement::bind_recorded(
            &parsed[0],
            &catalog,
            &types,
            settings,
            (self.shared.recorder.clone(), self.shared.limits.clone()),
        )
    }

    /// Binds the statements of a function that is run, to find their errors. `moved` puts them where they stand in the definition.
    /// Errors: 42P13 for a last statement that does not give what the function says.
    pub(super) fn validate_run(
        &self,
        function: &Function,
        text: &str,
        moved: &dyn Fn(Error) -> Error,
    ) -> Result<()> {
        let types: Option<Vec<SqlType>> = function.inputs().iter().map(|it| it.ty.plain()).collect();
        let parsed = statements(function, orrery_parse::statements(text).map_err(moved)?);
        let Some(types) = types else { return Ok(()) };
        let declared = self.catalog.shown_type(function.value_type());
        let mismatch = |detail: String| {
            let message = format!("return type mismatch in function declared to return {declared}");
            Error::new(SqlState::INVALID_FUNCTION_DEFINITION, message).with_detail(detail)
        };
        let (catalog, mut given) = (self.access().catalog_for_validation(), None);
        for statement in &parsed {
            let settings = BindSettings { is_validation: true, ..BindSettings::default() };
            let bound = super::bind(statement, &catalog, &types, settings);
            let bound = bound.map_err(|error| moved(orrery_parse::shift(error, statement.offset_chars)))?;
            given = match bound {
                Bound::Dml(statement) => match statement.main() {
                    orrery_plan::Statement::Query(plan) => Some(plan.root.fields.clone()),
                    change => change.returning().map(|it| it.fields.clone()),
                },
                Bound::Ddl(_) | Bound::Control(Control::Run(_)) => None,
                Bound::Control(_) => {
                    return Err(Error::unsupported("a statement of this kind in a function"));
                }
            };
        }
        if function.value_type() == ValueType::Pseudo(Pseudo::Void) {
            return Ok(());
        }
        let Some(given) = given else {
            let detail = "Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING.";
            return Err(mismatch(detail.to_owned()));
        };
        let wanted = match (result_fields(self.catalog, function), function.value_type().plain()) {
            (Some(fields), _) => fields.into_iter().map(|it| it.1).collect(),
            (None, Some(ty)) => vec![ty],
            (None, None) => return Ok(()),
        };
        if given.len() != wanted.len() {
            let detail = match (wanted.len(), given.len() < wanted.len()) {
                (1, _) => "Final statement must return exactly one column.",
                (_, true) => "Final statement returns too few columns.",
                (_, false) => "Final statement returns too many columns.",
            };
            return Err(mismatch(detail.to_owned()));
        }
        for (place, (field, ty)) in given.iter().zip(&wanted).enumerate() {
            let context = functions::cast_context(field.ty.base(), ty.base());
            let is_shown = matches!(ty, SqlType::Record(_) | SqlType::Enum(_) | SqlType::TextBacked(_));
            if field.ty.base() != ty.base()
                && !is_shown
                && context.is_none_or(|it| it > CastContext::Assignment)
            {
                let (from, ty) = (field.ty.base_name(), ty.base_name());
                return Err(mismatch(match wanted.len() {
                    1 => format!("Actual return type is {from}."),
                    _ => format!("Final statement returns {from} instead of {ty} at column {}.", place + 1),
                }));
            }
        }
        Ok(())
    }
}

/// The query that makes a call's result of what the last statement gives (`None`: nothing, as the function). Errors: 0A000.
fn result(call: &Call, last: Option<Arc<Statement>>, statement: &Statement) -> Result<ast::Query> {
    let function = &call.function;
    let refuse = |what: &str| Err(Error::unsupported(what).at(call.at));
    if matches!(function.value_type(), ValueType::Domain(..)) {
        return refuse("a function that is run and gives a value of a domain");
    }
    let own = orrery_types::names::last(&function.name).to_owned();
    let is_row = matches!(call.result, SqlType::Record(_));
    let label = function.outputs().first().and_then(|it| it.name.clone()).filter(|_| !is_row);
    let wanted = match &call.fields {
        Some(fields) if is_row => fields.clone(),
        _ if is_row => return refuse("a function that is run and gives rows of no type"),
        _ => vec![(label.clone().unwrap_or_else(|| own.clone()), call.result)],
    };
    // Each column cast; the one value of a function that gives one is NULL where there is no row.
    let is_value = !function.is_set && !is_row;
    let mut items = Vec::with_capacity(wanted.len());
    for (place, (column, ty)) in wanted.iter().enumerate() {
        let given = ExprKind::Column { table: None, name: name(format!("c{place}")) };
        let mut given = expr(given);
        if is_value {
            let one = SelectItem::Expr { expr: given, alias: None };
            let first = ast::Query {
                limit: Some(expr(ExprKind::Number("1".into()))),
                ..select(vec![one], RESULT[0])
            };
            given = expr(ExprKind::Subquery(Box::new(first)));
        }
        let cast = expr(ExprKind::Cast { input: Box::new(given), ty: *ty });
        items.push(SelectItem::Expr { expr: cast, alias: Some(name(column.clone())) });
    }
    let columns = (0..wanted.len()).map(|place| name(format!("c{place}"))).collect();
    let mut result = match last {
        None => {
            let null = Box::new(expr(ExprKind::Null));
            let nothing = expr(ExprKind::Cast { input: null, ty: SqlType::Text });
            let items = vec![SelectItem::Expr { expr: nothing, alias: Some(name(own.clone())) }];
            let body = SetExpr::Select(Box::new(Select { items, ..Select::empty(0) }));
            ast::Query { body, ..ast::Query::empty(0) }
        }
        Some(last) => {
            let given = match &*last {
                Statement::Query(query) => with(RESULT[0], columns, query.clone(), None),
                _ => with(RESULT[0], columns, ast::Query::empty(0), Some(last)),
            };
            let mut query = select(items, RESULT[0]);
            if let SetExpr::Select(select) = &mut query.body
                && is_value
            {
                select.from.clear();
            }
            let is_one = is_row && !function.is_set;
            query.limit = is_one.then(|| expr(ExprKind::Number("1".into())));
            query.with.push(given);
            query
        }
    };
    let Statement::Query(around) = statement else { return Ok(result) };
    let SetExpr::Select(outer) = &around.body else { return Err(Error::internal("a call in no SELECT")) };
    let (items, from) = (outer.items.as_slice(), outer.from.as_slice());
    if let ([SelectItem::Expr { alias, .. }], []) = (items, from) {
        if is_row {
            return refuse("a function that is run and gives rows, outside of FROM");
        }
        if let SetExpr::Select(select) = &mut result.body
            && let Some(SelectItem::Expr { alias: shown, .. }) = select.items.first_mut()
        {
            *shown = Some(alias.clone().unwrap_or_else(|| name(own)));
        }
        return Ok(result);
    }
    let [TableExpr::Function { alias, .. }] = from else {
        return Err(Error::internal("a call in another place"));
    };
    let alias = alias.clone().unwrap_or_else(|| Alias { name: name(own), columns: Vec::new() });
    // The one column is called as the alias, unless the function names it.
    if let (SetExpr::Select(select), None, false) = (&mut result.body, &label, is_row)
        && let Some(SelectItem::Expr { alias: shown, .. }) = select.items.first_mut()
    {
        *shown = Some(alias.name.clone());
    }
    let mut query = around.clone();
    if let SetExpr::Select(select) = &mut query.body {
        select.from = vec![TableExpr::Table { name: name(RESULT[1]), alias: Some(alias), only: false }];
    }
    // Changes stand in the WITH of the whole statement.
    let mut first = std::mem::take(&mut result.with);
    first.push(with(RESULT[1], Vec::new(), result, None));
    first.append(&mut query.with);
    query.with = first;
    Ok(query)
}
