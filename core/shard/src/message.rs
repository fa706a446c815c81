//! What nodes say to each other.

use crate::key::{Anchor, Item, Key, Owner, Process, TxnId, Verdict};
use crate::map::{Shard, ShardMap, Transfer};
use orrery_base::codec::Bytes;
use orrery_base::kv::{KeyRange, RowLock};
use orrery_base::sharding::{Position, Pushdown, ShardAction, ShardDecision, ShardStatus, Span};
use orrery_base::{Error, Result, SqlState, Timestamp, stored};
use orrery_store::sharded::{HomeLock, ShardRow};
use orrery_store::{ClosedTime, Envelope, NodeNumber};
use std::collections::{BTreeMap, BTreeSet};

/// A driver carries its [`orrery_base::codec::Stored`] bytes.
#[derive(Clone, Debug)]
pub struct Message {
    pub(crate) from: NodeNumber,
    /// The node that passes it on, and the one that it is for.
    pub(crate) relay: Option<(NodeNumber, NodeNumber)>,
    pub(crate) body: Body,
}

stored!(Message { from, relay, body });

impl Message {
    /// Whether it is one of a shard's Raft group.
    pub fn is_replication(&self) -> bool {
        matches!(self.body, Body::Raft { .. } | Body::Quiet { .. })
    }

    /// Whether it may be large. Others must not wait for those.
    pub fn is_bulk(&self) -> bool {
        match &self.body {
            Body::Raft { envelope, .. } => envelope.is_bulk(),
            Body::Call { call, .. } => matches!(call, Call::Shard { .. }),
            Body::Answer { reply, .. } => reply.byte_count() > 0,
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
    /// One heartbeat for all idle shards that the sender leads: their terms and last indexes.
    Quiet {
        shards: BTreeMap<u64, (u64, u64)>,
    },
    MapChanged {},
}

stored!(enum Body {
    1 = Raft { shard, envelope }, 2 = Call { id, call }, 3 = Answer { id, reply }, 4 = Working { ids, bytes }, 5 = Quiet { shards }, 6 = MapChanged {},
});

#[derive(Clone, Debug)]
pub(crate) enum Call {
    Shard {
        shard: u64,
        request: Request,
    },
    Home {
        request: HomeRequest,
    },
    /// Answered by `Done` or `Refused`.
    IsRunning {
        owner: Owner,
    },
    Waits {},
    /// The earliest time that the node's transactions may need.
    Oldest {},
}

stored!(enum Call { 1 = Shard { shard, request }, 2 = Home { request }, 3 = IsRunning { owner }, 4 = Waits {}, 5 = Oldest {} });

impl Call {
    /// Of its rows.
    pub fn byte_count(&self) -> usize {
        let Call::Shard { request, .. } = self else { return 0 };
        match request {
            Request::Prepare { items, .. }
            | Request::Commit { items, .. }
            | Request::Import { items, .. } => items.iter().map(Item::byte_count).sum(),
            Request::Receive { rows, .. } => {
                rows.iter().map(|it| it.key.0.len() + it.value.as_ref().map_or(0, |it| it.0.len())).sum()
            }
            _ => 0,
        }
    }
}

/// Which versions a read gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadTime {
    pub snapshot: Timestamp,
    /// The newest that the leader has. That is at least the snapshot's.
    pub is_current: bool,
}

stored!(ReadTime { snapshot, is_current });

impl ReadTime {
    /// Later versions are not seen.
    pub fn limit(self) -> Timestamp {
        if self.is_current { Timestamp::MAX } else { self.snapshot }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ScanRequest {
    pub tree: u32,
    pub span: Span,
    pub range: KeyRange,
    pub reverse: bool,
    pub at: ReadTime,
    pub row_count_max: usize,
    pub output: ScanOutput,
}

stored!(ScanRequest { tree, span, range, reverse, at, row_count_max, output });

#[derive(Clone, Debug)]
pub(crate) enum ScanOutput {
    Rows {},
    Pushed {
        pushdown: Pushdown,
    },
    /// Each value is a list of [`PastVersion`]. See [`orrery_store::sharded::ShardedTxn::versions`].
    Versions {
        from: Timestamp,
        to: Timestamp,
        is_exact: bool,
    },
}

stored!(enum ScanOutput { 1 = Rows {}, 2 = Pushed { pushdown }, 3 = Versions { from, to, is_exact } });

pub(crate) struct PastVersion {
    pub since: Timestamp,
    pub until: Timestamp,
    pub value: Bytes,
}

stored!(PastVersion { since, until, value });

/// See [`orrery_store::sharded::Shards::export`].
#[derive(Clone, Debug)]
pub(crate) struct ExportRequest {
    pub span: Span,
    pub after: Option<Timestamp>,
    pub through: Timestamp,
    /// The tree and the key of the store after which it goes on.
    pub resume: Option<(u32, Bytes)>,
}

stored!(ExportRequest { span, after, through, resume });

/// Adds locks to a lease, which it makes if need be.
#[derive(Clone, Debug)]
pub(crate) struct LeaseRequest {
    pub lease: Owner,
    pub lock: Option<HomeLock>,
    /// Leases of the same process, whose locks it takes too.
    pub inherits: Vec<u64>,
    /// It is for transactions that can go to the leader instead.
    pub is_shared: bool,
}

stored!(LeaseRequest { lease, lock, inherits, is_shared });

/// The leases of a process with this epoch protect commits up to the deadline (SHARD7).
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaseTerm {
    pub epoch: u64,
    pub deadline: Timestamp,
}

stored!(LeaseTerm { epoch, deadline });

#[derive(Clone, Debug)]
pub(crate) struct LockRequest {
    pub txn: TxnId,
    pub key: Key,
    /// See [`crate::key::Grant::request`].
    pub request: u64,
    pub mode: RowLock,
    pub waits: bool,
    pub snapshot: Timestamp,
}

stored!(LockRequest { txn, key, request, mode, waits, snapshot });

/// One try at a transfer. A later one orders after it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Attempt {
    pub transfer: u64,
    /// Of the source's leader.
    pub term: u64,
    pub number: u64,
}

stored!(Attempt { transfer, term, number });

/// A row of a shard's store, or its deletion.
#[derive(Clone, Debug)]
pub(crate) struct StoredRow {
    pub tree: u32,
    pub key: Bytes,
    pub value: Option<Bytes>,
}

stored!(StoredRow { tree, key, value });

/// What may be deleted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Garbage {
    /// Earlier snapshots and transactions are refused.
    pub horizon: Timestamp,
    /// No transaction that began earlier is prepared anywhere.
    pub verdicts_before: Timestamp,
    /// The trees below this number, except `live_trees`.
    pub trees_below: u32,
    pub live_trees: BTreeSet<u32>,
}

stored!(Garbage { horizon, verdicts_before, trees_below, live_trees });

/// To the leader of a shard.
#[derive(Clone, Debug)]
pub(crate) enum Request {
    Get {
        key: Key,
        at: ReadTime,
    },
    Scan {
        scan: ScanRequest,
    },
    Lock {
        lock: LockRequest,
    },
    Unlock {
        txn: TxnId,
        items: Vec<Item>,
    },
    Prepare {
        txn: TxnId,
        anchor: Anchor,
        items: Vec<Item>,
    },
    /// Logs the items and the verdict at once, at a time from `least` to `deadline`.
    Commit {
        txn: TxnId,
        anchor: Position,
        items: Vec<Item>,
        least: Timestamp,
        deadline: Timestamp,
    },
    /// Logs an abort unless there is a verdict.
    Abort {
        txn: TxnId,
        anchor: Position,
    },
    /// Ends all that the transaction has in the shard. The items only route it.
    Resolve {
        txn: TxnId,
        verdict: Verdict,
        items: Vec<Item>,
    },
    /// Writes to a tree that only this transaction knows.
    Import {
        txn: TxnId,
        time: Timestamp,
        items: Vec<Item>,
    },
    /// To the source.
    Transfer {
        transfer: Transfer,
        target: Shard,
    },
    /// To the target. Batches count from 0.
    Receive {
        attempt: Attempt,
        batch: u64,
        rows: Vec<StoredRow>,
    },
    Activate {
        transfer: Transfer,
        horizon: Timestamp,
    },
    FindSplit {
        by_load: bool,
    },
    Collect {
        span: Span,
        garbage: Garbage,
    },
    /// Served in order. It stops early at a failure, or when the answer is large.
    Many {
        requests: Vec<Request>,
    },
    Export {
        export: ExportRequest,
    },
    /// Wipes what was deleted from the files of all replicas, once for each erasure of the home. `Refused` until that is done.
    Scrub {
        span: Span,
        erasure: u64,
    },
}

stored!(enum Request {
    1 = Get { key, at }, 2 = Scan { scan }, 3 = Lock { lock }, 4 = Unlock { txn, items }, 5 = Prepare { txn, anchor, items },
    6 = Commit { txn, anchor, items, least, deadline }, 7 = Abort { txn, anchor }, 8 = Resolve { txn, verdict, items }, 9 = Import { txn, items, time },
    10 = Transfer { transfer, target }, 11 = Receive { attempt, batch, rows }, 12 = Activate { transfer, horizon }, 13 = FindSplit { by_load },
    14 = Collect { span, garbage }, 15 = Many { requests }, 16 = Export { export }, 17 = Scrub { span, erasure },
});

/// To the leader of the home.
#[derive(Clone, Debug)]
pub(crate) enum HomeRequest {
    Time {
        process: Process,
        least: Timestamp,
    },
    Map {},
    Abort {
        txn: TxnId,
    },
    Report {
        report: NodeReport,
    },
    NewTree {},
    Change {
        action: ShardAction,
    },
    Status {},
    Lease {
        request: LeaseRequest,
    },
    /// Ends the leases of a process below a number, except the live ones. Their users commit no later than `least` or the present.
    RenewLeases {
        below: Owner,
        live: BTreeSet<u64>,
        least: Timestamp,
    },
    /// A closed time, from a node that may have ceased to lead.
    UnconfirmedTime {
        process: Process,
    },
    NextValues {
        request: Bytes,
    },
}

stored!(enum HomeRequest {
    1 = Time { process, least }, 2 = Map {}, 3 = Abort { txn }, 4 = Report { report }, 5 = NewTree {}, 6 = Change { action }, 7 = Status {},
    8 = Lease { request }, 9 = RenewLeases { below, live, least }, 10 = NextValues { request }, 11 = UnconfirmedTime { process },
});

/// Rows and bytes by tree.
pub(crate) type TreeSizes = BTreeMap<u32, (u64, u64)>;

#[derive(Clone, Debug, Default)]
pub(crate) struct NodeReport {
    pub process: Process,
    pub zone: Option<String>,
    pub map_version: u64,
    pub declines_replicas: bool,
    pub led: BTreeMap<u64, ShardReport>,
    /// The volumes that cannot serve again.
    pub broken: BTreeSet<u64>,
}

stored!(NodeReport { process, zone, map_version, declines_replicas, led, broken });

#[derive(Clone, Debug, Default)]
pub(crate) struct ShardReport {
    pub term: u64,
    pub span: Span,
    /// `None` while the members change.
    pub voters: Option<BTreeSet<NodeNumber>>,
    pub trees: TreeSizes,
    /// The sizes include rows that another shard has now.
    pub has_foreign_rows: bool,
    /// `None` until it has been measured.
    pub operations_per_second: Option<u64>,
}

stored!(ShardReport { term, span, voters, trees, has_foreign_rows, operations_per_second });

impl ShardReport {
    pub fn bytes(&self) -> u64 {
        self.trees.values().map(|it| it.1).sum()
    }
}

/// An edge of the wait-for graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WaitEdge {
    pub waiter: Owner,
    /// `None` for a wait that cannot be broken from here.
    pub request: Option<u64>,
    pub holder: Owner,
}

stored!(WaitEdge { waiter, request, holder });

/// The answer to a read or a lock of one key.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub value: Option<Bytes>,
    /// Of its commit.
    pub time: Timestamp,
    /// Of a lock: its token, and a time at or after the commits of its earlier holders.
    pub grant: Option<(u64, Timestamp)>,
}

stored!(Found { value, time, grant });

#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a reply travels in a body, which is as large for Raft")]
pub(crate) enum Reply {
    Done {},
    Failed {
        code: [u8; 5],
        message: String,
    },
    NotLeader {
        hint: Option<NodeNumber>,
    },
    /// The shard does not hold all the positions.
    Moved {},
    /// No: a lock is not free, a deadline has passed, or the request is outdated.
    Refused {},
    Value {
        found: Found,
    },
    /// The scan goes on after `resume`.
    Rows {
        rows: Vec<(Bytes, Bytes)>,
        resume: Option<Bytes>,
        newest: Timestamp,
    },
    Time {
        time: Timestamp,
    },
    Verdict {
        verdict: Verdict,
    },
    Closed {
        closed: ClosedTime,
        leases: Option<LeaseTerm>,
    },
    Map {
        map: ShardMap,
    },
    Reported {
        map_version: u64,
        published: ClosedTime,
        trees: TreeSizes,
    },
    Tree {
        number: u32,
    },
    Status {
        shards: Vec<ShardStatus>,
        decisions: Vec<ShardDecision>,
    },
    Split {
        at: Option<Position>,
    },
    Waits {
        edges: Vec<WaitEdge>,
    },
    Many {
        replies: Vec<Reply>,
    },
    Exported {
        rows: Vec<ShardRow>,
        resume: Option<(u32, Bytes)>,
    },
    /// A lease has not got its lock.
    Blocked {
        by: Vec<Owner>,
    },
    Values {
        answer: Bytes,
    },
}

stored!(enum Reply {
    1 = Done {}, 2 = Failed { code, message }, 3 = NotLeader { hint }, 4 = Moved {}, 5 = Refused {}, 6 = Value { found },
    7 = Rows { rows, resume, newest }, 8 = Time { time }, 9 = Verdict { verdict }, 10 = Closed { closed, leases }, 11 = Map { map },
    12 = Reported { map_version, published, trees }, 13 = Tree { number }, 14 = Status { shards, decisions }, 15 = Split { at }, 16 = Waits { edges },
    17 = Many { replies }, 18 = Exported { rows, resume }, 19 = Blocked { by }, 20 = Values { answer },
});

impl Reply {
    /// Of its rows.
    pub fn byte_count(&self) -> usize {
        match self {
            Reply::Value { found: Found { value: Some(value), .. } } => value.0.len(),
            Reply::Many { replies } => replies.iter().map(Reply::byte_count).sum(),
            Reply::Exported { rows, .. } => rows.iter().map(row_bytes).sum(),
            Reply::Rows { rows, .. } => rows.iter().map(|it| it.0.0.len() + it.1.0.len()).sum(),
            _ => 0,
        }
    }
}

/// Why a request was not served.
#[derive(Debug)]
pub(crate) enum Stop {
    /// Another leader, or this one a little later, may serve it.
    Retry,
    Moved,
    /// The caller gets the error.
    Fail(Error),
}

pub(crate) type Served<T = Reply> = Result<T, Stop>;

impl Stop {
    pub fn fail(code: SqlState, message: impl Into<String>) -> Stop {
        Stop::Fail(Error::new(code, message))
    }

    pub fn into_reply(self, hint: Option<NodeNumber>) -> Reply {
        match self {
            Stop::Retry => Reply::NotLeader { hint },
            Stop::Moved => Reply::Moved {},
            Stop::Fail(error) => Reply::Failed { code: error.code().0, message: error.message().to_owned() },
        }
    }
}

/// For the errors of a store.
impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        match error.code() {
            SqlState::SERIALIZATION_FAILURE
            | SqlState::DEADLOCK_DETECTED
            | SqlState::TRANSACTION_RESOLUTION_UNKNOWN
            | SqlState::CANNOT_CONNECT_NOW
            | SqlState::READ_ONLY_SQL_TRANSACTION
            | SqlState::IO_ERROR => Stop::Retry,
            _ => Stop::Fail(error),
        }
    }
}

pub(crate) fn wrong_reply() -> Error {
    Error::internal("a node has answered another request")
}

pub(crate) fn decoded<T: orrery_base::codec::Stored>(bytes: &[u8]) -> Result<T> {
    T::from_bytes(bytes).ok_or_else(|| Error::corrupt("a record of a shard is damaged"))
}

pub(crate) fn row_bytes(row: &ShardRow) -> usize {
    16 + row.key.0.len() + row.value.as_ref().map_or(0, |it| it.0.len())
}
