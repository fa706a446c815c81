//! Names of relations and types with a schema.
//!
//! Identifiers have no NUL, so NULs tell the parts of a name apart:
//!
//! | text | what |
//! |---|---|
//! | `name` | stored: in `public`. Written: to be looked for |
//! | `␀5␀name` | stored: in the schema whose id is 5 |
//! | `␀pg_temp_5␀name` | stored: in a session's temporary schema |
//! | `schema␀name` | written: with its schema |
//!
//! What users read goes through [`shown`].

use std::borrow::Cow;

/// Whether it is a letter or digit to the lexer, to which all beyond ASCII are letters. (What Unicode says would take its tables.)
pub fn is_alphanumeric(it: char) -> bool {
    it.is_ascii_alphanumeric() || !it.is_ascii()
}

/// The part of a path or a URL that ends in the file's name: a URL of the web may go on with a query.
pub fn without_query(path: &str) -> &str {
    let is_web = path.starts_with("https://") || path.starts_with("http://");
    path.split(['?', '#']).next().filter(|_| is_web).unwrap_or(path)
}

/// A path or a URL as messages and results show it: the query and the user of a URL may be secrets.
pub fn without_secrets(path: &str) -> std::borrow::Cow<'_, str> {
    let path = without_query(path);
    let Some((scheme @ ("http" | "https"), rest)) = path.split_once("://") else { return path.into() };
    let authority = rest.split('/').next().unwrap_or(rest);
    match authority.rfind('@') {
        Some(user_end) => format!("{scheme}://{}", &rest[user_end + 1..]).into(),
        None => path.into(),
    }
}

/// The stored name of something in a schema.
pub fn stored_in(schema: u32, name: &str) -> String {
    format!("\0{schema}\0{name}")
}

/// A name as it was written with its schema.
pub fn written(schema: &str, name: &str) -> String {
    format!("{schema}\0{name}")
}

/// The schema and the name of a name that was written with its schema.
pub fn split_written(name: &str) -> Option<(&str, &str)> {
    name.split_once('\0').filter(|it| !it.0.is_empty())
}

/// The id of the schema of a stored name; `None`: it is in no user's schema.
pub fn schema_of(stored: &str) -> Option<u32> {
    stored.strip_prefix('\0')?.split_once('\0')?.0.parse().ok()
}

/// What a stored name begins with before the name itself.
pub fn prefix_of(stored: &str) -> &str {
    &stored[..stored.len() - last(stored).len()]
}

/// The name itself, without its schema.
pub fn last(name: &str) -> &str {
    name.rsplit_once('\0').map_or(name, |(_, last)| last)
}

/// The longest beginning of a text that has so many bytes at most and ends with a character.
pub fn cut(text: &str, len_max: usize) -> &str {
    let mut len = text.len().min(len_max);
    while !text.is_char_boundary(len) {
        len -= 1;
    }
    &text[..len]
}

/// A text with names in it, as users read it: stored ones without their schema, written ones with a dot.
pub fn shown(text: &str) -> Cow<'_, str> {
    if !text.contains('\0') {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\0') {
        shown.push_str(before);
        let temporary = crate::catalog::temporary_schema(&rest[before.len()..]);
        rest = after;
        let digits = temporary.map_or_else(|| after.bytes().take_while(u8::is_ascii_digit).count(), str::len);
        if after[digits..].starts_with('\0') {
            rest = &after[digits + 1..];
        } else {
            shown.push('.');
        }
    }
    shown.push_str(rest);
    Cow::Owned(shown)
}

/// An identifier as it must be written.
pub fn quoted(name: &str) -> String {
    let is_plain = name.bytes().next().is_some_and(|it| it.is_ascii_lowercase() || it == b'_')
        && name.bytes().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'_')
        && !crate::keywords::is_keyword(name);
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// What a database is called that was given no name.
pub const DATABASE_NAME: &str = "orrery";

/// The built-in superuser.
pub const ROLE_NAME: &str = "orrery";

/// How a stored text names a sequence: by its id, which no renaming changes.
pub fn stored_name(id: u32) -> String {
    format!("'#{id}'")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts() {
        let stored = stored_in(1005, "t");
        assert_eq!(
            (schema_of(&stored), last(&stored), prefix_of(&stored)),
            (Some(1005), "t", "\u{0}1005\u{0}")
        );
        assert_eq!((schema_of("t"), last("t"), prefix_of("t")), (None, "t", ""));
        assert_eq!((last("pg_temp_3.t"), &*shown("\0pg_temp_3\0t")), ("pg_temp_3.t", "t"));
        assert_eq!(split_written(&written("s", "t")), Some(("s", "t")));
        assert_eq!((split_written("t"), split_written(&stored)), (None, None));
    }

    #[test]
    fn shown_to_users() {
        let text = format!("relation \"{}\" and \"{}\"", stored_in(7, "t_pkey"), written("s", "t"));
        assert_eq!(shown(&text), "relation \"t_pkey\" and \"s.t\"");
        assert_eq!(shown("plain"), "plain");
    }
}
