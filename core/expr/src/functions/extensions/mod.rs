//! Functions and operators that exist only after CREATE EXTENSION. They are kept apart from the others, so that in a database without
//! the extension they make no call ambiguous and compete with no user's function.

pub mod citext;
pub mod hstore;
pub mod time_series;
mod trigrams;
pub mod vectors;

use super::extras::{plain, text};
use super::text_search::DICTIONARY;
use super::{Scalar, arrays::text_of};
use orrery_base::Result;
use orrery_text::{Dictionary, Lexized, unaccent::unaccent};
use orrery_types::SqlType::Text;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// An extension's name, and one of its functions.
type Entry = (&'static str, &'static Scalar);

/// In an order that does not change while the program runs.
pub fn all() -> impl Iterator<Item = Entry> {
    let tables = [
        ("citext", citext::ENTRIES),
        ("hstore", hstore::ENTRIES),
        ("pg_trgm", trigrams::ENTRIES),
        ("unaccent", UNACCENT),
    ];
    let tables = tables.into_iter().chain(vectors::ENTRIES.map(|entries| ("vector", entries)));
    tables.flat_map(|(extension, entries)| entries.iter().map(move |function| (extension, function)))
}

/// The overloads of a function or operator.
pub fn scalars(name: &str) -> &'static [Entry] {
    static INDEX: LazyLock<BTreeMap<&str, Vec<Entry>>> = LazyLock::new(|| {
        let mut index: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (extension, function) in all() {
            index.entry(function.name).or_default().push((extension, function));
        }
        index
    });
    INDEX.get(name).map_or(&[], Vec::as_slice)
}

/// Whether only extensions have functions of this name.
pub(super) fn own_name(name: &str) -> bool {
    !scalars(name).is_empty() && super::scalars(name).is_empty()
        || name == "populate_record"
        || hstore::SETS.iter().any(|it| it.signature.name == name)
}

fn through_dictionary(values: &[Datum]) -> Result<Datum> {
    Ok(match Dictionary::read(text_of(&values[0])?)?.lexize(text_of(&values[1])?) {
        Lexized::Unknown | Lexized::StopWord => values[1].clone(),
        Lexized::Lexeme(lexeme) => text(lexeme),
        Lexized::Filtered(lexeme) => text(lexeme),
    })
}

/// Immutable, unlike PostgreSQL's, since no file can change the rules.
static UNACCENT: &[Scalar] = &[
    plain!("unaccent", [Text] => Text, |values| Ok(text(unaccent(text_of(&values[0])?)))),
    plain!("unaccent", [DICTIONARY, Text] => Text, through_dictionary),
];
