//! A request's statements, run as one transaction in a session of their own. A client that leaves cancels them.

use super::Visit;
use super::answer::{self, Chunk, Failure, Writer};
use super::forward;
use super::request::{self, Framing, Statement, Work};
use crate::auth::Bearer;
use crate::auth::outcome::Attempt;
use crate::cluster::calls::{Call, Purpose};
use crate::host::Client;
use crate::rules::Method;
use axum::response::Response;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Need;
use orrery_engine::{Execution, Host, Mailbox, Prepared, Request, Session, TaskRunner};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

use orrery_wire::startup::Login;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The length of the request's cancellation secret. It is never sent, but must not be guessable.
const SECRET_BYTES: usize = 32;

pub(super) async fn answer(
    visit: &Visit,
    (bearer, mut attempt): (Bearer, Attempt),
    work: Work,
) -> Result<Response, Failure> {
    let (entered, framing) = (log_in(visit, bearer, &work, &mut attempt).await, work.framing);
    visit.server.record_login(&attempt, entered.as_ref().map(drop));
    answer::response(start(entered?, work), framing).await
}

/// Answers the request that a cluster's follower has forwarded.
pub(crate) async fn answer_forwarded(session: Session, client: Client, mut call: Call) -> Result<()> {
    let work = call.receive().await?;
    forward::to_follower(call, start(RequestSession { session, client, is_forwarded: false }, work)).await
}

fn start(mut request_session: RequestSession, work: Work) -> mpsc::Receiver<Chunk> {
    let (sender, chunks) = mpsc::channel(1);
    request_session.client.server.platform.clone().spawn(Box::pin(async move {
        let mailbox = request_session.session.mailbox().clone();
        let mut last = tokio::select! {
            biased;
            error = poll_fn(|context| mailbox.poll_end(context.waker())) => Err(error.into()),
            () = sender.closed() => return,
            last = request_session.all(&work, &sender) => last,
        };
        // Not raced with the order to end: an error must mean that nothing was committed.
        if request_session.is_forwarded {
            last = last
                .map_err(|it| if mailbox.end().is_some() { forward::unknown_outcome().into() } else { it });
        } else if last.is_ok() {
            last = request_session.commit().await.map_err(Failure::from).and(last);
        }
        drop(request_session);
        // The send fails only if the client has disconnected.
        drop(sender.send(last).await);
    }));
    chunks
}

async fn log_in(visit: &Visit, bearer: Bearer, work: &Work, attempt: &mut Attempt) -> Result<RequestSession> {
    let Visit { server, peer, secured, .. } = visit;
    let user = bearer.user.clone().ok_or_else(|| Error::denied("this token is for status and metrics"))?;
    let database = work.database.as_ref().or(bearer.database.as_ref()).unwrap_or(&user).clone();
    attempt.name(&user, &database);
    if !bearer.is_for(&database) || visit.method_for(&user, &database)? == Method::Reject {
        return Err(Error::denied(format!("permission denied for database \"{database}\"")));
    }
    let found = server.find_database(&database).await?;
    let settings = [&[("application_name".to_owned(), "http".to_owned())], &work.settings[..]].concat();
    let login = Login { user, database, settings, secret_bytes: SECRET_BYTES };
    let encryption = secured.as_ref().map(|it| it.encryption.clone());
    let (session, client) = server.let_in(found, login, (peer, encryption), bearer.grant).await?;
    client.refuse_if_expired()?;
    Ok(RequestSession { session, client, is_forwarded: false })
}

struct RequestSession {
    session: Session,
    client: Client,
    /// The leader runs it.
    is_forwarded: bool,
}

impl RequestSession {
    async fn all(&mut self, work: &Work, chunks: &mpsc::Sender<Chunk>) -> Chunk {
        let first = work.statements.first().map_or("", |it| &it.sql);
        self.client.admit(&self.session, first.as_bytes()).await?;
        if let Some(route) = self.client.route.clone().filter(|_| self.session.is_on_follower()) {
            let statements =
                work.statements.iter().filter_map(|it| self.session.prepare(&it.sql).ok()).collect();
            if self.client.run(self.session.need(statements, false)).await? >= Need::PrefersLeader
                && let Some(leader) = route.call_leader(Purpose::Http).await?
            {
                self.is_forwarded = true;
                return forward::to_leader(leader, work, chunks).await;
            }
        }
        let mut writer = Writer::new(work.rows, work.framing, chunks);
        for (index, statement) in work.statements.iter().enumerate() {
            let place = (work.framing == Framing::List).then_some(index);
            self.one(statement, place.is_none(), &mut writer)
                .await
                .map_err(|error| Failure { error, statement: place })?;
        }
        Ok(writer.finish())
    }

    async fn commit(&mut self) -> Result<()> {
        let (commit, platform) = (self.session.commit()?, self.client.server.platform.clone());
        let given_up = async {
            poll_fn(|context| self.session.mailbox().poll_end(context.waker())).await;
            platform.sleep(Duration::from_micros(Mailbox::COMMIT_GRACE_MICROS)).await;
        };
        tokio::select! {
            biased;
            committed = self.client.run(commit) => committed.map(drop),
            () = given_up => Err(Error::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, "the session was ended during its commit")),
        }
    }

    async fn one(&mut self, statement: &Statement, is_alone: bool, writer: &mut Writer<'_>) -> Result<()> {
        let (prepared, begun) = (self.session.prepare(&statement.sql)?, self.client.now());
        if prepared.begins_block() || prepared.ends_block() {
            let error = Error::new(
                SqlState::INVALID_TRANSACTION_STATE,
                "a request is one transaction, and cannot begin or end another",
            );
            return Err(error.with_hint("Send statements that belong together to /api/v1/transaction."));
        }
        if !is_alone || !prepared.runs_alone() {
            self.session.begin_implicit_block(begun);
        }
        let outcome = self.execute(&prepared, statement, writer).await;
        self.client.observe(
            &prepared,
            begun,
            &self.session.settings().unwrap_or_default(),
            outcome.as_ref().err(),
        );
        outcome
    }

    async fn execute(
        &mut self,
        prepared: &Arc<Prepared>,
        statement: &Statement,
        writer: &mut Writer<'_>,
    ) -> Result<()> {
        let params = self.parameters(prepared, statement).await?;
        let answer = self.session.run(&mut self.client, Request::new(prepared, params)).await?;
        let mut rows = match answer.into_execution() {
            Execution::Done(tag) => {
                return writer.begin(&[]).map(|()| writer.end(&tag, &self.session.take_notices()));
            }
            Execution::Rows(rows) => rows,
        };
        writer.begin(rows.fields())?;
        loop {
            let batch;
            (rows, batch) = self.client.run(rows.next_batch()).await?;
            let Some(batch) = batch else { break };
            writer.rows(&mut rows, &batch).await?;
        }
        writer.end(&rows.tag(), &self.session.take_notices());
        Ok(())
    }

    async fn parameters(&mut self, prepared: &Arc<Prepared>, statement: &Statement) -> Result<Vec<Datum>> {
        if statement.params.is_empty() {
            return Ok(Vec::new());
        }
        // A statement that does not bind without its values may with them; else running it raises the error.
        let described = self.client.run(self.session.describe_statement(prepared)).await;
        let types = described.map(|it| it.parameters).unwrap_or_default();
        let types = types.into_iter().chain(std::iter::repeat(SqlType::Unknown));
        statement.params.iter().zip(types).map(|(value, ty)| request::parameter(value, ty)).collect()
    }
}
