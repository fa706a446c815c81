//! Counts the rows of key ranges in the statement's snapshot. Without a condition it decodes none, and takes a column leaf in one step.

use crate::Shared;
use crate::scan::RowDecoder;
use orrery_base::kv::{ColumnRun, Flow, KeyRange, ReadMode, RowRef, RowSink};
use orrery_base::long_values::ColumnSet;
use orrery_base::prefetch::Ahead;
use orrery_base::{Cx, Result, TreeId};
use orrery_expr::{Expr, eval};
use orrery_types::catalog::Table;

pub(super) struct RowCounter<'a> {
    runtime: &'a Shared,
    /// What every row must satisfy, over the decoder's columns.
    condition: Option<(Expr, RowDecoder)>,
    count_max: u64,
    /// `None` once it has given up.
    count: Option<u64>,
}

impl<'a> RowCounter<'a> {
    pub(super) fn new(runtime: &'a Shared) -> Self {
        RowCounter { runtime, condition: None, count_max: u64::MAX, count: Some(0) }
    }

    /// Gives up at the first row that fails a scan's filter, which is over these columns of the table.
    pub(super) fn requiring(self, table: &Table, columns: &[usize], filter: &Expr) -> Self {
        let mut read = Vec::new();
        eval::each_column(filter, &mut |id| read.push(id));
        read.sort_unstable();
        read.dedup();
        let filter = filter.clone().replace_columns(&|id| {
            let ty = crate::scan::column_type(table, columns[id]);
            Some(Expr::Column { id: read.binary_search(&id).ok()?, ty })
        });
        let decoder = RowDecoder::new(table, read.iter().map(|id| columns[*id]).collect(), None);
        RowCounter { condition: Some((filter, decoder)), ..self }
    }

    /// Gives up when there are more rows than this.
    pub(super) fn up_to(self, count_max: u64) -> Self {
        RowCounter { count_max, ..self }
    }

    /// `None` if it gave up. Errors: those of a scan.
    pub(super) async fn count(mut self, cx: &Cx, tree: TreeId, ranges: &[KeyRange]) -> Result<Option<u64>> {
        for range in ranges {
            let mut scan = self.runtime.context.txn.scan(tree, range.clone(), ReadMode::Snapshot, false)?;
            while self.count.is_some() && scan.next_batch(cx, &mut self).await? {}
        }
        Ok(self.count)
    }

    fn add(&mut self, row_count: usize) -> Flow {
        self.count = self.count.map(|it| it + row_count as u64).filter(|it| *it <= self.count_max);
        if self.count.is_some() { Flow::More } else { Flow::Full }
    }
}

impl RowSink for RowCounter<'_> {
    fn wanted_columns(&self) -> ColumnSet {
        self.condition.as_ref().map_or(ColumnSet::NONE, |(_, decoder)| decoder.wanted_columns())
    }

    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        if let Some((filter, decoder)) = &mut self.condition {
            let context = self.runtime.eval();
            decoder.push(rows, &|row, key| rows[row].key_into(key), &context)?;
            let mask = eval::filter_mask(filter, &decoder.finish()?.columns, rows.len(), &context);
            self.count.take_if(|_| !mask.is_ok_and(|it| it.true_count() == rows.len()));
        }
        Ok(self.add(rows.len()))
    }

    fn values(&mut self, values: &[&[u8]], _: Ahead) -> Result<Flow> {
        Ok(self.add(values.len()))
    }

    fn columns(&mut self, run: ColumnRun<'_>) -> Result<Flow> {
        let added = run.changes.iter().filter(|it| it.new.is_some()).count();
        Ok(self.add(run.rows.len() + added - run.changes.iter().filter(|it| it.replaces).count()))
    }

    fn wanted_fields(&self, _directory: &[u8]) -> Option<&[usize]> {
        Some(&[])
    }

    fn wanted_column_rows(&self) -> usize {
        if self.condition.is_some() { 0 } else { orrery_column::ROW_COUNT_MAX }
    }

    fn is_query(&self) -> bool {
        false
    }

    fn wants_keys(&self) -> bool {
        self.condition.is_some()
    }

    fn wanted_bytes(&self) -> usize {
        0
    }
}
