//! The texts of vectors: `[1,2,3]`, and `{1:5,3:7}/4` with indexes from 1.

use super::{ELEMENT_COUNT_MAX, VectorKind, check_entry_count, encode_sparse, sparse_entries};
use crate::SqlType;
use crate::blanks::TrimBlanks;
use orrery_base::{Error, Result, SqlState};
use std::fmt::Write;
use std::num::IntErrorKind;

impl VectorKind {
    /// Errors: 22P02, 22000, 22003, 54000.
    pub fn parse(self, text: &str) -> Result<Vec<u8>> {
        let reader = Reader { kind: self, text, rest: text };
        if self == VectorKind::Sparse { reader.sparse() } else { reader.dense() }
    }

    pub fn format_into(self, into: &mut String, value: &[u8]) {
        if self == VectorKind::Sparse {
            into.push('{');
            for (place, (index, element)) in sparse_entries(value).enumerate() {
                let _ = write!(into, "{}{}:", if place > 0 { "," } else { "" }, u64::from(index) + 1);
                format_element(into, element);
            }
            let _ = write!(into, "}}/{}", self.dimensions(value));
            return;
        }
        into.push('[');
        for (place, element) in self.elements(value).into_iter().enumerate() {
            if place > 0 {
                into.push(',');
            }
            format_element(into, element);
        }
        into.push(']');
    }
}

fn format_element(into: &mut String, element: f32) {
    // Here Rust writes what PostgreSQL does, without an allocation.
    if (1e-4..1e6).contains(&element.abs()) {
        let _ = write!(into, "{element}");
    } else {
        crate::text::format_into(into, &element.into(), SqlType::Float4, Default::default());
    }
}

struct Reader<'a> {
    kind: VectorKind,
    text: &'a str,
    rest: &'a str,
}

impl<'a> Reader<'a> {
    fn dense(mut self) -> Result<Vec<u8>> {
        let mut elements = Vec::with_capacity((self.text.len() / 8).min(ELEMENT_COUNT_MAX));
        self.list(['[', ']'], |reader| {
            if elements.len() == ELEMENT_COUNT_MAX {
                return reader.kind.check_dimensions(i64::MAX);
            }
            elements.push(reader.element()?);
            Ok(())
        })?;
        let value = self.kind.encode(&elements)?;
        self.end("Junk after closing right brace.").map(|()| value)
    }

    fn sparse(mut self) -> Result<Vec<u8>> {
        let mut entries = Vec::new();
        self.list(['{', '}'], |reader| {
            check_entry_count(entries.len() + 1)?;
            let index = u32::try_from(reader.integer()?.saturating_sub(1)).unwrap_or(u32::MAX);
            reader.expect(':')?;
            entries.push((index, reader.element()?));
            Ok(())
        })?;
        self.expect('/').map_err(|it| it.with_detail("Unexpected end of input."))?;
        let dimensions = self.integer()?;
        self.end("Junk after closing.")?;
        entries.sort_unstable_by_key(|it| it.0);
        encode_sparse(dimensions, entries.into_iter())
    }

    fn list(
        &mut self,
        [open, close]: [char; 2],
        mut item: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.expect(open)
            .map_err(|it| it.with_detail(format!("Vector contents must start with \"{open}\".")))?;
        if self.accept(close) {
            return Ok(());
        }
        loop {
            item(self)?;
            if !self.accept(',') {
                return self.expect(close);
            }
        }
    }

    #[inline]
    fn accept(&mut self, mark: char) -> bool {
        self.rest.trim_blanks_start().strip_prefix(mark).inspect(|rest| self.rest = rest).is_some()
    }

    fn expect(&mut self, mark: char) -> Result<()> {
        if self.accept(mark) { Ok(()) } else { Err(self.malformed()) }
    }

    fn end(&self, detail: &str) -> Result<()> {
        if self.rest.trim_blanks_start().is_empty() {
            Ok(())
        } else {
            Err(self.malformed().with_detail(detail))
        }
    }

    /// `ends` must not first hold in the middle of a character.
    #[inline]
    fn token(&mut self, ends: impl Fn(u8) -> bool) -> &'a str {
        let rest = self.rest.trim_blanks_start();
        let (token, rest) = rest.split_at(rest.bytes().position(ends).unwrap_or(rest.len()));
        self.rest = rest;
        token
    }

    /// A number that is too large saturates, and fails the check of its bounds later.
    fn integer(&mut self) -> Result<i64> {
        let token = self.token(|it| !matches!(it, b'0'..=b'9' | b'+' | b'-'));
        token.parse::<i64>().or_else(|error| match error.kind() {
            IntErrorKind::PosOverflow => Ok(i64::MAX),
            IntErrorKind::NegOverflow => Ok(i64::MIN),
            _ => Err(self.malformed()),
        })
    }

    #[inline]
    fn element(&mut self) -> Result<f32> {
        let token = self.token(|it| matches!(it, b',' | b']' | b'}' | ..=b' '));
        let element: f32 = token.parse().map_err(|_| self.malformed())?;
        let is_finite = self.kind.rounded(element).is_finite();
        let is_lost = !is_finite || self.kind == VectorKind::Sparse && element == 0.0;
        let mut mantissa = token.bytes().take_while(|it| !it.is_ascii_alphabetic());
        if is_lost && mantissa.any(|it| matches!(it, b'1'..=b'9')) {
            return Err(self.kind.out_of_range(token));
        }
        if is_finite { Ok(element) } else { Err(self.kind.bad_element(element)) }
    }

    #[cold]
    fn malformed(&self) -> Error {
        let message = format!("invalid input syntax for type {}: \"{}\"", self.kind.name(), self.text);
        Error::new(SqlState::INVALID_TEXT_REPRESENTATION, message)
    }
}
