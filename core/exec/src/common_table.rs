//! The rows of a WITH query that several readers share. The first reader to need a batch computes it, and it is kept for the others.

use super::Batch;
use super::memory::Reservation;
use super::query::{BoxOperator, Place, batch_bytes};
use super::spill::{SpillFile, data_types};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result};
use std::ops::Range;
use std::sync::Mutex;

pub struct CommonTable {
    /// The number by which its readers name it.
    pub working: usize,
    /// `None` while a reader uses it.
    state: Mutex<Option<State>>,
}

struct State {
    /// `None` after its end.
    source: Option<BoxOperator>,
    /// The first batches, as many as the statement's budget allows.
    in_memory: Vec<Batch>,
    /// Where the later ones are in `file`.
    spilled: Vec<Range<u64>>,
    file: Option<SpillFile>,
    reservation: Reservation,
    place: Place,
}

impl CommonTable {
    pub fn new(working: usize, source: BoxOperator, place: &Place) -> Self {
        let state = State {
            source: Some(source),
            in_memory: Vec::new(),
            spilled: Vec::new(),
            file: None,
            reservation: place.reserve(),
            place: place.clone(),
        };
        CommonTable { working, state: Mutex::new(Some(state)) }
    }

    /// Errors: those of the query, and of temporary files.
    pub async fn batch(&self, cx: &Cx, index: usize) -> Result<Option<Batch>> {
        // The optimizer keeps the readers on one thread.
        let mut state = lock(&self.state)
            .take()
            .ok_or_else(|| Error::internal("two readers run a WITH query at once"))?;
        let batch = state.batch(cx, index).await;
        *lock(&self.state) = Some(state);
        batch
    }
}

impl State {
    async fn batch(&mut self, cx: &Cx, index: usize) -> Result<Option<Batch>> {
        while index >= self.in_memory.len() + self.spilled.len() {
            let Some(source) = &mut self.source else { return Ok(None) };
            match source.next(cx).await? {
                Some(batch) => self.keep(cx, batch).await?,
                None => self.source = None,
            }
        }
        match (&self.file, index.checked_sub(self.in_memory.len())) {
            (Some(file), Some(later)) => file.batch_at(cx, self.spilled[later].clone()).await.map(Some),
            _ => Ok(Some(self.in_memory[index].clone())),
        }
    }

    async fn keep(&mut self, cx: &Cx, batch: Batch) -> Result<()> {
        let Some(file) = &mut self.file else {
            if self.reservation.set(self.reservation.bytes() + batch_bytes(&batch)) {
                self.file = Some(SpillFile::new(&self.place, data_types(&batch), cx));
            }
            self.in_memory.push(batch);
            return Ok(());
        };
        for first_row in (0..batch.row_count).step_by(BATCH_ROW_COUNT) {
            let row_count = BATCH_ROW_COUNT.min(batch.row_count - first_row);
            let columns = batch.columns.iter().map(|column| column.slice(first_row, row_count)).collect();
            let start = file.data_bytes();
            file.write(cx, &Batch { columns, row_count }).await?;
            self.spilled.push(start..file.data_bytes());
        }
        Ok(())
    }
}
