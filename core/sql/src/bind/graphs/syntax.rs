//! Builds syntax trees. Their nodes have no position, and their operators and functions are the built-in ones.

use orrery_parse::ast::{
    Alias, Callee, CommonTable, Expr, ExprKind, FunctionCall, Name, OperatorLookup, Query, Select,
    SelectItem, SetExpr, SetKind, TableExpr,
};
use std::sync::Arc;

pub(super) fn name(text: &str) -> Name {
    Name { text: text.to_owned(), at: 0 }
}

pub(super) fn node(kind: ExprKind) -> Expr {
    Expr { kind, at: 0 }
}

pub(super) fn number(value: usize) -> Expr {
    node(ExprKind::Number(value.to_string()))
}

pub(super) fn column(table: &str, own: &str) -> Expr {
    node(ExprKind::Column { table: Some(name(table)), name: name(own) })
}

pub(super) fn binary(left: Expr, op: &str, right: Expr) -> Expr {
    node(ExprKind::Binary {
        op: op.to_owned(),
        lookup: OperatorLookup::BuiltIn,
        left: Box::new(left),
        right: Box::new(right),
    })
}

pub(super) fn call(function: &str, args: Vec<Expr>) -> Expr {
    node(ExprKind::Function(Box::new(FunctionCall {
        callee: Callee::BuiltIn,
        ..FunctionCall::plain(name(function), args)
    })))
}

pub(super) fn and(mut all: Vec<Expr>) -> Expr {
    if all.len() > 1 { node(ExprKind::And(all)) } else { all.pop().unwrap_or(node(ExprKind::Bool(true))) }
}

pub(super) fn is_not_true(condition: Expr) -> Expr {
    node(ExprKind::IsTruth { input: Box::new(condition), value: Some(true), negated: true })
}

pub(super) fn never() -> Vec<Expr> {
    vec![node(ExprKind::Bool(false))]
}

pub(super) fn select(columns: Vec<(String, Expr)>, from: Vec<TableExpr>, conditions: Vec<Expr>) -> SetExpr {
    let items = columns
        .into_iter()
        .map(|(alias, expr)| SelectItem::Expr { expr, alias: Some(name(&alias)) })
        .collect();
    let filter = (!conditions.is_empty()).then(|| and(conditions));
    SetExpr::Select(Box::new(Select { items, from, filter, ..Select::empty(0) }))
}

pub(super) fn query(with: Vec<CommonTable>, body: SetExpr) -> Query {
    Query { with, body, ..Query::empty(0) }
}

pub(super) fn scalar_subquery(value: Expr, from: TableExpr, conditions: Vec<Expr>) -> Expr {
    node(ExprKind::Subquery(Box::new(query(
        Vec::new(),
        select(vec![("value".to_owned(), value)], vec![from], conditions),
    ))))
}

pub(super) fn union(all: bool, left: SetExpr, right: SetExpr) -> SetExpr {
    SetExpr::SetOperation { kind: SetKind::Union, all, left: Box::new(left), right: Box::new(right), at: 0 }
}

pub(super) fn union_all(arms: Vec<SetExpr>) -> Option<SetExpr> {
    arms.into_iter().reduce(|left, right| union(true, left, right))
}

pub(super) fn alias(table: &str, columns: &[&str]) -> Option<Alias> {
    Some(Alias { name: name(table), columns: columns.iter().map(|it| name(it)).collect() })
}

pub(super) fn table(relation: &str, shown: &str) -> TableExpr {
    TableExpr::Table { name: name(relation), alias: alias(shown, &[]), only: false }
}

pub(super) fn derived(body: SetExpr, shown: &str, columns: &[&str]) -> TableExpr {
    TableExpr::Subquery {
        query: Box::new(query(Vec::new(), body)),
        lateral: false,
        alias: alias(shown, columns),
        at: 0,
    }
}

pub(super) fn common_table(shown: &str, body: SetExpr) -> CommonTable {
    let query = Arc::new(query(Vec::new(), body));
    CommonTable {
        name: name(shown),
        columns: Vec::new(),
        query,
        change: None,
        recursive: false,
        key_count: None,
        later: Vec::new(),
    }
}
