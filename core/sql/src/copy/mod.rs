//! COPY … FROM: text arriving in pieces becomes rows, inserted batch by batch by the same code as INSERT. COPY … TO is in `out.rs`.

mod out;
mod records;
mod tuples;

use crate::binary;
use crate::bind::CopyFrom;

use orrery_base::{Cx, Error, Result, SqlState, Subject, limits};
use orrery_exec as exec;
use orrery_exec::{Batch, ExecContext};
use orrery_expr::Expr;
use orrery_plan::{Field, Insert, Op, Plan, PlanNode};
use orrery_types::SqlType;
use orrery_types::catalog::Catalog;
use orrery_types::columns::ColumnBuilder;
use orrery_types::encodings::Charset;
use orrery_types::text;
pub use out::{CopyData, CopyOut};
use records::{Cells, Records};
use std::sync::Arc;
use tuples::Tuples;

/// A COPY under way.
pub struct CopyIn {
    copy: CopyFrom,
    context: ExecContext,
    /// INSERT of one row: what the text gives are its parameters.
    insert: Insert,
    records: Records,
    cells: Cells,
    tuples: Tuples,
    charset: Charset,
    catalog: Arc<Catalog>,
    /// The rows that are not inserted yet, by column of the text.
    columns: Vec<ColumnBuilder>,
    pending_count: usize,

    line: u64,
    row_count: u64,
    skip_header: bool,
}

impl CopyIn {
    /// Starts one. The context's transaction and settings are the statement's.
    pub fn new(
        mut copy: CopyFrom,
        mut context: ExecContext,
        catalog: Arc<Catalog>,
        client_encoding: Charset,
    ) -> Self {
        let charset = *copy.format.encoding.get_or_insert(client_encoding);
        if copy.table.foreign_keys.iter().any(|key| key.target == copy.table.id.0)
            || copy.relations.iter().any(|it| it.all_triggers().next().is_some())
        {
            // A row may refer to one of a later batch, and AFTER triggers fire when all rows are in.
            context.parts = Some(Arc::default());
        }
        let (records, skip_header) = (Records::new(copy.format.clone()), copy.format.header);
        CopyIn {
            insert: insert_of(&copy),
            columns: builders_of(&copy),
            cells: Cells::default(),
            tuples: Tuples::default(),
            charset,
            catalog,
            pending_count: 0,

            copy,
            context,
            records,
            line: 0,
            row_count: 0,
            skip_header,
        }
    }

    /// Takes the next bytes of the text, cut anywhere. Errors: 22P04 for text that is no such file, 22P02 and the like for
    /// values, those of INSERT; the COPY is over then. Suspends for pages, locks and budget.
    pub async fn write(&mut self, cx: &Cx, bytes: &[u8]) -> Result<()> {
        if self.copy.format.binary {
            return self.take_tuples(cx, bytes).await;
        }
        self.records.push(bytes).map_err(|error| self.in_line(error, self.records.line()))?;
        self.take_records(cx).await
    }

    /// The columns that [`CopyIn::write_batch`] takes.
    pub fn fields(&self) -> Vec<Field> {
        let field = |(place, &ordinal): (usize, &usize)| {
            let column = &self.copy.table.columns[ordinal];
            let ty = if self.copy.read.contains_key(&place) { SqlType::Text } else { column.assigned() };
            Field { name: column.name.clone(), ty }
        };
        self.copy.columns.iter().enumerate().map(field).collect()
    }

    /// Takes rows that are columns already, instead of a text. Errors: those of INSERT.
    pub async fn write_batch(&mut self, cx: &Cx, batch: Batch) -> Result<()> {
        self.line += batch.row_count as u64;
        self.insert_batch(cx, batch).await
    }

    /// Ends the text; answers how many rows were inserted.
    pub async fn finish(&mut self, cx: &Cx) -> Result<u64> {
        if self.copy.format.binary {
            self.tuples.end()?;
        }
        self.records.end().map_err(|error| self.in_line(error, self.records.line()))?;
        self.take_records(cx).await?;
        self.flush(cx).await?;
        if self.row_count == 0 && self.context.parts.is_some() {
            // Statement triggers fire for no rows too.
            let columns =
                builders_of(&self.copy).into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?;
            self.insert_batch(cx, Batch { columns, row_count: 0 }).await?;
        }
        if let Some(parts) = &self.context.parts {
            parts.end(cx, &self.context).await?;
        }
        Ok(self.row_count)
    }

    async fn take_tuples(&mut self, cx: &Cx, bytes: &[u8]) -> Result<()> {
        self.tuples.push(bytes)?;
        while self.take_tuple().map_err(|error| self.in_line(error, self.line + 1))? {
            self.line += 1;
            self.pending_count += 1;
            if self.pending_count >= limits::BATCH_ROW_COUNT {
                self.flush(cx).await?;
            }
        }
        Ok(())
    }

    /// Whether a whole row was there.
    fn take_tuple(&mut self) -> Result<bool> {
        let Some(fields) = self.tuples.next_row(self.columns.len())? else { return Ok(false) };
        for (at, (field, builder)) in fields.into_iter().zip(&mut self.columns).enumerate() {
            let ty = self.copy.table.columns[self.copy.columns[at]].assigned();
            match field.map(|bytes| binary::receive(bytes, ty, self.charset, &self.catalog)).transpose()? {
                None => builder.push_null(),
                Some(value) if self.copy.read.contains_key(&at) => {
                    builder.push_bytes(
                        text::format(&value, ty, self.context.settings().lossless()).as_bytes(),
                    )?;
                }
                Some(value) => builder.push(&value)?,
            }
        }
        Ok(true)
    }

    async fn take_records(&mut self, cx: &Cx) -> Result<()> {
        loop {
            let first_line = self.records.line();
            let read = self.records.next_record(&mut self.cells);
            if !read.map_err(|error| self.in_line(error, first_line))? {
                return Ok(());
            }
            self.line = first_line;
            if std::mem::take(&mut self.skip_header) {
                self.check_header().map_err(|error| self.in_line(error, first_line))?;
                continue;
            }
            self.take_row().map_err(|error| self.in_line(error, first_line))?;
            if self.pending_count >= limits::BATCH_ROW_COUNT {
                self.flush(cx).await?;
            }
        }
    }

    /// Errors: 22P04 for other names than the columns', where HEADER MATCH asks.
    fn check_header(&self) -> Result<()> {
        if !self.copy.format.header_match {
            return Ok(());
        }
        let (count, expected) = (self.cells.len(), self.copy.columns.len());
        if count != expected {
            let message = format!("wrong number of fields in header line: got {count}, expected {expected}");
            return Err(bad_file(message));
        }
        for (at, &ordinal) in self.copy.columns.iter().enumerate() {
            let name = &self.copy.table.columns[ordinal].name;
            let got = match self.cells.get(at) {
                Some(given) if given == name => continue,
                Some(given) => format!("\"{given}\""),
                None => format!("null value (\"{}\")", self.copy.format.null),
            };
            let field = at + 1;
            let message =
                format!("column name mismatch in header line field {field}: got {got}, expected \"{name}\"");
            return Err(bad_file(message));
        }
        Ok(())
    }

    fn take_row(&mut self) -> Result<()> {
        let ordinals = &self.copy.columns;
        // The row of a table without columns is an empty line.
        let is_empty_line = || self.cells.len() == 1 && self.cells.get(0).is_none_or(str::is_empty);
        if self.cells.len() > ordinals.len() && !is_empty_line() {
            return Err(bad_file("extra data after last expected column"));
        }
        if let Some(&missing) = ordinals.get(self.cells.len()) {
            let name = &self.copy.table.columns[missing].name;
            return Err(bad_file(format!("missing data for column \"{name}\"")));
        }
        let settings = self.context.settings();
        for (at, (&ordinal, builder)) in ordinals.iter().zip(&mut self.columns).enumerate() {
            let null = self.copy.format.null.as_str();
            let forced = self.copy.forced.get(&at).copied().unwrap_or_default();
            let cell = match self.cells.get(at) {
                Some(cell) if forced.null && cell == null => None,
                None if forced.not_null => Some(null),
                cell => cell,
            };
            match (cell, self.copy.table.columns[ordinal].assigned()) {
                (None, _) => builder.push_null(),
                (Some(cell), _) if self.copy.read.contains_key(&at) => builder.push_bytes(cell.as_bytes())?,
                (Some(cell), SqlType::Text | SqlType::Varchar(None)) => {
                    builder.push_bytes(cell.as_bytes())?
                }
                (Some(cell), ty) => {
                    let value = text::parse_with(cell, ty, settings);
                    builder.push(
                        &value.map_err(|error| {
                            in_column(error, &self.copy.table.columns[ordinal].name, cell)
                        })?,
                    )?;
                }
            }
        }
        self.pending_count += 1;
        Ok(())
    }

    /// Inserts the rows that have arrived, without waiting for a full batch. Errors: as [`CopyIn::write`].
    pub async fn flush(&mut self, cx: &Cx) -> Result<()> {
        let row_count = std::mem::take(&mut self.pending_count);
        if row_count == 0 {
            return Ok(());
        }
        let columns = std::mem::replace(&mut self.columns, builders_of(&self.copy));
        let columns = columns.into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?;
        self.insert_batch(cx, Batch { columns, row_count }).await
    }

    async fn insert_batch(&mut self, cx: &Cx, batch: Batch) -> Result<()> {
        // A later batch sees the rows of this one when it checks for duplicates, which current reads do.
        let inserted = exec::insert_many(cx, &self.context, &self.insert, &batch).await;

        let inserted = inserted.map_err(|error| self.in_line(error, self.line))?;
        self.row_count += inserted.ok_or_else(|| Error::internal("COPY is an INSERT of one row"))?;
        Ok(())
    }

    fn in_line(&self, error: Error, line: u64) -> Error {
        let place = format!("COPY {}, line {line}", orrery_types::names::shown(&self.copy.table.name));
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
const SHOWN_BYTES_MAX: usize = 100;

/// An error of one value says which, unless it has more to say.
fn in_column(error: Error, column: &str, cell: &str) -> Error {
    if error.detail().is_some() {
        return error;
    }
    let end = (0..=SHOWN_BYTES_MAX.min(cell.len())).rev().find(|&at| cell.is_char_boundary(at)).unwrap_or(0);
    let dots = if end < cell.len() { "..." } else { "" };
    error.with_detail(format!("{COLUMN}{column}: \"{}{dots}\"", &cell[..end]))
}

fn builders_of(copy: &CopyFrom) -> Vec<ColumnBuilder> {
    text_types(copy).map(|ty| ColumnBuilder::new(ty, limits::BATCH_ROW_COUNT)).collect()
}

/// What is kept of each of the text's values until it is inserted.
fn text_types(copy: &CopyFrom) -> impl Iterator<Item = SqlType> {
    let column = |(place, &ordinal): (usize, &usize)| match copy.read.contains_key(&place) {
        true => SqlType::Text,
        false => copy.table.columns[ordinal].ty,
    };
    copy.columns.iter().enumerate().map(column)
}

/// The INSERT that takes the text's values as parameters, in the text's order.
fn insert_of(copy: &CopyFrom) -> Insert {
    let table = copy.table.clone();
    let fields: Vec<Field> =
        table.columns.iter().map(|column| Field { name: column.name.clone(), ty: column.ty }).collect();
    let mut row = copy.defaults.clone();
    for (index, &ordinal) in copy.columns.iter().enumerate() {
        let param = || Expr::Param { index, ty: table.columns[ordinal].ty };
        row[ordinal] = copy.read.get(&index).cloned().unwrap_or_else(param);
    }
    let node = |op| PlanNode {
        op,
        fields: fields.clone(),
        row_estimate: 1.0,
        cost_estimate: 0.0,
        estimates: Default::default(),
    };
    let mut root = node(Op::Values { rows: vec![row] });
    if let Some(predicate) = &copy.filter {
        root = node(Op::Filter { input: Box::new(root), predicate: predicate.clone() });
    }
    let source = Arc::new(Plan { param_types: text_types(copy).collect(), ..Plan::of(root) });
    Insert {
        table,
        source,
        generated: copy.generated.clone(),
        checks: copy.checks.clone(),
        skip: None,
        conflict_update: None,
        relations: copy.relations.clone(),
        returning: None,
        members: copy.members.clone(),
    }
}

fn bad_file(message: impl Into<String>) -> Error {
    Error::new(SqlState::BAD_COPY_FILE_FORMAT, message)
}
