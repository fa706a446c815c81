//! Filters and partial aggregates that run in the shards of a table.
//!
//! A shard may answer with its rows as they are, and does so when the program raises an error. So the statement's own operators stay above
//! the scan, and errors come from them.

mod aggregate;
mod exprs;
mod program;

pub(crate) use aggregate::open_aggregate;

use crate::query::Place;
use orrery_base::Governor;
use orrery_base::codec::Stored;
use orrery_base::kv::RowRef;
use orrery_base::sharding::{Pushdown, PushdownOutput};
use orrery_expr::Expr;
use orrery_expr::functions::EvalContext;
use orrery_plan::{Op, PlanNode};
use orrery_types::catalog::Table;
use program::{Encoded, Program};

/// Nobody can cancel a program, so one page of rows may take only so much.
const WORK_MAX: u64 = 64 << 20;
const MEMORY_BYTES_MAX: usize = 16 << 20;

/// In a shard. `None` if the program fails, or is of another release.
pub fn run(program: &[u8], rows: &[RowRef<'_>]) -> Option<PushdownOutput> {
    let governor = Governor::bounded(WORK_MAX, MEMORY_BYTES_MAX);
    Encoded::from_bytes(program)?
        .decode()?
        .run(rows, &EvalContext::constant(0, 0, Default::default(), &governor))
        .ok()
}

/// For a scan, if its table is sharded.
#[inline]
pub(crate) fn of_filter(
    place: &Place,
    table: &Table,
    columns: &[usize],
    filter: Option<&Expr>,
) -> Option<Box<Pushdown>> {
    let filter = filter.filter(|_| is_sharded(place, table))?;
    Program::of_filter(table, columns, filter, &place.eval())?.encode(true, &place.eval()).map(Box::new)
}

/// For EXPLAIN: the table that a node reads, and what of the node would run in its shards.
pub fn describe<'a>(node: &'a PlanNode, context: &EvalContext<'_>) -> Option<(&'a Table, &'static str)> {
    if let Op::TableScan { table, columns, filter: Some(filter), bounds, .. } = &node.op {
        return Program::of_filter(table, columns, filter, context)
            .filter(|_| bounds.nearest.is_none())
            .map(|_| (&**table, "a filter"));
    }
    let (table, program) = Program::of_aggregate(node)?;
    program.encode(true, context).map(|_| (table, "a partial aggregate"))
}

fn is_sharded(place: &Place, table: &Table) -> bool {
    place.shared.context.txn.sharding().is_some_and(|it| it.sharded_tree(table.tree).is_some())
}
