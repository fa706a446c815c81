//! USAGE on types. As in PostgreSQL it is asked of who defines something with a type, never of who handles its values.

use crate::bind::access::statements::Authorizer;
use crate::ddl::{Ddl, FunctionChange};
use orrery_base::Result;
use orrery_parse::ast::AlterAction;
use orrery_types::SqlType;
use orrery_types::catalog::access::{ObjectKind, Privileges};
use orrery_types::catalog::{UserType, UserTypeKind, ValueType};

/// A type as a definition has it, and the domain that it stands for.
type Used = (SqlType, Option<u32>);

impl Authorizer<'_> {
    /// Errors: 42501 without USAGE on one of the types that a definition brings in.
    pub(super) fn authorize_types(&self, ddl: &Ddl) -> Result<()> {
        for (ty, domain) in self.types_brought_in(ddl) {
            let Some(id) = domain.or_else(|| self.catalog.type_id(ty.element().unwrap_or(ty))) else {
                continue;
            };
            // The row types of tables have no privileges.
            if self.catalog.types.values().any(|it| it.id == id) {
                self.names.access.require(id, ObjectKind::Type, Privileges::USAGE)?;
            }
        }
        Ok(())
    }

    fn types_brought_in(&self, ddl: &Ddl) -> Vec<Used> {
        match ddl {
            Ddl::CreateTable(new) => new.columns.iter().map(|it| (it.ty, it.domain)).collect(),
            Ddl::CreateView(new) => new.columns.iter().map(|it| (it.ty, None)).collect(),
            Ddl::CreateType(new) => parts(new),
            Ddl::AlterType(new) | Ddl::RewriteType(crate::ddl::TypeRewrite { ty: new, .. }) => {
                let mut now = parts(new);
                for before in
                    self.catalog.types.values().filter(|it| it.id == new.id).flat_map(|it| parts(it))
                {
                    if let Some(place) = now.iter().position(|it| *it == before) {
                        now.swap_remove(place);
                    }
                }
                now
            }
            Ddl::Function(FunctionChange::Create { function, .. }) => {
                let all = function.parameters.iter().map(|it| it.ty).chain([function.result]);
                let used = |ty| match ty {
                    ValueType::Plain(ty) => Some((ty, None)),
                    ValueType::Domain(ty, id) => Some((ty, Some(id))),
                    ValueType::Pseudo(_) => None,
                };
                all.filter_map(used).collect()
            }
            Ddl::AlterTable { alter, .. } => {
                let names = alter.actions.iter().filter_map(|action| match action {
                    AlterAction::AddColumn { definition, .. } => Some(&definition.ty),
                    AlterAction::SetType { ty, .. } => Some(ty),
                    _ => None,
                });
                // A name that means nothing is an error when its action is carried out.
                let meant = names.filter_map(|name| self.names.meant(name).ok());
                meant.map(|it| (it.ty, it.domain.map(|domain| domain.id))).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// What a type is made of.
fn parts(ty: &UserType) -> Vec<Used> {
    match &ty.kind {
        UserTypeKind::Backed(_) | UserTypeKind::Vector(_) | UserTypeKind::Enum(_) => Vec::new(),
        UserTypeKind::Composite(fields) => fields.iter().map(|it| (it.1, it.2)).collect(),
        UserTypeKind::Domain(domain) => vec![(domain.base, domain.parent)],
    }
}
