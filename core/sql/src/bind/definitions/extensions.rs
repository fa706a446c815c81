//! CREATE, ALTER and DROP EXTENSION. What an extension brings is built in. Most work without being created, so a statement that cannot be
//! recorded gives a notice and lets a dump go on.

use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::schemas::{is_schema, no_schema};
use crate::ddl::{Ddl, ExtensionChange};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::extensions::{self, Availability, Members};
use orrery_parse::ast::{ExtensionStatement, Name};
use orrery_types::catalog::access::{DATABASE, ObjectKind, PUBLIC_SCHEMA, Privileges};

impl DdlBinder<'_, '_> {
    /// Errors: 42710, 42704, 3F000; 0A000 for an extension that is not built.
    pub(crate) fn extension(&self, statement: &ExtensionStatement) -> Result<Ddl> {
        match statement {
            ExtensionStatement::Create { name, if_not_exists, schema, cascade } => {
                self.create_extension(name, *if_not_exists, schema.as_ref(), *cascade)
            }
            ExtensionStatement::SetSchema { name, schema } => self.move_extension(name, schema),
            ExtensionStatement::Drop { names, if_exists, cascade } => {
                self.drop_extensions(names, *if_exists, *cascade)
            }
        }
    }

    fn may_record_extensions(&self) -> bool {
        let user = self.catalog.viewer.current;
        self.catalog.require(user, DATABASE, ObjectKind::Database, Privileges::CREATE).is_ok()
    }

    fn create_extension(
        &self,
        name: &Name,
        if_not_exists: bool,
        schema: Option<&Name>,
        cascade: bool,
    ) -> Result<Ddl> {
        let own = name.text.as_str();
        let Some(extension) = extensions::named(own) else {
            let message = format!("extension \"{own}\" is not available");
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_hint("Leave the statement out if nothing uses what the extension brings.")
                .at(name.at));
        };
        let (exists, message) =
            (self.catalog.extensions.contains_key(own), format!("extension \"{own}\" already exists"));
        if if_not_exists && (exists || own == "plpgsql") {
            return Ok(Ddl::Nothing(format!("{message}, skipping")));
        }
        if exists {
            return Err(Error::new(SqlState::DUPLICATE_OBJECT, message));
        }
        if extension.availability == Availability::Unlisted
            || !self.may_record_extensions() && !extension.must_be_created()
        {
            return Ok(Ddl::Nothing(format!(
                "extension \"{own}\" is not recorded: what there is of it is built in"
            )));
        }
        if !cascade
            && let Some(missing) = extension
                .requires
                .iter()
                .find(|required| !self.catalog.extensions.contains_key(required.name))
        {
            let message = format!("required extension \"{}\" is not installed", missing.name);
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, message)
                .with_hint("Add CASCADE to create the required extensions too."));
        }
        let schema = match schema {
            Some(name) if !is_schema(self.catalog, &name.text) => return Err(no_schema(&name.text, name.at)),
            Some(name) => self.catalog.schema(&name.text),
            None => self.names.path().and_then(|path| *path.first()?),
        };
        if extension.must_be_created() {
            self.catalog.require(
                self.catalog.viewer.current,
                schema.unwrap_or(PUBLIC_SCHEMA),
                ObjectKind::Schema,
                Privileges::CREATE,
            )?;
        }
        Ok(Ddl::Extension(ExtensionChange::Create { name: name.text.clone(), schema }))
    }

    fn move_extension(&self, name: &Name, schema: &Name) -> Result<Ddl> {
        let recorded = self.catalog.extensions.get(&name.text).filter(|_| self.may_record_extensions());
        // An extension cannot be recorded as one of a system schema.
        let Some(extension) = recorded.filter(|_| schema.text != "pg_catalog") else {
            let own = &name.text;
            return Ok(Ddl::Nothing(format!(
                "extension \"{own}\" stays as it is: what there is of it is built in"
            )));
        };
        if !is_schema(self.catalog, &schema.text) {
            return Err(no_schema(&schema.text, schema.at));
        }
        let schema = self.catalog.schema(&schema.text);
        let user = self.catalog.viewer.current;
        self.catalog.require(
            user,
            schema.unwrap_or(PUBLIC_SCHEMA),
            ObjectKind::Schema,
            Privileges::CREATE,
        )?;
        // An extension has no owner. Whoever could drop it with its schema may also move it.
        self.catalog.require_owner(extension.schema.unwrap_or(PUBLIC_SCHEMA))?;
        self.catalog.members_of(extension).into_iter().try_for_each(|id| self.catalog.require_owner(id))?;
        Ok(Ddl::Extension(ExtensionChange::Move { name: name.text.clone(), schema }))
    }

    fn drop_extensions(&self, names: &[Name], if_exists: bool, cascade: bool) -> Result<Ddl> {
        let missing = |name: &Name| format!("extension \"{}\" does not exist", name.text);
        // An older release recorded none, so a known one may have been created all the same.
        if let Some(name) = names.iter().find(|name| extensions::named(&name.text).is_none() && !if_exists) {
            return Err(Error::new(SqlState::UNDEFINED_OBJECT, missing(name)));
        }
        let recorded = names.iter().filter(|name| self.catalog.extensions.contains_key(&name.text));
        let recorded: Vec<String> = recorded.map(|name| name.text.clone()).collect();
        let mut members = recorded
            .iter()
            .filter_map(|it| self.catalog.extensions.get(it))
            .flat_map(|it| self.catalog.members_of(it));
        members.try_for_each(|id| self.catalog.require_owner(id))?;
        if recorded.iter().any(|it| it == orrery_types::catalog::hypertable::EXTENSION) {
            self.catalog.hypertables().try_for_each(|it| self.catalog.require_owner(it.id.0))?;
        }
        match names.first() {
            Some(name) if recorded.is_empty() => Ok(Ddl::Nothing(format!("{}, skipping", missing(name)))),
            _ => Ok(Ddl::Extension(ExtensionChange::Drop { names: recorded, cascade })),
        }
    }
}
