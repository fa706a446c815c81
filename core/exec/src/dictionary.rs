//! Rows of columns that may be dictionary arrays, as scans of column leaves give them for group keys.

use crate::arrow_result;
use arrow_array::cast::AsArray;
use arrow_array::types::Int16Type;
use arrow_array::{Array, ArrayRef, DictionaryArray, UInt32Array};
use orrery_base::Result;
use orrery_types::kernels;
use std::sync::Arc;

/// All rows of the columns, or these. Dictionaries stay.
pub fn rows_of(columns: &[ArrayRef], rows: Option<&UInt32Array>) -> Result<Vec<ArrayRef>> {
    let Some(rows) = rows else { return Ok(columns.to_vec()) };
    let some = |column: &ArrayRef| -> Result<ArrayRef> {
        let Some(coded) = column.as_dictionary_opt::<Int16Type>() else { return kernels::take(column, rows) };
        let codes = kernels::take(coded.keys(), rows)?.as_primitive::<Int16Type>().clone();
        Ok(Arc::new(arrow_result(DictionaryArray::try_new(codes, coded.values().clone()))?))
    };
    columns.iter().map(some).collect()
}

/// The values of a column, of all its rows or of these.
pub fn plain(column: &ArrayRef, rows: Option<&UInt32Array>) -> Result<ArrayRef> {
    let some = |array: &dyn Array| {
        rows.map_or_else(|| Ok(array.slice(0, array.len())), |rows| kernels::take(array, rows))
    };
    let Some(coded) = column.as_dictionary_opt::<Int16Type>() else { return some(column) };
    let codes = some(coded.keys())?;
    let numbers = codes.as_primitive::<Int16Type>().values().iter().map(|it| u32::from(*it as u16));
    kernels::take(coded.values(), &UInt32Array::new(numbers.collect(), codes.nulls().cloned()))
}
