//! Which columns of a scan or a join the operator above it reads. The others are there only for a filter, or as join keys.

use orrery_expr::{Expr, Stage};
use orrery_plan::{Op, PlanNode};

/// How an output column is read, least first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Read {
    /// It may come as an array of type Null.
    Never,
    /// Only whether it is NULL, if at all. A long value may come as an empty one, which need not be valid for its type.
    ForNulls,
    /// Only as a key of a hash aggregate or of DISTINCT. It may come as a dictionary array.
    AsGroupKey,
    AsValue,
}

impl Read {
    /// Returns the least way of reading that serves both.
    fn and(self, other: Read) -> Read {
        match (self.min(other), self.max(other)) {
            // Only grouping takes dictionaries.
            (Read::ForNulls, Read::AsGroupKey) => Read::AsValue,
            (_, greater) => greater,
        }
    }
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
                (of_exprs(input, exprs.iter().zip((0..).map(|id| self.passed_on_decoded(id)))), false)
            }
            Op::Filter { input, predicate } => (self.evaluating(input, [predicate]), false),
            Op::Sort { input, keys, .. } => (self.evaluating(input, keys.iter().map(|key| &key.expr)), false),
            Op::Limit { input, .. } => (self.evaluating(input, []), false),
            Op::Append { .. } => {
                ((0..self.columns.len()).map(|id| self.passed_on(id)).collect(), self.is_aggregated)
            }
            Op::Aggregate { input, groups, aggregates, sorted: false } => {
                let arguments = aggregates.iter().flat_map(|call| {
                    let is_key = call.distinct && call.filter.is_none() && call.args.len() == 1;
                    let is_plain_count = call.function.is_count()
                        && !call.distinct
                        && call.order_by.is_empty()
                        && !matches!(call.stage, Stage::Final(_));
                    let read = if is_key {
                        Read::AsGroupKey
                    } else if is_plain_count {
                        Read::ForNulls
                    } else {
                        Read::AsValue
                    };
                    let filter = call.filter.iter().map(|filter| (filter, Read::AsValue));
                    call.args.iter().map(move |argument| (argument, read)).chain(filter)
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
        self.columns.get(id).map_or(Read::AsValue, |read| Read::ForNulls.max(*read))
    }

    /// How a column is read through an operator that takes no dictionaries.
    fn passed_on_decoded(&self, id: usize) -> Read {
        if self.passed_on(id) == Read::ForNulls { Read::ForNulls } else { Read::AsValue }
    }

    /// How an operator reads its input if it passes all columns on and evaluates these expressions.
    fn evaluating<'a>(&self, input: &PlanNode, exprs: impl IntoIterator<Item = &'a Expr>) -> Vec<Read> {
        let mut reads = Vec::from_iter((0..input.fields.len()).map(|id| self.passed_on_decoded(id)));
        exprs.into_iter().for_each(|expr| add_reads(&mut reads, expr, Read::AsValue));
        reads
    }
}

fn is_column(expr: &Expr) -> bool {
    matches!(expr, Expr::Column { .. })
}

fn of_exprs<'a>(input: &PlanNode, exprs: impl Iterator<Item = (&'a Expr, Read)>) -> Vec<Read> {
    let mut reads = vec![Read::Never; input.fields.len()];
    exprs.for_each(|(expr, read)| add_reads(&mut reads, expr, read));
    reads
}

/// Raises `reads` to what an expression needs whose own value is read as `read`.
pub fn add_reads(reads: &mut [Read], expr: &Expr, read: Read) {
    let mut raise = |id: usize, read: Read| {
        if let Some(earlier) = reads.get_mut(id) {
            *earlier = earlier.and(read);
        }
    };
    match expr {
        Expr::Column { id, .. } => raise(*id, read),
        Expr::IsNull(operand) => add_reads(reads, operand, Read::ForNulls),
        Expr::And(_) | Expr::Or(_) | Expr::Not(_) | Expr::Case { .. } | Expr::Cast { .. } => {
            expr.children(|child| add_reads(reads, child, Read::AsValue))
        }
        // Some calls replace every column in their arguments by its value, even one under IS NULL.
        _ => expr.each_column(&mut |id| raise(id, Read::AsValue)),
    }
}
