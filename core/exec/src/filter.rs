//! Keeps the rows for which a predicate is true.

use super::Batch;
use super::parallel::{Split, split_under};
use super::query::{BoxOperator, Operator, Place, batch_bytes};
use arrow_array::BooleanArray;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::Expr;
use orrery_expr::eval;
use orrery_expr::functions::EvalContext;
use orrery_types::kernels::Selection;

/// See the module.
pub struct Filter {
    input: OneByOne,
    predicate: Expr,
    place: Place,
    /// It is the same for all rows, and was not asked yet: if it is not true, nothing is read.
    is_open: bool,
    /// It is the same for all rows. With a subquery in it, it is asked when the first row comes, and ends the reading then.
    is_constant: bool,
}

/// An input whose rows are given one by one where what is done with them has effects: no row is asked about that a LIMIT above
/// does not come to.
pub struct OneByOne {
    pub input: BoxOperator,
    by_row: bool,
    /// What is left to give, from this row on.
    rest: Option<(Batch, usize)>,
}

impl OneByOne {
    /// Over `input`; whole batches unless `by_row`.
    pub fn new(input: BoxOperator, by_row: bool) -> Self {
        OneByOne { input, by_row, rest: None }
    }

    /// The next rows.
    pub async fn next(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if !self.by_row {
            return self.input.next(cx).await;
        }
        loop {
            if let Some((batch, at)) = &mut self.rest
                && *at < batch.row_count
            {
                let columns = batch.columns.iter().map(|column| column.slice(*at, 1)).collect();
                *at += 1;
                return Ok(Some(Batch { columns, row_count: 1 }));
            }
            let Some(batch) = self.input.next(cx).await? else { return Ok(None) };
            self.rest = Some((batch, 0));
        }
    }
}

impl Filter {
    /// Over `input`.
    pub fn new(input: BoxOperator, predicate: Expr, place: Place) -> Self {
        let input = OneByOne::new(input, place.shared.needs_single_rows(&predicate));
        let has_subquery = predicate.any(&mut |it| matches!(it, Expr::Subquery { .. }));
        let is_constant = !predicate.has_columns() && !predicate.is_volatile() && !predicate.has_correlated();
        Filter { input, predicate, place, is_open: is_constant && !has_subquery, is_constant }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if std::mem::take(&mut self.is_open) {
            let once = |context: &EvalContext<'_>| eval::filter_mask(&self.predicate, &[], 1, context);
            if self.place.shared.evaluate(cx, once).await?.true_count() == 0 {
                return Ok(None);
            }
        }
        while let Some(batch) = self.input.next(cx).await? {
            cx.charge(batch_bytes(&batch)).await?;
            let mask = self.place.shared.mask(cx, &self.predicate, &batch.columns, batch.row_count).await?;
            let kept = select(&batch, &mask)?;
            if kept.row_count > 0 {
                return Ok(Some(kept));
            }
            if self.is_constant && batch.row_count > 0 {
                break;
            }
        }
        Ok(None)
    }
}

/// The rows of a batch for which the mask is true.
pub fn select(batch: &Batch, mask: &BooleanArray) -> Result<Batch> {
    let row_count = mask.true_count();
    if row_count == batch.row_count {
        return Ok(batch.clone());
    }
    let selection = Selection::of(mask);
    let columns = batch.columns.iter().map(|column| selection.filter(column)).collect::<Result<_>>()?;
    Ok(Batch { columns, row_count })
}

impl Operator for Filter {
    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        // A condition that is the same for all rows may keep the input from running at all.
        if self.is_constant {
            return Box::pin(std::future::ready(Ok(None)));
        }
        split_under(cx, &mut self.input.input, |it| {
            Filter::new(it, self.predicate.clone(), self.place.clone())
        })
    }

    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
