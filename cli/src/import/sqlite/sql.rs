//! SQLite's SQL as tokens, and its names and expressions in PostgreSQL's spelling.

use super::columns::SqliteColumn;
use crate::import::table::quote;

#[derive(Clone, PartialEq)]
pub(super) enum Token {
    /// A keyword, a name without quotes, or a number.
    Word(String),
    /// What stands in any of the three kinds of quotes for names.
    Name(String),
    Text(String),
    Symbol(String),
}

impl Token {
    pub(super) fn is(&self, wanted: &str) -> bool {
        matches!(self, Token::Word(text) | Token::Symbol(text) if text.eq_ignore_ascii_case(wanted))
    }
}

/// SQLite ignores the case of ASCII letters in all names.
pub(super) fn folded_name(name: &str) -> String {
    name.to_ascii_lowercase()
}

pub(super) fn name(name: &str) -> String {
    quote(&folded_name(name))
}

/// The names of PostgreSQL's system columns get an underscore.
pub(super) fn column_name(column: &str) -> String {
    let is_taken =
        ["cmax", "cmin", "ctid", "tableoid", "xmax", "xmin"].contains(&folded_name(column).as_str());
    name(&format!("{column}{}", if is_taken { "_" } else { "" }))
}

pub(super) fn select_all(table: &str) -> String {
    format!("SELECT * FROM {}", quote(table))
}

/// Comments are left out.
pub(super) fn tokens(text: &str) -> Vec<Token> {
    let is_of_word = |letter: char| {
        letter.is_ascii_alphanumeric() || matches!(letter, '_' | '.' | '$') || !letter.is_ascii()
    };
    let mut tokens = Vec::new();
    let mut rest = text.trim_ascii_start();
    while let Some(first) = rest.chars().next() {
        let past = |end: &str| rest[2..].split_once(end).map_or("", |(_, after)| after);
        rest = match first {
            '-' if rest.starts_with("--") => past("\n"),
            '/' if rest.starts_with("/*") => past("*/"),
            '\'' | '"' | '`' | '[' => {
                let (inner, after) = quoted(&rest[1..], if first == '[' { ']' } else { first });
                tokens.push(if first == '\'' { Token::Text(inner) } else { Token::Name(inner) });
                after
            }
            _ if is_of_word(first) => {
                // A sign may be that of a number's exponent.
                let is_in_number = |at: usize| {
                    first.is_ascii_digit()
                        && rest[..at].ends_with(['e', 'E'])
                        && rest[at..].starts_with(['+', '-'])
                };
                let end = rest.char_indices().find(|(at, letter)| !is_of_word(*letter) && !is_in_number(*at));
                let (word, after) = rest.split_at(end.map_or(rest.len(), |(at, _)| at));
                tokens.push(Token::Word(word.to_owned()));
                after
            }
            _ => {
                let long = ["->>", "->", "||", "<=", ">=", "<>", "!=", "==", "<<", ">>"]
                    .into_iter()
                    .find(|symbol| rest.starts_with(symbol));
                let (symbol, after) = rest.split_at(long.map_or(1, str::len));
                tokens.push(Token::Symbol(symbol.to_owned()));
                after
            }
        }
        .trim_ascii_start();
    }
    tokens
}

/// The text up to the closing quote, in which a doubled one stands for itself, and what follows.
fn quoted(mut rest: &str, close: char) -> (String, &str) {
    let mut inner = String::new();
    loop {
        let (part, after) = rest.split_once(close).unwrap_or((rest, ""));
        inner.push_str(part);
        let Some(more) = after.strip_prefix(close) else { return (inner, after) };
        inner.push(close);
        rest = more;
    }
}

/// What the first pair of parentheses holds.
pub(super) fn enclosed(tokens: &[Token]) -> &[Token] {
    let inside = tokens.iter().position(|token| token.is("(")).map_or(&[][..], |open| &tokens[open + 1..]);
    split_outside_parentheses(inside, ")").swap_remove(0)
}

/// The items of a list.
pub(super) fn items(tokens: &[Token]) -> Vec<&[Token]> {
    split_outside_parentheses(tokens, ",")
}

fn split_outside_parentheses<'t>(tokens: &'t [Token], symbol: &str) -> Vec<&'t [Token]> {
    let mut depth = 0;
    Vec::from_iter(tokens.split(|token| {
        let is_outside = depth == 0;
        depth += i32::from(token.is("(")) - i32::from(token.is(")"));
        is_outside && token.is(symbol)
    }))
}

/// An index's key without its collation and direction.
pub(super) fn key_expression(mut key: &[Token], columns: &[SqliteColumn]) -> String {
    if let [before @ .., last] = key
        && (last.is("asc") || last.is("desc"))
    {
        key = before;
    }
    if let [before @ .., word, _] = key
        && word.is("collate")
    {
        key = before;
    }
    translated(key, columns)
}

/// The functions that mean the same in both. Any other gets a name that does not exist, so that its definition is refused.
const SAME_FUNCTIONS: &[&str] =
    &["abs", "coalesce", "length", "lower", "ltrim", "nullif", "replace", "rtrim", "trim", "upper"];
/// The keywords that a parenthesis may follow.
const BEFORE_OPERAND: &[&str] =
    &["and", "between", "case", "else", "in", "not", "or", "then", "when", "where"];

pub(super) fn translated(tokens: &[Token], columns: &[SqliteColumn]) -> String {
    let column_of = |token: &Token| match token {
        Token::Word(text) | Token::Name(text) => {
            columns.iter().find(|column| column.name.eq_ignore_ascii_case(text))
        }
        _ => None,
    };
    let is_compared_with_boolean = |place: usize| {
        let operand = tokens[..place].iter().rfind(|token| {
            !["=", "==", "<>", "!=", "not", "in", "(", ",", "0", "1"].iter().any(|word| token.is(word))
        });
        operand.and_then(column_of).is_some_and(|column| column.type_name() == "boolean")
    };
    let roundings = tokens.windows(2).enumerate().filter(|(_, pair)| pair[0].is("round") && pair[1].is("("));
    let ends_of_rounded =
        Vec::from_iter(roundings.map(|(place, _)| place + 2 + items(enclosed(&tokens[place..]))[0].len()));
    let spelled = tokens.iter().enumerate().map(|(place, token)| {
        let is_called = tokens.get(place + 1).is_some_and(|next| next.is("("));
        let is_foreign_call =
            is_called && !SAME_FUNCTIONS.iter().chain(BEFORE_OPERAND).any(|word| token.is(word));
        match token {
            _ if token.is("==") => "=".to_owned(),
            // A computed pattern may have a backslash, which is an ordinary character only there.
            _ if token.is("like") && !begins_with_whole_text(&tokens[place + 1..]) => {
                "OPERATOR(sqlite.~~)".to_owned()
            }
            _ if token.is("like") => "ILIKE".to_owned(),
            // SQLite rounds halves away from zero, as PostgreSQL does only for `numeric`.
            _ if is_called && token.is("round") => "round".to_owned(),
            _ if place > 0 && token.is("(") && tokens[place - 1].is("round") => "((".to_owned(),
            Token::Symbol(symbol) if ends_of_rounded.contains(&place) => format!(")::numeric{symbol}"),
            _ if token.is("ifnull") => "coalesce".to_owned(),
            Token::Word(function) | Token::Name(function) if is_foreign_call => {
                name(&format!("SQLite's {function}"))
            }
            // These take a path there, and a key here.
            Token::Symbol(symbol) if symbol.starts_with("->") => format!("OPERATOR(sqlite.{symbol})"),
            // A column may be called `user`, which is a keyword only here.
            _ if !is_called && let Some(column) = column_of(token) => column_name(&column.name),
            Token::Word(digit) if (digit == "0" || digit == "1") && is_compared_with_boolean(place) => {
                literal(digit)
            }
            // There, a backslash in a pattern is an ordinary character.
            Token::Text(pattern)
                if place > 0
                    && tokens[place - 1].is("like")
                    && !tokens.get(place + 1).is_some_and(|next| next.is("escape")) =>
            {
                literal(&pattern.replace('\\', "\\\\"))
            }
            Token::Word(text) | Token::Symbol(text) => text.clone(),
            Token::Name(text) => name(text),
            Token::Text(text) => literal(text),
        }
    });
    Vec::from_iter(spelled).join(" ")
}

fn begins_with_whole_text(tokens: &[Token]) -> bool {
    matches!(tokens.first(), Some(Token::Text(_))) && !tokens.get(1).is_some_and(|next| next.is("||"))
}

/// A column's default, for a column of this type.
pub(super) fn default(written: &str, type_name: &str) -> String {
    let now = |form: &str| match type_name {
        "timestamptz" => "now()".to_owned(),
        _ => format!("to_char(now() AT TIME ZONE 'UTC', '{form}')::{type_name}"),
    };
    match (written.to_ascii_lowercase().replace(' ', "").as_str(), &tokens(written)[..]) {
        ("current_timestamp" | "datetime('now')", _) => now("YYYY-MM-DD HH24:MI:SS"),
        ("current_date" | "date('now')", _) => now("YYYY-MM-DD"),
        ("current_time" | "time('now')", _) => now("HH24:MI:SS"),
        ("unixepoch()" | "unixepoch('now')" | "strftime('%s','now')", _) => {
            "floor(extract(epoch FROM now()))".to_owned()
        }
        ("null", _) => "NULL".to_owned(),
        ("true", _) => literal("1"),
        ("false", _) => literal("0"),
        // A lone name is a string there. A number in quotes also fits a boolean.
        (_, [Token::Word(text) | Token::Name(text)]) => literal(text),
        (_, [prefix, Token::Text(digits)]) if prefix.is("x") => {
            format!("{}::bytea", literal(&format!("\\x{digits}")))
        }
        (_, tokens) => format!("({})", translated(tokens, &[])),
    }
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
