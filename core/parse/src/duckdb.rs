//! DuckDB's DESCRIBE, SUMMARIZE, GROUP BY ALL, QUALIFY and `* EXCLUDE`.
//!
//! None of these words is reserved. Each has its new meaning only where PostgreSQL would report a syntax error.

use crate::ast::{
    Callee, ExcludedColumn, ExprKind, Inspection, Name, Query, Select, SelectItem, SetExpr, Statement,
    TableExpr,
};
use crate::lexer::Kind;
use crate::parser::Parser;
use crate::walk::{Node, walk};
use orrery_base::Result;
use orrery_types::catalog::Definition;
use orrery_types::keywords;

/// The name of DuckDB's aggregate.
pub const MEDIAN: &str = "median";

/// The words that can follow a clause of a SELECT. `when` follows the source of a MERGE.
const AFTER_CLAUSE: &[&str] = &[
    "as",
    "except",
    "fetch",
    "for",
    "group",
    "having",
    "intersect",
    "into",
    "limit",
    "offset",
    "on",
    "order",
    "returning",
    "union",
    "when",
    "where",
    "window",
    "with",
];
/// The further words that can follow a table's alias.
const AFTER_ALIAS: &[&str] = &[
    "create",
    "cross",
    "full",
    "grant",
    "inner",
    "join",
    "left",
    "natural",
    "qualify",
    "right",
    "tablesample",
    "using",
];

/// Whether a resolved definition has QUALIFY or the built-in `median`. The other forms are stored as PostgreSQL would write them.
pub fn has_duckdb_forms(definition: &Definition) -> bool {
    let mut is_found = false;
    // The body of a routine in another language does not parse, and is not resolved either.
    for mut statement in crate::stored::statements(definition)
        .iter()
        .flatten()
        .filter_map(|parsed| parsed.statement.copy_of_rows())
    {
        walk(Node::Statement(&mut statement), &mut |node| {
            is_found |= match node {
                Node::Body(SetExpr::Select(select)) => select.qualify.is_some(),
                Node::Expr(expr) => {
                    matches!(&expr.kind, ExprKind::Function(call) if call.name.text == MEDIAN && call.callee != Callee::Any)
                }
                _ => false,
            }
        });
    }
    is_found
}

impl Parser<'_> {
    /// The rest of DESCRIBE or SUMMARIZE: a query, or anything that FROM takes.
    pub(super) fn inspection(&mut self, inspection: Inspection) -> Result<Statement> {
        let query =
            if self.at_query()? || self.is_punct(b'(')? { self.query()? } else { all_of(self.table_expr()?) };
        Ok(Statement::Query(all_of(TableExpr::Inspected { inspection, query: Box::new(query) })))
    }

    /// The list of EXCLUDE, if it follows.
    pub(super) fn excluded_columns(&mut self) -> Result<Vec<ExcludedColumn>> {
        if !self.is_word("exclude")?
            || self.peek_at(1)?.kind != Kind::Punct(b'(') && !self.is_column_name_at(1)?
        {
            return Ok(Vec::new());
        }
        self.take()?;
        if !self.accept_punct(b'(')? {
            return Ok(vec![self.excluded_column()?]);
        }
        let columns = self.list(Self::excluded_column)?;
        self.expect_punct(b')')?;
        Ok(columns)
    }

    fn excluded_column(&mut self) -> Result<ExcludedColumn> {
        let first = self.name()?;
        Ok(match self.accept_punct(b'.')? {
            true => ExcludedColumn { table: Some(first), name: self.label()? },
            false => ExcludedColumn { table: None, name: first },
        })
    }

    /// Whether no item follows GROUP BY ALL. Before an item, ALL is PostgreSQL's opposite of DISTINCT.
    pub(super) fn ends_group_by(&mut self) -> Result<bool> {
        if !self.is_word("qualify")? {
            return self.ends_clause_at(0);
        }
        // A column of that name would be followed by an operator, or by the end of the item.
        let is_operator = self.is_one_of_at(1, &["at", "between", "operator"])?;
        Ok(self.is_column_name_at(1)? && !is_operator)
    }

    /// A table's alias without AS, unless the next word begins a QUALIFY clause.
    pub(super) fn bare_table_alias(&mut self) -> Result<Option<Name>> {
        if self.is_word("qualify")? && !self.can_follow_alias()? || self.at_json_format()? {
            return Ok(None);
        }
        self.accept_name()
    }

    /// Whether the token after the next one can follow a table's alias.
    fn can_follow_alias(&mut self) -> Result<bool> {
        Ok(match self.peek_at(1)?.kind {
            Kind::Punct(b',') => true,
            // This is a list of columns, with or without their types.
            Kind::Punct(b'(') => {
                self.is_column_name_at(2)?
                    && (matches!(self.peek_at(3)?.kind, Kind::Punct(b',' | b')'))
                        || self.is_column_name_at(3)? && !self.is_word_at(3, "between")?)
            }
            _ => self.ends_clause_at(1)? || self.is_one_of_at(1, AFTER_ALIAS)?,
        })
    }

    fn ends_clause_at(&mut self, index: usize) -> Result<bool> {
        Ok(matches!(self.peek_at(index)?.kind, Kind::End | Kind::Punct(b';' | b')'))
            || self.is_one_of_at(index, AFTER_CLAUSE)?)
    }

    fn is_one_of_at(&mut self, index: usize, words: &[&str]) -> Result<bool> {
        let token = self.peek_at(index)?;
        Ok(token.kind == Kind::Word && words.iter().any(|word| self.slice(token).eq_ignore_ascii_case(word)))
    }

    fn is_column_name_at(&mut self, index: usize) -> Result<bool> {
        let token = self.peek_at(index)?;
        Ok(token.kind == Kind::Quoted
            || token.kind == Kind::Word && keywords::is_column_name(&self.slice(token).to_ascii_lowercase()))
    }
}

/// `SELECT * FROM source`
fn all_of(source: TableExpr) -> Query {
    let at = source.at();
    let items = vec![SelectItem::Star { table: None, excluded: Vec::new(), at }];
    Query {
        body: SetExpr::Select(Box::new(Select { items, from: vec![source], ..Select::empty(at) })),
        ..Query::empty(at)
    }
}
