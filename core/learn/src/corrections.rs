//! Corrections of row estimates, learned from what plans counted. A correction is the logarithm of counted by estimated rows, in 1/256.
//!
//! An estimate is known by an *exact key*, of its relations and predicates with their literals, and by *terms*, which it shares with
//! others of like shape: "these two columns are both restricted", "this join, with that column near its top". What was counted under an
//! exact key is remembered. For all else the correction is the sum of the terms' values times their weights, and each weight is a
//! Kalman filter of its own: it moves much while little is known of it. Three earlier observations are gone through again with each new
//! one, which makes up for the covariances that are not kept.
//!
//! - EST1: bounded. No correction is beyond [`LOG_MAX`]; of weights and exact keys there are so many at most, and the oldest go.
//! - EST2: decaying. What nothing confirms is halved every [`HALF_LIFE`] observations.
//! - EST3: deterministic. The state is a function of the observations and their order.

use crate::fixed::ONE;
use orrery_base::hash::hash64;
use orrery_base::stored;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// A factor of 65,536.
pub const LOG_MAX: i32 = 16 * ONE;
/// In observations.
pub const HALF_LIFE: u64 = 1 << 14;

const WEIGHT_COUNT_MAX: usize = 8192;
const EXACT_COUNT_MAX: usize = 2048;
/// Terms of the observations that are kept to be gone through again.
const REPLAYED_TERM_COUNT_MAX: usize = 1 << 15;
const REPLAY_COUNT: u64 = 3;
/// Weights and variances are in 1/65,536.
const FINE: i64 = 1 << 16;
/// The variance of what no terms explain.
const NOISE: i64 = 2 * FINE;
/// No weight is ever so sure that it cannot follow the data.
const VARIANCE_MIN: i64 = FINE / 20;

/// Bytes that all of it may take, about.
pub const BYTES_MAX: usize = 48 * (WEIGHT_COUNT_MAX + EXACT_COUNT_MAX) + 16 * REPLAYED_TERM_COUNT_MAX;

/// Something that holds of an estimate, and how much: [`ONE`] is fully.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term {
    pub key: u64,
    pub value: i32,
}

/// See the module.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Corrections {
    weights: BTreeMap<u64, Weight>,
    exact: BTreeMap<u64, Exact>,
    /// Observations so far.
    clock: u64,
    replayed: VecDeque<(Arc<[Term]>, i32)>,
    replayed_term_count: usize,
}
stored!(Corrections { weights, exact, clock; replayed, replayed_term_count });

#[derive(Clone, Copy, Debug, PartialEq)]
struct Weight {
    log: i32,
    variance: i32,
    seen: u64,
}
stored!(Weight { log, variance, seen });

#[derive(Clone, Copy, Debug, PartialEq)]
struct Exact {
    log: i32,
    /// By how much the last observation differed.
    surprise: i32,
    seen: u64,
}
stored!(Exact { log, surprise, seen });

impl Corrections {
    /// The correction of an estimate.
    pub fn of(&self, key: u64, terms: &[Term]) -> i32 {
        self.exactly(key).unwrap_or_else(|| self.by_terms(terms))
    }

    /// What was counted under an exact key.
    pub fn exactly(&self, key: u64) -> Option<i32> {
        self.exact.get(&key).map(|it| self.decayed(it.log, it.seen))
    }

    /// What the terms say. It is additive, as far as EST1 allows.
    pub fn by_terms(&self, terms: &[Term]) -> i32 {
        let part = |term: &Term| {
            let weight = self.weights.get(&term.key)?;
            Some(i64::from(self.decayed(weight.log, weight.seen)) * i64::from(term.value))
        };
        bounded(terms.iter().filter_map(part).sum::<i64>() / FINE)
    }

    /// Learns that `log` would have been the right correction. No key stands twice among the terms.
    pub fn observe(&mut self, key: u64, terms: &Arc<[Term]>, log: i32) {
        let log = bounded(log.into());
        self.clock += 1;
        let is_new = !self.exact.contains_key(&key);
        // One statement that runs all the time must not outweigh the others.
        if is_new && !terms.is_empty() {
            self.fit(terms, log);
            self.replay(terms, log);
        }
        self.remember(key, log);
        forget_oldest(&mut self.weights, WEIGHT_COUNT_MAX, |it| it.seen);
        forget_oldest(&mut self.exact, EXACT_COUNT_MAX, |it| it.seen);
    }

    /// Weights and exact keys that are known.
    pub fn count(&self) -> usize {
        self.weights.len() + self.exact.len()
    }

    fn decayed(&self, log: i32, seen: u64) -> i32 {
        log / (1 << (self.clock.saturating_sub(seen) / HALF_LIFE).min(30))
    }

    fn fit(&mut self, terms: &[Term], log: i32) {
        let error = i64::from(log - self.by_terms(terms));
        let variance_of = |term: &Term| self.weights.get(&term.key).map_or(FINE, |it| it.variance.into());
        let spread = |variance: i64, term: &Term| variance * i64::from(term.value).pow(2) / FINE;
        let total = NOISE + terms.iter().map(|term| spread(variance_of(term), term)).sum::<i64>();
        for term in terms {
            let (before, variance) = match self.weights.get(&term.key) {
                Some(weight) => (self.decayed(weight.log, weight.seen).into(), weight.variance.into()),
                None => (0, FINE),
            };
            let limit = i64::from(LOG_MAX) * FINE / i64::from(ONE);
            let log = (before + variance * i64::from(term.value) * error / total).clamp(-limit, limit);
            let variance = (variance - variance * spread(variance, term) / total).max(VARIANCE_MIN);
            self.weights
                .insert(term.key, Weight { log: log as i32, variance: variance as i32, seen: self.clock });
        }
    }

    fn replay(&mut self, terms: &Arc<[Term]>, log: i32) {
        self.replayed.push_back((terms.clone(), log));
        self.replayed_term_count += terms.len();
        for turn in 0..REPLAY_COUNT {
            let place = hash64(self.clock, &turn.to_le_bytes()) % self.replayed.len() as u64;
            let (terms, log) = self.replayed[place as usize].clone();
            self.fit(&terms, log);
        }
        while self.replayed_term_count > REPLAYED_TERM_COUNT_MAX {
            self.replayed_term_count -= self.replayed.pop_front().map_or(0, |it| it.0.len());
        }
    }

    /// Counts scatter where a statement has parameters, so one moves the mean by a quarter. Two in a row that are far off to the same
    /// side say that the data have changed.
    fn remember(&mut self, key: u64, counted: i32) {
        let (log, surprise) = match self.exact.get(&key) {
            None => (counted, 0),
            Some(known) => {
                let before = self.decayed(known.log, known.seen);
                let surprise = counted - before;
                let is_far = |it: i32| it.abs() >= ONE && it.signum() == surprise.signum();
                let has_changed = is_far(surprise) && is_far(known.surprise);
                if has_changed { (counted, 0) } else { (before + surprise / 4, surprise) }
            }
        };
        self.exact.insert(key, Exact { log, surprise, seen: self.clock });
    }
}

/// A sum of corrections, held to EST1.
pub fn bounded(log: i64) -> i32 {
    log.clamp((-LOG_MAX).into(), LOG_MAX.into()) as i32
}

/// The same terms with each key once.
pub fn merged(mut terms: Vec<Term>) -> Arc<[Term]> {
    terms.sort_by_key(|it| it.key);
    let sum = |same: &[Term]| Term { key: same[0].key, value: same.iter().map(|it| it.value).sum() };
    terms.chunk_by(|a, b| a.key == b.key).map(sum).filter(|it| it.value != 0).collect()
}

/// When there are too many, an eighth goes at once.
fn forget_oldest<T>(all: &mut BTreeMap<u64, T>, count_max: usize, seen: fn(&T) -> u64) {
    if all.len() > count_max {
        let mut ages: Vec<u64> = all.values().map(seen).collect();
        let newest_gone = *ages.select_nth_unstable(all.len() - count_max + count_max / 8).1;
        all.retain(|_, it| seen(it) > newest_gone);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::rng::Rng;

    fn terms(keys: &[u64]) -> Arc<[Term]> {
        merged(keys.iter().map(|&key| Term { key, value: ONE }).collect())
    }

    #[test]
    fn what_terms_share_carries_over_to_estimates_never_seen() {
        let truth = [3 * ONE, -2 * ONE, ONE, 0, -ONE];
        let mut corrections = Corrections::default();
        let mut rng = Rng::new(1);
        for key in 0..60 {
            let (a, b) = (rng.below(2), 2 + rng.below(3));
            corrections.observe(key, &terms(&[a, b]), truth[a as usize] + truth[b as usize]);
        }
        for (a, b) in [(0, 2), (0, 4), (1, 3)] {
            let error = corrections.of(1000, &terms(&[a, b])) - truth[a as usize] - truth[b as usize];
            assert!(error.abs() < ONE / 8, "{a} and {b}: {error}");
        }
    }

    #[test]
    fn scatter_is_averaged_and_a_change_is_followed() {
        let (mut corrections, none) = (Corrections::default(), terms(&[]));
        (0..40)
            .for_each(|turn| corrections.observe(7, &none, if turn % 2 == 0 { 4 * ONE } else { -4 * ONE }));
        assert!(corrections.of(7, &none).abs() < ONE);
        (0..2).for_each(|_| corrections.observe(7, &none, 9 * ONE));
        assert_eq!(corrections.of(7, &none), 9 * ONE);
    }

    #[test]
    fn whatever_is_observed_all_stays_bounded() {
        let mut corrections = Corrections::default();
        let mut rng = Rng::new(2);
        for key in 0..3000 {
            let some = (0..8).map(|_| Term { key: rng.below(20_000), value: rng.below(1536) as i32 - 768 });
            let some = merged(some.collect());
            corrections.observe(key, &some, rng.next_u64() as i32);
            assert!(corrections.of(key + 1, &some).abs() <= LOG_MAX);
        }
        assert!(corrections.weights.len() <= WEIGHT_COUNT_MAX && corrections.exact.len() <= EXACT_COUNT_MAX);
        assert_eq!(corrections.exactly(0), None, "the oldest have gone");
    }

    #[test]
    fn what_nothing_confirms_decays() {
        let (mut corrections, none) = (Corrections::default(), terms(&[]));
        corrections.observe(1, &none, 8 * ONE);
        (0..2 * HALF_LIFE).for_each(|_| corrections.observe(2, &none, ONE));
        assert_eq!((corrections.exactly(1), corrections.exactly(2)), (Some(2 * ONE), Some(ONE)));
    }
}
