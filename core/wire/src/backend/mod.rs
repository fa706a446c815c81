//! The message loop of an authenticated connection.
//!
//! Statements that arrive together (one Query, or everything up to a Sync) form one transaction. A statement
//! that is known to be alone runs in autocommit, the engine's fastest path. The others get an implicit
//! transaction block, which [`Backend::end_round`] commits.

mod attached;
mod copy;
mod extended;
mod forward;
mod function_call;
mod portals;
mod replication;
mod results;
mod statement;

use crate::channel::{Channel, IDLE_BYTES, Transport};
use crate::frontend::{self, Message};
use crate::output::{Authentication, Severity};
use crate::served::{IdleTimeout, ServedSession, check_may_stay};
use forward::Routed;
pub use forward::{Router, Upstream, take_message};
pub(crate) use forward::{leader_changed, pinned_state_lost, unknown_outcome};
use orrery_types::catalog::access::PostgresVersion;
use portals::Portal;

use orrery_base::{Error, Result};
use orrery_engine::{Described, Host, Mailbox, Session, Settings, TraceEvent};
use orrery_sql::binary::receive_text;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;

/// Settings that the client is told at the start, and whenever they change, beside those of
/// [`Session::authorization`].
const REPORTED: [&str; 10] = [
    "application_name",
    "client_encoding",
    "DateStyle",
    "default_transaction_read_only",
    "integer_datetimes",
    "IntervalStyle",
    "server_encoding",
    "server_version",
    "standard_conforming_strings",
    "TimeZone",
];

/// How long a client may take to hear why its connection ends.
const FATAL_SEND_MICROS: u64 = 1_000_000;

/// What a client shows, on another connection, to have its statement cancelled.
#[derive(Clone)]
pub struct CancelKey {
    /// `pg_backend_pid()`
    pub process: u32,
    pub secret: Vec<u8>,
}

impl CancelKey {
    /// Whether they are equal, in a time that tells nothing of the secret.
    pub fn matches(&self, other: &CancelKey) -> bool {
        self.process == other.process && subtle::ConstantTimeEq::ct_eq(&self.secret[..], &other.secret).into()
    }
}

/// Whether an error ends the statement or the connection (WIRE3).
enum Ends {
    Statement(Error),
    Connection(Error),
}

impl From<Error> for Ends {
    fn from(error: Error) -> Self {
        Ends::Statement(error)
    }
}

impl Ends {
    fn map(self, change: impl FnOnce(Error) -> Error) -> Self {
        match self {
            Ends::Statement(error) => Ends::Statement(change(error)),
            connection @ Ends::Connection(_) => connection,
        }
    }

    fn error(&self) -> &Error {
        let (Ends::Statement(error) | Ends::Connection(error)) = self;
        error
    }
}

type Step<T = ()> = Result<T, Ends>;

/// Where the conversation stands.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// ReadyForQuery was the last message, outside a transaction block.
    Idle,
    /// The same, inside one.
    IdleInBlock,
    Working,
    /// A message of the extended protocol failed: all up to the next Sync is passed over.
    Skipping,
}

/// The server side of one connection.
pub struct Backend<T, H> {
    channel: Channel<T>,
    phase: Phase,
    /// Named ones are the session's, which shares them with PREPARE.
    unnamed_statement: Option<Arc<Described>>,
    /// The CommandComplete of a Query's last statement, while its implicit block has not committed.
    held_completion: Vec<u8>,
    portals: BTreeMap<String, Portal>,
    /// The session's, as its last statement left them.
    settings: Arc<Settings>,
    /// What the client knows of them.
    reported: Option<Arc<Settings>>,
    /// What it knows of `in_hot_standby`.
    reported_standby: Option<bool>,
    forwarding: Option<Box<forward::Forwarding>>,
    counterpart: Option<Box<forward::Counterpart>>,
    replication: Option<Box<replication::Replication>>,
    served: ServedSession<H>,
}

impl<T: Transport, H: Host> Backend<T, H> {
    /// `session` is a new one, made a client's by [`Session::serve`].
    pub fn new(mut channel: Channel<T>, session: Session, host: H) -> Self {
        if let Some(limit_bytes) = session.memory_limit_bytes() {
            // Up to the size of a statement, too large an input fails only its statement.
            channel.kept_bytes_max = limit_bytes.max(orrery_base::limits::STATEMENT_BYTES_MAX);
        }
        let (settings, portals) = (session.settings().unwrap_or_default(), BTreeMap::new());
        let phase = Phase::Working;
        Backend {
            channel,
            phase,
            unnamed_statement: None,
            held_completion: Vec::new(),
            portals,
            settings,
            reported: None,
            reported_standby: None,
            forwarding: None,
            counterpart: None,
            replication: session.is_for_replication().then(Box::default),
            served: ServedSession::new((session, host)),
        }
    }

    /// Completes the login and serves the client until it sends Terminate. An open transaction is rolled
    /// back. Errors: any other reason why the connection ended; the client was told if possible.
    pub async fn serve(mut self, key: &CancelKey) -> Result<()> {
        self.channel.output.authentication(Authentication::Ok, &[]);
        self.refresh_settings();
        self.report_settings().await;
        self.channel.output.backend_key(key.process, &key.secret);
        let Err(error) = self.converse_until_told().await else { return Ok(()) };
        drop((self.portals, self.served.session));
        first(pin!(self.channel.send_fatal(&error)), self.served.host.sleep(FATAL_SEND_MICROS)).await;
        Err(error)
    }

    /// A session that is told to end finishes what the database does for it, because that may be a commit whose outcome the client must
    /// hear. It does not wait for the client any more.
    async fn converse_until_told(&mut self) -> Result<()> {
        let (mailbox, is_waiting) = (self.served.session.mailbox().clone(), self.channel.is_waiting.clone());
        let (sleep, mut grace) = (self.served.host.timer(), None);
        let mut conversation = pin!(self.converse());
        poll_fn(|context| {
            let end = mailbox.poll_end(context.waker());
            match (conversation.as_mut().poll(context), end) {
                (Poll::Pending, Poll::Ready(error)) => {
                    let grace = grace.get_or_insert_with(|| sleep(Mailbox::COMMIT_GRACE_MICROS));
                    let is_over =
                        is_waiting.load(Ordering::Relaxed) || grace.as_mut().poll(context).is_ready();
                    if is_over { Poll::Ready(Err(error)) } else { Poll::Pending }
                }
                (outcome, _) => outcome,
            }
        })
        .await
    }

    /// Errors: why the session is to end, if it is.
    fn check_not_ended(&self) -> Step {
        self.served.session.mailbox().end().map_or(Ok(()), |error| Err(Ends::Connection(error)))
    }

    async fn converse(&mut self) -> Result<()> {
        let mut body = Vec::new();
        if self.counterpart.is_none() {
            self.end_round().await?;
        }
        if self.settings.is_attached {
            return Box::pin(self.answer_calls()).await;
        }
        loop {
            let tag = self.next_message(&mut body).await?;
            if tag == forward::CHANGES {
                self.receive_changes(&body)?;
                continue;
            }
            let message = Message::decode(tag, &body)?;
            let ends_round = matches!(message, Message::Query(_) | Message::Sync | Message::FunctionCall(_));
            match message {
                Message::Terminate => return Ok(()),
                Message::Sync => {}
                Message::Flush => {
                    self.send_changes();
                    self.channel.flush().await?;
                }
                // These are left over from a COPY that failed.
                Message::CopyData(_) | Message::CopyDone | Message::CopyFail(_) => {}
                _ if self.phase == Phase::Skipping => continue,
                request => match self.dispatch(request, (tag, &body)).await {
                    Ok(Routed::Here) => {}
                    Ok(Routed::Elsewhere) => continue,
                    Ok(Routed::Closed) => return Ok(()),
                    Err(Ends::Statement(error)) => self.fail(&error)?,
                    Err(Ends::Connection(error)) => return Err(error),
                },
            }
            if ends_round {
                self.end_round().await?;
                body.clear();
                body.shrink_to(IDLE_BYTES);
            } else if self.channel.is_full() {
                self.channel.flush().await?;
            }
        }
    }

    /// Admits a request, and has it answered here or by the cluster's leader.
    async fn dispatch(&mut self, request: Message<'_>, raw: (u8, &[u8])) -> Step<Routed> {
        self.check_not_ended()?;
        if self.phase == Phase::Idle {
            let text =
                if let Message::Query(text) | Message::Parse { text, .. } = request { text } else { &[] };
            let admitted = self.served.admit(text).await;
            if self.counterpart.is_some() && self.served.session.is_on_follower() {
                return Err(Ends::Connection(Mailbox::shutdown()));
            }
            admitted?;
            self.refresh_settings();
        }
        self.phase = Phase::Working;
        self.forget_replaced_portal(&request);
        if self.needs_routing()
            && let routed @ (Routed::Elsewhere | Routed::Closed) = Box::pin(self.route(&request, raw)).await?
        {
            return Ok(routed);
        }
        if let Message::Bind(frontend::Bind { statement: name, .. })
        | Message::Describe(frontend::Target::Statement, name) = request
            && (self.forwarding.is_some() || self.counterpart.is_some())
        {
            self.bind_if_mirrored(&self.text(name)?).await?;
        }
        match self.take_tentative(&request) {
            Some(tentative) => Box::pin(self.answer_tentatively(request, raw, tentative)).await,
            None => self.answer(request).await.map(|()| Routed::Here),
        }
    }

    async fn answer(&mut self, request: Message<'_>) -> Step {
        match request {
            Message::Query(text) => self.query(&self.text(text)?).await,
            Message::Parse { name, text, oids } => {
                self.parse(&self.text(name)?, &self.text(text)?, oids).await
            }
            Message::Bind(bind) => self.bind(bind).await,
            Message::Describe(target, name) => Ok(self.describe(target, &self.text(name)?)?),
            Message::Execute { portal, row_count_max } => {
                self.execute(&self.text(portal)?, row_count_max).await
            }
            Message::Close(target, name) => {
                self.close(target, &self.text(name)?);
                Ok(())
            }
            Message::FunctionCall(body) => Box::pin(self.function_call(body)).await,
            _ => Err(Error::internal("a message that is no request").into()),
        }
    }

    /// Waits for the client; meanwhile an idle one gets its notifications. Errors: 57P01, 57P05, 25P03, and
    /// the channel's.
    async fn next_message(&mut self, body: &mut Vec<u8>) -> Result<u8> {
        let is_idle = self.phase == Phase::Idle;
        let mut timeout = IdleTimeout::start(&self.served.host, &self.settings, !is_idle);
        loop {
            let mailbox = self.served.session.mailbox();
            let bytes_max = if self.counterpart.is_some() { forward::bytes_max } else { frontend::bytes_max };
            let message = async { Some(self.channel.message(body, bytes_max).await) };
            // `serve` has left this task's waker with the mailbox.
            let other = poll_fn(|context| {
                if let Err(error) = timeout.check(context) {
                    return Poll::Ready(Some(Err(error)));
                }
                if is_idle && mailbox.has_news() { Poll::Ready(None) } else { Poll::Pending }
            });
            if let Some(outcome) = first(pin!(message), pin!(other)).await {
                return outcome;
            }
            self.send_notifications();
            self.rest().await?;
        }
    }

    /// Reports the error of a message. Errors: why the session is to end, if that is what cancelled the
    /// statement.
    fn fail(&mut self, error: &Error) -> Result<()> {
        self.served.host.trace(TraceEvent::Failed(error));
        self.served.session.mailbox().end().map_or(Ok(()), Err)?;
        self.served.session.fail_transaction();
        self.send_notices();
        self.channel.output.report(Severity::Error, error);
        self.phase = Phase::Skipping;
        Ok(())
    }

    /// Ends the implicit block, and says ReadyForQuery.
    async fn end_round(&mut self) -> Result<()> {
        let mut block = self.served.session.transaction_status();
        if block.is_some() && self.served.session.is_in_implicit_block() {
            self.portals.clear();
            self.served.session.mailbox().end().map_or(Ok(()), Err)?;
            let commit = self.served.session.commit()?;
            let completion = std::mem::take(&mut self.held_completion);
            match self.served.host.run(commit).await {
                Ok(_) => self.channel.output.bytes.extend(completion),
                Err(error) => self.fail(&error)?,
            }
            self.refresh_settings();
            block = self.served.session.transaction_status();
        }
        self.served.host.trace(TraceEvent::Answered { is_in_transaction: block.is_some() });
        self.phase = if block.is_some() { Phase::IdleInBlock } else { Phase::Idle };
        if block.is_none() {
            self.portals.clear();
            self.served.release();
            self.send_notifications();
        }
        self.report_settings().await;
        self.send_changes();
        self.forwarding.iter_mut().for_each(|it| it.end_round());
        self.channel.output.ready_for_query(block);
        self.rest().await
    }

    /// Flushes the output and shrinks the buffers. Errors: 57P01 if the server is draining and the session is
    /// idle.
    async fn rest(&mut self) -> Result<()> {
        self.channel.flush().await?;
        self.channel.shrink();
        if self.phase == Phase::Idle {
            check_may_stay(&self.served.session, self.forwarding.is_some())
        } else {
            Ok(())
        }
    }

    fn send_notifications(&mut self) {
        for notification in self.served.session.mailbox().take_notifications() {
            self.channel.output.notification(&notification);
        }
    }

    fn refresh_settings(&mut self) {
        if let Some(settings) = self.served.session.settings() {
            self.channel.output.charset = settings.charset;
            self.settings = settings;
        }
    }

    async fn report_settings(&mut self) {
        // Deferred triggers run when an implicit block commits.
        self.send_notices();
        // libpq uses this to find a cluster's leader among its hosts.
        if self.counterpart.is_none() && (self.reported_standby.is_none() || self.forwarding.is_some()) {
            let is_standby = self.served.session.is_standby();
            if self.reported_standby.replace(is_standby) != Some(is_standby) {
                self.channel.output.parameter_status("in_hot_standby", if is_standby { "on" } else { "off" });
            }
        }
        if self.reported.as_ref().is_some_and(|known| Arc::ptr_eq(known, &self.settings)) {
            return;
        }
        let known = self.reported.replace(self.settings.clone());
        if known.as_ref().is_none_or(|known| !known.has_roles_of(&self.settings)) {
            // If the session lost its role, its next statement reports that.
            for (name, value) in
                self.served.host.run(self.served.session.authorization()).await.iter().flatten()
            {
                self.channel.output.parameter_status(name, value);
            }
        }
        for name in REPORTED {
            // A subscriber chooses its options and queries by the version, and logical replication here is that of version 15.
            let is_fixed = name == "server_version" && self.replication.is_some();
            let shown = |settings: &Settings| {
                if is_fixed { Some(PostgresVersion::V15.server_version()) } else { settings.show(name).ok() }
            };
            let before = known.as_deref().and_then(shown);
            if let Some(value) = shown(&self.settings).filter(|now| Some(now) != before.as_ref()) {
                self.channel.output.parameter_status(name, &value);
            }
        }
    }

    /// Errors: 22021.
    fn text<'a>(&self, bytes: &'a [u8]) -> Result<Cow<'a, str>> {
        receive_text(bytes, self.settings.charset)
    }

    async fn flush_if_full(&mut self) -> Step {
        if self.channel.is_full() {
            self.channel.flush().await.map_err(Ends::Connection)?;
        }
        Ok(())
    }
}

/// The answer that comes first; of two at once, the left one.
pub(crate) async fn first<T>(
    mut left: impl Future<Output = T> + Unpin,
    mut right: impl Future<Output = T> + Unpin,
) -> T {
    poll_fn(|context| match pin!(&mut left).poll(context) {
        Poll::Pending => pin!(&mut right).poll(context),
        ready => ready,
    })
    .await
}
