//! Where the fields of a row are: the structure of the row codec (`core/types/src/codec.rs`), without SQL's types.

use crate::{u16_at, u32_at};

/// The layout version and the field count.
pub(crate) const ROW_HEAD_BYTES: usize = 4;
/// A longer row is in no block.
pub(crate) const ROW_BYTES_MAX: usize = orrery_base::limits::INLINE_VALUE_BYTES_MAX;

/// What a field holds. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Field {
    Int8 = 0,
    Int16 = 1,
    Int32 = 2,
    Int64 = 3,
    Int128 = 4,
    Float32 = 5,
    Float64 = 6,
    /// 16 bytes that are no number.
    Fixed16 = 7,
    /// Any number of bytes.
    Bytes = 8,
}

impl Field {
    pub(crate) const ALL: [Field; 9] = {
        use Field::*;
        [Int8, Int16, Int32, Int64, Int128, Float32, Float64, Fixed16, Bytes]
    };

    /// Bytes in the fixed part of a row; 0 for [`Field::Bytes`].
    #[inline]
    pub fn width(self) -> usize {
        [1, 2, 4, 8, 16, 4, 8, 16, 0][self as usize]
    }
}

/// The fields of rows that have a head, NULL bits, fixed-width fields, the ends of the other fields as u32, and their bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowFormat {
    /// Each with its offset in the row; of [`Field::Bytes`], the offset of its end.
    pub(crate) fields: Vec<(Field, usize)>,
    pub(crate) ends_at: usize,
    pub(crate) variable_at: usize,
}

impl RowFormat {
    pub fn new(fields: impl IntoIterator<Item = Field>) -> RowFormat {
        let mut fields = Vec::from_iter(fields.into_iter().map(|it| (it, 0)));
        let mut at = ROW_HEAD_BYTES + fields.len().div_ceil(8);
        for (field, place) in &mut fields {
            (*place, at) = (at, at + field.width());
        }
        let ends_at = at;
        for (_, place) in fields.iter_mut().filter(|it| it.0 == Field::Bytes) {
            (*place, at) = (at, at + 4);
        }
        RowFormat { fields, ends_at, variable_at: at }
    }

    pub fn field_count(&self) -> usize {
        self.fields.len()
    }

    /// The format of this row, which may have been written before the last fields were added.
    pub fn of_row(&self, row: &[u8]) -> Option<RowFormat> {
        let fields = self.fields.get(..u16_at(row.get(..ROW_HEAD_BYTES)?, 2))?;
        Some(RowFormat::new(fields.iter().map(|it| it.0))).filter(|it| it.accepts(row, row))
    }

    /// Whether a block that begins with the row `first` gives this row back byte for byte (BLOCK1).
    #[inline]
    pub fn accepts(&self, first: &[u8], row: &[u8]) -> bool {
        if !(self.variable_at..=ROW_BYTES_MAX).contains(&row.len())
            || row.first_chunk::<ROW_HEAD_BYTES>() != first.first_chunk()
        {
            return false;
        }
        let mut end = 0;
        for next in row[self.ends_at..self.variable_at].as_chunks::<4>().0 {
            let next = u32::from_le_bytes(*next) as usize;
            if next < std::mem::replace(&mut end, next) {
                return false;
            }
        }
        end == row.len() - self.variable_at && self.nulls_are_empty(row)
    }

    fn nulls_are_empty(&self, row: &[u8]) -> bool {
        let bits = &row[ROW_HEAD_BYTES..ROW_HEAD_BYTES + self.fields.len().div_ceil(8)];
        bits.iter().enumerate().filter(|it| *it.1 != 0).all(|(byte, bits)| {
            (0..8).filter(|bit| bits >> bit & 1 == 1).map(|bit| 8 * byte + bit).all(|index| {
                match self.fields.get(index) {
                    Some((Field::Bytes, _)) => self.bytes(row, index).is_empty(),
                    Some(_) => self.bytes(row, index).iter().all(|it| *it == 0),
                    None => false,
                }
            })
        })
    }

    /// A field of a row whose ends ascend.
    #[inline]
    pub(crate) fn bytes<'a>(&self, row: &'a [u8], index: usize) -> &'a [u8] {
        match self.fields[index] {
            (Field::Bytes, at) => {
                let start = if at == self.ends_at { 0 } else { u32_at(row, at - 4) };
                &row[self.variable_at + start..self.variable_at + u32_at(row, at)]
            }
            (field, at) => &row[at..at + field.width()],
        }
    }
}

/// The byte and the mask of a field's NULL bit.
#[inline]
pub(crate) fn null_bit(index: usize) -> (usize, u8) {
    (ROW_HEAD_BYTES + index / 8, 1 << (index % 8))
}
