//! WITH RECURSIVE: the rows of the anchor, then those of the step, run over the rows that came last until it gives none. What
//! goes on for ever is ended by LIMIT above it, by cancellation, or by the budget.

use super::Batch;
use super::distinct::Deduplicator;
use super::memory::Reservation;
use super::partition::{LEVEL_MAX, take};
use super::query::{BoxOperator, Operator, Place, batch_bytes, build};
use crate::row::Subplan;
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::{BoxFuture, Cx, Error, Result, SqlState};
use orrery_plan::PlanNode;
use orrery_plan::logical::FIRST_SUBQUERY_ROWS;
use orrery_types::SqlType;
use std::sync::Arc;

/// A recursion may always hold as much, however small `work_mem` is, since it cannot put its rows aside.
const LEAST_BYTES: usize = 2 << 20;

/// See the module.
pub struct Recursive {
    /// The anchor, then the step of each round.
    running: Option<BoxOperator>,
    /// The step, and its first node's number in the metrics.
    step: (PlanNode, usize),
    subplan: Subplan,
    working: usize,
    /// UNION: the rows that came before.
    seen: Option<Deduplicator>,
    /// How many leading columns it compares.
    key_count: usize,
    /// What this round gave.
    fresh: Vec<Batch>,
    fresh_bytes: usize,
    /// Of what the last round gave.
    last_bytes: usize,
    reservation: Reservation,
    place: Place,
}

impl Recursive {
    /// Of rows of these types.
    pub fn new(
        anchor: BoxOperator,
        step: (PlanNode, usize),
        working: usize,
        distinct: Option<usize>,
        types: &[SqlType],
        place: Place,
    ) -> Self {
        // What came before cannot be parted into files: each new row is asked for at once.
        let seen = distinct.map(|count| Deduplicator::new(&types[..count], LEVEL_MAX, &place));
        let reservation = place.reserve();
        Recursive {
            running: Some(anchor),
            step,
            subplan: Subplan::default(),
            working,
            seen,
            key_count: distinct.unwrap_or(0),
            fresh: Vec::new(),
            fresh_bytes: 0,
            last_bytes: 0,
            reservation,
            place,
        }
    }

    async fn next_batch(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        loop {
            cx.charge(128).await?;
            let Some(running) = &mut self.running else { return Ok(None) };
            let Some(batch) = running.next(cx).await? else {
                let rows = Arc::new(std::mem::take(&mut self.fresh));
                self.last_bytes = std::mem::take(&mut self.fresh_bytes);
                self.running = None;
                if !rows.is_empty() {
                    let ((node, number), shared) = (&self.step, &self.place.shared);
                    self.running =
                        Some(match self.subplan.run_step(cx, shared, node, (self.working, &rows)) {
                            Some(finished) => finished,
                            None => build(node, &shared.with_working(self.working, rows), *number)?,
                        });
                }
                continue;
            };
            let batch = match &mut self.seen {
                None => batch,
                Some(seen) => {
                    let keys = Batch {
                        columns: batch.columns[..self.key_count].to_vec(),
                        row_count: batch.row_count,
                    };
                    let fresh = seen.offer(cx, &keys).await?;
                    take(&batch, &fresh)?
                }
            };
            if batch.row_count == 0 {
                continue;
            }
            cx.charge(batch_bytes(&batch)).await?;
            self.fresh_bytes += batch_bytes(&batch);
            self.fresh.push(batch.clone());
            self.reservation.set(self.last_bytes + self.fresh_bytes);
            // What others hold is theirs to put aside.
            let held_bytes =
                self.reservation.bytes() + self.seen.as_ref().map_or(0, Deduplicator::held_bytes);
            let budget_bytes = self.place.shared.memory.budget_bytes();
            if held_bytes > budget_bytes.saturating_mul(2).max(LEAST_BYTES) {
                let message = "a recursive query holds more rows than memory for it";
                return Err(Error::new(SqlState::OUT_OF_MEMORY, message));
            }
            return Ok(Some(batch));
        }
    }
}

impl Operator for Recursive {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.next_batch(cx))
    }
}

/// The rows that came last.
pub struct Working {
    working: usize,
    columns: Vec<usize>,
    next: usize,
    place: Place,
}

impl Working {
    /// Of recursion number `working`: these of its columns.
    pub fn new(working: usize, columns: Vec<usize>, place: Place) -> Self {
        Working { working, columns, next: 0, place }
    }

    /// See [`FIRST_SUBQUERY_ROWS`]. No expression names that subquery, so it ran when the query began.
    fn next_of_subquery(&mut self) -> Result<Option<Batch>> {
        let missing = || Error::internal("the rows of a working table are missing");
        let index = self.working.checked_sub(FIRST_SUBQUERY_ROWS).ok_or_else(missing)?;
        let result = self.place.shared.subqueries.get(index)?.ok_or_else(missing)?;
        let first_row = self.next * BATCH_ROW_COUNT;
        if first_row >= result.row_count {
            return Ok(None);
        }
        self.next += 1;
        let row_count = BATCH_ROW_COUNT.min(result.row_count - first_row);
        let columns =
            self.columns.iter().map(|&column| result.columns[column].slice(first_row, row_count)).collect();
        Ok(Some(Batch { columns, row_count }))
    }
}

impl Operator for Working {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            let shared = &self.place.shared;
            let batch = if let Some((_, rows)) =
                shared.working.iter().find(|(working, _)| *working == self.working)
            {
                rows.get(self.next).cloned()
            } else if let Some(table) =
                shared.common_tables.iter().find(|table| table.working == self.working)
            {
                table.batch(cx, self.next).await?
            } else {
                return self.next_of_subquery();
            };
            let Some(batch) = batch else { return Ok(None) };
            self.next += 1;
            let columns = self.columns.iter().map(|column| batch.columns[*column].clone()).collect();
            Ok(Some(Batch { columns, row_count: batch.row_count }))
        })
    }
}
