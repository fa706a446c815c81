//! Which columns of a scan or a join the operator above it reads. The others are there only for a filter, or as join keys.

use orrery_expr::Expr;
use orrery_plan::{Op, PlanNode};

/// How an output column is read, least first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Read {
    /// It may come as an array of type Null.
    Never,
    /// Only as a key of a hash aggregate or of DISTINCT. It may come as a dictionary array.
    AsGroupKey,
    AsValue,
}

/// How an operator's rows are read. The default: every column as a value.
#[derive(Clone, Default)]
pub struct Reads {
    pub columns: Vec<Read>,
    /// An aggregate takes batches of any length.
    pub is_aggregated: bool,
    /// See [`PlanNode::grouped_key_bytes`].
    pub grouped_key_bytes: Option<usize>,
}

impl Reads {
    /// How a node that is read in this way reads its inputs.
    pub fn below(&self, node: &PlanNode) -> Reads {
        let (columns, is_aggregated) = match &node.op {
            Op::Project { input, exprs } if exprs.iter().all(is_column) => {
                let reads = (0..).map(|id| self.passed_on(id));
                (of_exprs(input, exprs.iter().zip(reads)), self.is_aggregated)
            }
            Op::Project { input, exprs } => {
                (of_exprs(input, exprs.iter().map(|it| (it, Read::AsValue))), false)
            }
            Op::Append { .. } => {
                ((0..self.columns.len()).map(|id| self.passed_on(id)).collect(), self.is_aggregated)
            }
            Op::Aggregate { input, groups, aggregates, sorted: false } => {
                let arguments = aggregates.iter().flat_map(|call| {
                    let is_key = call.distinct && call.filter.is_none() && call.args.len() == 1;
                    call.exprs().map(move |it| (it, if is_key { Read::AsGroupKey } else { Read::AsValue }))
                });
                // Keys with effects are computed row by row, and put together again.
                let key = if groups.iter().any(|it| it.effect_count() > 0) {
                    Read::AsValue
                } else {
                    Read::AsGroupKey
                };
                (of_exprs(input, groups.iter().map(|it| (it, key)).chain(arguments)), true)
            }
            Op::Distinct { input } => (vec![Read::AsGroupKey; input.fields.len()], false),
            _ => (Vec::new(), false),
        };
        Reads { columns, is_aggregated, grouped_key_bytes: node.grouped_key_bytes() }
    }

    /// Not [`Read::Never`]: the inputs of an Append would give arrays of different types.
    fn passed_on(&self, id: usize) -> Read {
        if self.columns.get(id) == Some(&Read::AsGroupKey) { Read::AsGroupKey } else { Read::AsValue }
    }
}

fn is_column(expr: &Expr) -> bool {
    matches!(expr, Expr::Column { .. })
}

fn of_exprs<'a>(input: &PlanNode, exprs: impl Iterator<Item = (&'a Expr, Read)>) -> Vec<Read> {
    let mut reads = vec![Read::Never; input.fields.len()];
    for (expr, read) in exprs {
        let read = if is_column(expr) { read } else { Read::AsValue };
        expr.each_column(&mut |id| reads.get_mut(id).into_iter().for_each(|it| *it = read.max(*it)));
    }
    reads
}
