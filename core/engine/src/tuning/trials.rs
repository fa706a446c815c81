//! Trials of rival plans. A query that has run for long enough earns a search: before it runs, a rival of its plan runs with the same values
//! in the same snapshot, and is stopped once it cannot win. The fastest rival must beat the plan once more in a later call. Then the guard
//! holds the statement to it.
//!
//! - TRIAL1: a rival's rows and errors reach nobody. Only a query without row locks, effects or volatile calls has rivals.
//! - TRIAL2: trials stop while they have taken half as long as the statement's own runs.

use super::Tuner;
use super::decisions::{Decision, Undo};
use crate::state::prepared::Ready;
use crate::state::settings::tuning::Feature;
use crate::state::statement_log::LoggedStatement;
use crate::state::statement_log::plan_history::PlanHistory;
use crate::state::statement_log::plan_trials::{Search, Stage, Winner};
use crate::state::tuning_hooks::{TrialTrack, Watch};
use orrery_base::hash::hash64;
use orrery_base::{Result, SimHooks, injected_bug};
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_learn::times::Window;
use orrery_plan::nodes::{inputs, own_exprs};
use orrery_plan::optimize::Guide;
use orrery_plan::{Outline, Plan, PlanNode, Statement};
use orrery_sql::bind::Bound;
use std::sync::Arc;

/// A plan has rivals after so many timed runs, by which its estimates have been corrected.
const RUN_COUNT_MIN: usize = 3;
/// A shorter statement cannot gain what planning its rivals costs.
const MICROS_MIN: u64 = 400;

/// Two plans' times for the same values. That of the slower may be where it was stopped.
struct Heat {
    champion_micros: u64,
    rival_micros: u64,
}

/// Whether this run of a statement is to try rivals.
pub(super) fn is_due(hooks: &SimHooks, history: &PlanHistory, calls: u64, ready: &Ready) -> bool {
    let Some(Statement::Query(plan)) = ready.statement() else { return false };
    let outline = &plan.reasons.outline;
    let is_slow = |times: &Window| times.times().len() >= RUN_COUNT_MIN && times.median() >= MICROS_MIN;
    history.trials.is_due(calls, outline)
        && history.plan(outline).is_some_and(|record| is_slow(&record.times))
        && history.guard.is_stable()
        && !history.guard.is_pinned()
        && !history.guard.has_accepted(outline)
        // The outlines of other values would name other partitions, and files would be opened again.
        && !ready.is_narrowed()
        && ready.signature.files.is_empty()
        && (is_repeatable(plan) || injected_bug!(hooks, TrialRepeatsEffects))
}

/// TRIAL1
fn is_repeatable(plan: &Plan) -> bool {
    fn is_pure(node: &PlanNode) -> bool {
        let mut calls_nothing = true;
        own_exprs(node, &mut |expr| {
            // Even a stable routine may raise a notice.
            calls_nothing &=
                !expr.is_volatile() && !expr.any(&mut |part| matches!(part, orrery_expr::Expr::Callee(_)));
        });
        calls_nothing && inputs(node).into_iter().all(is_pure)
    }
    !plan.locks_rows() && !plan.has_effects && !plan.uses_shared_state && plan.trees().all(is_pure)
}

/// See [`Winner::proven_for`].
pub(super) fn proof_key(text: &str, plan: &Plan) -> u64 {
    let versions = plan.tables.iter().map(|table| table.schema_version);
    versions.fold(hash64(0, text.as_bytes()), |key, version| hash64(key, &version.to_le_bytes()))
}

/// The winner of the statement's trials, while the guard holds it.
pub(super) fn held_winner(history: &PlanHistory) -> Option<&Winner> {
    history
        .trials
        .winner
        .as_ref()
        .filter(|winner| history.guard.in_place_of(&winner.loser) == Some(&winner.outline))
}

impl Tuner {
    /// Takes the statement's search one step further. Errors: 57014.
    pub(super) async fn run_trials(
        &self,
        watch: &Watch,
        logged: &LoggedStatement,
        track: &mut dyn TrialTrack,
    ) -> Result<()> {
        let Bound::Dml(Statement::Query(plan)) = &*watch.bound else { return Ok(()) };
        let (stage, trials, median) = {
            let mut record = logged.record();
            let (calls, history) = (record.counters.calls, &mut record.history);
            let median = history.plan(&plan.reasons.outline).map(|record| record.times.median());
            let Some(median) = median.filter(|_| history.trials.is_due(calls, &plan.reasons.outline)) else {
                return Ok(());
            };
            // If this call is cancelled, the search stays ended.
            let ended = Stage::Ended { calls, outline: plan.reasons.outline.clone() };
            (std::mem::replace(&mut history.trials.stage, ended), history.trials.clone(), median)
        };
        let guide = Guide { network: None, ..self.guide(watch.switches) };
        let mut search = match stage {
            Stage::Searching(search) => search,
            Stage::NotBegun | Stage::Ended { .. } => self.list_rivals(watch, plan, median, track),
        };
        let held_to = |track: &dyn TrialTrack, outline: &Outline| {
            let rival = track.plan(Guide { outline: Some(outline.clone()), ..guide.clone() })?;
            (rival.reasons.outline == *outline && *outline != plan.reasons.outline).then_some(rival)
        };
        // Once all rivals have run, the fastest one races the statement's own plan again, in this later call.
        if search.rivals.is_empty()
            && let Some((leader, first_micros)) = search.leader.take()
            && let Some(rival) = held_to(track, &leader)
            && let Some(heat) = race(track, plan, &rival, median).await?
        {
            self.crown(watch, logged, (plan, &rival), (heat, first_micros), search.tried_count);
        }
        // One call waits for about as long again as it takes, and for the rival that is running by then.
        let mut elapsed = track.elapsed_micros().await;
        while elapsed < median
            && trials.has_time(elapsed)
            && let Some((outline, _)) = search.rivals.pop_front()
        {
            // A rival must beat the fastest one so far, or the statement's own plan if none has won yet.
            let leader =
                search.leader.as_ref().and_then(|(leader, micros)| Some((held_to(track, leader)?, *micros)));
            let (champion, micros) = leader.unwrap_or((plan.clone(), median));
            if let Some(rival) = held_to(track, &outline) {
                search.tried_count += 1;
                if let Some(heat) = race(track, &champion, &rival, micros).await? {
                    self.learn_rival_time(logged.id, &rival, heat.rival_micros);
                    search.rivals.retain(|(_, expected_micros)| *expected_micros <= heat.rival_micros);
                    search.leader = Some((outline, heat.rival_micros));
                }
            }
            elapsed = track.elapsed_micros().await;
        }
        let trials = &mut logged.record().history.trials;
        trials.spent_micros += elapsed;
        if !search.rivals.is_empty() || search.leader.is_some() {
            trials.stage = Stage::Searching(search);
        }
        Ok(())
    }

    /// The rivals that may be faster than a plan whose runs take `median_micros`.
    fn list_rivals(&self, watch: &Watch, plan: &Plan, median_micros: u64, track: &dyn TrialTrack) -> Search {
        let mut guide = Guide { lists_rivals: true, searches_widely: true, ..self.guide(watch.switches) };
        if track.ranks_by_network() && watch.switches.has(Feature::Network) {
            guide.network = Some(self.ranking_network(track));
        }
        let network = guide.network.clone();
        // With its own outline forced, the planner's choice is among the rivals too.
        let listed = track.plan(Guide { outline: Some(plan.reasons.outline.clone()), ..guide });
        let rivals = listed.map(|listed| self.ranked_rivals(&listed, median_micros, network.as_deref()));
        Search { rivals: rivals.unwrap_or_default().into(), ..Search::default() }
    }

    /// Hands a rival that has won twice to the guard.
    fn crown(
        &self,
        watch: &Watch,
        logged: &LoggedStatement,
        (plan, rival): (&Plan, &Plan),
        (heat, first_micros): (Heat, u64),
        tried_count: u64,
    ) {
        let (loser, winner) = (plan.reasons.outline.clone(), rival.reasons.outline.clone());
        let history = &mut logged.record().history;
        let Some(median) =
            history.plan(&loser).map(|record| record.times.median()).filter(|_| !history.guard.is_pinned())
        else {
            return;
        };
        let name = |verb: &str, plan: &Plan| {
            format!("{verb} plan {}: {}", plan.reasons.outline.id(logged.id), plan.sketch())
        };
        let question = Question {
            known: Facts::default().one("rivals", tried_count),
            ..heat.question([name("keep", plan), name("change to", rival)])
        };
        let mut times = Window::default();
        [first_micros, heat.rival_micros].into_iter().for_each(|micros| times.push(micros));
        let decision = Decision {
            reason: format!(
                "of {tried_count} rivals that were tried, this one took {:.2} ms, where the plan takes {:.2} ms",
                heat.rival_micros as f64 / 1e3,
                median as f64 / 1e3
            ),
            before_micros: Some(median),
            predicted_micros: Some(heat.rival_micros),
            undo: Undo::Accept(logged.id, loser.clone()),
            ..Decision::new(self.statements.clock(), &logged.text, question)
        };
        history.guard.prefer((winner.clone(), times), &loser, median, watch.profile.era);
        history.following = Some((self.state().decisions.add(decision), winner.clone()));
        if let Stage::Ended { outline, .. } = &mut history.trials.stage {
            outline.clone_from(&winner);
        }
        let proven_for = plan.param_types.is_empty().then(|| proof_key(&watch.text, plan));
        history.trials.winner = Some(Winner { outline: winner, loser, proven_for });
        logged.replan();
    }
}

impl Heat {
    /// The champion is the first alternative.
    fn question(&self, names: [String; 2]) -> Question {
        let alternative =
            |(name, micros): (String, u64)| Alternative::new(name, Facts::default().list("micros", [micros]));
        let alternatives =
            names.into_iter().zip([self.champion_micros, self.rival_micros]).map(alternative).collect();
        Question { rule: Rule::TriedPlan, known: Facts::default(), alternatives }
    }
}

/// Returns the times if the rival is clearly the faster. The champion has taken `usual_micros` before.
async fn race(
    track: &mut dyn TrialTrack,
    champion: &Arc<Plan>,
    rival: &Arc<Plan>,
    usual_micros: u64,
) -> Result<Option<Heat>> {
    let is_win = |heat: &Heat| heat.question(Default::default()).answer() == 1;
    let Some(rival_micros) = track.run(rival, usual_micros * 5 / 6).await? else { return Ok(None) };
    if !is_win(&Heat { champion_micros: usual_micros, rival_micros }) {
        return Ok(None);
    }
    // These values may be easier than the usual ones, for any plan.
    let limit_micros = 2 * rival_micros + MICROS_MIN;
    let champion_micros = track.run(champion, limit_micros).await?.unwrap_or(limit_micros);
    Ok(Some(Heat { champion_micros, rival_micros }).filter(is_win))
}
