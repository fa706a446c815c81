//! Time travel must not give back a revoked right. A view or a function that runs with its owner's rights may grant rows by what another
//! table says, such as a table of members. That table's old rows would grant what was taken away since, so the query is refused.

use crate::bind::binder::Binder;
use orrery_base::{Error, Result};
use orrery_types::catalog::access::RoleId;
use orrery_types::catalog::{Catalog, Definition, Table};
use std::sync::Arc;

/// What a text calls to learn who asks.
const IDENTITY_NAMES: [&str; 6] =
    ["current_user", "current_role", "session_user", "user", "current_setting", "pg_has_role"];

/// How much was bound when a view's or a function's text began.
pub(crate) struct TextStart {
    table_count: usize,
    guard_count: usize,
}

impl Binder<'_> {
    pub(crate) fn text_start(&self) -> TextStart {
        TextStart {
            table_count: self.shared.statement.tables.len(),
            guard_count: self.shared.rights.guard_count,
        }
    }

    /// Called when the text of a view or a function has been bound. It is a guard if it was declared as one, depends on who asks, or
    /// uses a guard. Errors: 0A000.
    pub(crate) fn check_old_rights(
        &mut self,
        start: &TextStart,
        object: u32,
        text: &Definition,
    ) -> Result<()> {
        if !self.catalog.viewer.is_past {
            return Ok(());
        }
        let security = self.catalog.access.of(object);
        let asks_who = || IDENTITY_NAMES.iter().any(|it| orrery_parse::stored::has_name(text, it));
        if security.is_barrier || security.is_definer || asks_who() {
            self.shared.rights.guard_count += 1;
        }
        match self.shared.rights.guard_count > start.guard_count {
            true => refuse_old_rights(
                self.catalog,
                self.catalog.viewer.current,
                &self.shared.statement.tables[start.table_count..],
            ),
            false => Ok(()),
        }
    }
}

/// Errors: 0A000 if a guard reads several tables at an earlier time, unless `caller` may read all of them anyway.
pub fn refuse_old_rights(catalog: &Catalog, caller: RoleId, tables: &[Arc<Table>]) -> Result<()> {
    if tables.len() < 2 || tables.iter().all(|table| catalog.access.reveals_all(caller, table)) {
        return Ok(());
    }
    Err(Error::unsupported("AS OF SYSTEM TIME through a view or function that grants rows by other tables"))
}
