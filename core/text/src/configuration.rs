//! Dictionaries turn a token into a lexeme; a configuration says which of them see each kind of token.
//!
//! Both are read from a *descriptor*: the name of a built-in one, or the text that `descriptor` writes for a user's. The binder puts
//! that into the plan.

use crate::language::Language;
use crate::parser::{self, KINDS, Kind};
use crate::unaccent::unaccent;
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::text_backed::lowercase;
use orrery_types::text_backed::tsvector::LEXEME_BYTES_MAX;
use std::borrow::Cow;

/// A longer token is no word of any language.
const STEMMED_BYTES_MAX: usize = 1000;

#[derive(Clone, Copy)]
pub enum Dictionary {
    /// The templates `simple` and `snowball`. Unless it `accepts` them, it leaves all but stop words to the next dictionary.
    Words {
        stemmer: Option<&'static Language>,
        stop_words: Option<&'static Language>,
        accepts: bool,
    },
    Unaccent,
}

/// What a dictionary makes of a token.
pub enum Lexized<'a> {
    Unknown,
    StopWord,
    Lexeme(Cow<'a, str>),
    /// The next dictionary gets this in its place.
    Filtered(String),
}

impl Dictionary {
    const SIMPLE: Dictionary = Dictionary::of(None);

    const fn of(language: Option<&'static Language>) -> Dictionary {
        Dictionary::Words { stemmer: language, stop_words: language, accepts: true }
    }

    /// Errors: 42704.
    pub fn read(descriptor: &str) -> Result<Dictionary> {
        if let Some((stemmer, (stop_words, accepts))) =
            descriptor.split_once('/').and_then(|it| Some((it.0, it.1.split_once('/')?)))
        {
            let (stemmer, stop_words) = (Language::named(stemmer), Language::named(stop_words));
            return Ok(Dictionary::Words { stemmer, stop_words, accepts: accepts == "true" });
        }
        match (descriptor, descriptor.strip_suffix("_stem").and_then(Language::named)) {
            ("unaccent", _) => Ok(Dictionary::Unaccent),
            ("simple", language) | (_, language @ Some(_)) => Ok(Dictionary::of(language)),
            _ => Err(undefined("dictionary", descriptor)),
        }
    }

    pub fn descriptor(&self) -> String {
        let Dictionary::Words { stemmer, stop_words, accepts } = self else { return "unaccent".to_owned() };
        let [stemmer, stop_words] = [stemmer, stop_words].map(|it| it.map_or("", |it| it.name));
        format!("{stemmer}/{stop_words}/{accepts}")
    }

    pub fn lexize<'a>(&self, token: &'a str) -> Lexized<'a> {
        let Dictionary::Words { stemmer, stop_words, accepts } = self else {
            let plain = unaccent(token);
            return if plain == token { Lexized::Unknown } else { Lexized::Filtered(plain.into_owned()) };
        };
        let word = lowercase(token);
        if word.is_empty() || stop_words.is_some_and(|it| it.is_stop_word(&word)) {
            return Lexized::StopWord;
        }
        match (stemmer.filter(|_| token.len() <= STEMMED_BYTES_MAX), word) {
            _ if !accepts => Lexized::Unknown,
            (None, word) => Lexized::Lexeme(word),
            (Some(language), word) => Lexized::Lexeme(match language.stem(&word) {
                Cow::Owned(stem) if !stem.is_empty() => stem.into(),
                Cow::Borrowed(stem) if !stem.is_empty() && stem.len() < word.len() => stem.to_owned().into(),
                _ => word,
            }),
        }
    }
}

/// Kinds of tokens, as a bit for each, with a dictionary that sees them. Earlier dictionaries are asked first.
pub struct Configuration(Vec<(u32, Dictionary)>);

const ASCII_WORDS: u32 = Kind::AsciiWord.bit() | Kind::AsciiCompound.bit() | Kind::AsciiPart.bit();
const OTHER_WORDS: u32 = Kind::Word.bit() | Kind::Compound.bit() | Kind::Part.bit();
const NOT_INDEXED: u32 = Kind::Blank.bit() | Kind::Tag.bit() | Kind::Protocol.bit() | Kind::Entity.bit();

impl Configuration {
    /// From the chain of dictionaries of each kind of token.
    pub fn new(chains: impl IntoIterator<Item = (Kind, Vec<Dictionary>)>) -> Configuration {
        let mut steps = std::collections::BTreeMap::new();
        for (kind, chain) in chains {
            for (place, dictionary) in chain.into_iter().enumerate() {
                steps.entry((place, dictionary.descriptor())).or_insert((0, dictionary)).0 |= kind.bit();
            }
        }
        Configuration(steps.into_values().collect())
    }

    /// Errors: 42704.
    pub fn read(descriptor: &str) -> Result<Configuration> {
        let missing = || undefined("configuration", descriptor);
        if let Some(steps) = descriptor.strip_prefix('=') {
            let step = |text: &str| {
                let (kinds, dictionary) = text.split_once(':')?;
                Some((kinds.parse().ok()?, Dictionary::read(dictionary).ok()?))
            };
            return steps
                .split_whitespace()
                .map(step)
                .collect::<Option<_>>()
                .map(Configuration)
                .ok_or_else(missing);
        }
        if descriptor == "simple" {
            return Ok(Configuration(vec![(!NOT_INDEXED, Dictionary::SIMPLE)]));
        }
        let own = Some(Language::named(descriptor).ok_or_else(missing)?);
        let of_ascii =
            if matches!(descriptor, "hindi" | "russian") { Language::named("english") } else { own };
        Ok(Configuration(vec![
            (ASCII_WORDS, Dictionary::of(of_ascii)),
            (OTHER_WORDS, Dictionary::of(own)),
            (!(NOT_INDEXED | ASCII_WORDS | OTHER_WORDS), Dictionary::SIMPLE),
        ]))
    }

    pub fn descriptor(&self) -> String {
        let steps: Vec<String> =
            self.0.iter().map(|(kinds, it)| format!("{kinds}:{}", it.descriptor())).collect();
        format!("={}", steps.join(" "))
    }

    /// Each kind of token with each of its dictionaries.
    pub fn mappings(&self) -> impl Iterator<Item = (Kind, &Dictionary)> {
        KINDS.iter().flat_map(|it| self.chain(it.0).map(|dictionary| (it.0, dictionary)))
    }

    fn chain(&self, kind: Kind) -> impl Iterator<Item = &Dictionary> {
        self.0.iter().filter(move |it| it.0 & kind.bit() != 0).map(|it| &it.1)
    }

    /// The answer of the first dictionary that knows the token.
    pub(crate) fn lexize<'a>(&self, kind: Kind, token: &'a str) -> Lexized<'a> {
        let mut filtered: Option<String> = None;
        for dictionary in self.chain(kind).filter(|_| token.len() <= LEXEME_BYTES_MAX) {
            let answer = match filtered.as_ref().map(|it| dictionary.lexize(it)) {
                None => dictionary.lexize(token),
                Some(Lexized::Lexeme(lexeme)) => Lexized::Lexeme(lexeme.into_owned().into()),
                Some(Lexized::StopWord) => Lexized::StopWord,
                Some(Lexized::Unknown | Lexized::Filtered(_)) => Lexized::Unknown,
            };
            match answer {
                Lexized::Unknown => {}
                Lexized::Filtered(text) => filtered = Some(text),
                Lexized::Lexeme(lexeme) if lexeme.len() > LEXEME_BYTES_MAX => break,
                known => return known,
            }
        }
        Lexized::Unknown
    }

    /// Gives each lexeme of a text with its word's number, and returns the number of words. Stop words count.
    pub(crate) fn lexemes<'a>(
        &self,
        text: &'a str,
        governor: &Governor,
        each: &mut dyn FnMut(Cow<'a, str>, usize) -> Result<()>,
    ) -> Result<usize> {
        let mut count = 0;
        parser::tokens(text, governor, &mut |kind, token| {
            let answer = self.lexize(kind, token);
            count += usize::from(!matches!(answer, Lexized::Unknown));
            if let Lexized::Lexeme(lexeme) = answer { each(lexeme, count) } else { Ok(()) }
        })?;
        Ok(count)
    }
}

fn undefined(what: &str, name: &str) -> Error {
    Error::new(SqlState::UNDEFINED_OBJECT, format!("text search {what} \"{name}\" does not exist"))
}
