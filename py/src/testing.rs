//! What `orrerydb.testing` needs of the crate `orrerydb-testing`. Options and verdicts cross as JSON.

use crate::connection::Connection;
use crate::error;
use orrerydb::Lease;
use orrerydb_testing::harness::{self, Ending, Next, Options, Problem};
use pyo3::exceptions::{PyBaseException, PyValueError};
use pyo3::prelude::*;
use pyo3::{IntoPyObjectExt, create_exception};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

create_exception!(
    orrerydb,
    Stopped,
    PyBaseException,
    "Unwinds a client that the simulation has no more use for."
);

#[pyclass(frozen, module = "orrerydb._orrerydb")]
pub(crate) struct Search(Mutex<harness::Search>);

#[pymethods]
impl Search {
    #[new]
    fn new(options: &str) -> PyResult<Search> {
        let options =
            Options::from_json(options).map_err(|it| PyValueError::new_err(it.message().to_owned()))?;
        Ok(Search(Mutex::new(harness::Search::new(options))))
    }

    /// Takes back the last stage. Returns the next, or the verdict.
    fn advance(&self, py: Python<'_>, last: Option<&Stage>) -> PyResult<Py<PyAny>> {
        let next = py.detach(|| {
            self.0
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .advance(last.and_then(|it| it.stage.close()))
        });
        match next {
            Next::Run(run) => {
                Stage { seed: run.seed(), number: run.number(), stage: harness::Stage::new(*run, false) }
                    .into_py_any(py)
            }
            Next::End(verdict) => Next::json(&verdict).into_py_any(py),
        }
    }
}

/// Whoever holds the stage's lock never needs the interpreter, so only calls that wait for a turn let that go.
#[pyclass(frozen, module = "orrerydb._orrerydb")]
pub(crate) struct Stage {
    stage: Arc<harness::Stage>,
    #[pyo3(get)]
    seed: u64,
    #[pyo3(get)]
    number: u64,
}

#[pymethods]
impl Stage {
    fn connect(&self, py: Python<'_>, autocommit: bool) -> PyResult<Connection> {
        Connection::new(py, Arc::new(Lease::sole(self.stage.database())), autocommit, false, false)
    }

    fn enter(&self, py: Python<'_>, actor: usize) -> bool {
        py.detach(|| self.stage.enter(actor))
    }

    fn finish(&self, has_returned: bool) {
        self.stage.finish(if has_returned { Ending::Returned } else { Ending::Tolerated });
    }

    /// Returns whether this makes the run fail.
    fn fail(&self, site: String, message: String, sqlstate: Option<String>) -> bool {
        self.stage.finish(Ending::Failed(Problem { site, message, sqlstate }))
    }

    fn leave(&self, py: Python<'_>) {
        py.detach(|| self.stage.leave());
    }

    fn sleep(&self, py: Python<'_>, seconds: f64) -> PyResult<()> {
        let duration =
            Duration::try_from_secs_f64(seconds).map_err(|it| PyValueError::new_err(it.to_string()))?;
        py.detach(|| self.stage.sleep(duration)).map_err(|it| error::raise(py, &it))
    }

    fn now(&self) -> u64 {
        self.stage.now()
    }

    fn wait(&self, py: Python<'_>, millis: u64) -> Option<(u64, Option<usize>)> {
        py.detach(|| self.stage.wait(Duration::from_millis(millis)))
    }

    fn close(&self, py: Python<'_>) {
        py.detach(|| drop(self.stage.close()));
    }
}

#[pyclass(frozen, module = "orrerydb._orrerydb")]
pub(crate) struct Replay(orrerydb_testing::Replay);

#[pymethods]
impl Replay {
    #[new]
    fn new(py: Python<'_>, path: PathBuf) -> PyResult<Replay> {
        py.detach(|| orrerydb_testing::Replay::open(path)).map(Replay).map_err(|it| error::raise(py, &it))
    }

    #[getter]
    fn seed(&self) -> u64 {
        self.0.seed
    }

    #[getter]
    fn steps(&self) -> Vec<String> {
        self.0.steps.clone()
    }

    #[getter]
    fn clients(&self) -> Vec<String> {
        self.0.clients()
    }

    #[getter]
    fn finding(&self) -> &str {
        &self.0.finding
    }

    #[getter]
    fn trace_hash(&self) -> &str {
        &self.0.trace_hash
    }

    #[getter]
    fn recorded_hash(&self) -> &str {
        &self.0.recorded_hash
    }

    fn query(
        &self,
        py: Python<'_>,
        sql: &str,
        step: usize,
        client: Option<&str>,
    ) -> PyResult<Vec<Vec<Option<String>>>> {
        let table = py.detach(|| self.0.query(step, client, sql));
        table.map(|it| it.rows).map_err(|it| error::raise(py, &it))
    }

    fn __str__(&self) -> String {
        self.0.to_string()
    }
}
