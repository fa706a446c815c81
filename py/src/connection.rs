//! `connect` and connections.

use crate::cursor::Cursor;
use crate::error;
use crate::key_value::KeyValue;
use crate::params::{Placeholders, Prepared};
use crate::routines;
use crate::{arrow, copy, subscription};
use orrerydb::{Birth, Lease, Options, SqlState, Value};
use orrerydb::{Key, KeyChange, KeySource};
use pyo3::prelude::*;
use pyo3::sync::MutexExt;
use pyo3::types::{PyDict, PyString};
use pyo3::{PyTraverseError, PyVisit};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// How often a statement that runs looks for Ctrl-C.
const SIGNAL_CHECK_MILLIS: u64 = 50;
/// Texts whose statements a connection keeps at hand.
const STATEMENT_COUNT_MAX: usize = 64;

/// What a signal handler raised while a statement ran.
pub(crate) type Raised = Arc<Mutex<Option<PyErr>>>;

/// A connection: one transaction at a time. Threads may share it; each call waits for the one before.
///
/// >>> import orrerydb
/// >>> con = orrerydb.connect()
/// >>> con.execute("select 40 + ?", (2,)).fetchone()
/// (42,)
#[pyclass(frozen, weakref, module = "orrerydb")]
pub(crate) struct Connection {
    inner: Mutex<Inner>,
    /// The thread that has `inner`; 0: none.
    user: AtomicUsize,
    interrupt: orrerydb::Interrupt,
    raised: Raised,
    birth: Birth,
}

pub(crate) struct Inner {
    open: Option<Open>,
    pub(crate) row_factory: Option<Py<PyAny>>,
}

/// What `close` takes away.
pub(crate) struct Open {
    pub(crate) connection: orrerydb::Connection,
    lease: Arc<Lease>,
    /// Whether `connect` made it, so that closing it gives the lease up.
    owns_lease: bool,
    is_read_only: bool,
    statements: Vec<(Py<PyString>, Placeholders, Prepared)>,
    next: usize,
    pub(crate) params: Vec<Value>,
}

/// Opens a database: a file, made when it is absent, `:memory:`, or a `postgresql://` URL (see `Cluster`).
///
/// `autocommit`: each statement commits by itself. Off, as DB-API wants it, the first statement begins a transaction, which
/// `commit` or `rollback` ends. `memory`: bytes that the database may count on, or a text such as "512MB". `seed` and `now` (microseconds since 1970) make a run that comes out the same everywhere.
/// `read_only`: nothing can be changed, and another process may have the file open. `gpu`: vector search may use the GPU.
/// `locale`: that of a new database, such as "en_US.UTF-8".
///
/// A file that this process has open already is shared, with the options of its first connection. Other processes can open it too,
/// unless it is `exclusive`.
///
/// >>> con = orrerydb.connect("shop.orrery")    # doctest: +SKIP
#[pyfunction]
#[pyo3(signature = (database=None, *, autocommit=false, create=true, read_only=false, durability="full", memory=None, seed=None, now=None, gpu=false, key=None, key_file=None, key_command=None, passphrase=None, exclusive=false, locale=None))]
#[allow(clippy::too_many_arguments, reason = "they are named in Python")]
pub(crate) fn connect(
    py: Python<'_>,
    database: Option<PathBuf>,
    autocommit: bool,
    create: bool,
    read_only: bool,
    durability: &str,
    memory: Option<&Bound<'_, PyAny>>,
    seed: Option<u64>,
    now: Option<u64>,
    gpu: bool,
    key: Option<&[u8]>,
    key_file: Option<PathBuf>,
    key_command: Option<&str>,
    passphrase: Option<&str>,
    exclusive: bool,
    locale: Option<&str>,
) -> PyResult<Connection> {
    let path = database.unwrap_or_else(|| PathBuf::from(":memory:"));
    if let Some(url) =
        path.to_str().filter(|it| it.starts_with("postgresql://") || it.starts_with("postgres://"))
    {
        let has_key = key.is_some() || key_file.is_some() || key_command.or(passphrase).is_some();
        if has_key
            || exclusive
            || gpu
            || durability != "full"
            || locale.is_some()
            || memory.is_some()
            || seed.or(now).is_some()
        {
            return Err(error::misuse(
                py,
                SqlState::INVALID_PARAMETER_VALUE,
                "only autocommit and read_only go with a URL",
            ));
        }
        return crate::cluster::Cluster::new(py, url, None, None, true)?
            .connect(py, None, None, false, autocommit, read_only);
    }
    let mut words = format!("durability={durability}");
    if let Some(memory) = memory {
        words += &format!(" memory={}", memory.str()?.to_str()?);
    }
    if words.split_whitespace().count() > 1 + usize::from(memory.is_some()) {
        let message = format!("\"{words}\" are no options of a database");
        return Err(error::misuse(py, SqlState::INVALID_PARAMETER_VALUE, &message));
    }
    let opened = py.detach(|| {
        let options: Options = words.parse()?;
        let key = given_key(key, key_file, key_command, passphrase)?;
        let options = Options { create, read_only, seed, now, ..options };
        let lease = orrerydb::Database::lease(&path, &options, key.as_ref(), exclusive)?;
        if let Some(locale) = locale {
            lease.database().set_initial_locale(locale)?;
        }
        if gpu {
            lease.database().use_gpu()?;
        }
        orrerydb::Result::Ok(lease)
    });
    let lease = opened.map_err(|error| error::raise(py, &error))?;
    Connection::new(py, Arc::new(lease), autocommit, true, read_only)
}

fn given_key(
    key: Option<&[u8]>,
    file: Option<PathBuf>,
    command: Option<&str>,
    passphrase: Option<&str>,
) -> orrerydb::Result<Option<Key>> {
    let given = [
        key.map(Key::from_bytes),
        file.map(Key::from_file),
        command.map(Key::from_command),
        passphrase.map(Key::from_passphrase),
    ];
    KeySource::only(given.into_iter().flatten().collect())?.transpose()
}

impl Connection {
    fn change_keys(&self, py: Python<'_>, change: &KeyChange) -> PyResult<()> {
        let database = self.lock(py)?.open(py)?.lease.database().clone();
        py.detach(|| database.change_keys(change).map(drop)).map_err(|error| self.raise(py, &error))
    }

    pub(crate) fn new(
        py: Python<'_>,
        lease: Arc<Lease>,
        autocommit: bool,
        owns_lease: bool,
        is_read_only: bool,
    ) -> PyResult<Connection> {
        let connection = py.detach(|| lease.database().connect());
        Connection::over(py, connection, lease, autocommit, owns_lease, is_read_only)
    }

    pub(crate) fn over(
        py: Python<'_>,
        mut connection: orrerydb::Connection,
        lease: Arc<Lease>,
        autocommit: bool,
        owns_lease: bool,
        is_read_only: bool,
    ) -> PyResult<Connection> {
        if is_read_only {
            // The database may be shared with connections that write.
            py.detach(|| connection.set("orrery.read_only", "on"))
                .map_err(|error| error::raise(py, &error))?;
        }
        connection.set_autocommit(autocommit);
        let raised = Raised::default();
        let watch = raised.clone();
        let look = move |_| {
            Python::attach(|py| match py.check_signals() {
                Ok(()) => true,
                Err(error) => {
                    *watch.lock().unwrap_or_else(std::sync::PoisonError::into_inner) = Some(error);
                    false
                }
            })
        };
        connection.on_progress(Duration::from_millis(SIGNAL_CHECK_MILLIS), Some(Arc::new(look)));
        let interrupt = connection.interrupt_handle();
        let open = Open {
            connection,
            lease,
            owns_lease,
            is_read_only,
            statements: Vec::new(),
            next: 0,
            params: Vec::new(),
        };
        let inner = Mutex::new(Inner { open: Some(open), row_factory: None });
        Ok(Connection { inner, user: AtomicUsize::new(0), interrupt, raised, birth: Birth::here() })
    }

    /// The inside; others' calls are waited for with the interpreter let go (Y2). Errors: 55006 within a call of the same thread,
    /// as from a generator that gives its rows: that would wait for itself.
    pub(crate) fn lock(&self, py: Python<'_>) -> PyResult<Locked<'_>> {
        // A thread of the parent may have had it.
        if self.birth.is_inherited() {
            let message = "the connection belongs to the process that this one was forked from";
            let error = orrerydb::Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
            return Err(error::raise(py, &error.with_hint("Connect again after the fork.")));
        }
        let thread = this_thread();
        if self.user.load(Ordering::Relaxed) == thread {
            let message = "the connection is in use: a function that it calls, or what gives parameters, cannot run statements on it";
            return Err(error::misuse(py, SqlState::OBJECT_IN_USE, message));
        }
        let inner = self.inner.lock_py_attached(py).unwrap_or_else(std::sync::PoisonError::into_inner);
        self.user.store(thread, Ordering::Relaxed);
        Ok(Locked { inner, user: &self.user })
    }

    /// The exception for an error; what a signal handler raised comes before it.
    pub(crate) fn raise(&self, py: Python<'_>, error: &orrerydb::Error) -> PyErr {
        raised(&self.raised).unwrap_or_else(|| error::raise(py, error))
    }

    pub(crate) fn raised(&self) -> &Raised {
        &self.raised
    }

    /// Runs something with the interpreter let go.
    pub(crate) fn run<T: Send>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&mut orrerydb::Connection) -> orrerydb::Result<T> + Send,
    ) -> PyResult<T> {
        let mut inner = self.lock(py)?;
        let connection = &mut inner.open(py)?.connection;
        let done = py.detach(|| work(connection));
        done.map_err(|error| self.raise(py, &error))
    }
}

impl Drop for Connection {
    /// Closing a shared file may wait for other threads' transactions (Y2).
    fn drop(&mut self) {
        let open = self.inner.get_mut().unwrap_or_else(std::sync::PoisonError::into_inner).open.take();
        if let Some(Open { connection, lease, .. }) = open {
            Python::try_attach(|py| py.detach(|| drop((connection, lease))));
        }
    }
}

/// The inside of a connection, as long as this lives.
pub(crate) struct Locked<'c> {
    inner: MutexGuard<'c, Inner>,
    user: &'c AtomicUsize,
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        self.user.store(0, Ordering::Relaxed);
    }
}

impl std::ops::Deref for Locked<'_> {
    type Target = Inner;
    fn deref(&self) -> &Inner {
        &self.inner
    }
}

impl std::ops::DerefMut for Locked<'_> {
    fn deref_mut(&mut self) -> &mut Inner {
        &mut self.inner
    }
}

/// A number that no other living thread has; never 0.
fn this_thread() -> usize {
    thread_local!(static PLACE: u8 = const { 0 });
    PLACE.with(|place| std::ptr::from_ref(place).addr())
}

/// Takes what a signal handler raised.
pub(crate) fn raised(raised: &Raised) -> Option<PyErr> {
    raised.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take()
}

impl Inner {
    pub(crate) fn open(&mut self, py: Python<'_>) -> PyResult<&mut Open> {
        let closed = || error::misuse(py, SqlState::CONNECTION_EXCEPTION, "the connection is closed");
        self.open.as_mut().ok_or_else(closed)
    }
}

impl Open {
    /// The statement of a text, for parameters such as these; texts used lately are known by their object.
    pub(crate) fn statement(
        &mut self,
        sql: &Bound<'_, PyString>,
        params: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<Prepared> {
        let style = Placeholders::for_params(params);
        if let Some((.., prepared)) = self.statements.iter().find(|it| it.0.is(sql) && it.1 == style) {
            return Ok(prepared.clone());
        }
        let prepared = Prepared::new(&self.connection, sql, params)?;
        let entry = (sql.clone().unbind(), style, prepared.clone());
        if self.statements.len() < STATEMENT_COUNT_MAX {
            self.statements.push(entry);
        } else {
            self.statements[self.next] = entry;
            self.next = (self.next + 1) % STATEMENT_COUNT_MAX;
        }
        Ok(prepared)
    }
}

#[pymethods]
impl Connection {
    /// A new cursor.
    fn cursor(slf: Bound<'_, Self>) -> Cursor {
        Cursor::new(slf.unbind())
    }

    /// Runs a statement on a new cursor, and gives the cursor.
    #[pyo3(signature = (operation, parameters=None))]
    fn execute<'py>(
        slf: Bound<'py, Self>,
        operation: &Bound<'py, PyString>,
        parameters: Option<&Bound<'py, PyAny>>,
    ) -> PyResult<Cursor> {
        let py = slf.py();
        let cursor = Cursor::new(slf.unbind());
        cursor.run(py, operation, parameters)?;
        Ok(cursor)
    }

    /// The same as `execute`, under the name that DuckDB has for it. Printing the cursor shows its first rows.
    #[pyo3(signature = (query, params=None))]
    fn sql<'py>(
        slf: Bound<'py, Self>,
        query: &Bound<'py, PyString>,
        params: Option<&Bound<'py, PyAny>>,
    ) -> PyResult<Cursor> {
        Connection::execute(slf, query, params)
    }

    /// Runs a statement once for each row of parameters, as one transaction; gives the cursor.
    fn executemany<'py>(
        slf: Bound<'py, Self>,
        operation: &Bound<'py, PyString>,
        seq_of_parameters: &Bound<'py, PyAny>,
    ) -> PyResult<Cursor> {
        let py = slf.py();
        let cursor = Cursor::new(slf.unbind());
        cursor.run_many(py, operation, seq_of_parameters)?;
        Ok(cursor)
    }

    /// Runs a text of any number of statements; rows are thrown away.
    fn executescript(&self, py: Python<'_>, script: &str) -> PyResult<()> {
        self.run(py, |connection| connection.run(script))
    }

    /// Begins a transaction (with `autocommit`; without, the first statement does).
    pub(crate) fn begin(&self, py: Python<'_>) -> PyResult<()> {
        self.run(py, |connection| connection.execute("begin", &[]).map(drop))
    }

    /// Commits the open transaction; without one, nothing.
    pub(crate) fn commit(&self, py: Python<'_>) -> PyResult<()> {
        self.run(py, orrerydb::Connection::commit)
    }

    /// Rolls the open transaction back; without one, nothing.
    fn rollback(&self, py: Python<'_>) -> PyResult<()> {
        self.run(py, orrerydb::Connection::rollback)
    }

    /// Closes it; an open transaction is rolled back. The database closes with the last connection that `orrerydb.connect` made.
    /// In a forked child it does nothing.
    pub(crate) fn close(&self, py: Python<'_>) -> PyResult<()> {
        if self.birth.is_inherited() {
            return Ok(());
        }
        let Some(open) = self.lock(py)?.open.take() else { return Ok(()) };
        let closed = py.detach(|| {
            let Open { mut connection, lease, owns_lease, .. } = open;
            connection.rollback()?;
            drop(connection);
            if owns_lease { lease.close() } else { Ok(()) }
        });
        closed.map_err(|error| self.raise(py, &error))
    }

    /// Another connection to the same database, for another thread or transaction.
    #[pyo3(signature = (*, autocommit=None))]
    fn connect(&self, py: Python<'_>, autocommit: Option<bool>) -> PyResult<Connection> {
        let mut inner = self.lock(py)?;
        let open = inner.open(py)?;
        let autocommit = autocommit.unwrap_or_else(|| open.connection.autocommit());
        Connection::new(py, open.lease.clone(), autocommit, false, open.is_read_only)
    }

    /// A `ChangeStream` of a table's changes after the position `from_`, or from now. With `snapshot`, the table's rows follow each
    /// reset, and without `from_` it starts with one.
    #[pyo3(signature = (table, from_=None, *, snapshot=false))]
    fn subscribe<'py>(
        slf: Bound<'py, Self>,
        table: &str,
        from_: Option<&str>,
        snapshot: bool,
    ) -> PyResult<Bound<'py, PyAny>> {
        subscription::of_table(&slf, table, from_, snapshot)
    }

    /// A `LiveQuery`: the query's result, and then its differences after each commit that changes it.
    #[pyo3(signature = (query, parameters=None))]
    fn live_query<'py>(
        slf: Bound<'py, Self>,
        query: &Bound<'py, PyString>,
        parameters: Option<&Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyAny>> {
        subscription::of_query(&slf, query, parameters)
    }

    /// Whether it was made with `read_only`.
    #[getter]
    fn read_only(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(self.lock(py)?.open(py)?.is_read_only)
    }

    /// Whether it was closed.
    #[getter]
    fn closed(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(self.birth.is_inherited() || self.lock(py)?.open.is_none())
    }

    /// Cancels the statement that runs (57014), from any thread.
    fn interrupt(&self) {
        self.interrupt.interrupt();
    }

    /// Whether each statement commits by itself.
    #[getter]
    fn autocommit(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(self.lock(py)?.open(py)?.connection.autocommit())
    }

    #[setter]
    fn set_autocommit(&self, py: Python<'_>, autocommit: bool) -> PyResult<()> {
        self.lock(py)?.open(py)?.connection.set_autocommit(autocommit);
        Ok(())
    }

    /// Whether a transaction is open.
    #[getter]
    fn in_transaction(&self, py: Python<'_>) -> PyResult<bool> {
        Ok(self.lock(py)?.open(py)?.connection.transaction_status().is_some())
    }

    /// Called with the cursor and each row as a tuple; what it gives takes the row's place. New cursors take it over.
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

    /// Lets this connection's statements call `function`: `con.create_function("slug(text) returns text strict", slug)`.
    fn create_function(&self, py: Python<'_>, signature: &str, function: Py<PyAny>) -> PyResult<()> {
        if !function.bind(py).is_callable() {
            return Err(pyo3::exceptions::PyTypeError::new_err("the function is not callable"));
        }
        let raised = self.raised.clone();
        self.run(py, |connection| {
            connection.create_function(signature, move |args| routines::call(&function, args, &raised))
        })
    }

    /// The notices that routines have raised since the last call, oldest first.
    fn take_notices(&self, py: Python<'_>) -> PyResult<Vec<routines::Notice>> {
        Ok(self.run(py, orrerydb::Connection::take_notices)?.into_iter().map(Into::into).collect())
    }

    /// A setting's value.
    fn show(&self, py: Python<'_>, name: &str) -> PyResult<String> {
        self.run(py, |connection| connection.show(name))
    }

    /// Changes a setting of the session: `con.set("statement_timeout", "2s")`.
    fn set(&self, py: Python<'_>, name: &str, value: &str) -> PyResult<()> {
        self.run(py, |connection| connection.set(name, value))
    }

    /// Inserts the rows of anything with the Arrow stream protocol (pyarrow, pandas, polars, duckdb) into a table, by column
    /// name, in one transaction; answers how many.
    fn insert_arrow(&self, py: Python<'_>, table: &str, data: &Bound<'_, PyAny>) -> PyResult<u64> {
        let reader = arrow::import(data)?;
        self.run(py, |connection| connection.insert_arrow(table, reader))
    }

    /// Makes a table `name` of the columns of anything with the Arrow stream protocol, and fills it; answers how many rows.
    /// A table that `register` made before is replaced.
    ///
    /// With `temporary`, no table is made: this connection's queries scan the data where it is.
    #[pyo3(signature = (name, data, *, temporary=false))]
    fn register(
        &self,
        py: Python<'_>,
        name: &str,
        data: &Bound<'_, PyAny>,
        temporary: bool,
    ) -> PyResult<u64> {
        let data =
            if temporary { &py.import("orrerydb._frames")?.call_method1("snapshot", (data,))? } else { data };
        let reader = arrow::import(data)?;
        self.run(py, |connection| match temporary {
            true => connection.register_frame(name, reader),
            // A frame of this name would hide the table.
            false => connection.unregister_frame(name).and_then(|_| connection.register_arrow(name, reader)),
        })
    }

    /// Forgets a temporary frame, or drops a table if `register` made it; answers whether it did.
    fn unregister(&self, py: Python<'_>, name: &str) -> PyResult<bool> {
        self.run(
            py,
            |connection| Ok(connection.unregister_frame(name)? || connection.unregister_arrow(name)?),
        )
    }

    /// Runs `COPY … FROM STDIN` with a text, bytes or an open file; answers how many rows came.
    fn copy_from(&self, py: Python<'_>, operation: &str, source: &Bound<'_, PyAny>) -> PyResult<u64> {
        copy::from_source(self, py, operation, source)
    }

    /// Runs `COPY … TO STDOUT` into an open file, of text or of bytes; answers how many rows went.
    fn copy_to(&self, py: Python<'_>, operation: &str, file: &Bound<'_, PyAny>) -> PyResult<u64> {
        copy::to_file(self, py, operation, file)
    }

    /// Copies what is committed into a new database file, while others go on.
    fn backup(&self, py: Python<'_>, target: PathBuf) -> PyResult<()> {
        let lease = self.lock(py)?.open(py)?.lease.clone();
        py.detach(|| lease.database().backup(target)).map(drop).map_err(|error| self.raise(py, &error))
    }

    /// The tables by name: for each, its columns as (name, type, may be null, default or None, is in the primary key).
    fn describe<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let tables = PyDict::new(py);
        for table in self.run(py, |connection| connection.describe())? {
            let key = table.indexes.iter().find(|index| index.is_primary);
            let column = |column: &orrerydb::ColumnDescription| {
                let is_key = key.is_some_and(|key| key.columns.iter().any(|(name, _)| *name == column.name));
                (column.name.clone(), column.ty.to_string(), !column.not_null, column.default.clone(), is_key)
            };
            tables.set_item(&table.name, table.columns.iter().map(column).collect::<Vec<_>>())?;
        }
        Ok(tables)
    }

    /// The folder of the socket on which PostgreSQL's clients reach this file, and their password.
    #[cfg(unix)]
    fn _postgres_address(&self, py: Python<'_>) -> PyResult<(PathBuf, Option<String>)> {
        let database = self.lock(py)?.open(py)?.lease.database().clone();
        let address = py.detach(|| database.postgres_address()).map_err(|error| self.raise(py, &error))?;
        Ok((address.folder, address.password))
    }

    /// The key-value interface of the same database.
    fn key_value(&self, py: Python<'_>) -> PyResult<KeyValue> {
        let mut inner = self.lock(py)?;
        let open = inner.open(py)?;
        Ok(KeyValue::new(open.lease.database().key_value(), open.is_read_only))
    }

    /// Folds what is in memory into the file.
    fn checkpoint(&self, py: Python<'_>) -> PyResult<()> {
        self.run(py, |connection| connection.execute("checkpoint", &[]).map(drop))
    }

    /// Lets another key or passphrase open the encrypted database.
    #[pyo3(signature = (name, *, key=None, key_file=None, key_command=None, passphrase=None))]
    fn add_key(
        &self,
        py: Python<'_>,
        name: &str,
        key: Option<&[u8]>,
        key_file: Option<PathBuf>,
        key_command: Option<&str>,
        passphrase: Option<&str>,
    ) -> PyResult<()> {
        let key = py
            .detach(|| given_key(key, key_file, key_command, passphrase))
            .map_err(|error| self.raise(py, &error))?;
        let key =
            key.ok_or_else(|| error::misuse(py, SqlState::INVALID_PARAMETER_VALUE, "give the key to add"))?;
        self.change_keys(py, &KeyChange::add(name, &key))
    }

    /// Removes a key. The first one is named "default".
    fn remove_key(&self, py: Python<'_>, name: &str) -> PyResult<()> {
        self.change_keys(py, &KeyChange::remove(name))
    }

    /// Encrypts everything again under a new data key.
    fn rotate_key(&self, py: Python<'_>) -> PyResult<()> {
        self.change_keys(py, &KeyChange::rotate())
    }

    /// A hash of the database's logical state: keys and values in order. Reads everything.
    fn state_hash(&self, py: Python<'_>) -> PyResult<u64> {
        let database = self.lock(py)?.open(py)?.lease.database().clone();
        py.detach(|| database.state_hash()).map_err(|error| self.raise(py, &error))
    }

    fn __enter__(slf: Bound<'_, Self>) -> Bound<'_, Self> {
        slf
    }

    /// Commits, or rolls back after an exception. The connection stays open.
    fn __exit__(
        &self,
        py: Python<'_>,
        exception: &Bound<'_, PyAny>,
        _value: &Bound<'_, PyAny>,
        _traceback: &Bound<'_, PyAny>,
    ) -> PyResult<bool> {
        if exception.is_none() {
            self.commit(py)?
        } else {
            self.rollback(py)?
        }
        Ok(false)
    }
}
