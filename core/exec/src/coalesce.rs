//! An input whose short batches are merged, for an operator that pays much for each batch however few rows it has.
//!
//! A selective join gives a few rows for each batch that it reads. Rows keep their order, and an error comes after the rows before it.

use crate::Batch;
use crate::parallel::{Split, split_under};
use crate::query::{BoxOperator, Operator, batch_bytes};
use arrow_array::ArrayRef;
use arrow_schema::DataType;
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_types::kernels;

/// See the module.
pub struct Coalesce {
    input: BoxOperator,
    /// What the input answered after the rows that were given last.
    read_ahead: Option<Result<Option<Batch>>>,
}

impl Coalesce {
    pub fn new(input: BoxOperator) -> Self {
        Self { input, read_ahead: None }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let answer = match self.read_ahead.take() {
            Some(answer) => answer,
            None => self.input.next(cx).await,
        };
        let Some(first) = answer? else { return Ok(None) };
        let mut run = Run::of(first);
        while run.is_short() && self.read_ahead.is_none() {
            match self.input.next(cx).await {
                Ok(Some(batch)) if batch.row_count == 0 => {}
                Ok(Some(batch)) if run.has_room_for(&batch) => run.push(batch),
                answer => self.read_ahead = Some(answer),
            }
        }
        run.merged().map(Some)
    }
}

impl Operator for Coalesce {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }

    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        split_under(cx, &mut self.input, Coalesce::new)
    }
}

/// Consecutive batches that become one.
struct Run {
    first: Batch,
    others: Vec<Batch>,
    row_count: usize,
    bytes: usize,
}

impl Run {
    fn of(first: Batch) -> Self {
        Self { row_count: first.row_count, bytes: batch_bytes(&first), first, others: Vec::new() }
    }

    /// Whether more rows are worth a copy of these. Each batch has dictionaries of its own, so one that has any stays as it is.
    fn is_short(&self) -> bool {
        let is_dictionary = |column: &ArrayRef| matches!(column.data_type(), DataType::Dictionary(..));
        (1..BATCH_ROW_COUNT / 2).contains(&self.row_count) && !self.first.columns.iter().any(is_dictionary)
    }

    fn has_room_for(&self, batch: &Batch) -> bool {
        let mut pairs = self.first.columns.iter().zip(&batch.columns);
        self.row_count + batch.row_count <= BATCH_ROW_COUNT
            && self.bytes + batch_bytes(batch) <= BATCH_BYTES
            && pairs.all(|(ours, theirs)| ours.data_type() == theirs.data_type())
    }

    fn push(&mut self, batch: Batch) {
        self.row_count += batch.row_count;
        self.bytes += batch_bytes(&batch);
        self.others.push(batch);
    }

    fn merged(self) -> Result<Batch> {
        if self.others.is_empty() {
            return Ok(self.first);
        }
        let whole_column = |column: usize| {
            let batches = std::iter::once(&self.first).chain(&self.others);
            kernels::concat(&Vec::from_iter(batches.map(|batch| &*batch.columns[column])))
        };
        let columns = (0..self.first.columns.len()).map(whole_column).collect::<Result<_>>()?;
        Ok(Batch { columns, row_count: self.row_count })
    }
}
