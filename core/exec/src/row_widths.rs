//! The bytes of each row of a batch. A join may repeat one row thousands of times, so it cuts its output by these.

use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_expr::eval::sizes::{variable_bytes, variable_part};
use orrery_types::columns::Batch;

/// A full batch of rows up to this width is small enough.
const NARROW_BYTES_MAX: usize = 2 * BATCH_BYTES / BATCH_ROW_COUNT;

/// Empty if all rows are narrow.
#[derive(Default)]
pub struct RowWidths(Vec<u32>);

impl RowWidths {
    pub fn of(batch: &Batch) -> Self {
        if batch.columns.iter().map(variable_bytes).sum::<usize>() <= NARROW_BYTES_MAX {
            return RowWidths::default();
        }
        let lengths = || {
            let offsets = batch.columns.iter().filter_map(|column| Some(variable_part(&**column)?.0));
            offsets.map(|ends| ends.iter().zip(&ends[1..]).map(|(start, end)| (end - start) as u32))
        };
        if lengths().map(|column| column.max().unwrap_or(0) as usize).sum::<usize>() <= NARROW_BYTES_MAX {
            return RowWidths::default();
        }
        let mut widths = vec![0_u32; batch.row_count];
        for column in lengths() {
            widths.iter_mut().zip(column).for_each(|(width, length)| *width = width.saturating_add(length));
        }
        RowWidths(widths)
    }

    pub fn are_narrow(&self) -> bool {
        self.0.is_empty()
    }

    /// Bytes of a row; 0 if all are narrow, or if there is no such row.
    #[inline]
    pub fn get(&self, row: usize) -> usize {
        self.0.get(row).map_or(0, |width| *width as usize)
    }
}
