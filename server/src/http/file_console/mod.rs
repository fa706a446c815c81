//! The console without a server: its pages, and the routes that they call, over a database that any process may own.
//!
//! It listens on loopback only, and every route but the login needs its random token.

mod statements;

use crate::platform::Platform;
use crate::system::{Tokio, failed};
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path};
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use orrery_base::{Error, Result, SqlState};
use orrerydb::Database;
use serde_json::json;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use subtle::ConstantTimeEq;
use tokio::signal::unix::{SignalKind, signal};

/// How often a statement looks whether the browser still waits for it.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// See the module.
pub struct FileConsole {
    listener: TcpListener,
    address: SocketAddr,
    routes: Arc<Routes>,
}

struct Routes {
    database: Database,
    token: String,
    /// It can be exchanged for the token once.
    ticket: String,
    is_ticket_used: AtomicBool,
}

impl FileConsole {
    /// Port 0 is any free one. Errors: the system's.
    pub fn bind(database: Database, port: u16) -> Result<FileConsole> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
            .map_err(failed(format!("listen on port {port}")))?;
        let address =
            listener.set_nonblocking(true).and_then(|()| listener.local_addr()).map_err(failed("listen"))?;
        let secret =
            || base64::prelude::BASE64_URL_SAFE_NO_PAD.encode((&Tokio as &dyn Platform).random::<24>());
        Ok(FileConsole {
            listener,
            address,
            routes: Arc::new(Routes {
                database,
                token: secret(),
                ticket: secret(),
                is_ticket_used: false.into(),
            }),
        })
    }

    /// An address that signs its visitor in.
    pub fn url(&self) -> String {
        format!("http://{}/#ticket={}", self.address, self.routes.token)
    }

    /// The same, for the first visitor only.
    pub fn single_use_url(&self) -> String {
        format!("http://{}/#ticket={}", self.address, self.routes.ticket)
    }

    /// Serves until SIGINT or SIGTERM. Errors: the system's.
    pub fn serve(self) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .thread_stack_size(crate::system::STACK_BYTES)
            .build();
        runtime.and_then(|runtime| runtime.block_on(self.accept_all())).map_err(failed("serve the console"))
    }

    async fn accept_all(self) -> std::io::Result<()> {
        let FileConsole { listener, routes, .. } = self;
        let handler = move |Path(route): Path<String>, headers: HeaderMap, body: Bytes| async move {
            response(routes.answer(route, &headers, &body).await)
        };
        let router = super::files::router()
            .route("/api/v1/{route}", axum::routing::any(handler))
            .layer(DefaultBodyLimit::max(16 << 20));
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        loop {
            let (stream, _) = tokio::select! {
                accepted = listener.accept() => accepted?,
                _ = interrupt.recv() => return Ok(()),
                _ = terminate.recv() => return Ok(()),
            };
            tokio::spawn(
                hyper::server::conn::http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), TowerToHyperService::new(router.clone())),
            );
        }
    }
}

impl Routes {
    async fn answer(&self, route: String, headers: &HeaderMap, body: &[u8]) -> Result<String> {
        let is = |given: &[u8], secret: &str| bool::from(given.ct_eq(secret.as_bytes()));
        let refused =
            || Error::new(SqlState::INVALID_PASSWORD, "open the address that orrery console has printed");
        if route == "login" {
            let ticket = statements::Request::parse(body)?.ticket.into_bytes();
            let is_valid = is(&ticket, &self.token)
                || is(&ticket, &self.ticket) && !self.is_ticket_used.swap(true, Ordering::Relaxed);
            return is_valid.then(|| json!({ "access_token": self.token }).to_string()).ok_or_else(refused);
        }
        headers
            .get(AUTHORIZATION)
            .and_then(|header| header.as_bytes().strip_prefix(b"Bearer "))
            .filter(|token| is(token, &self.token))
            .ok_or_else(refused)?;
        let request = statements::Request::parse(body)?;
        let database = self.database.clone();
        // This future is dropped when the browser hangs up, which cancels the statement.
        let interest = Arc::new(());
        let watched = Arc::downgrade(&interest);
        let work = tokio::task::spawn_blocking(move || {
            let mut connection = database.connect();
            connection.on_progress(CHECK_INTERVAL, Some(Arc::new(move |_| watched.strong_count() > 0)));
            request.run(&route, &mut connection)
        });
        work.await.map_err(|error| Error::internal(error.to_string()))?
    }
}

fn response(answer: Result<String>) -> Response {
    let headers = [
        (CONTENT_TYPE, "application/json"),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    let error = match answer {
        Ok(text) => return (headers, text).into_response(),
        Err(error) => error,
    };
    let status = if error.code() == SqlState::INVALID_PASSWORD {
        StatusCode::UNAUTHORIZED
    } else {
        StatusCode::BAD_REQUEST
    };
    let report = json!({
        "code": error.code().as_str(),
        "message": error.message(),
        "detail": error.detail(),
        "hint": error.hint(),
        "position": error.position(),
    });
    (status, headers, json!({ "error": report }).to_string()).into_response()
}
