//! What `orrerydb.testing` needs of the crate `orrerydb-testing`. Options and verdicts cross as JSON.

use crate::connection::Connection;
use crate::error;
use orrerydb::Lease;
use orrerydb_testing::harness::{self, Clients, Ending, Next, Options, Problem, Signal};
use pyo3::exceptions::{PyBaseException, PyValueError};
use pyo3::prelude::*;
use pyo3::{IntoPyObjectExt, create_exception};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

create_exception!(
    orrerydb,
    Stopped,
    PyBaseException,
    "Unwinds a client that the simulation has no more use for."
);

/// How often the watching thread returns to the interpreter, which looks for Ctrl-C.
const WATCH_PERIOD: Duration = Duration::from_millis(50);

#[pyclass(frozen, module = "orrerydb._orrerydb")]
pub(crate) struct Search(Mutex<harness::Search>);

#[pymethods]
impl Search {
    #[new]
    #[pyo3(signature = (options, template = None))]
    fn new(options: &str, template: Option<&Template>) -> PyResult<Search> {
        let options =
            Options::from_json(options).map_err(|it| PyValueError::new_err(it.message().to_owned()))?;
        let template = template.map(|Template(template)| template.clone());
        Ok(Search(Mutex::new(harness::Search::with_template(options, template))))
    }

    /// Takes back the last stage. Returns the next, or the verdict.
    fn advance(&self, py: Python<'_>, last: Option<&Stage>) -> PyResult<Py<PyAny>> {
        match py.detach(|| self.locked().advance(last.and_then(|it| it.stage.close()))) {
            Next::Run(run) => {
                let (seed, number, is_migration) = (run.seed(), run.number(), run.is_migration());
                Stage { seed, number, is_migration, stage: harness::Stage::new(*run, false) }.into_py_any(py)
            }
            Next::End(verdict) => Next::json(&verdict).into_py_any(py),
        }
    }

    fn template(&self) -> Option<Template> {
        self.locked().template().map(Template)
    }
}

impl Search {
    fn locked(&self) -> MutexGuard<'_, harness::Search> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[pyclass(frozen, module = "orrerydb._orrerydb")]
pub(crate) struct Template(Arc<harness::Template>);

#[pyclass(frozen, module = "orrerydb._orrerydb")]
pub(crate) struct Gateway {
    gateway: harness::Gateway,
}

#[pymethods]
impl Gateway {
    #[new]
    fn new(py: Python<'_>) -> PyResult<Gateway> {
        let gateway = harness::Gateway::new(Clients::Threads).map_err(|error| error::raise(py, &error))?;
        Ok(Gateway { gateway })
    }

    fn url(&self) -> String {
        self.gateway.url(0)
    }

    fn attach(&self, stage: &Stage) {
        self.gateway.attach(&stage.stage);
    }

    fn direct(&self, stage: &Stage) {
        self.gateway.direct(&stage.stage);
    }

    fn check(&self, py: Python<'_>) -> PyResult<()> {
        self.gateway.check().map_err(|error| error::raise(py, &error))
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
    #[pyo3(get)]
    is_migration: bool,
}

#[pymethods]
impl Stage {
    fn connect(&self, py: Python<'_>, autocommit: bool) -> PyResult<Connection> {
        Connection::new(py, Arc::new(Lease::sole(self.stage.database())), autocommit, false, false)
    }

    fn enter(&self, py: Python<'_>, actor: usize) -> bool {
        py.detach(|| self.stage.enter(actor))
    }

    fn finish(&self, py: Python<'_>, has_returned: bool) {
        py.detach(|| self.stage.finish(if has_returned { Ending::Returned } else { Ending::Tolerated }));
    }

    /// Returns whether this makes the run fail.
    fn fail(
        &self,
        py: Python<'_>,
        site: String,
        message: String,
        sqlstate: Option<String>,
        is_disconnection: bool,
    ) -> bool {
        let problem = Problem { site, message, sqlstate };
        py.detach(|| {
            self.stage.finish(if is_disconnection {
                Ending::Disconnected(problem)
            } else {
                Ending::Failed(problem)
            })
        })
    }

    fn leave(&self, py: Python<'_>) {
        py.detach(|| self.stage.leave());
    }

    fn sleep(&self, py: Python<'_>, seconds: f64) -> PyResult<()> {
        let duration = duration(seconds)?;
        py.detach(|| self.stage.sleep(duration)).map_err(|it| error::raise(py, &it))
    }

    fn set_timer(&self, actor: usize, seconds: f64, is_timeout: bool, ticket: u64) -> PyResult<bool> {
        Ok(self.stage.set_timer(actor, duration(seconds)?, is_timeout, ticket))
    }

    fn cancel_timer(&self, ticket: u64) {
        self.stage.cancel_timer(ticket);
    }

    fn now(&self) -> u64 {
        self.stage.now()
    }

    /// The next signal's name, and its ticket or actor.
    fn watch(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<(&'static str, u64)> {
        let timeout = timeout.map(duration).transpose()?;
        Ok(match py.detach(|| self.stage.watch(WATCH_PERIOD, timeout)) {
            Signal::Alarm(ticket) => ("alarm", ticket),
            Signal::Stop(actor) => ("stop", actor as u64),
            Signal::Stalled(actor) => ("stalled", actor as u64),
            Signal::Pending => ("pending", 0),
            Signal::Over => ("over", 0),
        })
    }

    fn timeline(&self) -> String {
        self.stage.timeline()
    }

    fn is_over(&self) -> bool {
        self.stage.is_over()
    }

    fn has_stray_call(&self) -> bool {
        self.stage.has_stray_call()
    }

    fn close(&self, py: Python<'_>) {
        py.detach(|| drop(self.stage.close()));
    }
}

/// Anything too long for a `Duration` is as good as the longest.
fn duration(seconds: f64) -> PyResult<Duration> {
    match Duration::try_from_secs_f64(seconds) {
        Err(_) if seconds > 0.0 => Ok(Duration::MAX),
        converted => converted.map_err(|error| PyValueError::new_err(error.to_string())),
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

    fn export(&self, py: Python<'_>) -> PyResult<String> {
        py.detach(|| self.0.export()).map_err(|error| error::raise(py, &error))
    }

    fn __str__(&self) -> String {
        self.0.to_string()
    }
}
