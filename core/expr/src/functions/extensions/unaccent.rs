//! `unaccent`: the function, and the dictionary for text search.

use super::{Availability, Extension, Member};
use crate::functions::Scalar;
use crate::functions::arrays::text_of;
use crate::functions::extras::{plain, text};
use crate::functions::text_search::DICTIONARY;
use orrery_base::Result;
use orrery_text::{Dictionary, Lexized, unaccent::unaccent};
use orrery_types::SqlType::Text;
use orrery_types::catalog::CatalogFormat;
use orrery_types::datum::Datum;

pub(super) static EXTENSION: Extension = Extension {
    availability: Availability::Created(CatalogFormat::V4),
    members: &[Member::Dictionary("unaccent")],
    scalars: &[ENTRIES],
    ..Extension::new("unaccent", "1.1", "a function and a text search dictionary that remove accents")
};

fn through_dictionary(values: &[Datum]) -> Result<Datum> {
    Ok(match Dictionary::read(text_of(&values[0])?)?.lexize(text_of(&values[1])?) {
        Lexized::Unknown | Lexized::StopWord => values[1].clone(),
        Lexized::Lexeme(lexeme) => text(lexeme),
        Lexized::Filtered(lexeme) => text(lexeme),
    })
}

/// Immutable, unlike PostgreSQL's, since no file can change the rules.
static ENTRIES: &[Scalar] = &[
    plain!("unaccent", [Text] => Text, |values| Ok(text(unaccent(text_of(&values[0])?)))),
    plain!("unaccent", [DICTIONARY, Text] => Text, through_dictionary),
];
