//! A file's bytes as UTF-8: unpacked, and decoded.
//!
//! Gzip and zstd are known by their first bytes, an encoding by its byte-order mark or, of UTF-16, by its zero bytes. What is neither
//! that nor UTF-8 cannot be told from its bytes: it is refused, with the option that says it.

use std::io::{self, BufRead, BufReader, Read};

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use flate2::bufread::MultiGzDecoder;

use super::error::{ReadError, Result};
use crate::Formats;

/// Files that are no text, by their first bytes, and what to do about each.
const NO_TEXTS: &[(&[u8], &str)] = &[
    (b"PK\x03\x04", "a ZIP archive, as spreadsheets (.xlsx, .ods) are: save it as CSV, or unpack it"),
    (b"\xd0\xcf\x11\xe0", "an old Excel or Word file: save it as CSV"),
    (b"\xfd7zXZ", "packed by xz: xz -dc FILE | orrery import DB TABLE -"),
    (b"BZh", "packed by bzip2: bzip2 -dc FILE | orrery import DB TABLE -"),
    (b"PAR1", "a Parquet file, not a text"),
    (
        b"SQLite format 3\0",
        "an SQLite database: sqlite3 -header -csv FILE 'select * from TABLE' | orrery import DB TABLE -",
    ),
    (b"ARROW1", "an Arrow file, not a text"),
    (b"\xff\xff\xff\xff", "an Arrow stream, not a text"),
    (b"ORRERYDB", "an Orrery database: orrery export writes it as SQL"),
];

/// Bytes read at once.
const PIECE_BYTES: usize = 64 << 10;
/// Bytes of the text by which its form is judged.
const SAMPLE_BYTES: usize = 256 << 10;

/// Text as UTF-8, of which the beginning can be looked at beforehand.
pub struct Text {
    raw: Box<dyn Read + Send>,
    decoder: encoding_rs::Decoder,
    /// What it was in, for people; nothing for plain UTF-8.
    pub encoding: Option<&'static str>,
    piece: Vec<u8>,
    /// Decoded and not read yet, from `start` on.
    ready: Vec<u8>,
    start: usize,
    is_over: bool,
    /// What comes after `ready` is not in the encoding.
    is_broken: bool,
}

impl Text {
    /// The text of these bytes, in the encoding of this label, or in the one that it seems to have. Errors: the input's; a label that
    /// nobody knows; what is no text; zstd in a lean build.
    pub fn open(
        raw: Box<dyn Read + Send>,
        label: Option<&str>,
        name: &str,
        formats: &dyn Formats,
    ) -> Result<Text> {
        let mut raw = BufReader::with_capacity(PIECE_BYTES, raw);
        let unpacked: Box<dyn Read + Send> = match raw.fill_buf().map_err(ReadError::io(name))? {
            [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(raw)),
            // A frame of data, or one to be skipped.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
                formats.unzstd(Box::new(raw)).map_err(ReadError::Data)?
            }
            _ => Box::new(raw),
        };
        Text::new(unpacked, label, name)
    }

    fn new(mut raw: Box<dyn Read + Send>, label: Option<&str>, name: &str) -> Result<Text> {
        let mut piece = vec![0; PIECE_BYTES];
        let count = read_full(&mut raw, &mut piece).map_err(ReadError::io(name))?;
        piece.truncate(count);
        if let Some((_, what)) = NO_TEXTS.iter().find(|(magic, _)| piece.starts_with(magic)) {
            return Err(ReadError::Usage(format!("{name} is {what}")));
        }
        let told = match label {
            None => None,
            Some(label) => Some(named(label).ok_or_else(|| {
                ReadError::Usage(format!(
                    "--encoding {label}: no such encoding (windows-1252, latin1, utf-16, shift_jis, …)"
                ))
            })?),
        };
        let marked = Encoding::for_bom(&piece).map(|(encoding, _)| encoding);
        let encoding = marked.or(told).or_else(|| utf_16_without_mark(&piece)).unwrap_or(UTF_8);
        let mut text = Text {
            raw,
            decoder: encoding.new_decoder_with_bom_removal(),
            encoding: (encoding != UTF_8).then(|| encoding.name()),
            piece: vec![],
            ready: vec![],
            start: 0,
            is_over: false,
            is_broken: false,
        };
        text.decode(&piece, count == 0).map_err(ReadError::io(name))?;
        text.piece = piece;
        Ok(text)
    }

    /// The beginning, and whether it is all.
    pub fn sample(&mut self) -> io::Result<(&[u8], bool)> {
        while !self.is_over && self.ready.len() - self.start < SAMPLE_BYTES {
            self.more()?;
        }
        Ok((&self.ready[self.start..], self.is_over))
    }

    fn more(&mut self) -> io::Result<()> {
        let mut piece = std::mem::take(&mut self.piece);
        piece.resize(PIECE_BYTES, 0);
        let read = read_full(&mut self.raw, &mut piece);
        let decoded = read.and_then(|count| self.decode(&piece[..count], count == 0));
        self.piece = piece;
        decoded
    }

    /// What is not in the encoding ends the text, and is an error once what comes before it was read: so its line is known.
    fn decode(&mut self, mut bytes: &[u8], is_last: bool) -> io::Result<()> {
        self.ready.drain(..self.start);
        self.start = 0;
        loop {
            let needed = self.decoder.max_utf8_buffer_length_without_replacement(bytes.len());
            let at = self.ready.len();
            self.ready.resize(at + needed.unwrap_or(bytes.len()).max(16), 0);
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(bytes, &mut self.ready[at..], is_last);
            self.ready.truncate(at + written);
            match result {
                DecoderResult::InputEmpty => {
                    self.is_over = is_last;
                    return Ok(());
                }
                DecoderResult::OutputFull => bytes = &bytes[read..],
                DecoderResult::Malformed(..) => {
                    (self.is_over, self.is_broken) = (true, true);
                    return Ok(());
                }
            }
        }
    }
}

impl Read for Text {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let ready = self.fill_buf()?;
        let count = ready.len().min(into.len());
        into[..count].copy_from_slice(&ready[..count]);
        self.consume(count);
        Ok(count)
    }
}

impl BufRead for Text {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.start == self.ready.len() && !self.is_over {
            self.more()?;
        }
        if self.start == self.ready.len() && self.is_broken {
            return Err(io::Error::new(io::ErrorKind::InvalidData, self.decoder.encoding().name()));
        }
        Ok(&self.ready[self.start..])
    }
    fn consume(&mut self, count: usize) {
        self.start += count;
    }
}

/// Labels of the web, and PostgreSQL's and people's names for the usual ones.
fn named(label: &str) -> Option<&'static Encoding> {
    let plain = label.to_ascii_lowercase().replace('_', "-");
    let plain = match plain.as_str() {
        "utf16" | "unicode" => "utf-16",
        "utf16le" => "utf-16le",
        "utf16be" => "utf-16be",
        "mac" | "macroman" | "mac-roman" => "macintosh",
        "ansi" => "windows-1252",
        plain => plain,
    };
    let windows = plain
        .strip_prefix("win")
        .filter(|number| number.starts_with("12"))
        .map(|number| format!("windows-{number}"));
    Encoding::for_label(windows.as_deref().unwrap_or(plain).as_bytes())
}

/// UTF-16 of a western text has a zero in every other byte, and no other text has any.
fn utf_16_without_mark(bytes: &[u8]) -> Option<&'static Encoding> {
    let zeros = |from: usize| bytes.iter().skip(from).step_by(2).filter(|byte| **byte == 0).count();
    let (even, odd, half) = (zeros(0), zeros(1), bytes.len() / 2);
    match () {
        () if half < 4 => None,
        () if odd > half * 2 / 3 && even == 0 => Some(UTF_16LE),
        () if even > half * 2 / 3 && odd == 0 => Some(UTF_16BE),
        () => None,
    }
}

/// Reads until `into` is full or there is no more.
fn read_full(raw: &mut dyn Read, into: &mut [u8]) -> io::Result<usize> {
    let mut done = 0;
    while done < into.len() {
        match raw.read(&mut into[done..]) {
            Ok(0) => break,
            Ok(count) => done += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(done)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &'static [u8], encoding: Option<&str>) -> Result<(String, Option<&'static str>)> {
        let mut text = Text::open(Box::new(bytes), encoding, "x", &crate::Lean)?;
        let mut out = String::new();
        text.read_to_string(&mut out).map_err(ReadError::io("x"))?;
        Ok((out, text.encoding))
    }

    #[test]
    fn encodings_are_recognised_or_told() {
        let utf_16 = b"\xff\xfea\0,\0\xfc\0\n\0";
        for (bytes, label, text, encoding) in [
            (&b"a,\xc3\xbc\n"[..], None, "a,\u{fc}\n", None),
            (b"\xef\xbb\xbfa\n", None, "a\n", None),
            (utf_16, None, "a,\u{fc}\n", Some("UTF-16LE")),
            (&utf_16[2..], None, "a,\u{fc}\n", Some("UTF-16LE")),
            (b"\xfe\xff\0a\0\n", Some("latin1"), "a\n", Some("UTF-16BE")),
            (b"\x80 5", Some("win1252"), "\u{20ac} 5", Some("windows-1252")),
            (b"", None, "", None),
        ] {
            assert_eq!(read(bytes, label).unwrap(), (text.into(), encoding), "{bytes:?}");
        }
        assert!(read(b"a\xfc\n", None).is_err());
        assert!(read(b"a", Some("klingon")).unwrap_err().to_string().contains("no such encoding"));
        assert!(read(b"PK\x03\x04...", None).unwrap_err().to_string().contains("save it as CSV"));
    }
}
