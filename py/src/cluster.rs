//! `Cluster`: connections by URL.

use crate::connection::Connection;
use crate::{error, value};
use orrerydb::{Error, Lease, SqlState, Value};
use orrerydb_client::{ClusterOptions, Route};
use pyo3::prelude::*;
use pyo3::types::PyTuple;
use std::cell::Cell;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The way to a server or cluster, with a pool of sessions. Threads may share it.
///
/// `retry_seconds`: for how long after its first failure a transaction is tried again. `refresh_seconds`: for how long members and shard
/// maps are cached. `discover`: use the nodes that the cluster names, beside those in the URL.
#[pyclass(frozen, module = "orrerydb")]
pub(crate) struct Cluster(Mutex<Option<Arc<orrerydb_client::Cluster>>>);

/// The arguments that choose a node.
struct Target<'a> {
    key: Option<(&'a str, Vec<Value>)>,
    is_leader: bool,
}

impl<'a> Target<'a> {
    fn new(
        py: Python<'_>,
        table: Option<&'a str>,
        key: Option<&Bound<'_, PyAny>>,
        is_leader: bool,
    ) -> PyResult<Self> {
        let key = match (table, key) {
            (None, None) => None,
            (Some(table), Some(key)) if !is_leader => {
                let values =
                    key.cast::<PyTuple>().map_or_else(|_| vec![key.clone()], |it| it.iter().collect());
                Some((table, values.iter().map(value::from_python).collect::<PyResult<_>>()?))
            }
            _ => {
                return Err(error::misuse(
                    py,
                    SqlState::INVALID_PARAMETER_VALUE,
                    "give either table and key, or leader",
                ));
            }
        };
        Ok(Target { key, is_leader })
    }

    fn route(&self) -> Route<'_> {
        match &self.key {
            Some((table, key)) => Route::Key(table, key),
            None if self.is_leader => Route::Leader,
            None => Route::Any,
        }
    }
}

#[pymethods]
impl Cluster {
    #[new]
    #[pyo3(signature = (url, *, retry_seconds=None, refresh_seconds=None, discover=true))]
    pub(crate) fn new(
        py: Python<'_>,
        url: &str,
        retry_seconds: Option<f64>,
        refresh_seconds: Option<f64>,
        discover: bool,
    ) -> PyResult<Cluster> {
        let time = |seconds| {
            Duration::try_from_secs_f64(seconds)
                .map_err(|it| error::misuse(py, SqlState::INVALID_PARAMETER_VALUE, &it.to_string()))
        };
        let mut options = ClusterOptions::default();
        options.retry_time = retry_seconds.map_or(Ok(options.retry_time), time)?;
        options.refresh_time = refresh_seconds.map_or(Ok(options.refresh_time), time)?;
        options.discover = discover;
        let cluster = py
            .detach(|| orrerydb_client::Cluster::open_with(url, options))
            .map_err(|it| error::raise(py, &it))?;
        Ok(Cluster(Mutex::new(Some(cluster.into()))))
    }

    /// A new connection, which stays on its node: the least busy one, the leader of the shard of `table` that has `key` (a value or a
    /// tuple), or the cluster's `leader`.
    #[pyo3(signature = (*, table=None, key=None, leader=false, autocommit=false, read_only=false))]
    pub(crate) fn connect(
        &self,
        py: Python<'_>,
        table: Option<&str>,
        key: Option<&Bound<'_, PyAny>>,
        leader: bool,
        autocommit: bool,
        read_only: bool,
    ) -> PyResult<Connection> {
        let (cluster, target) = (self.open(py)?, Target::new(py, table, key, leader)?);
        let connection = py.detach(|| cluster.connect(target.route())).map_err(|it| error::raise(py, &it))?;
        Connection::over(py, connection, lease(&cluster), autocommit, false, read_only)
    }

    /// Calls `function` with a connection in a transaction, commits, and gives what it returned. After a serialization failure, a
    /// deadlock or the loss of a node it is called again; never after a commit whose outcome is unknown (08007).
    #[pyo3(signature = (function, *, table=None, key=None, leader=false))]
    fn transaction(
        &self,
        py: Python<'_>,
        function: Py<PyAny>,
        table: Option<&str>,
        key: Option<&Bound<'_, PyAny>>,
        leader: bool,
    ) -> PyResult<Py<PyAny>> {
        let (cluster, target) = (self.open(py)?, Target::new(py, table, key, leader)?);
        let outcome = py.detach(|| {
            let raised = Cell::new(None);
            let keep = |py: Python<'_>, exception: PyErr| {
                let error = error_of(py, &exception)
                    .unwrap_or_else(|| Error::internal("an exception of the program"));
                raised.set(Some(exception));
                error
            };
            let attempt = |connection| {
                Python::attach(|py| call(py, &cluster, connection, &function).map_err(|it| keep(py, it)))
            };
            let may_go_on = || {
                Python::attach(|py| py.check_signals().map(|()| raised.set(None)).map_err(|it| keep(py, it)))
            };
            cluster.retry(target.route(), attempt, may_go_on).map_err(|error| (error, raised.take()))
        });
        outcome.map_err(|(error, raised)| raised.unwrap_or_else(|| error::raise(py, &error)))
    }

    /// Ends the pooled sessions. Connections that `connect` made go on.
    fn close(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    fn __enter__(slf: Bound<'_, Self>) -> Bound<'_, Self> {
        slf
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&self, _exception: &Bound<'_, PyTuple>) {
        self.close();
    }
}

impl Cluster {
    fn open(&self, py: Python<'_>) -> PyResult<Arc<orrerydb_client::Cluster>> {
        let open = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        open.ok_or_else(|| error::misuse(py, SqlState::CONNECTION_EXCEPTION, "the cluster is closed"))
    }
}

fn lease(cluster: &orrerydb_client::Cluster) -> Arc<Lease> {
    Lease::sole(cluster.database().clone()).into()
}

/// The connection is closed afterwards, so the function cannot keep a session of the pool.
fn call(
    py: Python<'_>,
    cluster: &orrerydb_client::Cluster,
    connection: orrerydb::Connection,
    function: &Py<PyAny>,
) -> PyResult<Py<PyAny>> {
    let object = Py::new(py, Connection::over(py, connection, lease(cluster), false, false, false)?)?;
    let connection = object.get();
    let outcome = connection
        .begin(py)
        .and_then(|()| function.call1(py, (&object,)))
        .and_then(|it| connection.commit(py).map(|()| it));
    // A session that could not roll back does not return to the pool.
    drop(connection.close(py));
    outcome
}

/// What decides about a retry.
fn error_of(py: Python<'_>, exception: &PyErr) -> Option<Error> {
    let text = |name| exception.value(py).getattr(name).ok()?.extract::<String>().ok();
    let code = text("sqlstate").filter(|_| exception.is_instance_of::<error::Error>(py))?;
    Some(
        Error::new(SqlState(code.as_bytes().try_into().ok()?), "")
            .with_detail(text("detail").unwrap_or_default()),
    )
}
