//! SQL, status and metrics over HTTP, and a page for people. `docs/clients/http.md` has the requests and their answers.
//!
//! Everything under `/api` but the health checks, the login and the OpenAPI description takes a bearer token, also from loopback: any page that a user's browser shows can reach that address.

mod actions;
mod answer;
mod arguments;
mod events;
#[cfg(unix)]
pub(crate) mod file_console;
mod files;
mod forward;
mod health;
mod login;
mod mcp;
mod openapi;
mod protocols;
mod request;
mod routes;
mod sink;
mod statements;
mod tokens;

use crate::assist::Sql;
use crate::descriptors::Place;
use crate::metrics::{self, Exposition};
use crate::platform::{Peer, Stream};
use crate::server::Server;
use crate::tls::Secured;
use answer::{Failure, document};
use arguments::Arguments;
use axum::extract::Request;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, Method};
use axum::response::{IntoResponse, Response};
use axum::routing::on;
use axum::{Extension, Router};
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use orrery_base::task::lock;
use orrery_types::builtin_hint::with_builtin_hint;
pub use protocols::RestConfig;
use routes::{Handler, Route};
use serde_json::json;
use statements::Caller;
pub(crate) use statements::{answer_forwarded, refuse_transaction_control};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;
pub use tokens::Token;

const JSON: &str = "application/json";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PROMETHEUS_TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

static ROUTER: LazyLock<TowerToHyperService<Router>> = LazyLock::new(|| TowerToHyperService::new(router()));

/// What the requests of one connection share.
#[derive(Clone)]
struct Visit {
    server: Arc<Server>,
    peer: Peer,
    secured: Option<Secured>,
    place: Arc<Place>,
    /// Set by the request that turns the connection into a WebSocket.
    upgrade: Arc<Mutex<Option<hyper::upgrade::OnUpgrade>>>,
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
    let visit = Visit { server, peer, secured, place: Arc::new(place), upgrade: Arc::default() };
    answer_requests(visit.clone(), stream, login_timeout).await;
    let upgrade = lock(&visit.upgrade).take();
    if let Some(upgrade) = upgrade {
        Box::pin(protocols::websocket::serve(visit, upgrade)).await;
    }
}

async fn answer_requests(visit: Visit, stream: Box<dyn Stream>, login_timeout: Duration) {
    let server = visit.server.clone();
    let service = service_fn(move |mut request: Request<hyper::body::Incoming>| {
        request.extensions_mut().insert(visit.clone());
        ROUTER.call(request)
    });
    let mut http = hyper::server::conn::http1::Builder::new();
    let connection = http
        .timer(TokioTimer::new())
        .header_read_timeout(login_timeout)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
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

fn router() -> Router {
    let mut router = files::router().merge(protocols::router());
    for route in routes::ROUTES {
        let (method, path) = route.method_and_path();
        let method =
            method.parse::<Method>().ok().and_then(|it| it.try_into().ok()).expect("a standard method");
        let handler = on(method, move |Extension(visit): Extension<Visit>, request: Request| async move {
            dispatch(route, &visit, request).await
        });
        if let Handler::Health(_) = route.handler {
            router = router.route(path, handler.clone());
        }
        router = router.route(&format!("{}{path}", routes::PREFIX), handler);
    }
    router.with_state(())
}

async fn dispatch(route: &Route, visit: &Visit, request: Request) -> Result<Response, Failure> {
    match route.handler {
        Handler::Health(check) => Ok(health::answer(&visit.server, check)),
        Handler::OpenApi => Ok(document(&openapi::description())),
        Handler::Login => login::answer(visit, request).await,
        Handler::Mcp => Box::pin(mcp::answer(route, visit, request)).await,
        Handler::Events => Box::pin(events::answer(route, visit, request)).await,
        Handler::Metrics => all_metrics(visit, request.headers()).await,
        Handler::Status => Ok(document(&status(visit, request.headers()).await?)),
        Handler::Backups => {
            let status = status(visit, request.headers()).await?;
            Ok(document(&json!({ "archive": status["archive"] })))
        }
        _ => {
            let mut caller = Caller::new(visit, request.headers()).await?;
            run_statements(route, &mut caller, request).await
        }
    }
}

async fn run_statements(route: &Route, caller: &mut Caller, request: Request) -> Result<Response, Failure> {
    let server = &caller.visit.server;
    let work = match route.handler {
        Handler::Query => request::query(server, request).await?,
        Handler::Transaction => request::transaction(server, request).await?,
        handler => {
            let arguments = Arguments::read(route, server, request).await?;
            let sql = match handler {
                Handler::Sql(text) => {
                    let params = route.arguments.iter().map(|it| arguments.get(it.name).map(str::to_owned));
                    Sql { text: with_builtin_hint(text), params: params.collect() }
                }
                Handler::Command(text) => Sql::new(text(&arguments)),
                Handler::Apply => return Box::pin(actions::apply(caller, &arguments)).await,
                Handler::Ask => return Box::pin(actions::ask(caller, &arguments)).await,
                Handler::Explain => return Box::pin(actions::explain(caller, &arguments)).await,
                _ => return Err(orrery_base::Error::internal("a route without statements").into()),
            };
            arguments.work(vec![sql])
        }
    };
    caller.answer(work).await
}

async fn status(visit: &Visit, headers: &HeaderMap) -> Result<serde_json::Value, Failure> {
    let (token, server) = (visit.operator(headers).await?, &visit.server);
    let databases = server.databases.all().into_iter().filter(|it| token.is_for(&it.name)).map(|it| {
        let connections = server.clients.count(|entry| entry.database == it.name);
        json!({ "name": it.name, "connections": connections, "writable": it.is_writable(), "following": it.is_following() })
    });
    let idle = server.databases.idle_names().into_iter().filter(|it| token.is_for(it));
    let databases = databases
        .chain(idle.map(|it| json!({ "name": it, "connections": 0, "writable": true, "closed": true })));
    Ok(json!({
        "version": env!("CARGO_PKG_VERSION"),
        "uptime_seconds": server.platform.now().saturating_sub(server.started) / 1_000_000,
        "user": token.user,
        "archive": server.archive.get().map(|it| it.status(&|name| token.is_for(name))),
        "connections": server.clients.count(|_| true),
        "active_sessions": server.admission.active_count(),
        "databases": databases.collect::<Vec<_>>(),
        "traces": server.traces.get().map(|it| it.status()),
    }))
}

async fn all_metrics(visit: &Visit, headers: &HeaderMap) -> Result<Response, Failure> {
    let token = visit.operator(headers).await?;
    let accepted = headers.get(ACCEPT).and_then(|it| it.to_str().ok()).unwrap_or_default();
    let (kind, format) = match accepted.contains("application/openmetrics-text") {
        true => (OPEN_METRICS, Exposition::OpenMetrics),
        false => (PROMETHEUS_TEXT, Exposition::Prometheus),
    };
    Ok(([(CONTENT_TYPE, kind)], metrics::exposition(&visit.server, format, |name| token.is_for(name)))
        .into_response())
}
