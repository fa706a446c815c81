//! `\ask`: has a language model write the query for a question, shows it, and runs it if the user agrees.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use orrery_server::assist::{AskConfig, Endpoint, IsCancelled, Question, SCHEMA_SQL};

use super::{Shell, rows_of};
use crate::db::from_database;
use crate::error::{Result, ShellError};

impl<W: Write, E: Write> Shell<'_, W, E> {
    /// `is_confirmed`: the user has agreed beforehand, with `\ask!`.
    pub(super) fn ask(&mut self, question: &str, is_confirmed: bool) -> Result<()> {
        let endpoint = Endpoint::new(&AskConfig::default().or_environment());
        let endpoint = endpoint.and_then(|it| it.ok_or_else(Endpoint::missing)).map_err(from_database)?;
        if self.session.transaction_status().is_some() {
            return Err(ShellError::Usage("\\ask cannot run inside a transaction block".into()));
        }
        let sql = self.propose(&endpoint, question)?;
        self.say(&format!("{sql};\n"))?;
        if is_confirmed || self.confirm()? {
            // It does not become the last statement, which `\g` would run outside the sandbox.
            self.sandboxed(|shell| shell.run_statement(&sql)).map_err(|error| self.show(error, &sql, 1))?;
        }
        Ok(())
    }

    fn propose(&mut self, endpoint: &Endpoint, question: &str) -> Result<String> {
        let schema = rows_of(self.session, SCHEMA_SQL)?;
        let schema = Vec::from_iter(schema.iter().flatten().map(String::as_str));
        let mut question = Question::new(question, &schema).map_err(from_database)?;
        let flag = Arc::new(AtomicBool::new(false));
        let raised = flag.clone();
        let _guard = self.interrupts.statement(Arc::new(move || raised.store(true, Ordering::Relaxed)));
        let is_cancelled: IsCancelled = Arc::new(move || flag.load(Ordering::Relaxed));
        loop {
            let check = question.propose_blocking(endpoint, &is_cancelled).map_err(from_database)?;
            let checked = self.sandboxed(|shell| Ok(shell.session.execute_one(&check)))?;
            if question.accepts(checked).map_err(from_database)? {
                return Ok(question.sql);
            }
        }
    }

    fn confirm(&mut self) -> Result<bool> {
        if self.script.is_some() {
            return self.say("Not run: in a script, \\ask! runs the query.\n").map(|()| false);
        }
        self.say("Run it, read-only? [y/N] ")?;
        let mut answer = String::new();
        let _guard = self.interrupts.statement(Arc::new(|| {}));
        io::stdin().read_line(&mut answer).map_err(ShellError::io("the terminal"))?;
        Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
    }

    /// The user's own session has the role, the search path and the temporary tables that the question is about.
    fn sandboxed<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let outcome = rows_of(self.session, "BEGIN READ ONLY; SET LOCAL orrery.sandbox = queries")
            .and_then(|_| work(self));
        rows_of(self.session, "ROLLBACK").and(outcome)
    }
}
