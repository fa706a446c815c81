//! MySQL's client/server protocol, text and prepared, over a session. Statements are read with MySQL's lexical rules, and then have the
//! grammar and the meaning of a [`Dialect`]. `docs/clients/protocols/mysql.md` is the manual.
//!
//! - MYSQL1: a string or a name ends where MySQL ends it, so what a client has escaped stays data.
//! - MYSQL2: an error undoes only its statement. A deadlock or a serialization failure undoes the transaction.
//! - MYSQL3: the memory for a packet grows with the bytes that have arrived. A malformed or oversized packet ends its connection.

mod connection;
mod dialect;
mod errors;
mod login;
mod packet;
mod parameters;
mod results;
mod sql;

pub use connection::{Lockers, serve};
pub use dialect::Dialect;

/// Clients choose their features by the number.
const VERSION: &str = concat!("8.0.36-Orrery-", env!("CARGO_PKG_VERSION"));
/// The same number as executable comments write it.
const VERSION_NUMBER: u32 = 80036;
/// `max_allowed_packet`
const PACKET_BYTES_MAX: usize = 64 << 20;
