//! Reads parts of a `jsonb` in place, without building its tree. The normal form has one spelling for each string, and no key
//! twice. So keys are compared as bytes, and a value is passed by looking only at quotes and brackets.
//!
//! Release 0.1.0 stored what a Rust program gave as `jsonb` unchanged, so blanks may differ. Any other text gives some answer, and no panic.

use super::scan::{is_searchable, key_start, literal_len, string_end, value_end};
use super::{Reader, quote};
use crate::numeric::Numeric;
use orrery_base::Result;
use std::borrow::Cow;
use std::collections::btree_map::{BTreeMap, Entry};

/// A value within a normal form. Its end is looked for only when it is needed.
#[derive(Clone, Copy, Debug)]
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
    if literal_len(text.as_bytes()) == text.len() {
        return text.into();
    }
    let mut quoted = String::new();
    quote(&mut quoted, text);
    quoted[1..quoted.len() - 1].to_owned().into()
}

/// The inverse of [`spelled`]. Errors: 22P02, 22P05.
pub fn unescaped(spelling: &str) -> Result<Cow<'_, str>> {
    if !spelling.contains('\\') {
        return Ok(spelling.into());
    }
    let quoted = format!("\"{spelling}\"");
    Ok(Reader { text: &quoted, at: 0, converts: true }.string()?.into_owned().into())
}

/// Whether two documents have the same [`super::key`]. They are read only up to their first difference.
pub fn are_equal(left: &str, right: &str) -> bool {
    if left == right {
        return true;
    }
    let mut sides = [left, right].map(Part::new);
    loop {
        sides = match sides.map(|side| side.rest.bytes().next()) {
            [None, other] | [other, None] => return other.is_none(),
            [Some(sign @ (b'{' | b'}' | b'[' | b']' | b',' | b':')), Some(other)] if sign == other => {
                sides.map(|side| Part::new(&side.rest[1..]))
            }
            _ if sides[0].is_same_scalar(sides[1]) && !sides[0].text().is_empty() => {
                sides.map(|side| Part::new(&side.rest[side.text().len()..]))
            }
            _ => return false,
        };
    }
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
        match self.spelling() {
            Some(spelling) => unescaped(spelling).map(Some),
            None => Ok((self.kind() != Kind::Null).then(|| self.text().into())),
        }
    }

    /// How many bytes after its own first one a later part of the document begins.
    pub fn distance_to(self, later: Part<'_>) -> usize {
        later.offset_in(self.rest)
    }

    /// The bytes from its first one to the end of the document.
    pub fn rest_len(self) -> usize {
        self.rest.len()
    }

    /// It reads no further than that.
    pub fn is_longer_than(self, len: usize) -> bool {
        self.rest.as_bytes().get(..=len).is_some_and(|start| value_end(start, 0) > len)
    }

    /// A number that no other part has, of this document or another.
    pub fn address(self) -> usize {
        self.rest.as_ptr().addr()
    }

    /// Whether both are the same scalar.
    pub fn is_same_scalar(self, other: Part<'_>) -> bool {
        let kind = self.kind();
        if kind != other.kind() || kind.is_container() {
            return false;
        }
        let texts = [self.text(), other.text()];
        let is_integer = |digits: &&str| !digits.contains(['.', 'e', 'E']) && *digits != "-0";
        match kind {
            _ if texts[0] == texts[1] => true,
            Kind::Number if !texts.iter().all(is_integer) => {
                matches!(texts.map(str::parse::<Numeric>), [Ok(left), Ok(right)] if left == right)
            }
            Kind::String => {
                matches!([self, other].map(Part::plain_text), [Ok(left), Ok(right)] if left == right)
            }
            _ => false,
        }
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
        // A search for the key's bytes takes as long to set up as passing these few members.
        const WALKED_COUNT: usize = 4;
        for (count, (own, value)) in (1..).zip(self.members()) {
            if own == key {
                return Some(value);
            }
            if count == WALKED_COUNT && is_searchable(key) {
                let start = key_start(value.rest.as_bytes(), key)?;
                return Part::new(&value.rest[start..]).as_member().map(|(_, value)| value);
            }
        }
        None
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

/// Where the elements and members of one document are, for whoever takes many of them. It serves every copy of that document.
#[derive(Default)]
pub struct Offsets {
    /// By [`Part::rest_len`] of each long container that was asked: the distances to its elements, or to its keys in the order of
    /// their spellings. `None` until [`Offsets::keep`].
    containers: Option<BTreeMap<usize, Vec<usize>>>,
}

impl Offsets {
    /// A shorter container is searched from its beginning each time.
    pub const BYTES_MIN: usize = 256;

    /// The document is asked again, so offsets are worth collecting from now on.
    pub fn keep(&mut self) {
        self.containers.get_or_insert_default();
    }

    /// As [`Part::element`].
    pub fn element<'a>(&mut self, array: Part<'a>, index: i64) -> Option<Part<'a>> {
        let Some(starts) = self.starts(array, Kind::Array) else { return array.element(index) };
        let index = if index < 0 { index + starts.len() as i64 } else { index };
        Some(Part::new(&array.rest[*starts.get(usize::try_from(index).ok()?)?..]))
    }

    /// As [`Part::member`].
    pub fn member<'a>(&mut self, object: Part<'a>, key: &str) -> Option<Part<'a>> {
        let Some(starts) = self.starts(object, Kind::Object) else { return object.member(key) };
        let key_at = |start: &usize| Part::new(&object.rest[*start..]);
        let found = starts.binary_search_by_key(&Some(key), |start| key_at(start).spelling()).ok()?;
        key_at(&starts[found]).as_member().map(|(_, value)| value)
    }

    fn starts(&mut self, container: Part<'_>, kind: Kind) -> Option<&[usize]> {
        let containers = self.containers.as_mut().filter(|_| container.kind() == kind)?;
        match containers.entry(container.rest_len()) {
            Entry::Occupied(known) => Some(known.into_mut()),
            Entry::Vacant(_) if !container.is_longer_than(Self::BYTES_MIN) => None,
            Entry::Vacant(unknown) => {
                let mut keys = Vec::from_iter(container.members().map(|(key, _)| key));
                keys.sort_unstable();
                let opening_quotes = keys.iter().map(|key| key.as_ptr().addr() - container.address() - 1);
                let elements = container.elements().map(|element| container.distance_to(element));
                Some(unknown.insert(elements.chain(opening_quotes).collect()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::{Node, Value, key, normal_text, parse};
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
        scalar.prop_map(Node::from).prop_recursive(4, 80, 8, |inner| {
            let array = prop::collection::vec(inner.clone(), 0..5).prop_map(Value::Array);
            let object = prop::collection::vec((prop_oneof![AWKWARD, "[ac]{1,2}"], inner), 0..9)
                .prop_map(Value::Object);
            prop_oneof![array, object].prop_map(Node::from)
        })
    }

    fn assert_agrees(part: Part<'_>, node: &Node, document: &str) {
        let text = part.text();
        assert_eq!((text, part.kind().name()), (&document[node.start..node.end], node.type_name()));
        let mut offsets = Offsets::default();
        offsets.keep();
        for index in -6..6 {
            let expected = node.element(index).map(|element| &document[element.start..element.end]);
            assert_eq!(
                [part.element(index), offsets.element(part, index)].map(|found| found.map(Part::text)),
                [expected; 2]
            );
        }
        for key in ["a", "b", "aa", "ca", "cc"] {
            let expected = node.member(key).map(|value| &document[value.start..value.end]);
            assert_eq!(
                [part.member(key), offsets.member(part, key)].map(|found| found.map(Part::text)),
                [expected; 2]
            );
        }
        match &node.value {
            Value::String(string) => assert_eq!(part.plain_text().unwrap().unwrap(), *string),
            Value::Array(items) => {
                part.elements().zip(items).for_each(|(part, node)| assert_agrees(part, node, document))
            }
            Value::Object(members) => {
                for (key, value) in members {
                    let found = part.member(&spelled(key)).unwrap();
                    assert_eq!(offsets.member(part, &spelled(key)).unwrap().text(), found.text());
                    assert_agrees(found, value, document);
                }
            }
            _ => {}
        }
    }

    #[test]
    fn documents_are_equal_where_their_keys_are() {
        let texts = [
            "0",
            "-0",
            "1",
            "1.0",
            "10",
            "1e1",
            "null",
            "true",
            "[]",
            "{}",
            "[[]]",
            "[1]",
            "[1.00 ]",
            "[1, 1]",
            "[[1], 1]",
            "[[1, 1]]",
            r#""1""#,
            r#""\u0031""#,
            r#"{"1": 1}"#,
            r#"{"1":1.0}"#,
            r#"["1", 1]"#,
        ];
        for left in texts {
            for right in texts {
                assert_eq!(are_equal(left, right), key(left) == key(right), "{left} = {right}");
            }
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
            prop_assert!(are_equal(&normal, &pretty));
        }

        #[test]
        fn parts_of_any_text_are_inside_it(text in AWKWARD) {
            let whole = Part::new(&text);
            let found = whole.member("a");
            for part in whole.elements().chain(whole.members().map(|(_, value)| value)).chain(found) {
                prop_assert!(text.contains(part.text()));
            }
        }
    }
}
