//! The tools: from a call's arguments to statements, and from their results to what the model reads.

use super::McpConfig;
use crate::assist::{Batch, Limits, SCHEMA_SQL, Sql, Table, Trial, schema};
use orrery_base::{Error, Result, SqlState};
use serde::Deserialize;
use serde_json::{Value, json};

const ROW_COUNT: usize = 200;
const ROW_COUNT_MAX: usize = 10_000;
const RESULT_BYTES_MAX: usize = 256 << 10;
const STATEMENT_COUNT_MAX: usize = 100;

/// The work of one call.
pub enum Job {
    Batch(Batch),
    Trial(Trial),
}

/// What a [`Job`] of the same name gave.
pub enum Output {
    Batch(Vec<Table>),
    Trial(Value),
}

/// As `tools.json` describes them.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Call {
    Schema { search: Option<String> },
    Query { sql: String, params: Option<Vec<Value>>, max_rows: Option<usize> },
    Explain { sql: String, analyze: Option<bool>, why: Option<bool> },
    Advice { about: Option<Topic> },
    Trial { statements: Vec<String>, compare: Option<String> },
    Execute { statements: Vec<String> },
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Topic {
    Indexes,
    Schema,
    Alerts,
    Statements,
}

pub(super) fn list(config: &McpConfig) -> Vec<Value> {
    let mut tools: Vec<Value> =
        serde_json::from_str(include_str!("tools.json")).expect("the file is a JSON list");
    tools.retain(|it| {
        (config.allow_writes || it["name"] != "execute") && (config.allow_trials || it["name"] != "trial")
    });
    for tool in &mut tools {
        let writes = tool["name"] == "execute";
        tool["annotations"] =
            json!({ "readOnlyHint": !writes, "destructiveHint": writes, "openWorldHint": false });
        tool["inputSchema"]["type"] = json!("object");
        tool["inputSchema"]["additionalProperties"] = json!(false);
    }
    tools
}

impl Call {
    /// Errors: 22023.
    pub(super) fn parse(params: &Value) -> Result<Call> {
        let arguments = if params["arguments"].is_null() { &json!({}) } else { &params["arguments"] };
        serde_json::from_value(json!({ params["name"].as_str().unwrap_or_default(): arguments }))
            .map_err(invalid)
    }

    /// Errors: 22023.
    pub(super) fn job(self, config: &McpConfig) -> Result<Job> {
        let mut limits =
            Limits { row_count: ROW_COUNT, byte_count: RESULT_BYTES_MAX, seconds: config.timeout_seconds };
        let sql = match self {
            Call::Schema { .. } => {
                limits = Limits::for_schema(limits.seconds);
                Sql::new(SCHEMA_SQL)
            }
            Call::Query { sql, params, max_rows } => {
                limits.row_count = max_rows.unwrap_or(ROW_COUNT).clamp(1, ROW_COUNT_MAX);
                let text_of = |value| match value {
                    Value::Null => None,
                    Value::String(text) => Some(text),
                    other => Some(other.to_string()),
                };
                Sql { text: sql, params: params.into_iter().flatten().map(text_of).collect() }
            }
            Call::Explain { sql, analyze, why } => {
                limits.row_count = ROW_COUNT_MAX;
                Sql::new(format!(
                    "EXPLAIN (ANALYZE {}, WHY {}) {sql}",
                    analyze == Some(true),
                    why == Some(true)
                ))
            }
            Call::Advice { about } => Sql::new(match about.unwrap_or(Topic::Indexes) {
                Topic::Indexes => "SELECT * FROM orrery.advice",
                Topic::Schema => "SELECT * FROM orrery.schema_advice",
                Topic::Alerts => "SELECT /*+ builtin */ * FROM orrery.alerts WHERE state = 'firing'",
                Topic::Statements => {
                    "SELECT * FROM orrery.statements ORDER BY total_ms DESC NULLS LAST LIMIT 20"
                }
            }),
            Call::Trial { statements, compare } => {
                return Ok(Job::Trial(Trial { statements: script(statements)?, compared: compare, limits }));
            }
            Call::Execute { statements } => {
                return Ok(Job::Batch(Batch { statements: script(statements)?, may_write: true, limits }));
            }
        };
        Ok(Job::Batch(Batch { statements: vec![sql], may_write: false, limits }))
    }

    /// A text, or an object.
    pub(super) fn present(self, output: Output) -> Result<Value> {
        let tables = match output {
            Output::Batch(tables) => tables,
            Output::Trial(report) => return Ok(report),
        };
        let first = tables.first().ok_or_else(|| Error::internal("a statement without a result"))?;
        let end = if first.truncated { "\n(truncated)" } else { "" };
        Ok(match self {
            Call::Schema { search } => {
                json!(schema::text(&first.lines(), &search.unwrap_or_default(), true)? + end)
            }
            Call::Explain { .. } => json!(first.lines().join("\n") + end),
            Call::Query { .. } | Call::Advice { .. } => json!(first),
            Call::Trial { .. } | Call::Execute { .. } => json!({ "results": tables }),
        })
    }
}

fn script(statements: Vec<String>) -> Result<Vec<Sql>> {
    match statements.len() {
        1..=STATEMENT_COUNT_MAX => Ok(statements.into_iter().map(Sql::new).collect()),
        _ => Err(invalid(format!("give from 1 to {STATEMENT_COUNT_MAX} statements"))),
    }
}

fn invalid(why: impl std::fmt::Display) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid arguments: {why}"))
}
