//! Language models as users: questions in words, and the Model Context Protocol (MCP). The shell, `orrery mcp`
//! and the HTTP routes share this code; each brings its own session. `docs/clients/assistants.md` is the manual.
//!
//! Nothing here judges SQL by its text. A model's statements run under `orrery.sandbox`, which the engine enforces.

mod embedded;
mod endpoint;
pub mod mcp;
mod question;
mod schema;
mod trial;

pub use embedded::{IsCancelled, LimitedConnection};
pub(crate) use endpoint::ENDPOINT_FAILED;
pub use endpoint::{AskConfig, Endpoint};
pub use question::Question;
pub use schema::SCHEMA_SQL;
pub use trial::{ScratchCopy, Trial};

use serde::{Deserialize, Serialize};

/// What the statements of one call may return and take. Further rows are left out.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub struct Limits {
    /// Of each result.
    pub row_count: usize,
    /// Of all results, as JSON.
    pub byte_count: usize,
    pub seconds: u32,
}

impl Limits {
    /// The schema is shortened later, when it is known which of its tables matter.
    pub(crate) fn for_schema(seconds: u32) -> Limits {
        Limits { row_count: usize::MAX, byte_count: 32 << 20, seconds }
    }
}

/// A statement with the texts of its parameters.
pub struct Sql {
    pub text: String,
    pub params: Vec<Option<String>>,
}

impl Sql {
    pub fn new(text: impl Into<String>) -> Sql {
        Sql { text: text.into(), params: Vec::new() }
    }
}

/// Statements that run as one transaction, in a session of their own.
pub struct Batch {
    pub statements: Vec<Sql>,
    pub may_write: bool,
    pub limits: Limits,
}

/// The settings that confine a session, in the order in which they can be set.
pub(crate) fn confinement(may_write: bool, limits: Limits) -> Vec<(String, String)> {
    let sandbox = if may_write { "no_files" } else { "queries" };
    vec![
        ("statement_timeout".to_owned(), format!("{}s", limits.seconds)),
        (orrery_engine::Settings::SANDBOX.to_owned(), sandbox.to_owned()),
    ]
}

/// A statement's result, with values as psql shows them.
#[derive(Default, Deserialize, Serialize)]
pub struct Table {
    pub columns: Vec<Column>,
    pub rows: Vec<Vec<Option<String>>>,
    pub command: String,
    /// Unknown for a query that was not read to its end.
    pub row_count: Option<u64>,
    #[serde(default)]
    pub truncated: bool,
}

#[derive(Deserialize, Serialize)]
pub struct Column {
    name: String,
    #[serde(rename = "type")]
    ty: String,
}

impl Table {
    /// The values of a result that has one column.
    pub(crate) fn lines(&self) -> Vec<&str> {
        self.rows.iter().flatten().flatten().map(String::as_str).collect()
    }
}

/// At most so many bytes of a text, in whole characters.
pub(crate) fn prefix(text: &str, byte_count: usize) -> &str {
    &text[..(0..=byte_count.min(text.len())).rfind(|it| text.is_char_boundary(*it)).unwrap_or(0)]
}

/// An error as a model reads it. A message may quote a value of any length.
fn error_text(error: &orrery_base::Error) -> String {
    let parts = [Some(error.message()), error.detail(), error.hint()].into_iter().flatten();
    format!("ERROR {}: {}", error.code(), Vec::from_iter(parts.map(|it| prefix(it, 2000))).join("\n"))
}
