//! A question in words, on its way to a query. The caller checks each proposal in its own session.
//!
//! The endpoint gets the schema, the question, and the error of a proposal that does not bind. No proposal runs
//! before the conversation has ended, so no row can get into it.

use super::{Endpoint, IsCancelled, error_text, schema};
use orrery_base::{Duty, Error, Result, SqlState};
use serde_json::{Value, json};
use std::time::Duration;

const QUESTION_BYTES_MAX: usize = 8 << 10;
const INSTRUCTIONS: &str = "Translate the user's question into one read-only query for PostgreSQL 15. Use only the tables and \
    columns below, and no parameters. You cannot see the data, so compare texts without regard to case where their spelling is \
    uncertain. Reply with the query alone, in a ```sql block.";

/// See the module.
pub struct Question {
    messages: Vec<Value>,
    /// The latest proposal.
    pub sql: String,
    pub is_repaired: bool,
}

impl Question {
    /// `schema` has the rows of [`super::SCHEMA_SQL`]. Errors: 22023.
    pub fn new(question: &str, schema: &[&str]) -> Result<Question> {
        if question.trim().is_empty() || question.len() > QUESTION_BYTES_MAX {
            let message = format!("a question must have from 1 to {QUESTION_BYTES_MAX} bytes");
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        let system = format!("{INSTRUCTIONS}\n\n{}", schema::text(schema, question, false)?);
        let messages = vec![
            json!({ "role": "system", "content": system }),
            json!({ "role": "user", "content": question }),
        ];
        Ok(Question { messages, sql: String::new(), is_repaired: false })
    }

    /// Gets a proposal, and returns the statement that binds and plans it without running it. Errors: 38000, 53400.
    pub(crate) async fn propose(&mut self, endpoint: &Endpoint) -> Result<String> {
        self.sql = sql_of(&endpoint.complete(&self.messages).await?);
        // After a list of options, the proposal cannot add ANALYZE.
        Ok(format!("EXPLAIN (COSTS OFF) {}", self.sql))
    }

    /// The same for a caller without a runtime. Errors: also 57014.
    pub fn propose_blocking(&mut self, endpoint: &Endpoint, is_cancelled: &IsCancelled) -> Result<String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let cancelled = async {
            while !is_cancelled() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        runtime.map_err(|why| Error::internal(format!("could not start a runtime: {why}")))?.block_on(async {
            tokio::select! {
                biased;
                () = cancelled => Err(orrery_base::governor::cancelled()),
                check = self.propose(endpoint) => check,
            }
        })
    }

    /// Takes the outcome of the check, and returns whether the proposal stands. Errors: those of `repair`.
    pub fn accepts(&mut self, checked: Result<()>) -> Result<bool> {
        // EXPLAIN plans a query with parameters, for which nobody has values.
        let checked =
            checked.and_then(|()| match orrery_engine::Parser::default().prepare(&self.sql)?.param_count() {
                0 => Ok(()),
                _ => Err(Error::new(SqlState::UNDEFINED_PARAMETER, "it has parameters")),
            });
        checked.map(|()| true).or_else(|error| self.repair(error).map(|()| false))
    }

    /// Adds the check's error to the conversation. Errors: that one, the second time or if it is not the proposal's fault.
    fn repair(&mut self, error: Error) -> Result<()> {
        let is_of_session =
            ["08", "28", "3D", "53", "57"].iter().any(|it| error.code().as_str().starts_with(it));
        if is_of_session || !matches!(error.duty(), Duty::User) {
            return Err(error);
        }
        if std::mem::replace(&mut self.is_repaired, true) {
            let message = format!("the model's answer is not a valid query: {}", error.message());
            return Err(Error::new(error.code(), message).with_detail(self.sql.clone()));
        }
        let complaint = format!("{}\nReply with one corrected read-only query.", error_text(&error));
        self.messages.push(json!({ "role": "assistant", "content": format!("```sql\n{}\n```", self.sql) }));
        self.messages.push(json!({ "role": "user", "content": complaint }));
        Ok(())
    }
}

/// The first code block after the model's reasoning, or else all of its reply.
fn sql_of(reply: &str) -> String {
    let reply = reply.split_once("</think>").map_or(reply, |it| it.1);
    let block = reply.split("```").nth(1).map(|block| match block.split_once(char::is_whitespace) {
        Some((language, code))
            if ["sql", "postgresql", "postgres", "pgsql"].contains(&&*language.to_lowercase()) =>
        {
            code
        }
        _ => block,
    });
    // The user must see what will run: these could hide or reorder it on a screen.
    let is_deceptive = |it: char| {
        it.is_control() && !matches!(it, '\n' | '\t')
            || matches!(it, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    block.unwrap_or(reply).replace(is_deceptive, "").trim().trim_end_matches(';').to_owned()
}
