//! Reads a definition of GiST, SP-GiST or BRIN loosely, so that one which cannot be built is kept as it was written, as a placeholder.
//! [`super::ast::CreateIndex::without_placeholder`] reads it in full.

use super::ast::{Name, PlaceholderDefinition, PlaceholderKey};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};

/// Reads [`PlaceholderDefinition::text`].
pub fn placeholder_index(text: &str) -> Result<PlaceholderDefinition> {
    let mut parser = Parser::new(text);
    parser.expect("using")?;
    let method = parser.name()?.text;
    parser.placeholder_index(method, false)
}

impl Parser<'_> {
    /// What follows the method's name. Errors: 0A000 for a unique one.
    pub(super) fn placeholder_index(
        &mut self,
        method: String,
        unique: bool,
    ) -> Result<PlaceholderDefinition> {
        if unique {
            let message = format!("access method \"{method}\" does not support unique indexes");
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let start = self.peek()?.start;
        self.expect_punct(b'(')?;
        let (keys, classes) = self.list(Self::placeholder_key)?.into_iter().unzip();
        self.expect_punct(b')')?;
        let include = if self.accept("include")? { self.name_list()? } else { Vec::new() };
        let mut options = Vec::new();
        if self.accept("with")? {
            self.expect_punct(b'(')?;
            options = self.list(Self::placeholder_option)?;
            self.expect_punct(b')')?;
        }
        let mut predicate = None;
        while predicate.is_none() && !matches!(self.peek()?.kind, Kind::End | Kind::Punct(b';')) {
            if self.accept("where")? {
                let start = self.peek()?.start;
                self.skip_statement()?;
                predicate = Some(self.since(start).to_owned());
            } else {
                self.take()?;
            }
        }
        let text = format!("USING {method} {}", self.since(start));
        Ok(PlaceholderDefinition { method, keys, classes, include, options, predicate, text })
    }

    /// An expression is not parsed: it may use what is not built either.
    fn placeholder_key(&mut self) -> Result<(PlaceholderKey, Option<String>)> {
        let is_name = matches!(self.peek()?.kind, Kind::Word | Kind::Quoted);
        let key = if is_name && !matches!(self.peek_at(1)?.kind, Kind::Punct(b'(' | b'.')) {
            PlaceholderKey::Column(self.name()?)
        } else {
            let start = self.peek()?.start;
            while !self.is_punct(b'(')? {
                self.skip_part()?;
            }
            self.skip_part()?;
            PlaceholderKey::Expr(self.since(start).to_owned())
        };
        if self.accept("collate")? {
            self.table_name()?;
        }
        let has_class = self.peek()?.kind == Kind::Word
            && !(self.is_word("asc")? || self.is_word("desc")? || self.is_word("nulls")?);
        let class = if has_class { Some(self.table_name()?.own().text) } else { None };
        self.skip_item()?;
        Ok((key, class))
    }

    fn placeholder_option(&mut self) -> Result<String> {
        let Name { text: name, .. } = self.label()?;
        if !self.accept_operator("=")? {
            return self.skip_item().map(|()| format!("{name}=true"));
        }
        let start = self.peek()?.start;
        self.skip_part()?;
        self.skip_item()?;
        Ok(format!("{name}={}", self.since(start).trim_matches('\'')))
    }

    /// The rest of an item of a list in parentheses.
    fn skip_item(&mut self) -> Result<()> {
        while !matches!(self.peek()?.kind, Kind::Punct(b',' | b')')) {
            self.skip_part()?;
        }
        Ok(())
    }

    /// A token, or parentheses with all that is in them.
    fn skip_part(&mut self) -> Result<()> {
        let mut depth = 0_usize;
        loop {
            let token = self.peek()?;
            match token.kind {
                Kind::Punct(b'(') => depth += 1,
                Kind::Punct(b')') if depth > 0 => depth -= 1,
                Kind::End | Kind::Punct(b')' | b';') => return Err(self.unexpected(token)),
                _ => {}
            }
            self.take()?;
            if depth == 0 {
                return Ok(());
            }
        }
    }
}
