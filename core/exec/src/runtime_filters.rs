//! Runtime filters: the keys of a hash join's right side, as sets that scans below its left side hold their rows against. In a reversed
//! filter the sides change places.
//!
//! Invariant RTF1: a set has every key of the right side, so a row that is left out would have found none. It may have others.
//! Invariant RTF2: a join takes back what it told before it reads its right side anew, and its left side is not asked until then: no
//! scan sees the keys of an earlier run.

use crate::keys::integers;
use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_buffer::{BooleanBuffer, Buffer};
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_expr::Expr;
use orrery_plan::{KeyBounds, Plan};
use orrery_plan::{KeyMatch, RangeEnd};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::sync::{Arc, Mutex};

/// So many keys are kept as such.
const FEW: usize = 64;
/// A scan looks keys up one by one if that leaves out so many times as many rows.
const ROWS_PER_LOOKUP: u64 = 500;
/// Bits a key, and the bounds of a set's size in bits.
const KEY_BITS: usize = 16;
/// An exact set may be so many times as large as one of hashes.
const EXACT_FACTOR: usize = 64;
const SET_BITS_MIN: usize = 1 << 10;
const SET_BITS_MAX: usize = 1 << 24;

/// What joins have told scans, by the plan's list.
pub struct RuntimeFilters {
    plan: Arc<Plan>,
    sets: Mutex<Vec<Option<Arc<KeySet>>>>,
}

impl RuntimeFilters {
    /// Nothing so far.
    pub fn new(plan: Arc<Plan>) -> Self {
        let sets = Mutex::new(vec![None; plan.runtime_filters.len()]);
        RuntimeFilters { plan, sets }
    }

    /// What the join with this number is to tell: places in the list, and which of its keys. And whether they are reversed.
    pub fn by_join(&self, number: usize) -> (Vec<(usize, usize)>, bool) {
        let mut own = self.plan.runtime_filters.iter().enumerate().filter(|it| it.1.join == number);
        (own.clone().map(|(at, it)| (at, it.key)).collect(), own.any(|it| it.1.is_reversed))
    }

    /// Records the keys, or that there are none to go by.
    pub fn tell(&self, at: usize, set: Option<Arc<KeySet>>) {
        lock(&self.sets)[at] = set;
    }

    /// What the scan with this number may go by: output columns, and their keys.
    pub fn to_scan(&self, number: usize) -> Vec<(usize, Arc<KeySet>)> {
        if self.plan.runtime_filters.is_empty() {
            return Vec::new();
        }
        let sets = lock(&self.sets);
        let all = self.plan.runtime_filters.iter().zip(&*sets).filter(|it| it.0.scan == number);
        all.filter_map(|(it, set)| Some((it.column, set.clone()?))).collect()
    }
}

/// A set of integers.
pub struct KeySet {
    least: i64,
    greatest: i64,
    /// A bit for each key: at its distance from the least, or where its hash says.
    bits: Vec<u64>,
    /// What is left of a hash after this shift is its place; `None`: distances.
    shift: Option<u32>,
    /// The keys, ascending, if they are few.
    few: Vec<i64>,
}

impl KeySet {
    /// The keys in a column; `None` when it has others than integers. Errors: XX000.
    pub fn of(column: &ArrayRef) -> Result<Option<KeySet>> {
        let keys = integers!(column, |values| Vec::<i64>::from_iter(values.iter().map(|it| (*it).into())));
        let Some(mut keys) = keys else { return Ok(None) };
        if let Some(nulls) = column.nulls() {
            let mut valid = nulls.iter();
            keys.retain(|_| valid.next() == Some(true));
        }
        let least = keys.iter().copied().min().unwrap_or(i64::MAX);
        let greatest = keys.iter().copied().max().unwrap_or(i64::MIN);
        let hashed_count = (KEY_BITS * keys.len()).next_power_of_two().clamp(SET_BITS_MIN, SET_BITS_MAX);
        let span = greatest.wrapping_sub(least) as u64;
        let is_dense = span < (EXACT_FACTOR * hashed_count).min(SET_BITS_MAX) as u64;
        // One more word, without keys, is for all that is out of range.
        let bit_count = if is_dense { (span as usize + 1).next_multiple_of(64) + 64 } else { hashed_count };
        let shift = (!is_dense).then_some(64 - bit_count.ilog2());
        let mut set = KeySet { least, greatest, bits: vec![0; bit_count / 64], shift, few: Vec::new() };
        for &key in &keys {
            let place = set.place(key);
            set.bits[place / 64] |= 1 << (place % 64);
        }
        if keys.len() <= 16 * FEW {
            keys.sort();
            keys.dedup();
            if keys.len() <= FEW {
                set.few = keys;
            }
        }
        Ok(Some(set))
    }

    #[inline]
    fn place(&self, key: i64) -> usize {
        match self.shift {
            None => key.wrapping_sub(self.least) as usize,
            Some(shift) => {
                // One multiplication would keep the distances between keys: others as far apart would be taken for them.
                let mixed = (key as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
                ((mixed ^ mixed >> 32).wrapping_mul(0xd6e8_feb8_6659_fd93) >> shift) as usize
            }
        }
    }

    #[inline]
    fn may_have(&self, key: i64) -> bool {
        let place = match self.shift {
            None => (key.wrapping_sub(self.least) as u64).min(64 * self.bits.len() as u64 - 1) as usize,
            Some(_) => self.place(key),
        };
        self.bits[place / 64] >> (place % 64) & 1 == 1
    }

    /// Which rows of a column may have a key of the set. NULL is none. Errors: XX000.
    pub fn test(&self, column: &ArrayRef) -> Result<BooleanBuffer> {
        let count = column.len();
        let found = integers!(column, |values| {
            let words = values.chunks(64).map(|values| {
                values
                    .iter()
                    .rev()
                    .fold(0, |word: u64, it| word << 1 | u64::from(self.may_have((*it).into())))
            });
            BooleanBuffer::new(Buffer::from_vec(words.map(u64::to_le).collect()), 0, count)
        });
        let found = found.unwrap_or_else(|| match column.data_type() {
            arrow_schema::DataType::Null => BooleanBuffer::new_unset(count),
            _ => BooleanBuffer::new_set(count),
        });
        Ok(match column.nulls() {
            None => found,
            Some(nulls) => &found & nulls.inner(),
        })
    }

    /// From the least key to the greatest.
    pub fn range(&self) -> std::ops::RangeInclusive<i128> {
        self.least.into()..=self.greatest.into()
    }

    /// What the keys say of a scan in their order, of a table with so many rows.
    pub fn bounds(&self, ty: SqlType, row_count: u64) -> KeyBounds {
        let datum = |key: i64| match ty {
            SqlType::Int2 => Datum::Int2(key as i16),
            SqlType::Int4 => Datum::Int4(key as i32),
            SqlType::Date => Datum::Date(key as i32),
            SqlType::Timestamp => Datum::Timestamp(key),
            SqlType::Timestamptz => Datum::Timestamptz(key),
            _ => Datum::Int8(key),
        };
        if self.least > self.greatest {
            return KeyBounds::default();
        }
        if !self.few.is_empty() && self.few.len() as u64 * ROWS_PER_LOOKUP <= row_count {
            return KeyBounds {
                equal: vec![KeyMatch::Constants(self.few.iter().copied().map(datum).collect())],
                ..KeyBounds::default()
            };
        }
        let bound = |key: i64| Some(RangeEnd::new(Expr::Literal { value: datum(key), ty }, true));
        KeyBounds { lower: bound(self.least), upper: bound(self.greatest), ..KeyBounds::default() }
    }
}

/// The rows of some columns that may find a partner. Errors: XX000.
pub fn mask(sets: &[(usize, Arc<KeySet>)], columns: &[ArrayRef], row_count: usize) -> Result<BooleanArray> {
    let mut mask = BooleanBuffer::new_set(row_count);
    for (column, set) in sets {
        mask = &mask & &set.test(&columns[*column])?;
    }
    Ok(BooleanArray::new(mask, None))
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_types::columns;

    /// Every key is in its set, whatever its spread; and most others are not.
    #[test]
    fn no_key_is_lost() {
        let spreads: [fn(i64) -> i64; 4] = [
            |it| it,
            |it| it * 1_000_003 - 77,
            |it| i64::MIN + it,
            |it| if it % 2 == 0 { i64::MAX - it } else { it },
        ];
        for spread in spreads {
            let keys: Vec<i64> = (0..5000).map(spread).collect();
            let column = columns::array_of(
                keys.iter().map(|&key| Datum::Int8(key)).collect::<Vec<_>>().iter(),
                SqlType::Int8,
            );
            let set = KeySet::of(&column.unwrap()).unwrap().unwrap();
            assert!(keys.iter().all(|&key| set.may_have(key)));
            let others =
                (0..5000).map(|it| spread(it).wrapping_add(7_777_777)).filter(|it| !keys.contains(it));
            assert!(others.filter(|&it| set.may_have(it)).count() < 1000);
        }
    }

    #[test]
    fn an_empty_set_has_nothing() {
        let set = KeySet::of(&columns::nulls_of(SqlType::Int4, 3).unwrap()).unwrap().unwrap();
        assert!(![0, 1, i64::MIN, i64::MAX].into_iter().any(|key| set.may_have(key)));
        assert!(set.bounds(SqlType::Int4, 10).is_unbounded());
    }
}
