//! The hint by which a statement asks for built-in functions and operators only: `SELECT /*+ builtin */ lower(name) …`.
//!
//! The product marks the SQL that it generates, so that no `search_path` and no overload makes it run a user's code. A comment reaches
//! the parser through every protocol and cache, and an earlier release ignores it.

const HINT: &str = "/*+ builtin */";

/// Adds the hint to a query or a change of rows. Other statements stay as they are.
pub fn with_builtin_hint(sql: &str) -> String {
    let (keyword, rest) = split_keyword(sql.trim_start());
    match ["select", "with", "insert", "update", "delete", "merge", "erase"]
        .iter()
        .any(|known| keyword.eq_ignore_ascii_case(known))
    {
        true => format!("{keyword} {HINT}{rest}"),
        false => sql.to_owned(),
    }
}

/// Whether the hint follows the word with which `sql` begins.
pub fn has_builtin_hint(sql: &str) -> bool {
    let (_, rest) = split_keyword(sql);
    rest.trim_start().starts_with(HINT)
}

fn split_keyword(sql: &str) -> (&str, &str) {
    sql.split_at(sql.bytes().take_while(u8::is_ascii_alphabetic).count())
}
