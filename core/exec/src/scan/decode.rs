//! Arrays out of the columns of a block.

use arrow_array::types::Int16Type;
use arrow_array::{ArrayRef, DictionaryArray, Int16Array};
use arrow_buffer::{BooleanBuffer, BooleanBufferBuilder, NullBuffer};
use orrery_base::{Error, Result};
use orrery_column::{Column, Field, Rows};
use orrery_types::SqlType;
use orrery_types::codec::PhysicalType;
use orrery_types::columns::{ColumnBuilder, Values};
use std::sync::Arc;

/// How a column of this type is stored in a block.
pub fn field_of(ty: PhysicalType) -> Field {
    match ty {
        PhysicalType::Bool => Field::Int8,
        PhysicalType::I16 => Field::Int16,
        PhysicalType::I32 => Field::Int32,
        PhysicalType::I64 => Field::Int64,
        PhysicalType::I128 => Field::Int128,
        PhysicalType::F32 => Field::Float32,
        PhysicalType::F64 => Field::Float64,
        PhysicalType::Fixed16 => Field::Fixed16,
        PhysicalType::Bytes => Field::Bytes,
    }
}

/// The values of these rows. The column is [`field_of`] the type.
pub(super) fn values(column: &Column<'_>, ty: SqlType, rows: &Rows<'_>) -> Result<ArrayRef> {
    let mut builder = ColumnBuilder::new(ty, rows.len());
    let fixed = |into: &mut Vec<u8>| column.strings_into(rows, &mut Vec::new(), into);
    match &mut builder.values {
        Values::Null(count) => *count = rows.len(),
        Values::Bool(values) => {
            let mut integers = Vec::<i16>::new();
            column.integers_into(rows, &mut integers);
            values.extend(integers.iter().map(|it| *it != 0));
        }
        Values::I16(values) => column.integers_into(rows, values),
        Values::I32(values) => column.integers_into(rows, values),
        Values::I64(values) => column.integers_into(rows, values),
        Values::I128(values) if column.has_strings() => {
            let mut bytes = Vec::new();
            fixed(&mut bytes);
            values.extend(bytes.as_chunks().0.iter().map(|it| i128::from_le_bytes(*it)));
        }
        Values::I128(values) => column.integers_into(rows, values),
        Values::F32(values) => column.floats32_into(rows, values),
        Values::F64(values) => column.floats_into(rows, values),
        Values::Fixed16(bytes) => fixed(bytes),
        Values::Bytes(ends, bytes) => column.strings_into(rows, ends, bytes),
    }
    builder.finish_with(nulls(column, rows))
}

fn nulls(column: &Column<'_>, rows: &Rows<'_>) -> Option<NullBuffer> {
    let bits = column.validity()?;
    let valid = match rows {
        Rows::Range(range) => {
            let mut valid = BooleanBufferBuilder::new(range.len());
            valid.append_packed_range(range.clone(), bits);
            valid.finish()
        }
        Rows::Selected(rows) => BooleanBuffer::collect_bool(rows.len(), |at| {
            bits[usize::from(rows[at] / 8)] >> (rows[at] % 8) & 1 == 1
        }),
    };
    Some(NullBuffer::new(valid)).filter(|it| it.null_count() > 0)
}

/// The value of each code, in order. `None` for a type that has no such array.
pub(super) fn domain(column: &Column<'_>, ty: SqlType) -> Option<ArrayRef> {
    let count = usize::try_from(column.code_max()).ok()?.checked_add(1)?;
    let integers = (0..count as u64).map(|code| column.integer_of(code));
    let mut builder = ColumnBuilder::new(ty, count);
    match &mut builder.values {
        Values::Bytes(ends, bytes) => column.table_into(0..count, ends, bytes),
        Values::Fixed16(bytes) => column.table_into(0..count, &mut Vec::new(), bytes),
        _ if column.has_strings() => return None,
        Values::Bool(values) => values.extend(integers.map(|it| it != 0)),
        Values::I16(values) => values.extend(integers.map(|it| it as i16)),
        Values::I32(values) => values.extend(integers.map(|it| it as i32)),
        Values::I64(values) => values.extend(integers),
        Values::I128(values) => values.extend(integers.map(i128::from)),
        Values::F32(values) => values.extend(integers.map(|it| column.float32_of(it))),
        Values::F64(values) => values.extend(integers.map(|it| column.float_of(it))),
        Values::Null(_) => return None,
    }
    builder.finish_with(None).ok()
}

/// The rows' codes over the column's [`domain`]. Errors: XX001.
pub(super) fn dictionary(column: &Column<'_>, domain: ArrayRef, rows: &Rows<'_>) -> Result<ArrayRef> {
    let mut codes = Vec::<i16>::with_capacity(rows.len());
    column.codes_into(rows, &mut codes);
    let array =
        DictionaryArray::<Int16Type>::try_new(Int16Array::new(codes.into(), nulls(column, rows)), domain);
    Ok(Arc::new(array.map_err(|_| Error::corrupt("a code of a column leaf is not in its dictionary"))?))
}
