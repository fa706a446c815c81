//! Shards: the rows of sharded tables in many Raft groups, with transactions across them (docs/operating/sharding.md).
//!
//! Each shard is a replicated store. The database's own store, the *home*, has the shard map and is the timestamp oracle. A [`Node`] is what one
//! process runs for one database, and its [`Host`] gives it tasks, files and a network. From the bottom up:
//!
//! | module | job |
//! |---|---|
//! | `key`, `map`, `message` | what nodes store and say |
//! | `paths`, `router` | calls to the leaders of shards and of the home, with retries |
//! | `leader` | one shard on its leader: versions, locks, prepares, splits and merges |
//! | `txn` | the coordinator of a transaction, and its leases on a follower of the home |
//! | `export` | reads all shards for continuous backup |
//! | `controller` | on the home's leader: the map, the balancer, leases, garbage collection |
//! | `node` | starts replicas, dispatches messages, finds deadlocks |
//!
//! - SHARD1: a transaction has one verdict: the first that its *anchor*, one of its shards or the home, logs.
//! - SHARD2: its commit time is at or after the time of each of its prepares, and after every time at which its keys were read.
//! - SHARD3: a read waits for the writes that are prepared at or before its time.
//! - SHARD4: a transaction commits only if it has held each of its locks without a break.
//! - SHARD5: at most one shard serves a position. Each request names its positions, so an outdated map only costs a retry.
//! - SHARD6: every request may be lost, repeated or late.
//! - SHARD7: before the home's leader ends a lease, it closes the latest time at which the lease's users can commit.
//! - SHARD8: a shard's leader answers reads up to a *read lease* after a time that it knew when it last confirmed its term. The next leader commits
//!   only after that. Both are times of the oracle, so a stopped process or a wrong clock breaks nothing.

mod controller;
mod export;
mod host;
mod key;
mod leader;
mod map;
mod message;
mod node;
mod paths;
mod router;
mod txn;
mod wait;

pub use host::{HOME, Host, NodeConfig, Policy, Volume};
pub use key::Key;
pub use leader::stopped::{PreparedRow, SalvagedRow, StoppedReplica};
pub use message::Message;
pub use node::Node;
pub use txn::Coordinator;
