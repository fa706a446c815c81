//! PostgreSQL's frontend/backend protocol, versions 3.0 and 3.2, over a session of the engine. It has no socket, clock or runtime: bytes
//! come and go through a [`Transport`], and a [`Host`] runs the engine's tasks.
//!
//! Life of a connection: [`startup::opening`] (again after TLS) → [`scram::authenticate`] → [`Backend::serve`]. Who may come in, and to
//! which database, is the server's affair.
//!
//! - W1: answers gather in one buffer, which is sent at Sync and Flush, before a wait for the client, and from 64 KiB on. So a prepared
//!   read costs one write, and a client that does not read holds that buffer and one batch of rows.
//! - W2: memory for a message grows as its bytes arrive, never by the length that it claims.
//! - W3: a message that cannot be taken apart ends its connection; any other error ends the statement.

pub mod attach;
mod backend;
mod channel;
mod frontend;
mod output;
pub mod scram;
pub mod startup;

pub use backend::{Backend, CancelKey, Host};
pub use channel::{Channel, Transport};

use orrery_base::{Error, SqlState};

/// 08P01
fn violation(message: impl Into<String>) -> Error {
    Error::new(SqlState::PROTOCOL_VIOLATION, message)
}
