//! `hstore`: `"a"=>"1", "bb"=>NULL`. The normal text has each key once, shorter keys first.

use crate::blanks::is_blank;
use crate::json::key_order;
use orrery_base::{Error, Result, SqlState};

/// A key and its value.
pub type Pair = (String, Option<String>);

/// The pairs as they are written. Errors: 42601.
pub fn parse(text: &str) -> Result<Vec<Pair>> {
    let (mut rest, mut pairs) = (text.trim_start_matches(is_blank), Vec::new());
    while !rest.is_empty() {
        pairs.push(read_pair(&mut rest).ok_or_else(|| {
            let message = match rest.chars().next() {
                Some(c) => {
                    format!("syntax error in hstore, near \"{c}\" at position {}", text.len() - rest.len())
                }
                None => "syntax error in hstore: unexpected end of string".to_owned(),
            };
            Error::new(SqlState::SYNTAX_ERROR, message)
        })?);
    }
    Ok(pairs)
}

/// The normal text. Of pairs with one key, the first stays.
pub fn normal_text(mut pairs: Vec<Pair>) -> String {
    pairs.sort_by(|a, b| key_order(&a.0, &b.0));
    pairs.dedup_by(|a, b| a.0 == b.0);
    let mut out = String::new();
    for (key, value) in &pairs {
        out.push_str(if out.is_empty() { "" } else { ", " });
        quote(&mut out, key);
        out.push_str("=>");
        match value {
            Some(value) => quote(&mut out, value),
            None => out.push_str("NULL"),
        }
    }
    out
}

fn read_pair(rest: &mut &str) -> Option<Pair> {
    let key = read_word(rest, '=')?;
    *rest = rest.strip_prefix("=>")?.trim_start_matches(is_blank);
    let is_quoted = rest.starts_with('"');
    let value = read_word(rest, ',')?;
    if !rest.is_empty() {
        *rest = rest.strip_prefix(',')?.trim_start_matches(is_blank);
    }
    Some((key, (is_quoted || !value.eq_ignore_ascii_case("null")).then_some(value)))
}

/// Takes a word, quoted or up to a blank or the delimiter, and the blanks after it.
fn read_word(rest: &mut &str, delimiter: char) -> Option<String> {
    let is_quoted = rest.starts_with('"');
    let (mut chars, mut word) = (rest[usize::from(is_quoted)..].chars(), String::new());
    loop {
        *rest = chars.as_str();
        match chars.next() {
            None if is_quoted => return None,
            None => break,
            Some('\\') => word.push(chars.next()?),
            Some('"') if is_quoted => break,
            Some(c) if !is_quoted && (c == delimiter || is_blank(c)) => break,
            Some(c) => word.push(c),
        }
    }
    *rest = rest[usize::from(is_quoted)..].trim_start_matches(is_blank);
    (is_quoted || !word.is_empty()).then_some(word)
}

fn quote(out: &mut String, word: &str) {
    out.push('"');
    for c in word.chars() {
        if matches!(c, '"' | '\\') {
            out.push('\\');
        }
        out.push(c);
    }
    out.push('"');
}
