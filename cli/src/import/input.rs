//! The input's bytes: of a file, of standard input or of a file inside this program; unpacked, and decoded to UTF-8.
//!
//! 1. What cannot be read twice (a pipe) is read once: what two passes need is kept in a temporary file.
//! 2. Gzip is known by its first bytes, an encoding by its byte-order mark or, of UTF-16, by its zero bytes. What is neither that nor
//!    UTF-8 cannot be told from its bytes: it is refused, with the option that says it.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek};

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use flate2::bufread::MultiGzDecoder;
use indicatif::{ProgressBar, ProgressStyle};

use crate::error::{Result, ShellError};

/// Where rows come from.
pub enum Input {
    /// A file or a pipe; `-` is standard input.
    File(String),
    /// A file inside this program.
    Embedded(&'static str, &'static [u8]),
}

/// An input that can be read from its beginning.
pub struct Source {
    /// For messages.
    pub name: String,
    /// How far it is.
    pub progress: ProgressBar,
    bytes: Bytes,
}

enum Bytes {
    File(File),
    Once(Option<Box<dyn Read>>),
    Embedded(&'static [u8]),
}

impl Source {
    /// Opens an input; one that is read `twice` is kept if need be.
    ///
    /// # Errors
    /// The system's.
    pub fn open(input: &Input, twice: bool) -> Result<Source> {
        let (name, bytes) = match input {
            Input::Embedded(name, bytes) => (*name, Bytes::Embedded(bytes)),
            Input::File(path) if path == "-" => ("standard input", Bytes::Once(Some(Box::new(io::stdin())))),
            Input::File(path) => {
                let file = File::open(path).map_err(ShellError::io(path))?;
                let found = file.metadata().map_err(ShellError::io(path))?;
                if found.is_dir() {
                    return Err(ShellError::Usage(format!("{path}: a folder, not a file")));
                }
                let bytes =
                    if found.is_file() { Bytes::File(file) } else { Bytes::Once(Some(Box::new(file))) };
                (path.as_str(), bytes)
            }
        };
        let bytes = match bytes {
            Bytes::Once(Some(mut stream)) if twice => {
                let mut kept = tempfile::tempfile().map_err(ShellError::io("a temporary file"))?;
                io::copy(&mut stream, &mut kept).map_err(ShellError::io(name))?;
                Bytes::File(kept)
            }
            bytes => bytes,
        };
        let progress = match &bytes {
            Bytes::File(file) => {
                let length = file.metadata().map_err(ShellError::io(name))?.len();
                ProgressBar::new(length).with_style(style())
            }
            Bytes::Once(_) | Bytes::Embedded(_) => ProgressBar::hidden(),
        };
        Ok(Source { name: name.to_string(), progress, bytes })
    }

    /// A source of the same text that can be read twice; `text` is what was read of this one, still at its beginning.
    ///
    /// # Errors
    /// The system's.
    pub fn kept(self, mut text: Text) -> Result<Source> {
        if !matches!(self.bytes, Bytes::Once(_)) {
            return Ok(self);
        }
        let mut kept = tempfile::tempfile().map_err(ShellError::io("a temporary file"))?;
        // It is decoded already, and the mark overrides any encoding that the user names.
        io::copy(&mut b"\xef\xbb\xbf".chain(&mut text), &mut kept).map_err(ShellError::io(&self.name))?;
        Ok(Source { bytes: Bytes::File(kept), ..self })
    }

    /// The text from its beginning, in the encoding of this label, or in the one that it seems to have.
    ///
    /// # Errors
    /// The system's; a label that nobody knows; what is packed otherwise than by gzip.
    pub fn text(&mut self, encoding: Option<&str>) -> Result<Text> {
        let raw: Box<dyn Read> = match &mut self.bytes {
            Bytes::Embedded(bytes) => Box::new(*bytes),
            Bytes::Once(stream) => stream.take().expect("what is read twice was kept"),
            Bytes::File(file) => {
                file.rewind().map_err(ShellError::io(&self.name))?;
                self.progress.reset();
                let again = file.try_clone().map_err(ShellError::io(&self.name))?;
                // The bar counts bytes of the file, before they are unpacked.
                Box::new(self.progress.wrap_read(again))
            }
        };
        let mut raw = BufReader::with_capacity(PIECE_BYTES, raw);
        let is_packed = raw.fill_buf().map_err(ShellError::io(&self.name))?.starts_with(b"\x1f\x8b");
        let unpacked: Box<dyn Read> =
            if is_packed { Box::new(MultiGzDecoder::new(raw)) } else { Box::new(raw) };
        Text::new(unpacked, encoding, &self.name)
    }
}

fn style() -> ProgressStyle {
    let template = "{bar:40} {percent:>3} % {bytes:>10} of {total_bytes} {eta:>4} {msg}";
    ProgressStyle::with_template(template).expect("the template is a constant")
}

/// Files that are no text, by their first bytes, and what to do about each.
const NO_TEXTS: &[(&[u8], &str)] = &[
    (b"PK\x03\x04", "a ZIP archive, as spreadsheets (.xlsx, .ods) are: save it as CSV, or unpack it"),
    (b"\xd0\xcf\x11\xe0", "an old Excel or Word file: save it as CSV"),
    (b"\x28\xb5\x2f\xfd", "packed by zstd: zstd -dc FILE | orrery import DB TABLE -"),
    (b"\xfd7zXZ", "packed by xz: xz -dc FILE | orrery import DB TABLE -"),
    (b"BZh", "packed by bzip2: bzip2 -dc FILE | orrery import DB TABLE -"),
    (b"PAR1", "a Parquet file: programs that read it write CSV, or hand it over through Python as Arrow"),
    (
        b"SQLite format 3\0",
        "an SQLite database: sqlite3 -header -csv FILE 'select * from TABLE' | orrery import DB TABLE -",
    ),
    (b"ARROW1", "an Arrow file: hand it over through Python, with insert_arrow"),
    (b"\xff\xff\xff\xff", "an Arrow stream: hand it over through Python, with insert_arrow"),
    (b"ORRERYDB", "an Orrery database: orrery export writes it as SQL"),
];

/// Bytes read at once.
const PIECE_BYTES: usize = 64 << 10;
/// Bytes of the text by which its form is judged.
const SAMPLE_BYTES: usize = 256 << 10;

/// Text as UTF-8, of which the beginning can be looked at beforehand.
pub struct Text {
    raw: Box<dyn Read>,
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
    fn new(mut raw: Box<dyn Read>, label: Option<&str>, name: &str) -> Result<Text> {
        let mut piece = vec![0; PIECE_BYTES];
        let count = read_full(&mut raw, &mut piece).map_err(ShellError::io(name))?;
        piece.truncate(count);
        if let Some((_, what)) = NO_TEXTS.iter().find(|(magic, _)| piece.starts_with(magic)) {
            return Err(ShellError::Usage(format!("{name} is {what}")));
        }
        let told = match label {
            None => None,
            Some(label) => Some(named(label).ok_or_else(|| {
                ShellError::Usage(format!(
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
        text.decode(&piece, count == 0).map_err(ShellError::io(name))?;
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
        let mut text = Source::open(&Input::Embedded("x", bytes), true)?.text(encoding)?;
        let mut out = String::new();
        text.read_to_string(&mut out).map_err(ShellError::io("x"))?;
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
