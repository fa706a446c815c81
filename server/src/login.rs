//! From who a client says it is to its session. Until it has proved that, it learns nothing of which roles and databases there are.

use crate::clients::{Entry, Seat};
use crate::databases::{Database, MAINTENANCE, no_database, shutting_down};
use crate::platform::Peer;
use crate::rules::{Method, Visitor};
use crate::runner::Runner;
use crate::server::Server;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Credentials, Session, Settings};
use orrery_wire::scram::{self, Challenge};
use orrery_wire::startup::Login;
use orrery_wire::{CancelKey, Channel, Transport};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::OwnedSemaphorePermit;

/// A client that is in, as the server sees it.
pub(crate) struct Client {
    pub(crate) server: Arc<Server>,
    pub(crate) database: Arc<Database>,
    pub(crate) user: String,
    pub(crate) verifier: Option<String>,
    pub(crate) key: CancelKey,
    pub(crate) runner: Runner,
    /// Its turn to work, while it has one.
    pub(crate) permit: Option<OwnedSemaphorePermit>,
    pub(crate) is_superuser: bool,
    /// As its session's last statement left it.
    pub(crate) max_staleness_ms: u64,
    /// Dropped last: whoever waits for the seat to be free finds the database let go.
    _seat: Seat,
}

impl Server {
    /// Has the client prove who it is, as the rules ask; answers the database that it has proved it to. Errors: 28000, 28P01, 08P01,
    /// 08006; after the proof, 3D000.
    pub(crate) async fn authenticate(
        &self,
        channel: &mut Channel<impl Transport>,
        visitor: Visitor<'_>,
    ) -> Result<Arc<Database>> {
        let Visitor { peer, has_tls, database, user } = visitor;
        match self.method_for(visitor) {
            Method::Trust => self.databases.find(database).await,
            Method::Peer if matches!(peer, Peer::Local(Some(name)) if name == user) => {
                self.databases.find(database).await
            }
            Method::Peer => Err(unauthorized(format!("Peer authentication failed for user \"{user}\""))),
            Method::Reject => {
                let how = if has_tls { "with" } else { "without" };
                Err(unauthorized(format!(
                    "no rule lets user \"{user}\" into database \"{database}\" from {peer} {how} TLS"
                )))
            }
            Method::Scram => {
                let found = self.databases.find(database).await;
                // A node without its database knows no password. Clients try their next host on this code only.
                if let Some(error) = found
                    .as_ref()
                    .err()
                    .filter(|it| self.cluster.is_some() && it.code() == SqlState::CANNOT_CONNECT_NOW)
                {
                    return Err(Error::new(error.code(), "the database system is starting up"));
                }
                // Nor does one that lags know a new one.
                if let Some((node, database)) = self.cluster.as_ref().zip(found.as_ref().ok()) {
                    node.catch_up_if_led(database).await?;
                }
                let verifier = self.verifier_of(found.clone().ok(), user).await?;
                let end_point =
                    self.tls.as_ref().filter(|_| has_tls).and_then(|tls| tls.end_point.as_deref());
                let (nonce, decoy_key) = (self.platform.random(), &self.decoy_key);
                let challenge =
                    Challenge { user, verifier: verifier.as_deref(), nonce, decoy_key, end_point };
                scram::authenticate(channel, &challenge).await.and(found)
            }
        }
    }

    /// The session of a client that has proved who it is. Errors: 3D000, 28000, 42501, 53300, 57P03, those of its settings.
    pub(crate) async fn let_in(
        self: &Arc<Self>,
        database: Arc<Database>,
        login: Login,
    ) -> Result<(Session, Client)> {
        let Login { user, settings, secret_bytes, .. } = login;
        if let Some(node) = &self.cluster {
            // So a client that looks for the leader waits for an election, and one that takes old rows gets in without a quorum.
            let mut asked = Settings::default();
            let all = [self.config.session_settings(), settings.clone()].concat();
            let staleness = all.iter().rfind(|it| it.0.eq_ignore_ascii_case(Settings::MAX_STALENESS));
            asked.set(Settings::MAX_STALENESS, staleness.map(|it| it.1.as_str()))?;
            node.catch_up(&database, asked.max_staleness_ms).await?;
        }
        let role = self.role_to_enter(&database, &user).await?;
        let session = database.engine.session_as(&user);
        let mut key = CancelKey { process: session.id() as u32, secret: vec![0; secret_bytes] };
        self.platform.fill_random(&mut key.secret);
        let mailbox = session.mailbox().clone();
        let entry = Entry { key: key.clone(), database: database.name.clone(), user: user.clone(), mailbox };
        let seat = self.clients.seat(entry, &role, &self.config)?;
        if self.is_stopping.load(std::sync::atomic::Ordering::SeqCst) {
            return Err(shutting_down());
        }
        if database.is_closing.load(Ordering::SeqCst) {
            let dropped = || no_database(&database.name).with_detail("It is being dropped.");
            return Err(self.cluster.as_ref().map_or_else(dropped, |node| node.why_closed()));
        }
        session
            .serve(&[self.config.session_settings(), role.settings, settings].concat(), seat.quota.clone())?;
        let (server, mut runner) = (self.clone(), database.runner());
        runner.run(session.authorization()).await?;
        self.metrics.logins.inc();
        let Credentials { is_superuser, verifier, .. } = role;
        let max_staleness_ms = session.settings().map_or(0, |it| it.max_staleness_ms);
        Ok((
            session,
            Client {
                server,
                database,
                user,
                verifier,
                key,
                runner,
                permit: None,
                is_superuser,
                max_staleness_ms,
                _seat: seat,
            },
        ))
    }

    pub(crate) fn method_for(&self, visitor: Visitor<'_>) -> Method {
        match visitor.peer {
            Peer::Owner => Method::Trust,
            Peer::Remote(from) if self.config.trusts_loopback && from.ip().to_canonical().is_loopback() => {
                Method::Trust
            }
            _ => self
                .config
                .rules
                .iter()
                .find(|rule| rule.fits(visitor))
                .map_or(Method::Reject, |rule| rule.method),
        }
    }

    /// For a database that does not open, the maintenance database says who may be told so.
    async fn verifier_of(&self, mut database: Option<Arc<Database>>, user: &str) -> Result<Option<String>> {
        if database.is_none() {
            database = self
                .databases
                .find(if self.cluster.is_some() { &self.config.database } else { MAINTENANCE })
                .await
                .ok();
        }
        let Some(database) = database else { return Ok(None) };
        Ok(database.runner().run(database.engine.credentials(user)).await?.and_then(|it| it.verifier))
    }

    async fn role_to_enter(&self, database: &Database, user: &str) -> Result<Credentials> {
        let mut role = database.runner().run(database.engine.credentials(user)).await?;
        if role.is_none() && user == self.owner {
            self.databases.ensure_superuser(database, user).await?;
            role = database.runner().run(database.engine.credentials(user)).await?;
        }
        match role {
            None => Err(unauthorized(format!("role \"{user}\" does not exist"))),
            Some(role) if !role.can_login => {
                Err(unauthorized(format!("role \"{user}\" is not permitted to log in")))
            }
            Some(role) if !role.can_connect => {
                let message = format!("permission denied for database \"{}\"", database.name);
                Err(Error::denied(message).with_detail("User does not have CONNECT privilege."))
            }
            Some(role) => Ok(role),
        }
    }
}

fn unauthorized(message: String) -> Error {
    Error::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message)
}
