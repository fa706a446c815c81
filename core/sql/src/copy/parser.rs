//! Turns the records of a COPY into columns. It has no state, so batches can be parsed on any thread.

use super::bad_file;
use super::cells::Cells;
use crate::bind::{CopyFormat, CopyFrom};
use orrery_base::{Error, Governor, Result, Subject, limits};
use orrery_types::SqlType;
use orrery_types::columns::ColumnBuilder;
use orrery_types::datum::Datum;
use orrery_types::parsing_size::parsing_bytes;
use orrery_types::text::{self, FormatSettings};
use std::sync::Arc;

/// Batches that are parsed ahead of the one that is inserted, at most.
const AHEAD_COUNT_MAX: usize = 8;
/// Bytes that they may take beyond their text.
const AHEAD_BYTES_MAX: usize = 8 << 20;

/// Records that wait to be parsed.
#[derive(Default)]
pub(super) struct Lines {
    bytes: Vec<u8>,
    /// Where each ends, and the line on which it begins.
    records: Vec<(usize, u64)>,
}

impl Lines {
    pub(super) fn push(&mut self, record: &[u8], line: u64) {
        self.bytes.extend_from_slice(record);
        self.records.push((self.bytes.len(), line));
    }
}

/// How a column of the text is read.
struct Input {
    name: String,
    ty: SqlType,
    force_null: bool,
    force_not_null: bool,
}

pub(super) struct Parser {
    table: String,
    format: CopyFormat,
    columns: Vec<Input>,
    settings: FormatSettings,
    governor: Arc<Governor>,
}

impl Parser {
    pub(super) fn new(copy: &CopyFrom, settings: FormatSettings, governor: Arc<Governor>) -> Parser {
        let input = |(at, &ordinal): (usize, &usize)| {
            let (column, forced) =
                (&copy.table.columns[ordinal], copy.forced.get(&at).copied().unwrap_or_default());
            let ty = if copy.read.contains_key(&at) { SqlType::Text } else { column.assigned() };
            Input { name: column.name.clone(), ty, force_null: forced.null, force_not_null: forced.not_null }
        };
        let columns = copy.columns.iter().enumerate().map(input).collect();
        Parser { table: copy.table.name.clone(), format: copy.format.clone(), columns, settings, governor }
    }

    /// How many batches may be parsed ahead (I7).
    pub(super) fn batches_ahead(&self) -> usize {
        let width = |it: &Input| {
            if let SqlType::Char(Some(limit)) = it.ty { limit as usize } else { size_of::<i128>() }
        };
        let row_bytes = self.columns.iter().map(width).fold(1, usize::saturating_add);
        AHEAD_COUNT_MAX.min(AHEAD_BYTES_MAX / limits::BATCH_ROW_COUNT / row_bytes)
    }

    /// Appends a row for each record. Errors, with their lines: 22021, 22P04, those of the columns' types.
    pub(super) fn parse(&self, lines: &Lines, columns: &mut [ColumnBuilder]) -> Result<()> {
        let (mut cells, mut start) = (Cells::default(), 0);
        for &(end, line) in &lines.records {
            self.parse_row(&lines.bytes[start..end], &mut cells, columns)
                .map_err(|it| self.in_line(it, line))?;
            start = end;
        }
        Ok(())
    }

    fn parse_row(&self, record: &[u8], cells: &mut Cells, columns: &mut [ColumnBuilder]) -> Result<()> {
        let record = self.split(record, cells)?;
        for (at, (input, builder)) in self.columns.iter().zip(columns).enumerate() {
            match self.forced(input, cells.get(record, at)) {
                None => builder.push_null(),
                Some(cell) => self
                    .check_size(cell.as_bytes(), input.ty)
                    .and_then(|()| builder.push_parsed(cell, &input.ty, &self.settings))
                    .map_err(|error| in_column(error, &input.name, cell))?,
            }
        }
        Ok(())
    }

    /// Cuts a record into one value for each column, and returns its text. Errors: 22021, 22P04.
    pub(super) fn split<'r>(&self, record: &'r [u8], cells: &mut Cells) -> Result<&'r str> {
        let record = text::from_utf8(record)?;
        cells.split(record, &self.format)?;
        // The row of a table without columns is an empty line.
        let is_empty_line = || cells.len() == 1 && cells.get(record, 0).is_none_or(str::is_empty);
        if cells.len() > self.columns.len() && !is_empty_line() {
            return Err(bad_file("extra data after last expected column"));
        }
        if let Some(Input { name, .. }) = self.columns.get(cells.len()) {
            return Err(bad_file(format!("missing data for column \"{name}\"")));
        }
        Ok(record)
    }

    /// Applies FORCE_NULL and FORCE_NOT_NULL.
    fn forced<'c>(&'c self, input: &Input, cell: Option<&'c str>) -> Option<&'c str> {
        let null = self.format.null.as_str();
        match cell {
            Some(cell) if input.force_null && cell == null => None,
            None if input.force_not_null => Some(null),
            cell => cell,
        }
    }

    /// Reads one value of the column at this place in the text.
    pub(super) fn value(&self, place: usize, cell: Option<&str>) -> Result<Datum> {
        let input = &self.columns[place];
        let Some(cell) = self.forced(input, cell) else { return Ok(Datum::Null) };
        self.check_size(cell.as_bytes(), input.ty)?;
        text::parse_with(cell, input.ty, self.settings).map_err(|error| in_column(error, &input.name, cell))
    }

    /// Errors: 53200 if reading the value would take too much memory.
    #[inline]
    fn check_size(&self, value: &[u8], ty: SqlType) -> Result<()> {
        match parsing_bytes(value, ty) {
            0 => Ok(()),
            byte_count => self.governor.check_held(byte_count),
        }
    }

    /// Errors: 22P04 for other names than the columns', where HEADER MATCH asks.
    pub(super) fn check_header(&self, record: &[u8]) -> Result<()> {
        let (record, mut cells) = (text::from_utf8(record)?, Cells::default());
        cells.split(record, &self.format)?;
        if !self.format.header_match {
            return Ok(());
        }
        let (count, expected) = (cells.len(), self.columns.len());
        if count != expected {
            let message = format!("wrong number of fields in header line: got {count}, expected {expected}");
            return Err(bad_file(message));
        }
        for (at, Input { name, .. }) in self.columns.iter().enumerate() {
            let got = match cells.get(record, at) {
                Some(given) if given == name => continue,
                Some(given) => format!("\"{given}\""),
                None => format!("null value (\"{}\")", self.format.null),
            };
            let field = at + 1;
            let message =
                format!("column name mismatch in header line field {field}: got {got}, expected \"{name}\"");
            return Err(bad_file(message));
        }
        Ok(())
    }

    pub(super) fn in_line(&self, error: Error, line: u64) -> Error {
        let place = format!("COPY {}, line {line}", orrery_types::names::shown(&self.table));
        let (place, detail) = match error.detail() {
            Some(column) if column.starts_with(COLUMN) => (format!("{place}, {column}"), None),
            detail => (place, detail),
        };
        // Programs in the process see no context, so the detail says it too.
        let detail = detail.map_or_else(|| place.clone(), |detail| format!("{detail} ({place})"));
        error.moved_to(None).with_detail(detail).about(Subject::Context, place)
    }
}

/// How the place of a value begins.
const COLUMN: &str = "column ";
/// Bytes of a value that an error shows.
pub(super) const SHOWN_BYTES_MAX: usize = 100;

/// An error of one value says which, unless it has more to say.
fn in_column(error: Error, column: &str, cell: &str) -> Error {
    if error.detail().is_some() {
        return error;
    }
    let end = (0..=SHOWN_BYTES_MAX.min(cell.len())).rev().find(|&at| cell.is_char_boundary(at)).unwrap_or(0);
    let dots = if end < cell.len() { "..." } else { "" };
    error.with_detail(format!("{COLUMN}{column}: \"{}{dots}\"", &cell[..end]))
}
