//! CREATE, ALTER and DROP SCHEMA.

use crate::bind::definitions::DdlBinder;
use crate::ddl::{Ddl, SchemaChange};
use crate::system::large_objects;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{Name, SchemaStatement};
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::{PUBLIC_SCHEMA, schema_id};

/// Names that no user's schema has.
const RESERVED: [&str; 4] = ["public", "information_schema", "pg_catalog", crate::system::SYSTEM_VIEW_SCHEMA];

/// Functions that the session's own state answers.
const SESSION: [&str; 8] = [
    "current_catalog",
    "current_database",
    "current_role",
    "current_schema",
    "current_schemas",
    "current_user",
    "session_user",
    "user",
];

pub(crate) fn is_session_function(name: &str) -> bool {
    SESSION.contains(&name)
}

pub(crate) fn no_schema(name: &str, at: u32) -> Error {
    Error::new(SqlState::UNDEFINED_SCHEMA, format!("schema \"{name}\" does not exist")).at(at)
}

impl DdlBinder<'_, '_> {
    /// CREATE, ALTER, DROP SCHEMA. Errors: 42P06, 42939, 3F000.
    pub(crate) fn schema_statement(&self, statement: &SchemaStatement) -> Result<Ddl> {
        match statement {
            SchemaStatement::Create { name, if_not_exists, owner, elements } => {
                let owner = crate::bind::Edit::new(self.catalog, self.binder.reading.format).role(owner)?;
                let of_owner = Name { text: self.catalog.access.name_of(owner).to_owned(), at: 0 };
                let name = name.as_ref().unwrap_or(&of_owner);
                if *if_not_exists && is_schema(self.catalog, &name.text) {
                    return Ok(Ddl::Nothing(format!("schema \"{}\" already exists, skipping", name.text)));
                }
                self.check_new_schema(name)?;
                for (_, relation) in elements.iter().filter_map(|element| element.schema_element()) {
                    relation.map_or(Ok(()), |relation| check_element(&name.text, relation))?;
                }
                Ok(Ddl::Schema(SchemaChange::Create(name.text.clone(), owner)))
            }
            SchemaStatement::Rename { name, to } => {
                let id = schema_to_change(self.catalog, name)?;
                self.check_new_schema(to)?;
                Ok(Ddl::Schema(SchemaChange::Rename(id, to.text.clone())))
            }
            SchemaStatement::Drop { names, if_exists, cascade } => {
                let (mut ids, mut notice) = (Vec::new(), None);
                for name in names {
                    if *if_exists && !is_schema(self.catalog, &name.text) {
                        notice = Some(format!("schema \"{}\" does not exist, skipping", name.text));
                        continue;
                    }
                    ids.push(schema_to_change(self.catalog, name)?);
                }
                let is_in = |stored: &str| schema_id(stored).is_some_and(|id| ids.contains(&id));
                let tables = self.catalog.tables.values().filter(|it| is_in(&it.name)).cloned().collect();
                Ok(match notice {
                    Some(notice) if ids.is_empty() => Ddl::Nothing(notice),
                    _ => Ddl::Schema(SchemaChange::Drop { ids, tables, cascade: *cascade }),
                })
            }
        }
    }

    fn check_new_schema(&self, name: &Name) -> Result<()> {
        if is_schema(self.catalog, &name.text) {
            let message = format!("schema \"{}\" already exists", name.text);
            return Err(Error::new(SqlState::DUPLICATE_SCHEMA, message));
        }
        // The first large object creates it, and so does an export that has any.
        let is_storage = name.text == large_objects::SCHEMA
            && self.catalog.access.is_superuser(self.catalog.viewer.current);
        if name.text.starts_with("pg_") && !is_storage {
            let message = format!("unacceptable schema name \"{}\"", name.text);
            return Err(Error::new(SqlState::RESERVED_NAME, message)
                .with_detail("The prefix \"pg_\" is reserved for system schemas."));
        }
        Ok(())
    }
}

pub(crate) fn is_schema(catalog: &Catalog, name: &str) -> bool {
    RESERVED.contains(&name) && !(name == "public" && catalog.lacks_public) || catalog.schema(name).is_some()
}

pub(crate) fn schema_to_change(catalog: &Catalog, name: &Name) -> Result<u32> {
    match catalog.schema(&name.text) {
        Some(id) => Ok(id),
        None if name.text == "public" && !catalog.lacks_public => Ok(PUBLIC_SCHEMA),
        None if is_schema(catalog, &name.text) => {
            Err(Error::unsupported(format!("change of schema \"{}\"", name.text)).at(name.at))
        }
        None => Err(no_schema(&name.text, 0)),
    }
}

/// Errors: 42P15 if a definition inside CREATE SCHEMA names another schema.
fn check_element(schema: &str, relation: &Name) -> Result<()> {
    match orrery_types::names::split_written(&relation.text) {
        Some((other, _)) if other != schema => {
            let message = format!(
                "CREATE specifies a schema ({other}) different from the one being created ({schema})"
            );
            Err(Error::new(SqlState::INVALID_SCHEMA_DEFINITION, message).at(relation.at))
        }
        _ => Ok(()),
    }
}
