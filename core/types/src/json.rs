//! JSON taken apart and written again: `json` as it was given, `jsonb` in its normal form (keys by length, then bytes, the
//! last of equal ones; numbers as numerics).
//!
//! Invariant JSB1: two `jsonb` values are equal exactly if their [`key`]s are; the keys' order is PostgreSQL's.

pub mod in_place;
mod scan;
mod streaming;

pub(crate) use streaming::open_member_count_max;

use crate::names::is_alphanumeric;
use crate::numeric::Numeric;
use orrery_base::{Error, Result, SqlState};
use std::borrow::Cow;

/// How deep arrays and objects may stand in one another.
pub const DEPTH_MAX: usize = 1000;

/// A value, and where its text is.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    pub value: Value,
    /// Its first byte in the text it was read from.
    pub start: usize,
    /// The byte after it.
    pub end: usize,
}

/// A JSON value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// `null`
    Null,
    /// `true`, `false`
    Bool(bool),
    /// A number as it is written.
    Number(String),
    /// A string, its escapes replaced.
    String(String),
    Array(Vec<Node>),
    /// An object: its keys in the order of the text.
    Object(Vec<(String, Node)>),
}

impl From<Value> for Node {
    fn from(value: Value) -> Node {
        Node { value, start: 0, end: 0 }
    }
}

fn invalid(detail: impl Into<String>) -> Error {
    Error::new(SqlState::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type json")
        .with_detail(detail)
}

/// Checks the text of a `json`. Errors: 22P02, 54001.
pub fn check(text: &str) -> Result<()> {
    let mut reader = Reader { text, at: 0, converts: false };
    reader.skip(0)?;
    reader.end()
}

/// What a valid text is made of: its strings may lack what their escapes stand for. Errors: 22P02, 54001.
pub fn outline(text: &str) -> Result<Node> {
    Reader { text, at: 0, converts: false }.whole()
}

/// Reads a text. Errors: 22P02; 22P05 for a character that text cannot hold; 54001 where it is too deep.
pub fn parse(text: &str) -> Result<Node> {
    Reader { text, at: 0, converts: true }.whole()
}

/// About how many keys and values a text has, without parsing it. A number with an exponent counts for the digits of its normal form.
pub fn node_count(text: &[u8]) -> usize {
    let (mut count, mut is_in_string) = (1_usize, false);
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => drop(bytes.next()),
            (b',' | b':' | b'[' | b'{', false) => count = count.saturating_add(1),
            (b'e' | b'E', false) => count = count.saturating_add(exponent_node_count(bytes.as_slice())),
            _ => {}
        }
    }
    count
}

/// As [`node_count`], for the text of an array, in which numbers and documents may be quoted.
pub fn quoted_node_count(text: &[u8]) -> usize {
    let count_at = |at: usize| match text[at] {
        b',' | b':' => 1,
        b'e' | b'E' if at > 0 && matches!(text[at - 1], b'0'..=b'9' | b'.') => {
            exponent_node_count(&text[at + 1..])
        }
        _ => 0,
    };
    (0..text.len()).map(count_at).fold(1, usize::saturating_add)
}

/// How many nodes take as much memory as the digits that the exponent at the start of `rest` stands for.
fn exponent_node_count(rest: &[u8]) -> usize {
    const NODE_DIGITS: usize = 32;
    let signed = rest.iter().take(7).skip_while(|it| matches!(it, b'+' | b'-'));
    let mut exponent = 0;
    for byte in signed.take_while(|it| it.is_ascii_alphanumeric()) {
        // A letter shows that it is no number, but perhaps a hash.
        let Some(digit) = char::from(*byte).to_digit(10) else { return 0 };
        exponent = 10 * exponent + digit as usize;
    }
    exponent / NODE_DIGITS
}

/// The normal form of a text. Errors: as [`parse`]; 54000 if exponents make it far longer than the text.
pub fn normalize(text: &str) -> Result<String> {
    let mut reader = Reader { text, at: 0, converts: true };
    let mut normal = String::with_capacity(text.len());
    reader.write_normal(0, &mut normal)?;
    reader.end().map(|()| normal)
}

/// The text of a value made by other means, in the normal form. Errors: 22003.
pub fn normal_text(mut node: Node) -> Result<String> {
    sort(&mut node)?;
    Ok(to_text(&node))
}

/// Brings a value into the normal form.
fn sort(node: &mut Node) -> Result<()> {
    match &mut node.value {
        // A small natural number has no other spelling.
        Value::Number(number)
            if number.len() < 20
                && !number.starts_with('0')
                && number.bytes().all(|byte| byte.is_ascii_digit()) => {}
        Value::Number(number) => {
            let value: Numeric = number.parse()?;
            *number = value.to_string();
        }
        Value::Array(items) => items.iter_mut().try_for_each(sort)?,
        Value::Object(members) => {
            members.iter_mut().try_for_each(|(_, value)| sort(value))?;
            let mut sorted: Vec<(String, Node)> = std::mem::take(members);
            sorted.sort_by(|(a, _), (b, _)| key_order(a, b));
            for member in sorted {
                match members.last_mut() {
                    Some(last) if last.0 == member.0 => *last = member,
                    _ => members.push(member),
                }
            }
        }
        _ => {}
    }
    Ok(())
}

/// The order of an object's keys in the normal form.
pub fn key_order(a: &str, b: &str) -> std::cmp::Ordering {
    a.len().cmp(&b.len()).then_with(|| a.as_bytes().cmp(b.as_bytes()))
}

/// Its text as `jsonb` writes it.
pub fn to_text(node: &Node) -> String {
    let mut text = String::new();
    write(&mut text, node);
    text
}

/// Appends its text as `jsonb` writes it.
pub fn write(into: &mut String, node: &Node) {
    match &node.value {
        Value::Null => into.push_str("null"),
        Value::Bool(value) => into.push_str(if *value { "true" } else { "false" }),
        Value::Number(number) => into.push_str(number),
        Value::String(text) => quote(into, text),
        Value::Array(items) => {
            into.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    into.push_str(", ");
                }
                write(into, item);
            }
            into.push(']');
        }
        Value::Object(members) => {
            into.push('{');
            for (index, (key, value)) in members.iter().enumerate() {
                if index > 0 {
                    into.push_str(", ");
                }
                quote(into, key);
                into.push_str(": ");
                write(into, value);
            }
            into.push('}');
        }
    }
}

/// About how many bytes of white space [`write_pretty`] adds. They grow with the depth of each node.
pub fn indentation_bytes(node: &Node, indent: usize) -> usize {
    let line = |node| indent + 5 + indentation_bytes(node, indent + 4);
    match &node.value {
        Value::Array(items) => indent + items.iter().map(line).sum::<usize>(),
        Value::Object(members) => indent + members.iter().map(|it| line(&it.1)).sum::<usize>(),
        _ => 0,
    }
}

/// Appends its text over several lines (`jsonb_pretty`).
pub fn write_pretty(into: &mut String, node: &Node, indent: usize) {
    let line = |into: &mut String, indent: usize| {
        into.push('\n');
        into.extend(std::iter::repeat_n(' ', indent));
    };
    match &node.value {
        Value::Array(items) => {
            into.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    into.push(',');
                }
                line(into, indent + 4);
                write_pretty(into, item, indent + 4);
            }
            line(into, indent);
            into.push(']');
        }
        Value::Object(members) => {
            into.push('{');
            for (index, (key, value)) in members.iter().enumerate() {
                if index > 0 {
                    into.push(',');
                }
                line(into, indent + 4);
                quote(into, key);
                into.push_str(": ");
                write_pretty(into, value, indent + 4);
            }
            line(into, indent);
            into.push('}');
        }
        _ => write(into, node),
    }
}

/// Appends a string in quotes.
pub fn quote(into: &mut String, text: &str) {
    into.push('"');
    let (literal, rest) = text.split_at(scan::literal_len(text.as_bytes()));
    into.push_str(literal);
    for c in rest.chars() {
        match c {
            '"' => into.push_str("\\\""),
            '\\' => into.push_str("\\\\"),
            '\u{8}' => into.push_str("\\b"),
            '\u{c}' => into.push_str("\\f"),
            '\n' => into.push_str("\\n"),
            '\r' => into.push_str("\\r"),
            '\t' => into.push_str("\\t"),
            c if c < ' ' => into.push_str(&format!("\\u{:04x}", c as u32)),
            c => into.push(c),
        }
    }
    into.push('"');
}

/// Bytes that order values of `jsonb` as PostgreSQL does: objects above arrays, then booleans, numbers, strings, null; objects
/// and arrays by their number of members first. `text` is a normal form.
pub fn key(text: &str) -> Vec<u8> {
    let mut key = Vec::with_capacity(text.len() + 16);
    let mut reader = Reader { text, at: 0, converts: true };
    match reader.write_key(0, &mut key).and_then(|()| reader.end()) {
        // PostgreSQL keeps an empty array at the top below everything.
        Ok(()) if key == streaming::EMPTY_ARRAY_KEY => vec![0],
        Ok(()) => key,
        // What is stored was read before.
        Err(_) => text.as_bytes().to_vec(),
    }
}

impl Node {
    /// `typeof`
    pub fn type_name(&self) -> &'static str {
        match &self.value {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        }
    }

    /// How many values it is made of, itself included.
    pub fn count(&self) -> usize {
        1 + match &self.value {
            Value::Array(items) => items.iter().map(Node::count).sum(),
            Value::Object(members) => members.iter().map(|it| it.1.count()).sum(),
            _ => 0,
        }
    }

    /// As errors of casts name it.
    pub fn cast_name(&self) -> &'static str {
        match &self.value {
            Value::Number(_) => "numeric",
            _ => self.type_name(),
        }
    }

    /// The member of an object; of equal keys the last.
    pub fn member(&self, name: &str) -> Option<&Node> {
        match &self.value {
            Value::Object(members) => members.iter().rev().find(|(key, _)| key == name).map(|it| &it.1),
            _ => None,
        }
    }

    /// An element of an array; from the end where the index is negative.
    pub fn element(&self, index: i64) -> Option<&Node> {
        match &self.value {
            Value::Array(items) => {
                let index = if index < 0 { index + items.len() as i64 } else { index };
                usize::try_from(index).ok().and_then(|index| items.get(index))
            }
            _ => None,
        }
    }
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// Escapes are replaced, and judged.
    converts: bool,
}

impl<'a> Reader<'a> {
    fn whole(&mut self) -> Result<Node> {
        let node = self.node(0)?;
        self.end().map(|()| node)
    }

    fn end(&mut self) -> Result<()> {
        self.blank();
        if self.at < self.text.len() {
            let found = self.token();
            return Err(invalid(format!("Expected end of input, but found \"{found}\".")));
        }
        Ok(())
    }

    fn blank(&mut self) {
        let bytes = self.text.as_bytes();
        while bytes.get(self.at).is_some_and(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn token(&self) -> &str {
        let rest = &self.text[self.at..];
        let word = rest.find(|c: char| !(is_alphanumeric(c) || c == '_')).unwrap_or(rest.len());
        let first = rest.chars().next().map_or(0, char::len_utf8);
        &rest[..word.max(first)]
    }

    fn unexpected(&self, wanted: &str) -> Error {
        if self.at >= self.text.len() {
            return invalid("The input string ended unexpectedly.");
        }
        let found = self.token();
        if found.chars().all(is_alphanumeric) && !matches!(found, "true" | "false" | "null") {
            return invalid(format!("Token \"{found}\" is invalid."));
        }
        invalid(format!("Expected {wanted}, but found \"{found}\"."))
    }

    /// Moves to the first byte of a value, and returns it.
    fn begin_value(&mut self, depth: usize) -> Result<Option<u8>> {
        if depth > DEPTH_MAX {
            return Err(Error::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded"));
        }
        self.blank();
        Ok(self.peek())
    }

    fn node(&mut self, depth: usize) -> Result<Node> {
        self.begin_value(depth)?;
        let start = self.at;
        let value = match self.peek() {
            Some(b'{') => self.object(depth)?,
            Some(b'[') => self.array(depth)?,
            Some(b'"') => Value::String(self.string()?.into_owned()),
            Some(b'-' | b'0'..=b'9') => self.number()?,
            _ => {
                let word = self.token();
                let value = match word {
                    "null" => Value::Null,
                    "true" => Value::Bool(true),
                    "false" => Value::Bool(false),
                    _ => return Err(self.unexpected("JSON value")),
                };
                self.at += word.len();
                value
            }
        };
        Ok(Node { value, start, end: self.at })
    }

    fn object(&mut self, depth: usize) -> Result<Value> {
        let mut members = Vec::new();
        while let Some(key) = self.next_key(members.is_empty())? {
            members.push((key.into_owned(), self.node(depth + 1)?));
        }
        Ok(Value::Object(members))
    }

    fn array(&mut self, depth: usize) -> Result<Value> {
        let mut items = Vec::new();
        while self.next_item(items.is_empty(), b']')? {
            items.push(self.node(depth + 1)?);
        }
        Ok(Value::Array(items))
    }

    /// Passes the opening bracket or a comma. At the end it passes `closing`, and returns `false`.
    fn next_item(&mut self, is_first: bool, closing: u8) -> Result<bool> {
        self.at += usize::from(is_first);
        self.blank();
        let has_item = self.peek() != Some(closing);
        if has_item && is_first {
            return Ok(true);
        }
        if has_item && self.peek() != Some(b',') {
            return Err(self.unexpected(&format!("\",\" or \"{}\"", char::from(closing))));
        }
        self.at += 1;
        Ok(has_item)
    }

    /// The same in an object, where it also passes a key and its colon.
    fn next_key(&mut self, is_first: bool) -> Result<Option<Cow<'a, str>>> {
        if !self.next_item(is_first, b'}')? {
            return Ok(None);
        }
        self.blank();
        if self.peek() != Some(b'"') {
            return Err(self.unexpected(if is_first { "string or \"}\"" } else { "string" }));
        }
        let key = self.string()?;
        self.blank();
        if self.peek() != Some(b':') {
            return Err(self.unexpected("\":\""));
        }
        self.at += 1;
        Ok(Some(key))
    }

    fn number(&mut self) -> Result<Value> {
        let bytes = self.text.as_bytes();
        let start = self.at;
        let mut at = start + usize::from(bytes[start] == b'-');
        let digits = |at: &mut usize| {
            let first = *at;
            while bytes.get(*at).is_some_and(u8::is_ascii_digit) {
                *at += 1;
            }
            *at > first
        };
        let mut good = if bytes.get(at) == Some(&b'0') {
            at += 1;
            true
        } else {
            digits(&mut at)
        };
        if bytes.get(at) == Some(&b'.') {
            at += 1;
            good &= digits(&mut at);
        }
        if good && matches!(bytes.get(at), Some(b'e' | b'E')) {
            at += 1;
            at += usize::from(matches!(bytes.get(at), Some(b'+' | b'-')));
            good &= digits(&mut at);
        }
        // What runs on is one bad token.
        let end = self.text[at..]
            .find(|c: char| !(c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '+' | '-')));
        let end = end.map_or(self.text.len(), |length| at + length);
        if !good || end > at {
            return Err(invalid(format!("Token \"{}\" is invalid.", &self.text[start..end])));
        }
        self.at = at;
        Ok(Value::Number(self.text[start..at].to_owned()))
    }

    fn string(&mut self) -> Result<Cow<'a, str>> {
        let mut out = String::new();
        let start = self.at;
        self.at += 1;
        loop {
            let rest = &self.text[self.at..];
            let (literal, rest) = rest.split_at(scan::literal_len(rest.as_bytes()));
            let Some(c) = rest.chars().next() else {
                return Err(invalid(format!("Token \"{}\" is invalid.", &self.text[start..])));
            };
            self.at += literal.len() + 1;
            match c {
                '"' if out.is_empty() => return Ok(literal.into()),
                '"' => return Ok((out + literal).into()),
                '\\' => {
                    out.push_str(literal);
                    self.escape(&mut out)?;
                }
                c => {
                    return Err(invalid(format!("Character with value 0x{:02x} must be escaped.", c as u32)));
                }
            }
        }
    }

    fn escape(&mut self, out: &mut String) -> Result<()> {
        let rest = &self.text[self.at..];
        let Some(c) = rest.chars().next() else {
            return Err(invalid("The input string ended unexpectedly."));
        };
        self.at += c.len_utf8();
        out.push(match c {
            '"' | '\\' | '/' => c,
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'u' => {
                let code = self.hex()?;
                return if self.converts { self.unicode(code, out) } else { Ok(()) };
            }
            c => return Err(invalid(format!("Escape sequence \"\\{c}\" is invalid."))),
        });
        Ok(())
    }

    fn hex(&mut self) -> Result<u32> {
        let digits = self.text.get(self.at..self.at + 4);
        let digits = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let digits = digits.ok_or_else(|| invalid("\"\\u\" must be followed by four hexadecimal digits."))?;
        self.at += 4;
        u32::from_str_radix(digits, 16)
            .map_err(|_| invalid("\"\\u\" must be followed by four hexadecimal digits."))
    }

    fn unicode(&mut self, code: u32, out: &mut String) -> Result<()> {
        let code = match code {
            0 => {
                let message = "unsupported Unicode escape sequence";
                return Err(Error::new(SqlState::UNTRANSLATABLE_CHARACTER, message)
                    .with_detail("\\u0000 cannot be converted to text."));
            }
            0xd800..0xdc00 => {
                if !self.text[self.at..].starts_with("\\u") {
                    return Err(invalid("Unicode low surrogate must follow a high surrogate."));
                }
                self.at += 2;
                let low = self.hex()?;
                if !(0xdc00..0xe000).contains(&low) {
                    return Err(invalid("Unicode low surrogate must follow a high surrogate."));
                }
                0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00)
            }
            code => code,
        };
        let c = char::from_u32(code);
        out.push(c.ok_or_else(|| invalid("Unicode low surrogate must follow a high surrogate."))?);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(input: &str, expected: &str) {
        let got = normalize(input).unwrap_or_else(|error| error.code().to_string());
        assert_eq!(got, expected, "{input:?}");
    }

    #[test]
    fn normal_forms() {
        let cases = [
            (" {\"bb\":1, \"a\":[1,2.50,1e2], \"bb\":null} ", "{\"a\": [1, 2.50, 100], \"bb\": null}"),
            ("[]", "[]"),
            ("{}", "{}"),
            ("\"a\\u00e9\\n\\ud83d\\ude04\"", "\"aé\\n😄\""),
            ("01", "22P02"),
            ("1.", "22P02"),
            ("-", "22P02"),
            ("[1,]", "22P02"),
            ("{\"a\"}", "22P02"),
            ("\"\\u0000\"", "22P05"),
            ("\"\\ud83d\"", "22P02"),
            ("true false", "22P02"),
            ("", "22P02"),
        ];
        for (input, expected) in cases {
            check(input, expected);
        }
        assert!(parse(&"[".repeat(100_000)).is_err());
    }

    #[test]
    fn order() {
        let ascending = [
            "[]",
            "null",
            "\"a\"",
            "\"b\"",
            "-1",
            "1",
            "1.5",
            "false",
            "true",
            "[1]",
            "[1, 2]",
            "{}",
            "{\"a\": 1}",
        ];
        for pair in ascending.windows(2) {
            assert!(key(pair[0]) < key(pair[1]), "{pair:?}");
        }
        assert_eq!(key("[1.0]"), key("[1.00]"));
    }
}
