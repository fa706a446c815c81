//! CREATE EXTENSION and SECURITY LABEL, as dumps have them. Nothing reads labels here, and what the
//! extensions taken here bring is built in or indexes and watches only: such a statement does nothing, and says so.

use super::ast::Statement;
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};

/// Extensions whose functions are there.
const BUILT_IN: [&str; 3] = ["pgcrypto", "plpgsql", "uuid-ossp"];

/// Extensions that watch a server, or bring operators for placeholder indexes here.
const HARMLESS: [&str; 14] = [
    "adminpack",
    "amcheck",
    "auto_explain",
    "btree_gin",
    "btree_gist",
    "pageinspect",
    "pg_buffercache",
    "pg_freespacemap",
    "pg_prewarm",
    "pg_stat_statements",
    "pg_visibility",
    "pg_walinspect",
    "pgrowlocks",
    "pgstattuple",
];

impl Parser<'_> {
    /// A statement of this kind, whose first word is taken. `None`: it is another.
    pub(super) fn passed(&mut self, word: &str) -> Result<Option<Statement>> {
        let notice = match word {
            "security" if self.is_word("label")? => {
                "SECURITY LABEL does nothing: labels are not kept".to_owned()
            }
            "create" if self.accept("extension")? => return self.create_extension().map(Some),
            "drop" if self.accept("extension")? => return self.drop_extension().map(Some),
            "alter" if self.accept("extension")? => {
                let name = self.label()?.text;
                format!("extension \"{name}\" stays as it is: what there is of it is built in")
            }
            _ => return Ok(None),
        };
        self.skip_statement()?;
        Ok(Some(Statement::Nothing(notice)))
    }

    /// Takes all that is left of the statement.
    pub(super) fn skip_statement(&mut self) -> Result<()> {
        while !matches!(self.peek()?.kind, Kind::End | Kind::Punct(b';')) {
            self.take()?;
        }
        Ok(())
    }

    fn create_extension(&mut self) -> Result<Statement> {
        let if_not_exists = self.accept_all(&["if", "not", "exists"])?;
        let name = self.label()?;
        self.skip_statement()?;
        let own = name.text.as_str();
        if BUILT_IN.contains(&own) {
            let exists = if_not_exists && own == "plpgsql";
            let what = if exists { "already exists, skipping" } else { "is built in" };
            return Ok(Statement::Nothing(format!("extension \"{own}\" {what}")));
        }
        if HARMLESS.contains(&own) {
            return Ok(Statement::Nothing(format!("extension \"{own}\" has nothing to do here")));
        }
        let message = format!("extension \"{own}\" is not available");
        Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_hint("Leave the statement out if nothing uses what the extension brings.")
            .at(name.at))
    }

    fn drop_extension(&mut self) -> Result<Statement> {
        let if_exists = self.accept_all(&["if", "exists"])?;
        let names = self.list(|parser| parser.label())?;
        self.skip_statement()?;
        let is_there = |name: &str| BUILT_IN.contains(&name) || HARMLESS.contains(&name);
        if let Some(name) = names.iter().find(|name| !is_there(&name.text)) {
            let message = format!("extension \"{}\" does not exist", name.text);
            return match if_exists {
                true => Ok(Statement::Nothing(format!("{message}, skipping"))),
                false => Err(Error::new(SqlState::UNDEFINED_OBJECT, message)),
            };
        }
        let names: Vec<String> = names.iter().map(|name| format!("\"{}\"", name.text)).collect();
        Ok(Statement::Nothing(format!("extension {} is built in and stays", names.join(", "))))
    }
}
