//! Records an extension in the catalog, with the objects that it brings.

use super::change::Change;
use super::codec;
use orrery_base::{Error, Result};
use orrery_expr::functions::extensions::{self, Availability};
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
        self.txn.put(EXTENSIONS, name.as_bytes(), &codec::encode_extension(&extension))?;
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
        self.catalog.extensions.insert(name.to_owned(), extension);
        Ok(())
    }
}
