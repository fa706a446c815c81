//! The rows of a WITH query that several readers share. The first reader to need a batch computes it, and it is kept for the others.

use super::Batch;
use super::memory::Reservation;
use super::query::{BoxOperator, Place, batch_bytes};
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result};
use std::sync::Mutex;

pub struct CommonTable {
    /// The number by which its readers name it.
    pub working: usize,
    state: Mutex<State>,
}

struct State {
    /// `None` while a reader runs it, and after its end.
    source: Option<BoxOperator>,
    has_ended: bool,
    batches: Vec<Batch>,
    reservation: Reservation,
}

impl CommonTable {
    pub fn new(working: usize, source: BoxOperator, place: &Place) -> Self {
        let state = State {
            source: Some(source),
            has_ended: false,
            batches: Vec::new(),
            reservation: place.reserve(),
        };
        CommonTable { working, state: Mutex::new(state) }
    }

    /// A reader asks for the batches in order. Errors: those of the query; 53200.
    pub async fn batch(&self, cx: &Cx, index: usize) -> Result<Option<Batch>> {
        let mut source = {
            let mut state = lock(&self.state);
            if state.has_ended || index < state.batches.len() {
                return Ok(state.batches.get(index).cloned());
            }
            // The optimizer keeps the readers on one thread.
            state.source.take().ok_or_else(|| Error::internal("two readers run a WITH query at once"))?
        };
        let next = source.next(cx).await?;
        let mut state = lock(&self.state);
        match &next {
            Some(batch) => {
                let held_bytes = state.reservation.bytes() + batch_bytes(batch);
                state.reservation.hold(held_bytes)?;
                state.batches.push(batch.clone());
                state.source = Some(source);
            }
            None => state.has_ended = true,
        }
        Ok(next)
    }
}
