//! `ORDER BY distance LIMIT n`: a scan that gives the nearest rows first, exactly or through a vector index.
//!
//! The distance's column stands for that order on the way down to the scan, so joins keep it as they keep any other. The order may be
//! approximate, so only the sort that asked for it relies on it, and sorts the rows that it takes. Filtering first is any other path with a sort.

use super::access::Access;
use super::conditions::is_stable;
use super::cost::{Leaves, Operands, Source, Step, switched};
use super::paths::{Path, PathOp};
use super::statistics::{table_pages, table_rows};
use super::{ColumnSet, Planner, Wanted, limits};
use crate::logical::{ColumnId, ColumnInfo, Logical, LogicalKey};
use crate::{Estimates, JoinKind, KeyBounds, Nearest};
use orrery_expr::Expr;
use orrery_types::SqlType;
use orrery_types::catalog::{DISTANCES, Table};
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use std::rc::Rc;
use std::sync::Arc;

/// For more, a plain sort is as good.
const ROW_COUNT_MAX: u64 = 16_384;
/// Rows that an index proposes for each that it gives.
const CANDIDATE_FACTOR: f64 = 3.0;
/// What an exact search pays of the pages: for reading a vector in place, and for passing over one.
const READ_SHARE: f64 = 0.5;
const SKIP_SHARE: f64 = 0.1;

/// The distance that the first key is, if a scan can give its order.
pub(super) fn distance_order(node: &Logical, keys: &[LogicalKey]) -> Option<Nearest> {
    let first = keys.first().filter(|it| !it.descending && !it.nulls_first)?;
    let (below, distance) = definition(node, first.column)?;
    let nearest = as_distance(distance)?;
    is_scanned(below, &nearest.key).then_some(nearest)
}

fn as_distance(distance: &Expr) -> Option<Nearest> {
    let Expr::Call { function, args, .. } = distance else { return None };
    let operator = DISTANCES.iter().find(|it| it.0 == function.name)?.0;
    let [key, value] = args.as_slice() else { return None };
    let (key, value) = if key.has_columns() { (key, value) } else { (value, key) };
    let (key, value) = (without_relabelling(key).clone(), without_relabelling(value).clone());
    let is_vector =
        key.ty().vector().is_some() || matches!(key.ty(), SqlType::TextBacked(TextBacked::Bit(Some(_))));
    let is_fit = is_vector && is_stable(&value) && key.has_columns() && can_repeat(&key);
    is_fit.then(|| Nearest { key, operator, value, distance: distance.clone(), row_count: 1 })
}

/// Without a cast that only forgets the dimensions.
fn without_relabelling(expr: &Expr) -> &Expr {
    let Expr::Cast { input, ty, .. } = expr else { return expr };
    let is_of_bits = matches!(
        (input.ty(), ty),
        (SqlType::TextBacked(TextBacked::Bit(_)), SqlType::TextBacked(TextBacked::Bit(None)))
    );
    if is_of_bits || input.ty().vector().is_some_and(|it| ty.vector() == Some((it.0, None))) {
        input
    } else {
        expr
    }
}

/// Whether a scan may evaluate it, and more than once for a row.
fn can_repeat(expr: &Expr) -> bool {
    !expr.is_volatile() && !expr.has_correlated() && expr.effect_count() == 0
}

/// The inputs whose rows a node passes on one by one.
fn streamed_inputs(node: &Logical) -> Vec<&Logical> {
    match node {
        Logical::Extend { input, .. }
        | Logical::Filter { input, .. }
        | Logical::Limit { input, limit: None, offset: None } => vec![input],
        Logical::Join { left, right, kind: JoinKind::Inner, .. } => vec![left, right],
        Logical::Join { kind: JoinKind::Full, .. } => Vec::new(),
        Logical::Join { left, .. } | Logical::Apply { left, .. } => vec![left],
        _ => Vec::new(),
    }
}

/// A computed column's expression, and the node that it is computed over.
fn definition(node: &Logical, column: ColumnId) -> Option<(&Logical, &Expr)> {
    match node {
        Logical::Extend { input, exprs } if let Some(found) = exprs.iter().find(|it| it.0 == column) => {
            Some((input, &found.1))
        }
        _ => streamed_inputs(node).into_iter().find_map(|it| definition(it, column)),
    }
}

fn is_scanned(node: &Logical, key: &Expr) -> bool {
    match node {
        Logical::Scan { columns, .. } => key.columns_all(|id| columns.iter().any(|it| it.1 == id)),
        _ => streamed_inputs(node).into_iter().any(|it| is_scanned(it, key)),
    }
}

impl Planner {
    pub(super) fn is_distance(&self, column: ColumnId) -> bool {
        self.distances.borrow().contains_key(&column)
    }

    /// Candidates for the first `limit` rows, with the peers of the last if `keeps_peers`; `None` if the order is no such distance.
    pub(super) fn sorted_by_distance(
        &self,
        node: &Logical,
        keys: &[LogicalKey],
        (limit, keeps_peers): (u64, bool),
        used: &ColumnSet,
    ) -> Option<Vec<Rc<Path>>> {
        let nearest = distance_order(node, keys)
            .filter(|_| (1..=ROW_COUNT_MAX).contains(&limit) && (keys.len() == 1 || !keeps_peers))?;
        // One more row shows where the peers end.
        let reads_peers = keeps_peers || keys.len() > 1;
        let row_count = limit as usize + usize::from(reads_peers);
        self.distances.borrow_mut().insert(keys[0].column, Nearest { row_count, ..nearest });
        let inputs = self.paths(node, &Wanted { order: keys[..1].to_vec(), row_count: None }, used);
        self.distances.borrow_mut().remove(&keys[0].column);
        let sort = |input: Rc<Path>| {
            if input.order.first().is_none_or(|it| it.column != keys[0].column) {
                return self.sorted(node, input, keys, (!keeps_peers).then_some(limit as f64));
            }
            let count = Expr::Literal { value: Datum::Int8(row_count as i64), ty: SqlType::Int8 };
            let first = self.limited(std::slice::from_ref(&input), &Some(count), &None);
            let total = first.total + self.costs.of(Step::Sort { input: first.size(), limit: None }).total;
            let (rows, width, constant) = (first.rows, first.width, first.constant.clone());
            let input = if reads_peers { input } else { first };
            let op = PathOp::Sort {
                input,
                keys: keys.to_vec(),
                limit: Some(limit),
                presorted: reads_peers.into(),
            };
            Rc::new(Path { op, rows, width, startup: total, total, order: keys.to_vec(), constant })
        };
        Some(inputs.into_iter().map(sort).collect())
    }

    /// The scans of a table by the distance that is wanted. `other` is another way to the same rows.
    pub(super) fn nearest_paths(
        &self,
        table: &Arc<Table>,
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
        wanted: &Wanted,
        other: &Path,
    ) -> Vec<Rc<Path>> {
        let ordinal_of = |id| columns.iter().find(|it| it.1 == id).map(|it| it.0);
        let nearest = wanted.order.first().and_then(|it| self.distances.borrow().get(&it.column).cloned());
        let Some(mut nearest) = nearest.filter(|it| {
            it.key.columns_all(|id| ordinal_of(id).is_some()) && predicates.iter().all(can_repeat)
        }) else {
            return Vec::new();
        };
        let key = self.hidden.column_of(&nearest.key);
        let answers = |place: &usize| {
            let (index, ordinal) = (&table.indexes[*place], table.indexes[*place].columns[0].ordinal);
            index.vector_class(table.columns[ordinal].ty).is_some_and(|it| it.1 == nearest.operator)
                && columns.iter().any(|it| it.0 == ordinal && Some(self.hidden.representative(it.1)) == key)
        };
        let mut ways = Vec::from_iter(
            self.implied_indexes(table, table.vector_indexes().filter(answers), columns, predicates)
                .into_iter()
                .map(Some),
        );
        // Any other expression might raise an error for a row that a join leaves out.
        ways.extend((matches!(nearest.key, Expr::Column { .. }) || !ways.is_empty()).then_some(None));
        for expr in [&mut nearest.key, &mut nearest.distance] {
            *expr = expr
                .clone()
                .replace_columns(&|id| Some(Expr::Column { id: ordinal_of(id)?, ty: self.columns[id].ty }));
        }
        let bounds = KeyBounds { nearest: Some(Arc::new(nearest)), ..KeyBounds::default() };
        let path = |index: Option<usize>| {
            let (startup, total) = self.nearest_costs(table, index, predicates.len(), other.rows);
            let access = Access {
                table: table.clone(),
                columns: columns.to_vec(),
                index,
                bounds: bounds.clone(),
                filter: predicates.iter().map(|it| self.hidden.restored(it)).collect(),
                reverse: false,
                covering: false,
                estimates: Estimates {
                    visited: if index.is_some() { other.rows.sqrt() } else { table_rows(table) },
                    ..Estimates::default()
                },
            };
            let (op, order) = (PathOp::Access(Box::new(access)), wanted.order[..1].to_vec());
            self.steered(Path {
                op,
                rows: other.rows,
                width: other.width,
                startup,
                total,
                order,
                constant: Vec::new(),
            })
        };
        ways.into_iter().map(path).collect()
    }

    /// Until the first row, and of all `rows` that pass.
    fn nearest_costs(&self, table: &Table, index: Option<usize>, predicates: usize, rows: f64) -> (f64, f64) {
        let compared = Operands::fixed(predicates);
        let cost =
            |source, visited| self.costs.of(Step::Scan { source, visited, descents: 1.0, compared }).total;
        let (all, fetched) = (table_rows(table).max(1.0), |rows| {
            cost(
                Source::References { scattered: 1.0, leaves: Leaves::Rows { pages: table_pages(table) } },
                rows,
            )
        });
        let Some(index) = index else {
            let scan = cost(
                Source::Rows { pages: table_pages(table) * (SKIP_SHARE + READ_SHARE * rows / all) },
                all,
            );
            let startup = scan + switched(self.methods.seq_scan);
            return (startup, startup + 2.0 * scan + fetched(rows));
        };
        let entries = if table.indexes[index].predicate.is_some() { rows } else { all };
        let startup =
            cost(Source::Entries { pages: 0.0, decoded: Operands::default() }, 16.0 * entries.sqrt())
                + switched(self.methods.index_scan);
        (startup, startup + fetched(CANDIDATE_FACTOR * entries))
    }

    /// Lets each partition, or each input of UNION ALL, give only its own nearest rows.
    pub(super) fn push_distances_down(&mut self, node: &mut Logical) {
        node.inputs_mut().into_iter().for_each(|it| self.push_distances_down(it));
        let Logical::Limit { input, limit, offset } = node else { return };
        let Logical::Sort { input, keys } = &mut **input else { return };
        let Logical::Extend { input, exprs } = &mut **input else { return };
        let Some(place) = exprs.iter().position(|it| {
            keys.first().is_some_and(|key| key.column == it.0) && as_distance(&it.1).is_some()
        }) else {
            return;
        };
        let distance = &exprs[place].1;
        match &mut **input {
            Logical::Append { inputs, columns, .. }
                if keys[1..].iter().all(|it| columns.contains(&it.column)) =>
            {
                let Some(row_count) = self.parameters.row_count(limit.as_ref(), offset.as_ref()) else {
                    return;
                };
                for (input, own) in inputs {
                    let (id, own_id) =
                        (self.columns.len(), |id| columns.iter().position(|it| *it == id).map(|it| own[it]));
                    self.columns.push(ColumnInfo::computed(distance.ty()));
                    let distance = distance.clone().replace_columns(&|id| {
                        own_id(id).map(|id| Expr::Column { id, ty: self.columns[id].ty })
                    });
                    *input = Logical::Extend {
                        input: Box::new(std::mem::replace(input, Logical::one_row())),
                        exprs: vec![(id, distance)],
                    };
                    limits::limit(
                        input,
                        keys.iter()
                            .map(|it| LogicalKey { column: own_id(it.column).unwrap_or(id), ..*it })
                            .collect(),
                        row_count,
                    );
                }
            }
            // `rank() OVER (ORDER BY distance) … ORDER BY distance`: with one column for both, the limit reaches the window.
            Logical::Window { input, order, .. }
                if distance_order(input, order).is_some_and(|it| it.distance.same(distance)) =>
            {
                keys[0].column = order[0].column
            }
            _ => {}
        }
    }
}
