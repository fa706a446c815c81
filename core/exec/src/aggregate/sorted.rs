//! Aggregation of input that comes sorted by the groups. The last group of a batch stays open until another begins.

use super::folds::Folds;
use super::{concat, evaluate_all, types_of};
use crate::Batch;
use crate::keys::{KeyLayout, Keys, integers};
use crate::memory::Reservation;
use crate::parallel::{Split, split_under};
use crate::partition::take;
use crate::query::{BoxOperator, Operator, Place};
use arrow_array::{Array, UInt32Array};
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::Expr;

pub(super) struct SortedAggregate {
    input: BoxOperator,
    groups: Vec<Expr>,
    layout: KeyLayout,
    folds: Folds,
    /// The open group: its values, and its key.
    open: Option<(Batch, Keys)>,
    is_ended: bool,
    reservation: Reservation,
    place: Place,
}

impl SortedAggregate {
    pub fn new(input: BoxOperator, groups: Vec<Expr>, folds: Folds, place: Place) -> Self {
        let layout = KeyLayout::new(&types_of(&groups));
        let reservation = place.reserve();
        SortedAggregate { input, groups, layout, folds, open: None, is_ended: false, reservation, place }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        while !self.is_ended {
            let Some(batch) = self.input.next(cx).await? else {
                self.is_ended = true;
                let Some((values, _)) = self.open.take() else { return Ok(None) };
                return self.close(cx, values).await.map(Some);
            };
            cx.charge(16 * batch.row_count).await?;
            if batch.row_count == 0 {
                continue;
            }
            let done = self.consume(cx, &batch).await?;
            self.reservation.hold(self.folds.memory_bytes())?;
            if done.is_some() {
                return Ok(done);
            }
        }
        Ok(None)
    }

    /// Folds a batch in; gives the groups that ended in it.
    async fn consume(&mut self, cx: &Cx, batch: &Batch) -> Result<Option<Batch>> {
        let columns = evaluate_all(cx, &self.groups, batch, &self.place).await?;
        let values = Batch { columns, row_count: batch.row_count };
        let starts = self.starts(&values)?;
        let Some(&last) = starts.last() else {
            self.folds.update(cx, batch, &vec![0; batch.row_count], 1).await?;
            return Ok(None);
        };
        let last = last as usize;
        let held = self.open.is_some();
        // Rows of the groups that end here: the open one has number 0, if there is one.
        let mut done = None;
        if held || last > 0 {
            let mut numbers = vec![0; last];
            starts[..starts.len() - 1].iter().for_each(|row| numbers[*row as usize] = 1);
            let mut number = if held { 0 } else { u32::MAX };
            for step in &mut numbers {
                number = number.wrapping_add(*step);
                *step = number;
            }
            let ended = starts.len() - 1;
            let group_count = ended + usize::from(held);
            if last > 0 {
                self.folds.update(cx, &batch.slice(0, last), &numbers, group_count).await?;
            }
            let firsts = UInt32Array::from(starts[..ended].to_vec());
            let mut ended = take(&values, &firsts)?;
            if let Some((open, _)) = self.open.take() {
                let joined = open.columns.into_iter().zip(ended.columns).map(|(a, b)| concat(&[a, b]));
                ended = Batch { columns: joined.collect::<Result<_>>()?, row_count: group_count };
            }
            done = Some(self.close(cx, ended).await?);
        }
        let first = values.slice(last, 1);
        let key = self.layout.encode(&first.columns, 1)?;
        self.open = Some((first, key));
        let rest = batch.row_count - last;
        self.folds.update(cx, &batch.slice(last, rest), &vec![0; rest], 1).await?;
        Ok(done)
    }

    /// The rows at which groups begin, other than the open one.
    fn starts(&self, values: &Batch) -> Result<Vec<u32>> {
        let first = self.layout.encode(&values.slice(0, 1).columns, 1)?;
        let mut differs = vec![false; values.row_count];
        differs[0] = !self.open.as_ref().is_some_and(|(_, open)| first.store.equal(0, &open.store, 0));
        let are_integers = values.columns.iter().all(|column| {
            column.null_count() == 0
                && integers!(column, |all| {
                    let pairs = all.iter().zip(&all[1..]);
                    differs[1..].iter_mut().zip(pairs).for_each(|(differs, (a, b))| *differs |= a != b);
                })
                .is_some()
        });
        if !are_integers {
            let keys = self.layout.encode(&values.columns, values.row_count)?.store;
            (1..values.row_count).for_each(|row| differs[row] = !keys.equal(row, &keys, row - 1));
        }
        // Without a branch, which short groups would make unpredictable.
        let (mut starts, mut count) = (vec![0; values.row_count], 0);
        for (row, differs) in (0..).zip(differs) {
            starts[count] = row;
            count += usize::from(differs);
        }
        starts.truncate(count);
        Ok(starts)
    }

    /// The output of groups that have ended.
    async fn close(&mut self, cx: &Cx, values: Batch) -> Result<Batch> {
        let Batch { mut columns, row_count } = values;
        columns.extend(self.folds.finish(cx, row_count).await?);
        Ok(Batch { columns, row_count })
    }
}

impl Operator for SortedAggregate {
    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        // The scan below cuts between groups (`PlanNode::grouped_key_bytes`).
        let calls = self.folds.calls();
        let (groups, place) = (&self.groups, &self.place);
        split_under(cx, &mut self.input, move |input| {
            SortedAggregate::new(input, groups.clone(), Folds::new(calls.clone(), place), place.clone())
        })
    }

    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }
}
