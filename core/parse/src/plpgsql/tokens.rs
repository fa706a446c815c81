//! Reads tokens. PL/pgSQL has SQL's, and `..`.

use super::Compiler;
use crate::lexer::{Kind, Lexer, Token};
use crate::literal;
use orrery_base::{Error, Governor, Result, SqlState, limits};
use orrery_types::names;

pub(super) fn tokenize(text: &str, is_resolved: bool, governor: &Governor) -> Result<Vec<(Token, u32)>> {
    let (mut lexer, mut tokens, mut line, mut counted) = (Lexer::of(text, is_resolved), Vec::new(), 1, 0);
    loop {
        let mut token = lexer.next()?;
        if text[token.start..].starts_with("..") {
            token = Token { kind: Kind::Operator, end: token.start + 2, ..token };
            lexer.seek(token.end, token.at + 2);
        }
        line += text[counted..token.start].matches('\n').count() as u32;
        counted = token.start;
        governor.spend(64)?;
        governor.check_held(tokens.len() * crate::parser::TOKEN_BYTES)?;
        tokens.push((token, line));
        if token.kind == Kind::End {
            return Ok(tokens);
        }
    }
}

impl<'a> Compiler<'a> {
    pub(super) fn token(&self, index: usize) -> Token {
        self.tokens[index.min(self.tokens.len() - 1)].0
    }

    pub(super) fn peek(&self) -> Token {
        self.token(self.position)
    }

    pub(super) fn text_at(&self, index: usize) -> &'a str {
        let token = self.token(index);
        &self.text[token.start..token.end]
    }

    /// Whether a token is this keyword or symbol. After a dot, a word is a field's name.
    pub(super) fn is_at(&self, index: usize, word: &str) -> bool {
        self.text_at(index).eq_ignore_ascii_case(word) && (index == 0 || self.text_at(index - 1) != ".")
    }

    pub(super) fn is(&self, word: &str) -> bool {
        self.is_at(self.position, word)
    }

    pub(super) fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    pub(super) fn accept(&mut self, word: &str) -> bool {
        let is_it = self.is(word);
        self.position += usize::from(is_it);
        is_it
    }

    pub(super) fn accept_one<T: Copy>(&mut self, choices: &[(&str, T)]) -> Option<T> {
        choices.iter().find(|it| self.accept(it.0)).map(|it| it.1)
    }

    pub(super) fn expect(&mut self, word: &str) -> Result<()> {
        self.expect_one(&[(word, ())])
    }

    pub(super) fn expect_one<T: Copy>(&mut self, choices: &[(&str, T)]) -> Result<T> {
        self.accept_one(choices).ok_or_else(|| self.unexpected())
    }

    pub(super) fn expect_assignment(&mut self) -> Result<()> {
        self.expect_one(&[(":=", ()), ("=", ())])
    }

    /// A token as a name. `$1` is one.
    pub(super) fn name_at(&self, index: usize) -> Option<String> {
        let name = match self.token(index).kind {
            Kind::Word | Kind::Param => self.text_at(index).to_ascii_lowercase(),
            Kind::Quoted => literal::quoted(self.text, self.token(index)).ok()?,
            _ => return None,
        };
        Some(names::cut(&name, limits::IDENTIFIER_BYTES_MAX).to_owned())
    }

    pub(super) fn name(&mut self) -> Result<String> {
        let name = self.name_at(self.position).ok_or_else(|| self.unexpected())?;
        self.position += 1;
        Ok(name)
    }

    /// The first parts of the dotted name that begins at a token.
    pub(super) fn path_at(&self, index: usize) -> Vec<String> {
        let part = |place: usize| {
            self.name_at(index + 2 * place)
                .filter(|_| place == 0 || self.text_at(index + 2 * place - 1) == ".")
        };
        (0..3).map_while(part).collect()
    }

    pub(super) fn accept_string(&mut self) -> Result<Option<String>> {
        if !matches!(self.peek().kind, Kind::String | Kind::EscapeString | Kind::DollarString) {
            return Ok(None);
        }
        self.position += 1;
        literal::string(self.text, self.token(self.position - 1)).map(Some)
    }

    pub(super) fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.accept(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub(super) fn unexpected(&self) -> Error {
        self.error_near("syntax error")
    }

    pub(super) fn error_near(&self, message: &str) -> Error {
        self.syntax_error(match self.peek().kind {
            Kind::End => format!("{message} at end of input"),
            _ => format!("{message} at or near \"{}\"", self.text_at(self.position)),
        })
    }

    pub(super) fn syntax_error(&self, message: impl Into<String>) -> Error {
        self.error(SqlState::SYNTAX_ERROR, message)
    }

    pub(super) fn error(&self, code: SqlState, message: impl Into<String>) -> Error {
        Error::new(code, message).at(self.peek().at)
    }
}
