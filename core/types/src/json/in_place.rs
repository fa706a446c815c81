//! Reads parts of a `jsonb` in place, without building its tree. The normal form has one spelling for each string, and no key
//! twice. So keys are compared as bytes, and a value is passed by looking only at quotes and brackets.
//!
//! Release 0.1.0 stored what a Rust program gave as `jsonb` unchanged, so blanks may differ. Any other text gives some answer, and no panic.

use super::{Reader, quote};
use orrery_base::Result;
use std::borrow::Cow;

/// A value within a normal form. Its end is looked for only when it is needed.
#[derive(Clone, Copy)]
pub struct Part<'a> {
    /// From its first byte to the end of the document.
    rest: &'a str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Null,
    Bool,
    Number,
    String,
    Array,
    Object,
}

impl Kind {
    /// As `jsonb_typeof` has it.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Null => "null",
            Kind::Bool => "boolean",
            Kind::Number => "number",
            Kind::String => "string",
            Kind::Array => "array",
            Kind::Object => "object",
        }
    }

    pub fn is_container(self) -> bool {
        matches!(self, Kind::Array | Kind::Object)
    }
}

/// A string as the normal form writes it between its quotes.
pub fn spelled(text: &str) -> Cow<'_, str> {
    if text.bytes().all(|byte| byte >= b' ' && byte != b'"' && byte != b'\\') {
        return text.into();
    }
    let mut quoted = String::new();
    quote(&mut quoted, text);
    quoted[1..quoted.len() - 1].to_owned().into()
}

impl<'a> Part<'a> {
    #[inline]
    pub fn new(normal_form: &'a str) -> Self {
        Part { rest: normal_form.trim_ascii_start() }
    }

    #[inline]
    pub fn kind(self) -> Kind {
        match self.rest.as_bytes().first() {
            Some(b'{') => Kind::Object,
            Some(b'[') => Kind::Array,
            Some(b'"') => Kind::String,
            Some(b't' | b'f') => Kind::Bool,
            Some(b'n') | None => Kind::Null,
            Some(_) => Kind::Number,
        }
    }

    /// Its own normal form.
    #[inline]
    pub fn text(self) -> &'a str {
        self.rest.get(..value_end(self.rest.as_bytes(), 0)).unwrap_or(self.rest)
    }

    /// Where it begins in the document that it is a part of.
    pub fn offset_in(self, document: &str) -> usize {
        document.len() - self.rest.len()
    }

    /// See [`spelled`]. `None` unless it is a string.
    #[inline]
    pub fn spelling(self) -> Option<&'a str> {
        (self.kind() == Kind::String).then(|| self.rest.get(1..string_end(self.rest.as_bytes(), 0) - 1))?
    }

    /// What `->>` gives.
    pub fn plain_text(self) -> Result<Option<Cow<'a, str>>> {
        Ok(match self.spelling() {
            Some(spelling) if spelling.contains('\\') => {
                Some(Reader { text: self.rest, at: 0, converts: true }.string()?.into())
            }
            Some(spelling) => Some(spelling.into()),
            None => (self.kind() != Kind::Null).then(|| self.text().into()),
        })
    }

    /// The keys of an object, as they are [`spelled`], with their values.
    pub fn members(self) -> impl Iterator<Item = (&'a str, Part<'a>)> {
        let mut previous: Option<Part<'a>> = None;
        std::iter::from_fn(move || {
            let key = previous.map_or_else(|| self.rest.strip_prefix('{').map(Part::new), Part::following)?;
            key.as_member().inspect(|(_, value)| previous = Some(*value))
        })
    }

    /// The value of a key that is [`spelled`].
    pub fn member(self, key: &str) -> Option<Part<'a>> {
        self.members().find(|(own, _)| *own == key).map(|(_, value)| value)
    }

    pub fn elements(self) -> impl Iterator<Item = Part<'a>> {
        let first = self.rest.strip_prefix('[').map(Part::new).filter(|inner| !inner.rest.starts_with(']'));
        let mut previous: Option<Part<'a>> = None;
        std::iter::from_fn(move || {
            previous.map_or(first, Part::following).inspect(|next| previous = Some(*next))
        })
    }

    /// A negative index counts from the end.
    pub fn element(self, index: i64) -> Option<Part<'a>> {
        let index = if index < 0 { index + self.elements().count() as i64 } else { index };
        self.elements().nth(usize::try_from(index).ok()?)
    }

    /// The next element or key.
    #[inline]
    fn following(self) -> Option<Part<'a>> {
        self.after(value_end(self.rest.as_bytes(), 0), ',')
    }

    /// Takes a string as a key, and gives its spelling and its value.
    #[inline]
    fn as_member(self) -> Option<(&'a str, Part<'a>)> {
        let spelling = self.spelling()?;
        Some((spelling, self.after(spelling.len() + 2, ':')?))
    }

    #[inline]
    fn after(self, end: usize, separator: char) -> Option<Part<'a>> {
        self.rest.get(end..)?.trim_ascii_start().strip_prefix(separator).map(Part::new)
    }
}

/// Where the elements or members of one document are, for whoever takes many of them.
#[derive(Default)]
pub struct Offsets {
    /// Of the elements in their order, or of the keys in the order of their spellings.
    starts: Vec<usize>,
}

impl Offsets {
    pub fn of(document: &str) -> Offsets {
        let whole = Part::new(document);
        let mut members = Vec::from_iter(whole.members());
        members.sort_unstable_by_key(|(key, _)| *key);
        let keys = members.iter().map(|(key, _)| key.as_ptr().addr() - document.as_ptr().addr() - 1);
        Offsets { starts: whole.elements().map(|element| element.offset_in(document)).chain(keys).collect() }
    }

    /// As [`Part::element`].
    pub fn element<'a>(&self, document: &'a str, index: i64) -> Option<Part<'a>> {
        let index = if index < 0 { index + self.starts.len() as i64 } else { index };
        let start = self
            .starts
            .get(usize::try_from(index).ok()?)
            .filter(|_| Part::new(document).kind() == Kind::Array)?;
        Some(Part::new(&document[*start..]))
    }

    /// As [`Part::member`].
    pub fn member<'a>(&self, document: &'a str, key: &str) -> Option<Part<'a>> {
        let found =
            self.starts.binary_search_by_key(&Some(key), |start| Part::new(&document[*start..]).spelling());
        Part::new(&document[self.starts[found.ok()?]..]).as_member().map(|(_, value)| value)
    }
}

/// The offset after the value that begins at `at`.
#[inline]
fn value_end(bytes: &[u8], at: usize) -> usize {
    match bytes.get(at) {
        Some(b'"') => string_end(bytes, at),
        Some(b'{' | b'[') => container_end(bytes, at),
        _ => bytes[at..]
            .iter()
            .position(|byte| matches!(byte, b',' | b']' | b'}' | ..=b' '))
            .map_or(bytes.len(), |len| at + len),
    }
}

fn container_end(bytes: &[u8], mut at: usize) -> usize {
    let mut depth = 0_usize;
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'"' => at = string_end(bytes, at) - 1,
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth == 1 => return at + 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
    bytes.len()
}

#[inline]
fn string_end(bytes: &[u8], opening_quote: usize) -> usize {
    let mut at = opening_quote + 1;
    while let Some(len) = bytes.get(at..).and_then(find_quote_or_backslash) {
        if bytes[at + len] == b'"' {
            return at + len + 1;
        }
        at += len + 2;
    }
    bytes.len()
}

#[inline(always)]
fn find_quote_or_backslash(bytes: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::MAX / 255;
    // Most strings end within two words, and testing those takes less than a call of the vectorised search.
    for (index, word) in bytes.as_chunks().0.iter().take(2).enumerate() {
        let matches = |byte: u8| {
            let zero_where_equal = u64::from_le_bytes(*word) ^ (ONES * u64::from(byte));
            zero_where_equal.wrapping_sub(ONES) & !zero_where_equal & ONES << 7
        };
        let found = matches(b'"') | matches(b'\\');
        if found != 0 {
            return Some(8 * index + found.trailing_zeros() as usize / 8);
        }
    }
    memchr::memchr2(b'"', b'\\', bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::{Node, Value, normal_text, parse};
    use proptest::prelude::*;

    const AWKWARD: &str = r#"[a"\\\[\]{},: é\n]{0,20}"#;

    fn documents() -> impl Strategy<Value = Node> {
        let number = any::<i16>().prop_map(|number| Value::Number(number.to_string()));
        let scalar = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::Bool),
            number,
            AWKWARD.prop_map(Value::String)
        ];
        scalar.prop_map(Node::from).prop_recursive(4, 40, 5, |inner| {
            let array = prop::collection::vec(inner.clone(), 0..5).prop_map(Value::Array);
            let object = prop::collection::vec((AWKWARD, inner), 0..5).prop_map(Value::Object);
            prop_oneof![array, object].prop_map(Node::from)
        })
    }

    fn assert_agrees(part: Part<'_>, node: &Node, document: &str) {
        let text = part.text();
        assert_eq!((text, part.kind().name()), (&document[node.start..node.end], node.type_name()));
        let offsets = Offsets::of(text);
        for index in -6..6 {
            let expected = node.element(index).map(|element| &document[element.start..element.end]);
            assert_eq!(
                [part.element(index), offsets.element(text, index)].map(|found| found.map(Part::text)),
                [expected; 2]
            );
        }
        assert!(part.member("b").or(offsets.member(text, "b")).is_none());
        match &node.value {
            Value::String(string) => assert_eq!(part.plain_text().unwrap().unwrap(), *string),
            Value::Array(items) => {
                part.elements().zip(items).for_each(|(part, node)| assert_agrees(part, node, document))
            }
            Value::Object(members) => {
                for (key, value) in members {
                    let found = part.member(&spelled(key)).unwrap();
                    assert_eq!(offsets.member(text, &spelled(key)).unwrap().text(), found.text());
                    assert_agrees(found, value, document);
                }
            }
            _ => {}
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn parts_are_those_of_the_tree(node in documents()) {
            let normal = normal_text(node).unwrap();
            let mut pretty = String::from(" ");
            crate::json::write_pretty(&mut pretty, &parse(&normal).unwrap(), 0);
            for document in [&normal, &pretty, r#"{"z":[1,"x",{}],"a":true}"#] {
                assert_agrees(Part::new(document), &parse(document).unwrap(), document);
            }
        }

        #[test]
        fn parts_of_any_text_are_inside_it(text in AWKWARD) {
            let whole = Part::new(&text);
            let found = Offsets::of(&text).member(&text, "a");
            for part in whole.elements().chain(whole.members().map(|(_, value)| value)).chain(found) {
                prop_assert!(text.contains(part.text()));
            }
        }
    }
}
