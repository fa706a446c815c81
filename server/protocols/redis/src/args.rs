//! Reads a command's arguments from left to right.

use crate::Bytes;
use crate::fault::{NOT_FLOAT, NOT_INTEGER, SYNTAX, Step, ensure, formatted, refused, shown, wrong_arity};
use crate::limits::DATABASE_COUNT;
use std::ops::Range;

#[derive(Clone, Copy)]
pub(crate) struct Args<'a> {
    pub(crate) name: &'static str,
    pub(crate) rest: &'a [Bytes],
}

impl<'a> Args<'a> {
    pub(crate) fn word(&mut self) -> Step<&'a Bytes> {
        self.rest.split_off_first().ok_or(SYNTAX)
    }

    /// The next word in lower case.
    pub(crate) fn keyword(&mut self) -> Option<String> {
        self.rest.split_off_first().map(|it| shown(it).to_ascii_lowercase())
    }

    /// Takes the next word if it is this one.
    pub(crate) fn flag(&mut self, name: &str) -> bool {
        self.rest.first().is_some_and(|it| it.eq_ignore_ascii_case(name.as_bytes())) && self.word().is_ok()
    }

    /// Takes one of two words, and returns whether it is the second.
    pub(crate) fn either(&mut self, first: &str, second: &str) -> Step<bool> {
        if self.flag(first) { Ok(false) } else { ensure(self.flag(second), SYNTAX).map(|()| true) }
    }

    pub(crate) fn integer(&mut self) -> Step<i64> {
        integer(self.word()?).ok_or(NOT_INTEGER)
    }

    pub(crate) fn at_least(&mut self, least: i64, error: &'static str) -> Step<i64> {
        integer(self.word()?).filter(|it| *it >= least).ok_or(refused(error))
    }

    /// An optional last argument.
    pub(crate) fn count(mut self) -> Step<Option<i64>> {
        match self.rest.len() {
            0 => Ok(None),
            1 => self.at_least(0, "ERR value is out of range, must be positive").map(Some),
            _ => Err(wrong_arity(self.name)),
        }
    }

    pub(crate) fn float(&mut self) -> Step<f64> {
        float(self.word()?).ok_or(NOT_FLOAT)
    }

    pub(crate) fn database(&mut self) -> Step<i64> {
        Some(self.integer()?)
            .filter(|it| (0..DATABASE_COUNT).contains(it))
            .ok_or(refused("ERR DB index is out of range"))
    }

    /// A number, and so many keys.
    pub(crate) fn keys(&mut self) -> Step<&'a [Bytes]> {
        let count = self.at_least(1, "ERR numkeys should be greater than 0")?;
        self.rest.split_off(..count as usize).ok_or(SYNTAX)
    }

    pub(crate) fn pairs(self) -> Step<&'a [[Bytes; 2]]> {
        match self.rest.as_chunks() {
            (pairs @ [_, ..], []) => Ok(pairs),
            _ => Err(wrong_arity(self.name)),
        }
    }

    /// The instant that is so many units after `base_ms`.
    pub(crate) fn expiry(&mut self, least: i64, unit_ms: i64, base_ms: i64) -> Step<i64> {
        let count = Some(self.integer()?).filter(|it| *it >= least);
        let at = count.and_then(|it| it.checked_mul(unit_ms)?.checked_add(base_ms));
        at.ok_or_else(|| formatted(format!("ERR invalid expire time in '{}' command", self.name)))
    }

    /// Takes the last argument.
    pub(crate) fn last_timeout_ms(&mut self) -> Step<u64> {
        timeout_ms(self.rest.split_off_last().ok_or(SYNTAX)?)
    }

    pub(crate) fn end(self) -> Step {
        ensure(self.rest.is_empty(), SYNTAX)
    }
}

/// Only in its canonical form: no plus sign, space or leading zero.
pub(crate) fn integer(word: &[u8]) -> Option<i64> {
    matches!(word, b"0" | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]).then(|| parsed(word))?
}

pub(crate) fn float(word: &[u8]) -> Option<f64> {
    parsed(word).filter(|it: &f64| it.is_finite() || it.is_infinite() && !word.iter().any(u8::is_ascii_digit))
}

pub(crate) fn parsed<T: std::str::FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

pub(crate) fn timeout_ms(seconds: &[u8]) -> Step<u64> {
    let ms = float(seconds).map(|it| (it * 1000.0).ceil()).filter(|it| *it < i64::MAX as f64);
    let ms = ms.ok_or(refused("ERR timeout is not a float or is out of range"))?;
    ensure(ms >= 0.0, refused("ERR timeout is negative")).map(|()| ms as u64)
}

/// The indexes from `first` to `last`, where negative ones count from the end.
pub(crate) fn index_range(first: i64, last: i64, length: i64) -> Range<i64> {
    let [first, last] = [first, last].map(|it| if it < 0 { it + length } else { it });
    let start = first.clamp(0, length);
    start..last.saturating_add(1).clamp(start, length)
}
