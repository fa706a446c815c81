//! The options `key_file` and `key_command` in a text of options.

use super::key::{Key, invalid};
use orrery_base::Result;
use std::path::PathBuf;

/// Where a key comes from.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    File(PathBuf),
    Command(String),
}

impl KeySource {
    /// Reads one option, whose value is taken as it is. Errors: 22023 for a secret, which others could see there.
    pub fn of_option(option: &str) -> Result<Option<KeySource>> {
        match option.split_once('=') {
            Some(("key_file", path)) => Ok(Some(KeySource::File(path.into()))),
            Some(("key_command", command)) => Ok(Some(KeySource::Command(command.into()))),
            Some(("key" | "passphrase" | "password", _)) => {
                Err(invalid("a key or a passphrase cannot be given as an option".into())
                    .with_hint("Use key_file or key_command."))
            }
            _ => Ok(None),
        }
    }

    /// Takes it out of a text of options, and returns the others. A value with spaces is in quotes. Errors: 22023.
    pub fn split(text: &str) -> Result<(Option<KeySource>, String)> {
        let (mut sources, mut others, mut rest) = (Vec::new(), Vec::new(), text.trim_start());
        while let Some(word) = rest.split_whitespace().next() {
            let (option, after) = match word.split_once('=') {
                Some((name, value)) if value.starts_with(['"', '\'']) => {
                    let quoted = rest[name.len() + 2..].split_once(&value[..1]);
                    let (value, after) =
                        quoted.ok_or_else(|| invalid(format!("the quotes of \"{name}\" are not closed")))?;
                    (format!("{name}={value}"), after)
                }
                _ => (word.to_owned(), &rest[word.len()..]),
            };
            match KeySource::of_option(&option)? {
                Some(source) => sources.push(source),
                None => others.push(option),
            }
            rest = after.trim_start();
        }
        Ok((KeySource::only(sources)?, others.join(" ")))
    }

    /// Errors: 22023 for more than one.
    pub fn only<T>(mut given: Vec<T>) -> Result<Option<T>> {
        if given.len() > 1 {
            Err(invalid("give one key, key file, key command or passphrase, not several".into()))
        } else {
            Ok(given.pop())
        }
    }

    /// Errors: 28K01, 22023.
    pub fn read(&self) -> Result<Key> {
        match self {
            KeySource::File(path) => Key::from_file(path),
            KeySource::Command(command) => Key::from_command(command),
        }
    }
}
