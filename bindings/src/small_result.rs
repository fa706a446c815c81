//! The whole result of a statement that touched few rows.

use orrery_engine::{OwnedRows, RowSet, Tag};
use orrery_types::text::FormatSettings;

use crate::stream::Link;
use crate::{Field, Result, RowRef, RowStream, Statement};

/// What [`Connection::try_small`](crate::Connection::try_small) gives. It does not borrow the connection.
pub struct SmallResult {
    rows: OwnedRows,
    command: &'static str,
    next: usize,
}

impl SmallResult {
    pub(crate) fn new(statement: &Statement, rows: &RowSet<'_>) -> Self {
        SmallResult { rows: rows.copied(), command: statement.0.command().unwrap_or_default(), next: 0 }
    }

    /// How many rows the statement gave or changed.
    pub fn row_count(&self) -> u64 {
        self.rows.view().row_count() as u64
    }

    /// Whether the statement is a query, or has RETURNING.
    pub fn gives_rows(&self) -> bool {
        self.rows.view().fields().is_some()
    }

    /// Whether the statement names one row by its key.
    pub fn is_point(&self) -> bool {
        self.rows.view().is_point()
    }

    /// The columns.
    pub fn fields(&self) -> Vec<Field> {
        Field::list(self.rows.view().fields().unwrap_or_default().to_vec())
    }

    /// Hands the next row, in place, to `read`; `None` at the end. Errors: those of [`RowRef`]'s getters.
    #[inline]
    pub fn next_row<T>(&mut self, read: impl FnOnce(&RowRef<'_>) -> T) -> Result<Option<T>> {
        let Some(row) = self.rows.view().row(self.next) else { return Ok(None) };
        self.next += 1;
        let row = RowRef::of_result(&row);
        let value = read(&row);
        row.finish().map(|()| Some(value))
    }

    pub(crate) fn stream(&self, link: Link, format: FormatSettings) -> Result<RowStream> {
        let rows = self.rows.view();
        let tag = Tag { command: self.command, row_count: Some(self.row_count()), notice: None };
        Ok(RowStream::finished(
            link,
            rows.fields().unwrap_or_default().to_vec(),
            rows.batch(self.next)?.into_iter().collect(),
            tag,
            format,
        ))
    }
}
