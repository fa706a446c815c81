//! From who a client says it is to its session. Until it has proved that, it learns nothing of which roles and databases there are.

use crate::clients::Entry;
use crate::database::{Database, no_database, shutting_down};
use crate::databases::MAINTENANCE;
use crate::host::Client;
use crate::platform::Peer;
use crate::rules::{Method, Visitor};
use crate::server::Server;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Connection, Credentials, Encryption, Session, Settings};
use orrery_types::catalog::access::SUPERUSER_SETTINGS;
use orrery_wire::scram::{self, Challenge};
use orrery_wire::startup::Login;
use orrery_wire::{CancelKey, Channel, Transport};
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Server {
    /// Has the client prove who it is, as the rules ask; answers the database that it has proved it to. Errors: 28000, 28P01, 08P01,
    /// 08006; after the proof, 3D000.
    pub(crate) async fn authenticate(
        &self,
        channel: &mut Channel<impl Transport>,
        visitor: Visitor<'_>,
        end_point: Option<&[u8]>,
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
                if let Ok(database) = &found
                    && self.cluster.as_ref().is_some_and(|it| !it.is_cut_off())
                {
                    self.databases.catch_up(database, 0).await?;
                }
                let verifier = self.verifier_of(found.clone().ok(), user).await?;
                let (nonce, decoy_key) = (self.platform.random(), &self.databases.secret());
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
        from: (&Peer, Option<Encryption>),
    ) -> Result<(Session, Client)> {
        self.start_session(database, login, from, None).await
    }

    /// [`Server::let_in`]. The client of another node brings its cancel key, and keeps its process id if that is free.
    pub(crate) async fn start_session(
        self: &Arc<Self>,
        database: Arc<Database>,
        login: Login,
        (peer, encryption): (&Peer, Option<Encryption>),
        key: Option<CancelKey>,
    ) -> Result<(Session, Client)> {
        let Login { user, settings, secret_bytes, .. } = login.clone();
        let (reload_count, loaded) = (self.reload_count.load(Ordering::Acquire), self.loaded());
        if self.cluster.is_some() {
            // So a client that looks for the leader waits for an election, and one that takes old rows gets in without a quorum.
            let mut asked = Settings::default();
            let all = [loaded.config.session_settings(), settings.clone()].concat();
            let staleness = all.iter().rfind(|it| it.0.eq_ignore_ascii_case(Settings::MAX_STALENESS));
            asked.set(Settings::MAX_STALENESS, staleness.map(|it| it.1.as_str()))?;
            self.databases.catch_up(&database, asked.max_staleness_ms).await?;
        }
        let role = self.role_to_enter(&database, &user, key.is_some()).await?;
        refuse_superuser_settings(&role, &settings)?;
        let shown = |it: &std::net::SocketAddr| Some((it.ip().to_canonical().to_string(), it.port()));
        let (address, server_address) =
            if let Peer::Remote(from, to) = peer { (shown(from), shown(to)) } else { (None, None) };
        let connection = Connection {
            address,
            server_address,
            started: self.platform.now(),
            encryption: encryption.clone(),
        };
        let brought = key
            .as_ref()
            .map(|it| it.process)
            .filter(|id| self.clients.count(|it| it.key.process == *id) == 0);
        let id = brought.map_or_else(|| self.clients.next_session_id(), u64::from);
        let session = database.engine.client_session(&user, id, connection);
        let key = key.unwrap_or_else(|| {
            let mut key = CancelKey { process: id as u32, secret: vec![0; secret_bytes] };
            self.platform.fill_random(&mut key.secret);
            key
        });
        let mailbox = session.mailbox().clone();
        let entry = Entry { key: key.clone(), database: database.name.clone(), role: role.key, mailbox };
        let seat = self.clients.seat(entry, (&user, &role), &loaded.config, &self.descriptors)?;
        if self.is_stopping.load(std::sync::atomic::Ordering::SeqCst) {
            return Err(shutting_down());
        }
        if database.is_closing.load(Ordering::SeqCst) {
            let dropped = || no_database(&database.name).with_detail("It is being dropped.");
            return Err(self.cluster.as_ref().map_or_else(dropped, |_| shutting_down()));
        }
        let own_settings = [role.settings, settings].concat();
        session.serve(
            &[loaded.config.session_settings(), own_settings.clone()].concat(),
            Some(seat.quota.clone()),
        )?;
        session.limit_temp_files(seat.files.clone());
        let mut runner = database.runner();
        runner.run(session.authorization()).await?;
        self.metrics.logins.inc();
        let client = Client {
            route: crate::cluster::forward::Route::new(self, &database, login, &key, (peer, encryption)),
            ticket: None,
            server: self.clone(),
            database,
            user,
            key,
            runner,
            permit: None,
            is_superuser: role.is_superuser,
            has_expired: role.has_expired,
            max_staleness_ms: session.settings().map_or(0, |it| it.max_staleness_ms),
            own_settings,
            reload_count,
            _seat: seat,
        };
        Ok((session, client))
    }

    pub(crate) fn method_for(&self, visitor: Visitor<'_>) -> Method {
        match visitor.peer {
            Peer::Owner => Method::Trust,
            Peer::Remote(from, _)
                if self.config.trusts_loopback && from.ip().to_canonical().is_loopback() =>
            {
                Method::Trust
            }
            _ => self
                .loaded()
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

    async fn role_to_enter(
        &self,
        database: &Database,
        user: &str,
        is_forwarded: bool,
    ) -> Result<Credentials> {
        let mut role = database.runner().run(database.engine.credentials(user)).await?;
        if role.is_none() && user == self.owner {
            self.databases.ensure_superuser(database, user).await?;
            role = database.runner().run(database.engine.credentials(user)).await?;
        }
        match role {
            None => Err(unauthorized(format!("role \"{user}\" does not exist"))),
            // Its own node has let it in, and rules for logins do not end a session.
            Some(mut role) if is_forwarded => {
                (role.connection_limit, role.database.connection_limit) = (None, None);
                Ok(role)
            }
            Some(role) if !role.can_login => {
                Err(unauthorized(format!("role \"{user}\" is not permitted to log in")))
            }
            Some(role) if role.database.refuses_connections => {
                let message =
                    format!("database \"{}\" is not currently accepting connections", database.name);
                Err(Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
            }
            Some(role) if !role.can_connect => {
                let message = format!("permission denied for database \"{}\"", database.name);
                Err(Error::denied(message).with_detail("User does not have CONNECT privilege."))
            }
            Some(role) => Ok(role),
        }
    }
}

/// Errors: 42501.
fn refuse_superuser_settings(role: &Credentials, settings: &[(String, String)]) -> Result<()> {
    let mut names = settings.iter().map(|it| it.0.to_ascii_lowercase());
    match names.find(|it| !role.is_superuser && SUPERUSER_SETTINGS.contains(&it.as_str())) {
        Some(name) => Err(Error::denied(format!("permission denied to set parameter \"{name}\""))),
        None => Ok(()),
    }
}

fn unauthorized(message: String) -> Error {
    Error::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message)
}
