//! What users define about the handling of text: collations, and the configurations and dictionaries of text search. Each kind has its own
//! space of names.

use super::Catalog;
use crate::names;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextKind {
    Configuration,
    Dictionary,
    Collation,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextObject {
    pub id: u32,
    /// As it is stored.
    pub name: String,
    pub kind: TextKind,
    /// As in its CREATE statement.
    pub options: Vec<(String, String)>,
    /// Of a configuration: the dictionaries for each kind of token, by its number.
    pub mappings: BTreeMap<u8, Vec<DictionaryRef>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DictionaryRef {
    BuiltIn(String),
    User(u32),
}

impl TextKind {
    /// The places are part of the file format.
    pub const ALL: [TextKind; 3] = [TextKind::Configuration, TextKind::Dictionary, TextKind::Collation];

    pub fn words(self) -> &'static str {
        ["text search configuration", "text search dictionary", "collation"][self as usize]
    }

    /// The command tags of CREATE, ALTER and DROP.
    pub fn tags(self) -> [&'static str; 3] {
        match self {
            TextKind::Configuration => [
                "CREATE TEXT SEARCH CONFIGURATION",
                "ALTER TEXT SEARCH CONFIGURATION",
                "DROP TEXT SEARCH CONFIGURATION",
            ],
            TextKind::Dictionary => [
                "CREATE TEXT SEARCH DICTIONARY",
                "ALTER TEXT SEARCH DICTIONARY",
                "DROP TEXT SEARCH DICTIONARY",
            ],
            TextKind::Collation => ["CREATE COLLATION", "ALTER COLLATION", "DROP COLLATION"],
        }
    }
}

impl TextObject {
    /// Without an id yet.
    pub fn new(kind: TextKind, name: &str, options: &[(&str, &str)]) -> TextObject {
        let options = options.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
        TextObject { id: 0, name: name.to_owned(), kind, options, mappings: BTreeMap::new() }
    }

    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.iter().find(|it| it.0 == name).map(|it| it.1.as_str())
    }
}

impl Catalog {
    pub fn text_objects_of(&self, kind: TextKind) -> impl Iterator<Item = &Arc<TextObject>> {
        self.text_objects.values().filter(move |it| it.kind == kind)
    }

    /// A user's collation. Columns name it without its schema, so no two have one name.
    pub fn collation(&self, name: &str) -> Option<&Arc<TextObject>> {
        self.text_objects_of(TextKind::Collation).find(|it| names::last(&it.name) == name)
    }
}
