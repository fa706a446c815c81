//! Walks over logical plans: inputs and expressions of a node. One place knows the variants.

use super::logical::Logical;
use orrery_expr::Expr;

/// The inputs and the expressions of a node, to be read or to be changed.
macro_rules! parts {
    ($inputs:ident, $exprs:ident, $call_exprs:ident, $iter:ident $(, $mut:tt)?) => {
        /// Its inputs.
        pub fn $inputs(&$($mut)? self) -> Vec<&$($mut)? Logical> {
            match self {
                Logical::Values { .. }
                | Logical::Scan { .. }
                | Logical::Series { .. }
                | Logical::VirtualScan { .. }
                | Logical::Working { .. } => Vec::new(),
                Logical::Filter { input, .. }
                | Logical::Extend { input, .. }
                | Logical::Aggregate { input, .. }
                | Logical::Sort { input, .. }
                | Logical::Window { input, .. }
                | Logical::Limit { input, .. }
                | Logical::LockRows { input, .. }
                | Logical::Distinct { input, .. } => vec![input],
                Logical::Join { left, right, .. } | Logical::Apply { left, right, .. } => vec![left, right],
                Logical::Append { inputs, .. } => inputs.$iter().map(|it| &$($mut)? it.0).collect(),
                Logical::Recursive { anchor, step, .. } => vec![&$($mut)? anchor.0, &$($mut)? step.0],
                Logical::With { shared, body, .. } => vec![&$($mut)? shared.0, &$($mut)? body.0],
            }
        }

        /// The expressions of this node alone.
        pub fn $exprs(&$($mut)? self) -> Vec<&$($mut)? Expr> {
            match self {
                Logical::Scan { .. }
                | Logical::Sort { .. }
                | Logical::Distinct { .. }
                | Logical::Recursive { .. }
                | Logical::With { .. }
                | Logical::Working { .. }
                | Logical::VirtualScan { .. }
                | Logical::Append { .. } => Vec::new(),
                Logical::Values { rows, .. } => rows.$iter().flatten().collect(),
                Logical::Series { series, .. } => series.calls.$iter().flat_map(|call| call.args.$iter()).collect(),
                Logical::Filter { predicates, .. } => predicates.$iter().collect(),
                Logical::Extend { exprs, .. } => exprs.$iter().map(|it| &$($mut)? it.1).collect(),
                Logical::Join { on, .. } => on.$iter().collect(),
                Logical::Apply { on, args, .. } => {
                    on.$iter().chain(args.$iter().map(|it| &$($mut)? it.1)).collect()
                }
                Logical::Aggregate { groups, aggregates, .. } => {
                    let calls = aggregates.$iter().flat_map(|it| it.1.$call_exprs());
                    groups.$iter().map(|it| &$($mut)? it.1).chain(calls).collect()
                }
                Logical::Limit { limit, offset, .. } => limit.$iter().chain(offset).collect(),
                Logical::LockRows { recheck, .. } => recheck.$iter().collect(),
                Logical::Window { calls, .. } => calls.$iter().flat_map(|it| it.1.$call_exprs()).collect(),
            }
        }
    };
}

impl Logical {
    parts!(inputs, exprs, exprs, iter);
    parts!(inputs_mut, exprs_mut, exprs_mut, iter_mut, mut);

    /// Whether `test` holds for any expression in the tree, or in one of those.
    pub fn any_expr(&self, test: &mut dyn FnMut(&Expr) -> bool) -> bool {
        self.exprs().into_iter().any(|expr| expr.any(test))
            || self.inputs().into_iter().any(|input| input.any_expr(test))
    }
}
