//! Reads CSV (RFC 4180, with other separators and line ends too) and keeps what the usual readers throw away: whether a field was
//! quoted, because an unquoted empty field is NULL and `""` is the empty string.
//!
//! Lines without anything but blanks are skipped. A quote inside an unquoted field is text.

use std::io::{self, BufRead, Read};

use super::error::{ReadError, Result};
use orrery_base::{Error, SqlState};
use orrery_types::byte_search::find_any;

/// How the fields of a file are kept apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dialect {
    /// Between fields.
    pub delimiter: u8,
    /// The last byte of a line: a newline, or the carriage return of old Macs.
    pub line_end: u8,
    /// A blank follows every delimiter, and belongs to it.
    pub has_blanks: bool,
    /// Around a field; `None`: quotes are text.
    pub quote: Option<u8>,
    /// Before a quote inside quotes. Where quotes are text: before a delimiter, and `t`, `n` and `r` for control characters.
    pub escape: Option<u8>,
    /// Begins a line that is no record.
    pub comment: Option<u8>,
    /// Set if nobody has named the comment: a line that begins with it is still a record if it has so many fields.
    pub record_width: Option<usize>,
    /// Quotes may be text, so a quoted field that swallows whole rows is an error.
    pub doubts_quotes: bool,
}

impl Default for Dialect {
    fn default() -> Self {
        Dialect {
            delimiter: b',',
            line_end: b'\n',
            has_blanks: false,
            quote: Some(b'"'),
            escape: None,
            comment: None,
            record_width: None,
            doubts_quotes: false,
        }
    }
}

impl Dialect {
    #[inline]
    pub(super) fn is_comment(&self, line: &[u8]) -> bool {
        let may_be_record = |width: usize| {
            let fields = || line.split(|byte| *byte == self.delimiter);
            // Quotes may hide delimiters, or continue the record on the next line.
            fields().count() == width
                || self
                    .quote
                    .is_some_and(|quote| fields().any(|field| field.trim_ascii_start().starts_with(&[quote])))
        };
        self.comment.is_some_and(|mark| line.starts_with(&[mark]))
            && !self.record_width.is_some_and(may_be_record)
    }
}

/// A field of a record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Field {
    /// Its text, quotes resolved.
    pub text: String,
    /// Whether it stood in quotes.
    pub is_quoted: bool,
}

impl Field {
    /// Whether there is nothing, not even quotes; where `all_quoted` is, they say nothing.
    pub fn is_absent(&self, all_quoted: bool) -> bool {
        (all_quoted || !self.is_quoted) && self.text.trim().is_empty()
    }
}

/// Reads records.
pub struct Reader<R> {
    input: R,
    dialect: Dialect,
    line: Vec<u8>,
    /// Number of the last line read, from 1.
    line_number: u64,
    /// Number of the line on which the last record began.
    record_line: u64,
    /// Blank lines before a record; those at the end do not count.
    blank_count: u64,
    /// For messages.
    name: String,
    record_bytes_max: usize,
    /// See [`Reader::recycle`].
    spare: Vec<Field>,
    /// `line` begins a record that was not taken yet.
    is_peeked: bool,
}

impl<R: BufRead> Reader<R> {
    /// A reader of `input`, which messages call `name`.
    pub fn new(input: R, name: &str, dialect: Dialect) -> Self {
        Reader {
            input,
            dialect,
            line: Vec::new(),
            line_number: 0,
            record_line: 0,
            blank_count: 0,
            name: name.to_string(),
            record_bytes_max: usize::MAX,
            spare: Vec::new(),
            is_peeked: false,
        }
    }

    /// Takes a record back, so that the next one needs no allocations.
    pub fn recycle(&mut self, record: Vec<Field>) {
        self.spare = record;
    }

    /// Makes a longer record an error.
    pub fn limit_records(&mut self, byte_count_max: usize) {
        self.record_bytes_max = byte_count_max;
    }

    /// Number of the line on which the last record began.
    pub fn record_line(&self) -> u64 {
        self.record_line
    }

    /// How many blank lines were skipped between records.
    pub fn blank_count(&self) -> u64 {
        self.blank_count
    }

    /// Leaves lines out. Errors: the input's.
    pub fn skip_lines(&mut self, count: u64) -> Result<()> {
        for _ in 0..count {
            self.line.clear();
            if !self.append_line()? {
                break;
            }
        }
        Ok(())
    }

    /// Reads the next record, or `None` at the end.
    ///
    /// # Errors
    /// The input fails, is not in its encoding, has a zero byte, or ends inside a quoted field.
    pub fn next_record(&mut self) -> Result<Option<Vec<Field>>> {
        if !self.peek_line()? {
            return Ok(None);
        }
        self.take_line();
        let mut fields = std::mem::take(&mut self.spare);
        if let Some(count) = self.split_simple_line(&mut fields) {
            fields.truncate(count);
            return Ok(Some(fields));
        }
        fields.clear();
        let mut at = 0;
        loop {
            if self.dialect.has_blanks && at > 0 {
                at += usize::from(self.line.get(at) == Some(&b' '));
            }
            let (field, next) = match (self.dialect.quote, self.dialect.escape) {
                (Some(quote), _) if self.line.get(at) == Some(&quote) => self.quoted_field(at + 1, quote)?,
                (None, Some(escape)) => self.escaped_field(at, escape)?,
                _ => self.plain_field(at)?,
            };
            fields.push(field);
            match self.line.get(next) {
                Some(byte) if *byte == self.dialect.delimiter => at = next + 1,
                _ => return self.check_lines(fields.len()).map(|()| Some(fields)),
            }
        }
    }

    /// Reads the first line of the next record, which is still the next one afterwards. `false` at the end. Errors: the input's.
    pub(super) fn peek_line(&mut self) -> Result<bool> {
        if self.is_peeked {
            return Ok(true);
        }
        let mut blank_count = 0;
        loop {
            self.line.clear();
            if !self.append_line()? {
                return Ok(false);
            }
            if self.trim_end(&self.line).iter().all(|byte| *byte == b' ') {
                blank_count += u64::from(self.record_line > 0);
            } else if !self.dialect.is_comment(&self.line) {
                break;
            }
        }
        self.blank_count += blank_count;
        self.record_line = self.line_number;
        self.is_peeked = true;
        Ok(true)
    }

    /// That line without its end, unless it has an escape, a line break, or what no text may have.
    pub(super) fn simple_line(&self) -> Option<&str> {
        let bytes = self.trim_end(&self.line);
        let is_simple =
            find_any(bytes, 0, [0, b'\r', b'\n', self.dialect.escape.unwrap_or(0)]) == bytes.len();
        std::str::from_utf8(bytes).ok().filter(|_| is_simple)
    }

    /// Goes on after that line.
    pub(super) fn take_line(&mut self) {
        self.is_peeked = false;
    }

    /// Overwrites the first fields with those of the line, and returns how many it has. `None` if a field needs more than cutting out:
    /// it has an escape or an error, or goes on in the next line.
    fn split_simple_line(&self, fields: &mut Vec<Field>) -> Option<usize> {
        let Dialect { delimiter, quote, has_blanks, .. } = self.dialect;
        let line = self.simple_line()?;
        let (bytes, mut at, mut count) = (line.as_bytes(), 0, 0);
        loop {
            let quote = quote.filter(|it| bytes.get(at) == Some(it));
            let start = at + usize::from(quote.is_some());
            let end = find_any(bytes, start, [quote.unwrap_or(delimiter)]);
            if count == fields.len() {
                fields.push(Field::default());
            }
            let field = &mut fields[count];
            field.text.clear();
            field.text.push_str(line.get(start..end)?);
            field.is_quoted = quote.is_some();
            (at, count) = (end + usize::from(quote.is_some()), count + 1);
            if bytes.get(at) != Some(&delimiter) {
                return (at == bytes.len()).then_some(count);
            }
            at += 1 + usize::from(has_blanks && bytes.get(at + 1) == Some(&b' '));
        }
    }

    /// Errors: a record of several lines, each of which would be a record if quotes were text.
    fn check_lines(&self, field_count: usize) -> Result<()> {
        if !self.dialect.doubts_quotes || self.line_number == self.record_line || field_count < 2 {
            return Ok(());
        }
        let mut lines = self
            .line
            .split(|byte| *byte == self.dialect.line_end)
            .filter(|line| !matches!(line, [] | [b'\r']));
        if lines.all(|line| line.split(|byte| *byte == self.dialect.delimiter).count() == field_count) {
            let what = format!(
                "a quote makes one field of the lines up to {}, which look like rows",
                self.line_number
            );
            return Err(self.misquoted(self.record_line, &what));
        }
        Ok(())
    }

    /// A field as database dumps write it. `\N` stays, to be the text for NULL.
    fn escaped_field(&mut self, start: usize, escape: u8) -> Result<(Field, usize)> {
        let (mut bytes, mut at) = (Vec::new(), start);
        while let Some(&byte) =
            self.trim_end(&self.line).get(at).filter(|byte| **byte != self.dialect.delimiter)
        {
            let escaped = match self.line.get(at + 1).copied().filter(|_| byte == escape) {
                Some(b't') => Some(b'\t'),
                Some(b'n') => Some(b'\n'),
                Some(b'r') => Some(b'\r'),
                Some(next) if next == self.dialect.line_end => self.append_line()?.then_some(next),
                next => next.filter(|next| [escape, self.dialect.delimiter].contains(next)),
            };
            bytes.push(escaped.unwrap_or(byte));
            at += 1 + usize::from(escaped.is_some());
        }
        // An escaped `\\N` is a text.
        Ok((Field { text: self.text(&bytes)?, is_quoted: bytes.len() < at - start }, at))
    }

    fn append_line(&mut self) -> Result<bool> {
        let room = self.record_bytes_max.saturating_sub(self.line.len()).saturating_add(1);
        let read = (&mut self.input).take(room as u64).read_until(self.dialect.line_end, &mut self.line);
        let count = read.map_err(|error| self.unreadable(error))?;
        if count == room {
            let what = format!("a record is longer than max_line_size, {} bytes", self.record_bytes_max);
            return Err(self.broken(self.line_number + 1, &what));
        }
        self.line_number += u64::from(count > 0);
        Ok(count > 0)
    }

    fn unreadable(&self, error: io::Error) -> ReadError {
        if error.kind() != io::ErrorKind::InvalidData {
            return ReadError::Io(format!("{}, line {}", self.name, self.line_number + 1), error);
        }
        let begun = self.line.iter().rposition(|byte| *byte == self.dialect.line_end).map_or(0, |at| at + 1);
        let before: String = String::from_utf8_lossy(&self.line[begun..]).chars().rev().take(20).collect();
        let (encoding, line) = (error.to_string(), self.line_number + 1);
        let place: String = before.chars().rev().collect();
        let message = format!("{}, line {line}: what comes after \"{place}\" is not {encoding}", self.name);
        let hint = "Say what it is: --encoding windows-1252 for files of Western Windows, latin1, utf-16, shift_jis, …";
        Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message).with_hint(hint).into()
    }

    fn plain_field(&self, start: usize) -> Result<(Field, usize)> {
        let line = self.trim_end(&self.line);
        let rest = &line[start.min(line.len())..];
        let length = rest.iter().position(|byte| *byte == self.dialect.delimiter).unwrap_or(rest.len());
        if rest[..length].contains(&b'\r') {
            let what = "a carriage return inside a field, where lines end with another character: put the field in quotes";
            return Err(self.broken(self.line_number, what));
        }
        Ok((Field { text: self.text(&rest[..length])?, is_quoted: false }, start + length))
    }

    /// `start` is after the opening quote. May read more lines. The answer's index is after the closing quote.
    fn quoted_field(&mut self, start: usize, quote: u8) -> Result<(Field, usize)> {
        let (mut bytes, mut at) = (Vec::new(), start);
        let first_line = self.line_number;
        loop {
            match self.line.get(at).copied() {
                Some(byte)
                    if (byte == quote || Some(byte) == self.dialect.escape)
                        && self.line.get(at + 1).is_some_and(|next| [quote, byte].contains(next)) =>
                {
                    bytes.push(self.line[at + 1]);
                    at += 2;
                }
                Some(byte) if byte == quote => break,
                Some(byte) => {
                    bytes.push(byte);
                    at += 1;
                }
                None if self.append_line()? => {}
                None => return Err(self.misquoted(first_line, "a quoted field has no end")),
            }
        }
        let rest = self.trim_end(&self.line[at + 1..]);
        let blanks = rest.iter().take_while(|byte| **byte == b' ').count();
        if rest.get(blanks).is_some_and(|byte| *byte != self.dialect.delimiter) {
            return Err(self.misquoted(self.line_number, "text after a closing quote"));
        }
        Ok((Field { text: self.text(&bytes)?, is_quoted: true }, at + 1 + blanks))
    }

    fn text(&self, bytes: &[u8]) -> Result<String> {
        if bytes.contains(&0) {
            return Err(self.broken(self.line_number, "a zero byte, which no text may have"));
        }
        let text = std::str::from_utf8(bytes).map_err(|_| self.broken(self.line_number, "not UTF-8"))?;
        Ok(text.to_string())
    }

    fn broken(&self, line: u64, what: &str) -> ReadError {
        let message = format!("{}, line {line}: {what}", self.name);
        Error::new(SqlState::BAD_COPY_FILE_FORMAT, message).into()
    }

    fn misquoted(&self, line: u64, what: &str) -> ReadError {
        let message = format!("{}, line {line}: {what}", self.name);
        let hint = "--quote none says that quotes are ordinary text, --quote '\"' that they enclose fields, --escape '\\' that \\\" is a quote inside them.";
        Error::new(SqlState::BAD_COPY_FILE_FORMAT, message).with_hint(hint).into()
    }

    fn trim_end<'l>(&self, line: &'l [u8]) -> &'l [u8] {
        let line = line.strip_suffix(&[self.dialect.line_end]).unwrap_or(line);
        line.strip_suffix(b"\r").unwrap_or(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fields in brackets; quoted ones in quotes.
    fn check_as(dialect: Dialect, text: &str, expected: &str) {
        let mut reader = Reader::new(text.as_bytes(), "x.csv", dialect);
        let mut shown = String::new();
        while let Some(record) = reader.next_record().unwrap() {
            let fields: Vec<String> = record
                .iter()
                .map(|f| if f.is_quoted { format!("'{}'", f.text) } else { f.text.clone() })
                .collect();
            shown.push_str(&format!("[{}]", fields.join("|")));
        }
        assert_eq!(shown, expected, "{text:?}");
    }

    fn check(text: &str, expected: &str) {
        check_as(Dialect::default(), text, expected);
    }

    #[test]
    fn records() {
        check("a,b\n1,2\n", "[a|b][1|2]");
        check("a,b\r\n1,2", "[a|b][1|2]");
        check("a,\"\",\n,,\n", "[a|''|][||]");
        check("\"a,b\",\"c\"\"d\"\n", "['a,b'|'c\"d']");
        check("\"a\nb\r\nc\",d\n1,2\n", "['a\nb\r\nc'|d][1|2]");
        check("a\n\n\r\n   \nb\n", "[a][b]");
        check("a\"b,c\n", "[a\"b|c]");
        check("é,\"ü\"\n", "[é|'ü']");
        check("\"a\"\n\"\"\n", "['a']['']");
        check("\"a\" ,b\n", "['a'|b]");
        check("", "");
    }

    #[test]
    fn other_dialects() {
        let with = |delimiter, line_end, has_blanks| Dialect {
            delimiter,
            line_end,
            has_blanks,
            ..Dialect::default()
        };
        check_as(with(b';', b'\n', false), "a;1,5\n\"b;\";2\n", "[a|1,5]['b;'|2]");
        check_as(with(b',', b'\r', false), "a,b\r1,\"x\ry\"\r", "[a|b][1|'x\ry']");
        check_as(
            with(b',', b'\n', true),
            "id, title\n1, \"Paint, red\"\n2,  x\n",
            "[id|title][1|'Paint, red'][2| x]",
        );
    }

    #[test]
    fn damage_is_named_with_its_line() {
        for (text, message) in [
            (&b"a\n\"b\nc"[..], "line 2: a quoted field has no end"),
            (&b"a\n\"b\"c\n"[..], "line 2: text after a closing quote"),
            (&b"a\nb\xff\n"[..], "line 2: not UTF-8"),
            (&b"a\nb\0c\n"[..], "line 2: a zero byte"),
            (&b"a\nb\rc\n"[..], "line 2: a carriage return"),
        ] {
            let mut reader = Reader::new(text, "x.csv", Dialect::default());
            reader.next_record().unwrap();
            assert!(reader.next_record().unwrap_err().to_string().contains(message));
        }
    }
}
