//! From the text of a MySQL client to what the connection does. Statements about the session are parsed here; all others are rewritten token
//! by token, and parsed by the engine.

pub(crate) mod lexer;
mod set;
mod show;
#[cfg(test)]
mod tests;
mod translate;
pub(crate) mod variables;

use crate::errors::{EMPTY_QUERY, syntax};
use lexer::{Kind, Token};
use orrery_base::{Error, Result};
use orrery_gateway::served::quote_name;
pub(crate) use set::Assignment;
pub(crate) use translate::{Constant, ConstantKind, Insert, Translated};
use variables::Context;

/// Statements of MySQL's that the engine would only call a syntax error.
const REFUSED: &[&str] = &[
    "REPLACE",
    "INSERT IGNORE",
    "UPDATE IGNORE",
    "DELETE IGNORE",
    "LOAD DATA",
    "LOCK TABLES",
    "UNLOCK TABLES",
    "RENAME TABLE",
    "FLUSH",
    "HANDLER",
    "OPTIMIZE",
    "XA",
    "SET GLOBAL",
    "SET PERSIST",
    "SET PASSWORD",
    "SHOW CREATE",
    "SHOW TABLE STATUS",
    "START TRANSACTION WITH CONSISTENT SNAPSHOT",
];

pub(crate) enum Command {
    Sql(Translated),
    Use(String),
    Set(Vec<Assignment>),
    Kill { connection_id: u64, only_query: bool },
}

/// Errors: 42601, 0A000, 22021; an empty query, an unknown variable.
pub(crate) fn parse(tokens: &[Token<'_>], cx: &Context<'_>) -> Result<Command> {
    let mut parser = Parser(tokens);
    if tokens.is_empty() {
        return Err(Error::new(EMPTY_QUERY, "the query is empty"));
    }
    if tokens.iter().any(|token| token.kind == Kind::UserVariable) {
        return Err(Error::unsupported("a user variable (@name)"));
    }
    if let Some(refused) = parser.take_any(REFUSED) {
        return Err(Error::unsupported(refused));
    }
    let command = match parser.take_any(&["USE", "KILL", "SET", "SHOW", "DESCRIBE", "DESC"]) {
        Some("USE") => Command::Use(parser.next()?.value()?),
        Some("KILL") => {
            let only_query = parser.take_any(&["QUERY", "CONNECTION"]) == Some("QUERY");
            let connection_id =
                parser.next()?.value()?.parse().map_err(|_| syntax("KILL takes a connection id"))?;
            Command::Kill { connection_id, only_query }
        }
        Some("SET") if !set::is_for_engine(parser) => Command::Set(set::parse(&mut parser, cx)?),
        Some("SHOW") => Command::Sql(show::show(&mut parser, cx)?),
        Some("DESCRIBE" | "DESC") => Command::Sql(show::describe(&mut parser)?),
        _ => return translate::statement(tokens, cx).map(Command::Sql),
    };
    parser.end().map(|()| command)
}

/// A string constant for the engine.
pub(crate) fn literal(text: &str) -> String {
    // The text may fill a packet, so it is copied once, into just the space that it needs.
    let mut quoted = String::with_capacity(text.len() + text.matches('\'').count() + 2);
    for unquoted in text.split('\'') {
        quoted.extend(["'", unquoted, "'"]);
    }
    quoted
}

pub(crate) fn bytea_literal(bytes: &[u8]) -> String {
    let nibbles = bytes.iter().flat_map(|it| [it >> 4, it & 15]);
    format!("'\\x{}'::bytea", String::from_iter(nibbles.filter_map(|it| char::from_digit(it.into(), 16))))
}

/// The tokens that are left.
#[derive(Clone, Copy)]
pub(crate) struct Parser<'a>(pub(crate) &'a [Token<'a>]);

impl<'a> Parser<'a> {
    /// Takes these keywords and symbols, which spaces separate, if all of them follow.
    pub(crate) fn take(&mut self, words: &str) -> bool {
        let mut rest = self.0.iter();
        let is_next = words.split(' ').all(|word| rest.next().is_some_and(|it| it.is(word)));
        if is_next {
            self.0 = rest.as_slice();
        }
        is_next
    }

    pub(crate) fn take_any(&mut self, choices: &[&'static str]) -> Option<&'static str> {
        let initial = self.0.first()?.text[0].to_ascii_uppercase();
        choices.iter().copied().find(|it| it.as_bytes()[0] == initial && self.take(it))
    }

    pub(crate) fn expect(&mut self, choices: &[&'static str]) -> Result<&'static str> {
        self.take_any(choices).ok_or_else(|| self.unexpected())
    }

    pub(crate) fn next(&mut self) -> Result<&'a Token<'a>> {
        self.0.split_off_first().ok_or_else(|| self.unexpected())
    }

    /// An identifier, folded as the engine folds it.
    pub(crate) fn name(&mut self) -> Result<String> {
        match self.0.first().map(|it| it.kind) {
            Some(Kind::Word) => Ok(self.next()?.value()?.to_ascii_lowercase()),
            Some(Kind::Name) => self.next()?.value(),
            _ => Err(self.unexpected()),
        }
    }

    /// A table's name with its qualifiers, quoted.
    fn table(&mut self) -> Result<String> {
        let mut parts = vec![quote_name(&self.name()?)];
        while self.take(".") {
            parts.push(quote_name(&self.name()?));
        }
        Ok(parts.join("."))
    }

    pub(crate) fn rest(self) -> &'a [Token<'a>] {
        self.0
    }

    /// Errors: 42601 if tokens are left.
    pub(crate) fn end(self) -> Result<()> {
        if self.0.is_empty() { Ok(()) } else { Err(self.unexpected()) }
    }

    fn unexpected(&self) -> Error {
        match self.0.first() {
            Some(token) => {
                syntax(format!("syntax error at or near \"{}\"", String::from_utf8_lossy(token.text)))
            }
            None => syntax("syntax error at end of input"),
        }
    }
}
