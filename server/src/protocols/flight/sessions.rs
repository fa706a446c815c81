//! The sessions that one gRPC connection uses. A handshake starts one, and answers with a token that names it on any connection. Calls that
//! bring other credentials share a session if their connection, credentials and database are the same.

use super::logins;
use super::task::{Call, Handle, Heritage};
use crate::auth::no_valid_token;
use crate::auth::outcome::Attempt;
use crate::auth::protocol::Protocol;
use crate::descriptors::Place;
use crate::host::Client;
use crate::http::Token;
use crate::login::unauthorized;
use crate::platform::Peer;
use crate::protocols::login::is_private;
use crate::server::Server;
use crate::tls::Secured;
use axum::http::{HeaderMap, header};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use orrery_base::task::lock;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Session;
use orrery_flight::grpc::Method;
use orrery_flight::{CallOptions, Endpoints, ResultTypes, conversation_of_ticket};
use orrery_gateway::Login;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SESSION_COUNT_MAX: usize = 64;
/// For a client that names none.
const DEFAULT_DATABASE: &str = "postgres";
const SESSION_TOKEN_PREFIX: &str = "flight_";

pub(super) struct Sessions {
    server: Arc<Server>,
    protocol: Protocol,
    peer: Peer,
    secured: Option<Secured>,
    place: Place,
    /// By a hash of the credentials.
    open: Mutex<BTreeMap<String, Handle>>,
    /// So that calls which arrive together start one session.
    logging_in: tokio::sync::Mutex<()>,
}

impl Sessions {
    pub(super) fn new(
        server: Arc<Server>,
        protocol: Protocol,
        (peer, secured): (Peer, Option<Secured>),
        place: Place,
    ) -> Self {
        Sessions {
            server,
            protocol,
            peer,
            secured,
            place,
            open: Mutex::default(),
            logging_in: Default::default(),
        }
    }

    /// Ends when there is no session at one of the checks, or after the server began to stop.
    pub(super) async fn deserted(&self, interval: Duration) {
        let (platform, is_deserted) =
            (&self.server.platform, || lock(&self.open).values().all(Handle::has_ended));
        while platform.within(interval, self.server.stopping()).await.is_none() && !is_deserted() {}
        platform.until(is_deserted).await;
    }

    /// Finds or starts the session of a call. Errors: those of a login; 22023 for a header.
    pub(super) async fn call(
        &self,
        method: Method,
        request: &HeaderMap,
        response: &mut HeaderMap,
    ) -> Result<Call> {
        let text =
            |name| request.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
        let options = call_options(text("result-types").as_deref(), text("endpoints").as_deref())?;
        let authorization = text("authorization").unwrap_or_default();
        let database = text("database");
        let (_, secret) = authorization.split_once(' ').unwrap_or_default();
        let is_session_token = secret.starts_with(SESSION_TOKEN_PREFIX);
        let mut key = Token::hash(secret.as_bytes())
            + database.as_deref().filter(|_| !is_session_token).unwrap_or_default();
        let login = is_session_token
            .then(|| self.server.flight_logins.find(&key, self.server.platform.now()))
            .flatten();

        let _logging_in = self.logging_in.lock().await;
        let known = {
            let mut open = lock(&self.open);
            // A session that has just ended is kept for one more call, which then says why.
            let known = open.get(&key).cloned().filter(|_| is_session_token || method != Method::Handshake);
            open.retain(|own, session| !session.has_ended() || known.is_some() && *own != key);
            if known.is_none() && open.len() >= SESSION_COUNT_MAX {
                let message = format!("a connection may have {SESSION_COUNT_MAX} sessions");
                return Err(Error::new(SqlState::TOO_MANY_CONNECTIONS, message));
            }
            known
        };
        let session = match known {
            Some(session) => session,
            None => {
                let session = match login {
                    Some(login) => self.rejoin(&key, &login).await?,
                    None if is_session_token => {
                        return Err(no_valid_token().with_detail("Its login has ended."));
                    }
                    None if method == Method::Handshake => {
                        let token = format!(
                            "{SESSION_TOKEN_PREFIX}{}",
                            STANDARD_NO_PAD.encode(self.server.platform.random::<24>())
                        );
                        key = Token::hash(token.as_bytes());
                        let session = self.shake_hands(&key, authorization, database.clone()).await?;
                        response.insert(
                            header::AUTHORIZATION,
                            format!("Bearer {token}").try_into().expect("it is ASCII"),
                        );
                        session
                    }
                    None => self.start(
                        self.log_in(&authorization, database.clone()).await?,
                        &authorization,
                        None,
                    )?,
                };
                lock(&self.open).insert(key, session.clone());
                session
            }
        };
        if database.is_some_and(|named| named != session.facts.database) {
            return Err(Error::unsupported("naming another database after the handshake"));
        }
        Ok(session.call(method, options))
    }

    /// The call in the session that has made a ticket, if that is another one of the same credentials.
    pub(super) fn call_for_ticket(&self, call: &Call, request: &[u8]) -> Option<Call> {
        let id = conversation_of_ticket(request).filter(|id| *id != call.session.facts.id)?;
        Some(self.server.flight_logins.session_like(id, &call.session)?.call(call.method, call.options))
    }

    async fn shake_hands(
        &self,
        token_hash: &str,
        authorization: String,
        database: Option<String>,
    ) -> Result<Handle> {
        let client = self.log_in(&authorization, database).await?;
        let suspended = Arc::new(tokio::sync::Mutex::new(None));
        let session = self.start(client, &authorization, Some(suspended.clone().lock_owned().await))?;
        let database = session.facts.database.clone();
        let login = logins::Login { authorization, database, session: session.downgrade().into(), suspended };
        self.server.flight_logins.add(token_hash.to_owned(), login, self.server.platform.now());
        Ok(session)
    }

    /// Lets this connection use a login that another one has made.
    async fn rejoin(&self, token_hash: &str, login: &logins::Login) -> Result<Handle> {
        let client = self.log_in(&login.authorization, Some(login.database.clone())).await?;
        let mut current = login.session.lock().await;
        if let Some(running) = current.upgrade() {
            return Ok(running);
        }
        // This waits until the earlier session has ended.
        let heritage = login.suspended.clone().lock_owned().await;
        if heritage.is_none() {
            self.server.flight_logins.forget(token_hash);
            let why = "Its session was closed or terminated, or has lost temporary tables or advisory locks with its connection.";
            return Err(no_valid_token().with_detail(why));
        }
        let session = self.start(client, &login.authorization, Some(heritage))?;
        *current = session.downgrade();
        Ok(session)
    }

    async fn log_in(&self, authorization: &str, database: Option<String>) -> Result<(Session, Client)> {
        let (scheme, secret) = authorization.split_once(' ').unwrap_or_default();
        let client = match scheme.to_ascii_lowercase().as_str() {
            "basic" => self.log_in_with_password(secret, database).await?,
            "bearer" => self.log_in_with_token(secret, database).await?,
            _ => {
                return Err(unauthorized(
                    "the header authorization needs Basic or Bearer credentials".to_owned(),
                ));
            }
        };
        self.place.keep();
        Ok(client)
    }

    async fn log_in_with_password(
        &self,
        encoded: &str,
        database: Option<String>,
    ) -> Result<(Session, Client)> {
        let decoded = STANDARD_NO_PAD
            .decode(encoded.trim_end_matches('='))
            .ok()
            .and_then(|it| String::from_utf8(it).ok());
        let (user, secret) = decoded
            .as_ref()
            .and_then(|it| it.split_once(':'))
            .ok_or_else(|| unauthorized("malformed Basic credentials".to_owned()))?;
        let database = database.unwrap_or_else(|| DEFAULT_DATABASE.to_owned());
        let login =
            Login { user: user.to_owned(), database, secret: secret.to_owned(), settings: self.settings() };
        self.server.log_in_with_secret(self.protocol, (&self.peer, self.secured.as_ref()), login).await
    }

    /// As over HTTP, the token names the role, and any rule but `reject` lets it in.
    async fn log_in_with_token(&self, token: &str, database: Option<String>) -> Result<(Session, Client)> {
        let (server, peer, secured) = (&self.server, &self.peer, self.secured.as_ref());
        let mut attempt = Attempt::new(peer, self.protocol, "token");
        let entering = async {
            if !is_private(peer, secured) {
                return Err(unauthorized("a token needs TLS, unless it comes from loopback".to_owned()));
            }
            let bearer = server.bearer(token, &mut attempt).await?;
            let database =
                database.or(bearer.database.clone()).unwrap_or_else(|| DEFAULT_DATABASE.to_owned());
            server.let_bearer_in(bearer, Some(&database), &[], secured, &mut attempt).await
        };
        let entered = Box::pin(entering).await;
        server.record_login(&attempt, entered.as_ref().map(drop));
        server.metrics.refused_logins.inc_by(entered.is_err().into());
        entered
    }

    fn settings(&self) -> Vec<(String, String)> {
        vec![("application_name".to_owned(), self.protocol.name().to_owned())]
    }

    fn start(
        &self,
        client: (Session, Client),
        authorization: &str,
        heritage: Option<Heritage>,
    ) -> Result<Handle> {
        let session = Handle::start(client, Token::hash(authorization.as_bytes()), heritage)?;
        self.server.flight_logins.add_session(&session);
        Ok(session)
    }
}

/// Errors: 22023.
fn call_options(result_types: Option<&str>, endpoints: Option<&str>) -> Result<CallOptions> {
    let invalid = |message| Error::new(SqlState::INVALID_PARAMETER_VALUE, message);
    let result_types = match result_types {
        None | Some("arrow") => ResultTypes::Arrow,
        Some("text") => ResultTypes::Text,
        Some(_) => return Err(invalid("the header result-types is arrow or text")),
    };
    let endpoints = match endpoints {
        None | Some("one") => Endpoints::One,
        Some("shards") => Endpoints::Shards,
        Some("shards-only") => Endpoints::ShardsOnly,
        Some(_) => return Err(invalid("the header endpoints is one, shards or shards-only")),
    };
    Ok(CallOptions { result_types, endpoints })
}
