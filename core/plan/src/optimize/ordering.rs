//! Candidates for ORDER BY, LIMIT and windows.

use std::rc::Rc;
use std::sync::Arc;

use orrery_expr::{Expr, WindowCall};
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;

use super::access::prune;
use super::cost::{Grouping, Size, Step, switched};
use super::guide::SMALL_ROW_COUNT;
use super::paths::{Path, PathOp, cheapest};
use super::statistics::Tables;
use super::unique::is_determined;
use super::{ColumnSet, Planner, Wanted};
use crate::logical::{ColumnId, Logical, LogicalKey};

/// Fewer rows are sorted for a window, which gives them in PostgreSQL's order.
const HASHED_WINDOW_ROW_COUNT_MIN: f64 = 20_000.0;

impl Planner {
    pub(super) fn sort_paths(
        &self,
        node: &Logical,
        keys: &[LogicalKey],
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Vec<Rc<Path>> {
        let limit = wanted.row_count.filter(|rows| *rows < 1e6);
        if let Some(paths) =
            limit.and_then(|rows| self.sorted_by_distance(node, keys, (rows as u64, false), used))
        {
            return paths;
        }
        // How many rows are wanted is said of this order only: a sort further down must keep all of its own.
        let inputs = self.paths(node, &Wanted { order: keys.to_vec(), row_count: None }, used);
        inputs.into_iter().map(|input| self.sorted(node, input, keys, limit)).collect()
    }

    pub(super) fn sorted(
        &self,
        node: &Logical,
        input: Rc<Path>,
        keys: &[LogicalKey],
        limit: Option<f64>,
    ) -> Rc<Path> {
        let presorted = input.sorted_prefix(keys, |id| self.is_not_null(node, id));
        let known: Vec<ColumnId> =
            keys[..presorted].iter().map(|it| it.column).chain(input.constant.iter().copied()).collect();
        if keys[presorted..].iter().all(|key| is_determined(node, key.column, &known)) {
            return input;
        }
        // Without a limit it sorts group by group, for a reader that may stop early. That gains nothing on a few rows.
        let presorted = if limit.is_some() || input.rows > SMALL_ROW_COUNT as f64 { presorted } else { 0 };
        let first_rows = if presorted == 0 {
            input.rows
        } else {
            let prefix: Vec<Expr> =
                known[..presorted].iter().map(|&id| Expr::Column { id, ty: self.columns[id].ty }).collect();
            let groups =
                self.group_count(&prefix.iter().collect::<Vec<_>>(), input.rows, &Tables::of(node, self));
            (limit.unwrap_or(0.0) + input.rows / groups).min(input.rows)
        };
        let work = |rows| self.costs.of(Step::Sort { input: Size { rows, width: input.width }, limit });
        let before = |rows| input.cost_of(Some(rows)) + switched(self.methods.sort);
        let all_rows = if limit.is_some() { first_rows } else { input.rows };
        Rc::new(Path {
            rows: input.rows,
            width: input.width,
            startup: before(first_rows) + work(first_rows).startup,
            total: before(all_rows) + work(all_rows).total,
            order: keys.to_vec(),
            constant: input.constant.clone(),
            op: PathOp::Sort { input, keys: keys.to_vec(), limit: limit.map(|rows| rows as u64), presorted },
        })
    }

    /// `DESC NULLS LAST` or `NULLS FIRST`, which no tree has: one scan for the values, and one for the NULLs.
    pub(super) fn path_with_other_nulls(
        &self,
        table: &Arc<Table>,
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Option<Rc<Path>> {
        let first = wanted
            .order
            .first()
            .filter(|it| it.nulls_first != it.descending && !predicates.iter().any(Expr::is_volatile))?;
        let column =
            table.columns.get(columns.iter().find(|it| it.1 == first.column)?.0).filter(|it| !it.not_null)?;
        let mut order = wanted.order.clone();
        order[0].nulls_first = first.descending;
        let natural = Wanted { order, row_count: None };
        let sorted_count = |it: &Path| {
            it.sorted_prefix(&natural.order, |_| false).max(it.constant.contains(&first.column).into())
        };
        let part = |test: Expr| {
            let paths = self.single_paths(table, columns, &[predicates, &[test]].concat(), &natural, used);
            paths.into_iter().max_by_key(|it| sorted_count(it))
        };
        let is_null = Expr::IsNull(Box::new(Expr::Column { id: first.column, ty: column.ty }));
        let (values, nulls) = (part(Expr::Not(Box::new(is_null.clone())))?, part(is_null)?);
        let count = Some(sorted_count(&values).min(sorted_count(&nulls))).filter(|it| *it > 0)?;
        let parts = if first.nulls_first { vec![nulls, values] } else { vec![values, nulls] };
        let both = Path::concatenation(parts, columns.iter().map(|it| it.1).collect());
        Some(Rc::new(Path { order: wanted.order[..count].to_vec(), ..both }))
    }

    pub(super) fn limit_paths(
        &self,
        input: &Logical,
        limit: &Option<Expr>,
        offset: &Option<Expr>,
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Vec<Rc<Path>> {
        let row_count = self.parameters.row_count(limit.as_ref(), offset.as_ref()).map(|it| it as f64);
        let inputs = self.paths(input, &Wanted { order: wanted.order.clone(), row_count }, used);
        if limit.is_none() && wanted.order.first().is_some_and(|it| self.is_distance(it.column)) {
            return inputs.chunks(1).map(|input| self.limited(input, limit, offset)).collect();
        }
        vec![self.limited(&inputs, limit, offset)]
    }

    /// The best of the candidates, under a limit.
    pub(super) fn limited(
        &self,
        inputs: &[Rc<Path>],
        limit: &Option<Expr>,
        offset: &Option<Expr>,
    ) -> Rc<Path> {
        let estimate = |expr: &Expr| match self.parameters.peek(expr) {
            Some(Datum::Int8(rows @ 0..)) => rows as f64,
            // A tenth, as PostgreSQL guesses.
            _ => (inputs[0].rows / 10.0).max(1.0),
        };
        let skipped = offset.as_ref().map_or(0.0, estimate);
        let rows = limit.as_ref().map(|it| estimate(it) + skipped);
        let best = cheapest(inputs, rows);
        let taken = rows.map_or(best.rows, |rows| rows.min(best.rows));
        Rc::new(Path {
            rows: (taken - skipped).max(1.0),
            width: best.width,
            startup: best.startup,
            total: best.cost_of(Some(taken)),
            order: best.order.clone(),
            constant: best.constant.clone(),
            op: PathOp::Limit { input: best, limit: limit.clone(), offset: offset.clone() },
        })
    }

    pub(super) fn window_paths(
        &self,
        input: &Logical,
        (partition, order): (&[ColumnId], &[LogicalKey]),
        calls: &[(ColumnId, WindowCall)],
        row_limit: Option<u64>,
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Vec<Rc<Path>> {
        // Partitions may come in any order, so they come in the one that is wanted.
        let wanted_key = |id| wanted.order.iter().find(|it| it.column == id).copied();
        let mut keys: Vec<LogicalKey> = partition
            .iter()
            .map(|id| {
                wanted_key(*id).unwrap_or(LogicalKey { column: *id, descending: false, nulls_first: false })
            })
            .collect();
        keys.extend(order.iter().filter(|key| !partition.contains(&key.column)));
        let sorted = if keys.is_empty() {
            self.paths(input, &Wanted::default(), used)
        } else if let Some(paths) =
            row_limit.and_then(|rows| self.sorted_by_distance(input, &keys, (rows, true), used))
        {
            paths
        } else {
            self.sort_paths(input, &keys, &Wanted::default(), used)
        };

        let ids: Vec<ColumnId> = calls.iter().map(|it| it.0).collect();
        let over = |input: Rc<Path>, is_hashed: bool| {
            let rows = row_limit.map_or(input.rows, |limit| input.rows.min(limit.max(1) as f64));
            let (reading, work) =
                (input.cost_of(Some(rows)), self.costs.of(Step::Window { rows, calls: calls.len() }));
            Path {
                rows,
                width: input.width + self.width(&ids),
                // A partition is read whole before its first row is given.
                startup: if partition.is_empty() { reading } else { input.startup },
                total: reading + work.total,
                order: input.order.clone(),
                constant: input.constant.clone(),
                op: PathOp::Window {
                    input,
                    partition: partition.to_vec(),
                    order: order.to_vec(),
                    calls: calls.to_vec(),
                    row_limit,
                    is_hashed,
                },
            }
        };
        let hashed = match &cheapest(&sorted, None).op {
            PathOp::Sort { input: unsorted, presorted: 0, .. } if row_limit.is_none() => {
                self.hashed_partitions(input, unsorted, partition, !order.is_empty()).map(|work| {
                    let window = over(unsorted.clone(), true);
                    Path {
                        startup: unsorted.total + work,
                        total: window.total + work,
                        order: Vec::new(),
                        ..window
                    }
                })
            }
            _ => None,
        };
        let paths = sorted.into_iter().map(|input| over(input, false)).chain(hashed);
        prune(paths.map(Rc::new).collect(), wanted)
    }

    /// The cost of finding a window's partitions by hashing, and of sorting each. `None` if that is not to be tried.
    fn hashed_partitions(
        &self,
        node: &Logical,
        input: &Path,
        partition: &[ColumnId],
        has_order: bool,
    ) -> Option<f64> {
        let is_large = input.rows >= HASHED_WINDOW_ROW_COUNT_MIN || self.methods.for_many;
        if partition.is_empty() || !is_large || !self.methods.hash_aggregate {
            return None;
        }
        let keys = Vec::from_iter(partition.iter().map(|&id| Expr::Column { id, ty: self.columns[id].ty }));
        let count = self.group_count(&Vec::from_iter(&keys), input.rows, &Tables::of(node, self));
        let groups = Size { rows: count, width: self.width(partition) };
        let hashing =
            Step::Aggregate { input: input.size(), groups, exprs: keys.len(), grouping: Grouping::Hashed };
        let sorting =
            Step::Sort { input: Size { rows: input.rows / count, width: input.width }, limit: None };
        Some(
            self.costs.of(hashing).total + if has_order { count * self.costs.of(sorting).total } else { 0.0 },
        )
    }
}
