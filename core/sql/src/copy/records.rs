//! Cuts the text of a COPY into records: CSV (RFC 4180 as PostgreSQL reads it) and PostgreSQL's text format. Works on
//! pieces cut anywhere, in the middle of a quoted value or of a character too.

use crate::bind::CopyFormat;
use orrery_base::{Error, Result, SqlState};
use orrery_types::byte_search::find_any;
use orrery_types::encodings::Reading;

/// The text so far, and where in it we are.
pub(super) struct Records {
    format: CopyFormat,
    bytes: Vec<u8>,
    start: usize,
    line: u64,
    ended: bool,
    is_over: bool,
    reading: Reading,
    /// What ends a line, once one has: a lone carriage return does in files of old Macs.
    line_end: Option<u8>,
    searched: Searched,
}

/// How far the unfinished record is known to have no end, so that each piece is searched once.
#[derive(Clone, Copy, Default)]
struct Searched {
    len: usize,
    in_quotes: bool,
    may_span_lines: bool,
}

impl Records {
    pub(super) fn new(format: CopyFormat) -> Self {
        let reading = Reading::new(format.encoding.unwrap_or(orrery_types::encodings::Charset::Utf8));
        Records {
            format,
            bytes: Vec::new(),
            start: 0,
            line: 1,
            ended: false,
            is_over: false,
            reading,
            line_end: None,
            searched: Searched::default(),
        }
    }

    /// The line, from 1, on which the next record begins.
    pub(super) fn line(&self) -> u64 {
        self.line
    }

    /// The bytes that no record has taken yet.
    pub(super) fn unread_bytes(&self) -> usize {
        self.bytes.len() - self.start
    }

    /// Errors: 22021.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<()> {
        if self.is_over {
            return Ok(());
        }
        self.bytes.drain(..self.start);
        self.start = 0;
        self.reading.take(bytes, false, &mut self.bytes)
    }

    /// There is no more text: what is left is the last record. Errors: 22021.
    pub(super) fn end(&mut self) -> Result<()> {
        self.ended = true;
        if self.is_over { Ok(()) } else { self.reading.take(&[], true, &mut self.bytes) }
    }

    /// The next whole record, without its line end; `None` until there is one. Errors: 22P04.
    pub(super) fn next_record(&mut self) -> Result<Option<&[u8]>> {
        if self.is_over {
            return Ok(None);
        }
        let Some((len, next)) = self.record_end()? else { return Ok(None) };
        let record = &self.bytes[self.start..self.start + len];
        if record == b"\\." {
            self.is_over = true;
            self.start = self.bytes.len();
            return Ok(None);
        }
        if std::mem::take(&mut self.searched).may_span_lines {
            let line_end = self.line_end.unwrap_or(b'\n');
            self.line += record.iter().filter(|&&byte| byte == line_end).count() as u64;
        }
        self.line += 1;
        self.start = next;
        Ok(Some(record))
    }

    /// The record's length and where the next one begins (both relative: length from `start`, place in `bytes`). Errors: 22P04 for line
    /// ends of two kinds.
    fn record_end(&mut self) -> Result<Option<(usize, usize)>> {
        let mut line_end = self.line_end;
        let mut searched = self.searched;
        let found = self.find_end(&mut line_end, &mut searched);
        self.searched = searched;
        self.line_end = line_end;
        found
    }

    fn find_end(&self, line_end: &mut Option<u8>, searched: &mut Searched) -> Result<Option<(usize, usize)>> {
        let rest = &self.bytes[self.start..];
        let Searched { len: mut at, mut in_quotes, .. } = *searched;
        let [quote, escape] =
            if self.format.csv { [self.format.quote, self.format.escape] } else { [b'\\'; 2] };
        loop {
            at = find_any(rest, at, [b'\n', b'\r', quote, escape]);
            let Some(&byte) = rest.get(at) else { break };
            searched.may_span_lines |=
                if self.format.csv { in_quotes && byte != quote } else { byte == escape };
            if self.format.csv
                && in_quotes
                && byte == self.format.escape
                && self.format.escape != self.format.quote
            {
                at += 2;
                continue;
            }
            if self.format.csv && byte == self.format.quote {
                // A doubled quote leaves and enters again, which comes to the same.
                in_quotes = !in_quotes;
            } else if !self.format.csv && byte == b'\\' {
                at += 2;
                continue;
            } else if byte == b'\n' && !in_quotes {
                if *line_end == Some(b'\r') {
                    return Err(self.two_line_ends("newline"));
                }
                *line_end = Some(b'\n');
                let end = if at > 0 && rest[at - 1] == b'\r' { at - 1 } else { at };
                return Ok(Some((end, self.start + at + 1)));
            } else if byte == b'\r' && !in_quotes && rest.get(at + 1) != Some(&b'\n') {
                if at + 1 == rest.len() && !self.ended {
                    *searched = Searched { len: at, in_quotes, ..*searched };
                    return Ok(None);
                }
                if *line_end == Some(b'\n') && at + 1 < rest.len() {
                    return Err(self.two_line_ends("carriage return"));
                }
                if *line_end != Some(b'\n') {
                    *line_end = Some(b'\r');
                    return Ok(Some((at, self.start + at + 1)));
                }
            }
            at += 1;
        }
        if !self.ended || rest.is_empty() {
            *searched = Searched { len: at, in_quotes, ..*searched };
            return Ok(None);
        }
        if in_quotes {
            return Err(Error::new(SqlState::BAD_COPY_FILE_FORMAT, "unterminated CSV quoted field"));
        }
        let end = if rest.ends_with(b"\r") { rest.len() - 1 } else { rest.len() };
        Ok(Some((end, self.bytes.len())))
    }

    fn two_line_ends(&self, what: &str) -> Error {
        let (how, hint) = match self.format.csv {
            true => ("unquoted", format!("Use quoted CSV field to represent {what}.")),
            false if what == "newline" => ("literal", "Use \"\\n\" to represent newline.".to_owned()),
            false => ("literal", "Use \"\\r\" to represent carriage return.".to_owned()),
        };
        Error::new(SqlState::BAD_COPY_FILE_FORMAT, format!("{how} {what} found in data")).with_hint(hint)
    }
}

#[cfg(test)]
mod tests {
    use super::super::cells::Cells;
    use super::*;

    fn csv() -> CopyFormat {
        CopyFormat {
            csv: true,
            header: false,
            header_match: false,
            delimiter: b',',
            null: String::new(),
            quote: b'"',
            escape: b'"',
            force_quote: crate::bind::ForceQuote::Never,
            encoding: None,
            binary: false,
            parquet: None,
            rows: Default::default(),
        }
    }

    /// Every way to cut the text gives the same records.
    fn check(format: &CopyFormat, text: &str, expected: &[&[Option<&str>]]) {
        for cut in 0..=text.len() {
            let mut records = Records::new(format.clone());
            let (mut all, mut cells) = (Vec::new(), Cells::default());
            let mut take = |records: &mut Records| {
                while let Some(record) = records.next_record().unwrap() {
                    let record = std::str::from_utf8(record).unwrap();
                    cells.split(record, format).unwrap();
                    let owned = |at| cells.get(record, at).map(str::to_owned);
                    all.push((0..cells.len()).map(owned).collect::<Vec<_>>());
                }
            };
            for piece in [&text.as_bytes()[..cut], &text.as_bytes()[cut..]] {
                records.push(piece).unwrap();
                take(&mut records);
            }
            records.end().unwrap();
            take(&mut records);
            let shown: Vec<Vec<Option<&str>>> =
                all.iter().map(|record| record.iter().map(Option::as_deref).collect()).collect();
            assert_eq!(shown, expected, "cut at {cut}");
        }
    }

    #[test]
    fn csv_as_postgresql_reads_it() {
        check(
            &csv(),
            "1,\"a \"\"b\"\"\nc\",\r\n2,\"\",é",
            &[&[Some("1"), Some("a \"b\"\nc"), None], &[Some("2"), Some(""), Some("é")]],
        );
        check(&csv(), "a\n\\.\nb\n", &[&[Some("a")]]);
        let mut records = Records::new(csv());
        records.push(b"\"open").unwrap();
        records.end().unwrap();
        assert_eq!(records.next_record().unwrap_err().code(), SqlState::BAD_COPY_FILE_FORMAT);
    }

    #[test]
    fn lines_end_as_the_first_one_does() {
        check(
            &csv(),
            "1,a\r2,\"b\nc\"\r3,d",
            &[&[Some("1"), Some("a")], &[Some("2"), Some("b\nc")], &[Some("3"), Some("d")]],
        );
        check(&csv(), "1\r2\r", &[&[Some("1")], &[Some("2")]]);
        for (text, what) in [(&b"1\n2\r3\n"[..], "carriage return"), (b"1\r2\n3\r", "newline")] {
            let mut records = Records::new(csv());
            records.push(text).unwrap();
            assert!(records.next_record().unwrap().is_some());
            let error = records.next_record().unwrap_err();
            assert!(error.message().contains(what), "{error:?}");
        }
    }

    #[test]
    fn the_text_format() {
        let format = CopyFormat { csv: false, delimiter: b'\t', null: "\\N".into(), ..csv() };
        check(
            &format,
            "1\t\\N\ta\\tb\\\\\n\t\\x41\\101\t\n",
            &[&[Some("1"), None, Some("a\tb\\")], &[Some(""), Some("AA"), Some("")]],
        );
    }
}
