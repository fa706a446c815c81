//! `SELECT set_config(name, value, is_local), …`: SET as a query, which clients and dumps use since its arguments may be parameters.
//! The call is an item of the statement's own SELECT: the only one, or any of a SELECT without clauses, whose items are evaluated from
//! left to right. In any other place it is a routine whose body is such a SELECT.

use crate::bind::binder::Binder;
use crate::bind::expressions::expr::Located;
use crate::bind::expressions::names::output_name;
use crate::bind::expressions::resolve::no_function;
use crate::bind::state::Level;
use orrery_base::Result;
use orrery_expr::Expr;
use orrery_parse::ast::{self, ExprKind, Select, SelectItem, SetExpr};
use orrery_plan::Field;
use orrery_types::catalog::{Function, Language, ValueType, Volatility};
use orrery_types::{CastContext, SqlType};
use std::rc::Rc;
use std::sync::Arc;

const NAME: &str = "set_config";
/// The setting's name, its value (NULL: the default), and whether it is for this transaction alone.
const ARGUMENT_TYPES: [SqlType; 3] = [SqlType::Text, SqlType::Text, SqlType::Bool];

/// A query that changes settings.
#[derive(Clone, Debug)]
pub struct SetConfig {
    pub items: Vec<SetConfigItem>,
    /// One for each item.
    pub fields: Vec<Field>,
    /// The types of the statement's parameters.
    pub param_types: Vec<SqlType>,
}

/// What gives a column of it. Queries are bound when their turn comes.
#[derive(Clone, Debug)]
pub enum SetConfigItem {
    /// A call with these arguments.
    Call(Vec<Expr>),
    /// A call for each row of this query, whose columns are the arguments.
    Calls(Arc<ast::Statement>),
    /// No call: the one value of this query.
    Value(Arc<ast::Statement>),
}

impl Binder<'_> {
    /// See the module. `None`: the query is another.
    pub(super) fn set_config(&mut self, query: &ast::Query) -> Result<Option<SetConfig>> {
        let Some(select) = select_of_calls(query)
            .filter(|_| self.shared.called.as_ref().is_none_or(|it| it.target.is_none()))
        else {
            return Ok(None);
        };
        let with_items = |items| {
            let body = SetExpr::Select(Select { items, ..select.clone() }.into());
            ast::Query { body, ..query.clone() }
        };
        let statement = |query: ast::Query| Arc::new(ast::Statement::Query(query));
        let (mut items, mut fields) = (Vec::new(), Vec::new());
        for item in &select.items {
            let SelectItem::Expr { expr, alias } = item else { return Ok(None) };
            let name = alias.as_ref().map_or_else(|| output_name(expr), |alias| alias.text.clone());
            *self.level = Level::forbidding("a SELECT of set_config");
            let Some(args) = arguments_of(item) else {
                let value = self.expr(&Rc::default(), expr)?;
                let value = self.known(value, expr.at)?;
                fields.push(Field { name, ty: self.shown(value)?.ty() });
                items.push(SetConfigItem::Value(statement(with_items(vec![item.clone()]))));
                continue;
            };
            fields.push(Field { name, ty: SqlType::Text });
            if has_one_row(select)
                && let Some(args) = self.constant_arguments(args)?
            {
                items.push(SetConfigItem::Call(args));
                continue;
            }
            let calls =
                with_items(args.iter().zip(ARGUMENT_TYPES).map(|(arg, ty)| cast_item(arg, ty)).collect());
            *self.level = Level::default();
            self.query(&calls)?;
            items.push(SetConfigItem::Calls(statement(calls)));
        }
        // A routine needs the transaction block that only a plain query gives it.
        if self.shared.with.uses.calls_routine.get() {
            *self.level = Level::default();
            self.shared.statement.subqueries.clear();
            return Ok(None);
        }
        self.shared.parameters.check_params()?;
        Ok(Some(SetConfig { items, fields, param_types: self.shared.parameters.types.clone() }))
    }

    /// A call inside an expression. Errors: 42883.
    pub(super) fn nested_set_config(&mut self, args: Vec<Located>, at: u32) -> Result<Expr> {
        if args.len() != ARGUMENT_TYPES.len() {
            return Err(no_function(NAME, &args.iter().map(|it| it.0.ty()).collect::<Vec<_>>(), at));
        }
        self.built_in_routine(as_routine(NAME, &ARGUMENT_TYPES, "$1, $2, $3"), args, at)
    }

    /// `current_setting` after a call that may have changed the setting. Otherwise a statement reads its settings once.
    pub(super) fn changing_setting(&mut self, name: Located, is_lax: bool, at: u32) -> Result<Expr> {
        let routine = as_routine("current_setting", &[SqlType::Text], &format!("$1, {is_lax}"));
        // A volatile call would be put off until after ORDER BY, away from the call that changes the setting.
        self.built_in_routine(Function { volatility: Volatility::Stable, ..routine }, vec![name], at)
    }

    /// `None`: it takes a query to compute them.
    fn constant_arguments(&mut self, args: &[ast::Expr]) -> Result<Option<Vec<Expr>>> {
        let args = self.in_scope(&Rc::default()).located(args)?.into_iter().zip(ARGUMENT_TYPES);
        let args = args.map(|((arg, at), ty)| self.coerce(arg, ty, CastContext::Implicit, at));
        let args = args.collect::<Result<Vec<_>>>()?;
        let needs_query = |arg: &Expr| {
            arg.is_volatile() || arg.calls_engine() || arg.any(&mut |it| matches!(it, Expr::Subquery { .. }))
        };
        Ok((!args.iter().any(needs_query)).then_some(args))
    }
}

fn as_routine(name: &str, types: &[SqlType], args: &str) -> Function {
    Function::anonymous(
        name,
        types,
        ValueType::Plain(SqlType::Text),
        Language::Sql,
        &format!("SELECT pg_catalog.{name}({args})"),
    )
}

fn arguments_of(item: &SelectItem) -> Option<&[ast::Expr]> {
    let SelectItem::Expr { expr: ast::Expr { kind: ExprKind::Function(call), .. }, .. } = item else {
        return None;
    };
    (call.name.text == NAME && call.args.len() == ARGUMENT_TYPES.len()).then_some(&call.args)
}

fn cast_item(arg: &ast::Expr, ty: SqlType) -> SelectItem {
    let expr = ast::Expr { kind: ExprKind::Cast { input: Box::new(arg.clone()), ty }, at: arg.at };
    SelectItem::Expr { expr, alias: None }
}

fn has_one_row(select: &Select) -> bool {
    select.from.is_empty() && select.filter.is_none()
}

/// The SELECT of a query of this kind.
fn select_of_calls(query: &ast::Query) -> Option<&Select> {
    let ast::Query { with, body: SetExpr::Select(select), order_by, limit, offset, locks, .. } = query else {
        return None;
    };
    let Select { distinct, distinct_on, items, group_by, having, windows, .. } = &**select;
    let is_bare = with.is_empty() && order_by.is_empty() && limit.is_none() && offset.is_none();
    let is_plain = !distinct && distinct_on.is_empty() && (items.len() == 1 || has_one_row(select));
    let is_whole = group_by.is_empty()
        && having.is_none()
        && select.qualify.is_none()
        && windows.is_empty()
        && locks.is_empty();
    (is_bare && is_plain && is_whole && items.iter().any(|item| arguments_of(item).is_some()))
        .then_some(select)
}
