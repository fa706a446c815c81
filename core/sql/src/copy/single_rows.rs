//! COPY FROM with DEFAULT or ON_ERROR ignore. Each row is read whole before it joins a batch, and the rows of a batch leave the same
//! columns to their defaults.

use super::cells::Cells;
use super::parser::SHOWN_BYTES_MAX;
use super::{CopyIn, bad_file, insert_of};
use crate::bind::CopyVerbosity;
use orrery_base::{Cx, Error, Result, SqlState, limits};
use orrery_expr::functions::EvalContext;
use orrery_expr::{Expr, eval};
use orrery_plan::Rule;
use orrery_types::datum::Datum;
use orrery_types::names;

#[derive(Default)]
pub(super) struct SingleRows {
    /// The places in the text where the pending rows have the marker of DEFAULT.
    defaulted: Vec<usize>,
    skipped_count: u64,
    /// One line for each skipped row, if those are wanted.
    notices: String,
}

#[derive(Default)]
struct Row {
    values: Vec<Datum>,
    defaulted: Vec<usize>,
}

impl CopyIn {
    /// What is to be said of skipped rows at the end, one notice a line.
    pub fn notices(&self) -> Option<String> {
        let SingleRows { skipped_count, notices, .. } = &self.single_rows;
        let rows = if *skipped_count == 1 { "row was" } else { "rows were" };
        (*skipped_count > 0 && self.copy.format.rows.verbosity != CopyVerbosity::Silent)
            .then(|| format!("{notices}{skipped_count} {rows} skipped due to data type incompatibility"))
    }

    /// Takes all whole records.
    pub(super) async fn take_single_records(&mut self, cx: &Cx) -> Result<()> {
        let mut cells = Cells::default();
        let parser = self.parser.clone();
        loop {
            let line = self.records.line();
            let in_line = |error| parser.in_line(error, line);
            let Some(record) = self.records.next_record().map_err(in_line)?.map(<[u8]>::to_vec) else {
                return Ok(());
            };
            cx.charge(256).await?;
            if std::mem::take(&mut self.skip_header) {
                parser.check_header(&record).map_err(in_line)?;
                continue;
            }
            let Some(row) = self.read_row(&record, &mut cells, line).map_err(in_line)? else { continue };
            if row.defaulted != self.single_rows.defaulted || self.pending_count >= limits::BATCH_ROW_COUNT {
                self.flush(cx).await?;
                self.insert = insert_of(&self.copy, &row.defaulted);
                self.single_rows.defaulted = row.defaulted;
            }
            self.columns.iter_mut().zip(&row.values).try_for_each(|(column, value)| column.push(value))?;
            self.pending_count += 1;
            self.line = line;
        }
    }

    /// `None`: the row is skipped. Errors: 22P04, and those of types.
    fn read_row(&mut self, record: &[u8], cells: &mut Cells, line: u64) -> Result<Option<Row>> {
        let record = self.parser.split(record, cells)?;
        let mut row = Row::default();
        for place in 0..cells.len().min(self.copy.columns.len()) {
            let ordinal = self.copy.columns[place];
            if self
                .copy
                .format
                .rows
                .default
                .as_ref()
                .is_some_and(|marker| cells.is_marker(record, place, marker))
            {
                if matches!(self.copy.defaults[ordinal], Expr::Literal { value: Datum::Null, .. }) {
                    let detail =
                        format!("Column \"{}\" has no default value.", self.copy.table.columns[ordinal].name);
                    return Err(bad_file("unexpected default marker in COPY data").with_detail(detail));
                }
                row.defaulted.push(place);
                row.values.push(Datum::Null);
                continue;
            }
            let cell = cells.get(record, place);
            let read = self.parser.value(place, cell).map(|value| row.values.push(value));
            if !self.copy.format.rows.skips_bad_rows {
                read?;
                continue;
            }
            match read.and_then(|()| self.fits_users_type(&row.values)) {
                Ok(true) => {}
                Err(error) if !is_bad_value(&error) => return Err(error),
                _ => return self.skip(line, ordinal, cell).map(|()| None),
            }
        }
        Ok(Some(row))
    }

    /// Whether the last value passes what INSERT would ask of it for its enum, composite type or domain.
    fn fits_users_type(&self, values: &[Datum]) -> Result<bool> {
        let place = values.len() - 1;
        let ordinal = self.copy.columns[place];
        let column = &self.copy.table.columns[ordinal];
        let read = self.copy.read.get(&place);
        // A routine that needs the session cannot run here. If it refuses the value, the COPY fails.
        if read.map_or(column.domain.is_none(), Expr::has_correlated) {
            return Ok(true);
        }
        let statement = &self.context;
        let constant = EvalContext::constant(
            statement.transaction_start,
            statement.statement_start,
            statement.format,
            &statement.governor,
        );
        let context = EvalContext {
            params: values,
            random: Some(&statement.random),
            running: statement.running.as_ref(),
            ..constant
        };
        let value = read.map_or_else(|| Ok(values[place].clone()), |read| eval::constant(read, &context))?;
        let literal = Expr::Literal { value, ty: column.ty };
        for (rule, test) in &self.copy.checks {
            let is_own = matches!(rule, Rule::Domain { .. })
                && test.columns_all(|read| read == ordinal)
                && !test.has_correlated();
            if is_own
                && eval::constant(&test.clone().replace_columns(&|_| Some(literal.clone())), &context)?
                    == Datum::Bool(false)
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Errors: 22P02 beyond REJECT_LIMIT; 53200.
    fn skip(&mut self, line: u64, ordinal: usize, cell: Option<&str>) -> Result<()> {
        let options = &self.copy.format.rows;
        self.single_rows.skipped_count += 1;
        if let Some(limit) = options.reject_limit.filter(|limit| self.single_rows.skipped_count > *limit) {
            let message =
                format!("skipped more than REJECT_LIMIT ({limit}) rows due to data type incompatibility");
            return Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message));
        }
        if options.verbosity == CopyVerbosity::EachRow {
            let column = &self.copy.table.columns[ordinal].name;
            let value = cell.map_or("null input".to_owned(), |cell| {
                format!("\"{}\"", names::cut(cell, SHOWN_BYTES_MAX).replace('\n', "\\n"))
            });
            let notice = format!(
                "skipping row due to data type incompatibility at line {line} for column \"{column}\": {value}\n"
            );
            self.context.governor.hold(notice.len())?;
            self.single_rows.notices += &notice;
        }
        Ok(())
    }
}

/// Data exceptions, the violations of a domain, and the syntax errors of types such as `tsquery`.
fn is_bad_value(error: &Error) -> bool {
    matches!(error.code(), SqlState([b'2', b'2' | b'3', ..]) | SqlState::SYNTAX_ERROR)
}
