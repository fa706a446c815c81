//! Security barriers ([`Logical::barrier`]): rows that are left out below one must not reach a condition from above it that could tell of
//! them, by an error or by an effect. Leakproof conditions go down through it, so indexes still answer them; where all conditions above
//! are leakproof, a barrier over one table is taken away, and the table is joined and read by key as any other.

use crate::logical::Logical;
use orrery_expr::Expr;
use orrery_types::SqlType::{Int2, Int4, Int8, Text, Varchar};

/// Whether nothing but its value depends on the row.
pub(super) fn is_leakproof(expr: &Expr) -> bool {
    !expr.any(&mut |it| match it {
        Expr::Call { function, .. } => function.comparison().is_none(),
        Expr::Cast { input, ty, .. } => {
            !matches!((input.ty(), ty), (Int2, Int4) | (Int2 | Int4, Int8) | (Varchar(_), Text))
        }
        Expr::Subquery { .. } => true,
        _ => false,
    })
}

/// Takes away the barriers that keep nothing out. `is_exposed`: a condition above is not leakproof.
pub(super) fn remove_idle(node: &mut Logical, is_exposed: bool) {
    let is_scan = |node: &Logical| matches!(node, Logical::Scan { .. });
    let is_table =
        |node: &Logical| is_scan(node) || matches!(node, Logical::Filter { input, .. } if is_scan(input));
    let leaks = match node {
        Logical::Limit { input, limit: None, offset: None } if !is_exposed && is_table(input) => {
            *node = std::mem::replace(&mut **input, Logical::one_row());
            return;
        }
        Logical::Filter { predicates: on, .. } | Logical::Join { on, .. } | Logical::Apply { on, .. } => {
            !on.iter().all(is_leakproof)
        }
        _ => false,
    };
    node.inputs_mut().into_iter().for_each(|input| remove_idle(input, is_exposed || leaks));
}
