//! The duties of a connection that keeps a session between statements: admission, idle timeouts, termination, and on a cluster's
//! follower, catching up and refusing what needs the leader.

use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Execution, Field, Host, Mailbox, Need, Prepared, Request, Session, Tag, TraceEvent};
use orrery_types::builtin_hint::with_builtin_hint;
use orrery_types::columns::datum_at;
use orrery_types::datum::Datum;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

/// A client's session with its host.
pub struct Served<H> {
    pub session: Session,
    pub host: H,
    is_admitted: bool,
}

impl<H: Host> Served<H> {
    pub fn new((session, host): (Session, H)) -> Self {
        Served { session, host, is_admitted: false }
    }

    pub fn is_in_transaction(&self) -> bool {
        self.session.transaction_status().is_some()
    }

    /// Call it before each statement. Errors: those of [`Host::admit`]; why the session is to end.
    pub async fn admit(&mut self, text: &str) -> Result<()> {
        self.session.mailbox().end().map_or(Ok(()), Err)?;
        // Admission is where a follower catches up, which each statement under READ COMMITTED needs.
        if !self.is_admitted || self.session.is_on_follower() {
            self.host.release();
            self.is_admitted = false;
            self.host.admit(&self.session, text.as_bytes()).await?;
            self.is_admitted = true;
        }
        Ok(())
    }

    /// Call it when the client is answered. Outside a transaction it gives the permit back.
    pub fn rest(&mut self) {
        let is_in_transaction = self.is_in_transaction();
        self.host.trace(TraceEvent::Answered { is_in_transaction });
        if !is_in_transaction {
            self.host.release();
            self.is_admitted = false;
        }
    }

    /// Errors: 0A000 for what only PostgreSQL's protocol carries; 25006 on a follower, for what needs the leader.
    pub async fn check(&mut self, prepared: &Arc<Prepared>) -> Result<()> {
        let listens =
            prepared.text().trim_start().get(..6).is_some_and(|it| it.eq_ignore_ascii_case("listen"));
        if listens || prepared.is_copy_in() || prepared.is_copy_out() {
            let what = if listens { "LISTEN" } else { "COPY with STDIN or STDOUT" };
            return Err(Error::unsupported(format!("{what} over this protocol")));
        }
        if self.session.is_on_follower()
            && self.host.run(self.session.need(vec![prepared.clone()], false)).await? == Need::Leader
        {
            let message = "this node is a follower, and the statement needs the cluster's leader";
            return Err(Error::new(SqlState::READ_ONLY_SQL_TRANSACTION, message));
        }
        Ok(())
    }

    /// See [`Host::observe`].
    pub fn observe(&mut self, prepared: &Prepared, begun: u64, error: Option<&Error>) {
        self.host.observe(prepared, begun, &self.session.settings().unwrap_or_default(), error);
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
        let (session, is_busy) = (&self.session, self.is_admitted || self.is_in_transaction());
        let (mailbox, settings) = (session.mailbox(), session.settings().unwrap_or_default());
        let (timeout_ms, code, what) = match is_busy {
            true => (
                settings.idle_in_transaction_timeout_ms,
                SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT,
                "in-transaction",
            ),
            false => (settings.idle_session_timeout_ms, SqlState::IDLE_SESSION_TIMEOUT, "session"),
        };
        let mut timer = (timeout_ms > 0).then(|| self.host.sleep(timeout_ms.saturating_mul(1000)));
        let mut request = pin!(request);
        poll_fn(|context| {
            if let Poll::Ready(error) = mailbox.poll_end(context.waker()) {
                return Poll::Ready(Err(error));
            }
            // After a change of leader, reconnecting is how such a client finds the new one.
            if !is_busy && mailbox.has_news() && (mailbox.is_draining() || mailbox.take_lost_leader()) {
                return Poll::Ready(Err(mailbox.drain_reason()));
            }
            if timer.as_mut().is_some_and(|it| it.as_mut().poll(context).is_ready()) {
                return Poll::Ready(Err(Error::new(
                    code,
                    format!("terminating connection due to idle-{what} timeout"),
                )));
            }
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
        self.check(prepared).await?;
        let mut rest =
            match self.session.run(&mut self.host, Request::new(prepared, params)).await?.into_execution() {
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

/// The result of [`Served::query`].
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
