//! Command tags that only a statement's words tell: `ALTER INDEX` and `ALTER TABLE` may mean the same change.

use super::parser::Parser;

const TAGS: [&str; 16] = [
    "ALTER AGGREGATE",
    "ALTER DOMAIN",
    "ALTER FUNCTION",
    "ALTER INDEX",
    "ALTER MATERIALIZED VIEW",
    "ALTER OPERATOR",
    "ALTER PROCEDURE",
    "ALTER ROUTINE",
    "ALTER SEQUENCE",
    "ALTER TABLE",
    "ALTER TYPE",
    "ALTER VIEW",
    "DROP AGGREGATE",
    "DROP MATERIALIZED VIEW",
    "DROP OPERATOR",
    "DROP ROUTINE",
];

/// The tag of a statement that begins with such words.
pub fn written_tag(text: &str) -> Option<&'static str> {
    let mut parser = Parser::new(text);
    let mut is_at = |(place, word)| parser.is_word_at(place, word).unwrap_or(false);
    TAGS.into_iter().find(|tag| tag.split(' ').enumerate().all(&mut is_at))
}
