//! Looks up the names from which the shell makes its [suggestions](crate::suggestions).

use std::io::Write;

use super::{Shell, rows_of};
use crate::error::SqlError;
use crate::manual;
use crate::suggestions::{Missing, Unknown};

const USERS_FUNCTIONS: &str =
    "SELECT proname FROM pg_catalog.pg_proc WHERE pronamespace <> 'pg_catalog'::pg_catalog.regnamespace";

impl<W: Write, E: Write> Shell<'_, W, E> {
    /// "Perhaps you meant …", if the error is about a name that is near one that exists.
    pub(super) fn suggestion(&mut self, error: &SqlError, statement: &str) -> Option<String> {
        // A dump that fails in thousands of places would read the catalog for each.
        if self.keeps_going {
            return None;
        }
        let unknown = Unknown::of(error, statement)?;
        // A catalog that cannot be read, as in a failed transaction, only makes for fewer suggestions.
        if unknown.missing == Missing::Function {
            let rows = rows_of(self.session, USERS_FUNCTIONS).unwrap_or_default();
            let mut names = Vec::from_iter(rows.iter().flatten().map(String::as_str));
            manual::function_names().for_each(|name| names.push(name));
            return unknown.hint_among_functions(names.into_iter());
        }
        if let Ok(tables) = self.session.describe() {
            self.tables = tables;
            self.tables.extend(orrerydb::system_views());
        }
        unknown.hint_among_tables(statement, &self.tables)
    }
}
