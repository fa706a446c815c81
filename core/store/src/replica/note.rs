//! What the nodes of a cluster say to each other. A driver carries the bytes; it may lose, double and reorder them, and must not let
//! anybody forge them.

use super::group::{Applied, NodeNumber, number_of};
use super::loan::Range;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::stored;
use orrery_raft::{Body, NodeId, Term};

/// One message.
#[derive(Clone, Debug)]
pub struct Envelope {
    /// 0 from a node that waits to be admitted.
    pub(super) cluster: u64,
    pub(super) from: NodeId,
    /// Of [`Note::Join`], only the number.
    pub(super) to: NodeId,
    pub(super) term: Term,
    pub(super) note: Note,
}
stored!(Envelope { cluster, from, to, term, note });

impl Envelope {
    /// Nodes understand each other if this is the same. It changes with the meaning of any byte here, or of an entry.
    pub const VERSION: u32 = 2;
    /// No message is longer.
    pub const BYTES_MAX: usize = 4 << 20;

    pub fn sender(&self) -> NodeNumber {
        number_of(self.from)
    }

    pub fn recipient(&self) -> NodeNumber {
        number_of(self.to)
    }

    /// `None` for bytes that are no message.
    pub fn decode(bytes: &[u8]) -> Option<Envelope> {
        Envelope::from_bytes(bytes)
    }

    pub fn encode(&self, onto: &mut Vec<u8>) {
        self.put(onto);
    }

    /// What it is, in a word.
    pub fn kind(&self) -> &'static str {
        match &self.note {
            Note::Raft { body: Body::Append { entries, .. } } if !entries.is_empty() => "entries",
            Note::Raft { body: Body::Appended { .. } | Body::Rejected { .. } } => "answer",
            Note::Raft { body: Body::PreVote { .. } | Body::Vote { .. } | Body::TimeoutNow } => "campaign",
            Note::Raft { body: Body::PreVoteReply { .. } | Body::VoteReply { .. } } => "vote",
            Note::Raft { body: Body::ReadIndex { .. } | Body::ReadIndexReply { .. } }
            | Note::CloseTime { .. } => "read",
            Note::Raft { .. } => "heartbeat",
            Note::Join { .. } => "join",
            Note::Piece { .. } | Note::PiecesTaken { .. } | Note::Borrow { .. } | Note::Lend { .. } => {
                "snapshot"
            }
        }
    }
}

#[derive(Clone, Debug)]
pub(super) enum Note {
    Raft {
        body: Body<Bytes>,
    },
    /// From a node that knows no leader and does not vote, or whose address has changed.
    Join {
        address: String,
    },
    /// To the leader: commit something later than this, so that nothing can be committed before it any more.
    CloseTime {
        at: u64,
    },
    /// A snapshot comes in numbered pieces, each once the one before was taken.
    Piece {
        shipment: u64,
        number: u64,
        piece: Piece,
    },
    PiecesTaken {
        shipment: u64,
        count: u64,
    },
    /// From a node with damaged pages.
    Borrow {
        request: Request,
    },
    Lend {
        loan: u64,
        number: u64,
        lent: Lent,
    },
}
stored!(enum Note {
    1 = Raft { body },
    2 = Join { address },
    3 = CloseTime { at },
    4 = Piece { shipment, number, piece },
    5 = PiecesTaken { shipment, count },
    6 = Borrow { request },
    7 = Lend { loan, number, lent },
});

/// For the piece with this number of the rows in some ranges.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub loan: u64,
    pub number: u64,
    /// In order; named in the first request only.
    pub ranges: Vec<Range>,
    /// The rows as they were at this timestamp; unless `is_exact`, at any later one will do.
    pub since: u64,
    pub is_exact: bool,
}
stored!(Request { loan, number, ranges, since, is_exact });

#[derive(Clone, Debug)]
pub(super) enum Lent {
    /// As [`Piece::Rows`].
    Rows {
        bytes: Bytes,
    },
    /// The rows were those at this timestamp.
    End {
        timestamp: u64,
    },
    Refused,
}
stored!(enum Lent { 1 = Rows { bytes }, 2 = End { timestamp }, 3 = Refused {} });

#[derive(Clone, Debug)]
pub(super) enum Piece {
    /// All the trees that there are.
    Begin { trees: Vec<u32> },
    /// A part of their rows, as operations of the log in the order of tree and key; it is cut anywhere.
    Rows { bytes: Bytes },
    /// The rows were those at this timestamp.
    End { timestamp: u64, applied: Applied },
}
stored!(enum Piece { 1 = Begin { trees }, 2 = Rows { bytes }, 3 = End { timestamp, applied } });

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
        let applied = Applied { snapshot, addresses: [(1, "one".to_owned())].into() };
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
        let pieces = [
            Piece::Begin { trees: vec![1] },
            Piece::Rows { bytes: bytes() },
            Piece::End { timestamp: 1, applied },
        ];
        let loans = [Lent::Rows { bytes: bytes() }, Lent::End { timestamp: 1 }, Lent::Refused];
        let ranges = vec![Range { tree: 1, lower: bytes(), upper: None }];
        let mut notes = vec![
            Note::Join { address: "one".to_owned() },
            Note::CloseTime { at: 1 },
            Note::PiecesTaken { shipment: 1, count: 2 },
            Note::Borrow { request: Request { loan: 1, number: 2, ranges, since: 3, is_exact: true } },
        ];
        notes.extend(bodies.map(|body| Note::Raft { body }));
        notes.extend(pieces.map(|piece| Note::Piece { shipment: 1, number: 2, piece }));
        notes.extend(loans.map(|lent| Note::Lend { loan: 1, number: 2, lent }));
        let mut all = Vec::new();
        notes
            .into_iter()
            .for_each(|note| Envelope { cluster: 1, from: 2, to: 3, term: 4, note }.encode(&mut all));
        assert_eq!((Envelope::VERSION, hash64(0, &all)), (2, 4_801_506_825_578_896_878));
    }
}
