//! The connections over which a follower forwards its clients' transactions. The follower has authenticated the
//! client; the leader starts a session with its role, address and cancel key. `orrery_wire` decides what is forwarded.

use super::calls::{Call, Purpose, broken};
use super::{ClusterNode, TICK};
use crate::auth::Grant;
use crate::database::Database;
use crate::host::Client;
use crate::platform::Peer;
use crate::protocols::redis;
use crate::server::Server;
use crate::socket::{Socket, Watch};
use orrery_base::task::BoxFuture;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Encryption, Mailbox, Session};
use orrery_store::{Member, NodeNumber};
use orrery_wire::served::{ServedSession, serve_follower};
use orrery_wire::startup::Login;
use orrery_wire::{Backend, CancelKey, Channel, Router, Transport, Upstream};
use serde::{Deserialize, Serialize};
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Between two attempts to reach a leader.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
const READ_BYTES: usize = 4 << 10;
const RELAY_BYTES: usize = 16 << 10;

/// A client, as its node has let it in.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Origin {
    node: NodeNumber,
    user: String,
    database: String,
    /// A database of that name may have been dropped, and another made.
    group: u64,
    settings: Vec<(String, String)>,
    addresses: Option<(SocketAddr, SocketAddr)>,
    /// The version, the cipher and the bits of its key.
    encryption: Option<(String, String, i32)>,
    cancel_key: (u32, Vec<u8>),
    grant: Option<Grant>,
}

/// A client's way to the leader.
#[derive(Clone)]
pub(crate) struct Route {
    server: Arc<Server>,
    node: Arc<ClusterNode>,
    database: Arc<Database>,
    origin: Origin,
    /// What [`Router::connect`] asks the leader for.
    purpose: fn(Origin) -> Purpose,
}

/// What a follower passes to the leader.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Forwarded {
    /// Those of PostgreSQL's protocol.
    Messages,
    HttpRequest,
    /// Those of a [`ServedSession`].
    Statements,
    RedisConnection,
}

impl Origin {
    fn peer(&self) -> Peer {
        self.addresses.map_or(Peer::Local(None), |(from, to)| Peer::Remote(from, to))
    }

    fn encryption(&self) -> Option<Encryption> {
        self.encryption.clone().map(|(version, cipher, key_bits)| Encryption {
            version: if version == "TLSv1.3" { "TLSv1.3" } else { "TLSv1.2" },
            cipher,
            key_bits,
        })
    }
}

/// A client's session that forwards single statements while its node follows.
pub(crate) fn forwarding_session((session, client): (Session, Client)) -> ServedSession<Client> {
    let purpose = |origin| Purpose::Statements(origin, orrery_wire::attach::VERSION.to_owned());
    let router = client.route.clone().map(|route| Box::new(Route { purpose, ..*route }) as _);
    ServedSession::new((session, client)).with_router(router)
}

/// A connection to the leader of one term.
pub(crate) struct LeaderCall {
    pub(crate) call: Call,
    member: Member,
    leader: (NodeNumber, u64),
    /// See [`ClusterNode::leader_lost`].
    pub(crate) lost: BoxFuture<'static, ()>,
}

impl Route {
    /// `None` on a server that is no node.
    pub(crate) fn new(
        server: &Arc<Server>,
        database: &Arc<Database>,
        login: Login,
        key: &CancelKey,
        (peer, encryption): (&Peer, Option<Encryption>),
        grant: Option<Grant>,
    ) -> Option<Box<Route>> {
        let node = server.cluster.clone()?;
        let origin = Origin {
            node: node.number,
            user: login.user,
            database: login.database,
            settings: login.settings,
            group: database.member().status().cluster,
            addresses: if let Peer::Remote(from, to) = peer { Some((*from, *to)) } else { None },
            encryption: encryption.map(|it| (it.version.to_owned(), it.cipher, it.key_bits)),
            cancel_key: (key.process, key.secret.clone()),
            grant,
        };
        Some(Box::new(Route {
            server: server.clone(),
            node,
            database: database.clone(),
            origin,
            purpose: Purpose::Session,
        }))
    }

    /// See [`Router::connect`].
    pub(crate) async fn call_leader(&self, purpose: fn(Origin) -> Purpose) -> Result<Option<LeaderCall>> {
        let (node, member) = (&self.node, self.database.member());
        let attempts = async {
            while !member.is_leading() {
                if let Some(leader) = member.leader().filter(|it| it.0 != node.number) {
                    let called = tokio::select! {
                        biased;
                        called = node.call::<()>(leader.0, purpose(self.origin.clone())) => called,
                        () = node.platform.until(|| member.leader() != Some(leader)) => continue,
                    };
                    match called.as_ref().map(drop).map_err(Error::code) {
                        Err(SqlState::FEATURE_NOT_SUPPORTED) => break,
                        Err(SqlState::CONNECTION_FAILURE | SqlState::CANNOT_CONNECT_NOW) => {}
                        _ => {
                            let lost = Box::pin(node.clone().leader_lost(member.clone(), leader));
                            return Ok(Some(LeaderCall {
                                call: called?.1,
                                member: member.clone(),
                                leader,
                                lost,
                            }));
                        }
                    }
                }
                node.platform.sleep(RETRY_PAUSE).await;
            }
            Ok(None)
        };
        let unreached =
            || Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "this node hears no leader of its cluster"));
        node.platform.within(node.leader_timeout(), attempts).await.unwrap_or_else(unreached)
    }
}

impl Router for Route {
    fn catch_up(&mut self, staleness_ms: u64) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.server.databases.catch_up(&self.database, staleness_ms))
    }

    fn hears_leader(&self) -> bool {
        self.database.member().leader().is_some()
    }

    fn connect(&mut self) -> BoxFuture<'_, Result<Option<Box<dyn Upstream>>>> {
        Box::pin(async { Ok(self.call_leader(self.purpose).await?.map(|it| Box::new(it) as _)) })
    }
}

impl LeaderCall {
    /// Sends `state`, and then copies bytes between the client and the leader until either has ended.
    pub(crate) async fn relay(self, state: Vec<u8>, client: &Socket, mailbox: &Mailbox) -> Result<()> {
        let (mut from_leader, mut to_leader) = tokio::io::split(self.call.stream);
        let requests = async {
            let mut client = client.clone();
            let mut bytes = Vec::new();
            super::calls::push_frame(&mut bytes, |frame| frame.extend(state));
            while to_leader.write_all(&bytes).await.and(to_leader.flush().await).is_ok() {
                bytes = Vec::with_capacity(RELAY_BYTES);
                let receiving = poll_fn(|context| match mailbox.is_draining() {
                    true => Poll::Ready(Err(mailbox.drain_reason())),
                    false => pin!(client.receive(&mut bytes)).poll(context),
                });
                if receiving.await.is_err() {
                    to_leader.shutdown().await.map_err(broken)?;
                    break;
                }
            }
            // The leader still answers what it has got.
            std::future::pending().await
        };
        let replies = async {
            let mut client = client.clone();
            let mut bytes = Vec::with_capacity(RELAY_BYTES);
            while from_leader.read_buf(&mut bytes).await.map_err(broken)? > 0 {
                client.send(&bytes).await?;
                bytes.clear();
            }
            Ok(())
        };
        tokio::select! {
            biased;
            ended = replies => ended,
            error = poll_fn(|context| mailbox.poll_end(context.waker())) => Err(error),
            ended = requests => ended,
            () = self.lost => Err(broken(io::ErrorKind::TimedOut.into())),
        }
    }
}

impl Upstream for LeaderCall {
    fn is_current(&self) -> bool {
        self.member.leader() == Some(self.leader)
    }

    fn poll_exchange(
        &mut self,
        context: &mut Context<'_>,
        output: &mut Vec<u8>,
        input: &mut Vec<u8>,
    ) -> Poll<Result<()>> {
        let stream = &mut self.call.stream;
        input.reserve(READ_BYTES);
        // Reading comes first, because the leader's last words say whether a write could have been lost.
        match pin!(stream.read_buf(input)).poll(context).map_err(broken)? {
            Poll::Ready(0) => return Poll::Ready(Err(broken(io::ErrorKind::UnexpectedEof.into()))),
            Poll::Ready(_) => {
                // A cancellation must get through while rows stream in. If the write fails, a later one reports that.
                if !output.is_empty()
                    && let Poll::Ready(Ok(count)) = Pin::new(stream).poll_write(context, output)
                {
                    output.drain(..count);
                }
                return Poll::Ready(Ok(()));
            }
            Poll::Pending => {}
        }
        if output.is_empty() {
            _ = Pin::new(stream).poll_flush(context).map_err(broken)?;
        } else if let Poll::Ready(count) = Pin::new(stream).poll_write(context, output).map_err(broken)? {
            output.drain(..count);
            return Poll::Ready(Ok(()));
        }
        self.lost.as_mut().poll(context).map(|()| Err(broken(io::ErrorKind::TimedOut.into())))
    }
}

impl ClusterNode {
    /// Ends when a leader has been gone for an election timeout. One that has stepped down answers within that
    /// time; one that is frozen or cut off never would.
    async fn leader_lost(self: Arc<Self>, member: Member, leader: (NodeNumber, u64)) {
        loop {
            let is_gone = member.leader() != Some(leader);
            self.platform.sleep(if is_gone { self.election_time() } else { 4 * TICK }).await;
            if is_gone && member.leader() != Some(leader) {
                return;
            }
        }
    }

    /// Runs the session of another node's client.
    pub(super) async fn serve_forwarded(
        self: &Arc<Self>,
        origin: Origin,
        mut call: Call,
        forwarded: Forwarded,
    ) -> Result<()> {
        let follower = origin.node;
        let entered = self.let_in(origin.clone(), forwarded).await;
        call.answer(entered.as_ref().map(drop)).await?;
        let Ok((session, mut client)) = entered else { return Ok(()) };
        let mailbox = session.mailbox().clone();
        let serving = async {
            match forwarded {
                Forwarded::HttpRequest => crate::http::answer_forwarded(session, client, call).await,
                Forwarded::Messages => {
                    let socket = Socket::new(call.stream);
                    let interval_ms = session.settings().map_or(0, |settings| settings.connection_check_ms);
                    client.runner.watch =
                        Some(Box::new(Watch::new(socket.clone(), mailbox.clone(), interval_ms)));
                    Box::pin(Backend::new(Channel::new(socket), session, client).serve_follower()).await
                }
                Forwarded::Statements => Err(Box::pin(serve_follower(
                    Socket::new(call.stream),
                    ServedSession::new((session, client)),
                ))
                .await),
                Forwarded::RedisConnection => {
                    let mut state = Vec::new();
                    super::calls::read_frame(&mut call.stream, &mut state).await.map_err(broken)?;
                    let served = ServedSession::new((session, client));
                    Box::pin(redis::resume(call.stream, (origin.peer(), origin.encryption()), served, state))
                        .await
                }
            }
        };
        // The locks of a follower that is frozen or cut off must not last.
        let watching = async {
            loop {
                let before = self.last_ping(follower);
                self.platform.sleep(self.leader_timeout()).await;
                if self.last_ping(follower) == before {
                    mailbox.terminate();
                }
            }
        };
        let ended = tokio::select! {
            biased;
            ended = serving => ended,
            ended = watching => ended,
        };
        if let Err(error) = ended {
            tracing::debug!(follower, %error, "a forwarded session ended");
        }
        Ok(())
    }

    /// Errors: 57P03 unless this node leads; those of logging in.
    async fn let_in(&self, origin: Origin, forwarded: Forwarded) -> Result<(Session, Client)> {
        let server = self.server()?;
        let database = server.databases.find(&origin.database).await?;
        if !database.member().is_leading() || database.member().status().cluster != origin.group {
            return Err(Error::new(SqlState::CANNOT_CONNECT_NOW, "this node does not lead"));
        }
        if forwarded == Forwarded::RedisConnection
            && redis::default_login(&server).database != origin.database
        {
            return Err(Error::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "the cluster's leader has another redis_database",
            ));
        }
        let peer = origin.peer();
        let encryption = origin.encryption();
        let key = CancelKey { process: origin.cancel_key.0, secret: origin.cancel_key.1 };
        let login = Login {
            user: origin.user,
            database: origin.database,
            settings: origin.settings,
            secret_bytes: 0,
            is_replication: false,
        };
        server.start_session(database, login, (&peer, encryption), origin.grant, Some(key)).await
    }
}
