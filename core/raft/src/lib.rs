//! Raft (Ongaro, "Consensus: Bridging Theory and Practice", 2014) as a pure state machine, with the message model of etcd's library,
//! whose traces it is held against.
//!
//! A [`Node`] is given messages, ticks and proposals. What follows from them comes out as a [`Ready`]: messages to send, one write for
//! the disk with the answers that wait for it, entries to apply, reads to answer. Writing and applying take as long as they take; the node
//! is told when they are done.
//!
//! It keeps a description of each entry since the last compaction. What an entry carries is its owner's ([`Payload`]), and may lie on a disk.

mod log;
mod membership;
mod message;
mod node;
mod progress;
mod quorum;

pub use membership::{Action, Change, ChangeError, Membership, Transition};
pub use message::{Body, Entry, EntryId, HardState, Index, Message, NodeId, Payload, Snapshot, Term};
pub use node::{Config, Node, Read, Ready, Receipt, Recovered, Refusal, Role, Write};
pub use progress::{Flow, Peers, Progress};
pub use quorum::Tally;
