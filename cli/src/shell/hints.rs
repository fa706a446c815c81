//! Looks up the names from which the shell makes its [suggestions](crate::suggestions).

use std::collections::BTreeMap;
use std::io::Write;

use super::{Shell, rows_of};
use crate::error::SqlError;
use crate::manual;
use crate::suggestions::{Missing, Unknown};

/// Each function's name, and how it is written with the session's search path. Of equal names, the visible one is last.
const USERS_FUNCTIONS: &str = "SELECT proname, CASE WHEN pg_catalog.pg_function_is_visible(oid) THEN ''
    ELSE pronamespace::pg_catalog.regnamespace::text || '.' END || pg_catalog.quote_ident(proname)
    FROM pg_catalog.pg_proc WHERE pronamespace <> 'pg_catalog'::pg_catalog.regnamespace
    ORDER BY pg_catalog.pg_function_is_visible(oid)";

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
            let mut functions =
                BTreeMap::from_iter(rows.iter().map(|row| (row[0].as_str(), row[1].as_str())));
            for name in manual::function_names() {
                functions.insert(name, name);
            }
            return unknown.hint_among_functions(&functions);
        }
        if let Ok(tables) = self.session.describe() {
            self.tables = tables;
        }
        unknown.hint_among_tables(statement, &[self.tables.as_slice(), &orrerydb::system_views()].concat())
    }
}
