//! Shards: the rows of sharded tables in many Raft groups, with transactions across them.
//!
//! docs/internals/shard-protocol.md describes the protocol, its crash points and what a transaction costs.
//! The database's own store is the *metadata group*. It has the shard map, and its leader is the timestamp
//! oracle. A [`Node`] is what one process runs for one database, and its [`Host`] gives it tasks, files and a
//! network. From the bottom up:
//!
//! | module | job |
//! |---|---|
//! | `key`, `map`, `message` | what nodes store and say |
//! | `journal` | the one log and group commit that the replicas of a node share |
//! | `paths`, `router`, `timestamps` | calls to the leaders of shards and of the metadata group |
//! | `leader` | one shard on its leader: versions, locks, prepares, splits and merges |
//! | `txn` | the coordinator of a transaction, and its leases on a follower of the metadata group |
//! | `export` | reads all shards for continuous backup |
//! | `controller` | on the metadata leader: the oracle, the map, the balancer, leases, garbage collection |
//! | `node` | starts replicas, dispatches messages, finds deadlocks |
//!
//! - SHARD1: a transaction has one commit decision: the first that its *primary participant* logs. That is one
//!   of its shards, or the metadata group.
//! - SHARD2: its commit time is at or after the time of each of its prepares, and after every time at which its
//!   keys were read.
//! - SHARD3: a read waits for the writes that are prepared at or before its time.
//! - SHARD4: a transaction commits only if it has held each of its locks without a break.
//! - SHARD5: at most one shard serves a position. Each request names its positions, so an outdated map only
//!   costs a retry.
//! - SHARD6: every request may be lost, repeated or late.
//! - SHARD7: before the metadata leader ends a lease, it closes the latest time at which the lease's users can
//!   commit.
//! - SHARD8: a shard's leader answers reads only up to the end of its *read lease*, and the next leader commits
//!   only after that. Both are times of the oracle, so a stopped process or a wrong clock breaks nothing.
//! - SHARD9: a shard that has the staged writes of a large transaction gives no positions away.
//! - SHARD10: a node uses a timestamp only if its map has all replacements of lost shards before that time. A lost
//!   shard's group may come back with its majority, and nothing else keeps transactions from it.

mod controller;
mod export;
mod host;
mod journal;
mod key;
mod leader;
mod map;
mod message;
mod node;
mod paths;
mod router;
mod timestamps;
mod txn;
mod wait;

pub use host::{DiskSpace, Host, JOURNAL, METADATA, NodeConfig, Policy, Volume};
pub use journal::{JournalContents, JournaledWrite};
pub use key::Key;
pub use leader::stopped::{PreparedRow, SalvagedRow, StoppedReplica};
pub use message::Message;
pub use node::Node;
pub use txn::{Committed, Coordinator, LockOptions, ScanOptions};
