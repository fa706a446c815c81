//! Runs one request in a session, and reads its result to the end.

use crate::script::{Call, Param, Request};
use orrery_base::{Cx, Error, Result, SqlState};
use orrery_engine::{Execution, Rows, Session};
use orrery_sim::replay_file::damaged;
use orrery_types::columns::{Batch, array_of, datum_at};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, text};
use orrerydb::simulated::Response;
use serde::Serialize;

/// The largest result. It is counted on the text, which is the same on every platform.
pub(super) const RESULT_BYTES_MAX: usize = 64 << 20;
/// What a row and each of its values count beside their text.
const OVERHEAD_BYTES: usize = 32;

/// A result as text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Table {
    /// The names of the columns; none for a statement without rows.
    pub columns: Vec<String>,
    /// `None` is NULL.
    pub rows: Vec<Vec<Option<String>>>,
}

/// What a statement gave, whichever way it came.
#[derive(Default)]
pub(crate) struct Seen {
    pub command: String,
    pub row_count: Option<u64>,
    /// It is of a kind that returns rows, although there may be none.
    pub has_rows: bool,
    /// A driver has asked for only so many of its rows.
    pub is_partial: bool,
    pub table: Table,
}

impl Seen {
    pub(super) fn of(response: &Response, table: Table) -> Seen {
        let (Response::Done(tag) | Response::Rows { tag, .. }) = response else { return Seen::default() };
        let has_rows = matches!(response, Response::Rows { .. });
        Seen { command: tag.command.to_owned(), row_count: tag.row_count, has_rows, is_partial: false, table }
    }
}

pub(super) type Executed = Result<(Response, Table)>;

pub(super) async fn execute(cx: &Cx, session: &Session, request: &Request) -> Executed {
    let prepared = session.prepare(&request.sql)?;
    let task = match &request.call {
        Call::Execute(params) => session.execute(&prepared, datums(params)?),
        Call::ExecuteMany(rows) => {
            let (types, batch) = columns(rows)?;
            session.execute_many(&prepared, types, batch)
        }
        Call::Describe => {
            let description = cx.run(session.describe_statement(&prepared)).await?;
            return Ok((Response::Description(description), Table::default()));
        }
        Call::Login | Call::CopyData | Call::Fetch | Call::Restore | Call::Sync => {
            return Err(damaged("a driver's request has no messages"));
        }
    };
    match cx.run(task).await? {
        Execution::Done(tag) => Ok((Response::Done(tag), Table::default())),
        Execution::Rows(rows) => read(cx, rows).await,
    }
}

async fn read(cx: &Cx, mut rows: Rows) -> Executed {
    let (fields, format) = (rows.fields().to_vec(), rows.format());
    let mut table = Table { columns: fields.iter().map(|it| it.name.clone()).collect(), rows: Vec::new() };
    let (mut batches, mut byte_count) = (Vec::new(), 0);
    loop {
        let (rest, batch) = cx.run(rows.next_batch()).await?;
        let Some(batch) = batch else {
            return Ok((Response::Rows { fields, batches, tag: rest.tag(), format }, table));
        };
        for row in 0..batch.row_count {
            let mut cells = Vec::new();
            for (column, field) in batch.columns.iter().zip(&fields) {
                let value = datum_at(&**column, field.ty, row)?;
                cells.push((!value.is_null()).then(|| text::format(&value, field.ty, format)));
            }
            byte_count +=
                OVERHEAD_BYTES * (1 + cells.len()) + cells.iter().flatten().map(String::len).sum::<usize>();
            if byte_count > RESULT_BYTES_MAX {
                return Err(too_large());
            }
            table.rows.push(cells);
        }
        batches.push(batch);
        rows = rest;
    }
}

pub(super) fn too_large() -> Error {
    Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the result is too large for a simulation")
}

fn datums(params: &[Param]) -> Result<Vec<Datum>> {
    params.iter().map(Param::datum).collect()
}

fn columns(rows: &[Vec<Param>]) -> Result<(Vec<SqlType>, Batch)> {
    let rows = rows.iter().map(|row| datums(row)).collect::<Result<Vec<_>>>()?;
    let width = rows.first().map_or(0, Vec::len);
    if rows.iter().any(|row| row.len() != width) {
        return Err(Error::new(SqlState::UNDEFINED_PARAMETER, "rows of parameters differ in length"));
    }
    let (mut types, mut columns) = (Vec::new(), Vec::new());
    for column in 0..width {
        let values = rows.iter().map(|row| &row[column]);
        let ty = values.clone().find(|it| !it.is_null()).map_or(SqlType::Unknown, Datum::natural_type);
        columns.push(array_of(values, ty)?);
        types.push(ty);
    }
    Ok((types, Batch { columns, row_count: rows.len() }))
}
