//! The keys of a block, and the search in them.
//!
//! Keys of one length that differ in at most eight bytes are *packed*: those bytes are a big-endian integer, and the others are stored once, as
//! the template. Dense ids then take no space, and are found by a subtraction. Other keys are strings after the template, their common prefix.

use crate::block::{Block, KEYS};
use crate::column::{codes, mapping};
use crate::encode::Row;
use crate::format::{Field, ROW_BYTES_MAX};
use crate::{partition_point, u16_at};
use std::cmp::Ordering;

/// In place of the count of varying bytes.
pub(crate) const NOT_PACKED: u8 = 0xff;
const VARYING_COUNT_MAX: usize = 8;
/// Makes the order of i64 that of the bytes.
const SIGN: u64 = 1 << 63;
/// A search by interpolation first looks so many rows to either side of its guess.
const WINDOW: usize = 16;

/// The offsets at which the keys differ, if they can be packed.
pub(crate) fn varying_offsets(rows: &[Row<'_>]) -> Option<Vec<usize>> {
    let first = rows[0].key;
    let mut differences = vec![0; first.len()];
    for row in rows {
        if row.key.len() != first.len() {
            return None;
        }
        differences.iter_mut().zip(first.iter().zip(row.key)).for_each(|(all, (a, b))| *all |= a ^ b);
    }
    let offsets = Vec::from_iter((0..first.len()).filter(|at| differences[*at] != 0));
    (offsets.len() <= VARYING_COUNT_MAX).then_some(offsets)
}

#[inline]
pub(crate) fn pack(key: &[u8], offsets: impl Iterator<Item = usize>) -> i64 {
    (offsets.fold(0, |packed, at| packed << 8 | u64::from(key[at])) ^ SIGN) as i64
}

impl<'a> Block<'a> {
    /// Appends a row's key.
    #[inline]
    pub fn key_into(&self, row: usize, into: &mut Vec<u8>) {
        let (column, start) = (self.entry(KEYS), into.len());
        into.extend_from_slice(self.template());
        match self.offsets() {
            None => into.extend_from_slice(column.string_of(row as u64)),
            Some(offsets) => {
                let packed = column.integer_of(column.code(row)) as u64 ^ SIGN;
                for (byte, at) in offsets.rev().enumerate() {
                    into[start + at] = (packed >> (8 * byte)) as u8;
                }
            }
        }
    }

    /// The row with this key, or where it would stand.
    pub fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let (column, template, count) = (self.entry(KEYS), self.template(), self.row_count());
        let Some(offsets) = self.offsets() else {
            let Some(suffix) = key.strip_prefix(template) else {
                return Err(if key < template { 0 } else { count });
            };
            let row = partition_point(count, |row| column.string_of(row as u64) < suffix);
            return if row < count && column.string_of(row as u64) == suffix { Ok(row) } else { Err(row) };
        };
        let (packed, order) = nearest_packed(key, template, offsets);
        let row = self.lower_bound(packed);
        let is_same = row < count && column.integer_of(column.code(row)) == packed;
        match order {
            Ordering::Equal if is_same => Ok(row),
            Ordering::Greater if is_same => Err(row + 1),
            _ => Err(row),
        }
    }

    /// The first row whose packed key is not below this.
    #[inline]
    fn lower_bound(&self, packed: i64) -> usize {
        let (column, count) = (self.entry(KEYS), self.row_count());
        if packed <= column.base() {
            return 0;
        }
        let distance = packed.abs_diff(column.base());
        let code = if column.step() <= 1 { distance } else { distance.div_ceil(column.step()) };
        if code > column.code_max() {
            return count;
        }
        if column.codes() == codes::ROW_NUMBER {
            return code as usize;
        }
        let is_before = |row| column.stored_code(row) < code;
        let guess = (code as f64 / column.code_max() as f64 * (count - 1) as f64) as usize;
        let (low, high) = (guess.saturating_sub(WINDOW), (guess + WINDOW).min(count - 1));
        let (low, high) = match (is_before(low), is_before(high)) {
            (false, _) => (0, low),
            (true, false) => (low + 1, high),
            (true, true) => (high + 1, count),
        };
        low + partition_point(high - low, |at| is_before(low + at))
    }

    #[inline]
    fn template(&self) -> &'a [u8] {
        &self.bytes[self.template_at()..][..u16_at(self.bytes, 10)]
    }

    #[inline]
    fn offsets(&self) -> Option<impl DoubleEndedIterator<Item = usize> + Clone + use<'a>> {
        let offsets = self.bytes[16..32].as_chunks::<2>().0.get(..usize::from(self.bytes[12]))?;
        Some(offsets.iter().map(|it| u16::from_le_bytes(*it).into()))
    }

    /// BLOCK4.
    pub(crate) fn has_keys(&self) -> bool {
        let (column, len) = (self.entry(KEYS), self.template().len());
        len <= ROW_BYTES_MAX
            && match self.offsets() {
                None => column.field() == Field::Bytes,
                Some(mut offsets) => {
                    column.mapping() == mapping::LINEAR
                        && column.codes() != codes::RUNS
                        && offsets.clone().is_sorted_by(|a, b| a < b)
                        && offsets.all(|at| at < len)
                }
            }
    }
}

/// A packed key, and how `key` compares with it. No other packed key is between the two.
#[inline]
fn nearest_packed(key: &[u8], template: &[u8], offsets: impl Iterator<Item = usize>) -> (i64, Ordering) {
    let (mut packed, mut order, mut from) = (0_u64, Ordering::Equal, 0);
    // The stretches are a few bytes long, so a call of `memcmp` would take longer.
    let compare = |range: std::ops::Range<usize>| {
        let differing = range.into_iter().find(|at| key.get(*at) != Some(&template[*at]));
        differing.map_or(Ordering::Equal, |at| key.get(at).cmp(&Some(&template[at])))
    };
    for at in offsets {
        order = order.then_with(|| compare(from..at));
        if order == Ordering::Equal && at >= key.len() {
            order = Ordering::Less;
        }
        let byte = match order {
            Ordering::Equal => key[at],
            Ordering::Less => 0,
            Ordering::Greater => 0xff,
        };
        (packed, from) = (packed << 8 | u64::from(byte), at + 1);
    }
    let order = order.then_with(|| compare(from..template.len())).then(key.len().cmp(&template.len()));
    ((packed ^ SIGN) as i64, order)
}
