//! Text-backed types that have their names in the catalog: users' ranges, and the types of extensions.

use super::declared::Extension;
use super::text_objects::TextKind;
use super::{Catalog, UserTypeKind};
use crate::{SqlType, names};

impl Catalog {
    /// The id of the type or relation that defines a type, unless it is built in or an array.
    pub fn type_id(&self, ty: SqlType) -> Option<u32> {
        match ty {
            SqlType::Enum(id) | SqlType::Record(id @ 1..) => Some(id),
            SqlType::TextBacked(own) if own.is_in_catalog() => self
                .types
                .values()
                .find(|it| matches!(it.kind, UserTypeKind::Backed(of) if of == own))
                .map(|it| it.id),
            _ => None,
        }
    }

    /// The id of the type or dictionary that an extension created. It has the extension's name.
    pub fn member_of(&self, extension: &Extension) -> Option<u32> {
        match extension.own_type() {
            Some(own) => self.type_id(SqlType::TextBacked(own)),
            None if extension.name == "unaccent" => self
                .text_objects_of(TextKind::Dictionary)
                .find(|it| it.id > extension.id && names::last(&it.name) == extension.name)
                .map(|it| it.id),
            None => None,
        }
    }

    /// The extension that created an object.
    pub fn extension_of(&self, id: u32) -> Option<&Extension> {
        self.extensions.values().find(|it| self.member_of(it) == Some(id))
    }
}

impl Extension {
    pub fn own_type(&self) -> Option<crate::text_backed::TextBacked> {
        crate::text_backed::ABOUT.iter().find(|it| it.short == self.name).map(|it| it.own)
    }
}
