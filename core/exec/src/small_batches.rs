//! An input in small batches, for operators that compute what may take long: between two batches they yield, and check whether
//! the statement was cancelled.
//!
//! How long a row takes nobody knows before: the pieces begin small, and grow or shrink by how long the last one took.

use super::Batch;
use super::query::{BoxOperator, Operator};
use orrery_base::limits::POLL_BUDGET_BYTES;
use orrery_base::time::Micros;
use orrery_base::{BoxFuture, Cx, Result};

/// A piece that takes less may be larger.
const QUICK_MICROS: u64 = 1000;
/// One that takes more must be smaller.
const SLOW_MICROS: u64 = 4000;
/// Pieces may begin and grow by this factor below and above what was asked for.
const SPREAD: usize = 4;

/// See the module.
pub struct SmallBatches {
    input: BoxOperator,
    row_count: usize,
    row_count_max: usize,
    /// When the last piece began.
    begun: Option<Micros>,
    /// What is left to give, from this row on.
    rest: Option<(Batch, usize)>,
}

impl SmallBatches {
    /// The rows of `input`, about so many at once.
    pub fn new(input: BoxOperator, row_count: usize) -> Self {
        SmallBatches {
            input,
            row_count: (row_count / SPREAD).max(1),
            row_count_max: row_count * SPREAD,
            begun: None,
            rest: None,
        }
    }

    fn keep_pace(&mut self, now: Micros) {
        let taken = self.begun.replace(now).map_or(SLOW_MICROS, |begun| now.saturating_sub(begun));
        if taken > SLOW_MICROS {
            self.row_count = (self.row_count / SPREAD).max(1);
        } else if taken < QUICK_MICROS {
            self.row_count = (self.row_count * 2).min(self.row_count_max);
        }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        loop {
            if self.rest.as_ref().is_some_and(|(batch, at)| *at < batch.row_count) {
                // As if the piece had taken more than a whole turn: it may have.
                cx.charge(POLL_BUDGET_BYTES as usize + 1).await?;
                self.keep_pace(cx.now());
            }
            if let Some((batch, at)) = &mut self.rest
                && *at < batch.row_count
            {
                let row_count = self.row_count.min(batch.row_count - *at);
                let columns = batch.columns.iter().map(|column| column.slice(*at, row_count)).collect();
                *at += row_count;
                return Ok(Some(Batch { columns, row_count }));
            }
            let Some(batch) = self.input.next(cx).await? else { return Ok(None) };
            self.rest = Some((batch, 0));
        }
    }
}

impl Operator for SmallBatches {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
