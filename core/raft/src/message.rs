//! What nodes keep and say to each other, and its bytes.

use crate::membership::{Change, Membership};
use orrery_base::stored;

/// A member of a group. One that has lost what it had written comes back under another.
pub type NodeId = u64;
/// The time of one election and its leader.
pub type Term = u64;
/// A place in the log, from 1.
pub type Index = u64;

/// What an entry carries. The default is nothing: a new leader's first entry.
pub trait Payload: Clone + Default {
    /// What it counts for in messages and in what is applied at once.
    fn byte_count(&self) -> u64;
}

/// Names an entry and the whole log before it. Of two logs, that with the greater last one is the more up to date.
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
    /// It takes effect when it is applied: see [`crate::Node::apply_change`].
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
    /// The same, carrying something else.
    pub fn with<Q>(&self, payload: Q) -> Entry<Q> {
        Entry { id: self.id, change: self.change.clone(), payload }
    }
}

/// What must outlive a crash beside the log. The commit index may lag, but for that of the write that brought the last entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    pub term: Term,
    pub vote: Option<NodeId>,
    pub commit: Index,
}
stored!(HardState { term, vote, commit });

/// Stands for a state machine that has applied the log up to an entry. Its owner ships the contents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    pub last: EntryId,
    pub membership: Membership,
}
stored!(Snapshot { last, membership });

/// Messages may be lost, doubled, delayed and reordered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message<P> {
    pub from: NodeId,
    pub to: NodeId,
    /// The sender's; of pre-votes that are asked for or granted, the term to come; 0 for what is passed on to a leader.
    pub term: Term,
    pub body: Body<P>,
}
stored!(Message<P> { from, to, term, body });

/// See [`Message`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body<P> {
    /// Would you vote for me? Nobody's term changes by it. Question and answer name the last entry that the sender knows to be committed.
    PreVote {
        last: EntryId,
        committed: EntryId,
    },
    PreVoteReply {
        is_granted: bool,
        committed: EntryId,
    },
    /// `is_transfer`: the leader has asked for this election, so that it is alive is no reason to refuse.
    Vote {
        last: EntryId,
        is_transfer: bool,
    },
    VoteReply {
        is_granted: bool,
    },
    Append {
        previous: EntryId,
        entries: Vec<Entry<P>>,
        commit: Index,
    },
    /// The log is the leader's up to there, durably.
    Appended {
        index: Index,
    },
    /// The entry at `index` is not the leader's, and none behind `hint` can be.
    Rejected {
        index: Index,
        hint: EntryId,
    },
    /// Rounds count up in a term. An answer says that the sender still led when the round began.
    Heartbeat {
        commit: Index,
        round: u64,
    },
    HeartbeatReply {
        round: u64,
    },
    Snapshot {
        snapshot: Snapshot,
    },
    /// Campaign at once.
    TimeoutNow,
    /// To the leader: hand over.
    Transfer {
        to: NodeId,
    },
    /// To the leader: append this.
    Propose {
        change: Option<Change>,
        payload: P,
    },
    /// To the leader: what must be applied for a read to see all that is committed?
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
    /// Whether it promises something that must be on the sender's disk first.
    pub(crate) fn waits_for_disk(&self) -> bool {
        use Body::*;
        matches!(self, PreVoteReply { .. } | VoteReply { .. } | Appended { .. } | Rejected { .. })
    }

    pub(crate) fn is_answer(&self) -> bool {
        self.waits_for_disk() || matches!(self, Body::HeartbeatReply { .. })
    }

    /// Whether only a leader sends it.
    pub(crate) fn is_of_leader(&self) -> bool {
        matches!(self, Body::Append { .. } | Body::Heartbeat { .. } | Body::Snapshot { .. })
    }
}

impl<P> Message<P> {
    /// The same, with other payloads.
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
