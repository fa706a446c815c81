//! Ways into one table: its own tree, bounded by the primary key, or a secondary index.

use super::bounds::{KeyPart, Matched};
use super::cost::{Operands, Source, Step, switched};
use super::paths::{Path, PathOp, cheapest};
use super::statistics::{Tables, distinct_tuples, table_leaves, table_pages, table_rows};
use super::{ColumnSet, Planner, Wanted};
use crate::logical::{ColumnId, LogicalKey};
use crate::{Basis, Estimates, KeyBounds, ROW_KEY};
use orrery_expr::Expr;
use orrery_types::catalog::Table;
use orrery_types::encode;
use std::rc::Rc;
use std::sync::Arc;

/// One way in.
#[derive(Debug)]
pub(super) struct Access {
    pub(super) table: Arc<Table>,
    /// Ordinals with their column ids.
    pub(super) columns: Vec<(usize, ColumnId)>,
    /// `None`: the table's own tree.
    pub(super) index: Option<usize>,
    pub(super) bounds: KeyBounds,
    /// What the bounds do not say.
    pub(super) filter: Vec<Expr>,
    pub(super) reverse: bool,
    pub(super) covering: bool,
    pub(super) estimates: Estimates,
}

/// The rows that pass all predicates, whichever way they are found.
struct Output {
    rows: f64,
    basis: Option<Arc<Basis>>,
}

/// A key column: ordinal, DESC.
type KeyColumn = (usize, bool);

/// The key columns of a way in.
pub(super) fn key_columns(table: &Table, index: Option<usize>) -> Vec<KeyColumn> {
    match index {
        None => table.primary_key.iter().map(|ordinal| (*ordinal, false)).collect(),
        Some(index) => table.indexes[index].columns.iter().map(|it| (it.ordinal, it.descending)).collect(),
    }
}

/// The columns that order a tree's entries: equal keys of an index follow the primary key (ENC3).
fn order_columns(table: &Table, index: Option<usize>) -> Vec<KeyColumn> {
    let mut key = key_columns(table, index);
    if index.is_some_and(|it| table.indexes[it].is_sparse) {
        // The predicate is true in all entries.
        key.pop();
    }
    for &ordinal in &table.primary_key {
        if key.iter().all(|it| it.0 != ordinal) {
            key.push((ordinal, false));
        }
    }
    key
}

impl Planner {
    /// All sensible ways into a table whose rows must satisfy `predicates`: each by itself, and several together.
    pub(super) fn access_paths(
        &self,
        table: &Arc<Table>,
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Vec<Rc<Path>> {
        let mut paths = self.single_paths(table, columns, predicates, wanted, used);
        let best = cheapest(&paths, None);
        paths.extend(self.path_with_other_nulls(table, columns, predicates, wanted, used));
        if let Some(path) = self.union_path(table, columns, predicates, used, &best) {
            paths.push(Rc::new(path));
            paths = prune(paths, wanted);
        }
        paths.extend(self.nearest_paths(table, columns, predicates, wanted, &best));
        paths
    }

    /// By the table's own tree, or by one index.
    pub(super) fn single_paths(
        &self,
        table: &Arc<Table>,
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Vec<Rc<Path>> {
        let scan = crate::logical::Logical::Scan { table: table.clone(), columns: columns.to_vec() };
        let tables = Tables::of(&scan, self);
        let output = self.passing(table, predicates, &tables);
        let mut paths = Vec::new();
        let indexes = self.usable_indexes(table, columns, predicates);
        let mut of_whole_key = Vec::new();
        for index in std::iter::once(None).chain(indexes.into_iter().map(Some)) {
            let mut matched =
                self.match_bounds(&self.key_parts(key_columns(table, index), columns), predicates);
            let fixed_count: usize =
                matched.bounds.equal.iter().filter(|it| it.is_single()).map(|it| it.width()).sum();
            if index.is_none() && fixed_count == table.primary_key.len() {
                of_whole_key.clone_from(&matched.exact);
            } else if matched.exact.len() < of_whole_key.len()
                && matched.exact.iter().all(|it| of_whole_key.contains(it))
            {
                // Both may be estimated at one row, but only for the whole key does that stay true.
                continue;
            }
            let conditions = self.conditions_of(table, index, columns).unwrap_or_default();
            let is_whole = matched.bounds.is_unbounded() && conditions.is_empty();
            let entries = self.count_entries(&mut matched, table, (predicates, &output), conditions, &tables);
            if index.is_some()
                && is_whole
                && wanted.order.is_empty()
                && self.methods.seq_scan
                && !self.covers(table, index, columns, predicates, used)
            {
                continue;
            }
            let keys = self.key_parts(order_columns(table, index), columns);
            for reverse in [false, true].into_iter().take(1 + usize::from(!wanted.order.is_empty())) {
                let path = self.access_path(
                    table,
                    columns,
                    predicates,
                    (&output, &entries),
                    index,
                    &keys,
                    &matched,
                    reverse,
                    used,
                );
                let not_null = |id: ColumnId| {
                    columns.iter().any(|(ordinal, column)| {
                        *column == id && table.columns.get(*ordinal).is_some_and(|column| column.not_null)
                    })
                };
                let ordered = path.sorted_prefix(&wanted.order, not_null) > 0;
                // Backwards only for the order's sake; a whole index only for its order or for covering.
                let useful = if reverse {
                    ordered
                } else {
                    index.is_none() || ordered || !is_whole || path.is_covering() || !self.methods.seq_scan
                };
                if useful {
                    paths.push(self.steered(path));
                }
            }
        }
        for index in self.implied_indexes(table, table.searchable_indexes(), columns, predicates) {
            let path = self.search_path((table, index), columns, predicates, &tables, &paths[0]);
            paths.extend(path.map(|it| self.steered(it)));
        }
        prune(paths, wanted)
    }

    fn key_parts(&self, key: Vec<KeyColumn>, columns: &[(usize, ColumnId)]) -> Vec<KeyPart> {
        key.into_iter()
            .map_while(|(ordinal, descending)| {
                Some((self.hidden.representative(columns.iter().find(|it| it.0 == ordinal)?.1), descending))
            })
            .collect()
    }

    fn passing(&self, table: &Table, predicates: &[Expr], tables: &Tables<'_>) -> Output {
        let basis = self.scan_basis(table, predicates, tables);
        let by_statistics = || (table_rows(table) * self.selectivity(predicates, tables)).max(1.0);
        Output { rows: basis.as_ref().map_or_else(by_statistics, |it| it.corrected()), basis }
    }

    /// Estimates the entries within the bounds. `conditions`: those of a sparse index, which need not be asked again.
    fn count_entries(
        &self,
        matched: &mut Matched,
        table: &Table,
        (predicates, output): (&[Expr], &Output),
        mut conditions: Vec<Expr>,
        tables: &Tables<'_>,
    ) -> Output {
        let is_condition = |at: &usize| conditions.iter().any(|it| it.same(&predicates[*at]));
        let more: Vec<usize> =
            (0..predicates.len()).filter(is_condition).filter(|at| !matched.exact.contains(at)).collect();
        matched.exact.extend(more);
        conditions.retain(|it| !predicates.iter().any(|predicate| predicate.same(it)));
        let bounding = matched.exact.iter().chain(&matched.lossy).map(|at| predicates[*at].clone());
        let bounding: Vec<Expr> = bounding.chain(conditions).chain(matched.implied.drain(..)).collect();
        let Output { rows, basis } = self.passing(table, &bounding, tables);
        let is_corrected = output.basis.as_ref().is_some_and(|it| it.correction != 0);
        Output { rows: if is_corrected { rows.max(output.rows) } else { rows }, basis }
    }

    #[allow(clippy::too_many_arguments, reason = "the parts of one choice")]
    fn access_path(
        &self,
        table: &Arc<Table>,
        columns: &[(usize, ColumnId)],
        predicates: &[Expr],
        (output, entries): (&Output, &Output),
        index: Option<usize>,
        keys: &[KeyPart],
        matched: &Matched,
        reverse: bool,
        used: &ColumnSet,
    ) -> Path {
        let filter: Vec<Expr> = predicates
            .iter()
            .enumerate()
            .filter(|(position, _)| !matched.exact.contains(position))
            .map(|it| self.hidden.restored(it.1))
            .collect();
        let (all, visited) = (table_rows(table), entries.rows);
        let covering = self.covers(table, index, columns, &filter, used);
        let pages = table_pages(table);
        let source = match index {
            None if table.live_rows.are_in_columns() => Source::Columns,
            None => Source::Rows { pages: (pages * visited / all).ceil() },
            // Entries are smaller than rows.
            Some(index) if covering => Source::Entries {
                pages: (0.3 * pages * visited / all).ceil(),
                decoded: decoded_values(table, index, columns, &filter, used),
            },
            Some(index) => {
                // Where the index order is the table's order, neighbours share pages.
                let scattered = 1.0 - correlation(table, table.indexes[index].columns[0].ordinal);
                Source::References { scattered: scattered.max(0.1), leaves: table_leaves(table) }
            }
        };
        let descents = self.range_count(&matched.bounds);
        let is_whole = index.is_none() && matched.bounds.is_unbounded();
        let is_on = if is_whole { self.methods.seq_scan } else { self.methods.index_scan };
        let mut compared = Operands::default();
        filter.iter().for_each(|predicate| add_comparisons(predicate, &mut compared));
        let work = self.costs.of(Step::Scan { source, visited, descents, compared });
        // Of several predicates, a later one sees only the rows that are left.
        let judged = if filter.len() > 1 { (visited * output.rows.min(visited)).sqrt() } else { visited };
        let total = work.total + self.cost_of_calls(judged, &filter) + switched(is_on);
        let are_single =
            matched.bounds.equal.iter().flat_map(|it| std::iter::repeat_n(it.is_single(), it.width()));
        let constant: Vec<ColumnId> =
            keys.iter().zip(are_single).filter(|it| it.1).map(|it| it.0.0).collect();
        // Ascending keys have NULLs last, descending ones first; backwards turns both round.
        let key = |&(column, descending): &KeyPart| LogicalKey {
            column,
            descending: descending != reverse,
            nulls_first: descending != reverse,
        };
        let order = keys.iter().filter(|it| !constant.contains(&it.0)).map(key).collect();
        let ids: Vec<ColumnId> = columns.iter().map(|it| it.1).filter(|id| used.contains(*id)).collect();
        Path {
            rows: output.rows,
            width: self.width(&ids),
            startup: work.startup + switched(is_on),
            total,
            order,
            constant,
            op: PathOp::Access(Box::new(Access {
                table: table.clone(),
                columns: columns.to_vec(),
                index,
                bounds: matched.bounds.clone(),
                filter,
                reverse,
                covering,
                estimates: Estimates {
                    visited,
                    output: output.basis.clone(),
                    entries: entries.basis.clone(),
                },
            })),
        }
    }

    /// Whether all columns that are looked at are in the index entry, in a form that gives their very values back
    /// (an unconstrained numeric loses its display scale in a key, a float the sign of zero). One such column spoils the
    /// whole entry: what follows it is not read either.
    fn covers(
        &self,
        table: &Table,
        index: Option<usize>,
        columns: &[(usize, ColumnId)],
        filter: &[Expr],
        used: &ColumnSet,
    ) -> bool {
        let Some(index) = index else { return false };
        let entry = &table.indexes[index].columns;
        entry.iter().all(|it| encode::is_invertible(table.columns[it.ordinal].ty))
            && columns
                .iter()
                .filter(|(_, id)| is_needed(*id, filter, used))
                .all(|(ordinal, _)| *ordinal == ROW_KEY || entry.iter().any(|it| it.ordinal == *ordinal))
    }
}

impl Path {
    fn is_covering(&self) -> bool {
        matches!(&self.op, PathOp::Access(access) if access.covering)
    }
}

/// Whether the filter or anything above it looks at a column.
fn is_needed(id: ColumnId, filter: &[Expr], used: &ColumnSet) -> bool {
    used.contains(id) || filter.iter().any(|predicate| !predicate.columns_all(|other| other != id))
}

/// What a covering scan decodes: the columns of the key up to the last one that is needed.
fn decoded_values(
    table: &Table,
    index: usize,
    columns: &[(usize, ColumnId)],
    filter: &[Expr],
    used: &ColumnSet,
) -> Operands {
    let key = &table.indexes[index].columns;
    let needed = columns.iter().filter(|(_, id)| is_needed(*id, filter, used));
    let places = needed.filter_map(|(ordinal, _)| key.iter().position(|part| part.ordinal == *ordinal));
    let count = places.max().map_or(0, |last| last + 1);
    let mut decoded = Operands::default();
    key[..count].iter().for_each(|part| decoded.add(table.columns[part.ordinal].ty));
    decoded
}

/// A disjunction takes as long as its arms together.
fn add_comparisons(predicate: &Expr, compared: &mut Operands) {
    match predicate {
        Expr::And(parts) | Expr::Or(parts) => parts.iter().for_each(|part| add_comparisons(part, compared)),
        Expr::Call { function, args, .. } if function.comparison().is_some() => compared.add(args[0].ty()),
        _ => compared.fixed += 1,
    }
}

pub(super) fn correlation(table: &Table, ordinal: usize) -> f64 {
    let statistics = table.statistics.as_ref().and_then(|it| it.columns.get(ordinal));
    statistics.map_or(0.0, |it| it.correlation.abs().min(1.0))
}

/// Rows that one lookup by the first `count` key columns gives.
pub(super) fn rows_per_lookup(table: &Table, keys: &[KeyColumn], count: usize, unique: bool) -> f64 {
    let rows = table_rows(table);
    if unique && count == keys.len() {
        return 1.0;
    }
    let ordinals: Vec<usize> = keys.iter().take(count).map(|it| it.0).collect();
    (rows / distinct_tuples(table, &ordinals).max(1.0)).max(1.0)
}

/// Keeps what is best at something.
pub(super) fn prune(paths: Vec<Rc<Path>>, wanted: &Wanted) -> Vec<Rc<Path>> {
    let mut kept: Vec<Rc<Path>> = Vec::with_capacity(paths.len());
    for path in paths {
        let ordered = |it: &Path| {
            (it.sorted_prefix(&wanted.order, |_| true), it.sorted_prefix(&wanted.order, |_| false))
        };
        let beats =
            |a: &Path, b: &Path| a.total <= b.total && a.startup <= b.startup && ordered(a) >= ordered(b);
        if kept.iter().any(|it| beats(it, &path)) {
            continue;
        }
        kept.retain(|it| !beats(&path, it));
        kept.push(path);
    }
    kept
}
