//! The operators on the statement's node that take what a program has given. They finish the rows that a shard has sent as they are.

use super::program::{COMPUTED_PREFIX, Group, JoinedRow, Output, Program};
use super::shapes::{ScanNode, Shape};
use crate::query::{BoxOperator, Operator, Place, types};
use crate::scan::{Ranges, TableScan};
use crate::sort::Sort;
use crate::{Batch, CopiedRows, aggregate, key_ranges, project};
use orrery_base::codec::{Bytes, Stored};
use orrery_base::kv::{self, ReadMode, RowRef};
use orrery_base::sharding::Pushdown;
use orrery_base::{BoxFuture, Cx, Error, Result};
use orrery_expr::Expr;
use orrery_plan::{KeyBounds, Op, PlanNode};
use orrery_types::catalog::Table;
use orrery_types::columns::ColumnBuilder;
use orrery_types::{SqlType, encode};
use std::sync::Arc;

/// A key and a value, as a shard has sent them.
type Received = (Vec<u8>, Vec<u8>);

/// Gives the rows of a join, or the values and states of groups.
struct Receiver {
    table: Arc<Table>,
    bounds: KeyBounds,
    /// See [`Shape::inner`].
    inner: Option<(Arc<Table>, Option<KeyBounds>)>,
    ranges: Ranges,
    needs_order: bool,
    finisher: Finisher,
}

/// Makes batches of what has been received.
struct Finisher {
    program: Program,
    place: Place,
}

pub(super) fn open(node: &PlanNode, shape: Shape<'_>, pushdown: Pushdown, place: &Place) -> BoxOperator {
    match &node.op {
        Op::Aggregate { groups, aggregates, .. } => {
            let is_sorted = shape.needs_order;
            let below = Place::new(&place.shared, place.number + 1);
            below.counters.iter().for_each(|counters| counters.opened());
            let states = Box::new(Receiver::new(shape, pushdown, below));
            aggregate::over_states(states, groups, aggregates, is_sorted, place.clone())
        }
        Op::Sort { input, keys, limit, .. } => {
            let rows = chosen_rows(input, shape.scan, pushdown, Place::new(&place.shared, place.number + 1));
            Box::new(Sort::new(rows, keys.clone(), *limit, types(input), place.clone()))
        }
        _ => Box::new(Receiver::new(shape, pushdown, place.clone())),
    }
}

/// The operators of a scan, or of a projection over one, that get only the rows which the shards have chosen.
fn chosen_rows(node: &PlanNode, scan: ScanNode<'_>, pushdown: Pushdown, place: Place) -> BoxOperator {
    if let Op::Project { input, exprs } = &node.op {
        let rows = chosen_rows(input, scan, pushdown, Place::new(&place.shared, place.number + 1));
        return Box::new(project::Project::new(rows, exprs.clone(), place));
    }
    let ScanNode { table, columns, bounds, filter, reverse, .. } = scan;
    // Their number says nothing about the table, so self-tuning must not learn from it.
    let place = Place { counters: None, ..place };
    let scan =
        TableScan::new(place, table.clone(), columns.to_vec(), bounds.clone(), filter.clone(), reverse);
    Box::new(scan.with_pushdown(pushdown))
}

impl Operator for Receiver {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            if self.ranges.is_new() {
                self.begin()?;
            }
            loop {
                let mut received = CopiedRows::default();
                let context = &self.finisher.place.shared.context;
                let has_more = self.ranges.next_batch(cx, context, self.table.tree, &mut received).await?;
                let CopiedRows(received) = received;
                let batch = match &self.finisher.program.output {
                    Output::Groups { groups, calls } => {
                        let types = groups.iter().map(Expr::ty).chain(calls.iter().map(|_| SqlType::Bytea));
                        self.finisher.groups(cx, &received, types.collect(), has_more).await?
                    }
                    Output::Rows | Output::First { .. } => self.finisher.joined_rows(cx, &received).await?,
                };
                if batch.row_count > 0 {
                    return Ok(Some(batch));
                } else if !has_more {
                    return Ok(None);
                }
            }
        })
    }
}

impl Receiver {
    fn new(
        Shape { program, scan, inner, needs_order }: Shape<'_>,
        pushdown: Pushdown,
        place: Place,
    ) -> Receiver {
        let mut ranges = Ranges::new(scan.reverse);
        ranges.pushdown = Some(pushdown.into());
        let inner = inner
            .map(|(table, bounds)| (table.clone(), bounds.filter(|bounds| !bounds.is_unbounded()).cloned()));
        Receiver {
            table: scan.table.clone(),
            bounds: scan.bounds.clone(),
            inner,
            ranges,
            needs_order,
            finisher: Finisher { program, place },
        }
    }

    /// Bounds may use the results of subqueries, so they are computed only now.
    fn begin(&mut self) -> Result<()> {
        let Finisher { program, place } = &mut self.finisher;
        let context = place.eval();
        if let (Some(join), Some((table, Some(bounds)))) = (&mut program.join, &self.inner) {
            join.ranges = key_ranges::key_ranges(bounds, &encode::primary_key_columns(table), &context)?;
            self.ranges.pushdown = program.encode(self.needs_order, &context).map(Box::new);
        }
        let key_columns = encode::primary_key_columns(&self.table);
        let filter = program.scanned.filter.as_ref();
        self.ranges.set(key_ranges::key_ranges_under(&self.bounds, &key_columns, filter, &context)?);
        Ok(())
    }
}

impl Finisher {
    async fn groups(
        &self,
        cx: &Cx,
        received: &[Received],
        types: Vec<SqlType>,
        has_more: bool,
    ) -> Result<Batch> {
        let mut groups = Vec::<Group>::new();
        for run in received.chunk_by(|left, right| is_computed(left) == is_computed(right)) {
            if is_computed(&run[0]) {
                groups.extend(run.iter().map(|(_, value)| decoded(value)).collect::<Result<Vec<_>>>()?);
                continue;
            }
            let rows = Vec::from_iter(run.iter().map(|(key, value)| row_of(key, value)));
            let partners = self.look_up_partners(cx, &rows).await?;
            for (_, value) in self.program.run(&rows, &partners, &self.place.eval())? {
                groups.push(decoded(&value.unwrap_or_default())?);
            }
        }
        let mut columns = Vec::from_iter(types.iter().map(|ty| ColumnBuilder::new(*ty, groups.len())));
        for group in &groups {
            if group.values.len() != columns.len() {
                return Err(malformed());
            }
            columns.iter_mut().zip(&group.values).try_for_each(|(column, value)| column.push(value))?;
        }
        // The node below the aggregate is counted with the rows that the groups stand for.
        let row_count = groups.iter().map(|group| group.row_count).sum();
        self.place.scanned(row_count);
        if let Some(counters) = &self.place.counters {
            match groups.is_empty() {
                false => counters.batch(row_count),
                true if has_more => {}
                true => counters.ended(),
            }
        }
        let columns = columns.into_iter().map(ColumnBuilder::finish).collect::<Result<_>>()?;
        Ok(Batch { columns, row_count: groups.len() })
    }

    async fn joined_rows(&self, cx: &Cx, received: &[Received]) -> Result<Batch> {
        let unjoined = received.iter().filter(|row| !is_computed(row)).map(|(key, value)| row_of(key, value));
        let mut partners = self.look_up_partners(cx, &Vec::from_iter(unjoined)).await?.into_iter();
        let mut joined = Vec::new();
        for row @ (_, value) in received {
            joined.push(match is_computed(row) {
                true => decoded(value)?,
                false => JoinedRow { scanned: value[..].into(), partner: partners.next().flatten() },
            });
        }
        let rows =
            Vec::from_iter(received.iter().zip(&joined).map(|((key, _), row)| row_of(key, &row.scanned)));
        let partners = Vec::from_iter(joined.iter().map(|row| row.partner.clone()));
        self.place.scanned(rows.len());
        cx.charge(64 * rows.len()).await?;
        Ok(self.program.rows(&rows, &partners, &self.place.eval())?.batch)
    }

    /// Does for rows that have come as they are what their shard would have done.
    async fn look_up_partners(&self, cx: &Cx, rows: &[RowRef<'_>]) -> Result<Vec<Option<Bytes>>> {
        let Some(tree) = self.program.joined_tree else { return Ok(Vec::new()) };
        let txn = &*self.place.shared.context.txn;
        let keys = self.program.join_keys(rows, &self.place.eval())?;
        let mut wanted = Vec::from_iter(keys.iter().flatten().map(Vec::as_slice));
        wanted.dedup();
        kv::read_ahead_in_shards(cx, txn, tree, &wanted, ReadMode::Snapshot).await?;
        let mut partners = Vec::new();
        for key in &keys {
            partners.push(match key {
                Some(key) => kv::value_of(cx, txn, tree, key, ReadMode::Snapshot).await?.map(Bytes::from),
                None => None,
            });
        }
        Ok(partners)
    }
}

fn row_of<'a>(key: &'a [u8], value: &'a [u8]) -> RowRef<'a> {
    RowRef { key_prefix: &[], key_suffix: key, value }
}

fn is_computed((_, value): &Received) -> bool {
    value.starts_with(COMPUTED_PREFIX)
}

fn decoded<T: Stored>(value: &[u8]) -> Result<T> {
    value.strip_prefix(COMPUTED_PREFIX).and_then(T::from_bytes).ok_or_else(malformed)
}

fn malformed() -> Error {
    Error::internal("a shard has sent a malformed row")
}
