//! An Arrow IPC file (Feather 2) or stream as a [`Source`]. One record batch is in memory at a time.

use crate::columns::Columns;
use crate::damage::guarded;
use crate::ipc_messages::Batches;
use arrow_array::RecordBatch;
use orrery_base::Result;
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_files::pruning::Keep;
use orrery_files::{Input, Source};
use orrery_plan::Field;
use orrery_plan::external::FileRows;
use orrery_types::SqlType;
use orrery_types::columns::Batch;
use orrery_types::text::FormatSettings;

/// The footer does not count rows, so the planner gets the file's size divided by this for each column.
const VALUE_BYTES: f64 = 8.0;

struct ArrowFile {
    reader: Batches,
    columns: Columns,
    byte_count: u64,
}

pub(crate) fn open(file: Input, name: &str, truncates_nanoseconds: bool) -> Result<Box<dyn Source>> {
    let byte_count = file.byte_count().unwrap_or(0);
    let reader = guarded(name, || Batches::open(file))?;
    let columns = Columns::of(&reader.schema, name, truncates_nanoseconds);
    Ok(Box::new(ArrowFile { reader, columns, byte_count }))
}

impl Source for ArrowFile {
    fn columns(&self) -> &[Field] {
        &self.columns.fields
    }

    fn check_column(&self, place: usize) -> Result<()> {
        self.columns.plain(place).map(drop)
    }

    fn row_estimate(&self) -> f64 {
        self.byte_count as f64 / (VALUE_BYTES * self.columns.fields.len().max(1) as f64)
    }

    fn read(
        self: Box<Self>,
        wanted: &[(usize, SqlType)],
        _: Keep<'_>,
        settings: FormatSettings,
    ) -> Result<Box<dyn FileRows>> {
        let rest = Batch { columns: Vec::new(), row_count: 0 };
        Ok(Box::new(ArrowRows { file: *self, wanted: wanted.to_vec(), settings, batch_count: 0, rest }))
    }
}

struct ArrowRows {
    file: ArrowFile,
    wanted: Vec<(usize, SqlType)>,
    settings: FormatSettings,
    batch_count: u64,
    /// The rows of the last record batch that were not given yet.
    rest: Batch,
}

impl ArrowRows {
    fn converted(&self, batch: &RecordBatch, part: &str) -> Result<Batch> {
        let column = |&wanted: &(usize, SqlType)| {
            self.file.columns.convert(wanted, batch.column(wanted.0), part, self.settings)
        };
        Ok(Batch {
            columns: self.wanted.iter().map(column).collect::<Result<_>>()?,
            row_count: batch.num_rows(),
        })
    }
}

impl FileRows for ArrowRows {
    fn next_batch(&mut self) -> Result<Option<Batch>> {
        if self.rest.row_count == 0 {
            let part = format!("{}, record batch {}", self.file.columns.file_name, self.batch_count);
            self.batch_count += 1;
            let Some(batch) = guarded(&part, || self.file.reader.next_batch())? else { return Ok(None) };
            self.rest = self.converted(&batch, &part)?;
        }
        let count = self.rest.row_count.min(BATCH_ROW_COUNT);
        let batch = self.rest.slice(0, count);
        self.rest = self.rest.slice(count, self.rest.row_count - count);
        Ok(Some(batch))
    }
}
