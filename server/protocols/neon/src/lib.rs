//! The two transports of Neon's serverless driver, without I/O: [`websocket`] carries PostgreSQL's protocol, and the rest is `POST /sql`.
//! `docs/clients/protocols/neon.md` describes them for users.

mod json_list;
mod request;
mod results;
pub mod websocket;

pub use json_list::JsonList;
pub use request::{ConnectionString, Query, Request};
pub use results::{Encoder, Shape, error_json};

use orrery_base::{Error, SqlState};

/// 08P01
fn malformed(why: impl std::fmt::Display) -> Error {
    Error::new(SqlState::PROTOCOL_VIOLATION, format!("invalid request: {why}"))
}
