//! The case of letters under a locale.

use crate::catalog::locale::CaseMapping;

/// Unicode's simple mapping.
pub fn lower_char(c: char) -> char {
    c.to_lowercase().next().unwrap_or(c)
}

/// Unicode's simple mapping: a letter stays if its capital has several characters.
pub fn upper_char(c: char) -> char {
    let mut mapped = c.to_uppercase();
    if mapped.len() == 1 { mapped.next().unwrap_or(c) } else { c }
}

impl CaseMapping {
    pub fn lower(self, text: &str) -> String {
        match self {
            CaseMapping::Full => text.to_lowercase(),
            CaseMapping::Simple if !text.is_ascii() => text.chars().map(lower_char).collect(),
            CaseMapping::Ascii | CaseMapping::Simple => text.to_ascii_lowercase(),
        }
    }

    pub fn upper(self, text: &str) -> String {
        match self {
            CaseMapping::Full => text.to_uppercase(),
            CaseMapping::Simple if !text.is_ascii() => text.chars().map(upper_char).collect(),
            CaseMapping::Ascii | CaseMapping::Simple => text.to_ascii_uppercase(),
        }
    }

    /// The same for all texts that differ only in case.
    pub fn fold(self, text: &str) -> String {
        // The way through the capitals joins `ς` with `σ`, and `ß` with `ss`. The dotless `ı` must not join `i`.
        let folded = |part: &str| self.upper(&self.lower(part)).chars().map(lower_char).collect::<String>();
        match self {
            CaseMapping::Ascii => self.lower(text),
            CaseMapping::Simple | CaseMapping::Full => Vec::from_iter(text.split('ı').map(folded)).join("ı"),
        }
    }

    /// Each word begins with a capital, and goes on in lower case.
    pub fn capitalize(self, text: &str) -> String {
        let ends_word = |c: char| !c.is_alphanumeric() || self == CaseMapping::Ascii && !c.is_ascii();
        let mut capitalized = String::with_capacity(text.len());
        for word in text.split_inclusive(ends_word) {
            let (first, rest) = word.split_at(word.ceil_char_boundary(1));
            // A capital may have several characters, of which only the first stays one.
            let word = self.upper(first) + rest;
            let (first, rest) = word.split_at(word.ceil_char_boundary(1));
            capitalized.extend([first, &self.lower(rest)]);
        }
        capitalized
    }
}
