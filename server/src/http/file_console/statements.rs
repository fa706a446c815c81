//! Runs what the console's pages send on a connection of the Rust API. All values are texts.

use crate::http::actions::{advice_lookup, not_advised};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Settings;
use orrerydb::{Answer, Connection, Value};
use serde_json::{Value as Json, json};

/// The page shows no more than this.
const ROW_COUNT_MAX: usize = 100_000;
const RESULT_BYTES_MAX: usize = 64 << 20;

/// The fields of all routes.
#[derive(Default, serde::Deserialize)]
#[serde(default)]
pub(super) struct Request {
    pub(super) ticket: String,
    sql: String,
    params: Vec<Json>,
    settings: std::collections::BTreeMap<String, String>,
    statements: Vec<Request>,
    source: String,
    statement: String,
}

impl Request {
    /// Errors: 22023.
    pub(super) fn parse(body: &[u8]) -> Result<Request> {
        if body.is_empty() {
            return Ok(Request::default());
        }
        serde_json::from_slice(body)
            .map_err(|error| Error::new(SqlState::INVALID_PARAMETER_VALUE, error.to_string()))
    }

    /// Returns one line of JSON.
    pub(super) fn run(&self, route: &str, connection: &mut Connection) -> Result<String> {
        self.settings.iter().try_for_each(|(name, value)| connection.set(name, value))?;
        let answer = match route {
            "query" => result_of(connection, &self.sql, &self.params)?,
            "transaction" => {
                json!({ "results": results_of(connection, self.statements.iter().map(|statement| &*statement.sql))? })
            }
            "explain" => {
                const HEAD: &str = "EXPLAIN (ANALYZE, TIMING, FORMAT JSON) ";
                connection.set(Settings::SANDBOX, "queries")?;
                result_of(connection, &format!("{HEAD}{}", self.sql), &[]).map_err(|error| {
                    let position =
                        error.position().and_then(|position| position.checked_sub(HEAD.len() as u32));
                    error.moved_to(position)
                })?
            }
            "apply"
                if connection.execute(advice_lookup(&self.source), &[self.statement.as_str().into()])?
                    == 0 =>
            {
                return Err(not_advised());
            }
            "apply" => match &connection.parse(&self.statement)?[..] {
                [only] => result_of(connection, only.text(), &[])?,
                several => results_of(connection, several.iter().map(orrerydb::Statement::text))?
                    .pop()
                    .unwrap_or_default(),
            },
            // The pages leave out what they are denied.
            _ => return Err(Error::denied("this needs a server: see orrery serve --http")),
        };
        if connection.transaction_status().is_some() {
            return Err(Error::unsupported("a transaction that outlasts its request"));
        }
        Ok(format!("{answer}\n"))
    }
}

/// Runs statements as one transaction.
fn results_of<'s>(connection: &mut Connection, texts: impl Iterator<Item = &'s str>) -> Result<Vec<Json>> {
    // The page would take a position for one in the first statement.
    connection.transaction(|transaction| {
        texts.map(|sql| result_of(transaction, sql, &[]).map_err(|error| error.moved_to(None))).collect()
    })
}

fn result_of(connection: &mut Connection, sql: &str, params: &[Json]) -> Result<Json> {
    let params = Vec::from_iter(params.iter().map(|param| match param {
        Json::Null => Value::Null,
        Json::String(text) => text.as_str().into(),
        other => other.to_string().as_str().into(),
    }));
    let mut columns = Vec::new();
    let mut rows = Vec::new();
    let mut is_truncated = false;
    let tag = match connection.answer(&connection.prepare(sql)?, &params)? {
        Answer::Done(tag) => tag,
        Answer::Rows(mut stream) => {
            columns.extend(
                stream.fields().iter().map(|field| json!({ "name": field.name, "type": field.ty.name() })),
            );
            let mut byte_count = 0;
            while rows.len() < ROW_COUNT_MAX
                && byte_count < RESULT_BYTES_MAX
                && let Some(row) = stream.next().transpose()?
            {
                let texts = (0..columns.len()).map(|column| row.text(column)).collect::<Result<Vec<_>>>()?;
                byte_count += texts.iter().flatten().map(String::len).sum::<usize>();
                rows.push(texts);
            }
            while stream.next_batch()?.is_some() {
                is_truncated = true;
            }
            stream.tag()
        }
    };
    let notices = Vec::from_iter(
        connection
            .take_notices()?
            .iter()
            .map(|notice| json!({ "severity": notice.severity, "message": notice.report.message() })),
    );
    Ok(json!({
        "columns": columns,
        "rows": rows,
        "command": tag.command,
        "row_count": tag.row_count,
        "notices": notices,
        "isTruncated": is_truncated,
    }))
}
