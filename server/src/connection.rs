//! One connection from its first byte to its last: what the protocol asks of a transport and of a host.

use crate::databases::Caller;
use crate::login::Client;
use crate::platform::{Peer, Stream};
use crate::rules::Visitor;
use crate::server::Server;
use orrery_base::task::BoxFuture;
use orrery_base::time::Micros;
use orrery_base::{Duty, Error, Result, SqlState};
use orrery_engine::{DatabaseCommand, Host, Mailbox, Prepared, Session, Settings, Tag, Task, TaskRunner};
use orrery_wire::startup::{self, Login, Opening};
use orrery_wire::{Backend, Channel, Transport};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub(crate) async fn serve(server: Arc<Server>, stream: Box<dyn Stream>, peer: Peer) {
    let limit = Duration::from_secs(server.config.login_timeout_seconds);
    // Boxed, so that an idle connection does not keep the memory that a handshake takes.
    let (channel, session, client) =
        match Box::pin(server.platform.within(limit, enter(&server, stream, &peer))).await {
            Some(Ok(Some(entered))) => entered,
            Some(Ok(None)) => return,
            Some(Err(error)) => return log_end(&peer, &error),
            None => return tracing::warn!(%peer, "a client did not log in in time"),
        };
    tracing::debug!(%peer, user = client.user, database = client.database.name, session = session.id(), "connected");
    let key = client.key.clone();
    if let Err(error) = Backend::new(channel, session, client).serve(&key).await {
        log_end(&peer, &error);
    }
}

fn log_end(peer: &Peer, error: &Error) {
    let (code, reason) = (error.code(), error.message());
    match code {
        SqlState::CONNECTION_FAILURE | SqlState::ADMIN_SHUTDOWN => {
            tracing::debug!(%peer, %code, reason, "connection ended")
        }
        _ => tracing::warn!(%peer, %code, reason, "connection ended"),
    }
}

/// `None`: it came to cancel a statement.
async fn enter(
    server: &Arc<Server>,
    stream: Box<dyn Stream>,
    peer: &Peer,
) -> Result<Option<(Channel<Socket>, Session, Client)>> {
    let (mut channel, mut has_tls) = (Channel::new(Socket(stream)), false);
    let entered = loop {
        let tls = server.tls.as_ref().filter(|_| !has_tls && matches!(peer, Peer::Remote(_)));
        match startup::opening(&mut channel, tls.is_some()).await {
            Ok(Opening::Tls) => {
                let handshake = tls.expect("TLS was offered").acceptor.accept(channel.into_transport().0);
                (channel, has_tls) = (Channel::new(Socket(Box::new(handshake.await.map_err(lost)?))), true);
            }
            Ok(Opening::Cancel(key)) => {
                server.clients.signal(|entry| entry.key.matches(&key), Mailbox::cancel);
                // libpq takes an end without TLS's farewell for a failure.
                return channel.into_transport().0.shutdown().await.map(|()| None).map_err(lost);
            }
            Ok(Opening::Login(login)) => break log_in(server, &mut channel, (peer, has_tls), login).await,
            Ok(Opening::Join(login, option)) => break server.let_join(peer, &option, login).await,
            Err(error) => break Err(error),
        }
    };
    if let Some(error) = entered.as_ref().err() {
        server.metrics.refused_logins.inc_by(u64::from(error.code() != SqlState::CONNECTION_FAILURE));
        channel.send_fatal(error).await;
    }
    entered.map(|(session, client)| Some((channel, session, client)))
}

async fn log_in(
    server: &Arc<Server>,
    channel: &mut Channel<Socket>,
    (peer, has_tls): (&Peer, bool),
    login: Login,
) -> Result<(Session, Client)> {
    let visitor = Visitor { peer, has_tls, database: &login.database, user: &login.user };
    let database = server.authenticate(channel, visitor).await?;
    server.let_in(database, login).await
}

struct Socket(Box<dyn Stream>);

impl Transport for Socket {
    async fn receive(&mut self, into: &mut Vec<u8>) -> Result<()> {
        match self.0.read_buf(into).await.map_err(lost)? {
            0 => Err(lost(io::ErrorKind::UnexpectedEof.into())),
            _ => Ok(()),
        }
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<()> {
        self.0.write_all(bytes).await.map_err(lost)?;
        self.0.flush().await.map_err(lost)
    }
}

fn lost(error: io::Error) -> Error {
    Error::new(SqlState::CONNECTION_FAILURE, format!("connection to client lost: {error}"))
}

impl TaskRunner for Client {
    fn now(&self) -> Micros {
        self.server.platform.now()
    }

    fn run<T: Send>(&mut self, task: Task<T>) -> impl Future<Output = T> + Send {
        self.runner.run(task)
    }
}

impl Host for Client {
    fn sleep(&self, micros: u64) -> BoxFuture<'static, ()> {
        self.server.platform.sleep(Duration::from_micros(micros))
    }

    async fn admit(&mut self) -> Result<()> {
        if let Some(node) = &self.server.cluster {
            Box::pin(node.catch_up(&self.database, self.max_staleness_ms)).await?;
        }
        self.permit = self.server.admission_permits.clone().try_acquire_owned().ok();
        if self.permit.is_none() {
            self.permit = Some(Box::pin(self.server.wait_for_admission(self.is_superuser)).await?);
        }
        Ok(())
    }

    fn release(&mut self) {
        self.permit = None;
    }

    fn manage<'a>(
        &'a mut self,
        session: &'a Session,
        command: &'a DatabaseCommand,
    ) -> BoxFuture<'a, Result<Tag>> {
        let (database, user, verifier) = (self.database.clone(), self.user.clone(), self.verifier.clone());
        let caller = Caller { database, role: session.current_role(), user, verifier };
        let (server, command) = (self.server.clone(), command.clone());
        let (sender, answer) = tokio::sync::oneshot::channel();
        // A task of its own: it is not left half done when its client is told to end.
        self.server
            .platform
            .spawn(Box::pin(async move { drop(sender.send(server.manage(caller, command).await)) }));
        Box::pin(async {
            answer.await.unwrap_or_else(|_| Err(Error::internal("the command ended without an answer")))
        })
    }

    fn observe(&mut self, statement: &Prepared, begun: Micros, settings: &Settings, error: Option<&Error>) {
        self.max_staleness_ms = settings.max_staleness_ms;
        let (user, database) = (&self.user, &self.database.name);
        let micros = self.now().saturating_sub(begun);
        self.server.metrics.observe(statement, micros, error.is_some());
        let duration_ms = micros / 1000;
        if settings.slow_statement_ms.is_some_and(|least| duration_ms >= least) {
            tracing::info!(
                user,
                database,
                duration_ms,
                statement = statement.normal_text(),
                "slow statement"
            );
        }
        // The messages of a user's own errors may quote values.
        if let Some(error) = error.filter(|error| !matches!(error.duty(), Duty::User | Duty::Retry)) {
            let (code, reason) = (error.code(), error.message());
            tracing::error!(user, database, %code, reason, statement = statement.normal_text(), "statement failed");
        }
    }
}
