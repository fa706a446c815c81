//! The bodies of requests, and JSON values as parameters.

use crate::assist::{Limits, Sql};
use crate::server::Server;
use axum::body::HttpBody;
use axum::extract::Request;
use axum::http::header::ACCEPT;
use orrery_base::{Error, Result, SqlState};
use orrery_neon::JsonList;
use orrery_types::array::{DIMENSION_COUNT_MAX, quote_into};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, text};
use serde::Deserialize;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

pub(super) const NDJSON: &str = "application/x-ndjson";
pub(super) const BODY_BYTES_MAX: usize = 16 << 20;

/// What a request asks for.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Work {
    pub(super) database: Option<String>,
    pub(super) settings: Vec<(String, String)>,
    pub(super) statements: Vec<Statement>,
    pub(super) rows: RowForm,
    pub(super) framing: Framing,
    pub(super) limits: Option<Limits>,
    pub(super) traceparent: Option<String>,
    pub(super) job: Option<Box<super::protocols::Job>>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Statement {
    pub(super) sql: String,
    #[serde(default)]
    pub(super) params: JsonList,
}

impl From<Sql> for Statement {
    fn from(Sql { text, params }: Sql) -> Statement {
        Statement { sql: text, params: JsonList::of_texts(&params) }
    }
}

#[derive(Clone, Copy, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum RowForm {
    #[default]
    Objects,
    Arrays,
    /// Arrays of what psql would show.
    Texts,
}

/// How the results are framed.
#[derive(Clone, Copy, Default, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Framing {
    /// One result, as one document.
    #[default]
    One,
    /// A list of results, as one document.
    List,
    /// A line a row, sent as they come.
    Lines,
    /// As the job has it. A leader of a release without jobs does not know this variant, and so runs nothing.
    Job,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Query {
    sql: String,
    #[serde(default)]
    params: JsonList,
    database: Option<String>,
    #[serde(default)]
    rows: RowForm,
    queries_only: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Transaction {
    statements: Vec<Statement>,
    database: Option<String>,
    #[serde(default)]
    rows: RowForm,
    isolation: Option<String>,
    read_only: Option<bool>,
}

/// Errors: 08P01, 54000.
pub(super) async fn query(server: &Server, request: Request) -> Result<Work> {
    let accepted = request.headers().get(ACCEPT).and_then(|value| value.to_str().ok());
    let framing = if accepted.is_some_and(|it| it.contains(NDJSON)) { Framing::Lines } else { Framing::One };
    let Query { sql, params, database, rows, queries_only: is_confined } =
        body(server, request, BODY_BYTES_MAX).await?;
    let settings = Vec::from_iter((is_confined == Some(true)).then(queries_only));
    Ok(Work {
        database,
        settings,
        statements: vec![Statement { sql, params }],
        rows,
        framing,
        ..Work::default()
    })
}

/// The setting under which a session refuses all effects.
pub(super) fn queries_only() -> (String, String) {
    (orrery_engine::Settings::SANDBOX.to_owned(), "queries".to_owned())
}

/// Errors: 08P01, 54000.
pub(super) async fn transaction(server: &Server, request: Request) -> Result<Work> {
    let Transaction { statements, database, rows, isolation, read_only } =
        body(server, request, BODY_BYTES_MAX).await?;
    let modes = [("isolation", isolation), ("read_only", read_only.map(|it| it.to_string()))];
    let settings =
        modes.into_iter().filter_map(|(mode, value)| Some((format!("default_transaction_{mode}"), value?)));
    Ok(Work {
        database,
        settings: settings.collect(),
        statements,
        rows,
        framing: Framing::List,
        ..Work::default()
    })
}

pub(super) async fn body<T: DeserializeOwned>(
    server: &Server,
    request: Request,
    bytes_max: usize,
) -> Result<T> {
    parse(server, &bytes(server, request, bytes_max).await?)
}

/// A client that pauses for `login_timeout_seconds` in the middle of the body is given up.
pub(super) async fn bytes(server: &Server, request: Request, bytes_max: usize) -> Result<Vec<u8>> {
    let too_large = || {
        let (shift, unit) = if bytes_max < 1 << 20 { (10, "KiB") } else { (20, "MiB") };
        Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("a body may have {} {unit}", bytes_max >> shift))
    };
    let broken = |why: &dyn std::fmt::Display| {
        Error::new(SqlState::PROTOCOL_VIOLATION, format!("could not read the body: {why}"))
    };
    let (mut body, mut bytes) = (request.into_body(), Vec::new());
    let pause_max = Duration::from_secs(server.loaded().config.login_timeout_seconds);
    loop {
        // The hint is what is left of a declared length.
        if (bytes.len() as u64).saturating_add(body.size_hint().lower()) > bytes_max as u64 {
            return Err(too_large());
        }
        let next = server
            .platform
            .within(pause_max, poll_fn(|context| Pin::new(&mut body).poll_frame(context)))
            .await;
        let Some(frame) = next.ok_or_else(|| broken(&"the rest of it does not come"))? else { break };
        bytes.extend_from_slice(&frame.map_err(|error| broken(&error))?.into_data().unwrap_or_default());
    }
    Ok(bytes)
}

pub(super) fn parse<T: DeserializeOwned>(server: &Server, bytes: &[u8]) -> Result<T> {
    let parse = || {
        serde_json::from_slice(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes)).map_err(malformed)
    };
    off_thread(server, bytes.len(), parse)
}

/// Before work on many bytes, moves the other connections to another thread.
pub(super) fn off_thread<T>(server: &Server, byte_count: usize, work: impl FnOnce() -> T) -> T {
    if byte_count > orrery_engine::SHORT_TEXT_BYTES { server.platform.blocking(work) } else { work() }
}

/// A JSON value as a parameter whose place asks for `ty`. A string is what it would be in quotes in the statement, a number what it
/// would be without. Errors: 08P01, 22003.
pub(super) fn parameter(value: &RawValue, ty: SqlType) -> Result<Datum> {
    let json = value.get();
    Ok(match json.as_bytes().first() {
        Some(b'n') => Datum::Null,
        Some(b'"') => Datum::Text(serde_json::from_str::<String>(json).map_err(malformed)?.into()),
        _ if matches!(ty, SqlType::Json | SqlType::Jsonb) => Datum::Text(json.into()),
        Some(b'{') => Datum::Text(json.into()),
        Some(b'[') if ty.element().is_none() => Datum::Text(json.into()),
        Some(b'[')
            if ty.holds_vectors()
                && let Some(text) = orrery_types::vector::array_text(json) =>
        {
            text.into()
        }
        Some(b'[') => {
            let mut literal = String::new();
            push_element(&mut literal, value, 0)?;
            Datum::Text(literal.into())
        }
        Some(b't' | b'f') => Datum::Bool(json == "true"),
        _ => match (json.parse(), json.parse()) {
            (Ok(small), _) => Datum::Int4(small),
            (_, Ok(large)) => Datum::Int8(large),
            _ => text::parse(json, SqlType::Numeric)?,
        },
    })
}

/// Appends a value as a part of an array's text.
fn push_element(into: &mut String, value: &RawValue, depth: usize) -> Result<()> {
    let json = value.get();
    match json.as_bytes().first() {
        Some(b'n') => into.push_str("NULL"),
        Some(b'"') => quote_into(into, &serde_json::from_str::<String>(json).map_err(malformed)?),
        // One level more is for the array's own reader to refuse.
        Some(b'[') if depth <= DIMENSION_COUNT_MAX => {
            into.push('{');
            for (index, item) in
                serde_json::from_str::<Vec<&RawValue>>(json).map_err(malformed)?.iter().enumerate()
            {
                into.push_str(if index > 0 { "," } else { "" });
                push_element(into, item, depth + 1)?;
            }
            into.push('}');
        }
        _ => quote_into(into, json),
    }
    Ok(())
}

pub(super) fn malformed(error: impl std::fmt::Display) -> Error {
    Error::new(SqlState::PROTOCOL_VIOLATION, format!("invalid request: {error}"))
}
