//! Command tags that only a statement's words tell: `ALTER INDEX` and `ALTER TABLE` may mean the same change.

use super::parser::Parser;

const TAGS: &[&str] = &[
    "ALTER DATABASE",
    "ALTER LANGUAGE",
    "CREATE LANGUAGE",
    "DROP EVENT TRIGGER",
    "ALTER STATISTICS",
    "ALTER TABLESPACE",
    "CLUSTER",
    "CREATE STATISTICS",
    "CREATE TABLESPACE",
    "DROP STATISTICS",
    "DROP TABLESPACE",
    "ALTER AGGREGATE",
    "ALTER DOMAIN",
    "ALTER FUNCTION",
    "ALTER INDEX",
    "ALTER LARGE OBJECT",
    "ALTER MATERIALIZED VIEW",
    "ALTER OPERATOR",
    "ALTER PROCEDURE",
    "ALTER PROPERTY GRAPH",
    "ALTER ROUTINE",
    "ALTER SEQUENCE",
    "ALTER TABLE",
    "ALTER TYPE",
    "ALTER VIEW",
    "CREATE CAST",
    "CREATE PROPERTY GRAPH",
    "DROP AGGREGATE",
    "DROP CAST",
    "DROP MATERIALIZED VIEW",
    "DROP OPERATOR",
    "DROP PROPERTY GRAPH",
    "DROP ROUTINE",
];

/// The tag of a statement that begins with such words.
pub fn written_tag(text: &str) -> Option<&'static str> {
    let mut parser = Parser::new(text);
    let verb = parser.take().ok()?;
    for word in ["or", "replace", "temp", "temporary"] {
        parser.accept(word).ok()?;
    }
    let mut is_at = |(place, word): (usize, &str)| match place {
        0 => parser.slice(verb).eq_ignore_ascii_case(word),
        _ => parser.is_word_at(place - 1, word).unwrap_or(false),
    };
    TAGS.iter().copied().find(|tag| tag.split(' ').enumerate().all(&mut is_at))
}
