//! An aggregate over a sharded table: the shards give the states of groups, and the statement's node combines them.

use super::program::{GROUP_PREFIX, Program};
use crate::query::{BoxOperator, Operator, Place};
use crate::scan::Ranges;
use crate::{Batch, aggregate, key_ranges};
use orrery_base::codec::Stored;
use orrery_base::kv::{Flow, RowRef, RowSink};
use orrery_base::{BoxFuture, Cx, Error, Result};
use orrery_expr::Expr;
use orrery_plan::{KeyBounds, Op, PlanNode};
use orrery_types::catalog::Table;
use orrery_types::columns::ColumnBuilder;
use orrery_types::datum::Datum;
use orrery_types::{SqlType, encode};
use std::sync::Arc;

/// Takes the place of the scan. Its columns are the groups' values, then the states.
struct PartialStates {
    table: Arc<Table>,
    bounds: KeyBounds,
    ranges: Ranges,
    program: Program,
    types: Vec<SqlType>,
    place: Place,
}

struct StateSink<'a> {
    program: &'a Program,
    place: &'a Place,
    columns: Vec<ColumnBuilder>,
    group_count: usize,
    /// That the groups stand for.
    row_count: usize,
}

/// The operator of a node and of the scan below it, if they can run in this way.
#[inline]
pub(crate) fn open_aggregate(node: &PlanNode, place: &Place) -> Option<BoxOperator> {
    let Op::Aggregate { input, groups, aggregates, sorted } = &node.op else { return None };
    let Op::TableScan { table, bounds, reverse, .. } = &input.op else { return None };
    let program = super::is_sharded(place, table).then(|| Program::of_aggregate(node))??.1;
    let (mut ranges, is_sorted) = (Ranges::new(*reverse), *sorted && !groups.is_empty());
    ranges.pushdown = Some(program.encode(is_sorted, &place.eval())?.into());
    let counters =
        place.shared.context.metrics.as_ref().map(|it| it.node(place.number + 1)).inspect(|it| it.opened());
    let states = PartialStates {
        table: table.clone(),
        bounds: bounds.clone(),
        ranges,
        program,
        types: groups.iter().map(Expr::ty).chain(aggregates.iter().map(|_| SqlType::Bytea)).collect(),
        place: Place { shared: place.shared.clone(), counters, number: place.number + 1 },
    };
    Some(aggregate::over_states(Box::new(states), groups, aggregates, is_sorted, place.clone()))
}

impl Operator for PartialStates {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            let PartialStates { table, bounds, ranges, program, types, place } = self;
            if ranges.is_new() {
                ranges.set(key_ranges::key_ranges_under(
                    bounds,
                    &encode::primary_key_columns(table),
                    program.filter.as_ref(),
                    &place.eval(),
                )?);
            }
            let columns = types.iter().map(|it| ColumnBuilder::new(*it, 0)).collect();
            let mut sink = StateSink { program, place, columns, group_count: 0, row_count: 0 };
            while sink.group_count == 0
                && ranges.next_batch(cx, &place.shared.context, table.tree, &mut sink).await?
            {}
            place.scanned(sink.row_count);
            place
                .counters
                .iter()
                .for_each(|it| if sink.group_count > 0 { it.batch(sink.row_count) } else { it.ended() });
            let columns = sink.columns.into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?;
            Ok((sink.group_count > 0).then_some(Batch { columns, row_count: sink.group_count }))
        })
    }
}

impl StateSink<'_> {
    fn add_group(&mut self, bytes: &[u8]) -> Result<()> {
        let group = <(usize, Vec<Datum>)>::from_bytes(&bytes[GROUP_PREFIX.len()..])
            .filter(|it| it.1.len() == self.columns.len());
        let (row_count, values) =
            group.ok_or_else(|| Error::internal("a shard has sent a malformed group"))?;
        (self.group_count, self.row_count) = (self.group_count + 1, self.row_count + row_count);
        self.columns.iter_mut().zip(&values).try_for_each(|(column, value)| column.push(value))
    }
}

impl RowSink for StateSink<'_> {
    fn rows(&mut self, rows: &[RowRef<'_>]) -> Result<Flow> {
        let is_group = |row: &RowRef<'_>| row.value.starts_with(GROUP_PREFIX);
        for run in rows.chunk_by(|a, b| is_group(a) == is_group(b)) {
            if is_group(&run[0]) {
                run.iter().try_for_each(|it| self.add_group(it.value))?;
            } else {
                self.program
                    .run(run, &self.place.eval())?
                    .iter()
                    .flat_map(|it| &it.1)
                    .try_for_each(|it| self.add_group(it))?;
            }
        }
        Ok(Flow::Full)
    }
}
