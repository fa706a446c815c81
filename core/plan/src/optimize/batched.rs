//! A correlated aggregate for many rows at once: the questions of a batch are a working table, joined to the rows that the
//! subquery aggregates, and grouped by the question. So what is looked up for each of them is looked up by one join, not by a
//! plan begun anew for each.
//!
//! It is computed for questions that were asked, over the rows that each would have come to, so it raises what they would have.

use super::unnest::{Args, pull, sees, substituted};
use crate::logical::{ColumnId, ColumnInfo, Logical, Query};
use crate::{BatchedSubquery, Field, JoinKind};
use orrery_expr::Expr;
use orrery_types::SqlType;

/// The numbers of working tables of questions, above those of recursions and changes.
const FIRST_WORKING: usize = 1 << 30;

/// The second plan of subquery number `index`, if it is an aggregate of rows that conditions alone tie to the row outside. Where
/// it stands among the subqueries is still to be said.
pub(super) fn second_plan(
    columns: &mut Vec<ColumnInfo>,
    index: usize,
    query: &Query,
    args: &Args,
) -> Option<(BatchedSubquery, Query)> {
    let mut layers = Vec::new();
    let mut node = &query.root;
    while let Logical::Extend { input, exprs } = node {
        layers.push(exprs);
        node = input;
    }
    let Logical::Aggregate { input: rows, groups, aggregates } = node else { return None };
    let is_fixed = |expr: &Expr| !sees(expr, args) && !expr.has_correlated();
    // The answer of no row must be the same for all questions.
    if !groups.is_empty() || !layers.iter().all(|exprs| exprs.iter().all(|it| is_fixed(&it.1))) {
        return None;
    }
    let mut conditions = Vec::new();
    let rows = pull((**rows).clone(), &|expr| sees(expr, args), &mut conditions);
    let calls = aggregates.iter().flat_map(|it| it.1.exprs());
    if conditions.is_empty()
        || rows.any_expr(&mut |expr| sees(expr, args))
        || conditions.iter().chain(calls).any(Expr::has_correlated)
        || !args.iter().all(|arg| arg.1.has_columns())
    {
        return None;
    }
    let mut column = |ty| -> ColumnId {
        columns.push(ColumnInfo::computed(ty));
        columns.len() - 1
    };
    let number = column(SqlType::Int8);
    let values: Vec<ColumnId> = args.iter().map(|arg| column(arg.1.ty())).collect();
    let group = column(SqlType::Int8);
    let asked = |(arg, id): (&(usize, Expr), &ColumnId)| (arg.0, Expr::Column { id: *id, ty: arg.1.ty() });
    let asked: Vec<(usize, Expr)> = args.iter().zip(&values).map(asked).collect();
    let mut aggregates = aggregates.clone();
    for expr in aggregates.iter_mut().flat_map(|it| it.1.exprs_mut()) {
        *expr = substituted(expr.clone(), &asked);
    }
    let working = FIRST_WORKING + index;
    let questions = Logical::Working { working, columns: [number].into_iter().chain(values).collect() };
    let joined = Logical::Join {
        left: Box::new(questions),
        right: Box::new(rows),
        kind: JoinKind::Inner,
        on: conditions.into_iter().map(|it| substituted(it, &asked)).collect(),
    };
    let groups = vec![(group, Expr::Column { id: number, ty: SqlType::Int8 })];
    let mut root = Logical::Aggregate { input: Box::new(joined), groups, aggregates };
    for exprs in layers.into_iter().rev() {
        root = Logical::Extend { input: Box::new(root), exprs: exprs.clone() };
    }
    let mut fields = vec![Field { name: String::from("question"), ty: SqlType::Int8 }];
    fields.extend(query.fields.iter().cloned());
    let output = [group].into_iter().chain(query.output.iter().copied()).collect();
    let types = args.iter().map(|arg| arg.1.ty()).collect();
    Some((BatchedSubquery { subquery: index, plan: 0, working, types }, Query { root, output, fields }))
}
