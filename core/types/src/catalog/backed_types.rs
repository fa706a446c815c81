//! Built-in types that have their names in the catalog: users' ranges, and the types of extensions.

use super::declared::Extension;
use super::text_objects::TextKind;
use super::{Catalog, UserTypeKind};
use crate::vector::VectorKind;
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
            SqlType::Vector(kind, _) => {
                self.types.values().find(|it| it.kind == UserTypeKind::Vector(kind)).map(|it| it.id)
            }
            _ => None,
        }
    }

    /// The ids of the types or the dictionary that an extension created.
    pub fn members_of(&self, extension: &Extension) -> Vec<u32> {
        if extension.name == "unaccent" {
            let own = self
                .text_objects_of(TextKind::Dictionary)
                .find(|it| it.id > extension.id && names::last(&it.name) == extension.name);
            return Vec::from_iter(own.map(|it| it.id));
        }
        extension
            .own_types()
            .iter()
            .filter_map(|own| self.types.values().find(|it| it.kind == own.1))
            .map(|it| it.id)
            .collect()
    }

    /// The extension that created an object.
    pub fn extension_of(&self, id: u32) -> Option<&Extension> {
        self.extensions.values().find(|it| self.members_of(it).contains(&id))
    }
}

impl Extension {
    /// The types that it creates, with their names.
    pub fn own_types(&self) -> Vec<(&'static str, UserTypeKind)> {
        if self.name == "vector" {
            return VectorKind::ALL.map(|it| (it.name(), UserTypeKind::Vector(it))).into();
        }
        crate::text_backed::ABOUT
            .iter()
            .filter(|it| it.short == self.name)
            .map(|it| (it.short, UserTypeKind::Backed(it.own)))
            .collect()
    }
}
