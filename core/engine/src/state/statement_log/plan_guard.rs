//! The plan guard, which protects one statement from plan regressions. When a new plan measures slower than
//! the previous one, the previous plan gets a trial, because its timings are from other data and another
//! load. If it is still faster, the new plan is rejected: whenever the planner picks it, the previous outline
//! is forced instead.
//!
//! Plans that differ within one *era* (the same schema, statistics, sizes and corrections) differ because of
//! their literals and are not compared. A rejection expires when the forced plan becomes slower than the
//! rejected one was, when estimates prove far off, or after a number of runs that grows with each rejection.

use orrery_base::stored;
use orrery_learn::decision::{Alternative, Facts, Question, Rule};
use orrery_learn::times::Window;
use orrery_plan::Outline;

/// The runs until the first rejection expires. Each further one lasts four times as long.
const HOLD_RUN_COUNT: u64 = 256;
const REJECTED_COUNT_MAX: usize = 4;
/// A trial ends at once when the earlier plan takes this many times as long as the new one.
const CLEARLY_SLOWER_FACTOR: u64 = 3;

#[derive(Clone, Default)]
pub(crate) struct Guard {
    /// The plan that a user pinned. The guard is inactive while it is set.
    pub(crate) pinned: Option<Outline>,
    /// The plan that others are measured against.
    baseline: Option<Runs>,
    rejected: Vec<Rejected>,
    /// A plan whose rejection was reverted by hand.
    accepted: Option<Outline>,
    rejection_count: u32,
    phase: Phase,
}
stored!(Guard { pinned, baseline, rejected, accepted, rejection_count; phase });

#[derive(Clone)]
struct Runs {
    outline: Outline,
    times: Window,
    /// The era of the latest run.
    era: u64,
}
stored!(Runs { outline, times, era });

#[derive(Clone)]
struct Rejected {
    outline: Outline,
    median_micros: u64,
    runs_left: u64,
}
stored!(Rejected { outline, median_micros, runs_left });

#[derive(Clone, Default)]
enum Phase {
    #[default]
    Stable,
    /// Another plan than the baseline runs.
    Watching(Runs),
    /// The baseline is on trial in place of the suspect plan; `times` are its new timings.
    Trying { suspect: Runs, times: Window },
}

/// What the caller must do after a run.
pub(crate) enum Outcome {
    Nothing,
    /// The forced outline has changed, so cached plans are invalid.
    Replan,
    /// A trial has ended. The first alternative is to keep the new plan, the second to go back.
    Tried {
        question: Question,
        new: Outline,
        earlier: Outline,
    },
}

impl Guard {
    pub(crate) fn is_pinned(&self) -> bool {
        self.pinned.is_some()
    }

    /// Whether no plan is under suspicion.
    pub(crate) fn is_stable(&self) -> bool {
        match (&self.phase, &self.baseline) {
            (Phase::Watching(runs), Some(baseline)) => {
                runs.era == baseline.era || runs.times.median() <= baseline.times.median()
            }
            (phase, _) => matches!(phase, Phase::Stable),
        }
    }

    /// Returns the outline to force if the planner's choice is rejected.
    pub(crate) fn in_place_of(&self, outline: &Outline) -> Option<&Outline> {
        self.baseline.as_ref().filter(|_| self.is_rejected(outline)).map(|it| &it.outline)
    }

    /// The state of a plan as `orrery.plans` shows it, if the guard has one for it.
    pub(crate) fn state_of(&self, outline: &Outline) -> Option<&'static str> {
        let is_tried = matches!(self.phase, Phase::Trying { .. });
        let is_baseline = self.baseline.as_ref().is_some_and(|it| it.outline == *outline);
        match &self.pinned {
            Some(pinned) => (pinned == outline).then_some("pinned"),
            None if self.is_rejected(outline) => Some(if is_tried { "suspect" } else { "rejected" }),
            None if is_baseline && is_tried => Some("on trial"),
            None => (is_baseline && !self.rejected.is_empty()).then_some("held"),
        }
    }

    /// Pins or unpins a plan, resets the guard and returns the previous pin.
    pub(crate) fn pin(&mut self, pinned: Option<Outline>) -> Option<Outline> {
        std::mem::replace(self, Guard { pinned, ..Guard::default() }).pinned
    }

    /// Lets all rejections expire, unless a trial is in progress.
    pub(crate) fn release(&mut self) {
        if !matches!(self.phase, Phase::Trying { .. }) {
            self.rejected.clear();
        }
    }

    /// Reverts a rejection and prevents it from recurring.
    pub(crate) fn accept(&mut self, outline: &Outline) {
        self.rejected.retain(|it| it.outline != *outline);
        (self.accepted, self.phase) = (Some(outline.clone()), Phase::Stable);
    }

    /// Holds the statement to a rival that was measured to be faster than the plan that it runs, `loser`, whose runs took `median_micros`.
    pub(crate) fn prefer(
        &mut self,
        (rival, times): (Outline, Window),
        loser: &Outline,
        median_micros: u64,
        era: u64,
    ) {
        self.reject(loser, median_micros);
        self.adopt(Runs { outline: rival, times, era });
        self.rejection_count += 1;
        self.phase = Phase::Stable;
    }

    /// Whether this plan was exempted from the guard by hand.
    pub(crate) fn has_accepted(&self, outline: &Outline) -> bool {
        self.accepted.as_ref() == Some(outline)
    }

    /// Records a run. An incomplete run counts only if it was already slow.
    pub(crate) fn ran(&mut self, outline: &Outline, era: u64, micros: u64, is_complete: bool) -> Outcome {
        let is_long = self.baseline.as_ref().is_some_and(|it| micros > 2 * it.times.median());
        if self.is_pinned() || !is_complete && !is_long {
            return Outcome::Nothing;
        }
        let fresh = || Runs { outline: outline.clone(), times: Window::default(), era };
        let baseline = self.baseline.get_or_insert_with(fresh);
        let is_baseline = baseline.outline == *outline;
        match std::mem::take(&mut self.phase) {
            Phase::Trying { suspect, times } if is_baseline => self.tried(suspect, times, era, micros),
            // It was planned before the trial began.
            Phase::Trying { suspect, times } if era == suspect.era => {
                self.phase = Phase::Trying { suspect, times };
                Outcome::Nothing
            }
            // The planner can no longer produce the previous plan.
            Phase::Trying { suspect, .. } => {
                self.adopt(suspect);
                Outcome::Replan
            }
            _ if is_baseline => {
                baseline.times.push(micros);
                baseline.era = era;
                self.expire()
            }
            Phase::Watching(runs) if runs.outline == *outline => self.watch(Runs { era, ..runs }, micros),
            _ => self.watch(fresh(), micros),
        }
    }

    fn is_rejected(&self, outline: &Outline) -> bool {
        self.rejected.iter().any(|it| it.outline == *outline)
    }

    fn adopt(&mut self, runs: Runs) {
        self.rejected.retain(|it| it.outline != runs.outline);
        self.baseline = Some(runs);
    }

    fn watch(&mut self, mut runs: Runs, micros: u64) -> Outcome {
        runs.times.push(micros);
        if !runs.times.is_telling() {
            self.phase = Phase::Watching(runs);
            return Outcome::Nothing;
        }
        // The plan of other literals must not take the place of one that is held for the rejected plans.
        if !self.rejected.is_empty() && self.baseline.as_ref().is_some_and(|held| held.era == runs.era) {
            return Outcome::Nothing;
        }
        let is_worse = |it: &Runs| it.era != runs.era && question(&runs.times, &it.times).answer() == 1;
        if self.accepted.as_ref() == Some(&runs.outline) || !self.baseline.as_ref().is_some_and(is_worse) {
            self.adopt(runs);
            return Outcome::Nothing;
        }
        self.reject(&runs.outline, runs.times.median());
        self.phase = Phase::Trying { suspect: runs, times: Window::default() };
        Outcome::Replan
    }

    fn reject(&mut self, outline: &Outline, median_micros: u64) {
        self.rejected.retain(|it| it.outline != *outline);
        if self.rejected.len() >= REJECTED_COUNT_MAX {
            self.rejected.remove(0);
        }
        let runs_left = HOLD_RUN_COUNT << (2 * self.rejection_count.min(8));
        self.rejected.push(Rejected { outline: outline.clone(), median_micros, runs_left });
    }

    fn tried(&mut self, suspect: Runs, mut times: Window, era: u64, micros: u64) -> Outcome {
        times.push(micros);
        let is_clearly_slower = times.median() > CLEARLY_SLOWER_FACTOR * suspect.times.median();
        let Some(baseline) = self.baseline.as_mut().filter(|_| times.is_telling() || is_clearly_slower)
        else {
            self.phase = Phase::Trying { suspect, times };
            return Outcome::Nothing;
        };
        let question = question(&suspect.times, &times);
        let (new, earlier) = (suspect.outline.clone(), baseline.outline.clone());
        if question.answer() == 1 {
            (baseline.times, baseline.era) = (times, era);
            self.rejection_count += 1;
        } else {
            self.adopt(suspect);
        }
        Outcome::Tried { question, new, earlier }
    }

    fn expire(&mut self) -> Outcome {
        let Some(baseline) = self.baseline.as_ref().filter(|_| !self.rejected.is_empty()) else {
            return Outcome::Nothing;
        };
        let (count, median) = (self.rejected.len(), baseline.times.median());
        self.rejected.retain_mut(|it| {
            it.runs_left = it.runs_left.saturating_sub(1);
            it.runs_left > 0 && median <= it.median_micros
        });
        if self.rejected.len() < count { Outcome::Replan } else { Outcome::Nothing }
    }
}

fn question(new: &Window, earlier: &Window) -> Question {
    let alternative =
        |name, times: &Window| Alternative::new(name, Facts::default().list("micros", times.times()));
    let alternatives = vec![alternative("keep", new), alternative("go back to", earlier)];
    Question { rule: Rule::FasterPlan, known: Facts::default(), alternatives }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::codec::Stored;

    /// A simulated statement whose planner picks plan `free`, and whose plan `n` takes `micros[n]`.
    #[derive(Default)]
    struct Scenario {
        guard: Guard,
        era: u64,
    }

    fn outline(number: usize) -> Outline {
        Outline::take(&mut &[1, number as u8][..]).unwrap()
    }

    impl Scenario {
        /// The plans of so many runs.
        fn run(&mut self, count: usize, free: usize, micros: &[u64]) -> String {
            let one = |_| {
                let ran = self.guard.in_place_of(&outline(free)).cloned().unwrap_or(outline(free));
                let number = (0..micros.len()).find(|it| outline(*it) == ran).unwrap();
                if !matches!(self.guard.ran(&ran, self.era, micros[number], true), Outcome::Nothing) {
                    self.era += 1;
                }
                number.to_string()
            };
            (0..count).map(one).collect()
        }

        fn after_a_change(micros: &[u64]) -> Scenario {
            let mut scenario = Scenario::default();
            scenario.run(9, 0, micros);
            scenario.era += 1;
            scenario
        }
    }

    #[test]
    fn a_slower_plan_goes_back_and_is_tried_again_ever_more_rarely() {
        let micros = [1000, 3000];
        let plans = Scenario::after_a_change(&micros).run(1500, 1, &micros);
        assert_eq!(&plans[..12], "111110000000");
        assert_eq!(plans.matches("11111").count(), 3);
    }

    #[test]
    fn a_plan_that_is_about_as_fast_stays() {
        assert_eq!(Scenario::after_a_change(&[1000]).run(12, 1, &[1000, 1150]), "111111111111");
    }

    #[test]
    fn when_the_data_changed_the_earlier_plan_gets_one_run() {
        assert_eq!(Scenario::after_a_change(&[1000]).run(12, 1, &[50_000, 5000]), "111110111111");
    }

    #[test]
    fn a_held_plan_that_gets_slow_is_let_go() {
        let mut scenario = Scenario::after_a_change(&[1000]);
        scenario.run(20, 1, &[1000, 3000]);
        assert_eq!(scenario.run(14, 1, &[9000, 3000]), "00000111111111");
    }

    #[test]
    fn plans_for_other_literals_are_not_compared() {
        let mut scenario = Scenario::default();
        let plans = [0, 1, 0, 1].map(|free| scenario.run(6, free, &[100, 9000])).concat();
        assert_eq!(plans, "000000111111000000111111");
    }
}
