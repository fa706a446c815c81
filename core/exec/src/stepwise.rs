//! Evaluates expressions that call routines or mix effects with other volatile calls: row by row, and node by node from the leaves.
//!
//! Invariant STP1: each such call is made once for each row that reaches it, with arguments that were computed once.

use crate::query::Shared;
use arrow_array::{ArrayRef, BooleanArray};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::functions::{EACH_ROW, Volatility, asks_sequence};
use orrery_expr::routine::Arguments;
use orrery_expr::{Expr, eval};
use orrery_types::columns::{ColumnBuilder, datum_at};
use orrery_types::datum::Datum;

/// Whether [`Shared::evaluate`], which starts an expression again after each wait, would repeat something that can be noticed.
pub(crate) fn needs_steps(expr: &Expr) -> bool {
    let mut effect_count = 0;
    expr.has_correlated()
        && expr.any(&mut |it| match it {
            Expr::Callee(callee) => callee.suspends,
            Expr::Call { function, .. } if asks_sequence(function) => {
                effect_count += 1;
                effect_count > 1
            }
            Expr::Call { function, .. } => {
                function.volatility == Volatility::Volatile && !std::ptr::eq(*function, &EACH_ROW)
            }
            _ => false,
        })
}

impl Shared {
    /// The values of any expression for the rows of `columns`.
    pub async fn array(
        &self,
        cx: &Cx,
        expr: &Expr,
        columns: &[ArrayRef],
        row_count: usize,
    ) -> Result<ArrayRef> {
        if !needs_steps(expr) {
            return self
                .evaluate(cx, |context| eval::evaluate_array(expr, columns, row_count, context))
                .await;
        }
        let mut values = ColumnBuilder::new(expr.ty(), row_count);
        for row in 0..row_count {
            cx.charge(1024).await?;
            values.push(&self.step(cx, expr, columns, row).await?)?;
            self.context.governor.check_growing(values.byte_count())?;
        }
        values.finish()
    }

    /// The rows for which a predicate is true.
    pub async fn mask(
        &self,
        cx: &Cx,
        predicate: &Expr,
        columns: &[ArrayRef],
        row_count: usize,
    ) -> Result<BooleanArray> {
        if !needs_steps(predicate) {
            return self
                .evaluate(cx, |context| eval::filter_mask(predicate, columns, row_count, context))
                .await;
        }
        let values = Box::pin(self.array(cx, predicate, columns, row_count)).await?;
        eval::filter_mask(&Expr::Column { id: 0, ty: predicate.ty() }, &[values], row_count, &self.eval())
    }

    /// The value of an expression without columns.
    pub async fn value(&self, cx: &Cx, expr: &Expr) -> Result<Datum> {
        match needs_steps(expr) {
            true => self.step(cx, expr, &[], 0).await,
            false => self.evaluate(cx, |context| eval::constant(expr, context)).await,
        }
    }

    pub(crate) async fn values(&self, cx: &Cx, exprs: &[Expr]) -> Result<Vec<Datum>> {
        let mut values = Vec::with_capacity(exprs.len());
        for expr in exprs {
            values.push(self.value(cx, expr).await?);
        }
        Ok(values)
    }

    fn step<'a>(
        &'a self,
        cx: &'a Cx,
        expr: &'a Expr,
        columns: &'a [ArrayRef],
        row: usize,
    ) -> BoxFuture<'a, Result<Datum>> {
        Box::pin(async move {
            match expr {
                Expr::Literal { value, .. } => Ok(value.clone()),
                Expr::Column { id, ty } => datum_at(&*columns[*id], *ty, row),
                _ if !needs_steps(expr) => {
                    let one: Vec<ArrayRef> = columns
                        .iter()
                        .map(|it| it.slice(row.min(it.len()), it.len().saturating_sub(row).min(1)))
                        .collect();
                    datum_at(
                        &*self.evaluate(cx, |context| eval::evaluate_array(expr, &one, 1, context)).await?,
                        expr.ty(),
                        0,
                    )
                }
                Expr::And(operands) | Expr::Or(operands) => {
                    let mut result = Datum::Bool(matches!(expr, Expr::And(_)));
                    for operand in operands {
                        match self.step(cx, operand, columns, row).await? {
                            Datum::Null => result = Datum::Null,
                            value if value == Datum::Bool(matches!(expr, Expr::Or(_))) => return Ok(value),
                            _ => {}
                        }
                    }
                    Ok(result)
                }
                Expr::Case { branches, otherwise, .. } => {
                    for (condition, value) in branches {
                        if self.step(cx, condition, columns, row).await? == Datum::Bool(true) {
                            return self.step(cx, value, columns, row).await;
                        }
                    }
                    self.step(cx, otherwise, columns, row).await
                }
                Expr::Coalesce { args, .. } => {
                    for arg in args {
                        let value = self.step(cx, arg, columns, row).await?;
                        if !value.is_null() {
                            return Ok(value);
                        }
                    }
                    Ok(Datum::Null)
                }
                _ => self.apply_to_values(cx, expr, columns, row).await,
            }
        })
    }

    /// Computes the operands of a node, then the node.
    async fn apply_to_values(&self, cx: &Cx, expr: &Expr, columns: &[ArrayRef], row: usize) -> Result<Datum> {
        if let Some((value, body)) = expr.as_shared_value() {
            if let Some(ty) = expr.tested_element() {
                let Datum::Array(array) = self.step(cx, value, columns, row).await? else {
                    return Ok(Datum::Null);
                };
                let mut result = Datum::Bool(true);
                for value in array.items.iter().cloned() {
                    match self.step(cx, &body(&Expr::Literal { value, ty }), columns, row).await? {
                        Datum::Bool(false) => return Ok(false.into()),
                        Datum::Null => result = Datum::Null,
                        _ => {}
                    }
                }
                return Ok(result);
            }
            let value = Expr::Literal { value: self.step(cx, value, columns, row).await?, ty: value.ty() };
            return self.step(cx, &body(&value), columns, row).await;
        }
        let (mut operands, mut values) = (Vec::new(), Vec::new());
        expr.children(|child| operands.push(child));
        for operand in operands.into_iter().filter(|it| !matches!(it, Expr::Callee(_))) {
            values.push(self.step(cx, operand, columns, row).await?);
        }
        if let Some((callee, _)) = expr.as_routine_call() {
            return self.context.call_for_value(callee, Arguments::Values(values)).await;
        }
        let (mut node, mut values) = (expr.clone(), values.into_iter());
        node.children_mut(|child| {
            *child = Expr::Literal { value: values.next().unwrap_or(Datum::Null), ty: child.ty() }
        });
        self.evaluate(cx, |context| eval::constant(&node, context)).await
    }
}
