//! A block of a posting list. Its first row is in its key, and each further one is stored as its difference from the one before.

use super::{BLOCK, damaged, key_of};
use crate::methods::{IndexAccess, RowKey};
use orrery_base::Result;

/// Small enough to fill leaves well, and to be skipped by a search for few rows.
const FULL_BYTES: usize = 480;

#[derive(Default)]
pub(super) struct BlockWriter {
    /// The first row and the last.
    ends: Option<(RowKey, RowKey)>,
    bytes: Vec<u8>,
}

impl BlockWriter {
    /// Adds a row that is not below the last one.
    pub(super) fn push(&mut self, at: IndexAccess<'_>, term: &[u8], row: &RowKey) -> Result<()> {
        match &mut self.ends {
            Some((_, last)) if last == row => {}
            Some((_, last)) if self.bytes.len() < FULL_BYTES => {
                push_row(&mut self.bytes, last, row);
                last.clone_from(row);
            }
            _ => {
                self.flush(at, term)?;
                self.ends = Some((row.clone(), row.clone()));
            }
        }
        Ok(())
    }

    pub(super) fn flush(&mut self, at: IndexAccess<'_>, term: &[u8]) -> Result<()> {
        if let Some((first, _)) = self.ends.take() {
            at.txn.put(at.tree(), &key_of(BLOCK, term, &first), &self.bytes)?;
            self.bytes.clear();
        }
        Ok(())
    }

    pub(super) fn capacity(&self) -> usize {
        self.bytes.capacity()
    }
}

fn push_row(bytes: &mut Vec<u8>, last: &RowKey, row: &RowKey) {
    debug_assert!(last < row, "a posting list is in key order");
    if let Some(distance) = last.distance(row) {
        return push_varint(bytes, distance);
    }
    let row = row.to_vec();
    let shared = last.to_vec().iter().zip(&row).take_while(|(a, b)| a == b).count();
    [0, shared, row.len() - shared].into_iter().for_each(|it| push_varint(bytes, it as u64));
    bytes.extend_from_slice(&row[shared..]);
}

/// Errors: XX001.
#[inline]
pub(super) fn each_row(mut row: RowKey, mut bytes: &[u8], mut visit: impl FnMut(&RowKey)) -> Result<()> {
    visit(&row);
    while !bytes.is_empty() {
        match varint(&mut bytes)? {
            0 => {
                let mut key = row.to_vec();
                key.truncate(varint(&mut bytes)? as usize);
                let length = varint(&mut bytes)? as usize;
                key.extend_from_slice(bytes.split_off(..length).ok_or_else(damaged)?);
                row = RowKey::new(&key);
            }
            distance => row.advance(distance),
        }
        visit(&row);
    }
    Ok(())
}

pub(super) fn rows(first: &[u8], bytes: &[u8]) -> Result<Vec<RowKey>> {
    let mut rows = Vec::new();
    each_row(RowKey::new(first), bytes, |row| rows.push(row.clone())).map(|()| rows)
}

fn push_varint(bytes: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}

#[inline]
fn varint(bytes: &mut &[u8]) -> Result<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first().ok_or_else(damaged)?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err(damaged())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes() {
        let keys = [&[1_u8, 0, 5][..], &[1, 0, 6], &[1, 1, 6], &[1, 1, 7, 9]].map(RowKey::new);
        let mut bytes = Vec::new();
        keys.windows(2).for_each(|pair| push_row(&mut bytes, &pair[0], &pair[1]));
        assert_eq!(bytes, [1, 0x80, 2, 0, 2, 2, 7, 9]);
        assert_eq!(rows(&[1, 0, 5], &bytes).unwrap(), keys);
        assert!(rows(&[1, 0, 5], &bytes[..7]).is_err());
    }
}
