//! A request's statements, run as one transaction in a session of their own. A client that leaves cancels them.

use super::Visit;
use super::answer::{self, Chunk, Failure, Writer};
use super::arguments::Arguments;
use super::forward;
use super::protocols::Job;
use super::request::{self, Framing, RowForm, Statement, Work};
use super::sink::Sink;
use super::tokens::authorization;
use crate::assist::{Batch, Table, confinement};
use crate::auth::Bearer;
use crate::auth::outcome::Attempt;
use crate::auth::protocol::Protocol;
use crate::cluster::calls::{Call, Purpose};
use crate::host::Client;
use crate::traces::SpanContext;
use axum::http::HeaderMap;
use axum::response::Response;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Execution, Host, Prepared, Request, Session, TaskRunner, TraceEvent};
use orrery_engine::{Need, RunKind};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

use orrery_wire::served::{ServedSession, unless};
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// The sender of a request, whose token is verified.
pub(super) struct Caller {
    pub(super) visit: Visit,
    pub(super) bearer: Bearer,
    attempt: Attempt,
    traceparent: Option<String>,
}

impl Caller {
    /// Errors: 28P01, 57P03.
    pub(super) async fn new(visit: &Visit, headers: &HeaderMap) -> Result<Caller> {
        Ok(Caller::verified(
            visit,
            visit.bearer(Protocol::Http, authorization(headers, "bearer")).await?,
            headers,
        ))
    }

    pub(super) fn verified(
        visit: &Visit,
        (bearer, attempt): (Bearer, Attempt),
        headers: &HeaderMap,
    ) -> Caller {
        let traceparent = headers.get("traceparent").and_then(|it| it.to_str().ok()).map(str::to_owned);
        Caller { visit: visit.clone(), bearer, attempt, traceparent }
    }

    /// The job's answer, once it is committed.
    pub(super) async fn run(&mut self, job: Job, work: Work) -> Result<String> {
        let mut chunks = self.start(Work { job: Some(Box::new(job)), framing: Framing::Job, ..work }).await?;
        answer::first_chunk(&mut chunks).await.map_err(|it| it.error)
    }

    pub(super) async fn answer(&mut self, work: Work) -> Result<Response, Failure> {
        let framing = work.framing;
        answer::response(self.start(work).await?, framing).await
    }

    /// The results, for the server's own use. They pass through JSON, since a cluster's leader may have made them.
    pub(super) async fn tables(&mut self, work: Work) -> Result<Vec<Table>> {
        #[derive(serde::Deserialize)]
        struct Document {
            results: Vec<Table>,
        }
        let mut chunks = self.start(Work { rows: RowForm::Texts, framing: Framing::List, ..work }).await?;
        let json = answer::first_chunk(&mut chunks).await.map_err(|it| it.error)?;
        request::parse(&self.visit.server, json.as_bytes()).map(|it: Document| it.results)
    }

    /// Runs a model's statements.
    pub(super) async fn confined(&mut self, arguments: &Arguments, batch: Batch) -> Result<Vec<Table>> {
        let settings = confinement(batch.may_write, batch.limits);
        self.tables(Work { settings, limits: Some(batch.limits), ..arguments.work(batch.statements) }).await
    }

    pub(super) async fn enter(&mut self, work: &Work) -> Result<RequestSession> {
        let Visit { server, secured, .. } = &self.visit;
        let entering = server.let_bearer_in(
            self.bearer.clone(),
            work.database.as_deref(),
            &work.settings,
            secured.as_ref(),
            &mut self.attempt,
        );
        let entered = entering.await.map(RequestSession::new);
        self.visit.server.record_login(&self.attempt, entered.as_ref().map(drop));
        entered
    }

    async fn start(&mut self, work: Work) -> Result<mpsc::Receiver<Chunk>> {
        Ok(start(self.enter(&work).await?, Work { traceparent: self.traceparent.clone(), ..work }))
    }
}

/// Errors: 25000.
pub(crate) fn refuse_transaction_control(prepared: &Prepared) -> Result<()> {
    if prepared.begins_block() || prepared.ends_block() {
        let message = "a request is one transaction, and cannot begin or end another";
        return Err(Error::new(SqlState::INVALID_TRANSACTION_STATE, message));
    }
    Ok(())
}

/// Answers the request that a cluster's follower has forwarded.
pub(crate) async fn answer_forwarded(session: Session, client: Client, mut call: Call) -> Result<()> {
    let work = call.receive().await?;
    forward::to_follower(call, start(RequestSession::new((session, client)), work)).await
}

fn start(mut request_session: RequestSession, work: Work) -> mpsc::Receiver<Chunk> {
    let (sender, chunks) = mpsc::channel(1);
    if let Some(tracer) = &mut request_session.served.host.tracer {
        tracer.parent = work.traceparent.as_deref().and_then(SpanContext::parse);
    }
    request_session.served.host.server.platform.clone().spawn(Box::pin(async move {
        let mailbox = request_session.served.session.mailbox().clone();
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
        if let Err(failure) = &last {
            request_session.served.host.trace(TraceEvent::Failed(&failure.error));
        }
        drop(request_session);
        // The send fails only if the client has disconnected.
        drop(sender.send(last).await);
    }));
    chunks
}

pub(super) enum Params<'a> {
    /// In JSON.
    Of(&'a Statement),
    Values(Vec<Datum>),
}

pub(super) struct RequestSession {
    pub(super) served: ServedSession<Client>,
    /// The leader runs it.
    is_forwarded: bool,
}

impl RequestSession {
    fn new(entered: (Session, Client)) -> RequestSession {
        RequestSession { served: ServedSession::new(entered), is_forwarded: false }
    }

    async fn all(&mut self, work: &Work, chunks: &mpsc::Sender<Chunk>) -> Chunk {
        let first = work.statements.first().map_or("", |it| &it.sql);
        self.served.admit(first).await?;
        if let Some(route) = self.served.host.route.clone().filter(|_| self.served.session.is_on_follower())
            && self.need(work).await? >= Need::PrefersLeader
            && let Some(leader) = route.call_leader(Purpose::Http).await?
        {
            self.is_forwarded = true;
            return forward::to_leader(leader, work, chunks).await;
        }
        if let Some(job) = &work.job {
            return Box::pin(self.run_job(job, work)).await;
        }
        let (platform, running) = (self.served.host.server.platform.clone(), self.all_here(work, chunks));
        let Some(limits) = work.limits else { return running.await };
        // A statement that may write could turn `statement_timeout` off.
        let last = platform.within(Duration::from_secs(limits.seconds.into()), Box::pin(running)).await;
        last.unwrap_or_else(|| Err(orrery_base::governor::timed_out().into()))
    }

    async fn need(&mut self, work: &Work) -> Result<Need> {
        let planned = match work.job.as_deref() {
            Some(Job::Ingest(_)) => return Ok(Need::Leader),
            Some(Job::Rest(request)) => Some(self.plan_rest(request).await?.statement.sql),
            Some(Job::Neon(_)) | None => None,
        };
        let texts = work.statements.iter().map(|it| &it.sql).chain(&planned);
        let statements = texts.filter_map(|it| self.served.session.prepare(it).ok()).collect();
        self.served.host.run(self.served.session.need(statements, RunKind::Final)).await
    }

    async fn all_here(&mut self, work: &Work, chunks: &mpsc::Sender<Chunk>) -> Chunk {
        let mut writer = Writer::new(work, chunks);
        for (index, statement) in work.statements.iter().enumerate() {
            let place = (work.framing == Framing::List).then_some(index);
            self.one(&statement.sql, Params::Of(statement), place.is_none(), &mut writer)
                .await
                .map_err(|error| Failure { error, statement: place })?;
        }
        Ok(writer.finish())
    }

    pub(super) async fn commit(&mut self) -> Result<()> {
        let commit = self.served.session.commit()?;
        unless(self.served.given_up(), self.served.host.run(commit)).await.map(drop)
    }

    /// Runs a statement in the request's transaction.
    pub(super) async fn one(
        &mut self,
        sql: &str,
        params: Params<'_>,
        is_alone: bool,
        writer: &mut impl Sink,
    ) -> Result<()> {
        self.served.host.trace(TraceEvent::Text(sql));
        let prepared = self.served.session.prepare(sql)?;
        self.served.host.trace(TraceEvent::Parsed);
        let begun = self.served.host.now();
        refuse_transaction_control(&prepared).map_err(|it| match is_alone {
            true => it.with_hint("Send statements that belong together to /api/v1/transaction."),
            false => it,
        })?;
        if !is_alone || !prepared.runs_alone() {
            self.served.session.begin_implicit_block(begun);
        }
        let outcome = self.execute(&prepared, params, writer).await;
        self.served.observe(&prepared, begun, outcome.as_ref().err());
        outcome
    }

    async fn execute(
        &mut self,
        prepared: &Arc<Prepared>,
        params: Params<'_>,
        writer: &mut impl Sink,
    ) -> Result<()> {
        let params = match params {
            Params::Of(statement) => self.parameters(prepared, statement).await?,
            Params::Values(values) => values,
        };
        let answer = self.served.execute_here(Request::new(prepared, params)).await?;
        let mut rows = match answer.into_execution() {
            Execution::Done(tag) => {
                return writer.begin(&[]).map(|()| writer.end(&tag, &self.served.session.take_notices()));
            }
            Execution::Rows(rows) => rows,
        };
        writer.begin(rows.fields())?;
        while !writer.is_truncated() {
            let batch;
            (rows, batch) = self.served.host.run(rows.next_batch()).await?;
            let Some(batch) = batch else { break };
            writer.rows(&mut rows, &batch).await?;
        }
        writer.end(&rows.tag(), &self.served.session.take_notices());
        Ok(())
    }

    pub(super) async fn parameters(
        &mut self,
        prepared: &Arc<Prepared>,
        statement: &Statement,
    ) -> Result<Vec<Datum>> {
        match statement.params.count() {
            0 => return Ok(Vec::new()),
            count if count > prepared.param_count().max(u16::MAX.into()) => {
                let message = format!(
                    "the statement has {} parameters, and {count} values were given",
                    prepared.param_count()
                );
                return Err(Error::new(SqlState::UNDEFINED_PARAMETER, message));
            }
            _ => {}
        }
        // A statement that does not bind without its values may with them; else running it raises the error.
        let described = self.served.describe(prepared).await;
        let types = described.map(|it| it.parameters).unwrap_or_default();
        let types = types.into_iter().chain(std::iter::repeat(SqlType::Unknown));
        statement
            .params
            .values()
            .into_iter()
            .zip(types)
            .map(|(value, ty)| request::parameter(value, ty))
            .collect()
    }
}
