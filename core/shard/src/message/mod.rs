//! What nodes say to each other.
//!
//! Each request is a type that knows the type of its answer ([`Request`]). On the wire, requests are variants of
//! [`ShardRequest`] or [`MetadataRequest`], and answers are variants of [`Reply`]. The variants that release
//! 0.1.0 lacks are marked. They are sent only while [`crate::router::Router::members_are_upgraded`].

/// Declares the enum in which some requests travel, and ties each to the type of its answer.
macro_rules! requests {
    ($(#[$about:meta])* enum $all:ident { $($tag:literal = $request:ident -> $answer:ty,)+ }) => {
        $(#[$about])*
        #[derive(Clone, Debug)]
        pub(crate) enum $all {
            $($request { request: $request },)+
        }

        orrery_base::stored!(enum $all { $($tag = $request { request }),+ });

        $(impl $crate::message::Request for $request {
            type Encoded = $all;
            type Answer = $answer;

            fn encode(self) -> $all {
                $all::$request { request: self }
            }
        })+
    };
}

/// Declares a request that has no fields.
macro_rules! empty_request {
    ($(#[$about:meta])* $name:ident) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug)]
        pub(crate) struct $name;

        impl orrery_base::codec::Stored for $name {
            fn put(&self, _: &mut Vec<u8>) {}

            fn take(_: &mut &[u8]) -> Option<Self> {
                Some($name)
            }
        }
    };
}

mod metadata;
mod reply;
mod shard;

pub(crate) use metadata::*;
pub(crate) use reply::*;
pub(crate) use shard::*;

use crate::key::Owner;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::{Error, Result, stored};
use orrery_store::{Envelope, NodeNumber};
use std::collections::BTreeMap;

/// A request, with the type of its answer.
pub(crate) trait Request: Clone + Send + Sync {
    /// The enum in which the request travels.
    type Encoded;
    type Answer: Answer;

    fn encode(self) -> Self::Encoded;
}

/// A driver carries the message's [`Stored`] bytes.
#[derive(Clone, Debug)]
pub struct Message {
    pub(crate) from: NodeNumber,
    pub(crate) relay: Option<Relay>,
    pub(crate) body: Body,
}

stored!(Message { from, relay, body });

/// The way of a message that a third node passes on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Relay {
    pub through: NodeNumber,
    pub to: NodeNumber,
}

stored!(Relay { through, to });

impl Message {
    /// Whether the message is one of a shard's Raft group.
    pub fn is_replication(&self) -> bool {
        matches!(self.body, Body::Raft { .. } | Body::Quiet { .. })
    }

    /// Whether the message may be large, so that heartbeats must not wait behind it.
    pub fn is_bulk(&self) -> bool {
        match &self.body {
            Body::Raft { envelope, .. } => envelope.is_bulk(),
            Body::Call { call, .. } => matches!(call, Call::Shard { request, .. } if !request.is_small()),
            Body::Answer { reply, .. } => reply.byte_count() > shard::SMALL_BYTES_MAX,
            Body::Working { .. } | Body::Quiet { .. } | Body::MapChanged {} => false,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Body {
    Raft {
        shard: u64,
        envelope: Envelope,
    },
    Call {
        id: u64,
        call: Call,
    },
    Answer {
        id: u64,
        reply: Reply,
    },
    /// These calls are still being served, or their answers have so many bytes.
    Working {
        bytes: usize,
        ids: Vec<u64>,
    },
    /// One heartbeat for all idle shards that the sender leads.
    Quiet {
        shards: BTreeMap<u64, LogEnd>,
    },
    MapChanged {},
}

stored!(enum Body {
    1 = Raft { shard, envelope }, 2 = Call { id, call }, 3 = Answer { id, reply }, 4 = Working { ids, bytes },
    5 = Quiet { shards }, 6 = MapChanged {},
});

/// How far a replica's Raft log goes. A later end orders after an earlier one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogEnd {
    pub term: u64,
    pub index: u64,
}

stored!(LogEnd { term, index });

#[derive(Clone, Debug)]
pub(crate) enum Call {
    Shard {
        shard: u64,
        request: ShardRequest,
    },
    Metadata {
        request: MetadataRequest,
    },
    /// Asks whether a transaction of the callee still runs.
    IsRunning {
        owner: Owner,
    },
    /// Asks for the callee's part of the wait-for graph.
    Waits {},
    /// Asks for the earliest time that the callee's transactions may need.
    Oldest {},
    /// Asks which sessions run the callee's transactions. Release 0.1.0 lacks it.
    Sessions {},
    /// Asks for the locks that the callee keeps. Release 0.1.0 lacks it, and the calls after it.
    Locks {},
    /// See [`orrery_store::sharded::SqlService::answer_node`].
    Engine {
        request: Bytes,
    },
    /// Has the callee check the pages of its replicas.
    Check {},
}

stored!(enum Call {
    1 = Shard { shard, request }, 2 = Metadata { request }, 3 = IsRunning { owner }, 4 = Waits {}, 5 = Oldest {},
    6 = Sessions {}, 7 = Locks {}, 8 = Engine { request }, 9 = Check {},
});

impl Call {
    /// The size of the rows that the call carries.
    pub fn byte_count(&self) -> usize {
        match self {
            Call::Shard { request, .. } => request.byte_count(),
            _ => 0,
        }
    }
}

/// An edge of the wait-for graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WaitEdge {
    pub waiter: Owner,
    /// `None` stands for a wait that cannot be broken from here.
    pub request: Option<u64>,
    pub holder: Owner,
}

stored!(WaitEdge { waiter, request, holder });

/// Errors: XX001.
pub(crate) fn decoded<T: Stored>(bytes: &[u8]) -> Result<T> {
    T::from_bytes(bytes).ok_or_else(|| Error::corrupt("a record of a shard is damaged"))
}
