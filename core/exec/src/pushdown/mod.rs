//! Filters, partial aggregates, top-N sorts and colocated joins that run in the shards of a table.
//!
//! A shard may answer with its rows as they are, and does so when the program raises an error. So the statement's node can do all
//! that a program does, and errors come from there.

mod encoding;
mod exprs;
mod join;
mod program;
mod receiver;
mod shapes;

use crate::query::{BoxOperator, Place};
use orrery_base::codec::Bytes;
use orrery_base::kv::RowRef;
use orrery_base::sharding::{Pushdown, PushdownOutput, ShardedTree};
use orrery_base::{Governor, TreeId};
use orrery_expr::Expr;
use orrery_expr::functions::EvalContext;
use orrery_plan::{Op, PlanNode};
use orrery_types::catalog::Table;
use program::{Output, Program};
use shapes::Shape;
use std::sync::Arc;

/// Nobody can cancel a program, so one page of rows may take only so much.
const WORK_MAX: u64 = 64 << 20;
const MEMORY_BYTES_MAX: usize = 16 << 20;

/// Tells how a tree is sharded, if it is.
pub type ShardedTrees<'a> = &'a dyn Fn(TreeId) -> Option<Arc<ShardedTree>>;

/// In a shard. `None` if the program fails, or is of another release.
pub fn run(program: &[u8], rows: &[RowRef<'_>], joined: &[Option<Bytes>]) -> Option<PushdownOutput> {
    in_shard(program, |program, context| program.run(rows, joined, context).ok())
}

/// In a shard, before [`run`]: for each row, the key that the program's join looks up.
pub fn join_keys(program: &[u8], rows: &[RowRef<'_>]) -> Option<Vec<Option<Vec<u8>>>> {
    in_shard(program, |program, context| program.join_keys(rows, context).ok())
}

fn in_shard<T>(program: &[u8], work: impl FnOnce(&Program, &EvalContext<'_>) -> Option<T>) -> Option<T> {
    let governor = Governor::bounded(WORK_MAX, MEMORY_BYTES_MAX);
    work(&Program::decode(program)?, &EvalContext::constant(0, 0, Default::default(), &governor))
}

/// The operator of a node and of those below it, if they can run in the shards.
#[inline]
pub(crate) fn open(node: &PlanNode, place: &Place) -> Option<BoxOperator> {
    let sharding = place.shared.context.txn.sharding()?;
    let shape = Shape::of(node, &|tree| sharding.sharded_tree(tree))?;
    let pushdown = shape.program.encode(shape.needs_order, &place.eval())?;
    Some(receiver::open(node, shape, pushdown, place))
}

/// For a scan, if its table is sharded.
#[inline]
pub(crate) fn of_filter(
    place: &Place,
    table: &Table,
    columns: &[usize],
    filter: Option<&Expr>,
) -> Option<Box<Pushdown>> {
    let is_sharded = place
        .shared
        .context
        .txn
        .sharding()
        .is_some_and(|sharding| sharding.sharded_tree(table.tree).is_some());
    let filter = filter.filter(|_| is_sharded)?;
    Program::of_filter(table, columns, filter, &place.eval())?.encode(true, &place.eval()).map(Box::new)
}

/// For EXPLAIN: the table that a node reads, and what of the node would run in its shards.
pub fn describe<'a>(
    node: &'a PlanNode,
    trees: ShardedTrees<'_>,
    context: &EvalContext<'_>,
) -> Option<(&'a Table, &'static str)> {
    if let Op::TableScan { table, columns, filter: Some(filter), bounds, .. } = &node.op {
        let is_pushed = trees(table.tree).is_some() && bounds.nearest.is_none();
        return Program::of_filter(table, columns, filter, context)
            .filter(|_| is_pushed)
            .map(|_| (&**table, "a filter"));
    }
    let Shape { program, scan, .. } = Shape::of(node, trees)?;
    let what = match (&program.output, &program.join) {
        (Output::Rows, _) => "a join",
        (Output::Groups { .. }, None) => "a partial aggregate",
        (Output::Groups { .. }, Some(_)) => "a join and a partial aggregate",
        (Output::First { .. }, _) => "a top-N sort",
    };
    program.encode(true, context).map(|_| (&**scan.table, what))
}
