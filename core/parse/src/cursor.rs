//! Cursors: DECLARE, FETCH, MOVE; and REINDEX.

use super::Parsed;
use super::ast::{Declare, Fetch, FetchStep, Reindexed, Statement};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use std::sync::Arc;

impl Parser<'_> {
    /// What follows DECLARE.
    pub(super) fn declare(&mut self) -> Result<Statement> {
        let name = self.name()?;
        let mut scroll = None;
        loop {
            // Every cursor is insensitive: its rows are those of its snapshot.
            if self.accept("insensitive")? || self.accept("asensitive")? {
            } else if self.accept("scroll")? {
                scroll = Some(true);
            } else if self.accept_all(&["no", "scroll"])? {
                scroll = Some(false);
            } else {
                break;
            }
        }
        self.refuse_word("binary", "BINARY cursor")?;
        self.expect("cursor")?;
        let hold = self.accept_all(&["with", "hold"])?;
        if !hold {
            self.accept_all(&["without", "hold"])?;
        }
        self.expect("for")?;
        let start = self.peek()?;
        // Refused before it is read: the inner parser counts its nesting from zero.
        if self.is_word("declare")? {
            let next = self.peek()?;
            return Err(self.unexpected(next));
        }
        let statement = self.inner_statement()?;
        if !matches!(*statement.statement, Statement::Query(_)) {
            return Err(self.unexpected(start));
        }
        self.param_count = statement.param_count;
        let statement = Arc::new(Parsed { is_cursor: true, ..(*statement).clone() });
        Ok(Statement::Declare(Declare { name, scroll, hold, statement }))
    }

    /// What follows FETCH or MOVE.
    pub(super) fn fetch(&mut self, moves: bool) -> Result<Statement> {
        let step = self.fetch_step()?;
        if !self.accept("from")? {
            self.accept("in")?;
        }
        Ok(Statement::Fetch(Fetch { name: self.name()?, step, moves }))
    }

    /// A direction; a cursor may bear a direction's name, then the direction comes before FROM or IN.
    fn fetch_step(&mut self) -> Result<FetchStep> {
        let next = self.peek()?;
        let is_number = next.kind == Kind::Number || matches!(self.slice(next), "-" | "+");
        if is_number {
            return Ok(FetchStep::Forward(self.integer()?));
        }
        if matches!(self.peek_at(1)?.kind, Kind::End | Kind::Punct(b';')) {
            return Ok(FetchStep::Forward(1));
        }
        for (word, step) in [
            ("next", FetchStep::Forward(1)),
            ("prior", FetchStep::Backward(1)),
            ("first", FetchStep::Absolute(1)),
            ("last", FetchStep::Absolute(-1)),
            ("all", FetchStep::Forward(i64::MAX)),
        ] {
            if self.accept(word)? {
                return Ok(step);
            }
        }
        if self.accept("absolute")? {
            return Ok(FetchStep::Absolute(self.integer()?));
        }
        if self.accept("relative")? {
            return Ok(FetchStep::Relative(self.integer()?));
        }
        if self.accept("forward")? {
            return Ok(FetchStep::Forward(self.fetch_rows()?));
        }
        if self.accept("backward")? {
            return Ok(FetchStep::Backward(self.fetch_rows()?));
        }
        Ok(FetchStep::Forward(1))
    }

    fn fetch_rows(&mut self) -> Result<i64> {
        if self.accept("all")? {
            return Ok(i64::MAX);
        }
        let next = self.peek()?;
        let is_number = next.kind == Kind::Number || matches!(self.slice(next), "-" | "+");
        if is_number { self.integer() } else { Ok(1) }
    }

    /// What follows REINDEX.
    pub(super) fn reindex(&mut self) -> Result<Statement> {
        let mut spares_sound = false;
        if self.accept_punct(b'(')? {
            self.list(|parser| {
                for word in ["verbose", "concurrently"] {
                    if parser.accept(word)? {
                        let is_on = parser.accept("on")?
                            || parser.accept("true")?
                            || !(parser.accept("off")? || parser.accept("false")?);
                        spares_sound |= is_on && word == "concurrently";
                        return Ok(());
                    }
                }
                parser.refuse_word("tablespace", "REINDEX (TABLESPACE …)")?;
                let option = parser.name()?;
                let message = format!("unrecognized REINDEX option \"{}\"", option.text);
                Err(Error::new(SqlState::SYNTAX_ERROR, message).at(option.at))
            })?;
            self.expect_punct(b')')?;
        }
        let kinds = [
            ("index", Reindexed::Index),
            ("table", Reindexed::Table),
            ("schema", Reindexed::Schema),
            ("database", Reindexed::Database),
            ("system", Reindexed::Database),
        ];
        for (word, kind) in kinds {
            if self.accept(word)? {
                spares_sound |= self.accept("concurrently")? || word == "system";
                let is_relation = matches!(kind, Reindexed::Index | Reindexed::Table);
                let name = if is_relation { self.table_name() } else { self.name() }?;
                return Ok(Statement::Reindex { kind, name, spares_sound });
            }
        }
        let next = self.peek()?;
        Err(self.unexpected(next))
    }
}
