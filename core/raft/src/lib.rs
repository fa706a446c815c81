//! Raft consensus as a pure state machine: leader election with pre-vote, log replication, membership changes
//! by joint consensus, leadership transfer, snapshots, and linearizable reads by read index or leader lease.
//!
//! Section numbers (§) in this crate refer to Ongaro's dissertation, "Consensus: Bridging Theory and
//! Practice" (2014). The messages follow etcd's Raft library, and the tests replay that library's traces.
//!
//! The owner feeds a [`Node`] with messages, ticks and proposals. The node does no I/O. It returns its work
//! as a [`Ready`]: messages to send, one disk write with the replies that must wait for it, entries to apply,
//! and reads to answer. The owner writes and applies asynchronously and reports when it is done.
//!
//! The node holds a small record of each entry since the last log compaction. The entry's data belongs to the
//! owner ([`Payload`]), which may keep it on disk.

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
