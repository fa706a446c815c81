//! Finds the parts of a plan that a program can stand for.

use super::ShardedTrees;
use super::join::Join;
use super::program::{Output, Program, Source};
use crate::scan::is_pure;
use orrery_expr::{AggregateCall, Expr, Stage};
use orrery_plan::{JoinKind, KeyBounds, Op, PlanNode};
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use orrery_types::{SqlType, encode};
use std::sync::Arc;

/// A larger limit would leave too much of each page.
const LIMIT_MAX: u64 = 1024;

/// A node with those below it, as one scan with a program.
pub(super) struct Shape<'a> {
    pub program: Program,
    pub scan: ScanNode<'a>,
    /// The table in which the join looks rows up, and the bounds that the plan has on its keys.
    pub inner: Option<(&'a Arc<Table>, Option<&'a KeyBounds>)>,
    pub needs_order: bool,
}

/// The fields of an [`Op::TableScan`].
#[derive(Clone, Copy)]
pub(super) struct ScanNode<'a> {
    pub table: &'a Arc<Table>,
    pub columns: &'a [usize],
    pub bounds: &'a KeyBounds,
    pub filter: &'a Option<Expr>,
    pub reverse: bool,
    row_estimate: f64,
}

impl<'a> ScanNode<'a> {
    fn of(node: &'a PlanNode, trees: ShardedTrees<'_>) -> Option<ScanNode<'a>> {
        let Op::TableScan { table, columns, bounds, filter, reverse } = &node.op else { return None };
        let scan =
            ScanNode { table, columns, bounds, filter, reverse: *reverse, row_estimate: node.row_estimate };
        (bounds.nearest.is_none() && trees(table.tree).is_some()).then_some(scan)
    }

    fn source(self) -> Source {
        Source::new(self.table, self.columns, self.filter.clone())
    }

    /// The ordinal of the table's column that an expression over the scan is.
    fn ordinal_of(self, expr: &Expr) -> Option<usize> {
        if let Expr::Column { id, .. } = expr { Some(self.columns[*id]) } else { None }
    }
}

impl<'a> Shape<'a> {
    pub fn of(node: &'a PlanNode, trees: ShardedTrees<'_>) -> Option<Shape<'a>> {
        match &node.op {
            Op::Aggregate { input, groups, aggregates, sorted } => {
                let shrinks = match groups.is_empty() {
                    true => !aggregates.is_empty(),
                    false => 2.0 * node.row_estimate <= input.row_estimate,
                };
                let mut shape =
                    Shape::of_rows(input, trees).filter(|_| shrinks && aggregates.iter().all(has_states))?;
                shape.program.output = Output::Groups { groups: groups.clone(), calls: aggregates.clone() };
                Some(Shape { needs_order: *sorted && !groups.is_empty(), ..shape })
            }
            Op::Sort { input, keys, limit: Some(limit @ ..=LIMIT_MAX), presorted: 0 } => {
                let mut shape = Shape::of_rows(input, trees).filter(|shape| shape.inner.is_none())?;
                let mut is_read = vec![false; input.fields.len()];
                keys.iter().for_each(|key| key.expr.each_column(&mut |id| is_read[id] = true));
                // The shards only choose rows. The statement's node computes the other columns of those.
                for (expr, is_read) in shape.program.projection.iter_mut().flatten().zip(is_read) {
                    if !is_read && is_pure(expr) {
                        *expr = Expr::Literal { value: Datum::Null, ty: expr.ty() };
                    }
                }
                shape.program.output = Output::First { keys: keys.clone(), limit: *limit as usize };
                // Rows that are equal in the keys then come as they would from an ordinary table.
                Some(Shape { needs_order: true, ..shape })
            }
            // Each row would bring a copy of its partner. That pays only if the join leaves few.
            Op::EquiJoin { .. } => {
                Shape::of_join(node, trees).filter(|shape| 2.0 * node.row_estimate <= shape.scan.row_estimate)
            }
            Op::IndexJoin { .. } => Shape::of_join(node, trees),
            _ => None,
        }
    }

    /// A scan or a join, perhaps below a projection.
    fn of_rows(node: &'a PlanNode, trees: ShardedTrees<'_>) -> Option<Shape<'a>> {
        let (below, projection) = match &node.op {
            Op::Project { input, exprs } => (&**input, Some(exprs)),
            _ => (node, None),
        };
        let mut shape = match ScanNode::of(below, trees) {
            Some(scan) => {
                Shape { program: Program::new(scan.source()), scan, inner: None, needs_order: true }
            }
            None => Shape::of_join(below, trees)?,
        };
        shape.program.projection = projection.cloned();
        Some(shape)
    }

    /// A join in which each row of one table has at most one partner, which is in the same shard.
    fn of_join(node: &'a PlanNode, trees: ShardedTrees<'_>) -> Option<Shape<'a>> {
        match &node.op {
            Op::IndexJoin { outer, table, index: None, keys, columns, kind, residual } => {
                let scan =
                    ScanNode::of(outer, trees).filter(|scan| is_colocated(*scan, table, keys, trees))?;
                let join =
                    Join::new(Source::new(table, columns, None), keys.clone(), *kind, residual.clone())?;
                Some(Shape::joining(scan, join, table, None))
            }
            Op::EquiJoin { left, right, left_keys, right_keys, kind, residual, sorted } => {
                let (left, right) = (ScanNode::of(left, trees)?, ScanNode::of(right, trees)?);
                let looking_up =
                    |scan, own_keys: &[Expr], inner: ScanNode<'a>, inner_keys: &[Expr], is_flipped| {
                        let keys = in_key_order(own_keys, inner, inner_keys)?;
                        is_colocated(scan, inner.table, &keys, trees).then_some(())?;
                        let join =
                            Join { is_flipped, ..Join::new(inner.source(), keys, *kind, residual.clone())? };
                        Some(Shape::joining(scan, join, inner.table, Some(inner.bounds)))
                    };
                // A merge join keeps the order of its left side.
                let may_flip = *kind == JoinKind::Inner && !sorted;
                looking_up(left, left_keys, right, right_keys, false)
                    .or_else(|| looking_up(right, right_keys, left, left_keys, true).filter(|_| may_flip))
            }
            _ => None,
        }
    }

    fn joining(
        scan: ScanNode<'a>,
        join: Join,
        inner: &'a Arc<Table>,
        bounds: Option<&'a KeyBounds>,
    ) -> Shape<'a> {
        let program =
            Program { join: Some(join), joined_tree: Some(inner.tree), ..Program::new(scan.source()) };
        Shape { program, scan, inner: Some((inner, bounds)), needs_order: true }
    }
}

fn has_states(call: &AggregateCall) -> bool {
    call.function.is_decomposable()
        && !call.distinct
        && call.order_by.is_empty()
        && !matches!(call.stage, Stage::Final(_))
}

/// One side's keys of a join, in the order of the other side's primary key, if the other keys are just its columns.
fn in_key_order(own_keys: &[Expr], inner: ScanNode<'_>, inner_keys: &[Expr]) -> Option<Vec<Expr>> {
    let partner = |ordinal: &usize| {
        let place = inner_keys.iter().position(|key| inner.ordinal_of(key) == Some(*ordinal))?;
        Some(own_keys[place].clone())
    };
    let keys = inner.table.primary_key.iter().map(partner).collect::<Option<Vec<_>>>();
    keys.filter(|keys| keys.len() == own_keys.len())
}

/// Whether the keys are a whole primary key of `inner`, and begin with the shard key of the scanned rows.
fn is_colocated(scan: ScanNode<'_>, inner: &Table, keys: &[Expr], trees: ShardedTrees<'_>) -> bool {
    let Some((own, other)) = trees(scan.table.tree).zip(trees(inner.tree)) else { return false };
    let key_columns = encode::primary_key_columns(inner);
    let fits =
        |(key, (ty, descending)): (&Expr, &(SqlType, bool))| !descending && has_same_key_bytes(key.ty(), *ty);
    let shard_key = match own.scheme.widths.len() {
        0 => &scan.table.primary_key[..],
        count => &scan.table.primary_key[..count],
    };
    own.scheme == other.scheme
        && keys.len() == key_columns.len()
        && keys.iter().zip(&key_columns).all(fits)
        && (1..=keys.len()).contains(&shard_key.len())
        && keys.iter().zip(shard_key).all(|(key, ordinal)| scan.ordinal_of(key) == Some(*ordinal))
}

/// Whether values of the two types are equal just if their keys have the same bytes.
fn has_same_key_bytes(left: SqlType, right: SqlType) -> bool {
    use SqlType::*;
    match left {
        Text | Varchar(_) => matches!(right, Text | Varchar(_)),
        Bool | Int2 | Int4 | Int8 | Date | Time | Timestamp | Timestamptz | Uuid | Bytea | Decimal { .. } => {
            left == right
        }
        _ => false,
    }
}
