//! Parallel aggregation into many groups. Rows are dealt to hash tables by their keys, and each table is filled by a task of its own.
//! A group is in one table, and gets its rows in the order in which they came. So this works for every aggregate function.

use super::folds::Folds;
use super::{HashAggregate, Overflow, evaluate_all, types_of};
use crate::Batch;
use crate::dictionary::rows_of;
use crate::keys::KeyLayout;
use crate::parallel::{Gather, Split, split_under};
use crate::partition::Source;
use crate::query::{BoxOperator, Operator, Place, batch_bytes};
use orrery_base::task::SubTaskBody;
use orrery_base::{BoxFuture, Cx, Result};
use orrery_expr::{AggregateCall, Expr};
use std::collections::VecDeque;

const TABLE_COUNT: usize = 8;
/// Bits of the hash that choose neither a slot nor a temporary file.
const HASH_SHIFT: u32 = 40;
/// The tasks run when so many bytes of rows wait, or an eighth of the statement's memory.
const ROUND_BYTES_MAX: usize = 8 << 20;

pub struct Partitioned {
    /// The dealt rows; then, once the tables have been taken, the groups.
    rows: Gather,
    tables: Vec<HashAggregate>,
    place: Place,
}

impl Partitioned {
    pub fn new(input: BoxOperator, groups: &[Expr], calls: &[AggregateCall], place: Place) -> Self {
        let table = |_| HashAggregate {
            overflow: Overflow::SpillsBeyond(place.shared.memory.budget_bytes() / 4 * 3 / TABLE_COUNT),
            ..HashAggregate::new(
                Source::Empty,
                groups.to_vec(),
                Folds::new(calls.to_vec(), &place),
                place.clone(),
            )
        };
        let tables = (0..TABLE_COUNT).map(table).collect();
        Partitioned {
            rows: Gather::new(Box::new(Scatter::new(input, groups, &place)), &place),
            tables,
            place,
        }
    }

    async fn fill(&mut self, cx: &Cx) -> Result<()> {
        let round_bytes = (self.place.shared.memory.budget_bytes() / 8).min(ROUND_BYTES_MAX);
        let (mut has_more, mut count) = (true, 0);
        while has_more {
            let (mut waiting, mut held) = (vec![Vec::new(); TABLE_COUNT], self.place.reserve());
            while has_more && held.bytes() <= round_bytes {
                let batch = self.rows.next(cx).await?;
                has_more = batch.is_some();
                held.set(held.bytes() + batch.as_ref().map_or(0, batch_bytes));
                waiting[count % TABLE_COUNT].extend(batch.filter(|it| it.row_count > 0));
                count += 1;
            }
            let tasks = self.tables.drain(..).zip(waiting).map(filling).collect();
            self.tables = cx.join(tasks).await?;
        }
        let tables = self.tables.drain(..).map(|it| Box::new(it) as BoxOperator);
        self.rows = Gather::of(tables.collect(), &self.place);
        Ok(())
    }
}

fn filling((mut table, batches): (HashAggregate, Vec<Batch>)) -> SubTaskBody<HashAggregate> {
    Box::new(move |cx| {
        Box::pin(async move {
            for batch in batches {
                cx.charge(16 * batch.row_count).await?;
                table.consume(&cx, batch).await?;
            }
            Ok(table)
        })
    })
}

impl Operator for Partitioned {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            if !self.tables.is_empty() {
                self.fill(cx).await?;
            }
            self.rows.next(cx).await
        })
    }
}

/// Makes of each batch one for each table, in their order. Some may be empty.
struct Scatter {
    input: BoxOperator,
    groups: Vec<Expr>,
    layout: KeyLayout,
    ready: VecDeque<Batch>,
    place: Place,
}

impl Scatter {
    fn new(input: BoxOperator, groups: &[Expr], place: &Place) -> Self {
        let layout = KeyLayout::new(&types_of(groups));
        Scatter { input, groups: groups.to_vec(), layout, ready: VecDeque::new(), place: place.clone() }
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if self.ready.is_empty()
            && let Some(batch) = self.input.next(cx).await?
        {
            cx.charge(batch_bytes(&batch)).await?;
            let columns = evaluate_all(cx, &self.groups, &batch, &self.place).await?;
            let mut dealt = [(); TABLE_COUNT].map(|()| Vec::with_capacity(2 * batch.row_count / TABLE_COUNT));
            for (row, hash) in (0_u32..).zip(self.layout.encode(&columns, batch.row_count)?.hashes) {
                dealt[(hash >> HASH_SHIFT) as usize % TABLE_COUNT].push(row);
            }
            for rows in dealt {
                self.ready.push_back(Batch {
                    row_count: rows.len(),
                    columns: rows_of(&batch.columns, Some(&rows.into()))?,
                });
            }
        }
        Ok(self.ready.pop_front())
    }
}

impl Operator for Scatter {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }

    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        split_under(cx, &mut self.input, |input| Scatter::new(input, &self.groups, &self.place))
    }
}
