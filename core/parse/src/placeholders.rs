//! Rewrites the placeholders of other database interfaces to `$n`, leaving strings, quoted names and comments alone.
//!
//! A replacement is padded to the length of what it replaces, so positions in errors still fit the caller's text.

use crate::lexer::{self, Kind, Lexer};

/// Replaces `:name`, `$name`, `@name` and `%(name)s`. Returns the new text and the name of each parameter, `$1` first.
///
/// `@name` is also the absolute value of a column, so it counts only where `is_given` knows the name.
pub fn number_named_placeholders(text: &str, is_given: &dyn Fn(&str) -> bool) -> (String, Vec<String>) {
    let mut names: Vec<String> = Vec::new();
    let numbered = rewrite(text, |at| {
        let (name, len) =
            named(text, at).filter(|(name, _)| !text[at..].starts_with('@') || is_given(name))?;
        let index = names.iter().position(|it| it == name).unwrap_or_else(|| {
            names.push(name.to_owned());
            names.len() - 1
        });
        Some((index + 1, len))
    });
    (numbered, names)
}

/// Replaces each `%s`. Returns `None` for a text without one, or with a `$n` or `?`, beside which `%` is an operator.
pub fn number_percent_placeholders(text: &str) -> Option<String> {
    if !text.contains("%s") {
        return None;
    }
    let (mut count, mut has_dollar, mut has_question_mark) = (0, false, false);
    let numbered = rewrite(text, |at| {
        match text.as_bytes()[at..] {
            [b'$' | b':', b'0'..=b'9', ..] if !follows_operand(text, at) && !text[..at].ends_with('[') => {
                has_dollar = true
            }
            [b'?', ..] => has_question_mark = true,
            _ => {}
        }
        let is_one = text[at..].starts_with("%s") && name_len(&text[at + 1..]) == 1;
        count += usize::from(is_one);
        is_one.then_some((count, 2))
    });
    // `doc ? %s` has the operator of jsonb: there no operand stands before the `%`.
    let is_modulo = has_question_mark && crate::statements(text).is_ok();
    (count > 0 && !has_dollar && !is_modulo).then_some(numbered)
}

/// Whether a statement adds, subtracts, multiplies or shifts.
pub fn has_arithmetic(text: &str) -> bool {
    let mut lexer = Lexer::new(text);
    let mut before = "";
    while let Some(token) = lexer.next().ok().filter(|it| it.kind != Kind::End) {
        let word = &text[token.start..token.end];
        let is_star =
            || ["(", ",", ".", "select", "returning"].iter().any(|it| before.eq_ignore_ascii_case(it));
        if matches!(word, "+" | "-" | "<<") || word == "*" && !is_star() {
            return true;
        }
        before = word;
    }
    false
}

/// `find` is asked wherever a placeholder can begin, and gives the number and length of one that does.
fn rewrite(text: &str, mut find: impl FnMut(usize) -> Option<(usize, usize)>) -> String {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(start) =
        lexer::skip_blank(&text[at..]).ok().map(|blank| at + blank).filter(|&it| it < text.len())
    {
        if let Some((number, len)) = find(start) {
            found.push((start, len, number));
            at = start + len;
        } else if text[start..].starts_with("%%") {
            at = start + 2;
        } else {
            // The parser reports what is no token.
            let Ok(token) = Lexer::new(&text[start..]).next() else { break };
            // An operator may run into a placeholder: `a=%s`.
            at = start + if token.kind == Kind::Operator { 1 } else { token.end };
        }
    }
    // As in psycopg, a text with percent placeholders writes its own percent signs twice.
    let is_percent = found.iter().any(|&(start, ..)| text[start..].starts_with('%'));
    let plain = |part: &str| if is_percent { part.replace("%%", "%") } else { part.to_owned() };
    let (mut numbered, mut done) = (String::new(), 0);
    for (start, len, number) in found {
        numbered += &plain(&text[done..start]);
        if numbered.ends_with(is_name_part) {
            numbered.push(' ');
        }
        numbered += &format!("{:<1$}", format!("${number}"), text[start..start + len].chars().count());
        done = start + len;
    }
    numbered + &plain(&text[done..])
}

/// The name and the length of a named placeholder that begins at `at`.
fn named(text: &str, at: usize) -> Option<(&str, usize)> {
    let rest = &text[at..];
    if let Some(inner) = rest.strip_prefix("%(") {
        let end = inner.find(')')?;
        let is_one = inner[end + 1..].starts_with('s') && name_len(&inner[end + 1..]) == 1;
        return is_one.then(|| (&inner[..end], end + 4));
    }
    let after = rest.strip_prefix([':', '$', '@'])?;
    let len = name_len(after);
    // Neither a slice (`a[low:high]`), nor a dollar quote (`$tag$`), nor the end of an operator (`a<@b`).
    let is_other = follows_operand(text, at)
        || after[len..].starts_with('$')
        || rest.starts_with('@') && text[..at].ends_with(['<', '@']);
    (len > 0 && !is_other).then(|| (&after[..len], len + 1))
}

fn follows_operand(text: &str, at: usize) -> bool {
    text[..at].ends_with(|c| is_name_part(c) || matches!(c, ')' | ']' | '"' | '\''))
}

fn name_len(text: &str) -> usize {
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        return 0;
    }
    text.find(|c| !is_name_part(c)).unwrap_or(text.len())
}

fn is_name_part(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_become_numbers_outside_of_strings_casts_and_slices() {
        let check = |text, expected: &str, names: &[&str]| {
            let (numbered, found) = number_named_placeholders(text, &|name| name != "n");
            assert_eq!(
                (numbered.as_str(), found.iter().map(String::as_str).collect()),
                (expected, names.to_vec())
            );
        };
        check("select :one, $two::int, @one, @n", "select $1  , $2  ::int, $1  , @n", &["one", "two"]);
        check(
            "select ':a', \":a\", $q$ :a $q$ /* :a */, x[i:j], array[:b]",
            "select ':a', \":a\", $q$ :a $q$ /* :a */, x[i:j], array[$1]",
            &["b"],
        );
        check(
            "where a=%(a b)s and b like 'x%%' and c %% 2",
            "where a=$1      and b like 'x%' and c % 2",
            &["a b"],
        );
        check("select 'open :a", "select 'open :a", &[]);
    }

    #[test]
    fn percent_s_is_a_placeholder_only_without_others() {
        assert_eq!(
            number_percent_placeholders("values (%s,%s, '%s')").as_deref(),
            Some("values ($1,$2, '%s')")
        );
        assert_eq!(number_percent_placeholders("select doc ? %s").as_deref(), Some("select doc ? $1"));
        for text in ["select a %s from t where b = ?", "select a %s, $1", "select a %size", "select '%s'"] {
            assert_eq!(number_percent_placeholders(text), None, "{text}");
        }
    }

    #[test]
    fn a_star_for_columns_is_no_arithmetic() {
        assert!(has_arithmetic("select ?*?") && has_arithmetic("select -?"));
        assert!(!has_arithmetic("select *, t.*, count(*), '1+1', ? / 2 from t"));
    }
}
