//! The commit path. Its correctness depends on this order:
//!
//! 1. [`prepare`] seals and encodes the write set, and writes the chunks of a large one, without holding a
//!    lock.
//! 2. [`prepare`] takes the sequencer's lock, runs the final SSI check of a SERIALIZABLE transaction
//!    ([`conflict`]), assigns the commit timestamp and queues the commit. This is the *point of no return*.
//! 3. [`queue`] does group commit: the first waiter leads, and issues one write and one fsync of the
//!    write-ahead log (WAL) for everything that is queued. The batch belongs to the queue, so any waiter can
//!    finish it.
//! 4. [`install`] puts the write sets into the memtable in log order, publishes their timestamp, releases
//!    their locks and wakes their clients.
//!
//! Step 3 is that of the [`local_log`]. A cluster node has another [`commit_log`], and the same other steps.
//! [`verify`] checks the invariants of the sequencer.

mod access;
pub mod async_mutex;
pub mod commit_log;
pub mod conflict;
pub mod install;
pub mod local_log;
pub mod prepare;
pub mod queue;
pub mod schema;
pub mod slot;
pub mod tree_watch;
pub mod verify;
pub mod watch;

pub use access::{Access, AccessSet};
