//! What `orrerydb/_subscriptions.py` polls. That module keeps two threads from using one at once.

use crate::connection::{Connection, Raised, raised};
use crate::value::to_python;
use crate::{error, params};
use orrerydb::{Interrupt, Row, SqlState, Subscription, ValueRef};
use pyo3::prelude::*;
use pyo3::types::{PyList, PyString, PyTuple};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

#[pyclass(frozen, module = "orrerydb")]
struct Source {
    inner: Mutex<Option<Subscription>>,
    interrupt: Interrupt,
    raised: Raised,
}

pub(crate) fn of_table<'py>(
    connection: &Bound<'py, Connection>,
    table: &str,
    from: Option<&str>,
    snapshot: bool,
) -> PyResult<Bound<'py, PyAny>> {
    wrap(
        "ChangeStream",
        connection,
        connection.get().run(connection.py(), |it| Subscription::of_table(it, table, from, snapshot))?,
    )
}

pub(crate) fn of_query<'py>(
    connection: &Bound<'py, Connection>,
    sql: &Bound<'py, PyString>,
    params: Option<&Bound<'py, PyAny>>,
) -> PyResult<Bound<'py, PyAny>> {
    let (py, mut values) = (connection.py(), Vec::new());
    let mut inner = connection.get().lock(py)?;
    let open = inner.open(py)?;
    let prepared = open.statement(sql, params)?;
    if let Some(params) = params {
        let is_json = &mut |index| {
            params::json_places(py, &open.connection, &prepared.statement).get(index) == Some(&true)
        };
        prepared.push_params(params, is_json, &mut values)?;
    }
    drop(inner);
    wrap(
        "LiveQuery",
        connection,
        connection.get().run(py, |it| Subscription::of_query(it, &prepared.statement, &values))?,
    )
}

fn wrap<'py>(
    class: &str,
    connection: &Bound<'py, Connection>,
    inner: Subscription,
) -> PyResult<Bound<'py, PyAny>> {
    let position = inner.position().map(str::to_owned);
    let source = Source {
        interrupt: inner.interrupt_handle(),
        inner: Some(inner).into(),
        raised: connection.get().raised().clone(),
    };
    connection.py().import("orrerydb._subscriptions")?.getattr(class)?.call1((connection, source, position))
}

#[pymethods]
impl Source {
    /// The columns' names, the events, and the position after them.
    fn poll<'py>(
        &self,
        py: Python<'py>,
        seconds: f64,
    ) -> PyResult<(Vec<String>, Bound<'py, PyList>, Option<String>)> {
        let polled = py.detach(|| {
            let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
            let inner = inner.as_mut().ok_or_else(|| {
                orrerydb::Error::new(SqlState::CONNECTION_EXCEPTION, "the subscription is closed")
            })?;
            let events = inner.poll(Duration::try_from_secs_f64(seconds).unwrap_or_default())?;
            Ok((events, inner.position().map(str::to_owned)))
        });
        let (events, position) =
            polled.map_err(|error| raised(&self.raised).unwrap_or_else(|| error::raise(py, &error)))?;
        let (names, list) = (
            events.iter().flat_map(|it| it.fields.iter().map(|it| it.name.clone())).collect(),
            PyList::empty(py),
        );
        let appended = events.into_iter().flat_map(|it| it.changes).try_for_each(|it| {
            let time = it.commit_time.and_then(|it| it.duration_since(SystemTime::UNIX_EPOCH).ok());
            let time = to_python(
                py,
                time.map_or(ValueRef::Null, |it| ValueRef::Timestamptz(it.as_micros() as i64)),
            )?;
            list.append((
                it.operation.name(),
                tuple(py, it.old)?,
                tuple(py, it.new)?,
                time,
                it.position,
                it.index,
            ))
        });
        // Going on after a value that Python cannot hold would skip events.
        appended.inspect_err(|_| self.close(py)).map(|()| (names, list, position))
    }

    /// Ends a poll of another thread too.
    fn close(&self, py: Python<'_>) {
        self.interrupt.interrupt();
        py.detach(|| {
            // A poll that has the lock may be this thread's own, under a signal handler. Its caller closes again.
            if let Ok(mut inner) = self.inner.try_lock() {
                *inner = None;
            }
        });
    }
}

fn tuple(py: Python<'_>, row: Option<Row>) -> PyResult<Option<Bound<'_, PyTuple>>> {
    let Some(row) = row else { return Ok(None) };
    let values = row.values().map_err(|error| error::raise(py, &error))?;
    PyTuple::new(py, values.iter().map(|it| to_python(py, it.into())).collect::<PyResult<Vec<_>>>()?)
        .map(Some)
}
