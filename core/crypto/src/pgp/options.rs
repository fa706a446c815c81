//! The options of pgcrypto's PGP functions: `cipher-algo=aes256, compress-algo=1`.

use super::key::{Suite, digest_named, hashed_bytes};
use crate::{Digest, failure};
use orrery_base::{Error, Result};

/// How a message is made. Of these, reading one asks only whether line ends are converted.
pub struct Options {
    pub(super) suite: &'static Suite,
    /// What encrypts a session key, if not the same.
    pub(super) key_suite: Option<&'static Suite>,
    pub(super) has_session_key: bool,
    /// How the password is hashed. 0: alone; 1: with a salt; 3: with a salt, many times.
    pub(super) mode: u8,
    pub(super) digest: (u8, Digest),
    /// See [`hashed_bytes`]; `None`: drawn.
    pub(super) count_code: Option<u8>,
    /// 0: none; 1: deflate; 2: zlib.
    pub(super) compression: u8,
    pub(super) level: u8,
    pub(super) is_protected: bool,
    pub(super) is_unicode: bool,
    pub(super) converts_line_ends: bool,
}

impl Options {
    /// Errors: 39000.
    pub fn parse(text: &str) -> Result<Options> {
        let mut options = Options {
            suite: Suite::named("aes128")?,
            key_suite: None,
            has_session_key: false,
            mode: 3,
            digest: digest_named("sha1")?,
            count_code: None,
            compression: 0,
            level: 6,
            is_protected: true,
            is_unicode: false,
            converts_line_ends: false,
        };
        for option in text.to_ascii_lowercase().split_terminator(',') {
            let (name, value) = option.split_once('=').ok_or_else(illegal)?;
            options.set(name.trim(), value.trim())?;
        }
        Ok(options)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let number = |max: usize| value.parse().ok().filter(|it| *it <= max).ok_or_else(illegal);
        let switch = || number(usize::MAX).map(|it| it != 0);
        match name {
            "cipher-algo" => self.suite = Suite::named(value)?,
            "compress-algo" if value == "3" => return Err(failure("Unsupported compression algorithm")),
            "compress-algo" => self.compression = number(2)? as u8,
            "compress-level" => self.level = number(9)? as u8,
            "convert-crlf" => self.converts_line_ends = switch()?,
            "disable-mdc" => self.is_protected = !switch()?,
            "s2k-cipher-algo" => self.key_suite = Some(Suite::named(value)?),
            "s2k-count" if self.mode == 3 && number(usize::MAX)? >= hashed_bytes(0) => {
                let count = number(hashed_bytes(u8::MAX))?;
                self.count_code = (0..=u8::MAX).find(|code| hashed_bytes(*code) >= count);
            }
            "s2k-digest-algo" => self.digest = digest_named(value)?,
            "s2k-mode" if value != "2" => self.mode = number(3)? as u8,
            "sess-key" => self.has_session_key = switch()?,
            "unicode-mode" => self.is_unicode = switch()?,
            _ => return Err(illegal()),
        }
        Ok(())
    }
}

fn illegal() -> Error {
    failure("Illegal argument to function")
}
