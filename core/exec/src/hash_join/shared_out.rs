//! The keys of a large build side in several hash tables, which threads fill side by side. A key's hash says which table has it.

use super::NONE;
use crate::hash_table::{AHEAD, HashTable, SHARE_COUNT, share_of};
use crate::keys::{KeyLayout, Keys};
use crate::parallel::WAVE_COUNT_MAX;
use arrow_array::ArrayRef;
use orrery_base::task::SubTaskBody;
use orrery_base::{Cx, Result, probe};
use std::sync::Arc;

/// Batches whose keys are held in encoded form at once.
const WAVE_BATCH_COUNT: usize = 4 * WAVE_COUNT_MAX;
const TASK_BATCH_COUNT: usize = WAVE_BATCH_COUNT / SHARE_COUNT;

pub(super) struct SharedOutKeys {
    layout: KeyLayout,
    tables: Vec<HashTable>,
}

/// The keys of one batch, and its rows without a NULL by share.
struct Dealt {
    keys: Keys,
    rows: [Vec<u32>; SHARE_COUNT],
}

impl SharedOutKeys {
    /// Returns the number of each row's key too, or [`NONE`]. `batches`: the key columns, and their lengths.
    pub(super) async fn build(
        cx: &Cx,
        layout: KeyLayout,
        batches: &[(Vec<ArrayRef>, usize)],
    ) -> Result<(Self, Vec<u32>)> {
        probe!(cx.hooks(), "exec: a join builds its table in parallel");
        let row_count: usize = batches.iter().map(|(_, row_count)| row_count).sum();
        let mut tables =
            Vec::from_iter((0..SHARE_COUNT).map(|_| HashTable::with_capacity(row_count / SHARE_COUNT)));
        let mut numbers = Vec::with_capacity(row_count);
        for wave in batches.chunks(WAVE_BATCH_COUNT) {
            // Tasks first encode the keys batch by batch, and then insert them table by table.
            let dealing = wave.chunks(TASK_BATCH_COUNT).map(|batches| deal(layout.clone(), batches.to_vec()));
            let dealt = Arc::new(Vec::from_iter(cx.join(dealing.collect()).await?.into_iter().flatten()));
            let inserting =
                tables.drain(..).enumerate().map(|(share, table)| insert(table, share, dealt.clone()));
            let inserted: Vec<Vec<Vec<u32>>>;
            (tables, inserted) = cx.join(inserting.collect()).await?.into_iter().unzip();
            // Each table has numbered only its own rows, so those numbers are put back into the order of all rows.
            for (batch, Dealt { keys, rows }) in dealt.iter().enumerate() {
                let first = numbers.len();
                numbers.resize(first + keys.hashes.len(), NONE);
                for (share, rows) in rows.iter().enumerate() {
                    for (row, own) in rows.iter().zip(&inserted[share][batch]) {
                        numbers[first + *row as usize] = number(share, *own);
                    }
                }
            }
        }
        Ok((SharedOutKeys { layout, tables }, numbers))
    }

    /// The number of each key, or [`NONE`].
    pub(super) fn find_all(&self, columns: &[ArrayRef], row_count: usize) -> Result<Vec<u32>> {
        let keys = self.layout.encode(columns, row_count)?;
        let find = |(row, hash): (usize, &u64)| {
            keys.hashes
                .get(row + AHEAD)
                .inspect(|ahead| self.tables[share_of(**ahead)].prefetch_slot(**ahead));
            let share = share_of(*hash);
            self.tables[share].find(&keys, row).map_or(NONE, |own| number(share, own))
        };
        Ok(keys.hashes.iter().enumerate().map(find).collect())
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.tables.iter().map(HashTable::memory_bytes).sum()
    }
}

/// The tables are of about one size, so these numbers leave few gaps.
fn number(share: usize, own: u32) -> u32 {
    own * SHARE_COUNT as u32 + share as u32
}

fn deal(layout: KeyLayout, batches: Vec<(Vec<ArrayRef>, usize)>) -> SubTaskBody<Vec<Dealt>> {
    Box::new(move |cx| {
        Box::pin(async move {
            let mut dealt = Vec::with_capacity(batches.len());
            for (columns, row_count) in batches {
                cx.charge(16 * row_count).await?;
                let keys = layout.encode(&columns, row_count)?;
                let mut rows: [Vec<u32>; SHARE_COUNT] = Default::default();
                for row in (0..row_count).filter(|row| !keys.is_null(*row)) {
                    rows[share_of(keys.hashes[row])].push(row as u32);
                }
                dealt.push(Dealt { keys, rows });
            }
            Ok(dealt)
        })
    })
}

/// Gives the table back with the numbers of its rows, batch by batch.
fn insert(
    mut table: HashTable,
    share: usize,
    dealt: Arc<Vec<Dealt>>,
) -> SubTaskBody<(HashTable, Vec<Vec<u32>>)> {
    Box::new(move |cx| {
        Box::pin(async move {
            let mut numbers = Vec::with_capacity(dealt.len());
            for Dealt { keys, rows } in dealt.iter() {
                cx.charge(16 * rows[share].len()).await?;
                numbers.push(table.insert_rows(keys, &rows[share])?);
            }
            Ok((table, numbers))
        })
    })
}
