//! Connections of [`orrerydb`] to a server or a cluster, by URL. Start at [`Cluster`].
//!
//! It speaks PostgreSQL's protocol and reads two system views, so client and servers need not be of one release.
//!
//! - CLIENT1: a connection is one session on one node. It never moves, since its role, settings and locks would not.
//! - CLIENT2: a transaction runs again only if nothing of it can have been committed.
//! - CLIENT3: any node runs any statement, so a stale list of members or shards costs time and never changes an answer.
#![cfg(not(target_family = "wasm"))]
#![warn(missing_docs)]

mod cluster;
mod pool;
#[doc(hidden)]
pub mod protocol;
mod session;
mod topology;
mod values;

pub use cluster::{Cluster, ClusterOptions, Route};

#[cfg(doctest)]
#[doc = include_str!("../../../docs/clients/cluster-clients.md")]
struct Page;
