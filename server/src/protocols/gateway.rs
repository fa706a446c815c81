//! The server's side of [`Gateway`].

use super::{Accepted, login};
use crate::auth::protocol::Protocol;
use crate::cluster::calls::Purpose;
use crate::cluster::forward::forwarding_session;
use crate::descriptors::Place;
use crate::host::Client;
use crate::platform::{Peer, Stream};
use crate::rules::Method;
use crate::server::Server;
use crate::socket::{Socket, Watch, lost};
use crate::tls::{Secured, negotiated};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Encryption;
use orrery_gateway::served::ServedSession;
use orrery_gateway::{Gateway, Login, Moved, Transport};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::sync::oneshot;

pub(super) struct Connection {
    pub(super) server: Arc<Server>,
    /// After the login, how much of the client's input is read while a send waits.
    pub(super) read_ahead_bytes: Option<usize>,
    protocol: Protocol,
    socket: Socket,
    peer: Peer,
    secured: Option<Secured>,
    entrance: Entrance,
    /// Dropped at the first login, which stops the login's timer.
    login_pending: Option<oneshot::Sender<()>>,
}

/// How a connection has reached this node.
enum Entrance {
    Port(Place),
    /// Another node has let this user in.
    Follower {
        user: String,
    },
}

impl Connection {
    pub(super) fn from_follower(
        client: &Client,
        protocol: Protocol,
        stream: Box<dyn Stream>,
        (peer, encryption): (Peer, Option<Encryption>),
    ) -> Connection {
        Connection {
            server: client.server.clone(),
            read_ahead_bytes: None,
            protocol,
            socket: Socket::new(stream),
            peer,
            secured: encryption.map(|encryption| Secured { encryption, client_name: None }),
            entrance: Entrance::Follower { user: client.user.clone() },
            login_pending: None,
        }
    }
}

impl Accepted {
    /// Lets a protocol serve the connection, and logs why it ended.
    pub(super) async fn serve<F: Future<Output = Result<()>>>(self, speak: impl FnOnce(Connection) -> F) {
        let Accepted { server, protocol, stream, peer, place } = self;
        let (login_pending, logged_in) = oneshot::channel();
        let limit = Duration::from_secs(server.loaded().config.login_timeout_seconds);
        let serving = speak(Connection {
            server: server.clone(),
            read_ahead_bytes: None,
            protocol,
            socket: Socket::new(stream),
            peer: peer.clone(),
            secured: None,
            entrance: Entrance::Port(place),
            login_pending: Some(login_pending),
        });
        tokio::select! {
            biased;
            ended = serving => ended.unwrap_or_else(|error| crate::connection::log_end(&peer, &error)),
            None = server.platform.within(limit, logged_in) => tracing::warn!(%peer, protocol = protocol.name(), "a client did not log in in time"),
        }
    }
}

impl Transport for Connection {
    fn receive(&mut self, into: &mut Vec<u8>) -> impl Future<Output = Result<()>> + Send {
        self.socket.receive(into)
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<()> {
        match self.read_ahead_bytes.filter(|_| self.login_pending.is_none()) {
            Some(bytes_max) => self.socket.send_reading_ahead(bytes, bytes_max).await,
            None => self.socket.send(bytes).await,
        }
    }
}

impl Gateway for Connection {
    type Host = Client;

    fn offers_tls(&self) -> bool {
        self.login_pending.is_some() && self.secured.is_none() && self.server.loaded().tls.is_some()
    }

    async fn start_tls(&mut self, received: Vec<u8>) -> Result<()> {
        let loaded = self.server.loaded();
        let tls = loaded.tls.as_ref().filter(|_| self.offers_tls());
        let tls = tls.ok_or_else(|| Error::new(SqlState::PROTOCOL_VIOLATION, "TLS is not offered"))?;
        let plain = std::mem::replace(&mut self.socket, Socket::new(Box::new(tokio::io::empty())));
        let (input, output) = tokio::io::split(plain.into_stream());
        let stream = tokio::io::join(std::io::Cursor::new(received).chain(input), output);
        let stream = tls.for_http.accept(stream).await.map_err(lost)?;
        self.secured = Some(negotiated(stream.get_ref().1));
        self.socket = Socket::new(Box::new(stream));
        Ok(())
    }

    fn is_private(&self) -> bool {
        login::is_private(&self.peer, self.secured.as_ref())
    }

    fn needs_secret(&self, user: &str, database: &str) -> bool {
        let method = self.server.method_for(&self.peer, self.secured.as_ref(), user, database);
        matches!(method, Ok(Method::Scram | Method::Token))
    }

    async fn log_in(&mut self, login: Login) -> Result<ServedSession<Client>> {
        // This node's rules may trust whom the follower's do not.
        if matches!(&self.entrance, Entrance::Follower { user } if *user != login.user || !self.needs_secret(user, &login.database))
        {
            return Err(Error::unsupported(
                "another login after a write through a follower, other than to renew a password or a token,",
            ));
        }
        let from = (&self.peer, self.secured.as_ref());
        let (session, mut client) = self.server.log_in_with_secret(self.protocol, from, login).await?;
        if self.login_pending.take().is_some()
            && let Entrance::Port(place) = &self.entrance
        {
            place.keep();
        }
        let interval_ms = session.settings().map_or(0, |it| it.connection_check_ms);
        client.runner.watch =
            Some(Box::new(Watch::new(self.socket.clone(), session.mailbox().clone(), interval_ms)));
        Ok(forwarding_session((session, client)))
    }

    async fn move_to_leader(&mut self, served: &mut ServedSession<Client>, state: Vec<u8>) -> Result<Moved> {
        assert!(matches!(self.protocol, Protocol::Redis), "the other protocols forward statements");
        let Some(route) = served.host.route.clone() else { return Ok(Moved::No) };
        let Some(leader) = route.call_leader(Purpose::Redis).await? else { return Ok(Moved::No) };
        served.host.limits.stop_watching_token();
        // The session here stays, so that the connection counts against this node's limits, and can be ended here.
        if let Err(error) = leader.relay(state, &self.socket, served.session.mailbox()).await {
            crate::connection::log_end(&self.peer, &error);
        }
        Ok(Moved::AndEnded)
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        self.server.platform.fill_random(bytes);
    }
}
