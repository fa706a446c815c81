//! The classes of `tsvector`, of trigrams and of `hstore`.

use super::{OperatorClass, TermQuery};
use crate::functions::EvalContext;
use orrery_base::Result;
use orrery_text::trigram::{self, Trigram};
use orrery_types::text::Similarity;
use orrery_types::text_backed::tsquery::{self, Node, Operator};
use orrery_types::text_backed::{hstore, tsvector};

/// Deeper parts of a query are left to the recheck.
const DEPTH_MAX: usize = 16;

pub(super) fn terms(class: OperatorClass, text: &str, add: &mut dyn FnMut(&[u8])) -> Result<()> {
    match class {
        OperatorClass::Tsvector => tsvector::entries(text).for_each(|it| add(it.lexeme.as_bytes())),
        OperatorClass::Trigram => {
            let mut term = String::new();
            for trigram in trigram::of_text(text) {
                term.clear();
                term.extend(trigram);
                add(term.as_bytes());
            }
        }
        _ => {
            for (key, value) in hstore::parse(text)? {
                add(&super::json::string(&key));
                add(&[b"v", value.unwrap_or_default().as_bytes()].concat());
            }
        }
    }
    Ok(())
}

pub(super) fn query(
    class: OperatorClass,
    operator: &str,
    text: &str,
    context: &EvalContext<'_>,
) -> Result<TermQuery> {
    context.governor.check_value(size_of::<TermQuery>() * text.len())?;
    let terms_of = |all: Vec<Trigram>| {
        all.into_iter().map(|it| TermQuery::Term(String::from_iter(it).into_bytes())).collect::<Vec<_>>()
    };
    Ok(match (class, operator) {
        (OperatorClass::Tsvector, _) => {
            tsquery::parse(text)?.map_or(TermQuery::any(Vec::new()), |it| lexemes(&it, false, 0))
        }
        (_, "~~" | "~~*") => TermQuery::And(terms_of(trigram::of_like_pattern(text))).lossy(),
        (_, "%" | "%>" | "%>>") => {
            let kind = match operator {
                "%" => Similarity::Whole,
                "%>" => Similarity::Word,
                _ => Similarity::StrictWord,
            };
            // No similarity exceeds the share of the query's trigrams that a text has. It is rounded to a `real`.
            let share = context.settings().thresholds.get(kind) - f64::from(f32::EPSILON);
            let all = terms_of(trigram::of_text(text));
            TermQuery::AtLeast((share * all.len() as f64).ceil() as usize, all).lossy()
        }
        _ => {
            let mut all = Vec::new();
            terms(class, text, &mut |term| all.push(TermQuery::Term(term.to_vec())))?;
            TermQuery::And(all).lossy()
        }
    })
}

/// The index has neither weights nor positions, and in a phrase `!` denies only a position.
fn lexemes(node: &Node, is_in_phrase: bool, depth: usize) -> TermQuery {
    match node {
        Node::Term(term) => {
            let bytes = term.lexeme.as_bytes().to_vec();
            let query = if term.is_prefix {
                TermQuery::Between(bytes.clone(), bytes)
            } else {
                TermQuery::Term(bytes)
            };
            if term.weights == 0 { query } else { query.lossy() }
        }
        _ if depth > DEPTH_MAX => TermQuery::Unknown,
        Node::Not(_) if is_in_phrase => TermQuery::Unknown,
        Node::Not(inner) => TermQuery::Not(Box::new(lexemes(inner, false, depth + 1))),
        Node::Binary(operator, ..) => {
            let (mut open, mut parts) = (vec![node], Vec::new());
            while let Some(node) = open.pop() {
                match node {
                    Node::Binary(own, a, b) if own == operator => open.extend([&**a, &**b]),
                    _ => parts.push(lexemes(
                        node,
                        is_in_phrase || matches!(operator, Operator::Phrase(_)),
                        depth + 1,
                    )),
                }
            }
            match operator {
                Operator::And => TermQuery::And(parts),
                Operator::Or => TermQuery::any(parts),
                Operator::Phrase(_) => TermQuery::And(parts).lossy(),
            }
        }
    }
}
