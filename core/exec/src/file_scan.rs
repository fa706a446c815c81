//! Reads files as a table, through the host's reader ([`orrery_plan::external`]).

use super::Batch;
use super::query::{Operator, Place};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::eval;
use orrery_plan::external::{Condition, FileRows, FileScan};
use orrery_plan::optimize::file_condition;
use std::sync::Arc;

/// See the module.
pub struct FileReader {
    scan: Arc<FileScan>,
    columns: Vec<usize>,
    rows: Option<Box<dyn FileRows>>,
    place: Place,
}

impl FileReader {
    /// These columns of the files.
    pub fn new(scan: Arc<FileScan>, columns: Vec<usize>, place: Place) -> Self {
        FileReader { scan, columns, rows: None, place }
    }

    fn start(&self) -> Box<dyn FileRows> {
        // A value that cannot be computed is left to the filter, which reports it only if there is a row.
        let value = |expr: &_| eval::constant(expr, &self.place.eval()).ok();
        let condition = self.scan.pushed.as_ref().and_then(|it| file_condition(it, &value));
        let settings = self.place.shared.context.settings();
        self.scan.table.clone().scan(
            &self.columns,
            condition.unwrap_or(Condition::TRUE),
            settings,
            self.place.shared.context.governor.clone(),
        )
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let rows = self.rows.take().unwrap_or_else(|| self.start());
        let batch = next_file_batch(cx, &mut **self.rows.insert(rows)).await?;
        self.place.scanned(batch.as_ref().map_or(0, |it| it.row_count));
        Ok(batch)
    }
}

impl Operator for FileReader {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }

    fn split<'a>(&'a mut self, _: &'a Cx) -> crate::parallel::Split<'a> {
        let parts = if self.rows.is_none() { self.scan.table.parts() } else { Vec::new() };
        let morsels = Vec::from_iter(parts.into_iter().map(|table| {
            let scan = Arc::new(FileScan { table, ..FileScan::clone(&self.scan) });
            Box::new(FileReader::new(scan, self.columns.clone(), self.place.clone())) as _
        }));
        Box::pin(std::future::ready(Ok((!morsels.is_empty()).then_some(morsels))))
    }
}

/// The next batch that has rows. It gives way before each read, which blocks: a server then moves the task off its runtime's thread.
pub async fn next_file_batch(cx: &Cx, rows: &mut dyn FileRows) -> Result<Option<Batch>> {
    loop {
        cx.yield_now().await;
        cx.check_cancel()?;
        match rows.next_batch()? {
            Some(batch) if batch.row_count == 0 => {}
            batch => return Ok(batch),
        }
    }
}
