//! Groups formed early: where many rows of a table fall into few groups by what is looked at above it, they are aggregated before they
//! are joined, and the join carries states instead of rows. The aggregate above puts these together ([`Stage`]).
//!
//! That is right however often a state finds a partner: a row that comes twice counts twice, in all of these aggregates.

use super::paths::cheapest;
use super::statistics::{Tables, table_rows};
use super::{ColumnSet, Planner, Wanted, rules};
use crate::JoinKind;
use crate::logical::{ColumnId, ColumnInfo, Logical};
use orrery_expr::eval;
use orrery_expr::functions::Operator;
use orrery_expr::{AggregateCall, Expr, Stage};
use orrery_types::SqlType;

/// Fewer rows are not worth it.
const ROW_COUNT_MIN: f64 = 2000.0;
/// So many rows must fall into a group, on average.
const ROWS_PER_GROUP_MIN: f64 = 4.0;

impl Planner {
    /// Takes the aggregates of a tree apart where that costs less.
    pub(super) fn group_early(&mut self, node: &mut Logical) {
        node.inputs_mut().into_iter().for_each(|input| self.group_early(input));
        let Some(apart) = self.apart(node) else { return };
        let cost = |node: &Logical| {
            let mut used = ColumnSet::of(node.columns());
            rules::used_columns(node, &mut used);
            cheapest(&self.paths(node, &Wanted::default(), &used), None).total
        };
        if self.methods.for_many || cost(&apart) < cost(node) {
            *node = apart;
        }
    }

    /// The same with one table grouped before it is joined, if that can be done and may pay.
    fn apart(&mut self, node: &Logical) -> Option<Logical> {
        let Logical::Aggregate { input, groups, aggregates } = node else { return None };
        let is_inner = matches!(**input, Logical::Join { kind: JoinKind::Inner, .. });
        if !is_inner || aggregates.is_empty() || !aggregates.iter().all(|it| is_divisible(&it.1)) {
            return None;
        }
        let (mut leaves, mut pool) = (Vec::new(), Vec::new());
        rules::flatten((**input).clone(), &mut leaves, &mut pool);
        let above: Vec<&Expr> = pool.iter().chain(groups.iter().map(|it| &it.1)).collect();
        if above.iter().any(|expr| expr.is_volatile() || expr.has_correlated()) {
            return None;
        }
        let at = leaf_of(&leaves, aggregates)?;
        let own = ColumnSet::of(leaves[at].columns());
        // An early group keeps one of its equal values, which does for a comparison and for a group by the column itself.
        let may_change = |expr: &&Expr| {
            !matches!(expr, Expr::Column { .. })
                && !expr.columns_all(|id| !own.contains(id))
                && rules::tells_equals_apart(expr)
        };
        if above.iter().any(may_change) {
            return None;
        }
        let mut keys: Vec<ColumnId> = Vec::new();
        for expr in above {
            expr.each_column(&mut |id| {
                if own.contains(id) && !keys.contains(&id) {
                    keys.push(id);
                }
            });
        }
        let keys: Vec<(ColumnId, Expr)> =
            keys.into_iter().map(|id| (id, Expr::Column { id, ty: self.columns[id].ty })).collect();
        if keys.is_empty() || !self.methods.for_many && !self.shrinks(&leaves[at], &keys) {
            return None;
        }
        let (mut partial, mut whole) = (Vec::new(), Vec::new());
        for (id, call) in aggregates {
            let state = self.columns.len();
            self.columns.push(ColumnInfo::computed(SqlType::Bytea));
            let (first, last) = call.in_two(state);
            partial.push((state, first));
            whole.push((*id, last));
        }
        let leaf = Box::new(std::mem::replace(&mut leaves[at], Logical::one_row()));
        leaves[at] = Logical::Aggregate { input: leaf, groups: keys, aggregates: partial };
        let input = Box::new(joined(leaves, pool)?);
        Some(Logical::Aggregate { input, groups: groups.clone(), aggregates: whole })
    }

    /// Whether the rows of a table fall into much fewer groups.
    fn shrinks(&self, leaf: &Logical, keys: &[(ColumnId, Expr)]) -> bool {
        let rows = self.paths(leaf, &Wanted::default(), &ColumnSet::default())[0].rows;
        let keys: Vec<&Expr> = keys.iter().map(|it| &it.1).collect();
        rows >= ROW_COUNT_MIN
            && self.group_count(&keys, rows, &Tables::of(leaf, self)) * ROWS_PER_GROUP_MIN <= rows
    }
}

/// The table that all the aggregates are over; of several (for `count(*)` any will do) the largest.
fn leaf_of(leaves: &[Logical], aggregates: &[(ColumnId, AggregateCall)]) -> Option<usize> {
    let rows = |leaf: &Logical| match leaf {
        Logical::Filter { input, .. } => rows_of(input),
        leaf => rows_of(leaf),
    };
    let is_over = |leaf: &Logical| {
        let own = ColumnSet::of(leaf.columns());
        let mut exprs = aggregates.iter().flat_map(|it| it.1.exprs());
        exprs.all(|expr| expr.columns_all(|id| own.contains(id)))
    };
    let tables = leaves.iter().enumerate().filter(|(_, leaf)| is_over(leaf));
    let tables = tables.filter_map(|(at, leaf)| Some((at, rows(leaf)?)));
    tables.reduce(|best, next| if next.1 > best.1 { next } else { best }).map(|it| it.0)
}

fn rows_of(node: &Logical) -> Option<f64> {
    match node {
        Logical::Scan { table, .. } => Some(table_rows(table)),
        _ => None,
    }
}

fn joined(leaves: Vec<Logical>, pool: Vec<Expr>) -> Option<Logical> {
    let join = |left, right| Logical::Join {
        left: Box::new(left),
        right: Box::new(right),
        kind: JoinKind::Inner,
        on: Vec::new(),
    };
    let mut all = leaves.into_iter().reduce(join)?;
    if let Logical::Join { on, .. } = &mut all {
        *on = pool;
    }
    Some(all)
}

/// Whether an aggregate can be computed in two steps, over rows that nobody might have asked for.
fn is_divisible(call: &AggregateCall) -> bool {
    let is_known = call.function.is_decomposable();
    is_known
        && !call.distinct
        && call.order_by.is_empty()
        && call.stage == Stage::Whole
        && call.args.iter().all(is_quiet)
        && !call.filter.as_ref().is_some_and(|it| eval::may_raise(it) || it.is_volatile())
}

/// Whether it fails for no row. (A numeric's range is beyond what sums and products of columns reach.)
fn is_quiet(expr: &Expr) -> bool {
    match expr {
        Expr::Call { function, args, .. }
            if matches!(function.operator, Some(Operator::Add | Operator::Subtract | Operator::Multiply)) =>
        {
            function.args.first() == Some(&SqlType::Numeric) && args.iter().all(is_quiet)
        }
        Expr::Cast { input, ty, .. } => {
            let is_integer = matches!(input.ty(), SqlType::Int2 | SqlType::Int4 | SqlType::Int8);
            is_integer && ty.base() == SqlType::Numeric && is_quiet(input)
        }
        expr => !eval::may_raise(expr) && !expr.is_volatile(),
    }
}
