//! Decodes requests: arrays of bulk strings, and inline commands. It allocates only for bytes that have arrived.

use crate::Bytes;
use crate::args::integer;
use crate::limits::{ITEM_BYTES, LINE_BYTES_MAX, VALUE_BYTES_MAX};
use orrery_base::{Error, Result, SqlState};

const RECEIVE_BYTES: usize = 4 << 10;

#[derive(Default)]
pub(crate) struct Decoder {
    input: Vec<u8>,
    taken: usize,
    /// Of the request that is incomplete.
    words: Vec<Bytes>,
    word_bytes: usize,
    missing_count: usize,
}

pub(crate) fn violation(what: &str) -> Error {
    Error::new(SqlState::PROTOCOL_VIOLATION, format!("Protocol error: {what}"))
}

impl Decoder {
    /// Where to append what arrives.
    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        self.input.drain(..std::mem::take(&mut self.taken));
        if self.input.is_empty() {
            self.input.shrink_to(4 * RECEIVE_BYTES);
        }
        self.input.reserve(RECEIVE_BYTES);
        &mut self.input
    }

    /// What has arrived after the last whole request.
    pub(crate) fn unread(&self) -> &[u8] {
        assert_eq!(self.missing_count, 0, "no request is decoded in part");
        &self.input[self.taken..]
    }

    pub(crate) fn byte_count(&self) -> usize {
        self.input.len() - self.taken + self.word_bytes
    }

    /// The next whole request, which is not empty. Errors: 08P01.
    pub(crate) fn next(&mut self, bytes_max: usize) -> Result<Option<Vec<Bytes>>> {
        loop {
            let rest = &self.input[self.taken..];
            let Some(end) = rest.iter().take(LINE_BYTES_MAX).position(|it| *it == b'\n') else {
                return if rest.len() < LINE_BYTES_MAX {
                    Ok(None)
                } else {
                    Err(violation("too big inline request"))
                };
            };
            let (line, rest) = (rest[..end].strip_suffix(b"\r").unwrap_or(&rest[..end]), &rest[end + 1..]);
            match (self.missing_count, line) {
                (0, [b'*', count @ ..]) => {
                    let count = integer(count).filter(|it| *it <= (bytes_max / ITEM_BYTES) as i64);
                    self.missing_count =
                        count.ok_or_else(|| violation("invalid multibulk length"))?.max(0) as usize;
                }
                (0, _) if line.len() > bytes_max => return Err(violation("too big inline request")),
                (0, _) => {
                    self.words = split(line).ok_or_else(|| violation("unbalanced quotes in request"))?
                }
                (_, [b'$', length @ ..]) => {
                    let length = integer(length)
                        .and_then(|it| usize::try_from(it).ok())
                        .filter(|it| *it <= VALUE_BYTES_MAX && self.word_bytes + it <= bytes_max)
                        .ok_or_else(|| violation("invalid bulk length"))?;
                    let Some(word) = rest.get(..length + 2) else { return Ok(None) };
                    self.words
                        .push(word.strip_suffix(b"\r\n").ok_or_else(|| violation("expected CRLF"))?.into());
                    self.word_bytes += length + ITEM_BYTES;
                    self.missing_count -= 1;
                    self.taken += word.len();
                }
                _ => return Err(violation("expected '$'")),
            }
            self.taken += end + 1;
            if self.missing_count == 0 && !self.words.is_empty() {
                self.word_bytes = 0;
                return Ok(Some(std::mem::take(&mut self.words)));
            }
        }
    }
}

/// The words of an inline command.
fn split(mut line: &[u8]) -> Option<Vec<Bytes>> {
    let mut words = Vec::new();
    while !line.trim_ascii_start().is_empty() {
        line = line.trim_ascii_start();
        let mut word = Vec::new();
        while let Some(&byte) = line.split_off_first().filter(|it| !it.is_ascii_whitespace()) {
            match byte {
                b'"' | b'\'' => line = quoted(line, byte, &mut word)?,
                _ => word.push(byte),
            }
        }
        words.push(word.into());
    }
    Some(words)
}

/// Returns what follows the closing quote.
fn quoted<'a>(mut line: &'a [u8], quote: u8, word: &mut Vec<u8>) -> Option<&'a [u8]> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    loop {
        let (byte, width) = match (quote, line) {
            (_, [byte, rest @ ..]) if *byte == quote => {
                return rest.first().is_none_or(u8::is_ascii_whitespace).then_some(rest);
            }
            (b'"', [b'\\', b'x', high, low, ..]) if digit(high).and(digit(low)).is_some() => {
                ((digit(high)? * 16 + digit(low)?) as u8, 4)
            }
            (b'"', [b'\\', byte, ..]) => {
                (b"nrtba".iter().position(|it| it == byte).map_or(*byte, |at| b"\n\r\t\x08\x07"[at]), 2)
            }
            (_, [b'\\', b'\'', ..]) => (b'\'', 2),
            _ => (*line.first()?, 1),
        };
        word.push(byte);
        line = &line[width..];
    }
}
