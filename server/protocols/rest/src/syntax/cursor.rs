//! The tokens that all parts of a query string share: names, quoted texts, lists and JSON paths.

use super::{Field, Key, Step};
use crate::error::{Code, at_most};
use orrery_base::{Error, Result};

/// It bounds every recursion over a request.
const DEPTH_MAX: usize = 16;

pub(super) struct Cursor<'a> {
    pub(super) rest: &'a str,
    depth: usize,
}

impl<'a> Cursor<'a> {
    /// Applies a rule that must take all of the text.
    pub(super) fn whole<T>(text: &'a str, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let mut cursor = Cursor { rest: text, depth: 0 };
        let parsed = rule(&mut cursor)
            .and_then(|it| if cursor.rest.is_empty() { Ok(it) } else { Err(cursor.expected("the end")) });
        parsed.map_err(|error| error.with_detail(format!("In `{text:.200}`.")))
    }

    pub(super) fn expected(&self, what: &str) -> Error {
        Code::Syntax.error(format!("invalid query string: expected {what} at `{:.40}`", self.rest))
    }

    pub(super) fn eat(&mut self, token: &str) -> bool {
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    pub(super) fn require(&mut self, token: &str) -> Result<()> {
        if self.eat(token) { Ok(()) } else { Err(self.expected(&format!("`{token}`"))) }
    }

    pub(super) fn take(&mut self, length: usize) -> &'a str {
        let taken;
        (taken, self.rest) = self.rest.split_at(length);
        taken
    }

    pub(super) fn take_rest(&mut self) -> &'a str {
        self.take(self.rest.len())
    }

    pub(super) fn take_while(&mut self, fits: impl Fn(char) -> bool) -> &'a str {
        self.take(self.rest.find(|it| !fits(it)).unwrap_or(self.rest.len()))
    }

    pub(super) fn skip_blanks(&mut self) {
        self.rest = self.rest.trim_ascii_start();
    }

    /// ASCII letters, digits and `_`.
    pub(super) fn word(&mut self, what: &str) -> Result<&'a str> {
        Some(self.take_while(|it| it.is_ascii_alphanumeric() || it == '_'))
            .filter(|it| !it.is_empty())
            .ok_or_else(|| self.expected(what))
    }

    pub(super) fn list<T>(&mut self, rule: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = Vec::new();
        loop {
            items.push(rule(self)?);
            self.skip_blanks();
            if !self.eat(",") {
                return Ok(items);
            }
        }
    }

    /// The rest of a list in parentheses, which may be empty.
    pub(super) fn nested<T>(&mut self, rule: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.depth += 1;
        at_most(self.depth, DEPTH_MAX, "levels of parentheses")?;
        self.skip_blanks();
        let items = if self.rest.starts_with(')') { Vec::new() } else { self.list(rule)? };
        self.depth -= 1;
        self.require(")").map(|()| items)
    }

    /// A text in double quotes, in which a backslash escapes the next character.
    pub(super) fn quoted(&mut self) -> Option<String> {
        let (mut chars, mut text) = (self.rest.strip_prefix('"')?.chars(), String::new());
        loop {
            match chars.next()? {
                '"' => break,
                '\\' => text.push(chars.next()?),
                other => text.push(other),
            }
        }
        self.rest = chars.as_str();
        Some(text)
    }

    pub(super) fn name(&mut self) -> Result<String> {
        self.skip_blanks();
        let name = self.quoted().unwrap_or_else(|| {
            let ends =
                |&(at, it): &(usize, char)| ".,:()!*\"".contains(it) || self.rest[at..].starts_with("->");
            let length = self.rest.char_indices().find(ends).map_or(self.rest.len(), |it| it.0);
            self.take(length).trim_ascii_end().to_owned()
        });
        if name.is_empty() { Err(self.expected("a name")) } else { Ok(name) }
    }

    pub(super) fn field(&mut self) -> Result<Field> {
        let (name, mut path) = (self.name()?, Vec::new());
        while let Some(arrow) = ["->>", "->"].into_iter().find(|it| self.eat(it)) {
            let (is_quoted, key) = (self.rest.starts_with('"'), self.name()?);
            path.push(Step {
                arrow,
                key: key.parse().ok().filter(|_| !is_quoted).map_or(Key::Name(key), Key::Index),
            });
        }
        Ok(Field { name, path })
    }
}
