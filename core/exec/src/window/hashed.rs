//! Windows whose partitions are found by hashing, so that the input needs no sort.
//!
//! Aggregates over whole partitions are computed as for GROUP BY, and the rows keep their order. For other calls the rows are put in the
//! order of their partitions by a counting sort, and each partition is sorted by itself. If the input or the states outgrow the budget, or one
//! partition is too large to sort without giving way, all rows take the usual way through a sort, which spills.

use super::{BLOCK_ROW_COUNT, Window, evaluate_all, form, slice};
use crate::Batch;
use crate::aggregate::{Groups, arguments};
use crate::append::Append;
use crate::direct::DirectGroups;
use crate::keys::encode_sort;
use crate::memory::Reservation;
use crate::partition::take;
use crate::query::{BoxOperator, Operator, Place, batch_bytes};
use crate::sort::{Sort, interleave};
use arrow_array::{ArrayRef, UInt32Array};
use orrery_base::limits::BATCH_BYTES;
use orrery_base::{BoxFuture, Cx, Result, probe};
use orrery_expr::eval::sizes::longest;
use orrery_expr::{Expr, WindowCall, WindowFunction};
use orrery_plan::SortKey;
use orrery_types::{SqlType, kernels};
use std::collections::VecDeque;

const SORTED_ROW_COUNT_MAX: usize = 64 << 10;

/// See the module.
pub struct HashedWindow {
    /// Until the first row is asked for.
    waiting: Option<Window>,
    running: Option<BoxOperator>,
}

/// The rows that were read, each with the number of its partition.
struct Numbered {
    batches: VecDeque<(Batch, UInt32Array)>,
    partition_count: usize,
    reservation: Reservation,
}

impl HashedWindow {
    /// The input of `window` may come in any order.
    pub fn new(window: Window) -> Self {
        HashedWindow { waiting: Some(window), running: None }
    }
}

impl Operator for HashedWindow {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            if let Some(window) = self.waiting.take() {
                self.running = Some(start(cx, window).await?);
            }
            let Some(running) = &mut self.running else { return Ok(None) };
            running.next(cx).await
        })
    }
}

async fn start(cx: &Cx, mut window: Window) -> Result<BoxOperator> {
    let (mut rows, fits) = Numbered::read(cx, &mut window).await?;
    if !fits {
        let rest = Append::new(vec![Replay::boxed(rows, Vec::new()), window.input]);
        return Ok(by_sort(cx, Window { input: Box::new(rest), ..window }));
    }
    if window.calls.iter().all(|call| call.folds_whole_partitions(!window.order.is_empty())) {
        let (mut values, row_bytes) = (Vec::new(), rows.reservation.bytes());
        for call in &window.calls {
            let folded = rows.fold(cx, call, &window.place).await;
            let Some(folded) = folded.map_err(|error| error.at(call.position))? else { break };
            values.push(folded);
        }
        if values.len() == window.calls.len() {
            return Ok(Replay::boxed(rows, values));
        }
        // The states did not fit. A sorted window holds those of only a few partitions at once.
        rows.reservation.set(row_bytes);
        return Ok(by_sort(cx, Window { input: Replay::boxed(rows, Vec::new()), ..window }));
    }
    let sizes = rows.partition_sizes();
    if !window.order.is_empty() && sizes.iter().any(|size| *size > SORTED_ROW_COUNT_MAX) {
        return Ok(by_sort(cx, Window { input: Replay::boxed(rows, Vec::new()), ..window }));
    }
    let clustered = Clustered::new(cx, rows, sizes, &mut window).await?;
    Ok(Box::new(Window { input: Box::new(clustered), ..window }))
}

fn by_sort(cx: &Cx, window: Window) -> BoxOperator {
    probe!(cx.hooks(), "exec: a hashed window sorts after all");
    let ascending = |expr: &Expr| SortKey { expr: expr.clone(), descending: false, nulls_first: false };
    let keys = window.partition.iter().map(ascending).chain(window.order.iter().cloned()).collect();
    let sorted = Sort::new(window.input, keys, None, window.types.clone(), window.place.clone());
    Box::new(Window { input: Box::new(sorted), ..window })
}

impl Numbered {
    /// Reads the window's input until it ends or outgrows the budget. Returns whether it has ended.
    async fn read(cx: &Cx, window: &mut Window) -> Result<(Numbered, bool)> {
        let mut rows =
            Numbered { batches: VecDeque::new(), partition_count: 0, reservation: window.place.reserve() };
        let (mut groups, mut direct) = (Groups::new(&window.partition), DirectGroups::default());
        let mut held_bytes = 0;
        while let Some(batch) = window.input.next(cx).await? {
            if batch.row_count == 0 {
                continue;
            }
            cx.charge(16 * batch.row_count).await?;
            let keys = evaluate_all(&Vec::from_iter(&window.partition), &batch, &window.place.eval())?;
            let numbers = match direct.numbers(&keys, |rows| groups.numbers(&keys, Some(rows.into())))? {
                Some(numbers) => numbers,
                None => groups.numbers(&keys, None)?,
            };
            held_bytes += batch_bytes(&batch) + batch.row_count * (size_of::<u32>() + size_of::<RowPlace>());
            rows.batches.push_back((batch, numbers.into()));
            if rows.reservation.set(held_bytes + groups.memory_bytes() + direct.memory_bytes()) {
                return Ok((rows, false));
            }
        }
        rows.partition_count = groups.len();
        Ok((rows, true))
    }

    /// The aggregate of each partition, which stays in the reservation; `None` if the states outgrow the budget.
    async fn fold(&mut self, cx: &Cx, call: &WindowCall, place: &Place) -> Result<Option<ArrayRef>> {
        let WindowFunction::Aggregate(function) = call.function else { unreachable!("only aggregates fold") };
        let mut states = (function.accumulator)(&Vec::from_iter(call.args.iter().map(Expr::ty)));
        let held_bytes = self.reservation.bytes();
        for (batch, numbers) in &self.batches {
            cx.charge(8 * batch.row_count).await?;
            let (args, selected) =
                arguments(cx, &place.shared, &call.args, call.filter.as_ref(), batch).await?;
            states.update(&args, numbers.values(), selected.as_ref(), self.partition_count)?;
            if self.reservation.set(held_bytes + states.memory_bytes()) {
                return Ok(None);
            }
        }
        states.finish(self.partition_count).map(Some)
    }

    fn partition_sizes(&self) -> Vec<usize> {
        let mut sizes = vec![0; self.partition_count];
        self.batches
            .iter()
            .flat_map(|(_, numbers)| numbers.values())
            .for_each(|number| sizes[*number as usize] += 1);
        sizes
    }
}

/// Gives the rows as they came, followed by the `values` of their partitions.
struct Replay {
    rows: Numbered,
    values: Vec<ArrayRef>,
    batch_row_count: usize,
}

impl Replay {
    fn boxed(rows: Numbered, values: Vec<ArrayRef>) -> BoxOperator {
        let row_bytes: usize = values.iter().map(|values| longest(values).len()).sum();
        Box::new(Replay { rows, values, batch_row_count: (BATCH_BYTES / row_bytes.max(1)).max(1) })
    }
}

impl Operator for Replay {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            let Some((mut batch, mut numbers)) = self.rows.batches.pop_front() else { return Ok(None) };
            // One long value may be that of every row.
            if batch.row_count > self.batch_row_count {
                let (taken, left) = (self.batch_row_count, batch.row_count - self.batch_row_count);
                self.rows.batches.push_front((slice(&batch, taken, left), numbers.slice(taken, left)));
                (batch, numbers) = (slice(&batch, 0, taken), numbers.slice(0, taken));
            }
            let reservation = &mut self.rows.reservation;
            reservation.set(reservation.bytes().saturating_sub(batch_bytes(&batch)));
            for values in &self.values {
                batch.columns.push(kernels::take(values, &numbers)?);
            }
            cx.charge(batch_bytes(&batch)).await?;
            Ok(Some(batch))
        })
    }
}

#[derive(Clone, Copy, Default)]
struct RowPlace {
    batch: u32,
    row: u32,
}

/// Gives the rows partition by partition, each in the window's order.
struct Clustered {
    rows: Numbered,
    places: Vec<RowPlace>,
    /// Where each partition that was not given yet ends in `places`.
    ends: VecDeque<usize>,
    given_count: usize,
    batch_row_count: usize,
    order: Vec<SortKey>,
    types: Vec<SqlType>,
    place: Place,
}

impl Clustered {
    async fn new(cx: &Cx, rows: Numbered, sizes: Vec<usize>, window: &mut Window) -> Result<Self> {
        // Each partition's cursor starts at its first place, and is at its end when all rows are placed.
        let (mut cursors, mut row_count) = (sizes, 0);
        for cursor in &mut cursors {
            row_count += std::mem::replace(cursor, row_count);
        }
        let mut places = vec![RowPlace::default(); row_count];
        for (batch, (_, numbers)) in (0..).zip(&rows.batches) {
            cx.charge(16 * numbers.len()).await?;
            for (row, number) in (0..).zip(numbers.values()) {
                let cursor = &mut cursors[*number as usize];
                places[*cursor] = RowPlace { batch, row };
                *cursor += 1;
            }
        }
        let row_bytes = rows.reservation.bytes() / row_count.max(1) + 1;
        Ok(Clustered {
            rows,
            places,
            ends: cursors.into(),
            given_count: 0,
            batch_row_count: (BATCH_BYTES / row_bytes).clamp(1, BLOCK_ROW_COUNT),
            order: window.order.clone(),
            types: window.types.clone(),
            place: window.place.clone(),
        })
    }

    fn next_partitions(&mut self) -> Result<Option<Batch>> {
        let first = self.given_count;
        let mut end = (first + self.batch_row_count).min(self.places.len());
        if first == end {
            return Ok(None);
        }
        // A partition is sorted as a whole, so it must not be cut.
        let mut partitions = Vec::new();
        while !self.order.is_empty() && self.given_count < end {
            let Some(partition_end) = self.ends.pop_front() else { break };
            partitions.push(self.given_count - first..partition_end - first);
            self.given_count = partition_end;
        }
        end = end.max(self.given_count);
        self.given_count = end;
        let batches = Vec::from_iter(self.rows.batches.iter().map(|(batch, _)| batch));
        let picks = self.places[first..end].iter().map(|place| (place.batch as usize, place.row as usize));
        let batch = interleave(&batches, &Vec::from_iter(picks), &self.types)?;
        if partitions.is_empty() {
            return Ok(Some(batch));
        }
        let exprs = Vec::from_iter(self.order.iter().map(|key| &key.expr));
        let forms = Vec::from_iter(self.order.iter().map(form));
        let keys = encode_sort(&evaluate_all(&exprs, &batch, &self.place.eval())?, &forms, batch.row_count)?;
        // Most comparisons are decided by the first word of the keys, which is kept beside the row's number.
        let mut sorted = Vec::from_iter((0..batch.row_count).map(|row| (keys.word(row, 0), row)));
        for partition in partitions {
            sorted[partition].sort_by(|(left_prefix, left), (right_prefix, right)| {
                left_prefix.cmp(right_prefix).then_with(|| keys.row(*left).cmp(keys.row(*right)))
            });
        }
        take(&batch, &UInt32Array::from_iter_values(sorted.iter().map(|(_, row)| *row as u32))).map(Some)
    }
}

impl Operator for Clustered {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            let Some(batch) = self.next_partitions()? else {
                self.rows.batches.clear();
                self.rows.reservation.set(0);
                return Ok(None);
            };
            cx.charge(4 * batch_bytes(&batch)).await?;
            Ok(Some(batch))
        })
    }
}
