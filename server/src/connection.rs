//! One connection from its first byte to its last: TLS, the login, and the protocol.

use crate::auth::outcome::Attempt;
use crate::auth::protocol::Protocol;
use crate::clients::too_many_clients;
use crate::descriptors::Place;
use crate::host::Client;
use crate::platform::{Peer, Stream};
use crate::server::Server;
use crate::socket::{Socket, Watch, lost};
use crate::tls::{Secured, Tls};
use orrery_base::task::BoxFuture;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Mailbox, Session};
use orrery_wire::startup::{self, Opening};
use orrery_wire::{Backend, CancelKey, Channel};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

/// The first byte of a TLS handshake. No start-up packet is that long.
const TLS_HANDSHAKE: u8 = 0x16;

/// `None`: the client came to cancel a statement, or was refused.
pub(crate) type Entered = Option<(Channel<Socket>, Session, Client)>;

/// Tells a client for which there is no place.
pub(crate) async fn refuse(stream: Box<dyn Stream>) {
    Channel::new(Socket::new(stream)).send_fatal(&too_many_clients()).await;
}

pub(crate) async fn serve(server: Arc<Server>, stream: Box<dyn Stream>, peer: Peer, place: Place) {
    serve_entering(&server, &peer, &place, Box::pin(enter(&server, stream, &peer))).await
}

/// Awaits a login, and serves its session. It is boxed, so that an idle connection does not keep the memory that a handshake takes.
pub(crate) async fn serve_entering(
    server: &Server,
    peer: &Peer,
    place: &Place,
    entering: BoxFuture<'_, Result<Entered>>,
) {
    let limit = Duration::from_secs(server.loaded().config.login_timeout_seconds);
    let (channel, session, mut client) = match server.platform.within(limit, entering).await {
        Some(Ok(Some(entered))) => entered,
        Some(Ok(None)) => return,
        Some(Err(error)) => return log_end(peer, &error),
        None => return tracing::warn!(%peer, "a client did not log in in time"),
    };
    tracing::debug!(%peer, user = client.user, database = client.database.name, session = session.id(), "connected");
    place.keep();
    let interval_ms = session.settings().map_or(0, |it| it.connection_check_ms);
    client.runner.watch =
        Some(Box::new(Watch::new(channel.transport().clone(), session.mailbox().clone(), interval_ms)));
    let key = client.key.clone();
    let route = client.route.take_if(|_| !session.settings().is_some_and(|it| it.is_attached));
    let backend =
        route.into_iter().fold(Backend::new(channel, session, client), |it, route| it.with_router(route));
    if let Err(error) = backend.serve(&key).await {
        log_end(peer, &error);
    }
}

pub(crate) fn log_end(peer: &Peer, error: &Error) {
    let (code, reason) = (error.code(), error.message());
    match code {
        SqlState::CONNECTION_FAILURE | SqlState::ADMIN_SHUTDOWN => {
            tracing::debug!(%peer, %code, reason, "connection ended")
        }
        _ => tracing::warn!(%peer, %code, reason, "connection ended"),
    }
}

async fn enter(server: &Arc<Server>, stream: Box<dyn Stream>, peer: &Peer) -> Result<Entered> {
    let loaded = server.loaded();
    let tls = loaded.tls.as_ref().filter(|_| matches!(peer, Peer::Remote(..)));
    let (stream, mut encryption) = match tls {
        Some(tls) => direct_tls(tls, stream).await.map_err(lost)?,
        None => (stream, None),
    };
    let mut channel = Channel::new(Socket::new(stream));
    let mut attempt = Attempt::new(peer, Protocol::Postgres, "");
    let entered = loop {
        match startup::opening(&mut channel, tls.is_some() && encryption.is_none()).await {
            Ok(Opening::Tls) => {
                let handshake =
                    tls.expect("TLS was offered").accept(channel.into_transport().into_stream(), false);
                let (stream, negotiated) = handshake.await.map_err(lost)?;
                (channel, encryption) = (Channel::new(Socket::new(stream)), Some(negotiated));
            }
            Ok(Opening::Cancel(key)) => {
                cancel(server, &key);
                // libpq takes an end without TLS's farewell for a failure.
                return channel.into_transport().into_stream().shutdown().await.map(|()| None).map_err(lost);
            }
            Ok(Opening::Login(login)) => {
                if login.is_replication {
                    attempt.protocol = Protocol::Replication;
                }
                attempt.name(&login.user, &login.database);
                break server.log_in(&mut channel, login, tls.zip(encryption), &mut attempt).await;
            }
            Ok(Opening::Join(login, option)) => {
                attempt = Attempt::new(peer, Protocol::Attach, "peer");
                attempt.name(&login.user, &login.database);
                break server.let_join(peer, &option, login).await;
            }
            Err(error) => break Err(error),
        }
    };
    conclude(server, channel, &attempt, entered).await
}

pub(crate) fn cancel(server: &Server, key: &CancelKey) {
    server.clients.signal(|entry| entry.key.matches(key), Mailbox::cancel);
    server.cluster.iter().for_each(|node| node.cancel_elsewhere(key));
}

/// Records a login, and tells the client if it was refused.
pub(crate) async fn conclude(
    server: &Server,
    mut channel: Channel<Socket>,
    attempt: &Attempt,
    entered: Result<(Session, Client)>,
) -> Result<Entered> {
    server.record_login(attempt, entered.as_ref().map(drop));
    if let Some(error) = entered.as_ref().err().filter(|it| it.code() != SqlState::CONNECTION_FAILURE) {
        server.metrics.refused_logins.inc();
        channel.send_fatal(error).await;
        return Ok(None);
    }
    entered.map(|(session, client)| Some((channel, session, client)))
}

/// Completes the handshake of a client that begins with it (`sslnegotiation=direct`).
async fn direct_tls(tls: &Tls, stream: Box<dyn Stream>) -> io::Result<(Box<dyn Stream>, Option<Secured>)> {
    // Later reads are larger than this buffer, and pass it by.
    let mut stream = Box::new(BufReader::with_capacity(1, stream));
    match stream.fill_buf().await? {
        [TLS_HANDSHAKE] => tls.accept(stream, true).await.map(|(stream, it)| (stream, Some(it))),
        _ => Ok((stream, None)),
    }
}
