//! A block's header and directory, and whole rows out of it.
//!
//! | bytes | field |
//! |---|---|
//! | 0–1, 2–3 | rows, fields |
//! | 4–7 | the first four bytes of every row |
//! | 8–9 | bytes of a row before its variable fields |
//! | 10–11, 12 | bytes of the key template; how many of them vary, or 255 ([`crate::keys`]) |
//! | 16–31 | the offsets of those that vary, as u16 |
//! | 32– | the directory, 48 bytes each: keys, timestamps, fields. Then the key template, and the columns' data |

use crate::column::{Column, ENTRY_BYTES, PADDING_BYTES, codes};
use crate::format::{Field, ROW_BYTES_MAX, ROW_HEAD_BYTES, RowFormat, null_bit};
use crate::{Rows, u16_at, u32_at};
use orrery_base::prefetch::{prefetch_line, prefetch_span};
use std::ops::Range;

/// Rows of a block, at most.
pub const ROW_COUNT_MAX: usize = 8192;
pub(crate) const HEADER_BYTES: usize = 32;
/// Entries of the directory before those of the fields.
pub(crate) const KEYS: usize = 0;
pub(crate) const TIMESTAMPS: usize = 1;
pub(crate) const FIRST_FIELD: usize = 2;

/// A view of a block that [`Block::verify`] has accepted.
#[derive(Clone, Copy)]
pub struct Block<'a> {
    pub(crate) bytes: &'a [u8],
}

impl<'a> Block<'a> {
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Self {
        Block { bytes }
    }

    /// Checks that everything in the block is in the block (BLOCK4). Its keys may still be out of order.
    pub fn verify(bytes: &[u8]) -> Result<(), String> {
        let block = Block { bytes };
        if bytes.len() < HEADER_BYTES
            || !(1..=ROW_COUNT_MAX).contains(&block.row_count())
            || block.template_at() + u16_at(bytes, 10) + PADDING_BYTES > bytes.len()
        {
            return Err("its counts are impossible".into());
        }
        let count = block.entries().len();
        if let Some(index) = (0..count).find(|it| block.entry(*it).verify(block.row_count()).is_none()) {
            return Err(format!("entry {index} of its directory is impossible"));
        }
        let format = block.format();
        let has_places = block.columns().map(|it| it.place()).eq(format.fields.iter().map(|it| it.1))
            && format.variable_at == block.variable_at()
            && format.variable_at <= ROW_BYTES_MAX;
        match has_places && block.entry(TIMESTAMPS).field() == Field::Int64 && block.has_keys() {
            true => Ok(()),
            false => Err("its fields are impossible".into()),
        }
    }

    #[inline]
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    #[inline]
    pub fn row_count(&self) -> usize {
        u16_at(self.bytes, 0)
    }

    #[inline]
    pub fn field_count(&self) -> usize {
        u16_at(self.bytes, 2)
    }

    /// The first bytes of each of its rows: the layout version and the field count.
    #[inline]
    pub fn row_head(&self) -> [u8; ROW_HEAD_BYTES] {
        (u32_at(self.bytes, 4) as u32).to_le_bytes()
    }

    pub fn format(&self) -> RowFormat {
        RowFormat::new(self.columns().map(|it| it.field()))
    }

    /// # Panics
    /// If there is no such field.
    #[inline]
    pub fn column(&self, field: usize) -> Column<'a> {
        self.entry(FIRST_FIELD + field)
    }

    #[inline]
    pub fn columns(&self) -> impl Iterator<Item = Column<'a>> + use<'a> {
        let block = self.bytes;
        self.entries()[FIRST_FIELD..].iter().map(move |entry| Column { entry, block })
    }

    #[inline]
    pub fn timestamp(&self, row: usize) -> u64 {
        let column = self.entry(TIMESTAMPS);
        column.integer_of(column.code(row)) as u64
    }

    /// Asks the processor for the directory, and the key template after it.
    #[inline]
    pub fn prefetch_directory(&self) {
        prefetch_span(self.bytes.as_ptr(), self.template_at() + 1);
    }

    /// Asks the processor for a row's codes: one after the other they would each wait for memory.
    #[inline]
    pub fn prefetch_row(&self, row: usize) {
        for entry in self.entries() {
            let column = Column { entry, block: self.bytes };
            let at = match column.codes() {
                codes::ROW_NUMBER if !column.has_strings() => continue,
                codes::ROW_NUMBER if column.offset_width() > 0 => {
                    column.table_at() + row * column.offset_width()
                }
                codes::ROW_NUMBER => (column.base() as usize).wrapping_add(column.offset(row)),
                _ => column.codes_at() + row * column.code_width(),
            };
            prefetch_line(self.bytes.as_ptr().wrapping_add(at));
        }
    }

    /// The lengths of these rows' values.
    pub fn value_lens(&self, rows: Range<usize>) -> Vec<usize> {
        let (mut lens, mut codes) = (vec![self.variable_at(); rows.len()], Vec::<i32>::new());
        for column in self.columns().filter(|it| it.field() == Field::Bytes) {
            let by_code = Vec::from_iter((0..=column.code_max()).map(|it| column.string_of(it).len()));
            codes.clear();
            column.codes_into(&Rows::Range(rows.clone()), &mut codes);
            for ((len, code), _) in
                lens.iter_mut().zip(&codes).zip(rows.clone()).filter(|it| !column.is_null(it.1))
            {
                *len += by_code.get(*code as usize).unwrap_or(&0);
            }
        }
        lens
    }

    /// Appends a row's value.
    pub fn value_into(&self, row: usize, into: &mut Vec<u8>) {
        let start = into.len();
        into.resize(start + self.variable_at(), 0);
        into[start..start + ROW_HEAD_BYTES].copy_from_slice(&self.row_head());
        let variable_at = into.len();
        for (index, column) in self.columns().enumerate() {
            let (field, at) = (column.field(), start + column.place());
            if column.is_null(row) {
                let (byte, mask) = null_bit(index);
                into[start + byte] |= mask;
            } else if field == Field::Bytes {
                into.extend_from_slice(column.string_of(column.code(row)));
            } else {
                write_fixed(&column, column.code(row), &mut into[at..]);
            }
            if field == Field::Bytes {
                let end = (into.len() - variable_at) as u32;
                into[at..at + 4].copy_from_slice(&end.to_le_bytes());
            }
        }
    }

    #[inline]
    pub(crate) fn entry(&self, index: usize) -> Column<'a> {
        Column { entry: &self.entries()[index], block: self.bytes }
    }

    #[inline]
    fn entries(&self) -> &'a [[u8; ENTRY_BYTES]] {
        self.bytes[HEADER_BYTES..self.template_at()].as_chunks().0
    }

    #[inline]
    pub(crate) fn template_at(&self) -> usize {
        HEADER_BYTES + (FIRST_FIELD + self.field_count()) * ENTRY_BYTES
    }

    #[inline]
    fn variable_at(&self) -> usize {
        u16_at(self.bytes, 8)
    }
}

/// Each width has its own copy: a `memcpy` of unknown length would be a call.
#[inline]
fn write_fixed(column: &Column<'_>, code: u64, into: &mut [u8]) {
    if column.has_strings() {
        return into[..16].copy_from_slice(column.string_of(code));
    }
    let integer = column.integer_of(code);
    match column.field() {
        Field::Int8 => into[0] = integer as u8,
        Field::Int16 => into[..2].copy_from_slice(&(integer as i16).to_le_bytes()),
        Field::Int32 => into[..4].copy_from_slice(&(integer as i32).to_le_bytes()),
        Field::Int64 => into[..8].copy_from_slice(&integer.to_le_bytes()),
        Field::Float32 => into[..4].copy_from_slice(&column.float32_of(integer).to_le_bytes()),
        Field::Float64 => into[..8].copy_from_slice(&column.float_of(integer).to_le_bytes()),
        Field::Int128 | Field::Fixed16 | Field::Bytes => {
            into[..16].copy_from_slice(&i128::from(integer).to_le_bytes());
        }
    }
}
