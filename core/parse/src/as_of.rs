//! `AS OF SYSTEM TIME t` after the FROM list of a statement's outermost SELECT: time travel for the whole statement. And
//! `FOR SYSTEM_TIME …` after a table: its rows through time.

use super::ast::{Alias, Statement, SystemTime};
use super::expr::power;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use std::sync::Arc;

/// The time that a statement reads at, as it was written.
#[derive(Clone, Debug)]
pub struct AsOf {
    /// The expression's text.
    pub text: Arc<str>,
    /// Its position in the statement.
    pub at: u32,
}

impl Parser<'_> {
    /// Whether what comes next is AS OF SYSTEM TIME, not an alias.
    pub(super) fn is_as_of(&mut self) -> Result<bool> {
        Ok(self.is_word("as")? && self.is_word_at(1, "of")? && self.is_word_at(2, "system")?)
    }

    /// AS OF SYSTEM TIME, if it is there: recorded, for the statement's end ([`Parser::with_as_of`]).
    pub(super) fn as_of_clause(&mut self) -> Result<()> {
        if !self.is_as_of()? {
            return Ok(());
        }
        let clause_at = self.at()?;
        self.accept_all(&["as", "of", "system"])?;
        self.expect("time")?;
        let start = self.peek()?;
        let param_count = std::mem::take(&mut self.param_count);
        self.expr()?;
        if self.param_count > 0 {
            return Err(Error::unsupported("AS OF SYSTEM TIME with a parameter").at(start.at));
        }
        self.param_count = param_count;
        if self.as_of.is_some() {
            return Err(misplaced().at(clause_at));
        }
        let text = Arc::from(self.since(start.start));
        self.as_of = Some((AsOf { text, at: start.at }, clause_at, self.depth));
        Ok(())
    }

    /// What [`Parser::as_of_clause`] recorded for a statement that ends here. Errors: 42601 when it stands in a query that is
    /// not the whole statement, or in a statement that changes something.
    pub(super) fn with_as_of(&mut self, statement: &Statement) -> Result<Option<AsOf>> {
        let Some((as_of, at, depth)) = self.as_of.take() else { return Ok(None) };
        match statement {
            Statement::Query(_) if depth == self.select_depth_min => Ok(Some(as_of)),
            _ => Err(misplaced().at(at)),
        }
    }

    /// FOR SYSTEM_TIME after a table's name, if it is there.
    pub(super) fn system_time(&mut self) -> Result<Option<SystemTime>> {
        if !self.accept_all(&["for", "system_time"])? {
            return Ok(None);
        }
        if self.accept("all")? {
            return Ok(Some(SystemTime {
                erased_table: None,
                ends: None,
                is_open: false,
                has_authors: self.accept_all(&["with", "authors"])?,
            }));
        }
        // As the bounds of BETWEEN everywhere: nothing looser than the other operators.
        let (from, to, is_open);
        if self.accept_all(&["as", "of"])? {
            from = self.expr_above(power::BETWEEN)?;
            (to, is_open) = (from.clone(), false);
        } else if self.accept("from")? {
            from = self.expr_above(power::BETWEEN)?;
            self.expect("to")?;
            (to, is_open) = (self.expr_above(power::BETWEEN)?, true);
        } else {
            self.expect("between")?;
            from = self.expr_above(power::BETWEEN)?;
            self.expect("and")?;
            (to, is_open) = (self.expr_above(power::BETWEEN)?, false);
        }
        Ok(Some(SystemTime {
            erased_table: None,
            ends: Some(Box::new((from, to))),
            is_open,
            has_authors: self.accept_all(&["with", "authors"])?,
        }))
    }

    /// The alias of a table, if there is one.
    pub(super) fn table_alias(&mut self) -> Result<Option<Alias>> {
        if self.is_as_of()? {
            return Ok(None);
        }
        let name = if self.accept("as")? { Some(self.name()?) } else { self.bare_table_alias()? };
        let Some(name) = name else { return Ok(None) };
        let columns = if self.is_punct(b'(')? { self.name_list()? } else { Vec::new() };
        Ok(Some(Alias { name, columns }))
    }
}

fn misplaced() -> Error {
    let message = "AS OF SYSTEM TIME is allowed once in a statement, in its outermost SELECT";
    Error::new(SqlState::SYNTAX_ERROR, message)
}
