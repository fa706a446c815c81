//! A user's key: from bytes, a passphrase, a file or a command.

use base64::Engine;
use orrery_base::{Error, Result, SqlState};
use orrery_cipher::{Credentials, Entropy, Secret, Zeroizing};
use orrery_store::Encryption;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use unicode_normalization::UnicodeNormalization;

const KEY_BYTES_MIN: usize = 32;
const KEY_BYTES_MAX: usize = 4096;

/// What opens an encrypted database. Its memory is zeroed when the last clone is dropped.
#[derive(Clone)]
pub struct Key {
    pub(super) secret: Secret,
    pub(super) entropy: Arc<dyn Entropy>,
}

struct Random(fn(&mut [u8]));

impl Entropy for Random {
    fn fill(&self, bytes: &mut [u8]) {
        (self.0)(bytes);
    }
}

impl Key {
    /// 32 to 4,096 random bytes. Errors: 22023.
    pub fn from_bytes(bytes: &[u8]) -> Result<Key> {
        match bytes.len() {
            KEY_BYTES_MIN..=KEY_BYTES_MAX => Ok(Key::new(bytes.to_vec(), false)),
            len => Err(invalid(format!("a key has {KEY_BYTES_MIN} to {KEY_BYTES_MAX} bytes, not {len}"))),
        }
    }

    /// A passphrase. Opening with one takes 64 MiB and some tenths of a second (Argon2id). Errors: 22023.
    pub fn from_passphrase(passphrase: &str) -> Result<Key> {
        if !(1..=KEY_BYTES_MAX).contains(&passphrase.len()) {
            return Err(invalid(format!("a passphrase has 1 to {KEY_BYTES_MAX} bytes")));
        }
        // Systems differ in how they compose accents. The text never grows, which would leave a copy behind.
        let mut normal = String::with_capacity(3 * passphrase.len());
        normal.extend(passphrase.nfc());
        Ok(Key::new(normal.into_bytes(), true))
    }

    /// The content of a key file: 32 bytes in hexadecimal or base64, or random bytes. Any other text is a passphrase.
    /// White space around a text and its byte order mark do not count. Errors: 22023.
    pub fn from_content(content: &[u8]) -> Result<Key> {
        if content.len() > KEY_BYTES_MAX {
            return Err(invalid(format!("a key has at most {KEY_BYTES_MAX} bytes")));
        }
        let Some(text) = text_of(content) else { return Key::from_bytes(content) };
        match text.trim_start_matches('\u{feff}').trim() {
            "" => Err(invalid("the key is empty".into())),
            text => decoded(text).map_or_else(|| Key::from_passphrase(text), |it| Key::from_bytes(&*it)),
        }
    }

    /// Reads a key file: see [`Key::from_content`]. Errors: 28K01, 22023.
    pub fn from_file(path: impl AsRef<Path>) -> Result<Key> {
        let content = std::fs::File::open(&path).and_then(read_limited).map_err(unavailable);
        let key = content.and_then(|it| Key::from_content(&it));
        key.map_err(|error| error.reworded(|why| format!("key file {}: {why}", path.as_ref().display())))
    }

    /// Runs a command with `sh -c`, and takes what it prints as the content of a key file. Errors: 28K01, 22023.
    pub fn from_command(command: &str) -> Result<Key> {
        use std::process::{Command, Stdio};
        let run = || {
            let mut child = Command::new(if cfg!(windows) { "cmd" } else { "sh" })
                .args([if cfg!(windows) { "/C" } else { "-c" }, command])
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .spawn()?;
            let content = read_limited(child.stdout.take().expect("it is piped"));
            let status = child.wait()?;
            if status.success() { content } else { Err(std::io::Error::other(status.to_string())) }
        };
        let key = run().map_err(unavailable).and_then(|it| Key::from_content(&it));
        key.map_err(|error| error.reworded(|why| format!("the key command failed: {why}")))
    }

    /// Takes salts and data keys from `fill` in place of the operating system. WebAssembly needs this.
    #[must_use]
    pub fn with_random(self, fill: fn(&mut [u8])) -> Key {
        Key { entropy: Arc::new(Random(fill)), ..self }
    }

    #[doc(hidden)]
    pub fn credentials(&self) -> Credentials {
        Credentials::new(self.secret.clone(), self.entropy.clone())
    }

    #[doc(hidden)]
    pub fn credentials_of_all(keys: &[Key]) -> Option<Credentials> {
        keys.first()
            .map(Key::credentials)
            .inspect(|all| keys.iter().for_each(|it| all.hold(it.secret.clone())))
    }

    #[doc(hidden)]
    pub fn encryption(&self) -> Encryption {
        self.credentials().into()
    }

    /// Reuses what `held` has derived from the same passphrase, so that a pool's further connections open quickly.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn credentials_beside(&self, held: &Credentials) -> Credentials {
        Credentials::new(held.reuse(&self.secret), self.entropy.clone())
    }

    fn new(bytes: Vec<u8>, is_passphrase: bool) -> Key {
        Key { secret: Secret::new(bytes, is_passphrase), entropy: Arc::new(Random(system_random)) }
    }
}

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Key")
    }
}

#[cfg(not(target_family = "wasm"))]
fn system_random(bytes: &mut [u8]) {
    getrandom::fill(bytes).expect("the operating system has randomness");
}

#[cfg(target_family = "wasm")]
fn system_random(_: &mut [u8]) {
    panic!("WebAssembly has no randomness of its own: call Key::with_random");
}

fn read_limited(source: impl Read) -> std::io::Result<Zeroizing<Vec<u8>>> {
    let mut content = Zeroizing::new(Vec::with_capacity(2 * KEY_BYTES_MAX));
    source.take(KEY_BYTES_MAX as u64 + 1).read_to_end(&mut content).map(|_| content)
}

/// `None` for random bytes. Those are often valid UTF-16, so that counts only if it is Latin-1.
fn text_of(content: &[u8]) -> Option<Zeroizing<String>> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        bytes
            .as_chunks()
            .0
            .iter()
            .map(|it| u8::try_from(unit(*it)).ok().map(char::from))
            .collect::<Option<String>>()
    };
    let text = Zeroizing::new(match content {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        _ => str::from_utf8(content).ok()?.to_owned(),
    });
    text.chars().all(|it| !it.is_control() || it.is_ascii_whitespace()).then_some(text)
}

fn decoded(text: &str) -> Option<Zeroizing<[u8; KEY_BYTES_MIN]>> {
    let mut key = Zeroizing::new([0; KEY_BYTES_MIN]);
    if text.len() != 2 * KEY_BYTES_MIN {
        return (base64::prelude::BASE64_STANDARD.decode_slice(text, &mut *key) == Ok(KEY_BYTES_MIN))
            .then_some(key);
    }
    for (index, digit) in text.chars().enumerate() {
        key[index / 2] = key[index / 2] << 4 | digit.to_digit(16)? as u8;
    }
    Some(key)
}

pub(super) fn invalid(message: String) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn unavailable(error: std::io::Error) -> Error {
    Error::new(SqlState::ENCRYPTION_KEY_MISSING, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_file_is_the_same_however_it_was_saved() {
        let secret = |content: &[u8]| Key::from_content(content).unwrap().secret;
        let (hex, base64) = ("aB".repeat(32), base64::prelude::BASE64_STANDARD.encode([0xab; 32]));
        for (text, same) in
            [(&*hex, &[0xab; 32][..]), (&base64, &[0xab; 32]), ("caf\u{e9}", "cafe\u{301}".as_bytes())]
        {
            let windows = format!("\u{feff}{text} \r\n");
            let utf16 = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
            for content in [text.as_bytes(), windows.as_bytes(), &utf16] {
                assert_eq!(secret(content), secret(same), "{content:?}");
            }
        }
        assert!([&b"\n"[..], &[0xab; 31], &[b'a'; 5000]].iter().all(|it| Key::from_content(it).is_err()));
    }
}
