//! Types that are made of others: rows, and arrays of domains.

use super::{Catalog, UserTypeKind};
use crate::SqlType;

impl Catalog {
    /// The names, types and domains of the fields of a composite type, a table or a view.
    pub fn row_fields(&self, id: u32) -> Vec<(&str, SqlType, Option<u32>)> {
        match (self.types.get(&id).map(|it| &it.kind), self.table_by_id(id)) {
            (Some(UserTypeKind::Composite(fields)), _) => {
                fields.iter().map(|it| (&*it.0, it.1, it.2)).collect()
            }
            (_, Some(table)) => {
                table.visible().map(|(_, it)| (&*it.name, it.assigned(), it.domain)).collect()
            }
            _ => self
                .view_by_id(id)
                .into_iter()
                .flat_map(|it| &it.columns)
                .map(|it| (&*it.name, it.ty, None))
                .collect(),
        }
    }

    /// Whether the domain that is declared beside `ty` is that of its elements. A domain over an array has no arrays, so the types tell.
    pub fn is_array_of_domain(&self, ty: SqlType, domain: u32) -> bool {
        ty.element().is_some() && self.domains(domain).pop().is_some_and(|it| it.base.element().is_none())
    }

    /// What follows the domain's name where such a type is written.
    pub fn domain_brackets(&self, ty: SqlType, domain: u32) -> &'static str {
        if self.is_array_of_domain(ty, domain) { "[]" } else { "" }
    }
}
