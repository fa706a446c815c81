//! PostgreSQL's frontend/backend protocol, versions 3.0 and 3.2, over a session of the engine. It has no
//! socket, clock or runtime: bytes pass through a [`Transport`], and a [`orrery_engine::Host`] runs the
//! engine's tasks.
//!
//! A connection goes through [`startup::opening`] (again after TLS), [`scram::authenticate`] and
//! [`Backend::serve`]. The server decides who may connect to which database.
//!
//! - WIRE1: responses collect in one buffer, which is sent at Sync and Flush, before waiting for the client,
//!   and once it holds 64 KiB. So a prepared read costs one write, and a client that does not read pins only
//!   that buffer and one batch of rows.
//! - WIRE2: the memory for a message grows with the bytes that have arrived, never with a length that it
//!   claims.
//! - WIRE3: a malformed message ends its connection; any other error ends only the statement.

pub mod attach;
mod backend;
mod channel;
pub mod frontend;
#[cfg(test)]
mod message_tests;
mod output;
pub mod scram;
pub mod served;
pub mod startup;
#[cfg(test)]
mod testing;

pub use backend::{Backend, CancelKey, Router, Upstream, take_message};
pub use channel::{Channel, Transport};

use orrery_base::{Error, SqlState};

/// 08P01
fn violation(message: impl Into<String>) -> Error {
    Error::new(SqlState::PROTOCOL_VIOLATION, message)
}

/// 0A000
fn physical_replication() -> Error {
    Error::unsupported("physical replication")
        .with_hint("Connect with replication=database, and use a logical slot.")
}
