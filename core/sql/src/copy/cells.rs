//! Cuts a record of a COPY into the texts of its values. Only those with quotes or escapes are copied.

use crate::bind::CopyFormat;
use orrery_base::Result;
use orrery_types::byte_search::find_any;
use orrery_types::text;

/// Where the values of one record are.
#[derive(Default)]
pub(super) struct Cells {
    cells: Vec<Cell>,
    unescaped: String,
}

#[derive(Clone, Copy)]
enum Cell {
    Null,
    InRecord(usize, usize),
    Unescaped(usize, usize),
}

impl Cells {
    pub(super) fn len(&self) -> usize {
        self.cells.len()
    }

    /// A value of the record that was split last; `None` is NULL.
    #[inline(always)]
    pub(super) fn get<'a>(&'a self, record: &'a str, at: usize) -> Option<&'a str> {
        match self.cells[at] {
            Cell::Null => None,
            Cell::InRecord(start, end) => Some(&record[start..end]),
            Cell::Unescaped(start, end) => Some(&self.unescaped[start..end]),
        }
    }

    /// Whether a value is written as exactly this marker, without quotes.
    pub(super) fn is_marker(&self, record: &str, at: usize, marker: &str) -> bool {
        matches!(self.cells[at], Cell::InRecord(start, end) if record[start..end] == *marker)
    }

    /// Errors: 22021 for escapes that make no UTF-8.
    pub(super) fn split(&mut self, record: &str, format: &CopyFormat) -> Result<()> {
        self.cells.clear();
        self.unescaped.clear();
        let (bytes, null) = (record.as_bytes(), format.null.as_bytes());
        let (delimiter, special) = (format.delimiter, if format.csv { format.quote } else { b'\\' });
        let mut start = 0;
        // No table has so many columns, so the rest of such a record is of no use.
        while start <= bytes.len() && self.cells.len() < usize::from(u16::MAX) {
            let mut end = find_any(bytes, start, [delimiter, special]);
            if bytes.get(end) != Some(&special) {
                // The first byte nearly always decides, without a call.
                let may_be_null = null.is_empty() || bytes.get(start) == null.first();
                let is_null = may_be_null && bytes[start..end] == *null;
                self.cells.push(if is_null { Cell::Null } else { Cell::InRecord(start, end) });
            } else if format.csv {
                end = self.push_quoted(record, start, format);
            } else {
                end = self.push_escaped(record, start, format)?;
            }
            start = end + 1;
        }
        Ok(())
    }

    /// Takes a value of CSV that has quotes, and returns its end.
    fn push_quoted(&mut self, record: &str, mut at: usize, format: &CopyFormat) -> usize {
        let start = self.unescaped.len();
        loop {
            let end = find_any(record.as_bytes(), at, [format.delimiter, format.quote]);
            self.unescaped.push_str(&record[at..end]);
            if record.as_bytes().get(end) != Some(&format.quote) {
                self.cells.push(Cell::Unescaped(start, self.unescaped.len()));
                return end;
            }
            at = quoted_part(record, end + 1, format, &mut self.unescaped);
        }
    }

    /// Takes a value of the text format that has backslashes, and returns its end.
    fn push_escaped(&mut self, record: &str, at: usize, format: &CopyFormat) -> Result<usize> {
        let (bytes, mut end) = (record.as_bytes(), at);
        while end < bytes.len() && bytes[end] != format.delimiter {
            end = bytes.len().min(end + if bytes[end] == b'\\' { 2 } else { 1 });
        }
        if record[at..end] == format.null {
            self.cells.push(Cell::Null);
        } else if format.rows.default.as_deref() == Some(&record[at..end]) {
            // The marker is recognized as it is written.
            self.cells.push(Cell::InRecord(at, end));
        } else {
            let start = self.unescaped.len();
            self.unescaped.push_str(&unescape(&record[at..end])?);
            self.cells.push(Cell::Unescaped(start, self.unescaped.len()));
        }
        Ok(end)
    }
}

/// Copies a quoted part; gives the place after its closing quote.
fn quoted_part(record: &str, mut at: usize, format: &CopyFormat, into: &mut String) -> usize {
    let bytes = record.as_bytes();
    while at < bytes.len() {
        let end = find_any(bytes, at, [format.quote, format.escape]);
        into.push_str(&record[at..end]);
        at = end;
        let (Some(&byte), next) = (bytes.get(at), bytes.get(at + 1)) else { return at };
        let is_escaped = |next: &u8| *next == format.quote || *next == format.escape;
        if byte == format.escape && next.is_some_and(is_escaped) {
            into.push_str(&record[at + 1..at + 2]);
            at += 2;
        } else if byte == format.quote {
            return at + 1;
        } else {
            into.push_str(&record[at..at + 1]);
            at += 1;
        }
    }
    at
}

/// The text format's escapes (PostgreSQL documentation, COPY, "Text Format").
fn unescape(raw: &str) -> Result<String> {
    let mut out = Vec::with_capacity(raw.len());
    let mut bytes = raw.bytes().peekable();
    while let Some(byte) = bytes.next() {
        if byte != b'\\' {
            out.push(byte);
            continue;
        }
        match bytes.next() {
            None => out.push(b'\\'),
            Some(b'b') => out.push(8),
            Some(b'f') => out.push(12),
            Some(b'n') => out.push(b'\n'),
            Some(b'r') => out.push(b'\r'),
            Some(b't') => out.push(b'\t'),
            Some(b'v') => out.push(11),
            Some(b'x') if bytes.peek().is_some_and(u8::is_ascii_hexdigit) => {
                out.push(number(&mut bytes, 0, 16, 2));
            }
            Some(digit @ b'0'..=b'7') => out.push(number(&mut bytes, u32::from(digit - b'0'), 8, 2)),
            Some(other) => out.push(other),
        }
    }
    text::from_utf8(&out).map(str::to_owned)
}

fn number(bytes: &mut std::iter::Peekable<std::str::Bytes<'_>>, first: u32, radix: u32, more: usize) -> u8 {
    let mut value = first;
    for _ in 0..more {
        let Some(digit) = bytes.peek().and_then(|&byte| (byte as char).to_digit(radix)) else { break };
        value = value * radix + digit;
        bytes.next();
    }
    value as u8
}
