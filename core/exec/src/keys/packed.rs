//! Keys of integers and short texts as one 128-bit number, which is hashed and compared without a loop.
//!
//! From the lowest byte on come the integers, then each text after its length. The last byte has a NULL bit for each column, and [`LONG`].
//! A NULL is written as 0, or as the empty text.

use super::{Form, integers};
use arrow_array::cast::AsArray;
use arrow_array::types::{Int16Type, Time64MicrosecondType};
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use orrery_base::{Error, Result};

/// The key does not fit.
pub(super) const LONG: u128 = 1 << 127;
const VALUE_BYTES: usize = 15;
const COLUMN_COUNT_MAX: usize = 7;

/// Whether some key of columns of these widths fits; a text has 0.
pub(super) fn may_fit(widths: &[usize]) -> bool {
    widths.len() <= COLUMN_COUNT_MAX && widths.iter().map(|it| 1.max(*it)).sum::<usize>() <= VALUE_BYTES
}

pub(super) fn pack(
    columns: &[ArrayRef],
    widths: &[usize],
    forms: &[Form],
    row_count: usize,
) -> Result<Vec<u128>> {
    let (mut keys, mut at) = (vec![0; row_count], 0);
    // Where the next text of each row begins.
    let mut ends = vec![widths.iter().sum::<usize>() as u8; if widths.contains(&0) { row_count } else { 0 }];
    for (index, (column, &width)) in columns.iter().zip(widths).enumerate() {
        let packed = match width {
            _ if column.data_type() == &DataType::Null => {
                ends.iter_mut().filter(|_| width == 0).for_each(|end| *end += 1);
                Some(())
            }
            0 => put_texts(column, forms[index] != Form::Plain, &mut keys, &mut ends),
            _ => put_integers(column, &mut keys, at, width),
        };
        packed.ok_or_else(|| Error::internal("a packed key of another type"))?;
        if let Some(nulls) = column.logical_nulls().filter(|it| it.null_count() > 0) {
            for row in (!nulls.inner()).set_indices() {
                keys[row] = keys[row] & !(low_bytes(width) << (8 * at)) | 1 << (8 * VALUE_BYTES + index);
            }
        }
        at += width;
    }
    keys.iter_mut()
        .zip(ends)
        .for_each(|(key, end)| *key |= if usize::from(end) > VALUE_BYTES { LONG } else { 0 });
    Ok(keys)
}

#[inline]
fn low_bytes(count: usize) -> u128 {
    (1 << (8 * count)) - 1
}

fn put_integers(column: &ArrayRef, keys: &mut [u128], at: usize, width: usize) -> Option<()> {
    fn put(keys: &mut [u128], values: impl Iterator<Item = i64>, at: usize, width: usize) {
        // A multiplication is cheaper than a shift of 128 bits by a variable.
        let (mask, factor) = (low_bytes(width) as u64, std::hint::black_box(1_u128 << (8 * at)));
        keys.iter_mut().zip(values).for_each(|(key, it)| *key |= u128::from(it as u64 & mask) * factor);
    }
    let times = column.as_primitive_opt::<Time64MicrosecondType>();
    integers!(column, |values| put(keys, values.iter().map(|it| (*it).into()), at, width))
        .or_else(|| times.map(|it| put(keys, it.values().iter().copied(), at, width)))
        .or_else(|| column.as_boolean_opt().map(|it| put(keys, it.values().iter().map(i64::from), at, width)))
}

/// `is_padded`: they are of `char(n)`, so blanks at the end do not count.
fn put_texts(column: &ArrayRef, is_padded: bool, keys: &mut [u128], ends: &mut [u8]) -> Option<()> {
    let coded = column.as_dictionary_opt::<Int16Type>();
    let texts = coded.map_or(column, |it| it.values()).as_string_opt::<i32>()?;
    let (offsets, bytes, codes) =
        (texts.value_offsets(), texts.value_data(), coded.map(|it| &it.keys().values()[..]));
    let nulls = column.nulls();
    for (row, (key, end)) in keys.iter_mut().zip(ends).enumerate() {
        if nulls.is_some_and(|it| it.is_null(row)) {
            *end += 1;
            continue;
        }
        let code = codes.map_or(row, |it| it[row] as usize);
        let (rest, mut len) =
            (&bytes[offsets[code] as usize..], (offsets[code + 1] - offsets[code]) as usize);
        if is_padded {
            len = orrery_types::text::unpadded(texts.value(code)).len();
        }
        if usize::from(*end) + len < VALUE_BYTES {
            let word = rest
                .first_chunk()
                .copied()
                .unwrap_or_else(|| std::array::from_fn(|at| *rest.get(at).unwrap_or(&0)));
            *key |= ((u128::from_le_bytes(word) & low_bytes(len)) << 8 | len as u128) << (8 * *end);
        }
        *end += 1 + len.min(VALUE_BYTES) as u8;
    }
    Some(())
}
