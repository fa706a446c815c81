//! Join order and join method: dynamic programming over connected sets up to [`DYNAMIC_MAX`] relations, greedy above.

use super::access::prune;
use super::lookup::LookupSubtree;

use super::corrected::{JoinBasis, JoinParts, Relation};
use super::cost::{Size, Step, switched};
use super::join_graph::Graph;
use super::paths::{EquiJoin, Path, PathOp};
use super::runtime_filters::filtered_rows;
use super::statistics::{Tables, table_rows};
use super::steering::Steering;
use super::{ColumnSet, Planner, Wanted, disjunct, rules};
use crate::JoinKind;
use crate::logical::{ColumnId, Logical};
use orrery_expr::Expr;
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use std::rc::Rc;
use std::sync::Arc;

/// Relations whose orders are all tried.
const DYNAMIC_MAX: usize = 12;
/// With fewer connected sets of relations, trying all is always worth it.
const DENSE_SET_COUNT_MIN: usize = 256;
/// What planning one relation's join to a set takes, in the units of plans.
const PAIR_COST: f64 = 1.0;

// Relations are bits of a u128.
const _: () = assert!(crate::RELATION_COUNT_MAX < 128);

/// A table that can be looked up in, with its columns and the predicates on it alone.
pub(super) type LookupTable = (Arc<Table>, Vec<(usize, ColumnId)>, Vec<Expr>);

/// A relation to be joined.
struct Leaf {
    paths: Vec<Rc<Path>>,
    columns: ColumnSet,
    table: Option<LookupTable>,
    subtree: Option<LookupSubtree>,
    /// Those of its columns that anybody reads.
    used: ColumnSet,
}

/// A join condition and which relations it names, as bits.
struct Condition {
    expr: Expr,
    leaves: u128,
    share: f64,
}

/// A set of relations joined.
struct Joined {
    paths: Vec<Rc<Path>>,
    leaves: u128,
    /// Without corrections, where there are [`JoinParts`] to give those.
    rows: f64,
}

/// Two sides to be joined.
pub(super) struct Sides<'a> {
    pub(super) left: &'a [Rc<Path>],
    pub(super) right: &'a [Rc<Path>],
    pub(super) left_columns: &'a dyn Fn(ColumnId) -> bool,
    right_columns: &'a dyn Fn(ColumnId) -> bool,
    /// The right side when it can be looked up in.
    pub(super) right_table: Option<&'a LookupTable>,
    right_subtree: Option<&'a LookupSubtree>,
    /// The columns of `right_table` that anybody reads.
    pub(super) right_used: Option<&'a ColumnSet>,
    pub(super) on: Vec<Expr>,
    pub(super) kind: JoinKind,
    pub(super) rows: f64,
    /// Pairs of rows for which the conditions hold.
    matches: f64,
    pub(super) basis: Option<JoinBasis>,
}

impl Planner {
    /// Inner joins and what they join, in the best order found.
    pub(super) fn inner_join(&self, node: &Logical, wanted: &Wanted, used: &ColumnSet) -> Vec<Rc<Path>> {
        let mut parts = Vec::new();
        let mut pool = Vec::new();
        rules::flatten(node.clone(), &mut parts, &mut pool);
        let tables = Tables::of(node, self);
        let leaves: Vec<Leaf> = parts.iter().map(|part| self.leaf(part, wanted, used)).collect();
        let conditions: Vec<Condition> = pool
            .into_iter()
            .map(|expr| {
                let mut bits = 0u128;
                expr.each_column(&mut |id| {
                    if let Some(leaf) = leaves.iter().position(|leaf| leaf.columns.contains(id)) {
                        bits |= 1 << leaf;
                    }
                });
                let mut share = self.selectivity(std::slice::from_ref(&expr), &tables);
                // What a disjunction says of one relation was asked there already.
                for leaf in &leaves {
                    if let Some(own) = disjunct::restriction(&expr, &|id| leaf.columns.contains(id)) {
                        share /= self.selectivity(std::slice::from_ref(&own), &tables).max(1e-9);
                    }
                }
                let share = share.min(1.0);
                Condition { expr, leaves: bits, share }
            })
            .collect();
        // A condition that joins nothing (it names one relation, or none) holds for the result.
        let (mut conditions, above): (Vec<_>, Vec<_>) =
            conditions.into_iter().partition(|it| it.leaves.count_ones() > 1);
        correlate_key_columns(&leaves, &mut conditions);
        let paths = self.without_search(&leaves, &conditions, wanted).unwrap_or_else(|| {
            self.dynamic(&leaves, &conditions, self.parts_of(&leaves, &conditions, &tables).as_ref(), wanted)
        });
        if above.is_empty() {
            return paths;
        }
        let share = above.iter().map(|it| it.share).product();
        let above: Vec<Expr> = above.into_iter().map(|it| it.expr).collect();
        paths.into_iter().map(|path| self.filter_path(path, above.clone(), share)).collect()
    }

    /// The greedy order, if there are too many relations to try all, or if that would take longer than its plan does.
    fn without_search(
        &self,
        leaves: &[Leaf],
        conditions: &[Condition],
        wanted: &Wanted,
    ) -> Option<Vec<Rc<Path>>> {
        let count = leaves.len();
        if count > DYNAMIC_MAX {
            return Some(self.greedy(leaves, conditions, wanted));
        }
        if 1 << count <= DENSE_SET_COUNT_MIN {
            return None;
        }
        // Where many relations are joined to one, or by one key, nearly every subset has to be planned.
        let graph = Graph::new(count, conditions.iter().map(|condition| condition.leaves as usize).collect());
        let set_count = (1_usize..1 << count).filter(|set| graph.is_connected(*set)).count();
        let search_cost = (set_count * count) as f64 * PAIR_COST;
        let paths = (set_count >= DENSE_SET_COUNT_MIN).then(|| self.greedy(leaves, conditions, wanted))?;
        (super::paths::cheapest(&paths, None).total < search_cost).then_some(paths)
    }

    fn leaf(&self, part: &Logical, wanted: &Wanted, used: &ColumnSet) -> Leaf {
        let own = Wanted { order: wanted.order.clone(), row_count: None };
        let paths = self.paths(part, &own, used);
        let table = match part {
            Logical::Scan { table, columns } => Some((table.clone(), columns.clone(), Vec::new())),
            Logical::Filter { input, predicates } => match &**input {
                Logical::Scan { table, columns } => {
                    Some((table.clone(), columns.clone(), predicates.clone()))
                }
                _ => None,
            },
            _ => None,
        };
        let subtree = table.is_none().then(|| LookupSubtree::of(part, used)).flatten();
        let columns = part.columns();
        let used = ColumnSet::of(columns.iter().copied().filter(|id| used.contains(*id)));
        Leaf { paths, columns: ColumnSet::of(columns), table, subtree, used }
    }

    fn parts_of(
        &self,
        leaves: &[Leaf],
        conditions: &[Condition],
        tables: &Tables<'_>,
    ) -> Option<Rc<JoinParts>> {
        let tests: Vec<_> = leaves.iter().map(|leaf| |id| leaf.columns.contains(id)).collect();
        let relations = leaves.iter().zip(&tests).map(|(leaf, has_column)| Relation {
            rows: leaf.paths[0].rows,
            table: leaf.table.as_ref().map(|(table, _, predicates)| (&**table, &predicates[..])),
            has_column,
        });
        let conditions: Vec<_> = conditions.iter().map(|it| (&it.expr, it.leaves, it.share)).collect();
        self.join_parts(&relations.collect::<Vec<_>>(), &conditions, tables)
    }

    fn dynamic(
        &self,
        leaves: &[Leaf],
        conditions: &[Condition],
        parts: Option<&Rc<JoinParts>>,
        wanted: &Wanted,
    ) -> Vec<Rc<Path>> {
        let count = leaves.len();
        let full = (1usize << count) - 1;
        let graph = Graph::new(count, conditions.iter().map(|it| it.leaves as usize).collect());
        // Where the order or the first rows count, the cheapest is not the best.
        let is_plain = wanted.order.is_empty() && wanted.row_count.is_none();
        let mut best: Vec<Option<Joined>> = (0..=full).map(|_| None).collect();
        for (index, leaf) in leaves.iter().enumerate() {
            let bits = 1usize << index;
            let rows = parts.map_or(leaf.paths[0].rows, |it| it.uncorrected(index, leaf.paths[0].rows));
            best[bits] = Some(Joined { paths: leaf.paths.clone(), leaves: bits as u128, rows });
        }
        for set in 1..=full {
            if set.count_ones() < 2 {
                continue;
            }
            let mut paths: Vec<Rc<Path>> = Vec::new();
            let (mut least, mut first_rows) = (f64::INFINITY, None);
            for (left, right) in graph.pairs(set) {
                let (Some(a), Some(b)) = (&best[left], &best[right]) else { continue };
                // A join costs no less than its outer side.
                if is_plain && a.paths.iter().all(|path| path.total >= least) {
                    continue;
                }
                let rows = self.joined_rows(a, b, conditions);
                first_rows.get_or_insert(rows);
                let basis = parts.map(|parts| self.join_basis(parts, set as u128, rows));
                for path in self.join_pair((a, b), (rows, basis), leaves, conditions) {
                    least = least.min(path.total);
                    paths.push(path);
                }
            }
            let Some(rows) = first_rows else { continue };
            best[set] = Some(Joined { paths: prune(paths, wanted), leaves: set as u128, rows });
        }
        best[full].take().map(|it| it.paths).unwrap_or_default()
    }

    /// Joins the pair with the fewest result rows, until one is left.
    fn greedy(&self, leaves: &[Leaf], conditions: &[Condition], wanted: &Wanted) -> Vec<Rc<Path>> {
        let mut left: Vec<Joined> = leaves
            .iter()
            .enumerate()
            .map(|(index, leaf)| Joined {
                paths: leaf.paths.clone(),
                leaves: 1 << index,
                rows: leaf.paths[0].rows,
            })
            .collect();
        while left.len() > 1 {
            let mut choice: Option<(bool, f64, usize, usize)> = None;
            for a in 0..left.len() {
                for b in a + 1..left.len() {
                    let connected = conditions
                        .iter()
                        .any(|it| it.leaves & left[a].leaves != 0 && it.leaves & left[b].leaves != 0);
                    let rows = self.joined_rows(&left[a], &left[b], conditions);
                    let better = choice.is_none_or(|(was, fewest, ..)| (!connected, rows) < (!was, fewest));
                    if better {
                        choice = Some((connected, rows, a, b));
                    }
                }
            }
            let Some((_, rows, a, b)) = choice else { break };
            let right = left.swap_remove(b);
            let first = left.swap_remove(a);
            let mut paths = self.join_pair((&first, &right), (rows, None), leaves, conditions);
            paths.extend(self.join_pair((&right, &first), (rows, None), leaves, conditions));
            let joined = Joined { paths: prune(paths, wanted), leaves: first.leaves | right.leaves, rows };
            left.push(joined);
        }
        left.pop().map(|it| it.paths).unwrap_or_default()
    }

    fn joined_rows(&self, a: &Joined, b: &Joined, conditions: &[Condition]) -> f64 {
        let both = a.leaves | b.leaves;
        let share: f64 = conditions
            .iter()
            .filter(|it| it.leaves & !both == 0 && it.leaves & !a.leaves != 0 && it.leaves & !b.leaves != 0)
            .map(|it| it.share)
            .product();
        (a.rows * b.rows * share).max(1.0)
    }

    fn join_pair(
        &self,
        (a, b): (&Joined, &Joined),
        (rows, basis): (f64, Option<JoinBasis>),
        leaves: &[Leaf],
        conditions: &[Condition],
    ) -> Vec<Rc<Path>> {
        let both = a.leaves | b.leaves;
        let on = conditions
            .iter()
            .filter(|it| it.leaves & !both == 0 && it.leaves & !a.leaves != 0 && it.leaves & !b.leaves != 0)
            .map(|it| it.expr.clone())
            .collect();
        let within = |bits: u128, id: ColumnId| {
            leaves.iter().enumerate().any(|(index, leaf)| bits >> index & 1 == 1 && leaf.columns.contains(id))
        };
        let right = (b.leaves.count_ones() == 1).then(|| &leaves[b.leaves.trailing_zeros() as usize]);
        self.join_methods(&Sides {
            left: &a.paths,
            right: &b.paths,
            left_columns: &|id| within(a.leaves, id),
            right_columns: &|id| within(b.leaves, id),
            right_table: right.and_then(|it| it.table.as_ref()),
            right_subtree: right.and_then(|it| it.subtree.as_ref()),
            right_used: right.map(|leaf| &leaf.used),
            on,
            kind: JoinKind::Inner,
            matches: basis.as_ref().map_or(rows, JoinBasis::corrected),
            rows: basis.as_ref().map_or(rows, JoinBasis::corrected),
            basis,
        })
    }

    /// LEFT, SEMI, ANTI: the sides stay where they are.
    pub(super) fn outer_join(
        &self,
        left: &Logical,
        right: &Logical,
        kind: JoinKind,
        on: &[Expr],
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Vec<Rc<Path>> {
        let mut tables = Tables::of(left, self);
        tables.add(right, self);
        let a = self.leaf(left, wanted, used);
        let b = self.leaf(right, &Wanted::default(), used);
        let share = self.selectivity(on, &tables);
        let (left_rows, right_rows) = (a.paths[0].rows, b.paths[0].rows);
        let matches = (left_rows * right_rows * share).max(1.0);
        let rows = match kind {
            JoinKind::Inner => matches,
            JoinKind::Left => matches.max(left_rows),
            JoinKind::Full => matches.max(left_rows).max(right_rows),
            JoinKind::Semi => matches.min(left_rows),
            JoinKind::Anti => (left_rows - matches.min(left_rows)).max(1.0),
        };
        let basis = self.outer_basis(kind, on, rows);
        let sides = Sides {
            left: &a.paths,
            right: &b.paths,
            left_columns: &|id| a.columns.contains(id),
            right_columns: &|id| b.columns.contains(id),
            right_table: b.table.as_ref(),
            right_subtree: b.subtree.as_ref(),
            right_used: Some(&b.used),
            on: on.to_vec(),
            matches,
            kind,
            rows: basis.as_ref().map_or(rows, JoinBasis::corrected),
            basis,
        };
        prune(self.join_methods(&sides), wanted)
    }

    fn join_methods(&self, sides: &Sides<'_>) -> Vec<Rc<Path>> {
        let mut keys = Vec::new();
        let mut residual = Vec::new();
        for condition in &sides.on {
            match equi_keys(condition, sides) {
                Some(pair) => keys.push(pair),
                None => residual.push(condition.clone()),
            }
        }
        let inner = super::paths::cheapest(sides.right, None);
        let lookup_table = sides.right_table.filter(|_| sides.kind != JoinKind::Full);
        let indexes =
            lookup_table.map(|(table, columns, predicates)| self.usable_indexes(table, columns, predicates));
        let parameterized = lookup_table
            .and_then(|table| self.parameterized_scan(table, &inner, sides))
            .or_else(|| self.parameterized_subtree(sides.right_subtree?, &inner, sides));
        let tries_all = !self.methods.hash_join || matches!(self.steering, Steering::Only(_));
        let mut paths = Vec::new();
        for outer in sides.left {
            if !keys.is_empty() {
                paths.push(self.steered(self.hash_path(outer, &inner, &keys, &residual, sides)));
                let sorted = sides
                    .right
                    .iter()
                    .filter_map(|inner| self.merge_path(outer, inner, &keys, &residual, sides));
                paths.extend(sorted.map(|path| self.steered(path)));
            }
            if let Some(scan) = &parameterized {
                paths.push(self.parameterized_join(outer, scan, sides));
            }
            // With equalities a nested loop gains little when the estimate is right, and is quadratic when it is not.
            if keys.is_empty() || tries_all {
                paths.push(self.steered(self.loop_path(outer, &inner, sides)));
            }
            if let Some((table, columns, predicates)) = lookup_table {
                for index in std::iter::once(None).chain(indexes.iter().flatten().copied().map(Some)) {
                    let path = self.lookup_path(outer, table, columns, predicates, index, sides);
                    paths.extend(path.map(|path| self.steered(path)));
                }
            }
        }
        paths
    }

    fn hash_path(
        &self,
        left: &Rc<Path>,
        right: &Rc<Path>,
        keys: &[(Expr, Expr)],
        residual: &[Expr],
        sides: &Sides<'_>,
    ) -> Path {
        let [probed, built] = filtered_rows(sides.kind, keys, [left.rows, right.rows], sides.matches);
        let work = self.costs.of(Step::HashJoin {
            probe: Size { rows: probed, ..left.size() },
            build: Size { rows: built, ..right.size() },
            keys: keys.len(),
            residual: residual.len(),
            rows: sides.rows,
        });
        Path {
            rows: sides.rows,
            width: output_width(left, right, sides.kind),
            startup: right.total + left.startup + work.startup,
            total: right.total + left.total + work.total + switched(self.methods.hash_join),
            order: Vec::new(),
            constant: left_constant(left, sides.kind),
            op: PathOp::Equi(EquiJoin {
                left: left.clone(),
                right: right.clone(),
                keys: keys.to_vec(),
                kind: sides.kind,
                residual: residual.to_vec(),
                sorted: false,
                basis: sides.basis.clone(),
            }),
        }
    }

    fn loop_path(&self, left: &Rc<Path>, right: &Rc<Path>, sides: &Sides<'_>) -> Path {
        let pairs = left.rows * right.rows;
        let work = self.costs.of(Step::NestedLoop { pairs, conditions: sides.on.len(), rows: sides.rows });
        let calls = self.cost_of_calls(pairs, &sides.on);
        Path {
            rows: sides.rows,
            width: output_width(left, right, sides.kind),
            startup: left.startup + right.total,
            total: left.total + right.total + work.total + calls + switched(self.methods.nested_loop),
            // Left rows are joined a batch at a time: their order does not last.
            order: Vec::new(),
            constant: left_constant(left, sides.kind),
            op: PathOp::Loop {
                left: left.clone(),
                right: right.clone(),
                kind: sides.kind,
                on: sides.on.clone(),
                basis: sides.basis.clone(),
            },
        }
    }
}

/// Where one relation is joined to all columns of another's primary key, each of its rows is expected to find one. The product of the
/// columns' selectivities would be far less, because not all combinations of their values exist.
fn correlate_key_columns(leaves: &[Leaf], conditions: &mut [Condition]) {
    for (own, leaf) in leaves.iter().enumerate() {
        let Some((table, columns, _)) = leaf.table.as_ref().filter(|it| it.0.primary_key.len() > 1) else {
            continue;
        };
        for other in (0..leaves.len()).filter(|it| *it != own) {
            let equating = |ordinal: &usize| {
                let is_it =
                    |it: &Expr| matches!(it, Expr::Column { id, .. } if columns.contains(&(*ordinal, *id)));
                conditions.iter().position(|it| {
                    it.leaves == 1 << own | 1 << other
                        && matches!(&it.expr, Expr::Call { function, args, .. } if function.is_equality() && args.iter().any(is_it))
                })
            };
            let Some(places) = table.primary_key.iter().map(equating).collect::<Option<Vec<_>>>() else {
                continue;
            };
            let matches = places.iter().fold(table_rows(table), |rows, it| rows * conditions[*it].share);
            if matches > 0.0 && matches < 1.0 {
                let share = &mut conditions[places[places.len() - 1]].share;
                *share = (*share / matches).min(1.0);
            }
        }
    }
}

/// `a = b` with one side of each relation and types that compare as they are.
pub(super) fn equi_keys(condition: &Expr, sides: &Sides<'_>) -> Option<(Expr, Expr)> {
    let Expr::Call { function, args, .. } = condition else { return None };
    let [a, b] = args.as_slice() else { return None };
    if !function.is_equality()
        || condition.is_volatile()
        || condition.has_correlated()
        || !a.has_columns()
        || !b.has_columns()
    {
        return None;
    }
    let is_left = |it: &Expr| it.columns_all(sides.left_columns);
    let is_right = |it: &Expr| it.columns_all(sides.right_columns);
    let (left, right) = if is_left(a) && is_right(b) {
        (a, b)
    } else if is_left(b) && is_right(a) {
        (b, a)
    } else {
        return None;
    };
    Some((as_hash_key(left, right.ty()), as_hash_key(right, left.ty())))
}

/// Decimals of different modifiers meet as plain numerics, texts as text.
fn as_hash_key(expr: &Expr, other: SqlType) -> Expr {
    let ty = expr.ty();
    if ty == other || ty == ty.base() {
        return expr.clone();
    }
    Expr::Cast { input: Box::new(expr.clone()), ty: ty.base(), explicit: false, position: 0 }
}

pub(super) fn output_width(left: &Path, right: &Path, kind: JoinKind) -> f64 {
    match kind {
        JoinKind::Inner | JoinKind::Left | JoinKind::Full => left.width + right.width,
        JoinKind::Semi | JoinKind::Anti => left.width,
    }
}

/// What is the same in all rows of the left side still is, unless rows without one are added.
pub(super) fn left_constant(left: &Path, kind: JoinKind) -> Vec<ColumnId> {
    if kind == JoinKind::Full { Vec::new() } else { left.constant.clone() }
}
