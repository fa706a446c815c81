//! EXCLUDE, the definitions of GiST and BRIN, and the clauses that each index method allows.

use super::ast::{CreateIndex, IndexItem, Name};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::IndexKind;
use orrery_types::catalog::options::{OptionName, StorageOptions};
use std::ops::RangeInclusive;

/// They tune PostgreSQL's summaries, and are only recorded.
const CLASS_PARAMETERS: [(&str, RangeInclusive<f64>); 5] = [
    ("siglen", 1.0..=2024.0),
    ("numranges", 1.0..=252.0),
    ("values_per_range", 8.0..=256.0),
    ("n_distinct_per_range", -1.0..=i32::MAX as f64),
    ("false_positive_rate", 0.0001..=0.25),
];

impl CreateIndex {
    /// The statement with its placeholder's text read in full. Positions are those in that text. Errors: 42601, 22023, 0A000.
    pub fn without_placeholder(&self) -> Result<CreateIndex> {
        let mut index = self.clone();
        if let Some(placeholder) = index.placeholder.take() {
            Parser::new(&placeholder.text).gist_or_brin(&mut index)?;
        }
        Ok(index)
    }
}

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
            // A dump names the schema of an extension's operator.
            if self.accept_name()?.is_some() {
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

    /// From USING to the end of the text.
    fn gist_or_brin(&mut self, index: &mut CreateIndex) -> Result<()> {
        self.expect("using")?;
        index.kind = match self.name()?.text.as_str() {
            "brin" => IndexKind::Brin,
            "spgist" => IndexKind::SpGist,
            _ => IndexKind::Gist,
        };
        self.expect_punct(b'(')?;
        (index.columns, index.class_parameters) = self.list(Self::unordered_key)?.into_iter().unzip();
        self.expect_punct(b')')?;
        if self.accept("include")? {
            index.include = self.name_list()?;
        }
        self.storage(&mut index.options)?;
        if self.accept("where")? {
            index.predicate = Some(self.expr_with_text()?);
        }
        let next = self.peek()?;
        if next.kind == Kind::End { check_features(index) } else { Err(self.unexpected(next)) }
    }

    /// A key without an order, and the parameters of its operator class.
    fn unordered_key(&mut self) -> Result<(IndexItem, StorageOptions)> {
        let key = self.index_key()?;
        let mut collation = None;
        self.accept_collation(&mut collation)?;
        let has_class = matches!(self.peek()?.kind, Kind::Word | Kind::Quoted);
        let class = if has_class { Some(self.table_name()?.own()) } else { None };
        let mut parameters = StorageOptions::default();
        if has_class && self.accept_punct(b'(')? {
            parameters.change(&self.list(|parser| {
                let name = parser.label()?.text;
                let Some((_, range)) = CLASS_PARAMETERS.into_iter().find(|(known, _)| *known == name) else {
                    return Err(Error::new(
                        SqlState::INVALID_PARAMETER_VALUE,
                        format!("unrecognized parameter \"{name}\""),
                    ));
                };
                let value =
                    if parser.accept_operator("=")? { parser.storage_value()? } else { "true".to_owned() };
                if !value.parse().is_ok_and(|number: f64| range.contains(&number)) {
                    return Err(Error::new(
                        SqlState::INVALID_PARAMETER_VALUE,
                        format!("value {value} out of bounds for option \"{name}\""),
                    ));
                }
                Ok((OptionName::Inert(name), Some(value)))
            })?);
            self.expect_punct(b')')?;
        }
        Ok((IndexItem { key, descending: false, nulls_first: false, class, collation }, parameters))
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
