//! The messages between the nodes of a cluster. The driver carries the bytes. It may lose, duplicate and
//! reorder messages, but it must authenticate them.

use super::fetch::Range;
use super::group::{Applied, NodeNumber, number_of};
use super::health::{Report, Roster};
use super::log_hash::LogHash;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::stored;
use orrery_raft::{Body, NodeId, Term};

/// A message with its addressing.
#[derive(Clone, Debug)]
pub struct Envelope {
    /// The cluster's id; 0 from a node that waits to be admitted.
    pub(super) cluster: u64,
    pub(super) from: NodeId,
    /// For [`PeerMessage::Join`], only the node number is set.
    pub(super) to: NodeId,
    pub(super) term: Term,
    pub(super) message: PeerMessage,
}
stored!(Envelope { cluster, from, to, term, message });

impl Envelope {
    /// The protocol version. Nodes understand each other only if it is equal. It changes whenever the meaning
    /// of a byte in a message or an entry changes.
    pub const VERSION: u32 = 2;
    /// The maximum size of an encoded message.
    pub const BYTES_MAX: usize = 4 << 20;

    pub fn sender(&self) -> NodeNumber {
        number_of(self.from)
    }

    pub fn recipient(&self) -> NodeNumber {
        number_of(self.to)
    }

    /// Returns `None` if the bytes are not a valid message.
    pub fn decode(bytes: &[u8]) -> Option<Envelope> {
        Envelope::from_bytes(bytes)
    }

    pub fn encode(&self, onto: &mut Vec<u8>) {
        self.put(onto);
    }

    /// Whether the message may be large, or must stay in order with large ones. The driver must not let the
    /// other messages wait for these.
    pub fn is_bulk(&self) -> bool {
        matches!(
            self.message,
            PeerMessage::Raft { body: Body::Append { .. } }
                | PeerMessage::SnapshotChunk { .. }
                | PeerMessage::RepairResponse { .. }
        )
    }

    /// Returns the message as a node without the running hash understands it, if it has such a form.
    pub fn for_earlier_release(mut self) -> Option<Envelope> {
        use PeerMessage::{Removed, Report, Roster, TimeRefused};
        if let PeerMessage::SnapshotChunk { chunk, .. } = &mut self.message
            && let SnapshotChunk::EndWithHash { timestamp, applied, .. } = chunk
        {
            *chunk = SnapshotChunk::End { timestamp: *timestamp, applied: applied.clone() };
        }
        Some(self).filter(|it| {
            !matches!(it.message, Report { .. } | Roster { .. } | Removed { .. } | TimeRefused { .. })
        })
    }

    /// Returns one word that classifies the message, for displays and metrics.
    pub fn kind(&self) -> &'static str {
        match &self.message {
            PeerMessage::Raft { body: Body::Append { entries, .. } } if !entries.is_empty() => "entries",
            PeerMessage::Raft { body: Body::Appended { .. } | Body::Rejected { .. } } => "answer",
            PeerMessage::Raft { body: Body::PreVote { .. } | Body::Vote { .. } | Body::TimeoutNow } => {
                "campaign"
            }
            PeerMessage::Raft { body: Body::PreVoteReply { .. } | Body::VoteReply { .. } } => "vote",
            PeerMessage::Raft { body: Body::ReadIndex { .. } | Body::ReadIndexReply { .. } }
            | PeerMessage::CloseTime { .. }
            | PeerMessage::TimeRefused { .. } => "read",
            PeerMessage::Raft { .. }
            | PeerMessage::Report { .. }
            | PeerMessage::Roster { .. }
            | PeerMessage::Removed { .. } => "heartbeat",
            PeerMessage::Join { .. } => "join",
            PeerMessage::SnapshotChunk { .. }
            | PeerMessage::SnapshotAck { .. }
            | PeerMessage::RepairRequest { .. }
            | PeerMessage::RepairResponse { .. } => "snapshot",
        }
    }
}

#[derive(Clone, Debug)]
pub(super) enum PeerMessage {
    Raft {
        body: Body<Bytes>,
    },
    /// Sent by a node that is not a voter and knows no leader, or whose address has changed.
    Join {
        address: String,
    },
    /// Asks the leader to commit at or after this timestamp, so that no later commit can get an earlier one.
    CloseTime {
        at: u64,
    },
    /// A chunk of a snapshot. The sender waits for each chunk's acknowledgement before it sends the next.
    SnapshotChunk {
        transfer: u64,
        number: u64,
        chunk: SnapshotChunk,
    },
    /// Acknowledges the first `count` chunks of a snapshot transfer.
    SnapshotAck {
        transfer: u64,
        count: u64,
    },
    /// Sent by a node that has damaged pages.
    RepairRequest {
        request: RepairRequest,
    },
    RepairResponse {
        fetch: u64,
        number: u64,
        response: RepairResponse,
    },
    Report {
        report: Report,
    },
    Roster {
        roster: Roster,
    },
    /// The leader has applied the log up to `index`, and the recipient is not a member there.
    Removed {
        index: u64,
    },
    /// Refuses a [`PeerMessage::CloseTime`] that is in the leader's future.
    TimeRefused {
        at: u64,
    },
}
stored!(enum PeerMessage {
    1 = Raft { body },
    2 = Join { address },
    3 = CloseTime { at },
    4 = SnapshotChunk { transfer, number, chunk },
    5 = SnapshotAck { transfer, count },
    6 = RepairRequest { request },
    7 = RepairResponse { fetch, number, response },
    8 = Report { report },
    9 = Roster { roster },
    10 = Removed { index },
    11 = TimeRefused { at },
});

/// Requests chunk `number` of the rows in some key ranges.
#[derive(Clone, Debug)]
pub(super) struct RepairRequest {
    pub fetch: u64,
    pub number: u64,
    /// The ranges, in key order. Only the first request carries them.
    pub ranges: Vec<Range>,
    /// The timestamp at which to read the rows. Unless `is_exact` is set, any later one is acceptable.
    pub since: u64,
    pub is_exact: bool,
}
stored!(RepairRequest { fetch, number, ranges, since, is_exact });

#[derive(Clone, Debug)]
pub(super) enum RepairResponse {
    /// Encoded like [`SnapshotChunk::Rows`].
    Rows {
        bytes: Bytes,
    },
    /// Ends the rows, and says at which timestamp they were read.
    End {
        timestamp: u64,
    },
    Refused,
}
stored!(enum RepairResponse { 1 = Rows { bytes }, 2 = End { timestamp }, 3 = Refused {} });

#[derive(Clone, Debug)]
pub(super) enum SnapshotChunk {
    /// Lists all trees of the snapshot.
    Begin { trees: Vec<u32> },
    /// Rows, encoded as log operations in the order of tree and key. A chunk may end in the middle of an
    /// operation.
    Rows { bytes: Bytes },
    /// Ends the rows, and says at which timestamp they were read.
    End { timestamp: u64, applied: Applied },
    /// The same, with the running hash of the log.
    EndWithHash { timestamp: u64, applied: Applied, hash: LogHash },
}
stored!(enum SnapshotChunk {
    1 = Begin { trees },
    2 = Rows { bytes },
    3 = End { timestamp, applied },
    4 = EndWithHash { timestamp, applied, hash },
});

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::hash::hash64;
    use orrery_raft::{EntryId, Membership, Snapshot};

    /// Nodes of two releases run side by side if their versions are the same: so other bytes need another version.
    #[test]
    fn the_bytes_are_those_of_the_version() {
        let (last, committed) = (EntryId { term: 3, index: 130 }, EntryId { term: 2, index: 7 });
        let snapshot = Snapshot { last, membership: Membership::of([1, 2]) };
        let applied =
            Applied { snapshot, hash: LogHash::default(), addresses: [(1, "one".to_owned())].into() };
        let bytes = || Bytes([0xff, 0].into());
        let bodies = [
            Body::PreVote { last, committed },
            Body::PreVoteReply { is_granted: true, committed },
            Body::Vote { last, is_transfer: true },
            Body::VoteReply { is_granted: true },
            Body::Append { previous: last, entries: Vec::new(), commit: 1 },
            Body::Appended { index: 1 },
            Body::Rejected { index: 1, hint: last },
            Body::Heartbeat { commit: 1, round: 2 },
            Body::HeartbeatReply { round: 1 },
            Body::TimeoutNow,
            Body::Transfer { to: 1 },
            Body::ReadIndex { id: 1 },
            Body::ReadIndexReply { id: 1, index: 2 },
        ];
        let chunks = [
            SnapshotChunk::Begin { trees: vec![1] },
            SnapshotChunk::Rows { bytes: bytes() },
            SnapshotChunk::End { timestamp: 1, applied },
        ];
        let responses = [
            RepairResponse::Rows { bytes: bytes() },
            RepairResponse::End { timestamp: 1 },
            RepairResponse::Refused,
        ];
        let ranges = vec![Range { tree: 1, lower: bytes(), upper: None }];
        let mut messages = vec![
            PeerMessage::Join { address: "one".to_owned() },
            PeerMessage::CloseTime { at: 1 },
            PeerMessage::SnapshotAck { transfer: 1, count: 2 },
            PeerMessage::RepairRequest {
                request: RepairRequest { fetch: 1, number: 2, ranges, since: 3, is_exact: true },
            },
        ];
        messages.extend(bodies.map(|body| PeerMessage::Raft { body }));
        messages.extend(chunks.map(|chunk| PeerMessage::SnapshotChunk { transfer: 1, number: 2, chunk }));
        messages.extend(responses.map(|response| PeerMessage::RepairResponse {
            fetch: 1,
            number: 2,
            response,
        }));
        let mut all = Vec::new();
        messages
            .into_iter()
            .for_each(|message| Envelope { cluster: 1, from: 2, to: 3, term: 4, message }.encode(&mut all));
        assert_eq!((Envelope::VERSION, hash64(0, &all)), (2, 4_801_506_825_578_896_878));
    }
}
