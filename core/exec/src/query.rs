//! The operator tree and the query that drives it. Each operator pulls batches from its inputs; nothing is computed
//! before the first [`Query::next`], and a dropped query stops at once.
//!
//! Invariant EXE1: what an operator gives depends on plan, data and budgets only, never on timing.

use super::catalog_scan::CatalogScan;
use super::correlated::Correlated;
use super::file_scan::FileReader;
use super::memory::{Memory, Reservation};
use super::methods::SearchScan;
use super::metrics::Counters;
use super::parallel::{Gather, Split, split_under};
use super::probe::Matcher;
use super::reads::Reads;
use super::runtime_filters::RuntimeFilters;
use super::small_batches::Pace;
use super::subquery::each_sequence;
use super::{
    Batch, ExecContext, SubqueryResults, aggregate, append, apply, distinct, filter, function_scan,
    hash_join, index, limit, lock_rows, merge_join, nested_loop, project, recursive, scan, system_view_scan,
    values, versions, window,
};
use crate::coalesce::Coalesce;
use crate::common_table::CommonTable;
use crate::nearest;
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use orrery_base::{BoxFuture, Cx, Error, Result, buggify};
use orrery_expr::Expr;
use orrery_expr::eval::sizes::is_wide;
use orrery_expr::functions::{EvalContext, SequencePool};
use orrery_plan::nodes::{inputs, node_count, own_exprs};
use orrery_plan::virtual_table::VirtualTable;
use orrery_plan::{Field, Op, Parallelism, Plan, PlanNode};
use orrery_types::SqlType;
use std::sync::Arc;

/// Gives batches until there are no more. After an error, or after `None`, it is not called again.
pub trait Operator: Send {
    /// The next batch; it may be empty. `None`: no more. Suspends for the disk and the budget.
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>>;

    /// Instead of the first [`Operator::next`]: operators whose rows, end to end, are this one's. It must be kept while they run, and has no
    /// rows any more. `None`: it cannot be cut, and gives its rows itself.
    fn split<'a>(&'a mut self, _cx: &'a Cx) -> Split<'a> {
        Box::pin(std::future::ready(Ok(None)))
    }

    /// A hint that from now on only some rows are of use. Each replaces the one before.
    fn narrow(&mut self, _cutoff: &Cutoff) {}

    /// A promise that all its rows will be asked for, unless the statement fails.
    fn expect_all_rows(&mut self) {}
}

/// The rows that may still come among the first of a sort, by a column that is stored as integers.
#[derive(Clone)]
pub struct Cutoff {
    pub column: usize,
    pub values: std::ops::RangeInclusive<i128>,
    pub keeps_nulls: bool,
}

/// A boxed operator.
pub type BoxOperator = Box<dyn Operator>;

/// What the operators of a run share.
pub struct Shared {
    /// The statement's context.
    pub context: ExecContext,
    /// Results of the subqueries.
    pub subqueries: Arc<SubqueryResults>,
    /// The correlated ones among them; `None`: there is no plan.
    pub correlated: Option<Arc<Correlated>>,
    /// Values reserved for `nextval`.
    pub sequences: Arc<SequencePool>,
    /// The budget.
    pub memory: Memory,
    /// The rows that came last in each recursion under way around here.
    pub working: Vec<(usize, Arc<Vec<Batch>>)>,
    /// Those of the enclosing [`Op::With`] nodes.
    pub common_tables: Vec<Arc<CommonTable>>,
    /// What joins have told scans.
    pub runtime_filters: Arc<RuntimeFilters>,
    /// The queries of the outer rows, for an exact search on the inner side of a dependent join.
    pub query_batch: Option<Arc<nearest::QueryBatch>>,
    /// As in the plan, or a parameter is wide.
    pub splits_batches: bool,
    /// Several operators have effects, so each row passes all of them before the next one starts.
    pub interleaves_effects: bool,
}

impl Shared {
    /// Whether an operator computes this for one row at a time.
    pub(crate) fn needs_single_rows(&self, expr: &Expr) -> bool {
        expr.needs_single_rows() || self.interleaves_effects && expr.any(&mut |it| it.has_effect())
    }

    /// For evaluating expressions.
    pub fn eval(&self) -> EvalContext<'_> {
        self.context.eval(&self.subqueries, &self.sequences)
    }
}

/// An operator's place: what it shares with the others, and its own counters.
#[derive(Clone)]
pub struct Place {
    /// Shared.
    pub shared: Arc<Shared>,
    /// Its own, when somebody counts.
    pub counters: Option<Arc<Counters>>,
    /// Its number in the plan.
    pub number: usize,
}

impl Place {
    pub(crate) fn new(shared: &Arc<Shared>, number: usize) -> Place {
        let counters = shared.context.metrics.as_ref().map(|metrics| metrics.node(number));
        Place { shared: shared.clone(), counters, number }
    }

    /// The node's operator, with its rows counted if the statement has metrics.
    pub(crate) fn measured(&self, operator: BoxOperator) -> BoxOperator {
        match &self.counters {
            Some(counters) => Box::new(Measured::new(operator, counters)),
            None => operator,
        }
    }

    /// For evaluating expressions.
    pub fn eval(&self) -> EvalContext<'_> {
        self.shared.eval()
    }

    /// The operator read so many rows or entries of a tree.
    pub fn scanned(&self, row_count: usize) {
        self.shared.context.environment.scanned(row_count as u64);
        if let Some(counters) = &self.counters {
            counters.scanned(row_count);
        }
    }

    /// An empty reservation of the operator's.
    pub fn reserve(&self) -> Reservation {
        self.shared.memory.reserve(self.counters.clone())
    }
}

/// A query under way.
pub struct Query {
    plan: Arc<Plan>,
    state: State,
    has_effects_above: bool,
    is_read_whole: bool,
}

#[allow(clippy::large_enum_variant, reason = "one a query, which a box would cost an allocation")]
enum State {
    /// Not begun.
    Opened(ExecContext),
    /// Under way.
    Running { root: BoxOperator, shared: Arc<Shared> },
    /// Ended, well or not.
    Ended,
}

impl Query {
    /// Nothing runs before the first [`Query::next`].
    pub fn open(plan: Arc<Plan>, context: ExecContext) -> Query {
        Query { plan, state: State::Opened(context), has_effects_above: false, is_read_whole: false }
    }

    /// See [`Operator::expect_all_rows`].
    pub fn read_whole(self) -> Query {
        Query { is_read_whole: true, ..self }
    }

    /// Says whether what the caller does with each row has effects.
    pub(crate) fn with_effects_above(self, has_effects_above: bool) -> Query {
        Query { has_effects_above, ..self }
    }

    /// The output columns.
    pub fn fields(&self) -> &[Field] {
        &self.plan.root.fields
    }

    /// Runs the subqueries and opens the operators, if that was not done yet. Gives what expressions outside the plan
    /// (assignments, RETURNING) are evaluated with.
    pub async fn start(&mut self, cx: &Cx) -> Result<Arc<Shared>> {
        self.start_with(cx, true).await
    }

    async fn start_with(&mut self, cx: &Cx, has_outer_exprs: bool) -> Result<Arc<Shared>> {
        if let State::Opened(_) = self.state {
            let State::Opened(context) = std::mem::replace(&mut self.state, State::Ended) else {
                return Err(Error::internal("a query changed its state under way"));
            };
            context.governor.set_deadline(cx.deadline());
            let (mut root, shared) =
                open(&self.plan, context, self.has_effects_above, has_outer_exprs, cx).await?;
            if self.is_read_whole {
                root.expect_all_rows();
            }
            self.state = State::Running { root, shared };
        }
        match &self.state {
            State::Running { shared, .. } => Ok(shared.clone()),
            _ => Err(Error::internal("a query was used after its end")),
        }
    }

    /// After [`Query::start`]: runs another tree of the same shape, with the subqueries' results so far.
    pub(crate) fn replace_root(&mut self, node: &PlanNode) -> Result<()> {
        if let State::Running { root, shared } = &mut self.state {
            *root = build(node, shared, 0)?;
        }
        Ok(())
    }

    /// After [`Query::start`]: the caller computes these over each batch, which is made small enough for their values.
    pub fn pace_for<'e>(&mut self, exprs: impl Iterator<Item = &'e Expr>) {
        self.state = match std::mem::replace(&mut self.state, State::Ended) {
            State::Running { root, shared } => {
                let mut pace = Pace::default();
                exprs.for_each(|expr| pace.add_width(expr, &shared));
                State::Running { root: pace.apply(root, &shared), shared }
            }
            other => other,
        };
    }

    /// The next batch, never empty; `None` at the end and ever after.
    pub fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            if matches!(self.state, State::Ended) {
                return Ok(None);
            }
            self.start_with(cx, false).await?;
            // Each wait for the disk renews the budget: work that waits often would never come to its end otherwise.
            cx.check_cancel()?;
            let outcome = self.pull(cx).await;
            if !matches!(outcome, Ok(Some(_))) {
                if let State::Running { shared, .. } = &self.state {
                    shared.context.environment.held(shared.memory.peak_bytes() as u64);
                }
                self.state = State::Ended;
            }
            outcome
        })
    }

    async fn pull(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        let State::Running { root, shared } = &mut self.state else { return Ok(None) };
        shared.context.governor.set_deadline(cx.deadline());
        loop {
            cx.charge(64).await?;
            match root.next(cx).await? {
                Some(batch) if batch.row_count == 0 => {}
                batch => return Ok(batch),
            }
        }
    }
}

fn operators_with_effects(node: &PlanNode) -> usize {
    let mut has_any = false;
    own_exprs(node, &mut |expr| has_any |= expr.effect_count() > 0);
    usize::from(has_any) + inputs(node).into_iter().map(operators_with_effects).sum::<usize>()
}

async fn open(
    plan: &Arc<Plan>,
    mut context: ExecContext,
    has_effects_above: bool,
    has_outer_exprs: bool,
    cx: &Cx,
) -> Result<(BoxOperator, Arc<Shared>)> {
    if plan.tables.iter().any(|it| it.is_maintained()) {
        context.txn = context.environment.with_current_views(cx, &context, &plan.tables).await?;
    }
    let is_short = buggify!(cx.hooks(), "exec: next to no memory");
    let work_memory_bytes = if is_short { 1 } else { context.work_memory_bytes };
    let memory = Memory::new(
        work_memory_bytes,
        context.environment.memory_bytes(),
        context.environment.work_gauge(),
        context.environment.quota(),
    );
    let sequences = Arc::new(SequencePool::of(context.environment.session_sequences()));
    let correlated = Arc::new(Correlated::new(plan.clone(), &memory, has_outer_exprs));
    let runtime_filters = Arc::new(RuntimeFilters::new(plan.clone()));
    let splits_batches = plan.splits_batches || context.params.iter().any(is_wide);
    let shared = Arc::new(Shared {
        subqueries: Arc::new(SubqueryResults::with(correlated.clone(), plan.subqueries.len())),
        correlated: Some(correlated.clone()),
        working: context.working.clone(),
        common_tables: Vec::new(),
        context,
        sequences,
        memory,
        runtime_filters,
        query_batch: None,
        splits_batches,
        interleaves_effects: has_effects_above || plan.has_effects && operators_with_effects(&plan.root) > 1,
    });
    for (index, (_, can_wait)) in correlated.demands.iter().enumerate() {
        if !can_wait {
            shared.run_subquery(cx, index).await?;
        }
    }
    Ok((build(&plan.root, &shared, 0)?, shared))
}

/// Builds the operator of a node and those below it. `number` is the node's number in the metrics.
pub fn build(node: &PlanNode, shared: &Arc<Shared>, number: usize) -> Result<BoxOperator> {
    build_for(node, shared, number, &Reads::default())
}

/// The same, for a consumer that reads its rows in this way.
fn build_for(node: &PlanNode, shared: &Arc<Shared>, number: usize, reads: &Reads) -> Result<BoxOperator> {
    let place = Place::new(shared, number);
    let operator = place.measured(build_bare(node, place.clone(), reads)?);
    Ok(if node.parallelism == Parallelism::Gathered {
        Box::new(Gather::new(operator, &place))
    } else {
        operator
    })
}

fn build_bare(node: &PlanNode, place: Place, reads: &Reads) -> Result<BoxOperator> {
    if let Some(operator) = crate::pushdown::open(node, &place) {
        return Ok(operator);
    }
    let (shared, number) = (&place.shared.clone(), place.number);
    // The inner side of an Apply and the step of a recursion are built for each run.
    let below: Vec<&PlanNode> = match &node.op {
        Op::Apply { left, .. } => vec![left],
        Op::Recursive { anchor, .. } => vec![anchor],
        Op::With { shared, .. } => vec![shared],
        _ => inputs(node),
    };
    let mut next_number = number + 1;
    let mut operators = Vec::with_capacity(below.len());
    let input_reads = reads.below(node);
    let is_pruned = append::pruned_inputs(node, shared);
    for (place, input) in below.iter().enumerate() {
        if !is_pruned(place) {
            operators.push(build_for(input, shared, next_number, &input_reads)?);
        }
        next_number += node_count(input);
    }
    if node.parallelism == Parallelism::ByHash {
        // Each batch is cut into a piece for every share, so a short one would leave pieces of a row or two.
        operators =
            operators.into_iter().map(|input| Box::new(Coalesce::new(input)) as BoxOperator).collect();
    }
    let mut pace = Pace::default();
    if shared.splits_batches {
        own_exprs(node, &mut |expr| pace.add(expr, shared));
    }
    operators = operators.into_iter().map(|input| pace.apply(input, shared)).collect();
    Ok(match &node.op {
        // A scan would ask its filter for all rows of a leaf at least.
        // That of the nearest rows keeps a filter that may protect its key.
        Op::TableScan { filter: Some(filter), bounds, .. }
        | Op::IndexScan { filter: Some(filter), bounds, .. }
            if !pace.is_free()
                && bounds.nearest.as_ref().is_none_or(|it| matches!(it.key, Expr::Column { .. })) =>
        {
            let mut bare = node.clone();
            if let Op::TableScan { filter, .. } | Op::IndexScan { filter, .. } = &mut bare.op {
                *filter = None;
            }
            let rows = pace.apply(
                assemble(
                    &bare,
                    Vec::new(),
                    place.clone(),
                    &Reads { grouped_key_bytes: reads.grouped_key_bytes, ..Reads::default() },
                )?,
                shared,
            );
            Box::new(filter::Filter::new(rows, filter.clone(), place))
        }
        Op::Apply { right, kind, on, args, unread, .. } => {
            let left = operators.pop().ok_or_else(|| Error::internal("an operator without its input"))?;
            let matcher = Matcher {
                kind: *kind,
                condition: on.clone(),
                left_types: below.iter().flat_map(|input| types(input)).collect(),
                right_types: types(right),
            };
            let right = (right.as_ref().clone(), next_number);
            Box::new(apply::Apply::new(left, right, (args.clone(), unread.clone()), matcher, place))
        }
        Op::With { body, working, .. } => {
            let source = operators.pop().ok_or_else(|| Error::internal("an operator without its input"))?;
            build(body, &shared.with_common_table(CommonTable::new(*working, source, &place)), next_number)?
        }
        Op::Recursive { step, working, distinct, .. } => {
            let anchor = operators.pop().ok_or_else(|| Error::internal("an operator without its input"))?;
            let step = (step.as_ref().clone(), next_number);
            Box::new(recursive::Recursive::new(anchor, step, *working, *distinct, &types(node), place))
        }
        _ => assemble(node, operators, place, reads)?,
    })
}

fn assemble(node: &PlanNode, inputs: Vec<BoxOperator>, place: Place, reads: &Reads) -> Result<BoxOperator> {
    let (mut inputs, is_in_parts) = (inputs.into_iter(), node.parallelism == Parallelism::InParts);
    let mut input = || inputs.next().ok_or_else(|| Error::internal("an operator without its input"));
    Ok(match &node.op {
        Op::Values { rows } => Box::new(values::Values::new(rows.clone(), types(node), place)),
        Op::GenerateSeries { series } => {
            Box::new(function_scan::FunctionScan::new(series.clone(), types(node), place))
        }
        Op::SystemViewScan { source, columns } => match source {
            VirtualTable::View(view) => {
                Box::new(system_view_scan::SystemViewScan::new(view, columns.clone(), types(node), place))
            }
            VirtualTable::Catalog(rows) => Box::new(CatalogScan::new(rows.clone(), columns.clone(), place)),
            VirtualTable::File(scan) => Box::new(FileReader::new(scan.clone(), columns.clone(), place)),
            VirtualTable::Versions(of) => Box::new(versions::VersionScan::new(of.clone(), columns, place)),
        },
        Op::Fetch { columns, .. } => Box::new(crate::fetch::Fetch::new(input()?, columns, place)),
        Op::Filter { predicate, .. } => Box::new(filter::Filter::new(input()?, predicate.clone(), place)),
        Op::Project { exprs, .. } => Box::new(project::Project::new(input()?, exprs.clone(), place)),
        Op::LockRows { marks, is_simple, row_recheck, .. } => {
            let rechecker = crate::recheck::Rechecker::new(row_recheck.as_ref(), *is_simple, &place.shared);
            Box::new(lock_rows::LockRows::new(input()?, marks.clone(), node.fields.len(), rechecker, place))
        }
        Op::Limit { limit, offset, .. } => {
            Box::new(limit::Limit::new(input()?, limit.clone(), offset.clone(), place))
        }
        Op::Append { .. } => Box::new(append::Append::new(inputs.collect())),
        Op::Distinct { input: below } if is_in_parts => {
            let groups = types(below).into_iter().enumerate().map(|(id, ty)| Expr::Column { id, ty });
            aggregate::in_parts(input()?, node, groups.collect(), Vec::new(), place)
        }
        Op::Sort { keys, limit, .. } if is_in_parts => {
            Box::new(crate::sort::Sort::in_parts(input()?, keys.clone(), *limit, types(node), place))
        }
        Op::Distinct { input: below } => Box::new(distinct::Distinct::new(input()?, &types(below), place)),
        Op::Sort { keys, limit, presorted, input: below } => {
            crate::presorted::sort(input()?, keys, *presorted, *limit, types(below), place)
        }
        Op::Aggregate { groups, aggregates, .. } if is_in_parts => {
            aggregate::in_parts(input()?, node, groups.clone(), aggregates.clone(), place)
        }
        Op::Aggregate { groups, aggregates, .. } if node.parallelism == Parallelism::ByHash => {
            aggregate::by_hash(input()?, groups.clone(), aggregates.clone(), place)
        }
        Op::Aggregate { groups, aggregates, sorted, .. } => {
            aggregate::open(input()?, groups.clone(), aggregates.clone(), *sorted, place)
        }
        Op::Apply { .. } | Op::Recursive { .. } | Op::With { .. } => {
            return Err(Error::internal("what runs again and again is built apart"));
        }
        Op::Working { working, columns } => {
            Box::new(recursive::Working::new(*working, columns.clone(), place))
        }
        Op::Window { partition, order, calls, row_limit, is_hashed, input: below } => {
            let input = crate::presorted::first_groups(input()?, order, *row_limit, &place);
            let window = window::Window::new(
                input,
                partition.clone(),
                order.clone(),
                calls.clone(),
                types(below),
                place,
            );
            if *is_hashed { Box::new(window::HashedWindow::new(window)) } else { Box::new(window) }
        }
        Op::EquiJoin { left, right, left_keys, right_keys, kind, residual, sorted } => {
            let spec = hash_join::Spec {
                left_types: types(left),
                right_types: types(right),
                left_keys: left_keys.clone(),
                right_keys: right_keys.clone(),
                kind: *kind,
                residual: residual.clone(),
                reads: reads.columns.clone(),
                is_left_piped: matches!(left.parallelism, Parallelism::Piped | Parallelism::Gathered),
                is_right_parallel: right.parallelism != Parallelism::Serial,
                is_left_smaller: left.row_estimate < right.row_estimate,
            };
            match sorted {
                true => Box::new(merge_join::MergeJoin::new(input()?, input()?, spec, place)),
                false => Box::new(hash_join::HashJoin::new(input()?, input()?, spec, place)),
            }
        }
        Op::NestedLoopJoin { left, right, kind, on } => {
            let types = (types(left), types(right));
            Box::new(nested_loop::NestedLoop::new(input()?, input()?, types, *kind, on.clone(), place))
        }
        Op::TableScan { .. } | Op::IndexScan { .. } => scan_of(node, place, reads)?,
        Op::IndexJoin { table, index: number, keys, columns, kind, residual, .. } => {
            let rows = index::Fetcher::new(table.clone(), columns.clone());
            let (keys, residual) = (keys.clone(), residual.clone());
            let (shared, counters) = (&place.shared, place.counters.clone());
            Box::new(index::IndexJoin::new(shared, input()?, rows, *number, keys, *kind, residual, counters))
        }
    })
}

fn scan_of(node: &PlanNode, place: Place, reads: &Reads) -> Result<BoxOperator> {
    let op = &node.op;
    if let Op::TableScan { table, columns, bounds, filter, .. }
    | Op::IndexScan { table, columns, bounds, filter, .. } = op
        && let Some(nearest) = bounds.nearest.clone()
    {
        let index = if let Op::IndexScan { index, .. } = op { Some(*index) } else { None };
        let spec = nearest::Spec {
            place,
            table: table.clone(),
            index,
            columns: columns.clone(),
            filter: filter.clone(),
            nearest,
        };
        return Ok(Box::new(nearest::NearestScan::new(spec)));
    }
    Ok(match op {
        Op::TableScan { table, columns, bounds, filter, reverse } => {
            let scan = scan::TableScan::new(
                place,
                table.clone(),
                columns.clone(),
                bounds.clone(),
                filter.clone(),
                *reverse,
            )
            .costing(node.cost_estimate);
            Box::new(scan.read_as(reads))
        }
        Op::IndexScan { table, index, columns, bounds, filter, .. } if !bounds.searches.is_empty() => {
            Box::new(SearchScan::new(
                place,
                (table.clone(), *index),
                columns.clone(),
                bounds.searches.clone(),
                filter.clone(),
            ))
        }
        Op::IndexScan { table, index: number, columns, bounds, filter, reverse, covering } => {
            let rows = index::Fetcher::new(table.clone(), columns.clone());
            let (bounds, filter) = (bounds.clone(), filter.clone());
            Box::new(index::IndexScan::new(place, rows, *number, bounds, filter, *reverse, *covering))
        }
        _ => return Err(Error::internal("a scan of another kind")),
    })
}

/// The types of a node's columns.
pub fn types(node: &PlanNode) -> Vec<SqlType> {
    node.fields.iter().map(|field| field.ty).collect()
}

/// Counts what an operator gives.
struct Measured {
    operator: BoxOperator,
    counters: Arc<Counters>,
}

impl Measured {
    fn new(operator: BoxOperator, counters: &Arc<Counters>) -> Self {
        counters.opened();
        Measured { operator, counters: counters.clone() }
    }
}

impl Operator for Measured {
    fn expect_all_rows(&mut self) {
        self.operator.expect_all_rows();
    }

    fn narrow(&mut self, cutoff: &Cutoff) {
        // Its rows no longer say how many there are, so it must not count as complete.
        self.counters.opened();
        self.operator.narrow(cutoff);
    }

    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        Box::pin(async move {
            // A hash join builds its table while it is split.
            let _lap = self.counters.start_lap();
            let morsels = split_under(cx, &mut self.operator, |it| Measured::new(it, &self.counters)).await?;
            Ok(morsels.inspect(|_| self.counters.ended()))
        })
    }

    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            let lap = self.counters.start_lap();
            let batch = self.operator.next(cx).await?;
            if let Some(lap) = &lap
                && batch.as_ref().is_some_and(|batch| batch.row_count > 0)
            {
                lap.gave_rows();
            }
            match &batch {
                Some(batch) => self.counters.batch(batch.row_count),
                None => self.counters.ended(),
            }
            Ok(batch)
        })
    }
}

/// Reserves the values that the binder's own `nextval` takes when `exprs` are evaluated over `row_count` rows.
pub async fn reserve_sequences(cx: &Cx, shared: &Shared, exprs: &[Expr], row_count: usize) -> Result<()> {
    reserve_for_lists(cx, shared, &[exprs], row_count).await
}

/// [`reserve_sequences`] for several lists at once, so that their values are consecutive.
pub(crate) async fn reserve_for_lists(
    cx: &Cx,
    shared: &Shared,
    lists: &[impl AsRef<[Expr]>],
    row_count: usize,
) -> Result<()> {
    let mut needed = Vec::new();
    for expr in lists.iter().flat_map(AsRef::as_ref) {
        each_sequence(expr, &mut |sequence, step| needed.push((sequence, step)));
    }
    needed.sort();
    for calls in needed.chunk_by(|a, b| a.0 == b.0) {
        let (sequence, step) = calls[0];
        let count =
            u32::try_from(calls.len() * row_count).map_err(|_| Error::internal("a batch out of range"))?;
        let missing = count.saturating_sub(shared.sequences.available(sequence));
        if missing > 0 {
            let runs = shared.context.environment.reserve(cx, sequence, missing).await?;
            shared.sequences.put(sequence, runs, step);
        }
    }
    Ok(())
}

/// Bytes that a batch's values take, whatever larger buffers they are cut from.
pub fn batch_bytes(batch: &Batch) -> usize {
    batch.columns.iter().map(array_bytes).sum::<usize>() + 16
}

fn array_bytes(array: &ArrayRef) -> usize {
    use arrow_array::cast::AsArray;
    let values = match array.data_type() {
        DataType::Utf8 => {
            let offsets = array.as_string::<i32>().value_offsets();
            (offsets[offsets.len() - 1] - offsets[0]) as usize + 4 * offsets.len()
        }
        DataType::Binary => {
            let offsets = array.as_binary::<i32>().value_offsets();
            (offsets[offsets.len() - 1] - offsets[0]) as usize + 4 * offsets.len()
        }
        DataType::Boolean => array.len() / 8 + 1,
        DataType::FixedSizeBinary(width) => *width as usize * array.len(),
        DataType::Null => 0,
        DataType::Dictionary(..) => 2 * array.len() + array_bytes(array.as_any_dictionary().values()),
        other => other.primitive_width().unwrap_or(16) * array.len(),
    };
    values + array.nulls().map_or(0, |nulls| nulls.len() / 8 + 1)
}

impl Operator for Query {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Query::next(self, cx)
    }
}
