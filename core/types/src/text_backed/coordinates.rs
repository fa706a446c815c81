//! Reads and writes the numbers in the texts of geometric values and cubes.

use super::invalid_input;
use crate::SqlType;
use crate::datum::Datum;
use crate::text::{self, FormatSettings};
use orrery_base::{Error, Result, SqlState};

/// Takes numbers and punctuation from the front of a text, with the blanks around them.
pub(super) struct Scanner<'a> {
    type_name: &'static str,
    text: &'a str,
    pub(super) rest: &'a str,
}

impl<'a> Scanner<'a> {
    /// Errors: 22P02 if `read` leaves something over.
    pub(super) fn read_all<T>(
        type_name: &'static str,
        text: &'a str,
        read: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let mut scanner = Scanner { type_name, text, rest: text.trim_ascii_start() };
        let value = read(&mut scanner)?;
        if scanner.rest.is_empty() { Ok(value) } else { Err(scanner.invalid()) }
    }

    pub(super) fn invalid(&self) -> Error {
        invalid_input(self.type_name, self.text)
    }

    pub(super) fn accept(&mut self, mark: char) -> bool {
        let Some(rest) = self.rest.strip_prefix(mark) else { return false };
        self.rest = rest.trim_ascii_start();
        true
    }

    pub(super) fn expect(&mut self, mark: char) -> Result<()> {
        if self.accept(mark) { Ok(()) } else { Err(self.invalid()) }
    }

    /// Errors: 22P02, 22003.
    pub(super) fn number(&mut self) -> Result<f64> {
        let length = self.rest.bytes().take_while(|byte| is_in_number(char::from(*byte))).count();
        let (digits, rest) = self.rest.split_at(length);
        self.rest = rest.trim_ascii_start();
        if let Ok(number) = digits.parse::<f64>()
            && number.is_normal()
        {
            return Ok(number);
        }
        // A zero or an infinity may stand for a number that is out of range.
        match text::parse(digits, SqlType::Float8) {
            Ok(Datum::Float8(number)) => Ok(number),
            Err(error) if error.code() == SqlState::NUMERIC_VALUE_OUT_OF_RANGE => Err(error),
            _ => Err(self.invalid()),
        }
    }
}

/// The shortest text that is read as the same number.
pub(super) fn exact(number: f64) -> String {
    text::format(&Datum::Float8(number), SqlType::Float8, FormatSettings::default())
}

/// A stored text with as many digits as `extra_float_digits` asks for.
pub(super) fn rounded(stored: &str, settings: FormatSettings) -> String {
    let mut shown = String::new();
    for piece in stored.split_inclusive(|c| !is_in_number(c)) {
        let digits = piece.trim_end_matches(|c| !is_in_number(c));
        if let Ok(number) = digits.parse() {
            text::format_into(&mut shown, &Datum::Float8(number), SqlType::Float8, settings);
        }
        shown.push_str(&piece[digits.len()..]);
    }
    shown
}

fn is_in_number(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.')
}
