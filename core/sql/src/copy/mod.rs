//! COPY … FROM: text arriving in pieces becomes rows, inserted batch by batch by the same code as INSERT. COPY … TO is in `out.rs`.

mod cells;
mod out;
mod parser;
mod records;
mod single_rows;
mod tuples;

use crate::binary;
use crate::bind::CopyFrom;

use orrery_base::task::SubTaskQueue;
use orrery_base::{Cx, Error, Result, SqlState, limits};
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
use parser::{Lines, Parser};
use records::Records;
use std::sync::Arc;
use tuples::Tuples;

const PENDING_BYTES_MAX: usize = 4 * limits::BATCH_BYTES;

/// A COPY under way.
pub struct CopyIn {
    copy: CopyFrom,
    context: ExecContext,
    /// INSERT of one row: what the text gives are its parameters.
    insert: Insert,
    records: Records,
    parser: Arc<Parser>,
    tuples: Tuples,
    charset: Charset,
    catalog: Arc<Catalog>,
    /// The rows that are not inserted yet, by column of the text.
    columns: Vec<ColumnBuilder>,
    pending_count: usize,
    /// The input since a batch was last inserted.
    pending_bytes: usize,
    line: u64,
    row_count: u64,
    skip_header: bool,
    single_rows: single_rows::SingleRows,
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
            insert: insert_of(&copy, &[]),
            single_rows: Default::default(),
            columns: builders_of(&copy),
            parser: Arc::new(Parser::new(&copy, context.settings(), context.governor.clone())),
            tuples: Tuples::default(),
            charset,
            catalog,
            pending_count: 0,
            pending_bytes: 0,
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
        self.pending_bytes += bytes.len();
        if self.copy.format.binary {
            self.take_tuples(cx, bytes).await?;
        } else {
            self.records.push(bytes).map_err(|error| self.parser.in_line(error, self.records.line()))?;
            self.take_records(cx).await?;
        }
        // Wide rows do not wait for a full batch.
        if self.pending_bytes > PENDING_BYTES_MAX {
            self.flush(cx).await?;
        }
        self.check_unfinished_row().map_err(|error| self.parser.in_line(error, self.line + 1))
    }

    /// Errors: 54000 and 53200 for a row that does not end.
    fn check_unfinished_row(&self) -> Result<()> {
        let byte_count = self.records.unread_bytes() + self.tuples.unread_bytes();
        if byte_count > limits::VALUE_BYTES_MAX {
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "a row of COPY is longer than 1 GiB"));
        }
        // Without a limit for its user, a statement may hold half of the longest row.
        self.context.governor.check_held(byte_count / 2)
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
        self.insert_batch(cx, batch, self.line).await
    }

    /// Ends the text; answers how many rows were inserted.
    pub async fn finish(&mut self, cx: &Cx) -> Result<u64> {
        if self.copy.format.binary {
            self.tuples.end()?;
        }
        self.records.end().map_err(|error| self.parser.in_line(error, self.records.line()))?;
        self.take_records(cx).await?;
        self.flush(cx).await?;
        if self.row_count == 0 && self.context.parts.is_some() {
            // Statement triggers fire for no rows too.
            self.insert_batch(cx, batch_of(builders_of(&self.copy), 0)?, self.line).await?;
        }
        if let Some(parts) = &self.context.parts {
            parts.end(cx, &self.context).await?;
        }
        Ok(self.row_count)
    }

    async fn take_tuples(&mut self, cx: &Cx, bytes: &[u8]) -> Result<()> {
        self.tuples.push(bytes);
        while self.take_tuple().map_err(|error| self.parser.in_line(error, self.line + 1))? {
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
            self.context.governor.check_held(field.map_or(0, |bytes| binary::receiving_bytes(bytes, ty)))?;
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

    /// Parses all whole records, and inserts the batches that they fill. Batches are parsed by sub-tasks and inserted in order, so the
    /// error is that of the first bad one.
    async fn take_records(&mut self, cx: &Cx) -> Result<()> {
        if self.copy.format.rows.default.is_some() || self.copy.format.rows.skips_bad_rows {
            return Box::pin(self.take_single_records(cx)).await;
        }
        let mut parsing = SubTaskQueue::default();
        loop {
            let mut lines = Lines::default();
            let gathered = self.gather(&mut lines);
            if self.pending_count < limits::BATCH_ROW_COUNT {
                self.insert_parsed(cx, &mut parsing, 0).await?;
                return self.parser.parse(&lines, &mut self.columns).and(gathered);
            }
            let mut columns = std::mem::replace(&mut self.columns, builders_of(&self.copy));
            let (parser, row_count, line) =
                (self.parser.clone(), std::mem::take(&mut self.pending_count), self.line);
            let parse = async move {
                parser.parse(&lines, &mut columns)?;
                Ok((batch_of(columns, row_count)?, line))
            };
            parsing.push(cx, Box::new(|_| Box::pin(parse))).await;
            self.insert_parsed(cx, &mut parsing, self.parser.batches_ahead()).await?;
        }
    }

    /// Takes records until the pending batch is full.
    fn gather(&mut self, lines: &mut Lines) -> Result<()> {
        while self.pending_count < limits::BATCH_ROW_COUNT {
            let line = self.records.line();
            let in_line = |error| self.parser.in_line(error, line);
            let Some(record) = self.records.next_record().map_err(in_line)? else { break };
            self.line = line;
            if std::mem::take(&mut self.skip_header) {
                self.parser.check_header(record).map_err(in_line)?;
            } else {
                lines.push(record, line);
                self.pending_count += 1;
            }
        }
        Ok(())
    }

    /// Inserts batches until so many are left.
    async fn insert_parsed(
        &mut self,
        cx: &Cx,
        parsing: &mut SubTaskQueue<(Batch, u64)>,
        left: usize,
    ) -> Result<()> {
        while parsing.len() > left
            && let Some((batch, line)) = parsing.pop(cx).await?
        {
            self.insert_batch(cx, batch, line).await?;
        }
        Ok(())
    }

    /// Inserts the rows that have arrived, without waiting for a full batch. Errors: as [`CopyIn::write`].
    pub async fn flush(&mut self, cx: &Cx) -> Result<()> {
        let row_count = std::mem::take(&mut self.pending_count);
        if row_count == 0 {
            return Ok(());
        }
        let columns = std::mem::replace(&mut self.columns, builders_of(&self.copy));
        self.insert_batch(cx, batch_of(columns, row_count)?, self.line).await
    }

    /// `line` is that of the batch's last row.
    async fn insert_batch(&mut self, cx: &Cx, batch: Batch, line: u64) -> Result<()> {
        self.pending_bytes = 0;
        // A later batch sees the rows of this one when it checks for duplicates, which current reads do.
        let inserted = exec::insert_many(cx, &self.context, &self.insert, &batch).await;

        let inserted = inserted.map_err(|error| self.parser.in_line(error, line))?;
        self.row_count += inserted.ok_or_else(|| Error::internal("COPY is an INSERT of one row"))?;
        Ok(())
    }
}

fn batch_of(columns: Vec<ColumnBuilder>, row_count: usize) -> Result<Batch> {
    Ok(Batch { columns: columns.into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?, row_count })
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

/// The INSERT that takes the text's values as parameters, in the text's order. The places in `defaulted` get defaults instead.
fn insert_of(copy: &CopyFrom, defaulted: &[usize]) -> Insert {
    let table = copy.table.clone();
    let fields: Vec<Field> =
        table.columns.iter().map(|column| Field { name: column.name.clone(), ty: column.ty }).collect();
    let mut row = copy.defaults.clone();
    for (index, &ordinal) in copy.columns.iter().enumerate().filter(|(index, _)| !defaulted.contains(index)) {
        let param = || Expr::Param { index, ty: table.columns[ordinal].ty };
        row[ordinal] = copy.read.get(&index).cloned().unwrap_or_else(param);
    }
    let node = |op| PlanNode {
        parallelism: Default::default(),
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
