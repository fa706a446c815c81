//! Whether two plans go the same way, whatever the constants in them.

use super::{KeyBounds, Op, Plan, PlanNode};
use crate::Statement;
use crate::nodes::inputs;
use orrery_expr::Expr;
use orrery_types::datum::Datum;

impl Plan {
    /// Whether the other has the same operators in the same order over the same tables and indexes.
    pub fn is_like(&self, other: &Plan) -> bool {
        let same = |(a, b): (&PlanNode, &PlanNode)| is_like(a, b);
        is_like(&self.root, &other.root)
            && self.root.fields == other.root.fields
            && self.subqueries.len() == other.subqueries.len()
            && self.subqueries.iter().zip(&other.subqueries).all(same)
    }

    /// Whether it reads no table: there is no choice in it.
    pub fn reads_nothing(&self) -> bool {
        self.tables.is_empty() && self.subqueries.is_empty()
    }
}

impl Statement {
    /// Whether it is about one row, so that the planner had no choice: the row of a primary key, the first in that key's order, or one new
    /// row. It returns nothing that is computed.
    pub fn is_point(&self) -> bool {
        let is_simple =
            self.members().is_none() && self.returning().is_none() && self.source().subqueries.is_empty();
        is_simple
            && match self {
                Statement::Insert(it) => it.skip.is_none() && is_one_row_of_values(&it.source.root),
                Statement::Query(_) | Statement::Update(_) | Statement::Delete(_) => {
                    reads_one_row(&self.source().root, false)
                }
                Statement::Merge(_) | Statement::With(_) => false,
            }
    }
}

fn is_one_row_of_values(node: &PlanNode) -> bool {
    match &node.op {
        Op::Project { input, .. } => is_one_row_of_values(input),
        Op::Values { rows } => rows.len() == 1,
        _ => false,
    }
}

fn reads_one_row(node: &PlanNode, takes_first: bool) -> bool {
    match &node.op {
        Op::Project { input, exprs } => {
            exprs.iter().all(|it| matches!(it, Expr::Column { .. })) && reads_one_row(input, takes_first)
        }
        Op::Limit { input, limit: Some(Expr::Literal { value: Datum::Int8(1), .. }), offset: None } => {
            reads_one_row(input, true)
        }
        Op::TableScan { table, bounds, filter, .. } => {
            !table.primary_key.is_empty()
                && bounds.nearest.is_none()
                && bounds.is_one_prefix()
                && (bounds.equal.len() == table.primary_key.len() || takes_first && filter.is_none())
        }
        _ => false,
    }
}

/// The node below a filter that is evaluated once. With a literal in the place of its parameter, that filter would have been folded away.
fn below_one_time_filter(node: &PlanNode) -> &PlanNode {
    match &node.op {
        Op::Filter { input, predicate } if !predicate.has_columns() && !predicate.is_volatile() => input,
        _ => node,
    }
}

fn is_like(a: &PlanNode, b: &PlanNode) -> bool {
    let (a, b) = (below_one_time_filter(a), below_one_time_filter(b));
    let (below, other_below) = (inputs(a), inputs(b));
    std::mem::discriminant(&a.op) == std::mem::discriminant(&b.op)
        && way(&a.op) == way(&b.op)
        && below.len() == other_below.len()
        && below.into_iter().zip(other_below).all(|(a, b)| is_like(a, b))
}

/// Which table, by which index, bounded by how many columns; how it joins; and what else was a choice.
type Way = (Option<u32>, Option<usize>, usize, bool);

fn way(op: &Op) -> Way {
    let bounded = |bounds: &KeyBounds| {
        let next = [
            !bounds.equal.iter().all(crate::KeyMatch::is_single),
            bounds.lower.is_some(),
            bounds.upper.is_some(),
        ];
        next.into_iter().fold(bounds.equal.len(), |all, it| 2 * all + usize::from(it))
    };
    match op {
        Op::TableScan { table, bounds, reverse, .. } => (Some(table.id.0), None, bounded(bounds), *reverse),
        Op::IndexScan { table, index, bounds, reverse, .. } => {
            (Some(table.id.0), Some(*index), bounded(bounds), *reverse)
        }
        Op::IndexJoin { table, index, keys, .. } => (Some(table.id.0), *index, keys.len(), false),
        Op::Aggregate { sorted, .. } => (None, None, 0, *sorted),
        _ => (None, None, 0, false),
    }
}
