//! The rows of a [`Series`] for one set of arguments.

use super::progress::Progress;
use crate::{Batch, ExecContext};
use orrery_base::Result;
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_plan::Series;
use orrery_types::SqlType;
use orrery_types::columns::ColumnBuilder;
use orrery_types::datum::Datum;

/// The default has ended.
#[derive(Default)]
pub(super) struct Rows {
    /// Of each call; `None` once it has ended.
    calls: Vec<Option<Progress>>,
    given_count: i64,
}

/// A batch that is being filled.
pub(super) struct Output<'t> {
    types: &'t [SqlType],
    columns: Vec<ColumnBuilder>,
    pub(super) row_count: usize,
}

impl Rows {
    /// `args` are those of all calls, one after another.
    pub(super) fn begin(series: &Series, mut args: &[Datum], context: &ExecContext) -> Result<Rows> {
        let mut calls = Vec::with_capacity(series.calls.len());
        for call in &series.calls {
            let own = args.split_off(..call.args.len()).expect("each argument has a value");
            calls.push(Progress::begin(call, own, context).map_err(|error| error.at(call.position))?);
        }
        Ok(Rows { calls, given_count: 0 })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.calls.iter().all(Option::is_none)
    }

    /// Appends rows until they end, or `output` is full or has `row_count_max`.
    pub(super) fn fill(
        &mut self,
        series: &Series,
        output: &mut Output<'_>,
        row_count_max: usize,
    ) -> Result<()> {
        // A lone column needs no padding, and a long series takes half the time without it.
        if let ([call], [column]) = (&mut self.calls[..], &mut output.columns[..]) {
            while let Some(progress) = call
                && column.len() < row_count_max.min(BATCH_ROW_COUNT)
                && column.byte_count() < BATCH_BYTES
            {
                if !progress
                    .push(output.types[0], column)
                    .map_err(|error| error.at(series.calls[0].position))?
                {
                    *call = None;
                }
            }
            output.row_count = column.len();
            return Ok(());
        }
        while !self.has_ended() && output.row_count < row_count_max && !output.is_full() {
            let mut has_value = false;
            for (index, (call, column)) in self.calls.iter_mut().zip(&mut output.columns).enumerate() {
                if let Some(progress) = call
                    && !progress
                        .push(output.types[index], column)
                        .map_err(|error| error.at(series.calls[index].position))?
                {
                    *call = None;
                }
                has_value |= column.len() > output.row_count;
            }
            if has_value {
                output.row_count += 1;
                self.given_count += 1;
                if series.has_ordinality {
                    output.columns[self.calls.len()].push(&Datum::Int8(self.given_count))?;
                }
                // The calls that have ended are a row behind.
                output
                    .columns
                    .iter_mut()
                    .filter(|column| column.len() < output.row_count)
                    .for_each(ColumnBuilder::push_null);
            }
        }
        Ok(())
    }
}

impl<'t> Output<'t> {
    pub(super) fn new(types: &'t [SqlType]) -> Self {
        // Most calls give a few rows.
        Output { types, columns: types.iter().map(|ty| ColumnBuilder::new(*ty, 16)).collect(), row_count: 0 }
    }

    pub(super) fn byte_count(&self) -> usize {
        self.columns.iter().map(ColumnBuilder::byte_count).sum()
    }

    pub(super) fn is_full(&self) -> bool {
        self.row_count >= BATCH_ROW_COUNT || self.byte_count() >= BATCH_BYTES
    }

    /// `None` if it has no rows.
    pub(super) fn finish(self) -> Result<Option<Batch>> {
        if self.row_count == 0 {
            return Ok(None);
        }
        let columns = self.columns.into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?;
        Ok(Some(Batch { columns, row_count: self.row_count }))
    }
}
