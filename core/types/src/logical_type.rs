//! All that SQL knows of a value's type. The executor and the store see only the [`SqlType`] in it.

use crate::catalog::{Column, ValueType};
use crate::{RowFields, SqlType};
use std::sync::Arc;

/// The type of a column, an expression, a variable or a parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogicalType {
    pub ty: SqlType,
    /// The id of the domain over `ty`, or over its elements.
    pub domain: Option<u32>,
    pub collation: Collation,
    pub fields: RowFields,
}

/// What orders a text and folds its case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Collation {
    #[default]
    Default,
    Named(Arc<str>),
    /// The value was made of texts with different collations. That is an error only where one is needed.
    Indeterminate,
}

impl Collation {
    pub fn named(name: Option<&str>) -> Collation {
        name.map_or(Collation::Default, |name| Collation::Named(name.into()))
    }

    /// That of a value which is made of two others (PostgreSQL's documentation, 24.2.1).
    #[must_use]
    pub fn merged(self, other: Collation) -> Collation {
        match (self, other) {
            (Collation::Default, only) | (only, Collation::Default) => only,
            (left, right) if left == right => left,
            _ => Collation::Indeterminate,
        }
    }
}

impl From<SqlType> for LogicalType {
    fn from(ty: SqlType) -> LogicalType {
        LogicalType { ty, domain: None, collation: Collation::Default, fields: RowFields::Unknown }
    }
}

impl Column {
    /// With the modifier that an assignment applies.
    pub fn logical_type(&self) -> LogicalType {
        LogicalType {
            ty: self.assigned(),
            domain: self.domain,
            collation: Collation::named(self.declared.collation.as_deref()),
            fields: RowFields::Unknown,
        }
    }
}

impl ValueType {
    pub fn domain(self) -> Option<u32> {
        if let ValueType::Domain(_, id) = self { Some(id) } else { None }
    }
}
