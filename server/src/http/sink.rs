//! Where the results of a request's statements go.

use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Field, Notice, Rows, Tag};
use orrery_types::columns::{Batch, datum_at};
use orrery_types::datum::Datum;

/// An answer that is one document is held until its transaction has committed.
const DOCUMENT_BYTES_MAX: usize = 64 << 20;

/// Takes for each statement [`Sink::begin`], any number of [`Sink::rows`], and [`Sink::end`].
pub(super) trait Sink: Send {
    fn begin(&mut self, _fields: &[Field]) -> Result<()> {
        Ok(())
    }

    fn rows(&mut self, of: &mut Rows, batch: &Batch) -> impl Future<Output = Result<()>> + Send;

    fn end(&mut self, _tag: &Tag, _notices: &[Notice]) {}

    /// Whether it takes no further row of this statement.
    fn is_truncated(&self) -> bool {
        false
    }
}

/// Keeps the first value of a result.
#[derive(Default)]
pub(super) struct FirstValue(pub(super) Option<Datum>);

impl Sink for FirstValue {
    async fn rows(&mut self, of: &mut Rows, batch: &Batch) -> Result<()> {
        if let (None, 1.., [column, ..]) = (&self.0, batch.row_count, &batch.columns[..]) {
            self.0 = Some(datum_at(&**column, of.fields()[0].ty, 0)?);
        }
        Ok(())
    }
}

/// Errors: 54000.
pub(super) fn check_document(byte_count: usize) -> Result<()> {
    if byte_count > DOCUMENT_BYTES_MAX {
        let message = format!("the answer would be larger than {} MiB", DOCUMENT_BYTES_MAX >> 20);
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(())
}
