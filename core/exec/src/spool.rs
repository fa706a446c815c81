//! The rows of a result, kept beyond their statement and read from any place: the first in memory, the others in a temporary file (I7).
//!
//! The file is a row of the blocks of [`spill`](super::spill), written and read a segment at a time. A spool holds no transaction.

use super::memory::{Memory, Reservation};
use super::spill::{damaged, take_block, write_block};
use super::{Batch, WorkSpace};
use arrow_schema::DataType;
use orrery_base::disk::FileId;
use orrery_base::task::lock;
use orrery_base::{AlignedBuf, Cx, Result};
use orrery_cipher::{Sealer, TRAILER_BYTES};
use std::sync::{Arc, Mutex};

/// Stays in memory however large the budget is: a session may have many spools, for long.
const HELD_BYTES_MAX: usize = 4 << 20;
/// A segment ends with the batch that takes it beyond this.
const SEGMENT_BYTES: usize = 64 << 10;

/// A [`Spool`] under construction.
pub struct SpoolWriter {
    spool: Spool,
    /// The blocks of the segment that comes next, and its first row.
    pending: AlignedBuf,
    pending_row: u64,
}

/// See the module. Rows count from 0.
pub struct Spool {
    space: Arc<dyn WorkSpace>,
    reservation: Reservation,
    row_count: u64,
    held: Stretch,
    /// Its number, once there is one.
    file: Option<u64>,
    sealer: Option<Sealer>,
    types: Vec<DataType>,
    segments: Vec<Segment>,
    /// The segment that was read last.
    recent: Mutex<Stretch>,
}

/// Batches that follow each other, each with its first row.
#[derive(Default)]
struct Stretch(Vec<(u64, Batch)>);

struct Segment {
    first_row: u64,
    offset: u64,
    len: usize,
}

impl SpoolWriter {
    /// One that keeps at most so many bytes in memory. No I/O.
    pub fn new(space: Arc<dyn WorkSpace>, budget_bytes: usize) -> Self {
        let memory = Memory::new(budget_bytes.min(HELD_BYTES_MAX), 0, space.work_gauge(), space.quota());
        let (reservation, (held, types, segments, recent)) = (memory.reserve(None), Default::default());
        let spool = Spool {
            space,
            reservation,
            row_count: 0,
            held,
            file: None,
            sealer: None,
            types,
            segments,
            recent,
        };
        SpoolWriter { spool, pending: AlignedBuf::default(), pending_row: 0 }
    }

    /// Appends rows. Errors: 53100, the disk's. Suspends.
    pub async fn push(&mut self, cx: &Cx, batch: Batch) -> Result<()> {
        let spool = &mut self.spool;
        let first_row = spool.row_count;
        spool.row_count += batch.row_count as u64;
        if batch.row_count == 0 {
            return Ok(());
        }
        if spool.file.is_none() {
            let before = spool.reservation.bytes();
            let bytes: usize = batch.columns.iter().map(|column| column.get_array_memory_size()).sum();
            if !spool.reservation.set(before + bytes + size_of::<(u64, Batch)>()) {
                spool.held.0.push((first_row, batch));
                return Ok(());
            }
            spool.reservation.set(before);
            spool.file = Some(spool.space.temp_file());
            spool.sealer = spool.space.temp_sealer();
            spool.types = vec![DataType::Null; batch.columns.len()];
            self.pending_row = first_row;
        }
        // A column of nothing but NULLs may come without its type.
        for (known, column) in spool.types.iter_mut().zip(&batch.columns).filter(|it| it.0.is_null()) {
            *known = column.data_type().clone();
        }
        write_block(&mut self.pending, &batch.columns, batch.row_count)?;
        if self.pending.len() >= SEGMENT_BYTES { self.end_segment(cx).await } else { Ok(()) }
    }

    pub fn row_count(&self) -> u64 {
        self.spool.row_count
    }

    /// The rows so far. Errors: as [`SpoolWriter::push`]. Suspends.
    pub async fn written(&mut self, cx: &Cx) -> Result<&Spool> {
        self.end_segment(cx).await?;
        Ok(&self.spool)
    }

    /// Ends the writing. Errors: as [`SpoolWriter::push`]. Suspends.
    pub async fn finish(mut self, cx: &Cx) -> Result<Spool> {
        self.end_segment(cx).await?;
        Ok(self.spool)
    }

    async fn end_segment(&mut self, cx: &Cx) -> Result<()> {
        let (spool, mut data) = (&mut self.spool, std::mem::take(&mut self.pending));
        let Some(file) = spool.file.filter(|_| !data.is_empty()) else { return Ok(()) };
        let offset = spool.segments.last().map_or(0, |last| last.offset + last.len as u64);
        if let Some(sealer) = &mut spool.sealer {
            data.extend_from_slice(&[0; TRAILER_BYTES]);
            sealer.seal(&offset.to_le_bytes(), &mut data);
        }
        let len = data.len();
        spool.space.grow_temp(file, len as u64)?;
        cx.write(FileId::Temp(file), offset, data).await?;
        spool.space.spilled(len as u64);
        let first_row = std::mem::replace(&mut self.pending_row, spool.row_count);
        spool.segments.push(Segment { first_row, offset, len });
        cx.charge(len).await
    }
}

impl Spool {
    pub fn row_count(&self) -> u64 {
        self.row_count
    }

    /// All of it, if none is in the file.
    pub fn batches_in_memory(&self) -> Option<Vec<Batch>> {
        self.file.is_none().then(|| self.held.0.iter().map(|it| it.1.clone()).collect())
    }

    /// Rows from one that there is on: at least that, at most so many. Errors: XX001 when the file is damaged. Suspends.
    pub async fn rows(&self, cx: &Cx, first_row: u64, count_max: u64) -> Result<Batch> {
        assert!(first_row < self.row_count && count_max > 0);
        let at_hand = self.held.rows(first_row, count_max);
        if let Some(batch) = at_hand.or_else(|| lock(&self.recent).rows(first_row, count_max)) {
            return Ok(batch);
        }
        let segment = &self.segments[self.segments.partition_point(|it| it.first_row <= first_row) - 1];
        let stretch = self.read(cx, segment).await?;
        let batch = stretch.rows(first_row, count_max).ok_or_else(damaged)?;
        *lock(&self.recent) = stretch;
        Ok(batch)
    }

    async fn read(&self, cx: &Cx, segment: &Segment) -> Result<Stretch> {
        let file = FileId::Temp(self.file.ok_or_else(damaged)?);
        let mut data = cx.read(file, segment.offset, segment.len).await?;
        let mut bytes = match &self.sealer {
            Some(sealer) => sealer.open(&segment.offset.to_le_bytes(), &mut data).ok_or_else(damaged)?,
            None => &data[..],
        };
        let (mut row, mut batches) = (segment.first_row, Vec::new());
        while !bytes.is_empty() {
            let batch = take_block(&mut bytes, &self.types)?;
            let next_row = row + batch.row_count as u64;
            batches.push((std::mem::replace(&mut row, next_row), batch));
        }
        cx.charge(segment.len).await?;
        Ok(Stretch(batches))
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        if let Some(file) = self.file {
            self.space.discard_temp(file);
        }
    }
}

impl Stretch {
    /// As [`Spool::rows`]; `None`: that row is elsewhere.
    fn rows(&self, first_row: u64, count_max: u64) -> Option<Batch> {
        let (start, batch) = &self.0[self.0.partition_point(|it| it.0 <= first_row).checked_sub(1)?];
        let skip = first_row - start;
        let row_count = (batch.row_count as u64).saturating_sub(skip).min(count_max) as usize;
        let columns = batch.columns.iter().map(|column| column.slice(skip as usize, row_count));
        (row_count > 0).then(|| Batch { columns: columns.collect(), row_count })
    }
}
