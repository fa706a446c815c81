//! The routes that take more than one fixed statement. They run as the caller's role, so the engine decides what is allowed.

use super::answer::{Failure, document};
use super::arguments::Arguments;
use super::request::{Work, queries_only};
use super::statements::Caller;
use crate::assist::{Batch, Endpoint, Limits, Question, SCHEMA_SQL, Sql, mcp};
use axum::response::Response;
use orrery_base::{Error, SqlState};
use orrery_types::builtin_hint::with_builtin_hint;
use orrery_types::names::quoted;
use serde_json::json;

pub(super) fn replay(arguments: &Arguments) -> String {
    format!("REPLAY DECISION {}", arguments.required("id"))
}

pub(super) fn revert(arguments: &Arguments) -> String {
    format!("REVERT DECISION {}", arguments.required("id"))
}

pub(super) fn set(arguments: &Arguments) -> String {
    let value = arguments.required("value").replace('\'', "''");
    format!("ALTER SYSTEM SET {} = '{value}'", quoted(arguments.required("name")))
}

pub(super) fn reset(arguments: &Arguments) -> String {
    format!("ALTER SYSTEM RESET {}", quoted(arguments.required("name")))
}

pub(super) async fn explain(caller: &mut Caller, arguments: &Arguments) -> Result<Response, Failure> {
    let [analyze, timing, why] =
        ["analyze", "timing", "why"].map(|name| arguments.get(name).unwrap_or("false"));
    let (format, sql) = (arguments.get("format").unwrap_or("text"), arguments.required("sql"));
    let head = format!("EXPLAIN (ANALYZE {analyze}, TIMING {timing}, WHY {why}, FORMAT {format}) ");
    let work =
        Work { settings: vec![queries_only()], ..arguments.work(vec![Sql::new(format!("{head}{sql}"))]) };
    caller.answer(work).await.map_err(|Failure { error, .. }| {
        let position = error.position().and_then(|it| it.checked_sub(head.len() as u32));
        error.moved_to(position).into()
    })
}

/// Errors: 55000 if the advice was applied or withdrawn since the caller read it.
pub(super) async fn apply(caller: &mut Caller, arguments: &Arguments) -> Result<Response, Failure> {
    let lookup = advice_lookup(arguments.required("source"));
    let script = arguments.required("statement");
    let lookup = Sql { text: with_builtin_hint(lookup), params: vec![Some(script.to_owned())] };
    if caller.tables(arguments.work(vec![lookup])).await?.iter().all(|it| it.rows.is_empty()) {
        return Err(not_advised().into());
    }
    let statements =
        Vec::from_iter(orrery_engine::Parser::parse(script)?.iter().map(|it| Sql::new(it.text())));
    if statements.len() == 1 {
        return caller.answer(arguments.work(statements)).await;
    }
    Ok(document(&json!(caller.tables(arguments.work(statements)).await?.last())))
}

/// The query that has a row if `source` advises the statement `$1`.
pub(super) fn advice_lookup(source: &str) -> &'static str {
    match source {
        "advice" => "SELECT FROM orrery.advice WHERE statement = $1",
        "schema-advice" => "SELECT FROM orrery.schema_advice WHERE statement = $1",
        _ => "SELECT FROM orrery.alerts WHERE statement = $1 AND state = 'firing'",
    }
}

pub(super) fn not_advised() -> Error {
    Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "this statement is not advised now")
}

/// No session stays open while the model works.
pub(super) async fn ask(caller: &mut Caller, arguments: &Arguments) -> Result<Response, Failure> {
    let loaded = caller.visit.server.loaded();
    let endpoint = loaded.ask.as_ref().ok_or_else(Endpoint::missing)?;
    let limits = Limits::for_schema(mcp::TIMEOUT_SECONDS);
    let reading = |sql: &str| Batch { statements: vec![Sql::new(sql)], may_write: false, limits };
    let schema = caller.confined(arguments, reading(SCHEMA_SQL)).await?.pop().unwrap_or_default();
    let mut question = caller
        .visit
        .server
        .platform
        .blocking(|| Question::new(arguments.required("question"), &schema.lines()))?;
    loop {
        let check = question.propose(endpoint).await.map_err(|error| {
            // The endpoint's reason may tell of the operator's account.
            tracing::warn!(reason = error.message(), detail = error.detail(), "a question failed");
            error.without_detail()
        })?;
        if question.accepts(caller.confined(arguments, reading(&check)).await.map(drop))? {
            break;
        }
    }
    Ok(document(&json!({ "sql": question.sql, "repaired": question.is_repaired, "model": endpoint.model })))
}
