//! Self-tuning's part in the result cache. Here it decides which statements are admitted.

pub(super) mod advice;
pub(super) mod refresh;

use super::Tuner;
use super::decisions::Decision;
use crate::state::result_cache::admission::Window;
use crate::state::statement_log::LoggedStatement;
use orrery_base::time::Micros;
use orrery_learn::decision::{Alternative, Facts, Question, Rule};

/// A window ends after so many misses. Only a whole one can speak against a statement.
const WINDOW_MISS_COUNT: u64 = 64;
/// They must not push the other decisions out of the log.
const DECISION_COUNT_MAX: usize = 50;

impl Tuner {
    /// Called after each slow miss. A change of the answer is recorded.
    pub(super) fn decide_admission(&self, logged: &LoggedStatement, now: Micros) -> bool {
        let mut figures = logged.admission.figures();
        let (window, was_admitted) = (figures.window, logged.admission.is_admitted());
        let is_whole = window.misses >= WINDOW_MISS_COUNT;
        if is_whole {
            figures.window = Window::default();
        }
        if figures.is_fixed || !is_whole && (was_admitted || window.repeats == 0) {
            return was_admitted;
        }
        let (calls, repeats) = (window.hits + window.misses, window.hits + window.repeats);
        let micros = window.micros / window.misses.max(1);
        let question = Question {
            rule: Rule::CacheResults,
            known: Facts::default().one("statement", logged.id).one("calls", calls).one("micros", micros),
            alternatives: vec![
                Alternative::new("compute every result", Facts::default().one("hits", 0)),
                Alternative::new("cache its results", Facts::default().one("hits", repeats)),
            ],
        };
        let is_admitted = question.answer() == 1;
        logged.admission.set_admitted(is_admitted);
        drop(figures);
        if is_admitted != was_admitted {
            let decision = Decision {
                reason: format!(
                    "{repeats} of {calls} calls repeated an earlier one while its tables were unchanged"
                ),
                before_micros: Some(micros),
                predicted_micros: Some(if is_admitted {
                    micros.saturating_mul(calls - repeats) / calls
                } else {
                    micros
                }),
                ..Decision::new(now, &logged.text, question)
            };
            self.state().decisions.add_frequent(decision, DECISION_COUNT_MAX);
        }
        is_admitted
    }
}
