//! Parallel aggregation into many groups. The rows are dealt into shares by the hashes of their groups, and each share has a table of its
//! own, so no group is in two tables and nothing is combined afterwards. A group's rows are folded in the order in which they came.
//!
//! The tables take in a wave of rows side by side. Once the budget is used up they take turns instead, because timing must not decide
//! which of them spills (EXE1).

use super::folds::Folds;
use super::{HashAggregate, evaluate_all, types_of};
use crate::Batch;
use crate::append::Append;
use crate::dictionary::rows_of;
use crate::hash_table::{SHARE_COUNT, share_of};
use crate::keys::KeyLayout;
use crate::parallel::{Gather, Split, split_under};
use crate::query::{BoxOperator, Operator, Place};
use arrow_array::UInt32Array;
use arrow_array::cast::AsArray;
use arrow_array::types::UInt32Type;
use orrery_base::task::SubTaskBody;
use orrery_base::{BoxFuture, Cx, Result, probe};
use orrery_expr::{AggregateCall, Expr};
use std::sync::Arc;

/// The rows of a wave take this part of the budget, and no more than so many bytes.
const WAVE_SHARE: usize = 16;
const WAVE_BYTES_MAX: usize = 8 << 20;

/// The operator of a node that runs [`orrery_plan::Parallelism::ByHash`].
pub fn by_hash(
    input: BoxOperator,
    groups: Vec<Expr>,
    calls: Vec<AggregateCall>,
    place: Place,
) -> BoxOperator {
    let table = || {
        let no_rows = Box::new(Append::new(Vec::new()));
        HashAggregate::new(no_rows, groups.clone(), Folds::new(calls.clone(), &place), place.clone())
    };
    let tables = std::iter::repeat_with(table).take(SHARE_COUNT).collect();
    let dealer = Dealer { input, layout: KeyLayout::new(&types_of(&groups)), groups, place: place.clone() };
    Box::new(ByHash { input: Gather::new(Box::new(dealer), &place), tables, output: None, place })
}

struct ByHash {
    input: Gather,
    tables: Vec<HashAggregate>,
    output: Option<BoxOperator>,
    place: Place,
}

impl ByHash {
    async fn fill(&mut self, cx: &Cx) -> Result<BoxOperator> {
        let (shared, mut is_parallel) = (self.place.shared.clone(), true);
        while let Some(mut wave) = self.next_wave(cx).await? {
            // A hash table doubles when it grows.
            is_parallel &= 2 * shared.memory.used_bytes() < shared.memory.budget_bytes();
            if is_parallel {
                wave = self.fill_side_by_side(cx, wave).await?;
                is_parallel = wave.iter().all(Vec::is_empty);
            }
            if !is_parallel {
                probe!(cx.hooks(), "exec: the shares of an aggregate take turns");
                for (table, batches) in self.tables.iter_mut().zip(wave) {
                    table.may_spill = true;
                    table.consume_within(cx, batches, usize::MAX).await?;
                }
            }
        }
        let tables = self.tables.drain(..).map(|table| Box::new(table) as BoxOperator).collect();
        Ok(if is_parallel {
            Box::new(Gather::of(tables, &self.place))
        } else {
            Box::new(Append::new(tables))
        })
    }

    /// Returns the rows that each table has left because its share of the budget is used up.
    async fn fill_side_by_side(&mut self, cx: &Cx, wave: Vec<Vec<Batch>>) -> Result<Vec<Vec<Batch>>> {
        let bytes_max = self.place.shared.memory.budget_bytes() / SHARE_COUNT;
        let task = |(mut table, batches): (HashAggregate, Vec<Batch>)| -> SubTaskBody<_> {
            table.may_spill = false;
            Box::new(move |cx| {
                Box::pin(async move {
                    let left = table.consume_within(&cx, batches, bytes_max).await?;
                    Ok((table, left))
                })
            })
        };
        let left;
        (self.tables, left) =
            cx.join(self.tables.drain(..).zip(wave).map(task).collect()).await?.into_iter().unzip();
        Ok(left)
    }

    /// The next rows, by share.
    async fn next_wave(&mut self, cx: &Cx) -> Result<Option<Vec<Vec<Batch>>>> {
        let bytes_max = (self.place.shared.memory.budget_bytes() / WAVE_SHARE).min(WAVE_BYTES_MAX);
        let (mut wave, mut bytes) = (vec![Vec::new(); SHARE_COUNT], 0);
        while bytes <= bytes_max
            && let Some(mut batch) = self.input.next(cx).await?
        {
            bytes += 1 + crate::query::batch_bytes(&batch);
            let Some(shares) = batch.columns.pop() else { unreachable!("the dealer adds a column") };
            // The dealer has put the rows of a share side by side, so each run of one share is a slice.
            let mut first = 0;
            for run in shares.as_primitive::<UInt32Type>().values().chunk_by(|left, right| left == right) {
                wave[run[0] as usize].push(batch.slice(first, run.len()));
                first += run.len();
            }
        }
        Ok((bytes > 0).then_some(wave))
    }
}

impl Operator for ByHash {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            let output = match self.output.take() {
                Some(output) => output,
                None => self.fill(cx).await?,
            };
            self.output.insert(output).next(cx).await
        })
    }
}

impl HashAggregate {
    /// Takes in batches while it holds at most so many bytes, and returns the others.
    async fn consume_within(&mut self, cx: &Cx, batches: Vec<Batch>, bytes_max: usize) -> Result<Vec<Batch>> {
        let mut batches = batches.into_iter();
        while self.held_bytes() <= bytes_max
            && let Some(batch) = batches.next()
        {
            cx.charge(16 * batch.row_count).await?;
            self.consume(cx, batch).await?;
        }
        Ok(batches.collect())
    }
}

/// Puts the rows of each batch in the order of their shares, and adds a last column with those.
struct Dealer {
    input: BoxOperator,
    groups: Vec<Expr>,
    layout: KeyLayout,
    place: Place,
}

impl Operator for Dealer {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            let Some(batch) = self.input.next(cx).await? else { return Ok(None) };
            cx.charge(32 * batch.row_count).await?;
            let keys = evaluate_all(cx, &self.groups, &batch, &self.place).await?;
            let mut rows: [Vec<u32>; SHARE_COUNT] = Default::default();
            for (row, hash) in (0..).zip(self.layout.encode(&keys, batch.row_count)?.hashes) {
                rows[share_of(hash)].push(row);
            }
            let shares = (0..).zip(&rows).flat_map(|(share, rows)| std::iter::repeat_n(share, rows.len()));
            let mut columns = rows_of(&batch.columns, Some(&rows.concat().into()))?;
            columns.push(Arc::new(UInt32Array::from(Vec::from_iter(shares))));
            Ok(Some(Batch { columns, row_count: batch.row_count }))
        })
    }

    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        let Dealer { input, groups, layout, place } = self;
        split_under(cx, input, |input| Dealer {
            input,
            groups: groups.clone(),
            layout: layout.clone(),
            place: place.clone(),
        })
    }
}
