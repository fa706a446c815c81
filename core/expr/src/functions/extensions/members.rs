//! The objects that an extension has in the catalog.

use orrery_types::catalog::declared::Extension;
use orrery_types::catalog::text_objects::TextKind;
use orrery_types::catalog::{Catalog, Check, Definition, Domain, UserType, UserTypeKind};
use orrery_types::text_backed::TextBacked;
use orrery_types::vector::VectorKind;
use orrery_types::{SqlType, names};

#[derive(Clone, Copy)]
pub enum Member {
    Type(TextBacked),
    Vector(VectorKind),
    /// Each check has a name, and its condition as a resolved [`Definition`].
    Domain {
        name: &'static str,
        base: TextBacked,
        checks: &'static [(&'static str, &'static str)],
    },
    /// A dictionary for text search, whose template and rules have the same name.
    Dictionary(&'static str),
}

/// Relates the objects of a catalog to the extensions that created them.
pub trait Members {
    /// The ids of the objects that an extension created.
    fn members_of(&self, extension: &Extension) -> Vec<u32>;

    fn extension_of(&self, id: u32) -> Option<&Extension>;
}

impl Member {
    pub fn name(self) -> &'static str {
        match self {
            Member::Type(kind) => kind.about().short,
            Member::Vector(kind) => kind.name(),
            Member::Domain { name, .. } | Member::Dictionary(name) => name,
        }
    }

    /// A dictionary has none.
    pub fn type_definition(self) -> Option<UserTypeKind> {
        Some(match self {
            Member::Type(kind) => UserTypeKind::Backed(kind),
            Member::Vector(kind) => UserTypeKind::Vector(kind),
            Member::Domain { base, checks, .. } => {
                let checks = checks
                    .iter()
                    .map(|&(name, condition)| Check::new(name.to_owned(), Definition::resolved(condition)))
                    .collect();
                UserTypeKind::Domain(Domain {
                    collation: None,
                    base: SqlType::TextBacked(base),
                    parent: None,
                    not_null: false,
                    default: None,
                    checks,
                })
            }
            Member::Dictionary(_) => return None,
        })
    }

    pub(super) fn ty(self) -> Option<SqlType> {
        match self {
            Member::Type(kind) => Some(SqlType::TextBacked(kind)),
            Member::Vector(kind) => Some(kind.ty()),
            Member::Domain { .. } | Member::Dictionary(_) => None,
        }
    }
}

impl Members for Catalog {
    fn members_of(&self, extension: &Extension) -> Vec<u32> {
        let find = |member: &Member| match *member {
            Member::Type(_) | Member::Vector(_) => self.type_id(member.ty()?),
            Member::Domain { name, .. } => {
                let is_own = |ty: &UserType| {
                    names::last(&ty.name) == name && names::schema_of(&ty.name) == extension.schema
                };
                self.types.values().find(|ty| is_own(ty)).map(|ty| ty.id)
            }
            Member::Dictionary(name) => self
                .text_objects_of(TextKind::Dictionary)
                .find(|object| object.id > extension.id && names::last(&object.name) == name)
                .map(|object| object.id),
        };
        super::named(&extension.name)
            .into_iter()
            .flat_map(|described| described.members)
            .filter_map(find)
            .collect()
    }

    fn extension_of(&self, id: u32) -> Option<&Extension> {
        self.extensions.values().find(|extension| self.members_of(extension).contains(&id))
    }
}
