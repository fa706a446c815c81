//! From what is asked for to how: subqueries become joins ([`unnest`]) or answer for many rows at once ([`batched`]), rules over the logical plan ([`rules`]), then a choice by cost among access paths, join
//! orders and join methods ([`paths`], [`access`], [`join`]), then the physical plan ([`emit`]). What self-tuning has to say comes
//! as a [`Guide`].
//!
//! Deterministic (L2): costs are sums and products of plain `f64` (no transcendental function but `log2` of row counts,
//! from a table of integer logarithms), and ties go to the candidate made first.

mod access;
mod barriers;
mod batched;
mod bounds;
mod conditions;
mod corrected;
pub mod cost;
mod demands;
mod disjunct;
mod eager_aggregation;
mod emit;
mod file_filters;
mod fingerprint;
mod gathered;
mod grouping;
mod guarded_estimates;
mod guide;
mod hidden;
mod join;
mod join_graph;
mod late_fetch;
mod limits;
mod lookup;
mod merge;
mod nearest;
mod nullness;
mod ordering;
mod parallel;
mod parameters;
mod partial;
mod partitions;
mod paths;
pub mod pruning;
mod reduced_aggregates;
mod rules;
mod runtime_filters;
mod search;
mod simplify;
mod spatial;
mod statistics;
mod steering;
mod union;
mod unique;
mod unnest;
mod unread;

use crate::logical::{ColumnId, ColumnInfo, Logical, LogicalKey, Query, Statement};
use crate::nodes::node_count;
pub use unnest::substituted;

use crate::nodes::splits_batches;
use crate::{Demand, Outline, Plan, Reasons};
use cost::CostModel;
pub use file_filters::file_condition;
pub use guide::{Guide, is_large};
use orrery_base::{Result, TreeId};
use orrery_expr::Expr;
use orrery_types::SqlType;
pub use parameters::ParameterGuard;
pub use rules::stays_small;
use std::sync::Arc;
use steering::Steering;

/// What the binder hands over beside the query itself.
#[derive(Clone)]
pub struct Input {
    /// Columns, subqueries, tables.
    pub statement: Statement,
    /// Types of `$1…`.
    pub param_types: Vec<SqlType>,
    /// What plans may be made of.
    pub methods: Methods,
    /// What their steps cost.
    pub costs: &'static dyn CostModel,
    pub guide: Guide,
    pub governor: Arc<orrery_base::Governor>,
}

/// What plans may be made of: PostgreSQL's `enable_` settings (ch. 20.7.1). What is switched off is still taken where there
/// is no other way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Methods {
    /// `enable_hashjoin`
    pub hash_join: bool,
    /// `enable_mergejoin`
    pub merge_join: bool,
    /// `enable_nestloop`, with an index inside or without
    pub nested_loop: bool,
    /// `enable_indexscan`: by a secondary index, or by bounds of the primary key
    pub index_scan: bool,
    /// `enable_seqscan`: a whole table's tree
    pub seq_scan: bool,
    /// `enable_hashagg`
    pub hash_aggregate: bool,
    /// `enable_sort`
    pub sort: bool,
    /// `orrery.decorrelate`: subqueries become joins where a rule allows it
    pub decorrelate: bool,
    /// `orrery.inline_functions`: the bodies of SQL functions take the place of their calls
    pub inline_functions: bool,
    /// `max_parallel_workers_per_gather` is above 0
    pub parallel: bool,
    /// `orrery.plan_for_many`: what pays for many rows only is done for few, too. For tests.
    pub for_many: bool,
}

impl Default for Methods {
    fn default() -> Self {
        Methods {
            hash_join: true,
            merge_join: true,
            nested_loop: true,
            index_scan: true,
            seq_scan: true,
            hash_aggregate: true,
            sort: true,
            decorrelate: true,
            inline_functions: true,
            parallel: true,
            for_many: false,
        }
    }
}

/// Plans a query and the subqueries it uses.
pub fn plan(input: Input, query: Query) -> Result<Arc<Plan>> {
    crate::height::check_with_subqueries(&query, &input.statement.subqueries)?;
    guide::choose(input, query).map(Arc::new)
}

/// The cheapest plan that the steering allows.
fn steered(input: Input, mut query: Query, steering: Steering) -> Result<Plan> {
    let Input { statement, param_types, methods, costs, mut guide, governor } = input;
    let Statement { mut columns, mut subqueries, tables, sequences, hidden } = statement;
    let output_types = query.output.iter().map(|&id| columns[id].logical_type()).collect();
    guide.records_bases &= tables.iter().any(|table| is_large(table));
    let mut scanned = Vec::new();
    subqueries.iter().chain([&query]).for_each(|it| add_scanned(&it.root, &columns, &mut scanned));
    let [has_effects, uses_shared_state, calls_volatile_routine] =
        [Expr::has_effect, Expr::uses_shared_state, Expr::is_volatile_routine]
            .map(|mut test| subqueries.iter().chain([&query]).any(|it| it.root.any_expr(&mut test)));
    let first_free_param = first_free_param(subqueries.iter().chain([&query]), param_types.len());
    let peeks =
        methods.for_many || tables.iter().map(|it| it.assumed_rows()).sum::<u64>() > guide::SMALL_ROW_COUNT;
    let mut parameters = parameters::Parameters {
        count: if peeks { param_types.len() } else { 0 },
        values: guide.values.clone(),
        clock: parameters::Clock { now: guide.now, zone: guide.zone },
        guards: Default::default(),
    };
    for query in subqueries.iter_mut().chain([&mut query]) {
        parameters.fold_conditions(&mut query.root);
        limits::postpone_subqueries(&mut query.root);
    }
    let mut batched = Vec::new();
    if methods.decorrelate {
        batched = unnest::statement(&mut columns, &mut subqueries, &mut query, costs, &mut parameters);
        gathered::lift(&mut query.root, &mut subqueries);
    }
    let hidden = hidden::Hidden::new(hidden);
    let mut planner = Planner {
        methods,
        hidden,
        guide,
        steering,
        scanned,
        parameters,
        first_free_param,
        ..Planner::new(columns, costs)
    };
    let mut planned = Vec::with_capacity(subqueries.len());
    for subquery in subqueries {
        governor.check()?;
        planned.push(planner.query(subquery));
    }
    let mut root = planner.query(query);
    governor.check()?;
    // A routine that runs statements could change the table between the scan and the fetch.
    if !has_effects {
        planned
            .iter_mut()
            .chain([&mut root])
            .for_each(|tree| late_fetch::add(tree, &tables, methods.for_many));
    }
    planned.iter_mut().chain([&mut root]).for_each(unread::mark);
    if methods.parallel {
        planned.iter_mut().chain([&mut root]).for_each(|it| parallel::mark(it, methods.for_many));
    }

    let mut tables = tables;
    tables.sort_by(|a, b| a.name.cmp(&b.name));
    tables.dedup_by(|a, b| a.id == b.id);
    let (mut runtime_filters, mut number) = (Vec::new(), 0);
    for node in [&root].into_iter().chain(&planned) {
        runtime_filters::find(node, number, methods.for_many, &mut runtime_filters);
        number += node_count(node);
    }
    let splits_batches = planned.iter().chain([&root]).any(splits_batches);
    let subqueries = planned;
    let reasons =
        Reasons { outline: Outline::new(planner.choices), demands: planner.demands, ..Reasons::default() };
    Ok(Plan {
        root,
        output_types,
        subqueries,
        param_types,
        tables,
        sequences,
        batched,
        runtime_filters,
        splits_batches,
        has_effects,
        uses_shared_state,
        calls_volatile_routine,
        reasons,
        guards: planner.parameters.guards.into_inner(),
    })
}

/// See [`Planner::first_free_param`].
fn first_free_param<'a>(queries: impl Iterator<Item = &'a Query>, mut count: usize) -> usize {
    for query in queries {
        query.root.any_expr(&mut |expr| {
            if let Expr::Param { index, .. } = expr {
                count = count.max(index + 1);
            }
            false
        });
    }
    count
}

/// See [`Planner::scanned`].
fn add_scanned(node: &Logical, all_columns: &[ColumnInfo], scanned: &mut Vec<(TreeId, usize)>) {
    if let Logical::Scan { table, columns } = node {
        scanned.extend(columns.iter().find_map(|it| all_columns[it.1].origin).map(|it| (table.id, it.0)));
    }
    node.inputs().into_iter().for_each(|input| add_scanned(input, all_columns, scanned));
}

/// What planning looks at beside the tree.
struct Planner {
    columns: Vec<ColumnInfo>,
    methods: Methods,
    costs: &'static dyn CostModel,
    hidden: hidden::Hidden,
    guide: Guide,
    steering: Steering,
    parameters: parameters::Parameters,
    /// Parameters from this number on are free for parameterized scans.
    first_free_param: usize,
    /// The tables that the statement reads, each with its occurrence.
    scanned: Vec<(TreeId, usize)>,
    /// Of the queries that were planned so far.
    choices: Vec<u64>,
    /// Likewise.
    demands: Vec<Demand>,
    /// The distances by which the sorts that are being planned would like their rows, by their columns.
    distances: std::cell::RefCell<std::collections::BTreeMap<ColumnId, crate::Nearest>>,
}

/// What the parent would like: rows in this order, and how many of them it will take.
#[derive(Clone, Default)]
struct Wanted {
    order: Vec<LogicalKey>,
    row_count: Option<f64>,
}

/// A set of columns.
#[derive(Clone, Default)]
struct ColumnSet(Vec<u64>);

impl ColumnSet {
    fn insert(&mut self, id: ColumnId) {
        let word = id / 64;
        if self.0.len() <= word {
            self.0.resize(word + 1, 0);
        }
        self.0[word] |= 1 << (id % 64);
    }

    fn contains(&self, id: ColumnId) -> bool {
        self.0.get(id / 64).is_some_and(|word| word >> (id % 64) & 1 == 1)
    }

    fn of(ids: impl IntoIterator<Item = ColumnId>) -> Self {
        let mut set = ColumnSet::default();
        ids.into_iter().for_each(|id| set.insert(id));
        set
    }
}

impl Planner {
    /// One that is told nothing else.
    fn new(columns: Vec<ColumnInfo>, costs: &'static dyn CostModel) -> Self {
        let (methods, hidden, guide, steering, scanned, choices, demands) = Default::default();
        let (parameters, first_free_param) = Default::default();
        Planner {
            columns,
            methods,
            costs,
            hidden,
            guide,
            steering,
            parameters,
            first_free_param,
            scanned,
            choices,
            demands,
            distances: Default::default(),
        }
    }

    fn query(&mut self, query: Query) -> crate::PlanNode {
        let Query { mut root, output, fields } = query;
        simplify::tree(&mut root);
        let mut root = rules::push_down(root, Vec::new());
        barriers::remove_idle(&mut root, false);
        unique::remove_joins(&mut root, &mut ColumnSet::of(output.iter().copied()));
        self.push_distances_down(&mut root);
        limits::push_down(&mut root, &self.parameters);
        let used = |root: &Logical| {
            let mut used = ColumnSet::of(output.iter().copied());
            rules::used_columns(root, &mut used);
            used
        };
        if self.guide.lists_demands {
            self.demands.extend(self.demands(&root, &used(&root)));
        }
        self.hidden.put_in(&mut root, &self.parameters);
        self.parameters.guard_estimates(&root);
        let read = used(&root);
        self.reduce_aggregates(&mut root, &read);
        self.group_early(&mut root);
        let paths = self.paths(&root, &Wanted::default(), &used(&root));
        let best = paths::cheapest(&paths, None);
        let mut choices = std::mem::take(&mut self.choices);
        self.choices(&best, &mut choices);
        self.choices = choices;
        self.emit_output(&best, &output, fields)
    }
}

/// Bytes a value takes, about.
pub(crate) fn width_of(ty: SqlType) -> f64 {
    match ty {
        SqlType::Bool => 1.0,
        SqlType::Int2 => 2.0,
        SqlType::Int4 | SqlType::Float4 | SqlType::Date => 4.0,
        SqlType::Int8
        | SqlType::Reg(_)
        | SqlType::Float8
        | SqlType::Timestamp
        | SqlType::Timestamptz
        | SqlType::Time => 8.0,
        SqlType::Decimal { .. } | SqlType::Interval | SqlType::Uuid => 16.0,
        _ => 32.0,
    }
}
