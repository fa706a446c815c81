//! The Redis protocol (RESP 2 and 3) over the tables of `schema.sql`. It has no socket, clock or runtime.
//!
//! - REDIS1: writes pass through one queue. The connection at its front runs all queued commands of clients with its own credentials in
//!   one SERIALIZABLE transaction. So writers never conflict with each other, and even writes to one key share a sync.
//! - REDIS2: no reply, message or wake-up leaves a transaction before its commit.
//! - REDIS3: a command raises its own errors before its first write. Any other error rolls the transaction back, and its commands run
//!   again one by one, so that only the cause fails.
//! - REDIS4: reads use a snapshot, outside the queue. One that meets an expired key joins the queue, because a running transaction may
//!   have extended that key's life. So does one that needs the counts of a large sorted set.
//! - REDIS5: an error reply, other than a script's own, means that nothing was changed. If the outcome of a commit is unknown,
//!   the connection is closed.

mod args;
mod commands;
mod connection;
mod counts;
mod fault;
mod glob;
mod hub;
mod keyspace;
mod limits;
mod lua;
mod reply;
mod request;
mod sql;
mod transaction;

pub use connection::moving::resume;
pub use connection::serve;
pub use hub::Hub;

type Bytes = std::sync::Arc<[u8]>;
/// A key with the number of its logical database.
type DbKey = (i64, Bytes);
