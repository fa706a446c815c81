//! An input in small batches, for operators whose expressions may take long or make very wide rows.
//!
//! Nobody knows in advance how long a row takes or how wide it gets. So the pieces begin small, and grow or shrink by the time and the
//! bytes that the last one took. Between two slow pieces the operator yields, and sees a cancellation.

use super::parallel::{Split, split_under};
use super::query::{BoxOperator, Operator, Shared};
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT, POLL_BUDGET_BYTES};
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Governor, Result};
use orrery_expr::Expr;
use orrery_expr::eval::sizes::is_wide;
use orrery_types::columns::Batch;
use std::sync::Arc;

/// A piece that takes less may be larger.
const QUICK_MICROS: u64 = 1000;
/// One that takes more must be smaller.
const SLOW_MICROS: u64 = 4000;
/// Pieces may begin and grow by this factor below and above what was asked for.
const SPREAD: usize = 4;
/// The first piece for a batched subquery, which reads its tables once for each piece.
const BATCHED_ROW_COUNT: usize = 128;

/// Why an operator wants small batches. The default: it does not.
#[derive(Clone, Copy, Default)]
pub struct Pace {
    /// See [`Expr::rows_at_once`].
    slow_row_count: Option<usize>,
    /// The rows of the first piece, if [`Expr::may_widen`].
    first_row_count: Option<usize>,
}

impl Pace {
    /// Adds an expression that the operator evaluates for each row.
    pub fn add(&mut self, expr: &Expr, shared: &Shared) {
        self.slow_row_count = self.slow_row_count.into_iter().chain(expr.rows_at_once()).min();
        self.add_width(expr, shared);
    }

    /// The same, but only for the width of its values.
    pub fn add_width(&mut self, expr: &Expr, shared: &Shared) {
        let is_wide_input = |input: &Expr| match input {
            Expr::Param { index, .. } => shared.context.params.get(*index).is_some_and(is_wide),
            Expr::Subquery { index, .. } => {
                !shared.correlated.as_ref().is_some_and(|it| it.is_batched(*index))
            }
            _ => false,
        };
        let is_text_subquery =
            |input: &Expr| matches!(input, Expr::Subquery { .. }) && !input.ty().is_numeric();
        let own = match expr.may_widen(&is_wide_input) {
            true => Some(1),
            false => expr.may_widen(&is_text_subquery).then_some(BATCHED_ROW_COUNT),
        };
        self.first_row_count = self.first_row_count.into_iter().chain(own).min();
    }

    /// Whether batches of any size will do.
    pub fn is_free(self) -> bool {
        self.slow_row_count.is_none() && self.first_row_count.is_none()
    }

    /// The input, in small batches if they are wanted.
    pub fn apply(self, input: BoxOperator, shared: &Shared) -> BoxOperator {
        if self.is_free() {
            return input;
        }
        let by_time = self.slow_row_count.map(|row_count| ByTime {
            row_count: (row_count / SPREAD).max(1),
            row_count_max: row_count * SPREAD,
            begun: None,
        });
        let governor = shared.context.governor.clone();
        let first_row_count = self.first_row_count.unwrap_or(1);
        Box::new(SmallBatches { input, by_time, governor, first_row_count, last_piece: None, rest: None })
    }
}

struct SmallBatches {
    input: BoxOperator,
    by_time: Option<ByTime>,
    governor: Arc<Governor>,
    first_row_count: usize,
    last_piece: Option<Piece>,
    /// What is left to give, from this row on.
    rest: Option<(Batch, usize)>,
}

struct Piece {
    row_count: usize,
    /// The most rows that it was allowed.
    row_count_max: usize,
    /// [`Governor::produced_bytes`] when it was given.
    produced_bytes: usize,
}

#[derive(Clone, Copy)]
struct ByTime {
    row_count: usize,
    row_count_max: usize,
    /// When the last piece began.
    begun: Option<Micros>,
}

impl ByTime {
    fn next_row_count(&mut self, now: Micros) -> usize {
        let taken = self.begun.replace(now).map_or(SLOW_MICROS, |begun| now.saturating_sub(begun));
        if taken > SLOW_MICROS {
            self.row_count = (self.row_count / SPREAD).max(1);
        } else if taken < QUICK_MICROS {
            self.row_count = (self.row_count * 2).min(self.row_count_max);
        }
        self.row_count
    }
}

impl SmallBatches {
    /// How many rows would make a batch's worth of values, if they are like those of the last piece.
    fn row_count_by_bytes(&self) -> usize {
        let Some(last) = &self.last_piece else { return self.first_row_count };
        let row_bytes = self.governor.produced_bytes().wrapping_sub(last.produced_bytes) / last.row_count;
        (BATCH_BYTES / row_bytes.max(1)).clamp(1, (2 * SPREAD * last.row_count_max).min(BATCH_ROW_COUNT))
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        // Before the input runs, so that its own values are not counted.
        let row_count_max = self.row_count_by_bytes();
        let (batch, at) = loop {
            match self.rest.take() {
                Some((batch, at)) if at < batch.row_count => break (batch, at),
                _ => match self.input.next(cx).await? {
                    Some(batch) => self.rest = Some((batch, 0)),
                    None => return Ok(None),
                },
            }
        };
        let mut row_count = row_count_max.min(batch.row_count - at);
        if let Some(by_time) = &mut self.by_time {
            // As if the piece had taken more than a whole turn: it may have.
            cx.charge(POLL_BUDGET_BYTES as usize + 1).await?;
            row_count = row_count.min(by_time.next_row_count(cx.now()));
        }
        let piece = batch.slice(at, row_count);
        self.rest = Some((batch, at + row_count));
        self.last_piece =
            Some(Piece { row_count, row_count_max, produced_bytes: self.governor.produced_bytes() });
        Ok(Some(piece))
    }
}

impl Operator for SmallBatches {
    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        let (by_time, governor, first_row_count) = (self.by_time, &self.governor, self.first_row_count);
        split_under(cx, &mut self.input, move |input| SmallBatches {
            input,
            by_time,
            governor: governor.clone(),
            first_row_count,
            last_piece: None,
            rest: None,
        })
    }

    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
