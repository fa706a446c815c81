//! From who a client says it is to its session. Until it has proved that, it learns nothing of which roles and databases there are.

use crate::auth::expiry::SessionToken;
use crate::auth::outcome::Attempt;
use crate::auth::{Bearer, Grant, no_valid_token};
use crate::clients::Entry;
use crate::database::{Database, no_database, shutting_down};
use crate::databases::MAINTENANCE;
use crate::host::Client;
use crate::memory_backstop::MemoryBackstop;
use crate::platform::Peer;
use crate::protocols::login::SECRET_BYTES;
use crate::rules::{Method, Visitor};
use crate::server::Server;
use crate::tenants::Limits;
use crate::tls::{Secured, Tls};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::VerifiedToken;
use orrery_engine::{Connection, Credentials, Encryption, Session, Settings};
use orrery_types::catalog::access::SUPERUSER_SETTINGS;
use orrery_wire::scram::{self, Challenge};
use orrery_wire::startup::{self, Login};
use orrery_wire::{CancelKey, Channel, Transport};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// How a client comes to act as a role.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admittance {
    Login,
    /// See [`Grant::is_assumed_role`].
    AssumedRole,
    /// From another node.
    Forwarded,
}

impl Server {
    /// Has the client prove who it is, as the rules ask, and starts its session. Errors: 28000, 28P01, 53400, 08P01, 08006; after the
    /// proof, those of [`Server::let_in`].
    pub(crate) async fn log_in(
        self: &Arc<Self>,
        channel: &mut Channel<impl Transport>,
        login: Login,
        tls: Option<(&Tls, Secured)>,
        attempt: &mut Attempt,
    ) -> Result<(Session, Client)> {
        let ((tls, secured), peer) = (tls.unzip(), &attempt.peer.clone());
        let (user, database) = (login.user.as_str(), login.database.as_str());
        let method = self.method_for(peer, secured.as_ref(), user, database)?;
        attempt.method = method.name();
        let (found, grant) = match method {
            Method::Peer if !matches!(peer, Peer::Local(Some(name)) if name == user) => {
                return Err(unauthorized(format!("Peer authentication failed for user \"{user}\"")));
            }
            Method::Trust | Method::Peer | Method::Certificate => (self.find_database(database).await?, None),
            Method::Reject => {
                let how = if tls.is_some() { "with" } else { "without" };
                return Err(unauthorized(format!(
                    "no rule lets user \"{user}\" into database \"{database}\" from {peer} {how} TLS"
                )));
            }
            Method::Token => {
                let grant =
                    self.check_token_of(user, database, &startup::token(channel).await?, attempt).await?;
                (self.find_database(database).await?, grant)
            }
            Method::Scram => {
                let found = self.database_for_login(database).await?;
                let verifier = self.verifier_of(found.clone().ok(), user).await?;
                let (nonce, decoy_key) = (self.platform.random(), &self.databases.secret());
                let end_point = tls.and_then(|it| it.end_point.as_deref());
                let challenge =
                    Challenge { user, verifier: verifier.as_deref(), nonce, decoy_key, end_point };
                self.in_turn(peer, user, scram::prove(channel, &challenge).await).await?.confirm(channel);
                (found?, None)
            }
        };
        let role = user.to_owned();
        let (session, client) =
            self.let_in(found, login, (peer, secured.map(|it| it.encryption)), grant).await?;
        if method != Method::Trust {
            session.set_system_user(method.name(), &role)?;
        }
        if method == Method::Token {
            client.refuse_if_expired()?;
        }
        Ok((session, client))
    }

    /// Checks a token that stands in for the password of a named user. Errors: 28P01, 53400, 57P03.
    pub(crate) async fn check_token_of(
        self: &Arc<Self>,
        user: &str,
        database: &str,
        token: &str,
        attempt: &mut Attempt,
    ) -> Result<Option<Grant>> {
        let bearer = self.bearer(token, attempt).await?;
        if bearer.user.as_deref() != Some(user) || !bearer.is_for(database) {
            return Err(no_valid_token().with_detail("It is for another role or database."));
        }
        Ok(bearer.grant)
    }

    /// The session of a verified token that names its role. Any rule but `reject` lets it in. Without a `database`, it enters the token's,
    /// or else that of the role's name. Errors: 42501, 28P01, those of [`Server::let_in`].
    pub(crate) async fn let_bearer_in(
        self: &Arc<Self>,
        bearer: Bearer,
        database: Option<&str>,
        settings: &[(String, String)],
        secured: Option<&Secured>,
        attempt: &mut Attempt,
    ) -> Result<(Session, Client)> {
        let user =
            bearer.user.clone().ok_or_else(|| Error::denied("this token is for status and metrics"))?;
        let database = database.or(bearer.database.as_deref()).unwrap_or(&user).to_owned();
        attempt.name(&user, &database);
        if !bearer.is_for(&database)
            || self.method_for(&attempt.peer, secured, &user, &database)? == Method::Reject
        {
            return Err(Error::denied(format!("permission denied for database \"{database}\"")));
        }
        let found = self.find_database(&database).await?;
        let settings =
            [&[("application_name".to_owned(), attempt.protocol.name().to_owned())], settings].concat();
        let login = Login { user, database, settings, secret_bytes: SECRET_BYTES, is_replication: false };
        let encryption = secured.map(|secured| secured.encryption.clone());
        let (session, client) = self.let_in(found, login, (&attempt.peer, encryption), bearer.grant).await?;
        client.refuse_if_expired()?;
        Ok((session, client))
    }

    /// The database whose credentials count. The inner error is only for a client that has proved who it is. Errors: 57P03.
    pub(crate) async fn database_for_login(self: &Arc<Self>, name: &str) -> Result<Result<Arc<Database>>> {
        let found = self.find_database(name).await;
        match (&found, &self.cluster) {
            // A node without its database knows no password. Clients try their next host on this code only.
            (Err(error), Some(_)) if error.code() == SqlState::CANNOT_CONNECT_NOW => {
                return Err(Error::new(error.code(), "the database system is starting up"));
            }
            // Nor does one that lags know a new one.
            (Ok(database), Some(node)) if !node.is_cut_off() => self.databases.catch_up(database, 0).await?,
            _ => {}
        }
        Ok(found)
    }

    /// The session of a client that has proved who it is. Errors: 3D000, 28000, 42501, 53300, 57P03, those of its settings.
    pub(crate) async fn let_in(
        self: &Arc<Self>,
        database: Arc<Database>,
        login: Login,
        from: (&Peer, Option<Encryption>),
        grant: Option<Grant>,
    ) -> Result<(Session, Client)> {
        self.start_session(database, login, from, grant, None).await
    }

    /// [`Server::let_in`]. The client of another node brings its cancel key, and keeps its process id if that is free.
    pub(crate) async fn start_session(
        self: &Arc<Self>,
        database: Arc<Database>,
        login: Login,
        (peer, encryption): (&Peer, Option<Encryption>),
        grant: Option<Grant>,
        key: Option<CancelKey>,
    ) -> Result<(Session, Client)> {
        let Login { user, settings, secret_bytes, .. } = login.clone();
        let (reload_count, loaded) = (self.reload_count.load(Ordering::Acquire), self.loaded());
        if self.cluster.is_some() {
            self.catch_up_for(&database, &settings).await?;
        }
        let entry = match &grant {
            _ if key.is_some() => Admittance::Forwarded,
            Some(grant) if grant.is_assumed_role => Admittance::AssumedRole,
            _ => Admittance::Login,
        };
        let mut role = self.role_to_enter(&database, &user, entry).await?;
        let (mut runner, meter) = (database.runner(), self.databases.meter(&database));
        let (quotas, is_own) = (runner.run(database.engine.refresh_quotas(role.key)).await?, key.is_none());
        let connections = quotas.connections.filter(|_| is_own).and_then(|it| u32::try_from(it).ok());
        role.database.connection_limit = role.database.connection_limit.into_iter().chain(connections).min();
        refuse_superuser_settings(&role, &settings)?;
        refuse_token_settings(grant.as_ref(), &settings)?;
        if login.is_replication && !role.can_replicate {
            return Err(Error::denied("must be superuser or replication role to start walsender"));
        }
        let shown = |it: &std::net::SocketAddr| Some((it.ip().to_canonical().to_string(), it.port()));
        let (address, server_address) =
            if let Peer::Remote(from, to) = peer { (shown(from), shown(to)) } else { (None, None) };
        let connection = Connection {
            address,
            server_address,
            started: self.platform.now(),
            encryption: encryption.clone(),
            is_replication: login.is_replication,
        };
        let brought = key
            .as_ref()
            .map(|it| it.process)
            .filter(|id| self.clients.count(|it| it.key.process == *id) == 0);
        let id = brought.map_or_else(|| self.clients.next_session_id(), u64::from);
        let mut session = database.engine.client_session(&user, id, connection);
        let key = key.unwrap_or_else(|| self.new_cancel_key(id as u32, secret_bytes));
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
        let mut own_settings = [role.settings, settings].concat();
        own_settings
            .retain(|(name, _)| grant.is_none() || !VerifiedToken::governs(&name.to_ascii_lowercase()));
        let memory = quotas.memory_bytes.map(|it| Arc::new(seat.quota.in_database(it, meter.memory.clone())));
        let memory = memory.unwrap_or_else(|| seat.quota.clone());
        if let Some(limit_bytes) = memory.user_limit_bytes() {
            session.cancel_handle().set_watchdog(MemoryBackstop::new(limit_bytes, database.engine.store()));
        }
        session.serve(&[loaded.config.session_settings(), own_settings.clone()].concat(), Some(memory))?;
        session.limit_temp_files(seat.files.clone());
        let token =
            grant.clone().map(|grant| self.adopt_token(&session, &database, &user, grant)).transpose()?;
        runner.run(session.authorization()).await?;
        self.metrics.logins.inc();
        meter.sessions.fetch_add(is_own.into(), Ordering::Relaxed);
        let client = Client {
            tracer: self.tracer_for(&mut session, &user, &database.name),
            route: crate::cluster::forward::Route::new(
                self,
                &database,
                login,
                &key,
                (peer, encryption),
                grant,
            ),
            limits: Limits::new(role.key, token, meter),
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

    fn new_cancel_key(&self, process: u32, secret_bytes: usize) -> CancelKey {
        let mut key = CancelKey { process, secret: vec![0; secret_bytes] };
        self.platform.fill_random(&mut key.secret);
        key
    }

    fn adopt_token(
        &self,
        session: &Session,
        database: &Arc<Database>,
        user: &str,
        grant: Grant,
    ) -> Result<Arc<SessionToken>> {
        session.set_token(grant.for_session()?);
        let role = (user != self.owner).then(|| user.to_owned());
        Ok(SessionToken::watch(&self.platform, database, grant, role, session.mailbox().clone()))
    }

    /// Errors: 28000 if the rule asks for a certificate that the client has not shown.
    pub(crate) fn method_for(
        &self,
        peer: &Peer,
        secured: Option<&Secured>,
        user: &str,
        database: &str,
    ) -> Result<Method> {
        let is_loopback = matches!(peer, Peer::Remote(from, _) if from.ip().to_canonical().is_loopback());
        if *peer == Peer::Owner || is_loopback && self.config.trusts_loopback {
            return Ok(Method::Trust);
        }
        let visitor = Visitor { peer, has_tls: secured.is_some(), database, user };
        match self.loaded().config.rules.iter().find(|rule| rule.fits(visitor)) {
            Some(rule)
                if rule.needs_certificate
                    && secured.and_then(|it| it.client_name.as_deref()) != Some(user) =>
            {
                Err(unauthorized(format!("certificate authentication failed for user \"{user}\"")))
            }
            rule => Ok(rule.map_or(Method::Reject, |it| it.method)),
        }
    }

    /// Waits until a node is as current as the client asks. So one that looks for the leader waits for an election, and one that takes old
    /// rows gets in without a quorum.
    async fn catch_up_for(&self, database: &Database, settings: &[(String, String)]) -> Result<()> {
        let mut asked = Settings::default();
        let all = [&self.loaded().config.session_settings()[..], settings].concat();
        let staleness = all.iter().rfind(|it| it.0.eq_ignore_ascii_case(Settings::MAX_STALENESS));
        asked.set(Settings::MAX_STALENESS, staleness.map(|it| it.1.as_str()))?;
        self.databases.catch_up(database, asked.max_staleness_ms).await
    }

    /// For a database that does not open, the maintenance database says who may be told so.
    pub(crate) async fn verifier_of(
        &self,
        mut database: Option<Arc<Database>>,
        user: &str,
    ) -> Result<Option<String>> {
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

    pub(crate) async fn role_to_enter(
        &self,
        database: &Database,
        user: &str,
        entry: Admittance,
    ) -> Result<Credentials> {
        let mut role = database.runner().run(database.engine.credentials(user)).await?;
        if role.is_none() && user == self.owner {
            self.databases.ensure_superuser(database, user).await?;
            role = database.runner().run(database.engine.credentials(user)).await?;
        }
        match role {
            None => Err(unauthorized(format!("role \"{user}\" does not exist"))),
            // Its own node has let it in, and rules for logins do not end a session.
            Some(mut role) if entry == Admittance::Forwarded => {
                (role.connection_limit, role.database.connection_limit) = (None, None);
                Ok(role)
            }
            Some(role) if !role.can_login && entry == Admittance::Login => {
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

/// 28000
pub(crate) fn unauthorized(message: String) -> Error {
    Error::new(SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message)
}

/// Errors: 55P02 if a client with a token asks for a setting that the token governs.
fn refuse_token_settings(grant: Option<&Grant>, settings: &[(String, String)]) -> Result<()> {
    match settings
        .iter()
        .find(|(name, _)| grant.is_some() && VerifiedToken::governs(&name.to_ascii_lowercase()))
    {
        Some((name, _)) => Err(VerifiedToken::refusal(name)),
        None => Ok(()),
    }
}
