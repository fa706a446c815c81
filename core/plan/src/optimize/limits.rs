//! LIMIT goes down to where the rows that count can be told: through a LEFT JOIN to the side all rows of which stay, and into each
//! input of UNION ALL. There it may stop an index scan early, or spare a join most of its rows. The LIMIT above stays.
//!
//! Where several rows are equal in the order, SQL leaves open which of them are given.

use super::bounds::is_lower_end;
use super::conditions::compared;
use super::parameters::Parameters;
use crate::JoinKind;
use crate::logical::{ColumnId, Logical, LogicalKey};
use orrery_expr::functions::Operator;
use orrery_expr::{Expr, FrameBound, WindowCall, WindowFunction};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// More rows than this are not worth a sort of their own.
const ROW_COUNT_MAX: i64 = 10_000;

/// Takes all limits of a tree down.
pub(super) fn push_down(node: &mut Logical, parameters: &Parameters) {
    if let Logical::Limit { input, limit, offset } = node
        && let Some(row_count) = parameters.row_count(limit.as_ref(), offset.as_ref())
        && row_count <= ROW_COUNT_MAX
    {
        match &mut **input {
            Logical::Sort { input, keys } => {
                let keys = keys.clone();
                narrow(input, &keys, row_count);
            }
            other => narrow(other, &[], row_count),
        }
    }
    if let Logical::Filter { input, predicates } = node
        && let Some(row_count) = predicates.iter().find_map(|it| last_rank(it, input, parameters))
    {
        limit_window(input, row_count);
    }
    node.inputs_mut().into_iter().for_each(|input| push_down(input, parameters));
}

/// The `n` of `row_number() <= n` or `rank() <= n` over a window, which is also what WITH TIES becomes.
fn last_rank(predicate: &Expr, window: &Logical, parameters: &Parameters) -> Option<i64> {
    let Logical::Window { calls, partition, .. } = window else { return None };
    let bound =
        compared(predicate).filter(|it| partition.is_empty() && is_lower_end(it.comparison) != Some(true))?;
    calls.iter().find(|it| {
        it.0 == bound.column && matches!(it.1.function, WindowFunction::RowNumber | WindowFunction::Rank)
    })?;
    match bound.value {
        Expr::Call { function, args, .. } if function.operator == Some(Operator::Add) => {
            parameters.row_count(args.first(), args.get(1))
        }
        value => parameters.row_count(Some(value), None),
    }
}

/// Lets a window without partitions stop after its first rows and their peers, unless a call looks further.
fn limit_window(node: &mut Logical, row_count: i64) {
    let Logical::Window { input, partition, calls, row_limit, .. } = node else { return };
    let looks_back = |call: &WindowCall| match call.function {
        WindowFunction::RowNumber | WindowFunction::Rank | WindowFunction::DenseRank => true,
        WindowFunction::Lag => {
            matches!(call.args.get(1), None | Some(Expr::Literal { value: Datum::Int4(0..), .. }))
        }
        WindowFunction::FirstValue
        | WindowFunction::LastValue
        | WindowFunction::NthValue
        | WindowFunction::Aggregate(_) => {
            matches!(call.frame.end, FrameBound::Current | FrameBound::Count { back: true, .. })
        }
        WindowFunction::PercentRank
        | WindowFunction::CumeDist
        | WindowFunction::Ntile
        | WindowFunction::Lead => false,
    };
    if partition.is_empty()
        && calls.iter().all(|it| looks_back(&it.1))
        && !input.locks_rows()
        && !input.any_expr(&mut |it| has_effect(it))
    {
        *row_limit = u64::try_from(row_count).ok();
    }
}

/// Moves the correlated subqueries of a select list above ORDER BY and LIMIT, so that they run only for the rows that are returned.
pub(super) fn postpone_subqueries(node: &mut Logical) {
    node.inputs_mut().into_iter().for_each(postpone_subqueries);
    let Logical::Limit { input, limit: Some(_), .. } = node else { return };
    let (below, keys) = match &mut **input {
        Logical::Sort { input, keys } => (&mut **input, &keys[..]),
        other => (other, &[][..]),
    };
    let Logical::Extend { exprs, .. } = below else { return };
    let can_wait = |(id, expr): &mut (ColumnId, Expr)| {
        expr.has_correlated() && !has_effect(expr) && keys.iter().all(|key| key.column != *id)
    };
    let exprs: Vec<_> = exprs.extract_if(.., can_wait).collect();
    if !exprs.is_empty() {
        let keys = keys.to_vec();
        let extended =
            Logical::Extend { input: Box::new(std::mem::replace(node, Logical::one_row())), exprs };
        // A subquery may become a join that loses the order. Where none does, the planner leaves this sort out.
        *node = if keys.is_empty() { extended } else { Logical::Sort { input: Box::new(extended), keys } };
    }
}

/// Only the first rows of a node are wanted, in this order.
fn narrow(node: &mut Logical, keys: &[LogicalKey], row_count: i64) {
    match node {
        Logical::Extend { input, exprs } => {
            let is_order = |id: ColumnId| keys.iter().any(|key| key.column == id);
            if !exprs.iter().any(|(id, expr)| is_order(*id) || has_effect(expr)) {
                narrow(input, keys, row_count);
            }
        }
        Logical::Join { left, kind: JoinKind::Left, on, .. }
        | Logical::Apply { left, kind: JoinKind::Left, on, .. } => {
            let columns = left.columns();
            let is_told = keys.iter().all(|key| columns.contains(&key.column));
            if is_told && !on.iter().any(has_effect) && !left.locks_rows() {
                limit(left, keys.to_vec(), row_count);
            }
        }
        Logical::Window { order, .. } if keys.starts_with(order) || order.starts_with(keys) => {
            limit_window(node, row_count)
        }
        // Without an order the inputs are asked one after the other, and no further than needed.
        Logical::Append { inputs, columns, .. } if !keys.is_empty() => {
            for (input, own) in inputs.iter_mut().filter(|it| !it.0.locks_rows()) {
                let renamed = keys.iter().map(|key| {
                    let place = columns.iter().position(|id| *id == key.column)?;
                    Some(LogicalKey { column: own[place], ..*key })
                });
                if let Some(keys) = renamed.collect() {
                    limit(input, keys, row_count);
                }
            }
        }
        _ => {}
    }
}

/// Leaves of a node its first rows.
pub(super) fn limit(node: &mut Logical, keys: Vec<LogicalKey>, row_count: i64) {
    // What is one row, or has such a limit already, stays as it is.
    if matches!(node, Logical::Values { .. } | Logical::Limit { .. }) {
        return;
    }
    let mut inner = std::mem::replace(node, Logical::one_row());
    if !keys.is_empty() {
        inner = Logical::Sort { input: Box::new(inner), keys };
    }
    let limit = Some(Expr::Literal { value: Datum::Int8(row_count), ty: SqlType::Int8 });
    *node = Logical::Limit { input: Box::new(inner), limit, offset: None };
}

/// Whether it matters for how many rows it is computed.
fn has_effect(expr: &Expr) -> bool {
    expr.is_volatile() || expr.effect_count() > 0
}
