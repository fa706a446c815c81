//! Cursors: running a statement and taking its rows.

use crate::connection::{Connection, raised};
use crate::error;
use crate::many::execute_many;
use crate::rows::Columns;
use crate::{arrow, params, value};
use orrerydb::{Answer, ArrowReader, Field, MonthIntervals, RowStream, SqlState};
use pyo3::prelude::*;
use pyo3::types::{PyCapsule, PyList, PyString, PyTuple};
use pyo3::{PyTraverseError, PyVisit};
use std::sync::{Mutex, MutexGuard, TryLockError};

/// A cursor. Its rows come as they are asked for: a result of any size takes the memory of a batch. One thread uses it at a time.
///
/// >>> import orrerydb
/// >>> cur = orrerydb.connect().cursor()
/// >>> for n, square in cur.execute("select n, n * n from generate_series(1, 3) as s(n)"):
/// ...     print(n, square)
/// 1 1
/// 2 4
/// 3 9
#[pyclass(frozen, weakref, module = "orrerydb")]
pub(crate) struct Cursor {
    connection: Py<Connection>,
    inner: Mutex<Inner>,
}

struct Inner {
    result: Outcome,

    closed: bool,
    rowcount: i64,
    arraysize: usize,
    row_factory: Option<Py<PyAny>>,
}

/// What the statement gave.
enum Outcome {
    /// No rows: nothing was run, or it gives none.
    Nothing,
    /// All rows of a statement that touched few.
    Small(orrerydb::SmallResult),
    /// Rows under way.
    Stream(Box<Stream>),
}

struct Stream {
    rows: RowStream,
    columns: Columns,
    next: usize,
}

impl Cursor {
    pub(crate) fn new(connection: Py<Connection>) -> Cursor {
        let inner =
            Inner { result: Outcome::Nothing, closed: false, rowcount: -1, arraysize: 1, row_factory: None };
        Cursor { connection, inner: Mutex::new(inner) }
    }

    /// The inside. Errors: 55006 while another thread, or what gives the parameters, uses it.
    fn lock(&self, py: Python<'_>) -> PyResult<MutexGuard<'_, Inner>> {
        match self.inner.try_lock() {
            Ok(inner) => Ok(inner),
            Err(TryLockError::Poisoned(inner)) => Ok(inner.into_inner()),
            Err(TryLockError::WouldBlock) => {
                let message = "the cursor is in use: each thread needs one of its own";
                Err(error::misuse(py, SqlState::OBJECT_IN_USE, message))
            }
        }
    }

    pub(crate) fn run(
        &self,
        py: Python<'_>,
        sql: &Bound<'_, PyString>,
        params: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<()> {
        self.lock(py)?.run(py, self.connection.get(), sql, params)
    }

    pub(crate) fn run_many(
        &self,
        py: Python<'_>,
        sql: &Bound<'_, PyString>,
        rows: &Bound<'_, PyAny>,
    ) -> PyResult<()> {
        self.lock(py)?.run_many(py, self.connection.get(), sql, rows)
    }

    /// The rest of the rows as an Arrow reader.
    pub(crate) fn rest(&self, py: Python<'_>) -> PyResult<ArrowReader> {
        self.lock(py)?.arrow_reader(py, self.connection.get())
    }

    /// Appends rows to a list until there are `limit` or no more.
    fn take<'py>(slf: &Bound<'py, Self>, into: &Bound<'py, PyList>, limit: usize) -> PyResult<()> {
        let (py, this) = (slf.py(), slf.get());
        let mut inner = this.lock(py)?;
        let Some(factory) = inner.row_factory.as_ref().map(|factory| factory.clone_ref(py)) else {
            for _ in 0..limit {
                let Some(row) = inner.next_row(py, this.connection.get())? else { break };
                into.append(row)?;
            }
            return Ok(());
        };
        // The factory may look at the cursor, so nothing is locked while it runs.
        drop(inner);
        for _ in 0..limit {
            let Some(row) = this.lock(py)?.next_row(py, this.connection.get())? else { break };
            into.append(factory.bind(py).call1((slf, row))?)?;
        }
        Ok(())
    }
}

impl Inner {
    fn begin(&mut self, py: Python<'_>) -> PyResult<()> {
        if self.closed {
            return Err(error::misuse(py, SqlState::INVALID_CURSOR_STATE, "the cursor is closed"));
        }
        self.result = Outcome::Nothing;
        self.rowcount = -1;
        Ok(())
    }

    fn run(
        &mut self,
        py: Python<'_>,
        shared: &Connection,
        sql: &Bound<'_, PyString>,
        params: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<()> {
        self.begin(py)?;
        let mut inner = shared.lock(py)?;
        if self.row_factory.is_none() {
            self.row_factory = inner.row_factory.as_ref().map(|factory| factory.clone_ref(py));
        }
        let open = inner.open(py)?;
        let prepared = open.statement(sql, params)?;
        open.params.clear();
        if let Some(params) = params {
            let mut places = None;
            let find_places = || params::json_places(py, &open.connection, &prepared.statement);
            let is_json = &mut |index| places.get_or_insert_with(find_places).get(index) == Some(&true);
            prepared.push_params(params, is_json, &mut open.params)?;
        }
        let statement = prepared.statement;
        if let Some(result) = open.connection.try_small(&statement, &open.params) {
            // Other queries may also stream, and the count must not depend on that.
            if !statement.is_query() || result.is_point() {
                self.rowcount = i64::try_from(result.row_count()).unwrap_or(i64::MAX);
            }
            if result.gives_rows() {
                self.result = Outcome::Small(result);
            }
            return Ok(());
        }
        let answer = py.detach(|| open.connection.answer(&statement, &open.params));
        match answer.map_err(|error| shared.raise(py, &error))? {
            Answer::Done(tag) => {
                self.rowcount = tag.row_count.map_or(-1, |count| i64::try_from(count).unwrap_or(i64::MAX));
            }
            Answer::Rows(mut rows) => {
                // It runs when it is executed, whether anybody takes its rows or not.
                py.detach(|| rows.begin()).map_err(|error| shared.raise(py, &error))?;
                if let orrerydb::Tag {
                    command: "INSERT" | "UPDATE" | "DELETE" | "MERGE",
                    row_count: Some(count),
                    ..
                } = rows.tag()
                {
                    self.rowcount = i64::try_from(count).unwrap_or(i64::MAX);
                }
                let columns = Columns::none();
                self.result = Outcome::Stream(Box::new(Stream { rows, columns, next: 0 }));
            }
        }

        Ok(())
    }

    fn run_many(
        &mut self,
        py: Python<'_>,
        shared: &Connection,
        sql: &Bound<'_, PyString>,
        rows: &Bound<'_, PyAny>,
    ) -> PyResult<()> {
        self.begin(py)?;
        let row_count = execute_many(shared, py, sql, rows)?;
        self.rowcount = i64::try_from(row_count).unwrap_or(i64::MAX);
        Ok(())
    }

    fn next_row<'py>(
        &mut self,
        py: Python<'py>,
        shared: &Connection,
    ) -> PyResult<Option<Bound<'py, PyTuple>>> {
        let stream = match &mut self.result {
            Outcome::Nothing => return Err(self.no_rows(py)),
            Outcome::Small(result) => {
                let tuple = result.next_row(|row| {
                    let value_of = |column| {
                        value::to_python(py, row.get_ref(column).map_err(|error| error::raise(py, &error))?)
                    };
                    PyTuple::new(
                        py,
                        (0..row.len()).map(|column| value::Converted { outcome: value_of(column) }),
                    )
                });
                return tuple.map_err(|error| error::raise(py, &error))?.transpose();
            }
            Outcome::Stream(stream) => stream,
        };
        while stream.next >= stream.columns.row_count() {
            // Whoever takes many rows at once gives the interpreter no other chance to see Ctrl-C.
            py.check_signals()?;
            let batch = py.detach(|| stream.rows.next_batch());
            match batch.map_err(|error| shared.raise(py, &error))? {
                None => {
                    stream.columns = Columns::none();
                    stream.next = 0;
                    return Ok(None);
                }
                Some(batch) => {
                    stream.columns = Columns::new(batch, stream.rows.fields());
                    stream.next = 0;
                }
            }
        }
        stream.next += 1;
        stream.columns.row(py, stream.next - 1).map(Some)
    }

    fn no_rows(&self, py: Python<'_>) -> PyErr {
        let message = if self.closed { "the cursor is closed" } else { "the last statement gives no rows" };
        error::misuse(py, SqlState::INVALID_CURSOR_STATE, message)
    }

    fn arrow_reader(&mut self, py: Python<'_>, shared: &Connection) -> PyResult<ArrowReader> {
        self.take_stream(py, shared).map(RowStream::into_arrow)
    }

    /// The next rows as texts, which stay to be fetched.
    fn peek(
        &mut self,
        py: Python<'_>,
        shared: &Connection,
        row_count: usize,
    ) -> PyResult<Vec<Vec<Option<String>>>> {
        let mut rows = self.take_stream(py, shared)?;
        let texts = |row: orrerydb::Row| (0..row.len()).map(|column| row.text(column)).collect();
        let peeked =
            py.detach(|| rows.peek(row_count)?.into_iter().map(texts).collect::<orrerydb::Result<_>>());
        self.result = Outcome::Stream(Box::new(Stream { rows, columns: Columns::none(), next: 0 }));
        peeked.map_err(|error| shared.raise(py, &error))
    }

    fn take_stream(&mut self, py: Python<'_>, shared: &Connection) -> PyResult<RowStream> {
        match std::mem::replace(&mut self.result, Outcome::Nothing) {
            Outcome::Nothing => Err(self.no_rows(py)),
            Outcome::Stream(stream) => {
                let Stream { mut rows, columns, next } = *stream;
                if let Some(left) = columns.into_rest(next) {
                    rows.put_back(left);
                }
                Ok(rows)
            }
            Outcome::Small(result) => {
                let mut inner = shared.lock(py)?;
                let rows = inner.open(py)?.connection.stream_of_result(&result);
                rows.map_err(|error| shared.raise(py, &error))
            }
        }
    }
}

#[pymethods]
impl Cursor {
    /// Runs a statement; gives the cursor itself. Parameters are written `?`, `:1`, `$1` or `%s`; with a mapping, `:name` or `%(name)s`.
    #[pyo3(signature = (operation, parameters=None))]
    fn execute<'py>(
        slf: Bound<'py, Self>,
        operation: &Bound<'py, PyString>,
        parameters: Option<&Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, Self>> {
        slf.get().run(slf.py(), operation, parameters)?;
        Ok(slf)
    }

    /// Runs INSERT, UPDATE or DELETE once for each row of parameters of an iterable, as one transaction.
    fn executemany<'py>(
        slf: Bound<'py, Self>,
        operation: &Bound<'py, PyString>,
        seq_of_parameters: &Bound<'py, PyAny>,
    ) -> PyResult<Bound<'py, Self>> {
        slf.get().run_many(slf.py(), operation, seq_of_parameters)?;
        Ok(slf)
    }

    /// The next row, or None.
    fn fetchone<'py>(slf: &Bound<'py, Self>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let (py, this) = (slf.py(), slf.get());
        let mut inner = this.lock(py)?;
        let Some(row) = inner.next_row(py, this.connection.get())? else { return Ok(None) };
        let factory = inner.row_factory.as_ref().map(|factory| factory.clone_ref(py));
        // The factory may look at the cursor.
        drop(inner);
        match factory {
            None => Ok(Some(row.into_any())),
            Some(factory) => factory.bind(py).call1((slf, row)).map(Some),
        }
    }

    /// The next `size` rows, `arraysize` if it is not given.
    #[pyo3(signature = (size=None))]
    fn fetchmany<'py>(slf: &Bound<'py, Self>, size: Option<usize>) -> PyResult<Bound<'py, PyList>> {
        let rows = PyList::empty(slf.py());
        let limit = size.map_or_else(|| slf.get().lock(slf.py()).map(|inner| inner.arraysize), Ok)?;
        Cursor::take(slf, &rows, limit)?;
        Ok(rows)
    }

    /// All rows that are left, as a list.
    fn fetchall<'py>(slf: &Bound<'py, Self>) -> PyResult<Bound<'py, PyList>> {
        let rows = PyList::empty(slf.py());
        Cursor::take(slf, &rows, usize::MAX)?;
        Ok(rows)
    }

    fn __iter__(slf: Bound<'_, Self>) -> Bound<'_, Self> {
        slf
    }

    fn __next__<'py>(slf: &Bound<'py, Self>) -> PyResult<Option<Bound<'py, PyAny>>> {
        Cursor::fetchone(slf)
    }

    /// The columns: (name, type, None, None, None, None, None) each; None when the last statement gives no rows. The types
    /// compare equal to STRING, BINARY, NUMBER or DATETIME.
    #[getter]
    fn description<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyTuple>>> {
        let inner = self.lock(py)?;
        let fields = match &inner.result {
            Outcome::Nothing => return Ok(None),
            Outcome::Small(result) => result.fields(),
            Outcome::Stream(stream) => stream.rows.fields().to_vec(),
        };
        let none = || py.None();
        let column = |field: &Field| {
            (field.name.clone(), field.ty.name(), none(), none(), none(), none(), none()).into_pyobject(py)
        };
        let columns = fields.iter().map(column).collect::<PyResult<Vec<_>>>()?;
        PyTuple::new(py, columns).map(Some)
    }

    /// The connection it belongs to.
    #[getter]
    fn connection(&self, py: Python<'_>) -> Py<Connection> {
        self.connection.clone_ref(py)
    }

    /// The rows that are left, for anything that speaks Arrow's stream protocol: `pyarrow.table(cur)`, `polars.DataFrame(cur)`.
    #[pyo3(signature = (requested_schema=None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        // The protocol allows a producer to give its own schema whatever is asked for.
        drop(requested_schema);
        let reader = self.rest(py)?;
        arrow::export(py, reader)
    }

    /// The rows that are left as a pyarrow.Table.
    fn fetch_arrow_table<'py>(slf: &Bound<'py, Self>) -> PyResult<Bound<'py, PyAny>> {
        Cursor::through(slf, "pyarrow", "table")
    }

    /// The rows that are left as a pandas.DataFrame (through pyarrow).
    fn df<'py>(slf: &Bound<'py, Self>) -> PyResult<Bound<'py, PyAny>> {
        let frame = slf.get().frame(slf.py(), MonthIntervals::Native)?;
        slf.py().import("orrerydb._frames")?.call_method1("to_pandas", (frame,))
    }

    /// The rows that are left as a polars.DataFrame.
    fn pl<'py>(slf: &Bound<'py, Self>) -> PyResult<Bound<'py, PyAny>> {
        let polars = slf.py().import("polars")?;
        polars.call_method1(
            "DataFrame",
            (slf.get().frame(slf.py(), MonthIntervals::Struct)?.with_unique_names(),),
        )
    }

    /// Prints the next rows, `max_rows` at most, without taking them.
    #[pyo3(signature = (max_rows=20))]
    fn show(slf: &Bound<'_, Self>, max_rows: usize) -> PyResult<()> {
        slf.py().import("orrerydb._display")?.call_method1("show", (slf, max_rows)).map(drop)
    }

    fn __repr__<'py>(slf: &Bound<'py, Self>) -> PyResult<Bound<'py, PyAny>> {
        slf.py().import("orrerydb._display")?.call_method1("as_text", (slf,))
    }

    fn _repr_html_<'py>(slf: &Bound<'py, Self>) -> PyResult<Bound<'py, PyAny>> {
        slf.py().import("orrerydb._display")?.call_method1("as_html", (slf,))
    }

    fn _peek(&self, py: Python<'_>, row_count: usize) -> PyResult<Vec<Vec<Option<String>>>> {
        self.lock(py)?.peek(py, self.connection.get(), row_count)
    }

    /// Always None, as DB-API wants it of a database without row ids: use `INSERT … RETURNING id`.
    #[getter]
    fn lastrowid(&self) -> Option<i64> {
        None
    }

    /// Ends it: its rows are gone.
    fn close(&self, py: Python<'_>) -> PyResult<()> {
        let mut inner = self.lock(py)?;
        inner.result = Outcome::Nothing;
        inner.closed = true;
        Ok(())
    }

    /// Rows changed, or -1.
    #[getter]
    fn rowcount(&self, py: Python<'_>) -> PyResult<i64> {
        Ok(self.lock(py)?.rowcount)
    }

    /// How many rows `fetchmany` gives.
    #[getter]
    fn arraysize(&self, py: Python<'_>) -> PyResult<usize> {
        Ok(self.lock(py)?.arraysize)
    }

    #[setter]
    fn set_arraysize(&self, py: Python<'_>, size: usize) -> PyResult<()> {
        self.lock(py)?.arraysize = size;
        Ok(())
    }

    /// See `Connection.row_factory`.
    #[getter]
    fn row_factory(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        Ok(self.lock(py)?.row_factory.as_ref().map(|factory| factory.clone_ref(py)))
    }

    #[setter]
    fn set_row_factory(&self, py: Python<'_>, factory: Option<Py<PyAny>>) -> PyResult<()> {
        let before = std::mem::replace(&mut self.lock(py)?.row_factory, factory);
        drop(before);
        Ok(())
    }

    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        visit.call(&self.connection)?;
        match self.inner.try_lock() {
            Ok(inner) => visit.call(&inner.row_factory),
            // In use, so it is no garbage.
            Err(_) => Ok(()),
        }
    }

    fn __clear__(&self) {
        let factory = self.inner.try_lock().ok().and_then(|mut inner| inner.row_factory.take());
        drop(factory);
    }

    /// Does nothing: sizes of parameters are of no use here.
    fn setinputsizes(&self, _sizes: &Bound<'_, PyAny>) {}

    /// Does nothing: sizes of columns are of no use here.
    #[pyo3(signature = (_size, _column=None))]
    fn setoutputsize(&self, _size: &Bound<'_, PyAny>, _column: Option<&Bound<'_, PyAny>>) {}

    fn __enter__(slf: Bound<'_, Self>) -> Bound<'_, Self> {
        slf
    }

    fn __exit__(
        &self,
        py: Python<'_>,
        _type: &Bound<'_, PyAny>,
        _value: &Bound<'_, PyAny>,
        _tb: &Bound<'_, PyAny>,
    ) -> PyResult<()> {
        self.close(py)
    }
}

impl Cursor {
    fn frame(&self, py: Python<'_>, months: MonthIntervals) -> PyResult<arrow::Frame> {
        let reader = self.rest(py)?;
        let read = py.detach(|| reader.into_frame(months));
        let (schema, batches) = read.map_err(|error| self.connection.get().raise(py, &error))?;
        Ok(arrow::Frame { schema, batches })
    }

    /// `module.function(self)`; a signal handler's exception comes before what that says.
    fn through<'py>(slf: &Bound<'py, Self>, module: &str, function: &str) -> PyResult<Bound<'py, PyAny>> {
        let py = slf.py();
        let done = py.import(module)?.call_method1(function, (slf,));
        done.map_err(|error| raised(slf.get().connection.get().raised()).unwrap_or(error))
    }
}
