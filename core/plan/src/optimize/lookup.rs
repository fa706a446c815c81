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
use super::join::{LookupTable, Sides, output_width};
use super::paths::{Lookup, Path, PathOp, cheapest};
use super::{ColumnSet, Planner, Wanted, is_large};
use crate::JoinKind;
use crate::logical::ColumnId;

/// A scan that is started for each outer row costs about this many descents more than a lookup.
const RESTART_DESCENT_COUNT: f64 = 4.0;

/// The inner side of a join, with the join's conditions as its predicates.
pub(super) struct ParameterizedScan {
    path: Rc<Path>,
    args: Vec<(usize, Expr)>,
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
            let ty = table.columns[*ordinal].ty;
            let by_outer =
                sides.on.iter().find_map(|it| outer_key(it, id, ty, sides).map(|value| (it, value)));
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
            .cloned()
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
            residual: residual.len(),
            rows: sides.rows,
        });
        let inner = &sides.right[0];
        Some(Path {
            rows: sides.rows,
            width: output_width(outer, inner, sides.kind),
            startup: outer.startup + work.startup,
            total: outer.total + work.total + switched(self.methods.nested_loop && self.methods.index_scan),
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
        if !is_worth_it || sides.on.iter().chain(predicates).any(|it| it.is_volatile() || it.has_correlated())
        {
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
        let all: Vec<Expr> = predicates
            .iter()
            .cloned()
            .chain(sides.on.iter().map(|it| it.clone().replace_columns(&param)))
            .collect();
        let paths = self.access_paths(
            table,
            columns,
            &all,
            &Wanted::default(),
            &ColumnSet::of(columns.iter().map(|it| it.1)),
        );
        // Without bounds from the outer row, it would read the same rows again and again.
        let mut path = Some(cheapest(&paths, None))
            .filter(|it| it.total < 0.5 * whole.total || self.methods.for_many)?;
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
fn outer_key(condition: &Expr, id: ColumnId, ty: SqlType, sides: &Sides<'_>) -> Option<Expr> {
    let Expr::Call { function, args, .. } = condition else { return None };
    let [a, b] = args.as_slice() else { return None };
    let (_, value) = [(a, b), (b, a)].into_iter().find(|it| function.is_equality() && is_column(it.0, id))?;
    if !value.columns_all(sides.left_columns) || value.is_volatile() || value.has_correlated() {
        return None;
    }
    as_key(value, ty)
}
