//! The fields of an anonymous row. Its [`SqlType`] is only `record`, and its values have lost which enum or kind of object a field is.

use crate::datum::Datum;
use crate::{LogicalType, SqlType};
use std::sync::Arc;

/// A row of two rows, made again and again, doubles each time. Beyond these bounds the fields count as unknown.
const NESTED_FIELD_COUNT_MAX: usize = 10_000;
const DEPTH_MAX: usize = 100;

/// What is known of the fields of a row, or of the rows in an array.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RowFields {
    /// It is no row, or the catalog has the fields, or only its values do.
    #[default]
    Unknown,
    /// It is NULL or an empty array, and so fits beside any other value.
    Absent,
    Known(Arc<FieldList>),
}

#[derive(Debug, PartialEq, Eq)]
pub struct FieldList {
    /// A field whose type differs among the rows has [`SqlType::Unknown`].
    pub fields: Vec<(Arc<str>, LogicalType)>,
    /// Whether all rows have these names and types. Only then can a field be taken by its name.
    pub is_uniform: bool,
    nested_field_count: usize,
    depth: usize,
}

impl RowFields {
    pub fn new<N: Into<Arc<str>>>(fields: impl IntoIterator<Item = (N, LogicalType)>) -> RowFields {
        RowFields::bounded(fields.into_iter().map(|(name, ty)| (name.into(), ty)).collect(), true)
    }

    fn bounded(fields: Vec<(Arc<str>, LogicalType)>, is_uniform: bool) -> RowFields {
        let nested = || fields.iter().filter_map(|(_, ty)| ty.fields.known());
        let nested_field_count = fields.len() + nested().map(|list| list.nested_field_count).sum::<usize>();
        let depth = 1 + nested().map(|list| list.depth).max().unwrap_or(0);
        if nested_field_count > NESTED_FIELD_COUNT_MAX || depth > DEPTH_MAX {
            return RowFields::Unknown;
        }
        RowFields::Known(Arc::new(FieldList { fields, is_uniform, nested_field_count, depth }))
    }

    /// Those of a constant.
    pub fn of_value(value: &Datum) -> RowFields {
        match value {
            Datum::Null => RowFields::Absent,
            Datum::Record(row) => RowFields::new(row.fields.iter().map(|field| {
                (
                    field.name.clone(),
                    LogicalType { fields: RowFields::of_value(&field.value), ..field.ty.into() },
                )
            })),
            Datum::Array(array) if matches!(array.element, SqlType::Record(_)) => {
                array.items.iter().map(RowFields::of_value).fold(RowFields::Absent, RowFields::merged)
            }
            _ => RowFields::Unknown,
        }
    }

    pub fn known(&self) -> Option<&FieldList> {
        if let RowFields::Known(list) = self { Some(list) } else { None }
    }

    /// Those of a value that is one of two others.
    #[must_use]
    pub fn merged(self, other: RowFields) -> RowFields {
        match (self, other) {
            (RowFields::Absent, only) | (only, RowFields::Absent) => only,
            (left, right) if left == right => left,
            (RowFields::Known(left), RowFields::Known(right)) if left.fields.len() == right.fields.len() => {
                let mut is_uniform = left.is_uniform && right.is_uniform;
                let fields = Vec::from_iter(left.fields.iter().zip(&right.fields).map(
                    |((name, ty), (other_name, other_ty))| {
                        is_uniform &= name == other_name && ty.ty == other_ty.ty;
                        (name.clone(), merged_field(ty, other_ty))
                    },
                ));
                RowFields::bounded(fields, is_uniform)
            }
            _ => RowFields::Unknown,
        }
    }
}

fn merged_field(left: &LogicalType, right: &LogicalType) -> LogicalType {
    match (&left.fields, &right.fields) {
        _ if left.ty == right.ty => LogicalType {
            ty: left.ty,
            domain: left.domain.filter(|_| left.domain == right.domain),
            collation: left.collation.clone().merged(right.collation.clone()),
            fields: left.fields.clone().merged(right.fields.clone()),
        },
        (RowFields::Absent, _) => right.clone(),
        (_, RowFields::Absent) => left.clone(),
        _ => SqlType::Unknown.into(),
    }
}
