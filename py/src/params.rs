//! The parameters of a statement: by position or by name.

use crate::{error, value};
use orrerydb::{Connection, SqlState, SqlType, Statement, Value};
use pyo3::exceptions::PyKeyError;
use pyo3::prelude::*;
use pyo3::types::{PyList, PyMapping, PyString, PyTuple};
use std::sync::Arc;

/// Which placeholders a text may have; the kind of its parameters says so.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placeholders {
    /// Only those of SQL.
    Plain,
    /// Also `%s`.
    Positional,
    /// `:name`, `$name`, `@name`, `%(name)s`.
    Named,
}

impl Placeholders {
    pub(crate) fn for_params(params: Option<&Bound<'_, PyAny>>) -> Placeholders {
        match params {
            None => Placeholders::Plain,
            Some(it) if it.is_instance_of::<PyTuple>() || it.is_instance_of::<PyList>() => {
                if it.is_empty().unwrap_or(false) { Placeholders::Plain } else { Placeholders::Positional }
            }
            Some(it) if it.cast::<PyMapping>().is_ok() => Placeholders::Named,
            Some(_) => Placeholders::Positional,
        }
    }
}

/// A statement, with the names of its parameters if it has such.
#[derive(Clone)]
pub(crate) struct Prepared {
    pub(crate) statement: Statement,
    names: Option<Arc<[String]>>,
}

impl Prepared {
    pub(crate) fn new(
        connection: &Connection,
        sql: &Bound<'_, PyString>,
        params: Option<&Bound<'_, PyAny>>,
    ) -> PyResult<Prepared> {
        let text = sql.to_str()?;
        let (numbered, names) = match Placeholders::for_params(params) {
            Placeholders::Plain => (None, None),
            Placeholders::Positional => (orrerydb::number_percent_placeholders(text), None),
            Placeholders::Named => {
                let is_given = |name: &str| params.is_some_and(|it| it.contains(name).unwrap_or(false));
                let (numbered, names) = orrerydb::number_named_placeholders(text, &is_given);
                (Some(numbered), Some(names.into()))
            }
        };
        let statement = connection.prepare(numbered.as_deref().unwrap_or(text));
        Ok(Prepared { statement: statement.map_err(|error| error::raise(sql.py(), &error))?, names })
    }

    /// Appends the parameters of one execution. `is_json` is asked about the place of each list, which is an array anywhere else.
    pub(crate) fn push_params(
        &self,
        params: &Bound<'_, PyAny>,
        is_json: &mut dyn FnMut(usize) -> bool,
        into: &mut Vec<Value>,
    ) -> PyResult<()> {
        let (py, first) = (params.py(), into.len());
        let mut push = |object: &Bound<'_, PyAny>| -> PyResult<()> {
            let as_json = object.is_instance_of::<PyList>() && is_json(into.len() - first);
            into.push(if as_json { value::json(object)? } else { value::from_python(object)? });
            Ok(())
        };
        if let (None, Ok(tuple)) = (&self.names, params.cast_exact::<PyTuple>()) {
            return tuple.iter_borrowed().try_for_each(|object| push(&object));
        }
        let refuse = |message: &str| error::misuse(py, SqlState::UNDEFINED_PARAMETER, message);
        let is_mapping = Placeholders::for_params(Some(params)) == Placeholders::Named;
        match &self.names {
            Some(names) if is_mapping && names.len() == self.statement.param_count() => {
                names.iter().try_for_each(|name| {
                    push(&params.get_item(name).map_err(
                        |error| match error.is_instance_of::<PyKeyError>(py) {
                            true => refuse(&format!("no value is given for the parameter \"{name}\"")),
                            false => error,
                        },
                    )?)
                })
            }
            // A row of a matrix, for a statement of one parameter.
            None if self.statement.param_count() == 1
                && params.get_type().name()? == "ndarray"
                && params.len().is_ok_and(|it| it > 1) =>
            {
                push(params)
            }
            None if !is_mapping && !params.is_instance_of::<PyString>() => {
                params.try_iter().map_err(|_| refuse(WRONG_KIND))?.try_for_each(|object| push(&object?))
            }
            _ => Err(refuse(WRONG_KIND)),
        }
    }
}

const WRONG_KIND: &str =
    "parameters are a tuple or a list for ?, $1 and %s, or a mapping for :name and %(name)s";

/// For each parameter, whether its place asks for JSON. Empty where only the values' types can tell.
pub(crate) fn json_places(py: Python<'_>, connection: &Connection, statement: &Statement) -> Vec<bool> {
    let types =
        py.detach(|| connection.describe_statement(statement)).map(|it| it.parameters).unwrap_or_default();
    types.iter().map(|ty| matches!(ty, SqlType::Json | SqlType::Jsonb)).collect()
}
