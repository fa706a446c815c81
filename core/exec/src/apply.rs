//! The dependent join: the inner side runs for each distinct tuple of the values it takes from the outer side. What it gave
//! is kept for outer rows with the same tuple, as far as the budget goes.

use super::Batch;
use super::memory::Reservation;
use super::probe::{Matcher, Outer};
use super::query::{BoxOperator, Operator, Place, batch_bytes, build};
use crate::function_scan::Lateral;
use crate::nearest::QueryBatch;
use crate::row::Subplan;
use arrow_array::cast::AsArray;
use arrow_array::types::Int32Type;
use arrow_array::{Array, ArrayRef};
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::Expr;
use orrery_expr::eval::subquery::Tuples;
use orrery_expr::functions::EvalContext;
use orrery_plan::PlanNode;
use orrery_types::columns::nulls_of;
use orrery_types::kernels;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// Share of the budget that inner rows kept for later may take.
const KEPT_SHARE: usize = 8;

/// See the module.
pub struct Apply {
    left: BoxOperator,
    /// The inner side, and its first node's number in the metrics.
    right: (PlanNode, usize),
    subplan: Subplan,
    args: Vec<(usize, Expr)>,
    /// The inner side, if it can run for many rows at once.
    lateral: Option<Lateral>,
    /// Left columns that are given as NULLs.
    unread: Vec<usize>,
    matcher: Matcher,
    at: Option<At>,
    kept: BTreeMap<Vec<u8>, Arc<Vec<Batch>>>,
    kept_bytes: usize,
    reservation: Reservation,
    place: Place,
}

/// A left batch on its way.
struct At {
    outer: Outer,
    tuples: Tuples,
    queries: Option<Arc<QueryBatch>>,
    /// [`Apply::lateral`] at work for all rows.
    lateral: Option<BoxOperator>,
    /// The next row to be looked at.
    row: usize,
    /// Pairs that did not fit in the batch before.
    pending: VecDeque<(u32, Batch)>,
    /// The inner side at work for the row before, its tuple, and what it gave so far, unless that is too much to be kept.
    running: Option<(BoxOperator, Vec<u8>, Option<Vec<Batch>>)>,
}

impl Apply {
    /// Joins `left` with what `right` gives for each of its rows.
    pub fn new(
        left: BoxOperator,
        right: (PlanNode, usize),
        (args, unread): (Vec<(usize, Expr)>, Vec<usize>),
        matcher: Matcher,
        place: Place,
    ) -> Self {
        let reservation = place.reserve();
        Apply {
            lateral: Lateral::of(&right.0, &args, &place.shared),
            left,
            right,
            subplan: Subplan::default(),
            args,
            unread,
            matcher,
            at: None,
            kept: BTreeMap::new(),
            kept_bytes: 0,
            reservation,
            place,
        }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        loop {
            if self.at.is_none() {
                let Some(mut batch) = self.left.next(cx).await? else { return Ok(None) };
                if batch.row_count == 0 {
                    continue;
                }
                let args: Vec<&Expr> = self.args.iter().map(|arg| &arg.1).collect();
                let tuples = |context: &EvalContext<'_>| {
                    Tuples::evaluate(args.iter().copied(), &batch.columns, batch.row_count, context)
                };
                let tuples = self.place.shared.evaluate(cx, tuples).await?;
                let lateral_args = self.lateral_args(&batch, &tuples)?;
                for &column in &self.unread {
                    batch.columns[column] = nulls_of(self.matcher.left_types[column], batch.row_count)?;
                }
                let queries = self.query_batch(&tuples, batch.row_count)?;
                let (outer, pending) = (Outer::new(batch), VecDeque::new());
                let lateral = self.lateral.as_ref().zip(lateral_args).map(|(lateral, args)| {
                    let row_bytes = (0..outer.batch.row_count).map(|row| outer.widths.get(row)).collect();
                    lateral.open(args, row_bytes, &self.place.shared, self.right.1)
                });
                self.at = Some(At { outer, tuples, queries, lateral, row: 0, pending, running: None });
            }
            let (left_rows, rights) = self.collect(cx).await?;
            let Some(at) = &mut self.at else { continue };
            let given = if left_rows.is_empty() {
                let given = self.matcher.leftover(&at.outer)?;
                self.at = None;
                given
            } else {
                let right = whole(&rights)?;
                let place = &self.place;
                self.matcher.candidates(cx, &mut at.outer, &left_rows, right, place, &mut |_| {}).await?
            };
            if given.is_some() {
                return Ok(given);
            }
        }
    }

    /// The next pairs, about a batch of them; none at the end of the left batch.
    async fn collect(&mut self, cx: &Cx) -> Result<(Vec<u32>, Vec<Batch>)> {
        if let Some(lateral) = self.at.as_mut().and_then(|at| at.lateral.as_mut()) {
            let Some(mut batch) = lateral.next(cx).await? else { return Ok(Default::default()) };
            let left_rows = batch.columns.pop().expect("the last column has the numbers of the left rows");
            let left_rows = left_rows.as_primitive::<Int32Type>().values().iter().map(|row| *row as u32);
            return Ok((left_rows.collect(), vec![batch]));
        }
        let (mut left_rows, mut rights) = (Vec::new(), Vec::new());
        let mut bytes = 0;
        while left_rows.len() < BATCH_ROW_COUNT && bytes < BATCH_BYTES {
            let Some(at) = &mut self.at else { break };
            cx.charge(128).await?;
            if let Some((row, mut batch)) = at.pending.pop_front() {
                let width = at.outer.widths.get(row as usize);
                let free_rows =
                    ((BATCH_BYTES - bytes) / width.max(1)).clamp(1, BATCH_ROW_COUNT - left_rows.len());
                if batch.row_count > free_rows {
                    at.pending.push_front((row, batch.slice(free_rows, batch.row_count - free_rows)));
                    batch = batch.slice(0, free_rows);
                }
                left_rows.extend(std::iter::repeat_n(row, batch.row_count));
                bytes += width * batch.row_count + batch_bytes(&batch);
                rights.push(batch);
                continue;
            }
            let Some((operator, _, given)) = &mut at.running else {
                if at.row == at.outer.batch.row_count {
                    break;
                }
                let row = at.row;
                at.row += 1;
                let key = at.tuples.key(row)?;
                if let Some(known) = self.kept.get(&key) {
                    at.pending.extend(known.iter().map(|batch| (row as u32, batch.clone())));
                    continue;
                }
                let values = at.tuples.row(row)?;
                let params: Vec<_> =
                    self.args.iter().zip(values).map(|(arg, value)| (arg.0, value.0)).collect();
                let (node, number) = &self.right;
                let inner = match self.subplan.run_with_params(cx, &self.place.shared, node, &params) {
                    Some(finished) => finished,
                    None => {
                        let shared = self.place.shared.with_params(&params);
                        let shared =
                            at.queries.clone().map(|it| shared.with_query_batch(it)).unwrap_or(shared);
                        build(node, &shared, *number)?
                    }
                };
                at.running = Some((inner, key, Some(Vec::new())));
                continue;
            };
            match operator.next(cx).await? {
                Some(batch) if batch.row_count == 0 => {}
                Some(batch) => {
                    match given {
                        Some(given) if given.len() < 4 => given.push(batch.clone()),
                        given => *given = None,
                    }
                    at.pending.push_back((at.row as u32 - 1, batch));
                }
                None => {
                    if let Some((_, key, Some(given))) = at.running.take() {
                        self.keep(key, given);
                    }
                }
            }
        }
        Ok((left_rows, rights))
    }

    /// What [`Apply::lateral`] needs for a left batch. `None`: this batch goes row by row.
    fn lateral_args(&self, batch: &Batch, tuples: &Tuples) -> Result<Option<Vec<ArrayRef>>> {
        match &self.lateral {
            // Row by row an error is raised again, unless a LIMIT ends the join before its row.
            Some(lateral) if !are_repetitive(tuples, batch.row_count)? => {
                Ok(lateral.args(batch, &self.place.shared).ok())
            }
            _ => Ok(None),
        }
    }

    fn query_batch(&self, tuples: &Tuples, row_count: usize) -> Result<Option<Arc<QueryBatch>>> {
        let Some((scan, arg)) = QueryBatch::scan_in(&self.right.0, self.right.1, &self.args) else {
            return Ok(None);
        };
        let values =
            (0..row_count).map(|row| Ok(tuples.row(row)?.swap_remove(arg).0)).collect::<Result<Vec<_>>>()?;
        Ok(Some(Arc::new(QueryBatch::new(scan, &values))))
    }

    fn keep(&mut self, key: Vec<u8>, batches: Vec<Batch>) {
        self.kept_bytes += key.len() + 96 + batches.iter().map(batch_bytes).sum::<usize>();
        self.kept.insert(key, Arc::new(batches));
        let budget = self.place.shared.memory.budget_bytes();
        if self.reservation.set(self.kept_bytes) || self.kept_bytes > budget / KEPT_SHARE {
            self.kept.clear();
            self.kept_bytes = 0;
            self.reservation.set(0);
        }
    }
}

/// Whether the first rows have so few distinct tuples that kept inner rows will serve most of the others.
fn are_repetitive(tuples: &Tuples, row_count: usize) -> Result<bool> {
    let sampled_count = row_count.min(64);
    let mut distinct = BTreeSet::new();
    for row in 0..sampled_count {
        distinct.insert(tuples.key(row)?);
        if distinct.len() > sampled_count.div_ceil(8) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Several batches as one.
fn whole(batches: &[Batch]) -> Result<Batch> {
    if let [one] = batches {
        return Ok(one.clone());
    }
    let row_count = batches.iter().map(|batch| batch.row_count).sum();
    let column = |column: usize| {
        let parts: Vec<&dyn Array> = batches.iter().map(|batch| &*batch.columns[column]).collect();
        kernels::concat(&parts)
    };
    let columns = (0..batches[0].columns.len()).map(column).collect::<Result<_>>()?;
    Ok(Batch { columns, row_count })
}

impl Operator for Apply {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
