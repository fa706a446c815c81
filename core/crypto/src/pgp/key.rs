//! From a password to the key of a message (RFC 4880, 3.7 and 5.3).

use super::packet::{self, Packets};
use super::{Options, corrupt};
use crate::cipher::{Algorithm, Cipher, Direction};
use crate::{Digest, failure};
use orrery_base::{Error, Result};

/// A cipher as OpenPGP numbers it.
pub(super) struct Suite {
    names: &'static [&'static str],
    number: u8,
    algorithm: Algorithm,
    key_bytes: usize,
}

static SUITES: [Suite; 6] = [
    Suite { names: &["3des"], number: 2, algorithm: Algorithm::TripleDes, key_bytes: 24 },
    Suite { names: &["cast5"], number: 3, algorithm: Algorithm::Cast5, key_bytes: 16 },
    Suite { names: &["bf", "blowfish"], number: 4, algorithm: Algorithm::Blowfish, key_bytes: 16 },
    Suite { names: &["aes", "aes128"], number: 7, algorithm: Algorithm::Aes, key_bytes: 16 },
    Suite { names: &["aes192"], number: 8, algorithm: Algorithm::Aes, key_bytes: 24 },
    Suite { names: &["aes256"], number: 9, algorithm: Algorithm::Aes, key_bytes: 32 },
];

const DIGESTS: [(u8, Digest); 5] =
    [(1, Digest::Md5), (2, Digest::Sha1), (8, Digest::Sha256), (9, Digest::Sha384), (10, Digest::Sha512)];

const VERSION: u8 = 4;
const SALT_BYTES: usize = 8;

impl Suite {
    /// Errors: 39000.
    pub(super) fn named(name: &str) -> Result<&'static Suite> {
        SUITES.iter().find(|it| it.names.contains(&name)).ok_or_else(no_cipher)
    }

    fn numbered(number: u8) -> Option<&'static Suite> {
        SUITES.iter().find(|it| it.number == number)
    }
}

/// A digest with its number. Errors: 39000.
pub(super) fn digest_named(name: &str) -> Result<(u8, Digest)> {
    let digest = Digest::named(&name.replace("sha-1", "sha1")).ok();
    DIGESTS.into_iter().find(|it| Some(it.1) == digest).ok_or_else(no_digest)
}

/// How many bytes are hashed, as one byte says it.
pub(super) fn hashed_bytes(code: u8) -> usize {
    (16 + usize::from(code & 15)) << ((code >> 4) + 6)
}

pub(super) struct Key {
    suite: &'static Suite,
    bytes: Vec<u8>,
}

impl Key {
    /// The key of a new message, and the packet that leads to it. `random`: more bytes than a salt has.
    pub(super) fn new(password: &[u8], options: &Options, random: &[u8]) -> (Key, Vec<u8>) {
        let (salt, random) = random.split_at(if options.mode == 0 { 0 } else { SALT_BYTES });
        let code = (options.mode == 3).then(|| options.count_code.unwrap_or(96 + (random[0] & 31)));
        let suite = options.key_suite.filter(|_| options.has_session_key).unwrap_or(options.suite);
        let derived = Key::derived(suite, options.digest.1, salt, password, code);
        let mut body =
            [&[VERSION, suite.number, options.mode, options.digest.0], salt, code.as_slice()].concat();
        if !options.has_session_key {
            return (derived, packet::of(packet::PASSWORD, &[&body]));
        }
        // With the password's key in it, it is no easier to guess than that, whatever is known of the random bytes.
        let mut bytes = Digest::Sha256.of([random, &derived.bytes]);
        bytes.truncate(options.suite.key_bytes);
        let start = body.len();
        body.extend([options.suite.number].iter().chain(&bytes));
        derived.cipher().cfb(&mut body[start..], &[], Direction::Encrypt);
        (Key { suite: options.suite, bytes }, packet::of(packet::PASSWORD, &[&body]))
    }

    /// The key that such a packet's body leads to. Errors: 39000.
    pub(super) fn read(body: &[u8], password: &[u8]) -> Result<Key> {
        let mut body = Packets(body);
        let &[VERSION, suite, mode, digest] = body.take(4)? else { return Err(corrupt()) };
        let (salt, code) = match mode {
            0 => (&[][..], None),
            1 => (body.take(SALT_BYTES)?, None),
            3 => (body.take(SALT_BYTES)?, Some(body.byte()?)),
            _ => return Err(failure("Bad S2K mode")),
        };
        let (_, digest) = DIGESTS.into_iter().find(|it| it.0 == digest).ok_or_else(no_digest)?;
        let derived =
            Key::derived(Suite::numbered(suite).ok_or_else(no_cipher)?, digest, salt, password, code);
        let mut session = body.0.to_vec();
        derived.cipher().cfb(&mut session, &[], Direction::Decrypt);
        let Some((&number, bytes)) = session.split_first() else { return Ok(derived) };
        let suite = Suite::numbered(number).filter(|it| it.key_bytes == bytes.len()).ok_or_else(corrupt)?;
        Ok(Key { suite, bytes: bytes.to_vec() })
    }

    pub(super) fn cipher(&self) -> Cipher {
        Cipher::new(self.suite.algorithm, &self.bytes)
    }

    /// Hashes salt and password, again and again if there is a `code`. Each further digest that the key needs has one more zero before it.
    fn derived(suite: &'static Suite, digest: Digest, salt: &[u8], password: &[u8], code: Option<u8>) -> Key {
        let once = [salt, password].concat();
        let total = code.map_or(0, hashed_bytes).max(once.len());
        // Many at once: a call of the digest costs more than a short password.
        let run = once.repeat(1024_usize.div_ceil(once.len().max(1)));
        let (run_count, rest) = (total / run.len().max(1), &run[..total % run.len().max(1)]);
        let (mut bytes, mut zeros) = (Vec::new(), Vec::new());
        while bytes.len() < suite.key_bytes {
            let runs = std::iter::repeat_n(&run[..], run_count);
            bytes.extend(digest.of([&zeros[..]].into_iter().chain(runs).chain([rest])));
            zeros.push(0);
        }
        bytes.truncate(suite.key_bytes);
        Key { suite, bytes }
    }
}

fn no_cipher() -> Error {
    failure("Unsupported cipher algorithm")
}

fn no_digest() -> Error {
    failure("Unsupported digest algorithm")
}
