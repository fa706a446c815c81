//! One endpoint for each shard, for engines that read a table in parallel.
//!
//! Their tickets name a query, a time and a part, and nothing of a session. So any node redeems them, as often as a client asks, with
//! the privileges of that client.

use super::Conversation;
use super::queries::Reply;
use crate::ipc_out::{schema_bytes, schema_message};
use crate::protobuf::{Fields, Message};
use crate::{ResultTypes, malformed};
use orrery_base::Result;
use orrery_engine::{Answer, Host, Prepared, Request};
use std::sync::Arc;

/// No ticket of a session begins so, since its handle is below 2⁶³ and a little.
const TICKET_PREFIX: &[u8] = b"\xffshard";
/// The fields of what follows.
const QUERY: u64 = 1;
const MICROS: u64 = 2;
const PART: u64 = 3;
/// Tells a client that the node which it has asked will do too.
const SAME_CONNECTION: &str = "arrow-flight-reuse-connection://?";

/// Gives the URI of a node's Flight port, if that is known.
pub type Locations = Box<dyn Fn(u16) -> Option<String> + Send + Sync>;

pub(super) fn is_shard_ticket(ticket: &[u8]) -> bool {
    ticket.starts_with(TICKET_PREFIX)
}

impl<H: Host> Conversation<H> {
    /// Returns the `FlightInfo`, or `None` if the query must be read whole.
    pub(super) async fn shard_endpoints(
        &mut self,
        prepared: &Arc<Prepared>,
        descriptor: &[u8],
    ) -> Result<Option<Message>> {
        // On a follower, the session's transaction or its temporary tables may be with the leader.
        if self.served.has_unmovable_state() {
            return Ok(None);
        }
        let dividing = self.served.session.divide_by_shards(prepared.clone());
        let Some(parts) = self.served.host.run(dividing).await? else { return Ok(None) };
        let described = self.served.session.describe_statement(prepared);
        let fields = self.served.host.run(described).await?.fields.unwrap_or_default();
        let mut info =
            Message::new().bytes(1, schema_bytes(&crate::ipc_out::schema_of(&fields))?).bytes(2, descriptor);
        for (number, node) in (0..).zip(parts.nodes) {
            let named = Message::new()
                .bytes(QUERY, prepared.text())
                .integer(MICROS, parts.micros as i64)
                .integer(PART, number);
            let mut endpoint =
                Message::new().bytes(1, Message::new().bytes(1, [TICKET_PREFIX, named.as_ref()].concat()));
            if let Some(uri) = (self.locations)(node) {
                for uri in [&uri, SAME_CONNECTION] {
                    endpoint = endpoint.bytes(2, Message::new().bytes(1, uri));
                }
            }
            info = info.bytes(3, endpoint);
        }
        Ok(Some(info.integer(4, -1).integer(5, -1)))
    }

    /// Errors: 72000 once the shards no longer have the time; those of the query.
    pub(super) async fn redeem_shard_ticket(&mut self, ticket: &[u8]) -> Result<Reply> {
        let named = Fields::new(&ticket[TICKET_PREFIX.len()..])?;
        let text = named.text(QUERY)?;
        let number = named.integer(PART).try_into().map_err(|_| malformed("the ticket names no part"))?;
        self.make_way(text).await?;
        let part = Arc::new(self.served.session.prepare(text)?.part_as_of(named.integer(MICROS), number)?);
        let begun = self.served.host.now();
        let execution =
            self.served.execute_here(Request::new(&part, Vec::new())).await.map(Answer::into_execution);
        // All parts must have one schema, so no type may depend on the values.
        let (schema, mut reply) = self.reply_of(part, begun, execution, ResultTypes::Text).await?;
        reply.ready.push_front(schema_message(&schema));
        Ok(reply)
    }
}
