//! Index nested loop joins: by equal keys, or by a scan whose bounds have parameters for the outer row.

use std::rc::Rc;
use std::sync::Arc;

use orrery_expr::Expr;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;

use super::access::{key_columns, rows_per_lookup};
use super::conditions::{as_key, equal_value, is_column};
use super::corrected::JoinBasis;
use super::cost::{Step, switched};
use super::join::{LookupTable, Sides, equi_keys, output_width};
use super::paths::{Lookup, Path, PathOp, cheapest};
use super::statistics::table_leaves;
use super::unnest::raises;
use super::{ColumnSet, Planner, Wanted, is_large, rules};
use crate::JoinKind;
use crate::logical::{ColumnId, Logical};

/// A scan that is started for each outer row costs about this many descents more than a lookup.
const RESTART_DESCENT_COUNT: f64 = 4.0;
/// An estimate of fewer outer rows is not trusted.
const OUTER_ROWS_MIN: f64 = 10.0;

/// The inner side of a join, with the join's conditions as its predicates.
pub(super) struct ParameterizedScan {
    path: Rc<Path>,
    args: Vec<(usize, Expr)>,
}

/// The inner side of a join that is more than a table, and has no join of its own, whose parameters would clash.
pub(super) struct LookupSubtree {
    root: Logical,
    used: ColumnSet,
}

impl LookupSubtree {
    pub(super) fn of(node: &Logical, used: &ColumnSet) -> Option<Self> {
        fn takes_predicates(node: &Logical) -> bool {
            matches!(
                node,
                Logical::Scan { .. }
                    | Logical::Filter { .. }
                    | Logical::Extend { .. }
                    | Logical::Append { .. }
                    | Logical::Aggregate { .. }
            ) && node.inputs().into_iter().all(takes_predicates)
        }
        (takes_predicates(node) && !node.any_expr(&mut |it| !is_repeatable(it)))
            .then(|| LookupSubtree { root: node.clone(), used: used.clone() })
    }
}

fn is_repeatable(expr: &Expr) -> bool {
    !expr.is_volatile() && !expr.has_correlated()
}

impl Planner {
    /// For each outer row the inner rows by key: columns of the key pinned by the outer side or by constants.
    pub(super) fn lookup_path(
        &self,
        outer: &Rc<Path>,
        table: &Arc<Table>,
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
        index: Option<usize>,
        sides: &Sides<'_>,
    ) -> Option<Path> {
        let key = key_columns(table, index);
        let mut keys = Vec::new();
        let mut said: Vec<&Expr> = Vec::new();
        let mut joined = false;
        for (ordinal, _) in &key {
            let Some(id) = columns.iter().find(|it| it.0 == *ordinal).map(|it| it.1) else { break };
            let (id, ty) = (self.hidden.representative(id), table.columns[*ordinal].ty);
            let is_key = |side: &Expr| is_column(side, id) || self.hidden.column_of(side) == Some(id);
            let by_outer =
                sides.on.iter().find_map(|it| outer_key(it, &is_key, ty, sides).map(|value| (it, value)));
            let by_constant =
                || predicates.iter().find_map(|it| Some((it, as_key(equal_value(it, id)?, ty)?)));
            joined |= by_outer.is_some();
            let Some((condition, value)) = by_outer.or_else(by_constant) else { break };
            said.push(condition);
            keys.push(value);
        }
        if !joined {
            return None;
        }
        let residual: Vec<Expr> = sides
            .on
            .iter()
            .chain(predicates)
            .filter(|it| !said.iter().any(|said| std::ptr::eq(*said, *it)))
            .map(|it| self.hidden.restored(it))
            .collect();
        let unique = index.is_none_or(|index| table.indexes[index].unique);
        let mut found = rows_per_lookup(table, &key, keys.len(), unique);
        // What is given was found first.
        if sides.kind == JoinKind::Inner && sides.basis.as_ref().is_some_and(JoinBasis::is_raised) {
            found = found.max(sides.rows / outer.rows.max(1.0));
        }
        let work = self.costs.of(Step::Lookup {
            outer: outer.rows,
            found,
            by_index: index.is_some(),
            leaves: table_leaves(table),
            residual: residual.len(),
            rows: sides.rows,
        });
        let inner = &sides.right[0];
        Some(Path {
            rows: sides.rows,
            width: output_width(outer, inner, sides.kind),
            startup: outer.startup + work.startup,
            total: outer.total
                + work.total
                + self.cost_of_calls(outer.rows * found, &residual)
                + switched(self.methods.nested_loop && self.methods.index_scan),
            order: outer.order.clone(),
            constant: outer.constant.clone(),
            op: PathOp::Lookup(Lookup {
                outer: outer.clone(),
                table: table.clone(),
                columns: columns.to_vec(),
                index,
                keys,
                kind: sides.kind,
                residual,
                visited: outer.rows * found,
                basis: sides.basis.clone(),
            }),
        })
    }

    /// A scan for conditions that a lookup cannot use: ranges, arrays, disjunctions and keys of other types. `whole` reads the table once.
    pub(super) fn parameterized_scan(
        &self,
        (table, columns, predicates): &LookupTable,
        whole: &Path,
        sides: &Sides<'_>,
    ) -> Option<ParameterizedScan> {
        let is_lookup = |it: &Expr| matches!(it, Expr::Call { function, args, .. } if function.is_equality() && args[0].ty().base() != SqlType::Numeric);
        let is_worth_it = (is_large(table) || self.methods.for_many) && !sides.on.iter().all(is_lookup);
        if !is_worth_it || !predicates.iter().all(is_repeatable) {
            return None;
        }
        let used = sides.right_used?;
        self.parameterized(whole, sides, &|on| {
            self.access_paths(table, columns, &[&predicates[..], &on].concat(), &Wanted::default(), used)
        })
    }

    /// Partitions, a UNION ALL or a grouped view, with the join's conditions pushed into it.
    pub(super) fn parameterized_subtree(
        &self,
        subtree: &LookupSubtree,
        whole: &Path,
        sides: &Sides<'_>,
    ) -> Option<ParameterizedScan> {
        // It is planned again for each outer side, so only where that can pay.
        let starts = self.costs.of(Step::Apply {
            outer: RESTART_DESCENT_COUNT * sides.left[0].rows.max(OUTER_ROWS_MIN),
            run: 0.0,
            rows: 0.0,
        });
        if sides.kind == JoinKind::Full
            || sides.on.is_empty()
            || sides.on.iter().any(raises)
            || starts.total > whole.total && !self.methods.for_many
        {
            return None;
        }
        self.parameterized(whole, sides, &|on| {
            self.paths(&rules::push_down(subtree.root.clone(), on), &Wanted::default(), &subtree.used)
        })
    }

    /// `paths` plans the inner side under the join's conditions, in which parameters stand for the outer columns.
    fn parameterized(
        &self,
        whole: &Path,
        sides: &Sides<'_>,
        paths: &dyn Fn(Vec<Expr>) -> Vec<Rc<Path>>,
    ) -> Option<ParameterizedScan> {
        if !sides.on.iter().all(is_repeatable) {
            return None;
        }
        let mut outer = Vec::new();
        sides
            .on
            .iter()
            .for_each(|it| it.each_column(&mut |id| outer.extend((sides.left_columns)(id).then_some(id))));
        outer.sort_unstable();
        outer.dedup();
        let param = |id| {
            Some(Expr::Param {
                index: self.first_free_param + outer.binary_search(&id).ok()?,
                ty: self.columns[id].ty,
            })
        };
        let paths = paths(sides.on.iter().map(|it| it.clone().replace_columns(&param)).collect());
        // Without bounds from the outer row, it would read the same rows again and again.
        let mut rival = whole.total;
        if sides.on.iter().all(|condition| equi_keys(condition, sides).is_none()) {
            // The other way is a nested loop, which holds each outer row against all of them.
            let pairs = Step::NestedLoop { pairs: whole.rows, conditions: sides.on.len(), rows: 0.0 };
            rival += self.costs.of(pairs).total + self.cost_of_calls(whole.rows, &sides.on);
        }
        let mut path =
            Some(cheapest(&paths, None)).filter(|it| it.total < 0.5 * rival || self.methods.for_many)?;
        if !sides.kind.has_right() {
            path = self.limited(
                &[path],
                &Some(Expr::Literal { value: Datum::Int8(1), ty: SqlType::Int8 }),
                &None,
            );
        }
        let args = outer.iter().map(|&id| Expr::Column { id, ty: self.columns[id].ty });
        Some(ParameterizedScan { path, args: (self.first_free_param..).zip(args).collect() })
    }

    pub(super) fn parameterized_join(
        &self,
        outer: &Rc<Path>,
        scan: &ParameterizedScan,
        sides: &Sides<'_>,
    ) -> Rc<Path> {
        let mut path = self.apply_path((outer, &scan.path), sides.kind, &[], &scan.args, sides.rows);
        let restarts =
            self.costs.of(Step::Apply { outer: RESTART_DESCENT_COUNT * outer.rows, run: 0.0, rows: 0.0 });
        path.total += restarts.total + switched(self.methods.nested_loop);
        Rc::new(path)
    }
}

/// The other side of `column = outer expression`, as a key of the column's type.
fn outer_key(
    condition: &Expr,
    is_key: &dyn Fn(&Expr) -> bool,
    ty: SqlType,
    sides: &Sides<'_>,
) -> Option<Expr> {
    let Expr::Call { function, args, .. } = condition else { return None };
    let [a, b] = args.as_slice() else { return None };
    let (_, value) = [(a, b), (b, a)].into_iter().find(|it| function.is_equality() && is_key(it.0))?;
    if !value.columns_all(sides.left_columns) || value.is_volatile() || value.has_correlated() {
        return None;
    }
    as_key(value, ty)
}
