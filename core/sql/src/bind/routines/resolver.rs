//! The binder, as the interpreter of routines uses it.

use crate::bind::binder::BindContext;
use crate::bind::expressions::logical_types::row_fields;
use crate::bind::state::Level;
use orrery_base::Result;
use orrery_expr::Expr;
use orrery_parse::Evaluation;
use orrery_parse::ast::{self, Query, Select, SelectItem, SetExpr, TypeName};
use orrery_pl::{Resolver, Statement, Type};
use orrery_types::LogicalType;
use orrery_types::catalog::{Catalog, FunctionParameter};
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use std::rc::Rc;

/// The interpreter copies and walks an expression by recursion. A larger one runs as a query.
const NODE_COUNT_MAX: usize = 500;

pub struct RoutineResolver;

impl Resolver for RoutineResolver {
    fn named_type(&self, catalog: &Catalog, name: &TypeName) -> Result<Type> {
        let meant = BindContext::new(catalog, &[], 0).binder().names().variable_type(name)?;
        Ok(Type { ty: meant.ty, domain: meant.domain.map(|it| it.id) })
    }

    fn fields(&self, catalog: &Catalog, id: u32) -> Option<Vec<(String, LogicalType)>> {
        row_fields(catalog, id)
    }

    fn expression(
        &self,
        catalog: &Catalog,
        statement: &Statement,
        format: FormatSettings,
    ) -> Option<(Expr, LogicalType)> {
        let (called, tree) = (statement.parsed.of.as_ref()?, only_item(&statement.parsed.statement)?);
        let mut context = context(catalog, statement);
        context.reading.format = format;
        let binder = &mut context.binder();
        *binder.level = Level::forbidding("a simple expression");
        let value = binder.expr(&Rc::default(), tree).ok()?;
        let value = binder.assigned(value, called.target.as_ref()?).ok()?;
        let is_direct = matches!(called.evaluation, Evaluation::Direct(_));
        let needs_query = value.any(&mut |it| matches!(it, Expr::Subquery { .. }))
            || !is_direct && (value.has_correlated() || value.size().0 > NODE_COUNT_MAX);
        let ty = binder.logical_type(&value);
        (!needs_query).then_some((value, ty))
    }

    fn output_text(
        &self,
        catalog: &Catalog,
        value: &Datum,
        ty: LogicalType,
        format: FormatSettings,
    ) -> Result<String> {
        crate::bind::output_text(catalog, value, ty, format)
    }

    fn call_outputs(&self, catalog: &Catalog, statement: &Statement) -> Result<Vec<(String, Option<usize>)>> {
        let ast::Statement::Call(call) = &*statement.parsed.statement else { return Ok(Vec::new()) };
        let function = context(catalog, statement).binder().procedure(call)?.function;
        let output = |(place, parameter): (usize, &FunctionParameter)| {
            let is_its = |index: &usize| match call.names.get(*index) {
                Some(Some(name)) => parameter.name.as_ref() == Some(&name.text),
                _ => *index == place,
            };
            (
                parameter.name.clone().unwrap_or_else(|| (place + 1).to_string()),
                (0..call.args.len()).find(is_its),
            )
        };
        Ok(function.parameters.iter().enumerate().filter(|it| it.1.mode.is_output()).map(output).collect())
    }
}

fn context<'c>(catalog: &'c Catalog, statement: &Statement) -> BindContext<'c> {
    let mut context = BindContext::new(catalog, &[], 0);
    context.shared.parameters.types.clone_from(&statement.param_types);
    context.shared.called.clone_from(&statement.parsed.of);
    context
}

/// The expression of a SELECT that has nothing else.
fn only_item(statement: &ast::Statement) -> Option<&ast::Expr> {
    let ast::Statement::Query(Query { body: SetExpr::Select(select), limit: None, offset: None, .. }) =
        statement
    else {
        return None;
    };
    let Select { items, from, filter: None, having: None, qualify: None, group_by, .. } = &**select else {
        return None;
    };
    match &items[..] {
        [SelectItem::Expr { expr, .. }] if from.is_empty() && group_by.is_empty() => Some(expr),
        _ => None,
    }
}
