//! Incremental sort, of an input that is sorted by the first keys. Under a limit, no row after the group that reaches it can be among the
//! first. Without one, a few groups are sorted and given at a time.

use orrery_base::task::lock;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::eval;
use orrery_plan::SortKey;
use orrery_types::SqlType;
use orrery_types::columns::Batch;
use std::sync::{Arc, Mutex};

use super::keys::{SortForm, encode_sort};
use super::query::{BoxOperator, Operator, Place};
use super::sort::Sort;

/// The sort of an input that is sorted by the first `presorted` keys already.
pub fn sort(
    input: BoxOperator,
    keys: &[SortKey],
    presorted: usize,
    limit: Option<u64>,
    types: Vec<SqlType>,
    place: Place,
) -> BoxOperator {
    if presorted > 0 && limit.is_none() {
        let rest = Arc::new(Mutex::new(Some(Rest { input, first: None })));
        return Box::new(IncrementalSort { rest, sort: None, keys: keys.to_vec(), presorted, types, place });
    }
    Box::new(Sort::new(
        first_groups(input, &keys[..presorted], limit, &place),
        keys.to_vec(),
        limit.filter(|_| presorted < keys.len()),
        types,
        place,
    ))
}

/// Ends `input`, which is sorted by `keys`, once it has given `limit` rows and all their peers.
pub fn first_groups(input: BoxOperator, keys: &[SortKey], limit: Option<u64>, place: &Place) -> BoxOperator {
    match limit.filter(|_| !keys.is_empty()).and_then(|it| usize::try_from(it.max(1)).ok()) {
        Some(missing_count) => Box::new(FirstGroups {
            input: Some(input),
            keys: keys.to_vec(),
            missing_count,
            last_group: None,
            place: place.clone(),
        }),
        None => input,
    }
}

struct FirstGroups {
    input: Option<BoxOperator>,
    keys: Vec<SortKey>,
    missing_count: usize,
    /// The key of the row that reached the limit.
    last_group: Option<Vec<u8>>,
    place: Place,
}

impl FirstGroups {
    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let Some(input) = &mut self.input else { return Ok(None) };
        let Some(batch) = input.next(cx).await? else { return Ok(None) };
        if (1..=batch.row_count).contains(&self.missing_count) {
            self.last_group = Some(key_at(&self.keys, &self.place, &batch, self.missing_count - 1)?);
        }
        let counted = self.missing_count.min(batch.row_count);
        self.missing_count -= counted;
        if let Some(last_group) = &self.last_group {
            let end = end_of_group(&self.keys, &self.place, &batch, counted, last_group)?;
            if end < batch.row_count {
                self.input = None;
                return Ok((end > 0).then(|| batch.slice(0, end)));
            }
        }
        Ok(Some(batch))
    }
}

impl Operator for FirstGroups {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}

/// Sorts runs of whole groups, one after the other.
struct IncrementalSort {
    rest: Arc<Mutex<Option<Rest>>>,
    sort: Option<Sort>,
    keys: Vec<SortKey>,
    presorted: usize,
    types: Vec<SqlType>,
    place: Place,
}

/// The input that no run has taken.
struct Rest {
    input: BoxOperator,
    first: Option<Batch>,
}

/// A batch and the peers of its last row.
struct Run {
    rest: Option<Rest>,
    /// Where the input goes when the run ends before it.
    next_run: Arc<Mutex<Option<Rest>>>,
    last_group: Option<Vec<u8>>,
    keys: Vec<SortKey>,
    place: Place,
}

impl IncrementalSort {
    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        loop {
            if let Some(sort) = &mut self.sort
                && let Some(batch) = sort.next(cx).await?
            {
                return Ok(Some(batch));
            }
            self.sort = None;
            let Some(rest) = lock(&self.rest).take() else { return Ok(None) };
            let keys = self.keys[..self.presorted].to_vec();
            let run = Run {
                rest: Some(rest),
                next_run: self.rest.clone(),
                last_group: None,
                keys,
                place: self.place.clone(),
            };
            self.sort = Some(Sort::new(
                Box::new(run),
                self.keys.clone(),
                None,
                self.types.clone(),
                self.place.clone(),
            ));
        }
    }
}

impl Run {
    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let Some(rest) = &mut self.rest else { return Ok(None) };
        let batch = loop {
            let next = if rest.first.is_some() { rest.first.take() } else { rest.input.next(cx).await? };
            let Some(batch) = next else { return Ok(None) };
            if batch.row_count > 0 {
                break batch;
            }
        };

        let Some(last_group) = &self.last_group else {
            self.last_group = Some(key_at(&self.keys, &self.place, &batch, batch.row_count - 1)?);
            return Ok(Some(batch));
        };
        let peer_count = end_of_group(&self.keys, &self.place, &batch, 0, last_group)?;
        if peer_count < batch.row_count {
            rest.first = Some(batch.slice(peer_count, batch.row_count - peer_count));
            *lock(&self.next_run) = self.rest.take();
        }
        Ok((peer_count > 0).then(|| batch.slice(0, peer_count)))
    }
}

impl Operator for IncrementalSort {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}

impl Operator for Run {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}

/// The first row from `start` on that is not of `group`.
fn end_of_group(
    keys: &[SortKey],
    place: &Place,
    batch: &Batch,
    mut start: usize,
    group: &[u8],
) -> Result<usize> {
    let mut end = batch.row_count;
    while start < end {
        let middle = start.midpoint(end);
        if key_at(keys, place, batch, middle)? == group { start = middle + 1 } else { end = middle }
    }
    Ok(start)
}

/// Bytes that are equal for the rows of one group.
fn key_at(keys: &[SortKey], place: &Place, batch: &Batch, row: usize) -> Result<Vec<u8>> {
    let row = batch.slice(row, 1);
    let values = keys
        .iter()
        .map(|it| eval::evaluate_array(&it.expr, &row.columns, 1, &place.eval()))
        .collect::<Result<Vec<_>>>()?;
    let forms: Vec<SortForm> =
        keys.iter().map(|it| SortForm { ty: it.expr.ty(), descending: false, nulls_first: false }).collect();
    Ok(encode_sort(&values, &forms, 1)?.row(0).to_vec())
}
