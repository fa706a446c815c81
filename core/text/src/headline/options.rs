//! The options of `ts_headline`: `MaxWords=10, StartSel="<em>"`.

use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

pub struct Options {
    pub(super) start: String,
    pub(super) stop: String,
    pub(super) delimiter: String,
    pub(super) min_words: i64,
    pub(super) max_words: i64,
    pub(super) short_word_bytes: i64,
    pub(super) max_fragments: i64,
    pub(super) shows_all: bool,
}

impl Options {
    /// Errors: 42601, 22023, 22P02.
    pub fn parse(text: &str) -> Result<Options> {
        let [start, stop, delimiter] = ["<b>", "</b>", " ... "].map(str::to_owned);
        let mut options = Options {
            start,
            stop,
            delimiter,
            min_words: 15,
            max_words: 35,
            short_word_bytes: 3,
            max_fragments: 0,
            shows_all: false,
        };
        let malformed =
            || Error::new(SqlState::SYNTAX_ERROR, format!("invalid parameter list format: \"{text}\""));
        let mut rest = text.trim_start_matches(is_separator);
        while !rest.is_empty() {
            let (name, after) = rest.split_once('=').ok_or_else(malformed)?;
            let (value, after) = read_value(after.trim_start()).ok_or_else(malformed)?;
            options.set(name.trim_end().trim_matches('"'), value)?;
            rest = after.trim_start_matches(is_separator);
        }
        let problem = match &options {
            it if it.shows_all => return Ok(options),
            it if it.min_words >= it.max_words => "MinWords should be less than MaxWords",
            it if it.min_words <= 0 => "MinWords should be positive",
            it if it.short_word_bytes < 0 => "ShortWord should be >= 0",
            it if it.max_fragments < 0 => "MaxFragments should be >= 0",
            _ => return Ok(options),
        };
        Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, problem))
    }

    fn set(&mut self, name: &str, value: String) -> Result<()> {
        let number = || match orrery_types::text::parse(&value, SqlType::Int4)? {
            Datum::Int4(number) => Ok(i64::from(number)),
            _ => Err(Error::internal("an integer was read as another type")),
        };
        match name.to_ascii_lowercase().as_str() {
            "startsel" => self.start = value,
            "stopsel" => self.stop = value,
            "fragmentdelimiter" => self.delimiter = value,
            "minwords" => self.min_words = number()?,
            "maxwords" => self.max_words = number()?,
            "shortword" => self.short_word_bytes = number()?,
            "maxfragments" => self.max_fragments = number()?,
            "highlightall" => {
                self.shows_all =
                    ["1", "on", "true", "t", "y", "yes"].iter().any(|it| it.eq_ignore_ascii_case(&value))
            }
            _ => {
                let message = format!("unrecognized headline parameter: \"{name}\"");
                return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
        }
        Ok(())
    }
}

fn is_separator(c: char) -> bool {
    c == ',' || c.is_whitespace()
}

/// A value and what follows it.
fn read_value(text: &str) -> Option<(String, &str)> {
    let mut chars = text[usize::from(text.starts_with("E'"))..].chars();
    let quote @ ('"' | '\'') = chars.next()? else {
        let (value, rest) =
            text.split_at(text.len() - chars.as_str().trim_start_matches(|c| !is_separator(c)).len());
        return Some((value.to_owned(), rest));
    };
    let mut value = String::new();
    loop {
        match chars.next()? {
            c if (c == quote || c == '\\' && quote == '\'') && chars.as_str().starts_with(c) => {
                value.extend(chars.next())
            }
            c if c == quote => return Some((value, chars.as_str())),
            c => value.push(c),
        }
    }
}
