//! Observes the execution of a plan: what is recorded when it starts, and which features learn from it when
//! it ends.

use super::decisions::{Decision, Undo};
use super::{Tuner, trials};
use crate::state::database::DatabaseState;
use crate::state::prepared::{Prepared, Ready};
use crate::state::settings::tuning::{Feature, Overrides};
use crate::state::statement_log::plan_guard::Outcome;
use crate::state::statement_log::plan_history::{
    EXAMPLE_BYTES_MAX, EXAMPLE_COUNT_MAX, Example, PlanHistory, Writes,
};
use crate::state::statement_log::{LoggedStatement, Measured, Record, StatementRun};
use crate::state::transaction::Scope;
use crate::state::tuning_hooks::{TuningHooks as _, Watch};
use orrery_exec::metrics::Metrics;
use orrery_learn::decision::Question;
use orrery_plan::{Outline, Statement};
use orrery_sql::bind::Bound;
use orrery_types::datum::Datum;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Operators count their rows in a statement's first runs, and then once per this many scanned rows, so that
/// learning stays a small share of the work.
const FIRST_RUN_COUNT: u64 = 3;
const UNCOUNTED_ROW_COUNT_MAX: u64 = 20_000;
/// After the first few runs, one in this many becomes an example for the advisor.
const EXAMPLE_ONE_IN: u64 = 64;

impl Tuner {
    /// Starts observing a statement that is about to run.
    pub(super) fn start_watch(
        &self,
        db: &DatabaseState,
        run: &StatementRun,
        scope: &Scope,
        prepared: &Prepared,
        ready: &Ready,
        values: &[Datum],
    ) {
        let (Some(guided), Bound::Dml(statement)) = (&scope.guided, &*ready.bound) else { return };
        let switches = guided.switches;
        let mut record = run.logged.record();
        record.note_tables(statement);
        let Record { counters, history, .. } = &mut *record;
        if history.writes.is_none() {
            history.writes = Writes::of(statement);
        }
        let Some(profile) = ready.profile.clone() else { return };
        let wants_example =
            history.examples.len() < EXAMPLE_COUNT_MAX || counters.calls % EXAMPLE_ONE_IN == 0;
        if wants_example && profile.is_large && switches.has(Feature::Indexes) {
            keep_example(history, scope, prepared, statement);
        }
        // The changes in WITH, and those of partitions, run several plans under one set of counters.
        let is_one_plan = !matches!(statement, Statement::With(_)) && statement.members().is_none();
        let is_due = counters.calls < FIRST_RUN_COUNT || history.uncounted_rows >= UNCOUNTED_ROW_COUNT_MAX;
        let counts = is_due && is_one_plan && profile.is_large && switches.has(Feature::Estimates);
        // A user who may not create indexes must not trigger their automatic creation.
        let may_build = || {
            self.switches(Overrides::default()).is_auto()
                || ready.catalog.access.is_superuser(ready.catalog.viewer.current)
        };
        let has_trial_due = profile.is_large
            && switches.has(Feature::Guard)
            && trials::is_due(&db.hooks, history, counters.calls, ready);
        run.watch.get_or_init(|| Watch {
            has_trial_due,
            has_null_parameter: counts && values.iter().any(Datum::is_null),
            tuning: db.tuning.clone(),
            switches,
            is_auto: switches.is_auto() && switches.has(Feature::Indexes) && profile.is_large && may_build(),
            bound: ready.bound.clone(),
            text: prepared.parsed.text.clone(),
            profile,
            metrics: counts.then(|| Arc::new(Metrics::without_subplans())),
        });
    }

    /// Learns from a finished execution.
    pub(super) fn finish_watch(&self, watch: &Watch, logged: &LoggedStatement, measured: Measured) {
        let Bound::Dml(statement) = &*watch.bound else { return };
        let plan = statement.source();
        let shift = watch
            .metrics
            .as_ref()
            .map(|metrics| self.learn_rows(plan, &metrics.read(), watch.has_null_parameter));
        let history = &mut logged.record().history;
        history.uncounted_rows += measured.scanned_rows;
        if let Some(shift) = shift {
            // One large error may be chance, and so may a count that changes the plan, so count again in the next run.
            let counts_again = shift.is_surprising || shift.matters();
            history.uncounted_rows = if counts_again { UNCOUNTED_ROW_COUNT_MAX } else { 0 };
            // A plan that has won by its times does not lose by estimates.
            let has_won =
                trials::held_winner(history).is_some_and(|winner| winner.outline == plan.reasons.outline);
            if shift.is_far() && !has_won {
                history.guard.release();
            }
            if shift.matters() && !history.guard.is_pinned() && !has_won {
                history.corrected = Some((watch.text.clone(), plan.reasons.outline.clone()));
                logged.replan();
            }
        }
        if !watch.switches.has(Feature::Log) {
            return;
        }
        if watch.profile.is_large {
            self.has_learned.store(true, Ordering::Relaxed);
        }
        let (is_known_to_model, is_followed) = (history.is_known_to_model, history.following.is_some());
        let record = history.ran(plan, &watch.profile.index_names, measured.begun);
        let Some(micros) = measured.micros else { return };
        if measured.is_complete {
            record.times.push(micros);
            if watch.profile.is_large && watch.switches.has(Feature::Network) {
                self.learn_time(logged.id, plan, (record.calls, micros), is_known_to_model);
            }
        }
        let telling_median = (is_followed && record.times.is_telling()).then(|| record.times.median());
        history.trials.earned_micros += micros;
        if let Some(median) = telling_median
            && let Some((decision, _)) = history.following.take_if(|it| it.1 == plan.reasons.outline)
        {
            self.state().decisions.measured(decision, median);
        }
        if watch.profile.is_large && watch.switches.has(Feature::Guard) {
            match history.guard.ran(&plan.reasons.outline, watch.profile.era, micros, measured.is_complete) {
                Outcome::Nothing => {}
                Outcome::Replan => logged.replan(),
                Outcome::Tried { question, new, earlier } => {
                    self.record_trial(logged, history, question, [new, earlier])
                }
            }
        }
        if watch.is_auto {
            self.alarm.add(micros);
        }
    }

    /// Records the outcome of a plan guard's trial. `outlines` match the question's alternatives.
    fn record_trial(
        &self,
        logged: &LoggedStatement,
        history: &mut PlanHistory,
        mut question: Question,
        outlines: [Outline; 2],
    ) {
        for (alternative, outline) in question.alternatives.iter_mut().zip(&outlines) {
            let sketch = history.plan(outline).map_or("", |it| &it.sketch);
            alternative.name = format!("{} plan {}: {sketch}", alternative.name, outline.id(logged.id));
        }
        let median = |place: usize| {
            orrery_learn::times::median(
                question.alternatives[place].facts.values("micros").iter().map(|it| *it as u64),
            )
        };
        let (new_micros, earlier_micros, chosen) = (median(0), median(1), question.answer());
        let [new, earlier] = outlines.clone();
        let decision = Decision {
            reason: format!(
                "the new plan took {:.2} ms; the one before, tried again, {:.2} ms",
                new_micros as f64 / 1e3,
                earlier_micros as f64 / 1e3
            ),
            before_micros: Some(new_micros),
            predicted_micros: Some([new_micros, earlier_micros][chosen]),
            undo: if chosen == 1 {
                Undo::Accept(logged.id, new)
            } else {
                Undo::Pin(logged.id, Some(earlier))
            },
            ..Decision::new(self.statements.clock(), &logged.text, question)
        };
        history.following = Some((self.state().decisions.add(decision), outlines[chosen].clone()));
        if chosen == 0 {
            logged.replan();
        }
    }
}

/// Keeps this run as an example for the index advisor.
fn keep_example(history: &mut PlanHistory, scope: &Scope, prepared: &Prepared, statement: &Statement) {
    let text = &prepared.parsed.text;
    // An automatically parameterized statement is a worse example than one with literals.
    let is_worse = prepared.is_auto_parameterized() && !history.examples.is_empty();
    if is_worse || text.len() > EXAMPLE_BYTES_MAX || prepared.parsed.of.is_some() {
        return;
    }
    if history.examples.is_empty() {
        let generic = orrery_parse::generic_text(text, prepared.parsed.param_count);
        history.generic = generic.filter(|it| it.len() <= EXAMPLE_BYTES_MAX);
    }
    if history.examples.len() >= EXAMPLE_COUNT_MAX {
        history.examples.pop_front();
    }
    history.examples.push_back(Example {
        text: text.clone(),
        param_types: statement.param_types().iter().take(prepared.param_count()).copied().collect(),
        declared: (!prepared.is_auto_parameterized()).then(|| prepared.declared().to_vec()),
        from: scope.view.from.clone(),
        settings: scope.settings,
    });
}
