//! Text to syntax trees.
//!
//! The grammar is our own, for the part of PostgreSQL's SQL that is built: it knows the position of every node, counts
//! nesting before it recurses (54001, never a stack overflow), and refuses by name what it does not know. A general
//! parser would give trees with hundreds of fields, each to be checked for clauses that must not be ignored (L6), and
//! spans with gaps.
//!
//! Errors: 42601 for what PostgreSQL would refuse too, 0A000 for what it would take; both with a position.

mod access;
mod aggregates;
mod alter;
mod api_keys;
mod array;
mod as_of;
pub mod ast;
mod audit;
mod called;
mod casts;
mod comments;
mod constraints;
mod copy;
mod create_as;
mod cursor;
mod ddl;
mod duckdb;
mod erase;
mod expr;
mod extensions;
mod files;
mod functions;
mod generic;
mod graphs;
mod index_methods;
mod inert;
mod insert;
mod lexer;
mod literal;
mod lock;
mod merge;
mod normal;
mod operators;
mod parser;
mod partitions;
mod placeholder_index;
mod placeholders;
pub mod plpgsql;
mod query;
mod reg_arrays;
mod rules;
mod schemas;
mod search_cycle;
mod sequence;
mod server;
mod shape;
mod shards;
mod special;
mod sql_json;
mod statement;
mod storage;
pub mod stored;
mod tags;
mod text_objects;
mod time_series;
mod triggers;
mod tuning;
mod typed;
mod types;
mod user_types;
mod views;
pub mod walk;
mod window;
mod with_order;
mod xml;

#[cfg(test)]
mod tests;

pub use access::without_password;
pub use as_of::AsOf;
pub use called::{Called, Evaluation, Target};
pub use duckdb::{MEDIAN, has_duckdb_forms};
pub use erase::VERSION_ID;
pub use expr::plain_call as call;
pub use files::FILE_FUNCTIONS;
pub use generic::generic_text;
pub use normal::normal_text;
use orrery_base::{Error, Governor, Result, SqlState, limits};
pub use orrery_types::keywords::{is_keyword, keywords};
pub use placeholder_index::placeholder_index;
pub use placeholders::{has_arithmetic, number_named_placeholders, number_percent_placeholders};
pub use sql_json::is_sql_json_name;

pub use shape::{Plain, Shape, place_with_literals, shape};
use std::sync::Arc;
pub use tags::written_tag;

/// About what a statement takes beside its tokens.
const STATEMENT_BYTES: usize = 1200;

/// One statement of a text.
#[derive(Clone, Debug)]
pub struct Parsed {
    /// Its own text, from its first token to its last. Positions count from its start.
    pub text: Arc<str>,
    /// The comments before its first token, with the blanks after them.
    pub leading_comments: Option<Arc<str>>,
    /// Where it begins in the whole text, in characters (0-based): add it to a position to get PostgreSQL's.
    pub offset_chars: u32,
    /// Where it begins in the whole text, in bytes.
    pub offset_bytes: usize,
    pub statement: Arc<ast::Statement>,
    /// The time that it reads at, if not now.
    pub as_of: Option<AsOf>,
    /// The largest `$n` in it.
    pub param_count: u32,
    /// The function that it is a statement of.
    pub of: Option<Arc<Called>>,
    /// What the user should know of how it was read.
    pub notices: Arc<[String]>,
    /// It is a cursor's query: it gives the keys of its rows, too (`KEY_OF`).
    pub is_cursor: bool,
    /// The first parts of names that have three: they must be the database's own name.
    pub databases: Vec<ast::Name>,
}

impl Parsed {
    /// Its text as `current_query()` shows it. Applications pass marks to their triggers in comments.
    pub fn commented_text(&self) -> Arc<str> {
        match &self.leading_comments {
            Some(comments) => format!("{comments}{}", self.text).into(),
            None => self.text.clone(),
        }
    }
}

/// Parses all statements of a text; empty ones are left out. A syntax error's position counts from the start of the
/// whole text.
pub fn statements(text: &str) -> Result<Vec<Parsed>> {
    statements_in(text, parser::Dialect::User, None)
}

/// As [`statements`], for a long text of a client's. Errors: also 53200 and 57014.
pub fn statements_under(text: &str, governor: &Governor) -> Result<Vec<Parsed>> {
    statements_in(text, parser::Dialect::User, Some(governor))
}

fn statements_in(text: &str, dialect: parser::Dialect, governor: Option<&Governor>) -> Result<Vec<Parsed>> {
    if text.len() > limits::STATEMENT_BYTES_MAX {
        let message = format!("statement text is longer than {} bytes", limits::STATEMENT_BYTES_MAX);
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    let mut rest = text;
    let mut offset_bytes = 0;
    let mut offset_chars = 0;
    let mut all = Vec::new();
    loop {
        let skipped = lexer::skip_blank(rest).map_err(|error| shift(error, offset_chars))?;
        offset_chars += char_count(&rest[..skipped]);
        offset_bytes += skipped;
        let comments = rest[..skipped].trim_ascii_start();
        rest = &rest[skipped..];
        if rest.is_empty() {
            return Ok(all);
        }
        if let Some(after) = rest.strip_prefix(';') {
            rest = after;
            offset_chars += 1;
            offset_bytes += 1;
            continue;
        }
        let first = parser::statement(rest, dialect, governor).map_err(|error| shift(error, offset_chars))?;
        governor.map_or(Ok(()), |it| it.hold(STATEMENT_BYTES))?;
        let len = first.len;
        let leading_comments = (!comments.is_empty()).then(|| Arc::from(comments));
        all.push(Parsed { leading_comments, ..first.parsed(rest, offset_chars, offset_bytes) });
        offset_chars += char_count(&rest[..len]);
        offset_bytes += len;
        rest = &rest[len..];
    }
}

/// About the memory that a statement takes with its syntax tree and plan. Each of the three has a copy of its literals.
pub fn estimated_bytes(text: &str) -> usize {
    let mut lexer = lexer::Lexer::new(text);
    let tokens = std::iter::from_fn(|| lexer.next().ok().filter(|it| it.kind != lexer::Kind::End));
    tokens.count().saturating_mul(parser::TOKEN_BYTES).saturating_add(3 * text.len())
}

/// Parses one expression on its own.
pub fn expression(text: &str) -> Result<ast::Expr> {
    parser::expression(text, parser::Dialect::User)
}

/// Whether a name means a type of the system, whatever users have defined.
pub fn is_built_in_type(name: &str) -> bool {
    types::simple(name).is_some()
}

/// The relation that a string names, as `regclass` reads it. Errors: 42602, and those of [`expression`].
pub fn relation_name(text: &str, database: &str) -> Result<String> {
    parser::relation_name(text, database)
}

/// The text with some of its names replaced: `with` is given the place of each (1-based, in characters).
fn replace_names(text: &str, with: impl FnMut(u32) -> Option<String>) -> Result<String> {
    replace(text, &[lexer::Kind::Word, lexer::Kind::Quoted], with)
}

/// The names of the functions that a statement calls, as they are written; not of those that have a syntax of their own.
pub fn called_functions(text: &str) -> Result<Vec<String>> {
    let mut parser = parser::Parser::new(text);
    parser.called = Some(Vec::new());
    parser.statement()?;
    Ok(parser.called.unwrap_or_default())
}

/// Whether a text calls a function of this name, or one of the same name in another schema.
pub fn calls_function(text: &str, name: &str) -> bool {
    let mut lexer = lexer::Lexer::new(text);
    let mut is_named = false;
    while let Ok(token) = lexer.next() {
        if is_named && token.kind == lexer::Kind::Punct(b'(') {
            return true;
        }
        is_named = match token.kind {
            lexer::Kind::End => return false,
            lexer::Kind::Word => text[token.start..token.end].eq_ignore_ascii_case(name),
            lexer::Kind::Quoted => literal::quoted(text, token).is_ok_and(|it| it == name),
            _ => false,
        };
    }
    false
}

/// Whether a name stands in a text, whatever it names there.
pub fn has_name(text: &str, name: &str) -> bool {
    has_name_in(text, false, name)
}

fn has_name_in(text: &str, is_stored: bool, name: &str) -> bool {
    let mut lexer = lexer::Lexer::of(text, is_stored);
    while let Ok(token) = lexer.next() {
        let is_it = match token.kind {
            lexer::Kind::End => return false,
            lexer::Kind::Word => text[token.start..token.end].eq_ignore_ascii_case(name),
            lexer::Kind::Quoted => literal::quoted(text, token).is_ok_and(|it| it == name),
            _ => false,
        };
        if is_it {
            return true;
        }
    }
    false
}

/// The text with another name wherever this one stands, whatever it names there.
pub fn renamed(text: &str, from: &str, to: &str) -> Result<String> {
    let (mut lexer, mut places) = (lexer::Lexer::new(text), Vec::new());
    loop {
        let token = lexer.next()?;
        let is_it = match token.kind {
            lexer::Kind::End => break,
            lexer::Kind::Word => text[token.start..token.end].eq_ignore_ascii_case(from),
            lexer::Kind::Quoted => literal::quoted(text, token)? == from,
            _ => false,
        };
        places.extend(is_it.then_some(token.at));
    }
    replace_names(text, |at| places.contains(&at).then(|| orrery_types::names::quoted(to)))
}

fn replace(text: &str, kinds: &[lexer::Kind], mut with: impl FnMut(u32) -> Option<String>) -> Result<String> {
    let mut lexer = lexer::Lexer::new(text);
    let (mut out, mut copied) = (String::with_capacity(text.len()), 0);
    loop {
        let token = lexer.next()?;
        if token.kind == lexer::Kind::End {
            break;
        }
        if let Some(replacement) = kinds.contains(&token.kind).then(|| with(token.at)).flatten() {
            out.push_str(&text[copied..token.start]);
            out.push_str(&replacement);
            copied = token.end;
        }
    }
    out.push_str(&text[copied..]);
    Ok(out)
}

/// The byte just after the first `;` that ends a statement, if there is one: for shells that read line by line. An
/// unfinished string or comment ends nothing.
pub fn first_statement_end(text: &str) -> Option<usize> {
    lexer::first_semicolon(text).map(|at| at + 1)
}

/// Whether a text has nothing but blanks, comments and semicolons.
pub fn is_blank(text: &str) -> bool {
    let mut lexer = lexer::Lexer::new(text);
    let mut kinds = std::iter::from_fn(|| lexer.next().ok()).map(|token| token.kind);
    kinds.find(|kind| *kind != lexer::Kind::Punct(b';')) == Some(lexer::Kind::End)
}

fn char_count(text: &str) -> u32 {
    text.chars().count() as u32
}

/// An error whose position counts from further left.
pub fn shift(error: Error, chars: u32) -> Error {
    error.shifted(chars)
}

/// An error whose position, if it has one, is another.
pub fn moved(error: Error, to: impl FnOnce(u32) -> u32) -> Error {
    let position = error.position().map(to);
    error.moved_to(position)
}
