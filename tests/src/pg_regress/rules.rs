//! Which statements are counted: all that give a table, but for those that need what no other database has. A statement that names
//! something needs what its making needed: a function in C, a table with a column of lines, a table with such a trigger.

use std::collections::BTreeMap;

/// What the names that a file made need.
#[derive(Default)]
pub struct Needs(BTreeMap<String, Need>);

struct Need {
    reason: &'static str,
    /// A function's name means it only where it is called, or made a part of something.
    is_function: bool,
}

impl Needs {
    /// Why a statement is not counted; `None`: it is. Remembers what it makes.
    pub fn reason(&mut self, sql: &str) -> Option<&'static str> {
        let text = sql.to_ascii_lowercase();
        let words = words(&text);
        let makes_parts =
            words.starts_with(&["create", "aggregate"]) || words.starts_with(&["create", "operator"]);
        let calls = |name: &str| {
            text.match_indices(name).any(|(at, _)| {
                let before = text[..at].chars().next_back();
                let is_whole = before.is_none_or(|it| !it.is_alphanumeric() && it != '_');
                is_whole && text[at + name.len()..].trim_start().starts_with('(')
            })
        };
        let named = words.iter().find_map(|word| {
            let (name, need) = self.0.get_key_value(*word)?;
            (!need.is_function || makes_parts || calls(name)).then_some(need.reason)
        });
        let reason = reason(sql).or(named);
        if let Some((name, is_function)) = changed(&words) {
            match reason.filter(|_| words[0] != "drop") {
                Some(reason) => self.0.insert(name.to_owned(), Need { reason, is_function }),
                None if words[0] == "alter" => None,
                None => self.0.remove(name),
            };
        }
        reason
    }
}

/// What a statement makes, changes or drops, and whether that is a function. Of a trigger it is the table.
fn changed<'w>(words: &[&'w str]) -> Option<(&'w str, bool)> {
    const BESIDE: [&str; 13] = [
        "or",
        "replace",
        "temp",
        "temporary",
        "unlogged",
        "local",
        "global",
        "materialized",
        "recursive",
        "if",
        "not",
        "exists",
        "only",
    ];
    let (first, rest) = words.split_first()?;
    let mut rest = rest.iter().copied().filter(|word| !BESIDE.contains(word));
    let kind = rest.next().filter(|_| matches!(*first, "create" | "alter" | "drop"))?;
    match kind {
        "table" | "view" | "type" | "domain" => Some((rest.next()?, false)),
        "function" | "procedure" | "aggregate" => Some((rest.next()?, true)),
        "trigger" => Some((rest.skip_while(|word| *word != "on").nth(1)?, false)),
        _ => None,
    }
}

fn words(text: &str) -> Vec<&str> {
    text.split(|it: char| !(it.is_alphanumeric() || it == '_')).filter(|it| !it.is_empty()).collect()
}

/// What a statement needs by itself.
fn reason(sql: &str) -> Option<&'static str> {
    let text = sql.to_ascii_lowercase();
    let words = words(&text);
    let has = |word: &str| words.contains(&word);
    let first = words.first().copied().unwrap_or_default();
    if text.starts_with('\\') || text.contains("\\g") {
        return Some("a command of psql's");
    }
    if has("language") && (has("c") || has("internal")) || text.contains("regresslib") {
        return Some("a C function");
    }
    // In JSON_TABLE, PATH is a keyword.
    if has("lseg") || has("line") || has("path") && !has("json_table") {
        return Some("a line or a path");
    }
    if has("lc_messages") {
        return Some("the language of messages");
    }
    if first == "explain" {
        return Some("the text of another planner's plan");
    }
    None
}

#[cfg(test)]
mod tests {
    use super::{Needs, reason};

    #[test]
    fn what_no_other_database_has_is_not_counted() {
        assert_eq!(reason("SELECT 1"), None);
        assert_eq!(reason("\\d t"), Some("a command of psql's"));
        assert_eq!(reason("CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS ''"), None);
        assert_eq!(reason("SELECT '(1,2)'::point"), None);
        assert_eq!(reason("SELECT '(1,2)'::path"), Some("a line or a path"));
        assert_eq!(reason("SELECT * FROM JSON_TABLE(j, '$' COLUMNS (a int PATH '$'))"), None);
        assert_eq!(reason("SELECT pathless FROM t"), None);
        assert_eq!(reason("EXPLAIN SELECT 1"), Some("the text of another planner's plan"));
    }

    #[test]
    fn what_is_made_of_it_is_not_counted_either() {
        let mut needs = Needs::default();
        for (sql, expected) in [
            ("CREATE FUNCTION grow(int) RETURNS int LANGUAGE c AS ''", Some("a C function")),
            ("SELECT grow(1)", Some("a C function")),
            ("SELECT grow FROM t", None),
            ("CREATE AGGREGATE total (int) (sfunc = grow, stype = int)", Some("a C function")),
            ("SELECT total(a) FROM t", Some("a C function")),
            (
                "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW EXECUTE PROCEDURE grow()",
                Some("a C function"),
            ),
            ("SELECT * FROM t", Some("a C function")),
            ("DROP TRIGGER g ON t", Some("a C function")),
            ("SELECT * FROM t", None),
            ("CREATE TEMP TABLE places (at line)", Some("a line or a path")),
            ("TABLE places", Some("a line or a path")),
            ("DROP TABLE IF EXISTS places", Some("a line or a path")),
            ("CREATE TABLE places (at text)", None),
            ("TABLE places", None),
        ] {
            assert_eq!(needs.reason(sql), expected, "{sql}");
        }
    }
}
