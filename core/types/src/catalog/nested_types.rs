//! Types that are made of others: rows, and arrays of domains.

use super::UserType;
use super::{Catalog, UserTypeKind};
use crate::SqlType;
use crate::datum::Datum;
use std::collections::BTreeSet;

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

impl Catalog {
    /// The types at the bottom of its rows and arrays. Each row type is visited once, since there may be 2^n paths to it.
    fn scalar_types_in(&self, ty: SqlType) -> Vec<SqlType> {
        let mut scalars = Vec::new();
        let mut seen = BTreeSet::new();
        let mut open = vec![ty];
        while let Some(ty) = open.pop() {
            match ty.element().unwrap_or(ty) {
                SqlType::Record(id) if seen.insert(id) => {
                    open.extend(self.row_fields(id).into_iter().map(|(_, field, _)| field))
                }
                SqlType::Record(_) => {}
                scalar => scalars.push(scalar),
            }
        }
        scalars
    }

    /// Whether a value of this type may hold a `regclass` or the like.
    pub fn names_objects(&self, ty: SqlType) -> bool {
        self.scalar_types_in(ty).into_iter().any(|scalar| scalar.named_objects().is_some())
    }

    /// The enums whose labels a value of this type may hold.
    pub fn enums_in(&self, ty: SqlType) -> Vec<u32> {
        let id_of = |scalar| if let SqlType::Enum(id) = scalar { Some(id) } else { None };
        self.scalar_types_in(ty).into_iter().filter_map(id_of).collect()
    }

    /// A label in the value that its enum does not have, with that enum's name.
    pub fn unknown_label<'a>(&'a self, value: &'a Datum, ty: SqlType) -> Option<(&'a str, &'a str)> {
        match (value, ty.element().unwrap_or(ty)) {
            (Datum::Text(label), SqlType::Enum(id)) => {
                let UserType { name, kind: UserTypeKind::Enum(labels), .. } = &**self.types.get(&id)? else {
                    return None;
                };
                labels.iter().all(|known| **known != **label).then_some((name, label))
            }
            (Datum::Array(array), element @ (SqlType::Enum(_) | SqlType::Record(1..))) => {
                array.items.iter().find_map(|item| self.unknown_label(item, element))
            }
            (Datum::Record(row), SqlType::Record(id @ 1..)) => row
                .fields
                .iter()
                .zip(self.row_fields(id))
                .find_map(|(field, (_, ty, _))| self.unknown_label(&field.value, ty)),
            _ => None,
        }
    }
}
