//! Uncorrelated subqueries: how much of each is wanted, and running them.

use super::SubqueryResult;
use super::memory::Reservation;
use super::query::{BoxOperator, batch_bytes, types};
use arrow_array::ArrayRef;
use orrery_base::{Cx, Result};
use orrery_expr::functions::nextval;
use orrery_expr::{Expr, SubqueryUse};
use orrery_plan::logical::FIRST_SUBQUERY_ROWS;
use orrery_plan::nodes::{inputs, own_exprs};
use orrery_plan::{Op, Plan, PlanNode};
use orrery_types::columns;
use orrery_types::datum::Datum;
use orrery_types::kernels;

/// How much of a subquery is wanted, least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Demand {
    /// Its result is never looked at.
    Nothing,
    /// EXISTS: whether there is a row.
    OneRow,
    /// A scalar: a value, and whether there is a second.
    TwoRows,
    /// IN, or somebody outside the plan.
    All,
}

/// What each subquery of a plan must give: nothing, if it is correlated (or the second plan of such a one). Those that nothing in the
/// plan refers to are wanted by the expressions beside it (assignments of an UPDATE), whole. With it, whether it can wait until an
/// evaluation comes to it: where all that ask are operators that wait for answers, and each alone.
pub fn demands(plan: &Plan, has_outer_exprs: bool) -> Vec<(Demand, bool)> {
    let mut demands = vec![(Demand::Nothing, true); plan.subqueries.len()];
    for node in plan.subqueries.iter().chain([&plan.root]) {
        each_expr_waiting(node, &mut |expr, can_wait| {
            visit(expr, &mut |expr| {
                let Expr::Subquery { index, kind, .. } = expr else { return };
                let demand = match kind {
                    SubqueryUse::Exists => Demand::OneRow,
                    SubqueryUse::Scalar => Demand::TwoRows,
                    SubqueryUse::In(_) | SubqueryUse::Any { .. } => Demand::All,
                };
                if let Some((most, all_wait)) = demands.get_mut(*index) {
                    *most = demand.max(*most);
                    *all_wait &= can_wait;
                }
            });
        });
    }
    // The rows of a WITH query are read as a table, which cannot wait for them.
    for working in plan.working_tables() {
        if let Some(demand) =
            working.checked_sub(FIRST_SUBQUERY_ROWS).and_then(|index| demands.get_mut(index))
        {
            *demand = (Demand::All, false);
        }
    }
    let mut common_tables = Vec::new();
    plan.subqueries.iter().chain([&plan.root]).for_each(|node| add_common_tables(node, &mut common_tables));
    for (index, (node, demand)) in plan.subqueries.iter().zip(&mut demands).enumerate() {
        let is_second = plan.batched.iter().any(|batched| batched.plan == index);
        if is_second || is_correlated(node, plan.param_types.len()) || reads_any(node, &common_tables) {
            *demand = (Demand::Nothing, false);
        } else if demand.0 == Demand::Nothing {
            // Without such expressions it was in a branch that the planner has dropped, and must not run.
            *demand = (Demand::All, !has_outer_exprs);
        }
    }
    demands
}

/// Calls `f` with each expression of a tree, and whether its operator waits for what an evaluation asks.
fn each_expr_waiting(node: &PlanNode, f: &mut dyn FnMut(&Expr, bool)) {
    let waits = matches!(node.op, Op::Project { .. } | Op::Values { .. } | Op::Aggregate { .. });
    own_exprs(node, &mut |expr| f(expr, waits));
    inputs(node).into_iter().for_each(|input| each_expr_waiting(input, f));
}

fn add_common_tables(node: &PlanNode, numbers: &mut Vec<usize>) {
    if let Op::With { working, .. } = node.op {
        numbers.push(working);
    }
    inputs(node).into_iter().for_each(|input| add_common_tables(input, numbers));
}

/// Whether a tree reads one of these shared WITH queries from outside. Their rows differ for each outer row.
fn reads_any(node: &PlanNode, common_tables: &[usize]) -> bool {
    let outside = match node.op {
        _ if common_tables.is_empty() => return false,
        Op::Working { working, .. } => return common_tables.contains(&working),
        Op::With { working, .. } => {
            &Vec::from_iter(common_tables.iter().copied().filter(|other| *other != working))
        }
        _ => common_tables,
    };
    inputs(node).into_iter().any(|input| reads_any(input, outside))
}

/// Whether a tree reads parameters beyond the statement's own that it does not set itself: those stand for columns of rows
/// outside.
fn is_correlated(node: &PlanNode, param_count: usize) -> bool {
    has_free(node, param_count, &mut Vec::new())
}

fn has_free(node: &PlanNode, param_count: usize, set: &mut Vec<usize>) -> bool {
    let mut found = false;
    own_exprs(node, &mut |expr| {
        let is_free = |it: &Expr| matches!(it, Expr::Param { index, .. } if *index >= param_count && !set.contains(index));
        found = found || expr.any(&mut |it| is_free(it));
    });
    if found {
        return true;
    }
    if let Op::Apply { left, right, args, .. } = &node.op {
        if has_free(left, param_count, set) {
            return true;
        }
        let before = set.len();
        set.extend(args.iter().map(|arg| arg.0));
        let found = has_free(right, param_count, set);
        set.truncate(before);
        return found;
    }
    inputs(node).into_iter().any(|input| has_free(input, param_count, set))
}

/// The result of a subquery that nobody looks at.
pub fn nothing(node: &PlanNode) -> Result<SubqueryResult> {
    let columns = types(node).into_iter().map(|ty| columns::nulls_of(ty, 0)).collect::<Result<_>>()?;
    Ok(SubqueryResult { columns, row_count: 0, list: Default::default() })
}

/// Runs a subquery as far as it is wanted.
///
/// Errors: 53200 for more rows than a statement may hold.
pub async fn run(
    mut root: BoxOperator,
    node: &PlanNode,
    demand: Demand,
    reservation: &mut Reservation,
    cx: &Cx,
) -> Result<SubqueryResult> {
    let enough = match demand {
        Demand::Nothing => 0,
        Demand::OneRow => 1,
        Demand::TwoRows => 2,
        Demand::All => usize::MAX,
    };
    let mut parts: Vec<Vec<ArrayRef>> = Vec::new();
    let mut row_count = 0;
    let mut held_bytes = 0;
    while row_count < enough {
        cx.charge(64).await?;
        let Some(batch) = root.next(cx).await? else { break };
        row_count += batch.row_count;
        if demand != Demand::OneRow && batch.row_count > 0 {
            held_bytes += batch_bytes(&batch);
            reservation.hold(held_bytes)?;
            parts.push(batch.columns);
        }
    }
    if parts.is_empty() {
        return Ok(SubqueryResult { row_count, ..nothing(node)? });
    }
    let whole = |column: usize| {
        let parts: Vec<&dyn arrow_array::Array> = parts.iter().map(|part| &*part[column]).collect();
        kernels::concat(&parts)
    };
    let columns = (0..parts[0].len()).map(whole).collect::<Result<_>>()?;
    Ok(SubqueryResult { columns, row_count, list: Default::default() })
}

/// Calls `f` with an expression and all expressions inside it.
fn visit(expr: &Expr, f: &mut dyn FnMut(&Expr)) {
    f(expr);
    expr.children(|child| visit(child, f));
}

/// Calls `f` with the sequence and the step of each `nextval` in an expression.
pub fn each_sequence(expr: &Expr, f: &mut dyn FnMut(u32, i64)) {
    visit(expr, &mut |expr| {
        if let Expr::Call { function, args, .. } = expr
            && std::ptr::eq(*function, nextval())
            && let [
                Expr::Literal { value: Datum::Int8(id), .. },
                Expr::Literal { value: Datum::Int8(step), .. },
                ..,
            ] = args.as_slice()
            && let Ok(id) = u32::try_from(*id)
        {
            f(id, *step);
        }
    });
}
