//! Texts in other encodings than UTF-8, by PostgreSQL's names: for COPY and `convert_from`. Inside the database all text is UTF-8.
//!
//! LATIN1 is ISO 8859-1, as in PostgreSQL; the tables of the others are those of the web's standard (`encoding_rs`), which take
//! what PostgreSQL takes, and a few characters more.

use encoding_rs::{Decoder, DecoderResult, EncoderResult, Encoding};
use orrery_base::{Error, Result, SqlState};
use std::borrow::Cow;

/// An encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Charset {
    /// What the database has.
    Utf8,
    /// Each byte is the character of its number.
    Latin1,
    /// One of the web's.
    Other(&'static Encoding),
}

/// PostgreSQL's names, without what is no letter or digit, and the web's.
const NAMES: &[(&str, &str)] = &[
    ("big5", "big5"),
    ("euccn", "gbk"),
    ("eucjp", "euc-jp"),
    ("euckr", "euc-kr"),
    ("gb18030", "gb18030"),
    ("gbk", "gbk"),
    ("iso88595", "iso-8859-5"),
    ("iso88596", "iso-8859-6"),
    ("iso88597", "iso-8859-7"),
    ("iso88598", "iso-8859-8"),
    ("koi8r", "koi8-r"),
    ("koi8", "koi8-r"),
    ("koi8u", "koi8-u"),
    ("latin2", "iso-8859-2"),
    ("iso88592", "iso-8859-2"),
    ("latin3", "iso-8859-3"),
    ("iso88593", "iso-8859-3"),
    ("latin4", "iso-8859-4"),
    ("iso88594", "iso-8859-4"),
    ("latin5", "windows-1254"),
    ("iso88599", "windows-1254"),
    ("latin6", "iso-8859-10"),
    ("iso885910", "iso-8859-10"),
    ("latin7", "iso-8859-13"),
    ("iso885913", "iso-8859-13"),
    ("latin8", "iso-8859-14"),
    ("iso885914", "iso-8859-14"),
    ("latin9", "iso-8859-15"),
    ("iso885915", "iso-8859-15"),
    ("latin10", "iso-8859-16"),
    ("iso885916", "iso-8859-16"),
    ("sjis", "shift_jis"),
    ("shiftjis", "shift_jis"),
    ("uhc", "euc-kr"),
    ("win866", "ibm866"),
    ("win874", "windows-874"),
    ("win1250", "windows-1250"),
    ("win1251", "windows-1251"),
    ("win", "windows-1251"),
    ("win1252", "windows-1252"),
    ("win1253", "windows-1253"),
    ("win1254", "windows-1254"),
    ("win1255", "windows-1255"),
    ("win1256", "windows-1256"),
    ("win1257", "windows-1257"),
    ("win1258", "windows-1258"),
];

impl Charset {
    /// The encoding that PostgreSQL knows by this name.
    pub fn named(name: &str) -> Option<Charset> {
        let plain: String =
            name.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_ascii_lowercase();
        let plain = plain.replace("windows", "win");
        match plain.as_str() {
            "utf8" | "unicode" => Some(Charset::Utf8),
            "latin1" | "iso88591" => Some(Charset::Latin1),
            plain => {
                let (_, label) = NAMES.iter().find(|(known, _)| *known == plain)?;
                Encoding::for_label(label.as_bytes()).map(Charset::Other)
            }
        }
    }

    /// The name that PostgreSQL reports for the encoding of this name.
    pub fn official_name(name: &str) -> Option<String> {
        let plain = name.replace(|it: char| !it.is_ascii_alphanumeric(), "").to_ascii_lowercase();
        let first = match Charset::named(name)? {
            Charset::Utf8 => "utf8",
            Charset::Latin1 => "latin1",
            // These share their tables with others, whose names come first.
            _ if matches!(plain.as_str(), "gbk" | "uhc" | "win1254") => &plain,
            other => NAMES.iter().find(|it| Charset::named(it.0) == Some(other))?.0,
        };
        Some(first.to_ascii_uppercase().replace("EUC", "EUC_").replace("ISO8859", "ISO_8859_"))
    }

    /// A whole text. Errors: 22021, 22P05.
    pub fn decode(self, bytes: &[u8]) -> Result<Vec<u8>> {
        let (mut reading, mut out) = (Reading::new(self), Vec::new());
        reading.take(bytes, false, &mut out)?;
        reading.take(&[], true, &mut out)?;
        Ok(out)
    }

    /// The text's bytes. Errors: 22P05 for a character that the encoding has not.
    pub fn encode(self, text: &str) -> Result<Cow<'_, [u8]>> {
        match self {
            Charset::Utf8 => Ok(Cow::Borrowed(text.as_bytes())),
            Charset::Latin1 => {
                let byte = |c: char| u8::try_from(u32::from(c)).map_err(|_| not_in(c, "LATIN1"));
                Ok(Cow::Owned(text.chars().map(byte).collect::<Result<_>>()?))
            }
            Charset::Other(encoding) => {
                let mut encoder = encoding.new_encoder();
                let mut bytes = Vec::with_capacity(text.len() + 16);
                let mut rest = text;
                loop {
                    bytes.reserve(rest.len() + 16);
                    let (result, read) =
                        encoder.encode_from_utf8_to_vec_without_replacement(rest, &mut bytes, true);
                    rest = &rest[read..];
                    match result {
                        EncoderResult::InputEmpty => return Ok(Cow::Owned(bytes)),
                        EncoderResult::OutputFull => {}
                        EncoderResult::Unmappable(c) => return Err(not_in(c, encoding.name())),
                    }
                }
            }
        }
    }
}

fn not_in(c: char, name: &str) -> Error {
    let bytes: Vec<String> = c.encode_utf8(&mut [0; 4]).bytes().map(|byte| format!("0x{byte:02x}")).collect();
    let message = format!(
        "character with byte sequence {} in encoding \"UTF8\" has no equivalent in encoding \"{name}\"",
        bytes.join(" ")
    );
    Error::new(SqlState::UNTRANSLATABLE_CHARACTER, message)
}

/// Reads text that comes in pieces, cut anywhere.
pub struct Reading {
    charset: Charset,
    decoder: Option<Decoder>,
}

impl Reading {
    /// From the beginning.
    pub fn new(charset: Charset) -> Self {
        let decoder = match charset {
            Charset::Other(encoding) => Some(encoding.new_decoder_without_bom_handling()),
            Charset::Utf8 | Charset::Latin1 => None,
        };
        Reading { charset, decoder }
    }

    /// Appends the piece as UTF-8 (as it is, if that is what it is in: whoever takes it checks). Errors: 22021.
    pub fn take(&mut self, mut bytes: &[u8], is_last: bool, out: &mut Vec<u8>) -> Result<()> {
        let Some(decoder) = &mut self.decoder else {
            match self.charset {
                Charset::Latin1 => {
                    let mut buffer = [0; 2];
                    for &byte in bytes {
                        out.extend_from_slice(char::from(byte).encode_utf8(&mut buffer).as_bytes());
                    }
                }
                _ => out.extend_from_slice(bytes),
            }
            return Ok(());
        };
        loop {
            let needed =
                decoder.max_utf8_buffer_length_without_replacement(bytes.len()).unwrap_or(bytes.len());
            let start = out.len();
            out.resize(start + needed.max(16), 0);
            let (result, read, written) =
                decoder.decode_to_utf8_without_replacement(bytes, &mut out[start..], is_last);
            out.truncate(start + written);
            match result {
                DecoderResult::InputEmpty => return Ok(()),
                DecoderResult::OutputFull => bytes = &bytes[read..],
                DecoderResult::Malformed(..) => {
                    let name = decoder.encoding().name();
                    let shown =
                        bytes.get(read.saturating_sub(1)).map_or(String::new(), |it| format!(": 0x{it:02x}"));
                    let message = format!("invalid byte sequence for encoding \"{name}\"{shown}");
                    return Err(Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn charset(name: &str) -> Charset {
        Charset::named(name).unwrap_or_else(|| panic!("{name}"))
    }

    #[test]
    fn there_and_back() {
        for (name, text, bytes) in [
            ("LATIN1", "Z\u{fc}rich", &b"Z\xfcrich"[..]),
            ("WIN1252", "5 \u{20ac}", b"5 \x80"),
            ("latin9", "5 \u{20ac}", b"5 \xa4"),
            ("windows-1251", "\u{43f}\u{440}", b"\xef\xf0"),
            ("SJIS", "\u{8868}", b"\x95\x5c"),
            ("UTF-8", "\u{fc}", b"\xc3\xbc"),
        ] {
            assert_eq!(charset(name).encode(text).unwrap(), bytes, "{name}");
            assert_eq!(charset(name).decode(bytes).unwrap(), text.as_bytes(), "{name}");
            let (mut reading, mut out) = (Reading::new(charset(name)), Vec::new());
            bytes.chunks(1).for_each(|byte| reading.take(byte, false, &mut out).unwrap());
            reading.take(&[], true, &mut out).unwrap();
            assert_eq!(out, text.as_bytes(), "{name}, byte by byte");
        }
        assert!(
            Charset::named("klingon").is_none()
                && NAMES.iter().all(|(name, _)| Charset::named(name).is_some())
        );
    }

    #[test]
    fn what_does_not_fit() {
        assert_eq!(
            charset("latin1").encode("\u{20ac}").unwrap_err().code(),
            SqlState::UNTRANSLATABLE_CHARACTER
        );
        assert_eq!(
            charset("sjis").encode("\u{1f600}").unwrap_err().code(),
            SqlState::UNTRANSLATABLE_CHARACTER
        );
        assert_eq!(
            charset("sjis").decode(b"\x95").unwrap_err().code(),
            SqlState::CHARACTER_NOT_IN_REPERTOIRE
        );
    }
}
