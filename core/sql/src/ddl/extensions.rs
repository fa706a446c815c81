//! Records an extension in the catalog, with the objects that it brings, and moves it to another schema.

use super::change::Change;
use super::codec;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::extensions::{self, Availability, Members};
use orrery_types::catalog::declared::Extension;
use orrery_types::catalog::text_objects::{TextKind, TextObject};
use orrery_types::catalog::trees::EXTENSIONS;
use orrery_types::catalog::{CatalogFormat, UserType};
use orrery_types::names;

impl Change {
    /// It also creates the missing extensions that this one requires: without CASCADE, the binder has refused. Errors: 42710, 55000.
    pub(super) fn create_extension(&mut self, name: &str, schema: Option<u32>) -> Result<()> {
        let described = extensions::named(name).ok_or_else(|| Error::internal("an unknown extension"))?;
        match described.availability {
            Availability::Created(format) => self.catalog.format.require(format, "this extension")?,
            _ if self.catalog.format < CatalogFormat::V4 => return Ok(()),
            _ => {}
        }
        for required in described.requires {
            if !self.catalog.extensions.contains_key(required.name) {
                self.create_extension(required.name, schema)?;
            }
        }
        let extension = Extension { id: self.next_id()?, name: name.to_owned(), schema };
        for member in described.members {
            let own = member.name();
            let name = schema.map_or_else(|| own.to_owned(), |id| names::stored_in(id, own));
            if let Some(kind) = member.type_definition() {
                self.create_type(UserType { id: 0, name, kind })?;
            } else {
                self.create_text_object(TextObject::new(
                    TextKind::Dictionary,
                    &name,
                    &[("template", own), ("rules", own)],
                ))?;
            }
        }
        self.put_extension(extension)
    }

    /// Moves an extension with its types and dictionaries. `None` is `public`. Errors: 42704, 42710, 3F000.
    pub(super) fn move_extension(&mut self, name: &str, schema: Option<u32>) -> Result<()> {
        let Some(extension) = self.catalog.extensions.get(name).cloned() else {
            return Err(Error::new(
                SqlState::UNDEFINED_OBJECT,
                format!("extension \"{name}\" does not exist"),
            ));
        };
        if extension.schema == schema {
            return Ok(());
        }
        let moved = |stored: &str| {
            let own = names::last(stored);
            schema.map_or_else(|| own.to_owned(), |id| names::stored_in(id, own))
        };
        let taken = |kind: &str, stored: &str| {
            let message = format!("{kind} \"{}\" already exists in that schema", names::last(stored));
            Err(Error::new(SqlState::DUPLICATE_OBJECT, message))
        };
        self.check_schema(&moved(name))?;
        for id in self.catalog.members_of(&extension) {
            if let Some(ty) = self.catalog.types.get(&id).cloned() {
                let name = moved(&ty.name);
                if self.catalog.is_taken(&name) {
                    return taken("type", &name);
                }
                self.put_type(UserType { name, ..(*ty).clone() })?;
            } else if let Some(object) = self.catalog.text_objects.get(&id).cloned() {
                let name = moved(&object.name);
                if self.catalog.text_objects_of(object.kind).any(|other| other.name == name) {
                    return taken(object.kind.words(), &name);
                }
                self.put_text_object(TextObject { name, ..(*object).clone() })?;
            }
        }
        self.put_extension(Extension { schema, ..extension })
    }

    pub(super) fn put_extension(&mut self, extension: Extension) -> Result<()> {
        self.txn.put(EXTENSIONS, extension.name.as_bytes(), &codec::encode_extension(&extension))?;
        self.catalog.extensions.insert(extension.name.clone(), extension);
        Ok(())
    }
}
