//! MySQL's lexical rules (MYSQL1), and PostgreSQL's dollar quotes for the bodies of routines. It reads bytes, since a `_binary` string need
//! not be UTF-8.

use crate::errors::syntax;
use orrery_base::{Error, Result, SqlState};
use orrery_types::text::from_utf8;

/// Tokens take more memory than their text.
const TOKEN_COUNT_MAX: usize = 4 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Word,
    Number,
    /// In backticks.
    Name,
    /// In single or double quotes.
    String,
    DollarString,
    /// `x'…'` or `0x…`
    Hex,
    /// `b'…'`
    Bits,
    /// `@@name` or `@@scope.name`
    Variable,
    /// `@name`
    UserVariable,
    /// One character.
    Symbol,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'a> {
    pub(crate) kind: Kind,
    /// As it was written.
    pub(crate) text: &'a [u8],
    /// White space or a comment precedes it.
    pub(crate) is_spaced: bool,
}

impl Token<'_> {
    /// Whether it is this keyword or symbol.
    pub(crate) fn is(&self, word: &str) -> bool {
        self.text.eq_ignore_ascii_case(word.as_bytes())
    }

    pub(crate) fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|it| self.is(it))
    }

    /// Its bytes without quotes and escapes.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        let (Kind::Name | Kind::String, [quote, inner @ .., _]) = (self.kind, self.text) else {
            return self.text.to_vec();
        };
        let (mut value, mut rest) = (Vec::with_capacity(inner.len()), inner.iter().copied());
        while let Some(byte) = rest.next() {
            let is_escape = byte == *quote || byte == b'\\' && self.kind == Kind::String;
            match if is_escape { rest.next() } else { None } {
                Some(b'0') => value.push(0),
                Some(b'b') => value.push(8),
                Some(b'n') => value.push(b'\n'),
                Some(b'r') => value.push(b'\r'),
                Some(b't') => value.push(b'\t'),
                Some(b'Z') => value.push(26),
                // These stay escaped, for LIKE.
                Some(wildcard @ (b'%' | b'_')) => value.extend([b'\\', wildcard]),
                escaped => value.push(escaped.unwrap_or(byte)),
            }
        }
        value
    }

    /// The bytes of a [`Kind::Hex`]. Errors: 42601.
    pub(crate) fn hex_bytes(&self) -> Result<Vec<u8>> {
        let nibble = |digit: &u8| char::from(*digit).to_digit(16).unwrap_or(0) as u8;
        let byte = |pair: &[u8]| pair.iter().fold(0, |sum, digit| sum << 4 | nibble(digit));
        Ok(digits(from_utf8(self.text)?, 16)?.as_bytes().rchunks(2).rev().map(byte).collect())
    }

    /// [`Token::bytes`] as text. Errors: 22021.
    pub(crate) fn value(&self) -> Result<String> {
        Ok(from_utf8(&self.bytes())?.to_owned())
    }
}

pub(crate) struct Lexer<'a> {
    rest: &'a [u8],
    /// Between `/*!` and `*/`, where the text counts.
    is_in_executable_comment: bool,
}

impl<'a> Lexer<'a> {
    pub(crate) fn new(text: &'a [u8]) -> Self {
        Lexer { rest: text, is_in_executable_comment: false }
    }

    pub(crate) fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    /// The tokens before the next semicolon. Errors: 42601, 54001, 0A000.
    pub(crate) fn statement(&mut self) -> Result<Vec<Token<'a>>> {
        let (mut tokens, mut has_ended) = (Vec::new(), false);
        loop {
            let is_spaced = self.skip_blanks()?;
            if let [b';', rest @ ..] = self.rest {
                (self.rest, has_ended) = (rest, true);
                continue;
            }
            if has_ended || self.is_at_end() {
                return Ok(tokens);
            }
            if tokens.len() == TOKEN_COUNT_MAX {
                return Err(Error::new(
                    SqlState::STATEMENT_TOO_COMPLEX,
                    format!("a statement has more than {TOKEN_COUNT_MAX} tokens"),
                ));
            }
            let (kind, length) = measure(self.rest)?;
            tokens.push(Token { kind, text: &self.rest[..length], is_spaced });
            self.rest = &self.rest[length..];
        }
    }

    /// Returns whether there were any.
    fn skip_blanks(&mut self) -> Result<bool> {
        let before = self.rest.len();
        loop {
            let length = match self.rest {
                [b' ' | b'\t'..=b'\r', ..] => 1,
                // As a comment, an operator of `jsonb` would silently take the rest of the line, such as a WHERE clause.
                [b'#', b'>', ..] | [b'#', b'-', b' ' | b'\'' | b'?', ..] => {
                    return Err(Error::unsupported("#>, #>> or #-, since # begins a comment,")
                        .with_hint("Use the functions of jsonb."));
                }
                [b'#', ..] | [b'-', b'-'] | [b'-', b'-', ..=b' ', ..] => span(self.rest, |it| it != b'\n'),
                [b'/', b'*', b'!', rest @ ..] if version(rest).0 <= crate::VERSION_NUMBER => {
                    self.is_in_executable_comment = true;
                    3 + version(rest).1
                }
                [b'*', b'/', ..] if self.is_in_executable_comment => {
                    self.is_in_executable_comment = false;
                    2
                }
                [b'/', b'*', rest @ ..] => {
                    2 + end_of(rest, b"*/").ok_or_else(|| syntax("unterminated comment"))?
                }
                [] if self.is_in_executable_comment => return Err(syntax("unterminated comment")),
                _ => return Ok(self.rest.len() < before),
            };
            self.rest = &self.rest[length..];
        }
    }
}

/// The kind and the length of the first token.
fn measure(text: &[u8]) -> Result<(Kind, usize)> {
    Ok(match text {
        [b'\'' | b'"', ..] => (Kind::String, quoted_length(text)?),
        [b'`', ..] => (Kind::Name, quoted_length(text)?),
        [b'x' | b'X', b'\'', ..] => (Kind::Hex, 1 + quoted_length(&text[1..])?),
        [b'b' | b'B', b'\'', ..] => (Kind::Bits, 1 + quoted_length(&text[1..])?),
        [b'0', b'x', next, ..] if is_letter(*next) => (Kind::Hex, span(text, is_letter)),
        [b'0'..=b'9', ..] => (Kind::Number, span(text, |it| is_letter(it) || it == b'.')),
        [b'@', b'@', next, ..] if is_letter(*next) => {
            (Kind::Variable, 2 + span(&text[2..], |it| is_letter(it) || it == b'.'))
        }
        [b'@', next, ..] if is_letter(*next) => (Kind::UserVariable, 1 + span(&text[1..], is_letter)),
        [b'@', b'`' | b'\'' | b'"', ..] => (Kind::UserVariable, 1 + quoted_length(&text[1..])?),
        [b'$', rest @ ..] => {
            let tag = text
                .get(..2 + span(rest, |it| it.is_ascii_alphabetic() || it == b'_'))
                .filter(|it| it.ends_with(b"$"));
            let length = tag.and_then(|tag| Some(tag.len() + end_of(&text[tag.len()..], tag)?));
            (Kind::DollarString, length.ok_or_else(|| syntax("syntax error at or near \"$\""))?)
        }
        [first, ..] if is_letter(*first) => (Kind::Word, span(text, |it| is_letter(it) || it == b'$')),
        _ => (Kind::Symbol, 1),
    })
}

fn quoted_length(text: &[u8]) -> Result<usize> {
    let (quote, mut at) = (text[0], 1);
    loop {
        match text.get(at) {
            Some(b'\\') if quote != b'`' => at += 2,
            Some(byte) if *byte != quote => at += 1,
            Some(_) if text.get(at + 1) == Some(&quote) => at += 2,
            Some(_) => return Ok(at + 1),
            None => return Err(syntax("unterminated quoted string or name")),
        }
    }
}

/// The release from which on an executable comment counts, and how many digits say so.
fn version(text: &[u8]) -> (u32, usize) {
    match span(text, |it| it.is_ascii_digit()) {
        count @ (5 | 6) => (text[..count].iter().fold(0, |sum, it| sum * 10 + u32::from(it - b'0')), count),
        _ => (0, 0),
    }
}

fn is_letter(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

fn span(text: &[u8], belongs: impl Fn(u8) -> bool) -> usize {
    text.iter().position(|it| !belongs(*it)).unwrap_or(text.len())
}

fn end_of(text: &[u8], closing: &[u8]) -> Option<usize> {
    text.windows(closing.len()).position(|it| it == closing).map(|at| at + closing.len())
}

/// The digits of `x'…'`, `b'…'` or `0x…`.
pub(super) fn digits(text: &str, radix: u32) -> Result<&str> {
    let digits = text[2..].strip_suffix('\'').unwrap_or(&text[2..]);
    digits
        .chars()
        .all(|it| it.is_digit(radix))
        .then_some(digits)
        .ok_or_else(|| syntax(format!("invalid constant of base {radix}")))
}
