//! Results as Arrow record batches. What the executor has in the right layout goes out without a copy: all types but
//! `numeric` without a modifier, `interval`, and NULLs of no type.
//!
//! | SQL | Arrow |
//! |---|---|
//! | `numeric` (any scale a value), arrays, `json`, `inet` and the like | Utf8, PostgreSQL's text; the field's metadata says the type: `orrery.type = integer[]` |
//! | `numeric(p,s)` | Decimal128(p, s) |
//! | `vector`, `halfvec` | lists of Float32, of a fixed size if the type has one; with `orrery.type` |
//! | `interval` | Interval(MonthDayNano) |
//! | `uuid` | FixedSizeBinary(16), Arrow's extension type `arrow.uuid` |
//! | `timestamp`, `timestamptz` | Timestamp(µs), the latter of zone UTC |
//! | the others | their namesakes |

use crate::stream::RowStream;
use crate::types::Field;
use arrow_array::{ArrayRef, RecordBatch, RecordBatchOptions, RecordBatchReader};
use arrow_schema::{ArrowError, Schema, SchemaRef};
pub(crate) use orrery_arrow::column_out;
use orrery_base::{Error, Result};
use orrery_types::columns::Batch;
use std::sync::Arc;

/// A result as Arrow's own reader: a schema, then record batches as they come. `Send`.
pub struct ArrowReader {
    pub(crate) rows: RowStream,
    schema: SchemaRef,
    /// Whoever reads it knows no infinite times.
    is_foreign: bool,
}

impl RowStream {
    /// The rows as Arrow record batches.
    ///
    /// ```
    /// # fn main() -> orrerydb::Result<()> {
    /// # let db = orrerydb::Database::in_memory()?;
    /// # let mut connection = db.connect();
    /// let rows = connection.query("select n, n * 1.5 as x from generate_series(1, 5000) as s(n)", &[])?;
    /// let mut row_count = 0;
    /// for batch in rows.into_arrow() {
    ///     row_count += batch.expect("a batch").num_rows();
    /// }
    /// assert_eq!(row_count, 5000);
    /// # Ok(())
    /// # }
    /// ```
    pub fn into_arrow(self) -> ArrowReader {
        let schema = schema_of(self.fields());
        ArrowReader { rows: self, schema, is_foreign: false }
    }
}

impl ArrowReader {
    /// For other libraries: `infinity`, which is the end of the range in a column of dates or times, is an error (22008), as they would take it
    /// for a day.
    #[must_use]
    pub fn for_others(self) -> ArrowReader {
        ArrowReader { is_foreign: true, ..self }
    }

    /// The next record batch. Errors: what the query meets.
    pub fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        let Some(batch) = self.rows.next_batch()? else { return Ok(None) };
        if self.is_foreign {
            batch.columns.iter().zip(&**self.rows.fields()).try_for_each(refuse_infinity)?;
        }
        record_batch(&batch, self.rows.fields(), &self.schema).map(Some)
    }
}

impl Iterator for ArrowReader {
    type Item = Result<RecordBatch, ArrowError>;
    fn next(&mut self) -> Option<Self::Item> {
        self.next_batch().map_err(|error| ArrowError::ExternalError(Box::new(error))).transpose()
    }
}

impl RecordBatchReader for ArrowReader {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }
}

/// Errors: 22008.
pub(crate) fn refuse_infinity((column, field): (&ArrayRef, &Field)) -> Result<()> {
    orrery_arrow::refuse_infinity(column, &field.name, field.ty.to_engine())
}

pub(crate) fn schema_of(fields: &[Field]) -> SchemaRef {
    let field =
        |field: &Field| orrery_arrow::field_out(&field.name, field.ty.to_engine(), || field.ty.name());
    Arc::new(Schema::new(fields.iter().map(field).collect::<Vec<_>>()))
}

fn record_batch(batch: &Batch, fields: &[Field], schema: &SchemaRef) -> Result<RecordBatch> {
    let columns =
        batch.columns.iter().zip(fields).map(|(column, field)| column_out(column, field.ty.to_engine()));
    let columns = columns.collect::<Result<Vec<_>>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.row_count));
    RecordBatch::try_new_with_options(schema.clone(), columns, &options)
        .map_err(|error| Error::internal(error.to_string()))
}
