//! `jsonb_ops` has a term for each key and each scalar. `jsonb_path_ops` has one for each scalar: its hash, seeded by the keys above it.

use super::{OperatorClass, TermQuery};
use orrery_base::hash::hash64;
use orrery_base::{Governor, Result};
use orrery_types::datum::Datum;
use orrery_types::json::{self, Node, Value};
use orrery_types::jsonpath::{self, Operator, Step};
use orrery_types::key::KeyWriter;
use orrery_types::numeric::Numeric;

const HASH_BYTES: usize = 5;

pub(super) fn terms(class: OperatorClass, text: &str, add: &mut dyn FnMut(&[u8])) -> Result<()> {
    let root = json::parse(text)?;
    let mut open = vec![(0, &root)];
    while let Some((path, node)) = open.pop() {
        match &node.value {
            Value::Array(items) => open.extend(items.iter().map(|it| (path, it))),
            Value::Object(members) => {
                for (name, value) in members {
                    if class == OperatorClass::Jsonb {
                        add(&string(name));
                    }
                    open.push((hash64(path, name.as_bytes()), value));
                }
            }
            Value::Null => add(&scalar(class, path, vec![b'z'])),
            Value::Bool(value) => add(&scalar(class, path, truth(*value))),
            Value::Number(text) => add(&scalar(class, path, number(&text.parse().unwrap_or(Numeric::NaN)))),
            Value::String(text) => add(&scalar(class, path, string(text))),
        }
    }
    Ok(())
}

/// Keys and strings share their terms, since `?` finds both.
pub(super) fn string(text: &str) -> Vec<u8> {
    [b"s", text.as_bytes()].concat()
}

fn truth(value: bool) -> Vec<u8> {
    vec![if value { b't' } else { b'f' }]
}

fn number(value: &Numeric) -> Vec<u8> {
    let mut term = Vec::new();
    KeyWriter::new(&mut term).numeric(value, false);
    term
}

fn scalar(class: OperatorClass, path: u64, term: Vec<u8>) -> Vec<u8> {
    if class == OperatorClass::Jsonb {
        term
    } else {
        hash64(path, &term).to_le_bytes()[..HASH_BYTES].to_vec()
    }
}

/// A superset of the rows that match.
pub(super) fn query(
    class: OperatorClass,
    operator: &str,
    value: &Datum,
    governor: &Governor,
) -> Result<TermQuery> {
    let key =
        |it: &Datum| if let Datum::Text(text) = it { Some(TermQuery::Term(string(text))) } else { None };
    Ok(match (operator, value) {
        ("@>", Datum::Jsonb(text)) => {
            governor.check_value(
                json::node_count(text.as_bytes()) * (size_of::<Node>() + size_of::<TermQuery>()),
            )?;
            let mut all = Vec::new();
            terms(class, text, &mut |term| all.push(TermQuery::Term(term.to_vec())))?;
            TermQuery::And(all)
        }
        ("?", Datum::Text(text)) => TermQuery::Term(string(text)),
        ("?|", Datum::Array(keys)) => TermQuery::any(keys.items.iter().filter_map(key).collect()),
        ("?&", Datum::Array(keys)) => TermQuery::And(keys.items.iter().filter_map(key).collect()),
        ("@?", Datum::Text(text)) => TermQuery::And(follow(class, &jsonpath::read(text)?.steps, 0).1),
        ("@@", Datum::Text(text)) => predicate(class, &jsonpath::read(text)?.steps, 0),
        _ => TermQuery::Unknown,
    })
}

/// The hash of the keys that a path leads through, if they are known, and what must hold for it to give an item. `current` is that of `@`.
fn follow(class: OperatorClass, steps: &[Step], current: u64) -> (Option<u64>, Vec<TermQuery>) {
    let (mut path, mut required) = (current, Vec::new());
    for step in steps {
        match step {
            Step::Root => path = 0,
            Step::Current | Step::AnyElement | Step::Elements(_) => {}
            Step::Key(name) => {
                path = hash64(path, name.as_bytes());
                required.extend((class == OperatorClass::Jsonb).then(|| TermQuery::Term(string(name))));
            }
            Step::Filter(filter) => required.push(predicate(class, filter, path)),
            _ => return (None, required),
        }
    }
    (Some(path), required)
}

/// What must hold for a predicate to be true.
fn predicate(class: OperatorClass, steps: &[Step], current: u64) -> TermQuery {
    let both = |a, b| vec![predicate(class, a, current), predicate(class, b, current)];
    let equal = |steps, literal: &[Step]| {
        let term = match literal {
            [Step::Null] => vec![b'z'],
            [Step::Bool(value)] => truth(*value),
            [Step::Number(value)] => number(value),
            [Step::String(text)] => string(text),
            _ => return None,
        };
        let (path, mut required) = follow(class, steps, current);
        required.extend(path.map(|path| TermQuery::Term(scalar(class, path, term))));
        Some(TermQuery::And(required))
    };
    match steps {
        [Step::Binary(Operator::And, a, b)] => TermQuery::And(both(a, b)),
        [Step::Binary(Operator::Or, a, b)] => TermQuery::any(both(a, b)),
        [Step::Binary(Operator::Equal, a, b)] => {
            equal(a, b).or_else(|| equal(b, a)).unwrap_or(TermQuery::Unknown)
        }
        [Step::Exists(path)] => TermQuery::And(follow(class, path, current).1),
        _ => TermQuery::Unknown,
    }
}
