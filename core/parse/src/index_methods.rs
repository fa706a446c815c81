//! EXCLUDE, and the clauses that each index method allows.

use super::ast::{CreateIndex, Name};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::IndexKind;

impl Parser<'_> {
    /// `None` for anything else, such as a column named `exclude`.
    pub(super) fn exclusion(&mut self) -> Result<Option<CreateIndex>> {
        if !(self.is_word("exclude")?
            && (self.is_word_at(1, "using")? || self.peek_at(1)?.kind == Kind::Punct(b'(')))
        {
            return Ok(None);
        }
        let table = Name { text: String::new(), at: self.at()? };
        self.take()?;
        let method = if self.accept("using")? { self.name()?.text } else { "btree".to_owned() };
        if !["btree", "hash", "gist", "spgist", "gin", "brin"].contains(&method.as_str()) {
            return Err(Error::new(
                SqlState::UNDEFINED_OBJECT,
                format!("access method \"{method}\" does not exist"),
            ));
        }
        self.expect_punct(b'(')?;
        let (columns, operators) = self
            .list(|parser| Ok((parser.index_column()?, parser.exclusion_operator()?)))?
            .into_iter()
            .unzip();
        self.expect_punct(b')')?;
        let mut index = CreateIndex {
            columns,
            kind: IndexKind::Exclusion { method, operators },
            ..CreateIndex::on(table)
        };
        if self.accept("include")? {
            index.include = self.name_list()?;
        }
        self.index_storage(&mut index.options)?;
        if self.accept("where")? {
            self.expect_punct(b'(')?;
            index.predicate = Some(self.expr_with_text()?);
            self.expect_punct(b')')?;
        }
        check_features(&index).map(|()| Some(index))
    }

    fn exclusion_operator(&mut self) -> Result<String> {
        self.expect("with")?;
        let is_wrapped = self.accept("operator")?;
        if is_wrapped {
            self.expect_punct(b'(')?;
            if self.accept("pg_catalog")? {
                self.expect_punct(b'.')?;
            }
        }
        let token = self.peek()?;
        if token.kind != Kind::Operator {
            return Err(self.unexpected(token));
        }
        self.take()?;
        if is_wrapped {
            self.expect_punct(b')')?;
        }
        Ok(self.slice(token).replace("!=", "<>"))
    }
}

/// Errors: 0A000.
pub(super) fn check_features(index: &CreateIndex) -> Result<()> {
    let method = index.kind.name();
    let what = match method {
        "gin" | "brin" if index.kind.is_exclusion() => "exclusion constraints",
        "gin" | "hash" | "hnsw" | "ivfflat" if index.unique => "unique indexes",
        "hash" | "spgist" | "hnsw" | "ivfflat" if index.columns.len() > 1 => "multicolumn indexes",
        "gin" | "hnsw" | "ivfflat" if !index.include.is_empty() => "included columns",
        "gin" | "gist" | "hnsw" | "ivfflat"
            if index.columns.iter().any(|it| it.descending || it.nulls_first) =>
        {
            "ASC/DESC options"
        }
        _ => return Ok(()),
    };
    Err(Error::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        format!("access method \"{method}\" does not support {what}"),
    ))
}
