//! Arrow Flight SQL, the advisor service and gRPC reflection, over a session. The server speaks HTTP/2 and checks credentials; this crate
//! gets the messages of each call, and makes its answers. `docs/clients/protocols/flight.md` is the manual.
//!
//! - FLIGHT1: a statement runs at `GetFlightInfo`, once, whether or not its ticket is redeemed. Only a query that is read shard by
//!   shard runs at each `DoGet`.
//! - FLIGHT2: an upload is atomic, and commits only after its stream has ended in order.
//! - FLIGHT3: a batch is made when the one before it was sent. Memory for input is bounded by the bytes that have arrived, and a constant.
//! - FLIGHT4: no value is rounded to fit a type of Arrow.

mod advisor;
mod conversation;
pub mod grpc;
mod ipc_in;
pub mod ipc_out;
mod metadata;
pub mod protobuf;
mod reflection;
mod result_types;

pub use conversation::{CallOptions, Conversation, Endpoints, Event, Suspended, conversation_of_ticket};
pub use result_types::ResultTypes;

use orrery_base::{Error, SqlState};

/// 08P01
fn malformed(what: impl std::fmt::Display) -> Error {
    Error::new(SqlState::PROTOCOL_VIOLATION, what.to_string())
}

/// For Arrow's refusal of something that was built here.
fn internal(error: arrow_schema::ArrowError) -> Error {
    Error::internal(error.to_string())
}
