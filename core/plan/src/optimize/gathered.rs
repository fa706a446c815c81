//! A subquery in FROM that gathers its rows into one array or document becomes a scalar subquery. A join would copy the whole value into
//! each of its rows, where expressions read a scalar subquery as one constant.

use crate::logical::{ColumnId, Logical, Query};
use crate::{Field, JoinKind};
use orrery_expr::{Expr, SubqueryUse};
use orrery_types::SqlType;

/// For the statement's own query, which comes after all of its subqueries. Returns the columns of `node` that became constants.
pub(super) fn lift(node: &mut Logical, subqueries: &mut Vec<Query>) -> Vec<(ColumnId, Expr)> {
    // None of these runs its input twice, or makes its columns NULL.
    let constants = match node {
        Logical::Join { left, right, kind: JoinKind::Inner, .. } => {
            let of_side = |side: &mut Box<Logical>| {
                as_subquery(side, subqueries).map_or_else(|| lift(side, subqueries), |only| vec![only])
            };
            [left, right].into_iter().flat_map(of_side).collect()
        }
        Logical::Filter { input, .. }
        | Logical::Extend { input, .. }
        | Logical::Aggregate { input, .. }
        | Logical::Sort { input, .. }
        | Logical::Limit { input, .. } => lift(input, subqueries),
        _ => Vec::new(),
    };
    if !constants.is_empty() {
        node.exprs_mut().into_iter().for_each(|expr| substitute(expr, &constants));
    }
    if let Logical::Aggregate { .. } = node { Vec::new() } else { constants }
}

fn as_subquery(side: &mut Logical, subqueries: &mut Vec<Query>) -> Option<(ColumnId, Expr)> {
    let Logical::Aggregate { groups, aggregates, .. } = &*side else { return None };
    let ([], &[(column, ref call)]) = (&groups[..], &aggregates[..]) else { return None };
    let ty = call.ty;
    if !matches!(ty, SqlType::Array(_) | SqlType::Jsonb) || !is_plain(side) {
        return None;
    }
    let value = Expr::Subquery {
        index: subqueries.len(),
        kind: SubqueryUse::Scalar,
        args: Vec::new(),
        ty,
        position: 0,
    };
    let one_row =
        Logical::Extend { input: Box::new(Logical::one_row()), exprs: vec![(column, value.clone())] };
    let root = std::mem::replace(side, one_row);
    subqueries.push(Query { root, output: vec![column], fields: vec![Field { name: String::new(), ty }] });
    Some((column, value))
}

/// Whether nobody notices that it runs before the rest of the statement.
fn is_plain(node: &Logical) -> bool {
    !matches!(node, Logical::Working { .. } | Logical::LockRows { .. })
        && !node.exprs().into_iter().any(|expr| expr.is_volatile() || expr.has_correlated())
        && node.inputs().into_iter().all(is_plain)
}

fn substitute(expr: &mut Expr, constants: &[(ColumnId, Expr)]) {
    match expr {
        Expr::Column { id, .. }
            if let Some((_, value)) = constants.iter().find(|(column, _)| column == id) =>
        {
            *expr = value.clone()
        }
        _ => expr.children_mut(|child| substitute(child, constants)),
    }
}
