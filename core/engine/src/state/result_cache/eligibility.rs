//! Which plans give a result that depends only on their tables, their parameters and the settings in the cache's key.

use orrery_base::TreeId;
use orrery_expr::functions::{Scalar, Volatility};
use orrery_expr::{Expr, SubqueryUse};
use orrery_plan::{Op, PlanNode, Statement, nodes};
use orrery_types::SqlType;

/// Built-in functions that are stable only because they read the time zone or the output styles.
const FORMAT_DEPENDENT: &[&str] = &[
    "+",
    "-",
    "array_to_string",
    "concat",
    "concat_ws",
    "date_part",
    "date_trunc",
    "extract",
    "format",
    "json_build_array",
    "json_build_object",
    "jsonb_build_array",
    "jsonb_build_object",
    "row_to_json",
    "time_bucket",
    "to_char",
    "to_json",
    "to_jsonb",
];

/// The trees that an eligible statement reads.
pub(super) fn trees_of(statement: &Statement) -> Option<Vec<TreeId>> {
    let mut trees = Vec::new();
    for part in statement.parts() {
        let Statement::Query(plan) = part else { return None };
        if plan.has_effects || plan.uses_shared_state || !plan.sequences.is_empty() {
            return None;
        }
        trees.extend(plan.tables.iter().map(|it| it.tree));
        let mut pending = Vec::from_iter(plan.subqueries.iter().chain([&plan.root]));
        while let Some(node) = pending.pop() {
            if !is_repeatable(node) {
                return None;
            }
            if let Op::TableScan { table, .. } | Op::IndexScan { table, .. } | Op::IndexJoin { table, .. } =
                &node.op
            {
                trees.push(table.tree);
            }
            pending.extend(nodes::inputs(node));
        }
    }
    trees.sort_unstable();
    trees.dedup();
    (!trees.is_empty()).then_some(trees)
}

pub(super) fn gives_one_row(node: &PlanNode) -> bool {
    match &node.op {
        Op::Aggregate { groups, .. } => groups.is_empty(),
        Op::Project { input, .. } => gives_one_row(input),
        _ => false,
    }
}

fn is_repeatable(node: &PlanNode) -> bool {
    let mut is_repeatable = match &node.op {
        Op::SystemViewScan { .. } | Op::LockRows { .. } => false,
        // An approximate search depends on its settings and on the upkeep of its index.
        Op::TableScan { bounds, .. } | Op::IndexScan { bounds, .. } => bounds.nearest.is_none(),
        Op::GenerateSeries { series } => {
            series.calls.iter().filter_map(|call| call.function).all(|function| is_pure(&function.signature))
        }
        Op::Append { pruning: Some(pruning), .. } => !may_vary(&pruning.partition),
        _ => true,
    };
    nodes::own_exprs(node, &mut |expr| is_repeatable &= !may_vary(expr));
    is_repeatable
}

fn may_vary(expr: &Expr) -> bool {
    expr.any(&mut |it| match it {
        Expr::Call { function, .. } => !is_pure(function),
        Expr::Callee(callee) => callee.suspends,
        Expr::Cast { input, ty, .. } => may_read_clock(input.ty(), *ty),
        Expr::Subquery { kind: SubqueryUse::Any { test, .. }, .. } => may_vary(test),
        _ => false,
    })
}

fn is_pure(function: &Scalar) -> bool {
    match function.volatility {
        Volatility::Immutable => function.name != "sampled",
        Volatility::Stable => FORMAT_DEPENDENT.contains(&function.name),
        Volatility::Volatile => false,
    }
}

/// A text may be `now` or `today`, also within a range or a row, and `timetz` takes today's offset.
fn may_read_clock(from: SqlType, to: SqlType) -> bool {
    let [from, to] = [from, to].map(|it| it.element().unwrap_or(it).base());
    let is_time =
        |ty| matches!(ty, SqlType::Date | SqlType::Time | SqlType::Timestamp | SqlType::Timestamptz);
    is_time(to) && !is_time(from) || matches!(to, SqlType::TextBacked(_) | SqlType::Record(_))
}
