//! The sessions of one gRPC connection. A handshake starts one, and answers with a token that names it on this connection only. Calls that bring
//! other credentials share a session if their credentials and database are the same.

use crate::auth::no_valid_token;
use crate::auth::outcome::Attempt;
use crate::auth::protocol::Protocol;
use crate::cluster::forward::forwarding_session;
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
use orrery_engine::{Mailbox, Session};
use orrery_flight::grpc::Method;
use orrery_flight::protobuf::Message;
use orrery_flight::{Conversation, Event};
use orrery_gateway::Login;
use orrery_gateway::served::unless;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

const SESSION_COUNT_MAX: usize = 64;
/// For a client that names none.
const DEFAULT_DATABASE: &str = "postgres";
const SESSION_TOKEN_PREFIX: &str = "flight_";
/// Drivers cancel a call to drop the rest of its result. Cancelling its statement at once would fail their transaction.
const CANCEL_DELAY: Duration = Duration::from_secs(1);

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

#[derive(Clone)]
struct Handle {
    /// Each call has at most two jobs here.
    jobs: mpsc::UnboundedSender<Job>,
    database: String,
    why_ended: Arc<OnceLock<Error>>,
}

struct Job {
    call: u32,
    method: Method,
    event: Event,
    reply: oneshot::Sender<Result<Option<Message>>>,
}

/// A call's way to its session.
pub(super) struct Call {
    id: u32,
    pub(super) method: Method,
    session: Handle,
}

impl Call {
    pub(super) async fn step(&self, event: Event) -> Result<Option<Message>> {
        self.send(event)
            .await
            .unwrap_or_else(|_| Err(self.session.why_ended.get().cloned().unwrap_or_else(Mailbox::shutdown)))
    }

    /// Dropping the receiver abandons the event.
    pub(super) fn send(&self, event: Event) -> oneshot::Receiver<Result<Option<Message>>> {
        let (reply, answer) = oneshot::channel();
        // If the session has ended, the receiver says so.
        drop(self.session.jobs.send(Job { call: self.id, method: self.method, event, reply }));
        answer
    }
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
            (&self.server.platform, || lock(&self.open).values().all(|it| it.jobs.is_closed()));
        while platform.within(interval, self.server.stopping()).await.is_none() && !is_deserted() {}
        platform.until(is_deserted).await;
    }

    /// Finds or starts the session of a call. Errors: those of a login; once, why its session has ended.
    pub(super) async fn call(
        &self,
        id: u32,
        method: Method,
        request: &HeaderMap,
        response: &mut HeaderMap,
    ) -> Result<Call> {
        let text = |name| request.get(name).map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
        let (authorization, database) = (text("authorization").unwrap_or_default(), text("database"));
        let (scheme, secret) = authorization.split_once(' ').unwrap_or_default();
        let is_session_token = secret.starts_with(SESSION_TOKEN_PREFIX);
        let mut key = Token::hash(secret.as_bytes())
            + database.as_deref().filter(|_| !is_session_token).unwrap_or_default();
        let _logging_in = self.logging_in.lock().await;
        if (is_session_token || method != Method::Handshake)
            && let Some(session) = self.find(&key)
        {
            if database.is_some_and(|it| it != session.database) {
                return Err(Error::unsupported("naming another database after the handshake"));
            }
            return Ok(Call { id, method, session });
        }
        if lock(&self.open).values().filter(|it| !it.jobs.is_closed()).count() >= SESSION_COUNT_MAX {
            return Err(Error::new(
                SqlState::TOO_MANY_CONNECTIONS,
                format!("a connection may have {SESSION_COUNT_MAX} sessions"),
            ));
        }
        let session = self.start(match scheme.to_ascii_lowercase().as_str() {
            _ if is_session_token => {
                return Err(no_valid_token().with_detail("Its session or its connection has ended."));
            }
            "basic" => self.log_in_with_password(secret, database).await?,
            "bearer" => self.log_in_with_token(secret, database).await?,
            _ => {
                return Err(unauthorized(
                    "the header authorization needs Basic or Bearer credentials".to_owned(),
                ));
            }
        });
        if method == Method::Handshake {
            let token = format!(
                "{SESSION_TOKEN_PREFIX}{}",
                STANDARD_NO_PAD.encode(self.server.platform.random::<24>())
            );
            response
                .insert(header::AUTHORIZATION, format!("Bearer {token}").try_into().expect("it is ASCII"));
            key = Token::hash(token.as_bytes());
        }
        let mut open = lock(&self.open);
        open.retain(|_, it| !it.jobs.is_closed());
        open.insert(key, session.clone());
        Ok(Call { id, method, session })
    }

    fn find(&self, key: &str) -> Option<Handle> {
        let mut open = lock(&self.open);
        if open.get(key)?.jobs.is_closed() { open.remove(key) } else { open.get(key).cloned() }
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

    fn start(&self, client: (Session, Client)) -> Handle {
        self.place.keep();
        let (jobs, queue) = mpsc::unbounded_channel();
        let handle = Handle { jobs, database: client.1.database.name.to_string(), why_ended: Arc::default() };
        self.server.platform.spawn(Box::pin(work(client, queue, handle.why_ended.clone())));
        handle
    }
}

/// A session's task. It ends with the connection at the latest, which rolls back an open transaction.
async fn work(
    client: (Session, Client),
    mut jobs: mpsc::UnboundedReceiver<Job>,
    why_ended: Arc<OnceLock<Error>>,
) {
    let (mailbox, platform) = (client.0.mailbox().clone(), client.1.server.platform.clone());
    let mut conversation =
        Conversation::new(forwarding_session(client), u64::from_le_bytes(platform.random()));
    while !conversation.is_closed() {
        let next = conversation.idle(jobs.recv()).await.map_err(|error| why_ended.set(error));
        let Ok(Some(Job { call, method, event, mut reply })) = next else { return };
        if reply.is_closed() {
            continue;
        }
        let cancel_if_abandoned = async {
            reply.closed().await;
            loop {
                platform.sleep(CANCEL_DELAY).await;
                mailbox.cancel();
            }
        };
        let outcome = unless(cancel_if_abandoned, Box::pin(conversation.step(call, method, event))).await;
        // The send fails only if the client has left.
        drop(reply.send(outcome));
    }
}
