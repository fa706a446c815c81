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

/// Finds a key in a normal text without reading the other pairs. The inner `None` is its value NULL.
pub fn find(text: &str, key: &str) -> Option<Option<String>> {
    // The normal text is a list of quoted words, and an unescaped quote occurs nowhere else.
    let mut wanted = String::with_capacity(key.len() + 2);
    quote(&mut wanted, key);
    let mut rest = text;
    while !rest.is_empty() {
        let (own, after) = rest.split_at(quoted_len(rest)?);
        let mut value = after.strip_prefix("=>")?;
        let is_null = !value.starts_with('"');
        if own == wanted {
            return if is_null { Some(None) } else { read_word(&mut value, ',').map(Some) };
        }
        let value_len = if is_null { "NULL".len() } else { quoted_len(value)? };
        rest = value.get(value_len + ", ".len()..)?;
    }
    None
}

/// The bytes of the quoted word with which a text begins.
fn quoted_len(text: &str) -> Option<usize> {
    let mut at = 1;
    loop {
        match text.as_bytes().get(at)? {
            b'"' => return Some(at + 1),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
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
    if is_quoted
        && let Some(len) = quoted_len(rest)
        && !rest[..len].contains('\\')
    {
        let word = rest[1..len - 1].to_owned();
        *rest = rest[len..].trim_start_matches(is_blank);
        return Some(word);
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_found_as_among_the_parsed_pairs() {
        let words = ["", "a", "é", "a\"b", "\\", "NULL", "\"a\"=>", ", \"a"];
        for shift in 0..words.len() {
            let value =
                |place: usize| (place != shift).then(|| words[(place + shift) % words.len()].to_owned());
            let text =
                normal_text((1..words.len()).map(|place| (words[place].to_owned(), value(place))).collect());
            let pairs = parse(&text).unwrap();
            for key in words {
                let expected = pairs.iter().find(|(own, _)| own == key).map(|(_, value)| value.clone());
                assert_eq!(find(&text, key), expected, "{key} in {text}");
            }
        }
    }
}
