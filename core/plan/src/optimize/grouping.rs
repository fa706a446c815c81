//! Candidates for GROUP BY, DISTINCT, and `min` and `max` by an index.

use std::rc::Rc;

use orrery_expr::{AggregateCall, Expr, Stage};

use super::access::prune;
use super::conditions::ordered_column;
use super::cost::{Grouping, Size, Step, switched};
use super::paths::{Path, PathOp, cheapest};
use super::statistics::Tables;
use super::unique::is_determined;
use super::{ColumnSet, Planner, Wanted, limits, rules};
use crate::logical::{ColumnId, Logical, LogicalKey};

/// Each `min` or `max` plans its table again.
const EXTREME_COUNT_MAX: usize = 8;

impl Planner {
    pub(super) fn aggregate_paths(
        &self,
        input: &Logical,
        groups: &[(ColumnId, Expr)],
        aggregates: &[(ColumnId, AggregateCall)],
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Vec<Rc<Path>> {
        let order = self.group_order(groups, wanted);
        let mut inputs = self.paths(input, &Wanted { order, row_count: None }, used);
        if groups.is_empty() {
            inputs.extend(self.extreme_rows(input, aggregates, used));
        }
        inputs.iter().map(|path| self.aggregate_path(input, path, groups, aggregates)).collect()
    }

    fn aggregate_path(
        &self,
        node: &Logical,
        input: &Rc<Path>,
        groups: &[(ColumnId, Expr)],
        aggregates: &[(ColumnId, AggregateCall)],
    ) -> Rc<Path> {
        let exprs: Vec<&Expr> = groups.iter().map(|it| &it.1).collect();
        let ids: Vec<ColumnId> =
            groups.iter().map(|it| it.0).chain(aggregates.iter().map(|it| it.0)).collect();
        let (width, order) = (self.width(&ids), order_of_groups(node, input, groups));
        let rows = if groups.is_empty() {
            1.0
        } else {
            self.group_count(&exprs, input.rows, &Tables::of(node, self))
        };
        let sorted = order.is_some();
        let grouping = match sorted {
            true => Grouping::Sorted,
            false if groups.is_empty() => Grouping::Whole,
            false => Grouping::Hashed,
        };
        let work = self.costs.of(Step::Aggregate {
            input: input.size(),
            groups: Size { rows, width },
            exprs: ids.len(),
            grouping,
        });
        let total =
            input.total + work.total + switched(grouping != Grouping::Hashed || self.methods.hash_aggregate);
        let is_constant =
            |it: &&(ColumnId, Expr)| matches!(&it.1, Expr::Column { id, .. } if input.constant.contains(id));
        Rc::new(Path {
            rows,
            width,
            startup: if sorted { input.startup } else { total },
            total,
            order: order.unwrap_or_default(),
            constant: groups.iter().filter(is_constant).map(|it| it.0).collect(),
            op: PathOp::Aggregate {
                input: input.clone(),
                groups: groups.to_vec(),
                aggregates: aggregates.to_vec(),
                sorted,
            },
        })
    }

    /// If all aggregates are `min` or `max` of columns: the first row in the order of each. They give the same results over these rows.
    fn extreme_rows(
        &self,
        input: &Logical,
        aggregates: &[(ColumnId, AggregateCall)],
        used: &ColumnSet,
    ) -> Option<Rc<Path>> {
        if !(1..=EXTREME_COUNT_MAX).contains(&aggregates.len()) || !is_plain_scan(input) {
            return None;
        }
        let first_row = |(_, call): &(ColumnId, AggregateCall)| {
            let descending =
                call.function.is_maximum().filter(|_| call.filter.is_none() && call.stage == Stage::Whole)?;
            let [arg] = call.args.as_slice() else { return None };
            let (column, _) = ordered_column(arg).filter(|it| it.1)?;
            let is_null = Expr::IsNull(Box::new(Expr::Column { id: column, ty: self.columns[column].ty }));
            let has_value = (!self.is_not_null(input, column)).then(|| Expr::Not(Box::new(is_null)));
            let mut node = rules::push_down(input.clone(), has_value.into_iter().collect());
            limits::limit(&mut node, vec![LogicalKey { column, descending, nulls_first: descending }], 1);
            limits::push_down(&mut node, &self.parameters);
            Some(cheapest(&self.paths(&node, &Wanted::default(), used), None))
        };
        let mut rows: Vec<Rc<Path>> = aggregates.iter().map(first_row).collect::<Option<_>>()?;
        if rows.len() == 1 { rows.pop() } else { Some(Rc::new(Path::concatenation(rows, input.columns()))) }
    }

    /// The input order in which groups come together, the parent's wish first.
    fn group_order(&self, groups: &[(ColumnId, Expr)], wanted: &Wanted) -> Vec<LogicalKey> {
        let input_of = |id: ColumnId| {
            groups.iter().find(|it| it.0 == id).and_then(|it| match &it.1 {
                Expr::Column { id, .. } => Some(*id),
                _ => None,
            })
        };
        let mut order: Vec<LogicalKey> = Vec::with_capacity(groups.len());
        for key in &wanted.order {
            let Some(column) = input_of(key.column) else { break };
            order.push(LogicalKey { column, ..*key });
        }
        for (_, expr) in groups {
            match expr {
                Expr::Column { id, .. } if order.iter().all(|key| key.column != *id) => {
                    order.push(LogicalKey { column: *id, descending: false, nulls_first: false });
                }
                _ => {}
            }
        }
        order
    }

    pub(super) fn distinct_paths(
        &self,
        input: &Logical,
        columns: &[ColumnId],
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Vec<Rc<Path>> {
        let groups: Vec<_> =
            columns.iter().map(|&id| (id, Expr::Column { id, ty: self.columns[id].ty })).collect();
        let order = if wanted.order.is_empty() { Vec::new() } else { self.group_order(&groups, wanted) };
        let inputs = self.paths(input, &Wanted { order, row_count: None }, used);
        let (exprs, tables): (Vec<&Expr>, _) =
            (groups.iter().map(|it| &it.1).collect(), Tables::of(input, self));
        let mut paths = Vec::new();
        for path in inputs {
            if !wanted.order.is_empty() && order_of_groups(input, &path, &groups).is_some() {
                paths.push(self.aggregate_path(input, &path, &groups, &[]));
                continue;
            }
            let rows = self.group_count(&exprs, path.rows, &tables);
            let work = self.costs.of(Step::Distinct { rows: path.rows, columns: columns.len(), kept: rows });
            paths.push(Rc::new(Path {
                rows,
                width: self.width(columns),
                startup: path.startup,
                total: path.total + work.total,
                order: Vec::new(),
                constant: path.constant.clone(),
                op: PathOp::Distinct { input: path, columns: columns.to_vec() },
            }));
        }
        prune(paths, wanted)
    }
}

/// Whether it reads a table or its partitions, and gives the same rows each time.
fn is_plain_scan(node: &Logical) -> bool {
    let is_plain = |it: &Expr| it.has_columns() && !it.is_volatile() && !it.has_correlated();
    match node {
        Logical::Scan { .. } => true,
        Logical::Filter { input, predicates } => predicates.iter().all(is_plain) && is_plain_scan(input),
        Logical::Extend { input, exprs } => {
            exprs.iter().all(|it| matches!(it.1, Expr::Literal { .. })) && is_plain_scan(input)
        }
        Logical::Append { inputs, .. } => inputs.iter().all(|it| is_plain_scan(&it.0)),
        _ => false,
    }
}

/// If the rows of each group come one after the other: the order of the groups.
fn order_of_groups(node: &Logical, input: &Path, groups: &[(ColumnId, Expr)]) -> Option<Vec<LogicalKey>> {
    let group_of = |column| groups.iter().find(|it| matches!(it.1, Expr::Column { id, .. } if id == column));
    let order: Vec<_> = input
        .order
        .iter()
        .map_while(|key| Some(LogicalKey { column: group_of(key.column)?.0, ..*key }))
        .collect();
    let known: Vec<_> = input.order[..order.len()]
        .iter()
        .map(|key| key.column)
        .chain(input.constant.iter().copied())
        .collect();
    let is_known = |expr: &Expr| matches!(expr, Expr::Column { id, .. } if known.contains(id) || is_determined(node, *id, &known));
    (!groups.is_empty() && groups.iter().all(|it| is_known(&it.1))).then_some(order)
}
