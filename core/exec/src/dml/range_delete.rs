//! DELETE by range tombstones. Before the source runs, each of its scans is asked whether its rows are all the rows of some key ranges, in
//! the table and in every index. Those are counted and deleted at once; the other scans go on row by row.
//!
//! An expression that fails here only rules its scan out. The source raises the error, if it comes to that.

mod count;

use crate::entries::PREFIX_BYTES;
use crate::key_ranges::{KeyColumn, key_ranges};
use crate::{Query, Shared};
use count::RowCounter;
use orrery_base::kv::KeyRange;
use orrery_base::{Cx, Result, TreeId, buggify};
use orrery_expr::{Expr, eval};
use orrery_plan::WriteEffects;
use orrery_plan::nodes::{inputs, node_count};
use orrery_plan::{Delete, KeyBounds, Op, PlanNode, ROW_KEY};
use orrery_types::catalog::triggers::Operation;
use orrery_types::catalog::{Index, Table};
use orrery_types::datum::Datum;
use orrery_types::encode;
use std::ops::Bound;

/// Fewer rows are not worth a table lock and a checkpoint.
const ROW_COUNT_MIN: u64 = 10_000;
/// Ranges of one scan, at most.
const RANGE_COUNT_MAX: usize = 64;

/// Deletes what it can, takes those scans out of `source`, and returns the number of rows. Errors: those of a scan; 25006, 40001.
pub(super) async fn run(cx: &Cx, runtime: &Shared, delete: &Delete, source: &mut Query) -> Result<u64> {
    if needs_rows(runtime, delete) {
        return Ok(0);
    }
    let (mut scans, mut done, mut total) = (Vec::new(), Vec::new(), 0);
    find_scans(runtime, &delete.source.root, vec![0], &mut scans);
    let is_eager = buggify!(cx.hooks(), "delete: a range tombstone for few rows");
    let deleter = RangeDeleter { cx, runtime, delete, is_eager };
    for (scan, path) in scans {
        let Some((row_count, range_count)) = deleter.delete_rows_of(scan).await? else { continue };
        runtime.context.environment.scanned(row_count);
        if let Some(metrics) = &runtime.context.metrics {
            path.iter().for_each(|number| metrics.node(*number).batch(row_count as usize));
            metrics.node(path[0]).scanned(row_count as usize);
            metrics.node(path[0]).deleted_ranges(range_count);
        }
        done.push(path[0]);
        total += row_count;
    }
    if !done.is_empty() {
        let mut rest = delete.source.root.clone();
        remove_scans(&mut rest, 0, &done);
        source.replace_root(&rest)?;
    }
    Ok(total)
}

/// Whether something sees the single rows, or could tell that an expression is evaluated twice.
fn needs_rows(runtime: &Shared, delete: &Delete) -> bool {
    let mut triggers = delete.relations.iter().flat_map(|it| it.all_triggers());
    delete.returning.is_some()
        || runtime.context.parts.is_some()
        || delete.source.has_effects
        || delete.source.calls_volatile_routine
        || triggers.any(|it| it.kind.operations.contains(&Operation::Delete))
}

/// Finds the scans whose rows all reach the root. A path has the numbers of a node and of those above it.
fn find_scans<'p>(
    runtime: &Shared,
    node: &'p PlanNode,
    path: Vec<usize>,
    into: &mut Vec<(&'p Op, Vec<usize>)>,
) {
    match &node.op {
        Op::TableScan { .. } | Op::IndexScan { .. } => return into.push((&node.op, path)),
        Op::Project { .. } | Op::Append { .. } => {}
        Op::Filter { predicate, .. } if is_always_true(runtime, predicate) => {}
        _ => return,
    }
    let mut number = path[0] + 1;
    for input in inputs(node) {
        find_scans(runtime, input, [&[number], &path[..]].concat(), into);
        number += node_count(input);
    }
}

/// Puts empty inputs in place of the scans with these numbers, which are sorted.
fn remove_scans(node: &mut PlanNode, mut number: usize, scans: &[usize]) {
    match &mut node.op {
        op if scans.binary_search(&number).is_ok() => *op = Op::Values { rows: Vec::new() },
        Op::Project { input, .. } | Op::Filter { input, .. } => remove_scans(input, number + 1, scans),
        Op::Append { inputs, .. } => {
            for input in inputs {
                remove_scans(input, number + 1, scans);
                number += node_count(input);
            }
        }
        _ => {}
    }
}

/// Whether a condition can be evaluated here, and again by the source.
fn is_repeatable(runtime: &Shared, condition: &Expr) -> bool {
    !runtime.splits_batches && !condition.is_volatile() && !condition.has_correlated()
}

/// Partitions are pruned at run time by conditions without columns.
fn is_always_true(runtime: &Shared, condition: &Expr) -> bool {
    !condition.has_columns()
        && is_repeatable(runtime, condition)
        && matches!(eval::constant(condition, &runtime.eval()), Ok(Datum::Bool(true)))
}

/// A number of rows, and the ranges that hold them and their index entries and nothing else.
type Covered = (u64, Vec<(TreeId, KeyRange)>);

struct RangeDeleter<'a> {
    cx: &'a Cx,
    runtime: &'a Shared,
    delete: &'a Delete,
    /// The simulator's tables are small.
    is_eager: bool,
}

impl RangeDeleter<'_> {
    /// Returns the numbers of rows and of tombstones; `None` if nothing was done.
    async fn delete_rows_of(&self, scan: &Op) -> Result<Option<(u64, usize)>> {
        let (Op::TableScan { table, columns, bounds, filter, .. }
        | Op::IndexScan { table, columns, bounds, filter, .. }) = scan
        else {
            return Ok(None);
        };
        let txn = &self.runtime.context.txn;
        if !columns.contains(&ROW_KEY)
            || ![table, &self.delete.table].into_iter().all(|table| self.can_skip_rows_of(table))
            || !self.is_worthwhile(table, txn.estimated_row_count(table.tree))
        {
            return Ok(None);
        }
        let counter = match filter.as_ref().filter(|it| !is_always_true(self.runtime, it)) {
            None => RowCounter::new(self.runtime),
            Some(filter) if filter.has_columns() && is_repeatable(self.runtime, filter) => {
                RowCounter::new(self.runtime).requiring(table, columns, filter)
            }
            Some(_) => return Ok(None),
        };
        let covered = match scan {
            Op::IndexScan { index, .. } => {
                self.by_index(table, &table.indexes[*index], bounds, counter).await?
            }
            _ => self.by_primary_key(table, bounds, counter).await?,
        };
        let Some((row_count, ranges)) = covered.filter(|it| self.is_worthwhile(table, it.0)) else {
            return Ok(None);
        };
        Ok(txn.try_delete_ranges(table.id, &ranges)?.then_some((row_count, ranges.len())))
    }

    /// A transaction block keeps the table lock for as long as its client likes. So it takes none that it does not have.
    fn is_worthwhile(&self, table: &Table, row_count: u64) -> bool {
        let context = &self.runtime.context;
        let is_in_block = context.deferred.is_some();
        self.is_eager && row_count > 0
            || row_count >= ROW_COUNT_MIN && (!is_in_block || context.txn.excludes_writers_of(table.id))
    }

    /// Whether nothing needs to see each deleted row.
    fn can_skip_rows_of(&self, table: &Table) -> bool {
        // A deletion breaks no rule and no reference of its own row, and `needs_rows` has looked at the triggers of all tables.
        let WriteEffects { indexes, referrers, is_captured, has_row_rules: _, references: _, triggers: _ } =
            WriteEffects::of(table, self.delete.relations.as_deref());
        !is_captured && referrers.is_empty() && indexes.iter().all(|index| index.kind.is_ordered())
    }

    async fn by_primary_key(
        &self,
        table: &Table,
        bounds: &KeyBounds,
        counter: RowCounter<'_>,
    ) -> Result<Option<Covered>> {
        let Some(ranges) = self.ranges(bounds, &encode::primary_key_columns(table)) else { return Ok(None) };
        let Some(row_count) = counter.count(self.cx, table.tree, &ranges).await? else { return Ok(None) };
        let mut all = Vec::from_iter(ranges.into_iter().map(|it| (table.tree, it)));
        for index in &table.indexes {
            match self.index_ranges(table, index, bounds) {
                Some(ranges) => all.extend(ranges.into_iter().map(|it| (index.tree, it))),
                None => return self.whole_table(table, row_count, RowCounter::new(self.runtime)).await,
            }
        }
        Ok(Some((row_count, all)))
    }

    /// Bounds on the primary key select the same rows in an index that begins with the same columns.
    fn index_ranges(&self, table: &Table, index: &Index, bounds: &KeyBounds) -> Option<Vec<KeyRange>> {
        let width = bounds.equal_width() + usize::from(bounds.has_range());
        let is_alike =
            index.columns.get(..width)?.iter().map(|it| &it.ordinal).eq(table.primary_key.get(..width)?);
        let compares_rows = bounds.lower.iter().chain(&bounds.upper).any(|it| !it.tail.is_empty());
        (is_alike && !compares_rows).then(|| self.ranges(bounds, &encode::index_columns(table, index)))?
    }

    /// The rows that an index finds are a range of the table only if they are all of it, as those of an old chunk are.
    async fn by_index(
        &self,
        table: &Table,
        index: &Index,
        bounds: &KeyBounds,
        counter: RowCounter<'_>,
    ) -> Result<Option<Covered>> {
        let Some(ranges) = self.ranges(bounds, &encode::index_columns(table, index)) else { return Ok(None) };
        let entry_count = RowCounter::new(self.runtime).count(self.cx, index.tree, &ranges).await?;
        self.whole_table(table, entry_count.unwrap_or(0), counter).await
    }

    /// All of a table, if it has just so many rows.
    async fn whole_table(
        &self,
        table: &Table,
        row_count: u64,
        counter: RowCounter<'_>,
    ) -> Result<Option<Covered>> {
        let is_whole = self.is_worthwhile(table, row_count)
            && counter.up_to(row_count).count(self.cx, table.tree, &[KeyRange::all()]).await?
                == Some(row_count);
        let trees = table.indexes.iter().map(|it| it.tree).chain([table.tree]);
        Ok(is_whole.then(|| (row_count, trees.map(|tree| (tree, KeyRange::all())).collect())))
    }

    fn ranges(&self, bounds: &KeyBounds, key: &[KeyColumn]) -> Option<Vec<KeyRange>> {
        if !bounds.searches.is_empty() || bounds.nearest.is_some() {
            return None;
        }
        // Long index entries are stored in key order only up to this length.
        let is_long = |end: &Bound<Vec<u8>>| matches!(end, Bound::Included(key) | Bound::Excluded(key) if key.len() >= PREFIX_BYTES);
        let ranges = key_ranges(bounds, key, &self.runtime.eval()).ok()?;
        (ranges.len() <= RANGE_COUNT_MAX && !ranges.iter().any(|it| is_long(&it.start) || is_long(&it.end)))
            .then_some(ranges)
    }
}
