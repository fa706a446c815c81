//! The case of letters under a locale. The standard library has Unicode's full mappings; the others are derived from those.

use crate::catalog::locale::CaseMapping::{self, Ascii, Full, Icu, IcuTurkic, Libc, LibcTurkic, Simple};

/// Unicode's simple mapping.
pub fn lower_char(c: char) -> char {
    c.to_lowercase().next().unwrap_or(c)
}

/// Unicode's simple mapping: a letter stays if its capital has several characters.
pub fn upper_char(c: char) -> char {
    let mut mapped = c.to_uppercase();
    if mapped.len() == 1 { mapped.next() } else { capital_with_iota(c) }.unwrap_or(c)
}

impl CaseMapping {
    pub fn lower(self, text: &str) -> String {
        match self {
            LibcTurkic => Libc.lower(&text.replace('I', "ı")),
            IcuTurkic => Icu.lower(&text.replace("I\u{307}", "i").replace('İ', "i").replace('I', "ı")),
            Full | Icu => text.to_lowercase(),
            Simple | Libc if !text.is_ascii() => text.chars().map(lower_char).collect(),
            Ascii | Simple | Libc => text.to_ascii_lowercase(),
        }
    }

    pub fn upper(self, text: &str) -> String {
        match self {
            LibcTurkic => Libc.upper(&text.replace('i', "İ")),
            IcuTurkic => Icu.upper(&text.replace('i', "İ")),
            Full | Icu => text.to_uppercase(),
            Simple | Libc if !text.is_ascii() => text.chars().map(upper_char).collect(),
            Ascii | Simple | Libc => text.to_ascii_uppercase(),
        }
    }

    /// The same for all texts that differ only in case.
    pub fn fold(self, text: &str) -> String {
        if matches!(self, Ascii | Libc | LibcTurkic) {
            return self.lower(text);
        }
        let mut folded = String::with_capacity(text.len());
        for c in text.chars() {
            match (self, c) {
                (_, 'ı') | (IcuTurkic, 'I') => folded.push('ı'),
                (IcuTurkic, 'İ') => folded.push('i'),
                (Simple, 'İ') => folded.push(c),
                // Cherokee folds to its capitals, which Unicode had first.
                (_, '\u{13A0}'..='\u{13FD}' | '\u{AB70}'..='\u{ABBF}') => folded.push(upper_char(c)),
                // The way through the capitals joins `ς` with `σ`, and `ß` with `ss`.
                (Simple, _) => folded.push(lower_char(upper_char(c))),
                _ => folded.extend(c.to_lowercase().flat_map(char::to_uppercase).map(lower_char)),
            }
        }
        folded
    }

    /// Each word begins with a capital, and goes on in lower case.
    pub fn capitalize(self, mut text: &str) -> String {
        let mut capitalized = String::with_capacity(text.len());
        while let Some(first) = text.chars().next() {
            let (word, rest) = text.split_at(self.word_length(text));
            capitalized.push_str(&self.title(first));
            // The whole word is lowered, because a sigma is final only after a letter.
            let skipped = self.lower(&word[..first.len_utf8()]).chars().count();
            capitalized.extend(self.lower(word).chars().skip(skipped));
            text = rest;
        }
        capitalized
    }

    /// The bytes up to and with the first character that is no part of a word.
    fn word_length(self, text: &str) -> usize {
        let ends_word = |&(at, c): &(usize, char)| match (self, c) {
            (Ascii, _) => !c.is_ascii_alphanumeric(),
            // ICU's words go on over underscores, combining accents, and some marks between letters (UAX #29).
            (Icu | IcuTurkic, '_' | '\u{300}'..='\u{36F}') => at == 0,
            (Icu | IcuTurkic, '\'' | '‘' | '’' | '.' | ':' | '·') => {
                !text[..at].ends_with(char::is_alphabetic)
                    || !text[at + c.len_utf8()..].starts_with(char::is_alphabetic)
            }
            _ => !c.is_alphanumeric(),
        };
        text.char_indices().find(ends_word).map_or(text.len(), |(at, c)| at + c.len_utf8())
    }

    /// A letter at the start of a word. Only the full mappings tell titlecase from upper case.
    fn title(self, c: char) -> String {
        let upper = self.upper(c.encode_utf8(&mut [0; 4]));
        if c.is_ascii() || !matches!(self, Full | Icu | IcuTurkic) {
            return upper;
        }
        match c {
            'Ǆ'..='ǆ' => 'ǅ'.into(),
            'Ǉ'..='ǉ' => 'ǈ'.into(),
            'Ǌ'..='ǌ' => 'ǋ'.into(),
            'Ǳ'..='ǳ' => 'ǲ'.into(),
            'ŉ' => upper,
            // Georgian has capitals only for whole words.
            '\u{10D0}'..='\u{10FF}' => c.into(),
            _ if let Some(capital) = capital_with_iota(c) => capital.into(),
            _ => {
                // Of several capitals only the first stays one, and an iota goes back below its vowel.
                let (first, rest) = upper.split_at(upper.ceil_char_boundary(1));
                first.to_owned() + &rest.to_lowercase().replace('ι', "\u{345}")
            }
        }
    }
}

/// The capital of a Greek vowel with an iota below, where that is one character.
fn capital_with_iota(c: char) -> Option<char> {
    match c {
        // Eight small letters alternate with their eight capitals.
        'ᾀ'..='ᾯ' => char::from_u32(u32::from(c) | 8),
        'ᾳ' | 'ᾼ' => Some('ᾼ'),
        'ῃ' | 'ῌ' => Some('ῌ'),
        'ῳ' | 'ῼ' => Some('ῼ'),
        _ => None,
    }
}
