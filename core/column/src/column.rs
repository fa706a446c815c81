//! One column of a block: its entry in the directory, and single values.

use crate::format::{Field, ROW_BYTES_MAX};
use crate::{partition_point, u16_at, u32_at, u64_at};

pub(crate) const ENTRY_BYTES: usize = 48;
/// Zeros after a block's data, so that a code of any width is read by one load of eight bytes.
pub(crate) const PADDING_BYTES: usize = 8;
/// Floats that are integers when multiplied by one of these are stored as those integers.
pub(crate) const POWERS_OF_TEN: [f64; 7] = [1.0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6];
/// In place of an exponent: the integers are the floats' bits.
pub(crate) const FLOAT_BITS: u8 = 0xff;

/// How a row's code is found.
pub(crate) mod codes {
    /// It is the row's number.
    pub const ROW_NUMBER: u8 = 0;
    /// One for each row. With a width of 0 all are 0.
    pub const PLAIN: u8 = 1;
    /// One for each run of rows, followed by the ends of the runs as u16.
    pub const RUNS: u8 = 2;
}

/// What a code stands for.
pub(crate) mod mapping {
    /// The base plus so many steps.
    pub const LINEAR: u8 = 0;
    /// An i64 of the table.
    pub const INTEGERS: u8 = 1;
    /// A string of the table.
    pub const STRINGS: u8 = 2;
}

/// An entry of the directory, as the encoder fills it in.
#[derive(Default)]
pub(crate) struct Entry {
    pub codes: u8,
    pub code_width: u8,
    pub mapping: u8,
    pub exponent: u8,
    /// Of the offsets of strings; 0 if all are `step` bytes long.
    pub offset_width: u8,
    pub run_count: u16,
    /// 0 if no row is NULL.
    pub valid_at: u32,
    pub codes_at: u32,
    pub table_at: u32,
    /// Of strings: where their bytes begin.
    pub base: i64,
    pub step: u64,
    pub code_max: u64,
}

impl Entry {
    pub fn bytes(&self, field: Field, place: usize) -> [u8; ENTRY_BYTES] {
        let mut bytes = [0; ENTRY_BYTES];
        let head = [field as u8, self.codes, self.code_width, self.mapping, self.exponent, self.offset_width];
        bytes[..6].copy_from_slice(&head);
        bytes[6..8].copy_from_slice(&self.run_count.to_le_bytes());
        for (at, number) in [(8, place as u32), (12, self.valid_at), (16, self.codes_at), (20, self.table_at)]
        {
            bytes[at..at + 4].copy_from_slice(&number.to_le_bytes());
        }
        for (at, number) in [(24, self.base as u64), (32, self.step), (40, self.code_max)] {
            bytes[at..at + 8].copy_from_slice(&number.to_le_bytes());
        }
        bytes
    }
}

/// A column of a verified block.
#[derive(Clone, Copy)]
pub struct Column<'a> {
    pub(crate) entry: &'a [u8; ENTRY_BYTES],
    pub(crate) block: &'a [u8],
}

impl<'a> Column<'a> {
    #[inline]
    pub fn field(&self) -> Field {
        Field::ALL[usize::from(self.entry[0])]
    }

    /// Codes go from 0 to this. With [`Column::integer_of`] they are the column's zone map.
    #[inline]
    pub fn code_max(&self) -> u64 {
        u64_at(self.entry, 40)
    }

    /// Whether its values are strings of bytes. Those of [`Field::Int128`] are, if one does not fit 64 bits.
    #[inline]
    pub fn has_strings(&self) -> bool {
        self.mapping() == mapping::STRINGS
    }

    /// Whether several rows may have one code.
    #[inline]
    pub fn shares_codes(&self) -> bool {
        self.codes() != codes::ROW_NUMBER
    }

    /// A bit for each row, set unless it is NULL; `None` if no row is. A NULL has some other row's code.
    #[inline]
    pub fn validity(&self) -> Option<&'a [u8]> {
        let at = self.valid_at();
        (at > 0).then(|| &self.block[at..])
    }

    #[inline]
    pub fn is_null(&self, row: usize) -> bool {
        self.validity().is_some_and(|bits| bits[row / 8] >> (row % 8) & 1 == 0)
    }

    #[inline]
    pub fn code(&self, row: usize) -> u64 {
        match self.codes() {
            codes::PLAIN => self.stored_code(row),
            codes::ROW_NUMBER => row as u64,
            _ => self.stored_code(self.run_of(row)),
        }
    }

    /// The integer that a code stands for, unless the column has strings.
    #[inline]
    pub fn integer_of(&self, code: u64) -> i64 {
        match self.mapping() {
            mapping::LINEAR => self.base().wrapping_add(code.wrapping_mul(self.step()) as i64),
            _ => u64_at(self.block, self.table_at() + 8 * code.min(self.code_max()) as usize) as i64,
        }
    }

    /// The string that a code stands for, if the column has strings.
    #[inline]
    pub fn string_of(&self, code: u64) -> &'a [u8] {
        let (code, bytes) = (code.min(self.code_max()) as usize, &self.block[self.base() as usize..]);
        &bytes[self.offset(code)..self.offset(code + 1)]
    }

    /// The float that an integer of a column of [`Field::Float64`] stands for.
    #[inline]
    pub fn float_of(&self, integer: i64) -> f64 {
        match self.power_of_ten() {
            Some(power) => integer as f64 / power,
            None => f64::from_bits(integer as u64),
        }
    }

    /// The same for [`Field::Float32`].
    #[inline]
    pub fn float32_of(&self, integer: i64) -> f32 {
        match self.power_of_ten() {
            Some(power) => (integer as f64 / power) as f32,
            None => f32::from_bits(integer as u32),
        }
    }

    #[inline]
    pub(crate) fn power_of_ten(&self) -> Option<f64> {
        POWERS_OF_TEN.get(usize::from(self.entry[4])).copied()
    }

    #[inline]
    pub(crate) fn codes(&self) -> u8 {
        self.entry[1]
    }

    #[inline]
    pub(crate) fn code_width(&self) -> usize {
        self.entry[2].into()
    }

    #[inline]
    pub(crate) fn mapping(&self) -> u8 {
        self.entry[3]
    }

    #[inline]
    pub(crate) fn offset_width(&self) -> usize {
        self.entry[5].into()
    }

    #[inline]
    pub(crate) fn run_count(&self) -> usize {
        u16_at(self.entry, 6)
    }

    /// Where the field is in a row.
    #[inline]
    pub(crate) fn place(&self) -> usize {
        u32_at(self.entry, 8)
    }

    #[inline]
    pub(crate) fn codes_at(&self) -> usize {
        u32_at(self.entry, 16)
    }

    #[inline]
    pub(crate) fn table_at(&self) -> usize {
        u32_at(self.entry, 20)
    }

    #[inline]
    pub(crate) fn base(&self) -> i64 {
        u64_at(self.entry, 24) as i64
    }

    #[inline]
    pub(crate) fn step(&self) -> u64 {
        u64_at(self.entry, 32)
    }

    /// Of a row, or of a run.
    #[inline]
    pub(crate) fn stored_code(&self, index: usize) -> u64 {
        narrow(self.block, self.codes_at(), self.code_width(), index)
    }

    #[inline]
    pub(crate) fn run_end(&self, run: usize) -> usize {
        u16_at(self.block, self.codes_at() + self.run_count() * self.code_width() + 2 * run)
    }

    pub(crate) fn run_of(&self, row: usize) -> usize {
        partition_point(self.run_count(), |run| self.run_end(run) <= row)
    }

    /// Where a string begins among the strings' bytes.
    #[inline]
    pub(crate) fn offset(&self, code: usize) -> usize {
        match self.offset_width() {
            0 => code * self.step() as usize,
            width => narrow(self.block, self.table_at(), width, code) as usize,
        }
    }

    #[inline]
    pub(crate) fn valid_at(&self) -> usize {
        u32_at(self.entry, 12)
    }

    /// Where the bytes of its strings are, if it has strings.
    pub(crate) fn string_bytes(&self) -> std::ops::Range<usize> {
        let start = self.base() as usize;
        start..start + self.offset(self.code_max() as usize + 1)
    }

    /// Its entry after its data has moved from one offset to another.
    pub(crate) fn moved(&self, from: usize, to: usize) -> [u8; ENTRY_BYTES] {
        let mut entry = *self.entry;
        for at in [12, 16, 20].into_iter().chain(self.has_strings().then_some(24)) {
            // An offset that is not used is 0, and stays so.
            let offset = u32_at(&entry, at).checked_sub(from).map_or(0, |distance| distance.wrapping_add(to));
            entry[at..at + 4].copy_from_slice(&(offset as u32).to_le_bytes());
        }
        entry
    }

    /// BLOCK4.
    pub(crate) fn verify(&self, row_count: usize) -> Option<()> {
        let field = *Field::ALL.get(usize::from(self.entry[0]))?;
        let holds = |at: usize, len: usize| at.saturating_add(len) <= self.block.len() - PADDING_BYTES;
        let width = Some(self.code_width()).filter(|it| matches!(it, 0 | 1 | 2 | 4 | 8))?;
        let has_codes = match self.codes() {
            codes::ROW_NUMBER => self.code_max() == row_count as u64 - 1,
            codes::PLAIN => holds(self.codes_at(), row_count * width),
            codes::RUNS => {
                holds(self.codes_at(), self.run_count() * (width + 2))
                    && (0..self.run_count()).map(|run| self.run_end(run)).is_sorted()
                    && self.run_end(self.run_count().checked_sub(1)?) == row_count
            }
            _ => false,
        };
        let is_number = !matches!(field, Field::Fixed16 | Field::Bytes);
        let code_count = (self.code_max() < row_count as u64).then(|| self.code_max() as usize + 1);
        let has_values = match self.mapping() {
            mapping::LINEAR => is_number,
            mapping::INTEGERS => is_number && holds(self.table_at(), 8 * code_count?),
            mapping::STRINGS if matches!(field.width(), 0 | 16) => {
                let (count, offset_width) = (code_count?, self.offset_width());
                let has_offsets = match offset_width {
                    0 => self.step() <= ROW_BYTES_MAX as u64 && (field == Field::Bytes || self.step() == 16),
                    2 | 4 if field == Field::Bytes && holds(self.table_at(), (count + 1) * offset_width) => {
                        let lens = (0..count).map(|it| self.offset(it + 1).wrapping_sub(self.offset(it)));
                        lens.max() <= Some(ROW_BYTES_MAX)
                    }
                    _ => false,
                };
                has_offsets && holds(usize::try_from(self.base()).ok()?, self.offset(count))
            }
            _ => false,
        };
        let valid_at = self.valid_at();
        (has_codes && has_values && (valid_at == 0 || holds(valid_at, row_count.div_ceil(8)))).then_some(())
    }
}

/// An element of an array of numbers of `width` bytes.
#[inline(always)]
fn narrow(block: &[u8], at: usize, width: usize, index: usize) -> u64 {
    u64_at(block, at + index * width) & u64::MAX.checked_shr(64 - 8 * width as u32).unwrap_or(0)
}
