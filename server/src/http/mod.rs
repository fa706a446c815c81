//! SQL, status and metrics over HTTP, and a page for people. `docs/http.md` has the requests and their answers.
//!
//! Everything under `/api` but the health check and the login takes a bearer token, also from loopback: any page that a user's browser shows can reach that address.

mod answer;
mod forward;
mod health;
mod login;
mod request;
mod statements;
mod tokens;

use crate::descriptors::Place;
use crate::metrics::{self, Exposition};
use crate::platform::{Peer, Stream};
use crate::server::Server;
use crate::tls::Secured;
use answer::Failure;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::http::header::{ACCEPT, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use serde_json::json;
pub(crate) use statements::answer_forwarded;
use std::sync::Arc;
use std::time::Duration;
pub use tokens::Token;

const JSON: &str = "application/json";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PROMETHEUS_TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// What the requests of one connection share.
#[derive(Clone)]
struct Visit {
    server: Arc<Server>,
    peer: Peer,
    secured: Option<Secured>,
    place: Arc<Place>,
}

/// Answers the requests of one connection; under TLS if the server has a certificate.
pub(crate) async fn serve(server: Arc<Server>, mut stream: Box<dyn Stream>, peer: Peer, place: Place) {
    let (loaded, mut secured) = (server.loaded(), None);
    let login_timeout = Duration::from_secs(loaded.config.login_timeout_seconds);
    if let Some(tls) = &loaded.tls {
        match server.platform.within(login_timeout, tls.for_http.accept(stream)).await {
            Some(Ok(accepted)) => {
                secured = Some(crate::tls::negotiated(accepted.get_ref().1));
                stream = Box::new(accepted);
            }
            _ => return tracing::debug!(%peer, "no TLS handshake"),
        }
    }
    let visit = Visit { server: server.clone(), peer, secured, place: Arc::new(place) };
    let service = TowerToHyperService::new(routes().with_state(visit));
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
        .route("/api/v1/login", post(login::answer))
        .route("/api/v1/query", post(query))
        .route("/api/v1/transaction", post(transaction))
        .nest("/health", health::routes())
        .nest("/api/v1/health", health::routes())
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
    let bearer = visit.bearer(request.headers()).await?;
    statements::answer(&visit, bearer, request::query(&visit.server, request).await?).await
}

async fn transaction(State(visit): State<Visit>, request: Request) -> Result<Response, Failure> {
    let bearer = visit.bearer(request.headers()).await?;
    statements::answer(&visit, bearer, request::transaction(&visit.server, request).await?).await
}

async fn status(State(visit): State<Visit>, headers: HeaderMap) -> Result<Response, Failure> {
    let (token, server) = (visit.operator(&headers).await?, &visit.server);
    let databases = server.databases.all().into_iter().filter(|it| token.is_for(&it.name)).map(|it| {
        let connections = server.clients.count(|entry| entry.database == it.name);
        json!({ "name": it.name, "connections": connections, "writable": it.is_writable() })
    });
    let idle = server.databases.idle_names().into_iter().filter(|it| token.is_for(it));
    let databases = databases
        .chain(idle.map(|it| json!({ "name": it, "connections": 0, "writable": true, "closed": true })));
    let status = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "uptime_seconds": server.platform.now().saturating_sub(server.started) / 1_000_000,
        "user": token.user,
        "archive": server.archive.get().map(|it| it.status(&|name| token.is_for(name))),
        "connections": server.clients.count(|_| true),
        "active_sessions": server.admission.active_count(),
        "databases": databases.collect::<Vec<_>>(),
    });
    Ok(([(CONTENT_TYPE, JSON)], format!("{status}\n")).into_response())
}

async fn all_metrics(State(visit): State<Visit>, headers: HeaderMap) -> Result<Response, Failure> {
    let token = visit.operator(&headers).await?;
    let accepted = headers.get(ACCEPT).and_then(|it| it.to_str().ok()).unwrap_or_default();
    let (kind, format) = match accepted.contains("application/openmetrics-text") {
        true => (OPEN_METRICS, Exposition::OpenMetrics),
        false => (PROMETHEUS_TEXT, Exposition::Prometheus),
    };
    Ok(([(CONTENT_TYPE, kind)], metrics::exposition(&visit.server, format, |name| token.is_for(name)))
        .into_response())
}
