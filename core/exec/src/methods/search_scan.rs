//! Reads the rows that an index method's search finds, and rechecks them unless the index is sure.

use super::{Found, IndexAccess, RowKey, Search, Wanted, method_of};
use crate::Batch;
use crate::index::{Arena, RowKeys, fetch, filter_batch};
use crate::key_ranges::key_ranges;
use crate::memory::Reservation;
use crate::query::{Operator, Place};
use crate::scan::{RowDecoder, TableScan, is_pure};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::gin::plain;
use orrery_expr::{Expr, eval};
use orrery_plan::{IndexSearch, KeyBounds, SearchCondition};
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
        let place = self.place.clone();
        let table = self.table.clone();
        let mut columns = self.columns.clone();
        // A value that raises is left to the recheck, since the filter may protect it.
        let searches = Vec::from_iter(self.searches.iter().filter_map(|search| self.evaluated(search).ok()));
        let has_all_values = searches.len() == self.searches.len();
        let index = &table.indexes[self.index];
        let at = IndexAccess { cx, txn: &*place.shared.context.txn, table: &table, index };
        let found = method_of(index).search(at, &place.shared, &searches).await?;
        if !(has_all_values && matches!(found, Found::Rows { is_exact: true, .. })) {
            let mut parts = Vec::from_iter(self.condition.take());
            // The filter also protects the expressions of a partial index from the rows that are not in it.
            let is_safe =
                has_all_values && (index.predicate.is_none() || matches!(found, Found::Rows { .. }));
            parts.insert(if is_safe { 0 } else { parts.len() }, self.recheck(&mut columns));
            let mut conjuncts = Vec::new();
            Expr::And(parts).into_conjuncts(&mut conjuncts);
            self.condition = Some(Expr::And(conjuncts));
        }
        Ok(match found {
            Found::Rows { keys, .. } => fetch_rows(place, table, columns, keys)?,
            Found::Ranges(ranges) => {
                // The scan decodes the other columns only for the rows that pass.
                let filter = self.condition.take_if(|condition| is_pure(condition));
                Box::new(
                    TableScan::new(place, table, columns, KeyBounds::default(), filter, false).within(ranges),
                )
            }
            Found::Unknown => {
                Box::new(TableScan::new(place, table, columns, KeyBounds::default(), None, false))
            }
        })
    }

    fn evaluated(&self, search: &IndexSearch) -> Result<Search> {
        let context = self.place.eval();
        let wanted = match &search.condition {
            SearchCondition::Operator { operator, value } => {
                Wanted::Operator { operator, value: eval::constant(value, &context)?, ty: value.ty() }
            }
            SearchCondition::Bounds(bounds) => {
                let ordinal = self.table.indexes[self.index].columns[search.place].ordinal;
                Wanted::Ranges(key_ranges(
                    bounds,
                    &[(plain(self.table.columns[ordinal].ty), false)],
                    &context,
                )?)
            }
        };
        Ok(Search { place: search.place, wanted })
    }

    /// The searches' predicates over `columns`, to which it adds those that are missing.
    fn recheck(&self, columns: &mut Vec<usize>) -> Expr {
        let recheck = Expr::And(self.searches.iter().map(|search| search.recheck.clone()).collect());
        recheck.each_column(&mut |ordinal| {
            if !columns.contains(&ordinal) {
                columns.push(ordinal);
            }
        });
        recheck.replace_columns(&|ordinal| {
            let id = columns.iter().position(|column| *column == ordinal)?;
            Some(Expr::Column { id, ty: self.table.columns[ordinal].ty })
        })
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
                batch.columns.truncate(self.columns.len());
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
