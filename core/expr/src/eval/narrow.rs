//! Arithmetic on `numeric(p,s)` whose declared result has more than 38 digits, for a consumer that takes either array form: a sum. The
//! values hardly ever have that many, so it is tried on 128-bit coefficients first.

use super::evaluate;
use crate::Expr;
use crate::functions::{EvalContext, Operator, Value, numeric};
use arrow_array::ArrayRef;
use orrery_base::Result;
use orrery_types::SqlType;

/// The values of `expr` as an array of coefficients; `None` if it is no such arithmetic, or a value does not fit.
pub fn as_coefficients(
    expr: &Expr,
    columns: &[ArrayRef],
    row_count: usize,
    context: &EvalContext<'_>,
) -> Result<Option<ArrayRef>> {
    let is_repeatable =
        || !expr.is_volatile() && !expr.any(&mut |it| matches!(it, Expr::Callee(_) | Expr::Subquery { .. }));
    if expr.ty() != SqlType::Numeric || !is_narrow(expr) || !is_repeatable() {
        return Ok(None);
    }
    coefficients(expr, columns, row_count, context)?.map(|it| it.into_array(row_count)).transpose()
}

fn arithmetic(expr: &Expr) -> Option<(Operator, &[Expr; 2])> {
    let Expr::Call { function, args, ty: SqlType::Numeric, .. } = expr else { return None };
    let operator = function
        .operator
        .filter(|it| matches!(it, Operator::Add | Operator::Subtract | Operator::Multiply))?;
    Some((operator, args[..].try_into().ok()?))
}

fn is_narrow(expr: &Expr) -> bool {
    arithmetic(expr).map_or(matches!(expr.ty(), SqlType::Decimal { .. }), |it| it.1.iter().all(is_narrow))
}

fn coefficients(
    expr: &Expr,
    columns: &[ArrayRef],
    row_count: usize,
    context: &EvalContext<'_>,
) -> Result<Option<Value>> {
    let Some((operator, [left, right])) = arithmetic(expr) else {
        return evaluate(expr, columns, row_count, context).map(Some);
    };
    let Some(left) = coefficients(left, columns, row_count, context)? else { return Ok(None) };
    let Some(right) = coefficients(right, columns, row_count, context)? else { return Ok(None) };
    numeric::checked(operator, &[left, right], row_count)
}
