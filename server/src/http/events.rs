//! Change streams and live queries as server-sent events. The next events are read only when the client has taken the last ones.

use super::Visit;
use super::answer::{self, Chunk, Failure, Writer, gone};
use super::arguments::Arguments;
use super::request::{self, Statement, Work};
use super::routes::Route;
use super::sink::Sink;
use super::statements::{Caller, RequestSession};
use crate::auth::SECOND;
use crate::auth::protocol::Protocol;
use axum::extract::Request;
use axum::http::HeaderMap;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use orrery_base::time::Micros;
use orrery_base::{Result, SqlState};
use orrery_engine::subscription::{Events, Operation, StreamOptions, Subscription};
use orrery_engine::{Mailbox, TaskRunner};
use orrery_expr::functions::write_json;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use serde_json::json;
use std::future::poll_fn;
use tokio::sync::mpsc;

pub(super) const EVENT_STREAM: &str = "text/event-stream";
/// Keeps proxies from closing an idle stream, and finds clients that are gone and tokens that were revoked.
const HEARTBEAT: Micros = 10 * SECOND;

/// One client's subscription.
struct Feed {
    visit: Visit,
    headers: HeaderMap,
    request: RequestSession,
    work: Work,
    subscription: Subscription,
    is_live_query: bool,
    position: Option<String>,
    token_expires: Option<Micros>,
    chunks: mpsc::Sender<Chunk>,
}

/// An error before the first events is an ordinary response.
pub(super) async fn answer(route: &Route, visit: &Visit, request: Request) -> Result<Response, Failure> {
    let headers = request.headers().clone();
    let mut caller = Caller::new(visit, &headers).await?;
    let arguments = Arguments::read(route, &visit.server, request).await?;
    let work = arguments.work(Vec::new());
    let mut request = caller.enter(&work).await?;
    let subscription = subscribe(&mut request, &arguments, &headers).await?;
    let (chunks, rest) = mpsc::channel(1);
    let mut feed = Feed {
        visit: visit.clone(),
        is_live_query: arguments.get("sql").is_some(),
        position: subscription.start.clone(),
        token_expires: caller.bearer.grant.and_then(|it| it.expires),
        headers,
        request,
        work,
        subscription,
        chunks,
    };
    let first = feed.heartbeat() + &feed.read().await?;
    visit.server.platform.spawn(Box::pin(feed.run()));
    let headers = [(CONTENT_TYPE, EVENT_STREAM), (CACHE_CONTROL, "no-store")];
    Ok((headers, [("x-accel-buffering", "no")], answer::streamed(first, rest)).into_response())
}

/// It leaves the session admitted, for the first read.
async fn subscribe(
    request: &mut RequestSession,
    arguments: &Arguments,
    headers: &HeaderMap,
) -> Result<Subscription> {
    take_turn(request).await?;
    if let Some(sql) = arguments.get("sql") {
        let params =
            request::parse(&request.served.host.server, arguments.get("params").unwrap_or("[]").as_bytes())?;
        let prepared = request.served.session.prepare(sql)?;
        let params = request.parameters(&prepared, &Statement { sql: sql.to_owned(), params }).await?;
        return Ok(request.served.session.subscribe_to_query(&prepared, params));
    }
    // A client that reconnects repeats its first URL, so the header comes first.
    let last = headers.get("last-event-id").map(|it| it.to_str().map_err(request::malformed)).transpose()?;
    let options = StreamOptions {
        table: arguments.required("table").to_owned(),
        from: last.filter(|it| !it.is_empty()).or(arguments.get("from")).map(str::to_owned),
        snapshot: arguments.get("snapshot") == Some("true"),
        may_hold_locks: false,
    };
    request.served.host.run(request.served.session.subscribe(options)).await
}

/// Each read counts as a statement, for rate limits and admission.
async fn take_turn(RequestSession { served, .. }: &mut RequestSession) -> Result<()> {
    served.host.enforce_limits(served.host.now()).await?;
    served.admit("").await
}

impl Feed {
    async fn run(mut self) {
        let (mailbox, server, chunks) =
            (self.request.served.session.mailbox().clone(), self.visit.server.clone(), self.chunks.clone());
        let error = tokio::select! {
            biased;
            () = chunks.closed() => return,
            error = poll_fn(|context| mailbox.poll_end(context.waker())) => error,
            () = server.stopping() => Mailbox::shutdown(),
            Err(error) = self.send_all() => error,
        };
        // The session must not wait for a client that has stopped reading.
        drop(self);
        // The send fails only if the client has disconnected.
        drop(chunks.send(Ok(format!("event: error\ndata: {}\n", Failure::from(error).line()))).await);
    }

    async fn send_all(&mut self) -> Result<()> {
        loop {
            let now = self.request.served.host.now();
            let until = self.token_expires.unwrap_or(Micros::MAX).clamp(now + SECOND / 10, now + HEARTBEAT);
            while self.request.served.host.now() < until
                && self.request.served.host.run(self.subscription.wait(Some(until))).await?
            {
                match take_turn(&mut self.request).await {
                    // The refusal has waited already. The subscription falls behind, and loses nothing.
                    Err(error) if error.code() == SqlState::CONFIGURATION_LIMIT_EXCEEDED => continue,
                    turn => turn?,
                }
                let text = self.read().await?;
                if !text.is_empty() {
                    self.chunks.send(Ok(text)).await.map_err(|_| gone())?;
                }
            }
            self.visit.bearer(Protocol::Http, super::tokens::authorization(&self.headers, "bearer")).await?;
            // A node that is cut off from its cluster must not look like one where nothing changes.
            let client = &self.request.served.host;
            if client.server.cluster.is_some() {
                client.server.databases.catch_up(&client.database, client.max_staleness_ms).await?;
            }
            self.chunks.send(Ok(self.heartbeat())).await.map_err(|_| gone())?;
        }
    }

    /// Its id keeps the position of a quiet table from getting too old.
    fn heartbeat(&self) -> String {
        format!(": heartbeat\n{}\n", id_line(self.position.as_deref()))
    }

    /// Reads what is there, and gives up the session's turn.
    async fn read(&mut self) -> Result<String> {
        let client = &mut self.request.served.host;
        let begun = client.now();
        let events = client.run(self.subscription.next(Some(0))).await;
        let micros = client.now().saturating_sub(begun);
        client.limits.count_statement(micros, events.is_err());
        self.request.served.release();
        let session = &self.request.served.session;
        let Some(mut events) = events? else { return Ok(String::new()) };
        self.position = events.position.take().or(self.position.take());
        let (mut writer, format) = (Writer::new(&self.work, &self.chunks), session.format());
        writer.begin(&events.fields)?;
        let row = &mut |row: Option<usize>| {
            row.map_or(Ok("null".to_owned()), |it| {
                writer.single_row(&events.fields, format, &events.rows, it)
            })
        };
        let write = if self.is_live_query { update } else { changes };
        let byte_count = events.rows.columns.iter().map(|it| it.get_buffer_memory_size()).sum();
        session.off_thread(byte_count, || write(&events, row))
    }
}

type RowJson<'a> = &'a mut dyn FnMut(Option<usize>) -> Result<String>;

fn id_line(position: Option<&str>) -> String {
    position.map(|it| format!("id: {it}\n")).unwrap_or_default()
}

fn changes(events: &Events, row: RowJson<'_>) -> Result<String> {
    let mut text = String::new();
    for event in &events.events {
        let (operation, old, new, position) =
            (event.operation.name(), row(event.old)?, row(event.new)?, json!(event.position));
        text += &id_line(event.position.as_deref());
        text += &format!(
            r#"data: {{"operation":"{operation}","old":{old},"new":{new},"position":{position},"commit_time":"#
        );
        let time = event.commit_time.map_or(Datum::Null, |it| Datum::Timestamptz(it as i64));
        write_json(&mut text, &time, SqlType::Timestamptz, FormatSettings::default());
        text += "}\n\n";
    }
    Ok(text)
}

fn update(events: &Events, row: RowJson<'_>) -> Result<String> {
    let mut list = |operation| -> Result<String> {
        let all = events.events.iter().filter(|it| it.operation == operation);
        let all = all.map(|it| Ok(format!(r#"{{"index":{},"row":{}}}"#, it.index, row(it.old.or(it.new))?)));
        Ok(all.collect::<Result<Vec<_>>>()?.join(","))
    };
    let (removed, added) = (list(Operation::Delete)?, list(Operation::Insert)?);
    let is_first = events.events.first().is_some_and(|it| it.operation == Operation::Reset);
    let columns = json!(Vec::from_iter(
        events.fields.iter().map(|it| json!({ "name": it.name, "type": it.ty.name() }))
    ));
    Ok(format!(
        r#"data: {{"is_first":{is_first},"columns":{columns},"removed":[{removed}],"added":[{added}]}}"#
    ) + "\n\n")
}
