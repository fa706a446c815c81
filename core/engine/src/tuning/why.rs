//! EXPLAIN (WHY): the plans that lost, and what the chosen plan owes to corrections and indexes. Each line
//! comes from planning again with one thing removed.

use super::Tuner;
use crate::state::prepared::Prepared;
use crate::state::settings::tuning::{Feature, Switches};
use crate::state::transaction::Scope;
use orrery_base::{Cx, Result};
use orrery_plan::nodes::inputs;
use orrery_plan::optimize::Guide;
use orrery_plan::{Chooser, Plan, PlanNode, Rival};
use orrery_sql::bind::{self, Bound};
use orrery_sql::candidates::without_index;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::names;
use std::sync::Arc;

/// Each one costs a planning of the whole statement, and a table may have an index in each of a thousand partitions.
const TRIED_INDEX_COUNT_MAX: usize = 16;

/// Returns the explanation of `plan`. It yields between plannings. Errors: 57014.
pub(super) async fn explain(
    tuner: &Tuner,
    cx: &Cx,
    scope: &Scope,
    prepared: &Prepared,
    catalog: &Catalog,
    plan: &Plan,
    values: Arc<[Datum]>,
) -> Result<Vec<String>> {
    let guided = scope.guided.as_ref();
    let switches = guided.map_or(Switches::default(), |it| it.switches);
    let guide = tuner.guide(switches);
    let types = &plan.param_types[..prepared.param_count().min(plan.param_types.len())];
    let plan_under = async |catalog: &Catalog, guide: Guide| -> Result<Option<Plan>> {
        cx.yield_now().await;
        cx.check_cancel()?;
        Ok(
            match bind::bind_with_uses(
                &prepared.parsed,
                catalog,
                types,
                scope.settings,
                &Guide { values: values.clone(), ..guide },
                &scope.governor,
            ) {
                Ok((Bound::Dml(statement), ..)) => Some(statement.source().clone()),
                _ => None,
            },
        )
    };
    let state = guided.and_then(|it| it.logged.record().history.guard.state_of(&plan.reasons.outline));
    let by = match (&plan.reasons.chooser, state) {
        (Chooser::Outline, Some("pinned")) => "pinned by hand",
        (Chooser::Outline, _) => "held by the guard",
        (Chooser::Network(_), _) => "chosen by the network",
        (Chooser::Cost, _) => "the cheapest",
    };
    let number = guided.map_or(String::new(), |it| format!(" {}", plan.reasons.outline.id(it.logged.id)));
    let predictor = tuner.predictor(switches);
    let predicted = predictor.as_ref().map(|it| it.millis(plan));
    let mut lines = vec![format!(
        "Why: plan{number}, {by}: {}  (cost={:.2}{})",
        plan.sketch(),
        plan.cost(),
        time(predicted)
    )];
    let against = |cost: f64| format!("cost={cost:.2}, {:.2} times", cost / plan.cost().max(0.01));

    let compared = Guide { outline: Some(plan.reasons.outline.clone()), lists_rivals: true, ..guide.clone() };
    let rivals = plan_under(catalog, compared).await?.map_or(Vec::new(), |it| it.reasons.rivals);
    let lost = |it: &Rival| {
        let predicted =
            predictor.as_ref().zip(it.predicted_nanos).map(|(by, nanos)| by.calibrated_millis(nanos));
        format!("  Lost: {}  ({}{})", it.sketch, against(it.cost), time(predicted))
    };
    lines.extend(rivals.iter().map(lost));

    let count = lines.len();
    plan.trees().for_each(|tree| add_corrections(tree, &mut lines));
    if lines.len() > count
        && switches.has(Feature::Estimates)
        && let Some(other) = plan_under(catalog, Guide::default()).await?
    {
        let is_same = other.reasons.outline == plan.reasons.outline;
        lines.push(format!(
            "  Without corrections: {}",
            if is_same { "the same plan".into() } else { other.sketch() }
        ));
    }

    let mut indexes = plan.indexes();
    indexes.sort_by_key(|it| (it.0.id, it.1));
    indexes.dedup_by_key(|it| (it.0.id, it.1));
    let untried_count = indexes.len().saturating_sub(TRIED_INDEX_COUNT_MAX);
    for (table, place) in indexes.into_iter().take(TRIED_INDEX_COUNT_MAX) {
        let without = without_index(catalog, &table, place);
        if let Some(other) = plan_under(&without, Guide { network: None, ..guide.clone() }).await? {
            let name = names::last(&table.indexes[place].name);
            lines.push(format!("  Without {name}: {}  ({})", other.sketch(), against(other.cost())));
        }
    }
    if untried_count > 0 {
        lines.push(format!("  Further indexes in the plan: {untried_count}"));
    }
    Ok(lines)
}

fn time(predicted_millis: Option<f64>) -> String {
    predicted_millis.map_or(String::new(), |millis| format!(", predicted {millis:.2} ms"))
}

/// Adds a line for each estimate that was corrected by 25 % or more.
fn add_corrections(node: &PlanNode, lines: &mut Vec<String>) {
    inputs(node).into_iter().for_each(|input| add_corrections(input, lines));
    if let Some(basis) =
        node.estimates.output.as_ref().filter(|it| (it.corrected() / it.rows - 1.0).abs() >= 0.25)
    {
        let (what, rows) = (node.sketch().unwrap_or_default(), basis.corrected());
        lines.push(format!("  Corrected: {what}  (rows={rows:.0}, by the statistics {:.0})", basis.rows));
    }
}
