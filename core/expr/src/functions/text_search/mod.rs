//! The functions and operators of text search, over [`orrery_text`].
//!
//! An argument of type `regconfig` or `regdictionary` arrives as a descriptor: the binder replaces the names of users' objects.

mod documents;
mod queries;
mod vectors;

pub use documents::{UNLIMITED_VECTOR, has_unlimited_form, uses_default_configuration};

use super::Scalar;
use super::sets::SetFunction;
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::text_backed::TextBacked;

pub const CONFIGURATION: SqlType = SqlType::TextBacked(TextBacked::Regconfig);
pub const DICTIONARY: SqlType = SqlType::TextBacked(TextBacked::Regdictionary);
pub const VECTOR: SqlType = SqlType::TextBacked(TextBacked::Tsvector);
pub const QUERY: SqlType = SqlType::TextBacked(TextBacked::Tsquery);

pub(super) fn entries() -> impl Iterator<Item = &'static Scalar> {
    [documents::ENTRIES, documents::WITH_DEFAULT, queries::ENTRIES, vectors::ENTRIES].into_iter().flatten()
}

pub(super) fn sets() -> impl Iterator<Item = &'static SetFunction> {
    documents::SETS.iter().chain(vectors::SETS)
}

/// What was last read from an argument that is mostly the same for all rows.
pub(super) struct Cached<T>(Option<(String, T)>);

impl<T> Cached<T> {
    pub(super) const EMPTY: Cached<T> = Cached(None);

    pub(super) fn get(&mut self, text: &str, read: fn(&str) -> Result<T>) -> Result<&T> {
        let entry = match self.0.take() {
            Some(known) if known.0 == text => known,
            _ => (text.to_owned(), read(text)?),
        };
        Ok(&self.0.insert(entry).1)
    }
}
