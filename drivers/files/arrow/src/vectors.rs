//! Dense vectors as Arrow's lists of Float32: of a fixed size where the type declares its dimensions.

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, FixedSizeListArray, Float32Array, ListArray, new_null_array};
use arrow_buffer::OffsetBuffer;
use arrow_schema::{DataType, Field, FieldRef};
use orrery_base::{Error, Result};
use orrery_types::vector::VectorKind;
use std::num::NonZeroU32;
use std::sync::Arc;

fn item() -> FieldRef {
    Arc::new(Field::new_list_field(DataType::Float32, true))
}

pub(crate) fn data_type(dimensions: Option<NonZeroU32>) -> DataType {
    dimensions.map_or_else(|| DataType::List(item()), |it| DataType::FixedSizeList(item(), it.get() as i32))
}

pub(crate) fn lists(column: &ArrayRef, kind: VectorKind, dimensions: Option<NonZeroU32>) -> Result<ArrayRef> {
    let Some(column) = column.as_binary_opt::<i32>() else {
        return Ok(new_null_array(&data_type(dimensions), column.len()));
    };
    let (size, mut elements) = (dimensions.map_or(0, |it| it.get() as usize), Vec::new());
    for value in column {
        elements.extend(value.map_or_else(|| vec![0.0; size], |it| kind.elements(it)));
    }
    let (elements, nulls) = (Arc::new(Float32Array::from(elements)), column.nulls().cloned());
    let lists = if size > 0 {
        FixedSizeListArray::try_new(item(), size as i32, elements, nulls).map(|it| Arc::new(it) as ArrayRef)
    } else {
        let offsets =
            OffsetBuffer::from_lengths(column.iter().map(|it| kind.dimensions(it.unwrap_or_default())));
        ListArray::try_new(item(), offsets, elements, nulls).map(|it| Arc::new(it) as ArrayRef)
    };
    lists.map_err(|error| Error::internal(error.to_string()))
}
