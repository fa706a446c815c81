//! Computes columns.

use super::filter::OneByOne;
use super::parallel::{Split, split_under};
use super::query::{BoxOperator, Cutoff, Operator, Place, batch_bytes, reserve_sequences};
use super::{Batch, Shared};
use arrow_array::{Array, ArrayRef};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::Expr;
use orrery_types::kernels;

/// See the module.
pub struct Project {
    input: OneByOne,
    exprs: Vec<Expr>,
    place: Place,
}

impl Project {
    /// Over `input`.
    pub fn new(input: BoxOperator, exprs: Vec<Expr>, place: Place) -> Self {
        let input = OneByOne::new(input, exprs.iter().any(|it| place.shared.needs_single_rows(it)));
        Project { input, exprs, place }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let Some(batch) = self.input.next(cx).await? else { return Ok(None) };
        let columns = computed(cx, &self.place.shared, &self.exprs, &batch).await?;
        let batch = Batch { columns, row_count: batch.row_count };
        cx.charge(batch_bytes(&batch)).await?;
        Ok(Some(batch))
    }
}

/// The values of `exprs` for each row of a batch. Suspends for subqueries and sequences.
pub async fn computed(cx: &Cx, shared: &Shared, exprs: &[Expr], input: &Batch) -> Result<Vec<ArrayRef>> {
    reserve_sequences(cx, shared, exprs, input.row_count).await?;
    // Of several calls of sequence functions each row's come before the next row's.
    let by_row = exprs.iter().map(Expr::effect_count).sum::<usize>() > 1;
    if !by_row || input.row_count <= 1 {
        return compute(exprs, shared, cx, &input.columns, input.row_count).await;
    }
    let mut rows = Vec::with_capacity(input.row_count);
    for row in 0..input.row_count {
        let one: Vec<ArrayRef> = input.columns.iter().map(|column| column.slice(row, 1)).collect();
        rows.push(compute(exprs, shared, cx, &one, 1).await?);
    }
    let whole = |at: usize| {
        let parts: Vec<&dyn Array> = rows.iter().map(|row| &*row[at]).collect();
        kernels::concat(&parts)
    };
    (0..exprs.len()).map(whole).collect()
}

async fn compute(
    exprs: &[Expr],
    shared: &Shared,
    cx: &Cx,
    input: &[ArrayRef],
    row_count: usize,
) -> Result<Vec<ArrayRef>> {
    let mut columns = Vec::with_capacity(exprs.len());
    for expr in exprs {
        let repeated = crate::repeated_values::evaluate(expr, input, row_count, shared)?;
        columns.push(match repeated {
            Some(values) => values,
            None => shared.array(cx, expr, input, row_count).await?,
        });
    }
    Ok(columns)
}

impl Operator for Project {
    fn expect_all_rows(&mut self) {
        self.input.input.expect_all_rows();
    }

    fn narrow(&mut self, cutoff: &Cutoff) {
        if let Expr::Column { id, .. } = self.exprs[cutoff.column]
            && self.exprs.iter().all(|it| matches!(it, Expr::Column { .. } | Expr::Literal { .. }))
        {
            self.input.input.narrow(&Cutoff { column: id, ..cutoff.clone() });
        }
    }

    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        split_under(cx, &mut self.input.input, |it| Project::new(it, self.exprs.clone(), self.place.clone()))
    }

    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
