//! The default parser: splits a text into words, numbers, addresses and markup, as PostgreSQL's does in a UTF-8 locale.
//!
//! Each rule takes an offset and returns where its match ends. Where several could match, the order of the attempts decides.

mod addresses;
mod kinds;
mod markup;

pub use kinds::{KINDS, Kind};

use orrery_base::{Governor, Result};
use std::cell::Cell;
use unicode_normalization::char::is_combining_mark;

/// Gives each token in order. A URL or a hyphenated word comes whole, and then in pieces. Errors: 57014, and those of `each`.
pub fn tokens<'a>(
    text: &'a str,
    governor: &Governor,
    each: &mut dyn FnMut(Kind, &'a str) -> Result<()>,
) -> Result<()> {
    let (scanner, mut start) = (Scanner { text, ..Scanner::default() }, 0);
    while start < text.len() {
        let (kind, mut end) = scanner.token(start);
        let token = &text[start..end];
        governor.spend(scanner.work.take() + 16)?;
        each(kind, token)?;
        if kind == Kind::Url {
            let (host, path) = token.split_at(token.find('/').unwrap_or(0));
            each(Kind::Host, host)?;
            each(Kind::UrlPath, path)?;
        } else if kind.has_pieces() {
            for (place, part) in token.split('-').enumerate() {
                governor.spend(16)?;
                if place > 0 {
                    each(Kind::Blank, "-")?;
                }
                each(classify(part, [Kind::AsciiPart, Kind::Part, Kind::NumPart]), part)?;
            }
            // The hyphen before a final number is no sign.
            if scanner.byte(end) == b'-' && scanner.byte(end + 1).is_ascii_digit() {
                each(Kind::Blank, "-")?;
                end += 1;
            }
        }
        start = end;
    }
    Ok(())
}

/// A token's kind and its end.
type Match = (Kind, usize);

#[derive(Default)]
struct Scanner<'a> {
    text: &'a str,
    /// Bytes that were looked at, in failed attempts too.
    work: Cell<usize>,
    /// Within `<script>` or `<style>`, all but tags is blank.
    is_in_script: Cell<bool>,
    /// How many `@` the current attempt has passed.
    email_depth: Cell<u8>,
}

impl Scanner<'_> {
    /// 0 beyond the end.
    fn byte(&self, at: usize) -> u8 {
        self.text.as_bytes().get(at).copied().unwrap_or(0)
    }

    fn is(&self, at: usize, test: impl Fn(char) -> bool) -> bool {
        self.text[at..].starts_with(test)
    }

    fn skip(&self, at: usize, test: impl Fn(char) -> bool) -> usize {
        let end = self.text.len() - self.text[at..].trim_start_matches(test).len();
        self.work.set(self.work.get() + (end - at));
        end
    }

    /// At least one digit.
    fn digits(&self, at: usize) -> Option<usize> {
        self.byte(at).is_ascii_digit().then(|| self.skip(at, |c| c.is_ascii_digit()))
    }

    fn digits_after(&self, mark: u8, at: usize) -> Option<usize> {
        if self.byte(at) == mark { self.digits(at + 1) } else { None }
    }

    fn token(&self, start: usize) -> Match {
        let found = match self.byte(start) {
            b'<' => self.tag(start).map(|end| (Kind::Tag, end)),
            _ if self.is_in_script.get() => None,
            b'a'..=b'z' | b'A'..=b'Z' => Some(self.ascii_word(start)),
            b'0'..=b'9' => Some(self.unsigned(start)),
            b'-' | b'+' => self.signed(start),
            b'&' => self.entity(start).map(|end| (Kind::Entity, end)),
            b'~' | b'/' | b'.' => self.path(start),
            _ => self.is(start, is_letter).then(|| self.word(start)),
        };
        found.unwrap_or_else(|| {
            let is_blank = |c: char| !matches!(c, '-' | '+' | '&' | '/' | '0'..='9') && !is_letter(c);
            let second = self.text.ceil_char_boundary(start + 1);
            (Kind::Blank, self.skip(second, |c| c != '<' && (self.is_in_script.get() || is_blank(c))))
        })
    }

    fn ascii_word(&self, start: usize) -> Match {
        let end = self.skip(start, |c| c.is_ascii_alphabetic());
        let found = match self.byte(end) {
            b'.' | b'/' | b'@' | b'_' => self.host(end).or_else(|| self.file_after_word(end)),
            b':' if self.text[end..].starts_with("://") => Some((Kind::Protocol, end + 3)),
            b'-' | b'0'..=b'9' | 0x80.. => self.host(end).or_else(|| Some(self.word(start))),
            _ => None,
        };
        found.unwrap_or((Kind::AsciiWord, end))
    }

    /// Letters and digits that are no host name.
    fn word(&self, start: usize) -> Match {
        let end = self.skip(start, is_in_word);
        let kind = classify(&self.text[start..end], [Kind::AsciiWord, Kind::Word, Kind::NumWord]);
        let longer = match self.byte(end) {
            b'-' => self.compound(start, end),
            b'@' if kind == Kind::NumWord => self.email(end),
            _ if kind == Kind::NumWord => self.file_after_word(end),
            _ => None,
        };
        longer.unwrap_or((kind, end))
    }

    fn compound(&self, start: usize, first_end: usize) -> Option<Match> {
        let mut end = first_end;
        while self.byte(end) == b'-' && self.is(self.digits(end + 1).unwrap_or(end + 1), is_letter) {
            end = self.skip(end + 1, is_in_word);
        }
        let kinds = [Kind::AsciiCompound, Kind::Compound, Kind::NumCompound];
        (end > first_end).then(|| (classify(&self.text[start..end], kinds), end))
    }

    fn unsigned(&self, start: usize) -> Match {
        let end = self.skip(start, |c| c.is_ascii_digit());
        let found = self.exponent(end).or_else(|| self.host(end)).or_else(|| match self.byte(end) {
            b'.' => self.fraction(end),
            b'/' => self.file_after_word(end),
            _ => self.is(end, is_in_word).then(|| self.word(start)),
        });
        found.unwrap_or((Kind::Unsigned, end))
    }

    fn signed(&self, start: usize) -> Option<Match> {
        let end = self.digits(start + 1)?;
        Some(match self.exponent(end).or_else(|| self.fraction(end)) {
            Some((Kind::Version, _)) => (Kind::Blank, start + 1),
            found => found.unwrap_or((Kind::Signed, end)),
        })
    }

    fn fraction(&self, at: usize) -> Option<Match> {
        let end = self.digits_after(b'.', at)?;
        let version =
            std::iter::successors(self.digits_after(b'.', end), |end| self.digits_after(b'.', *end));
        version
            .last()
            .map(|end| (Kind::Version, end))
            .or_else(|| self.exponent(end))
            .or(Some((Kind::Decimal, end)))
    }

    fn exponent(&self, at: usize) -> Option<Match> {
        if !matches!(self.byte(at), b'e' | b'E') {
            return None;
        }
        let sign = usize::from(matches!(self.byte(at + 1), b'+' | b'-'));
        Some((Kind::Scientific, self.digits(at + 1 + sign)?))
    }
}

fn is_letter(c: char) -> bool {
    c.is_alphabetic()
}

fn is_in_word(c: char) -> bool {
    if c.is_ascii() { c.is_ascii_alphanumeric() } else { is_letter(c) || is_combining_mark(c) }
}

fn classify(word: &str, [ascii, letters, with_digits]: [Kind; 3]) -> Kind {
    match word.bytes().any(|it| it.is_ascii_digit()) {
        true => with_digits,
        false if word.is_ascii() => ascii,
        false => letters,
    }
}
