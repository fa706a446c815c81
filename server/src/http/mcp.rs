//! MCP's Streamable HTTP transport, without sessions or event streams: one POST, one JSON reply. A client that
//! hangs up cancels its call.

use super::answer::{Failure, document};
use super::arguments::Arguments;
use super::routes::Route;
use super::statements::Caller;
use super::{Visit, request};
use crate::assist::Trial;
use crate::assist::mcp::{
    HEADER_MISMATCH, Job, MESSAGE_BYTES_MAX, METHOD_NOT_FOUND, Message, Output, Step, VERSIONS,
};
use axum::extract::Request;
use axum::http::header::ORIGIN;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use orrery_base::{Error, Result, SqlState};
use serde_json::{Map, Value};
use std::sync::Arc;

pub(super) async fn answer(route: &Route, visit: &Visit, request: Request) -> Result<Response, Failure> {
    let (loaded, headers) = (visit.server.loaded(), request.headers().clone());
    let config = &loaded.config.mcp;
    // Comparing it with `Host` would not do: after DNS rebinding the two agree.
    if headers.get(ORIGIN).is_some_and(|origin| !config.origins.iter().any(|it| origin == it.as_str())) {
        return Err(Error::denied("this origin is not among the origins under [mcp]").into());
    }
    let mut caller = Caller::new(visit, &headers).await?;
    let arguments = Arguments::new(route, request.uri(), Map::new())?;
    let bytes = request::bytes(&visit.server, request, MESSAGE_BYTES_MAX).await?;
    let message = match Message::parse(&bytes).and_then(|it| check_headers(&it, &headers).map(|()| it)) {
        Ok(message) => message,
        Err(reply) => return Ok((StatusCode::BAD_REQUEST, document(&reply)).into_response()),
    };
    let reply = match message.step(config) {
        Step::Ignore | Step::Cancel(_) => return Ok(StatusCode::ACCEPTED.into_response()),
        Step::Reply(reply) => reply,
        Step::Run(job) => {
            let output = match job {
                Job::Batch(batch) => caller.confined(&arguments, batch).await.map(Output::Batch),
                Job::Trial(trial) => run_trial(&mut caller, &arguments, trial).await.map(Output::Trial),
            };
            visit.server.platform.blocking(|| message.finish(output))
        }
    };
    let status = match reply.get("error").filter(|_| message.version().is_some()) {
        None => StatusCode::OK,
        Some(error) if error["code"] == METHOD_NOT_FOUND => StatusCode::NOT_FOUND,
        Some(_) => StatusCode::BAD_REQUEST,
    };
    Ok((status, document(&reply)).into_response())
}

/// A gateway may have judged the request by its headers, so they must agree with the body. Errors: the reply.
fn check_headers(message: &Message, headers: &HeaderMap) -> Result<(), Value> {
    let header = |name: &str| {
        let value = headers.get(name)?.to_str().ok()?;
        match value.strip_prefix("=?base64?").and_then(|it| it.strip_suffix("?=")) {
            Some(encoded) => String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok(),
            None => Some(value.to_owned()),
        }
    };
    let version = header("mcp-protocol-version");
    if let Some(unknown) = version.as_deref().filter(|it| !VERSIONS.contains(it)) {
        return Err(message.unsupported(unknown));
    }
    if message.id.is_null() || message.version().is_none() && version.as_deref() != Some(VERSIONS[0]) {
        return Ok(());
    }
    let mut mirrored =
        vec![("mcp-protocol-version", message.version()), ("mcp-method", Some(message.method.as_str()))];
    mirrored.extend((message.method == "tools/call").then(|| ("mcp-name", message.params["name"].as_str())));
    match mirrored.into_iter().find(|(name, value)| header(name).as_deref() != *value) {
        Some((name, _)) => {
            Err(message.fail(HEADER_MISMATCH, &format!("the header {name} does not match the body")))
        }
        None => Ok(()),
    }
}

/// Errors: 42501, since the copy has all rows and no quotas; 55006 while another trial runs.
async fn run_trial(caller: &mut Caller, arguments: &Arguments, trial: Trial) -> Result<Value> {
    // The session keeps the database open, and lets an operator end the trial.
    let entered = caller.enter(&arguments.work(Vec::new())).await?;
    if !entered.served.host.is_superuser {
        return Err(Error::denied("must be superuser to try a change in a copy of the database"));
    }
    let (server, mailbox) = (caller.visit.server.clone(), entered.served.session.mailbox().clone());
    // Dropped with this future, when the client hangs up.
    let waiting = Arc::new(());
    let waiter = Arc::downgrade(&waiting);
    let is_cancelled = Arc::new(move || waiter.strong_count() == 0 || mailbox.cancel_count() > 0);
    let work = async move {
        let _turn = server
            .trial_turn
            .try_lock()
            .map_err(|_| Error::new(SqlState::OBJECT_IN_USE, "another trial is running"))?;
        let copy = server.databases.scratch_copy(&entered.served.host.database.name)?;
        let report = server.platform.blocking(|| trial.run(copy, is_cancelled));
        drop(entered);
        report
    };
    caller.visit.server.platform.to_its_end(work).await
}
