//! The Snowball languages: their stemmers and stop words. Stems are stored in rows and indexes, so both crates are pinned.

use frostem::Algorithm as Current;
use rust_stemmers::Algorithm as Classic;
use std::borrow::Cow;
use std::sync::OnceLock;

pub struct Language {
    pub name: &'static str,
    stemmer: Stemmer,
    /// One a line, sorted.
    stop_text: &'static str,
    /// Each after its [`sort_prefix`].
    stop_words: OnceLock<Vec<(u64, &'static str)>>,
}

/// PostgreSQL 15's release of Snowball is between those of the two crates. A language uses the one that agrees with it best.
enum Stemmer {
    Classic(Classic),
    Current(Current),
}

const fn language(name: &'static str, stemmer: Stemmer, stop_text: &'static str) -> Language {
    Language { name, stemmer, stop_text, stop_words: OnceLock::new() }
}

macro_rules! stop_words {
    ($code:literal) => {
        include_str!(concat!("../stop_words/", $code, ".txt"))
    };
}

pub static LANGUAGES: [Language; 28] = [
    language("arabic", Stemmer::Classic(Classic::Arabic), ""),
    language("armenian", Stemmer::Current(Current::Armenian), ""),
    language("basque", Stemmer::Current(Current::Basque), ""),
    language("catalan", Stemmer::Current(Current::Catalan), ""),
    language("danish", Stemmer::Classic(Classic::Danish), stop_words!("da")),
    language("dutch", Stemmer::Classic(Classic::Dutch), stop_words!("nl")),
    language("english", Stemmer::Classic(Classic::English), stop_words!("en")),
    language("finnish", Stemmer::Classic(Classic::Finnish), stop_words!("fi")),
    language("french", Stemmer::Classic(Classic::French), stop_words!("fr")),
    language("german", Stemmer::Classic(Classic::German), stop_words!("de")),
    language("greek", Stemmer::Current(Current::Greek), ""),
    language("hindi", Stemmer::Current(Current::Hindi), ""),
    language("hungarian", Stemmer::Classic(Classic::Hungarian), stop_words!("hu")),
    language("indonesian", Stemmer::Current(Current::Indonesian), ""),
    language("irish", Stemmer::Current(Current::Irish), ""),
    language("italian", Stemmer::Classic(Classic::Italian), stop_words!("it")),
    language("lithuanian", Stemmer::Current(Current::Lithuanian), ""),
    language("nepali", Stemmer::Current(Current::Nepali), stop_words!("ne")),
    language("norwegian", Stemmer::Classic(Classic::Norwegian), stop_words!("no")),
    language("portuguese", Stemmer::Classic(Classic::Portuguese), stop_words!("pt")),
    language("romanian", Stemmer::Classic(Classic::Romanian), ""),
    language("russian", Stemmer::Current(Current::Russian), stop_words!("ru")),
    language("serbian", Stemmer::Current(Current::Serbian), ""),
    language("spanish", Stemmer::Classic(Classic::Spanish), stop_words!("es")),
    language("swedish", Stemmer::Classic(Classic::Swedish), stop_words!("sv")),
    language("tamil", Stemmer::Classic(Classic::Tamil), ""),
    language("turkish", Stemmer::Classic(Classic::Turkish), stop_words!("tr")),
    language("yiddish", Stemmer::Current(Current::Yiddish), ""),
];

impl Language {
    pub fn named(name: &str) -> Option<&'static Language> {
        LANGUAGES.iter().find(|it| it.name == name)
    }

    pub fn has_stop_words(&self) -> bool {
        !self.stop_text.is_empty()
    }

    pub(crate) fn is_stop_word(&self, word: &str) -> bool {
        let all =
            self.stop_words.get_or_init(|| self.stop_text.lines().map(|it| (sort_prefix(it), it)).collect());
        all.binary_search(&(sort_prefix(word), word)).is_ok()
    }

    /// The word is in lower case.
    pub(crate) fn stem<'a>(&self, word: &'a str) -> Cow<'a, str> {
        match self.stemmer {
            Stemmer::Classic(algorithm) => rust_stemmers::Stemmer::create(algorithm).stem(word),
            Stemmer::Current(algorithm) => frostem::Stemmer::new(algorithm).stem(word),
        }
    }
}

/// A word's first eight bytes as a number, which decides most comparisons.
pub(crate) fn sort_prefix(word: &str) -> u64 {
    word.bytes().zip((0..8).rev()).fold(0, |prefix, (byte, place)| prefix | u64::from(byte) << (8 * place))
}
