//! The uniform sample of ANALYZE (Vitter's algorithm R). Of a column leaf, only the rows that are drawn are put together.

use orrery_base::Result;
use orrery_base::kv::{ColumnRun, Flow, RowRef, RowSink};
use orrery_base::rng::Rng;
use orrery_column::{Block, ROW_COUNT_MAX};

/// Rows of the sample: PostgreSQL's 300 for each of 100 histogram buckets.
const SAMPLE_ROW_COUNT: usize = 30_000;
/// Bytes of the sample; a table of long rows gets a smaller one.
const SAMPLE_BYTES_MAX: usize = 8 << 20;

/// The same rows give the same sample, in leaves of either kind.
pub struct Sample {
    rng: Rng,
    capacity: usize,
    /// Number of the row in key order, and its bytes.
    pub rows: Vec<(u64, Vec<u8>)>,
    held_bytes: usize,
    /// The place of the next row, if it was drawn before the row was fetched.
    next_place: Option<usize>,
    /// Of all rows that were seen.
    pub row_count: u64,
    pub byte_count: u64,
}

impl Sample {
    pub fn new(rng: Rng) -> Sample {
        Sample {
            rng,
            capacity: SAMPLE_ROW_COUNT,
            rows: Vec::new(),
            held_bytes: 0,
            next_place: None,
            row_count: 0,
            byte_count: 0,
        }
    }

    /// Counts a row of `len` bytes. `append` gives them if it is drawn.
    #[inline]
    fn offer(&mut self, len: usize, append: impl FnOnce(&mut Vec<u8>)) {
        let number = self.row_count;
        self.row_count += 1;
        self.byte_count += len as u64;
        let place = if self.rows.len() < self.capacity {
            self.rows.push(Default::default());
            self.rows.len() - 1
        } else {
            self.next_place.take().unwrap_or_else(|| self.rng.below(self.row_count) as usize)
        };
        let Some(slot) = self.rows.get_mut(place) else { return };
        self.held_bytes -= slot.1.len();
        *slot = (number, Vec::with_capacity(len));
        append(&mut slot.1);
        self.held_bytes += slot.1.len();
        // Dropping uniformly chosen rows leaves a uniform sample.
        while self.held_bytes > SAMPLE_BYTES_MAX && self.rows.len() > 1 {
            let dropped = self.rng.below(self.rows.len() as u64) as usize;
            self.held_bytes -= self.rows.swap_remove(dropped).1.len();
            self.capacity = self.rows.len();
        }
    }
}

impl RowSink for Sample {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        for row in rows {
            self.offer(row.value.len(), |into| into.extend_from_slice(row.value));
        }
        Ok(Flow::More)
    }

    fn columns(&mut self, run: ColumnRun<'_>) -> Result<Flow> {
        let (block, mut next) = (Block::new(run.block), run.rows.start);
        let lens = block.value_lens(run.rows.clone());
        for change in run.changes.iter().map(Some).chain([None]) {
            for row in next..change.map_or(run.rows.end, |it| it.row) {
                self.offer(lens[row - run.rows.start], |into| block.value_into(row, into));
            }
            if let Some(change) = change {
                self.rows(change.new.as_slice())?;
                next = change.row + usize::from(change.replaces);
            }
        }
        Ok(Flow::More)
    }

    fn passes_over(&mut self, row_bytes: usize) -> bool {
        let is_unwanted = self.rows.len() == self.capacity
            && *self.next_place.get_or_insert_with(|| self.rng.below(self.row_count + 1) as usize)
                >= self.capacity;
        if is_unwanted {
            self.offer(row_bytes, |_| {});
        }
        is_unwanted
    }

    fn wanted_column_rows(&self) -> usize {
        ROW_COUNT_MAX
    }

    fn is_query(&self) -> bool {
        false
    }
}
