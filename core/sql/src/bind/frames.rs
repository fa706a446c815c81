//! Which names mean a data frame of the session's program.

use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{Name, Statement};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::Frame;

/// A search path that puts `pg_temp` after another schema, as a careful routine's does, sees no frames.
/// `pg_catalog` counts only for names that it could have.
pub(crate) fn named<'c>(catalog: &'c Catalog, name: &Name) -> Option<&'c Frame> {
    let frame = catalog.viewer.frames.get(&name.text)?;
    catalog
        .path
        .as_ref()
        .is_none_or(|path| {
            path.iter()
                .filter(|schema| &***schema != "pg_catalog" || name.text.starts_with("pg_"))
                .skip(1)
                .all(|schema| &**schema != "pg_temp")
        })
        .then_some(frame)
}

/// Errors: 42809 if the name is a frame's.
pub(crate) fn refuse_change(catalog: &Catalog, name: &Name) -> Result<()> {
    if named(catalog, name).is_some() {
        let error = Error::new(
            SqlState::WRONG_OBJECT_TYPE,
            format!("\"{}\" is a data frame, which can only be read", name.text),
        );
        return Err(error.with_hint("Name a table of the same name with its schema.").at(name.at));
    }
    Ok(())
}

/// Keeps a statement that means a frame from dropping or altering the relation which that hides. Errors: 42809.
pub(crate) fn check_targets(catalog: &Catalog, statement: &Statement) -> Result<()> {
    match statement {
        Statement::DropTable { names, .. } | Statement::DropView { names, .. } => {
            names.iter().try_for_each(|name| refuse_change(catalog, name))
        }
        Statement::AlterTable(alter) => refuse_change(catalog, &alter.name),
        Statement::AlterView(alter) => refuse_change(catalog, &alter.name),
        _ => Ok(()),
    }
}
