//! Reads some columns of a scan's rows as batches, for work outside a plan that does not care about their order.

use super::RowDecoder;
use super::columns::{ColumnScan, fits};
use crate::Batch;
use crate::query::Shared;
use orrery_base::kv::{ColumnRun, Flow, RowRef, RowSink, Scan};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::long_values::ColumnSet;
use orrery_base::{Cx, Result};
use orrery_column::Block;
use orrery_types::catalog::Table;
use std::sync::Arc;

pub(crate) struct UnorderedScan {
    /// `None` after its end.
    scan: Option<Box<dyn Scan>>,
    sink: Sink,
}

struct Sink {
    runtime: Arc<Shared>,
    of_rows: RowDecoder,
    of_columns: ColumnScan,
    ready: Vec<Batch>,
}

impl UnorderedScan {
    pub(crate) fn new(
        scan: Box<dyn Scan>,
        table: &Table,
        ordinals: Vec<usize>,
        runtime: Arc<Shared>,
    ) -> Self {
        let of_columns =
            ColumnScan::new(table, (&ordinals, &[]), (None, Vec::new()), BATCH_ROW_COUNT, &runtime.eval());
        let of_rows = RowDecoder::new(table, ordinals, None);
        UnorderedScan { scan: Some(scan), sink: Sink { runtime, of_rows, of_columns, ready: Vec::new() } }
    }

    /// No batch is empty.
    pub(crate) async fn next(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        while let Some(scan) = self.scan.as_mut().filter(|_| self.sink.ready.is_empty()) {
            if !scan.next_batch(cx, &mut self.sink).await? {
                self.scan = None;
            }
            self.sink.ready.push(self.sink.of_rows.finish()?);
            self.sink.ready.retain(|batch| batch.row_count > 0);
        }
        Ok(self.sink.ready.pop())
    }
}

impl RowSink for Sink {
    fn wanted_columns(&self) -> ColumnSet {
        self.of_rows.wanted_columns()
    }

    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        self.of_rows.push(rows, &|row, key| rows[row].key_into(key), &self.runtime.eval())?;
        Ok(self.of_rows.flow())
    }

    fn columns(&mut self, run: ColumnRun<'_>) -> Result<Flow> {
        self.ready.push(self.of_columns.read(&run, &self.runtime.eval())?);
        Ok(Flow::Full)
    }

    fn wanted_column_rows(&self) -> usize {
        BATCH_ROW_COUNT
    }

    fn wanted_fields(&self, directory: &[u8]) -> Option<&[usize]> {
        fits(&self.of_rows.layout, Block::new(directory)).then_some(&self.of_rows.columns)
    }

    fn is_query(&self) -> bool {
        false
    }
}
