//! `GetFlightInfo`, which runs a statement (FLIGHT1); `DoGet`, which streams its result (FLIGHT3); and `GetSchema`.

use super::shard_endpoints::is_shard_ticket;
use super::{Conversation, Endpoints, handle_of};
use crate::ipc_out::{batch_messages, record_batch, schema_bytes, schema_message, schema_of};
use crate::protobuf::{Fields, Message};
use crate::result_types::Survey;
use crate::{ResultTypes, metadata};
use arrow_schema::SchemaRef;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Execution, Host, Prepared, Rows};
use orrery_gateway::served::ServedSession;
use orrery_types::datum::Datum;
use std::collections::VecDeque;
use std::sync::Arc;

/// Beyond so many unredeemed tickets, the oldest expires.
const TICKET_COUNT_MAX: usize = 32;
/// How much of a result is encoded before its ticket is given out.
const AHEAD_BYTES: usize = 256 << 10;
/// The field `cmd` of `FlightDescriptor`.
pub(super) const COMMAND: u64 = 2;

/// A result, as far as it was not sent.
#[derive(Default)]
pub(super) struct Reply {
    pub(super) ready: VecDeque<Message>,
    /// What follows those messages.
    rest: Option<Result<Rows>>,
    /// Of those rows.
    schema: Option<SchemaRef>,
    /// The statement and its start, until its end is reported.
    running: Option<(Arc<Prepared>, u64)>,
}

impl Reply {
    pub(super) fn of(messages: Vec<Message>) -> Reply {
        Reply { ready: messages.into(), ..Reply::default() }
    }

    pub(super) fn is_reading(&self) -> bool {
        matches!(&self.rest, Some(Ok(rows)) if rows.is_reading())
    }

    pub(super) async fn set_aside(&mut self, served: &mut ServedSession<impl Host>) {
        if self.is_reading()
            && let Some(Ok(rows)) = self.rest.take()
        {
            self.rest = Some(served.host.run(served.session.set_aside(rows)).await);
        }
    }

    pub(super) fn end(&mut self, served: &mut ServedSession<impl Host>, error: Option<&Error>) {
        self.rest = None;
        if let Some((prepared, begun)) = self.running.take() {
            served.observe(&prepared, begun, error);
        }
    }

    /// Encodes the next batch, and returns its size in bytes.
    async fn advance(&mut self, served: &mut ServedSession<impl Host>) -> Result<usize> {
        let Some((rest, schema)) = self.rest.take().zip(self.schema.as_ref()) else { return Ok(0) };
        let next = async {
            let (rows, Some(batch)) = served.host.run(rest?.next_batch()).await? else { return Ok(None) };
            Ok(Some((batch_messages(&record_batch(&batch, rows.fields(), schema)?)?, rows)))
        };
        match next.await {
            Ok(Some((messages, rows))) => {
                let byte_count = messages.iter().map(|it| it.0.len()).sum();
                self.ready.extend(messages);
                self.rest = Some(Ok(rows));
                Ok(byte_count)
            }
            last => {
                self.end(served, last.as_ref().err());
                last.map(|_| 0)
            }
        }
    }
}

impl<H: Host> Conversation<H> {
    pub(super) async fn flight_info(&mut self, descriptor: Fields<'_>) -> Result<Message> {
        let (schema, mut reply) = match descriptor.unpack(COMMAND)? {
            ("CommandStatementQuery", command) => {
                let prepared = self.parse(command).await?;
                if let Some(info) = self.divided(&prepared, descriptor).await? {
                    return Ok(info);
                }
                self.start(prepared, Vec::new()).await?
            }
            ("CommandPreparedStatementQuery", command) => {
                let (prepared, params) =
                    self.statement(command.bytes(1)).map(|it| (it.prepared.clone(), it.params.clone()))?;
                self.make_way(prepared.text()).await?;
                if params.is_empty()
                    && let Some(info) = self.divided(&prepared, descriptor).await?
                {
                    return Ok(info);
                }
                self.start(prepared, params).await?
            }
            (name, command) => {
                self.make_way("").await?;
                let batch = metadata::answer(&mut self.served, name, command).await?;
                (batch.schema(), Reply::of(batch_messages(&batch)?))
            }
        };
        reply.ready.push_front(schema_message(&schema));
        if self.tickets.len() == TICKET_COUNT_MAX {
            self.tickets.pop_first().into_iter().for_each(|mut it| it.1.end(&mut self.served, None));
        }
        let ticket = self.new_handle();
        self.tickets.insert(ticket, reply);
        let endpoint = Message::new()
            .bytes(1, Message::new().bytes(1, [ticket, self.id].map(u64::to_be_bytes).as_flattened()));
        // The counts of rows and bytes are not known.
        Ok(Message::new()
            .bytes(1, schema_bytes(&schema)?)
            .bytes(2, descriptor.0)
            .bytes(3, endpoint)
            .integer(4, -1)
            .integer(5, -1))
    }

    async fn divided(
        &mut self,
        prepared: &Arc<Prepared>,
        Fields(descriptor): Fields<'_>,
    ) -> Result<Option<Message>> {
        match self.options.endpoints {
            Endpoints::One => Ok(None),
            Endpoints::Shards => Box::pin(self.shard_endpoints(prepared, descriptor)).await,
            Endpoints::ShardsOnly => {
                let info = Box::pin(self.shard_endpoints(prepared, descriptor)).await?;
                Ok(info.or_else(|| Some(Message::new().bytes(2, descriptor).integer(4, -1).integer(5, -1))))
            }
        }
    }

    pub(super) async fn schema(&mut self, descriptor: Fields<'_>) -> Result<Message> {
        self.make_way("").await?;
        let prepared = match descriptor.unpack(COMMAND)? {
            ("CommandStatementQuery", command) => self.parse(command).await?,
            ("CommandPreparedStatementQuery", command) => self.statement(command.bytes(1))?.prepared.clone(),
            (name, command) => {
                let batch = metadata::answer(&mut self.served, name, command).await?;
                return Ok(Message::new().bytes(1, schema_bytes(batch.schema_ref())?));
            }
        };
        Ok(Message::new().bytes(1, self.describe(prepared).await?.0))
    }

    /// Errors: 34000.
    pub(super) async fn redeem(&mut self, ticket: Fields<'_>) -> Result<Reply> {
        if is_shard_ticket(ticket.bytes(1)) {
            return Box::pin(self.redeem_shard_ticket(ticket.bytes(1))).await;
        }
        let unknown = || {
            Error::new(
                SqlState::INVALID_CURSOR_NAME,
                "the ticket was used, has expired, or is of another user",
            )
        };
        self.tickets
            .remove(&handle_of(ticket.bytes(1).get(..size_of::<u64>()).unwrap_or_default()))
            .ok_or_else(unknown)
    }

    pub(super) async fn pull(&mut self, call: u32) -> Result<Option<Message>> {
        let Some(reply) = self.replies.get_mut(&call) else { return Ok(None) };
        if reply.ready.is_empty() {
            reply.advance(&mut self.served).await?;
        }
        Ok(reply.ready.pop_front())
    }

    async fn start(&mut self, prepared: Arc<Prepared>, params: Vec<Datum>) -> Result<(SchemaRef, Reply)> {
        // It commits only once its first rows are known to fit Arrow's types.
        let is_atomic = prepared.command().is_some() && prepared.may_write();
        if !is_atomic {
            return self.open(prepared, params).await;
        }
        self.served.session.begin_implicit_block(self.served.host.now());
        let outcome = self.open(prepared, params).await;
        self.settle(outcome).await
    }

    async fn open(&mut self, prepared: Arc<Prepared>, params: Vec<Datum>) -> Result<(SchemaRef, Reply)> {
        let begun = self.served.host.now();
        let execution = self.served.execute(&prepared, params).await;
        self.reply_of(prepared, begun, execution, self.options.result_types).await
    }

    pub(super) async fn reply_of(
        &mut self,
        prepared: Arc<Prepared>,
        begun: u64,
        execution: Result<Execution>,
        types: ResultTypes,
    ) -> Result<(SchemaRef, Reply)> {
        let served = &mut self.served;
        let rows = match execution {
            Ok(Execution::Rows(rows)) => rows,
            done => {
                served.observe(&prepared, begun, done.as_ref().err());
                return done.map(|_| (schema_of(&[]), Reply::default()));
            }
        };
        let may_write = prepared.may_write();
        let surveyed = survey(served, rows, types).await;
        let (schema, rows) = surveyed.inspect_err(|error| served.observe(&prepared, begun, Some(error)))?;
        let mut reply = Reply {
            ready: VecDeque::new(),
            rest: Some(Ok(rows)),
            schema: Some(schema.clone()),
            running: Some((prepared, begun)),
        };
        // A small result is finished here, so that its errors come with the statement and its ticket holds nothing open.
        let mut byte_count = reply.advance(served).await?;
        while reply.rest.is_some() && byte_count < AHEAD_BYTES {
            byte_count += reply.advance(served).await?;
        }
        if may_write {
            reply.set_aside(served).await;
        }
        Ok((schema, reply))
    }
}

/// The conversation that has made the ticket in a request of `DoGet`.
pub fn conversation_of_ticket(request: &[u8]) -> Option<u64> {
    let ticket = Some(Fields::new(request).ok()?.bytes(1)).filter(|ticket| !is_shard_ticket(ticket))?;
    let id = ticket.get(size_of::<u64>()..)?;
    id.try_into().ok().map(u64::from_be_bytes)
}

/// Chooses a result's schema. Where that depends on the values, the query runs to its end, and its rows are spooled.
async fn survey(
    served: &mut ServedSession<impl Host>,
    rows: Rows,
    types: ResultTypes,
) -> Result<(SchemaRef, Rows)> {
    let fields = rows.fields().to_vec();
    let mut survey = Survey::new(&fields, types);
    if !survey.needs_rows() {
        return Ok((survey.schema(), rows));
    }
    let rows = served.host.run(served.session.set_aside(rows)).await?;
    let mut preview = rows.preview().ok_or_else(|| Error::internal("rows that were set aside still read"))?;
    while let (rest, Some(batch)) = served.host.run(preview.next_batch()).await? {
        survey.observe(&batch)?;
        preview = rest;
    }
    Ok((survey.schema(), rows))
}
