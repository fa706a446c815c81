//! Correlated subqueries: run for each distinct tuple of their arguments, or once for all that a batch of rows asks ([`BatchedSubquery`]);
//! and what they answered kept for the next row that asks the same.
//!
//! Invariants:
//! - COR1: what is kept is bounded by a share of the statement's budget; over it, all goes. Answers that an evaluation under way
//!   needs are in its own [`orrery_expr::eval::subquery::SubplanCache`], so it ends however little is kept.
//! - COR2: a subquery's plan sees its arguments as parameters, so an answer depends on its key only.

use super::Batch;
use super::memory::{Memory, Reservation};
use super::query::{Shared, build};
use super::subquery::{self, Demand};
use crate::common_table::CommonTable;
use crate::row::Subplan;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, Int64Array};
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Result};
use orrery_expr::eval::sizes::{datum_bytes, is_wide};
use orrery_expr::eval::subquery::{Answers, Key, Probe, SubplanCall, any, too_many_rows};
use orrery_expr::functions::{Effect, EvalContext, not_yet_defined};
use orrery_plan::nodes::{inputs, node_count};
use orrery_plan::{BatchedSubquery, Op, Plan, PlanNode};
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

/// Share of the budget that answers may take.
const KEPT_SHARE: usize = 8;

/// The correlated subqueries of a plan.
#[derive(Debug)]
pub struct Correlated {
    plan: Arc<Plan>,
    /// Each subquery's first node's number in the metrics.
    numbers: Vec<usize>,
    /// What each must give, and whether that can wait until somebody asks.
    pub demands: Vec<(Demand, bool)>,
    subplans: Vec<Subplan>,
    kept: Mutex<Kept>,
    kept_bytes_max: usize,
}

#[derive(Debug)]
struct Kept {
    answers: BTreeMap<Key, Datum>,
    bytes: usize,
    reservation: Reservation,
}

impl Correlated {
    /// Those of `plan`; none ran yet. `has_outer_exprs` if expressions outside the plan may refer to them.
    pub fn new(plan: Arc<Plan>, memory: &Memory, has_outer_exprs: bool) -> Self {
        let kept = Kept { answers: BTreeMap::new(), bytes: 0, reservation: memory.reserve(None) };
        let root_count = if plan.subqueries.is_empty() { 0 } else { node_count(&plan.root) };
        let number = |next: &mut usize, node| Some(std::mem::replace(next, *next + node_count(node)));
        let numbers = plan.subqueries.iter().scan(root_count, number).collect();
        Correlated {
            demands: subquery::demands(&plan, has_outer_exprs),
            subplans: plan.subqueries.iter().map(|_| Subplan::default()).collect(),
            plan,
            numbers,
            kept: Mutex::new(kept),
            kept_bytes_max: memory.budget_bytes() / KEPT_SHARE,
        }
    }

    pub(crate) fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Whether the plan still has the subquery. One that became a join is left without columns and rows.
    pub fn has(&self, index: usize) -> bool {
        self.plan.subqueries.get(index).is_some_and(|node| {
            !(node.fields.is_empty() && matches!(node.op, orrery_plan::Op::Values { .. }))
        })
    }

    /// Whether the subquery has a second plan, which answers for many rows at once.
    pub fn is_batched(&self, index: usize) -> bool {
        self.plan.batched.iter().any(|it| it.subquery == index)
    }

    fn keep(&self, key: Key, answer: Datum) {
        let bytes = key.1.len() + 96 + datum_bytes(&answer);
        let mut kept = lock(&self.kept);
        kept.bytes += bytes;
        kept.answers.insert(key, answer);
        let bytes = kept.bytes;
        if kept.reservation.set(bytes) || bytes > self.kept_bytes_max {
            kept.answers.clear();
            kept.bytes = 0;
            kept.reservation.set(0);
        }
    }

    /// The plan of a subquery and its first node's number in the metrics.
    fn subplan(&self, index: usize) -> Result<(&PlanNode, usize)> {
        let node = self.plan.subqueries.get(index).zip(self.numbers.get(index).copied());
        node.ok_or_else(|| Error::internal("a subquery that is not in the plan"))
    }

    /// Whether so many questions are cheaper together. The second plan was made for many, and may read a whole table for a few.
    fn pays_to_batch(&self, batched: &BatchedSubquery, question_count: usize) -> Result<bool> {
        let (single, _) = self.subplan(batched.subquery)?;
        let (together, _) = self.subplan(batched.plan)?;
        let fixed_cost = fixed_cost(together, batched.working).unwrap_or(0.0);
        Ok(question_count > 1 && question_count as f64 * single.cost_estimate >= fixed_cost)
    }
}

/// What a plan spends on the inputs that it reads whole, however few rows its working table has. `None` if it does not read that table.
fn fixed_cost(node: &PlanNode, working_table: usize) -> Option<f64> {
    let sides = match &node.op {
        Op::Working { working, .. } => return (*working == working_table).then_some(0.0),
        // Its right side runs once for each row of the left.
        Op::Apply { left, .. } => vec![&**left],
        _ => inputs(node),
    };
    let costs = Vec::from_iter(sides.iter().map(|side| fixed_cost(side, working_table)));
    let mut total = sides.iter().zip(&costs).map(|(side, cost)| cost.unwrap_or(side.cost_estimate)).sum();
    if matches!(node.op, Op::EquiJoin { .. }) && costs.contains(&None) {
        // Most of the join's own work is for the rows of the side that is read whole.
        total += node.cost_estimate - sides.iter().map(|side| side.cost_estimate).sum::<f64>();
    }
    costs.iter().any(Option::is_some).then_some(total)
}

/// Puts values at the numbers of their parameters.
pub(crate) fn set_params(params: &mut Vec<Datum>, values: &[(usize, Datum)]) {
    for (index, value) in values {
        if params.len() <= *index {
            params.resize(index + 1, Datum::Null);
        }
        params[*index] = value.clone();
    }
}

impl Answers for Correlated {
    fn get(&self, key: &Key) -> Option<Datum> {
        lock(&self.kept).answers.get(key).cloned()
    }
}

impl Shared {
    /// Evaluates something in which correlated subqueries may stand: `f` is called again until all it asked is answered.
    /// Suspends for them.
    ///
    /// Errors: what `f` and the subqueries raise.
    pub async fn evaluate<T>(
        &self,
        cx: &Cx,
        mut f: impl FnMut(&EvalContext<'_>) -> Result<T> + Send,
    ) -> Result<T> {
        let context = self.eval();
        // Once: what is asked must be the same when `f` is called again.
        if let Some(running) = context.running {
            running.clock.store(cx.now(), Ordering::Relaxed);
        }
        loop {
            context.subplan_cache.restart();
            let outcome = f(&context);
            if let Some(index) = context.subplan_cache.take_subquery() {
                self.run_subquery(cx, index).await?;
                continue;
            }
            let wanted = context.subplan_cache.take_wanted();
            if let Some(request) = context.subplan_cache.take_effect() {
                let values = self.sequence(cx, &request).await?;
                context.subplan_cache.put_effect(request, values);
                continue;
            }
            if wanted.is_empty() {
                return outcome;
            }
            let correlated = self.correlated()?;
            // In order, so those of one subquery stand together.
            let wanted: Vec<(Key, SubplanCall)> = wanted.into_iter().collect();
            for subplan_calls in wanted.chunk_by(|a, b| a.0.0 == b.0.0) {
                let answers = self.answers(cx, correlated, subplan_calls).await?;
                for ((key, _), answer) in subplan_calls.iter().zip(answers) {
                    context.governor.count_produced(datum_bytes(&answer));
                    correlated.keep(key.clone(), answer.clone());
                    context.subplan_cache.put(key.clone(), answer);
                }
            }
        }
    }

    fn correlated(&self) -> Result<&Correlated> {
        let correlated = self.correlated.as_deref();
        correlated.ok_or_else(|| Error::internal("no subqueries"))
    }

    /// Runs an uncorrelated subquery.
    pub async fn run_subquery(&self, cx: &Cx, index: usize) -> Result<()> {
        let correlated = self.correlated()?;
        let (node, number) = correlated.subplan(index)?;
        let demand = correlated.demands.get(index).map_or(Demand::All, |it| it.0);
        let result = match demand {
            Demand::Nothing => subquery::nothing(node),
            _ => {
                let root = build(node, &Arc::new(self.copy()), number)?;
                subquery::run(root, node, demand, &mut self.memory.reserve(None), cx).await
            }
        };
        self.subqueries.set(index, result)
    }

    /// The answers to questions of one subquery.
    async fn answers(
        &self,
        cx: &Cx,
        correlated: &Correlated,
        subplan_calls: &[(Key, SubplanCall)],
    ) -> Result<Vec<Datum>> {
        let index = subplan_calls[0].0.0;
        let second = correlated.plan.batched.iter().find(|it| it.subquery == index);
        if let Some(batched) = second
            && correlated.pays_to_batch(batched, subplan_calls.len())?
        {
            return self.answer_together(cx, correlated, batched, subplan_calls).await;
        }
        let mut answers = Vec::with_capacity(subplan_calls.len());
        for (_, subplan_call) in subplan_calls {
            answers.push(self.answer(cx, correlated, index, subplan_call).await?);
        }
        Ok(answers)
    }

    /// Runs a subquery's second plan.
    async fn answer_together(
        &self,
        cx: &Cx,
        correlated: &Correlated,
        batched: &BatchedSubquery,
        subplan_calls: &[(Key, SubplanCall)],
    ) -> Result<Vec<Datum>> {
        let numbers = Int64Array::from_iter_values(0..subplan_calls.len() as i64);
        let mut columns: Vec<ArrayRef> = vec![Arc::new(numbers)];
        for (at, ty) in batched.types.iter().enumerate() {
            columns.push(array_of(subplan_calls.iter().map(|it| &it.1.params[at].1), *ty)?);
        }
        let rows = Batch { columns, row_count: subplan_calls.len() };
        let shared = self.with_working(batched.working, Arc::new(vec![rows]));
        let (node, number) = correlated.subplan(batched.plan)?;
        let mut root = build(node, &shared, number)?;
        let mut found: Vec<Option<Datum>> = vec![None; subplan_calls.len()];
        let mut held = self.memory.reserve(None);
        while let Some(batch) = root.next(cx).await? {
            cx.charge(64 * batch.row_count + 256).await?;
            held.hold(held.bytes() + super::query::batch_bytes(&batch))?;
            for row in 0..batch.row_count {
                let subplan_call = batch.columns[0].as_primitive::<Int64Type>().value(row);
                found[subplan_call as usize] = Some(datum_at(&batch.columns[1], node.fields[1].ty, row)?);
            }
        }
        // Those for which there was no row have one answer.
        let mut of_nothing = None;
        let mut answers = Vec::with_capacity(subplan_calls.len());
        for (answer, (_, subplan_call)) in found.into_iter().zip(subplan_calls) {
            if answer.is_none() && of_nothing.is_none() {
                of_nothing = Some(self.answer(cx, correlated, batched.subquery, subplan_call).await?);
            }
            let answer = answer.or_else(|| of_nothing.clone());
            answers.push(answer.ok_or_else(|| Error::internal("a question without an answer"))?);
        }
        Ok(answers)
    }

    /// Does what an evaluation asks of a sequence.
    async fn sequence(&self, cx: &Cx, request: &Effect) -> Result<Vec<i64>> {
        let environment = &self.context.environment;
        let session = environment.session_sequences();
        let undefined = |name: Option<String>| not_yet_defined(name.as_deref());
        Ok(match request {
            Effect::Next(sequence, count) => {
                let runs = environment.reserve(cx, *sequence, *count).await?;
                let step = environment.sequence_step(*sequence);
                let values: Vec<i64> = runs
                    .into_iter()
                    .flat_map(|(first, count)| (0..i64::from(count)).map(move |at| first + at * step))
                    .collect();
                if let Some(last) = values.last() {
                    session.got(*sequence, *last);
                }
                values
            }
            Effect::Current(sequence) => {
                let name = || Some(environment.sequence_name(*sequence));
                vec![session.current(*sequence).ok_or_else(|| undefined(name()))?]
            }
            Effect::Advisory(call) => environment.advisory(cx, call).await?,
            Effect::Signals(signals) => {
                let mut answers = Vec::with_capacity(signals.len());
                for signal in signals {
                    answers.push(environment.signal(cx, signal).await?);
                }
                answers
            }
            Effect::Last => vec![session.last().ok_or_else(|| undefined(None))?],
            Effect::Set(sequence, values) => {
                environment.set_value(cx, *sequence, values).await?;
                for (value, _) in values.iter().filter(|it| it.1) {
                    session.set(*sequence, *value);
                }
                Vec::new()
            }
        })
    }

    /// What operators share that run below with parameters set.
    pub fn with_params(&self, values: &[(usize, Datum)]) -> Arc<Shared> {
        let mut params = self.context.params.to_vec();
        set_params(&mut params, values);
        let mut context = self.context.clone();
        context.params = params.into();
        let splits_batches = self.splits_batches || values.iter().any(|it| is_wide(&it.1));
        Arc::new(Shared { context, splits_batches, ..self.copy() })
    }

    /// What operators share that run below a step of a recursion, over the rows that came last.
    pub fn with_working(&self, working: usize, rows: Arc<Vec<Batch>>) -> Arc<Shared> {
        let mut all: Vec<_> = self.working.iter().filter(|it| it.0 != working).cloned().collect();
        all.push((working, rows));
        Arc::new(Shared { working: all, ..self.copy() })
    }

    pub fn with_common_table(&self, table: CommonTable) -> Arc<Shared> {
        let mut shared = self.copy();
        shared.common_tables.push(Arc::new(table));
        Arc::new(shared)
    }

    pub fn with_query_batch(&self, batch: Arc<crate::nearest::QueryBatch>) -> Arc<Shared> {
        Arc::new(Shared { query_batch: Some(batch), ..self.copy() })
    }

    fn copy(&self) -> Shared {
        Shared {
            context: self.context.clone(),
            subqueries: self.subqueries.clone(),
            sequences: self.sequences.clone(),
            memory: self.memory.clone(),
            working: self.working.clone(),
            common_tables: self.common_tables.clone(),
            runtime_filters: self.runtime_filters.clone(),
            query_batch: None,
            correlated: self.correlated.clone(),
            splits_batches: self.splits_batches,
            interleaves_effects: self.interleaves_effects,
        }
    }

    async fn answer(
        &self,
        cx: &Cx,
        correlated: &Correlated,
        index: usize,
        subplan_call: &SubplanCall,
    ) -> Result<Datum> {
        let (node, number) = correlated.subplan(index)?;
        let shared = std::sync::LazyLock::new(|| self.with_params(&subplan_call.params));
        // The other probes stop at the first row that decides them, and a run of the row executor would read all.
        let by_rows = matches!(subplan_call.probe, Probe::Scalar { .. })
            .then(|| correlated.subplans[index].run_with_params(cx, self, node, &subplan_call.params));
        let mut root = by_rows.flatten().map_or_else(|| build(node, &shared, number), Ok)?;
        let mut row_count = 0;
        let (mut value, mut unknown) = (Datum::Null, false);
        loop {
            cx.charge(256).await?;
            let Some(batch) = root.next(cx).await? else { break };
            if batch.row_count == 0 {
                continue;
            }
            row_count += batch.row_count;
            match &subplan_call.probe {
                Probe::Exists => return Ok(Datum::Bool(true)),
                Probe::Scalar { position } if row_count > 1 => return Err(too_many_rows().at(*position)),
                Probe::Scalar { .. } => value = datum_at(&batch.columns[0], node.fields[0].ty, 0)?,
                probe @ (Probe::In(..) | Probe::Any(..)) => {
                    match any(probe, &batch.columns, batch.row_count, &shared.eval())? {
                        Some(true) => return Ok(Datum::Bool(true)),
                        Some(false) => {}
                        None => unknown = true,
                    }
                }
            }
        }
        Ok(match subplan_call.probe {
            Probe::Exists => Datum::Bool(false),
            Probe::Scalar { .. } => value,
            Probe::In(..) | Probe::Any(..) if unknown => Datum::Null,
            Probe::In(..) | Probe::Any(..) => Datum::Bool(false),
        })
    }
}
