//! Expressions that an index is on: where a predicate over a table has one, the hidden column with its values stands in its place,
//! and access by that index is access by a column like any other.

use super::parameters::Parameters;
use crate::logical::{ColumnId, Logical};
use orrery_expr::Expr;
use orrery_types::SqlType;

/// The hidden columns of a statement's tables.
#[derive(Default)]
pub(super) struct Hidden(Vec<(Expr, Expr)>);

impl Hidden {
    /// Of these columns and their expressions.
    pub(super) fn new(hidden: Vec<(ColumnId, Expr)>) -> Self {
        let column = |(id, expr): (ColumnId, Expr)| {
            let column = Expr::Column { id, ty: expr.ty() };
            (expr, column)
        };
        Hidden(hidden.into_iter().map(column).collect())
    }

    /// Puts the columns in place of their expressions, in the predicates over tables.
    pub(super) fn put_in(&mut self, node: &mut Logical, parameters: &Parameters) {
        if self.0.is_empty() {
            return;
        }
        if let Logical::Filter { input, predicates } = node
            && matches!(**input, Logical::Scan { .. })
        {
            self.drop_implied_guards(predicates, &input.columns());
            predicates.iter_mut().for_each(|predicate| self.replace(predicate, parameters));
        }
        node.inputs_mut().into_iter().for_each(|input| self.put_in(input, parameters));
    }

    /// Among the rows that pass a partial index's predicate, the column of one of its keys holds just that key.
    fn drop_implied_guards(&mut self, predicates: &[Expr], scanned: &[ColumnId]) {
        for (expr, _) in
            self.0.iter_mut().filter(|(_, column)| column.columns_all(|id| scanned.contains(&id)))
        {
            let Some((guard, key)) = guarded_key(expr) else { continue };
            let mut guard = guard.clone();
            super::simplify::simplify(&mut guard);
            if super::partial::implies(&Expr::And(predicates.to_vec()), &guard) {
                *expr = key.clone();
            }
        }
    }

    /// The conjuncts of the partial index's predicate that a hidden column is of, in the form that they have in a scan's predicates.
    pub(super) fn conditions(&self, column: ColumnId) -> Option<Vec<Expr>> {
        let (expr, _) = self.0.iter().find(|it| matches!(it.1, Expr::Column { id, .. } if id == column))?;
        let Expr::Case { branches, .. } = expr else { return None };
        let [(predicate, _)] = branches.as_slice() else { return None };
        let (mut predicate, mut conjuncts) = (predicate.clone(), Vec::new());
        super::simplify::simplify(&mut predicate);
        predicate.into_conjuncts(&mut conjuncts);
        conjuncts.iter_mut().for_each(|it| self.replace(it, &Parameters::default()));
        Some(conjuncts)
    }

    /// Undoes [`Hidden::put_in`] for a predicate that is evaluated over rows, which need not hold these columns.
    pub(super) fn restored(&self, predicate: &Expr) -> Expr {
        let expr_of = |column| {
            self.0
                .iter()
                .find(|it| matches!(it.1, Expr::Column { id, .. } if id == column))
                .map(|it| it.0.clone())
        };
        if self.0.is_empty() { predicate.clone() } else { predicate.clone().replace_columns(&expr_of) }
    }

    /// The price of computing an expression, in which columns may stand for others.
    pub(super) fn price_of(&self, expr: &Expr) -> u32 {
        let mut price = expr.price_nanos();
        for (hidden, column) in &self.0 {
            if expr.any(&mut |part| matches!(part, Expr::Column { .. }) && part.same(column)) {
                price = price.saturating_add(hidden.price_nanos());
            }
        }
        price
    }

    /// The column whose order is that of an expression.
    pub(super) fn column_of(&self, expr: &Expr) -> Option<ColumnId> {
        match self.0.iter().find(|it| it.0.same(expr)).map_or(expr, |it| &it.1) {
            Expr::Column { id, .. } => Some(*id),
            _ => None,
        }
    }

    /// The column that stands in predicates for this one: several indexes may have one expression.
    pub(super) fn representative(&self, column: ColumnId) -> ColumnId {
        let own = self.0.iter().find(|it| matches!(it.1, Expr::Column { id, .. } if id == column));
        own.and_then(|it| self.column_of(&it.0)).unwrap_or(column)
    }

    fn replace(&self, expr: &mut Expr, parameters: &Parameters) {
        if matches!(expr, Expr::Literal { .. } | Expr::Column { .. } | Expr::Param { .. }) {
            return;
        }
        match self.0.iter().find(|it| it.0.same(expr) || is_same_for(parameters, &it.0, expr)) {
            Some((_, column)) => *expr = column.clone(),
            None => expr.children_mut(|child| self.replace(child, parameters)),
        }
    }
}

/// Whether `expr` is `indexed` with parameters for some literals, and they have these values: ORMs send `doc ->> $1`.
fn is_same_for(parameters: &Parameters, indexed: &Expr, expr: &Expr) -> bool {
    let mut pairs = Vec::new();
    parameters.count > 0
        && unify(indexed, expr, &mut pairs)
        && pairs.into_iter().all(|(literal, value)| parameters.equals(value, literal))
}

fn unify<'a>(indexed: &'a Expr, expr: &'a Expr, pairs: &mut Vec<(&'a Expr, &'a Expr)>) -> bool {
    let mut all =
        |a: &'a [Expr], b: &'a [Expr]| a.len() == b.len() && a.iter().zip(b).all(|(a, b)| unify(a, b, pairs));
    match (indexed, expr) {
        (Expr::Call { function: f, args: a, .. }, Expr::Call { function: g, args: b, .. }) => {
            std::ptr::eq(*f, *g) && all(a, b)
        }
        (Expr::Coalesce { args: a, ty: s }, Expr::Coalesce { args: b, ty: t }) => s == t && all(a, b),
        (
            Expr::Cast { input: a, ty: s, explicit: e, .. },
            Expr::Cast { input: b, ty: t, explicit: f, .. },
        ) => (s, e) == (t, f) && unify(a, b, pairs),
        _ if indexed.same(expr) => true,
        // Equal values of these types are identical.
        (Expr::Literal { ty: ty @ (SqlType::Text | SqlType::Int4 | SqlType::Int8), .. }, _)
            if expr.ty().base() == *ty =>
        {
            pairs.push((indexed, expr));
            true
        }
        _ => false,
    }
}

/// The predicate and the key in the expression of a partial index's key column, which is NULL for the other rows.
fn guarded_key(expr: &Expr) -> Option<(&Expr, &Expr)> {
    let Expr::Case { branches, .. } = expr else { return None };
    // The condition is the index's last column: true if its predicate is, and otherwise NULL.
    let [(Expr::Case { branches: of_condition, .. }, key)] = branches.as_slice() else { return None };
    let [(predicate, passed)] = of_condition.as_slice() else { return None };
    (passed.same(&Expr::bool(true)) && key.has_columns()).then_some((predicate, key))
}
