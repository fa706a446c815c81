//! Python's functions as SQL's, and notices.

use crate::connection::Raised;
use crate::value::{from_python, to_python};
use orrerydb::{Error, SqlState, Value};
use pyo3::exceptions::PyException;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

/// A message of `RAISE` below the level of an exception.
#[pyclass(frozen, get_all, module = "orrerydb")]
pub(crate) struct Notice {
    severity: &'static str,
    sqlstate: String,
    message: String,
    detail: Option<String>,
    hint: Option<String>,
}

#[pymethods]
impl Notice {
    fn __repr__(&self) -> String {
        format!("<{} {}: {}>", self.severity, self.sqlstate, self.message)
    }
}

impl From<orrerydb::Notice> for Notice {
    fn from(orrerydb::Notice { severity, report, .. }: orrerydb::Notice) -> Self {
        Notice {
            severity,
            sqlstate: report.code().as_str().to_owned(),
            message: report.message().to_owned(),
            detail: report.detail().map(str::to_owned),
            hint: report.hint().map(str::to_owned),
        }
    }
}

pub(crate) fn call(function: &Py<PyAny>, args: &[Value], raised: &Raised) -> orrerydb::Result<Value> {
    Python::attach(|py| {
        let args = args.iter().map(|it| to_python(py, it.into())).collect::<PyResult<Vec<_>>>();
        args.and_then(|args| from_python(&function.bind(py).call1(PyTuple::new(py, args)?)?)).map_err(
            |error| {
                if error.is_instance_of::<PyException>(py) {
                    let traceback = error.traceback(py).and_then(|it| it.format().ok());
                    return traceback.into_iter().fold(
                        Error::new(SqlState::EXTERNAL_ROUTINE_EXCEPTION, error.to_string()),
                        Error::with_detail,
                    );
                }
                // KeyboardInterrupt and SystemExit reach the program as they are.
                *raised.lock().unwrap_or_else(std::sync::PoisonError::into_inner) = Some(error);
                Error::new(SqlState::QUERY_CANCELED, "canceling statement due to user request")
            },
        )
    })
}
