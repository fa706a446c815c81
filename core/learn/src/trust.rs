//! Whether something that was learned may take part in planning. Each prediction is scored before it is learned from, beside that of
//! what would be used in its place; so a part that is out of use is still judged, in shadow.

use crate::decision::{Alternative, Facts, Question, Rule};
use orrery_base::stored;

/// Predictions before the first verdict, and between two.
const COUNT_MIN: u32 = 32;
/// The errors are means over about so many of the last.
const MEMORY: u32 = 64;

/// The record of one part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trust {
    pub is_trusted: bool,
    /// Somebody said so: the errors are counted, and change nothing.
    pub is_by_hand: bool,
    /// Predictions scored.
    pub count: u32,
    /// `count` at the last change.
    changed_at: u32,
    /// Mean distances of logarithms, in 1/65,536: of its predictions, and of the others.
    own_error: i64,
    other_error: i64,
}
stored!(Trust { is_trusted, is_by_hand, count, changed_at, own_error, other_error });

impl Trust {
    pub fn new(is_trusted: bool) -> Self {
        Trust { is_trusted, ..Trust::default() }
    }

    /// Scores one prediction by its error and the other's, both logarithms in 1/256. Gives the question by whose answer
    /// [`Trust::is_trusted`] has changed, if it has.
    pub fn score(&mut self, own: i32, other: i32) -> Option<Question> {
        self.count = self.count.saturating_add(1);
        let share = i64::from(self.count.min(MEMORY));
        self.own_error += (i64::from(own).abs() * 256 - self.own_error) / share;
        self.other_error += (i64::from(other).abs() * 256 - self.other_error) / share;
        // No question is put while the part in use is the better one.
        let is_better = (self.own_error <= self.other_error) == self.is_trusted;
        if is_better || self.is_by_hand || self.count.saturating_sub(self.changed_at) < COUNT_MIN {
            return None;
        }
        let question = self.question();
        (question.answer() != 0).then(|| {
            (self.is_trusted, self.changed_at) = (!self.is_trusted, self.count);
            question
        })
    }

    /// Its mean error and the other's, as logarithms in 1/256.
    pub fn errors(&self) -> (i32, i32) {
        ((self.own_error / 256) as i32, (self.other_error / 256) as i32)
    }

    fn question(&self) -> Question {
        let (own, other) = self.errors();
        let alternative = |name, error: i32| Alternative::new(name, Facts::default().one("error", error));
        let mut alternatives = vec![alternative("use it", own), alternative("keep it in shadow", other)];
        if !self.is_trusted {
            alternatives.reverse();
        }
        Question { rule: Rule::Trust, known: Facts::default().one("predictions", self.count), alternatives }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After how many predictions with these errors it changes.
    fn changes(trust: &mut Trust, own: i32, other: i32) -> Option<usize> {
        (1..500).find(|_| trust.score(own, other).is_some())
    }

    #[test]
    fn trust_is_earned_and_lost() {
        let mut trust = Trust::new(false);
        assert_eq!(changes(&mut trust, 100, -400), Some(32));
        assert_eq!(changes(&mut trust, 100, -400), None);
        assert!(trust.is_trusted);
        assert!(changes(&mut trust, 900, 400).is_some_and(|count| count < 64));
        assert!(!trust.is_trusted);
    }

    #[test]
    fn what_is_about_as_good_changes_nothing() {
        assert_eq!(changes(&mut Trust::new(false), 390, 400), None);
        assert_eq!(changes(&mut Trust::new(true), 410, 400), None);
        assert_eq!(changes(&mut Trust { is_by_hand: true, ..Trust::new(true) }, 900, 10), None);
    }
}
