//! Finds the rows of a join's build side by their keys. The rows of one key are a chain, in the order in which they came.
//!
//! One integer key whose values are not too far apart needs no hashing: a bitmap says whether a value is there, and its rank among the set
//! bits is its number. That is a small part of a hash table's size, so it stays in the processor's cache.

use super::{NONE, evaluate_all};
use crate::Batch;
use crate::hash_table::HashTable;
use crate::keys::{KeyLayout, integers};
use crate::query::Place;
use arrow_array::{Array, ArrayRef};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::simd::simd;
use orrery_base::{Cx, Error, Result};
use orrery_expr::Expr;

/// Bytes that a row is reckoned to take in the index.
pub(super) const ROW_BYTES: usize = 56;
/// A bitmap covers up to so many values for each row.
const VALUES_PER_ROW: u64 = 192;

pub(super) struct JoinIndex {
    keys: KeyNumbers,
    /// The first row of each key.
    first: Vec<u32>,
    /// The next row of the same key; empty if no key has two.
    next: Vec<u32>,
}

enum KeyNumbers {
    Ranked(Ranks),
    Hashed(KeyLayout, HashTable),
}

struct Ranks {
    least: i64,
    /// For each 32 values, which are there, and how many are before them. The last has none.
    words: Vec<(u32, u32)>,
}

impl JoinIndex {
    /// Rows with a NULL in their key are in no chain.
    pub async fn build(
        cx: &Cx,
        layout: KeyLayout,
        rows: &Batch,
        exprs: &[Expr],
        place: &Place,
    ) -> Result<JoinIndex> {
        if rows.row_count >= NONE as usize {
            return Err(Error::internal("a hash join of more than 4 billion rows"));
        }
        let mut parts = Vec::new();
        for start in (0..rows.row_count).step_by(BATCH_ROW_COUNT) {
            let part = rows.slice(start, BATCH_ROW_COUNT.min(rows.row_count - start));
            cx.charge(8 * part.row_count).await?;
            parts.push((evaluate_all(exprs, &part, place)?, part.row_count));
        }
        let mut keys = match Ranks::of(cx, &parts, rows.row_count).await? {
            Some(ranks) => KeyNumbers::Ranked(ranks),
            None => KeyNumbers::Hashed(layout.clone(), HashTable::with_capacity(&layout, rows.row_count)),
        };
        let mut numbers = Vec::with_capacity(rows.row_count);
        for (columns, row_count) in parts {
            cx.charge(32 * row_count).await?;
            numbers.extend(match &mut keys {
                KeyNumbers::Ranked(ranks) => ranks.numbers(&columns[0]),
                KeyNumbers::Hashed(layout, table) => {
                    let keys = layout.encode(&columns, row_count)?;
                    let all = table.insert_all(&keys)?.into_iter().enumerate();
                    all.map(|(row, number)| if keys.is_null(row) { NONE } else { number }).collect()
                }
            });
        }
        let key_count = numbers.iter().map(|it| it.wrapping_add(1)).max().unwrap_or(0);
        let mut first = vec![NONE; key_count as usize];
        for (row, number) in numbers.iter_mut().enumerate().rev().filter(|it| *it.1 != NONE) {
            *number = std::mem::replace(&mut first[*number as usize], row as u32);
        }
        let next = if numbers.iter().all(|it| *it == NONE) { Vec::new() } else { numbers };
        Ok(JoinIndex { keys, first, next })
    }

    /// For each of these keys the first row that has it, or [`NONE`].
    pub fn first_rows(&self, columns: &[ArrayRef], row_count: usize) -> Result<Vec<u32>> {
        let mut numbers = match &self.keys {
            KeyNumbers::Ranked(ranks) => ranks.numbers(&columns[0]),
            KeyNumbers::Hashed(layout, table) => table.find_all(&layout.encode(columns, row_count)?),
        };
        numbers.iter_mut().for_each(|it| *it = self.first.get(*it as usize).copied().unwrap_or(NONE));
        Ok(numbers)
    }

    /// Whether no two rows have one key.
    pub fn is_unique(&self) -> bool {
        self.next.is_empty()
    }

    #[inline]
    pub fn after(&self, row: u32) -> u32 {
        self.next.get(row as usize).copied().unwrap_or(NONE)
    }

    pub fn memory_bytes(&self) -> usize {
        4 * (self.first.len() + self.next.len())
            + match &self.keys {
                KeyNumbers::Ranked(ranks) => 8 * ranks.words.len(),
                KeyNumbers::Hashed(_, table) => table.memory_bytes(),
            }
    }
}

impl Ranks {
    async fn of(cx: &Cx, parts: &[(Vec<ArrayRef>, usize)], row_count: usize) -> Result<Option<Ranks>> {
        let (mut least, mut greatest) = (i64::MAX, i64::MIN);
        for (columns, _) in parts {
            let widen = |value: i64| (least, greatest) = (least.min(value), greatest.max(value));
            if columns.len() != 1 || each_value(&columns[0], widen).is_none() {
                return Ok(None);
            }
        }
        let span = greatest.abs_diff(least);
        if span > VALUES_PER_ROW * row_count as u64 + (1 << 12) {
            return Ok(None);
        }
        let mut words = vec![(0, 0); (span / 32 + 2) as usize];
        for (columns, row_count) in parts {
            cx.charge(8 * row_count).await?;
            each_value(&columns[0], |value| {
                words[(value.abs_diff(least) / 32) as usize].0 |= 1 << (value.abs_diff(least) % 32)
            });
        }
        let mut rank = 0;
        for (bits, before) in &mut words {
            (*before, rank) = (rank, rank + u32::count_ones(*bits));
        }
        Ok(Some(Ranks { least, words }))
    }

    /// The number of each value, or [`NONE`].
    fn numbers(&self, column: &ArrayRef) -> Vec<u32> {
        let (words, least, mut numbers) = (&self.words[..], self.least, vec![NONE; column.len()]);
        let last = words.len() as u64 - 1;
        integers!(column, |values| simd(
            #[inline(always)]
            || {
                for (number, value) in numbers.iter_mut().zip(values) {
                    let distance = i64::wrapping_sub((*value).into(), least) as u64;
                    let (bits, before) = words[(distance / 32).min(last) as usize];
                    let below = bits << (31 - distance % 32);
                    *number = if below >> 31 == 1 { before + below.count_ones() - 1 } else { NONE };
                }
            }
        ));
        if let Some(nulls) = column.nulls() {
            numbers.iter_mut().zip(nulls).filter(|it| !it.1).for_each(|it| *it.0 = NONE);
        }
        numbers
    }
}

/// Calls `each` with the values that are not NULL; `None` if they are no integers.
fn each_value(column: &ArrayRef, mut each: impl FnMut(i64)) -> Option<()> {
    integers!(column, |values| match column.nulls() {
        None => values.iter().for_each(|it| each((*it).into())),
        Some(nulls) => nulls.valid_indices().for_each(|row| each(values[row].into())),
    })
}
