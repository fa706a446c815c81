//! A run of a plan, from self-tuning's side: what is noted as it begins, and who hears of it when it has ended.

use super::Tuner;
use super::decisions::{Decision, Undo};
use super::guard::Outcome;
use super::record::{EXAMPLE_BYTES_MAX, EXAMPLE_COUNT_MAX, Example, Tuned, Writes};
use super::steering::Profile;
use super::switches::{Part, Switches};
use crate::observe::statements::{Logged, Measured, Record};
use crate::statement::bind::Ready;
use crate::statement::plans::Prepared;
use crate::statement::run::Running;
use orrery_exec::metrics::Metrics;
use orrery_learn::decision::Question;
use orrery_plan::{Outline, Statement};
use orrery_sql::bind::Bound;
use std::sync::Arc;

/// Operators count in the first runs of a statement, and then each time that it has scanned so many rows: learning from the counts is a
/// small part of that work.
const FIRST_RUN_COUNT: u64 = 3;
const UNCOUNTED_ROW_COUNT_MAX: u64 = 20_000;
/// Of so many runs one becomes an example, after the first few.
const EXAMPLE_ONE_IN: u64 = 64;

/// See the module.
pub(crate) struct Watch {
    tuner: Arc<Tuner>,
    switches: Switches,
    /// Its time counts towards the next round.
    is_auto: bool,
    bound: Arc<Bound>,
    text: Arc<str>,
    profile: Arc<Profile>,
    metrics: Option<Arc<Metrics>>,
}

impl Running<'_> {
    /// A statement is about to run as it was planned.
    pub(crate) fn watch(&self, prepared: &Prepared, ready: &Ready) {
        let (Some(guided), Some(run), Bound::Dml(statement)) =
            (&self.scope.guided, &self.state.run, &*ready.bound)
        else {
            return;
        };
        let (tuner, switches) = (&self.session.db.tuner, guided.switches);
        let mut record = run.logged.record();
        let Record { figures, tuned, .. } = &mut *record;
        if tuned.writes.is_none() {
            tuned.writes = Writes::of(statement);
        }
        let Some(profile) = ready.profile.clone() else { return };
        let wants_example = tuned.examples.len() < EXAMPLE_COUNT_MAX || figures.calls % EXAMPLE_ONE_IN == 0;
        if wants_example && profile.is_large && switches.has(Part::Indexes) {
            self.keep_example(tuned, prepared, statement);
        }
        // The changes in WITH, and those of partitions, run several plans under one set of counters.
        let is_one_plan = !matches!(statement, Statement::With(_)) && statement.members().is_none();
        let is_due = figures.calls < FIRST_RUN_COUNT || tuned.uncounted_rows >= UNCOUNTED_ROW_COUNT_MAX;
        let counts = is_due && is_one_plan && profile.is_large && switches.has(Part::Estimates);
        // Who may not make indexes may not have them made.
        let may_build = || {
            tuner.switches(Default::default()).is_auto()
                || ready.catalog.access.is_superuser(ready.catalog.viewer.current)
        };
        run.watch.get_or_init(|| Watch {
            tuner: tuner.clone(),
            switches,
            is_auto: switches.is_auto() && switches.has(Part::Indexes) && profile.is_large && may_build(),
            bound: ready.bound.clone(),
            text: prepared.parsed.text.clone(),
            profile,
            metrics: counts.then(Arc::default),
        });
    }

    fn keep_example(&self, tuned: &mut Tuned, prepared: &Prepared, statement: &Statement) {
        let text = &prepared.parsed.text;
        // One that stands for texts with literals says less than those did.
        let is_worse = prepared.stands_for_others() && !tuned.examples.is_empty();
        if is_worse || text.len() > EXAMPLE_BYTES_MAX || prepared.parsed.of.is_some() {
            return;
        }
        if tuned.examples.is_empty() {
            let generic = orrery_parse::generic_text(text, prepared.parsed.param_count);
            tuned.generic = generic.filter(|it| it.len() <= EXAMPLE_BYTES_MAX);
        }
        if tuned.examples.len() >= EXAMPLE_COUNT_MAX {
            tuned.examples.pop_front();
        }
        tuned.examples.push_back(Example {
            text: text.clone(),
            param_types: statement.param_types().iter().take(prepared.param_count()).copied().collect(),
            from: self.scope.view.from.clone(),
            settings: self.scope.settings,
        });
    }
}

impl Watch {
    /// What a plan's operators count in, if it is the one that is watched and they are to.
    pub(crate) fn counters_of(&self, bound: &Arc<Bound>) -> Option<Arc<Metrics>> {
        self.metrics.clone().filter(|_| Arc::ptr_eq(bound, &self.bound))
    }

    /// The run has ended.
    pub(crate) fn finish(self, logged: &Logged, measured: Measured) {
        let Bound::Dml(statement) = &*self.bound else { return };
        let (plan, tuner) = (statement.source(), &*self.tuner);
        let shift = self.metrics.as_ref().map(|metrics| tuner.learn_rows(plan, &metrics.read()));
        let tuned = &mut logged.record().tuned;
        tuned.uncounted_rows += measured.scanned_rows;
        if let Some(shift) = shift {
            // What is far off once may be so by chance: the next run says.
            tuned.uncounted_rows = if shift.is_surprising { UNCOUNTED_ROW_COUNT_MAX } else { 0 };
            if shift.is_far() {
                tuned.guard.release();
            }
            if shift.matters() && !tuned.guard.is_pinned() {
                tuned.corrected = Some((self.text.clone(), plan.reasons.outline.clone()));
                logged.replan();
            }
        }
        if !self.switches.has(Part::Log) {
            return;
        }
        let (is_known_to_model, is_followed) = (tuned.is_known_to_model, tuned.following.is_some());
        let record = tuned.ran(plan, measured.begun);
        let Some(micros) = measured.micros else { return };
        if measured.is_complete {
            record.times.push(micros);
            if self.profile.is_large && self.switches.has(Part::Network) {
                tuner.learn_time(logged.id, plan, (record.calls, micros), is_known_to_model);
            }
        }
        if let Some(median) = (is_followed && record.times.is_telling()).then(|| record.times.median())
            && let Some((decision, _)) = tuned.following.take_if(|it| it.1 == plan.reasons.outline)
        {
            tuner.state().decisions.measured(decision, median);
        }
        if self.profile.is_large && self.switches.has(Part::Guard) {
            match tuned.guard.ran(&plan.reasons.outline, self.profile.era, micros, measured.is_complete) {
                Outcome::Nothing => {}
                Outcome::Replan => logged.replan(),
                Outcome::Tried { question, new, earlier } => {
                    tuner.record_trial(logged, tuned, question, [new, earlier])
                }
            }
        }
        if self.is_auto {
            tuner.alarm.add(micros);
        }
    }
}

impl Tuner {
    /// Writes down how a trial of the guard's ended. `outlines`: of the question's alternatives.
    fn record_trial(
        &self,
        logged: &Logged,
        tuned: &mut Tuned,
        mut question: Question,
        outlines: [Outline; 2],
    ) {
        for (alternative, outline) in question.alternatives.iter_mut().zip(&outlines) {
            let sketch = tuned.plan(outline).map_or("", |it| &it.sketch);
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
        tuned.following = Some((self.state().decisions.add(decision), outlines[chosen].clone()));
        if chosen == 0 {
            logged.replan();
        }
    }
}
