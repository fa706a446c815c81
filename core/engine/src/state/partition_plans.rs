//! The plans of a statement whose parameters, or the time, decide which of many partitions it needs. Each binds and locks only those.
//!
//! The statement's own plan is then a template: it describes the statement, and never runs.

use crate::state::prepared::{Planned, Planning, Prepared};
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_expr::functions::EvalContext;
use orrery_plan::optimize::pruning::PartitionChoice;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The plans of one statement bind at most so many partitions in all, beside a plan of all.
const PARTITION_COUNT_MAX: usize = 256;

/// They go when their template does.
#[derive(Default)]
pub(crate) struct PartitionPlans(Mutex<Kept>);

#[derive(Default)]
struct Kept {
    plans: BTreeMap<Arc<PartitionChoice>, Planned>,
    partition_count: usize,
}

/// What is known of one run before it starts.
pub(crate) struct Run<'a> {
    pub(crate) context: EvalContext<'a>,
    /// As they were given.
    pub(crate) values: &'a [Datum],
}

/// `planned` itself, unless it is a template. Without a `run`, the plan is right for any values at any time.
pub(crate) fn runnable(
    prepared: &Prepared,
    planned: Planned,
    run: Option<Run<'_>>,
    planning: Planning<'_>,
) -> Result<Planned> {
    let Some((tests, statement)) = planned.signature.partition_tests.as_ref().zip(planned.statement()) else {
        return Ok(planned);
    };
    let for_run = run.and_then(|Run { context, values }| {
        let types = statement.param_types();
        let cast = |(value, ty): (&Datum, &_)| orrery_exec::cast_param_in(&context, value, *ty).ok();
        // Values that do not fit raise their error when the plan runs.
        let params = values.iter().zip(types).map(cast).collect::<Option<Vec<_>>>()?;
        (values.len() == types.len()).then(|| tests.choose(Some(&EvalContext { params: &params, ..context })))
    });
    let choice = Arc::new(for_run.unwrap_or_else(|| tests.choose(None)));
    let known = lock(&planned.partition_plans.0).plans.get(&choice).cloned();
    if let Some(mut known) = known.filter(|known| known.is_steered_as(planning.steering)) {
        known.is_exact = planned.is_exact;
        return Ok(known);
    }
    let narrowed = prepared.plan_partitions(&planned, choice.clone(), planning)?;
    let mut kept = lock(&planned.partition_plans.0);
    let partition_count: usize = choice.values().map(|ids| ids.len().max(1)).sum();
    // When the plans bind too many partitions, all go but the one for whole tables, whose choice is empty.
    if kept.partition_count + partition_count > PARTITION_COUNT_MAX {
        kept.plans.retain(|choice, _| choice.is_empty());
        kept.partition_count = 0;
    }
    kept.partition_count += partition_count;
    kept.plans.insert(choice, narrowed.clone());
    Ok(narrowed)
}
