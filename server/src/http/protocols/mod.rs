//! Other products' interfaces on the HTTP port. Their crates are in `protocols`; this connects them to logins and sessions.

mod cors;
mod ingest;
mod neon;
mod password;
mod rest;
pub(super) mod websocket;

use super::Visit;
use super::answer::{Chunk, Failure};
use super::statements::RequestSession;
use axum::extract::Request;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, any};
use axum::{Extension, Router};
use orrery_base::Error;
pub use rest::RestConfig;
use serde::{Deserialize, Serialize};

/// What a session does for one of these interfaces, on this node or on a cluster's leader.
#[derive(Deserialize, Serialize)]
pub(super) enum Job {
    /// Its statements are those of the work.
    Neon(orrery_neon::Shape),
    Rest(orrery_rest::Request),
    Ingest(orrery_ingest::Payload),
}

impl RequestSession {
    pub(super) async fn run_job(&mut self, job: &Job, work: &super::request::Work) -> Chunk {
        Ok(match job {
            Job::Neon(shape) => self.run_neon(*shape, &work.statements).await?,
            Job::Rest(request) => self.run_rest(request).await?,
            Job::Ingest(payload) => self.run_ingest(payload).await?,
        })
    }
}

pub(super) fn router() -> Router {
    const REST: &[&str] = &["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"];
    Router::new()
        .route("/v2", route(&["GET"], websocket::upgrade))
        .route("/sql", route(&["POST"], neon::answer))
        .route(rest::PREFIX, route(REST, rest::answer))
        .route("/rest/v1/{*resource}", route(REST, rest::answer))
        .route("/ping", route(&["GET", "HEAD"], ingest::ping))
        .route("/write", route(&["POST"], ingest::answer))
        .route("/api/v2/write", route(&["POST"], ingest::answer))
        .route(ingest::PROMETHEUS_PATH, route(&["POST"], ingest::answer))
        .route("/query", route(&["GET", "POST"], ingest::refuse_query))
        .route("/api/v2/query", route(&["POST"], ingest::refuse_query))
}

fn route<F: Future<Output = Response> + Send + 'static>(
    methods: &'static [&str],
    answer: fn(Visit, Request) -> F,
) -> MethodRouter {
    any(move |Extension(visit): Extension<Visit>, request: Request| async move {
        let origin = cors::allowed_origin(&visit.server, request.headers())?;
        let response = match methods.contains(&request.method().as_str()) {
            true => answer(visit, request).await,
            false => cors::allowed_methods(methods, &request),
        };
        Ok::<_, Failure>(cors::shared_with(origin, response))
    })
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// The usual response to an error, with another body and perhaps another status.
fn refusal(error: &Error, status: Option<u16>, body: serde_json::Value) -> Response {
    let mut response = Failure::from(error.clone()).into_response().map(|_| body.to_string().into());
    if let Some(status) = status.and_then(|it| it.try_into().ok()) {
        *response.status_mut() = status;
    }
    response
}
