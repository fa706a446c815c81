//! A column of arrays as Arrow's lists.

use arrow_array::{ArrayRef, ListArray};
use arrow_buffer::{NullBuffer, OffsetBuffer};
use arrow_schema::FieldRef;
use orrery_base::{Error, Result};
use orrery_types::SqlType;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use std::sync::Arc;

/// The elements of all arrays of a column, and where each array ends.
pub struct Lists {
    /// A column of the elements' type.
    pub items: ArrayRef,
    lengths: Vec<usize>,
    is_valid: Vec<bool>,
}

impl Lists {
    /// Returns `None` if an array has several dimensions, or another lower bound than 1.
    pub fn of(column: &ArrayRef, ty: SqlType) -> Result<Option<Lists>> {
        let element = ty.element().ok_or_else(|| Error::internal("a list of what is no array"))?;
        let mut items = Vec::new();
        let mut lengths = Vec::new();
        let mut is_valid = Vec::new();
        for row in 0..column.len() {
            let array =
                if let Datum::Array(array) = datum_at(&**column, ty, row)? { Some(array) } else { None };
            let dimensions = array.as_ref().map_or(&[][..], |array| &array.dimensions);
            if dimensions.len() > 1 || dimensions.iter().any(|dimension| dimension.lower != 1) {
                return Ok(None);
            }
            is_valid.push(array.is_some());
            lengths.push(array.as_ref().map_or(0, |array| array.items.len()));
            items.extend(array.iter().flat_map(|array| &array.items).cloned());
        }
        Ok(Some(Lists { items: array_of(&items, element)?, lengths, is_valid }))
    }

    /// `items` are [`Lists::items`] in the type of `field`.
    pub fn with_items(self, field: &FieldRef, items: ArrayRef) -> Result<ArrayRef> {
        let offsets = OffsetBuffer::from_lengths(self.lengths);
        let lists = ListArray::try_new(field.clone(), offsets, items, Some(NullBuffer::from(self.is_valid)));
        Ok(Arc::new(lists.map_err(|error| Error::internal(error.to_string()))?))
    }
}
