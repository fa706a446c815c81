//! Syntax colours for the line that is being typed.
//!
//! They are the terminal's own first eight colours, so they suit a light and a dark background alike.

use crate::split::{Context, Region};

const KEYWORD: &str = "\x1b[1;34m";
const STRING: &str = "\x1b[32m";
const NUMBER: &str = "\x1b[35m";
const COMMENT: &str = "\x1b[2m";
const COMMAND: &str = "\x1b[36m";
const RESET: &str = "\x1b[0m";

/// The words that are coloured, and that Tab completes.
#[rustfmt::skip]
pub const KEYWORDS: &[&str] = &[
    "ADD", "ALL", "ALTER", "ANALYZE", "AND", "ANY", "ARRAY", "AS", "ASC",
    "BEGIN", "BETWEEN", "BY", "CALL", "CASCADE", "CASE", "CAST", "CHECK", "CHECKPOINT",
    "COLUMN", "COMMENT", "COMMIT", "CONFLICT", "CONSTRAINT", "COPY", "CREATE", "CROSS", "DATABASE",
    "DECLARE", "DEFAULT", "DELETE", "DESC", "DISTINCT", "DO", "DROP", "ELSE", "END",
    "ERASE", "EXCEPT", "EXECUTE", "EXISTS", "EXPLAIN", "EXTENSION", "FALSE", "FETCH", "FILTER",
    "FOR", "FOREIGN", "FROM", "FULL", "FUNCTION", "GRANT", "GROUP", "HAVING", "IF",
    "ILIKE", "IN", "INDEX", "INNER", "INSERT", "INTERSECT", "INTO", "IS", "JOIN",
    "KEY", "LATERAL", "LEFT", "LIKE", "LIMIT", "LOCK", "MATERIALIZED", "MERGE", "NOT",
    "NOTHING", "NULL", "NULLS", "OF", "OFFSET", "ON", "ONLY", "OR", "ORDER",
    "OUTER", "OVER", "PARTITION", "POLICY", "PREPARE", "PRIMARY", "PROCEDURE", "RECURSIVE", "REFERENCES",
    "REFRESH", "RENAME", "REPLACE", "RESET", "RETURNING", "RETURNS", "REVERT", "REVOKE", "RIGHT",
    "ROLE", "ROLLBACK", "SAVEPOINT", "SCHEMA", "SELECT", "SEQUENCE", "SET", "SHARD", "SHOW",
    "SUBSCRIBE", "TABLE", "TEMPORARY", "THEN", "TO", "TRANSACTION", "TRIGGER", "TRUE", "TRUNCATE",
    "TUNE", "TYPE", "UNION", "UNIQUE", "UPDATE", "USING", "VACUUM", "VALUES", "VIEW",
    "WHEN", "WHERE", "WINDOW", "WITH",
];

/// The line with escape sequences around its tokens. `context` is what earlier lines have left open.
pub fn coloured(line: &str, context: &Context) -> String {
    let mut text = String::new();
    let mut start = 0;
    for (region, stretch) in context.regions(line) {
        match (region, stretch.find('\\')) {
            // The rest of the line is a backslash command, whose arguments are not SQL.
            (Region::Code, Some(backslash)) => {
                push_code(&mut text, &stretch[..backslash]);
                let command = &line[start + backslash..];
                let (name, arguments) = command.split_at(command.find(' ').unwrap_or(command.len()));
                push(&mut text, COMMAND, name);
                return text + arguments;
            }
            (Region::Code, None) => push_code(&mut text, stretch),
            (Region::String, _) => push(&mut text, STRING, stretch),
            (Region::Comment, _) => push(&mut text, COMMENT, stretch),
            (Region::QuotedName, _) => text.push_str(stretch),
        }
        start += stretch.len();
    }
    text
}

fn push_code(text: &mut String, mut code: &str) {
    let is_in_word = |character: char| character.is_alphanumeric() || matches!(character, '_' | '$');
    while let Some(start) = code.find(is_in_word) {
        let (before, rest) = code.split_at(start);
        let (word, after) =
            rest.split_at(rest.find(|character| !is_in_word(character)).unwrap_or(rest.len()));
        text.push_str(before);
        if word.starts_with(|first: char| first.is_ascii_digit()) {
            push(text, NUMBER, word);
        } else if !before.ends_with('.') && KEYWORDS.iter().any(|keyword| keyword.eq_ignore_ascii_case(word))
        {
            push(text, KEYWORD, word);
        } else {
            text.push_str(word);
        }
        code = after;
    }
    text.push_str(code);
}

fn push(text: &mut String, colour: &str, token: &str) {
    text.extend([colour, token, RESET]);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::split::Splitter;

    /// The last line in colours, each written as a letter and brackets.
    fn marked(earlier: &str, line: &str) -> String {
        let mut splitter = Splitter::default();
        splitter.push(earlier);
        assert_eq!(splitter.next_piece(), None);
        let marks =
            [(KEYWORD, "K["), (STRING, "S["), (NUMBER, "N["), (COMMENT, "C["), (COMMAND, "B["), (RESET, "]")];
        marks
            .iter()
            .fold(coloured(line, &splitter.context()), |text, (colour, mark)| text.replace(colour, mark))
    }

    #[test]
    fn tokens_have_their_colours() {
        assert_eq!(
            marked("", "select t.key, 'é from', \"from\", a1 + 12 FROM t -- where"),
            "K[select] t.key, S['é from'], \"from\", a1 + N[12] K[FROM] t C[-- where]"
        );
        assert_eq!(marked("", "select 1 \\g from 'x"), "K[select] N[1] B[\\g] from 'x");
        assert_eq!(marked("", "E'\\é\\"), "ES['\\é\\]");
    }

    #[test]
    fn a_line_goes_on_in_what_earlier_lines_left_open() {
        assert_eq!(marked("select $a$\n", "from $a$ from"), "S[from $a$] K[from]");
        assert_eq!(marked("/* /*\n", "*/ 1 */ 2"), "C[*/ 1 */] N[2]");
        assert_eq!(marked("select -- 'a\n", "1"), "N[1]");
    }
}
