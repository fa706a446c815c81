//! Reads a system relation: slices of the columns that the plan holds, so nothing is copied but what a runtime filter keeps.

use super::Batch;
use super::filter::select;
use super::query::{Operator, Place};
use super::runtime_filters;
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_plan::catalog_rows::CatalogRows;
use std::sync::Arc;

/// See the module.
pub struct CatalogScan {
    rows: Arc<CatalogRows>,
    columns: Vec<usize>,
    done_count: usize,
    place: Place,
}

impl CatalogScan {
    /// These columns of `rows`.
    pub fn new(rows: Arc<CatalogRows>, columns: Vec<usize>, place: Place) -> Self {
        CatalogScan { rows, columns, done_count: 0, place }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let sets = self.place.shared.runtime_filters.to_scan(self.place.number);
        while self.done_count < self.rows.row_count {
            let row_count = (self.rows.row_count - self.done_count).min(BATCH_ROW_COUNT);
            cx.charge(8 * row_count).await?;
            let slice = |&column: &usize| self.rows.arrays[column].slice(self.done_count, row_count);
            let batch = Batch { columns: self.columns.iter().map(slice).collect(), row_count };
            self.done_count += row_count;
            let kept = select(&batch, &runtime_filters::mask(&sets, &batch.columns, row_count)?)?;
            if kept.row_count > 0 {
                return Ok(Some(kept));
            }
        }
        Ok(None)
    }
}

impl Operator for CatalogScan {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
