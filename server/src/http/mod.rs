//! SQL, status and metrics over HTTP, and a page for people. `docs/http.md` has the requests and their answers.
//!
//! Everything under `/api` takes a bearer token, also from loopback: any page that a user's browser shows can reach that address.

mod answer;
mod request;
mod statements;
mod tokens;

use crate::metrics;
use crate::platform::{Peer, Stream};
use crate::server::Server;
use answer::Failure;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
pub use tokens::Token;

const JSON: &str = "application/json";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// What the requests of one connection share.
#[derive(Clone)]
struct Visit {
    server: Arc<Server>,
    peer: Peer,
}

/// Answers the requests of one connection; under TLS if the server has a certificate.
pub(crate) async fn serve(server: Arc<Server>, mut stream: Box<dyn Stream>, peer: Peer) {
    let login_timeout = Duration::from_secs(server.config.login_timeout_seconds);
    if let Some(tls) = &server.tls {
        match server.platform.within(login_timeout, tls.acceptor.accept(stream)).await {
            Some(Ok(secured)) => stream = Box::new(secured),
            _ => return tracing::debug!(%peer, "no TLS handshake"),
        }
    }
    let service = TowerToHyperService::new(routes().with_state(Visit { server: server.clone(), peer }));
    let mut http = hyper::server::conn::http1::Builder::new();
    let connection = http
        .timer(TokioTimer::new())
        .header_read_timeout(login_timeout)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let ended = tokio::select! {
        biased;
        ended = &mut connection => ended,
        () = server.stopping() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "HTTP connection ended");
    }
}

fn routes() -> Router<Visit> {
    Router::new()
        .route("/", file("text/html; charset=utf-8", include_str!("../../page/index.html")))
        .route("/page.css", file("text/css", include_str!("../../page/page.css")))
        .route("/page.js", file("text/javascript", include_str!("../../page/page.js")))
        .route("/api/v1/query", post(query))
        .route("/api/v1/transaction", post(transaction))
        .route("/api/v1/status", get(status))
        .route("/api/v1/metrics", get(all_metrics))
}

fn file(kind: &'static str, text: &'static str) -> MethodRouter<Visit> {
    let policy = "default-src 'self'; img-src data:; form-action 'none'; frame-ancestors 'none'";
    get((
        [(CONTENT_TYPE, kind), (CONTENT_SECURITY_POLICY, policy), (X_CONTENT_TYPE_OPTIONS, "nosniff")],
        text,
    ))
}

async fn query(State(visit): State<Visit>, request: Request) -> Result<Response, Failure> {
    let token = visit.token(request.headers())?;
    statements::answer(&visit, token, request::query(request).await?).await
}

async fn transaction(State(visit): State<Visit>, request: Request) -> Result<Response, Failure> {
    let token = visit.token(request.headers())?;
    statements::answer(&visit, token, request::transaction(request).await?).await
}

async fn status(State(visit): State<Visit>, headers: HeaderMap) -> Result<Response, Failure> {
    let (token, server) = (visit.token(&headers)?, &visit.server);
    let databases = server.databases.all().into_iter().filter(|it| token.is_for(&it.name)).map(|it| {
        let connections = server.clients.count(|entry| entry.database == it.name);
        json!({ "name": it.name, "connections": connections, "writable": !it.engine.store().is_poisoned() })
    });
    let status = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "uptime_seconds": server.platform.now().saturating_sub(server.started) / 1_000_000,
        "user": token.user,
        "connections": server.clients.count(|_| true),
        "active_sessions": server.active_count(),
        "databases": databases.collect::<Vec<_>>(),
    });
    Ok(([(CONTENT_TYPE, JSON)], format!("{status}\n")).into_response())
}

async fn all_metrics(State(visit): State<Visit>, headers: HeaderMap) -> Result<Response, Failure> {
    visit.token(&headers)?;
    Ok(([(CONTENT_TYPE, OPEN_METRICS)], metrics::exposition(&visit.server)).into_response())
}
