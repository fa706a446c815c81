//! The binary formats of `tsvector`, `tsquery` and `hstore`, to and from their texts.

use super::Reader;
use super::receive::{receive_text, require};
use super::send::send_field;
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::encodings::Charset;
use orrery_types::text_backed::hstore;
use orrery_types::text_backed::tsquery::{self, Node, Operator, Part, Term};
use orrery_types::text_backed::tsvector::{self, POSITION_MAX, Position};

const TERM: u8 = 1;
const OPERATOR: u8 = 2;
/// A position has its weight in the two highest bits.
const WEIGHT_SHIFT: u32 = 14;

pub(super) fn send_vector(out: &mut Vec<u8>, text: &str, charset: Charset) -> Result<()> {
    out.extend((tsvector::entries(text).count() as u32).to_be_bytes());
    for entry in tsvector::entries(text) {
        out.extend(charset.encode(&entry.lexeme)?.iter().chain(&[0]));
        out.extend((entry.positions().count() as u16).to_be_bytes());
        out.extend(
            entry.positions().flat_map(|it| (u16::from(it.weight) << WEIGHT_SHIFT | it.at).to_be_bytes()),
        );
    }
    Ok(())
}

pub(super) fn receive_vector(reader: &mut Reader<'_>, charset: Charset) -> Result<String> {
    let position = |bits: u16| Position { at: bits & POSITION_MAX, weight: (bits >> WEIGHT_SHIFT) as u8 };
    let mut all = Vec::new();
    for _ in 0..item_count(reader)? {
        let lexeme = receive_text(reader.string()?, charset)?;
        all.push((lexeme, (0..reader.u16()?).map(|_| reader.u16().map(position)).collect::<Result<_>>()?));
    }
    tsvector::normal_text(all)
}

pub(super) fn send_query(out: &mut Vec<u8>, text: &str, charset: Charset) -> Result<()> {
    let root = tsquery::parse(text)?;
    let nodes: Vec<&Node> = root.iter().flat_map(Node::nodes).collect();
    out.extend((nodes.len() as u32).to_be_bytes());
    for node in nodes {
        match node {
            Node::Term(term) => {
                out.extend([TERM, term.weights, term.is_prefix.into()]);
                out.extend(charset.encode(&term.lexeme)?.iter().chain(&[0]));
            }
            Node::Not(_) => out.extend([OPERATOR, Operator::NOT_CODE]),
            Node::Binary(operator, ..) => out.extend([OPERATOR, operator.code()]),
        }
        if let Node::Binary(Operator::Phrase(distance), ..) = node {
            out.extend(distance.to_be_bytes());
        }
    }
    Ok(())
}

pub(super) fn receive_query(reader: &mut Reader<'_>, charset: Charset) -> Result<String> {
    enum Item {
        Term(Term),
        Not,
        Binary(Operator),
    }
    let mut items = Vec::new();
    for _ in 0..item_count(reader)? {
        items.push(match reader.array()? {
            [TERM, weights @ 0..16] => {
                let is_prefix = reader.u8()? != 0;
                Item::Term(Term {
                    lexeme: receive_text(reader.string()?, charset)?.into_owned(),
                    is_prefix,
                    weights,
                })
            }
            [OPERATOR, Operator::NOT_CODE] => Item::Not,
            [OPERATOR, code] if code == Operator::And.code() => Item::Binary(Operator::And),
            [OPERATOR, code] if code == Operator::Or.code() => Item::Binary(Operator::Or),
            other => {
                require(other == [OPERATOR, Operator::Phrase(0).code()])?;
                Item::Binary(Operator::phrase(reader.u16()?.into())?)
            }
        });
    }
    let mut stack: Vec<Part> = Vec::new();
    for item in items.into_iter().rev() {
        let mut pop = || require(!stack.is_empty()).map(|()| stack.pop().unwrap_or_default());
        let part = match item {
            Item::Term(term) => Part::term(term),
            Item::Not => pop()?.negated(),
            Item::Binary(operator) => pop().and_then(|right| pop()?.join(operator, right)),
        };
        stack.push(part?);
    }
    require(stack.len() <= 1)?;
    stack.pop().unwrap_or_default().text()
}

pub(super) fn send_hstore(out: &mut Vec<u8>, text: &str, charset: Charset) -> Result<()> {
    let pairs = hstore::parse(text)?;
    out.extend((pairs.len() as u32).to_be_bytes());
    pairs.into_iter().flat_map(|(key, value)| [Some(key), value]).try_for_each(|field| {
        send_field(out, &field.map_or(Datum::Null, |it| Datum::Text(it.into())), SqlType::Text, charset, None)
    })
}

pub(super) fn receive_hstore(reader: &mut Reader<'_>, charset: Charset) -> Result<String> {
    let mut pairs = Vec::new();
    for _ in 0..item_count(reader)? {
        let mut field = || reader.field()?.map(|it| receive_text(it, charset).map(String::from)).transpose();
        let (key, value) = (field()?, field()?);
        require(key.is_some())?;
        pairs.extend(key.map(|key| (key, value)));
    }
    Ok(hstore::normal_text(pairs))
}

/// Bounded, since an item takes many times its bytes while it is read.
fn item_count(reader: &mut Reader<'_>) -> Result<u32> {
    let count = reader.u32()?;
    require(count <= 1 << 20).map(|()| count)
}
