//! Exact search: a scan of the table in parts, which the driver may run on other threads.

use super::row_vectors::RowVectors;
use super::{Neighbour, Spec};
use crate::methods::RowKey;
use orrery_base::kv::{Flow, KeyRange, ReadMode, RowRef, RowSink};
use orrery_base::long_values::ColumnSet;
use orrery_base::task::SubTaskBody;
use orrery_base::{Cx, Result};
use orrery_expr::functions::EvalContext;
use orrery_vector::{Best, ExactSearch, Query};
use std::sync::Arc;

const PART_BYTES: u64 = 4 << 20;
const PART_COUNT_MAX: usize = 64;
/// What all parts together keep.
const NEIGHBOUR_COUNT_MAX: usize = 1 << 16;

/// For each query, the `count` nearest rows after `last`. Those of other dimensions are first, so the operator above raises its error.
pub(super) async fn search(
    cx: &Cx,
    spec: &Arc<Spec>,
    queries: Vec<Query>,
    count: usize,
    last: Option<Neighbour>,
) -> Result<Vec<Vec<Neighbour>>> {
    let (txn, tree, kept_count) = (&spec.place.shared.context.txn, spec.table.tree, count * queries.len());
    let part_count = ((txn.estimated_byte_count(tree) / PART_BYTES) as usize)
        .min(NEIGHBOUR_COUNT_MAX / kept_count)
        .clamp(1, PART_COUNT_MAX);
    let (queries, mut reservation) = (Arc::new(queries), spec.place.reserve());
    reservation.set(2 * part_count * kept_count * size_of::<Neighbour>());
    let task = |range| -> SubTaskBody<_> {
        let (spec, queries, last) = (spec.clone(), queries.clone(), last.clone());
        Box::new(move |cx: Cx| {
            Box::pin(async move { search_part(&cx, &spec, range, &queries, count, last).await })
        })
    };
    let tasks = txn.split(tree, &KeyRange::all(), part_count).into_iter().map(task).collect();
    let mut all = vec![Best::new(count); queries.len()];
    for part in cx.join(tasks).await? {
        for (best, found) in all.iter_mut().zip(part) {
            found.into_iter().for_each(|(rank, row)| best.offer(rank, || row));
        }
    }
    Ok(all.into_iter().map(Best::into_sorted).collect())
}

async fn search_part(
    cx: &Cx,
    spec: &Spec,
    range: KeyRange,
    queries: &[Query],
    count: usize,
    last: Option<Neighbour>,
) -> Result<Vec<Vec<Neighbour>>> {
    let context = &spec.place.shared.context;
    let mut search = ExactSearch::new(
        spec.space(),
        queries,
        count,
        context.environment.vectors().accelerator.get().cloned(),
    );
    search.start_after(last.as_ref());
    let (mut scan, mut has_more) =
        (context.txn.scan(spec.table.tree, range, ReadMode::Snapshot, false)?, true);
    let mut sink = Sink {
        vectors: RowVectors::new(spec),
        context: spec.place.eval(),
        search,
        row_count: 0,
        query_count: queries.len(),
    };
    while has_more {
        has_more = scan.next_batch(cx, &mut sink).await?;
        cx.charge(sink.row_count * queries.len() * 64).await?;
        spec.place.scanned(std::mem::take(&mut sink.row_count));
    }
    Ok(sink.search.finish())
}

struct Sink<'a> {
    vectors: RowVectors,
    context: EvalContext<'a>,
    search: ExactSearch<RowKey>,
    row_count: usize,
    query_count: usize,
}

impl RowSink for Sink<'_> {
    fn wanted_columns(&self) -> ColumnSet {
        self.vectors.wanted_columns()
    }

    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        let key = |row: usize| RowKey::new(&[rows[row].key_prefix, rows[row].key_suffix].concat());
        self.vectors
            .each(rows, &self.context, |row, vector, ahead| self.search.offer(vector, ahead, || key(row)))?;
        self.row_count += rows.len();
        Ok(if self.row_count * self.query_count < 8192 { Flow::More } else { Flow::Full })
    }

    /// Vectors are asked for just before they are read, and only those that pass.
    fn wanted_bytes(&self) -> usize {
        64
    }
}
