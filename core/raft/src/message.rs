//! Log entries, persistent state and the messages between nodes, with their encodings.

use crate::membership::{Change, Membership};
use orrery_base::stored;

/// Identifies a member of a group. A node that has lost its disk must rejoin under a new id (§3.8).
pub type NodeId = u64;
/// A Raft term: one election and the tenure of its leader, if it has one (§3.3).
pub type Term = u64;
/// A position in the log. The first entry has index 1.
pub type Index = u64;

/// The data of an entry. The default value is the no-op that a new leader appends.
pub trait Payload: Clone + Default {
    /// The size that counts against the limits on messages and on entries being applied.
    fn byte_count(&self) -> u64;
}

/// Identifies an entry and, by the Log Matching Property (§3.5), the whole log before it. The derived order
/// compares the term first and then the index, which is Raft's "up-to-date" order of logs (§3.6.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId {
    pub term: Term,
    pub index: Index,
}
stored!(EntryId { term, index });

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<P> {
    pub id: EntryId,
    /// A membership change. It takes effect when the entry is applied: see [`crate::Node::apply_change`].
    pub change: Option<Change>,
    pub payload: P,
}
stored!(Entry<P> { id, change, payload });

impl<P: Payload> Entry<P> {
    pub(crate) fn byte_count(&self) -> u64 {
        size_of::<EntryId>() as u64 + self.payload.byte_count()
    }
}

impl<P> Entry<P> {
    /// Returns a copy of the entry with another payload.
    pub fn with<Q>(&self, payload: Q) -> Entry<Q> {
        Entry { id: self.id, change: self.change.clone(), payload }
    }
}

/// The state that must survive a crash, apart from the log (§3.8). The stored commit index may lag, except in
/// the write that stores the last entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    pub term: Term,
    pub vote: Option<NodeId>,
    pub commit: Index,
}
stored!(HardState { term, vote, commit });

/// Describes a state machine that has applied the log up to `last` (§5.1). The owner transfers the contents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    pub last: EntryId,
    pub membership: Membership,
}
stored!(Snapshot { last, membership });

/// A message between two nodes. The network may lose, duplicate, delay and reorder messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message<P> {
    pub from: NodeId,
    pub to: NodeId,
    /// The sender's term. A pre-vote request or grant carries the term of the coming election, and a request
    /// that is forwarded to the leader carries 0.
    pub term: Term,
    pub body: Body<P>,
}
stored!(Message<P> { from, to, term, body });

/// The contents of a [`Message`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body<P> {
    /// Asks whether the receiver would grant its vote, without changing any node's term (§9.6). Request and
    /// reply both name the last entry that their sender knows to be committed.
    PreVote {
        last: EntryId,
        committed: EntryId,
    },
    PreVoteReply {
        is_granted: bool,
        committed: EntryId,
    },
    /// RequestVote (§3.4). `is_transfer` says that the leader asked for this election, so a live leader is no
    /// reason to refuse (§4.2.3).
    Vote {
        last: EntryId,
        is_transfer: bool,
    },
    VoteReply {
        is_granted: bool,
    },
    /// AppendEntries (§3.5).
    Append {
        previous: EntryId,
        entries: Vec<Entry<P>>,
        commit: Index,
    },
    /// The sender's log matches the leader's up to `index` and is durable that far.
    Appended {
        index: Index,
    },
    /// The sender does not have the leader's entry at `index`, and no entry after `hint` can match.
    Rejected {
        index: Index,
        hint: EntryId,
    },
    /// Heartbeats are numbered by round within a term. A reply confirms that the leader still led when the
    /// round began (§6.4).
    Heartbeat {
        commit: Index,
        round: u64,
    },
    HeartbeatReply {
        round: u64,
    },
    /// InstallSnapshot (§5.1).
    Snapshot {
        snapshot: Snapshot,
    },
    /// Tells the target of a leadership transfer to start an election at once (§3.10).
    TimeoutNow,
    /// Asks the leader to transfer its leadership.
    Transfer {
        to: NodeId,
    },
    /// Asks the leader to append an entry.
    Propose {
        change: Option<Change>,
        payload: P,
    },
    /// Asks the leader which index must be applied before a linearizable read (§6.4).
    ReadIndex {
        id: u64,
    },
    ReadIndexReply {
        id: u64,
        index: Index,
    },
}
stored!(enum Body<P> {
    1 = PreVote { last, committed },
    2 = PreVoteReply { is_granted, committed },
    3 = Vote { last, is_transfer },
    4 = VoteReply { is_granted },
    5 = Append { previous, entries, commit },
    6 = Appended { index },
    7 = Rejected { index, hint },
    8 = Heartbeat { commit, round },
    9 = HeartbeatReply { round },
    10 = Snapshot { snapshot },
    11 = TimeoutNow {},
    12 = Transfer { to },
    13 = Propose { change, payload },
    14 = ReadIndex { id },
    15 = ReadIndexReply { id, index },
});

impl<P> Body<P> {
    /// Whether the message makes a promise that must be on the sender's disk before it is sent (RAFT1).
    pub(crate) fn waits_for_disk(&self) -> bool {
        use Body::*;
        matches!(self, PreVoteReply { .. } | VoteReply { .. } | Appended { .. } | Rejected { .. })
    }

    pub(crate) fn is_answer(&self) -> bool {
        self.waits_for_disk() || matches!(self, Body::HeartbeatReply { .. })
    }

    /// Whether only a leader sends it.
    pub(crate) fn is_from_leader(&self) -> bool {
        matches!(self, Body::Append { .. } | Body::Heartbeat { .. } | Body::Snapshot { .. })
    }
}

impl<P> Message<P> {
    /// Converts the payloads of the message.
    pub fn map<Q>(self, mut of: impl FnMut(P) -> Q) -> Message<Q> {
        use Body::*;
        let body = match self.body {
            Append { previous, entries, commit } => {
                let entry = |it: Entry<P>| Entry { id: it.id, change: it.change, payload: of(it.payload) };
                Append { previous, entries: entries.into_iter().map(entry).collect(), commit }
            }
            Propose { change, payload } => Propose { change, payload: of(payload) },
            PreVote { last, committed } => PreVote { last, committed },
            PreVoteReply { is_granted, committed } => PreVoteReply { is_granted, committed },
            Vote { last, is_transfer } => Vote { last, is_transfer },
            VoteReply { is_granted } => VoteReply { is_granted },
            Appended { index } => Appended { index },
            Rejected { index, hint } => Rejected { index, hint },
            Heartbeat { commit, round } => Heartbeat { commit, round },
            HeartbeatReply { round } => HeartbeatReply { round },
            Snapshot { snapshot } => Snapshot { snapshot },
            TimeoutNow => TimeoutNow,
            Transfer { to } => Transfer { to },
            ReadIndex { id } => ReadIndex { id },
            ReadIndexReply { id, index } => ReadIndexReply { id, index },
        };
        Message { from: self.from, to: self.to, term: self.term, body }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, Transition};
    use orrery_base::codec::{Bytes, Stored};

    /// Nodes of two releases read each other.
    #[test]
    fn golden_append() {
        let change = Change { transition: Transition::Joint, actions: vec![(Action::AddLearner, 9)] };
        let id = EntryId { term: 3, index: 130 };
        let entries = vec![Entry { id, change: Some(change), payload: Bytes([0xff].into()) }];
        let body = Body::Append { previous: EntryId { term: 2, index: 129 }, entries, commit: 7 };
        let message = Message { from: 1, to: 2, term: 3, body };
        let bytes = [1, 2, 3, 5, 2, 0x81, 1, 1, 3, 0x82, 1, 1, 1, 1, 1, 9, 1, 0xff, 7];
        assert_eq!(message.to_bytes(), bytes);
        assert_eq!(Message::from_bytes(&bytes), Some(message));
    }
}
