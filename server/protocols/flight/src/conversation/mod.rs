//! One session and its open calls. Calls interleave by their events, none of which waits for the client: so a result that nobody reads holds up
//! no other call.

mod actions;
mod ingest;
mod queries;
mod shard_endpoints;
mod suspension;
mod uploads;

pub use queries::conversation_of_ticket;
pub use shard_endpoints::Locations;
pub use suspension::Suspended;

use crate::grpc::Method;
use crate::protobuf::{Fields, Message};
use crate::{ResultTypes, advisor, reflection};
use orrery_base::{Error, Result, SqlState};
use orrery_engine::{Host, Prepared, TraceEvent};
use orrery_gateway::served::{ServedSession, unless};
use queries::Reply;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What happens to a call, in this order.
pub enum Event {
    /// A message of the request has arrived.
    Message(Vec<u8>),
    /// The request has ended in order, and the client can take a message. It is repeated until there is none.
    Pull,
    /// The call is over, for whatever reason.
    Close,
}

/// What a call's headers ask for.
#[derive(Clone, Copy, Default)]
pub struct CallOptions {
    pub result_types: ResultTypes,
    pub endpoints: Endpoints,
}

/// The header `endpoints`.
#[derive(Clone, Copy, Default)]
pub enum Endpoints {
    #[default]
    One,
    /// A query that only filters and projects a sharded table gets one for each shard.
    Shards,
    /// The same, but any other query does not run, and gets none.
    ShardsOnly,
}

pub struct Conversation<H> {
    /// Those of the call of the next event.
    pub options: CallOptions,
    pub locations: Locations,
    /// Its tickets have it, so that they can be redeemed over another connection.
    id: u64,
    /// Results by their ticket, until a call takes them.
    tickets: BTreeMap<u64, Reply>,
    /// Results by the call that streams them.
    replies: BTreeMap<u32, Reply>,
    statements: BTreeMap<u64, actions::Statement>,
    upload: Option<uploads::Upload>,
    transaction: Option<u64>,
    last_handle: u64,
    is_closed: bool,
    served: ServedSession<H>,
}

impl<H: Host> Conversation<H> {
    /// Handles count on from `random`, so that those of another session name nothing here. It is also the id.
    pub fn new(served: ServedSession<H>, random: u64) -> Self {
        Conversation {
            options: CallOptions::default(),
            locations: Box::new(|_| None),
            id: random,
            tickets: BTreeMap::new(),
            replies: BTreeMap::new(),
            statements: BTreeMap::new(),
            upload: None,
            transaction: None,
            last_handle: random >> 1,
            is_closed: false,
            served,
        }
    }

    /// Waits for the next event. Errors: why the session ends.
    pub async fn idle<T>(&mut self, event: impl Future<Output = T>) -> Result<T> {
        self.served.idle(event).await
    }

    /// Whether the client has closed the session.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Returns the call's next message, if the event gives one. An error ends the call.
    pub async fn step(&mut self, call: u32, method: Method, event: Event) -> Result<Option<Message>> {
        let outcome = unless(self.served.given_up(), self.handle(call, method, event)).await;
        if let Err(error) = &outcome {
            self.served.host.trace(TraceEvent::Failed(error));
        }
        // The protocol has no place for them.
        self.served.take_notices();
        if self.upload.is_none() && !self.tickets.values().chain(self.replies.values()).any(Reply::is_reading)
        {
            self.served.finish_request();
        }
        outcome
    }

    async fn handle(&mut self, call: u32, method: Method, event: Event) -> Result<Option<Message>> {
        let bytes = match (self.upload.take_if(|it| it.call == call), event) {
            (Some(upload), event) => return self.continue_upload(upload, event).await,
            (None, Event::Pull) => return self.pull(call).await,
            (None, Event::Close) => {
                self.replies.remove(&call).into_iter().for_each(|mut it| it.end(&mut self.served, None));
                return Ok(None);
            }
            (None, Event::Message(bytes)) => bytes,
        };
        let request = self.served.session.off_thread(bytes.len(), || Fields::new(&bytes))?;
        let reply = match method {
            Method::Handshake => return Ok(Some(Message::new())),
            Method::Reflection => return reflection::answer(request).map(Some),
            Method::GetFlightInfo => return self.flight_info(request).await.map(Some),
            Method::GetSchema => return self.schema(request).await.map(Some),
            Method::DoAction => return self.act(request).await,
            // Some clients follow an update's command with an empty stream.
            Method::DoPut if self.replies.contains_key(&call) => return Ok(None),
            Method::DoPut => return self.begin_upload(call, bytes).await,
            Method::DoGet => self.redeem(request).await?,
            Method::ListActions => Reply::of(actions::list()),
            Method::Advisor(place) => {
                self.make_way("").await?;
                Reply::of(advisor::LISTS[place].answer(&mut self.served, request).await?)
            }
        };
        self.replies.insert(call, reply);
        Ok(None)
    }

    /// Readies the session for a statement: it reads for one at a time, so the rest of each open result is spooled. Errors: 55006.
    async fn make_way(&mut self, text: &str) -> Result<()> {
        if self.upload.is_some() {
            return Err(Error::new(SqlState::OBJECT_IN_USE, "an upload is in progress in this session"));
        }
        for reply in self.tickets.values_mut().chain(self.replies.values_mut()) {
            reply.set_aside(&mut self.served).await;
        }
        self.served.finish_request();
        self.served.admit(text).await?;
        self.begin_block().await
    }

    /// Parses the statement of a command that has a text and a transaction id.
    async fn parse(&mut self, command: Fields<'_>) -> Result<Arc<Prepared>> {
        let text = command.text(1)?;
        self.check_transaction(command.bytes(2))?;
        self.make_way(text).await?;
        self.served.host.trace(TraceEvent::Text(text));
        let prepared = self.served.session.prepare(text)?;
        self.served.host.trace(TraceEvent::Parsed);
        if prepared.begins_block() || prepared.ends_block() {
            let error = Error::unsupported("beginning or ending a transaction in SQL");
            return Err(error.with_hint(
                "Turn the driver's autocommit off, or use the actions BeginTransaction and EndTransaction.",
            ));
        }
        Ok(prepared)
    }

    /// A session has one transaction at a time, and nothing runs beside it. Errors: 25000.
    fn check_transaction(&self, id: &[u8]) -> Result<()> {
        let message = match self.transaction {
            None if id.is_empty() => return Ok(()),
            Some(open) if open == handle_of(id) => return Ok(()),
            Some(_) if id.is_empty() => {
                "the session has an open transaction, and the request does not name it"
            }
            _ => "the session has no such transaction",
        };
        Err(Error::new(SqlState::INVALID_TRANSACTION_STATE, message))
    }

    fn new_handle(&mut self) -> u64 {
        self.last_handle += 1;
        self.last_handle
    }
}

/// Zero is no handle.
fn handle_of(bytes: &[u8]) -> u64 {
    bytes.try_into().map_or(0, u64::from_be_bytes)
}
