//! Finds the rows of a join's build side by their keys. The rows of one key are neighbouring *entries*, in the order in which they came.
//!
//! One integer key whose values are not too far apart needs no hashing: a bitmap says whether a value is there, and its rank among the set
//! bits is its number. That is a small part of a hash table's size, so it stays in the processor's cache.

use super::shared_out::SharedOutKeys;
use super::{NONE, evaluate_all};
use crate::Batch;
use crate::hash_table::{HashTable, SHARE_COUNT};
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
    /// The first entry of each key.
    first: Vec<u32>,
    /// A row, and the next entry of its key. Empty if no key has two rows: an entry is then a row.
    entries: Vec<(u32, u32)>,
}

enum KeyNumbers {
    Ranked(Ranks),
    Hashed(KeyLayout, HashTable),
    SharedOut(SharedOutKeys),
}

struct Ranks {
    least: i64,
    /// For each 32 values, which are there, and how many are before them. The last has none.
    words: Vec<(u32, u32)>,
}

impl JoinIndex {
    /// Rows with a NULL in their key have no entry.
    pub async fn build(
        cx: &Cx,
        layout: KeyLayout,
        rows: &Batch,
        exprs: &[Expr],
        place: &Place,
        is_parallel: bool,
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
        let mut numbers = Vec::with_capacity(rows.row_count);
        let keys = match Ranks::of(cx, &parts, rows.row_count).await? {
            Some(ranks) => {
                for (columns, row_count) in parts {
                    cx.charge(32 * row_count).await?;
                    numbers.extend(ranks.numbers(&columns[0]));
                }
                KeyNumbers::Ranked(ranks)
            }
            // The numbers of shared keys must fit, even if one table gets them all.
            None if is_parallel && rows.row_count < NONE as usize / SHARE_COUNT => {
                let keys;
                (keys, numbers) = SharedOutKeys::build(cx, layout, &parts).await?;
                KeyNumbers::SharedOut(keys)
            }
            None => {
                let mut table = HashTable::with_capacity(rows.row_count);
                for (columns, row_count) in parts {
                    cx.charge(32 * row_count).await?;
                    let keys = layout.encode(&columns, row_count)?;
                    let all = table.insert_all(&keys)?.into_iter().enumerate();
                    numbers.extend(all.map(|(row, number)| if keys.is_null(row) { NONE } else { number }));
                }
                KeyNumbers::Hashed(layout, table)
            }
        };
        let (first, entries) = group_rows(&numbers);
        Ok(JoinIndex { keys, first, entries })
    }

    /// For each of these keys its first entry, or [`NONE`].
    pub fn first_entries(&self, columns: &[ArrayRef], row_count: usize) -> Result<Vec<u32>> {
        let mut numbers = match &self.keys {
            KeyNumbers::Ranked(ranks) => ranks.numbers(&columns[0]),
            KeyNumbers::Hashed(layout, table) => table.find_all(&layout.encode(columns, row_count)?),
            KeyNumbers::SharedOut(keys) => keys.find_all(columns, row_count)?,
        };
        numbers.iter_mut().for_each(|it| *it = self.first.get(*it as usize).copied().unwrap_or(NONE));
        Ok(numbers)
    }

    /// Whether no two rows have one key.
    pub fn is_unique(&self) -> bool {
        self.entries.is_empty()
    }

    /// The row of an entry, and the next entry.
    #[inline]
    pub fn entry(&self, entry: u32) -> (u32, u32) {
        self.entries.get(entry as usize).copied().unwrap_or((entry, NONE))
    }

    pub fn memory_bytes(&self) -> usize {
        4 * (self.first.len() + 2 * self.entries.len())
            + match &self.keys {
                KeyNumbers::Ranked(ranks) => 8 * ranks.words.len(),
                KeyNumbers::Hashed(_, table) => table.memory_bytes(),
                KeyNumbers::SharedOut(keys) => keys.memory_bytes(),
            }
    }
}

/// A counting sort of the rows by the numbers of their keys: the first entry of each key, and the entries.
fn group_rows(numbers: &[u32]) -> (Vec<u32>, Vec<(u32, u32)>) {
    let rows =
        || (0..numbers.len() as u32).zip(numbers).filter(|it| *it.1 != NONE).map(|it| (it.0, *it.1 as usize));
    let key_count = numbers.iter().map(|it| it.wrapping_add(1)).max().unwrap_or(0);
    let mut places = vec![0; key_count as usize];
    rows().for_each(|(_, key)| places[key] += 1);
    if places.iter().all(|count| *count <= 1) {
        places.fill(NONE);
        rows().for_each(|(row, key)| places[key] = row);
        return (places, Vec::new());
    }
    let (mut entries, mut end) = (Vec::from_iter((1..=numbers.len() as u32).map(|next| (0, next))), 0);
    for place in &mut places {
        end += *place;
        *place = if *place == 0 { NONE } else { end };
        entries[..end as usize].last_mut().into_iter().for_each(|last| last.1 = NONE);
    }
    for (row, key) in rows().rev() {
        places[key] -= 1;
        entries[places[key] as usize].0 = row;
    }
    (places, entries)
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
