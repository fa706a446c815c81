//! The qualifier of a column or a star: `t` in `t.a`, or `s.t` in `s.t.a`.
//!
//! With a schema it means the nearest FROM item that is this very relation and has no alias, even where a nearer item has the same name.
//! Such a qualifier is resolved to the relation's id, in the form of a stored name, which messages show without the id.

use crate::bind::binder::Binder;
use crate::bind::queries::scope::Scope;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::Name;
use orrery_types::names;
use std::borrow::Cow;

/// Stands for the id of any relation of the system.
pub(super) const SYSTEM_RELATION: u32 = 0;

impl Binder<'_> {
    /// Resolves a qualifier for `scope` and the scopes around it. Errors: 42P01, 42P09.
    pub(crate) fn qualifier<'n>(&self, scope: &Scope, table: &'n Name) -> Result<Cow<'n, Name>> {
        let outer = (0..self.outer.len()).rev().filter(|&it| self.sees_scope(it));
        let scopes = std::iter::once(scope).chain(outer.map(|it| &*self.outer[it].scope));
        let Some((schema, own)) = names::split_written(&table.text) else {
            let mut nearer = scopes.take_while(|it| !it.has_table(&table.text)).flat_map(|it| &it.relations);
            if nearer.any(|it| plain(&it.0) == table.text) {
                let message = format!("table reference \"{}\" is ambiguous", table.text);
                return Err(Error::new(SqlState::AMBIGUOUS_ALIAS, message).at(table.at));
            }
            return Ok(Cow::Borrowed(table));
        };
        let stored = self.names().stored(&table.text);
        let id = match schema {
            "pg_catalog" | "information_schema" | crate::system::SYSTEM_VIEW_SCHEMA => Some(SYSTEM_RELATION),
            _ => {
                self.catalog.table(&stored).map(|it| it.id.0).or_else(|| Some(self.catalog.view(&stored)?.id))
            }
        };
        let mut same_name = scopes.flat_map(|it| &it.relations).filter(|it| plain(&it.0) == own).peekable();
        // The row of a check is found by its name, since its table may not exist yet.
        let Some(id) = id.filter(|_| same_name.peek().is_some()) else { return Ok(Cow::Owned(table.own())) };
        if same_name.all(|it| it.1 != id) {
            let message = format!("invalid reference to FROM-clause entry for table \"{own}\"");
            return Err(Error::new(SqlState::UNDEFINED_TABLE, message).at(table.at));
        }
        Ok(Cow::Owned(Name { text: of_relation(id, own), at: table.at }))
    }
}

/// The resolved qualifier of a relation.
pub(super) fn of_relation(id: u32, name: &str) -> String {
    names::stored_in(id, name)
}

/// The inverse of [`of_relation`].
pub(super) fn relation_id(qualifier: &str) -> Option<u32> {
    names::schema_of(qualifier)
}

/// A relation's name in a scope, without its id.
pub(super) fn plain(name: &str) -> &str {
    if name.starts_with('\0') { names::last(name) } else { name }
}
