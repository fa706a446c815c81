//! Whether a document satisfies a query: `@@`, and the same test on a stretch of words for ranks and headlines.

use orrery_base::{Governor, Result};
use orrery_types::text_backed::tsquery::{Node, Operator, Term};
use orrery_types::text_backed::tsvector::{self, Entry};

/// `vector @@ query`. Errors: 57014.
pub fn matches(vector: &str, query: &Node, governor: &Governor) -> Result<bool> {
    satisfies(&Vector(vector), query, governor)
}

/// The entries of a vector that a term stands for, whatever their weights.
pub(crate) fn entries_of<'a>(vector: &'a str, term: &Term) -> impl Iterator<Item = Entry<'a>> {
    let count = if term.is_prefix { usize::MAX } else { 1 };
    tsvector::seek(vector, &term.lexeme).take(count).take_while(|it| term.matches(&it.lexeme))
}

/// The work of [`entries_of`], for the governor.
pub(crate) fn lookup_cost(vector: &str, term: &Term) -> usize {
    if term.is_prefix { vector.len() } else { 64 }
}

pub(crate) trait Document {
    fn contains(&self, term: &Term) -> bool;
    /// In any order. `None`: it has the term, but no positions.
    fn positions(&self, term: &Term) -> Option<Vec<u32>>;
    /// The work of either call, for the governor.
    fn cost(&self, term: &Term) -> usize;
}

struct Vector<'a>(&'a str);

impl Document for Vector<'_> {
    fn contains(&self, term: &Term) -> bool {
        entries_of(self.0, term).any(|entry| {
            term.weights == 0
                || !entry.has_positions()
                || entry.positions().any(|it| term.accepts_weight(it.weight))
        })
    }

    fn positions(&self, term: &Term) -> Option<Vec<u32>> {
        let mut all = Vec::new();
        for entry in entries_of(self.0, term) {
            if !entry.has_positions() {
                return None;
            }
            all.extend(
                entry.positions().filter(|it| term.accepts_weight(it.weight)).map(|it| u32::from(it.at)),
            );
        }
        Some(all)
    }

    fn cost(&self, term: &Term) -> usize {
        lookup_cost(self.0, term)
    }
}

/// A word that may match terms of a query.
pub(crate) trait Occurrence {
    fn is(&self, term: &Term) -> bool;
    fn position(&self) -> u16;
}

impl<T: Occurrence> Document for &[T] {
    fn contains(&self, term: &Term) -> bool {
        self.iter().any(|it| it.is(term))
    }

    fn positions(&self, term: &Term) -> Option<Vec<u32>> {
        Some(self.iter().filter(|it| it.is(term)).map(|it| it.position().into()).collect())
    }

    fn cost(&self, _: &Term) -> usize {
        4 * self.len()
    }
}

pub(crate) fn satisfies(document: &dyn Document, node: &Node, governor: &Governor) -> Result<bool> {
    match node {
        Node::Term(term) => governor.spend(document.cost(term)).map(|()| document.contains(term)),
        Node::Not(inner) => satisfies(document, inner, governor).map(|it| !it),
        Node::Binary(Operator::Phrase(_), ..) => {
            Ok(locate(document, node, governor)?.is_some_and(|it| !it.is_empty()))
        }
        Node::Binary(operator, left, right) => match satisfies(document, left, governor) {
            Ok(holds) if holds == (*operator == Operator::And) => satisfies(document, right, governor),
            decided => decided,
        },
    }
}

/// The positions at which the matches of a part of a phrase end.
#[derive(Default)]
struct Ends {
    /// Ascending.
    listed: Vec<u32>,
    /// It matches at all positions but those.
    is_complement: bool,
    /// The distance from a match's first word to its last.
    width: u32,
}

impl Ends {
    fn is_empty(&self) -> bool {
        self.listed.is_empty() && !self.is_complement
    }

    fn has(&self, at: u32) -> bool {
        self.listed.binary_search(&at).is_ok() != self.is_complement
    }

    fn shift(&mut self, distance: u32) {
        self.listed.iter_mut().for_each(|it| *it = it.saturating_add(distance));
    }
}

/// `None`: it cannot be told without positions.
fn locate(document: &dyn Document, node: &Node, governor: &Governor) -> Result<Option<Ends>> {
    match node {
        Node::Term(term) => {
            governor.spend(document.cost(term))?;
            Ok(document.positions(term).map(|all| Ends { listed: ascending(all), ..Ends::default() }))
        }
        Node::Not(inner) => {
            Ok(locate(document, inner, governor)?.map(|it| Ends { is_complement: !it.is_complement, ..it }))
        }
        Node::Binary(operator, left, right) => {
            let mut sides = [None, None];
            for (ends, side) in sides.iter_mut().zip([left, right]) {
                *ends = locate(document, side, governor)?;
                if *operator != Operator::Or && ends.as_ref().is_some_and(Ends::is_empty) {
                    return Ok(Some(Ends::default()));
                }
            }
            combine(*operator, sides, governor)
        }
    }
}

fn combine(operator: Operator, sides: [Option<Ends>; 2], governor: &Governor) -> Result<Option<Ends>> {
    let [Some(mut left), Some(mut right)] = sides else { return Ok(None) };
    governor.spend(16 * (left.listed.len() + right.listed.len()))?;
    let [left_width, right_width] = [&left, &right].map(|it| if it.is_empty() { 0 } else { it.width });
    let width = match operator {
        Operator::Phrase(distance) => left_width.saturating_add(right_width).saturating_add(distance.into()),
        // Both sides begin at one word, and count as wide as the wider one.
        _ => {
            right.shift(left_width.saturating_sub(right_width));
            left_width.max(right_width)
        }
    };
    left.shift(width - left_width);
    let holds = |a: bool, b: bool| if operator == Operator::Or { a || b } else { a && b };
    let is_complement = holds(left.is_complement, right.is_complement);
    let candidates = left.listed.iter().chain(&right.listed).copied();
    let listed = candidates.filter(|at| holds(left.has(*at), right.has(*at)) != is_complement).collect();
    Ok(Some(Ends { listed: ascending(listed), is_complement, width }))
}

fn ascending(mut all: Vec<u32>) -> Vec<u32> {
    all.sort_unstable();
    all.dedup();
    all
}
