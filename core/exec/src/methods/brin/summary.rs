//! The summary of some rows: for each key, whether one is NULL, and the least and the greatest term. That of no rows is empty.

use super::damaged;
use orrery_base::Result;
use orrery_expr::gin::{OperatorClass, TERM_BYTES_MAX};
use orrery_types::catalog::{Index, Table};
use orrery_types::datum::Datum;

/// The part for one key.
pub(super) struct KeySummary<'a> {
    pub(super) has_null: bool,
    pub(super) ends: Option<(&'a [u8], &'a [u8])>,
}

impl<'a> KeySummary<'a> {
    /// Takes the first one off a summary. Errors: XX001.
    pub(super) fn read(bytes: &mut &'a [u8]) -> Result<Self> {
        let head = *bytes.split_off_first().ok_or_else(damaged)?;
        let mut ends = None;
        for _ in 0..head / 2 {
            let length = *bytes.split_off_first().ok_or_else(damaged)?;
            let term = bytes.split_off(..usize::from(length)).ok_or_else(damaged)?;
            ends = Some((ends.map_or(term, |(least, _)| least), term));
        }
        Ok(KeySummary { has_null: head % 2 == 1, ends })
    }

    fn write(&self, into: &mut Vec<u8>) {
        let term_count = self.ends.map_or(0, |(least, greatest)| 1 + u8::from(least != greatest));
        into.push(2 * term_count + u8::from(self.has_null));
        for term in
            self.ends.into_iter().flat_map(|(least, greatest)| [least, greatest]).take(term_count.into())
        {
            into.push(term.len() as u8);
            into.extend_from_slice(term);
        }
    }
}

/// It is empty for a row that a partial index leaves out.
pub(super) fn of_row(table: &Table, index: &Index, row: &[Datum]) -> Result<Vec<u8>> {
    let (keys, predicate) = index.columns.split_at(index.key_column_count());
    let mut summary = Vec::new();
    if predicate.iter().any(|column| row[column.ordinal].is_null()) {
        return Ok(summary);
    }
    for (place, key) in keys.iter().enumerate() {
        let value = &row[key.ordinal];
        let mut term = None;
        OperatorClass::of(table, index, place)?
            .terms(value, &mut |whole| term = Some(whole[..whole.len().min(TERM_BYTES_MAX)].to_vec()))?;
        KeySummary { has_null: value.is_null(), ends: term.as_deref().map(|term| (term, term)) }
            .write(&mut summary);
    }
    Ok(summary)
}

/// The summary of the rows of both.
pub(super) fn union<'a>(mut left: &'a [u8], mut right: &'a [u8]) -> Result<Vec<u8>> {
    if left.is_empty() || right.is_empty() {
        return Ok([left, right].concat());
    }
    let mut summary = Vec::with_capacity(left.len());
    while !left.is_empty() {
        let one = KeySummary::read(&mut left)?;
        let other = KeySummary::read(&mut right)?;
        let ends = one
            .ends
            .into_iter()
            .chain(other.ends)
            .reduce(|(least, greatest), (low, high)| (least.min(low), greatest.max(high)));
        KeySummary { has_null: one.has_null || other.has_null, ends }.write(&mut summary);
    }
    Ok(summary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes() {
        // Two rows of two keys: (7, NULL) and (5, 9).
        assert_eq!(union(&[2, 1, 7, 1], &[2, 1, 5, 2, 1, 9]).unwrap(), [4, 1, 5, 1, 7, 3, 1, 9]);
        assert!(union(&[2, 1, 7], &[4, 1, 5]).is_err());
    }
}
