//! Before a statement is planned: what the planner is told, and when a plan that was kept will not do any more.

use super::Tuner;
use super::decisions::{Decision, Undo};
use super::record::hundredths;
use super::switches::{Part, Switches};
use crate::observe::statements::Logged;
use crate::session::settings::Settings;
use orrery_base::hash::hash64;
use orrery_base::{Result, TreeId};
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_plan::optimize::{Guide, Methods, is_large};
use orrery_plan::{Chooser, Outline, Plan, Statement};
use orrery_types::catalog::{Catalog, is_temporary};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A statement that self-tuning has a say in.
#[derive(Clone)]
pub(crate) struct Guided {
    pub(crate) logged: Arc<Logged>,
    pub(super) switches: Switches,
    /// It is only explained: nothing follows from its plan.
    pub(crate) is_explained: bool,
}

/// The same, with who has the say.
#[derive(Clone, Copy)]
pub(crate) struct Steering<'a> {
    pub(crate) tuner: &'a Tuner,
    pub(crate) guided: &'a Guided,
}

/// What a plan was steered under. The default is that of one that was not.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Stamp(Switches, u32, u32);

/// What is asked of a plan at each of its runs.
pub(crate) struct Profile {
    /// It reads a table in which it matters how.
    pub(super) is_large: bool,
    /// See [`super::guard`].
    pub(super) era: u64,
    /// The indexes of its tables that last, and whether it reads them.
    pub(super) indexes: Vec<(TreeId, bool)>,
}

impl Profile {
    /// `None` where there is no choice.
    pub(crate) fn of(statement: &Statement, catalog: &Catalog, stamp: Stamp) -> Option<Profile> {
        let plans: Vec<&Plan> = statement.parts().into_iter().map(Statement::source).collect();
        let tables = || plans.iter().flat_map(|plan| &plan.tables);
        let reads = |plan: &&Plan| plan.reasons.outline != Outline::default();
        if !plans.iter().any(reads) {
            return None;
        }
        let read: Vec<TreeId> =
            plans.iter().flat_map(|it| it.indexes()).map(|it| it.0.indexes[it.1].tree).collect();
        let lasting = tables().filter(|table| !is_temporary(&table.name)).flat_map(|table| &table.indexes);
        let changes =
            [stamp.1.into(), stamp.2.into()].into_iter().chain(tables().map(|it| it.assumed_rows()));
        Some(Profile {
            is_large: tables().any(|table| is_large(table)),
            era: changes.fold(catalog.version, |era, it: u64| hash64(era, &it.to_le_bytes())),
            indexes: lasting.map(|index| (index.tree, read.contains(&index.tree))).collect(),
        })
    }
}

impl Tuner {
    /// `None` where it is off, or the session says itself what plans are to be made of.
    pub(crate) fn guided(&self, settings: &Settings, logged: impl FnOnce() -> Arc<Logged>) -> Option<Guided> {
        let switches = self.switches(settings.tuning);
        let has_a_say = !switches.is_off() && settings.methods == Methods::default();
        has_a_say.then(|| Guided { logged: logged(), switches, is_explained: false })
    }

    /// What was learned of all statements, as far as it is switched on and trusted.
    pub(super) fn guide(&self, switches: Switches) -> Guide {
        let mut state = self.state();
        let notes_bases = switches.has(Part::Estimates);
        let asks_network = switches.has(Part::Network) && state.network_trust.is_trusted;
        Guide {
            notes_bases,
            corrections: (notes_bases && state.corrections_trust.is_trusted)
                .then(|| self.corrections.clone()),
            network: asks_network.then(|| state.network().clone()),
            ..Guide::default()
        }
    }
}

impl Steering<'_> {
    pub(crate) fn stamp(self) -> Stamp {
        let (all, own) = (&self.tuner.generation, &self.guided.logged.generation);
        Stamp(self.guided.switches, all.load(Ordering::Relaxed), own.load(Ordering::Relaxed))
    }

    /// Has `bind` plan a text, once or twice. `plan_of` finds the plan in what it gives.
    pub(crate) fn plan<T>(
        self,
        text: &Arc<str>,
        bind: impl Fn(&Guide) -> Result<T>,
        plan_of: impl Fn(&T) -> Option<&Plan>,
    ) -> Result<T> {
        let Guided { logged, switches, is_explained } = self.guided;
        let mut guide = self.tuner.guide(*switches);
        {
            let tuned = &mut logged.record().tuned;
            guide.outline = tuned.guard.pinned.clone();
            guide.earlier = tuned.corrected.take_if(|it| !is_explained && it.0 == *text).map(|it| it.1);
        }
        let bound = bind(&guide)?;
        let Some(plan) = plan_of(&bound).filter(|it| !matches!(it.reasons.chooser, Chooser::Outline)) else {
            return Ok(bound);
        };
        let held = logged.record().tuned.guard.in_place_of(&plan.reasons.outline).cloned();
        if held.is_some() && switches.has(Part::Guard) {
            return bind(&Guide { outline: held, earlier: None, ..guide });
        }
        if !is_explained {
            self.record_choice(plan, guide.earlier.as_ref());
        }
        Ok(bound)
    }

    /// Writes down where something that was learned has given the statement a plan that is new to it.
    fn record_choice(self, plan: &Plan, earlier: Option<&Outline>) {
        let (rivals, logged) = (&plan.reasons.rivals, &self.guided.logged);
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
        let tuned = &mut logged.record().tuned;
        let is_noted = tuned.following.as_ref().is_some_and(|it| it.1 == plan.reasons.outline);
        if is_noted || tuned.plan(&plan.reasons.outline).is_some() && question.rule == Rule::PredictedPlan {
            return;
        }
        let scores: Vec<i64> = question.scores().collect();
        let share = scores[question.answer()] as f64 / scores[0].max(1) as f64;
        let reason = match question.rule {
            Rule::CheaperPlan => "with the rows that were counted, it costs",
            _ => "the network expects it to take",
        };
        let before_micros = tuned.plan(&lost.outline).and_then(|it| it.times.times().last());
        let decision = Decision {
            reason: format!("{reason} {:.0} % of {}", 100.0 * share, lost.sketch),
            before_micros,
            predicted_micros: before_micros.map(|it| (it as f64 * share) as u64),
            undo: Undo::Pin(logged.id, Some(lost.outline.clone())),
            ..Decision::new(self.tuner.statements.clock(), &logged.text, question)
        };
        tuned.following = Some((self.tuner.state().decisions.add(decision), plan.reasons.outline.clone()));
    }
}
