//! Reads the rows that an index method's search finds, and rechecks them unless the index is sure.

use super::{IndexAccess, RowKey, method_of};
use crate::Batch;
use crate::index::{Arena, RowKeys, fetch, filter_batch};
use crate::memory::Reservation;
use crate::query::{Operator, Place};
use crate::scan::{RowDecoder, TableScan};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::{Expr, eval};
use orrery_plan::{IndexSearch, KeyBounds};
use orrery_types::catalog::Table;
use std::sync::Arc;

pub(crate) struct SearchScan {
    place: Place,
    table: Arc<Table>,
    index: usize,
    columns: Vec<usize>,
    searches: Vec<IndexSearch>,
    /// The filter, with the recheck if one is needed.
    condition: Option<Expr>,
    source: Option<Box<dyn Operator>>,
}

impl SearchScan {
    pub(crate) fn new(
        place: Place,
        (table, index): (Arc<Table>, usize),
        columns: Vec<usize>,
        searches: Vec<IndexSearch>,
        filter: Option<Expr>,
    ) -> Self {
        SearchScan { place, table, index, columns, searches, condition: filter, source: None }
    }

    /// Searches. The rows have the columns that only the recheck reads at their end.
    async fn open(&mut self, cx: &Cx) -> Result<Box<dyn Operator>> {
        let (place, table, mut columns) = (self.place.clone(), self.table.clone(), self.columns.clone());
        let (context, index) = (&self.place.shared.context, &self.table.indexes[self.index]);
        // A value that raises is left to the recheck, since the filter may protect it.
        let values: Vec<_> = self
            .searches
            .iter()
            .filter_map(|it| Some((it, eval::constant(&it.value, &place.eval()).ok()?)))
            .collect();
        let at = IndexAccess { cx, txn: &*context.txn, table: &self.table, index };
        let matches = method_of(index).search(at, &place.shared, &values).await?;
        if !matches.is_exact || matches.rows.is_none() || values.len() < self.searches.len() {
            let recheck = Expr::And(self.searches.iter().map(|it| it.recheck.clone()).collect());
            recheck
                .each_column(&mut |ordinal| columns.extend((!columns.contains(&ordinal)).then_some(ordinal)));
            let placed = |ordinal| {
                Some(Expr::Column {
                    id: columns.iter().position(|it| *it == ordinal)?,
                    ty: table.columns[ordinal].ty,
                })
            };
            let mut parts = Vec::from_iter(self.condition.take());
            parts.insert(
                if values.len() < self.searches.len() { parts.len() } else { 0 },
                recheck.replace_columns(&placed),
            );
            self.condition = Some(Expr::And(parts));
        }
        let Some(rows) = matches.rows else {
            return Ok(Box::new(TableScan::new(place, table, columns, KeyBounds::default(), None, false)));
        };
        fetch_rows(place, table, columns, rows)
    }
}

/// Reads the rows of these keys, in this order.
pub(crate) fn fetch_rows(
    place: Place,
    table: Arc<Table>,
    columns: Vec<usize>,
    rows: Vec<RowKey>,
) -> Result<Box<dyn Operator>> {
    let mut reservation = place.reserve();
    reservation.hold(rows.iter().map(RowKey::memory_bytes).sum())?;
    let decoder = (!columns.is_empty()).then(|| RowDecoder::new(&table, columns, None));
    Ok(Box::new(Fetch {
        place,
        table,
        decoder,
        waiting: rows.into_iter(),
        run: RowKeys::default(),
        run_length: 4,
        _reservation: reservation,
    }))
}

impl Operator for SearchScan {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            if self.source.is_none() {
                self.source = Some(self.open(cx).await?);
            }
            while let Some(source) = &mut self.source
                && let Some(mut batch) = source.next(cx).await?
            {
                if let Some(condition) = &self.condition {
                    let mask = self
                        .place
                        .shared
                        .evaluate(cx, |it| eval::filter_mask(condition, &batch.columns, batch.row_count, it))
                        .await?;
                    batch.columns.truncate(self.columns.len());
                    batch = filter_batch(batch, &mask)?;
                }
                if batch.row_count > 0 {
                    return Ok(Some(batch));
                }
            }
            Ok(None)
        })
    }
}

/// The rows of a list of keys.
struct Fetch {
    place: Place,
    table: Arc<Table>,
    /// `None` if they are only counted.
    decoder: Option<RowDecoder>,
    waiting: std::vec::IntoIter<RowKey>,
    run: RowKeys,
    /// The first runs are short, for a LIMIT.
    run_length: usize,
    _reservation: Reservation,
}

impl Operator for Fetch {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            let Some(decoder) = &mut self.decoder else {
                let row_count = self.waiting.by_ref().take(BATCH_ROW_COUNT).count();
                self.place.scanned(row_count);
                return Ok((row_count > 0).then_some(Batch { columns: Vec::new(), row_count }));
            };
            if self.run.are_fetched() {
                self.run.clear();
                self.run_length = (4 * self.run_length).min(BATCH_ROW_COUNT);
                let mut key = Vec::new();
                for row in self.waiting.by_ref().take(self.run_length) {
                    key.clear();
                    row.write(&mut key);
                    self.run.keys.push(&key);
                }
            }
            let mut rows = Arena::default();
            let fetched = fetch(
                cx,
                (&self.place.shared.context, &self.table),
                decoder.wanted_columns(),
                &mut self.run,
                &mut rows,
                usize::MAX,
            )
            .await?;
            if fetched.is_empty() {
                return Ok(None);
            }
            self.place.scanned(fetched.len());
            decoder.push(
                &rows.all(),
                &|row, key| key.extend_from_slice(self.run.keys.get(fetched.start + row)),
                &self.place.eval(),
            )?;
            decoder.finish().map(Some)
        })
    }
}
