//! The scan for `ORDER BY distance LIMIT n`: a table's rows, the nearest first.
//!
//! It works in rounds, each for more rows than the last: through a vector index while that pays, then by exact searches. So it gives every
//! row once, however many a filter or a join above it rejects. A later round may find a row that an index missed, so the planner sorts the
//! rows that it takes.

mod approximate;
mod batch;
mod exact;
mod row_vectors;

pub use batch::QueryBatch;

use crate::Batch;
use crate::methods::vector::{space_of, vector_of};
use crate::methods::{RowKey, fetch_rows};
use crate::query::{BoxOperator, Operator, Place};
use crate::scan::TableScan;
use approximate::IndexRounds;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::{Expr, eval};
use orrery_plan::{KeyBounds, Nearest};
use orrery_types::catalog::Table;
use orrery_vector::{Query, Rank, Space};
use std::collections::BTreeSet;
use std::sync::Arc;

/// An exact search costs about the same for few rows as for many.
const EXACT_GROWTH: usize = 32;
const ROUND_ROW_COUNT_MAX: usize = 1 << 17;

type Neighbour = (Rank, RowKey);

/// What is scanned; see `Op::TableScan`.
pub(crate) struct Spec {
    pub(crate) place: Place,
    pub(crate) table: Arc<Table>,
    pub(crate) index: Option<usize>,
    pub(crate) columns: Vec<usize>,
    pub(crate) filter: Option<Expr>,
    pub(crate) nearest: Arc<Nearest>,
}

impl Spec {
    fn space(&self) -> Space {
        space_of(self.nearest.key.ty(), self.nearest.operator)
    }
}

pub(crate) struct NearestScan {
    spec: Arc<Spec>,
    query: Option<Query>,
    /// The rows that the next round is for; none after the last round.
    row_count: usize,
    index: Option<IndexRounds>,
    /// The rows that came through the index, and the last that an exact search found.
    given: BTreeSet<RowKey>,
    last: Option<Neighbour>,
    round: Option<BoxOperator>,
}

impl NearestScan {
    pub(crate) fn new(spec: Spec) -> Self {
        let (row_count, index) = (spec.nearest.row_count, spec.index.map(|it| IndexRounds::new(&spec, it)));
        NearestScan {
            spec: Arc::new(spec),
            query: None,
            row_count,
            index,
            given: BTreeSet::new(),
            last: None,
            round: None,
        }
    }

    async fn next_round(&mut self, cx: &Cx) -> Result<BoxOperator> {
        let Spec { place, table, columns, filter, nearest, .. } = &*self.spec;
        if self.query.is_none() {
            let value = place.shared.evaluate(cx, |it| eval::constant(&nearest.value, it)).await?;
            self.query = vector_of(&value).map(|it| Query::new(self.spec.space(), &it));
        }
        let Some(query) = &self.query else {
            // All distances are NULL.
            self.row_count = 0;
            return Ok(Box::new(TableScan::new(
                place.clone(),
                table.clone(),
                columns.clone(),
                KeyBounds::default(),
                filter.clone(),
                false,
            )));
        };
        if let Some(index) = &mut self.index
            && let Some(rows) = index.round(cx, &self.spec, query, (self.given.len(), self.row_count)).await?
        {
            self.given.extend(rows.iter().cloned());
            self.row_count *= 3;
            return fetch_rows(place.clone(), table.clone(), columns.clone(), rows);
        }
        self.index = None;
        let count = (self.given.len() + self.row_count).min(ROUND_ROW_COUNT_MAX);
        let found = match place
            .shared
            .query_batch
            .as_ref()
            .filter(|it| it.scan == place.number && self.last.is_none())
        {
            Some(batch) => Box::pin(batch.search(cx, &self.spec, query)).await?,
            None => Box::pin(exact::search(cx, &self.spec, vec![query.clone()], count, self.last.take()))
                .await?
                .concat(),
        };
        self.row_count = if found.len() < count { 0 } else { EXACT_GROWTH * count };
        self.last = found.last().cloned();
        let rows = found.into_iter().map(|it| it.1).filter(|it| !self.given.contains(it)).collect();
        fetch_rows(place.clone(), table.clone(), columns.clone(), rows)
    }
}

impl Operator for NearestScan {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            loop {
                if let Some(round) = &mut self.round
                    && let Some(batch) = round.next(cx).await?
                {
                    return Ok(Some(batch));
                }
                if self.row_count == 0 {
                    return Ok(None);
                }
                self.round = Some(self.next_round(cx).await?);
            }
        })
    }
}
