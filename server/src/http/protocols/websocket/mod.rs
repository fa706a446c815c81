//! `GET /v2`: PostgreSQL's protocol in a WebSocket.

mod stream;

use super::header;
use crate::auth::outcome::Attempt;
use crate::auth::protocol::Protocol;
use crate::connection::{self, Entered};
use crate::host::Client;
use crate::http::answer::Failure;
use crate::http::{Visit, request};
use crate::protocols::login::is_private;
use crate::socket::Socket;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_VERSION, UPGRADE};
use axum::response::{IntoResponse, Response};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use orrery_base::task::lock;
use orrery_base::{Error, Result};
use orrery_engine::Session;
use orrery_wire::Channel;
use orrery_wire::startup::{self, Login, Opening};
use std::time::Duration;
use tokio::io::AsyncWriteExt;

const VERSION: &str = "13";
/// How long the closing handshake may take.
const CLOSE_TIME: Duration = Duration::from_secs(1);

/// The query string, in which Neon's driver may name an address, is ignored: this is no proxy.
pub(super) async fn upgrade(visit: Visit, mut request: Request) -> Response {
    let header = |name| header(request.headers(), name).unwrap_or_default();
    let is_asked =
        header("upgrade").eq_ignore_ascii_case("websocket") && header("sec-websocket-version") == VERSION;
    let Some(key) = orrery_neon::websocket::accept_key(header("sec-websocket-key")).filter(|_| is_asked)
    else {
        let failure =
            Failure::from(request::malformed("this route takes a WebSocket handshake of version 13"));
        return ([(SEC_WEBSOCKET_VERSION, VERSION)], failure).into_response();
    };
    *lock(&visit.upgrade) = Some(hyper::upgrade::on(&mut request));
    (
        StatusCode::SWITCHING_PROTOCOLS,
        [(CONNECTION, "upgrade"), (UPGRADE, "websocket"), (SEC_WEBSOCKET_ACCEPT, &key)],
    )
        .into_response()
}

/// Runs in the connection's own task, so that a client which does not log in can be made to give way.
pub(in crate::http) async fn serve(visit: Visit, upgrade: OnUpgrade) {
    let Ok(upgraded) = upgrade.await else { return };
    let socket = Socket::new(Box::new(stream::WebSocket::new(TokioIo::new(upgraded))));
    connection::serve_entering(
        &visit.server,
        &visit.peer,
        &visit.place,
        Box::pin(enter(&visit, socket.clone())),
    )
    .await;
    let mut stream = socket.into_stream();
    // Closing with input unread would reset the connection, and the client could lose the last error.
    let closing = async {
        stream.shutdown().await?;
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
    };
    visit.server.platform.within(CLOSE_TIME, closing).await;
}

async fn enter(visit: &Visit, socket: Socket) -> Result<Entered> {
    let (mut channel, mut attempt) =
        (Channel::new(socket), Attempt::new(&visit.peer, Protocol::Websocket, ""));
    let entered = match startup::opening(&mut channel, false).await {
        Ok(Opening::Login(login)) => log_in(visit, &mut channel, login, &mut attempt).await,
        Ok(Opening::Cancel(key)) => {
            connection::cancel(&visit.server, &key);
            return Ok(None);
        }
        Ok(Opening::Tls | Opening::Join(..)) => Err(Error::unsupported("attaching over WebSocket")),
        Err(error) => Err(error),
    };
    connection::conclude(&visit.server, channel, &attempt, entered).await
}

async fn log_in(
    visit: &Visit,
    channel: &mut Channel<Socket>,
    login: Login,
    attempt: &mut Attempt,
) -> Result<(Session, Client)> {
    let Visit { server, peer, secured, .. } = visit;
    attempt.name(&login.user, &login.database);
    // From another machine and without TLS, the rules can only ask for SCRAM or reject.
    if !is_private(peer, secured.as_ref()) {
        return server.log_in(channel, login, None, attempt).await;
    }
    // Neon's driver sends it before it is asked.
    let secret = startup::token(channel).await?;
    let grant = visit.check_password(secret, (&login.user, &login.database), attempt).await?.grant;
    let database = server.find_database(&login.database).await?;
    let entered = server
        .let_in(database, login, (peer, secured.as_ref().map(|it| it.encryption.clone())), grant)
        .await?;
    entered.1.refuse_if_expired().map(|()| entered)
}
