//! The headers and the body of `POST /sql`.

use crate::JsonList;
use crate::{Shape, malformed};
use orrery_base::{Error, Result};
use serde::Deserialize;

/// The header `Neon-Connection-String`. Its host and port mean nothing here. A part that is absent is empty.
pub struct ConnectionString {
    pub user: String,
    pub password: String,
    pub database: String,
    pub settings: Vec<(String, String)>,
}

impl ConnectionString {
    /// Errors: 08P01, which does not quote the text; 0A000.
    pub fn parse(text: &str) -> Result<ConnectionString> {
        let invalid = || malformed("Neon-Connection-String must be postgresql://USER:PASSWORD@HOST/DATABASE");
        let decoded = |part: &str| {
            let part = percent_encoding::percent_decode_str(part).decode_utf8().ok();
            part.filter(|it| !it.contains('\0')).map(String::from).ok_or_else(invalid)
        };
        let rest =
            text.strip_prefix("postgresql://").or(text.strip_prefix("postgres://")).ok_or_else(invalid)?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let credentials = authority.rsplit_once('@').map_or("", |it| it.0);
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        let mut settings = Vec::new();
        for (name, value) in query.replace('+', " ").split('&').filter_map(|it| it.split_once('=')) {
            match name {
                "application_name" => settings.push((name.to_owned(), decoded(value)?)),
                "options" => return Err(Error::unsupported("`options` in Neon-Connection-String")),
                // The others, such as `sslmode`, are for the client.
                _ => {}
            }
        }
        Ok(ConnectionString {
            user: decoded(user)?,
            password: decoded(password)?,
            database: decoded(database)?,
            settings,
        })
    }
}

/// One statement.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Query {
    pub query: String,
    #[serde(default)]
    pub params: JsonList,
}

/// Statements that run as one transaction.
pub struct Request {
    pub queries: Vec<Query>,
    /// The transaction's modes, as settings of its session.
    pub settings: Vec<(String, String)>,
    pub shape: Shape,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    query: Option<String>,
    params: Option<JsonList>,
    queries: Option<Vec<Query>>,
}

impl Request {
    /// `header` takes a name in lower case. Errors: 08P01.
    pub fn parse<'a>(header: impl Fn(&str) -> Option<&'a str>, body: &[u8]) -> Result<Request> {
        let (queries, is_batch) = match serde_json::from_slice(body).map_err(malformed)? {
            Body { query: Some(query), params, queries: None } => {
                (vec![Query { query, params: params.unwrap_or_default() }], false)
            }
            Body { query: None, params: None, queries: Some(queries) } => (queries, true),
            _ => return Err(malformed("send `query` and `params`, or `queries`")),
        };
        let isolation = match header("neon-batch-isolation-level") {
            None => None,
            Some("ReadUncommitted") => Some("read uncommitted"),
            Some("ReadCommitted") => Some("read committed"),
            Some("RepeatableRead") => Some("repeatable read"),
            Some("Serializable") => Some("serializable"),
            Some(other) => return Err(malformed(format!("unknown isolation level `{other}`"))),
        };
        let modes = [
            ("isolation", isolation),
            ("read_only", header("neon-batch-read-only")),
            ("deferrable", header("neon-batch-deferrable")),
        ];
        let settings = modes
            .into_iter()
            .filter_map(|(mode, value)| Some((format!("default_transaction_{mode}"), value?.to_owned())));
        let is_on = |name| header(name) == Some("true");
        let shape = Shape {
            is_batch,
            has_arrays: is_on("neon-array-mode"),
            has_texts: is_on("neon-raw-text-output"),
        };
        Ok(Request { queries, settings: settings.collect(), shape })
    }
}
