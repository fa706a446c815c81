//! The class of `ltree` and its arrays. A path has a term for itself, which is followed by those of its descendants, and one for each label.
//! Terms hold hashes of the labels, so that deep paths of long labels still differ within [`TERM_BYTES_MAX`].

use super::scan::closed_range;
use super::{TERM_BYTES_MAX, TermQuery, boolean_query};
use orrery_base::hash::hash64;
use orrery_base::kv::KeyRange;
use orrery_base::{Governor, Result};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;

/// The first byte of a term.
const LABEL: u8 = b'l';
const PATH: u8 = b'p';
const HASH_BYTES: usize = 4;
/// Deeper paths have the term of their ancestor at this depth.
const DEPTH_MAX: usize = (TERM_BYTES_MAX - 1) / HASH_BYTES;

/// An array on one side stands for any of its elements. Between two arrays of paths, the operators are those of arrays.
pub(super) fn supports(key: SqlType, operator: &str, value: SqlType) -> bool {
    let SqlType::TextBacked(kind) = value.element().unwrap_or(value) else { return false };
    match (operator, kind) {
        ("@>" | "<@" | "=", TextBacked::Ltree) => key.element().is_none() || value.element().is_none(),
        ("~" | "?", TextBacked::Lquery) | ("@", TextBacked::Ltxtquery) => true,
        _ => false,
    }
}

pub(super) fn terms(value: &Datum, add: &mut dyn FnMut(&[u8])) {
    for path in texts(value) {
        add(&term(PATH, path.split_terminator('.')));
        path.split_terminator('.').for_each(|label| add(&term(LABEL, [label])));
    }
}

pub(super) fn query(operator: &str, value: &Datum, governor: &Governor) -> Result<TermQuery> {
    governor
        .check_value(texts(value).map(|text| text.len() + 1).sum::<usize>().saturating_mul(TERM_BYTES_MAX))?;
    Ok(TermQuery::any(texts(value).map(|text| query_of_one(operator, text)).collect()).lossy())
}

fn query_of_one(operator: &str, text: &str) -> TermQuery {
    let labels = text.split_terminator('.');
    match operator {
        "=" => TermQuery::Term(term(PATH, labels)),
        "<@" => TermQuery::within(vec![KeyRange::prefix(&term(PATH, labels))]),
        "@>" => {
            let path = term(PATH, labels);
            let ancestors = (1..=path.len()).step_by(HASH_BYTES).map(|length| &path[..length]);
            TermQuery::within(ancestors.map(|term| closed_range(term.to_vec(), term.to_vec())).collect())
        }
        "@" => boolean_query(text, &with_label),
        _ => {
            // An `lquery` begins with a fixed path. Each further level needs one of its alternatives, unless it is negated or counted.
            let depth = labels.clone().take_while(|level| is_label(level)).count();
            let levels = labels.clone().skip(depth);
            let mut parts = Vec::from_iter(
                levels
                    .map(|level| TermQuery::any(level.split('|').map(with_label).collect()))
                    .filter(TermQuery::needs_a_term),
            );
            if depth > 0 {
                parts.push(TermQuery::within(vec![KeyRange::prefix(&term(PATH, labels.take(depth)))]));
            }
            TermQuery::And(parts)
        }
    }
}

fn with_label(word: &str) -> TermQuery {
    if is_label(word) { TermQuery::Term(term(LABEL, [word])) } else { TermQuery::Unknown }
}

/// Whether a part of a pattern is a label without modifiers.
fn is_label(word: &str) -> bool {
    word.chars().all(|sign| sign.is_alphanumeric() || matches!(sign, '_' | '-'))
}

fn term<'a>(kind: u8, labels: impl IntoIterator<Item = &'a str>) -> Vec<u8> {
    let mut term = vec![kind];
    for label in labels.into_iter().take(DEPTH_MAX) {
        term.extend_from_slice(&hash64(0, label.as_bytes()).to_le_bytes()[..HASH_BYTES]);
    }
    term
}

/// The text of a value, or those of its elements.
fn texts(value: &Datum) -> impl Iterator<Item = &str> {
    let items = if let Datum::Array(array) = value { &array.items[..] } else { std::slice::from_ref(value) };
    items.iter().filter_map(|item| if let Datum::Text(text) = item { Some(&**text) } else { None })
}
