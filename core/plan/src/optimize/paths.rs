//! Candidate plans of a node with their costs. Of each node a few are kept: the cheapest, the cheapest that comes in the
//! wanted order, the one that gives its first rows soonest.

use super::access::Access;
use super::corrected::JoinBasis;
use super::cost::{CostModel, Size, Step};
use super::parameters::Parameters;
use super::statistics::Tables;
use super::{ColumnSet, Planner, Wanted};
use crate::JoinKind;
use crate::logical::{ColumnId, LockRows, Logical, LogicalKey};
use crate::virtual_table::VirtualTable;
use crate::{Series, SeriesCall};
use orrery_expr::{AggregateCall, Expr, WindowCall};
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use std::rc::Rc;
use std::sync::Arc;

/// A candidate.
#[derive(Debug)]
pub(super) struct Path {
    pub(super) op: PathOp,
    pub(super) rows: f64,
    /// Bytes of a row, about.
    pub(super) width: f64,
    /// Cost until the first row.
    pub(super) startup: f64,
    /// Cost of all rows.
    pub(super) total: f64,
    /// The order its rows come in.
    pub(super) order: Vec<LogicalKey>,
    /// Columns that have one value in all rows: they do not count in an order.
    pub(super) constant: Vec<ColumnId>,
}

/// What a candidate does; [`super::emit`] makes the operator of it.
#[derive(Debug)]
pub(super) enum PathOp {
    Access(Box<Access>),
    Values {
        columns: Vec<ColumnId>,
        rows: Vec<Vec<Expr>>,
    },
    Series {
        series: Series,
        columns: Vec<ColumnId>,
    },
    VirtualScan {
        source: VirtualTable,
        columns: Vec<ColumnId>,
    },
    Filter {
        input: Rc<Path>,
        predicates: Vec<Expr>,
    },
    Extend {
        input: Rc<Path>,
        exprs: Vec<(ColumnId, Expr)>,
    },
    Equi(EquiJoin),
    Loop {
        left: Rc<Path>,
        right: Rc<Path>,
        kind: JoinKind,
        on: Vec<Expr>,
        basis: Option<JoinBasis>,
    },
    Apply {
        left: Rc<Path>,
        right: Rc<Path>,
        kind: JoinKind,
        on: Vec<Expr>,
        args: Vec<(usize, Expr)>,
    },
    Window {
        input: Rc<Path>,
        partition: Vec<ColumnId>,
        order: Vec<LogicalKey>,
        calls: Vec<(ColumnId, WindowCall)>,
        row_limit: Option<u64>,
        is_hashed: bool,
    },
    Recursive {
        anchor: (Rc<Path>, Vec<ColumnId>),
        step: (Rc<Path>, Vec<ColumnId>),
        columns: Vec<ColumnId>,
        working: usize,
        distinct: Option<usize>,
    },
    With {
        shared: (Rc<Path>, Vec<ColumnId>),
        body: (Rc<Path>, Vec<ColumnId>),
        columns: Vec<ColumnId>,
        working: usize,
    },
    Working {
        working: usize,
        columns: Vec<ColumnId>,
    },
    Lookup(Lookup),
    Aggregate {
        input: Rc<Path>,
        groups: Vec<(ColumnId, Expr)>,
        aggregates: Vec<(ColumnId, AggregateCall)>,
        sorted: bool,
    },
    Sort {
        input: Rc<Path>,
        keys: Vec<LogicalKey>,
        limit: Option<u64>,
        presorted: usize,
    },
    LockRows {
        input: Rc<Path>,
        rows: LockRows,
        recheck: Option<Expr>,
    },
    Limit {
        input: Rc<Path>,
        limit: Option<Expr>,
        offset: Option<Expr>,
    },
    Distinct {
        input: Rc<Path>,
        columns: Vec<ColumnId>,
    },
    Append {
        inputs: Vec<(Rc<Path>, Vec<ColumnId>)>,
        columns: Vec<ColumnId>,
    },
}

/// Rows that a step of a recursion is reckoned to start from.
const WORKING_ROWS: f64 = 100.0;

/// A join by equal keys: with a hash table, or of sides that come sorted.
#[derive(Debug)]
pub(super) struct EquiJoin {
    pub(super) left: Rc<Path>,
    pub(super) right: Rc<Path>,
    pub(super) keys: Vec<(Expr, Expr)>,
    pub(super) kind: JoinKind,
    pub(super) residual: Vec<Expr>,
    pub(super) sorted: bool,
    pub(super) basis: Option<JoinBasis>,
}

/// An index join.
#[derive(Debug)]
pub(super) struct Lookup {
    pub(super) outer: Rc<Path>,
    pub(super) table: Arc<Table>,
    pub(super) columns: Vec<(usize, ColumnId)>,
    pub(super) index: Option<usize>,
    pub(super) keys: Vec<Expr>,
    pub(super) kind: JoinKind,
    pub(super) residual: Vec<Expr>,
    /// Inner rows that are found, before `residual`.
    pub(super) visited: f64,
    pub(super) basis: Option<JoinBasis>,
}

impl Path {
    /// Cost of the first `rows` rows.
    pub(super) fn cost_of(&self, rows: Option<f64>) -> f64 {
        match rows {
            Some(rows) if rows < self.rows => {
                self.startup + (self.total - self.startup) * rows / self.rows.max(1.0)
            }
            _ => self.total,
        }
    }

    /// What it gives.
    pub(super) fn size(&self) -> Size {
        Size { rows: self.rows, width: self.width }
    }

    /// By how many of the first keys its rows are sorted. Constant columns alone are no partial order.
    pub(super) fn sorted_prefix(&self, keys: &[LogicalKey], is_not_null: impl Fn(ColumnId) -> bool) -> usize {
        let mut own = self.order.iter();
        let is_constant = |key: &LogicalKey| self.constant.contains(&key.column);
        let is_next = |key: &&LogicalKey| {
            is_constant(key)
                || own.next().is_some_and(|it| {
                    it.column == key.column
                        && it.descending == key.descending
                        && (it.nulls_first == key.nulls_first || is_not_null(key.column))
                })
        };
        let count = keys.iter().take_while(is_next).count();
        if count < keys.len() && keys[..count].iter().all(is_constant) { 0 } else { count }
    }

    /// The rows of several candidates over the same columns, one after the other.
    pub(super) fn concatenation(inputs: Vec<Rc<Path>>, columns: Vec<ColumnId>) -> Path {
        Path {
            rows: inputs.iter().map(|it| it.rows).sum(),
            width: inputs[0].width,
            startup: inputs.iter().map(|it| it.startup).sum(),
            total: inputs.iter().map(|it| it.total).sum(),
            order: Vec::new(),
            constant: Vec::new(),
            op: PathOp::Append {
                inputs: inputs.into_iter().map(|it| (it, columns.clone())).collect(),
                columns,
            },
        }
    }
}

/// The best candidate for someone who takes `rows` rows (`None`: all).
pub(super) fn cheapest(paths: &[Rc<Path>], rows: Option<f64>) -> Rc<Path> {
    let mut best = &paths[0];
    for path in &paths[1..] {
        if path.cost_of(rows) < best.cost_of(rows) {
            best = path;
        }
    }
    best.clone()
}

impl Planner {
    /// Candidates of a node; never none.
    pub(super) fn paths(&self, node: &Logical, wanted: &Wanted, used: &ColumnSet) -> Vec<Rc<Path>> {
        match node {
            Logical::Scan { table, columns } => self.access_paths(table, columns, &[], wanted, used),
            Logical::Filter { input, predicates } => match &**input {
                Logical::Scan { table, columns } if !predicates.iter().any(Expr::has_correlated) => {
                    self.access_paths(table, columns, predicates, wanted, used)
                }
                Logical::Scan { table, columns } => {
                    let (above, own): (Vec<Expr>, Vec<Expr>) =
                        predicates.iter().cloned().partition(Expr::has_correlated);
                    let share = self.selectivity(&above, &Tables::of(input, self));
                    let inner = Wanted { row_count: None, ..wanted.clone() };
                    let inputs = self.access_paths(table, columns, &own, &inner, used);
                    inputs.into_iter().map(|input| self.filter_path(input, above.clone(), share)).collect()
                }
                other => {
                    let tables = Tables::of(other, self);
                    let share = self.selectivity(predicates, &tables);
                    let inner = Wanted { row_count: None, ..wanted.clone() };
                    let inputs = self.paths(other, &inner, used);
                    inputs
                        .into_iter()
                        .map(|input| self.filter_path(input, predicates.clone(), share))
                        .collect()
                }
            },
            Logical::Extend { input, exprs } => self.extend_paths(input, exprs, wanted, used),
            Logical::Join { kind: JoinKind::Inner, .. } => self.inner_join(node, wanted, used),
            Logical::Join { left, right, kind: JoinKind::Semi, on } => {
                let mut paths = self.outer_join(left, right, JoinKind::Semi, on, wanted, used);
                if let Some(other) = self.as_inner(left, right, on) {
                    paths.extend(self.paths(&other, wanted, used));
                    paths = super::access::prune(paths, wanted);
                }
                paths
            }
            Logical::Join { left, right, kind, on } => self.outer_join(left, right, *kind, on, wanted, used),
            Logical::Apply { left, right, kind, on, args } => {
                self.apply_paths((left, right), *kind, on, args, wanted, used)
            }
            Logical::Window { input, partition, order, calls, row_limit } => {
                self.window_paths(input, (partition, order), calls, *row_limit, wanted, used)
            }
            Logical::Recursive { anchor, step, columns, working, distinct } => {
                vec![self.recursive_path(anchor, step, columns, *working, *distinct, used)]
            }
            Logical::With { shared, body, columns, working } => {
                vec![self.with_path([shared, body], columns, *working, used)]
            }
            Logical::Working { working, columns } => {
                let op = PathOp::Working { working: *working, columns: columns.clone() };
                vec![Rc::new(Path { op, rows: WORKING_ROWS, ..self.values_path(columns, &[]) })]
            }
            Logical::Values { columns, rows } => vec![Rc::new(self.values_path(columns, rows))],
            Logical::VirtualScan { source, columns } => {
                let op = PathOp::VirtualScan { source: source.clone(), columns: columns.clone() };
                let rows = source.row_estimate();
                vec![Rc::new(Path {
                    op,
                    rows,
                    total: self.costs.of(Step::Emit { rows }).total,
                    ..self.values_path(columns, &[])
                })]
            }
            Logical::Series { series, columns } => {
                vec![Rc::new(series_path(self.costs, &self.parameters, series, columns))]
            }
            Logical::Aggregate { input, groups, aggregates } => {
                self.aggregate_paths(input, groups, aggregates, wanted, used)
            }
            Logical::Sort { input, keys } => self.sort_paths(input, keys, wanted, used),
            Logical::Limit { input, limit, offset } => self.limit_paths(input, limit, offset, wanted, used),
            Logical::LockRows { input, rows, recheck } => {
                vec![self.lock_path(input, rows, recheck, wanted, used)]
            }
            Logical::Distinct { input, columns } => self.distinct_paths(input, columns, wanted, used),
            Logical::Append { inputs, columns, .. } => {
                // Few rows are taken of each, if few are taken in all.
                let rows = wanted.row_count.filter(|_| wanted.order.is_empty());
                let below = Wanted { row_count: rows, ..Wanted::default() };
                let inputs = inputs
                    .iter()
                    .map(|(input, own)| (cheapest(&self.paths(input, &below, used), rows), own.clone()));
                let inputs: Vec<(Rc<Path>, Vec<ColumnId>)> = inputs.collect();
                let sum = |f: fn(&Path) -> f64| inputs.iter().map(|it| f(&it.0)).sum::<f64>();
                let path = Path {
                    rows: sum(|it| it.rows),
                    width: self.width(columns),
                    startup: inputs.first().map_or(0.0, |it| it.0.startup),
                    total: sum(|it| it.total),
                    order: Vec::new(),
                    constant: Vec::new(),
                    op: PathOp::Append { inputs, columns: columns.clone() },
                };
                vec![Rc::new(path)]
            }
        }
    }

    /// A semi join by equalities as an inner join with the distinct values: the other side may then be looked up in.
    fn as_inner(&self, left: &Logical, right: &Logical, on: &[Expr]) -> Option<Logical> {
        fn has_semi(node: &Logical) -> bool {
            matches!(node, Logical::Join { kind: JoinKind::Semi, .. })
                || node.inputs().into_iter().any(has_semi)
        }
        let inner = ColumnSet::of(right.columns());
        let mut columns = Vec::with_capacity(on.len());
        for condition in on {
            let Expr::Call { function, args, .. } = condition else { return None };
            let [a, b] = args.as_slice() else { return None };
            let outside = |it: &Expr| it.has_columns() && it.columns_all(|id| !inner.contains(id));
            let id = match (a, b) {
                (a, Expr::Column { id, .. }) if inner.contains(*id) && outside(a) => *id,
                (Expr::Column { id, .. }, b) if inner.contains(*id) && outside(b) => *id,
                _ => return None,
            };
            if !function.is_equality() || condition.has_correlated() {
                return None;
            }
            if !columns.contains(&id) {
                columns.push(id);
            }
        }
        // Each would be planned twice: keep that from multiplying.
        if columns.is_empty() || has_semi(left) || has_semi(right) {
            return None;
        }
        let right = Box::new(Logical::Distinct { input: Box::new(right.clone()), columns });
        Some(Logical::Join { left: Box::new(left.clone()), right, kind: JoinKind::Inner, on: on.to_vec() })
    }

    fn with_path(
        &self,
        inputs: [&(Logical, Vec<ColumnId>); 2],
        columns: &[ColumnId],
        working: usize,
        used: &ColumnSet,
    ) -> Rc<Path> {
        let [(shared, shared_output), (body, body_output)] = inputs.map(|(input, output)| {
            (cheapest(&self.paths(input, &Wanted::default(), used), None), output.clone())
        });
        Rc::new(Path {
            rows: body.rows,
            width: self.width(columns),
            startup: shared.startup + body.startup,
            total: shared.total + body.total,
            order: Vec::new(),
            constant: Vec::new(),
            op: PathOp::With {
                shared: (shared, shared_output),
                body: (body, body_output),
                columns: columns.to_vec(),
                working,
            },
        })
    }

    fn recursive_path(
        &self,
        anchor: &(Logical, Vec<ColumnId>),
        step: &(Logical, Vec<ColumnId>),
        columns: &[ColumnId],
        working: usize,
        distinct: Option<usize>,
        used: &ColumnSet,
    ) -> Rc<Path> {
        let best = |part: &(Logical, Vec<ColumnId>)| {
            (cheapest(&self.paths(&part.0, &Wanted::default(), used), None), part.1.clone())
        };
        let (anchor, step) = (best(anchor), best(step));
        // As PostgreSQL guesses: ten rounds.
        let rows = anchor.0.rows + 10.0 * step.0.rows;
        Rc::new(Path {
            rows,
            width: self.width(columns),
            startup: anchor.0.startup,
            total: anchor.0.total + 10.0 * step.0.total + self.costs.of(Step::Emit { rows }).total,
            order: Vec::new(),
            constant: Vec::new(),
            op: PathOp::Recursive { anchor, step, columns: columns.to_vec(), working, distinct },
        })
    }

    fn apply_paths(
        &self,
        (left, right): (&Logical, &Logical),
        kind: JoinKind,
        on: &[Expr],
        args: &[(usize, Expr)],
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Vec<Rc<Path>> {
        let mut tables = Tables::of(left, self);
        tables.add(right, self);
        let share = self.selectivity(on, &tables);
        let inner = cheapest(&self.paths(right, &Wanted::default(), used), None);
        let outers = self.paths(left, &Wanted { row_count: None, ..wanted.clone() }, used);
        outers
            .iter()
            .map(|outer| {
                let matches = (outer.rows * inner.rows * share).max(1.0);
                let rows = if kind == JoinKind::Left { matches.max(outer.rows) } else { matches };
                Rc::new(self.apply_path((outer, &inner), kind, on, args, rows))
            })
            .collect()
    }

    pub(super) fn apply_path(
        &self,
        (outer, inner): (&Rc<Path>, &Rc<Path>),
        kind: JoinKind,
        on: &[Expr],
        args: &[(usize, Expr)],
        rows: f64,
    ) -> Path {
        let work = self.costs.of(Step::Apply { outer: outer.rows, run: inner.total, rows });
        Path {
            rows,
            width: super::join::output_width(outer, inner, kind),
            startup: outer.startup + inner.startup,
            total: outer.total + work.total,
            // Rows without a match come after the rest of their batch.
            order: if kind == JoinKind::Left { Vec::new() } else { outer.order.clone() },
            constant: outer.constant.clone(),
            op: PathOp::Apply {
                left: outer.clone(),
                right: inner.clone(),
                kind,
                on: on.to_vec(),
                args: args.to_vec(),
            },
        }
    }

    /// What the functions in the expressions cost for so many rows, beyond the simple operators that a step includes.
    pub(super) fn cost_of_calls<'a>(&self, rows: f64, exprs: impl IntoIterator<Item = &'a Expr>) -> f64 {
        let nanos: u32 =
            exprs.into_iter().map(|expr| self.hidden.price_of(expr)).fold(0, u32::saturating_add);
        self.costs.of(Step::Call { nanos: rows * f64::from(nanos) }).total
    }

    pub(super) fn width(&self, columns: &[ColumnId]) -> f64 {
        columns.iter().map(|id| crate::optimize::width_of(self.columns[*id].ty)).sum()
    }

    pub(super) fn filter_path(&self, input: Rc<Path>, predicates: Vec<Expr>, share: f64) -> Rc<Path> {
        let work = self.costs.of(Step::Evaluate { rows: input.rows, exprs: predicates.len() });
        let calls = self.cost_of_calls(input.rows, &predicates);
        Rc::new(Path {
            rows: (input.rows * share).max(1.0),
            width: input.width,
            startup: input.startup,
            total: input.total + work.total + calls,
            order: input.order.clone(),
            constant: input.constant.clone(),
            op: PathOp::Filter {
                input,
                predicates: predicates.iter().map(|it| self.hidden.restored(it)).collect(),
            },
        })
    }

    /// An index on an expression gives the order of a column that computes it.
    fn extend_paths(
        &self,
        input: &Logical,
        exprs: &[(ColumnId, Expr)],
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Vec<Rc<Path>> {
        let source = |id| {
            exprs
                .iter()
                .find(|it| it.0 == id)
                .filter(|_| !self.is_distance(id))
                .map_or(Some(id), |it| self.hidden.column_of(&it.1))
        };
        let order = wanted
            .order
            .iter()
            .map_while(|key| Some(LogicalKey { column: source(key.column)?, ..*key }))
            .collect();
        let renamed = |key: &LogicalKey| LogicalKey {
            column: wanted
                .order
                .iter()
                .find(|it| source(it.column) == Some(key.column))
                .unwrap_or(key)
                .column,
            ..*key
        };
        let inputs = self.paths(input, &Wanted { order, row_count: wanted.row_count }, used);
        inputs
            .into_iter()
            .map(|input| self.extend_path(input.order.iter().map(renamed).collect(), input, exprs))
            .collect()
    }

    fn extend_path(&self, order: Vec<LogicalKey>, input: Rc<Path>, exprs: &[(ColumnId, Expr)]) -> Rc<Path> {
        let ids: Vec<ColumnId> = exprs.iter().map(|it| it.0).collect();
        Rc::new(Path {
            rows: input.rows,
            width: input.width + self.width(&ids),
            startup: input.startup,
            total: input.total
                + self.costs.of(Step::Evaluate { rows: input.rows, exprs: exprs.len() }).total
                + self.cost_of_calls(input.rows, exprs.iter().map(|(_, expr)| expr)),
            order,
            constant: input.constant.clone(),
            op: PathOp::Extend { input, exprs: exprs.to_vec() },
        })
    }

    fn values_path(&self, columns: &[ColumnId], rows: &[Vec<Expr>]) -> Path {
        let count = rows.len() as f64;
        Path {
            rows: count,
            width: self.width(columns),
            startup: 0.0,
            total: self.costs.of(Step::Emit { rows: count }).total,
            order: Vec::new(),
            constant: Vec::new(),
            op: PathOp::Values { columns: columns.to_vec(), rows: rows.to_vec() },
        }
    }

    /// The order that is wanted is that of other columns: only how many rows are wanted counts below.
    fn lock_path(
        &self,
        input: &Logical,
        rows: &LockRows,
        recheck: &Option<Expr>,
        wanted: &Wanted,
        used: &ColumnSet,
    ) -> Rc<Path> {
        let mut used = used.clone();
        let places = Vec::from_iter(
            (0..rows.columns.len()).filter(|&place| rows.is_simple || used.contains(rows.columns[place])),
        );
        let (read, _) = rows.inputs_for(&places);
        read.into_iter().for_each(|id| used.insert(id));
        // Locking may skip rows, so a sort below must keep them all.
        let best = cheapest(&self.paths(input, &Wanted::default(), &used), wanted.row_count);
        Rc::new(Path {
            rows: best.rows,
            width: best.width,
            startup: best.startup,
            total: best.total + self.costs.of(Step::Emit { rows: best.rows }).total,
            order: Vec::new(),
            constant: Vec::new(),
            op: PathOp::LockRows { input: best, rows: rows.clone(), recheck: recheck.clone() },
        })
    }
}

fn series_rows(SeriesCall { function, args, .. }: &SeriesCall) -> f64 {
    let whole = |expr: &Expr| match expr {
        Expr::Literal { value: Datum::Int4(value), .. } => Some(f64::from(*value)),
        Expr::Literal { value: Datum::Int8(value), .. } => Some(*value as f64),
        _ => None,
    };
    let step = args.get(2).map_or(Some(1.0), whole).filter(|step| *step != 0.0);
    match (function, &args[..]) {
        // What an array or a text is taken apart into.
        (Some(_), _) => 10.0,
        (None, [first, last, ..]) => match (whole(first), whole(last), step) {
            (Some(first), Some(last), Some(step)) => ((last - first) / step + 1.0).max(1.0).trunc(),
            _ => 1000.0,
        },
        _ => 1000.0,
    }
}

fn series_path(
    costs: &dyn CostModel,
    parameters: &Parameters,
    series: &Series,
    columns: &[ColumnId],
) -> Path {
    let rows_of = |call: &SeriesCall| {
        let element_count = call.unnested().and_then(|array| parameters.element_count(array));
        element_count.map_or_else(|| series_rows(call), |count| count as f64)
    };
    let rows = series.calls.iter().map(rows_of).fold(1.0, f64::max);
    Path {
        rows,
        width: 8.0 * columns.len() as f64,
        startup: 0.0,
        total: costs.of(Step::Emit { rows }).total,
        order: Vec::new(),
        constant: Vec::new(),
        op: PathOp::Series { series: series.clone(), columns: columns.to_vec() },
    }
}
