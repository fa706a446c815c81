//! The library `cjson`, with the default settings that it has in Redis. Its strings are bytes, which need not be UTF-8.

use super::values::{number_of, whole};
use super::{Link, failure};
use mlua::{Lua, LuaString, Table, Value};
use std::io::Write;
use std::rc::Rc;

const DEPTH_MAX: usize = 1000;
/// The characters that have an escape of one letter, each with that letter.
const ESCAPES: [(u8, u8); 8] = [
    (b'"', b'"'),
    (b'\\', b'\\'),
    (b'/', b'/'),
    (8, b'b'),
    (12, b'f'),
    (b'\n', b'n'),
    (b'\r', b'r'),
    (b'\t', b't'),
];

pub(super) fn library(lua: &Lua, link: &Rc<Link>) -> mlua::Result<Table> {
    let library = lua.create_table_from([("null", Value::NULL)])?;
    let own = link.clone();
    let encode = lua.create_function(move |lua, value: Value| {
        let mut encoder = Encoder { link: &own, out: Vec::new() };
        encoder.value(&value, 1)?;
        lua.create_string(encoder.out)
    })?;
    let own = link.clone();
    let decode = lua.create_function(move |lua, text: LuaString| {
        let mut decoder = Decoder { lua, link: &own, text: &text.as_bytes(), at: 0 };
        let value = decoder.value(1)?;
        if decoder.peek().is_some() { Err(decoder.expected("the end")) } else { Ok(value) }
    })?;
    library.set("encode", encode)?;
    library.set("decode", decode)?;
    Ok(library)
}

struct Encoder<'a> {
    link: &'a Link,
    out: Vec<u8>,
}

impl Encoder<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        match (value, number_of(value)) {
            (_, Some(number)) => self.number(number)?,
            (Value::String(text), _) => self.string(&text.as_bytes())?,
            (Value::Boolean(truth), _) => write!(self.out, "{truth}")?,
            (Value::Table(_), _) if depth > DEPTH_MAX => return Err(refusal("table", "excessive nesting")),
            (Value::Table(table), _) => self.table(table, depth + 1)?,
            _ if value.is_nil() || value.is_null() => self.out.extend(b"null"),
            _ => return Err(refusal(value.type_name(), "type not supported")),
        }
        self.link.spend_on(&self.out)
    }

    fn table(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        let length = array_length(table, self.link)?;
        self.out.push(if length > 0 { b'[' } else { b'{' });
        let start = self.out.len();
        for place in 1..=length {
            self.out.extend((place > 1).then_some(b','));
            self.value(&table.raw_get(place)?, depth)?;
        }
        for pair in table.pairs::<Value, Value>().take_while(|_| length == 0) {
            let (key, item) = pair?;
            self.out.extend((self.out.len() > start).then_some(b','));
            match (&key, number_of(&key)) {
                (Value::String(text), _) => self.string(&text.as_bytes())?,
                (_, Some(number)) => {
                    self.out.push(b'"');
                    self.number(number)?;
                    self.out.push(b'"');
                }
                _ => return Err(refusal(key.type_name(), "table key must be a number or string")),
            }
            self.out.push(b':');
            self.value(&item, depth)?;
        }
        self.out.push(if length > 0 { b']' } else { b'}' });
        Ok(())
    }

    /// As C's `%.14g`.
    fn number(&mut self, number: f64) -> mlua::Result<()> {
        const DIGIT_COUNT: i32 = 14;
        if !number.is_finite() {
            return Err(refusal("number", "must not be NaN or Inf"));
        }
        let scientific = format!("{number:.*e}", DIGIT_COUNT as usize - 1);
        let (digits, exponent) = scientific.split_once('e').expect("it was written with an exponent");
        let exponent: i32 = exponent.parse().expect("it is an integer");
        let trimmed = |text: &str| {
            if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
                .to_owned()
        };
        Ok(match exponent {
            -4..DIGIT_COUNT => write!(
                self.out,
                "{}",
                trimmed(&format!("{number:.*}", (DIGIT_COUNT - 1 - exponent) as usize))
            ),
            _ => write!(self.out, "{}e{exponent:+03}", trimmed(digits)),
        }?)
    }

    fn string(&mut self, bytes: &[u8]) -> mlua::Result<()> {
        self.out.push(b'"');
        for &byte in bytes {
            if !(byte.is_ascii_control() || matches!(byte, b'"' | b'\\' | b'/')) {
                self.out.push(byte);
                continue;
            }
            match ESCAPES.iter().find(|(plain, _)| *plain == byte) {
                Some(&(_, letter)) => self.out.extend([b'\\', letter]),
                None => write!(self.out, "\\u{byte:04x}")?,
            }
            self.link.spend_on(&self.out)?;
        }
        self.out.push(b'"');
        self.link.spend(bytes.len() / 64)
    }
}

/// The length of a table that is written as an array, or 0.
fn array_length(table: &Table, link: &Link) -> mlua::Result<usize> {
    let mut length = 0;
    let mut count = 0;
    for pair in table.pairs::<Value, Value>() {
        let (key, _) = pair?;
        let Some(place @ 1..) = number_of(&key).and_then(whole) else { return Ok(0) };
        length = length.max(place as usize);
        count += 1;
        link.spend(1)?;
    }
    if length > 10 && length > 2 * count {
        Err(refusal("table", "excessively sparse array"))
    } else {
        Ok(length)
    }
}

fn refusal(kind: &str, why: &str) -> mlua::Error {
    failure(format!("ERR Cannot serialise {kind}: {why}"))
}

struct Decoder<'a> {
    lua: &'a Lua,
    link: &'a Link,
    text: &'a [u8],
    at: usize,
}

impl Decoder<'_> {
    fn value(&mut self, depth: usize) -> mlua::Result<Value> {
        self.link.spend(1)?;
        let closing = match self.peek() {
            Some(b'"') => return self.string(),
            Some(b'[') => b']',
            Some(b'{') => b'}',
            _ => return self.word(),
        };
        if depth > DEPTH_MAX {
            return Err(self.expected("less nesting"));
        }
        self.at += 1;
        let table = self.lua.create_table()?;
        let mut count = 0;
        while !self.take(closing) {
            if count > 0 && !self.take(b',') {
                return Err(self.expected(&format!("a comma or {}", char::from(closing))));
            }
            count += 1;
            if closing == b']' {
                table.raw_seti(count, self.value(depth + 1)?)?;
                continue;
            }
            let key = self.string()?;
            if !self.take(b':') {
                return Err(self.expected("a colon"));
            }
            table.raw_set(key, self.value(depth + 1)?)?;
        }
        Ok(Value::Table(table))
    }

    fn word(&mut self) -> mlua::Result<Value> {
        let rest = &self.text[self.at..];
        let word = &rest
            [..rest.iter().take_while(|byte| byte.is_ascii_alphanumeric() || b".+-".contains(byte)).count()];
        let value = match word {
            b"true" => Value::Boolean(true),
            b"false" => Value::Boolean(false),
            b"null" => Value::NULL,
            // Lua's conversion is C's `strtod`, which `cjson` uses too.
            _ => {
                let number = self.lua.coerce_number(Value::String(self.lua.create_string(word)?))?;
                Value::Number(number.ok_or_else(|| self.expected("a value"))?)
            }
        };
        self.at += word.len();
        Ok(value)
    }

    fn string(&mut self) -> mlua::Result<Value> {
        if !self.take(b'"') {
            return Err(self.expected("a string"));
        }
        let mut bytes = Vec::new();
        loop {
            let rest = &self.text[self.at..];
            let length =
                memchr::memchr2(b'"', b'\\', rest).ok_or_else(|| self.expected("the end of the string"))?;
            bytes.extend_from_slice(&rest[..length]);
            self.at += length;
            self.link.spend(1 + length / 64)?;
            if rest[length] == b'"' {
                self.at += 1;
                return self.lua.create_string(bytes).map(Value::String);
            }
            if let Some(&(plain, _)) = ESCAPES.iter().find(|(_, letter)| rest.get(length + 1) == Some(letter))
            {
                bytes.push(plain);
                self.at += 2;
                continue;
            }
            let first = self.code_unit()?;
            let second = (0xd800..0xdc00).contains(&first).then(|| self.code_unit()).transpose()?;
            let character = char::decode_utf16([first].into_iter().chain(second)).next().and_then(Result::ok);
            bytes.extend(
                character.ok_or_else(|| self.expected("a surrogate pair"))?.encode_utf8(&mut [0; 4]).bytes(),
            );
        }
    }

    /// Reads `\uXXXX`.
    fn code_unit(&mut self) -> mlua::Result<u16> {
        let digits = self.text[self.at..].strip_prefix(b"\\u").and_then(|rest| rest.get(..4));
        let digits = digits.filter(|digits| digits.iter().all(u8::is_ascii_hexdigit));
        let unit = digits.and_then(|digits| u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok());
        let unit = unit.ok_or_else(|| self.expected("an escape"))?;
        self.at += 6;
        Ok(unit)
    }

    /// Passes white space, and shows the next byte.
    fn peek(&mut self) -> Option<u8> {
        self.at += self.text[self.at..].iter().take_while(|byte| b" \t\r\n".contains(byte)).count();
        self.text.get(self.at).copied()
    }

    fn take(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    fn expected(&self, what: &str) -> mlua::Error {
        failure(format!("ERR Expected {what} at character {}", self.at + 1))
    }
}
