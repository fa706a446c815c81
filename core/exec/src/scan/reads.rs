//! Which columns of a scan the operator above it reads. The others are there only for the scan's own filter.

use orrery_expr::Expr;
use orrery_plan::{Op, PlanNode};

/// How an output column is read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Read {
    /// It comes as an array of type Null.
    Never,
    /// Only as a key of a hash aggregate. It may come as a dictionary array.
    AsGroupKey,
    AsValue,
}

/// How a node reads its input, if that is a table scan. Empty: every column as a value.
pub fn reads_of(node: &PlanNode) -> Vec<Read> {
    let (input, keys, others): (_, &[Expr], Vec<&Expr>) = match &node.op {
        Op::Project { input, exprs } => (input, &[], exprs.iter().collect()),
        Op::Aggregate { input, groups, aggregates, sorted: false, .. } => {
            (input, groups, aggregates.iter().flat_map(|it| it.exprs()).collect())
        }
        _ => return Vec::new(),
    };
    if !matches!(input.op, Op::TableScan { .. }) {
        return Vec::new();
    }
    let mut reads = vec![Read::Never; input.fields.len()];
    let (bare, computed): (Vec<_>, Vec<_>) = keys.iter().partition(|it| matches!(it, Expr::Column { .. }));
    for (exprs, read) in [(bare, Read::AsGroupKey), (computed, Read::AsValue), (others, Read::AsValue)] {
        for expr in exprs {
            expr.each_column(&mut |id| reads.get_mut(id).into_iter().for_each(|it| *it = read));
        }
    }
    reads
}
