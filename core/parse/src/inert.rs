//! Statements that change no answer, and are accepted so that a dump or a migration goes on.

use super::ast::{ExprKind, InertStatement, Name, Statement, Update};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::Result;

const NO_CLUSTERING: &str = "rows are always stored in the order of their primary key";
const NO_STATISTICS: &str = "ANALYZE and self-tuning choose their statistics themselves";
const BUILT_IN_LANGUAGES: &str = "SQL and PL/pgSQL are built in, and every role may use them";
const NO_TABLESPACES: &str = "a database is stored in one file";

pub(super) fn statement(tag: &'static str, relation: Option<Name>, reason: &'static str) -> Statement {
    Statement::Inert(InertStatement { tag, relation, reason })
}

/// Migrations switch `pg_index.indisready` off around a large change, and then rebuild the indexes. Here they never fall behind.
pub(super) fn update_statement(update: Update) -> Statement {
    let is_of_catalog = update.table.text == "pg_index"
        || orrery_types::names::split_written(&update.table.text) == Some(("pg_catalog", "pg_index"));
    let sets_readiness = matches!(&update.assignments[..], [only] if only.column.text == "indisready" && matches!(only.value.kind, ExprKind::Bool(_)));
    if is_of_catalog && sets_readiness && update.returning.is_none() {
        statement("UPDATE", None, "indexes are always kept up to date")
    } else {
        Statement::Update(update)
    }
}

impl Parser<'_> {
    /// After the first word. `None`: it is another statement.
    pub(super) fn inert_statement(&mut self, word: &str) -> Result<Option<Statement>> {
        let (tag, reason) = match word {
            "cluster" => return self.cluster().map(Some),
            "create" if self.accept("statistics")? => return self.create_statistics().map(Some),
            "alter" if self.accept("statistics")? => ("ALTER STATISTICS", NO_STATISTICS),
            "drop" if self.accept("statistics")? => ("DROP STATISTICS", NO_STATISTICS),
            "comment" if self.accept_all(&["on", "statistics"])? => ("COMMENT", NO_STATISTICS),
            "create" if self.accept("tablespace")? => ("CREATE TABLESPACE", NO_TABLESPACES),
            "alter" if self.accept("tablespace")? => ("ALTER TABLESPACE", NO_TABLESPACES),
            "drop" if self.accept("tablespace")? => ("DROP TABLESPACE", NO_TABLESPACES),
            "alter" if self.accept_all(&["table", "all", "in"])? => ("ALTER TABLE", NO_TABLESPACES),
            "alter" if self.accept_all(&["index", "all", "in"])? => ("ALTER INDEX", NO_TABLESPACES),
            "create" if self.accept_language(&["or", "replace"])? || self.accept_language(&[])? => {
                ("CREATE LANGUAGE", BUILT_IN_LANGUAGES)
            }
            "alter" if self.accept_language(&[])? => ("ALTER LANGUAGE", BUILT_IN_LANGUAGES),
            "grant"
                if self.accept_language(&["usage", "on"])?
                    || self.accept_language(&["all", "on"])?
                    || self.accept_language(&["all", "privileges", "on"])? =>
            {
                ("GRANT", BUILT_IN_LANGUAGES)
            }
            "drop" if self.accept_all(&["event", "trigger", "if", "exists"])? => {
                ("DROP EVENT TRIGGER", "there are no event triggers")
            }
            _ => return Ok(None),
        };
        self.label()?;
        while !self.is_at_end()? {
            self.take()?;
        }
        Ok(Some(statement(tag, None, reason)))
    }

    /// Takes these words and `[TRUSTED] [PROCEDURAL] LANGUAGE`, if the name of a built-in language follows them.
    fn accept_language(&mut self, words: &[&str]) -> Result<bool> {
        let mut count = 0;
        for (word, is_optional) in words.iter().map(|word| (*word, false)).chain([
            ("trusted", true),
            ("procedural", true),
            ("language", false),
        ]) {
            match self.is_word_at(count, word)? {
                true => count += 1,
                false if is_optional => {}
                false => return Ok(false),
            }
        }
        if !self.is_word_at(count, "plpgsql")? && !self.is_word_at(count, "sql")? {
            return Ok(false);
        }
        for _ in 0..count {
            self.take()?;
        }
        Ok(true)
    }

    /// After the name in ALTER INDEX. `None`: it is another action.
    pub(super) fn inert_index_action(&mut self, required: Option<&Name>) -> Result<Option<Statement>> {
        let reason = if self.accept_all(&["set", "tablespace"])? {
            self.name()?;
            NO_TABLESPACES
        } else if self.accept("alter")? {
            self.accept("column")?;
            if self.accept_name()?.is_none() {
                self.integer()?;
            }
            self.expect("set")?;
            self.expect("statistics")?;
            self.integer()?;
            NO_STATISTICS
        } else {
            return Ok(None);
        };
        Ok(Some(statement("ALTER INDEX", required.cloned(), reason)))
    }

    fn cluster(&mut self) -> Result<Statement> {
        self.maintenance_options("CLUSTER", &["verbose"])?;
        self.accept("verbose")?;
        let mut table = if self.is_at_end()? { None } else { Some(self.table_name()?) };
        if self.accept("using")? {
            self.name()?;
        } else if self.accept("on")? {
            // In the older form, the index comes first.
            table = Some(self.table_name()?);
        }
        Ok(statement("CLUSTER", table, NO_CLUSTERING))
    }

    fn create_statistics(&mut self) -> Result<Statement> {
        self.accept_all(&["if", "not", "exists"])?;
        if !self.is_word("on")? && !self.is_punct(b'(')? {
            self.table_name()?;
        }
        if self.is_punct(b'(')? {
            self.name_list()?;
        }
        self.expect("on")?;
        self.list(Parser::index_key)?;
        self.expect("from")?;
        Ok(statement("CREATE STATISTICS", Some(self.table_name()?), NO_STATISTICS))
    }

    fn is_at_end(&mut self) -> Result<bool> {
        Ok(matches!(self.peek()?.kind, Kind::End | Kind::Punct(b';')))
    }
}
