//! Built-in types that have their names in the catalog: users' ranges, and the types of extensions.

use super::{Catalog, UserTypeKind};
use crate::SqlType;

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
}
