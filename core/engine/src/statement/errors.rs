//! Prepares errors for users: stored names become the names that users write.

use orrery_base::{Error, Subject};
use orrery_types::catalog::Catalog;
use orrery_types::names;

/// Replaces the stored names in an error by the names that users write.
pub(crate) fn shown_error(error: Error) -> Error {
    let mut error = error.reworded(|text| names::shown(text).into_owned());
    for subject in [Subject::Table, Subject::DataType, Subject::Constraint] {
        if let Some(own) = error.subject(subject).map(|stored| names::last(stored).to_owned()) {
            error = error.about(subject, own);
        }
    }
    error
}

/// Adds the schema's name to an error about a table.
pub(crate) fn with_schema(error: Error, catalog: &Catalog) -> Error {
    match error.subject(Subject::Table).map(|stored| catalog.schema_name(stored).to_owned()) {
        Some(schema) => error.about(Subject::Schema, schema),
        None => error,
    }
}
