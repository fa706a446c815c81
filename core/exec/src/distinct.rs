//! Drops repeated rows, streaming: a row goes out when it is first seen. Beyond the budget the set of rows seen is
//! frozen, rows that are not in it wait in partitions, and each partition is then the same problem again.

use super::Batch;
use super::dictionary::{plain, rows_of};
use super::direct::DirectGroups;
use super::hash_table::HashTable;
use super::keys::KeyLayout;
use super::memory::Reservation;
use super::partition::{LEVEL_MAX, Partitions, Source};
use super::query::{BoxOperator, Operator, Place, batch_bytes};
use super::spill::SpillReader;
use arrow_array::UInt32Array;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_types::SqlType;

/// Tells rows seen from rows not seen. DISTINCT inside aggregates uses it too.
pub struct Deduplicator {
    layout: KeyLayout,
    table: HashTable,
    direct: DirectGroups,
    /// There when the set is frozen.
    strangers: Option<Partitions>,
    level: u32,
    reservation: Reservation,
    place: Place,
}

impl Deduplicator {
    /// What it holds in memory.
    pub fn held_bytes(&self) -> usize {
        self.reservation.bytes()
    }

    /// An empty set of rows of these types, on a level of partitioning.
    pub fn new(types: &[SqlType], level: u32, place: &Place) -> Self {
        let layout = KeyLayout::new(types);
        Deduplicator {
            layout,
            table: HashTable::default(),
            direct: DirectGroups::default(),
            strangers: None,
            level,
            reservation: place.reserve(),
            place: place.clone(),
        }
    }

    /// The numbers of the batch's rows that were never seen before. Rows that the frozen set does not know are kept for
    /// [`Deduplicator::finish`].
    pub async fn offer(&mut self, cx: &Cx, batch: &Batch) -> Result<UInt32Array> {
        if let Some(strangers) = &mut self.strangers {
            let columns = batch.columns.iter().map(|it| plain(it, None)).collect::<Result<_>>()?;
            let (batch, table) = (Batch { columns, row_count: batch.row_count }, &self.table);
            let keys = self.layout.encode(&batch.columns, batch.row_count)?;
            strangers.write(cx, &batch, &keys.hashes, |row| table.find(&keys, row).is_none()).await?;
            return Ok(UInt32Array::from(Vec::<u32>::new()));
        }
        let known_count = self.table.len();
        let mut insert = |rows: Option<UInt32Array>| {
            let row_count = rows.as_ref().map_or(batch.row_count, UInt32Array::len);
            self.table.insert_all(&self.layout.encode(&rows_of(&batch.columns, rows.as_ref())?, row_count)?)
        };
        let numbers = match self.direct.numbers(&batch.columns, |rows| insert(Some(rows.into())))? {
            Some(numbers) => numbers,
            None => insert(None)?,
        };
        let fresh = self.table.first_rows(&numbers, known_count);
        if self.reservation.set(self.table.memory_bytes() + self.direct.memory_bytes())
            && self.level < LEVEL_MAX
        {
            self.strangers = Some(Partitions::new(&self.place, self.level));
        }
        Ok(UInt32Array::from(fresh))
    }

    /// Empties the set, and gives the rows that it did not know: each file stands for itself, on the next level.
    pub async fn finish(&mut self, cx: &Cx) -> Result<Vec<SpillReader>> {
        (self.table, self.direct) = Default::default();
        self.reservation.set(0);
        match self.strangers.take() {
            Some(strangers) => Ok(strangers.finish(cx).await?.into_iter().flatten().collect()),
            None => Ok(Vec::new()),
        }
    }
}

/// See the module.
pub struct Distinct {
    source: Source,
    types: Vec<SqlType>,
    seen: Deduplicator,
    waiting: Vec<(SpillReader, u32)>,
    place: Place,
}

impl Distinct {
    /// Of rows of these types.
    pub fn new(input: BoxOperator, types: &[SqlType], place: Place) -> Self {
        let seen = Deduplicator::new(types, 0, &place);
        Distinct { source: Source::Operator(input), types: types.to_vec(), seen, waiting: Vec::new(), place }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        loop {
            let Some(batch) = self.source.next(cx).await? else {
                let level = self.seen.level + 1;
                let files = self.seen.finish(cx).await?;
                self.waiting.extend(files.into_iter().map(|file| (file, level)));
                let Some((file, level)) = self.waiting.pop() else { return Ok(None) };
                self.source = Source::File(file);
                self.seen = Deduplicator::new(&self.types, level, &self.place);
                continue;
            };
            cx.charge(batch_bytes(&batch)).await?;
            let fresh = self.seen.offer(cx, &batch).await?;
            if !fresh.is_empty() {
                let rows = Some(&fresh).filter(|it| it.len() < batch.row_count);
                let columns = batch.columns.iter().map(|it| plain(it, rows)).collect::<Result<_>>()?;
                return Ok(Some(Batch { columns, row_count: fresh.len() }));
            }
        }
    }
}

impl Operator for Distinct {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
