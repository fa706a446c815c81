//! What self-tuning tells the planner, and the choice among whole plans that follows. A rival of a plan is the cheapest one without one
//! of its choices, so each costs a planning of its own: they are made only where somebody asks.
//!
//! - GUI1: a guide changes which plan is taken, never what plans there are. Any of them gives the same answer.
//! - GUI2: an outline that cannot be had (its index is gone, say) is passed over.

use super::cost::switched;
use super::steering::Steering;
use super::{Input, Methods, steered};
use crate::logical::Query;
use crate::{Chooser, Outline, Plan, Rival};
use orrery_base::Result;
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_learn::fixed::exp2;
use orrery_learn::{Corrections, Network};
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use std::sync::{Arc, Mutex};

/// Plans that are compared, at most.
const PLAN_COUNT_MAX: usize = 8;
/// The share of a plan's cost that may go into planning and scoring its rivals.
const RANKING_SHARE: f64 = 1.0 / 20.0;
/// What one rival of a statement over one table costs, in the units of plans. It grows with the square of the tables.
const RIVAL_COST: f64 = 60.0;
/// The network may not choose a plan that costs more than so many times the least.
const RANKED_FACTOR_MAX: f64 = 4.0;
/// Up to so many rows, any plan will do.
pub(super) const SMALL_ROW_COUNT: u64 = 1000;

/// A wrong estimate often misleads several choices at once, which a rival without one of them keeps.
const WITHOUT_METHODS: [fn(&mut Methods); 6] = [
    |methods| methods.nested_loop = false,
    |methods| (methods.hash_join, methods.merge_join) = (false, false),
    |methods| methods.index_scan = false,
    |methods| methods.seq_scan = false,
    |methods| methods.sort = false,
    |methods| (methods.nested_loop, methods.merge_join, methods.index_scan) = (false, false, false),
];

/// The default says nothing.
#[derive(Clone, Default)]
pub struct Guide {
    /// Estimates say what they are made of ([`crate::Basis`]).
    pub records_bases: bool,
    /// What they are corrected by.
    pub corrections: Option<Arc<Mutex<Corrections>>>,
    /// What chooses among the cheapest plans.
    pub network: Option<Arc<Network>>,
    /// The plan to be made.
    pub outline: Option<Outline>,
    /// A plan to be among the rivals, if it is not the winner.
    pub earlier: Option<Outline>,
    /// See [`crate::Reasons::rivals`].
    pub lists_rivals: bool,
    /// The listed rivals include those that do without a whole method.
    pub searches_widely: bool,
    /// See [`crate::Reasons::demands`].
    pub lists_demands: bool,
    /// For a custom plan: the values of the parameters, cast to their types.
    pub values: Arc<[Datum]>,
    /// For a statement whose parameters name files: their values, as they were given.
    pub file_arguments: Arc<[Datum]>,
    pub partitions: super::pruning::PartitionRequest,
    /// The value of `now()` in estimates; 0 if it is unknown.
    pub now: orrery_base::time::Micros,
    /// The time zone in estimates. The binder sets it to the session's.
    pub zone: orrery_types::civil::Zone,
}

/// Whether it matters how a table is read: nothing is learned of statements over none such.
pub fn is_large(table: &Table) -> bool {
    table.assumed_rows() > SMALL_ROW_COUNT
}

/// The plan, of those that the guide wants compared.
pub(super) fn choose(input: Input, query: Query) -> Result<Plan> {
    let guide = input.guide.clone();
    let network = guide.network.as_deref().filter(|_| input.statement.tables.iter().any(|it| is_large(it)));
    if guide.outline.is_none() && guide.earlier.is_none() && !guide.lists_rivals && network.is_none() {
        return steered(input, query, Steering::Free);
    }
    let attempt = |steering| steered(input.clone(), query.clone(), steering);
    let held_to = |outline: &Outline| {
        attempt(Steering::Only(outline.clone())).ok().filter(|plan| plan.reasons.outline == *outline)
    };
    let mut forced = guide.outline.as_ref().and_then(held_to);
    forced.iter_mut().for_each(|plan| plan.reasons.chooser = Chooser::Outline);
    if let Some(plan) = forced.take_if(|_| !guide.lists_rivals) {
        return Ok(plan);
    }
    let mut plans = vec![attempt(Steering::Free)?];
    let (cheapest, cost) = (plans[0].reasons.outline.clone(), plans[0].cost());
    plans.extend(guide.earlier.as_ref().filter(|it| **it != cheapest).and_then(held_to));
    let rival_cost = RIVAL_COST * input.statement.tables.len().max(1).pow(2) as f64;
    let affordable_count = (cost * RANKING_SHARE / rival_cost) as usize;
    let ranks = network.filter(|_| affordable_count > 0);
    let rival_count = if guide.lists_rivals { usize::MAX } else { affordable_count };
    if guide.lists_rivals || ranks.is_some() {
        for choice in cheapest.choices().iter().take(rival_count.min(PLAN_COUNT_MAX - plans.len())) {
            let is_new = |plan: &Plan| plans.iter().all(|it| it.reasons.outline != plan.reasons.outline);
            let rival = attempt(Steering::Without(*choice)).ok();
            plans.extend(rival.filter(|plan| plan.cost() < switched(false) && is_new(plan)));
        }
    }
    for switch_off in if guide.searches_widely { &WITHOUT_METHODS[..] } else { &[] } {
        let mut without = input.clone();
        switch_off(&mut without.methods);
        let Ok(rival) = steered(without, query.clone(), Steering::Free) else { continue };
        if plans.iter().all(|plan| plan.reasons.outline != rival.reasons.outline) {
            // Its cost may include the penalty of a method that it could not do without.
            plans.extend(held_to(&rival.reasons.outline).filter(|plan| plan.cost() < switched(false)));
        }
    }
    plans[1..].sort_by(|a, b| a.cost().total_cmp(&b.cost()));
    let predict = |plan: &Plan| {
        network
            .filter(|_| guide.lists_rivals || ranks.is_some())
            .map(|network| exp2(network.plan(&plan.features())))
    };
    let mut rivals: Vec<Rival> = plans.iter().map(|plan| as_rival(plan, predict(plan))).collect();
    let mut winner = forced.unwrap_or_else(|| ranked(plans, &rivals, ranks.is_some()));
    rivals.retain(|it| it.outline != winner.reasons.outline);
    winner.reasons.rivals = rivals;
    Ok(winner)
}

fn as_rival(plan: &Plan, predicted_nanos: Option<u64>) -> Rival {
    Rival { outline: plan.reasons.outline.clone(), sketch: plan.sketch(), cost: plan.cost(), predicted_nanos }
}

/// The first of the plans, unless the network has a say and prefers another. `all`: the same as rivals.
fn ranked(mut plans: Vec<Plan>, all: &[Rival], asks_network: bool) -> Plan {
    let near = all.iter().take_while(|it| asks_network && it.cost <= RANKED_FACTOR_MAX * all[0].cost);
    let alternative = |it: &Rival| {
        let facts = Facts::default().one("nanos", it.predicted_nanos.unwrap_or(0));
        Alternative::new(&it.sketch, facts.one("cost", (100.0 * it.cost) as i64))
    };
    let alternatives = near.map(alternative).collect();
    let question = Question { rule: Rule::PredictedPlan, known: Facts::default(), alternatives };
    let place = question.answer();
    let mut winner = plans.swap_remove(place);
    if place > 0 {
        winner.reasons.chooser = Chooser::Network(question);
    }
    winner
}
