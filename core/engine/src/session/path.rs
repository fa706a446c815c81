//! Errors as users read them: names as they are written.

use orrery_base::{Error, Subject};
use orrery_types::catalog::Catalog;
use orrery_types::names;

/// An error as a user reads it: names as they are written.
pub(crate) fn shown_error(error: Error) -> Error {
    let mut error = error.reworded(|text| names::shown(text).into_owned());
    for subject in [Subject::Table, Subject::DataType, Subject::Constraint] {
        if let Some(own) = error.subject(subject).map(|stored| names::last(stored).to_owned()) {
            error = error.about(subject, own);
        }
    }
    error
}

/// An error about a table names its schema, too.
pub(crate) fn with_schema(error: Error, catalog: &Catalog) -> Error {
    match error.subject(Subject::Table).map(|stored| catalog.schema_name(stored).to_owned()) {
        Some(schema) => error.about(Subject::Schema, schema),
        None => error,
    }
}
