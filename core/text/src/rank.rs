//! `ts_rank` and `ts_rank_cd`. Single and double precision are mixed so that the results have PostgreSQL's digits.

use crate::matching::{Occurrence, entries_of, lookup_cost, satisfies};
use orrery_base::{Governor, Result};
use orrery_types::text_backed::tsquery::{Node, Operator, Term};
use orrery_types::text_backed::tsvector::{Entry, POSITION_MAX, Position, entries};
use std::borrow::Cow;

/// What the weights D, C, B and A count.
pub const DEFAULT_WEIGHTS: [f32; 4] = [0.1, 0.2, 0.4, 1.0];

// The bits of `normalization`: what the rank is divided by.
const BY_LOG_LENGTH: i32 = 1;
const BY_LENGTH: i32 = 2;
const BY_COVER_DISTANCE: i32 = 4;
const BY_LEXEMES: i32 = 8;
const BY_LOG_LEXEMES: i32 = 16;
const BY_ITSELF: i32 = 32;

/// The sum of 1/n² over all n.
const SERIES_LIMIT: f64 = 1.644_934_066_85;

pub struct Ranking<'a> {
    pub vector: &'a str,
    pub query: &'a Node,
    pub weights: [f32; 4],
    pub normalization: i32,
    pub governor: &'a Governor,
}

struct Word<'a>(Cow<'a, str>, Position);

impl Occurrence for Word<'_> {
    fn is(&self, term: &Term) -> bool {
        term.accepts_weight(self.1.weight) && term.matches(&self.0)
    }

    fn position(&self) -> u16 {
        self.1.at
    }
}

impl Ranking<'_> {
    /// `ts_rank`. Errors: 57014.
    pub fn by_frequency(&self) -> Result<f32> {
        if self.vector.is_empty() {
            return Ok(0.0);
        }
        let mut terms: Vec<&Term> = self.query.terms().collect();
        terms.sort_by_key(|it| &it.lexeme);
        terms.dedup_by_key(|it| &it.lexeme);
        let rank = match self.query {
            Node::Binary(Operator::And | Operator::Phrase(_), ..) if terms.len() > 1 => {
                self.proximity(&terms)?
            }
            _ => self.frequency(&terms)?,
        };
        let rank = self.divisors(libm::log2, 1.0).fold(rank, |rank, it| (f64::from(rank) / it) as f32);
        Ok(if self.normalization & BY_ITSELF == 0 { rank } else { rank / (rank + 1.0) })
    }

    /// `ts_rank_cd`: a sum over the covers, the shortest stretches that satisfy the query. Errors: 57014, 53200.
    pub fn by_cover_density(&self) -> Result<f32> {
        let words = self.matching_words()?;
        let (mut rank, mut centres, mut from) = (0.0, Vec::new(), 0);
        while let Some((first, last)) = self.next_cover(&words, from)? {
            let inverse: f64 = words[first..=last].iter().map(|it| 1.0 / f64::from(self.weight(it.1))).sum();
            let (start, end, steps) = (words[first].1.at, words[last].1.at, last - first);
            let other_words = usize::from(end - start).checked_sub(steps).unwrap_or(steps / 2);
            rank += (steps + 1) as f64 / inverse / (other_words + 1) as f64;
            centres.push(f64::from(start + end) / 2.0);
            from = first + 1;
        }
        if centres.is_empty() {
            return Ok(0.0);
        }
        let closeness: f64 =
            centres.windows(2).filter(|it| it[1] > it[0]).map(|it| 1.0 / (it[1] - it[0])).sum();
        let distance = if closeness > 0.0 { centres.len() as f64 / closeness } else { 1.0 };
        let rank = self.divisors(libm::log, distance).fold(rank, |rank, it| rank / it);
        Ok(if self.normalization & BY_ITSELF == 0 { rank } else { rank / (rank + 1.0) } as f32)
    }

    fn weight(&self, position: Position) -> f32 {
        self.weights[usize::from(position.weight)]
    }

    fn divisors(&self, log_of_length: fn(f64) -> f64, cover_distance: f64) -> impl Iterator<Item = f64> {
        let length = || entries(self.vector).map(|it| it.positions().count().max(1)).sum::<usize>() as f64;
        let bits = [BY_LOG_LENGTH, BY_LENGTH, BY_COVER_DISTANCE, BY_LEXEMES, BY_LOG_LEXEMES];
        bits.into_iter().filter(|bit| self.normalization & bit != 0).map(move |bit| match bit {
            BY_LOG_LENGTH => log_of_length(length() + 1.0),
            BY_LENGTH => length(),
            BY_COVER_DISTANCE => cover_distance,
            BY_LEXEMES => entries(self.vector).count() as f64,
            _ => libm::log2(entries(self.vector).count() as f64 + 1.0),
        })
    }

    /// The n-th occurrence of a lexeme counts 1/n² of its weight, but the heaviest counts fully.
    fn frequency(&self, terms: &[&Term]) -> Result<f32> {
        let mut rank = 0.0_f32;
        for term in terms {
            self.governor.spend(lookup_cost(self.vector, term))?;
            for entry in entries_of(self.vector, term) {
                let (mut sum, mut heaviest, mut its_share) = (0.0, -1.0, 0.0);
                for (position, number) in positions_or_last(&entry).zip(1_u32..) {
                    let share = self.weight(position) / (number * number) as f32;
                    sum += share;
                    if self.weight(position) > heaviest {
                        (heaviest, its_share) = (self.weight(position), share);
                    }
                }
                rank = (f64::from(rank) + f64::from(heaviest + sum - its_share) / SERIES_LIMIT) as f32;
            }
        }
        Ok(rank / terms.len() as f32)
    }

    /// Each pair of occurrences of two terms counts as independent evidence, the more the closer they are.
    fn proximity(&self, terms: &[&Term]) -> Result<f32> {
        let (mut rank, mut earlier) = (None::<f32>, Vec::new());
        for term in terms {
            self.governor.spend(lookup_cost(self.vector, term))?;
            let mut last = None;
            for entry in entries_of(self.vector, term) {
                for evidence in earlier.iter().flat_map(|other| self.evidence(&entry, other)) {
                    self.governor.spend(32)?;
                    let either =
                        |rank: f32| (1.0 - (1.0 - f64::from(rank)) * (1.0 - f64::from(evidence))) as f32;
                    rank = Some(rank.map_or(evidence, either));
                }
                self.governor.spend(16 * earlier.len())?;
                last = Some(entry);
            }
            earlier.extend(last);
        }
        Ok(rank.unwrap_or(1e-20))
    }

    fn evidence(&self, a: &Entry<'_>, b: &Entry<'_>) -> impl Iterator<Item = f32> {
        let pairs = positions_or_last(a).flat_map(|x| positions_or_last(b).map(move |y| (x, y)));
        pairs.filter_map(|(x, y)| {
            let closeness = match x.at.abs_diff(y.at) {
                0 if a.has_positions() && b.has_positions() => return None,
                0 | 101.. => 1e-30,
                distance => (1.0 / (1.005 + 0.05 * libm::exp(f64::from(distance) / 1.5 - 2.0))) as f32,
            };
            Some((self.weight(x) * self.weight(y) * closeness).sqrt())
        })
    }

    /// In the document's order.
    fn matching_words(&self) -> Result<Vec<Word<'_>>> {
        let mut words = Vec::new();
        for term in self.query.terms() {
            for entry in entries_of(self.vector, term) {
                let positions = entry.positions().filter(|it| term.accepts_weight(it.weight));
                words.extend(positions.map(|it| Word(entry.lexeme.clone(), it)));
            }
            self.governor.spend(lookup_cost(self.vector, term))?;
            self.governor.check_growing(size_of_val(&words[..]))?;
        }
        words.sort_unstable_by(|a, b| (a.1.at, a.1.weight, &a.0).cmp(&(b.1.at, b.1.weight, &b.0)));
        words.dedup_by(|a, b| a.1 == b.1 && a.0 == b.0);
        Ok(words)
    }

    fn next_cover(&self, words: &[Word<'_>], from: usize) -> Result<Option<(usize, usize)>> {
        let holds = |first: usize, last: usize| satisfies(&&words[first..=last], self.query, self.governor);
        for last in from..words.len() {
            if holds(from, last)? {
                let mut first = last;
                while !holds(first, last)? {
                    first -= 1;
                }
                return Ok(Some((first, last)));
            }
        }
        Ok(None)
    }
}

/// A lexeme without positions counts as one word at the very end.
fn positions_or_last(entry: &Entry<'_>) -> impl Iterator<Item = Position> {
    entry.positions().chain((!entry.has_positions()).then_some(Position { at: POSITION_MAX, weight: 0 }))
}
