//! Steers the planner: what it is told before it plans a statement, and when a cached plan becomes stale.

use super::decisions::{Decision, Undo};
use super::{Tuner, trials};
use crate::state::settings::tuning::{Feature, Switches};
use crate::state::statement_log::LoggedStatement;
use crate::state::statement_log::plan_history::hundredths;
use crate::state::statement_log::plan_trials::Winner;
use crate::state::tuning_hooks::{BindOutput, Guided};
use orrery_base::Result;
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_plan::optimize::Guide;
use orrery_plan::{Chooser, Outline, Plan};
use orrery_sql::bind::Bound;
use std::sync::Arc;

impl Tuner {
    /// The corrections and the cost model, as far as they are enabled and trusted.
    pub(super) fn guide(&self, switches: Switches) -> Guide {
        let mut state = self.state();
        let records_bases = switches.has(Feature::Estimates);
        let asks_network = switches.has(Feature::Network) && state.network_trust.is_trusted;
        Guide {
            records_bases,
            now: self.statements.clock(),
            corrections: (records_bases && state.corrections_trust.is_trusted)
                .then(|| self.corrections.clone()),
            network: asks_network.then(|| state.network().clone()),
            ..Guide::default()
        }
    }

    /// Plans a text with `bind`, and once more with a forced outline if the plan guard rejects the result.
    pub(super) fn steer(
        &self,
        guided: &Guided,
        text: &Arc<str>,
        bind: &dyn Fn(&Guide) -> Result<BindOutput>,
    ) -> Result<BindOutput> {
        let Guided { logged, switches, is_explained } = guided;
        let mut guide = self.guide(*switches);
        {
            let history = &mut logged.record().history;
            guide.outline = history.guard.pinned.clone();
            guide.earlier = history.corrected.take_if(|it| !is_explained && it.0 == *text).map(|it| it.1);
        }
        let bound = bind(&guide)?;
        let Bound::Dml(statement) = &bound.0 else { return Ok(bound) };
        let plan = statement.source();
        if matches!(plan.reasons.chooser, Chooser::Outline) {
            return Ok(bound);
        }
        let held = {
            let history = &logged.record().history;
            let is_proven = |winner: &&Winner| {
                winner.outline != plan.reasons.outline
                    && winner.proven_for == Some(trials::proof_key(text, plan))
            };
            let winner = trials::held_winner(history).filter(is_proven).map(|winner| &winner.outline);
            winner.or(history.guard.in_place_of(&plan.reasons.outline)).cloned()
        };
        if held.is_some() && switches.has(Feature::Guard) {
            return bind(&Guide { outline: held, earlier: None, ..guide });
        }
        if !is_explained {
            self.record_choice(logged, plan, guide.earlier.as_ref());
        }
        Ok(bound)
    }

    /// Records a decision if a correction or the cost model gave the statement a new plan.
    fn record_choice(&self, logged: &LoggedStatement, plan: &Plan, earlier: Option<&Outline>) {
        let rivals = &plan.reasons.rivals;
        let by_cost =
            |sketch: &str, cost| Alternative::new(sketch, Facts::default().one("cost", hundredths(cost)));
        let (question, lost) =
            match (&plan.reasons.chooser, rivals.iter().find(|it| Some(&it.outline) == earlier)) {
                (Chooser::Network(question), _) => (question.clone(), &rivals[0]),
                (_, Some(lost)) if plan.cost() < lost.cost - 0.01 => {
                    let alternatives =
                        vec![by_cost(&lost.sketch, lost.cost), by_cost(&plan.sketch(), plan.cost())];
                    (Question { rule: Rule::CheaperPlan, known: Facts::default(), alternatives }, lost)
                }
                _ => return,
            };
        let history = &mut logged.record().history;
        let is_recorded = history.following.as_ref().is_some_and(|it| it.1 == plan.reasons.outline);
        if is_recorded
            || history.plan(&plan.reasons.outline).is_some() && question.rule == Rule::PredictedPlan
        {
            return;
        }
        let scores: Vec<i64> = question.scores().collect();
        let share = scores[question.answer()] as f64 / scores[0].max(1) as f64;
        let reason = match question.rule {
            Rule::CheaperPlan => "with the rows that were counted, it costs",
            _ => "the network expects it to take",
        };
        let before_micros = history.plan(&lost.outline).and_then(|it| it.times.times().last());
        let decision = Decision {
            reason: format!("{reason} {:.0} % of {}", 100.0 * share, lost.sketch),
            before_micros,
            predicted_micros: before_micros.map(|it| (it as f64 * share) as u64),
            undo: Undo::Pin(logged.id, Some(lost.outline.clone())),
            ..Decision::new(self.statements.clock(), &logged.text, question)
        };
        history.following = Some((self.state().decisions.add(decision), plan.reasons.outline.clone()));
    }
}
