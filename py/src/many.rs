//! `executemany`: rows of parameters are taken from Python a chunk at a time.

use crate::connection::Connection;
use crate::params::{self, Prepared};
use orrerydb::{SqlState, Value};
use pyo3::prelude::*;
use pyo3::types::PyString;

/// Rows of parameters taken from Python at once.
const CHUNK_ROW_COUNT: usize = 1024;

/// Runs a statement over the rows of an iterable, taken a chunk at a time.
pub(crate) fn execute_many(
    connection: &Connection,
    py: Python<'_>,
    sql: &Bound<'_, PyString>,
    rows: &Bound<'_, PyAny>,
) -> PyResult<u64> {
    let mut rows = rows.try_iter()?;
    let mut inner = connection.lock(py)?;
    let open = inner.open(py)?;
    // The first row says how the placeholders are written.
    let first = rows.next().transpose()?;
    let text = sql.to_str()?;
    if first.is_none()
        && (orrerydb::number_percent_placeholders(text).is_some()
            || !orrerydb::number_named_placeholders(text, &|_| true).1.is_empty())
    {
        return Ok(0);
    }
    let prepared = open.statement(sql, first.as_ref())?;
    let json_places = params::json_places(py, &open.connection, &prepared.statement);
    let statement = prepared.statement.clone();
    let mut failed = None;
    let (rows, first) = (rows.into_any().unbind(), first.map(Bound::unbind));
    let mut chunk =
        Chunk { rows, first, prepared, json_places, values: Vec::new(), lengths: Vec::new(), next: 0, at: 0 };
    let done = py.detach(|| {
        open.connection.execute_many(&statement, &mut |row| {
            chunk.next_row(row).map_err(|error| {
                failed = Some(error);
                orrerydb::Error::new(SqlState::DATA_EXCEPTION, "a row of parameters could not be read")
            })
        })
    });
    done.map_err(|error| failed.unwrap_or_else(|| connection.raise(py, &error)))
}

/// Rows of parameters on their way.
struct Chunk {
    rows: Py<PyAny>,
    /// Taken from `rows` already.
    first: Option<Py<PyAny>>,
    prepared: Prepared,
    json_places: Vec<bool>,
    values: Vec<Value>,
    lengths: Vec<usize>,
    /// Which row is next.
    next: usize,
    /// Where its values begin.
    at: usize,
}

impl Chunk {
    fn next_row(&mut self, row: &mut Vec<Value>) -> PyResult<bool> {
        if self.next == self.lengths.len() {
            Python::attach(|py| self.fill(py))?;
        }
        let Some(&length) = self.lengths.get(self.next) else { return Ok(false) };
        let values = &mut self.values[self.at..self.at + length];
        row.extend(values.iter_mut().map(|value| std::mem::replace(value, Value::Null)));
        self.at += length;
        self.next += 1;
        Ok(true)
    }

    fn fill(&mut self, py: Python<'_>) -> PyResult<()> {
        self.values.clear();
        self.lengths.clear();
        (self.next, self.at) = (0, 0);
        let first = self.first.take().map(|row| Ok(row.into_bound(py)));
        let mut rows = first.into_iter().chain(self.rows.bind(py).try_iter()?);
        while self.lengths.len() < CHUNK_ROW_COUNT {
            let Some(row) = rows.next() else { break };
            let before = self.values.len();
            self.prepared.push_params(
                &row?,
                &mut |index| self.json_places.get(index) == Some(&true),
                &mut self.values,
            )?;
            self.lengths.push(self.values.len() - before);
        }
        py.check_signals()
    }
}
