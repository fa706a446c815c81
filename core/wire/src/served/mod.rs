//! A client's session on a server, whatever its protocol: admission, rate limits, metrics, idle timeouts and termination. On a cluster's
//! follower it also has the leader run the statements that need it ([`forward`]).
//!
//! A protocol calls [`ServedSession::admit`], runs statements, reports each to [`ServedSession::observe`] when its rows are sent, and ends
//! with [`ServedSession::finish_request`].

mod counterpart;
mod forward;
mod messages;

pub use counterpart::serve_follower;

use crate::Router;
use crate::attach::{Columns, Values};
use crate::backend::pinned_state_lost;
use forward::Forwarder;
use messages::Operation;
use orrery_base::{BoxFuture, Error, Result, SqlState};
use orrery_engine::{
    Answer, Execution, Field, ForText, Host, Mailbox, Notice, Prepared, Request, RowSet, Session, Settings,
    StatementDescription, Tag, TraceEvent,
};
use orrery_types::SqlType;
use orrery_types::builtin_hint::with_builtin_hint;
use orrery_types::columns::{Batch, datum_at};
use orrery_types::datum::Datum;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};

/// A client's session with its host.
pub struct ServedSession<H> {
    pub session: Session,
    pub host: H,
    is_admitted: bool,
    forwarder: Option<Box<Forwarder>>,
}

impl<H: Host> ServedSession<H> {
    pub fn new((session, host): (Session, H)) -> Self {
        ServedSession { session, host, is_admitted: false, forwarder: None }
    }

    /// For a client of a cluster's node whose protocol does not forward whole requests. [`serve_follower`] must answer the router's calls.
    #[must_use]
    pub fn with_router(self, router: Option<Box<dyn Router>>) -> Self {
        ServedSession { forwarder: router.map(|router| Box::new(Forwarder::new(router))), ..self }
    }

    pub fn is_in_transaction(&self) -> bool {
        self.session.transaction_status().is_some()
    }

    /// Whether it has temporary objects, advisory locks or subscriptions, here or on the leader. No other session can take those over.
    pub fn has_unmovable_state(&self) -> bool {
        self.session.has_leader_state()
            || self.forwarder.as_ref().is_some_and(|forwarder| forwarder.is_on_leader())
    }

    /// Call it before each statement. Errors: those of [`Host::admit`]; why the session is to end.
    pub async fn admit(&mut self, text: &(impl AsRef<[u8]> + ?Sized + Sync)) -> Result<()> {
        self.session.mailbox().end().map_or(Ok(()), Err)?;
        if self.forwarder.as_ref().is_some_and(|forwarder| forwarder.is_on_leader()) {
            return Ok(());
        }
        // Admission is where a follower catches up, which each statement under READ COMMITTED needs.
        if self.is_admitted && self.session.is_on_follower() {
            self.release();
        }
        if !self.is_admitted {
            self.host.admit(&self.session, text.as_ref()).await?;
            self.is_admitted = true;
        }
        if let Some(forwarder) = &mut self.forwarder {
            forwarder.note_role(&self.session);
        }
        Ok(())
    }

    /// Gives the permit of [`ServedSession::admit`] back.
    pub fn release(&mut self) {
        self.host.release();
        self.is_admitted = false;
    }

    /// Call it when the client is answered. Outside a transaction it gives the permit back.
    pub fn finish_request(&mut self) {
        let is_in_transaction = self.is_in_transaction();
        self.host.trace(TraceEvent::Answered { is_in_transaction });
        if !is_in_transaction {
            self.release();
        }
    }

    /// [`Session::prepare_text`], unless the leader may have to parse the text too.
    pub fn prepare_text(&self, text: &str) -> Result<ForText> {
        if !self.needs_routing() {
            return self.session.prepare_text(text);
        }
        Ok(ForText { prepared: self.session.prepare(text)?, params: Vec::new(), places: Default::default() })
    }

    /// Runs a statement, here or on the leader. Errors: the statement's; 0A000 for what only PostgreSQL's protocol carries; 40001, 08007
    /// or 57P01 if the leader is lost.
    pub async fn execute(&mut self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> Result<Execution> {
        refuse_postgres_only(prepared)?;
        match self.forward(prepared, &|| Ok(Operation::Execute(Values::of(&params)))).await? {
            Some(forwarded) => forwarded.into_execution(),
            None => self.execute_here(Request::new(prepared, params)).await.map(Answer::into_execution),
        }
    }

    /// Runs a statement of a request that its protocol has decided not to forward.
    pub fn execute_here(&mut self, request: Request<'_>) -> impl Future<Output = Result<Answer>> {
        self.session.run(&mut self.host, request)
    }

    /// Like [`ServedSession::execute`], but the fast path gives its rows to `take`. Unless the answer is [`Answer::Written`], the caller
    /// must discard what `take` has got.
    pub async fn execute_direct(
        &mut self,
        prepared: &Arc<Prepared>,
        params: Vec<Datum>,
        take: impl FnMut(&RowSet<'_>) -> bool,
    ) -> Result<Answer> {
        let Some(command) = prepared.command().filter(|_| !self.needs_routing()) else {
            return Box::pin(self.execute(prepared, params)).await.map(Answer::Executed);
        };
        self.host.pace(&self.session, prepared).await?;
        match self.session.run_fast(&mut self.host, prepared, &params, take).await? {
            Some(row_count) => Ok(Answer::Written(Tag { command, row_count: Some(row_count), notice: None })),
            None => self.host.run(self.session.execute(prepared, params)).await.map(Answer::Executed),
        }
    }

    /// [`Session::execute_many`], here or on the leader.
    pub async fn execute_many(
        &mut self,
        prepared: &Arc<Prepared>,
        types: Vec<SqlType>,
        batch: Batch,
    ) -> Result<Execution> {
        let operation = || Columns::of(&batch, types.clone()).map(Operation::ExecuteMany);
        if let Some(forwarded) = self.forward(prepared, &operation).await? {
            return forwarded.into_execution();
        }
        self.host.pace(&self.session, prepared).await?;
        self.host.run(self.session.execute_many(prepared, types, batch)).await
    }

    /// [`Session::describe_statement`], where the session's transaction is.
    pub async fn describe(&mut self, prepared: &Arc<Prepared>) -> Result<StatementDescription> {
        match self.forward(prepared, &|| Ok(Operation::Describe)).await? {
            Some(forwarded) => forwarded.into_description(),
            None => self.host.run(self.session.describe_statement(prepared)).await,
        }
    }

    /// [`Session::declare`] without declared types, where the session's transaction is.
    pub async fn declare(&mut self, prepared: Arc<Prepared>) -> Result<StatementDescription> {
        match self.forward(&prepared, &|| Ok(Operation::Declare)).await? {
            Some(forwarded) => forwarded.into_description(),
            None => Ok(self.host.run(self.session.declare(Some(prepared), Vec::new())).await?.description),
        }
    }

    /// See [`Session::mark_statement`].
    pub fn mark_statement(&mut self) -> Result<()> {
        if self.session.transaction_status() == Some(false) {
            self.forwarder.iter_mut().for_each(|forwarder| forwarder.mark_statement());
        }
        self.session.mark_statement()
    }

    /// See [`Session::undo_statement`].
    pub fn undo_statement(&mut self) -> Result<()> {
        self.forwarder.iter_mut().for_each(|forwarder| forwarder.undo_statement());
        self.session.undo_statement()
    }

    /// The notices that routines have raised since the last call.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        let mut notices = self.session.take_notices();
        self.forwarder.iter_mut().for_each(|forwarder| notices.append(&mut forwarder.notices));
        notices
    }

    /// See [`Host::observe`]. The leader has observed what it ran.
    pub fn observe(&mut self, prepared: &Prepared, begun: u64, error: Option<&Error>) {
        if !self.forwarder.as_mut().is_some_and(|forwarder| std::mem::take(&mut forwarder.was_observed)) {
            self.host.observe(prepared, begun, &self.session.settings().unwrap_or_default(), error);
        }
    }

    /// Runs a statement of the protocol's own, whose result is small.
    pub async fn query(&mut self, sql: &str, params: Vec<Datum>) -> Result<Table> {
        self.query_as_written(&with_builtin_hint(sql), params).await
    }

    /// The same for a statement with an expression of the client's, which may call users' functions.
    pub async fn query_as_written(&mut self, sql: &str, params: Vec<Datum>) -> Result<Table> {
        let (prepared, begun) = (self.session.prepare(sql)?, self.host.now());
        let outcome = Box::pin(self.collect(&prepared, params)).await;
        self.observe(&prepared, begun, outcome.as_ref().err());
        outcome
    }

    /// Commits the open transaction, if there is one. Errors: those of COMMIT; 25P02 if it had failed, and was rolled back.
    pub async fn commit(&mut self) -> Result<()> {
        self.session.mailbox().end().map_or(Ok(()), Err)?;
        if self.is_in_transaction() && self.query("COMMIT", Vec::new()).await?.tag.command == "ROLLBACK" {
            let message = "the transaction had failed, and was rolled back";
            return Err(Error::new(SqlState::IN_FAILED_SQL_TRANSACTION, message));
        }
        Ok(())
    }

    /// Rolls back the open transaction, if there is one.
    pub async fn roll_back(&mut self) -> Result<()> {
        if self.is_in_transaction() {
            self.query("ROLLBACK", Vec::new()).await?;
        }
        Ok(())
    }

    /// Waits for the client's next request. Errors: 57P01, 57P05, 25P03; each ends the session.
    pub async fn idle<T>(&mut self, request: impl Future<Output = T>) -> Result<T> {
        let is_busy = self.is_admitted || self.is_in_transaction();
        let mailbox = self.session.mailbox().clone();
        let mut timeout =
            IdleTimeout::start(&self.host, &self.session.settings().unwrap_or_default(), is_busy);
        let mut request = pin!(request);
        poll_fn(|context| {
            if let Poll::Ready(error) = mailbox.poll_end(context.waker()) {
                return Poll::Ready(Err(error));
            }
            if !is_busy {
                check_may_stay(&self.session, self.forwarder.is_some())?;
            }
            timeout.check(context)?;
            self.forwarder.iter_mut().try_for_each(|forwarder| forwarder.check_pinned_state(context))?;
            request.as_mut().poll(context).map(Ok)
        })
        .await
    }

    /// Ends some time after the session was told to end. Until then its work goes on, because that may be a commit whose outcome the
    /// client must hear.
    pub fn given_up(&self) -> impl Future<Output = Error> + Send + use<H> {
        let (mailbox, sleep) = (self.session.mailbox().clone(), self.host.timer());
        async move {
            poll_fn(|context| mailbox.poll_end(context.waker())).await;
            sleep(Mailbox::COMMIT_GRACE_MICROS).await;
            Error::new(
                SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
                "the session was ended before its statement finished",
            )
        }
    }

    async fn collect(&mut self, prepared: &Arc<Prepared>, params: Vec<Datum>) -> Result<Table> {
        let mut rest = match self.execute(prepared, params).await? {
            Execution::Done(tag) => return Ok(Table { fields: Vec::new(), rows: Vec::new(), tag }),
            Execution::Rows(rows) => rows,
        };
        let (fields, mut rows) = (rest.fields().to_vec(), Vec::new());
        loop {
            let batch;
            (rest, batch) = self.host.run(rest.next_batch()).await?;
            let Some(batch) = batch else { return Ok(Table { fields, rows, tag: rest.tag() }) };
            for row in 0..batch.row_count {
                let values = batch
                    .columns
                    .iter()
                    .zip(&fields)
                    .map(|(column, field)| datum_at(&**column, field.ty, row));
                rows.push(values.collect::<Result<_>>()?);
            }
        }
    }
}

/// `idle_session_timeout` or `idle_in_transaction_session_timeout`, during one wait for the client.
pub struct IdleTimeout {
    timer: Option<BoxFuture<'static, ()>>,
    is_in_transaction: bool,
}

impl IdleTimeout {
    pub fn start(host: &impl Host, settings: &Settings, is_in_transaction: bool) -> IdleTimeout {
        let timeout_ms = if is_in_transaction {
            settings.idle_in_transaction_timeout_ms
        } else {
            settings.idle_session_timeout_ms
        };
        IdleTimeout {
            timer: (timeout_ms > 0).then(|| host.sleep(timeout_ms.saturating_mul(1000))),
            is_in_transaction,
        }
    }

    /// Has the task woken when the time is over. Errors: 57P05, 25P03.
    #[inline]
    pub fn check(&mut self, context: &mut Context<'_>) -> Result<()> {
        if self.timer.take_if(|timer| timer.as_mut().poll(context).is_ready()).is_none() {
            return Ok(());
        }
        let (code, what) = match self.is_in_transaction {
            true => (SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT, "in-transaction"),
            false => (SqlState::IDLE_SESSION_TIMEOUT, "session"),
        };
        Err(Error::new(code, format!("terminating connection due to idle-{what} timeout")))
    }
}

/// For a session that is idle outside a transaction. Errors: the server or its token ends it; or its node has stopped leading, and
/// the session cannot go on through the next leader.
pub(crate) fn check_may_stay(session: &Session, can_forward: bool) -> Result<()> {
    let mailbox = session.mailbox();
    if !mailbox.has_news() {
        return Ok(());
    }
    match mailbox.take_lost_leader() {
        true if session.has_leader_state() => Err(pinned_state_lost()),
        true if !can_forward => Err(Mailbox::shutdown()),
        _ if mailbox.is_draining() => Err(mailbox.drain_reason()),
        _ => Ok(()),
    }
}

/// Errors: 0A000 for what only PostgreSQL's protocol carries.
fn refuse_postgres_only(prepared: &Prepared) -> Result<()> {
    if prepared.is_listen() {
        Err(Error::unsupported("LISTEN over this protocol"))
    } else if prepared.is_copy_in() || prepared.is_copy_out() {
        Err(Error::unsupported("COPY with STDIN or STDOUT over this protocol"))
    } else {
        Ok(())
    }
}

/// The result of [`ServedSession::query`].
pub struct Table {
    pub fields: Vec<Field>,
    pub rows: Vec<Vec<Datum>>,
    pub tag: Tag,
}

/// The outcome of `work`, or the error of `interruption` if that ends first.
pub async fn unless<T>(
    interruption: impl Future<Output = Error>,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let (mut interruption, mut work) = (pin!(interruption), pin!(work));
    poll_fn(|context| match work.as_mut().poll(context) {
        Poll::Pending => interruption.as_mut().poll(context).map(Err),
        ready => ready,
    })
    .await
}

/// A name as a quoted identifier.
pub fn quote_name(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
