//! `tsvector`: `'cat':3 'fat':2A,4`. The normal text has its lexemes in byte order, so [`seek`] does a binary search in the text itself.

use orrery_base::{Error, Result, SqlState};
use std::borrow::Cow;

/// The longest lexeme.
pub const LEXEME_BYTES_MAX: usize = 2046;
/// All lexemes and positions of one value.
pub const TOTAL_BYTES_MAX: usize = (1 << 20) - 1;
/// Later words all get this position.
pub const POSITION_MAX: u16 = (1 << 14) - 1;
/// Further positions of a lexeme are dropped.
pub const POSITION_COUNT_MAX: usize = 256;

/// One occurrence of a lexeme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The number of the word, from 1.
    pub at: u16,
    /// 0 for D to 3 for A.
    pub weight: u8,
}

impl Position {
    pub fn new(at: usize, weight: u8) -> Position {
        Position { at: at.min(POSITION_MAX.into()) as u16, weight }
    }
}

/// The weight that a letter stands for.
pub fn weight_of(letter: char) -> Option<u8> {
    matches!(letter, 'a'..='d' | 'A'..='D').then(|| b'D' - letter.to_ascii_uppercase() as u8)
}

/// The letter of a weight.
pub fn weight_letter(weight: u8) -> char {
    char::from(b'D' - weight)
}

/// A lexeme of a normal text. Its positions are decoded on demand.
#[derive(Clone, Debug)]
pub struct Entry<'a> {
    pub lexeme: Cow<'a, str>,
    positions: &'a [u8],
}

impl<'a> Entry<'a> {
    pub fn has_positions(&self) -> bool {
        !self.positions.is_empty()
    }

    /// In ascending order.
    pub fn positions(&self) -> impl Iterator<Item = Position> + use<'a> {
        self.positions.split(|it| *it == b',').filter(|it| !it.is_empty()).map(|text| {
            text.iter().fold(Position { at: 0, weight: 0 }, |position, &byte| match byte {
                b'0'..=b'9' => Position::new(usize::from(position.at) * 10 + usize::from(byte - b'0'), 0),
                _ => Position { weight: weight_of(byte.into()).unwrap_or(0), ..position },
            })
        })
    }
}

/// The entries of a normal text, in order.
pub fn entries(mut rest: &str) -> impl Iterator<Item = Entry<'_>> {
    std::iter::from_fn(move || {
        let (bytes, mut close, mut is_escaped) = (rest.as_bytes(), 1, false);
        loop {
            match *bytes.get(close)? {
                b'\'' if bytes.get(close + 1) != Some(&b'\'') => break,
                b'\'' | b'\\' => (close, is_escaped) = (close + 2, true),
                _ => close += 1,
            }
        }
        let end = bytes[close..].iter().position(|it| *it == b' ').map_or(bytes.len(), |it| close + it);
        let quoted = rest.get(1..close)?;
        let lexeme =
            if is_escaped { quoted.replace("''", "'").replace("\\\\", "\\").into() } else { quoted.into() };
        rest = rest.get(end + 1..).unwrap_or_default();
        Some(Entry { lexeme, positions: bytes.get(close + 2..end).unwrap_or_default() })
    })
}

/// The entries of a normal text from the first that is not less than `lexeme`.
pub fn seek<'a>(vector: &'a str, lexeme: &str) -> impl Iterator<Item = Entry<'a>> {
    /// A shorter stretch is read entry by entry.
    const SCANNED_BYTES: usize = 24;
    // A quote within a lexeme is doubled, and a closing one comes before a blank, a colon or the end. Any other opens a lexeme.
    let opens = |it: &[u8]| it[0] == b' ' && it[1] == b'\'' && !matches!(it[2], b'\'' | b' ' | b':');
    let (mut low, mut high) = (0, vector.len());
    while high - low > SCANNED_BYTES {
        let middle = low.midpoint(high);
        match vector.as_bytes()[middle..high].windows(3).position(opens).map(|it| middle + it + 1) {
            Some(start) if entries(&vector[start..]).next().is_some_and(|it| *it.lexeme <= *lexeme) => {
                low = start
            }
            _ => high = middle,
        }
    }
    entries(&vector[low..]).skip_while(move |it| *it.lexeme < *lexeme)
}

/// Writes a normal text from entries that are in order already.
#[derive(Default)]
pub struct Writer {
    text: String,
    total_bytes: usize,
}

impl Writer {
    pub fn push(&mut self, lexeme: &str, positions: impl IntoIterator<Item = Position>) {
        if !self.text.is_empty() {
            self.text.push(' ');
        }
        quote(&mut self.text, lexeme);
        self.total_bytes += lexeme.len();
        for (index, Position { at, weight }) in positions.into_iter().enumerate() {
            self.text.push(if index == 0 { ':' } else { ',' });
            for unit in [10_000, 1000, 100, 10, 1] {
                if at >= unit {
                    self.text.push(char::from(b'0' + (at / unit % 10) as u8));
                }
            }
            if weight > 0 {
                self.text.push(weight_letter(weight));
            }
            self.total_bytes += 2;
        }
    }

    /// Errors: 54000.
    pub fn finish(self) -> Result<String> {
        check_total(self.total_bytes).map(|()| self.text)
    }

    /// The text, even if it is longer than a `tsvector` may be.
    pub fn finish_unlimited(self) -> String {
        self.text
    }
}

/// The normal text of lexemes in any order, with repetitions. Errors: 54000.
pub fn normal_text(mut all: Vec<(Cow<'_, str>, Vec<Position>)>) -> Result<String> {
    all.sort_unstable_by(|a, b| a.0.cmp(&b.0));
    let (mut out, mut positions) = (Writer::default(), Vec::<Position>::new());
    for same in all.chunk_by(|a, b| a.0 == b.0) {
        check_lexeme(&same[0].0)?;
        positions.extend(same.iter().flat_map(|it| &it.1));
        positions.sort_unstable_by_key(|it| (it.at, !it.weight));
        positions.dedup_by_key(|it| it.at);
        out.push(&same[0].0, positions.drain(..).take(POSITION_COUNT_MAX));
    }
    out.finish()
}

/// A user's text as a normal one. Errors: 42601, 54000.
pub fn parse(text: &str) -> Result<String> {
    let malformed = || syntax_error("syntax error in tsvector", text);
    let (mut rest, mut all, mut total_bytes) = (text.trim_start(), Vec::new(), 0);
    while !rest.is_empty() {
        let lexeme = read_lexeme(&mut rest, &[':']).ok_or_else(malformed)?;
        total_bytes += lexeme.len();
        check_total(total_bytes)?;
        let mut positions = Vec::new();
        if let Some(after) = rest.strip_prefix(':') {
            let list;
            (list, rest) = after.split_once(char::is_whitespace).unwrap_or((after, ""));
            positions = list.split(',').map(read_position).collect::<Option<_>>().ok_or_else(malformed)?;
        }
        if positions.iter().any(|it| it.at == 0) {
            return Err(syntax_error("wrong position info in tsvector", text));
        }
        all.push((lexeme.into(), positions));
        rest = rest.trim_start();
    }
    normal_text(all)
}

/// Bytes in PostgreSQL's order, which goes by the size of its own stored form first.
pub(super) fn key(vector: &str) -> Vec<u8> {
    let (mut body, mut size, mut count) = (Vec::new(), 0_usize, 0);
    for entry in entries(vector) {
        let position_count = entry.positions().count();
        (size, count) = (size + entry.lexeme.len(), count + 1);
        if position_count > 0 {
            size = size.next_multiple_of(2) + 2 + 2 * position_count;
        }
        body.push(u8::from(position_count == 0));
        body.extend(entry.lexeme.bytes().chain([0]).chain((!(position_count as u16)).to_be_bytes()));
        body.extend(entry.positions().flat_map(|it| (!(it.at << 2 | u16::from(it.weight))).to_be_bytes()));
    }
    [&(size as u32 + 4 * count).to_be_bytes(), &count.to_be_bytes(), &body[..]].concat()
}

fn read_position(text: &str) -> Option<Position> {
    let (digits, letters) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let weight = match letters.trim_start_matches(['d', 'D']).as_bytes() {
        [] => 0,
        [b'*'] => 3,
        [letter] => weight_of(char::from(*letter))?,
        _ => return None,
    };
    (!digits.is_empty()).then(|| Position::new(digits.parse().unwrap_or(usize::MAX), weight))
}

/// Takes a lexeme, quoted or up to a blank or a delimiter. `None`: it is empty or unfinished.
pub(super) fn read_lexeme(rest: &mut &str, delimiters: &[char]) -> Option<String> {
    let is_quoted = rest.starts_with('\'');
    let (mut chars, mut lexeme) = (rest[usize::from(is_quoted)..].chars(), String::new());
    loop {
        *rest = chars.as_str();
        match chars.next() {
            None if is_quoted => return None,
            None => break,
            Some('\\') => lexeme.push(chars.next()?),
            Some('\'') if is_quoted => {
                *rest = chars.as_str();
                if chars.next() != Some('\'') {
                    break;
                }
                lexeme.push('\'');
            }
            Some(c) if !is_quoted && !lexeme.is_empty() && (c.is_whitespace() || delimiters.contains(&c)) => {
                break;
            }
            Some(c) => lexeme.push(c),
        }
    }
    (!lexeme.is_empty()).then_some(lexeme)
}

pub(super) fn quote(out: &mut String, lexeme: &str) {
    out.push('\'');
    match lexeme.bytes().any(|it| matches!(it, b'\'' | b'\\')) {
        true => out.push_str(&lexeme.replace('\'', "''").replace('\\', "\\\\")),
        false => out.push_str(lexeme),
    }
    out.push('\'');
}

pub(super) fn syntax_error(what: &str, text: &str) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, format!("{what}: \"{text}\""))
}

pub(super) fn check_lexeme(lexeme: &str) -> Result<()> {
    check_length("word is too long", lexeme.len(), LEXEME_BYTES_MAX)
}

fn check_total(byte_count: usize) -> Result<()> {
    check_length("string is too long for tsvector", byte_count, TOTAL_BYTES_MAX)
}

pub(super) fn check_length(what: &str, byte_count: usize, limit: usize) -> Result<()> {
    if byte_count <= limit {
        return Ok(());
    }
    Err(Error::new(
        SqlState::PROGRAM_LIMIT_EXCEEDED,
        format!("{what} ({byte_count} bytes, max {limit} bytes)"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seek_finds_lexemes_that_look_like_syntax() {
        let parts = ["", " ", "'", ":", "\\", "a", "é"];
        let word = |number: usize| [1, 7, 49, 343].map(|unit| parts[number / unit % 7]).concat();
        for step in [1, 5, 31] {
            let positions = |number| vec![Position::new(number, 1); number % 2];
            let all = (1..2401).step_by(step).map(|it| (word(it).into(), positions(it)));
            let vector = normal_text(all.collect()).unwrap();
            assert_eq!(parse(&vector).unwrap(), vector);
            for wanted in (1..2401).step_by(step).map(word) {
                assert_eq!(seek(&vector, &wanted).next().unwrap().lexeme, wanted);
            }
        }
    }
}
