//! Temporary tables: creating one, and hiding those of other sessions.

use crate::bind::definitions::DdlBinder;
use crate::ddl::Ddl;
use orrery_base::{Error, Result};
use orrery_parse::ast;
use orrery_types::catalog::{Catalog, Table, is_temporary};
use orrery_types::names;
use std::sync::Arc;

impl DdlBinder<'_, '_> {
    /// CREATE TABLE with its names as they are stored: those of what belongs to the table begin as its own does. Errors: 3F000.
    pub(crate) fn new_table(&mut self, create: &ast::CreateTable) -> Result<Ddl> {
        if !create.likes.is_empty() {
            let mut ddl = self.new_table(&self.without_likes(create)?)?;
            if let Ddl::CreateTable(new) = &mut ddl {
                create.likes.iter().try_for_each(|like| self.finish_like(new, like))?;
                new.inheritance.partitioning.iter().try_for_each(|it| crate::bind::check_keys(new, it))?;
            }
            return Ok(ddl);
        }
        let name = self.names.temporary_name_if(create.temporary, &create.name)?;
        if name.text == create.name.text {
            return self.create_table(create);
        }
        let mut create = create.clone();
        create.name = name;
        let prefix = names::prefix_of(&create.name.text).to_owned();
        for constraint in &mut create.constraints {
            if let Some(name) = &mut constraint.name {
                name.text.insert_str(0, &prefix);
            }
        }
        self.create_table(&create)
    }
}

/// Errors: 0A000 where a temporary table has no place.
pub(crate) fn refuse_temporary(stored: &str, what: &str, at: u32) -> Result<()> {
    if is_temporary(stored) { Err(Error::unsupported(what).at(at)) } else { Ok(()) }
}

/// Whether it is no other session's temporary table.
fn is_visible(catalog: &Catalog, table: &Table) -> bool {
    let is_own = |prefix: &Arc<str>| table.name.starts_with(&**prefix);
    !is_temporary(&table.name) || catalog.temporary.as_ref().is_some_and(is_own)
}

/// The tables that a statement means which names none: not those of other sessions.
pub(crate) fn all_tables(catalog: &Catalog) -> Vec<Arc<Table>> {
    catalog.tables.values().filter(|table| is_visible(catalog, table)).cloned().collect()
}

/// The tables that inherit from one, likewise: their rows are those of the session that has them.
pub(crate) fn descendants(catalog: &Catalog, table: &Table) -> Vec<Arc<Table>> {
    let mut all = catalog.descendants(table);
    all.retain(|table| is_visible(catalog, table));
    all
}
