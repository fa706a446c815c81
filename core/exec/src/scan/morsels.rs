//! Cuts a table scan into morsels: scans of ranges that end where leaves do.

use super::{Batches, Ranges, RowDecoder, TableScan, find_key};
use crate::query::BoxOperator;
use orrery_base::kv::{KeyRange, ReadMode};
use orrery_base::limits::BATCH_ROW_COUNT;
use orrery_base::{Cx, Result};
use std::ops::Bound;

/// What a morsel costs by the planner's prices: about 100,000 rows of column leaves.
const MORSEL_COST: f64 = 200.0;
/// A small table may feed expensive joins.
const MORSEL_COUNT_MIN: usize = 4;
const MORSEL_COUNT_MAX: usize = 1024;

impl TableScan {
    pub(super) async fn morsels(&mut self, cx: &Cx) -> Result<Option<Vec<BoxOperator>>> {
        if self.ranges.reverse || !self.ranges.is_new() {
            return Ok(None);
        }
        self.begin()?;
        // Several ranges are a list of keys.
        let Some([whole]) = self.ranges.waiting.as_deref() else { return Ok(None) };
        let whole = whole.clone();
        let mut ranges = self.cut(cx, &whole).await?;
        if let Some(len) = self.grouped_key_bytes {
            ranges = between_prefixes(whole, &ranges, len);
        }
        self.ranges.set(Vec::new());
        Ok(Some(ranges.into_iter().map(|range| Box::new(self.over(range)) as BoxOperator).collect()))
    }

    /// The store cuts by the inner pages that are in memory. Looking up the start of each piece brings in those below them.
    async fn cut(&mut self, cx: &Cx, whole: &KeyRange) -> Result<Vec<KeyRange>> {
        let (context, tree) = (&self.place.shared.context, self.batches.table.tree);
        let count = ((self.cost / MORSEL_COST) as usize).clamp(MORSEL_COUNT_MIN, MORSEL_COUNT_MAX);
        let (mut ranges, mut known_count) = (context.txn.split(tree, whole, count), 0);
        while known_count < ranges.len() && ranges.len() < count && count > MORSEL_COUNT_MIN {
            for range in &ranges {
                find_key(cx, context, tree, start_of(range), ReadMode::Snapshot).await?;
            }
            (known_count, ranges) = (ranges.len(), context.txn.split(tree, whole, count));
        }
        Ok(ranges)
    }

    /// The same scan, begun, of one range.
    fn over(&self, range: KeyRange) -> TableScan {
        let Batches { table, decoder: own, late_filter, late_sets, reads, is_aggregated, .. } = &self.batches;
        let mut decoder = RowDecoder::new(table, own.columns.clone(), own.filter.clone());
        decoder.filter_by(own.sets.clone());
        let batches = Batches {
            table: table.clone(),
            decoder,
            late_filter: late_filter.clone(),
            late_sets: late_sets.clone(),
            columns: None,
            reads: reads.clone(),
            null_tested: self.batches.null_tested,
            is_aggregated: *is_aggregated,
            first_row_count: BATCH_ROW_COUNT,
            cutoff: None,
            ready: Default::default(),
        };
        let mut ranges = Ranges::new(false);
        ranges.pushdown.clone_from(&self.ranges.pushdown);
        ranges.set(vec![range]);
        TableScan { place: self.place.clone(), bounds: Default::default(), batches, ranges, ..*self }
    }
}

fn start_of(range: &KeyRange) -> &[u8] {
    match &range.start {
        Bound::Included(key) | Bound::Excluded(key) => key,
        Bound::Unbounded => &[],
    }
}

/// Moves the cuts between `pieces` back, so that keys with the same first `len` bytes are in one piece.
fn between_prefixes(mut rest: KeyRange, pieces: &[KeyRange], len: usize) -> Vec<KeyRange> {
    let mut ranges = Vec::with_capacity(pieces.len());
    for cut in pieces.iter().map(start_of).map(|key| &key[..len.min(key.len())]) {
        if cut > start_of(&rest) {
            let start = std::mem::replace(&mut rest.start, Bound::Included(cut.to_vec()));
            ranges.push(KeyRange { start, end: Bound::Excluded(cut.to_vec()) });
        }
    }
    ranges.push(rest);
    ranges
}
